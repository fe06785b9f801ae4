//! The replicated state with its indexes.
//!
//! **Invariants.** What changes the state changes its indexes, together. What the control plane
//! decides comes in beside them and is never replicated.
//!
//! **Must not know:** calls, callers.

mod draft;
mod fields;

use std::sync::Arc;

use crdt::{
    ApplyError, Barrier, Dot, Doubter, Fate, Moment, NodeId, Sibling, Slot, State, VersionVector,
    Write,
};
use model::{Key, KeyRef, UniqueIdKind};
use wire::{
    Calls,
    transaction::{Meta, Transaction},
};

pub(crate) use self::draft::Draft;
use crate::{
    Names, Organization, ProfileCache,
    authz::profile_cache::Attached,
    merge::{
        conflict::{ConflictEvent, Inbox},
        doubt::{Doubts, UnstableSnapshot, UnstableSnapshotError},
        name_claims::{Claims, Renamed, Undecided},
        record::Record,
    },
    quotas::Quotas,
    state::{
        changes::Changes,
        field::{ACCESS_KEY, FEATURE_LEVEL, HEAD, NAME, POLICY_VERSION},
        index::{Index, Indexing},
    },
    undelete::{doubted::DoubtedParts, raced::DroppedWrites},
};

/// All accounts' identities: the replicated map, and what is derived from it.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    state: State<Meta>,
    doubts: Doubts,
    index: Index,
    inbox: Inbox,
    /// What the control plane has decided about names.
    names: Arc<Names>,
    undecided: Undecided,
    organization: Option<Organization>,
    quotas: Quotas,
    /// The cluster's feature level, if it differs from this version's.
    feature_level: Option<u32>,
    /// The node that makes transactions from this state, if it has said so.
    node: Option<NodeId>,
    changes: Changes,
    /// Those of the transactions that were applied.
    calls: Calls,
    pub(crate) profiles: Attached,
}

/// What keeps up with each slot as it changes.
struct Followers<'a> {
    index: &'a mut Index,
    undecided: &'a mut Undecided,
    changes: &'a mut Changes,
    renamed: &'a mut Renamed,
}

/// What follows the slots that a transaction writes.
struct Writing<'a> {
    followers: Followers<'a>,
    /// What the slot that is being written held, if that was one side.
    before: Option<Sibling<Meta>>,
}

impl Identity {
    /// From a snapshot: a state, and what was kept with it of the transactions that were not
    /// stable. Nothing is decided about its names until [`Identity::set_names`] is called.
    ///
    /// # Errors
    /// When what was kept is malformed.
    pub fn restore(state: State<Meta>, kept: Vec<u8>) -> Result<Self, UnstableSnapshotError> {
        let doubts = Doubts::from_bytes(&kept)?;
        // The indexes can use its room.
        drop(kept);
        Ok(Self { state, doubts, ..Self::default() }.reindexed())
    }

    /// Returns the number of entities and access keys.
    pub fn id_count(&self) -> usize {
        self.index().id_count()
    }

    /// What a snapshot of the state has to keep with it.
    pub fn keep(&self) -> UnstableSnapshot {
        self.doubts.keep()
    }

    /// Joins what another node had applied, as its snapshot tells it.
    ///
    /// # Errors
    /// When what was kept is malformed; nothing changes then.
    pub fn join(&mut self, state: State<Meta>, kept: Vec<u8>) -> Result<(), UnstableSnapshotError> {
        let doubts = Doubts::from_bytes(&kept)?;
        drop(kept);
        self.absorb(Self { state, doubts, ..Self::default() });
        Ok(())
    }

    /// Joins what was restored of another node's snapshot.
    pub fn absorb(&mut self, other: Self) {
        // All else of it is let go of before anything grows here.
        let Self { state, doubts, .. } = { other };
        let joined = self.doubts.join(&doubts, [&self.state, &state]);
        drop(doubts);
        self.state.join(state);
        self.doubts.settle_joined(&self.state, &joined);
        self.doubts.review_all(&self.state, &self.index);
        *self = std::mem::take(self).reindexed();
    }

    /// The same, that comes in the place of another: nothing that was derived of that stands.
    #[must_use]
    pub fn in_place_of(mut self, other: &Self) -> Self {
        self.changes = other.changes.renewed();
        self.profiles = other.profiles.handed_over();
        self.organization.clone_from(&other.organization);
        self.set_quotas(other.quotas.clone());
        (self.feature_level, self.node) = (other.feature_level, other.node);
        self
    }

    /// The same, with its indexes derived anew.
    fn reindexed(self) -> Self {
        let (feature_level, node) = (self.feature_level, self.node);
        let profiles = self.profiles.handed_over();
        // The old ones are let go of first.
        let Self { state, mut doubts, names, organization, quotas, changes, calls, .. } = { self };
        doubts.view_all(&state);
        doubts.watch_all(&state);
        // Nothing that was derived of it before stands.
        let changes = changes.renewed();
        let shares = state.fold(|(indexing, claims): &mut (Indexing, Claims), key, siblings| {
            let siblings = doubts.view(key).map_or(siblings, Vec::as_slice);
            if let Ok(parsed) = KeyRef::from_bytes(key) {
                indexing.add(key, &parsed, siblings);
                claims.look(&parsed, siblings);
            }
        });
        let (indexing, claims) = shares.into_iter().unzip();
        let undecided = Claims::undecided(claims);
        let mut identity = Self {
            state,
            doubts,
            index: Indexing::finish(indexing),
            inbox: Inbox::default(),
            names: Arc::default(),
            undecided,
            organization,
            quotas,
            feature_level,
            node,
            changes,
            calls,
            profiles,
        };
        let _all_are_news = identity.keep_up_inbox();
        let _news_too = identity.set_names(names);
        identity
    }

    /// Applies a transaction. Tells which conflicts appeared by it, and which are gone.
    ///
    /// # Errors
    /// When it was applied before, or came before what it depends on; nothing changes then.
    pub fn apply(&mut self, transaction: &Transaction) -> Result<Vec<ConflictEvent>, ApplyError> {
        let admitted = self.state.admits(transaction)?;
        let mut renamed = Renamed::default();
        let Meta { hlc, call } = &*transaction.meta;
        let meta = Arc::new(Meta { hlc: *hlc, call: self.calls.shared(call) });
        let record = Record::among(transaction.writes.iter().map(|write| &*write.key));
        let record = record.as_ref();
        let stale = self.doubts.learn(&self.state, &self.index, (transaction, record), &meta);
        if self.doubts.has_doubted_brief_issue() {
            self.changes.note_brief_issue();
        }
        self.leave_out(&stale, &mut renamed);
        let Self { state, index, undecided, changes, .. } = self;
        let followers = Followers { index, undecided, changes, renamed: &mut renamed };
        let mut writing = Writing { followers, before: None };
        let most = state.apply_observed(admitted, &meta, |moment, key, siblings| {
            if !stale.contains(key) {
                writing.follow(moment, key, siblings);
            }
        });
        self.index.leave_uncounted(most);
        self.view_again(stale, &mut renamed);
        let Transaction { dot, deps, .. } = transaction;
        let stale =
            self.doubts.review(&self.state, &self.index, ((dot.actor, dot.counter), deps), record);
        self.leave_out(&stale, &mut renamed);
        self.view_again(stale, &mut renamed);
        self.keep_up_names(renamed);
        Ok(self.keep_up_inbox())
    }

    /// Takes slots out of the index, as they are to be read before they change.
    fn leave_out<'a>(
        &mut self,
        keys: impl IntoIterator<Item = &'a Box<[u8]>>,
        renamed: &mut Renamed,
    ) {
        let Self { state, doubts, index, undecided, changes, .. } = self;
        let mut followers = Followers { index, undecided, changes, renamed };
        for key in keys {
            let siblings = doubts.view(key).map_or_else(|| state.get(key), Vec::as_slice);
            followers.follow(Moment::Before, key, siblings);
        }
    }

    /// Makes the views of slots anew, which the index does not have at the moment.
    fn view_again(&mut self, stale: impl IntoIterator<Item = Box<[u8]>>, renamed: &mut Renamed) {
        let Self { state, doubts, index, undecided, changes, .. } = self;
        let mut followers = Followers { index, undecided, changes, renamed };
        for key in stale {
            followers.renamed.note_doubted(&key);
            followers.changes.note_view(&key);
            let siblings = state.get(&key);
            doubts.look_again(&key, siblings);
            let siblings = doubts.view(&key).map_or(siblings, Vec::as_slice);
            if !siblings.is_empty() {
                followers.follow(Moment::After, &key, siblings);
            }
        }
    }

    /// Forgets what nobody needs once a barrier is agreed on: removals that stand alone, and all of
    /// an entity that is gone. Nothing reads otherwise afterwards. Tells which conflicts are gone
    /// with it; `None` if it is not to be done here and now, as [`State::collect`] has it.
    pub fn collect(&mut self, barrier: &Barrier) -> Option<Vec<ConflictEvent>> {
        if !self.state.is_due(barrier) {
            return None;
        }
        let (mut renamed, doubted) = (Renamed::default(), DoubtedParts::of(self));
        let stable = &self.doubts.hold_back(&barrier.stable);
        self.doubts.save_authorized(&self.state, &self.index, stable);
        let barrier = &Barrier { stable: self.doubts.stabilize(stable), ..barrier.clone() };
        let stale = self.doubts.settle(&self.state, &barrier.stable);
        self.leave_out(&stale, &mut renamed);
        self.view_again(stale, &mut renamed);
        let Self { state, doubts, index, undecided, changes, .. } = self;
        let mut followers = Followers { index, undecided, changes, renamed: &mut renamed };
        let (mut forgotten, mut dropped) = (Vec::new(), DroppedWrites::default());
        let fate = |key: &[u8]| fate(key, doubts.view(key).is_some());
        state.collect(barrier, fate, |moment, key, siblings| {
            dropped.note(key, siblings);
            let siblings = doubts.view(key).map_or(siblings, Vec::as_slice);
            followers.follow(moment, key, siblings);
            forgotten.extend(doubts.remembers(key).then(|| Box::<[u8]>::from(key)));
        });
        for key in forgotten {
            doubts.forget(&key);
        }
        let binned = [doubted.only_in_bin(self), dropped.raced(self)].concat();
        self.doubts.keep_binned(&self.state, binned);
        self.doubts.prune_authorized();
        self.keep_up_names(renamed);
        Some(self.keep_up_inbox())
    }

    /// Takes on slots as another replica had them when it had applied `at` ([`State::mend`]). Tells
    /// which conflicts appeared by it, and which are gone.
    pub fn mend(&mut self, at: &VersionVector, slots: Vec<Slot<Meta>>) -> Vec<ConflictEvent> {
        let mut renamed = Renamed::default();
        let keys: Vec<_> = slots.iter().map(|(key, _)| key.clone()).collect();
        self.leave_out(&keys, &mut renamed);
        self.state.mend(at, slots, |_, _, _| {});
        self.doubts.watch_all(&self.state);
        self.view_again(keys, &mut renamed);
        self.keep_up_names(renamed);
        self.keep_up_inbox()
    }

    /// Takes what another replica keeps of the transactions that are not stable in the place of
    /// what is kept here. That replica had applied the same, was collected by the same barrier and
    /// held the same. Tells which conflicts appeared by it, and which are gone.
    ///
    /// # Errors
    /// When what it kept is malformed; nothing changes then.
    pub fn take_kept(&mut self, kept: &[u8]) -> Result<Vec<ConflictEvent>, UnstableSnapshotError> {
        let theirs = Doubts::from_bytes(kept)?;
        let mut renamed = Renamed::default();
        let stale = self.doubts.viewed_by_either(&theirs);
        self.leave_out(&stale, &mut renamed);
        self.doubts = theirs;
        self.changes.note_brief_issue();
        self.doubts.watch_all(&self.state);
        self.view_again(stale, &mut renamed);
        self.keep_up_names(renamed);
        Ok(self.keep_up_inbox())
    }

    /// By this replicas prove that they agree: it covers the replicated state, and whose writes in
    /// it are doubted. Replicas that applied the same and were collected by the same barrier have
    /// equal ones.
    pub fn digest(&self) -> [u8; 16] {
        let state = self.state.digest();
        self.doubts.digest().map_or_else(|| state.total(), |doubts| state.total_with(doubts))
    }

    /// Keeps the replicated state as it is for whoever copies it ([`State::freeze`]).
    pub fn freeze(&mut self) {
        self.state.freeze();
    }

    /// Slots up to this key were copied ([`State::copied`]).
    pub fn copied(&mut self, upto: &[u8]) {
        self.state.copied(upto);
    }

    /// Nobody copies the replicated state any more ([`State::thaw`]).
    pub fn thaw(&mut self) {
        self.state.thaw();
    }

    pub(crate) fn keep_up_inbox(&mut self) -> Vec<ConflictEvent> {
        while let Some(counted) = self.index.next_uncounted() {
            let is_over = !counted.over(self).is_empty();
            self.index.limit(counted, is_over);
        }
        let touched = self.index.take_touched();
        if touched.is_empty() {
            return Vec::new();
        }
        let mut inbox = std::mem::take(&mut self.inbox);
        let events = inbox.keep_up(self, touched);
        self.inbox = inbox;
        events
    }

    /// The open conflicts.
    pub(crate) fn inbox(&self) -> &Inbox {
        &self.inbox
    }

    /// The replicated state.
    pub fn state(&self) -> &State<Meta> {
        &self.state
    }

    pub(crate) fn index(&self) -> &Index {
        &self.index
    }

    pub(crate) fn index_mut(&mut self) -> &mut Index {
        &mut self.index
    }

    pub(crate) fn changes(&self) -> &Changes {
        &self.changes
    }

    pub(crate) fn changes_mut(&mut self) -> &mut Changes {
        &mut self.changes
    }

    pub(crate) fn names(&self) -> &Arc<Names> {
        &self.names
    }

    pub(crate) fn names_mut(&mut self) -> &mut Arc<Names> {
        &mut self.names
    }

    /// The quotas that hold here.
    pub fn quotas(&self) -> &Quotas {
        &self.quotas
    }

    /// Sets them. They should be the same at every node.
    pub fn set_quotas(&mut self, quotas: Quotas) {
        if self.quotas != quotas {
            self.quotas = quotas;
            // A node loads its state first, and counts it against the defaults.
            self.index.recount();
            let _closed_conflicts = self.keep_up_inbox();
        }
    }

    /// Makes calls use the compiled policies in `cache`, which must serve no other state. Without
    /// a cache, and in a clone, the interpreter decides them.
    pub fn set_profile_cache(&mut self, cache: Arc<dyn ProfileCache>) {
        self.profiles = Attached::new(cache);
    }

    /// Returns the cluster's feature level. A command stores only data that this level knows.
    pub fn feature_level(&self) -> u32 {
        self.feature_level.unwrap_or(FEATURE_LEVEL)
    }

    /// Sets the cluster's feature level. The default is the level of this version.
    pub fn set_feature_level(&mut self, level: u32) {
        self.feature_level = Some(level).filter(|level| *level != FEATURE_LEVEL);
    }

    /// Returns the node that makes transactions from this state.
    pub fn node(&self) -> Option<NodeId> {
        self.node
    }

    /// Sets that node. Credentials then name its next transaction as the record of their issue, so
    /// it must issue them with [`crate::Command::Issue`].
    pub fn set_node(&mut self, node: NodeId) {
        self.node = Some(node);
    }

    /// Sets the number of unsettled transactions from which issues are brief. Tests lower it.
    #[doc(hidden)]
    pub fn set_backlog_max(&mut self, transactions: usize) {
        self.doubts.set_backlog_max(transactions);
    }

    /// The organization; `None` before the control plane has told of its first account.
    pub fn organization(&self) -> Option<&Organization> {
        self.organization.as_ref()
    }

    pub(crate) fn organization_mut(&mut self) -> &mut Option<Organization> {
        &mut self.organization
    }

    pub(crate) fn undecided(&self) -> &Undecided {
        &self.undecided
    }

    pub(crate) fn undecided_mut(&mut self) -> &mut Undecided {
        &mut self.undecided
    }

    pub(crate) fn doubts(&self) -> &Doubts {
        &self.doubts
    }

    /// What a transaction that is not settled wrote.
    pub(crate) fn unsettled_writes(&self, dot: &Dot) -> Option<Vec<Write>> {
        let writes = self.doubts.keys(dot)?.map(|key| {
            let sibling = self.doubts.written(key, self.state.get(key), dot)?;
            Some(Write { key: key.into(), value: sibling.value.clone() })
        });
        writes.collect()
    }

    /// Who first doubts what a transaction wrote in a slot.
    pub(crate) fn doubter(&self, key: &[u8], dot: &Dot) -> Option<&Doubter<Meta>> {
        self.doubts.doubter(key, dot)
    }
}

impl Followers<'_> {
    /// A slot is about to change, or has changed.
    fn follow(&mut self, moment: Moment, key: &[u8], siblings: &[Sibling<Meta>]) {
        let Self { index, undecided, changes, renamed } = self;
        changes.note_slot(key);
        let Ok(parsed) = KeyRef::from_bytes(key) else { return };
        renamed.look(undecided, moment, &parsed, siblings);
        match moment {
            Moment::Before => index.remove(key, &parsed, siblings),
            Moment::After => index.add(key, &parsed, siblings),
        }
    }
}

impl Writing<'_> {
    /// Calls repeat the values that they rely on, mostly the heads of entities. A repeated value
    /// changes no derived data, except for a name and a deletion, whose writer counts.
    fn follow(&mut self, moment: Moment, key: &[u8], siblings: &[Sibling<Meta>]) {
        let Self { followers, before } = self;
        let is_of = |tag| Key::tag_of(key) == Some(tag);
        let has_writer =
            |one: &Sibling<Meta>| is_of(NAME.tag()) || is_of(HEAD.tag()) && one.value.is_none();
        match (moment, siblings) {
            (Moment::Before, [one]) if !has_writer(one) => {
                *before = Some(one.clone());
            }
            (Moment::Before, _) => followers.follow(moment, key, siblings),
            (Moment::After, _) => {
                let before = before.take();
                match (&before, siblings) {
                    (Some(before), [one]) if before.value == one.value => return,
                    (Some(before), _) => {
                        followers.follow(Moment::Before, key, std::slice::from_ref(before));
                    }
                    (None, _) => {}
                }
                followers.follow(moment, key, siblings);
            }
        }
    }
}

/// What becomes of a slot once what it held was removed, for ever unless that is doubted.
fn fate(key: &[u8], doubted: bool) -> Fate {
    if doubted {
        return Fate::Keep;
    }
    let Ok(KeyRef { account, id, tag, .. }) = KeyRef::from_bytes(key) else { return Fate::Forget };
    let is_key = id.kind() == Some(UniqueIdKind::AccessKey) && tag == ACCESS_KEY.tag();
    if tag == HEAD.tag() || is_key {
        // Every call that gives something to an entity re-asserts its head: with the head gone
        // beyond doubt, no such call can come. Nor do nodes note uses of what they know is gone.
        return Fate::ForgetAll { prefix: Key::entity_prefix(account, id).into() };
    }
    // AWS: a version's id is never given to another (CreatePolicyVersion).
    if tag == POLICY_VERSION.tag() { Fate::Keep } else { Fate::Forget }
}
