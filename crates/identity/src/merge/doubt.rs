//! Doubted writes: those that a concurrent change might have refused, had it come first.
//!
//! A node authorizes a call against its own state. If a concurrent transaction takes away something
//! that the call relied on, the call is *doubted*: its values and the ones that it overwrote both
//! stand (`crdt::Past`) until an undoubted write replaces them. A transaction that relied on a
//! doubted one, without knowing of the doubt, is doubted too.
//!
//! Two rules find such races. *Markers* name the facts that a transaction depends on and changes.
//! A transaction with an authorization record has no markers for its author's policies: a
//! `recheck` evaluates those again. `docs/design/doubted-writes.md` explains both.
//!
//! **Invariants.** Doubt depends on the set of applied transactions, not on their order. A
//! transaction is forgotten only when no other can still be concurrent with it or need it.
//!
//! **Must not know:** the meaning of a call.

mod authorized;
mod binned;
mod brief;
mod by_id;
mod change;
mod declared;
mod documents;
mod dots;
mod ended;
mod forgiven;
mod gains;
mod keep;
mod keys;
mod lately;
mod missed;
mod newly;
pub mod observe;
mod owner;
mod pinned;
mod possible;
mod reach;
mod recheck;
mod replace;
mod rests;
mod rival;
mod spared;
pub(crate) mod standing;
mod trust;
mod views;
mod watch;
mod when;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crdt::{
    Cause as _, Digest, Dot, Found, Name, PastWith, Sibling, Siblings, State, VersionVector, Write,
    covers, meet,
};
use model::{AccountId, Key, UniqueId, UniqueIdKind};
use wire::transaction::{Meta, Transaction};

pub(crate) use self::binned::SlotWrite;
pub(super) use self::brief::is_brief_issue;
pub use self::keep::{UnstableSnapshot, UnstableSnapshotError};
use self::{
    brief::BriefIssues,
    by_id::ById,
    change::{Change, Written},
    declared::meaning,
    keys::Keys,
    owner::{Owners, note_owners, owner},
    views::{Views, hides_siblings, view},
    watch::Watches,
    when::{Cause, When},
};
use super::reencrypted::is_same;
use crate::{
    credentials::reencrypt::is_reencryption,
    earlier_levels::is_restatable,
    facts::{
        fact::Fact,
        keys::fact_in,
        marker::{self, Marker, anything},
        record::Record,
    },
    organizations::organization::whole,
    state::{
        entity::Entity,
        field::{self, HEAD, RELIED_ON},
        index::Index,
    },
};

fn name(dot: &Dot) -> Name {
    (dot.actor, dot.counter)
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Doubts {
    past: PastWith<Meta, Cause>,
    /// The views of slots in which a write is doubted or hidden.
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
    /// The transactions that no other can still be concurrent with.
    stable: VersionVector,
    /// The part of `stable` that every unstable transaction with a record has seen. A recheck
    /// needs nothing that these overwrote.
    settled: VersionVector,
    watches: Watches,
    brief: BriefIssues,
    binned: binned::BinnedDoubts,
    /// The stable, doubted transactions whose callers no concurrent call revoked.
    authorized: BTreeSet<Name>,
    /// Those whose callers a concurrent call certainly revoked.
    revoked: BTreeSet<Name>,
    /// Those for which the node could not tell.
    uncertain: BTreeSet<Name>,
    newly: newly::NewlyDoubted,
}

#[derive(Clone, Debug)]
struct Unsettled {
    keys: Keys,
    /// What its author's right rests on.
    rests: Box<[UniqueId]>,
    /// Where it changed what somebody's right rests on.
    changes: Box<[(UniqueId, Change)]>,
    /// Whose right rests on what this one gave.
    leads: Vec<Name>,
    /// As [`crdt::Cause::add_to`] keeps them.
    doubters: Vec<Cause>,
    /// Who doubts whoever relied on what this one gave without having heard of them.
    rivals: Vec<Cause>,
    /// The last transaction that it had seen of each other node. Snapshots of earlier releases lack
    /// this, and none of their transactions has seen one with a record.
    deps: Arc<[Name]>,
    meta: Arc<Meta>,
}

impl Unsettled {
    fn has_record(&self) -> bool {
        self.keys.iter().any(Record::is_in)
    }

    /// Returns the condition on which a node doubts it.
    fn doubted(&self) -> When {
        self.doubters.iter().cloned().collect()
    }

    /// Returns the transactions that it had seen. `(node, seq)` is its own dot.
    fn seen(&self, (node, seq): Name) -> VersionVector {
        let all = self.deps.iter().copied().chain([(node, seq - 1)]).filter(|(_, seq)| *seq > 0);
        all.map(|(node, seq)| Dot::new(node, seq)).collect()
    }

    /// Returns the causes that doubt a later transaction which relied on this one. Returns `None`
    /// if that transaction knew of a doubt, and so did not rely on it.
    fn passed_on<'a>(&'a self, deps: &'a VersionVector) -> Option<impl Iterator<Item = &'a Cause>> {
        let is_known = |cause: &&Cause| cause.is_within(deps);
        let rivals = self.rivals.iter().filter(move |rival| !is_known(rival));
        (!self.doubters.iter().any(|it| is_known(&it))).then(|| self.doubters.iter().chain(rivals))
    }

    /// What its author's right rests on, but for the organization.
    fn rests(&self) -> impl Iterator<Item = UniqueId> {
        self.rests.iter().copied().filter(|id| *id != whole())
    }

    /// Whether it may have taken a right that rests on an entity or access key.
    fn may_take(&self, id: UniqueId) -> bool {
        self.changes.contains(&(id, Change::MayTake)) || id == anything() && self.is_change()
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
        covers(&self.stable, dot)
    }

    /// Returns the siblings to read, if they can differ from the stored ones.
    pub(crate) fn view(&self, key: &[u8]) -> Option<&Siblings<Meta>> {
        self.views.get(key)
    }

    /// Returns true if a slot whose key begins with `prefix` has a view.
    pub(crate) fn has_view_under(&self, prefix: &[u8]) -> bool {
        self.views.has_any_under(prefix)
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
        (transaction, record): (&Transaction, Option<&Record>),
        meta: &Arc<Meta>,
    ) -> BTreeSet<Box<[u8]>> {
        self.newly = newly::NewlyDoubted::default();
        if matches!(&*transaction.writes, [only] if is_brief_issue(only)) {
            self.learn_brief_issue(transaction.dot, &transaction.deps);
            return BTreeSet::new();
        }
        self.learn_writes(state, index, (transaction, record), meta)
    }

    fn learn_writes(
        &mut self,
        state: &State<Meta>,
        index: &Index,
        (transaction, record): (&Transaction, Option<&Record>),
        meta: &Arc<Meta>,
    ) -> BTreeSet<Box<[u8]>> {
        let Transaction { dot, deps, meta: _, writes } = transaction;
        let mut stale = BTreeSet::new();
        let (mut changes, mut made, mut crowded) = (Vec::new(), None, Vec::new());
        let (mut renamed, mut taken) = (Vec::new(), Vec::new());
        let keys = || writes.iter().map(|write| &*write.key);
        let slots = writes.iter().zip(state.get_each(keys()));
        // What somebody relied on says nothing that could be doubted, and many may say it.
        let slots = slots.filter(|(write, _)| !says_nothing(&write.key));
        let Self { past, had, views, .. } = self;
        let (made_at, own) = ((*dot, deps), restated_in(writes));
        past.record(made_at, slots, is_same, own, |write, siblings, found, viewed| {
            let Write { key, value } = write;
            let is_crowded = !siblings.iter().all(|sibling| covers(deps, &sibling.dot));
            let overwritten = siblings.iter().filter(|sibling| covers(deps, &sibling.dot));
            note_owners(had, key, overwritten);
            if viewed || hides_siblings(key) && (is_crowded || views.get(key).is_some()) {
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
            Written { key, value: value.as_deref(), found, is_made }.add_changes(&mut changes);
            let slot = change::renames_in(key, value.as_deref(), found);
            // Who is deleted has no name after it.
            renamed.extend(slot.map(|slot| (value.as_deref().filter(|_| *slot == **key), slot)));
            taken.extend(value.is_none().then_some(key));
        });
        changes.extend(self.renames(state, deps, renamed));
        for key in taken.into_iter().filter(|key| field::of(key).names_owner()) {
            let owners = self.past.seen(key, state.get(key), deps).filter_map(|s| owner(key, s));
            changes
                .extend(owners.filter_map(|id| Some((Marker::Cleared(id).id()?, Change::Gives))));
        }
        let account = account(keys());
        changes.extend(facts(writes).filter_map(|(about, fact)| meaning(about, fact).changes));
        // Of several changes of one, that which may take comes first, and counts.
        changes.sort_unstable_by_key(|(id, change)| (*id, Reverse(*change)));
        changes.dedup_by_key(|(id, _)| *id);
        standing::add(keys(), &mut changes);
        let mut rests = self.rests(state, index, (transaction, record), account);
        // A call that frees a name depends on the earlier ones, so the next needs only the last.
        rests.extend(changes.iter().map(|(id, _)| *id).filter(|id| marker::is_freed_name(*id)));
        let (doubters, relied) = self.causes_against(&rests, transaction);
        let unsettled = Unsettled {
            keys: Keys::new(keys()),
            rests: rests.as_slice().into(),
            changes: changes.as_slice().into(),
            leads: Vec::new(),
            doubters: Vec::new(),
            rivals: Vec::new(),
            deps: self.shared_deps(name(dot), deps),
            meta: Arc::clone(meta),
        };
        self.put(name(dot), unsettled);
        self.add_lead(name(dot), relied);
        for doubter in &doubters {
            self.doubt(name(dot), doubter, &mut stale);
        }
        self.doubt_others((*dot, account), deps, meta, changes, &mut stale);
        self.doubt_additions(name(dot), |node| deps.get(node) + 1, |_| true, &mut stale);
        crowded.retain(|(Write { key, .. }, _)| change::has_rivals(key));
        self.meet((*dot, deps), &crowded, &mut stale);
        stale
    }

    /// Notes that a transaction relied on these earlier ones.
    fn add_lead(&mut self, dot: Name, relied: BTreeSet<Name>) {
        for leader in relied {
            if let Some(leader) = self.unsettled.get_mut(&leader) {
                Arc::make_mut(leader).leads.push(dot);
            }
        }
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

    /// Successive transactions of a node mostly have the same dependencies, and share the list.
    fn shared_deps(&self, (node, seq): Name, deps: &VersionVector) -> Arc<[Name]> {
        let others =
            || deps.dots.iter().filter(|(of, _)| **of != node).map(|(of, seq)| (*of, *seq));
        let previous = self.unsettled.get(&(node, seq - 1)).map(|previous| &previous.deps);
        let same = previous.filter(|previous| previous.iter().copied().eq(others()));
        same.map_or_else(|| others().collect(), Arc::clone)
    }

    fn put(&mut self, dot: Name, transaction: Unsettled) {
        transaction.rests().for_each(|id| self.resting.insert(id, dot));
        transaction.changes.iter().for_each(|(id, _)| self.changing.insert(*id, dot));
        if transaction.is_change() {
            self.changing.insert(anything(), dot);
        }
        self.unsettled.insert(dot, Arc::new(transaction));
    }

    /// Returns the causes of doubt about a new transaction that depends on these markers, and the
    /// unsettled transactions that it relied on.
    fn causes_against(
        &self,
        rests: &[UniqueId],
        Transaction { deps, writes, .. }: &Transaction,
    ) -> (Vec<Cause>, BTreeSet<Name>) {
        let (mut doubters, mut relied) = (Vec::new(), BTreeSet::new());
        for (_, fact) in facts(writes) {
            let Fact::Copies(node, seq) = fact else { continue };
            let source = (crdt::NodeId(node), seq);
            if let Some(causes) = self.unsettled.get(&source).and_then(|it| it.passed_on(deps)) {
                relied.insert(source);
                doubters.extend(causes.cloned());
            }
        }
        let by_node = |id: UniqueId| self.changing.nodes(id).map(move |node| (id, node));
        // A missed removal makes no later call possible.
        let markers = rests.iter().copied().filter(|id| !marker::is_missed(*id));
        for (id, node) in markers.flat_map(by_node) {
            let heard = deps.get(&node);
            for dot in self.changing.of_node(id, node, heard + 1..=u64::MAX) {
                if let Some(other) = self.unsettled.get(&dot)
                    && other.may_take(id)
                    && binds(id, other.account(), rests)
                    && !other.spares(id, writes.iter().map(|write| &*write.key))
                {
                    doubters.push(Cause::of(dot, &other.meta));
                }
            }
            // Each cause of a new doubt about an earlier change has a concurrent part.
            if id == anything() {
                continue;
            }
            for dot in self.changing.of_node(id, node, 0..=heard).rev() {
                let Some(other) = self.unsettled.get(&dot) else { continue };
                let is_bound = binds(id, other.account(), rests);
                let Some(causes) = other.passed_on(deps).filter(|_| is_bound) else { continue };
                relied.insert(dot);
                doubters.extend(causes.cloned());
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
        mut changes: Vec<(UniqueId, Change)>,
        stale: &mut BTreeSet<Box<[u8]>>,
    ) {
        let doubter = Cause::of(name(&dot), meta);
        if self.changing.has(anything(), name(&dot)) {
            changes.push((anything(), Change::MayTake));
            self.newly.has_brief_issue = self.brief.doubt_beyond(deps);
        }
        for (id, _) in changes.into_iter().filter(|(_, change)| *change == Change::MayTake) {
            let on = if id == whole() { self.resting.roots().collect() } else { vec![id] };
            let by_node = |on| self.resting.nodes(on).map(move |node| (on, node));
            let unheard = on.into_iter().flat_map(by_node).flat_map(|(on, node)| {
                self.resting.of_node(on, node, deps.get(&node) + 1..=u64::MAX)
            });
            let is_bound = |other: &Name| {
                let both = self.unsettled.get(other).zip(self.unsettled.get(&name(&dot)));
                both.is_some_and(|(it, own)| {
                    it.is_bound(id, account) && !own.spares(id, it.keys.iter())
                })
            };
            let unheard: Vec<Name> =
                unheard.filter(|other| *other != name(&dot) && is_bound(other)).collect();
            for other in unheard {
                self.doubt(other, &doubter, stale);
            }
        }
    }

    fn doubt(&mut self, dot: Name, doubter: &Cause, stale: &mut BTreeSet<Box<[u8]>>) {
        let mut names = vec![dot];
        while let Some(dot) = names.pop() {
            let Self { past, unsettled, newly, watches, .. } = self;
            let Some(transaction) = unsettled.get_mut(&dot).map(Arc::make_mut) else { continue };
            newly.dots.extend(transaction.doubters.is_empty().then_some(dot));
            if !doubter.add_to(&mut transaction.doubters) {
                continue;
            }
            watches.shake(dot);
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
            keys.extend((siblings.len() > 1 && hides_siblings(key)).then(|| key.into()));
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

    /// Notes that no transaction can still be concurrent with `stable`. Returns the part of it that
    /// the node may forget, which is the same at every node that has the barrier's cut.
    pub(crate) fn stabilize(&mut self, stable: &VersionVector) -> VersionVector {
        self.stable.clone_from(stable);
        let first_with_record = |node| {
            let mut unstable =
                self.unsettled.range((node, stable.get(&node) + 1)..=(node, u64::MAX));
            unstable.find(|(_, it)| it.has_record()).map(|(dot, it)| it.seen(*dot))
        };
        let nodes = crdt::each_node(|from| Some(self.unsettled.range((from, 0)..).next()?.0.0));
        let seen: Vec<_> = nodes.filter_map(first_with_record).collect();
        meet(seen.iter().chain([stable]))
    }

    /// Forgets the transactions of `settled`, which [`Self::stabilize`] returned. Returns the slots
    /// whose views must be made again.
    pub(crate) fn settle(
        &mut self,
        state: &State<Meta>,
        settled: &VersionVector,
    ) -> Vec<Box<[u8]>> {
        self.settle_besides(state, settled, &BTreeSet::new())
    }

    /// The same, and looks at these slots as well.
    fn settle_besides(
        &mut self,
        state: &State<Meta>,
        stable: &VersionVector,
        slots: &BTreeSet<Box<[u8]>>,
    ) -> Vec<Box<[u8]>> {
        let Self { past, views, unsettled, resting, changing, had, settled, watches, .. } = self;
        settled.clone_from(stable);
        // While a member is away or behind, a great many are not stable: they are not looked at.
        let written = lately::keys_upto(unsettled, stable).filter(|key| !says_nothing(key));
        let keys = written.chain(views.keys()).chain(slots.iter().map(|key| &**key));
        let resolved = past.settle(stable, keys, |key| state.get(key));
        for upto in lately::ranges(stable) {
            let is_settled = |_: &Name, transaction: &mut Arc<Unsettled>| {
                let doubted = transaction.doubted();
                let (doubters, rivals) = (doubted.causes(), &transaction.rivals);
                doubters.iter().chain(rivals).all(|cause| cause.is_within(stable))
            };
            for (dot, transaction) in unsettled.extract_if(upto, is_settled) {
                watches.troubled.remove(&dot);
                changing.remove(anything(), dot);
                transaction.rests().for_each(|id| resting.remove(id, dot));
                transaction.changes.iter().for_each(|(id, _)| changing.remove(*id, dot));
            }
        }
        had.retain(|of, keys| {
            keys.retain(|key| past.gone(key).any(|sibling| owner(key, sibling) == Some(*of)));
            !keys.is_empty()
        });
        self.prune_watches(state);
        resolved
    }

    /// Forgets a slot that is forgotten.
    pub(crate) fn forget(&mut self, key: &[u8]) {
        self.past.forget(key);
        self.views.remove(key);
    }
}

/// Whether a slot only has what somebody relied on.
fn says_nothing(key: &[u8]) -> bool {
    Key::tag_of(key) == Some(RELIED_ON.tag())
}

/// Returns the test for the writes that a transaction restates.
fn restated_in(writes: &[Write]) -> impl Fn(&Write) -> bool {
    let (mut restates, mut sent) = (false, Vec::new());
    for (_, fact) in facts(writes) {
        restates |= fact == Fact::Restates;
        if let Fact::Sends(tag) = fact {
            sent.push(Some(tag));
        }
    }
    move |write| restates && is_restatable(write) || sent.contains(&Key::tag_of(&write.key))
}

fn facts(writes: &[Write]) -> impl Iterator<Item = (Entity, Fact<'_>)> {
    writes.iter().filter_map(|write| fact_in(&write.key))
}
