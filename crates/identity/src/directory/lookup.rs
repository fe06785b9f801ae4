//! Finds the user that an identity provider or a proxy names.
//!
//! **Invariants.** A key identifies a user only if it does so in every reading of a conflict, and
//! no other user may have it. Spelling is exact, because a provider may tell `ada` from `ADA`.

use model::{AccountId, Arn, Credential, UniqueIdKind};

use super::{
    Kind,
    names::{candidates, is_current},
    profile::Identifier,
};
use crate::{
    Caller, NameKey, Principal, Reader,
    reader::names::Contenders,
    state::{entity::Entity, field::NAME},
};

/// The attribute by which another system knows a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UserKey {
    /// The user's name in its directory, or its IAM name if no directory gave it another one.
    Name(String),
    /// The id that a directory gave it.
    ExternalId(String),
}

/// Returns the user as a caller without a credential of its own. The user may be disabled.
pub fn find_user(identity: &dyn Reader, account: AccountId, key: &UserKey) -> Option<Caller> {
    let principal = Principal::User(holder(identity, account, key)?.id);
    Some(Caller { account, principal, credential: Credential::Node(0), session: None })
}

/// Returns the ARN of the user with this key.
pub fn user_arn(identity: &dyn Reader, account: AccountId, key: &UserKey) -> Option<Arn> {
    Some(identity.face(holder(identity, account, key)?).arn)
}

/// Returns the ARN of the user or role with this IAM name, whatever its path.
pub fn arn_by_name(
    identity: &dyn Reader,
    account: AccountId,
    kind: UniqueIdKind,
    name: &str,
) -> Option<Arn> {
    let arns = identity.arns(identity.find_by_spelling(account, kind, name)?);
    arns.into_iter().find(|arn| arn.resource().rsplit('/').next() == Some(name))
}

/// Returns true if a user may have this key, or a name that differs only in letter case.
pub(crate) fn may_name_user(identity: &dyn Reader, account: AccountId, key: &UserKey) -> bool {
    indexed(identity, account, key).next().is_some()
}

/// Returns true if the user's name or external id ends with the key, in any letter case.
pub(crate) fn has_key_at_end(identity: &dyn Reader, user: Entity, key: &UserKey) -> bool {
    let (texts, wanted) = match key {
        UserKey::Name(name) => {
            let own = identity.face(user).name;
            (Identifier::Name.texts(identity, user).into_iter().chain(Some(own)), name)
        }
        UserKey::ExternalId(id) => {
            (Identifier::ExternalId.texts(identity, user).into_iter().chain(None), id)
        }
    };
    texts.into_iter().any(|text| model::fold(&text).ends_with(&model::fold(wanted)))
}

/// Returns each name and id by which another system may know a user.
pub(crate) fn keys_of(identity: &dyn Reader, user: Entity) -> Vec<UserKey> {
    let own = identity.read(&NAME, user);
    let names = own.may().map(|it| it.text.clone()).chain(Identifier::Name.texts(identity, user));
    let ids = external_ids(identity, user).into_iter();
    names
        .filter(|it| !it.is_empty())
        .map(UserKey::Name)
        .chain(ids.map(UserKey::ExternalId))
        .collect()
}

/// Returns the ids that a directory may have given a user or group.
pub(crate) fn external_ids(identity: &dyn Reader, entity: Entity) -> Vec<String> {
    if !matches!(entity.id.kind(), Some(UniqueIdKind::User | UniqueIdKind::Group)) {
        return Vec::new();
    }
    let mut ids = Identifier::ExternalId.texts(identity, entity);
    ids.retain(|it| !it.is_empty());
    ids
}

/// Returns the users that may have this key.
pub(crate) fn indexed(
    identity: &dyn Reader,
    account: AccountId,
    key: &UserKey,
) -> impl Iterator<Item = Entity> {
    let index = identity.index();
    let named = |name: String| index.living(&NameKey::new(account, UniqueIdKind::User, &name));
    let mut ids: Vec<_> = match key {
        UserKey::Name(name) => candidates(Kind::User, name).into_iter().flat_map(named).collect(),
        UserKey::ExternalId(id) => index.with_external_id(account, id).collect(),
    };
    ids.sort();
    ids.dedup();
    ids.into_iter()
        .map(move |id| Entity { account, id })
        .filter(|user| user.id.kind() == Some(UniqueIdKind::User) && identity.may_exist(*user))
}

fn holder(identity: &dyn Reader, account: AccountId, key: &UserKey) -> Option<Entity> {
    let mut possible = indexed(identity, account, key)
        .filter(|user| !(matches!(key, UserKey::Name(_)) && has_lost_name(identity, *user)))
        .map(|user| (user, readings(identity, user, key)))
        .filter(|(_, readings)| readings.contains(&true));
    let (user, readings) = possible.next().filter(|_| possible.next().is_none())?;
    (identity.can_act(user) && !readings.contains(&false)).then_some(user)
}

/// Returns true if Raft gave the user's name to another user.
fn has_lost_name(identity: &dyn Reader, user: Entity) -> bool {
    identity.narrow(&NAME, user).only().is_some_and(|name| {
        let name = NameKey::new(user.account, UniqueIdKind::User, &name.text);
        let contenders = identity.contenders(&name);
        matches!(contenders, Contenders::Quarantined { lost, .. } if lost.contains(&user))
    })
}

/// Returns, for each combination of the user's concurrent values, whether the user has the key.
fn readings(identity: &dyn Reader, user: Entity, key: &UserKey) -> Vec<bool> {
    match key {
        UserKey::ExternalId(id) => {
            Identifier::ExternalId.texts(identity, user).iter().map(|it| it == id).collect()
        }
        UserKey::Name(wanted) => {
            let is_wanted = |stored: &String, name: &String| {
                wanted == if is_current(user, stored, name) { stored } else { name }
            };
            let (stored, names) =
                (Identifier::Name.texts(identity, user), identity.read(&NAME, user));
            let pairs =
                stored.iter().flat_map(|stored| names.may().map(move |name| (stored, name)));
            pairs.map(|(stored, name)| is_wanted(stored, &name.text)).collect()
        }
    }
}
