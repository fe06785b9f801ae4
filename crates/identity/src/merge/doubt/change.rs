//! Derives the markers that a write changes from its field's row.
//!
//! **Invariants.** A change may take a right away unless a rule here shows that it cannot.
//!
//! **Must not know:** which transactions are doubted.

mod names;

use crdt::Found;
use model::{KeyRef, UniqueId, UniqueIdKind};
use policy::{Document, DocumentKind, Effect};
use wire::{Message as _, v1};

use self::Change::{Gives, MayTake};
pub(super) use self::names::{renamed, renames_in, taken_over};
use crate::{
    console::enrolment,
    credentials::{access_key::Status, api_key},
    facts::marker::Marker,
    recycle_bin::entries::revoked_holders,
    state::field::{self, HEAD, MarkerRule, Rules, Safe, TAG},
};

/// The effect of a change on the transactions that depend on its marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    /// It refuses no concurrent call, but passes its own doubt on to later ones.
    Gives,
    /// It also doubts the concurrent calls.
    MayTake,
}

pub(super) type Changes = Vec<(UniqueId, Change)>;

/// One write of a transaction.
#[derive(Clone, Copy)]
pub(super) struct Written<'a> {
    pub(super) key: &'a [u8],
    pub(super) value: Option<&'a [u8]>,
    pub(super) found: Found,
    /// True if the same transaction creates the entity.
    pub(super) is_made: bool,
}

/// Returns true if concurrent writers of different values to a slot are rivals.
pub(super) fn has_rivals(key: &[u8]) -> bool {
    field::of(key).has_rivals() || api_key::id_in_slot(key).is_some()
}

impl Written<'_> {
    pub(super) fn add_changes(self, changes: &mut Changes) {
        let Ok(slot) = KeyRef::from_bytes(self.key) else { return };
        let (row, differs) = (field::rules(slot.tag), self.found != Found::Same);
        if let Some(safe) = row.safe_writes().filter(|_| differs && bears_on_access(slot, row)) {
            changes.push((slot.id, self.change(safe)));
        }
        if row.clears() && self.value.is_none() {
            let both = [slot.id].into_iter().chain(slot.qualifier.parse().ok());
            changes.extend(both.filter_map(cleared));
        }
        changes.extend(names::named(self.key, self.value, self.found).zip(Some(MayTake)));
        row.markers.iter().for_each(|rule| self.apply(*rule, slot, changes));
    }

    fn apply(self, rule: MarkerRule, slot: KeyRef<'_>, changes: &mut Changes) {
        let (Self { key, value, found, is_made }, KeyRef { account, id, qualifier, .. }) =
            (self, slot);
        let (is_set, was_empty, differs) =
            (value.is_some(), found == Found::Nothing, found != Found::Same);
        let has_effect = differs && (is_set || !was_empty);
        let (removal_takes, value_takes) = (gives_if(is_set), gives_if(!is_set));
        let first_word = || qualifier.split(' ').next().unwrap_or(qualifier);
        let attachment = Marker::ScpAttachment(account, id, qualifier);
        let mut add = |counts: bool, marker: Marker<'_>, change| {
            changes.extend(counts.then(|| marker.id()).flatten().zip(Some(change)));
        };
        match rule {
            MarkerRule::Exists => add(differs, Marker::Existence(id), removal_takes),
            MarkerRule::Describes => add(differs, Marker::Description(id), gives_if(is_made)),
            MarkerRule::Gains => changes.extend(super::gains::changes(slot, value, found)),
            MarkerRule::Makes => {
                add(is_set && was_empty, Marker::Made(account, id, qualifier), Gives)
            }
            MarkerRule::SetsVersions => changes.extend(cleared(id).filter(|_| differs)),
            MarkerRule::SetsApiKey(safe) => {
                let changed = api_key::id_in_slot(key).filter(|_| differs);
                changes.extend(changed.map(|id| (id, self.change(safe))));
            }
            MarkerRule::SetsPassword => {
                // Concurrent passwords are an ordinary conflict.
                add(differs, Marker::Password(id), Gives);
                add(differs, Marker::PasswordSessions(id), MayTake);
            }
            MarkerRule::SetsPasswordPolicy => add(differs, Marker::PasswordPolicy(id), MayTake),
            MarkerRule::SetsRootAccess => add(differs, Marker::RootAccess(account), removal_takes),
            MarkerRule::SetsScp => {
                add(has_effect, Marker::ScpExistence(qualifier), removal_takes);
                add(is_set && differs, Marker::ScpText(qualifier), Gives);
                // A call that writes an existing SCP again uses it.
                add(is_set && !was_empty, Marker::ScpUses(qualifier), MayTake);
            }
            MarkerRule::AttachesScp => {
                add(has_effect, attachment, removal_takes);
                add(true, Marker::ScpUses(qualifier), value_takes);
            }
            MarkerRule::DetachesFullAccess => add(has_effect, attachment, value_takes),
            MarkerRule::TagsScp => add(differs, Marker::ScpTags(first_word()), MayTake),
            MarkerRule::SwapsRole => add(differs, Marker::ProfileRole(id), MayTake),
            MarkerRule::ReplacesMembers => add(true, Marker::Members(id), MayTake),
            MarkerRule::Issues => add(true, Marker::Issue(qualifier), Gives),
            MarkerRule::RevokesSessions => {
                let role = first_word().parse().ok().filter(|_| is_set);
                changes.extend(role.zip(Some(MayTake)));
            }
            MarkerRule::SignsOut => add(is_set, Marker::SignOut(id, qualifier), MayTake),
            // A repeated requirement still overrules a concurrent removal.
            MarkerRule::RequiresMfa => {
                add(enrolment::is_slot(key), Marker::OptionalMfa(account), value_takes)
            }
            MarkerRule::FillsBin => {
                changes.extend(revoked_holders(key, value).into_iter().map(|id| (id, MayTake)))
            }
        }
    }

    /// Even the removal of nothing may take a value that a concurrent call gave.
    fn change(self, safe: Safe) -> Change {
        let is_first = self.found == Found::Nothing;
        gives_if(match (safe, self.value) {
            (Safe::Removal | Safe::FirstOrRemoval, None) | (Safe::AnyValue, Some(_)) => true,
            (Safe::NoWrite | Safe::Removal, Some(_)) | (_, None) => false,
            (Safe::FirstValue | Safe::FirstOrRemoval, Some(_)) => is_first,
            (Safe::FirstOrConfirmed, Some(_)) => is_first || self.found == Found::Doubted,
            (Safe::FirstWithoutDeny, Some(value)) => is_first && denies_nothing(value),
            (Safe::FurtherKeys, Some(value)) => {
                v1::SamlMetadata::decode(value).is_ok_and(|it| it.only_adds)
            }
            (Safe::Activation, Some(value)) => {
                v1::Text::decode(value).is_ok_and(|it| it.text.parse().ok() == Some(Status::Active))
            }
        })
    }
}

fn gives_if(is_safe: bool) -> Change {
    if is_safe { Gives } else { MayTake }
}

/// Returns false for a field that no right depends on in this type of entity.
fn bears_on_access(KeyRef { account, id, tag, .. }: KeyRef<'_>, row: &Rules) -> bool {
    match id.kind() {
        // SCPs do not bind the management account.
        Some(UniqueIdKind::Root) => id != UniqueId::root(account),
        Some(UniqueIdKind::MfaDevice) => tag == HEAD.tag() || row.names_owner(),
        Some(UniqueIdKind::Group) => !row.is_in_arn(),
        Some(UniqueIdKind::Policy) => tag != TAG.tag(),
        _ => true,
    }
}

fn cleared(id: UniqueId) -> Option<(UniqueId, Change)> {
    use UniqueIdKind::{Group, MfaDevice, Policy, Role, User};
    id.kind().filter(|kind| [User, Group, Role, Policy, MfaDevice].contains(kind))?;
    Some((Marker::Cleared(id).id()?, Gives))
}

fn denies_nothing(value: &[u8]) -> bool {
    let text = v1::Document::decode(value).unwrap_or_default().text;
    let document = Document::parse(&text, DocumentKind::Identity);
    document.is_ok_and(|document| {
        document.statements().iter().all(|statement| statement.effect() == Effect::Allow)
    })
}
