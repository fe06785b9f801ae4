//! Checks on the values that a condition lists.

use super::{
    Linter, Severity,
    statement::{Condition, Principal},
};
use crate::operand::Network;

const GITHUB: &str = "token.actions.githubusercontent.com";
/// The starts of the claims that name a repository or its owner.
const GITHUB_CLAIMS: [&str; 3] = [":sub", ":repository", ":job_workflow_ref"];

impl Linter<'_> {
    pub(super) fn values(&mut self, condition: &Condition<'_>) {
        let Condition { operator, key, key_at, values, .. } = condition;
        if values.is_empty() {
            self.add(Severity::Suggestion, "empty-array-condition", *key_at, || {
                format!("`{key}` is compared with no values")
            });
        }
        let has = |word: &str| values.iter().any(|(value, _)| value.eq_ignore_ascii_case(word));
        if matches!(condition.base(), "Bool" | "Null") && has("true") && has("false") {
            self.add(Severity::Error, "invalid-condition-multiple-boolean", *key_at, || {
                format!("`{operator}` with both `true` and `false` accepts any value of `{key}`")
            });
        }
        let is_bound = condition.base().contains("Than") && condition.family() == "Numeric";
        if is_bound && values.len() > 1 {
            self.add(Severity::Suggestion, "redundant-condition-value-num", *key_at, || {
                format!("`{operator}` holds if any value fits, so only the loosest bound counts")
            });
        }
        for text in values {
            self.variables_in(*text);
            let (value, at) = *text;
            if let Some(network) = Network::parse(value).filter(|_| condition.family() == "Ip")
                && let Some(base) = network.other_base()
            {
                self.add(Severity::Suggestion, "improve-ip-range", at, || {
                    format!("`{value}` begins at {base}: the bits after the prefix are ignored")
                });
            }
            let digits = !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit());
            if digits && condition.family() == "Date" {
                self.add(Severity::Warning, "invalid-date-value", at, || {
                    format!("`{value}` is read as seconds since 1970; write a date as 2026-01-31")
                });
            }
            let plain = value.replace("${*}", "").replace("${?}", "");
            if condition.compares_whole() && plain.contains(['*', '?']) {
                self.add(Severity::Warning, "wildcard-without-like-operator", at, || {
                    format!("`{operator}` matches `*` and `?` literally; StringLike has wildcards")
                });
            }
        }
    }

    /// GitHub issues tokens for any audience to every repository, so `aud` restricts nothing.
    pub(super) fn github(&mut self, principal: &Principal<'_>, conditions: &[Condition<'_>]) {
        let names_repository = |Condition { folded, values, .. }: &Condition<'_>| {
            let claim = folded.strip_prefix(GITHUB).unwrap_or_default();
            let is_open = |value: &str| value.trim_start_matches("repo:").starts_with('*');
            GITHUB_CLAIMS.iter().any(|start| claim.starts_with(start))
                && !values.iter().any(|(value, _)| is_open(value))
        };
        if principal.oidc_provider() == Some(GITHUB) && !conditions.iter().any(names_repository) {
            let code = "missing-github-repo-condition-key";
            self.add(Severity::SecurityWarning, code, principal.at, || {
                format!("any repository on GitHub can assume the role; name one in {GITHUB}:sub")
            });
        }
    }
}
