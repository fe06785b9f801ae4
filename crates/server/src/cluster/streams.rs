//! The streams between nodes: dials those this node has to dial, takes those that dial it.
//!
//! Of two writers the one with the lower id dials; replicas dial writers. One bidi stream a pair.
//!
//! **Invariants.** A peer is who its certificate and the roster say, on either side. The end of
//! either direction of a stream is the end of both, and the node is told. Who cannot be reached
//! is tried again with growing, scattered pauses.
//!
//! **Must not know:** what frames say.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    pin::{Pin, pin},
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll},
    time::Duration,
};

use backon::{BackoffBuilder as _, ExponentialBuilder};
use crdt::NodeId;
use node::{Incarnation, Input, Node, NodeState, Role};
use rpc::{
    MESSAGE_BYTES_MAX,
    arrivals::Arrivals,
    client::Dialer,
    peer::fingerprint,
    v1::{replication_client::ReplicationClient, replication_server::Replication},
};
use tokio::{sync::mpsc, task::JoinSet, time::Instant};
use tokio_stream::{Stream, StreamExt as _, wrappers::ReceiverStream};
use tonic::{Request, Response, Status, Streaming, body::Body};
use wire::v1::Frame;

use crate::{
    cluster::{Cluster, fleet::follow::follow},
    engine::{data_dir::LocalNode, gate::Queue, handle::Stopping},
    runtime::{random, shutdown::Stop},
};

const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(3);
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(PAUSE_FIRST)
    .with_max_delay(PAUSE_MAX)
    .without_max_times();
/// A stream that lived this long was a good one: the next pause is short again.
const GOOD_AFTER: Duration = Duration::from_secs(10);
/// Who cannot be reached for so long is warned of: a restart takes less.
const WARN_AFTER: Duration = Duration::from_secs(5);
/// The least time between two signs of life from a frame that is still arriving.
const BYTES_EVERY: Duration = Duration::from_millis(50);
/// The header with the dialer's incarnation. A copy's stream must not displace the original's, so
/// the writer needs it before the first frame.
const INCARNATION: &str = "writ-incarnation";
const STREAM_PATH: &str = "/writ.v1.Replication/Stream";

/// Keeps one dialer for each node that this one has to dial, until told to stop.
pub async fn dial_all(cluster: Arc<Cluster>, mut stop: Stop) {
    let mut state = cluster.control.watch();
    let mut moves = cluster.control.moves().watch();
    let mut dialers: BTreeMap<(NodeId, String), tokio::task::AbortHandle> = BTreeMap::new();
    let mut tasks = JoinSet::new();
    loop {
        let mut wanted = to_dial(&state.borrow_and_update().0, &cluster.local);
        for (peer, address) in &mut wanted {
            *address = cluster.control.moves().resolve(peer.0, address.clone());
        }
        dialers.retain(|target, dialer| {
            let keep = wanted.contains(target);
            if !keep {
                dialer.abort();
            }
            keep
        });
        for target in wanted {
            dialers.entry(target.clone()).or_insert_with(|| {
                let (peer, address) = target;
                tasks.spawn(dial(Arc::clone(&cluster), peer, address))
            });
        }
        tokio::select! {
            () = stop.stopped() => break,
            changed = state.changed() => if changed.is_err() {
                // Raft has stopped: whoever watches it tells why.
                stop.stopped().await;
                break;
            },
            Ok(()) = moves.changed() => {}
            Some(ended) = tasks.join_next() => {
                if let Err(error) = ended && !error.is_cancelled() {
                    tracing::error!(%error, "a dialer failed");
                }
            }
        }
    }
    tasks.shutdown().await;
}

/// Returns the members that this node dials. A new replica gets its first state from them.
fn to_dial(control: &node::ControlState, local: &LocalNode) -> Vec<(NodeId, String)> {
    let me = NodeId(local.node);
    if local.role == crate::config::Role::Replica && control.node(me).is_none() {
        let at_join = local.first_roster.iter().filter_map(node::RosterEntry::from_message);
        let writers = at_join.filter(|it| it.role == Role::Writer && !control.is_removed(me));
        return writers.map(|entry| (entry.node, entry.grpc_address)).collect();
    }
    let Some(own) = control.node(me).filter(|own| own.state != NodeState::Removed) else {
        return Vec::new();
    };
    let others = control.present().filter(|entry| entry.node != me && entry.role == Role::Writer);
    let dialed = others.filter(|entry| match own.role {
        Role::Writer => me < entry.node,
        Role::Replica => true,
    });
    dialed.map(|entry| (entry.node, entry.grpc_address.clone())).collect()
}

/// Keeps a stream to one node. Ends when the node is stopping, or if no try could ever succeed.
async fn dial(cluster: Arc<Cluster>, peer: NodeId, address: String) {
    let dialer = match Dialer::new(&cluster.target(peer, address.clone())) {
        Ok(dialer) => dialer,
        Err(error) => return tracing::error!(peer = peer.0, %error, "a peer cannot be dialed"),
    };
    if cluster.core.until(Node::may_connect).await.is_err() {
        return;
    }
    let mut pauses = PAUSES.build();
    let mut outage = Outage::since(Instant::now());
    loop {
        let (started, called) = (Instant::now(), cluster.redial.notified());
        match stream_to(&cluster, (peer, &address), &dialer).await {
            Ok(()) => {
                tracing::info!(peer = peer.0, "the stream ended");
                outage = Outage::since(Instant::now());
            }
            Err(StreamError::Stopping) => return,
            Err(StreamError::Broken(error)) => {
                tracing::info!(peer = peer.0, error, "the stream broke");
                outage = Outage::since(Instant::now());
            }
            Err(StreamError::Unreached(error)) if outage.is_news(Instant::now()) => {
                tracing::warn!(peer = peer.0, address, error, "a peer cannot be reached");
            }
            Err(StreamError::Unreached(error)) => {
                tracing::debug!(peer = peer.0, error, "no stream");
            }
        }
        let mut pace = Duration::ZERO;
        if started.elapsed() > GOOD_AFTER {
            // A large fleet that loses a writer spreads its handshakes over its pace.
            let is_replica = cluster.local.role == crate::config::Role::Replica;
            let pace_ms = cluster.core.peek(Node::fleet_pace_ms).ok().filter(|_| is_replica);
            pace = Duration::from_millis(pace_ms.unwrap_or_default());
            pauses = PAUSES.with_min_delay(PAUSE_FIRST.max(pace)).build();
        }
        let pause = pauses.next().unwrap_or(PAUSE_MAX).max(pace);
        let called = futures_util::future::join(called, tokio::time::sleep(PAUSE_FIRST));
        let _either = tokio::time::timeout(scattered(pause, random::bytes()), called).await;
    }
}

/// A time during which a peer is not reached.
struct Outage {
    since: Instant,
    told: bool,
}

impl Outage {
    fn since(since: Instant) -> Self {
        Self { since, told: false }
    }

    /// Whether it has lasted for long enough to be told of, and was not told of yet.
    fn is_news(&mut self, now: Instant) -> bool {
        let is_news = !self.told && now.duration_since(self.since) >= WARN_AFTER;
        self.told |= is_news;
        is_news
    }
}

/// Between half and the whole of `pause`, so that nodes that lost each other at once do not all
/// come back at once.
fn scattered(pause: Duration, [byte]: [u8; 1]) -> Duration {
    pause / 2 + pause / 2 * u32::from(byte) / 255
}

enum StreamError {
    Stopping,
    /// There was no stream.
    Unreached(String),
    /// There was one.
    Broken(String),
}

impl From<Stopping> for StreamError {
    fn from(_: Stopping) -> Self {
        Self::Stopping
    }
}

async fn stream_to(
    cluster: &Arc<Cluster>,
    (peer, address): (NodeId, &str),
    dialer: &Dialer,
) -> Result<(), StreamError> {
    let unreached = |error: String| StreamError::Unreached(error);
    let channel = dialer.connect().await.map_err(|error| unreached(error.to_string()))?;
    let arrivals = Arrivals::default();
    let watcher = arrivals.clone();
    let watch = move |reply: http::Response<Body>| reply.map(|body| watcher.watch(body));
    let mut client = ReplicationClient::new(tower::util::MapResponse::new(channel.clone(), watch))
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    // The node is told of the stream only once the other side has taken it; until then nothing is
    // sent, so the first frame is the node's hello. There is room for a batch and the heartbeat
    // behind it, so that they leave together.
    let (sender, receiver) = mpsc::channel(2);
    let mut request = Request::new(ReceiverStream::new(receiver));
    request.metadata_mut().insert(INCARNATION, cluster.lineage.own().0.into());
    let inbound = client.stream(request).await.map_err(|status| unreached(text(&status)))?;
    let (session, mut frames) = cluster.core.peer_up(peer).await?;
    tracing::info!(peer = peer.0, "a stream was opened");
    let _down = Down { cluster: Arc::clone(cluster), peer, session };
    let outbound = async {
        while let Some(frame) = frames.recv().await {
            if sender.send(frame).await.is_err() {
                break;
            }
        }
    };
    let is_replica = cluster.local.role == crate::config::Role::Replica;
    tokio::select! {
        ended = follow(cluster, (peer, address), channel), if is_replica => {
            Err(StreamError::Broken(text(&ended)))
        }
        () = outbound => Ok(()),
        result = pump(cluster, peer, session, (inbound.into_inner(), arrivals)) => result,
    }
}

fn text(status: &Status) -> String {
    format!("{}: {}", status.code(), status.message())
}

/// Hands a peer's frames to the node, as fast as it takes them.
async fn pump(
    cluster: &Arc<Cluster>,
    peer: NodeId,
    session: u64,
    (mut inbound, arrivals): (Streaming<Frame>, Arrivals),
) -> Result<(), StreamError> {
    let mut queue = cluster.core.gate().get().map(|gate| gate.queue(peer));
    let mut told_at = Instant::now();
    loop {
        let arrived = {
            let mut next = pin!(next_frame(&mut inbound, queue.as_mut()));
            let arrived = poll_fn(|context| match (next.as_mut().poll(context), arrivals.take()) {
                (Poll::Pending, true) if told_at.elapsed() >= BYTES_EVERY => Poll::Ready(None),
                (frame, _) => frame.map(Some),
            });
            arrived.await
        };
        let input = match arrived {
            None => Input::PeerBytes { peer, session },
            Some(None) => return Ok(()),
            Some(Some(frame)) => {
                let frame = frame.map_err(|status| StreamError::Broken(text(&status)))?.into();
                Input::PeerFrame { peer, session, frame }
            }
        };
        told_at = Instant::now();
        cluster.core.input(input).await?;
    }
}

/// Lets the service notice the bytes of a stream's unfinished frames.
pub(crate) fn watch_arrivals(mut request: http::Request<Body>) -> http::Request<Body> {
    if request.uri().path() != STREAM_PATH {
        return request;
    }
    let arrivals = Arrivals::default();
    request.extensions_mut().insert(arrivals.clone());
    request.map(|body| arrivals.watch(body))
}

async fn next_frame(
    inbound: &mut Streaming<Frame>,
    queue: Option<&mut Queue>,
) -> Option<Result<Frame, Status>> {
    let Some(queue) = queue else { return inbound.next().await };
    loop {
        let arrived = tokio::select! {
            due = queue.next() => return Some(Ok(due)),
            arrived = inbound.next() => arrived?,
        };
        if let Some(passed) = arrived.map(|frame| queue.admit(frame)).transpose() {
            return Some(passed);
        }
    }
}

/// Tells the node that a stream is gone, whichever way it went.
struct Down {
    cluster: Arc<Cluster>,
    peer: NodeId,
    session: u64,
}

impl Drop for Down {
    fn drop(&mut self) {
        let Self { cluster, peer, session } = self;
        let (core, peer, session) = (cluster.core.clone(), *peer, *session);
        // The queue may be full: waiting for room needs a task, which ends with the node.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move {
                let _stopping = core.input(Input::PeerDown { peer, session }).await;
            });
        }
    }
}

/// The service that other nodes dial.
pub struct Streams {
    cluster: Arc<Cluster>,
    stop: Stop,
    pumps: Mutex<JoinSet<()>>,
}

impl Streams {
    /// Of this node.
    pub fn new(cluster: Arc<Cluster>, stop: Stop) -> Self {
        Self { cluster, stop, pumps: Mutex::default() }
    }

    fn spawn(&self, pump: impl Future<Output = ()> + Send + 'static) {
        // A panic under the lock leaves the set whole.
        let mut pumps = self.pumps.lock().unwrap_or_else(PoisonError::into_inner);
        while pumps.try_join_next().is_some() {}
        pumps.spawn(pump);
    }
}

/// Frames for one peer; while it lives the stream does.
pub struct Outbound {
    frames: mpsc::Receiver<Frame>,
    _down: Down,
}

impl Stream for Outbound {
    type Item = Result<Frame, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.frames.poll_recv(context).map(|frame| frame.map(Ok))
    }
}

#[tonic::async_trait]
impl Replication for Streams {
    type StreamStream = Outbound;

    async fn stream(
        &self,
        request: Request<Streaming<Frame>>,
    ) -> Result<Response<Outbound>, Status> {
        if self.cluster.local.role == crate::config::Role::Replica {
            return Err(Status::permission_denied("a read replica accepts no streams"));
        }
        let fingerprint = fingerprint(&request)
            .ok_or_else(|| Status::unauthenticated("streams need a node's certificate"))?;
        let stopping = |error: Stopping| Status::unavailable(error.to_string());
        let member = self.cluster.member(&fingerprint).map_err(stopping)?;
        let member = member.filter(|entry| entry.state != NodeState::Removed);
        let refused = || Status::permission_denied("the certificate belongs to no cluster member");
        let peer = member.ok_or_else(refused)?.node;
        if peer.0 == self.cluster.local.node {
            return Err(Status::permission_denied("the certificate is this node's own"));
        }
        let incarnation = request.metadata().get(INCARNATION);
        let incarnation = incarnation.and_then(|it| it.to_str().ok()?.parse().ok());
        let incarnation = Incarnation(incarnation.unwrap_or_default());
        if !self.cluster.core.peek(|node| node.admits(peer, incarnation)).map_err(stopping)? {
            return Err(Status::permission_denied("one end may be a copy of another process"));
        }
        let (session, frames) = self.cluster.core.peer_up(peer).await.map_err(stopping)?;
        tracing::info!(peer = peer.0, "a stream was opened");
        let (cluster, mut stop) = (Arc::clone(&self.cluster), self.stop.clone());
        let arrivals = request.extensions().get::<Arrivals>().cloned().unwrap_or_default();
        self.spawn(async move {
            let result = tokio::select! {
                () = stop.stopped() => Ok(()),
                result = pump(&cluster, peer, session, (request.into_inner(), arrivals)) => result,
            };
            match result {
                Ok(()) => tracing::info!(peer = peer.0, "the stream ended"),
                Err(StreamError::Stopping) => {}
                Err(StreamError::Unreached(error) | StreamError::Broken(error)) => {
                    tracing::info!(peer = peer.0, error, "the stream broke");
                }
            }
            // Ends the other direction as well, and with it the call.
            let _stopping = cluster.core.input(Input::PeerDown { peer, session }).await;
        });
        let down = Down { cluster: Arc::clone(&self.cluster), peer, session };
        Ok(Response::new(Outbound { frames, _down: down }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_is_told_of_once_and_not_if_it_is_short() {
        let start = Instant::now();
        let mut outage = Outage::since(start);
        let told = [0, 4_999, 5_000, 60_000]
            .map(|after_ms| outage.is_news(start + Duration::from_millis(after_ms)));
        assert_eq!(told, [false, false, true, false]);
    }

    #[test]
    fn pauses_are_scattered_over_their_second_half() {
        let pause = Duration::from_millis(100);
        assert_eq!(scattered(pause, [0]), pause / 2);
        assert_eq!(scattered(pause, [255]), pause);
    }
}
