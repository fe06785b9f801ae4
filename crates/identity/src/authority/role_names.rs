//! Marks that end a role's sessions by its name, for a node that lacks the role.
//!
//! **Invariants.** Such a mark ends the same credentials as one by the role's id. A role keeps its
//! name for life.

use model::{Timestamp, UniqueId, UniqueIdKind, fold};

use super::revocation::{key, mark, qualifier, subject_hash};
use crate::{
    Reader,
    call::writes::Writes,
    facts::{fact::Fact, marker::Marker},
    state::{
        entity::Entity,
        field::{NAME, SESSIONS_REVOKED},
    },
};

/// Begins the qualifier of each such mark, and no unique id.
const PREFIX: &str = "role";

/// Ends the sessions of each role with this name, or those of one subject.
pub(crate) fn revoke(
    writes: &mut Writes,
    identity: &dyn Reader,
    (name, subject): (&str, Option<&str>),
    now: Timestamp,
) {
    let qualifier = qualifier(&word(name), subject);
    mark(writes, identity, (&SESSIONS_REVOKED, &qualifier), now);
    writes.declare(UniqueId::root(writes.account()), Fact::Overrules(&qualifier));
}

/// Returns the word under which marks by name can stand for a role. Most accounts have none.
pub(super) fn alias(identity: &dyn Reader, role: Entity) -> Option<String> {
    role.id.kind().filter(|kind| *kind == UniqueIdKind::Role)?;
    // INVARIANT: only a new mark prunes others, so an account with a summary has a mark too.
    identity.state().range(&key(&SESSIONS_REVOKED, role.account, PREFIX)).next()?;
    Some(word(&identity.face(role).name))
}

/// Makes a concurrent mark doubt the running command, for each role that another node may lack.
pub(crate) fn depend_on(
    identity: &dyn Reader,
    chain: impl Iterator<Item = Entity>,
    subjects: impl Fn() -> String,
) {
    let is_new_role = |it: &Entity| {
        let names = || identity.state().get(&NAME.key_array(*it)).iter();
        it.id.kind() == Some(UniqueIdKind::Role)
            && names().any(|name| !identity.doubts().is_stable(&name.dot))
    };
    for role in chain.filter(|it| identity.has_footprint() && is_new_role(it)) {
        let (word, subjects) = (word(&identity.face(role).name), subjects());
        let marks = subjects.split_whitespace().map(|hash| format!("{word} {hash}"));
        let marker = |mark: String| Marker::Exclusive(UniqueId::root(role.account), &mark).id();
        identity.depend_on(marks.chain([word.clone()]).filter_map(marker));
    }
}

fn word(name: &str) -> String {
    format!("{PREFIX}{}", subject_hash(&fold(name)))
}
