//! The `CallerArn` of a simulation.
//!
//! **Invariants.** The simulator does not look the caller up, so it reveals none of its tags.

use model::{AccountId, Arn, Entropy, UniqueId, UniqueIdKind, UserName};
use policy::Context;

use crate::{authz::principal::insert_kind, state::entity::Entity};

/// The ARN of a user, group or role, which need not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallerArn {
    account: AccountId,
    pub(super) arn: Arn,
    kind: UniqueIdKind,
    name: UserName,
}

impl CallerArn {
    /// Returns `None` for the ARN of any other resource.
    pub fn of(arn: Arn) -> Option<Self> {
        let account = arn.account().parse().ok()?;
        let (kind, path_and_name) = match arn.resource().split_once('/')? {
            ("user", rest) => (UniqueIdKind::User, rest),
            ("group", rest) => (UniqueIdKind::Group, rest),
            ("role", rest) => (UniqueIdKind::Role, rest),
            _ => return None,
        };
        // The three kinds of name allow the same characters.
        let name = path_and_name.rsplit('/').next()?.parse().ok()?;
        let of_iam = arn.partition() == "aws" && arn.service() == "iam" && arn.region().is_empty();
        of_iam.then_some(Self { account, arn, kind, name })
    }

    /// Sets the condition keys that follow from the ARN.
    pub(super) fn insert(&self, context: &mut Context) {
        let Self { account, arn, kind, name } = self;
        insert_kind(
            context,
            *account,
            if *kind == UniqueIdKind::Role { "AssumedRole" } else { "User" },
        );
        context.insert("aws:PrincipalArn", arn.to_string());
        if *kind == UniqueIdKind::User {
            context.insert("aws:username", name.to_string());
        }
    }

    /// Returns the caller with a unique id that no real entity has.
    pub(super) fn placeholder(&self) -> Entity {
        let id = UniqueId::generate(self.kind, &Entropy::new([0; 32]), "simulated");
        Entity { account: self.account, id }
    }
}
