//! Finds the commit for `writ version`: `WRIT_COMMIT`, else the checkout's `HEAD`, else "unknown".

use std::{env, path::Path, process::Command};

fn main() {
    println!("cargo::rerun-if-env-changed=WRIT_COMMIT");
    let given = env::var("WRIT_COMMIT").ok().filter(|commit| !commit.is_empty());
    match given.or_else(head) {
        None => println!("cargo::rustc-env=BUILD_COMMIT=unknown"),
        Some(commit) if commit.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
            println!("cargo::rustc-env=BUILD_COMMIT={commit:.8}");
        }
        Some(other) => println!("cargo::error=WRIT_COMMIT must be a commit hash, not {other:?}"),
    }
}

fn head() -> Option<String> {
    for name in ["HEAD", "refs/heads", "reftable"] {
        let path = rev_parse(&["--git-path", name])?;
        // A missing path would make Cargo rebuild this crate every time.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    rev_parse(&["--verify", "HEAD"])
}

fn rev_parse(arguments: &[&str]) -> Option<String> {
    // Without `--git-dir`, sources unpacked inside another repository would get its commit.
    let mut git = Command::new("git");
    let output = git.args(["--git-dir=../../.git", "rev-parse"]).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
