//! Executes a command only if the state still calls for it.
//!
//! **Invariants.** The task tests the condition and executes the command under one lock, so no
//! write comes between them. Readers wait meanwhile, so a condition must be cheap.

use node::{Node, Refusal};
use tokio::sync::oneshot;

use super::{Core, Execute, Executed, Message, Stopping};
use crate::observability::traces;

pub(super) type Condition = Box<dyn FnOnce(&Node) -> Result<(), Refusal> + Send + Sync>;

impl Core {
    /// Like [`Self::execute`], unless `condition` refuses the command.
    pub(crate) async fn execute_if(
        &self,
        request: Execute,
        condition: impl FnOnce(&Node) -> Result<(), Refusal> + Send + Sync + 'static,
    ) -> Result<Result<Executed, Refusal>, Stopping> {
        self.submit(Box::new(request), Some(Box::new(condition))).await
    }

    pub(super) async fn submit(
        &self,
        request: Box<Execute>,
        condition: Option<Condition>,
    ) -> Result<Result<Executed, Refusal>, Stopping> {
        let (reply, answer) = oneshot::channel();
        let traceparent = traces::traceparent();
        self.send(Message::Execute { request, condition, traceparent, reply }).await?;
        answer.await.map_err(|_| Stopping)
    }
}
