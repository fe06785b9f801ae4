//! Checks of the workspace's own rules: dependencies between crates and folders, the purity of the
//! core, the shape of source files, and the links of the manual. Each check is a `#[test]`.
//! `cargo xtask tidy` runs the same checks without building any other crate.
//!
//! `cargo xtask mutate` breaks a copy of the product in known ways, and fails unless the tests
//! notice each one.
//!
//! **Invariants.** A check only reads, and has tests that show it can fail. This crate depends on
//! no other crate of the workspace, so a broken crate cannot hide a finding.

pub mod edges;
pub mod files;
pub mod floors;
pub mod folders;
mod links;
pub mod lints;
pub mod mutate;
mod mutations;
pub mod nouns;
pub mod plant;
pub mod purity;
pub mod still_applies;
mod switch;
mod tag_lists;
mod unused;
pub mod words;
pub mod workspace;

pub use workspace::{Error, Workspace};

/// Runs every check and returns what they found, one line a finding; empty means tidy.
///
/// # Errors
/// When the workspace cannot be read, or Cargo or git cannot be asked about it.
pub fn tidy(workspace: &Workspace) -> Result<Vec<String>, Error> {
    let mut findings = edges::check(workspace)?;
    findings.extend(purity::check(workspace)?);
    findings.extend(unused::check(workspace)?);
    findings.extend(files::check(workspace)?);
    findings.extend(folders::check(workspace)?);
    findings.extend(floors::check(workspace)?);
    findings.extend(lints::check(workspace)?);
    findings.extend(words::check(workspace)?);
    findings.extend(nouns::check(workspace)?);
    findings.extend(tag_lists::check(workspace)?);
    findings.extend(links::check(workspace)?);
    Ok(findings)
}
