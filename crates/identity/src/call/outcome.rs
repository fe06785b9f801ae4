//! The result of a command.

use model::{AccountAlias, AccountId};

use super::{query::Reply, writes::Writes};
use crate::{ConflictId, Error};

/// The change that a command asks for, and its reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A transaction for the data plane.
    Write {
        /// Its writes, by key.
        writes: Vec<crdt::Write>,
        /// The answer, once it is durable.
        reply: Reply,
    },
    /// A change that only the control plane can make.
    Control {
        /// The change.
        change: ControlChange,
        /// The answer, once it is made.
        reply: Reply,
    },
}

impl Outcome {
    pub(crate) fn written(writes: Writes, reply: Reply) -> Self {
        Self::Write { writes: writes.finish(), reply }
    }
}

/// A change of the control plane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlChange {
    /// Gives an account an alias.
    SetAlias {
        /// The account.
        account: AccountId,
        /// Unique among all accounts.
        alias: AccountAlias,
    },
    /// Takes an account's alias away.
    RemoveAlias {
        /// The account.
        account: AccountId,
        /// The alias it has.
        alias: AccountAlias,
    },
}

/// The result of one batch. A conflict in neither list is closed, has changed, or did not fit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    /// The conflicts that the transaction resolves.
    pub resolved: Vec<ConflictId>,
    /// The conflicts that stay open. One may succeed after another is resolved.
    pub refused: Vec<(ConflictId, Error)>,
}
