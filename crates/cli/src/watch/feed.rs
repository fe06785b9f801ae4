//! Reads the change feed from one node after another.
//!
//! **Invariants.** A new stream starts at the caller's cursor, so a failover skips nothing. Once a
//! node has served the watch, an outage never ends it.

use std::time::Duration;

use rpc::v1::change_feed_client::ChangeFeedClient;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status, Streaming};
use wire::v1::{ChangeBatch, WatchChangesRequest};

use super::{PAUSE_FIRST, note, pauses};
use crate::{
    Output,
    exit::{Error, cause},
    session::{CALL_WITHIN, Session},
    table::plain,
};

const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The rounds for which a watch waits for absent nodes, after the others called its cursor too old.
/// Their pauses add up to about a minute.
const EXPIRED_ROUNDS_MAX: u32 = 16;

pub(super) struct Feed {
    session: Session,
    addresses: Vec<String>,
    /// The advice for a cursor that no node serves.
    afresh: String,
    /// The position in `addresses` of the stream's node, or of the next node to try.
    current: usize,
    stream: Option<Streaming<ChangeBatch>>,
    was_served: bool,
    new_address: Option<String>,
}

impl Feed {
    pub(super) fn new(session: Session, addresses: Vec<String>, afresh: String) -> Self {
        let (stream, new_address) = (None, None);
        Self { session, addresses, afresh, current: 0, stream, was_served: false, new_address }
    }

    /// Returns the next batch. `after` is the cursor of the previous one.
    pub(super) async fn next(
        &mut self,
        after: Option<&str>,
        output: &mut Output<'_>,
    ) -> Result<ChangeBatch, Error> {
        if let Some(stream) = &mut self.stream {
            let status = match receive(stream).await {
                Ok(batch) => return Ok(batch),
                Err(status) => status,
            };
            self.stream = None;
            let failure = self.pass_over(&status)?;
            note(output, &format!("lost the watch at {failure}"));
            // A node that ends each stream at once must not cause a busy loop.
            sleep(PAUSE_FIRST).await;
        }
        self.reconnect(after, output).await
    }

    /// Returns the node's address once for each new stream.
    pub(super) fn take_new_address(&mut self) -> Option<String> {
        self.new_address.take()
    }

    async fn reconnect(
        &mut self,
        after: Option<&str>,
        output: &mut Output<'_>,
    ) -> Result<ChangeBatch, Error> {
        let (mut pauses, mut expired_rounds, mut noted) = (pauses(PAUSE_MAX), 0, String::new());
        loop {
            let (mut failures, mut expired) = (Vec::new(), 0);
            for _ in 0..self.addresses.len() {
                let opened = timeout(CALL_WITHIN, self.open(after)).await;
                let is_only_try = !self.was_served && self.addresses.len() == 1;
                let status = match opened {
                    Ok(Ok(batch)) => return Ok(batch),
                    Ok(Err(Error::Refused(status))) => status,
                    Ok(Err(error)) if is_only_try => return Err(error),
                    Ok(Err(error)) => Status::unavailable(cause(&error)),
                    Err(_) => Status::unavailable("timed out"),
                };
                expired += usize::from(status.code() == Code::OutOfRange);
                failures.push(self.pass_over(&status)?);
            }
            let failures = plain(&failures.join("; "));
            expired_rounds = if expired > 0 { expired_rounds + 1 } else { 0 };
            let can_wait = self.was_served && expired_rounds < EXPIRED_ROUNDS_MAX;
            if expired == self.addresses.len() || (expired > 0 && !can_wait) {
                return Err(Error::Refused(Status::out_of_range(format!(
                    "the cursor is too old for every node that answered ({failures}). To start \
                     afresh, {}; then read your entities again, because changes were missed",
                    self.afresh
                ))));
            }
            if !can_wait {
                return Err(Error::Unreachable(failures));
            }
            if failures != noted {
                note(output, &format!("no node serves the watch, trying again: {failures}"));
                noted = failures;
            }
            sleep(pauses.next().unwrap_or(PAUSE_MAX)).await;
        }
    }

    /// Opens a stream at the current node, and returns its first batch.
    async fn open(&mut self, after: Option<&str>) -> Result<ChangeBatch, Error> {
        let address = &self.addresses[self.current];
        let connection = self.session.connect(address).await?;
        let request = WatchChangesRequest { after: after.map(str::to_owned) };
        let stream = ChangeFeedClient::new(connection).watch_changes(request).await;
        let mut stream = stream.map_err(Error::Refused)?.into_inner();
        let batch = receive(&mut stream).await.map_err(Error::Refused)?;
        (self.stream, self.was_served) = (Some(stream), true);
        self.new_address = Some(address.clone());
        Ok(batch)
    }

    /// Moves to the next node, and describes the failure. Fails if every node would refuse too.
    fn pass_over(&mut self, status: &Status) -> Result<String, Error> {
        let (code, message) = (status.code(), plain(&Error::Refused(status.clone()).to_string()));
        let verdicts = [
            (Code::InvalidArgument, "the cursor was refused"),
            (Code::PermissionDenied, "the watch is not permitted"),
            (Code::Unauthenticated, "the credentials were refused"),
        ];
        if let Some((_, verdict)) = verdicts.iter().find(|(refusal, _)| *refusal == code) {
            let mut text = format!("{verdict}: {message}");
            if code == Code::InvalidArgument {
                text = format!("{text}. To start afresh, {}", self.afresh);
            }
            return Err(Error::Refused(Status::new(code, text)));
        }
        let failure = format!("{}: {message}", self.addresses[self.current]);
        self.current = (self.current + 1) % self.addresses.len();
        Ok(failure)
    }
}

async fn receive(stream: &mut Streaming<ChangeBatch>) -> Result<ChangeBatch, Status> {
    stream.message().await?.ok_or_else(|| Status::unavailable("the node ended the stream"))
}
