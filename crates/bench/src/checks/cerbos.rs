//! Runs Cerbos, a policy decision server, with the same grants as Writ has.
//!
//! Each bucket is a resource kind with one rule and no condition, which is the cheapest model for
//! Cerbos. It runs without authentication, request logs or telemetry.

use std::{
    fs, io,
    net::TcpListener,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use serde_json::json;
use tempfile::TempDir;
use tokio::{
    net::TcpStream,
    process::{Child, Command},
    time::{sleep, timeout},
};

use super::data::{GROUPS, buckets};
use crate::{cluster::beside_this_program, error::Error};

const VERSION: &str = "0.55.0";
const START_WITHIN: Duration = Duration::from_secs(60);

/// The installed program.
pub(super) struct Cerbos(PathBuf);

/// A server. Dropping it ends the process.
pub(super) struct Running {
    pub(super) address: String,
    _process: Child,
    _directory: TempDir,
}

impl Cerbos {
    /// Installs the npm package of Cerbos's makers beside this program, unless it is there.
    pub(super) async fn install() -> Result<Self, Error> {
        let name =
            if cfg!(target_arch = "aarch64") { "cerbos-linux-arm64" } else { "cerbos-linux-x64" };
        let prefix = beside_this_program()?.join(format!("cerbos-{VERSION}"));
        let program = prefix.join(format!("node_modules/@cerbos/{name}/{name}"));
        if !program.exists() {
            let mut npm = Command::new("npm");
            npm.args(["install", "--no-audit", "--ignore-scripts", "--prefix"]).arg(&prefix);
            let done = npm.arg(format!("@cerbos/{name}@{VERSION}")).output().await;
            let done = done.map_err(|error| Error::Io("run npm to install Cerbos", error))?;
            if !done.status.success() {
                let cause = io::Error::other(String::from_utf8_lossy(&done.stderr));
                return Err(Error::Io("install Cerbos", cause));
            }
        }
        Ok(Self(program))
    }

    pub(super) async fn start(&self, place: &Path) -> Result<Running, Error> {
        let running = self.spawn(place).map_err(|error| Error::Io("start Cerbos", error))?;
        let listening = timeout(START_WITHIN, async {
            while TcpStream::connect(&running.address).await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
        });
        listening.await.map_err(|_| Error::TooLate("Cerbos did not start".to_owned()))?;
        Ok(running)
    }

    fn spawn(&self, place: &Path) -> io::Result<Running> {
        let directory = tempfile::Builder::new().prefix("cerbos-").tempdir_in(place)?;
        let roles: Vec<_> = (0..GROUPS).map(|number| format!("group-{number}")).collect();
        let rule = json!({"actions": ["s3:GetObject"], "effect": "EFFECT_ALLOW", "roles": roles});
        for bucket in buckets() {
            let policy = json!({"version": "default", "resource": bucket, "rules": [rule]});
            let file = json!({"apiVersion": "api.cerbos.dev/v1", "resourcePolicy": policy});
            fs::write(directory.path().join(format!("{bucket}.json")), file.to_string())?;
        }
        let ports = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
        let (http, grpc) = (ports[0].local_addr()?, ports[1].local_addr()?);
        drop(ports);
        let process = Command::new(&self.0)
            .args(["server", "--log-level=error", "--set=telemetry.disabled=true"])
            .arg(format!("--set=server.httpListenAddr={http}"))
            .arg(format!("--set=server.grpcListenAddr={grpc}"))
            .arg(format!("--set=storage.disk.directory={}", directory.path().display()))
            .env("CERBOS_NO_TELEMETRY", "1")
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        Ok(Running { address: http.to_string(), _process: process, _directory: directory })
    }
}
