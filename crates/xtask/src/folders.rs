//! Checks that the folders of the `server` crate import in one direction only.
//!
//! **Invariants.** Every source file is in a listed folder, and names only its own folder and
//! earlier ones. So there is no cycle, and no struct can hand a later folder's parts to an earlier
//! one. The hidden re-exports of released paths are not folders, so they are findings too.

use crate::workspace::{Error, Workspace};

const SOURCE: &str = "crates/server/src";

/// The folders, lowest first.
const ORDER: &[&str] = &[
    "runtime",
    "config",
    "observability",
    "crypto",
    "engine",
    "cluster",
    "audit",
    "usage",
    "authn",
    "authz",
    "service",
    "api",
    "commands",
];

/// The files beside the folders.
const ROOT_FILES: &[&str] = &["lib.rs", "compat.rs"];

/// Examines every source file of `server`.
///
/// # Errors
/// When a directory or file cannot be read.
pub fn check(workspace: &Workspace) -> Result<Vec<String>, Error> {
    let mut findings = Vec::new();
    for path in workspace.rust_files(SOURCE)? {
        let text = workspace.text(&path)?.unwrap_or_default();
        let faults = faults(&path[SOURCE.len() + 1..], &text);
        findings.extend(faults.iter().map(|fault| format!("{path}: {fault}")));
    }
    Ok(findings)
}

fn faults(path: &str, text: &str) -> Vec<String> {
    if ROOT_FILES.contains(&path) {
        return Vec::new();
    }
    let folder = path.split('/').next().unwrap_or_default();
    let Some(rank) = ORDER.iter().position(|name| *name == folder) else {
        return vec!["is in no folder of the import order".to_owned()];
    };
    let lines = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    let code = lines.collect::<Vec<_>>().join("\n");
    let depth = path.trim_end_matches("/mod.rs").split('/').count();
    // In an inline module the same number of `super`s ends below the root, so only folders count.
    let relative = names_after(&code, &"super::".repeat(depth));
    names_after(&code, "crate::")
        .into_iter()
        .chain(relative.into_iter().filter(|name| ORDER.contains(name)))
        .filter(|name| !ORDER[..=rank].contains(name))
        .map(|name| format!("`{folder}` may not use `{name}`"))
        .collect()
}

/// Returns the first segment of each path that follows `prefix`, inside braces too.
fn names_after<'code>(code: &'code str, prefix: &str) -> Vec<&'code str> {
    let mut starts = Vec::new();
    for rest in code.split(prefix).skip(1) {
        starts.push(rest);
        let mut depth = 0;
        for (at, character) in rest.char_indices() {
            depth += i32::from(character == '{') - i32::from(character == '}');
            if depth <= 0 {
                break;
            }
            if depth == 1 && matches!(character, '{' | ',') {
                starts.push(rest[at + 1..].trim_start());
            }
        }
    }
    let ends_name = |c: char| !c.is_alphanumeric() && !matches!(c, '_' | '*');
    let names = starts.into_iter().filter_map(|start| start.split(ends_name).next());
    names.filter(|name| !name.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_folders_import_in_one_direction() {
        assert_eq!(check(&Workspace::here()).unwrap(), Vec::<String>::new());
    }

    #[test]
    fn import_of_a_later_folder_is_found_in_every_spelling() {
        for code in [
            "use crate::api::ops;",
            "use crate::{\n    runtime::{clock, random},\n    api,\n};",
            "let limits = crate::api::listener::Limits::default();",
            "use super::super::api;",
        ] {
            assert_eq!(faults("engine/scrub.rs", code), ["`engine` may not use `api`"], "{code}");
            assert!(faults("commands/dev.rs", code).is_empty(), "{code}");
        }
    }

    #[test]
    fn released_paths_and_stray_files_are_found() {
        assert_eq!(faults("api/ops.rs", "use crate::app::App;"), ["`api` may not use `app`"]);
        assert_eq!(faults("stray.rs", ""), ["is in no folder of the import order"]);
    }
}
