//! The checks of a creation and of an update, on the row as the database stored it.
//!
//! **Invariants.** The caller gets its transaction back only with an allow. The row before an
//! update is read and decided on before the write begins.

use tower::BoxError;

use super::{Caller, Resource};
use crate::{Client, Decision, Error};

/// An allowed write, which is not committed yet.
#[derive(Debug)]
#[must_use = "commit `transaction`, or the write is lost"]
#[non_exhaustive]
pub struct Written<T, R> {
    /// The transaction to commit.
    pub transaction: T,
    /// The row as the database stored it.
    pub row: R,
    /// The allow for that row.
    pub decision: Decision,
}

/// The reason why a write must not be committed. Its transaction has been dropped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// Writ denies the row, before or after the write.
    #[error("access denied")]
    Denied(Box<Decision>),
    /// Writ gave no answer.
    #[error(transparent)]
    Writ(#[from] Error),
    /// `read` or `write` failed.
    #[error("cannot read or write the row: {0}")]
    Database(BoxError),
}

impl<R> Resource<R> {
    /// Calls `write`, passes its result, such as the new id, to `read`, and decides on that row.
    ///
    /// `transaction` must roll back when it is dropped, as those of sqlx and tokio-postgres do.
    pub async fn check_create<T, K>(
        &self,
        client: &Client,
        caller: &Caller,
        action: &str,
        mut transaction: T,
        write: impl AsyncFnOnce(&mut T) -> Result<K, BoxError>,
        read: impl AsyncFnOnce(&mut T, K) -> Result<R, BoxError>,
    ) -> Result<Written<T, R>, WriteError> {
        let key = write(&mut transaction).await.map_err(WriteError::Database)?;
        let row = read(&mut transaction, key).await.map_err(WriteError::Database)?;
        let decision = self.require(client, caller, action, &row).await?;
        Ok(Written { transaction, row, decision })
    }

    /// Decides on the row that `read` returns, calls `write`, and then reads and decides again.
    ///
    /// `read` should lock the row. `transaction` must roll back when it is dropped.
    pub async fn check_update<T, K>(
        &self,
        client: &Client,
        caller: &Caller,
        action: &str,
        mut transaction: T,
        write: impl AsyncFnOnce(&mut T) -> Result<K, BoxError>,
        read: impl AsyncFnOnce(&mut T) -> Result<R, BoxError> + Clone,
    ) -> Result<Written<T, R>, WriteError> {
        let before = read.clone()(&mut transaction).await.map_err(WriteError::Database)?;
        _ = self.require(client, caller, action, &before).await?;
        write(&mut transaction).await.map_err(WriteError::Database)?;
        let row = read(&mut transaction).await.map_err(WriteError::Database)?;
        let decision = self.require(client, caller, action, &row).await?;
        Ok(Written { transaction, row, decision })
    }

    async fn require(
        &self,
        client: &Client,
        caller: &Caller,
        action: &str,
        row: &R,
    ) -> Result<Decision, WriteError> {
        let decision = client.check_typed(&self.to_check(caller, action, row)?).await?;
        if decision.allowed { Ok(decision) } else { Err(WriteError::Denied(Box::new(decision))) }
    }
}
