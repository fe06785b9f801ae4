//! Resolves a batch of one decision's conflicts in one transaction.
//!
//! **Invariants.** Each conflict needs the same permissions as when it is resolved alone, and a
//! refused one does not hold back the others. An open conflict allows only the access that all its
//! sides allow, so a batch never allows more than the whole decision does.

use std::collections::BTreeMap;

use crdt::{Value, VersionVector, Write};
use model::{Credential, Key};
use wire::transaction::{TRANSACTION_BYTES_MAX, WRITES_MAX};

use super::{Decision, Member, Selection, plan::is_deletion};
use crate::{
    Caller, ConflictId, Ctx, Error, Merged, Outcome, Principal, Reply,
    authz::principal::OPERATOR,
    call::outcome::Progress,
    resolution::{self, ways},
};

/// The most conflicts that one transaction resolves. The node does nothing else meanwhile.
pub(super) const BATCH_MAX: usize = 100;
/// A batch fills half of a transaction. The rest is for the records that every command adds.
const BATCH_WRITES_MAX: usize = WRITES_MAX / 2;
const BATCH_BYTES_MAX: usize = TRANSACTION_BYTES_MAX / 2;

/// Applies a decision to some of the selected conflicts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ResolveConflicts {
    selection: Selection,
    decision: Decision,
    previewed: VersionVector,
    conflicts: Vec<ConflictId>,
}

impl ResolveConflicts {
    /// Takes one of [`super::Plan::batches`], and the arguments of that plan.
    pub fn new(
        selection: impl Into<Selection>,
        decision: Decision,
        previewed: VersionVector,
        conflicts: Vec<ConflictId>,
    ) -> Self {
        Self { selection: selection.into(), decision, previewed, conflicts }
    }
}

/// The caller was authorized to resolve conflicts. A node's own call is that of its operator.
pub(crate) fn resolve(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    ResolveConflicts { selection, decision, previewed, conflicts }: &ResolveConflicts,
) -> Result<Outcome, Error> {
    let is_operator = ctx.caller.principal == Principal::Root
        && matches!(ctx.caller.credential, Credential::Node(1..));
    let operator = is_operator.then(|| Caller { credential: OPERATOR, ..ctx.caller.clone() });
    let ctx = &Ctx { caller: operator.as_ref().unwrap_or(ctx.caller), ..*ctx };
    let (mut batch, mut progress) = (Batch::default(), Progress::default());
    for id in conflicts.iter().copied().take(BATCH_MAX) {
        let subject = identity.inbox().find(ctx.caller.account, id);
        let member = subject.map(|subject| Member::new(identity, id, subject));
        let member = member.and_then(|it| selection.select(identity, it, *decision));
        let member = member.filter(|it| it.is_covered(identity, previewed));
        let Some(Ok(slots)) = member.map(|it| selection.outcome(identity, &it, *decision)) else {
            continue;
        };
        let each = slots.into_iter().map(|(key, value)| writes(identity, ctx, &key, value));
        match each.collect::<Result<Vec<_>, _>>() {
            Ok(writes) => progress.resolved.extend(batch.add(writes.concat()).then_some(id)),
            Err(error) => progress.refused.push((id, error)),
        }
    }
    let writes = batch.writes.into_iter().map(|(key, value)| Write { key, value }).collect();
    Ok(Outcome::Write { writes, reply: Reply::ResolveConflicts(Box::new(progress)) })
}

/// Authorizes one slot's value, and returns its writes with their consequences.
fn writes(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    key: &Key,
    value: Option<Value>,
) -> Result<Vec<Write>, Error> {
    let deletes = is_deletion(key, value.as_ref());
    let mut writes = match resolution::write(identity, ctx, key, value) {
        Err(Error::DeleteConflict { .. }) if deletes => ways::dismantle(identity, ctx, key),
        writes => writes,
    }?;
    resolution::consequences::add(identity, ctx.now, &mut writes);
    Ok(writes)
}

#[derive(Default)]
struct Batch {
    writes: BTreeMap<Box<[u8]>, Option<Value>>,
    bytes: usize,
}

impl Batch {
    /// Adds one resolution, unless it is too large or contradicts an earlier one. All resolutions
    /// read the same state, and each re-asserts the slots that it needs, as concurrent calls do.
    fn add(&mut self, writes: Vec<Write>) -> bool {
        let size = |write: &Write| write.key.len() + write.value.as_ref().map_or(0, |it| it.len());
        let bytes = self.bytes + writes.iter().map(size).sum::<usize>();
        let fits = bytes <= BATCH_BYTES_MAX && self.writes.len() + writes.len() <= BATCH_WRITES_MAX;
        let agrees = |new: &Write| self.writes.get(&new.key).is_none_or(|old| *old == new.value);
        let is_added = self.writes.is_empty() || fits && writes.iter().all(agrees);
        if is_added {
            self.bytes = bytes;
            self.writes.extend(writes.into_iter().map(|Write { key, value }| (key, value)));
        }
        is_added
    }
}
