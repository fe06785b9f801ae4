//! A TCP proxy between the nodes. It adds delay, and makes partitions when there is no firewall.

use std::{
    collections::BTreeMap,
    fs, io,
    net::{IpAddr, SocketAddr},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpListener, TcpSocket, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, sleep_until},
};

use super::network::{Damage, Links, Subnet};
use crate::history::Host;

/// The number of reads in transit in one direction of a connection.
const CHUNKS_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Proxy {
    pub(super) links: watch::Sender<Links>,
    /// The number of reads that were delayed, held or refused.
    pub(super) hits: AtomicU64,
    pub(super) pids: Mutex<BTreeMap<Host, u32>>,
}

impl Proxy {
    pub(super) async fn serve(self: Arc<Self>, listener: TcpListener, subnet: Subnet, to: Host) {
        let mut connections = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            while connections.try_join_next().is_some() {}
            connections.spawn(Arc::clone(&self).connect(stream, subnet, to));
        }
    }

    async fn connect(
        self: Arc<Self>,
        mut client: TcpStream,
        subnet: Subnet,
        to: Host,
    ) -> io::Result<()> {
        let from = self.source(client.peer_addr()?, client.local_addr()?);
        // Only nodes have links. `writ status` also tries the advertised addresses.
        let is_harness = client.peer_addr()?.ip() == subnet.harness();
        let from = from.filter(|_| !is_harness).ok_or(io::ErrorKind::NotFound)?;
        // The target's firewall recognizes the source by this address.
        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddr::new(subnet.proxy(from).ip(), 0))?;
        let mut server = socket.connect(subnet.grpc(to)).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let (client, server) = (client.split(), server.split());
        tokio::try_join!(
            self.forward(client.0, server.1, (from, to)),
            self.forward(server.0, client.1, (to, from))
        )?;
        Ok(())
    }

    async fn forward(
        &self,
        mut input: ReadHalf<'_>,
        mut output: WriteHalf<'_>,
        link: (Host, Host),
    ) -> io::Result<()> {
        let (sender, mut queue) = mpsc::channel(CHUNKS_MAX);
        let read = async move {
            let mut buffer = vec![0; 16 << 10];
            while let length @ 1.. = input.read(&mut buffer).await? {
                let chunk = (Instant::now(), buffer[..length].to_vec());
                sender.send(chunk).await.map_err(io::Error::other)?;
            }
            io::Result::Ok(())
        };
        let write = async {
            let mut links = self.links.subscribe();
            while let Some((arrival, bytes)) = queue.recv().await {
                let damage = links.borrow().get(&link).copied();
                self.hits.fetch_add(damage.is_some().into(), Ordering::Relaxed);
                match damage {
                    Some(Damage::Reset) => return Err(io::ErrorKind::ConnectionReset.into()),
                    Some(Damage::Delay(delay)) => sleep_until(arrival + delay).await,
                    // TCP would retransmit dropped packets after the partition.
                    Some(Damage::Drop) => {
                        drop(links.wait_for(|links| !links.contains_key(&link)).await)
                    }
                    Some(
                        Damage::LossPercent(_) | Damage::DropOverBytes(_) | Damage::KbitPerS(_),
                    )
                    | None => {}
                }
                output.write_all(&bytes).await?;
            }
            output.shutdown().await
        };
        tokio::try_join!(read, write).map(drop)
    }

    /// Finds the host that opened a connection. On loopback all nodes share one source address, so
    /// this looks for the socket among the nodes' open files.
    fn source(&self, peer: SocketAddr, local: SocketAddr) -> Option<Host> {
        let IpAddr::V4(ip) = peer.ip() else { return None };
        if !ip.is_loopback() {
            return Some(ip.octets()[3]);
        }
        let ends = format!("{} {}", proc_address(peer)?, proc_address(local)?);
        let table = fs::read_to_string("/proc/net/tcp").ok()?;
        let inode = table.lines().find(|line| line.contains(&ends))?.split_whitespace().nth(9)?;
        let socket = std::path::PathBuf::from(format!("socket:[{inode}]"));
        self.pids.lock().ok()?.iter().find_map(|(host, pid)| {
            let mut files = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.flatten();
            files.any(|file| file.path().read_link().is_ok_and(|to| to == socket)).then_some(*host)
        })
    }
}

/// Formats an address as in `/proc/net/tcp`.
fn proc_address(address: SocketAddr) -> Option<String> {
    let IpAddr::V4(ip) = address.ip() else { return None };
    Some(format!("{:08X}:{:04X}", u32::from_ne_bytes(ip.octets()), address.port()))
}
