//! The plain spellings of a path's segment, for a backend that parses it as an integer or a UUID.

/// Returns the other spellings under which a backend may find the same row. Returns `None` for a
/// number with digits outside ASCII, which Python reads too.
pub(super) fn others(segment: &str) -> Option<Vec<String>> {
    let (text, mut all) = (segment.trim(), Vec::new());
    if let Some(number) = integer(text) {
        all.push(number.is_ascii().then_some(number)?);
    }
    all.extend(uuid(text));
    all.retain(|plain| plain != segment);
    Some(all)
}

/// Reads `+17`, `017`, `1_7` and `17.0` as `17`.
fn integer(text: &str) -> Option<String> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = whole.strip_prefix(['+', '-']).unwrap_or(whole).replace('_', "");
    let is_integer = !digits.is_empty()
        && digits.chars().all(char::is_numeric)
        && fraction.chars().all(|c| c == '0');
    is_integer.then(|| match digits.trim_start_matches('0') {
        "" => "0".to_owned(),
        digits if whole.starts_with('-') => format!("-{digits}"),
        digits => digits.to_owned(),
    })
}

/// Reads a UUID in any case, with or without hyphens, braces or `urn:uuid:`.
fn uuid(text: &str) -> Option<String> {
    let text = text.to_ascii_lowercase().replace("urn:", "").replace("uuid:", "");
    let mut digits = text.trim_matches(['{', '}']).replace('-', "");
    (digits.len() == 32 && digits.chars().all(|c| c.is_ascii_hexdigit())).then(|| {
        [20, 16, 12, 8].into_iter().for_each(|at| digits.insert(at, '-'));
        digits
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_of_a_number_or_a_uuid_has_the_plain_one() {
        let plain = "0b9f6c1e-7a52-4d38-9e41-5c2a8f3d6b70";
        let uuids = [
            plain.to_uppercase(),
            plain.replace('-', ""),
            format!("{{{plain}}}"),
            format!("URN:uuid:{plain}"),
        ];
        for segment in uuids {
            assert_eq!(others(&segment), Some(vec![plain.to_owned()]), "{segment}");
        }
        for (segment, plain) in
            [("017", "17"), ("+17", "17"), (" 1_7.00", "17"), ("-0", "0"), ("-07", "-7")]
        {
            assert_eq!(others(segment), Some(vec![plain.to_owned()]), "{segment}");
        }
        for segment in ["17", "-7", "0", "1.5", "v017", "_", "+", "größe", plain] {
            assert_eq!(others(segment), Some(Vec::new()), "{segment}");
        }
        assert_eq!(others("١٧"), None);
    }
}
