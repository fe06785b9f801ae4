//! Tells whether a change of one slot may give access.
//!
//! **Invariants.** A value that cannot be read both allows and limits.

use model::Key;
use policy::{Document, DocumentKind, Effect};
use wire::{Message, v1};

use crate::{
    Merged,
    credentials::access_key::is_inactive,
    organizations::organization::whole,
    recycle_bin::former,
    state::field::{self, Access, GUARD_RAIL},
};

/// Returns true if a slot's change from one value to another may give any principal more access.
pub(crate) fn widens(identity: &dyn Merged, key: &Key, [from, to]: [Option<&[u8]>; 2]) -> bool {
    let end = |value: Option<&[u8]>| {
        let tenure = v1::Tenure::decode(value.filter(|_| field::rules(key.field.tag).can_end())?);
        Some(tenure.ok()?.ends_ms.checked_sub(1).unwrap_or(u64::MAX))
    };
    let [gives, lifts] = match end(from).zip(end(to)) {
        Some((from, to)) => [from < to, to < from],
        None => [from != to; 2],
    };
    gives && allows(identity, key, to) || lifts && limits(identity, key, from)
}

pub(crate) fn allows(identity: &dyn Merged, key: &Key, value: Option<&[u8]>) -> bool {
    value.is_some_and(|value| may_have(identity, key, value, Effect::Allow))
}

/// Returns false only for a mere restriction. A group without policies may get some.
pub(crate) fn may_grant(identity: &dyn Merged, key: &Key, value: Option<&[u8]>) -> bool {
    allows(identity, key, value) || value.is_some() && !limits(identity, key, value)
}

pub(crate) fn limits(identity: &dyn Merged, key: &Key, value: Option<&[u8]>) -> bool {
    value.is_some_and(|value| may_have(identity, key, value, Effect::Deny))
}

fn may_have(identity: &dyn Merged, key: &Key, value: &[u8], effect: Effect) -> bool {
    let has_statement = |value: &[u8]| text_has(v1::Document::decode(value).ok(), effect);
    match field::rules(key.field.tag).access {
        Access::Allows => effect == Effect::Allow,
        Access::AllowsIfActive => effect == Effect::Allow && !is_inactive(value),
        Access::Limits => effect == Effect::Deny,
        Access::ByStatements => has_statement(value),
        Access::ByTarget => match key.field.qualifier.parse() {
            Ok(target) => former::may_have(identity, (key.account, target), effect),
            Err(_) => {
                let scp = GUARD_RAIL.key_of(key.account, whole(), &key.field.qualifier);
                identity.slot(&scp).iter().filter_map(|it| it.value.as_deref()).any(has_statement)
            }
        },
        Access::Either => true,
        Access::Neutral => false,
    }
}

/// Returns true unless a stored policy is known to have no statement with the effect.
pub(crate) fn text_has(stored: Option<v1::Document>, effect: Effect) -> bool {
    let parsed = stored.and_then(|it| Document::parse(&it.text, DocumentKind::Identity).ok());
    parsed.is_none_or(|document| has(&document, effect))
}

pub(crate) fn has(document: &Document, effect: Effect) -> bool {
    document.statements().iter().any(|statement| statement.effect() == effect)
}
