//! Joins the writes that give an item with the removals that name it: a value follows its item's
//! markers, and a removal that found the item claims them for each namesake.
//!
//! **Invariants.** A write follows a marker only while another node may be unable to name the slot.
//! Once a name is stable, this node has every transaction that was made without it.

mod claims;
mod successors;

use std::collections::BTreeSet;

use crdt::Write;
use model::{AccountId, Key, KeyRef, Timestamp, UniqueId, UniqueIdKind, fold};
use wire::{Message, v1};

use super::marker::{self, Address, Item};
use crate::{
    Merged,
    call::{
        rules::{CommandRules, Values},
        writes::Writes,
    },
    credentials::api_key,
    directory,
    facts::{fact::Fact, keys::fact_key},
    iam::{policy::aws::AwsPolicy, service_linked_role::service_in, timed::is_grant_write},
    merge::creation,
    state::{
        entity::{Entity, arn},
        field::{
            self, ACCESS_KEY, ATTACHMENT, Addressed, DEFAULT_VERSION, EXTERNAL_ID, Field,
            MEMBERSHIP, MFA_OWNER, Missed, NAME, PATH,
        },
    },
};

/// The most members that a write names one by one. Their markers must fit into its transaction.
const MEMBERS_MAX: usize = 100;

/// The kinds of entity that calls name by ARN.
const BY_ARN: [UniqueIdKind; 4] = [
    UniqueIdKind::Policy,
    UniqueIdKind::MfaDevice,
    UniqueIdKind::OidcProvider,
    UniqueIdKind::SamlProvider,
];
/// The kinds of entity that a call can remove by unique id.
const BY_ID: [UniqueIdKind; 3] = [UniqueIdKind::User, UniqueIdKind::Group, UniqueIdKind::Instance];

/// Adds the markers to a command's sorted writes.
pub(crate) fn follow(
    identity: &dyn Merged,
    (rules, now): (&CommandRules, Timestamp),
    writes: &mut Vec<Write>,
) {
    let account = writes.first().and_then(|write| Key::account_of(&write.key));
    let gives = rules.values != Values::Reencrypts;
    let Some(account) = account.filter(|_| gives) else {
        return;
    };
    let given = || writes.iter().filter_map(|it| Some((&*it.key, it.value.as_deref()?)));
    let members = given().filter(|(key, _)| Key::tag_of(key) == Some(MEMBERSHIP.tag())).count();
    let (markers, slot) = (BTreeSet::new(), String::new());
    let mut after = After { identity, account, writes, members, markers, slot, renamed: None };
    // A decision that confirms a name depends on the causes against the call that gave it.
    let confirms = |&(key, value): &(&[u8], &[u8])| {
        let mut stored = identity.state().get(key).iter();
        rules.values == Values::Resolves
            && field::of(key).addressed() == Some(Addressed::AsRename)
            && stored.all(|side| side.value.as_deref() == Some(value))
    };
    given().filter(|it| !confirms(it)).for_each(|(key, value)| _ = after.look(key, value));
    // A decision means the entity that it shows, and no namesake.
    if identity.merges_by_name() && rules.values != Values::Resolves {
        after.claim_all(now);
        given().for_each(|(key, value)| _ = after.follow_former_holders(key, value));
    }
    let markers = after.markers;
    if !markers.is_empty() {
        writes.extend(markers.into_iter().map(|key| Write { key, value: None }));
        writes.sort_by(|one, other| one.key.cmp(&other.key));
        // A nested command has added its own markers.
        writes.dedup_by(|one, other| one.key == other.key);
    }
}

/// Makes a new access request depend on a denial or a cancellation that does not find it.
pub(crate) fn follow_request(writes: &mut Writes, id: &str, (user, group): (Entity, Entity)) {
    let addresses = [UniqueId::root(user.account), user.id].map(Address::Id);
    for address in &addresses {
        let item = marker::hash(user.account, address, &Item::new(&field::ACCESS_REQUEST, id));
        writes.declare(group.id, Fact::UnlessMissed(&item));
    }
}

/// The state as it will be after the writes.
struct After<'a> {
    identity: &'a dyn Merged,
    account: AccountId,
    writes: &'a [Write],
    /// The number of memberships that the writes give.
    members: usize,
    markers: BTreeSet<Box<[u8]>>,
    /// Ends the markers of the present write if a removal doubts only its slot. Otherwise empty.
    slot: String,
    /// The entity whose stored items are being listed under its new name.
    renamed: Option<UniqueId>,
}

impl After<'_> {
    /// Follows the markers of one written value.
    fn look(&mut self, key: &[u8], value: &[u8]) -> Option<()> {
        let row = field::of(key);
        let addressed = row.addressed()?;
        let KeyRef { id, tag, qualifier, .. } = KeyRef::from_bytes(key).ok()?;
        let item = || Item { tag, name: qualifier.to_owned() };
        // A later write to these slots already depends on the first.
        let (identity, is_stored) = (self.identity, self.renamed.is_some());
        let is_first = || is_stored || identity.state().get(key).is_empty();
        let is_apart = !is_stored && matches!(row.missed, Missed::DoubtsSlot(_));
        let is_named = tag != MEMBERSHIP.tag() || self.members <= MEMBERS_MAX;
        self.slot =
            if is_apart && is_named { format!(" {id} {tag} {qualifier}") } else { String::new() };
        let creates = creation::is_whole(tag) || addressed == Addressed::AsVersion;
        if creates && !is_first() || addressed == Addressed::AsRename && is_first() {
            return None;
        }
        match addressed {
            Addressed::AsEntity => {
                let item = if self.is_linked(id) { Item::linked_role() } else { Item::entity() };
                self.by_name(id, &item);
                if BY_ID.contains(&id.kind()?) {
                    self.by_id(id, &item);
                }
            }
            Addressed::AsRename => {
                // Also for the same name, which would undo a concurrent rename.
                self.look_at_renamed(id);
            }
            Addressed::AsCredential => {
                self.by_name_and_id(id, &item());
                if !is_stored && api_key::id_in_slot(key).is_some() {
                    self.add(id, &Address::Id(UniqueId::root(self.account)), &item());
                }
            }
            Addressed::AsAccessKey => {
                let owner = row.principal(value)?;
                self.by_name_and_id(owner, &Item::new(&ACCESS_KEY, id));
            }
            Addressed::AsDevice => {
                let owner = row.principal(value)?;
                for serial in self.arns(id) {
                    self.by_name_and_id(owner, &Item::new(&MFA_OWNER, serial));
                }
            }
            Addressed::AsVersion => {
                // No call can delete the default version.
                if self.written(&DEFAULT_VERSION, id).is_none() {
                    self.by_name_and_id(id, &item());
                }
            }
            Addressed::AsApproval => {
                v1::DelegationDecision::decode(value).ok()?.approval?;
                self.by_id(id, &item());
            }
            Addressed::AsLink => self.look_at_link(key, value, (is_apart, is_named))?,
            Addressed::AsNamed => self.by_name(id, &item()),
        }
        Some(())
    }

    /// `is_named` is false for a member of a call that adds too many to name each.
    fn look_at_link(
        &mut self,
        key: &[u8],
        value: &[u8],
        (is_apart, is_named): (bool, bool),
    ) -> Option<()> {
        let KeyRef { id, tag, qualifier, .. } = KeyRef::from_bytes(key).ok()?;
        let (other, is_member) = (qualifier.parse().ok()?, tag == MEMBERSHIP.tag());
        let (owner, target) = if is_member { (other, id) } else { (id, other) };
        if is_member && self.is_new(owner) {
            // A directory names both by id.
            let item = if is_named { Item::new(&MEMBERSHIP, target) } else { Item::many_members() };
            self.by_id(owner, &item);
            if is_apart && is_named && value.is_empty() {
                self.by_id(owner, &Item::any_member());
            }
        }
        // Another node may end the grant under the user's earlier name.
        if is_member && is_apart && is_grant_write(key, Some(value)) && self.is_new(target) {
            self.by_name_and_id(owner, &Item::grant_to(target));
        }
        if is_member && !is_named && self.has_taken_name(target) {
            self.by_id(owner, &Item::replaced_members());
        }
        for item in self.links(tag, target) {
            if is_grant_write(key, Some(value)) {
                self.by_name_and_id(owner, &item.grant());
            }
            match self.is_new(target) {
                true => self.by_name_and_id(owner, &item),
                false => self.by_name(owner, &item),
            }
        }
        Some(())
    }

    /// Follows the markers of all that an entity has, because calls now name it differently.
    fn look_at_renamed(&mut self, id: UniqueId) {
        let (identity, account) = (self.identity, self.account);
        let prefix = Key::entity_prefix(account, id);
        let mut keys: Vec<_> = identity.slots(&prefix).map(|(key, _)| key).collect();
        let sources = identity.index().sources(account, id);
        let before = self.members;
        if id.kind() == Some(UniqueIdKind::Group) {
            keys.extend(sources.take(MEMBERS_MAX + 1).map(|user| {
                self.members += 1;
                MEMBERSHIP.key_of(account, user, id.as_str())
            }));
        } else {
            keys.extend(sources.map(|key| ACCESS_KEY.key(account, key)));
            keys.extend(identity.index().devices(account, id).map(|it| MFA_OWNER.key(account, it)));
        }
        self.renamed = Some(id);
        for key in keys {
            for value in identity.slot(&key).iter().filter_map(|side| side.value.as_deref()) {
                self.look(&key, value);
            }
        }
        (self.renamed, self.members) = (None, before);
    }

    /// Returns the items by which calls name a link to `target`.
    fn links(&self, tag: u16, target: UniqueId) -> Vec<Item> {
        let names = if let Some(policy) = AwsPolicy::of(target) {
            vec![policy.arn(self.identity)]
        } else if tag == ATTACHMENT.tag() {
            self.arns(target)
        } else if tag == MEMBERSHIP.tag() && self.members > MEMBERS_MAX {
            return vec![Item::many_members()];
        } else {
            self.names(target)
        };
        names.into_iter().map(|name| Item { tag, name }).collect()
    }

    fn by_name_and_id(&mut self, owner: UniqueId, item: &Item) {
        self.by_name(owner, item);
        // A node that knows the id of an entity has the transaction that created it.
        if !self.is_created(owner) {
            self.by_id(owner, item);
        }
    }

    fn by_id(&mut self, owner: UniqueId, item: &Item) {
        if self.renamed != Some(owner) {
            self.add(owner, &Address::Id(owner), item);
        }
    }

    /// Follows the item under its owner's name, if another node may lack that name.
    fn by_name(&mut self, owner: UniqueId, item: &Item) {
        let Some(kind) = owner.kind().filter(|_| self.is_new(owner)) else { return };
        if self.is_linked(owner) && !field::rules(item.tag).leaves_linked_role() {
            return;
        }
        for name in self.names(owner) {
            self.add(owner, &Address::Name(kind, name), item);
        }
    }

    /// Returns the texts by which callers know an entity.
    fn names(&self, id: UniqueId) -> Vec<String> {
        if id.kind().is_some_and(|kind| BY_ARN.contains(&kind)) {
            return self.arns(id);
        }
        let written = self.written(&EXTERNAL_ID, id).map(v1::DirectoryIdentifier::decode);
        let external = match written {
            Some(id) => {
                Vec::from_iter(id.into_iter().map(|it| it.text).filter(|it| !it.is_empty()))
            }
            None => directory::external_ids(self.identity, self.entity(id)),
        };
        let external = external.into_iter().map(|id| format!("id {id}"));
        self.texts(&NAME, id).into_iter().chain(external).map(|name| fold(&name)).collect()
    }

    /// Returns true if an unsettled call freed the name of a new entity.
    fn has_taken_name(&self, id: UniqueId) -> bool {
        let was_vacated = |name: &String| self.identity.doubts().was_vacated(self.entity(id), name);
        self.is_new(id) && self.texts(&NAME, id).iter().any(was_vacated)
    }

    fn add(&mut self, owner: UniqueId, address: &Address, item: &Item) {
        let item = marker::hash(self.account, address, item) + &self.slot;
        self.markers.insert(fact_key(self.account, owner, Fact::UnlessMissed(&item)));
    }

    /// Returns true if another node may lack the entity, or its present name.
    fn is_new(&self, id: UniqueId) -> bool {
        if let Some(policy) = AwsPolicy::of(id) {
            return policy.built_in().is_none();
        }
        let names = self.identity.state().get(&NAME.key(self.account, id));
        self.written(&NAME, id).is_some()
            || names.iter().any(|name| !self.identity.doubts().is_stable(&name.dot))
    }

    fn is_created(&self, id: UniqueId) -> bool {
        self.written(&NAME, id).is_some() && !self.identity.may_exist(self.entity(id))
    }

    fn is_linked(&self, id: UniqueId) -> bool {
        id.kind() == Some(UniqueIdKind::Role)
            && self.texts(&PATH, id).iter().any(|path| service_in(path).is_some())
    }

    fn arns(&self, id: UniqueId) -> Vec<String> {
        let (Some(kind), paths) = (id.kind(), self.texts(&PATH, id)) else { return Vec::new() };
        let names = self.texts(&NAME, id);
        let pairs = names.iter().flat_map(|name| paths.iter().map(move |path| (path, name)));
        pairs.map(|(path, name)| arn(self.account, kind, path, name).to_string()).collect()
    }

    /// Returns the written value of a field, or else each value that it may have.
    fn texts(&self, field: &Field<v1::Text>, id: UniqueId) -> Vec<String> {
        match self.written(field, id) {
            Some(value) => v1::Text::decode(value).into_iter().map(|it| it.text).collect(),
            None => {
                self.identity.read(field, self.entity(id)).may().map(|it| it.text.clone()).collect()
            }
        }
    }

    fn written<M>(&self, field: &Field<M>, id: UniqueId) -> Option<&[u8]> {
        let key = field.key(self.account, id);
        let at = self.writes.binary_search_by(|write| write.key.cmp(&key)).ok()?;
        self.writes.get(at)?.value.as_deref()
    }

    fn entity(&self, id: UniqueId) -> Entity {
        Entity { account: self.account, id }
    }
}
