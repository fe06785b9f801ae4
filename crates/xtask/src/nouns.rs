//! One noun, one file name: what `identity` has a file for, `aws-api` has a file for.
//!
//! **Invariants.** Judged only once `aws-api` has a noun at all, so that `identity` can come first.
//!
//! **Must not know:** what a noun does.

use crate::workspace::{Error, Workspace};

/// The entity types that clients see, each with the file names that it may have.
const NOUNS: &[&[&str]] = &[
    &["iam/user"],
    &["iam/group"],
    &["iam/role"],
    &["iam/policy"],
    &["credentials/access_key"],
    &["iam/tag"],
    &["iam/account"],
    &["sts/session", "sts/mod"],
];

/// Compares the two crates' files.
///
/// # Errors
/// When a directory cannot be listed.
pub fn check(workspace: &Workspace) -> Result<Vec<String>, Error> {
    let identity = workspace.rust_files("crates/identity/src")?;
    let aws_api = workspace.rust_files("crates/aws-api/src")?;
    Ok(missing(&identity, &aws_api))
}

fn missing(identity: &[String], aws_api: &[String]) -> Vec<String> {
    let has = |files: &[String], krate: &str, names: &[&str]| {
        names.iter().any(|name| files.contains(&format!("crates/{krate}/src/{name}.rs")))
    };
    if !NOUNS.iter().any(|names| has(aws_api, "aws-api", names)) {
        return Vec::new();
    }
    NOUNS
        .iter()
        .filter(|names| has(identity, "identity", names) && !has(aws_api, "aws-api", names))
        .map(|names| format!("identity has `{}`, aws-api has not", names.join("` or `")))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    fn check_nouns(identity: &[&str], aws_api: &[&str], expected: Expect) {
        let files = |krate: &str, names: &[&str]| -> Vec<String> {
            names.iter().map(|name| format!("crates/{krate}/src/{name}.rs")).collect()
        };
        let findings = missing(&files("identity", identity), &files("aws-api", aws_api));
        expected.assert_eq(&findings.join("\n"));
    }

    #[test]
    fn every_noun_of_identity_is_in_aws_api() {
        assert_eq!(check(&Workspace::here()).unwrap(), Vec::<String>::new());
    }

    #[test]
    fn a_noun_that_aws_api_lacks_is_found_once_it_has_any() {
        check_nouns(&["iam/user", "iam/group"], &["lib"], expect![""]);
        check_nouns(&["iam/user", "iam/group"], &["iam/user", "iam/group"], expect![""]);
        check_nouns(
            &["iam/user", "iam/group"],
            &["iam/user"],
            expect!["identity has `iam/group`, aws-api has not"],
        );
        check_nouns(&["command"], &["iam/user"], expect![""]);
    }

    #[test]
    fn sessions_may_go_by_the_services_name() {
        check_nouns(&["sts/session"], &["sts/mod"], expect![""]);
        check_nouns(
            &["sts/session"],
            &["iam/user"],
            expect!["identity has `sts/session` or `sts/mod`, aws-api has not"],
        );
    }
}
