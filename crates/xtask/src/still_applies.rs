//! Checks that every mutation and planted bug still compiles, and that each mutation's tests exist.
//! It runs none of those tests.
//!
//! **Invariants.** The copy has another version than the checkout. So it shares the compiled
//! dependencies in the build directory, but never replaces an artifact of Writ's own crates.

use std::{collections::BTreeMap, process::Command};

use crate::{
    mutate::{Copy, Mutation},
    mutations, plant, switch,
    workspace::{Error, Workspace},
};

/// Returns one finding for each failed build and each missing test.
///
/// # Errors
/// When the copy cannot be made, or Cargo cannot be run.
pub fn check(workspace: &Workspace) -> Result<Vec<String>, Error> {
    let mut findings = missing_tests(workspace)?;
    let copy = Copy::of(workspace)?;
    let manifest = workspace.text("Cargo.toml")?.unwrap_or_default();
    let version = concat!("version = \"", env!("CARGO_PKG_VERSION"), "\"");
    copy.write("Cargo.toml", &manifest.replacen(version, "version = \"0.0.0-mutated\"", 1))?;
    let mut files = plant::edited_files(workspace)?;
    let mut left = switch::add(workspace, &Vec::from_iter(mutations::all()), &mut files)?;
    let mut changed = Vec::<&str>::new();
    // Mutations of the same text cannot be in one build, so some wait for a later round.
    loop {
        let count = left.len();
        left = apply(workspace, left, &mut files)?;
        if left.len() == count && files.is_empty() {
            findings.extend(left.iter().map(|it| format!("`{}` does not apply", it.name)));
            return Ok(findings);
        }
        for path in changed.drain(..) {
            copy.write(path, &workspace.text(path)?.unwrap_or_default())?;
        }
        for (path, text) in std::mem::take(&mut files) {
            copy.write(path, &text)?;
            changed.push(path);
        }
        findings.extend(copy.compile_errors(targets(&changed))?);
    }
}

/// Returns the arguments that make Cargo compile these files. The simulator links the core without
/// the server, and `-p` would resolve other features.
fn targets(files: &[&str]) -> &'static [&'static str] {
    const CORE: [&str; 6] = ["crdt", "identity", "node", "policy", "replication", "store"];
    let is_core = |file: &&str| file.split('/').nth(1).is_some_and(|name| CORE.contains(&name));
    if files.iter().all(is_core) { &["--bin", "sim"] } else { &[] }
}

/// Adds each mutation that fits to `files`, and returns the others.
fn apply(
    workspace: &Workspace,
    mutations: Vec<&'static Mutation>,
    files: &mut BTreeMap<&'static str, String>,
) -> Result<Vec<&'static Mutation>, Error> {
    let mut left = Vec::new();
    for mutation in mutations {
        let text = match files.get(mutation.file) {
            Some(text) => text.clone(),
            None => workspace.text(mutation.file)?.unwrap_or_default(),
        };
        match mutation.applied(&text) {
            Some(text) => drop(files.insert(mutation.file, text)),
            None => left.push(mutation),
        }
    }
    Ok(left)
}

/// Lists the tests of the workspace's test programs, which `./test` has already built.
fn missing_tests(workspace: &Workspace) -> Result<Vec<String>, Error> {
    let built = workspace.cargo(&["test", "--workspace", "--no-run", "--message-format=json"])?;
    let mut lists = BTreeMap::new();
    for line in built.lines().filter_map(|it| serde_json::from_str::<serde_json::Value>(it).ok()) {
        let Some(program) = line["executable"].as_str().filter(|_| line["profile"]["test"] == true)
        else {
            continue;
        };
        let package = line["manifest_path"].as_str().and_then(|path| path.rsplit('/').nth(1));
        let target = match (line["target"]["kind"][0].as_str(), line["target"]["name"].as_str()) {
            (Some("lib"), _) => "--lib".to_owned(),
            (Some("test"), Some(name)) => format!("--test {name}"),
            _ => continue,
        };
        let listed = Command::new(program).arg("--list").output();
        let listed = listed.map_err(|source| Error::Start { program: program.into(), source })?;
        let selection = format!("-p {} {target}", package.unwrap_or_default());
        lists.insert(selection, String::from_utf8_lossy(&listed.stdout).into_owned());
    }
    let missing = mutations::all().filter(|it| !has_test(&lists, it.caught_by));
    Ok(missing
        .map(|it| format!("`{}`: `cargo test {}` has no test", it.name, it.caught_by))
        .collect())
}

fn has_test(lists: &BTreeMap<String, String>, caught_by: &str) -> bool {
    let found = caught_by.rsplit_once(' ');
    found.is_some_and(|(program, name)| lists.get(program).is_some_and(|list| list.contains(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mutation_outside_the_core_compiles_every_crate() {
        assert_eq!(targets(&["crates/crdt/src/lib.rs"]), ["--bin", "sim"]);
        assert!(targets(&["crates/crdt/src/lib.rs", "crates/server/src/lib.rs"]).is_empty());
    }

    #[test]
    fn a_renamed_test_or_program_is_missing() {
        let lists = BTreeMap::from([("-p a --test it".to_owned(), "laws::one: test\n".to_owned())]);
        assert!(has_test(&lists, "-p a --test it laws::"));
        assert!(!has_test(&lists, "-p a --test it two"));
        assert!(!has_test(&lists, "-p a --test laws one"));
    }
}
