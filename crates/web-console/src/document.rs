//! Policy documents for display: layout, lint findings, diffs and highlighted statements.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use policy::{Finding, Severity, Upload, catalog::Catalog, lint_upload, lint_upload_with};
use serde_json::{Value, json};
use similar::TextDiff;

use crate::{
    Call, Request,
    request::{items, text},
};

/// The most lines of two documents that are compared, because a diff takes quadratic time.
const DIFF_LINES_MAX: usize = 5_000;

/// The first content of the policy editor.
pub(crate) const EXAMPLE: &str = r#"{"Version":"2012-10-17","Statement":[
    {"Effect":"Allow","Action":["s3:GetObject"],"Resource":"arn:aws:s3:::example/*"}]}"#;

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

/// Lints with the account's catalog. If the node cannot read that, the built-in one still applies.
pub(crate) fn lint(request: &Request<'_>, document: &str, upload: Upload) -> Vec<Finding> {
    let stored = request.backend.call(Call::ServiceCatalog).unwrap_or_default();
    let catalog = Catalog::built_in().with_stored(items(&stored).iter().map(text));
    lint_upload_with(document, upload, &catalog)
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
    let mut hasher = DefaultHasher::new();
    grave.for_each(|finding| finding.message.hash(&mut hasher));
    Some(format!("{:x}", hasher.finish()))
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

/// Splits an indented policy into the text before a statement, the statement, and the rest.
pub(crate) fn split_at_statement(indented: &str, index: usize) -> Option<[&str; 3]> {
    // Statements are the only objects at these two depths.
    let (start, closing) = match indented.find("\n  \"Statement\": {") {
        Some(start) => (start, "\n  }"),
        None => (indented.match_indices("\n    {").nth(index)?.0, "\n    }"),
    };
    let (before, rest) = indented.split_at(start + 1);
    let last_line = rest.find(closing)? + 1;
    let (statement, after) = rest.split_at(last_line + rest.get(last_line..)?.find('\n')? + 1);
    Some([before, statement, after])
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
    fn a_statement_is_found_in_a_list_or_alone() {
        let find = |json, index| {
            let indented = indent(json);
            split_at_statement(&indented, index).map(|parts| parts[1].replace([' ', '\n'], ""))
        };
        let list = r#"{"Statement":[{"Condition":{"a":{}}},{"Sid":"b"}]}"#;
        assert_eq!(find(list, 0).unwrap(), r#"{"Condition":{"a":{}}},"#);
        assert_eq!(find(list, 1).unwrap(), r#"{"Sid":"b"}"#);
        assert_eq!(find(list, 2), None);
        assert_eq!(find(r#"{"Statement":{"Sid":"a"}}"#, 0).unwrap(), r#""Statement":{"Sid":"a"}"#);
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
