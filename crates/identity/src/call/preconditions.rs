//! Records the earlier calls that made a call possible, where the writes alone do not show them.
//!
//! **Invariants.** These facts use only markers that every feature level derives, or that another
//! fact changes.

use crdt::Write;
use model::{KeyRef, UniqueIdKind};
use wire::{Message as _, v1};

use crate::{
    Reader,
    facts::{fact::Fact, keys::fact_key},
    iam::timed::is_grant,
    state::{
        entity::Entity,
        field::{self, Implies},
        read::read,
    },
};

/// The value that a reset of all of a user's MFA devices overrules.
pub(crate) const NEW_DEVICES: &str = "new devices";

/// Adds the facts that follow from a call's sorted writes.
pub(super) fn add(identity: &dyn Reader, writes: &mut Vec<Write>) {
    let keys: Vec<_> = writes.iter().flat_map(|write| implied_by(identity, write)).collect();
    for key in keys {
        if let Err(at) = writes.binary_search_by(|write| write.key.cmp(&key)) {
            writes.insert(at, Write { key, value: None });
        }
    }
}

fn implied_by(identity: &dyn Reader, Write { key, value }: &Write) -> Vec<Box<[u8]>> {
    let Ok(KeyRef { account, id, tag, qualifier }) = KeyRef::from_bytes(key) else {
        return Vec::new();
    };
    let entity = Entity { account, id };
    let text = || Some(v1::Text::decode(value.as_deref()?).ok()?.text);
    let clears = |id: &str| Some(fact_key(account, id.parse().ok()?, Fact::Clears));
    // The rule for the names of identity providers needs no qualifier.
    let is_provider =
        || matches!(id.kind(), Some(UniqueIdKind::OidcProvider | UniqueIdKind::SamlProvider));
    match field::rules(tag).implies {
        Implies::VacatedName if !is_provider() => {
            // Policies grant access by name, and the previous holder may turn out to have kept it.
            let name = text().filter(|name| identity.doubts().was_vacated(entity, name));
            name.iter().map(|name| fact_key(account, id, Fact::NameVacated(name))).collect()
        }
        Implies::ClearedPolicy => {
            let (before, after) = (read::<v1::Text, _>(identity.slot(key)), text());
            let replaced = before.may().filter(|policy| Some(&policy.text) != after.as_ref());
            replaced.filter_map(|policy| clears(&policy.text)).collect()
        }
        Implies::NewDevice => {
            let owner = text().and_then(|id| id.parse().ok());
            let facts = [Fact::Follows(NEW_DEVICES), Fact::AddsMfa].into_iter();
            facts.filter_map(|it| Some(fact_key(account, owner?, it))).collect()
        }
        Implies::ClearedEnds if value.is_none() => {
            [id.as_str(), qualifier].into_iter().filter_map(clears).collect()
        }
        Implies::GrantEnd => {
            // If the grant turns out not to have been removed, this call would have kept its end.
            let grant = format!("grant {qualifier}");
            let fact = if value.is_some() {
                identity.doubts().was_released(id, &grant).then_some(Fact::Follows(&grant))
            } else {
                is_grant(&read(identity.slot(key))).then_some(Fact::Releases(&grant))
            };
            fact.into_iter().map(|fact| fact_key(account, id, fact)).collect()
        }
        Implies::NoFact | Implies::VacatedName | Implies::ClearedEnds => Vec::new(),
    }
}
