//! Parses the output of `aws iam get-account-authorization-details`, and JSON lines of AWS managed
//! policies.
//!
//! **Invariants.** The whole file parses before any entity is returned. A policy document keeps its
//! members in order, duplicates included, so the node's parser judges the original.

use std::collections::{BTreeMap, btree_map::Entry};

use percent_encoding::percent_decode_str;
use serde::{
    Deserialize, Deserializer,
    de::{Error as _, IgnoredAny, Unexpected},
};
use serde_json::value::RawValue;
use wire::v1::{ImportedEntity, ImportedGrant, NamedText, Undoing};

use super::{
    Dump,
    item::{Item, Key, Kind},
};
use crate::text_file::line_at;

const EXPECTED: &str = "expected the JSON output of `aws iam get-account-authorization-details`, \
                        or JSON lines with `name` and `document`";

/// The fault of an entity with two descriptions.
pub(crate) const LISTED_TWICE: &str = "the file lists this name twice, with different contents";

/// SDKs write an empty list as `[]`, as `null` or not at all.
type List<T> = Option<Vec<T>>;

/// One page of a dump, or one line of a policy list.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "an object")]
struct Page {
    user_detail_list: List<Owner>,
    group_detail_list: List<Owner>,
    role_detail_list: List<Owner>,
    policies: List<Policy>,
    is_truncated: Option<bool>,
    next_token: Option<String>,
    #[serde(rename = "name")]
    name: Option<String>,
    #[serde(rename = "arn")]
    arn: Option<String>,
    #[serde(rename = "document")]
    document: Option<Document>,
    /// Marks a page of `writ diff --undo`.
    writ_replaces: Option<IgnoredAny>,
    writ_undoing: Option<UndoneCalls>,
}

/// The calls that a page of `writ diff --undo` reverts. The files of 0.5 and earlier lack it.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "an object")]
struct UndoneCalls {
    author_id: String,
    position: String,
}

/// A user, group, role or instance profile.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "an object")]
struct Owner {
    #[serde(alias = "UserName", alias = "GroupName", alias = "RoleName")]
    #[serde(alias = "InstanceProfileName")]
    name: String,
    #[serde(alias = "UserId", alias = "GroupId", alias = "RoleId")]
    id: Option<String>,
    arn: String,
    path: Option<String>,
    #[serde(alias = "UserPolicyList", alias = "GroupPolicyList", alias = "RolePolicyList")]
    policy_list: List<Inline>,
    attached_managed_policies: List<Attached>,
    permissions_boundary: Option<Boundary>,
    group_list: List<String>,
    tags: List<Tag>,
    assume_role_policy_document: Option<Document>,
    instance_profile_list: List<Owner>,
    description: Option<String>,
    max_session_duration: Option<i64>,
    writ_disabled: Option<bool>,
    writ_grants: List<Grant>,
}

/// The end of one of an entity's groups or attached policies.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "an object")]
struct Grant {
    group_name: Option<String>,
    policy_arn: Option<String>,
    until: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "an object")]
struct Policy {
    arn: String,
    default_version_id: Option<String>,
    description: Option<String>,
    policy_version_list: Vec<Version>,
    tags: List<Tag>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "an object")]
struct Version {
    version_id: String,
    document: Option<Document>,
    is_default_version: Option<bool>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "an object")]
struct Inline {
    policy_name: String,
    policy_document: Document,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "an object")]
struct Attached {
    policy_arn: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "an object")]
struct Boundary {
    permissions_boundary_arn: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "an object")]
struct Tag {
    key: String,
    value: String,
}

/// A policy document as compact JSON, read from an object, a JSON string or a URL-encoded string.
struct Document(String);

impl<'de> Deserialize<'de> for Document {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = <&RawValue>::deserialize(deserializer)?.get();
        let Ok(mut text) = serde_json::from_str::<String>(raw) else {
            return Ok(Self(compact(raw)));
        };
        // PowerShell writes an object below its depth limit as `@{Name=value}`.
        if text.starts_with("@{") {
            return Err(D::Error::invalid_type(Unexpected::Str("@{"), &"an object"));
        }
        if serde_json::from_str::<&RawValue>(&text).is_err() {
            let decoded = percent_decode_str(&text).decode_utf8();
            text = decoded.map_err(|_| D::Error::custom("a document is not UTF-8"))?.into_owned();
        }
        let is_json = serde_json::from_str::<&RawValue>(&text).is_ok();
        Ok(Self(if is_json { compact(&text) } else { text }))
    }
}

/// Returns the file's entities in dependency order. An error names the line.
pub(super) fn parse(text: &str) -> Result<Dump, String> {
    let is_array = text.trim_start().starts_with('[');
    let syntax = |error| describe(&error, text, 1);
    let mut pages: Vec<&RawValue> = Vec::new();
    let stream = serde_json::Deserializer::from_str(text);
    if is_array {
        for array in stream.into_iter::<Vec<&RawValue>>() {
            pages.extend(array.map_err(syntax)?);
        }
    } else {
        pages = stream.into_iter().collect::<Result<_, _>>().map_err(syntax)?;
    }
    if pages.is_empty() {
        return Err(format!("line 1: the file is empty; {EXPECTED}"));
    }
    let (mut items, mut undo_pages, mut continues) = (BTreeMap::new(), Vec::new(), false);
    for raw in pages {
        let line = || line_at(text.as_bytes(), raw.get().as_ptr().addr() - text.as_ptr().addr());
        let malformed = |error| describe(&error, raw.get(), line());
        let mut page: Page = serde_json::from_str(raw.get()).map_err(malformed)?;
        let undoing = page.writ_undoing.take();
        let undoing =
            undoing.map(|UndoneCalls { author_id, position }| Undoing { author_id, position });
        if page.writ_replaces.is_some() {
            undo_pages.push(serde_json::from_str(raw.get()).map_err(malformed)?);
        }
        if page.document.is_none() {
            continues = page.is_truncated == Some(true) || page.next_token.is_some();
        }
        for mut item in page.items().ok_or_else(|| format!("line {}: {EXPECTED}", line()))? {
            item.entity.undoing.clone_from(&undoing);
            insert(&mut items, item);
        }
    }
    if continues {
        return Err(format!(
            "line {}: the file is cut short: its last page has `IsTruncated` or `NextToken`; \
             append the remaining pages",
            text.trim_end().lines().count()
        ));
    }
    Ok(Dump { items: items.into_values().collect(), undo_pages })
}

/// Describes an error in the JSON text that starts at `first_line`.
fn describe(error: &serde_json::Error, text: &str, first_line: usize) -> String {
    let line = first_line + error.line().saturating_sub(1);
    if error.is_eof() {
        return format!("line {line}: the file is cut short");
    }
    let message = error.to_string();
    let cause = message.rsplit_once(" at line ").map_or(&*message, |(cause, _)| cause);
    let cause = cause.replace("field `Name`", "name, such as `UserName` or `RoleName`");
    let place = format!("line {line}, column {}", error.column());
    let is_flattened = cause.starts_with("invalid type: string")
        && (cause.ends_with("a sequence") || cause.ends_with("an object"));
    match member_at(text, error) {
        Some(member) if is_flattened => format!(
            "{place}: `{member:.80}` has a string in place of a list or an object; PowerShell \
             drops nested data in this way, so write the file with `ConvertTo-Json -Depth 100`"
        ),
        _ => format!("{place}: {cause:.200}; {EXPECTED}"),
    }
}

/// Returns the name of the last member that starts before an error.
fn member_at<'a>(text: &'a str, error: &serde_json::Error) -> Option<&'a str> {
    let lines = text.split_inclusive('\n').take(error.line().saturating_sub(1));
    let before = text.get(..lines.map(str::len).sum::<usize>() + error.column())?;
    before.rmatch_indices("\":").find_map(|(end, _)| {
        let (_, name) = before[..end].rsplit_once('"')?;
        name.bytes().all(|byte| byte.is_ascii_alphabetic()).then_some(name)
    })
}

/// Adds an entity. Pages may overlap, and may split the versions of a policy.
fn insert(items: &mut BTreeMap<(Key, String), Item>, mut item: Item) {
    let known = match items.entry((item.key(), item.account().to_owned())) {
        Entry::Vacant(free) => {
            free.insert(item);
            return;
        }
        Entry::Occupied(known) => known.into_mut(),
    };
    if matches!(item.kind, Kind::AwsPolicy | Kind::Policy) {
        let versions = &mut known.entity.documents;
        item.entity.documents.retain(|new| versions.iter().all(|old| old != new));
        if item.entity.documents.iter().all(|new| versions.iter().all(|old| old.name != new.name)) {
            versions.append(&mut item.entity.documents);
            item.entity.documents.clone_from(versions);
        }
    }
    if known.entity != item.entity || known.fault != item.fault {
        known.fault = Some(LISTED_TWICE.to_owned());
    }
}

impl Page {
    /// Returns `None` for an object of another format.
    fn items(self) -> Option<Vec<Item>> {
        let owners = [
            (Kind::User, self.user_detail_list),
            (Kind::Group, self.group_detail_list),
            (Kind::Role, self.role_detail_list),
        ];
        if self.policies.is_none() && owners.iter().all(|(_, list)| list.is_none()) {
            let (name, Document(text)) = (self.name?, self.document?);
            let arn = self.arn.unwrap_or_else(|| format!("arn:aws:iam::aws:policy/{name}"));
            let documents = vec![NamedText { name: String::new(), text }];
            let entity = ImportedEntity { arn, documents, ..Default::default() };
            let mut item = Item::new(Kind::AwsPolicy, entity);
            if item.key() != Key::new(Kind::AwsPolicy, &name) || item.account() != "aws" {
                item.fault = Some(format!("it is not the ARN of the AWS managed policy `{name}`"));
            }
            return Some(vec![item]);
        }
        let mut items: Vec<Item> = each(self.policies, Policy::item);
        for (kind, list) in owners {
            for mut owner in list.into_iter().flatten() {
                for profile in owner.instance_profile_list.take().into_iter().flatten() {
                    let mut profile = profile.item(Kind::InstanceProfile);
                    profile.entity.role_name = Some(owner.name.clone());
                    items.push(profile);
                }
                items.push(owner.item(kind));
            }
        }
        Some(items)
    }
}

impl Owner {
    fn item(self, kind: Kind) -> Item {
        let (front, resource) = self.arn.split_at(self.arn.find('/').unwrap_or(self.arn.len()));
        let front = front.rsplit_once(':').map_or(front, |(front, _)| front);
        let path = self.path.as_deref().unwrap_or_else(|| resource.trim_end_matches(|c| c != '/'));
        let is_valid = path.starts_with('/') && path.ends_with('/') && !self.name.contains('/');
        let mut entity = ImportedEntity {
            arn: format!("{front}:{}{path}{}", kind.arn_word(), self.name),
            documents: each(self.policy_list, |inline| NamedText {
                name: inline.policy_name,
                text: inline.policy_document.0,
            }),
            attached_policy_arns: each(self.attached_managed_policies, |one| one.policy_arn),
            boundary_arn: self.permissions_boundary.map(|one| one.permissions_boundary_arn),
            group_names: self.group_list.unwrap_or_default(),
            tags: tags(self.tags),
            trust_policy: self.assume_role_policy_document.map(|one| one.0).unwrap_or_default(),
            description: self.description,
            disabled: self.writ_disabled == Some(true),
            max_session_seconds: self.max_session_duration,
            ..Default::default()
        };
        let fault = (!is_valid).then(|| "its ARN, path or name is malformed".to_owned());
        let mut grants = self.writ_grants.into_iter().flatten();
        let fault = fault.or(grants.try_for_each(|grant| grant.apply(&mut entity)).err());
        Item { unique_id: self.id, fault, ..Item::new(kind, entity) }
    }
}

impl Grant {
    /// Gives the end to its link. A misspelled name is an error, or that link would be permanent.
    fn apply(self, entity: &mut ImportedEntity) -> Result<(), String> {
        let (name, permanent, granted) = match (self.group_name, self.policy_arn) {
            (Some(name), None) => (name, &mut entity.group_names, &mut entity.granted_groups),
            (None, Some(arn)) => {
                (arn, &mut entity.attached_policy_arns, &mut entity.granted_policies)
            }
            (None, None) | (Some(_), Some(_)) => {
                return Err("each of its `WritGrants` needs `GroupName` or `PolicyArn`".to_owned());
            }
        };
        let end = model::time::parse_instant(&self.until)
            .map_err(|cause| format!("the end of its grant of `{name:.200}`: {cause}"))?;
        if permanent.extract_if(.., |listed| *listed == name).count() == 0 {
            return Err(format!(
                "`WritGrants` has `{name:.200}` twice, or its groups and attached policies lack it"
            ));
        }
        granted.push(ImportedGrant { name, ends_ms: end.ms() });
        Ok(())
    }
}

impl Policy {
    fn item(self) -> Item {
        let kind = Key::of_policy(&self.arn).kind;
        let versions = self.policy_version_list;
        let marked = versions.iter().filter(|version| version.is_default_version == Some(true));
        let mut defaults = marked.map(|one| one.version_id.clone()).chain(self.default_version_id);
        let default_version = defaults.next().unwrap_or_default();
        let other = defaults.find(|other| *other != default_version);
        let fault = other.map(|id| format!("both {default_version} and {id} are its default"));
        // An AWS managed policy can have hundreds of versions, which no account can select.
        let documents = versions
            .into_iter()
            .filter(|version| kind == Kind::Policy || version.version_id == default_version)
            .filter_map(|one| Some(NamedText { name: one.version_id, text: one.document?.0 }))
            .collect();
        let entity = ImportedEntity {
            arn: self.arn,
            documents,
            default_version,
            description: self.description,
            tags: tags(self.tags),
            ..Default::default()
        };
        Item { fault, ..Item::new(kind, entity) }
    }
}

fn each<T, U>(list: List<T>, convert: impl Fn(T) -> U) -> Vec<U> {
    list.into_iter().flatten().map(convert).collect()
}

fn tags(list: List<Tag>) -> Vec<NamedText> {
    each(list, |Tag { key, value }| NamedText { name: key, text: value })
}

/// Removes the white space between the tokens of valid JSON, and the needless escapes in its
/// strings. Escapes would count toward size quotas and hide account ids.
fn compact(json: &str) -> String {
    let (mut compact, mut rest) = (String::new(), json);
    while let Some(start) = rest.find('"') {
        compact.extend(rest[..start].split_ascii_whitespace());
        rest = &rest[start..];
        let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<serde_json::Value>();
        let Some(Ok(string)) = strings.next() else { return json.to_owned() };
        compact.push_str(&string.to_string());
        rest = &rest[strings.byte_offset()..];
    }
    compact.extend(rest.split_ascii_whitespace());
    compact
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compacting_keeps_strings_order_and_duplicates() {
        let json = r#"{ "b" : "x \" \u00e9\/" , "a": [ 1.10 ], "a": true }"#;
        assert_eq!(compact(json), r#"{"b":"x \" é/","a":[1.10],"a":true}"#);
    }

    #[test]
    fn each_undo_page_gives_its_own_entities_its_position() {
        let page = |name: &str, extra: &str| {
            let group = format!(r#"{{"GroupName":"{name}","Arn":"arn:aws:iam::1:group/{name}"}}"#);
            format!(r#"{{"GroupDetailList":[{group}]{extra}}}"#)
        };
        let undoing = |position: &str| {
            format!(
                r#","WritReplaces":{{}},"WritUndoing":{{"AuthorId":"","Position":"{position}"}}"#
            )
        };
        let pages = [
            page("a", &undoing("1")),
            page("b", &undoing("2")),
            page("plain", ""),
            page("released", r#","WritReplaces":{}"#),
        ];
        for text in [pages.join("\n"), format!("[{}]", pages.join(","))] {
            let Dump { items, undo_pages } = parse(&text).unwrap();
            let positions = items.iter().map(|it| Some(&*it.entity.undoing.as_ref()?.position));
            assert_eq!(Vec::from_iter(positions), [Some("1"), Some("2"), None, None]);
            assert_eq!(undo_pages.len(), 3);
        }
    }

    #[test]
    fn every_truncation_is_an_error_that_names_its_line() {
        let text = "{\"Policies\": [],\n\"IsTruncated\": true}\n{\n\"UserDetailList\": null,\n\
                    \"GroupDetailList\": [{\"GroupName\": \"g\",\n\
                    \"Arn\": \"arn:aws:iam::111122223333:group/g\"}]}";
        assert_eq!(parse(text).unwrap().items.len(), 1);
        for cut in (1..text.len()).map(|end| text[..end].trim_end()) {
            let expected = format!("line {}: the file is cut short", cut.lines().count());
            assert!(parse(cut).err().unwrap().starts_with(&expected), "{cut}");
        }
    }
}
