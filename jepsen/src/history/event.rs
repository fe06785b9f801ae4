//! One line of `history.jsonl`, in Jepsen's format.

use serde::{Deserialize, Serialize};

use super::Fault;

/// A host, counted from 1. It keeps its number when Writ gives its node a new id.
pub(crate) type Host = u8;

/// The user whose access no call revokes.
pub(crate) const STANDING: &str = "standing";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) index: u64,
    #[serde(rename = "type")]
    pub(crate) status: Status,
    pub(crate) process: Process,
    pub(crate) f: Function,
    pub(crate) value: Value,
    /// Nanoseconds since the start, on the harness's monotonic clock.
    pub(crate) time: u64,
    /// 0 for an event that concerns no single node.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) node: Host,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) error: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Status {
    Invoke,
    Ok,
    /// The operation certainly had no effect.
    Fail,
    /// The operation may have had an effect, or may have one later.
    Info,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Process {
    Nemesis,
    #[serde(untagged)]
    Client(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Function {
    /// Creates the user `key`. No key is added twice.
    Add,
    /// Deletes the user `key`.
    Remove,
    /// Tests whether the user `key` exists.
    Read,
    /// Calls `/v1/wait` with the token of the user `key`, for the stage in `text`.
    Wait,
    /// Gives the user `key` access, by the method in `text`.
    Grant,
    /// Takes that access away. The call carries the grant's token.
    Revoke,
    /// Gives the access again, racing the revocation.
    Regrant,
    /// Tests whether the user `key` has the access.
    Check,
    /// Takes the access of the user or role `key` away, without the grant's token. `result` is
    /// false for `NoSuchEntity`.
    Withdraw,
    /// Creates or replaces the item `key` with the action in `text`. An item may be a credential.
    Make,
    /// Removes or deactivates that item.
    Unmake,
    /// Tests whether the credential `key` authenticates and has its permission.
    Probe,
    /// Tests whether the item `key` is in effect, after its last write and convergence. That is a
    /// `Probe` for a credential, and otherwise a read whose reply must contain `text`.
    Inspect,
    /// Disables the user `key`.
    Disable,
    /// Gets the credential `key` on the authority of the user `after`, in the way in `text`.
    Obtain,
    /// Tests whether the credential `key` authenticates, or lets a node join.
    Use,
    /// Gives the user `key` access for `duration_ms`. The reply has `ends_ms`.
    GrantFor,
    /// Sets the end of that grant anew, with the same fields.
    Extend,
    /// Tests whether the role session that the user `key` obtained through its grant works.
    UseSession,
    /// Reads the next batch of the consumer `key`. `keys` has its calls on users, as `ACTION:USER`.
    /// If `text` is `reset` or `expired`, the consumer then found the users in `listed`.
    Poll,
    /// A `Poll` after convergence. `result` says whether the feed has nothing more.
    FinalPoll,
    /// Creates a user with the contested name `key` through `/~confirmed/`. `text` is its id.
    Claim,
    /// Sets the alias of the account `by` to `text`. `result` is false if the other account of the
    /// pair `key` has it.
    SetAlias,
    /// Deletes the alias of that account if it equals `text`.
    DeleteAlias,
    /// Creates the access key of the service `key`, for the story in `text`.
    Equip,
    /// A valid caller deletes that key. `result` is false for `NoSuchEntity`.
    Retire,
    /// An operator makes the decision in `text` about the service's cause. `result` says whether
    /// that resolved a conflict, and `keys` has the actions that the preview listed as the cause.
    Decide,
    /// Tests whether the service's key works, after the last decision and convergence.
    Verify,
    /// Sets the register `key`, a user's inline policy, to the number in `text`.
    Put,
    /// Deletes that policy. `text` numbers the call, and `result` is false for `NoSuchEntity`.
    Delete,
    /// Reads the register into `text`, which is empty for `NoSuchEntity`. `after` has the number of
    /// the write whose token the call carried.
    Get,
    /// Waits until every node has the writes that the writers have.
    Converge,
    /// Waits until the node has a backlog that its link can carry in `duration_ms`. `result` is
    /// false if the harness gave up.
    CatchUp,
    /// Tests whether a node reports a digest mismatch, or has repaired one.
    Diverged,
    /// Lists all users in `keys`, with a digest of the account's contents in `text`.
    FinalRead,
    /// The same listing, at a node that started despite a flipped bit.
    List,
    /// A `Check` after convergence.
    FinalCheck,
    /// Reads the id of the user `key` into `text`, after convergence.
    FinalOwner,
    /// Lists the open conflicts on the entities of ordinary work in `keys`, after convergence.
    FinalConflicts,
    /// Restores a node from the archive. `text` is the command's report, which says that writes
    /// after `ends_ms` may be missing. `result` says whether it replayed any transaction.
    Restore,
    /// The nemesis begins to inject a fault.
    Inject,
    /// The fault is in place.
    Injected,
    /// The nemesis begins to heal. `result` says whether it saw the fault take effect.
    Heal,
    /// The fault's targets serve again.
    Healed,
    /// The harness restarted the stranded replicas in `nodes`, which join again without their data.
    Rejoin,
    /// The harness ran late for the past `duration_ms`.
    Stall,
    /// The machine's tasks waited for a CPU or a disk for most of the past `duration_ms`.
    Overload,
    /// The host in `nodes` had the `resources`.
    Measure,
    /// The `/readyz` of the host in `nodes` changed to `text` within the past `duration_ms`.
    Readiness,
    /// The cluster did not recover, for the reason in `text`.
    Stuck,
    /// The run reached its end.
    Finish,
}

impl Function {
    /// Whether a call on `key` counts as load during a fault. Polls and standing checks go on even
    /// in an idle cluster.
    pub(crate) fn is_load(self, key: &str) -> bool {
        !matches!(self, Self::Poll | Self::FinalPoll | Self::CatchUp) && key != STANDING
    }

    /// Whether a success shows that the node wrote. A `Withdraw` may have found nothing.
    pub(crate) fn is_write(self) -> bool {
        use Function::*;
        matches!(self, Add | Remove | Grant | Revoke | Regrant | GrantFor | Extend | Disable)
            || matches!(self, Claim | SetAlias | DeleteAlias | Make | Unmake | Put)
    }
}

/// An operation's arguments and results. [`Function`] says which fields apply.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Value {
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) key: String,
    /// The request's path prefix, such as `all` for `/~all/`, or the scope of a `Wait`.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) prefix: String,
    /// The request carried a consistency token that covers the creation of this user.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) after: String,
    /// The credential of ordinary work, or the account, that signed the request.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) by: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) text: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) result: Option<bool>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) keys: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) fault: Option<Fault>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) nodes: Vec<Host>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) duration_ms: u64,
    /// On the clock of the events' `time`.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) ends_ms: u64,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) listed: Vec<String>,
    /// The links on which a fault lets nothing through, by sender and receiver.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) cut: Vec<(Host, Host)>,
    /// The age of its state that a node reported with a check.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) staleness_ms: Option<u64>,
    /// The hosts whose nodes a wait reported as fenced.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) fenced: Vec<Host>,
    /// The hosts whose nodes a wait named as not covered.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) may_still_serve: Vec<Host>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) resources: Option<Resources>,
}

/// The resources that a running node holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Resources {
    pub(crate) memory_kib: u64,
    pub(crate) disk_kib: u64,
    pub(crate) descriptors: u64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Returns the name that an enum variant has in the history.
pub(crate) fn name(variant: impl Serialize) -> String {
    serde_json::json!(variant).as_str().unwrap_or_default().to_owned()
}
