//! Refuses an undo that would give back an item which another call has revoked.
//!
//! **Invariants.** An item returns only if the bin has the call that removed it, and if the undo
//! covers that call and each later removal. No restriction goes that a later call has repeated.

use crdt::{VersionVector, Write, covers};
use data_encoding::BASE64URL_NOPAD;
use model::{Key, KeyRef};
use wire::{
    Message as _,
    transaction::{decode_vector, encode_vector},
    v1::{self, BinCause, ImportOutcome},
};

use super::{Fault, Job, result};
use crate::{
    Merged,
    iam::inline,
    merge::revocations::access,
    recycle_bin::{
        entries::{Bin, Entry},
        revocations::Revocations,
    },
    state::{entity::Entity, field, index::bin_topics::name_in},
};

const FORGOTTEN: &str = "the node no longer has the record of its removal; give it back by hand";

/// The calls that an update undoes.
struct Undone<'a> {
    /// Empty for every author.
    author: &'a str,
    /// `None` for all calls that the node has.
    upto: Option<VersionVector>,
}

/// Returns the text that stands for the calls that the node has.
pub(super) fn position(identity: &dyn Merged) -> String {
    // An empty vector must not read as the present.
    format!(
        "v{}",
        BASE64URL_NOPAD.encode(&encode_vector(identity.state().vector()).encode_to_vec())
    )
}

/// Returns the failure of an undo whose writes give back a revoked item.
pub(super) fn refusal(
    Job { identity, wanted, .. }: Job<'_>,
    entity: Entity,
    writes: &[Write],
) -> Result<Option<v1::ImportResult>, Fault> {
    let Some(undoing) = &wanted.undoing else { return Ok(None) };
    let (undone, bin) = (Undone::read(undoing)?, Bin::new(identity, entity.account));
    if let Some(reason) = writes.iter().find_map(|write| undone.later_write(identity, write)) {
        return Ok(Some(v1::ImportResult { reason, ..result(ImportOutcome::Failed) }));
    }
    let record = bin.revocations(entity.id);
    let revoked = |Write { key, value }: &Write| {
        let KeyRef { id, tag, qualifier, .. } = KeyRef::from_bytes(key).ok()?;
        let (row, slot) = (field::rules(tag), Key::from_bytes(key).ok()?);
        let returns = id == entity.id
            && row.is_bin_part()
            && identity.slot(key).iter().all(|side| side.value.is_none())
            && access::may_grant(identity, &slot, value.as_deref());
        let reason = returns.then(|| undone.obstacle(&record, (tag, qualifier)))??;
        let name = match qualifier.parse().ok().filter(|_| row.is_link()) {
            Some(policy) if tag == field::ATTACHMENT.tag() => bin.arn(policy),
            Some(target) => name_in(&bin.arn(target)).to_owned(),
            None if tag == field::TAG.tag() => v1::Tag::decode(value.as_deref()?).ok()?.key,
            None if tag == field::POLICY_VERSION.tag() => qualifier.to_owned(),
            None => v1::Document::decode(value.as_deref()?).ok()?.name,
        };
        Some(v1::RevokedItem { kind: row.bin_noun()?.to_owned(), name, reason })
    };
    let revoked = Vec::from_iter(writes.iter().filter_map(revoked));
    let reason =
        revoked.first().map(|it| format!("{} {} stays removed: {}", it.kind, it.name, it.reason));
    Ok(reason.map(|reason| v1::ImportResult { reason, revoked, ..result(ImportOutcome::Failed) }))
}

impl<'a> Undone<'a> {
    fn read(v1::Undoing { author_id, position }: &'a v1::Undoing) -> Result<Self, Fault> {
        let decode = || {
            let bytes = BASE64URL_NOPAD.decode(position.strip_prefix('v')?.as_bytes()).ok()?;
            Some(decode_vector(&v1::VersionVector::decode(&*bytes).ok()?))
        };
        let malformed = || Fault::Rejected("the position of its undoing is malformed".to_owned());
        let upto = (!position.is_empty()).then(|| decode().ok_or_else(malformed)).transpose()?;
        Ok(Self { author: author_id, upto })
    }

    fn has(&self, call: &Entry) -> bool {
        (self.author.is_empty() || call.author.as_str() == self.author)
            && self.upto.as_ref().is_none_or(|upto| covers(upto, &call.dot))
    }

    /// Returns the reason for which a value stays: a call after the position has written it again.
    fn later_write(&self, identity: &dyn Merged, Write { key, value }: &Write) -> Option<String> {
        let (upto, row, slot) = (self.upto.as_ref()?, field::of(key), Key::from_bytes(key).ok()?);
        let is_document =
            matches!(row.undelete, field::Undelete::Definition(_)) && row.tag != field::NAME.tag();
        (row.is_bin_part() || is_document).then_some(())?;
        let later = identity.slot(key).iter().find(|side| {
            let own = side.value.as_deref();
            own.is_some()
                && !covers(upto, &side.dot)
                && !inline::is_hold(key, own)
                && access::widens(identity, &slot, [own, value.as_deref()])
        })?;
        Some(format!(
            "{} wrote its {} again after this undo was made; make the undo again",
            later.meta.call.action,
            row.bin_noun().unwrap_or("definition"),
        ))
    }

    /// Returns the reason for which an item stays removed.
    fn obstacle(&self, record: &Revocations<'_>, item: (u16, &str)) -> Option<String> {
        let all = record.of(item.0, item.1);
        let found = all.iter().filter(|it| it.part.value.is_some() && !it.is_of_namesake);
        let Some(last) = found.map(|it| &it.entry).max_by_key(|it| it.rank()) else {
            let other = all.iter().find(|it| !self.has(&it.entry));
            let other = other.map(|it| format!("it was removed by {}", it.entry.origin()));
            return other.or_else(|| (!self.author.is_empty()).then(|| FORGOTTEN.to_owned()));
        };
        let later = record.unseen(item, last);
        let later = later.iter().map(|it| &it.entry);
        let mut calls = [last].into_iter().chain(later);
        let other = calls.find(|it| it.stored.cause() != BinCause::Undelete && !self.has(it))?;
        Some(format!("it was also removed by {}", other.origin()))
    }
}
