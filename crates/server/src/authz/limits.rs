//! The size limits of a check. The node applies them before it reads any state.

use aws_api::sigv4::ClientRequest;
use rpc::{
    CHECKS_MAX,
    limits::{CONTEXT_VALUES_MAX, HEADERS_MAX, KEYS_MAX},
};

use super::check::{Check, Refusal, Subject};
use crate::authn::oidc::bearer::TOKEN_BYTES_MAX;

/// The longest principal and the longest resource, in bytes. AWS: an ARN has at most 2048
/// characters.
const ARN_BYTES_MAX: usize = 2048;
/// The longest action, in bytes.
const ACTION_BYTES_MAX: usize = 256;
/// The longest condition key, in bytes.
const CONTEXT_KEY_BYTES_MAX: usize = 256;
/// The longest value of a condition key, in bytes.
pub(crate) const CONTEXT_VALUE_BYTES_MAX: usize = 2048;
/// The longest resource policy, in bytes. AWS's largest, a KMS key policy, has 32,768.
const POLICY_BYTES_MAX: usize = 64 << 10;
/// The method, URL and headers of a signed request together, in bytes.
const REQUEST_BYTES_MAX: usize = 64 << 10;

/// An invalid field of one check.
pub(crate) struct BadField {
    pub(crate) field: &'static str,
    /// The end of a sentence that begins with the field's name.
    pub(crate) problem: String,
}

impl BadField {
    /// Returns the refusal of a call with `count` checks, of which number `at` has this field.
    pub(crate) fn at(self, at: usize, count: usize) -> Refusal {
        let Self { field, problem } = self;
        Refusal::Invalid(match count {
            1 => format!("`{field}` {problem}"),
            _ => format!("`checks[{at}].{field}` {problem}"),
        })
    }
}

impl From<BadField> for Refusal {
    fn from(field: BadField) -> Self {
        field.at(0, 1)
    }
}

pub(crate) fn check_count(count: usize) -> Result<(), BadField> {
    within("checks", count, CHECKS_MAX, "checks")
}

pub(super) fn check_all(checks: &[Check]) -> Result<(), Refusal> {
    check_count(checks.len())?;
    let mut numbered = checks.iter().enumerate();
    numbered.try_for_each(|(at, check)| check_one(check).map_err(|bad| bad.at(at, checks.len())))
}

pub(crate) fn check_one(check: &Check) -> Result<(), BadField> {
    let principal = match &check.subject {
        Subject::Named(name) => name.as_str(),
        Subject::Verified(_) | Subject::SignedIn(_) => "",
        Subject::Bearer(token) => {
            within("bearer_token", token.expose().len(), TOKEN_BYTES_MAX, "bytes").map(|()| "")?
        }
        Subject::Signed(request) => check_request(request).map(|()| "")?,
    };
    for (field, keys) in [("absent", &check.absent_keys), ("unknown", &check.unreadable_keys)] {
        within(field, keys.len(), KEYS_MAX, "keys")?;
        keys.iter().try_for_each(|key| {
            within(field, key.len(), CONTEXT_KEY_BYTES_MAX, "bytes in a key")
        })?;
    }
    let policy_bytes = check.resource_policy.as_ref().map_or(0, String::len);
    within("resource_policy", policy_bytes, POLICY_BYTES_MAX, "bytes")?;
    let context = check.context.iter().map(|(key, values)| (key, values));
    check_fields(principal, &check.action, &check.resource, context)
}

pub(super) fn check_request(request: &ClientRequest) -> Result<(), BadField> {
    within("request.headers", request.headers.len(), HEADERS_MAX, "headers")?;
    let headers = request.headers.iter().map(|(name, value)| name.len() + value.len());
    let bytes = request.method.len() + request.url.len() + headers.sum::<usize>();
    within("request", bytes, REQUEST_BYTES_MAX, "bytes")
}

pub(crate) fn check_fields<'a>(
    principal: &str,
    action: &str,
    resource: &str,
    context: impl Iterator<Item = (&'a String, &'a Vec<String>)>,
) -> Result<(), BadField> {
    within("principal", principal.len(), ARN_BYTES_MAX, "bytes")?;
    within("action", action.len(), ACTION_BYTES_MAX, "bytes")?;
    within("resource", resource.len(), ARN_BYTES_MAX, "bytes")?;
    let mut count = 0;
    for (number, (key, values)) in (1..).zip(context) {
        within("context", number, KEYS_MAX, "keys")?;
        // A key without a value counts as one.
        count += values.len().max(1);
        within("context", count, CONTEXT_VALUES_MAX, "values")?;
        within("context.key", key.len(), CONTEXT_KEY_BYTES_MAX, "bytes")?;
        for value in values {
            within("context.values", value.len(), CONTEXT_VALUE_BYTES_MAX, "bytes")?;
        }
    }
    Ok(())
}

fn within(field: &'static str, size: usize, max: usize, unit: &str) -> Result<(), BadField> {
    if size <= max {
        return Ok(());
    }
    Err(BadField { field, problem: format!("is over its limit of {max} {unit}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn empty() -> Check {
        Check::new(Subject::Named(String::new()), String::new(), String::new())
    }

    fn check(change: impl FnOnce(&mut Check), expected: &str) {
        let mut check = empty();
        change(&mut check);
        assert_eq!(text(check_all(&[check])), expected);
    }

    fn text(checked: Result<(), Refusal>) -> String {
        checked.map_or_else(|refusal| refusal.to_string(), |()| "ok".to_owned())
    }

    /// Condition keys with so many values each.
    fn context(values: &[usize]) -> Vec<(String, Vec<String>)> {
        values.iter().map(|count| ("k".to_owned(), vec!["v".to_owned(); *count])).collect()
    }

    #[test]
    fn each_field_of_a_check_is_refused_one_past_its_limit() {
        let a = |bytes| "a".repeat(bytes);
        let key = |bytes| vec![(a(bytes), Vec::new())];
        let value = |bytes| vec![(a(1), vec![a(1), a(bytes)])];
        check(|check| check.subject = Subject::Named(a(2048)), "ok");
        check(
            |check| check.subject = Subject::Named(a(2049)),
            "`principal` is over its limit of 2048 bytes",
        );
        check(|check| check.resource_policy = Some(a(65_536)), "ok");
        check(
            |check| check.resource_policy = Some(a(65_537)),
            "`resource_policy` is over its limit of 65536 bytes",
        );
        check(|check| check.action = a(256), "ok");
        check(|check| check.action = a(257), "`action` is over its limit of 256 bytes");
        check(|check| check.resource = a(2048), "ok");
        check(|check| check.resource = a(2049), "`resource` is over its limit of 2048 bytes");
        check(|check| check.context = key(256), "ok");
        check(|check| check.context = key(257), "`context.key` is over its limit of 256 bytes");
        check(|check| check.context = value(2048), "ok");
        check(
            |check| check.context = value(2049),
            "`context.values` is over its limit of 2048 bytes",
        );
        check(|check| check.context = context(&[4900, 99, 0]), "ok");
        check(
            |check| check.context = context(&[4900, 100, 0]),
            "`context` is over its limit of 5000 values",
        );
        check(|check| check.context = context(&[1; 200]), "ok");
        check(
            |check| check.context = context(&[1; 201]),
            "`context` is over its limit of 200 keys",
        );
    }

    #[test]
    fn a_batch_is_refused_one_past_its_limit_and_names_the_check_that_is() {
        let mut checks = vec![empty(); CHECKS_MAX];
        assert_eq!(text(check_all(&checks)), "ok");
        checks[7].action = "a".repeat(ACTION_BYTES_MAX + 1);
        assert_eq!(text(check_all(&checks)), "`checks[7].action` is over its limit of 256 bytes");
        checks.push(empty());
        assert_eq!(text(check_all(&checks)), "`checks` is over its limit of 1000 checks");
    }
}
