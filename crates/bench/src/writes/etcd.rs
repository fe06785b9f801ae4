//! Runs three etcd nodes without TLS or authentication, and writes to them.

use std::{net::SocketAddr, path::Path, process::Command, time::Duration};

use futures_util::future::try_join_all;

use crate::{
    error::Error,
    http2::{self, Method},
    install,
    load::{Latencies, closed_loop},
    ops::{self, Ops},
    process::{Server, free_addresses},
    relay::Relay,
};

const PUT: &str = "/etcdserverpb.KV/Put";

/// A running cluster.
pub(crate) struct Etcd {
    nodes: Vec<Server>,
    /// In front of each node's port for its peers, if the cluster has any.
    pub(crate) relays: Vec<Relay>,
}

/// A connection to one node.
#[derive(Clone)]
pub(crate) struct Client(Method);

impl Client {
    /// Puts a small value under one of a writer's 32 keys.
    pub(crate) async fn put(&mut self, writer: usize, number: u64) -> Result<(), Error> {
        let key = format!("writer-{writer}/bench-{}", number % 32);
        self.0.call::<()>(http2::framed(&[Put { key, value: number.to_string() }])).await?;
        Ok(())
    }
}

#[derive(prost::Message)]
struct Put {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
}

impl Etcd {
    pub(crate) async fn start(place: &Path) -> Result<Self, Error> {
        let [clients @ .., a, b, c] = free_addresses::<6>()?;
        Self::start_at(place, [clients, [a, b, c], [a, b, c]], Vec::new()).await
    }

    pub(crate) async fn start_relayed(place: &Path) -> Result<Self, Error> {
        let [clients @ .., a, b, c, x, y, z] = free_addresses::<9>()?;
        let relays = [(x, a), (y, b), (z, c)].map(|(at, to)| Relay::start(at, to));
        Self::start_at(place, [clients, [a, b, c], [x, y, z]], try_join_all(relays).await?).await
    }

    async fn start_at(
        place: &Path,
        [clients, peers, advertised]: [[SocketAddr; 3]; 3],
        relays: Vec<Relay>,
    ) -> Result<Self, Error> {
        let program = install::from_conda("etcd", "3.4").await?;
        let members = [0, 1, 2].map(|at| format!("n{at}=http://{}", advertised[at])).join(",");
        let spawn = |at: usize| {
            Server::spawn(place, clients[at], |directory| {
                let mut command = Command::new(&program);
                command.env("GOGC", "800").args([
                    format!("--name=n{at}"),
                    format!("--initial-cluster={members}"),
                    format!("--data-dir={}", directory.join("data").display()),
                    format!("--listen-client-urls=http://{}", clients[at]),
                    format!("--advertise-client-urls=http://{}", clients[at]),
                    format!("--listen-peer-urls=http://{}", peers[at]),
                    format!("--initial-advertise-peer-urls=http://{}", advertised[at]),
                ]);
                Ok(command)
            })
        };
        let spawned: Result<Vec<_>, _> = (0..clients.len()).map(spawn).collect();
        let mut nodes = Vec::new();
        for node in spawned? {
            let node = node.listening().await?;
            ops::until(&metrics(&node), "etcd_server_has_leader", |has| has > 0.0).await?;
            nodes.push(node);
        }
        Ok(Self { nodes, relays })
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        self.nodes.iter().map(Server::pid).collect()
    }

    /// Puts small values under 32 keys for each client. The clients share a connection, as those of
    /// etcd's own library do.
    pub(super) async fn put(&self, count: usize, length: Duration) -> Result<Latencies, Error> {
        let shared = Client(Method::plain(self.leader().await?, PUT).await?);
        let clients = (0..count).map(|writer| (shared.clone(), writer)).collect();
        closed_loop(clients, length, |(mut client, writer), number| async move {
            client.put(writer, number).await?;
            Ok((client, writer))
        })
        .await
    }

    /// Sends so many puts from `count` clients, as [`Self::put`] does.
    pub(crate) async fn put_all(&self, count: usize, puts: u64) -> Result<(), Error> {
        let shared = &Client(Method::plain(self.leader().await?, PUT).await?);
        let each = (0..count).map(|writer| async move {
            let mut client = shared.clone();
            for number in (0..puts).skip(writer).step_by(count) {
                client.put(writer, number / count as u64).await?;
            }
            Ok(())
        });
        try_join_all(each).await.map(drop)
    }

    pub(crate) async fn client_of(&self, node: usize) -> Result<Client, Error> {
        Ok(Client(Method::plain(&self.nodes[node].address, PUT).await?))
    }

    async fn leader(&self) -> Result<&str, Error> {
        for node in &self.nodes {
            if ops::gauge(&metrics(node), "etcd_server_is_leader").await == Some(1.0) {
                return Ok(&node.address);
            }
        }
        Err(Error::TooLate("etcd has no leader".to_owned()))
    }
}

fn metrics(node: &Server) -> Ops {
    Ops { address: node.address.clone(), pid: node.pid() }
}
