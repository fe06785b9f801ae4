//! The local sockets on which `writ dev` and its nodes take orders.
//!
//! A socket is in Linux's abstract namespace. It therefore leaves no file behind, and works for a
//! directory whose path exceeds the limit for socket names.
//!
//! **Invariants.** Both ends talk only to their own user. A reply follows the order's effect.

use std::{io, path::Path, time::Duration};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use rpc::peer::sha256_hex;
use serde::{Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{UnixListener, UnixStream},
    time::{sleep, timeout},
};

const MESSAGE_BYTES_MAX: u64 = 256 << 20;

/// An encoded result, or the cause of a failure.
pub type Reply = Result<Vec<u8>, String>;

/// Encodes the result of an order.
pub fn reply(result: Result<impl Serialize, impl ToString>) -> Reply {
    let value = result.map_err(|error| error.to_string())?;
    postcard::to_vec(&value).map_err(|error| error.to_string())
}

/// Returns the socket's name for the canonical directory of a node or a cluster.
pub fn name(directory: &Path) -> String {
    format!("writ-dev-{}", sha256_hex(directory.as_os_str().as_encoded_bytes()))
}

/// Binds the socket with this [`name`].
pub fn bind(name: &str) -> io::Result<UnixListener> {
    UnixListener::bind(format!("\0{name}"))
}

/// Obeys orders, several at a time, until the future is dropped.
pub async fn serve<O: DeserializeOwned, F: Future<Output = Reply>>(
    listener: &UnixListener,
    obey: impl Fn(O) -> F,
) {
    let mut exchanges = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => exchanges.push(exchange(stream, &obey)),
                // Without a free file descriptor, `accept` fails again immediately.
                Err(_) => sleep(Duration::from_millis(100)).await,
            },
            Some(ended) = exchanges.next() => if let Err(error) = ended {
                tracing::debug!(%error, "an order got no reply");
            },
        }
    }
}

/// Sends an order. Returns `None` if no process listens for this directory.
pub async fn ask<T: DeserializeOwned>(
    directory: &Path,
    order: &impl Serialize,
    within: Duration,
) -> io::Result<Option<T>> {
    let mut stream = match UnixStream::connect(format!("\0{}", name(directory))).await {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => return Ok(None),
        connected => connected?,
    };
    require_same_user(&stream)?;
    timeout(within, send(&mut stream, order)).await??;
    let reply: Reply = timeout(within, receive(&mut stream)).await??;
    postcard::from_bytes(&reply.map_err(io::Error::other)?).map(Some).map_err(io::Error::other)
}

async fn exchange<O: DeserializeOwned, F: Future<Output = Reply>>(
    mut stream: UnixStream,
    obey: &impl Fn(O) -> F,
) -> io::Result<()> {
    require_same_user(&stream)?;
    let order = receive(&mut stream).await?;
    send(&mut stream, &obey(order).await).await
}

async fn send(stream: &mut UnixStream, message: &impl Serialize) -> io::Result<()> {
    stream.write_all(&postcard::to_vec(message).map_err(io::Error::other)?).await?;
    stream.shutdown().await
}

async fn receive<T: DeserializeOwned>(stream: &mut UnixStream) -> io::Result<T> {
    let mut bytes = Vec::new();
    stream.take(MESSAGE_BYTES_MAX).read_to_end(&mut bytes).await?;
    postcard::from_bytes(&bytes)
        .map_err(|_| io::Error::other("the process has ended, or runs another version of Writ"))
}

/// An abstract socket has no file permissions, so both ends check the other's user.
fn require_same_user(stream: &UnixStream) -> io::Result<()> {
    if stream.peer_cred()?.uid() == rustix::process::geteuid().as_raw() {
        return Ok(());
    }
    Err(io::Error::new(io::ErrorKind::PermissionDenied, "the process belongs to another user"))
}
