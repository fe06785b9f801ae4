//! Light read replicas: the real core on real connections, but without a disk or a listener.
//!
//! **Invariants.** A writer cannot tell them from real replicas that have no clients. They share
//! one thread of low priority, so that they delay the measured processes as little as possible.

use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant},
};

use crdt::NodeId;
use identity::{FEATURE_LEVEL, Identity};
use model::{Secret, Timestamp};
use node::{ControlState, Effect, Input, Node, Role};
use rpc::{
    MESSAGE_BYTES_MAX,
    client::{self, ServerName, Target, Trust},
    v1::{
        fleet_client::FleetClient, join_client::JoinClient, raft_client::RaftClient,
        replication_client::ReplicationClient,
    },
};
use tokio::{
    runtime::Handle,
    sync::{mpsc, oneshot},
    task::{JoinHandle, JoinSet},
};
use tokio_stream::{StreamExt as _, wrappers::UnboundedReceiverStream};
use wire::v1;

use crate::error::Error;

type Failure = Box<dyn std::error::Error + Send + Sync>;

const LOWEST_PRIORITY: i32 = 19;
const REDIAL_AFTER: Duration = Duration::from_millis(200);

/// The thread of all light replicas.
pub(super) struct Lights {
    runtime: Handle,
    ca_pem: String,
    _stop: oneshot::Sender<()>,
}

/// One light replica. Dropping it ends it without a word.
pub(super) struct Light {
    node: u32,
    writers: Vec<Target>,
    task: JoinHandle<()>,
    serves: Option<oneshot::Receiver<()>>,
}

#[expect(clippy::large_enum_variant, reason = "nearly every event is an input")]
enum Event {
    Input(Input),
    Up(NodeId, u64, mpsc::UnboundedSender<v1::Frame>),
}

impl Lights {
    pub(super) fn start(ca_pem: String) -> Result<Self, Error> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Error::Io("start a runtime", error))?;
        let ((stop, stopped), handle) = (oneshot::channel(), runtime.handle().clone());
        std::thread::spawn(move || {
            let own = Some(rustix::thread::gettid());
            let _best_effort = rustix::process::setpriority_process(own, LOWEST_PRIORITY);
            let _dropped = runtime.block_on(stopped);
        });
        Ok(Self { runtime: handle, ca_pem, _stop: stop })
    }

    /// Joins through the writer at `address`.
    pub(super) async fn join(&self, address: &str, token: &str) -> Result<Light, Error> {
        let joined = self.runtime.spawn(join(address.into(), token.into(), self.ca_pem.clone()));
        let joined = joined.await.unwrap_or_else(|error| Err(error.into()));
        joined.map_err(|error| Error::NotStarted(format!("a light replica: {error}")))
    }
}

impl Light {
    pub(super) async fn ready(&mut self) -> Result<(), Error> {
        let Some(serves) = self.serves.take() else { return Ok(()) };
        let served = tokio::time::timeout(Duration::from_secs(120), serves).await;
        served
            .ok()
            .and_then(Result::ok)
            .ok_or(Error::TooLate(format!("node {} does not serve", self.node)))
    }

    /// Stops and leaves the cluster, as with `cluster.leave_on_stop`.
    pub(super) async fn leave(self) -> Result<(), Error> {
        self.task.abort();
        let note = v1::control_command::Command::NoteStopped(v1::NoteStopped { node: self.node });
        let command = v1::ControlCommand { command: Some(note), request_id: Vec::new() };
        for writer in &self.writers {
            let request = v1::ProposeRequest { command: Some(command.clone()) };
            if let Ok(channel) = client::connect(writer).await
                && RaftClient::new(channel).propose(request).await.is_ok()
            {
                return Ok(());
            }
        }
        Err(Error::TooLate(format!("no leader lets node {} leave", self.node)))
    }
}

impl Drop for Light {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn join(address: String, token: String, ca_pem: String) -> Result<Light, Failure> {
    let key = rcgen::KeyPair::generate()?;
    let request = v1::JoinRequest {
        token,
        role: v1::Role::Replica.into(),
        region: "light".to_owned(),
        grpc_address: "0.0.0.0:1".to_owned(),
        certificate_request: rcgen::CertificateParams::default()
            .serialize_request(&key)?
            .der()
            .to_vec(),
        feature_level: FEATURE_LEVEL,
        ..Default::default()
    };
    let seed =
        Target { address, trust: Trust::Ca(ca_pem), name: ServerName::AnyWriter, identity: None };
    let reply = JoinClient::new(client::connect(&seed).await?).join(request).await?.into_inner();
    let encoded = data_encoding::BASE64.encode(&reply.certificate);
    let chain_pem = format!("-----BEGIN CERTIFICATE-----\n{encoded}\n-----END CERTIFICATE-----\n");
    let identity = Some(client::Identity { chain_pem, key_pem: Secret::new(key.serialize_pem()) });
    let writers = reply.roster.iter().filter(|entry| entry.role() == v1::Role::Writer).map(|it| {
        let name = ServerName::Node { node: it.node, cluster_id: reply.cluster_id.clone() };
        let (address, identity) = (it.grpc_address.clone(), identity.clone());
        (NodeId(it.node), Target { address, name, identity, trust: seed.trust.clone() })
    });
    let (writers, (served, serves)) = (Vec::from_iter(writers), oneshot::channel());
    let mut node = Node::new(NodeId(reply.node), reply.cluster_id.clone(), Role::Replica);
    node.set_newcomer();
    let task = tokio::spawn(run(node, writers.clone(), served));
    let writers = writers.into_iter().map(|(_, target)| target).collect();
    Ok(Light { node: reply.node, writers, task, serves: Some(serves) })
}

async fn run(mut node: Node, writers: Vec<(NodeId, Target)>, served: oneshot::Sender<()>) {
    let ((sender, mut events), mut dialers) = (mpsc::unbounded_channel(), JoinSet::new());
    for (writer, target) in writers {
        dialers.spawn(dial(writer, target, sender.clone()));
    }
    let (start, mut served, mut host) = (Instant::now(), Some(served), Host::default());
    let now = || Timestamp::from_ms(1 + u64::try_from(start.elapsed().as_millis()).unwrap_or(0));
    loop {
        let pause =
            Duration::from_millis(node.next_wakeup().map_or(1_000, |at| at.since_ms(now())));
        let mut inputs = match tokio::time::timeout(pause, events.recv()).await.ok().flatten() {
            Some(Event::Input(input)) => VecDeque::from([input]),
            Some(Event::Up(peer, session, frames)) => {
                host.streams.insert(peer, frames);
                VecDeque::from([Input::PeerUp { peer, session }])
            }
            None => VecDeque::from([Input::Tick]),
        };
        while let Some(input) = inputs.pop_front() {
            let effects = node.handle(now(), input).into_iter();
            inputs.extend(effects.filter_map(|effect| host.perform(effect)));
        }
        if let Some(served) = served.take_if(|_| node.serves()) {
            let _nobody_waits = served.send(());
        }
    }
}

#[derive(Default)]
struct Host {
    streams: BTreeMap<NodeId, mpsc::UnboundedSender<v1::Frame>>,
    snapshot: Vec<u8>,
}

impl Host {
    /// Returns the input that a disk would give.
    fn perform(&mut self, effect: Effect) -> Option<Input> {
        if let Effect::Send { peer, frame, .. } = effect {
            let _closed = self.streams.get(&peer)?.send(frame);
        } else if let Effect::CloseStream { peer, .. } = effect {
            self.streams.remove(&peer);
        } else if let Effect::Persist { lsn, .. } = effect {
            return Some(Input::Persisted { lsn });
        } else if let Effect::WriteSnapshot { snapshot, offset, bytes } = effect {
            self.snapshot.truncate(usize::try_from(offset).ok()?);
            self.snapshot.extend(&*bytes);
            return Some(Input::SnapshotWritten {
                hash: snapshot.hash,
                upto: self.snapshot.len() as u64,
            });
        } else if let Effect::FinishSnapshot { snapshot } = effect {
            let restored = wire::snapshot::decode(&std::mem::take(&mut self.snapshot)).ok()?;
            let identity = Box::new(Identity::restore(restored.state, restored.doubts).ok()?);
            return Some(Input::SnapshotFinished { hash: snapshot.hash, identity });
        }
        None
    }
}

async fn dial(peer: NodeId, target: Target, events: mpsc::UnboundedSender<Event>) {
    for session in 1..=u64::MAX {
        let _ended = stream(peer, session, &target, &events).await;
        let _stopped = events.send(Event::Input(Input::PeerDown { peer, session }));
        tokio::time::sleep(REDIAL_AFTER).await;
    }
}

async fn stream(
    peer: NodeId,
    session: u64,
    target: &Target,
    events: &mpsc::UnboundedSender<Event>,
) -> Result<(), Failure> {
    let (channel, (sender, receiver)) = (client::connect(target).await?, mpsc::unbounded_channel());
    let mut client =
        ReplicationClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let mut frames = client.stream(UnboundedReceiverStream::new(receiver)).await?.into_inner();
    let wish = tokio_stream::once(v1::FollowRequest::default()).chain(tokio_stream::pending());
    let mut updates = FleetClient::new(channel).follow(wish).await?.into_inner();
    let (mut event, mut view) = (Event::Up(peer, session, sender), ControlState::default());
    while events.send(event).is_ok() {
        event = Event::Input(tokio::select! {
            frame = frames.message() => {
                Input::PeerFrame { peer, session, frame: frame?.ok_or("ended")?.into() }
            }
            next = updates.message() => {
                if let Some(update) = next?.ok_or("ended")?.update {
                    view = view.updated(&update)?;
                }
                Input::SharedControl { state: Box::new(view.clone()), data_keys: Vec::new() }
            }
        });
    }
    Ok(())
}
