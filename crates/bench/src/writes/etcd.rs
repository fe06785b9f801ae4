//! Runs three etcd nodes without TLS or authentication, and writes to their leader.

use std::{path::Path, process::Command, time::Duration};

use crate::{
    error::Error,
    http2::{self, Method},
    install,
    load::{Latencies, closed_loop},
    ops::{self, Ops},
    process::{Server, free_addresses},
};

const PUT: &str = "/etcdserverpb.KV/Put";

/// A running cluster.
pub(crate) struct Etcd(Vec<Server>);

#[derive(prost::Message)]
struct Put {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
}

impl Etcd {
    pub(crate) async fn start(place: &Path) -> Result<Self, Error> {
        let program = install::from_conda("etcd", "3.4").await?;
        let addresses: [_; 6] = free_addresses()?;
        let (clients, peers) = addresses.split_at(3);
        let members = peers.iter().map(|peer| format!("n{}=http://{peer}", peer.port()));
        let members = members.collect::<Vec<_>>().join(",");
        let spawn = |(client, peer): (&std::net::SocketAddr, &std::net::SocketAddr)| {
            Server::spawn(place, *client, |directory| {
                let mut command = Command::new(&program);
                command
                    .args([
                        format!("--name=n{}", peer.port()),
                        format!("--initial-cluster={members}"),
                    ])
                    .arg(format!("--data-dir={}", directory.join("data").display()))
                    .args(
                        ["listen", "advertise"]
                            .map(|to| format!("--{to}-client-urls=http://{client}")),
                    )
                    .args(
                        ["listen", "initial-advertise"]
                            .map(|to| format!("--{to}-peer-urls=http://{peer}")),
                    )
                    .env("GOGC", "800");
                Ok(command)
            })
        };
        let spawned: Result<Vec<_>, _> = clients.iter().zip(peers).map(spawn).collect();
        let mut nodes = Vec::new();
        for node in spawned? {
            let node = node.listening().await?;
            ops::until(&metrics(&node), "etcd_server_has_leader", |has| has > 0.0).await?;
            nodes.push(node);
        }
        Ok(Self(nodes))
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        self.0.iter().map(Server::pid).collect()
    }

    /// Puts small values under 32 keys for each client. The clients share a connection, as those of
    /// etcd's own library do.
    pub(super) async fn put(&self, count: usize, length: Duration) -> Result<Latencies, Error> {
        let method = Method::plain(self.leader().await?, PUT).await?;
        let clients = (0..count).map(|client| (method.clone(), client)).collect();
        closed_loop(clients, length, |(mut method, client), number| async move {
            let key = format!("writer-{client}/bench-{}", number % 32);
            method.call::<()>(http2::framed(&[Put { key, value: number.to_string() }])).await?;
            Ok((method, client))
        })
        .await
    }

    async fn leader(&self) -> Result<&str, Error> {
        for node in &self.0 {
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
