//! The one task that owns the node's changes, and the handle by which everybody else reads it.
//!
//! **Invariants.** Only the task takes the write lock, and nobody holds any lock across an await.
//! Nothing leaves before it is durable: replies are held until their lsn is, reads wait until
//! what they saw is. After the store failed nothing is answered any more: the task ends with the
//! error, and whoever reads or waits is told. What waits for the task or for the disk is bounded in
//! bytes.
//!
//! **Must not know:** HTTP, gRPC, Raft, what a command means.
//!
//! Start reading at [`Task::run`].

mod conditional;
mod files;
mod freshness;
mod gauges;
mod journal;
mod outlet;
mod profiles;
mod rest;
mod task;
mod tokens;
mod waits;

use std::sync::{
    Arc, OnceLock, RwLock,
    atomic::{AtomicU64, Ordering},
};

use crdt::{NodeId, VersionVector};
use identity::{
    Caller, Command, ConflictEvent, ControlChange, NewAccessKey, Reply, RequestContext,
};
use model::{AccountId, Timestamp};
use node::{Answer, Fence, Input, Node, Refusal, Scope};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, broadcast, mpsc, oneshot, watch};
use wire::v1;

use self::waits::{Cancel, WaitSender};
pub use self::{
    journal::Journal,
    task::Task,
    waits::{Wait, WaitRequest},
};
pub use super::{
    error::{NoAnswer, NotReached, Stopping},
    vitals::Stall,
};
use super::{
    feed::{Feed, Saved},
    gate::{Gate, Need},
    vitals::Vitals,
};
use crate::{
    observability::{metrics::Metrics, traces},
    runtime::{clock::Clock, opaque::Opaque, random},
};

/// Inputs that wait for the task, at most; who brings more waits.
pub const INPUTS_MAX: usize = 1024;
/// Frames that wait for one stream; a stream that lets more wait is closed. More than a peer is
/// sent without having said that it has them: who is slow is waited for.
pub const FRAMES_MAX: usize = 512;
/// Frames behind which a heartbeat waits, so that the next takes its place.
pub const FRAMES_BEFORE_HEARTBEAT_MAX: usize = 16;
/// Bytes of peers' frames that wait for the task, at most; a longer frame waits alone.
pub const FRAME_BYTES_MAX: usize = 16 << 20;

/// Events of conflicts that wait for whoever watches, at most; who is slower misses some.
pub const CONFLICT_EVENTS_MAX: usize = 1024;

/// What the task is sent.
#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation for each frame")]
enum Message {
    Input {
        input: Input,
        room: Room,
    },
    Execute {
        request: Box<Execute>,
        condition: Option<conditional::Condition>,
        traceparent: Option<String>,
        reply: oneshot::Sender<Result<Executed, Refusal>>,
    },
    RootKey {
        request: RootKey,
        traceparent: Option<String>,
        reply: oneshot::Sender<Result<Answer<NewAccessKey>, Refusal>>,
    },
    Wait {
        ticket: u64,
        request: WaitRequest,
        handle: WaitSender,
    },
    PeerUp {
        peer: NodeId,
        session: u64,
        frames: mpsc::Sender<v1::Frame>,
    },
    Stop,
}

/// The room that an input takes up until it is handled; `None` for inputs of a few bytes.
type Room = Option<OwnedSemaphorePermit>;

/// A command of a client.
pub struct Execute {
    /// Who asks.
    pub caller: Caller,
    /// From where, how.
    pub request: RequestContext,
    /// The API call's id.
    pub request_id: String,
    /// What.
    pub command: Command,
}

/// The first key of a new account.
struct RootKey {
    account: AccountId,
    authority: Vec<u8>,
    request_id: String,
}

/// What a command came to.
#[derive(Debug)]
pub enum Executed {
    /// It is done and durable.
    Done(Answer<Reply>),
    /// The control plane has to agree; then the reply is the answer.
    Propose {
        /// To what.
        change: ControlChange,
        /// The answer.
        reply: Reply,
    },
}

/// How far the node is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Progress {
    /// Grows with every change of the node.
    changes: u64,
    /// Everything up to here is durable.
    durable_lsn: u64,
    /// The task is gone: nothing changes any more.
    ended: bool,
}

/// The state that a read saw.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Its consistency token.
    pub token: String,
    /// An answer from it may leave once this is durable.
    pub lsn: u64,
}

/// What the task and the handles share.
struct Shared {
    node: RwLock<Node>,
    progress: watch::Sender<Progress>,
    /// The greatest lsn that a reader has waited for to be durable.
    read_lsn: watch::Sender<u64>,
    /// True once client calls must stop waiting, because the node shuts down.
    closing: watch::Sender<bool>,
    /// True while the node is quiet.
    quiet: watch::Sender<bool>,
    tickets: AtomicU64,
    clock: Clock,
    metrics: Arc<Metrics>,
    fence: watch::Sender<Option<Fence>>,
    conflicts: broadcast::Sender<ConflictEvent>,
    feed: Arc<Feed>,
    gate: OnceLock<Gate>,
    vitals: Arc<Vitals>,
}

/// Reads the node and sends it inputs.
#[derive(Clone)]
pub struct Core {
    shared: Opaque<Shared>,
    sender: Opaque<mpsc::Sender<Message>>,
    frame_bytes: Arc<Semaphore>,
    /// Held while a snapshot is taken: the node keeps only one frozen state.
    pub(super) snapshot_lock: Arc<tokio::sync::Mutex<()>>,
}

/// The handle and the task of a node whose log was replayed.
pub fn new(node: Node, journal: impl Journal, metrics: Arc<Metrics>) -> (Core, Task) {
    with_feed(node, journal, metrics, Clock::start(), Saved::default())
}

/// Like [`new`], for a node that continues a saved journal of changes.
pub(crate) fn with_feed(
    mut node: Node,
    journal: impl Journal,
    metrics: Arc<Metrics>,
    clock: Clock,
    changes: Saved,
) -> (Core, Task) {
    let (sender, receiver) = mpsc::channel(INPUTS_MAX);
    let progress = Progress { changes: 0, durable_lsn: node.durable_lsn(), ended: false };
    let shared = Opaque::new(Shared {
        feed: Arc::new(Feed::new(changes, &mut node, metrics.changes.clone())),
        node: RwLock::new(node),
        progress: watch::channel(progress).0,
        read_lsn: watch::channel(0).0,
        closing: watch::channel(false).0,
        quiet: watch::channel(false).0,
        tickets: AtomicU64::new(1),
        clock,
        metrics,
        fence: watch::channel(None).0,
        gate: OnceLock::new(),
        vitals: Arc::default(),
        conflicts: broadcast::channel(CONFLICT_EVENTS_MAX).0,
    });
    let frame_bytes = Arc::new(Semaphore::new(FRAME_BYTES_MAX));
    let sender = Opaque::new(sender);
    let core = Core { shared: shared.clone(), sender, frame_bytes, snapshot_lock: Arc::default() };
    (core, Task::new(shared, receiver, Arc::new(journal)))
}

impl Core {
    /// Reads the node as it is, durable or not: for what nobody is told. Whoever is told anything
    /// that depends on transactions gets it by [`Self::read`].
    ///
    /// # Errors
    /// When the node's task has ended.
    pub fn peek<T>(&self, read: impl FnOnce(&Node) -> T) -> Result<T, Stopping> {
        if self.shared.progress.borrow().ended {
            return Err(Stopping);
        }
        self.peek_last(read)
    }

    /// As [`Self::peek`], but it also reads the last state of a node whose task has ended.
    pub(crate) fn peek_last<T>(&self, read: impl FnOnce(&Node) -> T) -> Result<T, Stopping> {
        let node = self.shared.node.read().map_err(|_| Stopping)?;
        Ok(read(&node))
    }

    /// Reads the node as it is. Nobody may be told before [`Self::durable`] has returned: several
    /// reads then wait for the disk once.
    ///
    /// # Errors
    /// When the node is stopping.
    pub fn look<T>(&self, read: impl FnOnce(&Node) -> T) -> Result<(T, Seen), Stopping> {
        self.peek(|node| (read(node), Seen { token: node.token(), lsn: node.applied_lsn() }))
    }

    /// Waits until everything up to `lsn` is durable.
    ///
    /// # Errors
    /// When the node is stopping: it may never be.
    pub async fn durable(&self, lsn: u64) -> Result<(), Stopping> {
        if self.is_durable(lsn) {
            return Ok(());
        }
        let mut progress = self.shared.progress.subscribe();
        self.shared.read_lsn.send_if_modified(|read| {
            let is_news = *read < lsn;
            *read = lsn.max(*read);
            is_news
        });
        let waited = progress.wait_for(|progress| progress.ended || progress.durable_lsn >= lsn);
        let durable = waited.await.map_err(|_| Stopping)?.durable_lsn >= lsn;
        durable.then_some(()).ok_or(Stopping)
    }

    fn is_durable(&self, lsn: u64) -> bool {
        lsn == 0 || self.shared.progress.borrow().durable_lsn >= lsn
    }

    /// Reads the node, and waits until what was read is durable. Gives the token of that state too.
    ///
    /// # Errors
    /// When the node is stopping.
    pub async fn read<T>(&self, read: impl FnOnce(&Node) -> T) -> Result<(T, String), Stopping> {
        let (value, Seen { token, lsn }) = self.look(read)?;
        self.durable(lsn).await?;
        Ok((value, token))
    }

    /// As [`Self::look`], for what clients are told of identities and their access. A node that
    /// served when a call came may have ceased to while that waited for its token.
    ///
    /// # Errors
    /// When the node does not serve in the state that would be read.
    pub fn look_to_answer<T>(&self, read: impl FnOnce(&Node) -> T) -> Result<(T, Seen), NoAnswer> {
        let (value, seen) = self.look(|node| self.check_serving(node).map(|()| read(node)))?;
        Ok((value?, seen))
    }

    /// As [`Self::read`], for the same.
    ///
    /// # Errors
    /// As [`Self::look_to_answer`].
    pub async fn answer<T>(&self, read: impl FnOnce(&Node) -> T) -> Result<(T, String), NoAnswer> {
        let (value, Seen { token, lsn }) = self.look_to_answer(read)?;
        self.hold(lsn, Self::check_serving).await?;
        Ok((value, token))
    }

    /// The time by which the node's inputs are timed: only with it may be compared what the node
    /// says it heard when.
    pub fn now(&self) -> Timestamp {
        self.shared.clock.now()
    }

    /// Ends the waits of client calls, so that each gets its reply before the process exits.
    pub fn close(&self) {
        self.shared.closing.send_replace(true);
    }

    /// Returns true after [`Self::close`].
    pub fn is_closing(&self) -> bool {
        *self.shared.closing.borrow()
    }

    /// Runs a client's wait until it ends or [`Self::close`] is called.
    ///
    /// # Errors
    /// When the node shuts down first.
    pub async fn unless_closing<T>(&self, wait: impl Future<Output = T>) -> Result<T, Stopping> {
        let mut closing = self.shared.closing.subscribe();
        tokio::select! {
            biased;
            result = wait => Ok(result),
            _ = closing.wait_for(|closing| *closing) => Err(Stopping),
        }
    }

    /// Waits until something is true of the node.
    ///
    /// # Errors
    /// When the node is stopping.
    pub async fn until(&self, is_so: impl Fn(&Node) -> bool) -> Result<(), Stopping> {
        let mut progress = self.shared.progress.subscribe();
        loop {
            progress.mark_unchanged();
            if self.peek(&is_so)? {
                return Ok(());
            }
            progress.changed().await.map_err(|_| Stopping)?;
        }
    }

    /// Carries a command out; the answer is durable.
    ///
    /// # Errors
    /// When the node is stopping; the inner result is the node's.
    pub async fn execute(&self, request: Execute) -> Result<Result<Executed, Refusal>, Stopping> {
        self.submit(Box::new(request), None).await
    }

    /// Writes the first key of an account that the control plane knows.
    ///
    /// # Errors
    /// When the node is stopping; the inner result is the node's.
    pub async fn root_key(
        &self,
        account: AccountId,
        request_id: String,
    ) -> Result<Result<Answer<NewAccessKey>, Refusal>, Stopping> {
        self.root_key_by(Vec::new(), account, request_id).await
    }

    /// Like [`Self::root_key`], for the encoded authority of the account's creator.
    pub(crate) async fn root_key_by(
        &self,
        authority: Vec<u8>,
        account: AccountId,
        request_id: String,
    ) -> Result<Result<Answer<NewAccessKey>, Refusal>, Stopping> {
        let (reply, answer) = oneshot::channel();
        let request = RootKey { account, authority, request_id };
        self.send(Message::RootKey { request, traceparent: traces::traceparent(), reply }).await?;
        answer.await.map_err(|_| Stopping)
    }

    /// Begins a wait.
    ///
    /// # Errors
    /// When the node is stopping.
    pub async fn wait(&self, request: WaitRequest) -> Result<Wait, Stopping> {
        self.expedite_in(&request.scope, &request.token);
        if let Some(gate) = self.gate().get().filter(|_| request.stage == node::Stage::Stable) {
            gate.note_wait(Need::Timing);
        }
        let ticket = self.ticket();
        let (progress, progress_seen) = watch::channel(Vec::new());
        let (outcome, outcome_seen) = oneshot::channel();
        let handle = WaitSender { progress, outcome };
        self.send(Message::Wait { ticket, request, handle }).await?;
        let cancel = Cancel { ticket, sender: self.sender.clone() };
        Ok(Wait { progress: progress_seen, outcome: outcome_seen, _cancel: cancel })
    }

    /// Tells the node of a stream. Frames for it come out of the receiver, which ends when the node
    /// closes the stream.
    ///
    /// # Errors
    /// When the node is stopping.
    pub async fn peer_up(
        &self,
        peer: NodeId,
    ) -> Result<(u64, mpsc::Receiver<v1::Frame>), Stopping> {
        let session = self.ticket();
        let (frames, receiver) = mpsc::channel(FRAMES_MAX);
        self.send(Message::PeerUp { peer, session, frames }).await?;
        Ok((session, receiver))
    }

    /// Hands an input to the node; waits while it is busy.
    ///
    /// # Errors
    /// When the node is stopping.
    pub async fn input(&self, input: Input) -> Result<(), Stopping> {
        let room = match &input {
            Input::PeerFrame { frame, .. } => Some(self.room(frame.encoded_len()).await?),
            Input::Execute(_)
            | Input::RootKey { .. }
            | Input::Persisted { .. }
            | Input::PeerUp { .. }
            | Input::PeerBytes { .. }
            | Input::PeerDown { .. }
            | Input::LogRead { .. }
            | Input::Control { .. }
            | Input::SharedControl { .. }
            | Input::Wait { .. }
            | Input::CancelWait { .. }
            | Input::Snapshots { .. }
            | Input::SnapshotRead { .. }
            | Input::SnapshotWritten { .. }
            | Input::SnapshotFinished { .. }
            | Input::SnapshotFailed { .. }
            | Input::Freeze
            | Input::Copied { .. }
            | Input::Thaw
            | Input::LevelTold
            | Input::Leave { .. }
            | Input::Removed { .. }
            | Input::Resubmit { .. }
            | Input::Survey
            | Input::CaughtUp
            | Input::Claimed(_)
            | Input::Superseded { .. }
            | Input::ServeStale { .. }
            | Input::Tick => None,
        };
        self.send(Message::Input { input, room }).await
    }

    /// Waits until so many bytes of frames may wait for the task.
    async fn room(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Stopping> {
        let bytes = u32::try_from(bytes.clamp(1, FRAME_BYTES_MAX)).map_err(|_| Stopping)?;
        let room = Arc::clone(&self.frame_bytes).acquire_many_owned(bytes);
        room.await.map_err(|_| Stopping)
    }

    /// Tells the task to end once what was taken in is durable.
    ///
    /// # Errors
    /// When it has ended already.
    pub async fn stop(&self) -> Result<(), Stopping> {
        self.send(Message::Stop).await
    }

    /// Resolves when the node has changed since the last call on this receiver.
    pub fn changes(&self) -> Changes {
        Changes(self.shared.progress.subscribe())
    }

    /// Tells when the node must never write or answer again.
    pub fn fences(&self) -> watch::Receiver<Option<Fence>> {
        self.shared.fence.subscribe()
    }

    /// Tells of conflicts that appear or are gone, once that is durable.
    pub fn conflicts(&self) -> broadcast::Receiver<ConflictEvent> {
        self.shared.conflicts.subscribe()
    }

    /// Returns the change feed.
    pub(crate) fn feed(&self) -> &Arc<Feed> {
        &self.shared.feed
    }

    /// Returns the place of the gate, which only a node of `writ dev` has.
    pub(crate) fn gate(&self) -> &OnceLock<Gate> {
        &self.shared.gate
    }

    /// Ends any simulated lag of these transactions, because this node waits for them.
    pub(crate) fn expedite(&self, target: &VersionVector) {
        if let Some(gate) = self.gate().get() {
            gate.expedite(target);
        }
    }

    /// The same at the nodes of a scope.
    pub(crate) fn expedite_in(&self, scope: &Scope, target: &VersionVector) {
        if let Some(gate) = self.gate().get() {
            gate.note_wait(Need::Delivery(scope.clone(), target.clone()));
        }
    }

    /// What is counted.
    pub fn metrics(&self) -> &Metrics {
        &self.shared.metrics
    }

    fn ticket(&self) -> u64 {
        self.shared.tickets.fetch_add(1, Ordering::Relaxed)
    }

    async fn send(&self, message: Message) -> Result<(), Stopping> {
        self.sender.send(message).await.map_err(|_| Stopping)
    }
}

/// Tells that the node has changed.
pub struct Changes(watch::Receiver<Progress>);

impl Changes {
    /// Returns after the next change.
    ///
    /// # Errors
    /// When the node is stopping.
    pub async fn changed(&mut self) -> Result<(), Stopping> {
        let ended = |changes: &Self| changes.0.borrow().ended;
        if ended(self) {
            return Err(Stopping);
        }
        self.0.changed().await.map_err(|_| Stopping)?;
        if ended(self) { Err(Stopping) } else { Ok(()) }
    }
}

fn count(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

fn execute_input(ticket: u64, wall: Timestamp, request: Execute) -> Input {
    let Execute { caller, request, request_id, command } = request;
    let entropy = random::entropy();
    Input::Execute(Box::new(node::Execute {
        ticket,
        caller,
        request,
        wall,
        entropy,
        request_id,
        command,
    }))
}

fn root_key_input(ticket: u64, wall: Timestamp, request: RootKey) -> Input {
    let RootKey { account, authority, request_id } = request;
    Input::RootKey { ticket, account, authority, wall, entropy: random::entropy(), request_id }
}

fn wait_input(ticket: u64, request: WaitRequest, now: Timestamp) -> Input {
    let WaitRequest { token, scope, stage, timeout } = request;
    let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
    Input::Wait { ticket, token, scope, stage, deadline: now.plus_ms(timeout_ms) }
}

#[cfg(test)]
pub(crate) mod tests;
