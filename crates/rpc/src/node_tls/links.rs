//! The TCP connections that a node has opened to its peers, so that `writ dev` can cut them.
//!
//! **Invariants.** One lock covers both a cut and the admission of a connection, so a connection
//! that opens during a cut is either closed or refused.

use std::{
    collections::BTreeSet,
    io::{self, IoSlice},
    net::Shutdown,
    os::fd::AsFd as _,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    task::{Context, Poll},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

/// The peers that a cut applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peers {
    /// Every peer.
    All,
    /// The peer with this [`node_name`](crate::tls::node_name).
    Named(String),
}

/// A node's outgoing connections.
#[derive(Debug, Default)]
pub struct Links(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    cut: BTreeSet<Peers>,
    open: Vec<(String, Weak<Mutex<TcpStream>>)>,
}

impl Links {
    /// Closes the connections to `peers`, and refuses new ones until [`Self::heal`].
    ///
    /// # Errors
    /// When the process has no free file descriptor.
    pub fn cut(&self, peers: Peers) -> io::Result<()> {
        let mut state = lock(&self.0);
        state.cut.insert(peers);
        let affected = state.open.iter().filter(|(name, _)| state.is_cut(name));
        for stream in affected.filter_map(|(_, stream)| stream.upgrade()) {
            // tokio can shut down only the sending half.
            let socket = std::net::TcpStream::from(lock(&stream).as_fd().try_clone_to_owned()?);
            let _already_closed = socket.shutdown(Shutdown::Both);
        }
        Ok(())
    }

    /// Ends every cut.
    pub fn heal(&self) {
        lock(&self.0).cut.clear();
    }

    /// Registers a new connection before its first byte, unless the peer is cut off.
    pub(super) fn admit(&self, name: &str, stream: TcpStream) -> io::Result<Link> {
        let mut state = lock(&self.0);
        if state.is_cut(name) {
            return Err(io::Error::new(io::ErrorKind::HostUnreachable, "`writ dev` cut the link"));
        }
        let stream = Arc::new(Mutex::new(stream));
        state.open.retain(|(_, stream)| stream.strong_count() > 0);
        state.open.push((name.to_owned(), Arc::downgrade(&stream)));
        Ok(Link(stream))
    }
}

impl State {
    fn is_cut(&self, name: &str) -> bool {
        self.cut.iter().any(|peers| match peers {
            Peers::All => true,
            Peers::Named(peer) => peer == name,
        })
    }
}

/// A connection that [`Links::cut`] can close.
pub(crate) struct Link(Arc<Mutex<TcpStream>>);

impl AsyncRead for Link {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_read(context, buffer)
    }
}

impl AsyncWrite for Link {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *lock(&self.0)).poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_shutdown(context)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *lock(&self.0)).poll_write_vectored(context, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        lock(&self.0).is_write_vectored()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;

    #[tokio::test]
    async fn cut_closes_both_directions_to_the_named_peer_only() {
        let links = Links::default();
        let (mut to_a, mut a) = connect(&links, "a").await.unwrap();
        let (mut to_b, mut b) = connect(&links, "b").await.unwrap();
        links.cut(Peers::Named("a".to_owned())).unwrap();
        assert!(to_a.write_u8(1).await.is_err());
        a.write_u8(1).await.unwrap();
        assert!(to_a.read_u8().await.is_err());
        to_b.write_u8(2).await.unwrap();
        assert_eq!(b.read_u8().await.unwrap(), 2);
    }

    #[tokio::test]
    async fn cut_refuses_new_connections_until_healed() {
        let links = Links::default();
        links.cut(Peers::All).unwrap();
        assert!(connect(&links, "a").await.is_err());
        links.heal();
        assert!(connect(&links, "a").await.is_ok());
    }

    #[tokio::test]
    async fn dropped_link_closes_and_leaves_the_registry() {
        let links = Links::default();
        let (link, mut far) = connect(&links, "a").await.unwrap();
        drop(link);
        assert!(far.read_u8().await.is_err());
        let _open = connect(&links, "a").await.unwrap();
        assert_eq!(lock(&links.0).open.len(), 1);
    }

    async fn connect(links: &Links, name: &str) -> io::Result<(Link, TcpStream)> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        Ok((links.admit(name, near)?, listener.accept().await.unwrap().0))
    }
}
