//! Shows a trust policy with the principals that it is bound to. AWS: "JSON policy elements:
//! Principal".
//!
//! **Invariants.** The shown text allows and denies the same callers as the stored one, also after
//! it is saved again or imported elsewhere. So it never has an ARN that has left its principal.

use std::collections::BTreeMap;

use model::Arn;
use serde_json::{Value, value::RawValue};
use wire::v1;

use crate::{Reader, state::entity::Entity};

/// Returns the stored text with each of the [`moved`] principals replaced. All other bytes stay.
pub(crate) fn text(identity: &dyn Reader, trust: &v1::Document) -> String {
    let (moved, mut text) = (moved(identity, trust), trust.text.clone());
    if moved.is_empty() {
        return text;
    }
    // From the end, so that the earlier positions stay valid.
    for principal in principals(&trust.text).into_iter().rev().map(RawValue::get) {
        let arn = serde_json::from_str::<String>(principal).unwrap_or_default();
        if let Some(shown) = moved.get(arn.as_str()) {
            let start = principal.as_ptr().addr() - trust.text.as_ptr().addr();
            let quoted = Value::from(shown.as_str()).to_string();
            text.replace_range(start..start + principal.len(), &quoted);
        }
    }
    text
}

/// Returns the ARNs that have left their principals. Each comes with the new ARN of a renamed
/// principal, or with the unique id of a deleted one.
pub(crate) fn moved<'a>(
    identity: &dyn Reader,
    trust: &'a v1::Document,
) -> BTreeMap<&'a str, String> {
    let one = |binding: &'a v1::Binding| Some((binding.arn.as_str(), new_name(identity, binding)?));
    // A call that only shows the role does not depend on its principals.
    identity.without_copying(|| trust.bindings.iter().filter_map(one).collect())
}

/// Returns `None` while the principal may have the ARN.
fn new_name(identity: &dyn Reader, v1::Binding { arn, unique_id }: &v1::Binding) -> Option<String> {
    let written: Arn = arn.parse().ok()?;
    let entity = Entity { account: written.account().parse().ok()?, id: unique_id.parse().ok()? };
    if !identity.may_exist(entity) {
        return Some(unique_id.clone());
    }
    let session =
        written.resource().strip_prefix("assumed-role/").and_then(|rest| rest.split_once('/'));
    let as_written = |own: Arn| {
        let Some((_, session)) = session else { return own };
        let role = own.resource().rsplit('/').next().unwrap_or_default();
        Arn::sts(entity.account, format!("assumed-role/{role}/{session}"))
    };
    let arns: Vec<Arn> = identity.arns(entity).into_iter().map(as_written).collect();
    arns.first().filter(|_| !arns.contains(&written)).map(ToString::to_string)
}

/// Returns the values of `Principal.AWS` as slices of the text, in order. An ARN in a condition is
/// bound to nothing.
fn principals(text: &str) -> Vec<&RawValue> {
    let statements = member(text, "Statement").into_iter().flat_map(one_or_many);
    let values = statements.filter_map(|it| member(member(it.get(), "Principal")?.get(), "AWS"));
    values.flat_map(one_or_many).collect()
}

fn member<'a>(object: &'a str, name: &str) -> Option<&'a RawValue> {
    serde_json::from_str::<BTreeMap<String, &RawValue>>(object).ok()?.remove(name)
}

fn one_or_many(value: &RawValue) -> Vec<&RawValue> {
    serde_json::from_str(value.get()).unwrap_or_else(|_| vec![value])
}
