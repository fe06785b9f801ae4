//! Derived indexes: names, reverse edges, the accounts of ids, parsed documents.
//!
//! **Invariants.** What a slot contributes depends on that slot alone, so the index of a state is
//! the sum over its slots, however they came to be; a test compares both ways. Everything that
//! *may* be is in it: a reader of the index asks the state whether it *must*.
//!
//! **Must not know:** calls, callers.

pub(crate) mod bin_topics;
pub(crate) mod call_kind;
pub(crate) mod counted;
mod documents;
pub(crate) mod ends;
mod namesakes;
mod whole;

use std::{
    collections::{BTreeMap, BTreeSet, btree_map},
    ops::Bound,
    sync::Arc,
};

use crdt::Sibling;
use model::{AccountId, KeyRef, UniqueId, UniqueIdKind};
use policy::Document;
use wire::{transaction::Meta, v1};

use self::{
    call_kind::CallKind,
    counted::Counted,
    documents::{document_kind, documents},
    namesakes::Fate,
};
pub(crate) use self::{
    documents::{deny_all, parse_document},
    whole::Indexing,
};
use super::{
    field::{
        self, ACCESS_KEY, AWS_POLICY, BOUNDARY, DELEGATION_DECISION, DIRECTORY_PROFILE,
        EXTERNAL_ID, HEAD, MFA_OWNER, NAME, SERVICE_CREDENTIAL,
    },
    read::read,
    small_set::{SmallSet, take},
};
use crate::NameKey;

/// A policy document of the state, parsed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StoredDocument {
    /// Parsed; a document that this version cannot read is one that denies everything.
    pub(crate) document: Arc<Document>,
    /// As it is stored.
    pub(crate) message: v1::Document,
}

/// All sides of a document's slot; `None` is a removal.
pub(crate) type Sides = Vec<Option<Arc<StoredDocument>>>;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Index {
    names: BTreeMap<NameKey, SmallSet<UniqueId>>,
    /// Those that several entities may have.
    crowded: BTreeSet<NameKey>,
    namesakes: namesakes::Namesakes,
    heads: BTreeMap<(AccountId, UniqueIdKind), BTreeSet<UniqueId>>,
    /// Group to users, policy to principals, owner to access keys, role to instance profiles.
    /// Also a topic of the bin to its entries.
    sources: BTreeMap<(AccountId, UniqueId), SmallSet<UniqueId>>,
    /// Policy to the users and roles that it may limit.
    bounded: BTreeMap<(AccountId, UniqueId), SmallSet<UniqueId>>,
    /// User or root user to the MFA devices that may be enabled for it.
    devices: BTreeMap<(AccountId, UniqueId), SmallSet<UniqueId>>,
    /// User, role or root user to the delegation requests that it may have approved.
    approved: BTreeMap<(AccountId, UniqueId), SmallSet<UniqueId>>,
    /// A directory's own id to the users and groups that may have it. Two fields can hold the
    /// same id, so the key has the field's tag.
    external_ids: BTreeMap<(AccountId, u16, Box<str>), SmallSet<UniqueId>>,
    /// Each entity and access key with its account: there are more of them than of anything else.
    accounts: BTreeSet<(UniqueId, AccountId)>,
    ends: ends::Ends,
    documents: BTreeMap<Box<[u8]>, Sides>,
    /// The slots whose sides differ.
    contested: BTreeSet<Box<[u8]>>,
    /// What owners have more of than they may.
    over_limit: BTreeSet<Counted>,
    /// What may have come over its limit, or under it, until it is counted again.
    uncounted: Vec<Counted>,
    /// What changed that conflicts come from, until it is taken.
    touched: Vec<Touch>,
}

/// A change of the index that a conflict may come from, or end with.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Touch {
    /// A contested slot.
    Slot(Box<[u8]>),
    /// A name that several entities may have.
    Name(NameKey),
    /// What an owner has more of than it may, or had.
    Limit(Counted),
    /// An entity or access key that may exist, or must.
    Existence { account: AccountId, id: UniqueId, may: bool, must: bool },
}

/// What a slot contributes, besides documents.
enum Entry {
    Name(NameKey, UniqueId),
    Head(AccountId, UniqueIdKind, UniqueId),
    Deleted(AccountId, UniqueId, CallKind),
    ExternalId((AccountId, u16, Box<str>), UniqueId),
    Source { account: AccountId, target: UniqueId, source: UniqueId },
    Bounded { account: AccountId, policy: UniqueId, owner: UniqueId },
    Device { account: AccountId, owner: UniqueId, device: UniqueId },
    Approved { account: AccountId, approver: UniqueId, request: UniqueId },
    Account(UniqueId, AccountId),
    End(ends::End),
}

impl Index {
    /// Adds what a slot contributes.
    pub(crate) fn add(&mut self, key: &[u8], parsed: &KeyRef<'_>, siblings: &[Sibling<Meta>]) {
        self.touch_existence(parsed, siblings);
        self.add_sides(key, parsed, siblings);
        let counted = Counted::of(parsed, siblings);
        self.uncounted.extend(counted.filter(|new| self.uncounted.last() != Some(new)));
        entries(parsed, siblings, |entry| self.add_entry(entry));
    }

    /// What of a slot is kept by its key.
    fn add_sides(&mut self, key: &[u8], parsed: &KeyRef<'_>, siblings: &[Sibling<Meta>]) {
        if is_contested(parsed, siblings) {
            self.contested.insert(key.into());
            self.touched.push(Touch::Slot(key.into()));
        }
        if let Some(kind) = document_kind(parsed) {
            let sides = documents(kind, parsed.tag, siblings);
            if sides.iter().any(Option::is_some) {
                self.documents.insert(key.into(), sides);
            }
        }
    }

    /// Notes a name that several entities may have. `newest` is the last one to get it.
    fn add_crowded(&mut self, name: NameKey, newest: Option<UniqueId>) {
        let is_new = self.crowded.insert(name.clone());
        let ids = if is_new { Vec::from_iter(self.named(&name)) } else { Vec::from_iter(newest) };
        ids.into_iter().for_each(|id| self.add_namesake(&name, id));
        self.touched.push(Touch::Name(name));
    }

    fn add_entry(&mut self, entry: Entry) {
        match entry {
            Entry::Name(name, id) => match self.names.entry(name) {
                btree_map::Entry::Vacant(free) => {
                    free.insert(SmallSet::One(id));
                }
                btree_map::Entry::Occupied(mut taken) => {
                    taken.get_mut().insert(id);
                    if taken.get().is_crowded() {
                        let name = taken.key().clone();
                        self.add_crowded(name, Some(id));
                    }
                }
            },
            Entry::Head(account, kind, id) => {
                self.heads.entry((account, kind)).or_default().insert(id);
                self.namesakes.set((account, id), &Fate::Living, true);
            }
            Entry::Deleted(account, id, by) => self.namesakes.set_deletion((account, id), by, true),
            Entry::Source { account, target, source } => {
                let sources = self.sources.entry((account, target)).or_default();
                sources.insert(source);
                if source.kind() == Some(UniqueIdKind::AccessKey) {
                    let keys = Counted::access_keys(account, target);
                    self.uncounted.extend((sources.len() > keys.never_over()).then_some(keys));
                }
            }
            Entry::Bounded { account, policy, owner } => {
                self.bounded.entry((account, policy)).or_default().insert(owner);
            }
            Entry::Device { account, owner, device } => {
                let devices = self.devices.entry((account, owner)).or_default();
                devices.insert(device);
                let counted = Counted::devices(account, owner);
                self.uncounted.extend((devices.len() > counted.never_over()).then_some(counted));
            }
            Entry::Approved { account, approver, request } => {
                self.approved.entry((account, approver)).or_default().insert(request);
            }
            Entry::ExternalId(key, id) => {
                self.external_ids.entry(key).or_default().insert(id);
            }
            Entry::Account(id, account) => _ = self.accounts.insert((id, account)),
            Entry::End(end) => self.ends.insert(end),
        }
    }

    /// Takes away what a slot contributes.
    pub(crate) fn remove(&mut self, key: &[u8], parsed: &KeyRef<'_>, siblings: &[Sibling<Meta>]) {
        if siblings.is_empty() {
            return;
        }
        if self.contested.remove(key) {
            self.touched.push(Touch::Slot(key.into()));
        }
        self.touch_existence(parsed, siblings);
        if let Some(counted) = Counted::of(parsed, siblings) {
            self.has_less(counted);
        }
        entries(parsed, siblings, |entry| match entry {
            Entry::Name(name, id) => {
                take(&mut self.names, &name, &id);
                if self.crowded.contains(&name) {
                    self.namesakes.remove(&name, id);
                    if let Some(SmallSet::One(last)) = self.names.get(&name) {
                        self.namesakes.remove(&name, *last);
                        self.crowded.remove(&name);
                    }
                    self.touched.push(Touch::Name(name));
                }
            }
            Entry::Head(account, kind, id) => {
                self.namesakes.set((account, id), &Fate::Living, false);
                if let Some(heads) = self.heads.get_mut(&(account, kind)) {
                    heads.remove(&id);
                    if heads.is_empty() {
                        self.heads.remove(&(account, kind));
                    }
                }
            }
            Entry::Deleted(account, id, by) => {
                self.namesakes.set_deletion((account, id), by, false)
            }
            Entry::Source { account, target, source } => {
                take(&mut self.sources, &(account, target), &source);
                self.has_less(Counted::access_keys(account, target));
            }
            Entry::Bounded { account, policy, owner } => {
                take(&mut self.bounded, &(account, policy), &owner);
            }
            Entry::Device { account, owner, device } => {
                take(&mut self.devices, &(account, owner), &device);
                self.has_less(Counted::devices(account, owner));
            }
            Entry::Approved { account, approver, request } => {
                take(&mut self.approved, &(account, approver), &request);
            }
            Entry::ExternalId(key, id) => {
                take(&mut self.external_ids, &key, &id);
            }
            Entry::Account(id, account) => _ = self.accounts.remove(&(id, account)),
            Entry::End(end) => self.ends.remove(end),
        });
        if document_kind(parsed).is_some() {
            self.documents.remove(key);
        }
    }

    /// Notes what a conflict may come from that no slot of this state shows.
    pub(crate) fn touch(&mut self, touch: Touch) {
        self.touched.push(touch);
    }

    /// What was touched since this was last called.
    pub(crate) fn take_touched(&mut self) -> Vec<Touch> {
        std::mem::take(&mut self.touched)
    }

    /// A slot that is written as it was touches nothing: calls re-assert heads all the time.
    fn touch_existence(&mut self, key: &KeyRef<'_>, siblings: &[Sibling<Meta>]) {
        if !field::rules(key.tag).creates_id() {
            return;
        }
        let may = siblings.iter().any(|sibling| sibling.value.is_some());
        let must = may && !differ(siblings);
        let touch = Touch::Existence { account: key.account, id: key.id, may, must };
        if self.touched.last() == Some(&touch) {
            self.touched.pop();
        } else {
            self.touched.push(touch);
        }
    }

    /// What is under its limit stays there.
    fn has_less(&mut self, counted: Counted) {
        if !self.over_limit.is_empty() && self.over_limit.contains(&counted) {
            self.uncounted.push(counted);
        }
    }

    /// Whoever was written to has at most so many slots of one kind: who cannot be over a limit
    /// with these is not counted.
    pub(crate) fn leave_uncounted(&mut self, most: usize) {
        self.uncounted.retain(|counted| !counted.is_slots() || counted.never_over() < most);
    }

    /// Queues every exceeded limit for another count.
    pub(crate) fn recount(&mut self) {
        self.uncounted.extend(&self.over_limit);
    }

    /// The next that is to be counted again, for [`Self::limit`].
    pub(crate) fn next_uncounted(&mut self) -> Option<Counted> {
        self.uncounted.pop()
    }

    /// Notes whether an owner has more of something than it may.
    pub(crate) fn limit(&mut self, counted: Counted, is_over: bool) {
        let was_over = if is_over {
            !self.over_limit.insert(counted)
        } else {
            !self.over_limit.is_empty() && self.over_limit.remove(&counted)
        };
        if is_over || was_over {
            self.touched.push(Touch::Limit(counted));
        }
    }

    /// What an owner has more of than it may.
    pub(crate) fn over_limit(
        &self,
        account: AccountId,
        owner: UniqueId,
    ) -> impl Iterator<Item = Counted> {
        let of = |tag| Counted { account, owner, tag };
        self.over_limit.range(of(0)..=of(u16::MAX)).copied()
    }

    /// The contested slots whose key begins with `prefix`.
    pub(crate) fn contested(&self, prefix: &[u8]) -> impl Iterator<Item = &[u8]> {
        let prefix = prefix.to_vec();
        self.contested
            .range::<[u8], _>(from(&prefix))
            .map(|key| &**key)
            .take_while(move |key| key.starts_with(&prefix))
    }

    /// The entities that may have a name, also the deleted ones.
    pub(crate) fn named(&self, name: &NameKey) -> impl Iterator<Item = UniqueId> + use<'_> {
        self.names.get(name).into_iter().flat_map(SmallSet::iter).copied()
    }

    /// The entities of a kind by the names that they may have, in the order of these, from `first`
    /// on.
    pub(crate) fn names_from(
        &self,
        account: AccountId,
        kind: UniqueIdKind,
        first: &str,
    ) -> impl Iterator<Item = (&str, UniqueId)> {
        self.names
            .range(NameKey { account, kind, fold: first.into() }..)
            .take_while(move |(name, _)| (name.account, name.kind) == (account, kind))
            .flat_map(|(name, ids)| ids.iter().map(move |id| (&*name.fold, *id)))
    }

    /// The users and groups that may have a directory's own id. One can appear twice.
    pub(crate) fn with_external_id(
        &self,
        account: AccountId,
        external_id: &str,
    ) -> impl Iterator<Item = UniqueId> + use<'_> {
        let ids = |tag| self.external_ids.get(&(account, tag, external_id.into()));
        let both = ids(EXTERNAL_ID.tag()).into_iter().chain(ids(DIRECTORY_PROFILE.tag()));
        both.flat_map(SmallSet::iter).copied()
    }

    /// Whether several entities may have a name.
    pub(crate) fn is_crowded(&self, name: &NameKey) -> bool {
        self.crowded.contains(name)
    }

    /// The names that several entities may have.
    pub(crate) fn crowded(&self) -> &BTreeSet<NameKey> {
        &self.crowded
    }

    /// Whether anything is in it that a conflict may be about.
    pub(crate) fn has_conflicts(&self) -> bool {
        let Self { contested, crowded, over_limit, .. } = self;
        !(contested.is_empty() && crowded.is_empty() && over_limit.is_empty())
    }

    /// The entities of a kind that may exist.
    pub(crate) fn heads(
        &self,
        account: AccountId,
        kind: UniqueIdKind,
    ) -> impl ExactSizeIterator<Item = UniqueId> {
        static NONE: BTreeSet<UniqueId> = BTreeSet::new();
        self.heads.get(&(account, kind)).unwrap_or(&NONE).iter().copied()
    }

    /// Returns true if [`Self::heads`] has the id.
    pub(crate) fn has_head(&self, account: AccountId, kind: UniqueIdKind, id: UniqueId) -> bool {
        self.heads.get(&(account, kind)).is_some_and(|heads| heads.contains(&id))
    }

    /// Whatever may have an edge to `target`: a group's users, a policy's principals, an owner's
    /// keys, a role's instance profiles.
    pub(crate) fn sources(
        &self,
        account: AccountId,
        target: UniqueId,
    ) -> impl Iterator<Item = UniqueId> {
        self.sources.get(&(account, target)).into_iter().flat_map(SmallSet::iter).copied()
    }

    /// The users and roles whose permissions boundary a policy may be.
    pub(crate) fn bounded(
        &self,
        account: AccountId,
        policy: UniqueId,
    ) -> impl Iterator<Item = UniqueId> {
        self.bounded.get(&(account, policy)).into_iter().flat_map(SmallSet::iter).copied()
    }

    /// The MFA devices that may be enabled for a user or the root user.
    pub(crate) fn devices(
        &self,
        account: AccountId,
        owner: UniqueId,
    ) -> impl Iterator<Item = UniqueId> {
        self.devices.get(&(account, owner)).into_iter().flat_map(SmallSet::iter).copied()
    }

    /// The delegation requests that a user, role or root user may have approved.
    pub(crate) fn approved(
        &self,
        account: AccountId,
        approver: UniqueId,
    ) -> impl Iterator<Item = UniqueId> {
        self.approved.get(&(account, approver)).into_iter().flat_map(SmallSet::iter).copied()
    }

    /// The account of an entity or access key; the least if peers gave it several.
    pub(crate) fn account_of(&self, id: UniqueId) -> Option<AccountId> {
        self.accounts_of(id).next()
    }

    /// All accounts that have something of this id: a delegation request is in that which asks and
    /// in that which is asked.
    pub(crate) fn accounts_of(&self, id: UniqueId) -> impl Iterator<Item = AccountId> {
        let of = self.accounts.range((id, AccountId::LEAST)..);
        of.take_while(move |(its, _)| *its == id).map(|(_, account)| *account)
    }

    pub(crate) fn id_count(&self) -> usize {
        self.accounts.len()
    }

    /// The ids of all entities and access keys, in order, from `first` on.
    pub(crate) fn ids_from(&self, first: UniqueId) -> impl Iterator<Item = UniqueId> {
        self.accounts.range((first, AccountId::LEAST)..).map(|(id, _)| *id)
    }

    /// All sides of a document's slot.
    pub(crate) fn document(&self, key: &[u8]) -> &[Option<Arc<StoredDocument>>] {
        self.documents.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns the documents whose keys begin with `prefix`.
    pub(crate) fn documents<'a>(
        &'a self,
        prefix: &'a [u8],
    ) -> impl Iterator<Item = (&'a [u8], &'a Sides)> {
        let later = self.documents.range(Box::<[u8]>::from(prefix)..);
        later.map(|(key, sides)| (&**key, sides)).take_while(|(key, _)| key.starts_with(prefix))
    }
}

/// The range of all keys that do not sort before `first`.
fn from(first: &[u8]) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (Bound::Included(first), Bound::Unbounded)
}

/// Whether the sides of a slot differ.
pub(crate) fn differ(siblings: &[Sibling<Meta>]) -> bool {
    let Some((first, others)) = siblings.split_first() else { return false };
    others.iter().any(|other| other.value != first.value)
}

/// Returns true if a slot belongs in the conflict inbox.
fn is_contested(key: &KeyRef<'_>, siblings: &[Sibling<Meta>]) -> bool {
    differ(siblings) && field::rules(key.tag).enters_inbox()
}

/// Gives what a slot contributes, besides documents.
fn entries(key: &KeyRef<'_>, siblings: &[Sibling<Meta>], mut each: impl FnMut(Entry)) {
    let KeyRef { account, id, tag, qualifier } = *key;
    if tag == super::field::BIN_ENTRY.tag() {
        let values = siblings.iter().filter_map(|sibling| sibling.value.as_deref());
        let topics =
            values.flat_map(|value| crate::state::index::bin_topics::topics(account, value));
        return topics.for_each(|target| each(Entry::Source { account, target, source: id }));
    }
    let possible = siblings.iter().any(|sibling| sibling.value.is_some());
    if !possible && tag == HEAD.tag() {
        siblings.iter().for_each(|side| each(Entry::Deleted(account, id, CallKind::of(side))));
    }
    let Some(kind) = id.kind().filter(|_| possible) else { return };
    let texts = || read::<v1::Text, _>(siblings);
    ends::of_slot(key, siblings, |end| each(Entry::End(end)));
    if tag == HEAD.tag() {
        if kind != UniqueIdKind::AccessKey {
            each(Entry::Account(id, account));
            each(Entry::Head(account, kind, id));
        }
    } else if tag == NAME.tag() {
        let names = texts();
        let names = names.may().map(|name| NameKey::new(account, kind, &name.text));
        names.for_each(|name| each(Entry::Name(name, id)));
    } else if field::rules(tag).is_link() || tag == SERVICE_CREDENTIAL.tag() {
        if let Ok(target) = qualifier.parse() {
            each(Entry::Source { account, target, source: id });
        }
    } else if tag == ACCESS_KEY.tag() && kind == UniqueIdKind::AccessKey {
        let keys = read::<v1::AccessKey, _>(siblings);
        let owners = keys.may().filter_map(|key| key.owner.parse().ok());
        owners.for_each(|target| each(Entry::Source { account, target, source: id }));
        each(Entry::Account(id, account));
    } else if tag == AWS_POLICY.tag() {
        each(Entry::Account(id, account));
    } else if tag == DIRECTORY_PROFILE.tag() {
        let profiles = read::<v1::DirectoryProfile, _>(siblings);
        let texts = profiles.may().map(|it| it.external_id.as_str()).filter(|it| !it.is_empty());
        texts.for_each(|text| each(Entry::ExternalId((account, tag, text.into()), id)));
    } else if tag == EXTERNAL_ID.tag() {
        let ids = read::<v1::DirectoryIdentifier, _>(siblings);
        let texts = ids.may().map(|it| it.text.as_str()).filter(|it| !it.is_empty());
        texts.for_each(|text| each(Entry::ExternalId((account, tag, text.into()), id)));
    } else if tag == BOUNDARY.tag() {
        let texts = texts();
        let policies = texts.may().filter_map(|text| text.text.parse().ok());
        policies.for_each(|policy| each(Entry::Bounded { account, policy, owner: id }));
    } else if tag == MFA_OWNER.tag() {
        let texts = texts();
        let owners = texts.may().filter_map(|text| text.text.parse().ok());
        owners.for_each(|owner| each(Entry::Device { account, owner, device: id }));
    } else if tag == DELEGATION_DECISION.tag() {
        let decisions = read::<v1::DelegationDecision, _>(siblings);
        let approvals = decisions.may().filter_map(|decision| decision.approval.as_ref());
        approvals.filter_map(|approval| approval.principal.parse().ok()).for_each(|approver| {
            each(Entry::Approved { account, approver, request: id });
        });
    }
}
