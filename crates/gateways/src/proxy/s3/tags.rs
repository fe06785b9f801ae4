//! Reads the tags that a request gives an object, as condition keys.
//!
//! **Invariants.** Tags that a store could read in another way are unknown, never absent.

use std::collections::BTreeSet;

use super::xml::Xml;
use crate::{Context, entry, proxy::uri};

/// S3's limits.
const TAGS_MAX: usize = 10;
const KEY_BYTES_MAX: usize = 128;

type Tags = Vec<(String, String)>;

/// Reads `x-amz-tagging`, which has the form of a query.
pub(super) fn of_header(text: &str) -> Option<Context> {
    let decode = |text: &str| uri::decode(&text.replace('+', " ")).ok();
    let tag = |pair: &str| {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        decode(key).zip(decode(value)).filter(|_| !pair.contains(';') && !value.contains('='))
    };
    condition_keys(text.split('&').filter(|it| !it.is_empty()).map(tag).collect::<Option<_>>()?)
}

/// Reads the body of `PutObjectTagging`.
pub(super) fn of_body(body: &[u8]) -> Option<Context> {
    let (mut xml, mut tags) = (Xml::new(body).ok()?, Tags::new());
    for name in ["Tagging", "TagSet"] {
        xml.next_child().ok()?.filter(|child| child == name)?;
    }
    while let Some(child) = xml.next_child().ok()? {
        let (mut key, mut value) = (None, None);
        while let Some(name) = xml.next_child().ok()? {
            let slot = match (child.as_str(), name.as_str()) {
                ("Tag", "Key") => &mut key,
                ("Tag", "Value") => &mut value,
                _ => return None,
            };
            slot.replace(xml.content().ok()?).is_none().then_some(())?;
        }
        tags.push((key?, value?));
    }
    (xml.next_child().ok()?.is_none() && xml.is_finished()).then(|| condition_keys(tags))?
}

fn condition_keys(tags: Tags) -> Option<Context> {
    // Condition keys ignore case, and tags do not.
    let folded: BTreeSet<_> = tags.iter().map(|(key, _)| model::fold(key)).collect();
    let is_plain = |(key, _): &(String, String)| (1..=KEY_BYTES_MAX).contains(&key.len());
    if folded.len() < tags.len() || tags.len() > TAGS_MAX || !tags.iter().all(is_plain) {
        return None;
    }
    let keys = Vec::from_iter(tags.iter().map(|(key, _)| key.clone()));
    let keys = (!keys.is_empty()).then(|| ("s3:RequestObjectTagKeys".to_owned(), keys));
    let each = tags.iter().map(|(key, value)| entry(format!("s3:RequestObjectTag/{key}"), value));
    Some(each.chain(keys).collect())
}
