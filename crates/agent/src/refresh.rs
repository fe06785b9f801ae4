//! Keeps the session fresh.
//!
//! **Invariants.** An unreachable cluster leaves the session in place. Only a node's verdict on the
//! instance withdraws it.

use std::{sync::Arc, time::Duration};

use backon::{BackoffBuilder as _, ExponentialBuilder};
use tokio::{sync::watch, task::spawn_blocking, time::sleep};

use crate::{
    Error,
    client::{Client, Failure},
    now, random,
    session::Session,
    state::State,
};

const RETRY_MAX: Duration = Duration::from_secs(30);
const RETRIES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_secs(1))
    .with_max_delay(RETRY_MAX)
    .without_max_times();
const CLOCK_CHECK_EVERY: Duration = Duration::from_secs(10);

/// Publishes each new session. Returns only if the cluster rejects the first enrolment.
pub(crate) async fn run(
    mut client: Client,
    state: State,
    every_secs: u32,
    sessions: watch::Sender<Option<Arc<Session>>>,
) -> Error {
    let (state, every) = (Arc::new(state), Duration::from_secs(every_secs.into()));
    if let Some(cached) = state.session().filter(|session| session.remaining_secs() > 0) {
        publish(&sessions, Arc::new(cached));
    }
    let mut retries = RETRIES.build();
    loop {
        let delay = match client.fetch(&state).await {
            Ok(session) => {
                let (valid_s, session) = (session.remaining_secs(), Arc::new(session));
                let saved = Arc::clone(&session);
                store(&state, move |state| state.save(&saved)).await;
                tracing::info!(valid_s, "received credentials");
                publish(&sessions, session);
                retries = RETRIES.build();
                Duration::from_secs(valid_s / 2).max(RETRY_MAX)
            }
            Err(Failure::Rejected(cause)) if !state.has_enrolled() => return Error::Refused(cause),
            Err(cause) => {
                tracing::warn!(%cause, "cannot refresh the credentials");
                let is_verdict = matches!(cause, Failure::Rejected(_) | Failure::InConflict(_));
                if is_verdict && sessions.send_replace(None).is_some() {
                    store(&state, State::discard_session).await;
                }
                retries.next().unwrap_or(RETRY_MAX)
            }
        };
        pause(jitter(delay.min(every))).await;
    }
}

fn publish(sessions: &watch::Sender<Option<Arc<Session>>>, session: Arc<Session>) {
    if sessions.send_replace(Some(session)).is_none()
        && let Err(error) = sd_notify::notify(&[sd_notify::NotifyState::Ready])
    {
        tracing::warn!(%error, "cannot notify systemd");
    }
}

/// Writes on another thread, so a slow disk delays no client. A full disk only loses the cache.
async fn store(
    state: &Arc<State>,
    write: impl FnOnce(&State) -> Result<(), Error> + Send + 'static,
) {
    let state = Arc::clone(state);
    if let Ok(Err(error)) = spawn_blocking(move || write(&state)).await {
        tracing::warn!(%error, "cannot update the state directory");
    }
}

/// Returns 75 to 100% of `delay`, so that machines that started together drift apart.
fn jitter(delay: Duration) -> Duration {
    delay - delay / 4 * u32::from(u16::from_le_bytes(random())) / u32::from(u16::MAX)
}

/// Sleeps until either clock has advanced by `delay`. The monotonic clock stops during a suspend.
async fn pause(delay: Duration) {
    let (start, mut left) = (now(), delay);
    while !left.is_zero() && Duration::from_millis(now().since_ms(start)) < delay {
        let step = left.min(CLOCK_CHECK_EVERY);
        sleep(step).await;
        left -= step;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_varies_and_never_delays_a_refresh() {
        let secs = |_| jitter(Duration::from_secs(900)).as_secs();
        let delays: std::collections::BTreeSet<u64> = (0..1000).map(secs).collect();
        assert!(delays.len() > 100 && delays.iter().all(|secs| (675..=900).contains(secs)));
    }
}
