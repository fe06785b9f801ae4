//! [`Identity`], which owns the replicated state and applies transactions to it.
//!
//! **Invariants.** Each change of the state also updates its indexes, doubts and conflicts. The
//! control plane's decisions are inputs, and are never replicated.
//!
//! **Must not know:** calls, callers.

mod draft;
pub(crate) mod names;

use std::{ops::Deref, sync::Arc};

use crdt::{ApplyError, Barrier, Fate, Moment, NodeId, Sibling, Slot, State, VersionVector};
use model::{Key, KeyRef, UniqueIdKind};
use wire::{
    Calls,
    transaction::{Meta, Transaction},
};

pub(crate) use self::draft::Draft;
use self::names::Renamed;
use crate::{
    ACTIONS, Merged, Organization, ProfileCache, Reader,
    authz::profile_cache::Attached,
    facts::record::Record,
    merge::{
        doubt::{Doubts, UnstableSnapshot, UnstableSnapshotError},
        inbox::{ConflictEvent, Inbox},
        name_claims::Claims,
        over_limit,
        view::Bookkeeping,
    },
    quotas::Quotas,
    reader::{Contents, Parts, names::Undecided},
    recycle_bin::{doubted::DoubtedParts, raced::DroppedWrites},
    state::{
        changes::Changes,
        field::{ACCESS_KEY, FEATURE_LEVEL, HEAD, NAME, POLICY_VERSION},
        index::{Index, Indexing},
    },
};

/// All accounts' identities: the replicated map, and the data that is derived from it. It has all
/// methods of a [`Merged`] and of a [`Reader`].
#[derive(Clone, Debug)]
pub struct Identity {
    contents: Contents,
    merge: Bookkeeping,
    /// The calls of the applied transactions, which share their memory.
    calls: Calls,
}

impl Default for Identity {
    fn default() -> Self {
        Self::of(State::default(), Doubts::default())
    }
}

impl Reader for Identity {
    #[inline]
    fn parts(&self) -> Parts<'_> {
        Parts { contents: &self.contents, doubts: &self.merge, trace: None }
    }
}

impl Merged for Identity {
    fn bookkeeping(&self) -> &Bookkeeping {
        &self.merge
    }
}

impl Deref for Identity {
    type Target = dyn Merged;

    #[inline]
    fn deref(&self) -> &Self::Target {
        self
    }
}

/// The derived data that follows each change of a slot.
struct Followers<'a> {
    index: &'a mut Index,
    undecided: &'a mut Undecided,
    changes: &'a mut Changes,
    renamed: &'a mut Renamed,
}

/// Updates the derived data while a transaction writes its slots.
struct Writing<'a> {
    followers: Followers<'a>,
    /// The previous sibling of the current slot, if it had only one.
    before: Option<Sibling<Meta>>,
}

impl Identity {
    /// Restores a snapshot: a state, and the encoded records of its unstable transactions. Every
    /// name is undecided until [`Identity::set_names`] is called.
    ///
    /// # Errors
    /// When the records are malformed.
    pub fn restore(state: State<Meta>, kept: Vec<u8>) -> Result<Self, UnstableSnapshotError> {
        let doubts = Doubts::from_bytes(&kept)?;
        // The indexes can use its room.
        drop(kept);
        Ok(Self::of(state, doubts).reindexed())
    }

    /// Returns an identity without indexes.
    fn of(state: State<Meta>, doubts: Doubts) -> Self {
        let (index, names, undecided, quotas, changes, profiles) = Default::default();
        let contents = Contents {
            state,
            index,
            names,
            undecided,
            organization: None,
            quotas,
            feature_level: None,
            node: None,
            changes,
            profiles,
            actions: &ACTIONS,
        };
        Self {
            contents,
            merge: Bookkeeping { doubts, inbox: Inbox::default() },
            calls: Calls::default(),
        }
    }

    /// Returns the records of the unstable transactions, which a snapshot stores with the state.
    pub fn keep(&self) -> UnstableSnapshot {
        self.merge.doubts.keep()
    }

    /// Merges another node's snapshot.
    ///
    /// # Errors
    /// When the records are malformed. The state then stays as it is.
    pub fn join(&mut self, state: State<Meta>, kept: Vec<u8>) -> Result<(), UnstableSnapshotError> {
        let doubts = Doubts::from_bytes(&kept)?;
        drop(kept);
        self.absorb(Self::of(state, doubts));
        Ok(())
    }

    /// Merges another node's restored snapshot.
    pub fn absorb(&mut self, other: Self) {
        // Its indexes are dropped before this state grows.
        let Self { contents: Contents { state, .. }, merge: Bookkeeping { doubts, .. }, .. } =
            { other };
        let joined = self.merge.doubts.join(&doubts, [&self.contents.state, &state]);
        drop(doubts);
        self.contents.state.join(state);
        self.merge.doubts.settle_joined(&self.contents.state, &joined);
        self.merge.doubts.review_all(&self.contents);
        *self = std::mem::take(self).reindexed();
    }

    /// Takes over another identity's settings, and invalidates the results cached from that one.
    #[must_use]
    pub fn in_place_of(mut self, other: &Self) -> Self {
        self.contents.changes = other.contents.changes.renewed();
        self.contents.profiles = other.contents.profiles.handed_over();
        self.contents.organization.clone_from(&other.contents.organization);
        self.set_quotas(other.contents.quotas.clone());
        (self.contents.feature_level, self.contents.node) =
            (other.contents.feature_level, other.contents.node);
        self
    }

    /// Derives all indexes again.
    fn reindexed(self) -> Self {
        let Self { mut contents, merge: Bookkeeping { mut doubts, inbox }, calls } = self;
        // The old indexes go first, to make room.
        (contents.index, contents.undecided) = Default::default();
        drop(inbox);
        let (names, state) = (std::mem::take(&mut contents.names), &contents.state);
        doubts.view_all(state);
        doubts.watch_all(state);
        // The caches must not keep any result that they derived from the old indexes.
        contents.changes = contents.changes.renewed();
        let shares = state.fold(|(indexing, claims): &mut (Indexing, Claims), key, siblings| {
            let siblings = doubts.view(key).map_or(siblings, Vec::as_slice);
            if let Ok(parsed) = KeyRef::from_bytes(key) {
                indexing.add(key, &parsed, siblings);
                claims.look(&parsed, siblings);
            }
        });
        let (indexing, claims) = shares.into_iter().unzip();
        contents.undecided = Claims::undecided(claims);
        contents.index = Indexing::finish(indexing);
        let mut identity =
            Self { contents, merge: Bookkeeping { doubts, inbox: Inbox::default() }, calls };
        let _all_are_news = identity.keep_up_inbox();
        let _news_too = identity.set_names(names);
        identity
    }

    /// Applies a transaction. Tells which conflicts appeared by it, and which are gone.
    ///
    /// # Errors
    /// When it was applied before, or came before what it depends on; nothing changes then.
    pub fn apply(&mut self, transaction: &Transaction) -> Result<Vec<ConflictEvent>, ApplyError> {
        let admitted = self.contents.state.admits(transaction)?;
        let mut renamed = Renamed::default();
        let Meta { hlc, call } = &*transaction.meta;
        let meta = Arc::new(Meta { hlc: *hlc, call: self.calls.shared(call) });
        let record = Record::among(transaction.writes.iter().map(|write| &*write.key));
        let record = record.as_ref();
        let stale = self.merge.doubts.learn(
            &self.contents.state,
            &self.contents.index,
            (transaction, record),
            &meta,
        );
        if self.merge.doubts.has_doubted_brief_issue() {
            self.contents.changes.note_brief_issue();
        }
        self.leave_out(&stale, &mut renamed);
        let Contents { state, index, undecided, changes, .. } = &mut self.contents;
        let followers = Followers { index, undecided, changes, renamed: &mut renamed };
        let mut writing = Writing { followers, before: None };
        let most = state.apply_observed(admitted, &meta, |moment, key, siblings| {
            if !stale.contains(key) {
                writing.follow(moment, key, siblings);
            }
        });
        self.contents.index.leave_uncounted(most);
        self.view_again(stale, &mut renamed);
        let Transaction { dot, deps, .. } = transaction;
        let stale =
            self.merge.doubts.review(&self.contents, ((dot.actor, dot.counter), deps), record);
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
        let Self { contents: Contents { state, index, undecided, changes, .. }, merge, .. } = self;
        let doubts = &mut merge.doubts;
        let mut followers = Followers { index, undecided, changes, renamed };
        for key in keys {
            let siblings = doubts.view(key).map_or_else(|| state.get(key), Vec::as_slice);
            followers.follow(Moment::Before, key, siblings);
        }
    }

    /// Makes the views of slots anew, which the index does not have at the moment.
    fn view_again(&mut self, stale: impl IntoIterator<Item = Box<[u8]>>, renamed: &mut Renamed) {
        let Self { contents: Contents { state, index, undecided, changes, .. }, merge, .. } = self;
        let doubts = &mut merge.doubts;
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
        if !self.contents.state.is_due(barrier) {
            return None;
        }
        let (mut renamed, doubted) = (Renamed::default(), DoubtedParts::of(self));
        let stable = &self.merge.doubts.hold_back(&barrier.stable);
        self.merge.doubts.save_authorized(&self.contents, stable);
        let barrier = &Barrier { stable: self.merge.doubts.stabilize(stable), ..barrier.clone() };
        let stale = self.merge.doubts.settle(&self.contents.state, &barrier.stable);
        self.leave_out(&stale, &mut renamed);
        self.view_again(stale, &mut renamed);
        // A node that collects before a repeated deletion arrives has forgotten the entity.
        let repeated = self.merge.doubts.removed_again(&self.contents.state, barrier);
        let repeated =
            Vec::from_iter(repeated.filter(|_| self.merges_by_name()).map(|key| fate(key, false)));
        let Self { contents: Contents { state, index, undecided, changes, .. }, merge, .. } = self;
        let doubts = &mut merge.doubts;
        let mut followers = Followers { index, undecided, changes, renamed: &mut renamed };
        let (mut forgotten, mut dropped) = (Vec::new(), DroppedWrites::default());
        let fate = |key: &[u8]| fate(key, doubts.view(key).is_some());
        let mut observe = |moment, key: &[u8], siblings: &[Sibling<Meta>]| {
            dropped.note(key, siblings);
            let siblings = doubts.view(key).map_or(siblings, Vec::as_slice);
            followers.follow(moment, key, siblings);
            forgotten.extend(doubts.remembers(key).then(|| Box::<[u8]>::from(key)));
        };
        state.collect(barrier, fate, &mut observe);
        for fate in repeated {
            if let Fate::ForgetAll { prefix } = fate {
                state.forget_all(&prefix, barrier, &mut observe);
            }
        }
        for key in forgotten {
            doubts.forget(&key);
        }
        let binned = [doubted.only_in_bin(self), dropped.raced(self)].concat();
        self.merge.doubts.keep_binned(&self.contents.state, binned);
        self.merge.doubts.prune_authorized();
        self.keep_up_names(renamed);
        Some(self.keep_up_inbox())
    }

    /// Takes on slots as another replica had them when it had applied `at` ([`State::mend`]). Tells
    /// which conflicts appeared by it, and which are gone.
    pub fn mend(&mut self, at: &VersionVector, slots: Vec<Slot<Meta>>) -> Vec<ConflictEvent> {
        let mut renamed = Renamed::default();
        let keys: Vec<_> = slots.iter().map(|(key, _)| key.clone()).collect();
        self.leave_out(&keys, &mut renamed);
        self.contents.state.mend(at, slots, |_, _, _| {});
        self.merge.doubts.watch_all(&self.contents.state);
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
        let stale = self.merge.doubts.viewed_by_either(&theirs);
        self.leave_out(&stale, &mut renamed);
        self.merge.doubts = theirs;
        self.contents.changes.note_brief_issue();
        self.merge.doubts.watch_all(&self.contents.state);
        self.view_again(stale, &mut renamed);
        self.keep_up_names(renamed);
        Ok(self.keep_up_inbox())
    }

    /// By this replicas prove that they agree: it covers the replicated state, and whose writes in
    /// it are doubted. Replicas that applied the same and were collected by the same barrier have
    /// equal ones.
    pub fn digest(&self) -> [u8; 16] {
        let state = self.contents.state.digest();
        self.merge.doubts.digest().map_or_else(|| state.total(), |doubts| state.total_with(doubts))
    }

    /// Keeps the replicated state as it is for whoever copies it ([`State::freeze`]).
    pub fn freeze(&mut self) {
        self.contents.state.freeze();
    }

    /// Slots up to this key were copied ([`State::copied`]).
    pub fn copied(&mut self, upto: &[u8]) {
        self.contents.state.copied(upto);
    }

    /// Nobody copies the replicated state any more ([`State::thaw`]).
    pub fn thaw(&mut self) {
        self.contents.state.thaw();
    }

    pub(crate) fn keep_up_inbox(&mut self) -> Vec<ConflictEvent> {
        while let Some(counted) = self.contents.index.next_uncounted() {
            let is_over = !over_limit::over(self, &counted).is_empty();
            self.contents.index.limit(counted, is_over);
        }
        let touched = self.contents.index.take_touched();
        if touched.is_empty() {
            return Vec::new();
        }
        let mut inbox = std::mem::take(&mut self.merge.inbox);
        let events = inbox.keep_up(self, touched);
        self.merge.inbox = inbox;
        events
    }

    /// Sets them. They should be the same at every node.
    pub fn set_quotas(&mut self, quotas: Quotas) {
        if self.contents.quotas != quotas {
            self.contents.quotas = quotas;
            // A node loads its state first, and counts it against the defaults.
            self.contents.index.recount();
            let _closed_conflicts = self.keep_up_inbox();
        }
    }

    /// Makes calls use the compiled policies in `cache`, which must serve no other state. Without
    /// a cache, and in a clone, the interpreter decides them.
    pub fn set_profile_cache(&mut self, cache: Arc<dyn ProfileCache>) {
        self.contents.profiles = Attached::new(cache);
    }

    /// Sets the cluster's feature level. The default is the level of this version.
    pub fn set_feature_level(&mut self, level: u32) {
        self.contents.feature_level = Some(level).filter(|level| *level != FEATURE_LEVEL);
    }

    /// Sets that node. Credentials then name its next transaction as the record of their issue, so
    /// it must issue them with [`crate::Command::Issue`].
    pub fn set_node(&mut self, node: NodeId) {
        self.contents.node = Some(node);
    }

    /// Sets the number of unsettled transactions from which issues are brief. Tests lower it.
    #[doc(hidden)]
    pub fn set_backlog_max(&mut self, transactions: usize) {
        self.merge.doubts.set_backlog_max(transactions);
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

impl Identity {
    /// Takes the organization as the control plane knows it.
    pub fn set_organization(&mut self, organization: Option<Organization>) {
        if self.organization() != organization.as_ref() {
            // Whom its guard rails bind depends on who manages it.
            let renewed = self.changes().renewed();
            self.contents.changes = renewed;
            self.contents.organization = organization;
        }
    }
}
