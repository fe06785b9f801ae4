//! An entity's place in the state, and its ARN.

use model::{AccountId, Arn, UniqueId, UniqueIdKind};

/// One entity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entity {
    pub(crate) account: AccountId,
    pub(crate) id: UniqueId,
}

/// The ARN of an entity with this kind, path and name.
pub(crate) fn arn(account: AccountId, kind: UniqueIdKind, path: &str, name: &str) -> Arn {
    Arn::iam_of_parts(account, &[arn_word(kind), path, name])
}

/// What stands before the path in an ARN.
pub(crate) fn arn_word(kind: UniqueIdKind) -> &'static str {
    match kind {
        UniqueIdKind::User => "user",
        UniqueIdKind::Group => "group",
        UniqueIdKind::Role => "role",
        UniqueIdKind::Policy => "policy",
        UniqueIdKind::InstanceProfile => "instance-profile",
        UniqueIdKind::Instance => "instance",
        UniqueIdKind::ServerCertificate => "server-certificate",
        UniqueIdKind::OidcProvider => "oidc-provider",
        UniqueIdKind::SamlProvider => "saml-provider",
        UniqueIdKind::MfaDevice => "mfa",
        UniqueIdKind::DelegationRequest => "delegation-request",
        UniqueIdKind::Root => "root",
        UniqueIdKind::AccessKey | UniqueIdKind::SessionKey => "access-key",
    }
}

/// Orders as folded names do (a space is less than every character of a name), and tells rivals
/// apart.
pub(crate) fn page_key(fold: &str, id: UniqueId) -> String {
    format!("{fold} {id}")
}

/// The types of entity whose name or path can change.
pub(crate) const RENAMED: [UniqueIdKind; 3] =
    [UniqueIdKind::User, UniqueIdKind::Group, UniqueIdKind::ServerCertificate];

pub(crate) fn is_renamable(id: UniqueId) -> bool {
    id.kind().is_some_and(|kind| RENAMED.contains(&kind))
}
