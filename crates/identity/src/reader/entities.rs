//! Finds entities by name or ARN, and reads the parts that all have: a head, a name and a path.
//!
//! **Invariants.** A lookup considers every entity that may have the name. A listing shows each
//! entity that may exist, so that a caller can remove it. A call *uses* only one that must exist.
//!
//! Two nodes can each create an entity with one name. The two are *rivals*: both are listed, and a
//! lookup returns the one whose name has the least dot. A user or role with a rival cannot act, and
//! a call can only take from it, rename it or delete it. That ends for the name's holder when the
//! control plane decides (`names.rs`), and for both when a call deletes or renames one.
//!
//! **Must not know:** the other parts of an entity.

use std::{fmt, str::FromStr};

use crdt::{Sibling, VersionVector, covers};
use model::{
    AccountId, Arn, Constraint, GroupName, InstanceName, InstanceProfileName, OidcProviderName,
    Path, RoleName, SamlProviderName, ServerCertificateName, Timestamp, UniqueId, UniqueIdKind,
    UserName, fold,
};
use wire::{transaction::Meta, v1};

use crate::{
    EntityType, Error, Listing, NameKey, Page, Quota, Reader,
    call::writes::Writes,
    state::{
        entity::{Entity, arn, page_key},
        field::{HEAD, NAME, PATH},
        read::{read, short_text},
    },
};

/// The name of a user, group, role, instance profile, server certificate or identity provider,
/// which tells what it names.
pub trait EntityName: Clone + fmt::Debug + fmt::Display + FromStr<Err = Constraint> {
    /// The kind of its unique id.
    const KIND: UniqueIdKind;
    /// What errors call it.
    const NOUN: EntityType;
    /// The word in the names of actions, such as `AttachUserPolicy`.
    const WORD: &'static str;
}

/// The name of what has policies: a user, group or role.
pub trait PolicyOwner: EntityName {
    /// What errors call its inline policies.
    const INLINE_NOUN: EntityType;
    /// How many managed policies may be attached to it.
    const ATTACHED_QUOTA: Quota;
    /// How long its inline policies may be together.
    const INLINE_QUOTA: Quota;
}

impl EntityName for UserName {
    const KIND: UniqueIdKind = UniqueIdKind::User;
    const NOUN: EntityType = EntityType::User;
    const WORD: &'static str = "User";
}

impl PolicyOwner for UserName {
    const INLINE_NOUN: EntityType = EntityType::UserPolicy;
    const ATTACHED_QUOTA: Quota = Quota::PoliciesPerUser;
    const INLINE_QUOTA: Quota = Quota::UserInlineSize;
}

impl EntityName for GroupName {
    const KIND: UniqueIdKind = UniqueIdKind::Group;
    const NOUN: EntityType = EntityType::Group;
    const WORD: &'static str = "Group";
}

impl PolicyOwner for GroupName {
    const INLINE_NOUN: EntityType = EntityType::GroupPolicy;
    const ATTACHED_QUOTA: Quota = Quota::PoliciesPerGroup;
    const INLINE_QUOTA: Quota = Quota::GroupInlineSize;
}

impl EntityName for RoleName {
    const KIND: UniqueIdKind = UniqueIdKind::Role;
    const NOUN: EntityType = EntityType::Role;
    const WORD: &'static str = "Role";
}

impl PolicyOwner for RoleName {
    const INLINE_NOUN: EntityType = EntityType::RolePolicy;
    const ATTACHED_QUOTA: Quota = Quota::PoliciesPerRole;
    const INLINE_QUOTA: Quota = Quota::RoleInlineSize;
}

impl EntityName for ServerCertificateName {
    const KIND: UniqueIdKind = UniqueIdKind::ServerCertificate;
    const NOUN: EntityType = EntityType::ServerCertificate;
    const WORD: &'static str = "ServerCertificate";
}

impl EntityName for OidcProviderName {
    const KIND: UniqueIdKind = UniqueIdKind::OidcProvider;
    const NOUN: EntityType = EntityType::OidcProvider;
    const WORD: &'static str = "OpenIDConnectProvider";
}

impl EntityName for SamlProviderName {
    const KIND: UniqueIdKind = UniqueIdKind::SamlProvider;
    const NOUN: EntityType = EntityType::SamlProvider;
    const WORD: &'static str = "SAMLProvider";
}

impl EntityName for InstanceProfileName {
    const KIND: UniqueIdKind = UniqueIdKind::InstanceProfile;
    const NOUN: EntityType = EntityType::InstanceProfile;
    const WORD: &'static str = "InstanceProfile";
}

impl EntityName for InstanceName {
    const KIND: UniqueIdKind = UniqueIdKind::Instance;
    const NOUN: EntityType = EntityType::Instance;
    const WORD: &'static str = "Instance";
}

/// What every entity shows.
#[derive(Clone, Debug)]
pub(crate) struct Face {
    pub(crate) id: UniqueId,
    pub(crate) name: String,
    pub(crate) path: String,
    pub(crate) arn: Arn,
    pub(crate) created: Timestamp,
}

impl Face {
    /// The name as its type. A name from a newer node may not parse; the unique id always does.
    pub(crate) fn typed_name<N: FromStr<Err = Constraint>>(&self) -> N {
        let id = || self.id.as_str().parse().ok();
        self.name.parse().ok().or_else(id).expect("a unique id satisfies every name's pattern")
    }

    /// The path as its type.
    pub(crate) fn typed_path<P: FromStr<Err = Constraint>>(&self) -> P {
        let root = || "/".parse().ok();
        self.path.parse().ok().or_else(root).expect("`/` is a path of every kind")
    }
}

impl dyn Reader + '_ {
    /// Returns the unique id of the entity on which a call with this name acts.
    pub fn id_of_name(
        &self,
        account: AccountId,
        kind: UniqueIdKind,
        name: &str,
    ) -> Option<UniqueId> {
        self.find(account, kind, name).map(|entity| entity.id)
    }

    /// The entity to show for a name: its confirmed holder, else one that must exist before one
    /// that may, then by the least dot. One that must not be relied on is found by its unique id as
    /// well, before any that is called so: people take it apart, rename or delete it.
    pub(crate) fn find(
        &self,
        account: AccountId,
        kind: UniqueIdKind,
        name: &str,
    ) -> Option<Entity> {
        let by_id = self.find_rival(account, kind, name);
        by_id.or_else(|| self.find_among(account, kind, name, |_| true))
    }

    /// The entity of a unique id, if it may exist and must not be relied on.
    pub(crate) fn find_rival(
        &self,
        account: AccountId,
        kind: UniqueIdKind,
        id: &str,
    ) -> Option<Entity> {
        let id: UniqueId = id.parse().ok().filter(|id: &UniqueId| id.kind() == Some(kind))?;
        let entity = Entity { account, id };
        let found = self.may_exist(entity) && self.has_rival(entity);
        found.then_some(entity)
    }

    /// The entity of an ARN, of which `name` is the last part, as [`Self::find`] has it. Names
    /// are unique without their path, but an ARN with another path names nobody; of rivals at two
    /// paths each is found by its own.
    pub(crate) fn find_by_arn(
        &self,
        account: AccountId,
        kind: UniqueIdKind,
        name: &str,
        arn: &Arn,
    ) -> Option<Entity> {
        self.find_among(account, kind, name, |entity| self.arns(*entity).contains(arn))
    }

    /// The entity that may have this very name, letter case included, as an ARN without a path has
    /// it. ARNs are compared with case: a deny that names `assumed-role/OPS/me`, once it was bound
    /// to the role `ops`, would look effective and never apply.
    pub(crate) fn find_by_spelling(
        &self,
        account: AccountId,
        kind: UniqueIdKind,
        name: &str,
    ) -> Option<Entity> {
        let spelled = |entity: &Entity| self.read(&NAME, *entity).may().any(|n| n.text == name);
        self.find_among(account, kind, name, spelled)
    }

    fn find_among(
        &self,
        account: AccountId,
        kind: UniqueIdKind,
        name: &str,
        wanted: impl Fn(&Entity) -> bool,
    ) -> Option<Entity> {
        let dot = |entity: &Entity| {
            let siblings = self.slot(&NAME.key(entity.account, entity.id));
            siblings.iter().map(|s| (s.dot.actor, s.dot.counter)).min()
        };
        let key = NameKey::new(account, kind, name);
        let mut found = self
            .index()
            .living(&key)
            .map(|id| Entity { account, id })
            .filter(|entity| self.may_exist(*entity) && wanted(entity));
        let (Some(first), second) = (found.next(), found.next()) else { return None };
        let Some(second) = second else { return Some(first) };
        let holder = self.holder(&key);
        [first, second].into_iter().chain(found).min_by_key(|entity| {
            let uncertain = self.narrow(&HEAD, *entity).is_none();
            (holder != Some(entity.id), uncertain, dot(entity))
        })
    }

    /// The entity of a name, if it may exist.
    pub(crate) fn may_find<N: EntityName>(
        &self,
        account: AccountId,
        name: &N,
    ) -> Result<Entity, Error> {
        let text = name.to_string();
        let found = self.find(account, N::KIND, &text);
        found.ok_or(Error::NoSuchEntity { noun: N::NOUN, name: text })
    }

    /// The entity of a name, if it must exist and has no rival.
    pub(crate) fn must_find<N: EntityName>(
        &self,
        account: AccountId,
        name: &N,
    ) -> Result<Entity, Error> {
        let entity = self.may_find(account, name)?;
        self.must_be_meant(entity, N::NOUN, &name.to_string())?;
        Ok(entity)
    }

    /// Refuses an entity that must not be relied on by its name: one whose existence is contested,
    /// or that has a rival. What is given to it, or made its limit, could else be another's: who
    /// races the making of a policy would choose what an administrator attaches.
    pub(crate) fn must_be_meant(
        &self,
        entity: Entity,
        noun: EntityType,
        name: &str,
    ) -> Result<(), Error> {
        self.must_exist(entity, noun, name)?;
        if self.has_rival(entity) {
            return Err(Error::ConcurrentModification { noun, name: name.to_owned() });
        }
        Ok(())
    }

    /// Whether an entity exists, or may.
    pub(crate) fn may_exist(&self, entity: Entity) -> bool {
        self.slot(&HEAD.key_array(entity)).iter().any(|head| head.value.is_some())
    }

    /// Returns true if an entity is deleted, or its deletion is in conflict.
    pub(crate) fn may_be_deleted(&self, entity: Entity) -> bool {
        self.narrow(&HEAD, entity).is_none()
    }

    /// Refuses an entity whose existence is contested: it can only be taken apart and deleted.
    pub(crate) fn must_exist(
        &self,
        entity: Entity,
        noun: EntityType,
        name: &str,
    ) -> Result<(), Error> {
        let contested = || Error::ConcurrentModification { noun, name: name.to_owned() };
        self.narrow(&HEAD, entity).map(|_| ()).ok_or_else(contested)
    }

    /// Refuses a name that another entity may have, or is known to have that has not come yet.
    pub(crate) fn name_is_free(
        &self,
        account: AccountId,
        (kind, noun): (UniqueIdKind, EntityType),
        name: &str,
        except: Option<Entity>,
    ) -> Result<(), Error> {
        let key = NameKey::new(account, kind, name);
        let taken = self
            .index()
            .living(&key)
            .map(|id| Entity { account, id })
            .any(|entity| Some(entity) != except && self.may_exist(entity));
        if taken || self.is_held_elsewhere(&key) {
            return Err(Error::EntityAlreadyExists { noun, name: name.to_owned() });
        }
        Ok(())
    }

    /// All entities of a kind that may exist, by page key and in its order.
    pub(crate) fn all(
        &self,
        account: AccountId,
        kind: UniqueIdKind,
    ) -> impl Iterator<Item = (String, Entity)> {
        self.all_from(account, kind, "")
    }

    /// Those of them whose name does not sort before `first`. What gives an entity its head gives
    /// it a name as well, which nothing takes away; with a contested one it is under that which is
    /// shown.
    pub(crate) fn all_from(
        &self,
        account: AccountId,
        kind: UniqueIdKind,
        first: &str,
    ) -> impl Iterator<Item = (String, Entity)> {
        self.index()
            .names_from(account, kind, first)
            .filter_map(move |(name, id)| self.listed(name, Entity { account, id }))
    }

    /// Returns the entity with its page key, if listings show it under this folded name.
    pub(crate) fn listed(&self, name: &str, entity: Entity) -> Option<(String, Entity)> {
        let shown = self.read(&NAME, entity).shown().is_some_and(|text| fold(&text.text) == name);
        let listed = shown && self.may_exist(entity);
        listed.then(|| (page_key(name, entity.id), entity))
    }

    /// How many entities of a kind may exist.
    pub(crate) fn count(&self, account: AccountId, kind: UniqueIdKind) -> usize {
        self.index().heads(account, kind).len()
    }

    /// What an entity shows.
    pub(crate) fn face(&self, entity: Entity) -> Face {
        let Entity { account, id } = entity;
        let text = |field| self.texts(field, entity).next().map(String::from);
        let name = text(&NAME).unwrap_or_else(|| id.to_string());
        let path = text(&PATH).unwrap_or_else(|| "/".to_owned());
        let kind = id.kind().unwrap_or(UniqueIdKind::User);
        let created = self.read(&HEAD, entity).shown().map_or(0, |head| head.created_ms);
        let arn = arn(account, kind, &path, &name);
        Face { id, name, path, arn, created: Timestamp::from_ms(created) }
    }

    /// What errors call an entity.
    pub(crate) fn noun_and_name(&self, entity: Entity) -> (EntityType, String) {
        let face = self.face(entity);
        match entity.id.kind() {
            Some(UniqueIdKind::User | UniqueIdKind::Root) | None => (EntityType::User, face.name),
            Some(UniqueIdKind::Group) => (EntityType::Group, face.name),
            Some(UniqueIdKind::Role) => (EntityType::Role, face.name),
            Some(UniqueIdKind::Policy) => (EntityType::Policy, face.arn.to_string()),
            Some(UniqueIdKind::Instance) => (EntityType::Instance, face.name),
            Some(UniqueIdKind::InstanceProfile) => (EntityType::InstanceProfile, face.name),
            Some(UniqueIdKind::ServerCertificate) => (EntityType::ServerCertificate, face.name),
            Some(UniqueIdKind::OidcProvider) => (EntityType::OidcProvider, face.arn.to_string()),
            Some(UniqueIdKind::SamlProvider) => (EntityType::SamlProvider, face.arn.to_string()),
            Some(UniqueIdKind::MfaDevice) => (EntityType::MfaDevice, face.arn.to_string()),
            Some(UniqueIdKind::DelegationRequest) => (EntityType::DelegationRequest, face.name),
            Some(UniqueIdKind::AccessKey | UniqueIdKind::SessionKey) => {
                (EntityType::AccessKey, entity.id.to_string())
            }
        }
    }

    /// Concurrent changes disagree on an entity.
    pub(crate) fn contested(&self, entity: Entity) -> Error {
        let (noun, name) = self.noun_and_name(entity);
        Error::ConcurrentModification { noun, name }
    }

    /// Whether an entity got its name by writes that `upto` does not cover: who has no more than
    /// that finds nobody by it.
    pub fn is_newer_than(&self, upto: &VersionVector, account: AccountId, id: UniqueId) -> bool {
        let names = self.state().get(&NAME.key(account, id));
        !names.is_empty() && names.iter().all(|name| !covers(upto, &name.dot))
    }

    /// Every ARN that an entity may have: one, unless its name or path is contested.
    pub(crate) fn arns(&self, entity: Entity) -> Vec<Arn> {
        self.arns_by_names(entity, self.slot(&NAME.key_array(entity)))
    }

    /// [`Self::arns`] for a caller that has read the slot of the name.
    pub(crate) fn arns_by_names(&self, entity: Entity, names: &[Sibling<Meta>]) -> Vec<Arn> {
        let (Entity { account, id }, paths) = (entity, self.slot(&PATH.key_array(entity)));
        let kind = id.kind().unwrap_or(UniqueIdKind::User);
        if let (Some(name), Some(path)) = (short_text(names), short_text(paths)) {
            return vec![arn(account, kind, path, name)];
        }
        let ([names, paths], mut arns) = ([names, paths].map(read::<v1::Text, _>), Vec::new());
        for name in names.may() {
            arns.extend(paths.may().map(|path| arn(account, kind, &path.text, &name.text)));
        }
        if arns.is_empty() {
            arns.push(self.face(entity).arn);
        }
        arns
    }

    /// Returns true if a user or role can act, or a group or policy gives its `Allow`s. It must
    /// exist and have no rival, and no removal under one of its names may have missed it.
    pub(crate) fn can_act(&self, entity: Entity) -> bool {
        self.narrow(&HEAD, entity).is_some()
            && !self.has_rival(entity)
            && !self.doubts().is_removed_by_name(self, entity)
    }

    /// Whether an entity must exist, or must if nobody's right to make it is doubted: who takes its
    /// name would not have got it afterwards.
    pub(crate) fn was_made(&self, Entity { account, id }: Entity) -> bool {
        let key = HEAD.key(account, id);
        [self.slot(&key), self.state().get(&key)]
            .into_iter()
            .any(|siblings| HEAD.narrow(siblings).is_some())
    }
}

/// Starts an entity: its head, name and path.
pub(crate) fn create(writes: &mut Writes, id: UniqueId, now: Timestamp, name: &str, path: &str) {
    writes.put(&HEAD, id, &v1::Head { created_ms: now.ms() });
    writes.put(&NAME, id, &v1::Text { text: name.to_owned() });
    writes.put(&PATH, id, &v1::Text { text: path.to_owned() });
}

/// A listing of entities of one kind whose path begins with a prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListByPath {
    /// The prefix, `/` for all.
    pub path_prefix: PathPrefix,
    /// Which part.
    pub page: Page,
}

impl ListByPath {
    /// What is asked for of the entities of a kind.
    pub(crate) fn of<T>(
        &self,
        identity: &dyn Reader,
        account: AccountId,
        kind: UniqueIdKind,
        show: impl Fn(&dyn Reader, Entity) -> T,
    ) -> Listing<T> {
        let Self { path_prefix, page } = self;
        page.walk(identity.all_from(account, kind, page.first_word()), |entity| {
            path_prefix.covers(&identity.face(entity).path).then(|| show(identity, entity))
        })
    }
}

/// The beginning of a path: 1–512 characters, the first `/`. AWS: `pathPrefixType`, which takes
/// U+007F although no path has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathPrefix(String);

impl PathPrefix {
    /// Whether a path begins with it.
    pub(crate) fn covers(&self, path: &str) -> bool {
        path.starts_with(&self.0)
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for PathPrefix {
    fn default() -> Self {
        Self("/".to_owned())
    }
}

impl FromStr for PathPrefix {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        if text.is_empty() {
            return Err(Constraint::MinLength(1));
        }
        if text.chars().count() > 512 {
            return Err(Constraint::MaxLength(512));
        }
        let ok = text.starts_with('/') && text.bytes().all(|b| (0x21..=0x7f).contains(&b));
        ok.then(|| Self(text.to_owned())).ok_or(Constraint::Pattern(r"\u002F[\u0021-\u007F]*"))
    }
}

/// New name and path; what is `None` stays. AWS: `UpdateUser`, `UpdateGroup`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rename<N> {
    /// Which entity.
    pub name: N,
    /// Its new name.
    pub new_name: Option<N>,
    /// Its new path.
    pub new_path: Option<Path>,
}
