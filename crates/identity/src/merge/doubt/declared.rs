//! Maps each declared fact to the markers that its transaction depends on and changes.
//!
//! **Invariants.** A change here is a new merge rule.

use model::UniqueId;

use super::change::Change::{self, Gives, MayTake};
use crate::{
    facts::{
        fact::Fact,
        marker::{self, Marker},
    },
    organizations::organization::whole,
    state::entity::Entity,
};

/// The meaning of one fact.
#[derive(Default)]
pub(super) struct Meaning {
    pub(super) needs: [Option<UniqueId>; 2],
    pub(super) changes: Option<(UniqueId, Change)>,
}

pub(super) fn meaning(Entity { account, id }: Entity, fact: Fact<'_>) -> Meaning {
    let needs_id = |id| Meaning { needs: [id, None], changes: None };
    let needs = |marker: Marker<'_>| needs_id(marker.id());
    let changes = |marker: Marker<'_>, change| Meaning {
        changes: marker.id().zip(Some(change)),
        needs: [None; 2],
    };
    match fact {
        // `spared.rs` exempts some changes from the last two.
        Fact::Whole | Fact::Succeeds | Fact::Untrusted | Fact::Restricted(_) => needs_id(Some(id)),
        Fact::Keeps(node, seq) => needs(Marker::Kept(node, seq)),
        Fact::Forgives(node) => needs(Marker::Forgiven(node)),
        Fact::NoChange => needs_id(Some(marker::anything())),
        Fact::ScpUnused(scp) if id == whole() => needs(Marker::ScpUses(scp)),
        Fact::Description | Fact::ScpUnused(_) => needs(Marker::Description(id)),
        Fact::Exists => needs(Marker::Existence(id)),
        Fact::Password => needs(Marker::Password(id)),
        Fact::PasswordPolicy => needs(Marker::PasswordPolicy(id)),
        Fact::Cleared => needs(Marker::Cleared(id)),
        Fact::MembersKept => needs(Marker::Members(id)),
        Fact::Made(qualifier) => needs(Marker::Made(account, id, qualifier)),
        Fact::NameFree(name) => {
            let both = [Marker::Name(account, id, name), Marker::FreedName(account, id, name)];
            Meaning { needs: both.map(Marker::id), changes: None }
        }
        Fact::NameVacated(name) => needs(Marker::FreedName(account, id, name)),
        Fact::ScpText(scp) => needs(Marker::ScpText(scp)),
        Fact::ScpExists(scp) => needs(Marker::ScpExistence(scp)),
        Fact::ScpAttached(scp) => needs(Marker::ScpAttachment(account, id, scp)),
        Fact::ScpTags(scp) => needs(Marker::ScpTags(scp)),
        Fact::RoleIn(profile) => needs(Marker::ProfileRole(profile)),
        Fact::PasswordOf(owner) => needs(Marker::PasswordSessions(owner)),
        Fact::NoMfaOf(owner) => needs(Marker::Cleared(owner)),
        Fact::NoNewMfaOf(owner) => needs(Marker::NewMfa(owner)),
        Fact::SignedIn(owner, qualifier) => needs(Marker::SignOut(owner, qualifier)),
        Fact::IssuedAs(record) => needs(Marker::Issue(record)),
        Fact::Follows(value) => needs(Marker::Exclusive(id, value)),
        Fact::UnlessMissed(item) => needs(Marker::Missed(item.split(' ').next().unwrap_or(item))),
        Fact::Claims(value) => {
            let claimed = Marker::Exclusive(id, value);
            Meaning { needs: [claimed.id(), None], ..changes(claimed, MayTake) }
        }
        Fact::Overrules(value) => changes(Marker::Exclusive(id, value), MayTake),
        Fact::Releases(value) => changes(Marker::Exclusive(id, value), Gives),
        // `missed.rs` decides which concurrent calls it doubts.
        Fact::Misses(item) => {
            changes(Marker::Missed(item.split(' ').next().unwrap_or(item)), Gives)
        }
        Fact::AddsMfa => changes(Marker::NewMfa(id), MayTake),
        Fact::Clears => changes(Marker::Cleared(id), Gives),
        Fact::Replaces => changes(Marker::Import(id), Gives),
        // These have rules of their own, which read the state or other transactions.
        Fact::Authorized(_)
        | Fact::RightsOf(..)
        | Fact::Copies(..)
        | Fact::Spares(_)
        | Fact::Lists(_)
        | Fact::Timed
        | Fact::Restates
        | Fact::Sends(_)
        | Fact::WhileValid
        | Fact::BriefIssue => Meaning::default(),
    }
}

/// Returns true if the call needed the fact only to succeed, and not to be authorized.
pub(super) fn is_precondition(fact: Fact<'_>, is_about_author: bool) -> bool {
    use Fact::*;
    match fact {
        // A user proves its password to change it.
        Password => !is_about_author,
        Exists | PasswordPolicy | Cleared | MembersKept | Made(_) | NameFree(_)
        | NameVacated(_) | ScpUnused(_) | ScpText(_) | ScpExists(_) | ScpAttached(_)
        | Copies(..) | UnlessMissed(_) | Claims(_) | Succeeds => true,
        // An approval follows its request, and has no authority without it.
        Authorized(_) | Whole | Description | ScpTags(_) | RightsOf(..) | RoleIn(_)
        | PasswordOf(_) | NoMfaOf(_) | NoNewMfaOf(_) | SignedIn(..) | IssuedAs(_) | NoChange
        | Follows(_) | Keeps(..) | Forgives(_) | Untrusted | Restricted(_) => false,
        // The call does not depend on these.
        Releases(_) | Overrules(_) | Misses(_) | Spares(_) | Lists(_) | Clears | Replaces
        | AddsMfa | Timed | Restates | Sends(_) | WhileValid | BriefIssue => false,
    }
}
