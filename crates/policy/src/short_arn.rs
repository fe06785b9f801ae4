//! Completes the ARNs with fewer than six fields that an identity policy may have as resources.
//! AWS: "Identify AWS resources with Amazon Resource Names", the note on incomplete ARNs.

use crate::{
    DocumentKind, Problem,
    pattern::{Pattern, Reading},
    statement::check_resource,
};

const FIELDS: usize = 6;

/// Parses one value of `Resource` or `NotResource`.
pub(crate) fn resource(
    text: &str,
    kind: DocumentKind,
    reading: Reading,
) -> Result<Pattern, Problem> {
    let mut pattern = Pattern::parse(text, reading)?;
    let mut skeleton = pattern.skeleton();
    if kind == DocumentKind::Identity
        && let Some(suffix) = missing_fields(&skeleton)
    {
        pattern = Pattern::parse(&format!("{text}{suffix}"), reading)?;
        skeleton += &suffix;
    }
    check_resource(text, &skeleton).map(|()| pattern)
}

/// Returns a resource of a valid policy with all six fields.
pub(crate) fn completed(text: String) -> String {
    let reading = Reading { wildcards: true, variables: true, fold: false };
    let pattern = Pattern::parse(&text, reading).ok();
    text + &pattern.and_then(|pattern| missing_fields(&pattern.skeleton())).unwrap_or_default()
}

/// Returns `:*` for each missing field. `arn:aws:s3::bucket` and `arn:aws:s3:bucket` have lost
/// colons instead, and stay invalid: a `Deny` on the completed ARN would protect nothing.
fn missing_fields(skeleton: &str) -> Option<String> {
    let fields: Vec<&str> = skeleton.splitn(FIELDS, ':').collect();
    let is_typo =
        skeleton.contains("::") || matches!(fields[..], [_, _, "s3", region] if region != "*");
    let is_short = matches!(fields[..], ["arn", _, _, ..]) && fields.len() < FIELDS;
    (is_short && !is_typo).then(|| ":*".repeat(FIELDS - fields.len()))
}
