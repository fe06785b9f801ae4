//! The calls of `writ import`, as words.
//!
//! `ImportNewUser NAME PART…` creates a user, `ImportUser` updates one, and `HoldUser` holds one.
//! The other entity types work alike. `ImportAwsPolicy NAME doc:DOCUMENT` loads an AWS policy.
//!
//! A part is `policy:NAME`, `limit:NAME`, `group:NAME`, `granted:GROUP`, `role:NAME`,
//! `doc:DOCUMENT`, `secs:N`, `KEY=VALUE`, `disabled`, or a trust policy. With `undo:USER`, the
//! update undoes that user's calls.

use identity::{Command, EntityType, Error, Identity, import::ImportEntity};
use wire::v1::{ImportMode, ImportedEntity, ImportedGrant, NamedText, Undoing};

use super::world::World;
use crate::{
    history::{ACCOUNT, BEGIN_SECS},
    parse::document,
};

/// The end of an imported grant, which lies between those of the other grants.
const ENDS_MS: u64 = (BEGIN_SECS + 700) * 1000;

impl World {
    /// Returns the command for an action that starts with `Import` or `Hold`.
    ///
    /// An import finds its entity by name. Like every other call, it must mean the same entity in
    /// each order, so an update never creates an entity and a creation never updates one.
    pub(super) fn import_command(
        &self,
        identity: &Identity,
        action: &str,
        words: &[&str],
    ) -> Result<Command, Error> {
        let mode = if action.starts_with("Hold") { ImportMode::Hold } else { ImportMode::Update };
        let kind = action.trim_start_matches("Hold").trim_start_matches("Import");
        let name = words[0];
        let arn = match kind.strip_prefix("New") {
            _ if kind == "AwsPolicy" => policy_arn(&format!("aws/{name}")),
            Some(kind) if self.find(identity, kind, name).is_some() => {
                return Err(Error::EntityAlreadyExists { noun: noun(kind), name: name.into() });
            }
            Some(kind) => format!("arn:aws:iam::{ACCOUNT}:{}/{name}", kind.to_lowercase()),
            None => {
                let missing = Error::NoSuchEntity { noun: noun(kind), name: name.into() };
                self.get(identity, kind, name).ok_or(missing)?.1
            }
        };
        let mut entity = ImportedEntity { arn, ..ImportedEntity::default() };
        if kind.ends_with("Policy") {
            entity.default_version = "v1".to_owned();
        }
        words[1..].iter().for_each(|part| self.add_part(identity, &mut entity, part));
        Ok(Command::ImportEntity(Box::new(ImportEntity { entity, mode })))
    }

    fn add_part(&self, identity: &Identity, entity: &mut ImportedEntity, part: &str) {
        let named = |name: &str, text: &str| NamedText { name: name.into(), text: text.into() };
        let document = |word| document(&self.expand(identity, word));
        match part.split_once([':', '=']) {
            None => entity.disabled = true,
            Some(("policy", name)) => entity.attached_policy_arns.push(policy_arn(name)),
            Some(("limit", name)) => entity.boundary_arn = Some(policy_arn(name)),
            Some(("group", name)) => entity.group_names.push(name.to_owned()),
            Some(("granted", name)) => {
                entity.granted_groups.push(ImportedGrant { name: name.into(), ends_ms: ENDS_MS });
            }
            Some(("role", name)) => entity.role_name = Some(name.to_owned()),
            Some(("undo", author)) => {
                let author_id = self.find(identity, "User", author).unwrap().to_string();
                entity.undoing = Some(Undoing { author_id, position: String::new() });
            }
            Some(("secs", secs)) => entity.max_session_seconds = secs.parse().ok(),
            Some(("doc", word)) => {
                let name = if entity.default_version.is_empty() { "i" } else { "v1" };
                entity.documents.push(named(name, &document(word)));
            }
            Some((key, value)) if part.contains('=') => entity.tags.push(named(key, value)),
            Some(_) => entity.trust_policy = document(part),
        }
    }
}

fn policy_arn(name: &str) -> String {
    let (account, name) = name.split_once('/').unwrap_or((ACCOUNT, name));
    format!("arn:aws:iam::{account}:policy/{name}")
}

pub(super) fn noun(kind: &str) -> EntityType {
    match kind {
        "User" => EntityType::User,
        "Group" => EntityType::Group,
        "Role" => EntityType::Role,
        "Policy" => EntityType::Policy,
        "InstanceProfile" => EntityType::InstanceProfile,
        other => panic!("no entity type: {other}"),
    }
}
