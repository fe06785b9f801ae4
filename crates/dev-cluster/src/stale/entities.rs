//! The entities that a write names. A rename or a deletion can pass a name to another entity, and
//! the write then succeeds at every node, but on different entities.

use identity::Identity;
use model::{AccountId, Arn, UniqueId, UniqueIdKind};

use super::answer::fields;

pub(super) struct Named {
    /// `None` for the caller's account.
    account: Option<AccountId>,
    kind: UniqueIdKind,
    pub(super) name: String,
}

impl Named {
    /// Returns the names in an IAM call's parameters, and the principals of its trust policy.
    pub(super) fn all(action: &str, parameters: &[(String, String)]) -> Vec<Self> {
        let mut all = Vec::new();
        for (parameter, value) in parameters {
            let own = |kind| Self { account: None, kind, name: value.clone() };
            match (parameter.as_str(), action) {
                ("UserName", _) => all.push(own(UniqueIdKind::User)),
                ("GroupName", _) => all.push(own(UniqueIdKind::Group)),
                ("RoleName", _) => all.push(own(UniqueIdKind::Role)),
                ("InstanceProfileName", _) => all.push(own(UniqueIdKind::InstanceProfile)),
                ("ServerCertificateName", _) => all.push(own(UniqueIdKind::ServerCertificate)),
                ("PolicyArn" | "PermissionsBoundary", _) => all.extend(Self::of_arn(value)),
                ("AssumeRolePolicyDocument", _) | ("PolicyDocument", "UpdateAssumeRolePolicy") => {
                    let principals = fields(value.as_bytes()).into_iter();
                    let principals = principals.filter(|(name, _)| name == "AWS");
                    all.extend(principals.filter_map(|(_, arn)| Self::of_arn(&arn)));
                }
                _ => {}
            }
        }
        all
    }

    pub(super) fn id(&self, identity: &Identity, caller: AccountId) -> Option<UniqueId> {
        identity.id_of_name(self.account.unwrap_or(caller), self.kind, &self.name)
    }

    fn of_arn(text: &str) -> Option<Self> {
        let arn: Arn = text.parse().ok()?;
        let mut parts = arn.resource().split('/');
        let (kind, name) = match parts.next()? {
            "user" => (UniqueIdKind::User, parts.next_back()?),
            "role" => (UniqueIdKind::Role, parts.next_back()?),
            "assumed-role" => (UniqueIdKind::Role, parts.next()?),
            "policy" => (UniqueIdKind::Policy, parts.next_back()?),
            _ => return None,
        };
        Some(Self { account: Some(arn.account().parse().ok()?), kind, name: name.to_owned() })
    }
}
