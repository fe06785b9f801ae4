//! Explains a refused document: the faulty element or value, and the expected form.
//!
//! AWS's messages, such as "Syntax errors in policy.", often name neither.

use model::limits::POLICY_DOCUMENT_CHARS_MAX;

use crate::{Flaw, PATTERN_CHARS_MAX, Problem};

const QUOTED_CHARS_MAX: usize = 120;

pub(crate) const ACTION: &str = "`SERVICE:ACTION`, such as `s3:GetObject`, or `*`";
pub(crate) const RESOURCE: &str = "`arn:PARTITION:SERVICE:REGION:ACCOUNT:RESOURCE` or `*`";

pub(crate) fn too_long(chars_max: usize) -> String {
    format!("the document is over the limit of {chars_max} characters")
}

/// Describes a problem for which the parser recorded no more specific cause.
pub(crate) fn of(problem: &Problem) -> String {
    match problem {
        Problem::Json => "the document is not valid JSON".to_owned(),
        Problem::Syntax { flaw, found } => syntax(*flaw, found),
        Problem::TooLong => too_long(POLICY_DOCUMENT_CHARS_MAX),
        Problem::Version => r#"a managed policy needs `"Version": "2012-10-17"`"#.to_owned(),
        Problem::NoActions => "the statement needs a non-empty `Action` or `NotAction`".to_owned(),
        Problem::NoResources => {
            "the statement needs a non-empty `Resource` or `NotResource`".to_owned()
        }
        Problem::NoVendor => format!("the action has no service prefix; expected {ACTION}"),
        Problem::Colons => format!("the action has several colons; expected {ACTION}"),
        Problem::Vendor(found) => {
            invalid("service prefix", found, "letters, digits, hyphens and dots")
        }
        Problem::Legacy(found) => format!("invalid value {}", quote(found)),
        Problem::Resource(found) => invalid("resource", found, RESOURCE),
        Problem::Partition { partition, resource: _ } => {
            invalid("partition", partition, "`aws`, `aws-cn`, `aws-us-gov` or `*`")
        }
        Problem::ResourceVendor => "the ARN needs a service name without wildcards".to_owned(),
        Problem::IamRegion(found) | Problem::Region(found) => {
            invalid("resource", found, "an empty region, because the resource is global")
        }
        Problem::IamPath => {
            "unknown IAM resource type; expected a prefix such as `user/`, `role/` or `policy/`"
                .to_owned()
        }
        Problem::DuplicateSid => "two statements have the same `Sid`; rename one".to_owned(),
        Problem::Sid => "a `Sid` may contain only ASCII letters and digits".to_owned(),
        Problem::Principal => "only trust and resource policies may name a principal".to_owned(),
        Problem::InvalidPrincipal { kind, value } => principal(kind, value),
        Problem::NoPrincipal => "the statement needs a `Principal`".to_owned(),
        Problem::Prohibited("NotPrincipal") => {
            "only a `Deny` in a resource policy may have `NotPrincipal`".to_owned()
        }
        Problem::Prohibited(element) => format!("a trust policy cannot have `{element}`"),
        Problem::TrustAction => {
            "a trust policy takes only `sts:` actions, such as `sts:AssumeRole`".to_owned()
        }
    }
}

fn syntax(flaw: Flaw, found: &str) -> String {
    let quoted = quote(found);
    match flaw {
        Flaw::DuplicateKey => format!("{quoted} appears twice in one object; merge the values"),
        Flaw::Element => format!(
            "unexpected element {quoted}; a policy takes Version, Id and Statement, and a \
             statement takes Sid, Effect, [Not]Principal, [Not]Action, [Not]Resource and \
             Condition (case-sensitive)"
        ),
        Flaw::Missing => format!("{quoted} is required, but is missing or empty"),
        Flaw::Both => {
            format!("a statement takes `{}` or {quoted}, not both", found.trim_start_matches("Not"))
        }
        Flaw::Type => wrong_type(
            found,
            match found {
                "policy" | "Condition" => "an object",
                "Statement" => "an object or a non-empty array of objects",
                "Version" | "Id" | "Sid" | "Effect" => "a string",
                _ => "a string or an array of strings",
            },
        ),
        Flaw::Value => format!("invalid value {quoted}"),
        Flaw::Operator => invalid(
            "condition operator",
            found,
            "a name such as `StringEquals`, `ArnLikeIfExists` or `ForAnyValue:StringLike`",
        ),
        Flaw::Variable => invalid("policy variable in", found, "`${KEY}` or `${KEY, 'DEFAULT'}`"),
        Flaw::Pattern => format!("the value is over the limit of {PATTERN_CHARS_MAX} characters"),
    }
}

fn principal(kind: &str, value: &str) -> String {
    let expected = match kind {
        "AWS" => "`*`, a 12-digit account id, or a principal's ARN without wildcards",
        "Service" => "a host name such as `ec2.amazonaws.com`",
        "Federated" => "the ARN or host name of an identity provider",
        "CanonicalUser" => "a canonical user id in a resource policy",
        _ => return invalid("principal type", kind, "AWS, Service, Federated or CanonicalUser"),
    };
    invalid("principal", value, expected)
}

pub(crate) fn invalid(noun: &str, found: &str, expected: &str) -> String {
    format!("invalid {noun} {}; expected {expected}", quote(found))
}

pub(crate) fn wrong_type(element: &str, expected: &str) -> String {
    format!("{} must be {expected}", quote(element))
}

/// Names a character so that an invisible or look-alike one can be found.
pub(crate) fn character(character: char) -> String {
    let code = u32::from(character);
    match character {
        '\u{feff}' => "a byte order mark (U+FEFF)".to_owned(),
        '\u{a0}' => "a no-break space (U+00A0)".to_owned(),
        '\u{2018}'..='\u{201f}' => format!("a typographic quote (U+{code:04X})"),
        '!'..='~' => format!("`{character}`"),
        _ if character.is_alphanumeric() => format!("`{character}` (U+{code:04X})"),
        _ => format!("U+{code:04X}"),
    }
}

/// Quotes a bounded prefix, with escapes for characters that would break a terminal or XML.
fn quote(text: &str) -> String {
    let mut quoted = String::new();
    let mut characters = text.chars();
    for character in characters.by_ref().take(QUOTED_CHARS_MAX) {
        if character.is_ascii_graphic() {
            quoted.push(character);
        } else {
            quoted.extend(character.escape_debug());
        }
    }
    format!("`{quoted}{}`", if characters.next().is_some() { "..." } else { "" })
}
