//! Finds dependencies that no source file names, without compiling anything.
//!
//! A crate uses a dependency if one of its paths starts with the dependency's name. A local module
//! of the same name can therefore hide an unused dependency.

use crate::workspace::{Error, Workspace};

/// Examines each crate's manifest, and the workspace's list of versions.
pub(crate) fn check(workspace: &Workspace) -> Result<Vec<String>, Error> {
    let read = |path: &str| workspace.text(path).map(Option::unwrap_or_default);
    let (mut findings, mut declared) = (Vec::new(), Vec::new());
    let files = workspace.tracked_files()?;
    for directory in files.iter().filter_map(|path| path.strip_suffix("Cargo.toml")) {
        let manifest = read(&format!("{directory}Cargo.toml"))?;
        // The root has no sources, and the fuzzers include sources from other directories.
        if directory.is_empty() || directory.ends_with("/fuzz/") {
            continue;
        }
        let sources =
            files.iter().filter(|path| path.starts_with(directory) && path.ends_with(".rs"));
        let source = sources.map(|path| read(path)).collect::<Result<String, _>>()?;
        for name in dependencies(&manifest) {
            if !is_used(name, &source) {
                findings.push(format!("{directory}Cargo.toml: no tracked file uses `{name}`"));
            }
            declared.push(name.to_owned());
        }
    }
    for name in dependencies(&read("Cargo.toml")?) {
        if !declared.iter().any(|other| other == name) {
            findings.push(format!("Cargo.toml: no crate uses `{name}`"));
        }
    }
    Ok(findings)
}

fn dependencies(manifest: &str) -> impl Iterator<Item = &str> {
    let tables = manifest.split("\n[").filter_map(|table| table.split_once("dependencies]\n"));
    let lines = tables.flat_map(|(_, entries)| entries.lines());
    lines
        .filter(|line| line.starts_with(char::is_alphabetic))
        .filter_map(|line| line.split(['.', ' ', '=']).next())
}

fn is_used(name: &str, source: &str) -> bool {
    let in_name = |character: char| character.is_alphanumeric() || character == '_';
    // The library of the package `md-5` is `md5`.
    ["_", ""].into_iter().any(|hyphen| {
        source
            .match_indices(&format!("{}::", name.replace('-', hyphen)))
            .any(|(at, _)| !source[..at].trim_end_matches("::").ends_with(in_name))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workspace_has_no_unused_dependency() {
        assert_eq!(check(&Workspace::here()).unwrap(), Vec::<String>::new());
    }

    #[test]
    fn dependency_is_unused_unless_it_starts_a_path() {
        let manifest = "[package]\nname = 'a'\n[dependencies]\n# Hashes.\nmd-5 = '1'\n\
            prost.workspace = true\ntonic-prost = '1'\n[dev-dependencies]\ntime = '1'\nring = '1'\n";
        let source = "use {md5::Md5, ::tonic_prost::Codec, std::time::Duration}; // ring";
        let unused: Vec<_> = dependencies(manifest).filter(|name| !is_used(name, source)).collect();
        assert_eq!(unused, ["prost", "time", "ring"]);
    }
}
