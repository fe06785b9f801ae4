//! Runs nginx, OPA and Cerbos, each without authentication, request logs or telemetry.

use std::{collections::BTreeMap, fs, path::Path, process::Command};

use serde_json::json;

use super::{
    PRINCIPALS,
    data::{GROUPS, buckets, user_arn},
};
use crate::{
    error::Error,
    install,
    process::{Server, free_addresses},
};

/// The path of OPA's decision. Version 0 of its API takes and returns bare documents.
pub(super) const OPA_PATH: &str = "/v0/data/bench/allow";
/// Each lookup is by key, so a decision does not depend on the number of grants.
const REGO: &str = r#"package bench

default allow := false

allow if data.grants[data.groups[input.principal]][input.action][split(input.resource, "/")[0]]
"#;

/// nginx returns a fixed reply. It shows the cost of the network and the client.
pub(super) async fn nginx(place: &Path) -> Result<Server, Error> {
    let (program, [address]) = (install::from_conda("nginx", "1.31").await?, free_addresses()?);
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let temporary = temporary.map(|kind| format!("{kind}_temp_path {kind};")).concat();
    // Only root has workers of another user, and its default names a group that Debian lacks.
    let config = format!(
        r#"user root; daemon off; worker_processes auto; pid nginx.pid; events {{}}
        http {{
            access_log off; keepalive_requests 1000000000; {temporary}
            server {{ listen {address} reuseport; return 200 '{{"allowed":true}}'; }}
        }}"#
    );
    let prepare = |directory: &Path| {
        fs::write(directory.join("nginx.conf"), config)?;
        let mut command = Command::new(program);
        command.arg("-p").arg(directory).args(["-c", "nginx.conf", "-e", "stderr"]);
        Ok(command)
    };
    Server::spawn(place, address, prepare)?.listening().await
}

/// OPA holds the same users and grants as Writ, as data.
pub(super) async fn opa(place: &Path, account: &str) -> Result<Server, Error> {
    let (program, [address]) = (install::from_conda("opa", "1.17").await?, free_addresses()?);
    let group = |number| format!("group-{}", number % GROUPS);
    let groups: BTreeMap<_, _> =
        (0..PRINCIPALS).map(|number| (user_arn(account, number), group(number))).collect();
    let allowed: BTreeMap<_, _> =
        buckets().map(|bucket| (format!("arn:aws:s3:::{bucket}"), true)).collect();
    let grants: BTreeMap<_, _> =
        (0..GROUPS).map(|number| (group(number), json!({"s3:GetObject": allowed}))).collect();
    let prepare = |directory: &Path| {
        let data = json!({"groups": groups, "grants": grants});
        fs::write(directory.join("data.json"), data.to_string())?;
        fs::write(directory.join("bench.rego"), REGO)?;
        let mut command = Command::new(program);
        command.args(["run", "--server", "--skip-version-check", "--log-level=error"]);
        command.arg("--optimize-store-for-read-speed").arg(format!("--addr={address}"));
        command.args(["data.json", "bench.rego"]).current_dir(directory).env("GOGC", "800");
        Ok(command)
    };
    Server::spawn(place, address, prepare)?.listening().await
}

/// Each bucket is a resource kind with one rule, which is the cheapest model for Cerbos.
pub(super) async fn cerbos(place: &Path) -> Result<Server, Error> {
    let (program, [http, grpc]) = (install::cerbos().await?, free_addresses()?);
    let roles: Vec<_> = (0..GROUPS).map(|number| format!("group-{number}")).collect();
    let rule = json!({"actions": ["s3:GetObject"], "effect": "EFFECT_ALLOW", "roles": roles});
    let prepare = |directory: &Path| {
        for bucket in buckets() {
            let policy = json!({"version": "default", "resource": bucket, "rules": [rule]});
            let file = json!({"apiVersion": "api.cerbos.dev/v1", "resourcePolicy": policy});
            fs::write(directory.join(format!("{bucket}.json")), file.to_string())?;
        }
        let mut command = Command::new(program);
        command
            .args(["server", "--log-level=error", "--set=telemetry.disabled=true"])
            .arg(format!("--set=server.httpListenAddr={http}"))
            .arg(format!("--set=server.grpcListenAddr={grpc}"))
            .arg(format!("--set=storage.disk.directory={}", directory.display()))
            .envs([("CERBOS_NO_TELEMETRY", "1"), ("GOGC", "800")]);
        Ok(command)
    };
    Server::spawn(place, http, prepare)?.listening().await
}
