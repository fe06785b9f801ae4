//! Reads the keys in the body of `DeleteObjects`.
//!
//! **Invariants.** A body with an unknown or a repeated element is refused.

use super::xml::{Unreadable, Xml};
use crate::proxy::Refusal::{self, KeyList};

/// S3's limit.
const OBJECTS_MAX: usize = 1000;
const MALFORMED: Refusal =
    KeyList("must be plain XML with `Delete`, `Object`, `Key` and `VersionId`");
/// The children of `Object` that only narrow a deletion.
const PRECONDITIONS: [&str; 3] = ["ETag", "LastModifiedTime", "Size"];

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Object {
    pub(super) key: String,
    pub(super) version: Option<String>,
}

pub(super) fn parse(body: &[u8]) -> Result<Vec<Object>, Refusal> {
    let (mut xml, mut objects) = (Xml::new(body).map_err(refusal)?, Vec::new());
    if xml.next_child().map_err(refusal)?.as_deref() != Some("Delete") {
        return Err(MALFORMED);
    }
    while let Some(name) = xml.next_child().map_err(refusal)? {
        match name.as_str() {
            "Object" if objects.len() == OBJECTS_MAX => return Err(KeyList("has over 1000 keys")),
            "Object" => objects.push(object(&mut xml)?),
            "Quiet" => drop(xml.content().map_err(refusal)?),
            _ => return Err(MALFORMED),
        }
    }
    if objects.is_empty() || !xml.is_finished() { Err(MALFORMED) } else { Ok(objects) }
}

/// Rewrites a body that has line breaks between its elements. Returns `None` for any other.
pub(super) fn without_line_breaks(body: &[u8]) -> Option<Vec<u8>> {
    let text = str::from_utf8(body).ok()?;
    let root = text.get(text.find("<Delete")?..)?.trim_end();
    let joined = root.lines().map(str::trim).collect::<String>().into_bytes();
    (root.contains('\n') && parse(&joined) == parse(body)).then_some(joined)
}

fn object(xml: &mut Xml<'_>) -> Result<Object, Refusal> {
    let (mut key, mut version) = (None, None);
    while let Some(name) = xml.next_child().map_err(refusal)? {
        let value = xml.content().map_err(refusal)?;
        match name.as_str() {
            // A store may ignore an empty id, or read an empty key as the bucket.
            "Key" | "VersionId" if value.is_empty() => {
                return Err(KeyList("has an empty key or id"));
            }
            "Key" if key.is_none() => key = Some(value),
            "VersionId" if version.is_none() => version = Some(value),
            name if PRECONDITIONS.contains(&name) => {}
            _ => return Err(MALFORMED),
        }
    }
    Ok(Object { key: key.ok_or(MALFORMED)?, version })
}

fn refusal(cause: Unreadable) -> Refusal {
    match cause {
        Unreadable::Encoding => KeyList("is not UTF-8"),
        Unreadable::Malformed => MALFORMED,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(objects: &str) -> Result<Vec<String>, Refusal> {
        let show = |Object { key, version }| format!("{key}{}", version.unwrap_or_default());
        let objects = parse(format!("<Delete xmlns=\"s3\">{objects}</Delete>\n").as_bytes())?;
        Ok(objects.into_iter().map(show).collect())
    }

    #[test]
    fn keys_keep_their_spaces_and_lose_their_escapes() {
        let objects = "\n <Object><Key> a&amp;&#x62; </Key><Size>1</Size></Object><Quiet>true</Quiet>\
            <Object><VersionId>7</VersionId><Key>c</Key></Object>";
        assert_eq!(keys(objects).unwrap(), [" a&b ", "c7"]);
        let body =
            "<?xml version='1.0' encoding='UTF-8'?><Delete><Object><Key>a</Key></Object></Delete>";
        assert_eq!(parse(body.as_bytes()).unwrap()[0].key, "a");
        assert!(parse(body.replace("UTF-8", "UTF-7").as_bytes()).is_err());
        assert!(parse(format!("\u{feff}{body}").as_bytes()).is_err());
        assert!(parse(body.replace("</Delete>", "").as_bytes()).is_err());
    }

    #[test]
    fn a_body_with_two_readings_is_refused() {
        for object in [
            "",
            "<Key/>",
            "<Key></Key>",
            "<Key>a</Key><Key>b</Key>",
            "<Key>a<!-- -->b</Key>",
            "<Key><![CDATA[a]]></Key>",
            "<Key>a<b>c</b></Key>",
            "<Key>&other;</Key>",
            "<Key>a</Key><s3:Key>b</s3:Key>",
            "<Key>a</Key><key>b</key>",
            "<Key>a</Key><VersionId></VersionId>",
            "<Key>a</Key></Object></Delete><Delete><Object><Key>b</Key>",
        ] {
            assert!(keys(&format!("<Object>{object}</Object>")).is_err(), "{object}");
        }
    }

    #[test]
    fn a_body_loses_only_the_white_space_around_its_line_breaks() {
        let compact = "<Delete><Object><Key> a </Key></Object></Delete>";
        let spread = format!("<?xml version='1.0'?>\n{}\n", compact.replace("><", ">\r\n  <"));
        assert_eq!(without_line_breaks(spread.as_bytes()), Some(compact.into()));
        assert_eq!(without_line_breaks(compact.as_bytes()), None);
    }

    #[test]
    fn a_list_has_at_most_a_thousand_keys() {
        let object = "<Object><Key>a</Key></Object>";
        assert_eq!(keys(&object.repeat(OBJECTS_MAX)).unwrap().len(), OBJECTS_MAX);
        assert_eq!(keys(&object.repeat(OBJECTS_MAX + 1)), Err(KeyList("has over 1000 keys")));
    }
}
