//! Finds the input that an API error is about.

use super::{Control, input::Input};
use crate::Failure;

/// Attributes an API error to the input that caused it.
pub(super) fn locate(inputs: &[Input], failure: Failure) -> Failure {
    if !failure.field.is_empty() {
        return failure;
    }
    let by_control =
        |wanted: fn(Control) -> bool| inputs.iter().find(|input| wanted(input.control));
    let by_member = |member: &str| {
        let is_named = |name: &str| field_of(name).eq_ignore_ascii_case(field_of(member));
        inputs.iter().find(|input| is_named(input.name))
    };
    if let Some((member, rule)) = violation(&failure.message)
        && let Some(input) = by_member(member)
    {
        return Failure::in_field(input.name, rule);
    }
    let input = match failure.code.as_str() {
        "PasswordPolicyViolation" => by_control(|control| matches!(control, Control::Password)),
        "MalformedPolicyDocument" => by_control(|control| matches!(control, Control::Policy(_))),
        "NoSuchEntity" => by_control(|control| matches!(control, Control::Pick(_))),
        "EntityAlreadyExists" => inputs.first(),
        "InvalidInput" | "ValidationError" => {
            let message = failure.message.to_lowercase();
            let mentioned = |input: &&Input| message.contains(&field_of(input.name).to_lowercase());
            let mentioned = inputs.iter().find(mentioned);
            by_control(|control| matches!(control, Control::Multiline))
                .or(mentioned)
                .or(inputs.first())
        }
        _ => None,
    };
    match input {
        Some(input) => Failure { field: input.name.to_owned(), ..failure },
        None => failure,
    }
}

/// Returns the member and the rule of the first violation in an AWS `ValidationError`.
fn violation(message: &str) -> Option<(&str, String)> {
    let (before, after) = message.split_once("' failed to satisfy constraint: ")?;
    let rule = after.split("; Value").next()?.replace("must not be null", "is required");
    Some((before.rsplit('\'').next()?, rule.replacen("Member", "The value", 1)))
}

/// Returns `Key` for `Tags.member.1.Key`, and `ClientIDList` for `ClientIDList.member.1`.
fn field_of(parameter: &str) -> &str {
    let is_name = |part: &&str| *part != "member" && part.parse::<u32>().is_err();
    parameter.rsplit('.').find(is_name).unwrap_or(parameter)
}
