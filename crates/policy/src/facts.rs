//! The kinds of condition key that Writ adds to AWS's, and numbers in JSON's syntax.
//!
//! Each function takes a key in lower case.

use std::borrow::Cow;

/// The names of a user's groups.
pub const GROUPS: &str = "writ:principalgroups";
/// The unique ids of a user's groups.
pub const GROUP_IDS: &str = "writ:principalgroupids";
/// The claims that never have several values.
const SINGLE_CLAIMS: [&str; 4] = [":sub", ":aud", ":azp", ":email"];
/// It covers every 64-bit floating-point number.
const EXPONENT_MAX: u32 = 400;

/// Returns true if the key begins with a host name, as the claims of identity providers do.
pub fn is_claim(key: &str) -> bool {
    key.split_once(':').is_some_and(|(host, rest)| host.contains(['.', '/', '[']) || has_port(rest))
}

/// Returns true if the text begins with digits that a colon or a slash follows.
pub fn has_port(text: &str) -> bool {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_digit());
    rest.len() < text.len() && rest.starts_with([':', '/'])
}

/// Returns true for [`GROUPS`] and [`GROUP_IDS`].
pub fn is_of_groups(key: &str) -> bool {
    matches!(key, GROUPS | GROUP_IDS)
}

/// Returns true for a key that an application may have for its resources.
pub fn is_of_resource(key: &str) -> bool {
    match key.split_once(':') {
        Some(("aws", name)) => name.starts_with("resourcetag/"),
        Some((namespace, _)) => namespace != "saml" && !is_of_groups(key),
        None => false,
    }
}

/// Returns true if the key, as a policy variable, stands for each of its values.
pub(crate) fn is_list(key: &str) -> bool {
    is_of_groups(key)
        || key.starts_with("subject:")
        || is_claim(key) && !SINGLE_CLAIMS.iter().any(|name| key.ends_with(name))
}

/// Returns true for a claim whose values are separated by spaces. RFC 9068, section 2.2.3.
pub(crate) fn is_scope(key: &str) -> bool {
    (key.ends_with(":scope") || key.ends_with(":scp")) && is_claim(key)
}

/// Writes a JSON number without an exponent, which numeric operators do not read.
pub fn plain_number(json: &str) -> Cow<'_, str> {
    without_exponent(json).map_or(json.into(), Cow::Owned)
}

fn without_exponent(json: &str) -> Option<String> {
    let (mantissa, exponent) = json.split_once(['e', 'E'])?;
    let exponent = exponent.parse::<i32>().ok().filter(|it| it.unsigned_abs() <= EXPONENT_MAX)?;
    let (sign, mantissa) = mantissa.strip_prefix('-').map_or(("", mantissa), |rest| ("-", rest));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let zeros = "0".repeat(exponent.unsigned_abs() as usize);
    let digits = [&zeros, whole, fraction, &zeros].concat();
    let point = (zeros.len() + whole.len()).checked_add_signed(exponent as isize)?;
    let (whole, fraction) = digits.split_at_checked(point)?;
    let (whole, fraction) = (whole.trim_start_matches('0'), fraction.trim_end_matches('0'));
    Some(format!("{sign}{whole:0>1}{}{fraction}", if fraction.is_empty() { "" } else { "." }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_keeps_its_value_without_its_exponent() {
        for (json, plain) in [
            ("1e-07", "0.0000001"),
            ("-1.25E+3", "-1250"),
            ("12.5e-1", "1.25"),
            ("0e0", "0"),
            ("1.50", "1.50"),
            ("true", "true"),
            ("1e401", "1e401"),
        ] {
            assert_eq!(plain_number(json), plain);
        }
    }
}
