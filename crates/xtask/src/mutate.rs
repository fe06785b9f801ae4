//! Do the tests notice when the product is broken? Each mutation is one small change that breaks a
//! promise, and names the tests that must fail with it.
//!
//! **Invariants.** The checkout is only read: mutations are made in a copy below Cargo's target
//! directory, and one is in effect at a time. A mutation is caught only by a test that ran, passed
//! without it and fails with it.
//!
//! **Must not know:** what a mutation breaks.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, fs,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
};

use crate::{
    mutations, switch,
    workspace::{Error, Workspace, cargo_program, command},
};

/// A change that breaks a promise.
#[derive(Clone, Copy, Debug)]
pub struct Mutation {
    /// What is broken.
    pub name: &'static str,
    /// The file, relative to the root.
    pub file: &'static str,
    /// What stands in it, once.
    pub from: &'static str,
    /// What stands there instead.
    pub to: &'static str,
    /// The arguments of `cargo test` that name the tests which must fail.
    pub caught_by: &'static str,
}

impl Mutation {
    /// The file's text with the change; `None` unless what is replaced stands there once.
    pub(crate) fn applied(&self, text: &str) -> Option<String> {
        (text.matches(self.from).count() == 1).then(|| text.replace(self.from, self.to))
    }
}

/// Runs the mutations that have `word` in their name or in their tests' arguments, and reports each
/// result. Returns the number that no test caught.
///
/// # Errors
/// When the copy cannot be made, or Cargo cannot be run.
pub fn run(workspace: &Workspace, word: &str, tell: &mut dyn FnMut(&str)) -> Result<usize, Error> {
    let copy = Copy::of(workspace)?;
    let mut chosen: Vec<&Mutation> = mutations::all()
        .filter(|it| it.name.contains(word) || it.caught_by.contains(word))
        .collect();
    let mut files = BTreeMap::new();
    let others = switch::add(workspace, &chosen, &mut files)?;
    files.iter().try_for_each(|(path, text)| copy.write(path, text))?;
    // A build for one mutation drops the switches of its file, so those come last.
    let is_switched = |mutation: &Mutation| others.iter().all(|it| it.name != mutation.name);
    chosen.sort_by_key(|it| (!is_switched(it), it.file));
    let mut unfit = BTreeSet::new();
    for tests in chosen.iter().map(|mutation| mutation.caught_by).collect::<BTreeSet<_>>() {
        let outcome = copy.test(tests, "")?;
        if outcome != Outcome::Passed {
            tell(&format!("UNCHANGED   cargo test {tests}: {outcome}"));
            unfit.insert(tests);
        }
    }
    let mut survivors = 0;
    for mutation @ Mutation { name, caught_by, .. } in chosen.iter().copied() {
        let outcome = if unfit.contains(caught_by) {
            None
        } else if is_switched(mutation) {
            Some(copy.test(caught_by, name)?)
        } else {
            copy.test_alone(workspace, mutation)?
        };
        if let Some(Outcome::Failed(test)) = &outcome {
            tell(&format!("caught      {name}: {test}"));
            continue;
        }
        survivors += 1;
        let why = outcome.map_or("it cannot be tried".to_owned(), |outcome| outcome.to_string());
        tell(&format!("NOT CAUGHT  {name}\n            cargo test {caught_by}: {why}"));
    }
    tell(&format!("{} mutations, {survivors} not caught", chosen.len()));
    Ok(survivors)
}

/// What came of `cargo test`.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Passed,
    /// The first test that did.
    Failed(String),
    /// Cargo takes that for success, also when a test was moved or renamed.
    NoneRan,
    /// They do not compile, or their process was ended.
    Broken,
}

impl Outcome {
    fn of(status: ExitStatus, printed: &str) -> Self {
        let first = |verdict: &str| {
            printed.lines().find_map(|line| line.strip_prefix("test ")?.strip_suffix(verdict))
        };
        if status.success() {
            first(" ... ok").map_or(Self::NoneRan, |_| Self::Passed)
        } else {
            first(" ... FAILED").map_or(Self::Broken, |test| Self::Failed(test.to_owned()))
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passed => f.write_str("all pass"),
            Self::Failed(test) => write!(f, "`{test}` fails"),
            Self::NoneRan => f.write_str("there is no such test"),
            Self::Broken => f.write_str("they do not compile, or did not run to their end"),
        }
    }
}

/// A copy of the checkout.
pub(crate) struct Copy {
    root: PathBuf,
    target: PathBuf,
    /// The checkout's build directory.
    shared_target: PathBuf,
}

impl Copy {
    /// Copies every tracked file; what a former copy left behind goes first.
    pub(crate) fn of(workspace: &Workspace) -> Result<Self, Error> {
        let target = std::env::var_os("CARGO_TARGET_DIR")
            .map_or_else(|| workspace.root().join("target"), |path| workspace.root().join(path));
        let below = target.join("mutate");
        let copy =
            Self { root: below.join("tree"), target: below.join("target"), shared_target: target };
        if copy.root.exists() {
            fs::remove_dir_all(&copy.root).map_err(|source| fault(&copy.root, source))?;
        }
        for path in workspace.tracked_files()? {
            let to = copy.root.join(&path);
            if let Some(directory) = to.parent() {
                fs::create_dir_all(directory).map_err(|source| fault(directory, source))?;
            }
            fs::copy(workspace.root().join(&path), &to).map_err(|source| fault(&to, source))?;
        }
        Ok(copy)
    }

    /// Builds and tests a mutation without a switch. Returns `None` if it does not apply.
    fn test_alone(
        &self,
        workspace: &Workspace,
        mutation: &Mutation,
    ) -> Result<Option<Outcome>, Error> {
        let text = workspace.text(mutation.file)?.unwrap_or_default();
        let Some(changed) = mutation.applied(&text) else { return Ok(None) };
        self.write(mutation.file, &changed)?;
        let outcome = self.test(mutation.caught_by, "");
        self.write(mutation.file, &text)?;
        outcome.map(Some)
    }

    pub(crate) fn write(&self, path: &str, text: &str) -> Result<(), Error> {
        let path = self.root.join(path);
        fs::write(&path, text).map_err(|source| fault(&path, source))
    }

    /// Returns Cargo's errors if these targets of the copy do not compile.
    pub(crate) fn compile_errors(&self, targets: &[&str]) -> Result<Option<String>, Error> {
        let program = cargo_program();
        let mut command = command(&program);
        command.args(["check", "--workspace", "--offline", "--quiet", "--message-format=short"]);
        command.args(targets).current_dir(&self.root).env("CARGO_TARGET_DIR", &self.shared_target);
        // CI turns this off, but each round checks the same crates with a few lines changed.
        command.env("CARGO_INCREMENTAL", "1");
        let output = command.output().map_err(|source| Error::Start { program, source })?;
        let printed = String::from_utf8_lossy(&output.stderr);
        let errors = printed.lines().filter(|line| line.contains("error"));
        Ok((!output.status.success()).then(|| Vec::from_iter(errors).join("\n")))
    }

    /// Runs tests with the switch of this name on.
    fn test(&self, tests: &str, name: &str) -> Result<Outcome, Error> {
        let program = cargo_program();
        let mut command = command(&program);
        // Naming `server` selects the same features each time, so Cargo builds each crate once.
        command.args(["test", "-p", "server"]).args(tests.split_whitespace());
        command.env(switch::VARIABLE, name);
        command.current_dir(&self.root).env("CARGO_TARGET_DIR", &self.target);
        let output = command.stdin(Stdio::null()).output();
        let output = output.map_err(|source| Error::Start { program, source })?;
        Ok(Outcome::of(output.status, &String::from_utf8_lossy(&output.stdout)))
    }
}

fn fault(path: &Path, source: std::io::Error) -> Error {
    Error::Write { path: path.display().to_string(), source }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    #[test]
    fn only_tests_that_ran_pass_or_fail() {
        let check = |code: i32, printed| Outcome::of(ExitStatus::from_raw(code << 8), printed);
        assert_eq!(check(0, "running 1 test\ntest a::b ... ok"), Outcome::Passed);
        assert_eq!(check(0, "running 0 tests\ntest result: ok. 0 passed"), Outcome::NoneRan);
        assert_eq!(check(101, "test a ... ok\ntest b ... FAILED"), Outcome::Failed("b".to_owned()));
        assert_eq!(check(101, ""), Outcome::Broken);
    }

    #[test]
    fn every_mutation_still_applies_and_has_a_name_of_its_own() {
        let workspace = Workspace::here();
        let mut names = BTreeSet::new();
        for mutation in mutations::all() {
            let text = workspace.text(mutation.file).unwrap().unwrap();
            let changed = mutation.applied(&text);
            assert!(changed.is_some_and(|changed| changed != text), "{}", mutation.name);
            assert!(names.insert(mutation.name), "{}", mutation.name);
        }
    }

    #[test]
    fn what_is_replaced_must_stand_there_once() {
        let mutation = Mutation { name: "", file: "", from: "ab", to: "c", caught_by: "" };
        for (text, changed) in [("", None), ("xabx", Some("xcx")), ("abab", None)] {
            assert_eq!(mutation.applied(text).as_deref(), changed, "{text}");
        }
    }

    #[test]
    fn the_version_that_knows_one_field_more_can_still_be_made() {
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
        let mut apply = command("git");
        apply.current_dir(root).args(["apply", "--check", "tests/upgrade/newer.patch"]);
        let output = apply.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}
