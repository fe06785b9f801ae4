//! The node: every input is handled here, one after the other.
//!
//! **Invariants.**
//! - The identity's vector is replication's: what replication hands over applies.
//! - A transaction's bytes are made once, here, by its origin.
//! - A change that its peers would refuse (too long) is refused before it is applied.
//!
//! **Must not know:** which engine keeps the log, which transport carries frames.
//!
//! Start reading at [`Node::handle`].

use std::sync::Arc;

use crdt::{Dot, Hlc, NodeId, VersionVector, Write};
use identity::{Accounts, ConflictEvent, Ctx, Features, Identity, KeyRing, NewAccessKey, Outcome};
use model::{AccountId, Author, Credential, Entropy, Timestamp, UniqueId};
use replication::{Digest, Incarnation, Replication, Stability, WaitRequest};
use wire::{
    transaction::{self, Meta, TRANSACTION_BYTES_MAX, Transaction, WRITES_MAX},
    v1,
};

use crate::{
    Answer, Claim, Effect, Execute, Fence, Input, Refusal,
    checkpoint::Checkpoints,
    control::{ControlState, Role},
    durable::Durable,
    feed::Recorder,
    freshness,
    joining::Newcomer,
    kept::KeptCopy,
    position::Positions,
    repair::Answering,
    snapshot::Frozen,
    token::{TokenError, Tokens},
};

/// One node of a cluster.
pub struct Node {
    pub(crate) me: NodeId,
    pub(crate) cluster_id: String,
    pub(crate) role: Role,
    pub(crate) features: Features,
    pub(crate) freshness: freshness::Local,
    pub(crate) identity: Identity,
    pub(crate) replication: Replication<Transaction>,
    pub(crate) control: ControlState,
    pub(crate) keys: KeyRing,
    pub(crate) accounts: Accounts,
    pub(crate) tokens: Tokens,
    pub(crate) on_disk: Durable,
    pub(crate) hlc: Hlc,
    /// The digest of a state that is not durable yet, with the lsn that it waits for.
    pub(crate) probe: Option<(u64, Digest)>,
    pub(crate) checkpoints: Checkpoints,
    /// Parts of the state for peers.
    pub(crate) answers: Vec<Answering>,
    /// Copies of what is kept beside the state, for peers.
    pub(crate) kept_copies: Vec<KeptCopy>,
    /// At start-up: what the log has told so far of what was taken on of a peer's.
    pub(crate) replayed_kept: Vec<u8>,
    /// The state that is being copied.
    pub(crate) frozen: Option<Frozen>,
    pub(crate) freezes: u64,
    /// The peers' snapshots that the log tells to have been joined, by lsn.
    pub(crate) joins: Vec<(u64, [u8; 32])>,
    /// What the last digest was taken of: what was applied, and by which barrier it was collected.
    pub(crate) noted: (VersionVector, u64),
    /// How many slots were taken on from peers.
    pub(crate) mended_slots: u64,
    pub(crate) fence: Option<Fence>,
    pub(crate) newcomer: Option<Newcomer>,
    /// The cluster may believe that this node knows so much.
    pub(crate) told_level: u32,
    /// The roster under which this node is to be removed: it takes no writes until there is a newer
    /// one.
    pub(crate) leaving: Option<u64>,
    /// What has not been told yet.
    pub(crate) conflicts: Vec<ConflictEvent>,
    /// `None` unless the node serves the change feed.
    pub(crate) recorder: Option<Recorder>,
    pub(crate) first_input: Option<Timestamp>,
    pub(crate) last_contact: Option<Timestamp>,
    /// The id of this start, until a transaction records it.
    pub(crate) start_id: Option<u64>,
    pub(crate) incarnation: Incarnation,
    pub(crate) claim: Claim,
    pub(crate) positions: Positions,
}

/// The ids that link a transaction to its API call.
#[derive(Clone, Copy, Default)]
pub(crate) struct CallIds<'a> {
    request_id: &'a str,
    traceparent: Option<&'a str>,
}

impl Node {
    /// A node with an empty log that knows nobody.
    pub fn new(me: NodeId, cluster_id: String, role: Role) -> Self {
        let mut identity = Identity::default();
        identity.set_node(me);
        Self {
            me,
            replication: Replication::new(me, cluster_id.clone()),
            cluster_id,
            role,
            features: Features::default(),
            freshness: freshness::Local::default(),
            identity,
            control: ControlState::default(),
            keys: KeyRing::default(),
            accounts: Accounts::default(),
            tokens: Tokens::default(),
            on_disk: Durable::default(),
            hlc: Hlc::default(),
            probe: None,
            checkpoints: Checkpoints::default(),
            answers: Vec::new(),
            kept_copies: Vec::new(),
            replayed_kept: Vec::new(),
            frozen: None,
            freezes: 0,
            joins: Vec::new(),
            noted: (VersionVector::new(), 0),
            mended_slots: 0,
            fence: None,
            newcomer: None,
            told_level: 0,
            leaving: None,
            conflicts: Vec::new(),
            recorder: None,
            first_input: None,
            last_contact: None,
            start_id: None,
            incarnation: Incarnation::default(),
            claim: Claim::default(),
            positions: Positions::default(),
        }
    }

    /// Handles one input. The effects are to be carried out in their order.
    pub fn handle(&mut self, now: Timestamp, input: Input) -> Vec<Effect> {
        self.handle_traced(now, input, None)
    }

    /// Like [`Self::handle`]. If the input creates a transaction, it carries `traceparent`.
    pub fn handle_traced(
        &mut self,
        now: Timestamp,
        input: Input,
        traceparent: Option<&str>,
    ) -> Vec<Effect> {
        let before = (self.applied_lsn(), self.identity.change_position());
        let starts = matches!(input, Input::Execute(_) | Input::RootKey { .. } | Input::CaughtUp);
        let start = if starts { self.record_start(now) } else { None };
        let mut effects = self.effects(now, input, traceparent);
        start.into_iter().for_each(|persist| effects.insert(0, persist));
        self.settle_in();
        if let Some(news) = self.identity.collect(self.control.barrier()) {
            self.checkpoints.rewind = crdt::Rewind::default();
            self.conflicts.extend(news);
            let digest = self.probe_digest();
            effects.extend(self.perform(now, digest));
        }
        if !self.conflicts.is_empty() {
            let events = std::mem::take(&mut self.conflicts);
            effects.push(Effect::Conflicts { events });
        }
        self.note_durability(before);
        effects
    }

    #[expect(clippy::too_many_lines, reason = "the table has a row for each input")]
    fn effects(&mut self, now: Timestamp, input: Input, traceparent: Option<&str>) -> Vec<Effect> {
        self.first_input.get_or_insert(now);
        let (now_ms, mut joined) = (now.ms(), None);
        // These inputs also arrive while nothing happens. Replication judges the frames itself.
        if !matches!(input, Input::Tick | Input::PeerFrame { .. } | Input::Snapshots { .. }) {
            self.replication.note_activity(now_ms);
        }
        let effects = match input {
            Input::Execute(execute) => return self.execute(now, *execute, traceparent),
            Input::RootKey { ticket, account, authority, wall, entropy, request_id } => {
                let ids = CallIds { request_id: &request_id, traceparent };
                return self.root_key(now, wall, ticket, (account, &authority), &entropy, ids);
            }
            Input::PeerFrame { peer, session, frame } => {
                return self.peer_frame(now, (peer, session), frame);
            }
            Input::Control { state, data_keys: keys } => return self.control_of(now, &state, keys),
            Input::SharedControl { state, data_keys } => {
                return self.control_state(now, *state, data_keys);
            }
            Input::Persisted { lsn } => self.replication.persisted(now_ms, lsn),
            Input::PeerUp { peer, session } => self.replication.peer_up(now_ms, peer, session),
            Input::PeerBytes { peer, session } => {
                self.replication.peer_bytes(now_ms, peer, session)
            }
            Input::PeerDown { peer, session } => self.peer_down(now_ms, peer, session),
            Input::LogRead { peer, session, items } => {
                self.replication.log_read(now_ms, peer, session, items)
            }
            Input::Wait { ticket, token, scope, stage, deadline } => {
                let request = WaitRequest { token, scope, stage, deadline_ms: deadline.ms() };
                self.replication.wait(now_ms, ticket, request)
            }
            Input::CancelWait { ticket } => {
                self.replication.cancel_wait(ticket);
                Vec::new()
            }
            Input::LevelTold => return self.level_told(),
            Input::CaughtUp => return self.caught_up(),
            Input::ServeStale { until } => return self.serve_stale(now, until),
            Input::Leave { epoch } => return self.leave(epoch),
            Input::Claimed(claim) => return self.claimed(claim),
            Input::Superseded { by } => return self.superseded(by),
            Input::Removed { by } => return self.removed(by),
            Input::Snapshots { newest, in_all, first_lsn, log_bytes_max } => {
                return self.snapshots(now, newest, in_all, first_lsn, log_bytes_max);
            }
            Input::SnapshotRead { peer, session, piece } => {
                self.replication.snapshot_read(now_ms, peer, session, piece)
            }
            Input::SnapshotWritten { hash, upto } => {
                self.replication.snapshot_written(now_ms, hash, upto)
            }
            Input::SnapshotFailed { hash, why } => {
                self.replication.snapshot_failed(now_ms, hash, &why)
            }
            Input::SnapshotFinished { hash, identity } => {
                let (persist, effects) = self.join(now, hash, *identity);
                joined = persist;
                effects
            }
            Input::Freeze => return self.freeze(),
            Input::Copied { upto } => {
                self.identity.copied(&upto);
                Vec::new()
            }
            Input::Thaw => {
                self.thaw();
                Vec::new()
            }
            Input::Resubmit { transactions } => self.resubmit(now, transactions),
            Input::Survey => self.replication.survey(now_ms),
            Input::Tick => self.replication.tick(now_ms),
        };
        joined.into_iter().chain(self.conclude(now, effects)).collect()
    }

    /// Carries out replication's effects, and adds those that the new state causes.
    pub(crate) fn conclude(
        &mut self,
        now: Timestamp,
        effects: Vec<replication::Effect<Transaction>>,
    ) -> Vec<Effect> {
        let mut out = self.perform(now, effects);
        let digest = self.probe_digest();
        out.extend(self.perform(now, digest));
        out.extend(self.durable_answers());
        out.extend(self.fence_after_rollback());
        out
    }

    fn execute(
        &mut self,
        now: Timestamp,
        execute: Execute,
        traceparent: Option<&str>,
    ) -> Vec<Effect> {
        let Execute { ticket, caller, request, wall, entropy, request_id, command } = execute;
        let refused = |refusal| vec![Effect::Reply { ticket, result: Err(refusal) }];
        if let Err(refusal) = self.may_write() {
            return refused(refusal);
        }
        let ctx = Ctx {
            now: wall,
            entropy: &entropy,
            caller: &caller,
            request: &request,
            keys: &self.keys,
            accounts: &self.accounts,
        };
        let outcome = match identity::execute(&self.identity, &ctx, &command) {
            Ok(outcome) => outcome,
            Err(error) => {
                let writes = identity::missed_removal(&self.identity, &ctx, &command, &error);
                let ids = CallIds { request_id: &request_id, traceparent };
                // A field that the cluster's feature level lacks would be refused here.
                let persist =
                    self.commit(now, caller.author(), ids, &command.missed_action(), writes);
                let persist = persist.ok().flatten().into_iter();
                return persist.chain(refused(Refusal::Identity(error))).collect();
            }
        };
        match outcome {
            Outcome::Control { change, reply } => vec![Effect::Control { ticket, change, reply }],
            Outcome::Write { writes, reply } => {
                let action = command.action();
                let ids = CallIds { request_id: &request_id, traceparent };
                match self.commit(now, caller.author(), ids, action, writes) {
                    Ok(persist) => {
                        let result = Ok(self.answer(reply, persist.is_some()));
                        persist.into_iter().chain([Effect::Reply { ticket, result }]).collect()
                    }
                    Err(refusal) => refused(refusal),
                }
            }
        }
    }

    fn root_key(
        &mut self,
        now: Timestamp,
        wall: Timestamp,
        ticket: u64,
        request: (AccountId, &[u8]),
        entropy: &Entropy,
        ids: CallIds<'_>,
    ) -> Vec<Effect> {
        match self.write_root_key(now, wall, request, entropy, ids) {
            Ok((persist, key)) => {
                let result = Ok(self.answer(key, persist.is_some()));
                persist.into_iter().chain([Effect::RootKeyReply { ticket, result }]).collect()
            }
            Err(refusal) => vec![Effect::RootKeyReply { ticket, result: Err(refusal) }],
        }
    }

    fn write_root_key(
        &mut self,
        now: Timestamp,
        wall: Timestamp,
        request @ (account, _): (AccountId, &[u8]),
        entropy: &Entropy,
        ids: CallIds<'_>,
    ) -> Result<(Option<Effect>, NewAccessKey), Refusal> {
        self.may_write()?;
        if !self.accounts.0.contains_key(&account) {
            return Err(Refusal::NoAccount(account));
        }
        if !identity::is_unclaimed(&self.identity, account)
            || identity::can_confirm_root_key(&self.identity, account, wall)
        {
            return Err(Refusal::AccountInUse(account));
        }
        let (writes, key) =
            identity::issue_first_root_key(&self.identity, request, (wall, entropy, &self.keys))
                .map_err(Refusal::Identity)?;
        let principal = UniqueId::root(account);
        let author = Author { principal, credential: Credential::Node(self.me.0) };
        Ok((self.commit(now, author, ids, "CreateAccount", writes)?, key))
    }

    /// Makes a transaction of writes and applies it; nothing to write is no transaction.
    pub(crate) fn commit(
        &mut self,
        now: Timestamp,
        author: Author,
        ids: CallIds<'_>,
        action: &str,
        writes: Vec<Write>,
    ) -> Result<Option<Effect>, Refusal> {
        if writes.is_empty() {
            return Ok(None);
        }
        if writes.len() > WRITES_MAX {
            return Err(Refusal::TooLarge);
        }
        let level = self.control.feature_level();
        let is_too_new = |write: &Write| self.features.level_of(&write.key) > level;
        if level < identity::FEATURE_LEVEL && writes.iter().any(is_too_new) {
            return Err(Refusal::FeatureLevel);
        }
        let hlc = self.hlc.tick(now.ms());
        let meta = Arc::new(Meta::new(hlc, author, action));
        let deps = self.vector().clone();
        let transaction = Transaction { dot: deps.inc(self.me), deps, meta, writes };
        let bytes = transaction::encode_traced(&transaction, ids.request_id, ids.traceparent);
        if bytes.len() > TRANSACTION_BYTES_MAX {
            return Err(Refusal::TooLarge);
        }
        self.hlc = hlc;
        let Transaction { dot, deps, .. } = &transaction;
        let lsn = self.replication.append(*dot, deps, Arc::clone(&bytes));
        self.apply(lsn, transaction).expect("a transaction applies to the state that made it");
        Ok(Some(Effect::Persist { lsn, bytes }))
    }

    fn answer<T>(&self, reply: T, wrote: bool) -> Answer<T> {
        let applied = self.applied_lsn();
        let lsn = if applied <= self.durable_lsn() { 0 } else { applied };
        let vector = self.vector();
        let write = Dot::new(self.me, vector.get(&self.me));
        let token = if wrote { self.tokens.seal_write(write, vector) } else { None };
        Answer { reply, token: token.unwrap_or_else(|| self.token()), lsn }
    }

    /// The identity store as it is, durable or not.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The newest control state.
    pub fn control(&self) -> &ControlState {
        &self.control
    }

    /// The unsealed data keys; empty at a replica.
    pub fn keys(&self) -> &KeyRing {
        &self.keys
    }

    /// The control plane's accounts.
    pub fn accounts(&self) -> &Accounts {
        &self.accounts
    }

    /// This node's id.
    pub fn id(&self) -> NodeId {
        self.me
    }

    /// The token of the state as it is; who hands it out waits until [`Self::applied_lsn`] as read
    /// with it is durable. Empty before the cluster's keys are known, when there is nothing to read
    /// either.
    pub fn token(&self) -> String {
        self.token_of(self.vector())
    }

    /// The cluster's tokens, for comparing.
    pub fn tokens(&self) -> &Tokens {
        &self.tokens
    }

    /// The writes whose answers carried a client's tokens.
    ///
    /// # Errors
    /// When one of them is not a token of this cluster.
    pub fn writes_of(&self, tokens: &str) -> Result<Vec<Dot>, TokenError> {
        self.tokens.writes_of(tokens)
    }

    /// Returns the writes that a client's comma-separated tokens cover. If this node lacks some,
    /// call it again once it has them: only then is every rollback visible.
    ///
    /// # Errors
    /// When a token is not from this cluster, or covers writes that a rollback has lost.
    pub fn open_token(&self, tokens: &str) -> Result<VersionVector, TokenError> {
        self.tokens.open_at(tokens, self.vector())
    }

    /// The lsn of the last record, durable or not.
    pub fn applied_lsn(&self) -> u64 {
        self.replication.applied_lsn()
    }

    /// The lsn up to which records are durable.
    pub fn durable_lsn(&self) -> u64 {
        self.replication.durable_lsn()
    }

    /// Whether the records that are not durable are its own, or hold up a wait.
    pub fn is_disk_awaited(&self) -> bool {
        self.replication.is_disk_awaited()
    }

    /// What is durable.
    pub fn durable(&self) -> &VersionVector {
        self.replication.durable()
    }

    /// What is applied, durable or not.
    pub fn vector(&self) -> &VersionVector {
        self.replication.applied()
    }

    /// What the members are known to have, as a command for the control plane; `None` while a
    /// member has not told, or if they have nothing new. For the leader to propose. Nothing is
    /// called stable that names hold back; the caller keeps `waiting` for the next time, so that
    /// what is held back has its turn though the newest always is.
    pub fn barrier_to_propose(&self, waiting: &mut VersionVector) -> Option<v1::AdvanceBarrier> {
        let Stability { epoch, stable, cut } = self.replication.stability()?;
        if epoch != self.control.epoch() || !self.control.is_next_barrier(&stable, &cut) {
            return None;
        }
        let known = &self.control.barrier().stable;
        waiting.glb(&stable);
        if waiting == known || !crdt::dominates(waiting, known) {
            waiting.clone_from(&stable);
        }
        let mut choices = [&stable, waiting].into_iter();
        // The cut is told in any case: names may be waiting for what only a removed node had.
        let stable =
            choices.find(|stable| !self.identity().names_hold_back(stable)).unwrap_or(known);
        Some(v1::AdvanceBarrier {
            epoch,
            stable: Some(transaction::encode_vector(stable)),
            cut: Some(transaction::encode_vector(&cut)),
        })
    }

    /// How many transactions are applied here that are not agreed to be at every member.
    pub fn unstable(&self) -> u64 {
        crdt::lag(self.vector(), &self.control.barrier().stable)
    }

    /// How many transactions are kept that came before what they depend on, and their bytes.
    pub fn early_held(&self) -> (usize, usize) {
        self.replication.early_held()
    }

    /// When [`Input::Tick`] is next needed; `None` when nothing is pending.
    pub fn next_wakeup(&self) -> Option<Timestamp> {
        self.replication.next_wakeup_ms().map(Timestamp::from_ms)
    }
}
