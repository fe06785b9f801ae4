//! Streams the audit trail and the access review as files.
//!
//! **Invariants.** The node checks the session and the permission before each piece. A piece holds
//! whole rows. Only the last piece can call a file complete, and a failure also breaks the
//! connection, so that the browser reports it.

mod file;

use std::{pin::pin, time::Duration};

use bytes::Bytes;
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use http::{HeaderValue, header};
use identity::reports::access_review::Review;
use tokio::{
    sync::{Semaphore, mpsc},
    time::timeout,
};
use tracing::Instrument as _;
use web_console::{Failure, Response};

pub(super) use self::file::File;
use super::{
    render::HttpResponse,
    routes::{Access, Route, not_found},
    signin::SESSION_COOKIE,
    visit::Visit,
};
use crate::{
    api::listener::StreamedBody,
    audit::lookup::download::Events,
    runtime::clock,
    service::{Call, Error, downloads},
};

const SESSION_ENDED: &str = "the session has ended";
const DOWNLOADS_MAX: usize = 4;
static DOWNLOADS: Semaphore = Semaphore::const_new(DOWNLOADS_MAX);
/// A client that takes no piece for this long loses its download.
const TAKE_WITHIN: Duration = Duration::from_secs(60);
/// A search without matches sends an empty line this often, so that proxies keep the connection.
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(20);
/// The time that the last piece gets to leave before the connection breaks.
const FLUSH_WITHIN: Duration = Duration::from_millis(250);

/// The body of a download. An error is the reason why it ends early.
pub(super) type Pieces = BoxStream<'static, Result<Bytes, String>>;

enum Content {
    Events(Events),
    Review(Review),
}

/// The way to a client, for as long as it may read.
struct Outlet {
    visit: Visit,
    cookie: String,
    file: File,
    pieces: mpsc::Sender<Bytes>,
}

/// A route's handler yields only the head. [`start`] adds the body.
pub(super) fn routes() -> impl Iterator<Item = Route> {
    File::ALL.into_iter().map(|file| {
        Route::get(file.path(), Access::SignedIn, |visit| {
            let file = File::at(visit.head.uri.path()).ok_or_else(not_found);
            Box::pin(async { Ok(Response::file(file?.content_type(), "")) })
        })
    })
}

/// Authorizes and records a download, and names its file in `head`.
pub(super) async fn start(
    file: File,
    visit: &Visit,
    head: &mut HttpResponse,
) -> Result<Pieces, Failure> {
    let turn = DOWNLOADS.try_acquire().map_err(|_| {
        Failure::new(
            503,
            format!("This node already runs {DOWNLOADS_MAX} downloads. Try again later."),
        )
    })?;
    let (call, now) = (visit.start(visit.signed_in()?), clock::wall());
    let content = match file.event_renderer() {
        Some(render) => {
            let lookup = web_console::audit_lookup(&visit.fields, now)?;
            Content::Events(downloads::events(&call, &lookup, render).await?)
        }
        None => Content::Review(downloads::review(&call).await?),
    };
    let name = file.name(visit.signed_in()?.account, now, &content.gaps());
    let disposition = HeaderValue::try_from(format!("attachment; filename=\"{name}\""));
    let headers = head.headers_mut();
    headers.insert(header::CONTENT_DISPOSITION, disposition.expect("the name has no user's text"));
    // nginx would otherwise keep the file on its disk, and send it on after a revocation.
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    let (pieces, receiver) = mpsc::channel(1);
    let cookie = visit.cookie(SESSION_COOKIE).unwrap_or_default();
    let outlet = Outlet { visit: visit.clone(), cookie, file, pieces: pieces.clone() };
    let cluster = visit.services.cluster.clone();
    // A task of its own can release the turn while a stalled connection polls nothing.
    let task = async move {
        let _turn = turn;
        tokio::select! {
            sent = cluster.core.unless_closing(outlet.send_all(call, content)) => sent?,
            () = pieces.closed() => Ok::<_, Error>(()),
        }
    };
    let task = tokio::spawn(task.in_current_span());
    let failure = stream::once(task).filter_map(|ended| async {
        let error = ended.unwrap_or_else(|_| Err(Error::internal("the node failed"))).err()?;
        Some(Err(reason(error)))
    });
    let opening = stream::iter([Bytes::from(file.opening())]);
    let pieces = opening.chain(tokio_stream::wrappers::ReceiverStream::new(receiver));
    Ok(pieces.map(Ok).chain(failure).boxed())
}

/// Explains an early end. The session can also end after [`Outlet::send`] has checked it, and the
/// next read then refuses the caller's token.
fn reason(Error { api, .. }: Error) -> String {
    if api.code == "InvalidClientTokenId" { SESSION_ENDED.to_owned() } else { api.message }
}

/// Makes `pieces` the body for a browser. A failure also goes into the file, because a proxy that
/// speaks HTTP/1.0 to the node takes a broken connection for the end.
pub(super) fn attach(file: File, response: &mut HttpResponse, pieces: Pieces) {
    let pieces = pieces.flat_map(move |piece| match piece {
        Ok(piece) => stream::iter([Ok(piece)]).boxed(),
        Err(reason) => {
            let closing = file.closing(&[format!("The download ended early: {reason}")]);
            let broken = stream::once(async {
                tokio::time::sleep(FLUSH_WITHIN).await;
                Err(std::io::ErrorKind::ConnectionAborted.into())
            });
            stream::iter([Ok(closing.into())]).chain(broken).boxed()
        }
    });
    StreamedBody::attach_fallible(response, pieces);
}

impl Content {
    fn gaps(&self) -> Vec<String> {
        match self {
            Self::Events(events) => events.gaps(),
            Self::Review(_) => Vec::new(),
        }
    }
}

impl Outlet {
    async fn send_all(mut self, call: Call, mut content: Content) -> Result<(), Error> {
        let (limits, mut separator) = (self.visit.services.sign_in.limits, "");
        loop {
            let rows = match &mut content {
                Content::Events(events) => self.keep_alive(events.next()).await?,
                Content::Review(review) => {
                    downloads::review_rows(&call, review, &limits, file::row).await?
                }
            };
            let Some(rows) = rows else { break };
            self.send(separator.to_owned() + &rows.join(self.file.separator())).await?;
            separator = self.file.separator();
        }
        let closing = self.file.closing(&content.gaps());
        self.send(closing).await
    }

    async fn keep_alive<T>(&mut self, search: impl Future<Output = T>) -> Result<T, Error> {
        let mut search = pin!(search);
        loop {
            match timeout(KEEP_ALIVE_EVERY, &mut search).await {
                Ok(found) => return Ok(found),
                Err(_) => self.send("\r\n".to_owned()).await?,
            }
        }
    }

    async fn send(&mut self, piece: String) -> Result<(), Error> {
        let room = timeout(TAKE_WITHIN, self.pieces.reserve()).await.ok().and_then(Result::ok);
        let room = room.ok_or_else(|| Error::unavailable("the client stopped reading"))?;
        let session = self.visit.services.sign_in.authenticate(&self.cookie).await?;
        let session = session.ok_or_else(|| Error::denied(SESSION_ENDED))?;
        // A running download is activity, so the idle limit does not end it.
        if let Some(renewed) = &session.renewed_cookie {
            self.cookie.clone_from(renewed.expose());
        }
        let call = self.visit.start(&session.caller);
        match self.file {
            File::EventsCsv | File::EventsJson => downloads::authorize_events(&call).await?,
            File::AccessReview => downloads::authorize_review(&call).await?,
        }
        room.send(piece.into());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_that_ends_between_two_checks_is_reported_as_ended() {
        assert_eq!(reason(identity::Error::InvalidClientTokenId.into()), SESSION_ENDED);
        assert_eq!(reason(Error::denied("no permission")), "no permission");
    }
}
