//! Imports customer managed policies and instance profiles, and the parts that several entity types
//! share: documents, descriptions and tags.

use std::collections::BTreeMap;

use model::RoleName;
use policy::{ContextValue, Document, DocumentKind};
use wire::v1;

use super::{Edit, Fault, Imported, Job, edit::Stored, malformed, parse, same_json};
use crate::{
    Quota,
    authz::authorize::{Extra, request_tags, tag_keys},
    facts::fact::Fact,
    iam::{
        instance_profile::passed_to,
        policy::VersionId,
        role::Description,
        service_linked_role::check_modifiable,
        tag::{self, Tag},
    },
    state::field::{DEFAULT_VERSION, DESCRIPTION, INSTANCE_PROFILE_ROLE, POLICY_VERSION, TAG},
};

/// Keeps version numbers far from overflow, and version ids short enough for a key.
const VERSION_ID_BYTES_MAX: usize = 16;

impl<'a> Job<'a> {
    pub(super) fn default_document(self) -> Result<&'a str, Fault> {
        let id = &self.wanted.default_version;
        let found = self.wanted.documents.iter().find(|version| version.name == *id);
        let missing = || Fault::Rejected(format!("the dump lacks its default version `{id:.20}`"));
        found.map(|version| version.text.as_str()).ok_or_else(missing)
    }

    /// Validates an identity policy, and returns it with its size. Old accounts still have managed
    /// policies in the 2008 language, so this accepts them.
    pub(super) fn document(self, label: &str, text: &str) -> Result<(v1::Document, usize), Fault> {
        let parsed = Document::parse(text, DocumentKind::Identity);
        let chars = parsed.map_err(|error| malformed(label, &error))?.chars();
        Ok((crate::iam::policy::version_message(self.identity, self.ctx.now, text), chars))
    }
}

impl Edit<'_> {
    pub(super) fn policy(mut self) -> Result<Imported, Fault> {
        let wanted = self.job.wanted;
        self.admit("iam:CreatePolicy", Quota::PoliciesPerAccount, Extra::new())?;
        self.job.default_document()?;
        self.job.identity.allow(Quota::VersionsPerPolicy, wanted.documents.len())?;
        let mut versions = BTreeMap::new();
        for v1::NamedText { name, text } in &wanted.documents {
            version_id(name)?;
            let (document, chars) = self.job.document(&format!("version {name}"), text)?;
            self.job.identity.allow(Quota::PolicySize, chars)?;
            if versions.insert(name.clone(), document).is_some() {
                return Err(Fault::Rejected(format!("it has two versions `{name}`")));
            }
        }
        let diff = self.replace("versions", &POLICY_VERSION, &versions, same_document);
        let stored = |id: &String| self.job.identity.read_of(&POLICY_VERSION, self.entity, id);
        let overwrites = diff.put.iter().any(|id| stored(id).is_possible());
        let default = v1::Text { text: wanted.default_version.clone() };
        let switches = self.set("default version", &DEFAULT_VERSION, Some(default));
        for (action, needed) in [
            ("iam:CreatePolicyVersion", diff.put.len() > usize::from(self.is_new)),
            ("iam:DeletePolicyVersion", overwrites || !diff.removed.is_empty()),
            ("iam:SetDefaultPolicyVersion", switches && !self.is_new),
        ] {
            if needed {
                self.demand(action, Extra::new())?;
            }
        }
        // AWS: a policy's description never changes.
        if self.is_new {
            self.describe()?;
        } else {
            self.writes.declare(self.entity.id, Fact::Cleared);
        }
        self.add_tags()?;
        self.finish()
    }

    pub(super) fn profile(mut self) -> Result<Imported, Fault> {
        let Job { identity, wanted, .. } = self.job;
        self.admit("iam:CreateInstanceProfile", Quota::InstanceProfilesPerAccount, Extra::new())?;
        let mut roles = BTreeMap::new();
        if let Some(name) = &wanted.role_name {
            match identity.must_find(self.entity.account, &parse::<RoleName>("role name", name)?) {
                Ok(role) => {
                    check_modifiable(identity, role)?;
                    self.require(role.id);
                    roles.insert(role.id.to_string(), v1::Edge {});
                }
                Err(error) => self.missing("role", name, error)?,
            }
        }
        let diff = self.replace("role", &INSTANCE_PROFILE_ROLE, &roles, v1::Edge::eq);
        for role in self.targets(&diff.put) {
            self.demand("iam:AddRoleToInstanceProfile", Extra::new())?;
            self.demand_on(role, "iam:PassRole", passed_to())?;
        }
        if !diff.removed.is_empty() {
            self.demand("iam:RemoveRoleFromInstanceProfile", Extra::new())?;
        }
        self.add_tags()?;
        self.finish()
    }

    /// Sets the description if the dump has one. Returns true if that changes it.
    pub(super) fn describe(&mut self) -> Result<bool, Fault> {
        let Some(text) = self.job.wanted.description.clone() else { return Ok(false) };
        parse::<Description>("description", &text)?;
        Ok(self.set("description", &DESCRIPTION, Some(v1::Text { text })))
    }

    /// Keeps the stored tags, because AWS leaves this entity type's tags out of a dump.
    fn add_tags(&mut self) -> Result<(), Fault> {
        if self.tags.is_empty() {
            return Ok(());
        }
        let (identity, id) = (self.job.identity, self.entity.id);
        let is_sent = |fold: &str| self.tags.iter().any(|tag| tag.key.fold() == fold);
        let stored = identity.read_all(&TAG, self.entity).into_iter();
        let (sent, kept): (Stored<_>, Stored<_>) = stored.partition(|(fold, _)| is_sent(fold));
        Quota::TagsPerEntity.allow(self.tags.len() + kept.len()).map_err(crate::Error::from)?;
        // This skips a tag in conflict, which the import must not settle.
        kept.keys().for_each(|fold| self.writes.reassert_of(identity, &TAG, id, fold));
        self.overwrite_tags(sent)
    }

    pub(super) fn replace_tags(&mut self) -> Result<(), Fault> {
        self.overwrite_tags(self.job.identity.read_all(&TAG, self.entity).into_iter().collect())
    }

    fn overwrite_tags(&mut self, stored: Stored<v1::Tag>) -> Result<(), Fault> {
        let message = |Tag { key, value }: &Tag| {
            (key.fold(), v1::Tag { key: key.to_string(), value: value.to_string() })
        };
        let wanted = self.tags.iter().map(message).collect();
        let diff = self.overwrite("tags", &TAG, (stored, &wanted), v1::Tag::eq);
        if !diff.put.is_empty() && !self.is_new {
            let mut put = self.tags.clone();
            put.retain(|tag| diff.put.contains(&tag.key.fold()));
            self.demand(&format!("iam:Tag{}", self.word), request_tags(&put))?;
        }
        if !diff.removed.is_empty() {
            let old = tag::keyed(self.job.identity, self.entity).into_iter();
            let removed = old.filter(|(fold, _)| diff.removed.contains(fold));
            let keys = tag_keys(removed.map(|(_, tag)| tag.key.to_string()));
            self.demand(&format!("iam:Untag{}", self.word), keys)?;
        }
        Ok(())
    }
}

pub(super) fn version_id(text: &str) -> Result<VersionId, Fault> {
    if text.len() > VERSION_ID_BYTES_MAX {
        return Err(Fault::Rejected(format!("a version id is over {VERSION_ID_BYTES_MAX} bytes")));
    }
    parse("version id", text)
}

pub(super) fn same_document(one: &v1::Document, other: &v1::Document) -> bool {
    one.name == other.name && same_json(&one.text, &other.text)
}

pub(super) fn condition_key(key: &str, value: &str) -> (String, ContextValue) {
    (key.to_owned(), ContextValue::Known(vec![value.to_owned()]))
}
