//! Runs the pages of `web-console`. They are synchronous, so each runs on a blocking thread.
//!
//! **Invariants.** A node runs a submitted form once. A repeat, such as a double click, gets the
//! first response, which may hold a secret that is shown only once. A cookie lists the browser's
//! last saved forms, so that another node does not run a repeat either.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use data_encoding::BASE64URL_NOPAD;
use http::Method;
use sha2::{Digest as _, Sha256};
use tokio::sync::{OnceCell, Semaphore};
use web_console::{Failure, Request, Response};

use super::{
    backend::Calls,
    render,
    routes::{self, Access, Route},
    visit::Visit,
};
use crate::runtime::{clock, random};

/// The most pages that run at once. Further requests wait.
const RUNNING_MAX: usize = 16;
/// The most submissions that a node remembers.
const SUBMISSIONS_MAX: usize = 256;
const SAVED_COOKIE: &str = "writ-saved";
/// The most forms in that cookie.
const SAVED_MAX: usize = 8;
const REMEMBER_FOR: Duration = Duration::from_secs(60);

/// The state that page requests share.
pub(crate) struct Pages {
    running: Semaphore,
    submissions: Mutex<VecDeque<Arc<Submission>>>,
}

struct Submission {
    key: [u8; 32],
    received: Instant,
    response: OnceCell<Response>,
}

impl Default for Pages {
    fn default() -> Self {
        Self { running: Semaphore::new(RUNNING_MAX), submissions: Mutex::default() }
    }
}

impl Pages {
    fn submission(&self, key: [u8; 32], now: Instant) -> Arc<Submission> {
        let mut all = self.submissions.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|known| now.duration_since(known.received) < REMEMBER_FOR);
        if let Some(known) = all.iter().find(|known| known.key == key) {
            return known.clone();
        }
        let new = Arc::new(Submission { key, received: now, response: OnceCell::new() });
        all.push_front(new.clone());
        all.truncate(SUBMISSIONS_MAX);
        new
    }
}

pub(super) fn routes() -> impl Iterator<Item = Route> {
    let handler: routes::Handle = |visit| Box::pin(respond(visit));
    web_console::pages().iter().flat_map(move |page| {
        let post = page.accepts_post().then(|| Route::post(&page.path, Access::SignedIn, handler));
        [Route::get(&page.path, Access::SignedIn, handler)].into_iter().chain(post)
    })
}

/// Returns true if the path is one of these pages.
pub(super) fn serves(path: &str) -> bool {
    web_console::pages().iter().any(|page| page.path == path)
}

async fn respond(visit: &Visit) -> Result<Response, Failure> {
    if visit.head.method != Method::POST || !visit.fields.has("submission") {
        return run(visit).await;
    }
    // The fields include the CSRF token and a random id from the page that held the form.
    let fields: Vec<_> = visit.fields.iter().collect();
    let key = format!("{} {} {fields:?}", visit.signed_in()?.unique_id(), visit.head.uri.path());
    let key: [u8; 32] = Sha256::digest(key).into();
    let (mark, earlier) = (BASE64URL_NOPAD.encode(&key[..9]), visit.cookie(SAVED_COOKIE));
    let earlier = earlier.iter().flat_map(|marks| marks.split('.'));
    let submission = visit.services.pages.submission(key, Instant::now());
    let saved = submission.response.get_or_try_init(|| async {
        if earlier.clone().any(|saved| saved == mark) {
            return Err(Response::page("repeated.html", serde_json::json!({})));
        }
        let response = run(visit).await.unwrap_or_else(Response::from);
        if response.written.is_none() || response.status >= 400 {
            return Err(response);
        }
        let earlier = earlier.clone().filter(|other| other.len() == mark.len());
        let marks: Vec<_> = [mark.as_str()].into_iter().chain(earlier).take(SAVED_MAX).collect();
        Ok(response.with_cookie(SAVED_COOKIE, marks.join(".")))
    });
    Ok(saved.await.cloned().unwrap_or_else(|unsaved| unsaved))
}

async fn run(visit: &Visit) -> Result<Response, Failure> {
    let page = web_console::pages().iter().find(|page| page.path == visit.head.uri.path());
    let page = page.ok_or_else(routes::not_found)?;
    let _running = visit.services.pages.running.acquire().await;
    let (visit, span) = (visit.clone(), tracing::Span::current());
    let ran = tokio::task::spawn_blocking(move || {
        let _span = span.enter();
        let calls = Calls::new(&visit, visit.signed_in()?);
        let response = page.respond(Request {
            backend: &calls,
            path: &page.path,
            posted: visit.head.method == Method::POST,
            fields: visit.fields.clone(),
            me: render::principal(&visit).unwrap_or_default(),
            now: clock::wall(),
            entropy: random::entropy(),
        });
        Ok(calls.finish(response).with("origin", visit.origin()))
    });
    ran.await.map_err(|_| Failure::new(500, "The page failed. See the node's log."))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_submission_is_forgotten_after_its_time_or_past_the_limit() {
        let is_remembered = |others: usize, later| {
            let (pages, now) = (Pages::default(), Instant::now());
            let first = pages.submission([0; 32], now);
            for other in 0..others {
                pages.submission(Sha256::digest(other.to_le_bytes()).into(), now);
            }
            Arc::ptr_eq(&first, &pages.submission([0; 32], now + later))
        };
        assert!(is_remembered(SUBMISSIONS_MAX - 1, Duration::ZERO));
        assert!(!is_remembered(SUBMISSIONS_MAX, Duration::ZERO));
        assert!(!is_remembered(0, REMEMBER_FOR));
    }
}
