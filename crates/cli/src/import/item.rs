//! One entity of a dump, and its dependencies.

use model::fold;
use wire::v1::ImportedEntity;

/// The entity types. Apart from trust policies, an entity depends only on earlier types.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    AwsPolicy,
    Policy,
    Group,
    User,
    Role,
    InstanceProfile,
}

impl Kind {
    pub(super) fn arn_word(self) -> &'static str {
        match self {
            Self::AwsPolicy | Self::Policy => "policy",
            Self::Group => "group",
            Self::User => "user",
            Self::Role => "role",
            Self::InstanceProfile => "instance-profile",
        }
    }

    pub(super) fn plural(self) -> &'static str {
        match self {
            Self::AwsPolicy => "AWS managed policies",
            Self::Policy => "policies",
            Self::Group => "groups",
            Self::User => "users",
            Self::Role => "roles",
            Self::InstanceProfile => "instance profiles",
        }
    }
}

/// Identifies an entity within an account. IAM names ignore case and path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) kind: Kind,
    name: String,
}

impl Key {
    pub(super) fn new(kind: Kind, name_or_arn: &str) -> Self {
        Self { kind, name: fold(name_or_arn.rsplit('/').next().unwrap_or_default()) }
    }

    pub(super) fn of_policy(arn: &str) -> Self {
        Self::new(if account_of(arn) == "aws" { Kind::AwsPolicy } else { Kind::Policy }, arn)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Item {
    pub(super) kind: Kind,
    pub(super) entity: ImportedEntity,
    /// A user's, group's or role's unique id in the dumped account.
    pub(super) unique_id: Option<String>,
    /// A cause of failure that is known without asking a node.
    pub(super) fault: Option<String>,
    pub(super) warnings: Vec<String>,
}

impl Item {
    pub(super) fn new(kind: Kind, entity: ImportedEntity) -> Self {
        Self { kind, entity, unique_id: None, fault: None, warnings: Vec::new() }
    }

    pub(super) fn key(&self) -> Key {
        Key::new(self.kind, &self.entity.arn)
    }

    pub(super) fn account(&self) -> &str {
        account_of(&self.entity.arn)
    }

    /// Returns the entities that must exist first, each with the text that refers to it.
    pub(super) fn dependencies(&self) -> Vec<(Key, &String)> {
        let ImportedEntity { attached_policy_arns, boundary_arn, group_names, role_name, .. } =
            &self.entity;
        let [granted_policies, granted_groups] =
            [&self.entity.granted_policies, &self.entity.granted_groups]
                .map(|grants| grants.iter().map(|grant| &grant.name));
        let policies = attached_policy_arns.iter().chain(granted_policies).chain(boundary_arn);
        let groups = group_names
            .iter()
            .chain(granted_groups)
            .map(|name| (Key::new(Kind::Group, name), name));
        let role = role_name.iter().map(|name| (Key::new(Kind::Role, name), name));
        policies.map(|arn| (Key::of_policy(arn), arn)).chain(groups).chain(role).collect()
    }
}

fn account_of(arn: &str) -> &str {
    arn.split(':').nth(4).unwrap_or_default()
}
