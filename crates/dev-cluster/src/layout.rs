//! The directory and the ports of a development cluster, and the files that describe it to clients.
//!
//! **Invariants.** Files with keys are readable by their owner only and appear whole.
//!
//! **Must not know:** processes, calls.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs::{self, File, TryLockError},
    io,
    net::{Ipv4Addr, TcpListener},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use cli_common::context::{Context, ContextNode};
use data_encoding::HEXLOWER;
use model::Secret;
use serde_json::{Value, json};
use server::{
    config::Role,
    engine::data_dir::{self, LocalNode},
    runtime::random,
};
use tokio::net::TcpSocket;

use super::{Account, ClusterArguments, DevArguments, DevError, Place};

const KEK_FILE: &str = "kek";
const LOCK_FILE: &str = "dev.lock";
const SHAPE_FILE: &str = "shape.json";
const ACCOUNT_FILE: &str = "account.json";
pub(super) const RESULT_FILE: &str = "dev.json";
const CONTEXT_FILE: &str = "context.toml";
/// What a shell reads to use the cluster: `. DIRECTORY/env`.
const ENV_FILE: &str = "env";
/// The region all nodes are in.
pub(super) const REGION: &str = "local";
/// The service at which `writ dev run` passes calls to one node.
pub(super) const WATCHED: u16 = 4;
/// The first node's service at which `writ dev` serves the shared endpoint.
const SHARED: u16 = 5;

/// Where everything of a cluster is.
pub(super) struct Layout {
    directory: PathBuf,
    base_port: u16,
    relayed: bool,
    places: Vec<Place>,
    resumed: bool,
    has_endpoint: bool,
    /// A temporary cluster's ports, by node and service. Each is bound without listening, so the
    /// kernel gives it to no other program, also while its node is down.
    reserved: BTreeMap<(u32, u16), (TcpSocket, u16)>,
    /// The configuration file of all nodes.
    pub(super) config: Option<PathBuf>,
    /// Whether a new cluster permits static replicas, which a later start with a lag needs.
    pub(super) permits_static: bool,
    /// Whether the replicas are static, so that a lag shows stale answers and ends no lease.
    pub(super) has_static_replicas: bool,
}

impl Layout {
    /// Takes a directory, or the cluster that is in it.
    pub(super) fn open(arguments: &DevArguments) -> Result<Self, DevError> {
        data_dir::create_dir(&arguments.data_dir)?;
        let directory = absolute(&arguments.data_dir)?;
        let DevArguments { base_port, relayed, .. } = *arguments;
        let ClusterArguments { nodes, replicas, config, .. } = arguments.cluster.clone();
        let mut layout = Self {
            directory,
            base_port,
            relayed,
            places: Vec::new(),
            resumed: false,
            has_endpoint: arguments.cluster.has_endpoint(),
            reserved: BTreeMap::new(),
            config,
            permits_static: !arguments.cluster.settings().profile.chooses_for_outages(),
            has_static_replicas: arguments.cluster.lag.is_some()
                && !arguments.cluster.limits_staleness(),
        };
        let (writers, replicas) = match layout.read_json(SHAPE_FILE)? {
            None => (nodes.unwrap_or(3), replicas.unwrap_or(1)),
            Some(shape) => layout.check_shape(&shape, &arguments.cluster)?,
        };
        let shape = json!({ "writers": writers, "replicas": replicas });
        data_dir::write(&layout.directory, SHAPE_FILE, shape.to_string().as_bytes())?;
        layout.places = (1..=writers + replicas)
            .map(|number| {
                let role = if number <= writers { Role::Writer } else { Role::Replica };
                Place { number, role }
            })
            .collect();
        layout.resumed = layout.places.iter().all(|place| layout.has_joined(place));
        if !layout.kek_file().exists() {
            let key: [u8; 32] = random::bytes();
            let hex = HEXLOWER.encode(&key);
            data_dir::write(&layout.directory, KEK_FILE, hex.as_bytes())?;
        }
        Ok(layout)
    }

    fn check_shape(
        &self,
        shape: &Value,
        arguments: &ClusterArguments,
    ) -> Result<(u32, u32), DevError> {
        let count = |name: &str| {
            let count = shape.get(name).and_then(Value::as_u64);
            let count = count.and_then(|count| u32::try_from(count).ok());
            count.ok_or_else(|| self.damaged(SHAPE_FILE, format!("`{name}` is missing")))
        };
        let (writers, replicas) = (count("writers")?, count("replicas")?);
        let same = arguments.nodes.unwrap_or(writers) == writers
            && arguments.replicas.unwrap_or(replicas) == replicas;
        if same {
            return Ok((writers, replicas));
        }
        let path = self.directory.clone();
        let (writers, replicas) = (writers as usize, replicas as usize);
        Err(DevError::Different { path, writers, replicas })
    }

    /// Makes the cluster a temporary one, on ports that the kernel chooses.
    pub(super) fn reserve_ports(&mut self) -> io::Result<()> {
        let of_node = |place: &Place| [0, 1, 2, WATCHED].map(|service| (place.number, service));
        for key in self.places.iter().flat_map(of_node).chain([(1, SHARED)]) {
            let socket = TcpSocket::new_v4()?;
            socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
            socket.set_reuseaddr(true)?;
            let port = socket.local_addr()?.port();
            self.reserved.insert(key, (socket, port));
        }
        Ok(())
    }

    pub(super) fn is_temporary(&self) -> bool {
        !self.reserved.is_empty()
    }

    /// Returns the file for the output of a temporary cluster's nodes.
    pub(super) fn log_file(&self) -> PathBuf {
        self.directory.join("nodes.log")
    }

    /// Returns `host:port` of the endpoint in front of all nodes, if there is one.
    pub(super) fn shared_endpoint(&self) -> Option<String> {
        self.places.first().filter(|_| self.has_endpoint).map(|first| self.address(first, SHARED))
    }

    /// Fails if a port is taken. Another cluster's nodes would answer the readiness probes there.
    pub(super) fn check_ports(&self) -> Result<(), DevError> {
        for place in &self.places {
            for address in (0..3).map(|service| self.address(place, service)) {
                TcpListener::bind(&address).map_err(|error| DevError::Listen(address, error))?;
            }
        }
        Ok(())
    }

    /// Every node's place, in order.
    pub(super) fn places(&self) -> &[Place] {
        &self.places
    }

    /// Whether all nodes have been there before.
    pub(super) fn resumed(&self) -> bool {
        self.resumed
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(super) fn kek_file(&self) -> PathBuf {
        self.directory.join(KEK_FILE)
    }

    pub(super) fn node_dir(&self, place: &Place) -> PathBuf {
        node_dir(&self.directory, place.number)
    }

    /// `host:port` of a node's AWS API (0), gRPC (1) or operations (2).
    pub(super) fn address(&self, place: &Place, service: u16) -> String {
        if let Some((_, port)) = self.reserved.get(&(place.number, service)) {
            return format!("127.0.0.1:{port}");
        }
        let number = u16::try_from(place.number).unwrap_or(u16::MAX);
        let offset = number.saturating_sub(1).saturating_mul(10).saturating_add(service);
        format!("127.0.0.1:{}", self.base_port.saturating_add(offset))
    }

    /// `host:port` at which other nodes reach a node's gRPC, where it is not what it listens on.
    pub(super) fn relay(&self, place: &Place) -> Option<String> {
        self.relayed.then(|| self.address(place, 3))
    }

    /// Whether the node is a member of the cluster already.
    pub(super) fn has_joined(&self, place: &Place) -> bool {
        self.node_dir(place).join("node.toml").exists()
    }

    /// Who a node became.
    pub(super) fn home(&self, place: &Place) -> Result<LocalNode, DevError> {
        let directory = self.node_dir(place);
        let home = LocalNode::load(&directory)?;
        home.ok_or_else(|| self.damaged("node.toml", "it is missing".to_owned()))
    }

    /// The account, if it was made before.
    pub(super) fn account(&self) -> Result<Option<Account>, DevError> {
        let Some(file) = self.read_json(ACCOUNT_FILE)? else { return Ok(None) };
        let field = |name: &str| {
            let text = file.get(name).and_then(Value::as_str).map(str::to_owned);
            text.ok_or_else(|| self.damaged(ACCOUNT_FILE, format!("`{name}` is missing")))
        };
        Ok(Some(Account {
            account_id: field("account_id")?,
            access_key_id: field("access_key_id")?,
            secret_access_key: Secret::new(field("secret_access_key")?),
        }))
    }

    /// Keeps the account's key: it is shown only once.
    pub(super) fn save_account(&self, account: &Account) -> Result<(), DevError> {
        let file = account_json(account);
        Ok(data_dir::write(&self.directory, ACCOUNT_FILE, file.to_string().as_bytes())?)
    }

    /// Writes `env`, and then `dev.json`, which shows that the cluster is ready.
    pub(super) fn publish(
        &self,
        account: &Account,
        pids: &[u32],
        root_link: Option<&str>,
    ) -> Result<(), DevError> {
        let mut nodes = Vec::new();
        for (place, pid) in self.places.iter().zip(pids) {
            let home = self.home(place)?;
            nodes.push(json!({
                "id": home.node,
                "role": home.role.as_str(),
                "region": home.region,
                "aws_endpoint": format!("http://{}", self.address(place, 0)),
                "grpc_endpoint": format!("https://{}", self.address(place, 1)),
                "pid": pid,
                "data_dir": self.node_dir(place).display().to_string(),
            }));
        }
        data_dir::write(&self.directory, ENV_FILE, self.exports(account).as_bytes())?;
        let mut result = account_json(account);
        if let Some(fields) = result.as_object_mut() {
            fields.insert("nodes".to_owned(), Value::Array(nodes));
            fields.insert("root_link".to_owned(), root_link.into());
            if let Some(address) = self.shared_endpoint() {
                fields.insert("endpoint".to_owned(), format!("http://{address}").into());
            }
        }
        Ok(data_dir::write(&self.directory, RESULT_FILE, format!("{result:#}\n").as_bytes())?)
    }

    /// Updates `dev.json` after a node's restart.
    pub(super) fn publish_pid(&self, place: &Place, pid: Option<u32>) -> Result<(), DevError> {
        let Some(mut result) = self.read_json(RESULT_FILE)? else { return Ok(()) };
        if let Some(field) = result.pointer_mut(&format!("/nodes/{}/pid", place.number - 1)) {
            *field = pid.into();
        }
        Ok(data_dir::write(&self.directory, RESULT_FILE, format!("{result:#}\n").as_bytes())?)
    }

    /// Writes the context file, with which `writ` commands act as the root user.
    pub(super) fn save_context(&self, account: &Account) -> Result<(), DevError> {
        let (mut nodes, mut ca_pem) = (Vec::new(), String::new());
        for place in &self.places {
            let home = self.home(place)?;
            nodes.push(ContextNode {
                id: home.node,
                role: home.role.as_str().to_owned(),
                region: home.region,
                grpc: self.address(place, 1),
            });
            ca_pem = home.ca_pem;
        }
        let Account { account_id: _, access_key_id, secret_access_key } = account;
        let context = Context::write(&ca_pem, &nodes, access_key_id, secret_access_key);
        Ok(data_dir::write(&self.directory, CONTEXT_FILE, context.as_bytes())?)
    }

    pub(super) fn context_file(&self) -> PathBuf {
        self.directory.join(CONTEXT_FILE)
    }

    /// The cluster is not (any more) what `dev.json` says.
    pub(super) fn withdraw(&self) {
        let path = self.directory.join(RESULT_FILE);
        if let Err(error) = fs::remove_file(&path)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, path = %path.display(), "cannot remove");
        }
    }

    /// Returns the addresses and credentials to print once the cluster runs.
    pub(super) fn greeting(&self, account: &Account, root_link: Option<&str>) -> String {
        let mut text = String::new();
        let mut line = |line: std::fmt::Arguments<'_>| {
            writeln!(text, "{line}").expect("a String takes any text");
        };
        for place in &self.places {
            let (aws, grpc) = (self.address(place, 0), self.address(place, 1));
            let role = place.role.as_str();
            line(format_args!("node {:2}  {role:7}  http://{aws}  grpc {grpc}", place.number));
        }
        line(format_args!("\n{}", self.exports(account)));
        // These lines are shell comments, so users can paste them together with the exports.
        line(format_args!("# Try a partition: `writ dev cut NODE`, then `writ dev heal`"));
        if let Some(first) = self.places.first() {
            let url = with_host_name(&format!("http://{}/console/", self.address(first, 0)));
            line(format_args!("# Web console: {url}"));
        }
        if let Some(link) = root_link {
            line(format_args!("# Set the root e-mail address and password, once:\n# {link}"));
        }
        text
    }

    /// Returns the variables with which AWS's clients use the cluster as an account's root user.
    pub(super) fn aws_variables(&self, account: &Account) -> [(&'static str, String); 5] {
        let first = self.places.first().map(|place| self.address(place, 0));
        let endpoint = self.shared_endpoint().or(first).unwrap_or_default();
        [
            ("AWS_ENDPOINT_URL", format!("http://{endpoint}")),
            ("AWS_REGION", "us-east-1".to_owned()),
            ("AWS_DEFAULT_REGION", "us-east-1".to_owned()),
            ("AWS_ACCESS_KEY_ID", account.access_key_id.clone()),
            ("AWS_SECRET_ACCESS_KEY", account.secret_access_key.expose().clone()),
        ]
    }

    /// Returns the shell commands with which AWS's clients and `writ` use the cluster.
    pub(super) fn exports(&self, account: &Account) -> String {
        let aws =
            self.aws_variables(account).map(|(name, value)| format!("export {name}={value}\n"));
        format!("{}export WRIT_CONTEXT_FILE='{}'\n", aws.concat(), self.context_file().display())
    }

    pub(super) fn read_json(&self, name: &str) -> Result<Option<Value>, DevError> {
        let path = self.directory.join(name);
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(self.damaged(name, error.to_string())),
        };
        // The parser's message gives a line and a column, never the text.
        let value = serde_json::from_str(&text);
        value.map(Some).map_err(|error| self.damaged(name, error.to_string()))
    }

    fn damaged(&self, name: &str, why: String) -> DevError {
        DevError::Damaged { path: self.directory.join(name), why }
    }
}

/// Reserves the directory for this process, until the returned file is closed.
pub(super) fn lock(directory: &Path) -> Result<File, DevError> {
    data_dir::create_dir(directory)?;
    let path = directory.join(LOCK_FILE);
    let failed =
        |error: io::Error| DevError::Damaged { path: path.clone(), why: error.to_string() };
    let file = File::options().create(true).append(true).mode(0o600).open(&path).map_err(failed)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(DevError::Running(directory.to_owned())),
        Err(TryLockError::Error(error)) => Err(failed(error)),
    }
}

/// Returns a node's data directory within the cluster's directory.
pub(super) fn node_dir(directory: &Path, number: u32) -> PathBuf {
    directory.join(format!("node{number}"))
}

/// Replaces the loopback address in a URL, because passkeys need a host name.
pub(super) fn with_host_name(url: &str) -> String {
    url.replacen("//127.0.0.1:", "//localhost:", 1)
}

pub(super) fn account_json(account: &Account) -> Value {
    json!({
        "account_id": account.account_id,
        "access_key_id": account.access_key_id,
        "secret_access_key": account.secret_access_key.expose(),
    })
}

fn absolute(path: &Path) -> Result<PathBuf, DevError> {
    fs::canonicalize(path)
        .map_err(|error| DevError::Damaged { path: path.to_owned(), why: error.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(directory: &Path, nodes: Option<u32>) -> DevArguments {
        let cluster = ClusterArguments {
            config: None,
            demo: false,
            import: Vec::new(),
            nodes,
            replicas: nodes.map(|_| 1),
            account_id: "123456789012".parse().unwrap(),
            lag: None,
            has_endless_lag: false,
            route: None,
        };
        DevArguments { cluster, data_dir: directory.to_owned(), base_port: 7400, relayed: false }
    }

    #[test]
    fn a_directory_keeps_its_shape() {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::open(&arguments(directory.path(), Some(2))).unwrap();
        let roles: Vec<_> = layout.places().iter().map(|place| place.role.as_str()).collect();
        assert_eq!(roles, ["writer", "writer", "replica"]);
        assert!(!layout.resumed());
        let again = Layout::open(&arguments(directory.path(), None)).unwrap();
        assert_eq!(again.places(), layout.places());
        let other = Layout::open(&arguments(directory.path(), Some(3)));
        assert!(matches!(other, Err(DevError::Different { writers: 2, replicas: 1, .. })));
    }

    #[test]
    fn the_key_encryption_key_is_made_once() {
        let directory = tempfile::tempdir().unwrap();
        let key = || {
            let layout = Layout::open(&arguments(directory.path(), None)).unwrap();
            fs::read_to_string(layout.kek_file()).unwrap()
        };
        let first = key();
        assert_eq!((first.len(), key()), (64, first));
    }

    #[test]
    fn ports_are_ten_apart_and_the_account_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::open(&arguments(directory.path(), None)).unwrap();
        let place = Place { number: 3, role: Role::Writer };
        assert_eq!(layout.address(&place, 2), "127.0.0.1:7422");
        assert_eq!(layout.relay(&place), None);
        let relayed = DevArguments { relayed: true, ..arguments(directory.path(), None) };
        let relayed = Layout::open(&relayed).unwrap();
        assert_eq!(relayed.relay(&place).as_deref(), Some("127.0.0.1:7423"));
        let account = Account {
            account_id: "1".to_owned(),
            access_key_id: "A".to_owned(),
            secret_access_key: Secret::new("s".to_owned()),
        };
        assert_eq!(layout.account().unwrap(), None);
        layout.save_account(&account).unwrap();
        assert_eq!(layout.account().unwrap(), Some(account));
    }
}
