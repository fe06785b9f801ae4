//! Reads the keys in the body of `DeleteObjects`.
//!
//! **Invariants.** XML parsers differ on comments, CDATA, prefixes, entities and repeated elements.
//! A body with any of these is refused, so the store finds no key that Writ has not seen.

use quick_xml::{Reader, escape::unescape, events::Event};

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
    let text = str::from_utf8(body).map_err(|_| KeyList("is not UTF-8"))?;
    // The reader skips a byte order mark, and its positions would then be wrong.
    if text.starts_with('\u{feff}') {
        return Err(MALFORMED);
    }
    let (mut reader, mut objects) = (Reader::from_str(text), Vec::new());
    if next_child(&mut reader)?.as_deref() != Some("Delete") {
        return Err(MALFORMED);
    }
    while let Some(name) = next_child(&mut reader)? {
        match name.as_str() {
            "Object" if objects.len() == OBJECTS_MAX => return Err(KeyList("has over 1000 keys")),
            "Object" => objects.push(object(&mut reader, text)?),
            "Quiet" => drop(content(&mut reader, text)?),
            _ => return Err(MALFORMED),
        }
    }
    let rest = text.get(position(&reader)..).unwrap_or_default();
    if objects.is_empty() || !rest.trim().is_empty() { Err(MALFORMED) } else { Ok(objects) }
}

fn object(reader: &mut Reader<&[u8]>, text: &str) -> Result<Object, Refusal> {
    let (mut key, mut version) = (None, None);
    while let Some(name) = next_child(reader)? {
        let value = content(reader, text)?;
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

/// Opens the next child and returns its name, or closes the current element and returns `None`.
fn next_child(reader: &mut Reader<&[u8]>) -> Result<Option<String>, Refusal> {
    loop {
        match reader.read_event().map_err(|_| MALFORMED)? {
            Event::Start(start) => return Ok(Some(start.name().as_ref().to_owned())),
            Event::End(_) => return Ok(None),
            Event::Text(text) if text.trim().is_empty() => {}
            Event::Decl(declaration) => {
                let is_utf8 = |name: Result<_, _>| {
                    name.is_ok_and(|it: std::borrow::Cow<'_, str>| it.eq_ignore_ascii_case("utf-8"))
                };
                declaration
                    .encoding()
                    .is_none_or(is_utf8)
                    .then_some(())
                    .ok_or(KeyList("is not UTF-8"))?;
            }
            Event::Empty(_)
            | Event::Text(_)
            | Event::CData(_)
            | Event::Comment(_)
            | Event::PI(_)
            | Event::DocType(_)
            | Event::GeneralRef(_)
            | Event::Eof => return Err(MALFORMED),
        }
    }
}

/// Reads the text of the current element, and closes it.
fn content(reader: &mut Reader<&[u8]>, text: &str) -> Result<String, Refusal> {
    let start = position(reader);
    loop {
        let end = position(reader);
        let event = reader.read_event().map_err(|_| MALFORMED)?;
        if matches!(event, Event::End(_)) {
            let escaped = text.get(start..end).ok_or(MALFORMED)?;
            return unescape(escaped).map(Into::into).map_err(|_| MALFORMED);
        }
        if !matches!(event, Event::Text(_) | Event::GeneralRef(_)) {
            return Err(MALFORMED);
        }
    }
}

fn position(reader: &Reader<&[u8]>) -> usize {
    usize::try_from(reader.buffer_position()).unwrap_or(usize::MAX)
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
    fn a_list_has_at_most_a_thousand_keys() {
        let object = "<Object><Key>a</Key></Object>";
        assert_eq!(keys(&object.repeat(OBJECTS_MAX)).unwrap().len(), OBJECTS_MAX);
        assert_eq!(keys(&object.repeat(OBJECTS_MAX + 1)), Err(KeyList("has over 1000 keys")));
    }
}
