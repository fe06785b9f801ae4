//! Policy documents for display and editing. This file has their layout, findings and diffs.

mod choices;
pub(crate) mod editor;
pub(crate) mod highlight;
mod statement;
pub(crate) mod summary;

use std::hash::{DefaultHasher, Hash, Hasher as _};

use policy::{Finding, Severity, Upload, catalog::Catalog, lint_upload};
use serde_json::{Value, json};
use similar::TextDiff;

use crate::{
    Call, Request,
    request::{items, text},
};

/// The most lines of two documents that are compared, because a diff takes quadratic time.
const DIFF_LINES_MAX: usize = 5_000;

/// The first content of the policy editor.
pub(crate) const BLANK: &str =
    r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":[],"Resource":[]}]}"#;

/// Returns true if the user has not changed [`BLANK`], apart from its effect.
pub(crate) fn is_blank(document: &str) -> bool {
    document.replace("Deny", "Allow") == indent(BLANK)
}

/// Decodes and indents a document from an IAM reply, where it is percent-encoded.
pub(crate) fn decode(encoded: &Value) -> String {
    let decoded = form_urlencoded::parse(text(encoded).as_bytes()).next();
    indent(&decoded.unwrap_or_default().0)
}

/// Indents JSON by two spaces. Unlike `serde_json`, this keeps the author's order of keys.
pub(crate) fn indent(json: &str) -> String {
    let (mut out, mut depth, mut in_string) = (String::new(), 0_usize, false);
    let new_line = |depth: usize| format!("\n{}", "  ".repeat(depth.min(policy::DEPTH_MAX)));
    let mut characters = json.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => out.extend([character].into_iter().chain(characters.next())),
            '"' => {
                in_string = !in_string;
                out.push(character);
            }
            _ if in_string => out.push(character),
            '{' | '[' if characters.as_str().trim_start().starts_with(['}', ']']) => {
                out.extend(
                    [character].into_iter().chain(characters.find(|it| !it.is_whitespace())),
                );
            }
            '{' | '[' | ',' => {
                depth += usize::from(character != ',');
                out.push(character);
                out += &new_line(depth);
            }
            '}' | ']' => {
                depth = depth.saturating_sub(1);
                out += &new_line(depth);
                out.push(character);
            }
            ':' => out += ": ",
            _ if character.is_whitespace() => {}
            _ => out.push(character),
        }
    }
    out
}

/// Returns the account's catalog. If the node cannot read that, the built-in one still applies.
pub(crate) fn catalog(request: &Request<'_>) -> Catalog {
    let stored = request.backend.call(Call::ServiceCatalog).unwrap_or_default();
    Catalog::built_in().with_stored(items(&stored).iter().map(text))
}

/// Returns true if a pattern of `Action` matches an action.
pub(crate) fn matches(pattern: &str, action: &str) -> bool {
    let (pattern, action) = (pattern.as_bytes(), action.as_bytes());
    let (mut at, mut read, mut last_star) = (0, 0, None);
    while let Some(next) = action.get(read) {
        match (pattern.get(at), last_star) {
            (Some(b'*'), _) => (at, last_star) = (at + 1, Some((at + 1, read))),
            (Some(own), _) if *own == b'?' || own.eq_ignore_ascii_case(next) => {
                (at, read) = (at + 1, read + 1);
            }
            (_, Some((after, from))) => {
                (at, read, last_star) = (after, from + 1, Some((after, from + 1)));
            }
            (_, None) => return false,
        }
    }
    pattern.iter().skip(at).all(|rest| *rest == b'*')
}

/// Returns a fingerprint of the findings that the user must see before saving, if there are any.
/// A document that the API refuses needs no warning.
pub(crate) fn warnings(findings: &[Finding]) -> Option<String> {
    let refusals = ["malformed-policy-document", "invalid-character"];
    // Many sound policies have `*` for the region, so that warning does not hold up a save.
    let holds_up = |it: &&Finding| {
        it.severity < Severity::Suggestion && it.code != "wildcard-spans-arn-fields"
    };
    let mut grave = findings.iter().filter(holds_up).peekable();
    if grave.peek().is_none() || findings.iter().any(|it| refusals.contains(&it.code)) {
        return None;
    }
    Some(fingerprint(grave.map(|finding| &finding.message)))
}

pub(crate) fn fingerprint(texts: impl IntoIterator<Item = impl Hash>) -> String {
    let mut hasher = DefaultHasher::new();
    texts.into_iter().for_each(|text| text.hash(&mut hasher));
    format!("{:x}", hasher.finish())
}

pub(crate) fn describe(findings: &[Finding]) -> Value {
    let describe = |Finding { severity, code, message, position }: &Finding| {
        let (line, column) = position.map(|at| (at.line, at.column)).unzip();
        json!({
            "severity": severity.to_string(), "code": code, "message": message,
            "line": line, "column": column,
        })
    };
    findings.iter().map(describe).collect()
}

pub(crate) fn syntax_error(document: &str, upload: Upload) -> Option<String> {
    let mut findings = lint_upload(document, upload).into_iter();
    Some(findings.find(|finding| finding.code == "malformed-policy-document")?.message)
}

/// Returns pairs of a sign (`+`, `-` or a space) and a line. Layout changes do not count.
pub(crate) fn diff(old: &str, new: &str) -> Value {
    let (old, new) = (indent(old), indent(new));
    if old.lines().chain(new.lines()).count() > DIFF_LINES_MAX {
        return json!([["-", old], ["+", new]]);
    }
    let diff = TextDiff::from_lines(&old, &new);
    let changes = diff.iter_all_changes();
    changes.map(|change| json!([change.tag().to_string(), change.value().trim_end()])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indenting_keeps_strings_and_key_order() {
        let indented = indent(r#"{"b" : "x\", {y}: \\","a":1}"#);
        assert_eq!(indented, "{\n  \"b\": \"x\\\", {y}: \\\\\",\n  \"a\": 1\n}");
    }

    #[test]
    fn a_pattern_matches_with_wildcards_and_without_case() {
        for pattern in ["*", "s3:*", "S3:get*ject", "s3:Get?bject*", "*:*t*t"] {
            assert!(matches(pattern, "s3:GetObject"), "{pattern}");
        }
        for pattern in ["", "s3:Get", "s3:GetObject?", "s3:*Acl", "s3x:*"] {
            assert!(!matches(pattern, "s3:GetObject"), "{pattern}");
        }
    }

    #[test]
    fn documents_over_the_limit_are_not_compared_by_line() {
        let rows = |lines: usize| {
            diff("", &format!("{}1", "1,".repeat(lines - 1))).as_array().unwrap().len()
        };
        assert_eq!(rows(DIFF_LINES_MAX), DIFF_LINES_MAX);
        assert_eq!(rows(DIFF_LINES_MAX + 1), 2);
    }
}
