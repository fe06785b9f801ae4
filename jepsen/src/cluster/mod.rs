//! A cluster of real `writ` processes, which forms itself from seeds.

mod bucket;
mod disk;
pub(crate) mod network;
mod node;
mod proxy;

use std::{
    cell::{OnceCell, RefCell},
    fs,
    io::Write as _,
    path::Path,
    process::Stdio,
};

use anyhow::{Context as _, Result, ensure};
use tokio::process::Command;

pub(crate) use self::node::{Node, Role};
use self::{bucket::Bucket, disk::Disk, network::Network};
use crate::{
    client::{Client, Failure, Reply, Request, sigv4::AccessKey},
    history::{Fault, Host},
    run::{Freshness, Plan, TradeOff},
    sandbox::Job,
    system::{self, retry},
};

/// A replica advertises a port this far above its real one.
const UNDIALABLE_PORTS: u16 = 1_000;
pub(crate) const ACCOUNT: &str = "123456789012";
/// Longer than any step keeps a replica down, so that only `evict-replica` evicts one.
const EVICT_AFTER_S: u32 = 40;

pub(crate) struct Cluster<'a> {
    /// The writers, then the replicas, then a spare of each role if the scenario adds nodes.
    pub(crate) nodes: Vec<Node>,
    pub(crate) network: Network,
    /// The stranded replicas whose restart is not in the history yet.
    pub(crate) rejoined: RefCell<Vec<Host>>,
    bucket: Option<Bucket>,
    job: &'a Job,
    client: Client,
    root: OnceCell<AccessKey>,
}

impl<'a> Cluster<'a> {
    /// Creates the hosts, without starting a node.
    pub(crate) async fn prepare(job: &'a Job) -> Result<Self> {
        let plan = &job.plan;
        let mut roles = vec![Role::Writer; plan.writers.into()];
        roles.extend(vec![Role::Replica; plan.replicas.into()]);
        if plan.faults.iter().any(|fault| fault.needs_spares()) {
            roles.extend([Role::Writer, Role::Replica]);
        }
        let network = Network::create(job, roles.len().try_into()?).await?;
        let mut nodes = Vec::new();
        for (host, role) in (1..).zip(roles) {
            let disk = Disk::create(format!("{}/n{host}", job.scratch))?;
            if plan.faults.iter().any(|fault| fault.needs_loop_device()) {
                disk.format().await?;
            }
            let in_rotation = plan.hosts().contains(&host).into();
            let (is_watched, process) = (false.into(), None.into());
            let node = Node { host, role, disk, in_rotation, is_watched, process };
            node.set_clock(0)?;
            nodes.push(node);
        }
        let rejoined = RefCell::default();
        let bucket = plan
            .has_archive()
            .then(|| Bucket::prepare(job, network.subnet.harness()))
            .transpose()?;
        Ok(Self {
            nodes,
            network,
            rejoined,
            bucket,
            job,
            client: Client::new(),
            root: OnceCell::new(),
        })
    }

    /// Starts the nodes and creates the first account.
    pub(crate) async fn form(&self) -> Result<()> {
        if let Some(bucket) = &self.bucket {
            bucket.create().await?;
        }
        for secret in ["kek", "bootstrap"] {
            system::output(self.writ(0).args(["secret", secret])).await?;
        }
        for host in self.job.plan.hosts() {
            self.start(host)?;
        }
        self.await_ready().await?;
        let data = self.node(1).disk.data();
        self.write_context().await?;
        let arguments = ["account", "create", ACCOUNT, "--as-node", &data];
        let key =
            parse_key(&retry("an account", async || self.operate(1, &arguments).await).await?)?;
        self.root.get_or_init(|| key);
        Ok(())
    }

    /// Gives the `writ` command the cluster's current CA certificate.
    pub(crate) async fn write_context(&self) -> Result<()> {
        let data = self.node(1).disk.data();
        let ca = system::output(self.writ(0).args(["node", "ca", &data])).await?;
        let grpc = self.network.grpc(1);
        let node = format!("{{ id = 1, role = 'writer', region = 'n1', grpc = '{grpc}' }}");
        let context = format!("ca_pem = '''{ca}'''\nnodes = [{node}]\n");
        fs::write(format!("{}/context.toml", self.job.scratch), context)?;
        Ok(())
    }

    pub(crate) async fn add_kek(&self) -> Result<()> {
        system::output(self.writ(0).args(["secret", "--append", "kek"])).await.map(drop)
    }

    pub(crate) fn remove_old_keks(&self) -> Result<()> {
        let path = format!("{}/kek", self.job.scratch);
        let keys = fs::read_to_string(&path)?;
        Ok(fs::write(path, keys.lines().last().context("the KEK file is empty")?)?)
    }

    pub(crate) async fn verify_backup(&self, file: &str) -> Result<()> {
        let arguments = ["backup", "verify", file, "--kek-file=kek"];
        system::output(self.writ(0).args(arguments)).await.map(drop)
    }

    pub(crate) fn bucket(&self) -> Result<&Bucket> {
        self.bucket.as_ref().context("the scenario has no archive")
    }

    /// Prepares node 1 from the archive, and returns the command's report. The restore keeps the
    /// sessions, because ending them all would hide a lost revocation.
    pub(crate) async fn restore(&self) -> Result<serde_json::Value> {
        let mut command = self.writ(1);
        command.args(["backup", "restore", "--keep-sessions", "--kek-file=kek", "-o", "json"]);
        command.args([
            "--old-nodes-stopped",
            "--region=n1",
            "--data-dir",
            &self.node(1).disk.data(),
        ]);
        let restore = system::output(command.args(self.bucket()?.flags("--archive")));
        let printed = tokio::time::timeout(system::PATIENCE, restore).await;
        Ok(serde_json::from_str(&printed.context("the restore did not end")??)?)
    }

    pub(crate) async fn freeze(&self, host: Host) -> Result<()> {
        self.node(host).disk.freeze(&self.job.scratch).await
    }

    pub(crate) fn log(&self, host: Host) -> Result<String> {
        Ok(fs::read_to_string(self.job.out.join(format!("n{host}.log")))?)
    }

    pub(crate) fn node(&self, host: Host) -> &Node {
        &self.nodes[usize::from(host) - 1]
    }

    /// The hosts that clients call.
    pub(crate) fn hosts(&self) -> Vec<Host> {
        self.nodes.iter().filter(|node| node.in_rotation.get()).map(|node| node.host).collect()
    }

    pub(crate) fn writers(&self) -> Vec<Host> {
        self.hosts().into_iter().filter(|host| self.node(*host).role == Role::Writer).collect()
    }

    pub(crate) fn start(&self, host: Host) -> Result<()> {
        self.start_as(host, host)
    }

    /// Starts a node on `host` in the region of the host `original`.
    pub(crate) fn start_as(&self, host: Host, original: Host) -> Result<()> {
        let (node, subnet, plan) = (self.node(host), self.network.subnet, &self.job.plan);
        let (mut command, mut advertised) = (self.writ(host), self.network.advertised(host));
        if node.role != Role::Writer {
            // Nothing listens there, as behind NAT.
            advertised.set_port(advertised.port() + UNDIALABLE_PORTS);
        }
        command.args(["server", "--data-dir", &node.disk.data()]).args([
            format!("--region=n{original}"),
            format!("--listen-aws={}", subnet.aws(host)),
            format!("--listen-grpc={}", self.network.grpc(host)),
            format!("--listen-ops={}", subnet.ops(host)),
            format!("--advertise-grpc={advertised}"),
        ]);
        for seed in 1..=plan.writers {
            command.arg(format!("--bootstrap-seeds={}", self.network.advertised(seed)));
        }
        command.args([
            if node.role == Role::Writer { "--kek-file=kek" } else { "--role=replica" },
            "--bootstrap-secret-file=bootstrap",
            "--quotas=UsersPerAccount=100000000",
            "--quotas=RolesPerAccount=100000000",
            "--audit-bytes-max=268435456",
            // Frequent snapshots give faults a chance to interrupt one.
            "--snapshot-every-records=2000",
        ]);
        if plan.has_work || plan.has_removals {
            command.args(
                ["Groups", "Policies"].map(|it| format!("--quotas={it}PerAccount=100000000")),
            );
        }
        command.args(freshness_flags(plan, node));
        command.args(self.bucket.iter().flat_map(|bucket| bucket.flags("--archive-url")));
        if node.role == Role::Writer && plan.faults.contains(&Fault::EvictReplica) {
            command.arg(format!("--cluster-evict-replicas-after-s={EVICT_AFTER_S}"));
        }
        if plan.faults.contains(&Fault::GreedyClient) {
            // All clients share this address, as behind a load balancer.
            let clients = if plan.namespaces { subnet.harness() } else { [127, 0, 0, 1].into() };
            command.arg(format!("--trusted-proxies={clients}/32"));
        }
        if plan.faults.contains(&Fault::ClockJump) {
            command.env("LD_PRELOAD", libfaketime()?);
            command.env("FAKETIME_TIMESTAMP_FILE", node.disk.beside("clock"));
            for flag in ["FAKETIME_CACHE_DURATION", "FAKETIME_DONT_FAKE_MONOTONIC", "NO_FAKE_STAT"]
            {
                command.env(flag, "1");
            }
        }
        let log = self.job.out.join(format!("n{host}.log"));
        let log = fs::File::options().create(true).append(true).open(log)?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let child = command.kill_on_drop(true).spawn().context("cannot start a node")?;
        self.network.register(host, child.id().context("a new process has no id")?);
        node.process.replace(Some(child));
        Ok(())
    }

    /// Restarts a replica that exited because it alone had writes of a lost writer, as a
    /// supervisor would.
    fn restart_if_stranded(&self, host: Host) -> Result<()> {
        const MARK: &str = "jepsen: restarting the replica";
        let node = self.node(host);
        if node.role == Role::Writer || node.is_running() || node.process.borrow().is_none() {
            return Ok(());
        }
        let path = self.job.out.join(format!("n{host}.log"));
        let log = fs::read_to_string(&path)?;
        if log.rfind("this replica is stranded") > log.rfind(MARK) {
            writeln!(fs::File::options().append(true).open(path)?, "{MARK}")?;
            self.rejoined.borrow_mut().push(host);
            self.start(host)?;
        }
        Ok(())
    }

    pub(crate) async fn send(&self, host: Host, request: &Request) -> Result<Reply, Failure> {
        self.restart_if_stranded(host).map_err(Failure::indeterminate)?;
        let root = self.root.get().expect("`form` runs before any client");
        self.client.call(self.network.subnet.aws(host), request, root).await
    }

    /// As [`Self::send`], on a connection of its own.
    pub(crate) async fn send_anew(&self, host: Host, request: &Request) -> Result<Reply, Failure> {
        let root = self.root.get().expect("`form` runs before any client");
        Client::new().call(self.network.subnet.aws(host), request, root).await
    }

    /// Requests a path from a node's operations listener.
    pub(crate) async fn ops(&self, host: Host, path: &str) -> Result<Reply, Failure> {
        self.client.get(self.network.subnet.ops(host), path).await
    }

    pub(crate) async fn is_ready(&self, host: Host) -> bool {
        self.ops(host, "/readyz").await.is_ok_and(|reply| reply.status.is_success())
    }

    /// The sum of all series of these metrics.
    pub(crate) async fn metrics(&self, host: Host, names: &[&str]) -> Result<f64, Failure> {
        let metrics = self.ops(host, "/metrics").await?;
        let metrics = &metrics.success()?.body;
        let series = metrics
            .lines()
            .filter(|line| line.split([' ', '{']).take(1).any(|name| names.contains(&name)));
        Ok(series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum())
    }

    /// The first of these writers that calls itself the Raft leader.
    pub(crate) async fn leader_among(&self, writers: &[Host]) -> Option<Host> {
        let leads = writers.iter().map(async |host| {
            let leader = self.metrics(*host, &["writ_raft_leader"]).await.ok()?;
            (self.node(*host).id()? == leader as u64).then_some(*host)
        });
        futures_util::future::join_all(leads).await.into_iter().flatten().next()
    }

    /// The hosts of these node ids. A node whose data is gone has no host.
    pub(crate) fn hosts_of(&self, ids: &[u64]) -> Vec<Host> {
        let find = |id: &u64| self.nodes.iter().find(|node| node.id() == Some(*id));
        ids.iter().filter_map(find).map(|node| node.host).collect()
    }

    /// Waits until every node is ready and every writer votes. Fails at once if a node has exited.
    pub(crate) async fn await_ready(&self) -> Result<()> {
        let plan = &self.job.plan;
        for host in plan.hosts() {
            let is_down = |host: &Host| !self.node(*host).is_running();
            let exited = || {
                plan.hosts()
                    .filter(is_down)
                    .find(|host| self.restart_if_stranded(*host).is_err() || is_down(host))
            };
            let ready = async || {
                if exited().is_none() {
                    self.ops(host, "/readyz?verbose").await?.success()?;
                    let voters = self.metrics(host, &["writ_raft_voters"]).await?;
                    ensure!(voters == f64::from(plan.writers), "it knows {voters} Raft voters");
                }
                Ok(())
            };
            retry(&format!("n{host} to be ready"), ready).await?;
            if let Some(host) = exited() {
                let log = self.log(host)?;
                let error = log.lines().rfind(|line| line.to_lowercase().contains("error"));
                anyhow::bail!("n{host} exited; its last error: {}", error.unwrap_or("none"));
            }
        }
        Ok(())
    }

    pub(crate) async fn create_account(&self, host: Host, id: &str) -> Result<AccessKey> {
        parse_key(&self.operate(host, &["account", "create", id]).await?)
    }

    /// The id of the member on `host`, according to the node on `via`.
    pub(crate) async fn member_id(&self, via: Host, host: Host) -> Result<Option<u64>> {
        Ok(self.member(via, host).await?.and_then(|node| node["node"].as_u64()))
    }

    /// That member's entry in `writ status`.
    pub(crate) async fn member(&self, via: Host, host: Host) -> Result<Option<serde_json::Value>> {
        let status = self.operate(via, &["status", "-o", "json"]).await?;
        let status: serde_json::Value = serde_json::from_str(&status)?;
        let (mut members, region) =
            (status["nodes"].as_array().into_iter().flatten(), format!("n{host}"));
        let member = members.find(|node| node["region"] == region && node["state"] != "removed");
        Ok(member.cloned())
    }

    /// Runs an operator command against one node.
    pub(crate) async fn operate(&self, host: Host, arguments: &[&str]) -> Result<String> {
        self.operate_as(self.root.get(), host, arguments).await
    }

    pub(crate) async fn operate_as(
        &self,
        key: Option<&AccessKey>,
        host: Host,
        arguments: &[&str],
    ) -> Result<String> {
        system::output(&mut self.operator(key, host, arguments)).await
    }

    /// Returns the JSON reply of a change, without the command's wait for the other nodes.
    pub(crate) async fn change(&self, host: Host, arguments: &[&str]) -> Result<serde_json::Value> {
        system::first_json(self.operator(self.root.get(), host, arguments).args(["-o", "json"]))
            .await
    }

    fn operator(&self, key: Option<&AccessKey>, host: Host, arguments: &[&str]) -> Command {
        let mut command = self.writ(0);
        command.args(arguments).arg(format!("--endpoint={}", self.network.grpc(host)));
        command.env("WRIT_CONTEXT_FILE", "context.toml");
        if let Some(AccessKey { id, secret, .. }) = key {
            command.env("AWS_ACCESS_KEY_ID", id).env("AWS_SECRET_ACCESS_KEY", secret);
        }
        command
    }

    /// Starts a read replica with a join token, and returns whether node 1 admits it.
    pub(crate) async fn try_join(&self, guest: u8, token: &str) -> Result<bool> {
        let (subnet, data) = (self.network.subnet, format!("{}/guest{guest}", self.job.scratch));
        let [aws, grpc, ops] = subnet.guest(guest);
        let mut command = self.writ(0);
        command.args(["server", "--role=replica", "--data-dir", &data]).args([
            format!("--listen-aws={aws}"),
            format!("--listen-grpc={grpc}"),
            format!("--listen-ops={ops}"),
            format!("--join={}", self.network.grpc(1)),
        ]);
        let identity = Path::new(&data).join("node.toml");
        tokio::select! {
            joined = system::poll(system::PATIENCE, async || identity.exists()) => {
                ensure!(joined, "the replica was neither admitted nor refused");
                Ok(true)
            }
            ended = system::output(command.env("WRIT_JOIN_TOKEN", token)) => match ended {
                _ if identity.exists() => Ok(true),
                Err(error) if is_refused_token(&error.to_string()) => Ok(false),
                ended => ended.and_then(|_| anyhow::bail!("the replica exited without an error")),
            },
        }
    }

    /// The user's settings, credentials and collectors must not reach the cluster under test.
    fn writ(&self, host: Host) -> Command {
        let mut command = self.network.command(host, &self.job.binary);
        command.current_dir(&self.job.scratch).env_clear().env("HOME", &self.job.scratch);
        // The clients speak plain HTTP within the run's own network. The harness reads the nodes'
        // open files in `/proc`, also without root.
        command.envs([("WRIT_TLS_ALLOW_PLAINTEXT", "true"), ("WRIT_DEBUGGABLE", "true")]);
        for name in ["PATH", "WRIT_LOG", "RUST_BACKTRACE", "TOKIO_WORKER_THREADS", "PLANTED_BUG"] {
            command.envs(std::env::var_os(name).map(|value| (name, value)));
        }
        command
    }
}

pub(crate) fn libfaketime() -> Result<String> {
    let debian = format!("lib/{}-linux-gnu", std::env::consts::ARCH);
    [debian.as_str(), "lib64", "lib", "local/lib"]
        .map(|folder| format!("/usr/{folder}/faketime/libfaketimeMT.so.1"))
        .into_iter()
        .find(|path| Path::new(path).exists())
        .context("clock jumps need libfaketime; install the package faketime")
}

fn freshness_flags(plan: &Plan, node: &Node) -> Vec<String> {
    match (plan.freshness, node.role) {
        (Freshness::LeaseMs(ms), Role::Replica) => vec![format!("--checks-lease-ms={ms}")],
        (Freshness::MaxStalenessMs(ms), Role::Replica) => {
            vec![format!("--checks-max-staleness-ms={ms}")]
        }
        (Freshness::ProfileLeaseMs(ms), Role::Writer) => {
            let choice = match plan.trade_off {
                Some(TradeOff::Deadline) => Some("--profile-deadline=all"),
                Some(TradeOff::Static) => Some("--profile-static-for=12h"),
                Some(TradeOff::Default) | None => None,
            };
            let lease = format!("--profile-lease-ms={ms}");
            [lease.as_str()].into_iter().chain(choice).map(Into::into).collect()
        }
        _ if plan.is_static(node.host) => vec!["--checks-static=true".to_owned()],
        _ => Vec::new(),
    }
}

fn is_refused_token(error: &str) -> bool {
    ["the join token is invalid", "the join token was revoked"].iter().any(|it| error.contains(it))
}

fn parse_key(printed: &str) -> Result<AccessKey> {
    let variable = |prefix| {
        let value = printed.lines().find_map(|line| line.strip_prefix(prefix));
        value.map(str::to_owned).context("`writ account create` printed no access key")
    };
    Ok(AccessKey {
        id: variable("AWS_ACCESS_KEY_ID=")?,
        secret: variable("AWS_SECRET_ACCESS_KEY=")?,
        token: String::new(),
    })
}
