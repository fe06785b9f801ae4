//! Checks that the folders of the `server` crate import in one direction only.
//!
//! **Invariants.** Every source file is in a listed folder, and names only its own folder and
//! earlier ones. So there is no cycle, and no struct can hand a later folder's parts to an earlier
//! one.
//! Under `api`, no protocol names another, and no file executes a command or writes a record.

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

/// The modules of `api` that each serve one protocol.
const PROTOCOLS: &[&str] =
    &["aws", "checks", "console", "gateways", "grpc", "operations", "ops", "scim"];
/// The modules of `api` that protocols may use.
const SHARED: &[&str] = &["edge", "listener"];
/// The files of `api` that declare the protocols, and route or refuse the requests of all of them.
const ROUTERS: &[&str] = &["api/mod.rs", "api/http.rs", "api/unfit.rs"];
/// Code that would bypass `service/call.rs`.
const BYPASSES: &[&str] =
    &[".execute(", "::execute", ".root_key", ".begin(", "Audit::begin", "audit::call"];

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
    if path == "lib.rs" {
        return Vec::new();
    }
    let folder = path.split('/').next().unwrap_or_default();
    let Some(rank) = ORDER.iter().position(|name| *name == folder) else {
        return vec!["is in no folder of the import order".to_owned()];
    };
    let code = without_comments(text);
    let depth = path.trim_end_matches("/mod.rs").split('/').count();
    // In an inline module the same number of `super`s ends below the root, so only folders count.
    let relative = names_after(&code, &"super::".repeat(depth));
    names_after(&code, "crate::")
        .into_iter()
        .chain(relative.into_iter().filter(|name| ORDER.contains(name)))
        .filter(|name| !ORDER[..=rank].contains(name))
        .map(|name| format!("`{folder}` may not use `{name}`"))
        .chain(api_faults(path, &code, depth))
        .collect()
}

fn api_faults(path: &str, code: &str, depth: usize) -> Vec<String> {
    let Some(rest) = path.strip_prefix("api/") else { return Vec::new() };
    let product = code.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let bypasses = BYPASSES.iter().filter(|call| product.contains(**call));
    let mut faults: Vec<_> =
        bypasses.map(|call| format!("`{call}` belongs in `service`")).collect();
    if ROUTERS.contains(&path) {
        return faults;
    }
    let own = rest.split(['/', '.']).next().unwrap_or_default();
    if !PROTOCOLS.contains(&own) && !SHARED.contains(&own) {
        faults.push("is neither a protocol nor shared by the protocols".to_owned());
    }
    // Another crate's path and the target of a span are not imports.
    let product = product.replace("aws_api::", "").replace("target: \"server::api::", "");
    let relative = names_after(&product, &"super::".repeat(depth - 1));
    let names = names_after(&product, "api::").into_iter().chain(relative);
    let others = names.filter(|name| *name != own && (PROTOCOLS.contains(name) || *name == "*"));
    faults.extend(others.map(|name| format!("`api/{own}` may not use `api/{name}`")));
    faults
}

pub(crate) fn without_comments(text: &str) -> String {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the first segment of each path that follows `prefix`, inside braces too.
pub(crate) fn names_after<'code>(code: &'code str, prefix: &str) -> Vec<&'code str> {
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
            assert!(faults("commands/serve.rs", code).is_empty(), "{code}");
        }
    }

    #[test]
    fn import_between_protocols_is_found_in_every_spelling() {
        for (path, code) in [
            ("api/scim/read.rs", "use crate::api::grpc::Guard;"),
            ("api/scim/read.rs", "use crate::{api::{edge::{a, b}, grpc}, runtime};"),
            ("api/scim/read.rs", "super::super::grpc::status(error)"),
            ("api/scim/mod.rs", "use super::{edge, grpc::Guard};"),
            ("api/scim.rs", "use super::grpc;"),
        ] {
            assert_eq!(faults(path, code), ["`api/scim` may not use `api/grpc`"], "{code}");
        }
        let import = "use crate::api::aws;";
        assert_eq!(faults("api/edge/mod.rs", import), ["`api/edge` may not use `api/aws`"]);
        assert!(faults("api/http.rs", import).is_empty());
        assert!(faults("api/grpc/router.rs", "use super::console::ConsoleCalls;").is_empty());
        assert_eq!(
            faults("api/ldap.rs", ""),
            ["is neither a protocol nor shared by the protocols"]
        );
    }

    #[test]
    fn protocol_that_executes_or_records_by_itself_is_found() {
        for code in ["core.execute(command)", "audit\n    .begin(event, account, None)"] {
            assert_eq!(faults("api/grpc/keys.rs", code).len(), 1, "{code}");
            assert!(faults("service/call.rs", code).is_empty(), "{code}");
        }
    }

    #[test]
    fn released_paths_and_stray_files_are_found() {
        assert_eq!(faults("api/ops.rs", "use crate::app::App;"), ["`api` may not use `app`"]);
        assert_eq!(faults("stray.rs", ""), ["is in no folder of the import order"]);
    }
}
