//! The sockets that a listener accepts connections from: a TCP port, or a Unix socket.

use std::{
    fs::{self, Permissions},
    io::{self, ErrorKind},
    net::SocketAddr,
    os::unix::fs::{FileTypeExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use socket2::{Domain, SockAddr, SockRef, Socket, Type};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream, UnixListener, UnixStream},
};

/// With the usual 128, one client's burst delays the connections of all others by a second.
const BACKLOG: i32 = 4096;
/// The kernel would otherwise take megabytes for each slow reader, past the bound on replies.
const UNSENT_BYTES_MAX: u32 = 32 << 10;

/// A source of connections.
pub(crate) trait Port: Send + Sync + 'static {
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    /// Returns the next connection and its client's address. `stall` is the time for which a client
    /// may read nothing of an answer.
    fn next(
        &self,
        stall: Duration,
    ) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send;
}

/// A Unix socket for its owner and its group. Dropping it removes the file.
pub(crate) struct UnixPort {
    listener: UnixListener,
    path: PathBuf,
}

pub(crate) async fn bind_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = TcpListener::bind(address).await?;
    SockRef::from(&listener).listen(BACKLOG).map(|()| listener)
}

impl Port for TcpListener {
    type Stream = TcpStream;

    async fn next(&self, stall: Duration) -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, mut address) = self.accept().await?;
        // A listener on `[::]` sees IPv4 clients as mapped addresses, which no IPv4 network holds.
        address.set_ip(address.ip().to_canonical());
        let timeout = || SockRef::from(&stream).set_tcp_user_timeout(Some(stall));
        let unsent = || SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
        if let Err(error) =
            stream.set_nodelay(true).and_then(|()| timeout()).and_then(|()| unsent())
        {
            tracing::debug!(%error, "a connection is gone before it is served");
        }
        Ok((stream, address))
    }
}

impl<P: Port> Port for Arc<P> {
    type Stream = P::Stream;

    async fn next(&self, stall: Duration) -> io::Result<(P::Stream, SocketAddr)> {
        P::next(self, stall).await
    }
}

impl UnixPort {
    /// Creates the socket. It replaces one that a crashed node left, but no other file.
    pub(crate) fn bind(path: &Path) -> io::Result<Self> {
        let is_socket = fs::symlink_metadata(path).ok().map(|file| file.file_type().is_socket());
        if is_socket == Some(false) {
            return Err(io::Error::new(ErrorKind::AlreadyExists, "it exists and is not a socket"));
        }
        let connected = || std::os::unix::net::UnixStream::connect(path);
        if connected().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused) {
            fs::remove_file(path)?;
        }
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        socket.bind(&SockAddr::unix(path)?)?;
        // No client can connect before the mode is set.
        fs::set_permissions(path, Permissions::from_mode(0o660))?;
        socket.listen(BACKLOG)?;
        socket.set_nonblocking(true)?;
        Ok(Self { listener: UnixListener::from_std(socket.into())?, path: path.to_owned() })
    }
}

impl Port for UnixPort {
    type Stream = UnixStream;

    /// Policies and the audit trail see a client of the socket as a client on loopback.
    async fn next(&self, _stall: Duration) -> io::Result<(UnixStream, SocketAddr)> {
        Ok((self.listener.accept().await?.0, ([127, 0, 0, 1], 0).into()))
    }
}

impl Drop for UnixPort {
    fn drop(&mut self) {
        let _already_gone = fs::remove_file(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_socket_without_a_listener_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("checks");
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
        let port = UnixPort::bind(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o660);
        assert_eq!(UnixPort::bind(&path).err().unwrap().kind(), ErrorKind::AddrInUse);
        drop(port);
        assert!(!path.exists());
        fs::write(&path, "kept").unwrap();
        assert!(UnixPort::bind(&path).err().unwrap().to_string().contains("not a socket"));
        assert_eq!(fs::read_to_string(&path).unwrap(), "kept");
    }
}
