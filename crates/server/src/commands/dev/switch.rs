//! The local socket through which `writ dev cut` and `writ dev heal` instruct a node.
//!
//! The socket is in Linux's abstract namespace. It therefore leaves no file behind, and works for a
//! data directory whose path exceeds the limit for socket names.
//!
//! **Invariants.** A node listens only if `writ dev` started it, and obeys only its own user. It
//! replies after the order is in force. It keeps cuts in memory only.

use std::{io, path::Path, sync::Arc, time::Duration};

use rpc::{node_tls::Peers, peer::sha256_hex, tls::node_name};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{UnixListener, UnixStream},
    time::timeout,
};

use crate::{cluster::Cluster, runtime::shutdown::Stop};

/// The environment variable in which `writ dev` gives a node the socket's [`name`].
pub(super) const VARIABLE: &str = "WRIT_DEV_SWITCH";
const ORDER_BYTES_MAX: u64 = 64;
const EXCHANGE_WITHIN: Duration = Duration::from_secs(10);
const DONE: u8 = b'\n';

/// A change to the links. Every node gets it, because each controls only the links that it dials.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(super) enum Order {
    Cut { node: u32 },
    Heal,
}

/// Returns the socket's name for a node's canonical data directory.
pub(super) fn name(node_dir: &Path) -> String {
    format!("writ-dev-{}", sha256_hex(node_dir.as_os_str().as_encoded_bytes()))
}

/// Binds the socket and returns the task that serves it, if `writ dev` started this process.
pub(in crate::commands) fn listen(
    cluster: Arc<Cluster>,
    mut stop: Stop,
) -> Option<impl Future<Output = ()>> {
    let name = std::env::var(VARIABLE).ok()?;
    let listener = UnixListener::bind(format!("\0{name}"))
        .inspect_err(|error| tracing::warn!(%error, "`writ dev cut` is unavailable"))
        .ok()?;
    Some(async move {
        loop {
            tokio::select! {
                () = stop.stopped() => return,
                result = obey_next(&listener, &cluster) => if let Err(error) = result {
                    tracing::warn!(%error, "cannot cut or heal the links");
                    // Without a free file descriptor, `accept` fails again immediately.
                    tokio::time::sleep(Duration::from_millis(100)).await;
                },
            }
        }
    })
}

async fn obey_next(listener: &UnixListener, cluster: &Cluster) -> io::Result<()> {
    let (mut stream, _) = listener.accept().await?;
    require_same_user(&stream)?;
    let mut order = Vec::new();
    timeout(EXCHANGE_WITHIN, (&mut stream).take(ORDER_BYTES_MAX).read_to_end(&mut order)).await??;
    if order.is_empty() {
        // The command gave up because of another node.
        return Ok(());
    }
    let (links, local) = (cluster.tls().links(), &cluster.local);
    match serde_json::from_slice(&order)? {
        Order::Cut { node } if node == local.node => links.cut(Peers::All)?,
        Order::Cut { node } => links.cut(Peers::Named(node_name(node, &local.cluster_id)))?,
        Order::Heal => links.heal(),
    }
    stream.write_u8(DONE).await
}

/// A connection to one node's socket.
pub(super) struct Switch(UnixStream);

impl Switch {
    /// Connects to the node in `node_dir`. Returns `None` if it does not listen.
    pub(super) async fn connect(node_dir: &Path) -> io::Result<Option<Self>> {
        match UnixStream::connect(format!("\0{}", name(node_dir))).await {
            Ok(stream) => require_same_user(&stream).map(|()| Some(Self(stream))),
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Sends the order, and waits until it is in force at the node.
    pub(super) async fn send(mut self, order: Order) -> io::Result<()> {
        self.0.write_all(&serde_json::to_vec(&order)?).await?;
        self.0.shutdown().await?;
        timeout(EXCHANGE_WITHIN, self.0.read_u8()).await?.map(drop)
    }
}

/// An abstract socket has no file permissions, so both ends check the other's user.
fn require_same_user(stream: &UnixStream) -> io::Result<()> {
    if stream.peer_cred()?.uid() == rustix::process::geteuid().as_raw() {
        return Ok(());
    }
    Err(io::Error::new(io::ErrorKind::PermissionDenied, "the process belongs to another user"))
}
