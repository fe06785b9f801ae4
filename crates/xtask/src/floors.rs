//! Checks that the floors of `identity` import only from their own floor and from lower ones.
//!
//! **Invariants.** Every module is on one floor, and there is no exception. A name that the crate's
//! root exports counts as an import of its module. No floor adds methods to a lower floor's type,
//! because that floor could call them without an import.

use std::collections::BTreeMap;

use crate::{
    folders::{names_after, without_comments},
    workspace::{Error, Workspace},
};

const SOURCE: &str = "crates/identity/src";

/// The floors, lowest first, each with its modules.
const FLOORS: &[(&str, &str)] = &[
    ("state", "state facts encoding uuid"),
    (
        "rules",
        "reader call error page quotas starts earlier_levels platform usage iam credentials \
         organizations authz sts authority console directory",
    ),
    ("merge", "merge recycle_bin"),
    ("commands", "command resolution undelete provisioning import feed replicated"),
    ("views", "analysis reports"),
];

/// Examines every source file of `identity`.
///
/// # Errors
/// When a directory or file cannot be read.
pub fn check(workspace: &Workspace) -> Result<Vec<String>, Error> {
    let mut files = BTreeMap::new();
    for path in workspace.rust_files(SOURCE)? {
        let code = without_comments(&workspace.text(&path)?.unwrap_or_default());
        files.insert(path[SOURCE.len() + 1..].to_owned(), code);
    }
    Ok(faults(&files).iter().map(|fault| format!("{SOURCE}/{fault}")).collect())
}

fn floor(module: &str) -> Option<usize> {
    FLOORS.iter().position(|(_, modules)| modules.split(' ').any(|it| it == module))
}

fn words(code: &str) -> impl Iterator<Item = &str> {
    code.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// Returns the floor of each name that the root exports.
fn exports(root: &str) -> BTreeMap<&str, Option<usize>> {
    let mut all = BTreeMap::new();
    for paths in root.split("pub use ").skip(1).filter_map(|rest| rest.split(';').next()) {
        let own = words(paths).next().and_then(floor);
        let last = paths.split([',', '}']).filter_map(|path| words(path).last());
        all.extend(last.map(|name| (name, own)));
    }
    all
}

fn faults(files: &BTreeMap<String, String>) -> Vec<String> {
    let exports = exports(files.get("lib.rs").map_or("", String::as_str));
    let mut types: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (path, code) in files {
        let starts = ["struct ", "enum ", "trait "].into_iter();
        for name in starts.flat_map(|start| names_after(code, start)) {
            types.entry(name).or_default().extend(words(path).next());
        }
    }
    let mut faults = Vec::new();
    for (path, code) in files.iter().filter(|(path, _)| *path != "lib.rs") {
        let module = words(path).next().unwrap_or_default();
        let Some(own) = floor(module) else {
            faults.push(format!("{path}: is on no floor"));
            continue;
        };
        let mut add = |fault| faults.push(format!("{path}: the floor `{}` {fault}", FLOORS[own].0));
        for name in names_in_root(path, code) {
            let used = floor(name).max(exports.get(name).copied().flatten());
            if used.is_none_or(|used| used > own) {
                add(format!("may not use `{name}`"));
            }
        }
        for name in extended_types(code) {
            let modules = types.get(name).map_or(&[][..], Vec::as_slice);
            if !modules.contains(&module) && modules.iter().any(|it| floor(it) < Some(own)) {
                add(format!("may not add methods to `{name}`"));
            }
        }
    }
    faults
}

/// Returns the names that a file takes from the crate's root. A path that hides its name, such as
/// a glob or an alias of the root, gives a word that is on no floor.
fn names_in_root<'code>(path: &str, code: &'code str) -> Vec<&'code str> {
    let depth = path.trim_end_matches("/mod.rs").split('/').count();
    let (product, tests) = code.split_once("mod tests {").unwrap_or((code, ""));
    let mut names = names_after(code, "crate::");
    names.extend(names_after(product, &"super::".repeat(depth)));
    names.extend(names_after(tests, &"super::".repeat(depth + 1)));
    let hiding = ["crate as ", "super as ", "{super::", ", super::", "{\n    super::"];
    let imports = code.split("use ").skip(1).filter_map(|rest| rest.split(';').next());
    names.extend(imports.flat_map(|it| hiding.into_iter().filter(|form| it.contains(form))));
    names
}

/// Returns the type of each `impl` block that implements no trait.
fn extended_types(code: &str) -> impl Iterator<Item = &str> {
    let heads = code.split("\nimpl").skip(1).filter_map(|rest| rest.split('{').next());
    heads.filter(|head| words(head).all(|word| word != "for")).filter_map(|head| {
        let mut depth = 0;
        let end_of_generics = head.find(|c| {
            depth += i32::from(c == '<') - i32::from(c == '>');
            depth == 0
        })?;
        words(&head[end_of_generics..]).find(|word| word.starts_with(char::is_uppercase))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: &str = "pub use replicated::Identity;\npub use command::{Command, table::{A, B}};";

    fn faults_in(path: &str, code: &str) -> Vec<String> {
        let files = [("lib.rs", ROOT), ("reader/mod.rs", "pub trait Reader {}"), (path, code)];
        faults(&files.map(|(path, code)| (path.to_owned(), code.to_owned())).into())
    }

    #[test]
    fn no_import_in_identity_runs_upward() {
        assert_eq!(check(&Workspace::here()).unwrap(), Vec::<String>::new());
    }

    #[test]
    fn an_upward_import_is_found_in_every_spelling() {
        for (code, name) in [
            ("use crate::merge::doubt;", "merge"),
            ("use crate::{\n    state::{entity, field},\n    merge,\n};", "merge"),
            ("let all = crate::recycle_bin::twins::of(entity);", "recycle_bin"),
            ("use super::super::merge;", "merge"),
            ("mod tests { use super::super::super::merge; }", "merge"),
            ("use crate::Identity;", "Identity"),
            ("use super::super::{B, iam};", "B"),
        ] {
            let fault = format!("iam/user.rs: the floor `rules` may not use `{name}`");
            assert_eq!(faults_in("iam/user.rs", code), [fault]);
            assert!(faults_in("import/edit.rs", code).is_empty(), "{code}");
        }
    }

    #[test]
    fn a_path_that_hides_its_name_and_a_stray_module_are_found() {
        for code in [
            "use crate::*;",
            "use super::super::*;",
            "use super::{super::merge, tag};",
            "use crate as root;",
        ] {
            assert_eq!(faults_in("iam/user.rs", code).len(), 1, "{code}");
        }
        assert_eq!(faults_in("iam/mod.rs", "use super::*;").len(), 1);
        assert!(faults_in("iam/mod.rs", "mod tests { use super::*; }").is_empty());
        assert_eq!(faults_in("stray.rs", ""), ["stray.rs: is on no floor"]);
    }

    #[test]
    fn methods_on_a_lower_floors_type_are_found() {
        for code in ["\nimpl dyn Reader + '_ {", "\nimpl<T: Into<U>> dyn crate::reader::Reader {"] {
            let fault = "merge/view.rs: the floor `merge` may not add methods to `Reader`";
            assert_eq!(faults_in("merge/view.rs", code), [fault]);
            assert!(faults_in("iam/user.rs", code).is_empty());
        }
        assert!(faults_in("merge/view.rs", "\nimpl Reader for Borrowed {").is_empty());
    }
}
