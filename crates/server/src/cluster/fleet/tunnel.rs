//! Lets a writer call a read replica that accepts no connection.
//!
//! The writer asks for a tunnel on the replica's `Fleet.Follow`. The replica dials the writer, and
//! joins that call to its own gRPC listener.
//!
//! **Invariants.** The two nodes verify each other inside the tunnel, as on a direct connection. A
//! tunnel has its own connection, so a stalled download delays no heartbeat.

use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use crdt::NodeId;
use futures_util::{
    Stream, StreamExt as _,
    stream::{self, BoxStream},
};
use node::RosterEntry;
use rpc::{
    client::{self, Target},
    v1::fleet_client::FleetClient,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream},
    net::TcpStream,
    sync::oneshot,
    time::timeout,
};
use tonic::{Streaming, transport::Channel};
use wire::v1::TunnelData;

use crate::{cluster::Cluster, runtime::random};

pub(super) const PIECE_BYTES: usize = 32 << 10;

type Awaited = BTreeMap<(NodeId, u64), oneshot::Sender<DuplexStream>>;

/// The tunnels that this writer has asked for.
#[derive(Default)]
pub(super) struct Tunnels(Mutex<Awaited>);

impl Tunnels {
    fn awaited(&self) -> MutexGuard<'_, Awaited> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn expect(&self, node: NodeId, id: u64) -> oneshot::Receiver<DuplexStream> {
        let ((sender, receiver), mut awaited) = (oneshot::channel(), self.awaited());
        awaited.retain(|_, sender| !sender.is_closed());
        awaited.insert((node, id), sender);
        receiver
    }

    /// Passes a tunnel to the call that awaits it. Returns the data for the replica.
    pub(super) fn accept(
        &self,
        node: NodeId,
        id: u64,
        inbound: Streaming<TunnelData>,
    ) -> Option<BoxStream<'static, TunnelData>> {
        let (own, callers) = tokio::io::duplex(PIECE_BYTES);
        self.awaited().remove(&(node, id))?.send(callers).ok()?;
        let (reader, writer) = tokio::io::split(own);
        Some(read(reader).take_until(write(inbound, writer)).boxed())
    }
}

impl Cluster {
    /// Returns the time limit of a call through [`Self::connect`]. A tunnel needs two handshakes.
    pub(crate) fn call_timeout_for(&self, member: NodeId) -> Duration {
        self.control.call_timeout() * if self.followers.has(member) { 2 } else { 1 }
    }

    /// Connects to another member. A replica that follows this node needs no reachable address.
    pub(crate) async fn connect(&self, member: &RosterEntry) -> Result<Channel, String> {
        let target = self.target(member.node, member.grpc_address.clone());
        let Some(queue) = self.followers.tunnel_queue(member.node) else {
            if !member.has_address() {
                return Err("it has no address, and no stream to this node".to_owned());
            }
            return client::connect(&target).await.map_err(|error| error.to_string());
        };
        let id = u64::from_le_bytes(random::bytes());
        let opened = self.followers.tunnels.expect(member.node, id);
        queue.try_send(id).map_err(|_| "it takes no further tunnel")?;
        let opened = timeout(self.control.call_timeout(), opened).await;
        let tunnel = opened.ok().and_then(Result::ok).ok_or("it has opened no tunnel in time")?;
        self.tls().connect_over(tunnel, &target.name).await.map_err(|error| error.to_string())
    }
}

/// Opens a tunnel from this replica's listener to a writer, and carries it until either side ends.
pub(super) async fn open(cluster: Arc<Cluster>, writer: Target, id: u64) {
    let carry = async {
        let listener = TcpStream::connect(reachable(cluster.grpc_listener)).await?;
        listener.set_nodelay(true)?;
        let (reader, own) = listener.into_split();
        let first = stream::iter([TunnelData { tunnel: id, data: Vec::new() }]);
        let mut client = FleetClient::new(client::connect(&writer).await?);
        write(client.tunnel(first.chain(read(reader))).await?.into_inner(), own).await;
        Ok::<(), tower::BoxError>(())
    };
    if let Err(error) = carry.await {
        tracing::warn!(%error, "cannot open a tunnel for a writer's call");
    }
}

fn reachable(mut address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() {
        address.set_ip(if address.is_ipv4() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            Ipv6Addr::LOCALHOST.into()
        });
    }
    address
}

fn read(source: impl AsyncRead + Unpin) -> impl Stream<Item = TunnelData> {
    stream::unfold(source, |mut source| async move {
        let mut data = Vec::with_capacity(PIECE_BYTES);
        let length = source.read_buf(&mut data).await.ok()?;
        (length > 0).then_some((TunnelData { tunnel: 0, data }, source))
    })
}

async fn write(mut inbound: Streaming<TunnelData>, mut sink: impl AsyncWrite + Unpin) {
    while let Ok(Some(piece)) = inbound.message().await
        && sink.write_all(&piece.data).await.is_ok()
    {}
}
