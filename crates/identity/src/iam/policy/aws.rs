//! AWS managed policies: the built-in ones, and those that an operator has loaded.
//!
//! **Invariants.** A policy's unique id depends only on its name, so concurrent loads write the
//! same slot. A loaded document replaces the built-in one of the same name and keeps its
//! attachments. The first account stores the loaded policies, and every account reads them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, LazyLock},
};

use model::{AccountId, Timestamp, UniqueId};
use policy::{DocumentKind, ManagedPolicy, Source, SourceLabel};
use wire::v1;

use super::{Policy, PolicyVersion, VersionId, managed_id};
use crate::{
    Reader,
    organizations::organization::whole,
    reader::entities::Face,
    state::{
        entity::Entity,
        field::{AWS_POLICY, AWS_POLICY_DETAILS},
        index::{StoredDocument, deny_all},
    },
};

/// The part of an AWS managed policy's ARN before its path.
pub(crate) const ARN_PREFIX: &str = "arn:aws:iam::aws:policy";
/// Starts the id of a policy that is not built in. Generated ids never contain a zero.
const LOADED_ID_PREFIX: &str = "ANPA0";

static BUILT_IN: LazyLock<BTreeMap<UniqueId, &'static ManagedPolicy>> = LazyLock::new(|| {
    policy::managed().iter().map(|policy| (managed_id(policy.name), policy)).collect()
});

/// A reference to an AWS managed policy, which need not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AwsPolicy(UniqueId);

impl AwsPolicy {
    /// Returns `None` for the id of any other entity.
    pub(crate) fn of(id: UniqueId) -> Option<Self> {
        let is_aws = id.as_str().starts_with(LOADED_ID_PREFIX) || BUILT_IN.contains_key(&id);
        is_aws.then_some(Self(id))
    }

    pub(crate) fn named(name: &str) -> Self {
        let id = managed_id(name);
        Self::of(id).unwrap_or_else(|| {
            let hash = id.as_str().get(LOADED_ID_PREFIX.len()..).unwrap_or_default();
            Self(format!("{LOADED_ID_PREFIX}{hash}").parse().expect("21 capitals and digits"))
        })
    }

    /// Returns the existing policy with exactly this ARN.
    pub(crate) fn find(identity: &dyn Reader, arn: &str) -> Option<Self> {
        let policy = Self::named(arn.rsplit('/').next()?);
        (policy.exists(identity) && policy.arn(identity) == arn).then_some(policy)
    }

    pub(crate) fn all(identity: &dyn Reader) -> BTreeSet<Self> {
        let catalog = identity.organization().map(|organization| organization.entity());
        let loaded = catalog.map(|catalog| identity.qualifiers_ever(&AWS_POLICY_DETAILS, catalog));
        let loaded = loaded.into_iter().flatten().filter_map(|id| id.parse().ok());
        let built_in = BUILT_IN.keys().copied().filter(|id| Self(*id).exists(identity));
        built_in.chain(loaded).map(Self).collect()
    }

    pub(crate) fn id(self) -> UniqueId {
        self.0
    }

    pub(crate) fn exists(self, identity: &dyn Reader) -> bool {
        self.built_in().is_some() || self.loaded(identity).is_some()
    }

    /// Whether a principal of the account has the policy attached or as its boundary.
    pub(crate) fn is_used_in(self, identity: &dyn Reader, account: AccountId) -> bool {
        let index = identity.index();
        index.sources(account, self.0).chain(index.bounded(account, self.0)).next().is_some()
    }

    pub(crate) fn built_in(self) -> Option<&'static ManagedPolicy> {
        BUILT_IN.get(&self.0).copied()
    }

    /// Returns the loaded document to show. Its `name` is the policy's ARN.
    pub(crate) fn loaded(self, identity: &dyn Reader) -> Option<&v1::Document> {
        self.sides(identity).iter().flatten().next().map(|stored| &stored.message)
    }

    /// Returns all concurrent loads. `None` stands for the state before a doubted first load.
    pub(crate) fn sides(self, identity: &dyn Reader) -> &[Option<Arc<StoredDocument>>] {
        self.home(identity).map_or(&[], |home| identity.document(&AWS_POLICY, home, ""))
    }

    /// Asks the index, so that a decision does not depend on the control plane's progress.
    fn home(self, identity: &dyn Reader) -> Option<Entity> {
        identity.index().account_of(self.0).map(|account| Entity { account, id: self.0 })
    }

    pub(crate) fn arn(self, identity: &dyn Reader) -> String {
        match (self.loaded(identity), self.built_in()) {
            (Some(loaded), _) => loaded.name.clone(),
            (None, Some(built_in)) => built_in.arn(),
            (None, None) => format!("{ARN_PREFIX}/{}", self.0),
        }
    }

    pub(crate) fn path_and_name(self, identity: &dyn Reader) -> (String, String) {
        let arn = self.arn(identity);
        let parts = arn.strip_prefix(ARN_PREFIX).and_then(|rest| rest.rsplit_once('/'));
        let (path, name) = parts.unwrap_or(("", self.0.as_str()));
        (format!("{path}/"), name.to_owned())
    }

    /// Returns every document that the policy may have. A missing policy denies everything.
    pub(crate) fn source(self, identity: &dyn Reader) -> Source {
        let built_in = || self.built_in().map(|policy| Arc::clone(&policy.parsed));
        let sides = self.sides(identity);
        let documents = sides.iter().filter_map(|side| {
            side.as_ref().map(|stored| Arc::clone(&stored.document)).or_else(built_in)
        });
        let mut alternatives: Vec<_> = documents.collect();
        let certain = alternatives.len() == sides.len();
        if alternatives.is_empty() {
            alternatives.push(built_in().unwrap_or_else(|| deny_all(DocumentKind::Identity)));
        }
        Source { label: SourceLabel::Managed { arn: self.arn(identity) }, certain, alternatives }
    }

    pub(crate) fn details(self, identity: &dyn Reader) -> v1::AwsPolicyDetails {
        let loaded = self.home(identity).and_then(|home| {
            let catalog = Entity { id: whole(), ..home };
            identity.narrow_of(&AWS_POLICY_DETAILS, catalog, self.0.as_str())
        });
        let built_in = |policy: &ManagedPolicy| v1::AwsPolicyDetails {
            version: policy.default_version.to_owned(),
            description: Some(policy.description.to_owned()),
            created_ms: policy.created.ms(),
            updated_ms: policy.updated.ms(),
        };
        loaded.or_else(|| self.built_in().map(built_in)).unwrap_or_default()
    }

    /// Returns the default version, which is the only one that Writ keeps.
    pub(crate) fn version(self, identity: &dyn Reader) -> PolicyVersion {
        let loaded = self.loaded(identity).map(|loaded| loaded.text.as_str());
        let text = loaded.or(self.built_in().map(|policy| policy.document));
        let details = self.details(identity);
        PolicyVersion {
            id: VersionId(details.version),
            document: text.unwrap_or_default().to_owned(),
            is_default: true,
            created: Timestamp::from_ms(details.updated_ms),
        }
    }

    pub(super) fn show(self, identity: &dyn Reader, account: AccountId) -> Policy {
        let (id, details) = (self.0, self.details(identity));
        let (path, name) = self.path_and_name(identity);
        let arn = self.arn(identity).parse().or_else(|_| format!("{ARN_PREFIX}/{id}").parse());
        let arn = arn.expect("the prefix and a unique id form an ARN");
        let face = Face { id, name, path, arn, created: Timestamp::from_ms(details.created_ms) };
        Policy {
            id,
            name: face.typed_name(),
            path: face.typed_path(),
            arn: face.arn,
            created: face.created,
            updated: Timestamp::from_ms(details.updated_ms),
            default_version: VersionId(details.version),
            attachment_count: identity.index().sources(account, id).count(),
            boundary_count: identity.index().bounded(account, id).count(),
            description: details.description,
            tags: Vec::new(),
        }
    }
}
