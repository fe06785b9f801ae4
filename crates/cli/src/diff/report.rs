//! Prints the differences of `writ diff`.

use cli_common::dump::UNTIL;
use model::{Timestamp, time::precise};
use serde_json::{Value, json};
use wire::v1::{OtherCalls, PartAuthor};

use super::changes::Entity;
use crate::table::{line, without_account};

/// The words for the ends of members' names. Any other member keeps its name.
const WORDS: [(&str, &str); 10] = [
    ("GroupList", "group"),
    ("PolicyList", "inline policy"),
    ("AttachedManagedPolicies", "attached policy"),
    ("AssumeRolePolicyDocument", "trust policy"),
    ("PermissionsBoundary", "permissions boundary"),
    ("PolicyVersionList", "version"),
    ("DefaultVersionId", "default version"),
    ("InstanceProfileList", "instance profile"),
    ("Tags", "tag"),
    ("WritDisabled", "the disabled mark"),
];
/// The members that hold the content of a list's item. Any other item says no more than its name.
const CONTENTS: [&str; 4] = ["PolicyDocument", "Document", "Value", "PermissionsBoundaryArn"];

pub(super) fn to_text(entities: &[Entity<'_>], other_calls: &[OtherCalls]) -> String {
    let mut text = String::new();
    for entity in entities {
        let (name, change) = (without_account(entity.arn), verb(entity));
        let authors = entity.changes.get("").map_or(String::new(), |authors| by(authors));
        line(&mut text, format_args!("{change} {name}{authors}"));
        for (part, authors) in entity.changes.iter().filter(|(part, _)| !part.is_empty()) {
            let values = values(entity, part);
            line(&mut text, format_args!("  {} {}{}", part_verb(values), words(part), by(authors)));
            for (sign, value) in ['-', '+'].into_iter().zip(values) {
                if let Some(content) = value.and_then(|value| content(part, value)) {
                    line(&mut text, format_args!("    {sign} {content}"));
                } else if let Some(end) = value.and_then(|value| value.get(UNTIL)?.as_str()) {
                    line(&mut text, format_args!("    {sign} until {end}"));
                }
            }
        }
    }
    for OtherCalls { action, author, entity_arn, count, at_ms, .. } in other_calls {
        let entity =
            if entity_arn.is_empty() { String::new() } else { without_account(entity_arn) + ": " };
        let more = if *count > 1 { format!(", the last of {count} calls") } else { String::new() };
        line(
            &mut text,
            format_args!("not compared: {entity}{}{more}", call(action, author, *at_ms)),
        );
    }
    if text.is_empty() { "no differences\n".to_owned() } else { text }
}

pub(super) fn to_json(entities: &[Entity<'_>], other_calls: &[OtherCalls]) -> Value {
    let entity = |entity: &Entity<'_>| {
        let parts = entity.changes.iter().filter(|(part, _)| !part.is_empty()).map(|(part, of)| {
            let values @ [before, after] = values(entity, part);
            json!({
                "part": part,
                "change": part_verb(values),
                "before": before,
                "after": after,
                "authors": authors_json(of),
            })
        });
        json!({
            "arn": entity.arn,
            "change": verb(entity),
            "authors": authors_json(entity.changes.get("").map_or(&[], Vec::as_slice)),
            "parts": parts.collect::<Value>(),
        })
    };
    let calls = |it: &OtherCalls| {
        json!({
            "arn": Some(&it.entity_arn).filter(|arn| !arn.is_empty()),
            "author": it.author,
            "action": it.action,
            "count": it.count,
            "at_ms": it.at_ms,
        })
    };
    json!({
        "entities": entities.iter().map(entity).collect::<Value>(),
        "other_calls": other_calls.iter().map(calls).collect::<Value>(),
    })
}

/// Names a part for people, such as `inline policy read`.
pub(super) fn words(part: &str) -> String {
    let (member, item) = part.split_once('/').unwrap_or((part, ""));
    let words = WORDS.iter().find(|(end, _)| member.ends_with(end)).map_or(member, |it| it.1);
    format!("{words} {item}").trim_end().to_owned()
}

fn verb(entity: &Entity<'_>) -> &'static str {
    match (&entity.before, &entity.after) {
        (None, _) => "created",
        (_, None) => "deleted",
        (Some(_), Some(_)) => "changed",
    }
}

fn part_verb(values: [Option<&Value>; 2]) -> &'static str {
    match values {
        [None, _] => "added",
        [_, None] => "removed",
        [Some(_), Some(_)] => "changed",
    }
}

fn values<'a>(entity: &'a Entity<'_>, part: &str) -> [Option<&'a Value>; 2] {
    [&entity.before, &entity.after].map(|side| side.as_ref()?.get(part))
}

fn content<'a>(part: &str, value: &'a Value) -> Option<&'a Value> {
    let whole = (!part.contains('/') && !value.is_boolean()).then_some(value);
    CONTENTS.iter().find_map(|member| value.get(member)).or(whole)
}

fn authors_json(authors: &[&PartAuthor]) -> Value {
    let one =
        |it: &&PartAuthor| json!({ "author": it.author, "action": it.action, "at_ms": it.at_ms });
    authors.iter().map(one).collect()
}

fn by(authors: &[&PartAuthor]) -> String {
    let all: Vec<_> = authors.iter().map(|it| call(&it.action, &it.author, it.at_ms)).collect();
    if all.is_empty() { String::new() } else { format!(": {}", all.join(", then ")) }
}

fn call(action: &str, author: &str, at_ms: u64) -> String {
    let author = if author.is_empty() { "a node or another account" } else { author };
    format!("{action} by {} at {}", without_account(author), precise(Timestamp::from_ms(at_ms)))
}
