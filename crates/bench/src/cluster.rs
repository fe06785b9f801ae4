//! A cluster of real processes: `writ dev` in a directory of its own.
//!
//! **Invariants.** What was started is stopped, by process id. Nothing listens beyond this machine.
//!
//! **Must not know:** what is measured.

use std::{
    collections::BTreeMap,
    fs::File,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant},
};

use model::{AccountId, Secret};
use rustix::process::Signal;
use serde::Deserialize;
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::{
    error::Error,
    grpc::Grpc,
    ops::Ops,
    process::{cpu_seconds, signal},
    relay::Relay,
};

/// What a cluster consists of.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    pub(crate) writers: usize,
    pub(crate) replicas: usize,
    /// Whether nodes reach each other through relays.
    pub(crate) relayed: bool,
    /// Whether all nodes are about as busy, and so get a share of the CPUs each.
    pub(crate) all_busy: bool,
}

impl Shape {
    /// Five writers.
    pub(crate) const FIVE: Self = Self { writers: 5, replicas: 0, relayed: false, all_busy: true };
    /// One writer.
    pub(crate) const ONE: Self = Self { writers: 1, all_busy: false, ..Self::FIVE };

    /// The worker threads of a node. With one for each CPU in each of many nodes, as on machines of
    /// their own, every message wakes a thread that finds no CPU, and then nothing to do.
    pub(crate) fn threads(self) -> usize {
        if self.all_busy { cpus().div_ceil(self.writers + self.replicas) } else { cpus() }
    }
}

/// Of the machine that all nodes share.
pub(crate) fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

const THREADS: &str = "TOKIO_WORKER_THREADS";
pub(crate) const QUOTAS: (&str, &str) = ("WRIT_QUOTAS", "UsersPerAccount=50000000");
/// A node that uses less CPU time than this in [`IDLE_FOR`] is idle.
const IDLE_SECONDS_MAX: f64 = 0.1;
const IDLE_FOR: Duration = Duration::from_millis(1500);
const START_WITHIN: Duration = Duration::from_secs(120);
const STOP_WITHIN: Duration = Duration::from_secs(30);
const POLL_EVERY: Duration = Duration::from_millis(20);
/// `writ dev` takes its ports from its base upwards: this many for each node,
const NODE_PORTS: u16 = 10;
/// of which its gRPC listens on this one,
const GRPC_PORT: u16 = 1;
/// its operations on this one,
const OPS_PORT: u16 = 2;
/// and others reach it at this one if they are relayed.
const RELAY_PORT: u16 = 3;
const PORTS: u16 = 64;
/// Below the ports that Linux gives to outgoing connections.
const FIRST_PORT: u16 = 20_000;
const LAST_PORT: u16 = 32_000;

/// `dev.json`, as far as it matters here.
#[derive(Debug, Deserialize)]
struct Description {
    account_id: String,
    access_key_id: String,
    secret_access_key: String,
    nodes: Vec<Node>,
}

/// One node.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Node {
    role: String,
    aws_endpoint: String,
    grpc_endpoint: String,
    pub(crate) pid: u32,
    /// Its files.
    pub(crate) data_dir: PathBuf,
    /// How `writ dev` started it.
    #[serde(skip)]
    command: Vec<String>,
}

impl Node {
    /// The path of a writer's key-encryption key.
    pub(crate) fn kek_file(&self) -> &str {
        self.flag("--kek-file")
    }

    /// The node's region.
    pub(crate) fn region(&self) -> &str {
        self.flag("--region")
    }

    fn flag(&self, name: &str) -> &str {
        self.command.iter().skip_while(|word| *word != name).nth(1).map_or("", String::as_str)
    }

    /// `host:port` of the AWS Query API.
    pub(crate) fn aws(&self) -> &str {
        authority(&self.aws_endpoint)
    }

    /// `host:port` of gRPC.
    pub(crate) fn grpc(&self) -> &str {
        authority(&self.grpc_endpoint)
    }

    /// Its operations.
    pub(crate) fn ops(&self) -> Ops {
        let at = self.command.iter().position(|word| word == "--listen-ops");
        let address = at.and_then(|at| self.command.get(at + 1)).cloned().unwrap_or_default();
        Ops { address, pid: self.pid }
    }

    /// CPU time of its process, in seconds.
    pub(crate) fn cpu_seconds(&self) -> Result<f64, Error> {
        cpu_seconds(self.pid)
    }

    /// Resident memory of its process.
    pub(crate) fn resident_bytes(&self) -> Result<f64, Error> {
        memory_bytes(self.pid, "VmRSS")
    }

    /// The most that was ever resident of its process.
    pub(crate) fn peak_bytes(&self) -> Result<f64, Error> {
        memory_bytes(self.pid, "VmHWM")
    }

    /// Whether it is a read replica.
    pub(crate) fn is_replica(&self) -> bool {
        self.role == "replica"
    }
}

fn authority(endpoint: &str) -> &str {
    endpoint.split_once("://").map_or(endpoint, |(_, rest)| rest).trim_end_matches('/')
}

/// The administrator's key.
#[derive(Clone, Debug)]
pub(crate) struct Key {
    pub(crate) id: String,
    pub(crate) secret: Secret<String>,
}

/// A running cluster.
#[derive(Debug)]
pub(crate) struct Cluster {
    program: PathBuf,
    process: Child,
    /// Of its nodes, in the order of their numbers, if it is relayed.
    pub(crate) relays: Vec<Relay>,
    pub(crate) shape: Shape,
    /// How long it took to get ready.
    pub(crate) start: Duration,
    // Removed when the cluster is dropped.
    directory: TempDir,
    /// The cluster's first account.
    pub(crate) account_id: String,
    /// In the order of their numbers.
    pub(crate) nodes: Vec<Node>,
    /// Those of them, and of others, that were started here and not by `writ dev`.
    own: BTreeMap<u32, Child>,
    /// The first port of each node that has joined. It may not listen yet.
    given_ports: Vec<u16>,
    /// The CA's certificate, PEM.
    pub(crate) ca_pem: String,
    /// Signs everything that is measured.
    pub(crate) key: Key,
}

/// The directory of this program.
pub(crate) fn beside_this_program() -> Result<PathBuf, Error> {
    let program = std::env::current_exe().map_err(|error| Error::Io("find myself", error))?;
    Ok(program.parent().map_or_else(PathBuf::new, Path::to_path_buf))
}

/// Returns `WRIT_BIN`, or else the `writ` beside this program.
pub(crate) fn default_program() -> Result<PathBuf, Error> {
    match std::env::var_os("WRIT_BIN") {
        Some(program) => Ok(program.into()),
        None => Ok(beside_this_program()?.join("writ")),
    }
}

impl Cluster {
    /// Starts a cluster below `place` and waits until it is ready.
    pub(crate) async fn start(program: &Path, place: &Path, shape: Shape) -> Result<Self, Error> {
        let begin = Instant::now();
        let found = std::path::absolute(program).ok().filter(|path| path.is_file());
        let program = found.ok_or_else(|| Error::NoProgram(program.to_owned()))?;
        let Shape { writers, replicas, relayed, all_busy: _ } = shape;
        let base = free_ports(PORTS, &[])?;
        let relays =
            if relayed { start_relays(base, writers + replicas).await? } else { Vec::new() };
        let directory = tempfile::Builder::new().prefix("writ-bench-").tempdir_in(place);
        let directory = directory.map_err(|error| Error::Io("make a directory", error))?;
        let output = directory.path().join("output.log");
        let log = File::create(&output).map_err(|error| Error::Io("create a log", error))?;
        let twin = log.try_clone().map_err(|error| Error::Io("share a log", error))?;
        let mut process = Command::new(&program)
            .arg("dev")
            .args(["--nodes", &writers.to_string(), "--replicas", &replicas.to_string()])
            .args(relayed.then_some("--relayed"))
            .args(["--base-port", &base.to_string(), "--data-dir"])
            .arg(directory.path())
            .env(THREADS, shape.threads().to_string())
            .envs([QUOTAS])
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(twin)
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| Error::Io("start `writ dev`", error))?;
        let ready = described(&mut process, directory.path(), writers + replicas).await?;
        let Some(Description { account_id, access_key_id, secret_access_key, mut nodes }) = ready
        else {
            let text = std::fs::read_to_string(&output).unwrap_or_default();
            return Err(Error::NotStarted(text));
        };
        for node in &mut nodes {
            node.command = command_of(node.pid)?;
        }
        let ca_pem = ca_pem(&directory.path().join("context.toml"))?;
        let key = Key { id: access_key_id, secret: Secret::new(secret_access_key) };
        let start = begin.elapsed();
        let own = BTreeMap::new();
        Ok(Self {
            program,
            process,
            relays,
            shape,
            start,
            directory,
            account_id,
            nodes,
            own,
            given_ports: Vec::new(),
            ca_pem,
            key,
        })
    }

    /// Asks a node to stop, and waits until it has.
    pub(crate) async fn stop_node(&mut self, number: usize) -> Result<(), Error> {
        self.end_node(number, Signal::TERM).await
    }

    /// Ends a node at once, as a crash would.
    pub(crate) async fn kill_node(&mut self, number: usize) -> Result<(), Error> {
        self.end_node(number, Signal::KILL).await
    }

    async fn end_node(&mut self, number: usize, how: Signal) -> Result<(), Error> {
        let pid = self.nodes[number].pid;
        signal(pid, how);
        if let Some(mut child) = self.own.remove(&pid) {
            child.wait().await.map_err(|error| Error::Io("wait for a node", error))?;
            return Ok(());
        }
        // It is a child of `writ dev`, which reaps it.
        let deadline = Instant::now() + STOP_WITHIN;
        while Path::new(&format!("/proc/{pid}")).exists() {
            if Instant::now() > deadline {
                return Err(Error::TooLate(format!("node process {pid} does not end")));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        Ok(())
    }

    /// Starts a node that was ended on its directory, with these variables. It may take a while
    /// to get ready.
    pub(crate) fn start_node(
        &mut self,
        number: usize,
        variables: &[(&str, &str)],
    ) -> Result<(), Error> {
        let (program, arguments) = self.nodes[number]
            .command
            .split_first()
            .ok_or_else(|| Error::NotStarted("a node without a command line".to_owned()))?;
        let mut command = Command::new(program);
        command.args(arguments).envs(variables.iter().copied());
        self.spawn_node(number, command)
    }

    /// Restarts a node under another program, with so many worker threads, and waits for it.
    pub(crate) async fn restart_under(
        &mut self,
        number: usize,
        wrapper: &[&str],
        threads: usize,
    ) -> Result<(), Error> {
        self.stop_node(number).await?;
        let mut command = Command::new("env");
        command.arg(format!("{THREADS}={threads}")).args(wrapper);
        command.args(&self.nodes[number].command).envs([QUOTAS]);
        self.spawn_node(number, command)?;
        crate::ops::ready(&self.nodes[number].ops()).await.map_err(|error| {
            let log = std::fs::read_to_string(self.directory().join("output.log"));
            log.map_or(error, Error::NotStarted)
        })
    }

    fn spawn_node(&mut self, number: usize, command: Command) -> Result<(), Error> {
        let child = self.spawn(command)?;
        let pid = child.id().unwrap_or_default();
        self.nodes[number].pid = pid;
        self.own.insert(pid, child);
        Ok(())
    }

    /// What `writ` prints, run as the administrator.
    pub(crate) async fn operate(&self, arguments: &[&str]) -> Result<String, Error> {
        let done = Command::new(&self.program)
            .args(arguments)
            .env("WRIT_CONTEXT_FILE", self.directory.path().join("context.toml"))
            .env("AWS_ACCESS_KEY_ID", &self.key.id)
            .env("AWS_SECRET_ACCESS_KEY", self.key.secret.expose())
            .output()
            .await
            .map_err(|error| Error::Io("run `writ`", error))?;
        if !done.status.success() {
            return Err(Error::Operator(String::from_utf8_lossy(&done.stderr).into_owned()));
        }
        Ok(String::from_utf8_lossy(&done.stdout).into_owned())
    }

    /// Makes so many accounts.
    pub(crate) async fn make_accounts(&self, count: u64) -> Result<Vec<AccountId>, Error> {
        let mut accounts = Vec::new();
        for number in 1..=count {
            let id = format!("{number:012}");
            self.operate(&["account", "create", &id]).await?;
            accounts.push(id.parse().map_err(|_| Error::History(format!("account {id}")))?);
        }
        Ok(accounts)
    }

    /// Starts a further read replica, with these variables.
    pub(crate) async fn join_node(&mut self, variables: &[(&str, &str)]) -> Result<Ops, Error> {
        let token = self.operate(&["token", "create", "--role", "replica"]).await?;
        let base = free_ports(OPS_PORT + 1, &self.given_ports)?;
        self.given_ports.push(base);
        let local = |port: u16| format!("127.0.0.1:{}", base + port);
        let mut command = Command::new(&self.program);
        command
            .args(["server", "--role", "replica", "--data-dir"])
            .arg(self.directory.path().join(format!("late-{}", self.own.len())))
            .args(["--listen-aws", &local(0), "--listen-grpc", &local(GRPC_PORT)])
            .args(["--listen-ops", &local(OPS_PORT), "--join", self.first().grpc()])
            .envs(variables.iter().copied())
            .env("WRIT_JOIN_TOKEN", token.trim());
        let child = self.spawn(command)?;
        let pid = child.id().unwrap_or_default();
        self.own.insert(pid, child);
        Ok(Ops { address: local(OPS_PORT), pid })
    }

    fn spawn(&self, mut command: Command) -> Result<Child, Error> {
        let output = self.directory.path().join("output.log");
        let log = File::options().append(true).open(output);
        let log = log.map_err(|error| Error::Io("open a log", error))?;
        let twin = log.try_clone().map_err(|error| Error::Io("share a log", error))?;
        command.stdin(Stdio::null()).stdout(log).stderr(twin).kill_on_drop(true);
        command.env(THREADS, self.shape.threads().to_string());
        if std::env::var_os("WRIT_LOG").is_none() {
            command.env("WRIT_LOG", "warn");
        }
        command.spawn().map_err(|error| Error::Io("start a node", error))
    }

    /// A directory that is removed with the cluster.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The node that takes the measured writes.
    pub(crate) fn first(&self) -> &Node {
        self.nodes.first().expect("a description without nodes is not taken")
    }

    /// Waits until every node has what any has.
    pub(crate) async fn agree(&self) -> Result<(), Error> {
        let mut first = Grpc::connect(self.first().grpc(), &self.ca_pem, &self.key).await?;
        first.wait(String::new()).await
    }

    /// Waits until the nodes have finished their background work, such as recording uses.
    pub(crate) async fn idle(&self) -> Result<(), Error> {
        let used = || self.nodes.iter().map(Node::cpu_seconds).sum::<Result<f64, Error>>();
        loop {
            let before = used()?;
            tokio::time::sleep(IDLE_FOR).await;
            if used()? - before < IDLE_SECONDS_MAX * self.nodes.len() as f64 {
                return self.agree().await;
            }
        }
    }

    /// The read replica.
    pub(crate) fn replica(&self) -> &Node {
        self.nodes.iter().find(|node| node.is_replica()).unwrap_or(self.first())
    }

    /// Asks the cluster to stop, and ends what is left.
    pub(crate) async fn stop(&mut self) {
        let own: Vec<u32> = self.own.keys().copied().collect();
        for pid in &own {
            signal(*pid, Signal::TERM);
        }
        for mut child in std::mem::take(&mut self.own).into_values() {
            if tokio::time::timeout(STOP_WITHIN, child.wait()).await.is_err() {
                // A process that is gone already is what is wanted.
                let _ = child.kill().await;
            }
        }
        self.nodes.retain(|node| !own.contains(&node.pid));
        if let Some(pid) = self.process.id() {
            signal(pid, Signal::INT);
        }
        if tokio::time::timeout(STOP_WITHIN, self.process.wait()).await.is_ok() {
            return;
        }
        // It did not stop its nodes either. A process that is gone already is what is wanted.
        let _ = self.process.kill().await;
        for node in &self.nodes {
            signal(node.pid, Signal::KILL);
        }
    }
}

fn command_of(pid: u32) -> Result<Vec<String>, Error> {
    let words = std::fs::read_to_string(format!("/proc/{pid}/cmdline"));
    let words = words.map_err(|error| Error::Io("read a node's command line", error))?;
    Ok(words.trim_end_matches('\0').split('\0').map(str::to_owned).collect())
}

async fn start_relays(base: u16, count: usize) -> Result<Vec<Relay>, Error> {
    let mut relays = Vec::new();
    for number in 0..count {
        let node = base + u16::try_from(number).unwrap_or_default() * NODE_PORTS;
        let local = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, node + port));
        relays.push(Relay::start(local(RELAY_PORT), local(GRPC_PORT)).await?);
    }
    Ok(relays)
}

/// Returns a field of a process's status, such as `VmRSS`.
pub(crate) fn memory_bytes(pid: u32, field: &str) -> Result<f64, Error> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/status"));
    Ok(kib_field(&text.map_err(|error| Error::Io("read a node's memory", error))?, field))
}

/// Returns the bytes of a line `FIELD: NUMBER kB`.
pub(crate) fn kib_field(text: &str, field: &str) -> f64 {
    let line = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<f64>().ok());
    kib.unwrap_or_default() * 1024.0
}

/// `dev.json` once it is whole and the cluster ready; nothing if the cluster ended before.
async fn described(
    process: &mut Child,
    directory: &Path,
    count: usize,
) -> Result<Option<Description>, Error> {
    let path = directory.join("dev.json");
    let deadline = Instant::now() + START_WITHIN;
    while Instant::now() < deadline {
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        // Half a file does not parse.
        if let Ok(description) = serde_json::from_str::<Description>(&text) {
            if description.nodes.len() < count {
                return Err(Error::Description(path, "nodes are missing".to_owned()));
            }
            return Ok(Some(description));
        }
        let ended = process.try_wait().map_err(|error| Error::Io("ask for `writ dev`", error))?;
        if ended.is_some() {
            break;
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
    Ok(None)
}

fn ca_pem(path: &Path) -> Result<String, Error> {
    let text = std::fs::read_to_string(path).map_err(|error| Error::Io("read a context", error))?;
    let wrong = |why: &str| Error::Description(path.to_owned(), why.to_owned());
    let table: toml::Table = text.parse().map_err(|_| wrong("no TOML"))?;
    let pem = table.get("ca_pem").and_then(toml::Value::as_str);
    Ok(pem.ok_or_else(|| wrong("no ca_pem"))?.to_owned())
}

/// The first port of a block in which nothing listens.
fn free_ports(count: u16, given: &[u16]) -> Result<u16, Error> {
    let is_free = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    let blocks: Vec<u16> = (FIRST_PORT..LAST_PORT).step_by(usize::from(count)).collect();
    // Runs side by side begin at different blocks, so that they seldom want the same one.
    let first = std::process::id() as usize % blocks.len();
    let mut blocks = blocks.iter().cycle().skip(first).take(blocks.len());
    // Downwards: a relay ends the search before it binds a port that a starting node needs.
    let free =
        blocks.find(|base| !given.contains(base) && (**base..**base + count).rev().all(is_free));
    free.copied().ok_or(Error::NoPorts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_its_host_and_port() {
        for endpoint in ["http://127.0.0.1:1", "http://127.0.0.1:1/", "127.0.0.1:1"] {
            assert_eq!(authority(endpoint), "127.0.0.1:1");
        }
    }
}
