//! The network between the nodes. Faults never affect the links between clients and nodes.
//!
//! With root, each node has a network namespace with its own firewall, on a bridge in the sandbox.
//! Without root, each node has a loopback address. Nodes connect through the proxy if there is no
//! firewall or the scenario needs delay.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    ffi::OsStr,
    net::{IpAddr, SocketAddr},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use anyhow::{Context as _, Result};
use tokio::{net::TcpListener, process::Command, task::JoinSet};

use super::proxy::Proxy;
use crate::{
    history::{Fault, Host},
    sandbox::Job,
    system,
};

/// A narrow link drops the packets that would wait for longer than this `latency`.
const BUCKET: &str = "burst 4kb latency 400ms";

/// The damaged links, by sender and receiver.
pub(crate) type Links = BTreeMap<(Host, Host), Damage>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Damage {
    Drop,
    Reset,
    LossPercent(u8),
    Delay(Duration),
    /// Drops each larger packet, and sends no ICMP message.
    DropOverBytes(u16),
    /// All such links end at one host, and share this bandwidth.
    KbitPerS(u64),
}

#[derive(Clone, Copy)]
pub(crate) struct Subnet([u8; 3]);

impl Subnet {
    pub(crate) fn aws(self, host: Host) -> SocketAddr {
        self.address(host, 7900)
    }

    pub(super) fn grpc(self, host: Host) -> SocketAddr {
        self.address(host, 7901)
    }

    pub(crate) fn ops(self, host: Host) -> SocketAddr {
        self.address(host, 7902)
    }

    /// The address of the worker's own namespace.
    pub(super) fn harness(self) -> IpAddr {
        self.address(254, 0).ip()
    }

    /// The three listeners of a process that runs beside the clients.
    pub(super) fn guest(self, number: u8) -> [SocketAddr; 3] {
        [0, 1, 2].map(|offset| self.address(254, 7910 + 3 * u16::from(number) + offset))
    }

    pub(super) fn proxy(self, host: Host) -> SocketAddr {
        self.address(100 + host, 7901)
    }

    /// The addresses from which a host's traffic reaches another node.
    fn sources(self, host: Host) -> [IpAddr; 2] {
        [self.grpc(host).ip(), self.proxy(host).ip()]
    }

    fn address(self, last: u8, port: u16) -> SocketAddr {
        let [a, b, c] = self.0;
        ([a, b, c, last], port).into()
    }
}

pub(crate) struct Network {
    pub(crate) subnet: Subnet,
    /// The file that holds each host's namespace. Empty without root.
    namespaces: BTreeMap<Host, String>,
    proxy: Arc<Proxy>,
    /// The task that accepts each host's connections at the proxy. Dropping its set ends it.
    listeners: RefCell<BTreeMap<Host, JoinSet<()>>>,
    /// The advertised port of each host that has moved.
    moved: RefCell<BTreeMap<Host, u16>>,
    /// The host behind the narrow link.
    narrowed: Cell<Option<Host>>,
}

impl Network {
    pub(super) async fn create(job: &Job, hosts: Host) -> Result<Self> {
        let loopback = [127, fastrand::u8(1..255), fastrand::u8(..)];
        let subnet = Subnet(if job.plan.namespaces { [10, 77, 0] } else { loopback });
        let mut network = Self {
            subnet,
            namespaces: BTreeMap::new(),
            proxy: Arc::default(),
            listeners: RefCell::default(),
            moved: RefCell::default(),
            narrowed: Cell::default(),
        };
        if job.plan.namespaces {
            let address = subnet.harness();
            network.ip(0, "link set lo up").await?;
            // By default a bridge changes its hardware address as ports are added.
            network.ip(0, "link add switch up address 02:00:00:00:00:01 type bridge").await?;
            network.ip(0, &format!("address add {address}/24 dev switch")).await?;
        }
        for host in 1..=hosts {
            if job.plan.namespaces {
                network.add_namespace(host, format!("{}/n{host}.net", job.scratch)).await?;
            } else {
                // Clients must never reach a server that the run did not start.
                for address in [subnet.aws(host), subnet.grpc(host), subnet.ops(host)] {
                    listen(address).await?;
                }
            }
            if !job.plan.namespaces || job.plan.faults.contains(&Fault::Delay) {
                network.open_proxy(host, subnet.proxy(host)).await?;
            }
        }
        Ok(network)
    }

    /// The address at which other nodes reach a host.
    pub(super) fn advertised(&self, host: Host) -> SocketAddr {
        let mut address =
            if self.has_proxy() { self.subnet.proxy(host) } else { self.subnet.grpc(host) };
        if let Some(port) = self.moved.borrow().get(&host) {
            address.set_port(*port);
        }
        address
    }

    /// The address of a host's gRPC listener.
    pub(super) fn grpc(&self, host: Host) -> SocketAddr {
        if self.has_proxy() { self.subnet.grpc(host) } else { self.advertised(host) }
    }

    /// Gives a stopped host an advertised address that it never had, and closes the old one.
    pub(crate) async fn relocate(&self, host: Host) -> Result<()> {
        *self.moved.borrow_mut().entry(host).or_insert(8000) += 1;
        if self.has_proxy() {
            self.open_proxy(host, self.advertised(host)).await?;
        }
        Ok(())
    }

    /// A command that runs on a host. Host 0 is the worker's own namespace.
    pub(super) fn command(&self, host: Host, program: impl AsRef<OsStr>) -> Command {
        let Some(file) = self.namespaces.get(&host) else { return Command::new(program) };
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={file}")).arg(program);
        command
    }

    pub(super) fn register(&self, host: Host, pid: u32) {
        self.proxy.pids.lock().expect("no holder of the lock panics").insert(host, pid);
    }

    /// Damages these links and repairs all others.
    pub(crate) async fn set(&self, mut links: Links) -> Result<()> {
        self.shape(&links).await?;
        let firewalls = self.namespaces.keys().map(async |host| {
            system::output(self.command(*host, "nft").arg(self.rules(*host, &links))).await
        });
        futures_util::future::try_join_all(firewalls).await?;
        links.retain(|_, damage| self.namespaces.is_empty() || matches!(damage, Damage::Delay(_)));
        self.proxy.hits.store(0, Ordering::Relaxed);
        self.proxy.links.send_replace(links);
        Ok(())
    }

    /// Whether the damage has affected any traffic since the last `set`.
    pub(crate) async fn was_hit(&self) -> bool {
        if let Some(host) = self.narrowed.get() {
            let queue = tc(&format!("-s qdisc show dev n{host} parent 1:1")).await;
            let queue = queue.unwrap_or_default();
            return queue.split("overlimits ").skip(1).any(|count| !count.starts_with('0'));
        }
        for host in self.namespaces.keys() {
            let rules = system::output(self.command(*host, "nft").arg("list table faults")).await;
            let rules = rules.unwrap_or_default();
            if rules.split("counter packets ").skip(1).any(|count| !count.starts_with('0')) {
                return true;
            }
        }
        self.proxy.hits.load(Ordering::Relaxed) > 0
    }

    fn has_proxy(&self) -> bool {
        !self.listeners.borrow().is_empty()
    }

    async fn open_proxy(&self, host: Host, address: SocketAddr) -> Result<()> {
        let mut task = JoinSet::new();
        task.spawn(Arc::clone(&self.proxy).serve(listen(address).await?, self.subnet, host));
        self.listeners.borrow_mut().insert(host, task);
        Ok(())
    }

    /// Puts the narrow links through one token bucket, at the receiver's port of the bridge. The
    /// clients' packets match no filter, and bypass it.
    async fn shape(&self, links: &Links) -> Result<()> {
        if let Some(host) = self.narrowed.take() {
            tc(&format!("qdisc delete dev n{host} root")).await?;
        }
        for ((from, to), damage) in links {
            let Damage::KbitPerS(rate) = damage else { continue };
            let port = format!("add dev n{to}");
            if self.narrowed.replace(Some(*to)).is_none() {
                tc(&format!("qdisc {port} root handle 1: htb")).await?;
                tc(&format!("class {port} parent 1: classid 1:1 htb rate 1gbit")).await?;
                tc(&format!("qdisc {port} parent 1:1 tbf rate {rate}kbit {BUCKET}")).await?;
            }
            for source in self.subnet.sources(*from) {
                let filter = format!("protocol ip u32 match ip src {source} flowid 1:1");
                tc(&format!("filter {port} parent 1: {filter}")).await?;
            }
        }
        Ok(())
    }

    fn rules(&self, host: Host, links: &Links) -> String {
        let mut rules = "add table faults; flush table faults; \
                         add chain faults input { type filter hook input priority 0; }"
            .to_owned();
        for ((from, _), damage) in links.iter().filter(|((_, to), _)| *to == host) {
            let action = match damage {
                Damage::Drop => "counter drop".to_owned(),
                Damage::Reset => "tcp flags & rst == 0 counter reject with tcp reset".to_owned(),
                Damage::LossPercent(loss) => format!("numgen random mod 100 < {loss} counter drop"),
                Damage::DropOverBytes(bytes) => format!("meta length > {bytes} counter drop"),
                Damage::Delay(_) | Damage::KbitPerS(_) => continue,
            };
            for source in self.subnet.sources(*from) {
                rules += &format!("; add rule faults input ip saddr {source} {action}");
            }
        }
        rules
    }

    async fn add_namespace(&mut self, host: Host, file: String) -> Result<()> {
        std::fs::write(&file, "")?;
        system::run("unshare", &[&format!("--net={file}"), "true"]).await?;
        // With segmentation offload, the firewall would see packets that no real link carries.
        let link = format!(
            "link add n{host} up gso_max_segs 1 master switch type veth peer name eth0 netns"
        );
        system::output(Command::new("ip").args(link.split(' ')).arg(&file)).await?;
        self.namespaces.insert(host, file);
        let (own, proxy) = (self.subnet.grpc(host).ip(), self.subnet.proxy(host).ip());
        self.ip(0, &format!("address add {proxy}/24 dev switch")).await?;
        self.ip(host, &format!("address add {own}/24 dev eth0")).await?;
        self.ip(host, "link set eth0 up").await?;
        self.ip(host, "link set lo up").await
    }

    async fn ip(&self, host: Host, arguments: &str) -> Result<()> {
        system::output(self.command(host, "ip").args(arguments.split(' '))).await.map(drop)
    }
}

async fn tc(arguments: &str) -> Result<String> {
    system::output(Command::new("tc").args(arguments.split(' '))).await
}

async fn listen(address: SocketAddr) -> Result<TcpListener> {
    TcpListener::bind(address).await.with_context(|| format!("cannot listen on {address}"))
}
