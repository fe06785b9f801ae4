//! Runs a call through `/~strict/`. `docs/design/read-barrier.md` gives the argument.
//!
//! **Invariants.** The call sees every write that any writer had acknowledged. No result or
//! refusal leaves before every serving node has the state behind it.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use aws_api::{ApiError, Call};
use crdt::NodeId;
use node::Scope;
use wire::v1;

use super::{Dispatcher, Done, Error, REACH_WITHIN, Refused, Request, Until, reached, until};
use crate::cluster::{Cluster, read_barrier};

/// A call that another writer has announced to all writers. It can also make the last wait.
pub(crate) struct Announced {
    ticket: v1::Ticket,
    needs_wait: AtomicBool,
}

impl Announced {
    pub(crate) fn new(ticket: v1::Ticket) -> Arc<Self> {
        Arc::new(Self { ticket, needs_wait: AtomicBool::new(false) })
    }

    /// Returns true if that writer must call [`finish_wait`] before it passes a success on.
    pub(crate) fn needs_wait(&self) -> bool {
        self.needs_wait.load(Ordering::SeqCst)
    }

    pub(super) fn leave_wait(&self) {
        self.needs_wait.store(true, Ordering::SeqCst);
    }
}

/// Waits until every serving node has the state of a result. Returns the fenced replicas.
pub(crate) async fn finish_wait(
    cluster: &Cluster,
    token: &str,
    is_write: bool,
) -> Result<Vec<NodeId>, ApiError> {
    let waited = match is_write {
        true => until::propagated(cluster, Scope::Serving, token).await,
        false => until::serving(cluster, token).await,
    };
    waited.map_err(|refused| refused.error)
}

pub(super) async fn carry_out(
    dispatcher: &Dispatcher,
    mut request: Box<Request>,
    call: Call,
    announced: Option<Arc<Announced>>,
) -> Result<Done, Refused> {
    let (cluster, announced) = (&dispatcher.guard.cluster, announced.as_deref());
    // Also for a federated sign-in, which may name a role that another node has just created.
    let passed = match announced {
        Some(it) => read_barrier::reached_since(cluster, &it.ticket, REACH_WITHIN).await,
        None => read_barrier::reached(cluster, REACH_WITHIN).await,
    };
    passed.map_err(Error::unavailable)?;
    let is_write = matches!(call, Call::Command(_));
    let visible = Some(Scope::Serving);
    request.until = Until { latest: true, visible, confirmed: true, propagated: false };
    let performed = async {
        if let Some(token) = &request.token {
            reached(&cluster.core, token).await?;
        }
        super::perform(dispatcher, request, call, announced).await
    };
    match performed.await {
        Ok(done) if is_write => Ok(done),
        Ok(done) => {
            let Some(announced) = announced else {
                return Ok(Done { fenced: until::serving(cluster, &done.token).await?, ..done });
            };
            announced.leave_wait();
            Ok(done)
        }
        // A write's refusal has a token only after its own wait.
        Err(refused) if is_write && refused.token.is_some() => Err(refused),
        Err(refused) if refused.error.status >= 500 || refused.error.code == "NotAWriter" => {
            Err(refused)
        }
        Err(Refused { error, token: _ }) => {
            let ((), token) = cluster.core.read(|_| ()).await?;
            until::serving(cluster, &token).await?;
            Err(Refused { error, token: Some(token) })
        }
    }
}
