//! Supervises the node's long-running tasks. Each has a name and runs until shutdown.
//!
//! **Invariants.** A task that ends before shutdown is an error, even if it returns `Ok`: the
//! process must not exit as if all were well.

use std::{collections::VecDeque, time::Duration};

use futures_util::FutureExt as _;
use thiserror::Error;
use tokio::task::{Id, JoinError, JoinSet};

/// A task ended without an error of its own.
#[derive(Debug, Error)]
pub enum TaskError {
    /// The task panicked.
    #[error("a server task failed: {0}")]
    Failed(JoinError),
    /// The named task returned before shutdown.
    #[error("a server task ended early: {0}")]
    Ended(&'static str),
}

/// The running tasks. `E` is the error to which their errors convert.
pub struct Supervisor<E> {
    set: JoinSet<Result<(), E>>,
    names: VecDeque<(Id, &'static str)>,
}

impl<E> Default for Supervisor<E> {
    fn default() -> Self {
        Self { set: JoinSet::new(), names: VecDeque::new() }
    }
}

impl<E: From<TaskError> + std::error::Error + Send + 'static> Supervisor<E> {
    /// Starts a task.
    pub fn spawn(
        &mut self,
        name: &'static str,
        task: impl Future<Output = Result<(), E>> + Send + 'static,
    ) {
        // With one boxed type, tokio's task code is compiled once instead of once for each task.
        let task = self.set.spawn(task.boxed());
        self.names.push_back((task.id(), name));
    }

    /// Waits until a task ends, and returns the reason.
    pub async fn first_end(&mut self) -> E {
        match self.set.join_next_with_id().await {
            Some(ended) => {
                let (name, ended) = self.named(ended);
                ended.err().unwrap_or_else(|| TaskError::Ended(name).into())
            }
            None => TaskError::Ended("every task").into(),
        }
    }

    /// Waits until all tasks have ended after the shutdown signal.
    ///
    /// # Errors
    /// The first error of any task.
    pub async fn stopped(&mut self, within: Duration) -> Result<(), E> {
        let mut result = Ok(());
        let all = async {
            while let Some(ended) = self.set.join_next_with_id().await {
                let (name, ended) = self.named(ended);
                if let Err(error) = &ended {
                    tracing::error!(%error, name, "a server task failed while it stopped");
                }
                result = std::mem::replace(&mut result, Ok(())).and(ended);
            }
        };
        if tokio::time::timeout(within, all).await.is_err() {
            let names: Vec<_> = self.names.iter().map(|(_, name)| *name).collect();
            tracing::warn!(?names, "server tasks did not stop in time");
        }
        result
    }

    fn named(
        &mut self,
        ended: Result<(Id, Result<(), E>), JoinError>,
    ) -> (&'static str, Result<(), E>) {
        let (id, ended) = match ended {
            Ok((id, ended)) => (id, ended),
            Err(error) => (error.id(), Err(TaskError::Failed(error).into())),
        };
        let at = self.names.iter().position(|(known, _)| *known == id);
        let name = at.and_then(|at| self.names.remove(at)).map(|(_, name)| name);
        (name.expect("every task was given its name"), ended)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Beside a part that runs on, one ends like this: what is told of it.
    async fn first_end(
        part: impl Future<Output = Result<(), TaskError>> + Send + 'static,
    ) -> String {
        let mut tasks = Supervisor::default();
        tasks.spawn("listener", std::future::pending());
        tasks.spawn("dialer", part);
        tasks.first_end().await.to_string()
    }

    #[tokio::test]
    async fn a_part_that_ends_early_is_an_error_whatever_it_says() {
        let told = first_end(async { Ok(()) }).await;
        assert_eq!(told, "a server task ended early: dialer");
        let told = first_end(async { Err(TaskError::Ended("x")) }).await;
        assert_eq!(told, "a server task ended early: x");
        let told = first_end(async { panic!("as this test wants") }).await;
        assert!(told.starts_with("a server task failed: "), "{told}");
        assert!(matches!(Supervisor::default().first_end().await, TaskError::Ended("every task")));
    }

    #[tokio::test]
    async fn parts_that_fail_or_panic_while_they_stop_are_told_and_no_panic_spreads() {
        let mut tasks = Supervisor::default();
        tasks.spawn("listener", async { Ok(()) });
        assert!(tasks.stopped(Duration::MAX).await.is_ok());
        tasks.spawn("listener", async { Ok(()) });
        tasks.spawn("dialer", async { panic!("as this test wants") });
        assert!(matches!(tasks.stopped(Duration::MAX).await, Err(TaskError::Failed(_))));
        tasks.spawn("listener", std::future::pending());
        assert!(tasks.stopped(Duration::ZERO).await.is_ok(), "it is cut, which is no failure");
    }
}
