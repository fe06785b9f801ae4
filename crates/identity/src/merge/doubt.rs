//! Doubted writes: those whose author's right to make them was changed by something concurrent.
//!
//! A call is authorized where it is made. A concurrent change of what its author's right rests on —
//! the access key, the MFA device of a session, the user or role, its policies and groups and what
//! they say — could have come first, and the call been refused. So the call is *doubted*: what it
//! wrote and what it overwrote both stand (`crdt::Past`), until somebody whose write is not doubted
//! settles it. Who relied on what a doubted call gave, without having heard of the doubt, is
//! doubted with it.
//!
//! **Invariants.** Who is doubted depends on the transactions that were applied, not on their
//! order. A change that only gives doubts nobody. What is settled is forgotten once no transaction
//! can come that has not heard of it.
//!
//! **Must not know:** what a call is about, how policies are evaluated.

mod by_id;
mod change;
mod dots;
mod gives;
mod keep;
mod keys;
mod lately;
mod newly;
mod owner;
mod replace;
mod rival;
mod views;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crdt::{
    Digest, Dot, Doubter, Found, Name, Past, Sibling, Siblings, State, VersionVector, Write, covers,
};
use model::{AccountId, Author, Credential, Key, KeyRef, UniqueId, UniqueIdKind};
use wire::{
    Message,
    transaction::{Meta, Transaction},
    v1,
};

pub use self::keep::{UnstableSnapshot, UnstableSnapshotError};
use self::{
    by_id::ById,
    change::Change,
    keys::Keys,
    owner::{Owners, note_owners, owner},
    views::Views,
};
use super::reencrypted::{self, is_reencryption, is_same};
use crate::{
    credentials::reencrypt::holds_secret,
    organizations::organization::whole,
    state::{
        field::{
            ACCESS_KEY, ATTACHMENT, BOUNDARY, DELEGATION_DECISION, HEAD, MEMBERSHIP, MFA_OWNER,
            RELIED_ON,
        },
        index::Index,
    },
};

fn name(dot: &Dot) -> Name {
    (dot.actor, dot.counter)
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Doubts {
    past: Past<Meta>,
    /// The views of slots in which a write is doubted or raced with a re-encryption.
    views: Views,
    /// The transactions that something may still come to be concurrent with. They come in order,
    /// which leaves half of each node of the tree empty: behind pointers, that half is small. What
    /// is [`UnstableSnapshot`] shares them.
    unsettled: BTreeMap<Name, Arc<Unsettled>>,
    /// By entity or access key: the unsettled transactions of those whose right rests on it. Those
    /// of root users stand for the organization, on which the same rest.
    resting: ById,
    /// By entity or access key: the unsettled transactions that changed what a right rests on.
    changing: ById,
    /// By owner: the slots that made an access key, MFA device or delegation request its own, and
    /// were written since.
    had: Owners,
    /// What was stable when transactions were last settled.
    settled: VersionVector,
    newly: newly::NewlyDoubted,
}

#[derive(Clone, Debug)]
struct Unsettled {
    keys: Keys,
    /// What its author's right rests on.
    rests: Vec<UniqueId>,
    /// Where it changed what somebody's right rests on.
    changes: Vec<(UniqueId, Change)>,
    /// Whose right rests on what this one gave.
    leads: Vec<Name>,
    /// As [`Doubter::join`] has them.
    doubters: Vec<Doubter<Meta>>,
    /// Who doubts whoever relied on what this one gave without having heard of them.
    rivals: Vec<Doubter<Meta>>,
    meta: Arc<Meta>,
}

impl Unsettled {
    /// What its author's right rests on, but for the organization.
    fn rests(&self) -> impl Iterator<Item = UniqueId> {
        self.rests.iter().copied().filter(|id| *id != whole())
    }

    /// Whether it may have taken a right that rests on an entity or access key.
    fn may_take(&self, id: UniqueId) -> bool {
        self.changes.contains(&(id, Change::MayTake))
    }

    /// Whose account it changed.
    fn account(&self) -> Option<AccountId> {
        account(self.keys.iter())
    }

    /// Whether it may have been allowed or refused by what an account changed.
    fn is_bound(&self, id: UniqueId, by: Option<AccountId>) -> bool {
        binds(id, by, &self.rests)
    }
}

/// The account of the first of a transaction's keys, which all are of one.
fn account<'a>(mut keys: impl Iterator<Item = &'a [u8]>) -> Option<AccountId> {
    keys.next().and_then(Key::account_of)
}

/// Whether what an account changed binds whoever's right rests on these: guard rails do not bind
/// the account that makes them, but those of others who act in it.
fn binds(id: UniqueId, by: Option<AccountId>, rests: &[UniqueId]) -> bool {
    let own = by.map(UniqueId::root);
    let is_anothers =
        |id: &UniqueId| id.kind() == Some(UniqueIdKind::Root) && *id != whole() && Some(*id) != own;
    id != whole() || rests.iter().any(is_anothers)
}

impl Doubts {
    /// Returns true if this node has every transaction that is concurrent with `dot`.
    pub(crate) fn is_stable(&self, dot: &Dot) -> bool {
        covers(&self.settled, dot)
    }

    /// Returns the overwritten siblings of a slot that a view may still need.
    pub(crate) fn overwritten<'a>(&'a self, key: &[u8]) -> impl Iterator<Item = &'a Sibling<Meta>> {
        self.past.gone(key)
    }

    /// Returns the siblings to read, if they can differ from the stored ones.
    pub(crate) fn view(&self, key: &[u8]) -> Option<&Siblings<Meta>> {
        self.views.get(key)
    }

    /// The digest of all that is to be read otherwise than the state has it; `None` if nothing is.
    pub(crate) fn digest(&self) -> Option<&Digest> {
        self.views.digest()
    }

    /// The slots that either of two is to be read by.
    pub(crate) fn viewed_by_either(&self, other: &Self) -> BTreeSet<Box<[u8]>> {
        let doubted = other.past.slots().filter(|(_, slot)| !slot.doubted.is_empty());
        self.views.keys().map(Into::into).chain(doubted.map(|(key, _)| key)).collect()
    }

    /// Takes down a transaction before it is applied. Gives the slots whose views have to be made
    /// anew once it is. `meta` is kept in the place of the transaction's, which it equals.
    pub(crate) fn learn(
        &mut self,
        state: &State<Meta>,
        index: &Index,
        transaction: &Transaction,
        meta: &Arc<Meta>,
    ) -> BTreeSet<Box<[u8]>> {
        let Transaction { dot, deps, meta: _, writes } = transaction;
        let mut stale = BTreeSet::new();
        self.newly.0.clear();
        let (mut changes, mut made, mut crowded) = (Vec::new(), None, Vec::new());
        let (mut renamed, mut taken) = (Vec::new(), Vec::new());
        let keys = || writes.iter().map(|write| &*write.key);
        let slots = writes.iter().zip(state.get_each(keys()));
        // What somebody relied on says nothing that could be doubted, and many may say it.
        let slots = slots.filter(|(write, _)| !says_nothing(&write.key));
        let Self { past, had, views, .. } = self;
        past.record_by((*dot, deps), slots, is_same, |write, siblings, found, viewed| {
            let Write { key, value } = write;
            let is_crowded = !siblings.iter().all(|sibling| covers(deps, &sibling.dot));
            let overwritten = siblings.iter().filter(|sibling| covers(deps, &sibling.dot));
            note_owners(had, key, overwritten);
            if viewed || holds_secret(key) && (is_crowded || views.get(key).is_some()) {
                stale.insert(key.clone());
            }
            if is_reencryption(meta) {
                return;
            }
            crowded.extend(is_crowded.then_some((write, siblings)));
            let entity = Key::entity_part(key);
            if found == Found::Nothing && Key::tag_of(key) == Some(HEAD.tag()) {
                made = entity;
            }
            // Its head comes before its other fields.
            let is_made = made.is_some() && made == entity;
            changes.extend(change::changes(key, value.as_deref(), found, is_made));
            let slot = change::renames_in(key, value.as_deref(), found);
            // Who is deleted has no name after it.
            renamed.extend(slot.map(|slot| (value.as_deref().filter(|_| *slot == **key), slot)));
            taken.extend(value.is_none().then_some(key));
        });
        changes.extend(self.renames(state, deps, renamed));
        for key in taken.into_iter().filter(|key| owner::has_owner(key)) {
            let owners = self.past.seen(key, state.get(key), deps).filter_map(|s| owner(key, s));
            changes.extend(owners.filter_map(|id| Some((change::cleared(id)?, Change::Gives))));
        }
        let account = account(keys());
        changes.extend(relied_on(writes).filter_map(|(id, part)| change::declared(id, part)));
        // Of several changes of one, that which may take comes first, and counts.
        changes.sort_unstable_by_key(|(id, change)| (*id, Reverse(*change)));
        changes.dedup_by_key(|(id, _)| *id);
        let mut rests = self.rests(state, index, transaction, account);
        // Who gives a name up relies on whoever did before: who takes it next needs only the last.
        rests.extend(changes.iter().map(|(id, _)| *id).filter(change::is_given_up));
        let (doubters, relied) = self.who_doubts(&rests, deps);
        // While a member is offline, the node keeps this list for every transaction.
        rests.shrink_to_fit();
        let unsettled = Unsettled {
            keys: Keys::new(keys()),
            rests,
            changes: changes.clone(),
            leads: Vec::new(),
            doubters: Vec::new(),
            rivals: Vec::new(),
            meta: Arc::clone(meta),
        };
        self.put(name(dot), unsettled);
        for leader in relied {
            if let Some(leader) = self.unsettled.get_mut(&leader) {
                Arc::make_mut(leader).leads.push(name(dot));
            }
        }
        for doubter in &doubters {
            self.doubt(name(dot), doubter, &mut stale);
        }
        self.doubt_others((*dot, account), deps, meta, changes, &mut stale);
        self.doubt_additions(name(dot), |node| deps.get(node) + 1, |_| true, &mut stale);
        crowded.retain(|(Write { key, .. }, _)| change::is_rested_on(key));
        self.meet((*dot, deps), &crowded, &mut stale);
        stale
    }

    /// Returns the changes that come from giving these name slots new values.
    fn renames<'a>(
        &self,
        state: &State<Meta>,
        deps: &VersionVector,
        renamed: impl IntoIterator<Item = (Option<&'a [u8]>, Box<[u8]>)>,
    ) -> Vec<(UniqueId, Change)> {
        let mut changes = Vec::new();
        for (value, slot) in renamed {
            let before = self.past.seen(&slot, state.get(&slot), deps);
            let before = before.filter_map(|sibling| sibling.value.as_deref());
            changes.extend(change::renamed(&slot, value, before));
        }
        changes
    }

    fn put(&mut self, dot: Name, transaction: Unsettled) {
        transaction.rests().for_each(|id| self.resting.insert(id, dot));
        transaction.changes.iter().for_each(|(id, _)| self.changing.insert(*id, dot));
        self.unsettled.insert(dot, Arc::new(transaction));
    }

    /// What a transaction's author's right rests on: the access key, the user or role, its groups,
    /// and all their policies, as the author found them. A node's own right rests on nothing. What
    /// enables an MFA device rests on it besides: had who had it before not lost it, it is refused.
    fn rests(
        &self,
        state: &State<Meta>,
        index: &Index,
        transaction: &Transaction,
        account: Option<AccountId>,
    ) -> Vec<UniqueId> {
        let Transaction { deps, meta, writes, .. } = transaction;
        let Author { principal, credential } = &meta.call.author;
        let Some(account) = account else { return Vec::new() };
        let mut rests = freed_devices(writes);
        rests.extend(writes.iter().filter_map(|w| change::taken_over(&w.key, w.value.as_deref())));
        for (id, part) in relied_on(writes) {
            match change::relied_on_rights(part) {
                Some(whose) => {
                    rests.push(UniqueId::root(whose.0));
                    rests.extend(change::root_access(whose.0));
                    rests.extend(self.held_by(state, index, whose, deps));
                    rests.extend(self.rights(state, whose, deps));
                }
                None => rests.extend(change::relied_on((account, id), part)),
            }
        }
        match credential {
            Credential::AccessKey(key) | Credential::ApiKey { key, .. } => rests.push(*key),
            // A session of a user ends with the access key that it was made with, has its second
            // factor of an MFA device, and may be a delegate's: the token alone tells.
            Credential::Session { .. } => {
                rests.extend(self.held_by(state, index, (account, *principal), deps));
            }
            Credential::Certificate(_) => {}
            Credential::Node(_) => {
                // INVARIANT: `resting` finds the transactions that an SCP binds by their root
                // users, and `changing` by `whole()`. Both must find the same ones.
                if rests.iter().any(|id| id.kind() == Some(UniqueIdKind::Root)) {
                    rests.push(whole());
                }
                return rests;
            }
        }
        // Guard rails bind root users as well.
        rests.extend([UniqueId::root(account), whole()]);
        if principal.kind() != Some(UniqueIdKind::Root) {
            rests.extend(self.rights(state, (account, *principal), deps));
        }
        rests.sort_unstable();
        rests.dedup();
        rests
    }

    /// What the right of a user or role rests on: itself, its groups, and all their policies, as
    /// whoever had applied just `deps` found them.
    fn rights(
        &self,
        state: &State<Meta>,
        (account, principal): (AccountId, UniqueId),
        deps: &VersionVector,
    ) -> Vec<UniqueId> {
        let others = |tag: u16, id: UniqueId| {
            let prefix = Key::field_prefix(account, id, tag);
            let slots = state.range(&prefix).filter(|(key, siblings)| {
                let mut seen = self.past.seen(key, siblings, deps);
                seen.any(|sibling| sibling.value.is_some())
            });
            let other = |key: &[u8]| KeyRef::from_bytes(key).ok()?.qualifier.parse().ok();
            slots.filter_map(|(key, _)| other(&key)).collect::<Vec<UniqueId>>()
        };
        let mut owners = vec![principal];
        owners.extend(others(MEMBERSHIP.tag(), principal));
        let mut rests = Vec::new();
        for owner in owners {
            rests.push(owner);
            rests.extend(others(ATTACHMENT.tag(), owner));
        }
        let boundary = BOUNDARY.key(account, principal);
        let texts = self
            .past
            .seen(&boundary, state.get(&boundary), deps)
            .filter_map(|sibling| v1::Text::decode(sibling.value.as_deref()?).ok());
        rests.extend(texts.filter_map(|text| text.text.parse::<UniqueId>().ok()));
        rests
    }

    /// The access keys and MFA devices that an owner had for who had applied just `deps`, and the
    /// delegation requests that it had approved.
    fn held_by(
        &self,
        state: &State<Meta>,
        index: &Index,
        (account, owner): (AccountId, UniqueId),
        deps: &VersionVector,
    ) -> Vec<UniqueId> {
        let held = index.sources(account, owner).chain(index.devices(account, owner));
        let held = held.chain(index.approved(account, owner));
        let held = held.map(|id| match id.kind() {
            Some(UniqueIdKind::MfaDevice) => MFA_OWNER.key(account, id),
            Some(UniqueIdKind::DelegationRequest) => DELEGATION_DECISION.key(account, id),
            _ => ACCESS_KEY.key(account, id),
        });
        // What was taken from the owner meanwhile is not in the index any more.
        let had = self.had.get(&owner).into_iter().flatten().cloned();
        let is_owners = |key: &[u8]| {
            let mut seen = self.past.seen(key, state.get(key), deps);
            seen.any(|sibling| owner::owner(key, sibling) == Some(owner))
        };
        let keys = held.chain(had).filter(|key| is_owners(key));
        keys.filter_map(|key| Some(KeyRef::from_bytes(&key).ok()?.id)).collect()
    }

    /// Who doubts a transaction whose right rests on these; and on whose gifts it relies.
    fn who_doubts(
        &self,
        rests: &[UniqueId],
        deps: &VersionVector,
    ) -> (Vec<Doubter<Meta>>, BTreeSet<Name>) {
        let (mut doubters, mut relied) = (Vec::new(), BTreeSet::new());
        let by_node = |id: UniqueId| self.changing.nodes(id).map(move |node| (id, node));
        for (id, node) in rests.iter().copied().flat_map(by_node) {
            let heard = deps.get(&node);
            for dot in self.changing.of_node(id, node, heard + 1..=u64::MAX) {
                if let Some(other) = self.unsettled.get(&dot)
                    && other.may_take(id)
                    && binds(id, other.account(), rests)
                {
                    let dot = Dot::new(dot.0, dot.1);
                    doubters.push(Doubter { dot, meta: Arc::clone(&other.meta) });
                }
            }
            for dot in self.changing.of_node(id, node, 0..=heard).rev() {
                let Some(other) = self.unsettled.get(&dot) else { continue };
                let is_bound = binds(id, other.account(), rests);
                if !is_bound || other.doubters.iter().any(|doubter| covers(deps, &doubter.dot)) {
                    continue;
                }
                relied.insert(dot);
                let rivals = other.rivals.iter().filter(|rival| !covers(deps, &rival.dot));
                doubters.extend(other.doubters.iter().chain(rivals).cloned());
                // Who changes what its own right rests on relied on all such changes before it.
                // Else whoever does so all the time would have everybody remember all pairs.
                if id != whole() && self.resting.has(id, dot) {
                    break;
                }
            }
        }
        (doubters, relied)
    }

    /// A transaction's changes make doubted whoever's right rests on them and has not heard of it.
    fn doubt_others(
        &mut self,
        (dot, account): (Dot, Option<AccountId>),
        deps: &VersionVector,
        meta: &Arc<Meta>,
        changes: Vec<(UniqueId, Change)>,
        stale: &mut BTreeSet<Box<[u8]>>,
    ) {
        let doubter = Doubter { dot, meta: Arc::clone(meta) };
        for (id, _) in changes.into_iter().filter(|(_, change)| *change == Change::MayTake) {
            let on = if id == whole() { self.resting.roots().collect() } else { vec![id] };
            let by_node = |on| self.resting.nodes(on).map(move |node| (on, node));
            let unheard = on.into_iter().flat_map(by_node).flat_map(|(on, node)| {
                self.resting.of_node(on, node, deps.get(&node) + 1..=u64::MAX)
            });
            let is_bound = |other: &Name| {
                let other = self.unsettled.get(other);
                other.is_some_and(|other| other.is_bound(id, account))
            };
            let unheard: Vec<Name> =
                unheard.filter(|other| *other != name(&dot) && is_bound(other)).collect();
            for other in unheard {
                self.doubt(other, &doubter, stale);
            }
        }
    }

    fn doubt(&mut self, dot: Name, doubter: &Doubter<Meta>, stale: &mut BTreeSet<Box<[u8]>>) {
        let mut names = vec![dot];
        while let Some(dot) = names.pop() {
            let Self { past, unsettled, newly, .. } = self;
            let Some(transaction) = unsettled.get_mut(&dot).map(Arc::make_mut) else { continue };
            newly.0.extend(transaction.doubters.is_empty().then_some(dot));
            if !doubter.join(&mut transaction.doubters) {
                continue;
            }
            for key in transaction.keys.iter().filter(|key| !says_nothing(key)) {
                if past.doubt(key, &Dot::new(dot.0, dot.1), doubter) {
                    stale.insert(key.into());
                }
            }
            names.extend(&transaction.leads);
        }
    }

    /// Makes all views anew.
    pub(crate) fn view_all(&mut self, state: &State<Meta>) {
        let Self { past, views, .. } = self;
        *views = Views::default();
        let raced = state.fold(|keys: &mut Vec<Box<[u8]>>, key, siblings| {
            keys.extend((siblings.len() > 1 && holds_secret(key)).then(|| key.into()));
        });
        for key in past.slots().map(|(key, _)| key).chain(raced.into_iter().flatten()) {
            if let Some(view) = view(past, &key, state.get(&key)) {
                views.put(&key, view);
            }
        }
    }

    /// Makes a slot's view anew. `true` if it has one.
    pub(crate) fn look_again(&mut self, key: &[u8], siblings: &[Sibling<Meta>]) -> bool {
        match view(&self.past, key, siblings) {
            Some(view) => {
                self.views.put(key, view);
                true
            }
            None => {
                self.views.remove(key);
                false
            }
        }
    }

    /// Forgets what no transaction can come that has not heard of. Gives the slots whose views have
    /// to be made anew.
    pub(crate) fn settle(&mut self, state: &State<Meta>, stable: &VersionVector) -> Vec<Box<[u8]>> {
        self.settle_besides(state, stable, &BTreeSet::new())
    }

    /// The same, and looks at these slots as well.
    fn settle_besides(
        &mut self,
        state: &State<Meta>,
        stable: &VersionVector,
        slots: &BTreeSet<Box<[u8]>>,
    ) -> Vec<Box<[u8]>> {
        let Self { past, views, unsettled, resting, changing, had, settled, newly: _ } = self;
        settled.clone_from(stable);
        // While a member is away or behind, a great many are not stable: they are not looked at.
        let written = lately::keys_upto(unsettled, stable);
        let keys = written.chain(views.keys()).chain(slots.iter().map(|key| &**key));
        let resolved = past.settle(stable, keys, |key| state.get(key));
        for upto in lately::ranges(stable) {
            let is_settled = |_: &Name, transaction: &mut Arc<Unsettled>| {
                let Unsettled { doubters, rivals, .. } = &**transaction;
                doubters.iter().chain(rivals).all(|doubter| covers(stable, &doubter.dot))
            };
            for (dot, transaction) in unsettled.extract_if(upto, is_settled) {
                transaction.rests().for_each(|id| resting.remove(id, dot));
                transaction.changes.iter().for_each(|(id, _)| changing.remove(*id, dot));
            }
        }
        had.retain(|of, keys| {
            keys.retain(|key| past.gone(key).any(|sibling| owner(key, sibling) == Some(*of)));
            !keys.is_empty()
        });
        resolved
    }

    /// Forgets a slot that is forgotten.
    pub(crate) fn forget(&mut self, key: &[u8]) {
        self.past.forget(key);
        self.views.remove(key);
    }
}

/// Returns the siblings to read if a write to the slot is doubted or raced with a re-encryption.
fn view(past: &Past<Meta>, key: &[u8], siblings: &[Sibling<Meta>]) -> Option<Siblings<Meta>> {
    let doubted = past.view(key, siblings);
    let is_doubted = |sibling: &Sibling<Meta>| !past.doubters(key, &sibling.dot).is_empty();
    reencrypted::view(key, doubted.as_deref().unwrap_or(siblings), is_doubted).or(doubted)
}

/// What stands for the MFA devices that writes enable being free.
fn freed_devices(writes: &[Write]) -> Vec<UniqueId> {
    let given = writes.iter().filter(|write| write.value.is_some());
    let owners = given.filter(|write| Key::tag_of(&write.key) == Some(MFA_OWNER.tag()));
    owners
        .filter_map(|write| KeyRef::from_bytes(&write.key).ok())
        .filter_map(|key| change::cleared(key.id))
        .collect()
}

/// Whether a slot only has what somebody relied on.
fn says_nothing(key: &[u8]) -> bool {
    Key::tag_of(key) == Some(RELIED_ON.tag())
}

/// What the author says that its right rested on: entities, how they are described, passwords and
/// their rules, or what guard rails say and where they are attached.
fn relied_on(writes: &[Write]) -> impl Iterator<Item = (UniqueId, &str)> {
    let relied = writes.iter().filter(|write| Key::tag_of(&write.key) == Some(RELIED_ON.tag()));
    relied.filter_map(|write| {
        let KeyRef { id, qualifier, .. } = KeyRef::from_bytes(&write.key).ok()?;
        Some((id, qualifier))
    })
}
