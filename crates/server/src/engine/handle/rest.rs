//! Lets a periodic task sleep while the node is [quiet](Node::is_quiet).
//!
//! **Invariants.** Any input but a routine heartbeat ends every rest at once. A task with work that
//! depends on the clock, on Raft's leader or on a retry says so, and keeps its own pace.

use std::time::Duration;

use node::Node;
use tokio::time::{sleep, timeout};

use super::Core;

/// The longest rest. It bounds the delay of work that no input announces.
const REST_MAX: Duration = Duration::from_secs(10);

impl Core {
    /// Sleeps for `pause`, and then for as long as the node is quiet.
    pub(crate) async fn rest(&self, pause: Duration) {
        sleep(pause).await;
        self.until_busy().await;
    }

    /// Like [`Self::rest`], but it sleeps only for `pause` if the task has work.
    pub(crate) async fn rest_unless(&self, pause: Duration, has_work: impl Fn(&Node) -> bool) {
        sleep(pause).await;
        if *self.shared.quiet.borrow() && self.peek(has_work) == Ok(false) {
            self.until_busy().await;
        }
    }

    /// Returns when the node is not quiet or shuts down, or after [`REST_MAX`].
    pub(crate) async fn until_busy(&self) {
        let mut quiet = self.shared.quiet.subscribe();
        let busy = async { quiet.wait_for(|is_quiet| !is_quiet).await.is_ok() };
        let _ended = timeout(REST_MAX, self.unless_closing(busy)).await;
    }
}
