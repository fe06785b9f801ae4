//! Installs the servers that Writ is compared with, beside this program.

use std::{
    io,
    path::{Path, PathBuf},
};

use tokio::process::Command;

use crate::{cluster::beside_this_program, error::Error};

const CERBOS: &str = "0.55.0";

/// Returns a program of the conda-forge package with the same name.
pub(crate) async fn from_conda(name: &str, version: &str) -> Result<PathBuf, Error> {
    let prefix = beside_this_program()?.join(format!("{name}-{version}"));
    let mut install = Command::new("micromamba");
    install.args([
        "create",
        "--yes",
        "--override-channels",
        "--channel",
        "conda-forge",
        "--prefix",
    ]);
    install.arg(&prefix).arg(format!("{name}={version}"));
    unless_present(&prefix.join("bin").join(name), install, "install a peer with micromamba").await
}

/// Returns Cerbos, from its makers' npm package.
pub(crate) async fn cerbos() -> Result<PathBuf, Error> {
    let name =
        if cfg!(target_arch = "aarch64") { "cerbos-linux-arm64" } else { "cerbos-linux-x64" };
    let prefix = beside_this_program()?.join(format!("cerbos-{CERBOS}"));
    let mut install = Command::new("npm");
    install.args(["install", "--no-audit", "--ignore-scripts", "--prefix"]).arg(&prefix);
    install.arg(format!("@cerbos/{name}@{CERBOS}"));
    let program = prefix.join(format!("node_modules/@cerbos/{name}/{name}"));
    unless_present(&program, install, "install Cerbos with npm").await
}

async fn unless_present(
    program: &Path,
    mut install: Command,
    step: &'static str,
) -> Result<PathBuf, Error> {
    if !program.exists() {
        let done = install.output().await.map_err(|error| Error::Io(step, error))?;
        if !done.status.success() {
            return Err(Error::Io(step, io::Error::other(String::from_utf8_lossy(&done.stderr))));
        }
    }
    Ok(program.to_owned())
}
