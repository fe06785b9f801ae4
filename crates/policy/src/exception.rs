//! The actions and resources for which AWS departs from the usual evaluation order.
//!
//! **Invariants.** Actions compare without case, as in policies. ASCII input allocates nothing.

use model::fold;

/// The actions that a role's trust policy must allow.
pub(crate) const TRUSTED_ACTIONS: [&str; 5] = [
    "sts:assumerole",
    "sts:assumerolewithsaml",
    "sts:assumerolewithwebidentity",
    "sts:setsourceidentity",
    "sts:tagsession",
];

/// Returns true if every authenticated caller may perform the action, even against a `Deny`.
/// [`crate::evaluate`] does not apply this rule, because it reports only on policies.
pub fn needs_no_permission(action: &str) -> bool {
    equals(action, "sts:getcalleridentity")
}

/// Returns true if the resource's own policy must allow the action even within one account.
/// AWS has this rule for KMS key policies and role trust policies.
pub fn needs_resource_policy(action: &str, resource: &str) -> bool {
    let mut parts = parts(resource);
    match parts.nth(2) {
        Some(b"kms") => {
            parts.nth(2).is_some_and(|name| name.starts_with(b"key/"))
                && action.split_once(':').is_some_and(|(service, _)| equals(service, "kms"))
        }
        Some(b"iam") => {
            parts.nth(2).is_some_and(|name| name.starts_with(b"role/"))
                && TRUSTED_ACTIONS.iter().any(|trusted| equals(action, trusted))
        }
        Some(_) | None => false,
    }
}

/// Returns true if the resource's policy is a role's trust policy for this action.
pub fn is_assumption(action: &str, resource: &str) -> bool {
    parts(resource).nth(2) == Some(b"iam") && needs_resource_policy(action, resource)
}

/// Splits an ARN. For such short parts, a loop over the bytes is faster than `str::splitn`.
fn parts(resource: &str) -> impl Iterator<Item = &[u8]> {
    resource.as_bytes().splitn(6, |byte| *byte == b':')
}

pub(crate) fn equals(text: &str, lower_case: &str) -> bool {
    text.eq_ignore_ascii_case(lower_case) || (!text.is_ascii() && fold(text) == lower_case)
}
