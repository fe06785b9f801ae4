//! From a managed policy with `@{NAME}` in it to the policy that a delegation request asks for.
//!
//! **Invariants.** What is put in stays inside the text it is put into, and nothing is left out: a
//! parameter without a value, or a value without a parameter, is refused. A result is never longer
//! than a document may be.
//!
//! **Must not know:** who asks.

use std::collections::BTreeSet;

use model::{AccountId, fold, limits::POLICY_DOCUMENT_CHARS_MAX};
use policy::{Document, DocumentKind};
use serde_json::Value;

use super::{Parameter, ParameterKind, Permissions};
use crate::{DelegationFault, EntityType, Error, Quota, Reader, iam::policy::PolicyArn};

/// The text of what is asked for.
pub(super) fn fill(
    identity: &dyn Reader,
    account: AccountId,
    Permissions { template, parameters }: &Permissions,
) -> Result<String, Error> {
    let fault = |fault| Error::Delegation(fault);
    let arn = template.clone().unwrap_or_default();
    let no_template = || fault(DelegationFault::Template { arn: arn.clone() });
    let policy: PolicyArn = arn.parse().map_err(|_| no_template())?;
    let policy = match policy.must_find(identity, account, EntityType::Policy) {
        Err(Error::NoSuchEntity { .. }) => return Err(no_template()),
        found => found?,
    };
    let documents = policy.documents(identity);
    let [document] = documents.as_slice() else {
        return Err(Error::ConcurrentModification { noun: EntityType::Policy, name: arn });
    };
    let text = put_in(document.text(), parameters).map_err(fault)?;
    let refused = |error: policy::ParseError| {
        fault(DelegationFault::Policy { problem: format!("{error} ({})", error.detail()) })
    };
    let document = Document::parse(&text, DocumentKind::Session).map_err(refused)?;
    Quota::PolicySize.allow(document.chars())?;
    Ok(text)
}

/// Puts values in the place of parameters, in texts only. A text with a parameter that is a list
/// becomes one text for each of its values.
pub(crate) fn put_in(template: &str, parameters: &[Parameter]) -> Result<String, DelegationFault> {
    for parameter in parameters {
        check(parameter, parameters)?;
    }
    let mut used = BTreeSet::new();
    let mut filled = String::new();
    // A template is a document that was understood: quotes are those of texts.
    let (mut rest, mut inside) = (template, Vec::new());
    while let Some((before, text, after)) = next_text(rest) {
        filled.push_str(before);
        for c in before.chars() {
            match c {
                '[' | '{' => inside.push(c),
                ']' | '}' => drop(inside.pop()),
                _ => {}
            }
        }
        let texts: Vec<String> =
            each(text, parameters, &mut used)?.iter().map(|text| format!("\"{text}\"")).collect();
        let is_list = texts.len() == 1 || inside.last() == Some(&'[');
        let texts = texts.join(",");
        filled.push_str(&if is_list { texts } else { format!("[{texts}]") });
        if filled.len() > POLICY_DOCUMENT_CHARS_MAX {
            return Err(DelegationFault::TooLong);
        }
        rest = after;
    }
    filled.push_str(rest);
    match parameters.iter().find(|parameter| !used.contains(&parameter.name)) {
        Some(unused) => Err(DelegationFault::Parameter { name: unused.name.clone() }),
        None => Ok(filled),
    }
}

/// Refuses a parameter that is there twice, or whose values are not of its kind.
fn check(parameter: &Parameter, all: &[Parameter]) -> Result<(), DelegationFault> {
    let Parameter { name, values, kind } = parameter;
    let fits = match kind {
        Some(ParameterKind::Text) => values.len() == 1,
        Some(ParameterKind::List) | None => !values.is_empty(),
    };
    let is_once = all.iter().filter(|other| other.name == *name).count() == 1;
    let fault = || DelegationFault::Parameter { name: name.clone() };
    (fits && is_once).then_some(()).ok_or_else(fault)
}

/// What is before the next text, the text without its quotes, and what is behind it.
fn next_text(json: &str) -> Option<(&str, &str, &str)> {
    let (before, rest) = json.split_once('"')?;
    let mut escaped = false;
    let end = rest.bytes().position(|byte| {
        let ends = byte == b'"' && !escaped;
        escaped = byte == b'\\' && !escaped;
        ends
    })?;
    Some((before, rest.get(..end)?, rest.get(end + 1..)?))
}

/// A text with its parameters' values in it: one, or one for each value of a list.
fn each(
    text: &str,
    parameters: &[Parameter],
    used: &mut BTreeSet<String>,
) -> Result<Vec<String>, DelegationFault> {
    let mut parts = text.split("@{");
    let mut texts = vec![parts.next().unwrap_or_default().to_owned()];
    for part in parts {
        let (name, rest) = part.split_once('}').unwrap_or((part, ""));
        let found = parameters.iter().find(|parameter| parameter.name == name);
        let found = found.ok_or_else(|| DelegationFault::Parameter { name: name.to_owned() })?;
        used.insert(found.name.clone());
        let longest = found.values.iter().map(String::len).max().unwrap_or_default() + rest.len();
        let chars: usize = texts.iter().map(|text| text.len() + longest).sum();
        if chars.saturating_mul(found.values.len()) > POLICY_DOCUMENT_CHARS_MAX {
            return Err(DelegationFault::TooLong);
        }
        let with = |text: &String, value: &String| {
            let value = value.replace('\\', "\\\\").replace('"', "\\\"");
            format!("{text}{value}{rest}")
        };
        let every = |text: &String| found.values.iter().map(|v| with(text, v)).collect::<Vec<_>>();
        texts = texts.iter().flat_map(every).collect();
    }
    Ok(texts)
}

/// The permissions boundaries that a policy asks roles to have. AWS:
/// `RolePermissionRestrictionArns`.
pub(super) fn boundaries(policy: &str) -> Vec<String> {
    let mut found = BTreeSet::new();
    let document: Value = serde_json::from_str(policy).unwrap_or_default();
    let many = |value: &Value| match value.as_array() {
        Some(items) => items.clone(),
        None => vec![value.clone()],
    };
    let statements = document.get("Statement").map(many).unwrap_or_default();
    for statement in statements
        .iter()
        .filter(|statement| statement.get("Effect").and_then(Value::as_str) == Some("Allow"))
    {
        let tests = statement.get("Condition").and_then(Value::as_object).into_iter().flatten();
        let keys = tests.filter_map(|(_, test)| test.as_object()).flatten();
        let boundary = keys.filter(|(key, _)| fold(key) == "iam:permissionsboundary");
        let arns: Vec<Value> = boundary.flat_map(|(_, arns)| many(arns)).collect();
        found.extend(arns.iter().filter_map(Value::as_str).map(str::to_owned));
    }
    found.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};

    use super::*;

    fn list(name: &str, values: &[&str]) -> Parameter {
        let values = values.iter().map(|value| (*value).to_owned()).collect();
        Parameter { name: name.to_owned(), values, kind: None }
    }

    fn check_filled(template: &str, parameters: &[Parameter], expected: Expect) {
        let filled = put_in(template, parameters);
        expected.assert_eq(&filled.unwrap_or_else(|fault| fault.to_string()));
    }

    #[test]
    fn values_stay_inside_their_texts() {
        let template = r#"{"Resource": ["a:@{where}/@{what}*", "\"@{where}"], "Sid": "x"}"#;
        check_filled(
            template,
            &[list("where", &["b", "c"]), list("what", &["d\",\"*\\"])],
            expect![[
                r#"{"Resource": ["a:b/d\",\"*\\*","a:c/d\",\"*\\*", "\"b","\"c"], "Sid": "x"}"#
            ]],
        );
        check_filled(
            template,
            &[list("where", &["b"])],
            expect!["the parameter `what` does not fit the template"],
        );
        let unused = [list("where", &["b"]), list("what", &["b"]), list("why", &["b"])];
        check_filled(template, &unused, expect!["the parameter `why` does not fit the template"]);
        let twice = [list("where", &["b"]), list("where", &["b"])];
        check_filled(template, &twice, expect!["the parameter `where` does not fit the template"]);
        check_filled(
            r#"{"a": "@{b"}"#,
            &[],
            expect!["the parameter `b` does not fit the template"],
        );
        let text = Parameter { kind: Some(ParameterKind::Text), ..list("where", &["b", "c"]) };
        check_filled("", &[text], expect!["the parameter `where` does not fit the template"]);
        check_filled(
            "",
            &[list("where", &[])],
            expect!["the parameter `where` does not fit the template"],
        );
    }

    #[test]
    fn several_values_of_one_text_are_a_list() {
        let values = [list("n", &["1", "2"])];
        check_filled(
            r#"{"a": {"b": ["@{n}"], "c": "@{n}"}}"#,
            &values,
            expect![[r#"{"a": {"b": ["1","2"], "c": ["1","2"]}}"#]],
        );
        check_filled(r#"{"a": "@{n}"}"#, &[list("n", &["1"])], expect![[r#"{"a": "1"}"#]]);
    }

    #[test]
    fn lists_of_lists_have_an_end() {
        let values: Vec<String> = (0..400).map(|n| n.to_string()).collect();
        let long = Parameter { name: "n".to_owned(), values, kind: None };
        check_filled(r#"["@{n}"]"#, &[list("n", &["1", "2"])], expect![[r#"["1","2"]"#]]);
        check_filled(r#"["@{n}@{n}"]"#, &[long], expect!["the policy is too long"]);
    }

    #[test]
    fn boundaries_of_roles_are_told() {
        let condition = |key: &str, effect: &str, arn: &str| {
            format!(
                r#"{{"Effect": "{effect}", "Action": "iam:CreateRole", "Resource": "*",
                "Condition": {{"StringEquals": {{"{key}": {arn}}}}}}}"#
            )
        };
        let document = |statement: String| format!(r#"{{"Statement": {statement}}}"#);
        let of = |key, effect, arn| boundaries(&document(condition(key, effect, arn)));
        assert_eq!(of("iam:permissionsBoundary", "Allow", r#"["b", "a"]"#), ["a", "b"]);
        assert_eq!(of("iam:PermissionsBoundary", "Allow", r#""a""#), ["a"]);
        assert!(of("iam:PermissionsBoundary", "Deny", r#""a""#).is_empty());
        assert!(of("iam:PolicyARN", "Allow", r#""a""#).is_empty());
    }
}
