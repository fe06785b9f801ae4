//! The organization: all accounts of a cluster are one, and the first of them manages it. AWS
//! Organizations: "Terminology and concepts".
//!
//! **Invariants.** Its ids are derived from the cluster's: they are the same at every node, and for
//! ever. Which account manages it the control plane decides, once.
//!
//! **Must not know:** what its guard rails say.

use std::{collections::BTreeSet, sync::LazyLock};

use model::{AccountAlias, AccountId, Entropy, Timestamp, UniqueId};
use policy::Context;
use sha2::{Digest as _, Sha256};
use thiserror::Error as ThisError;

use super::root_access::managed;
use crate::{Ctx, Error, Listing, Page, Reader, authz::authorize::demand, state::entity::Entity};

/// The organization of a cluster's accounts. All are directly under its one root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Organization {
    id: String,
    root_id: String,
    management: AccountId,
    accounts: BTreeSet<AccountId>,
}

impl Organization {
    /// That of a cluster, which the account `management` manages.
    pub fn new(cluster_id: &str, management: AccountId, accounts: BTreeSet<AccountId>) -> Self {
        const ALPHABET: &[u8] = b"abcdefghijklmnopqrstuvwxyz234567";
        let seed = Entropy::new(Sha256::digest(cluster_id.as_bytes()).into());
        let text = |label, length| seed.text(label, ALPHABET, length);
        Self {
            id: format!("o-{}", text("organization", 10)),
            root_id: format!("r-{}", text("organization-root", 4)),
            management,
            accounts,
        }
    }

    /// Its id, `o-…`.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The id of its root, `r-…`, which all accounts are under.
    pub fn root_id(&self) -> &str {
        &self.root_id
    }

    /// The account that manages it.
    pub fn management(&self) -> AccountId {
        self.management
    }

    /// All its accounts, that which manages it included.
    pub fn accounts(&self) -> &BTreeSet<AccountId> {
        &self.accounts
    }

    /// What the fields are of that say what holds for all its accounts.
    pub(crate) fn entity(&self) -> Entity {
        Entity { account: self.management, id: whole() }
    }

    /// Where its accounts are, as AWS's condition keys have it: `o-…/r-…/`.
    pub fn path(&self) -> String {
        format!("{}/{}/", self.id, self.root_id)
    }
}

/// The id under which the management account keeps what holds for the whole organization.
pub(crate) fn whole() -> UniqueId {
    static WHOLE: LazyLock<UniqueId> =
        LazyLock::new(|| "ROOTORGANIZATION".parse().expect("capitals are a unique id"));
    *WHOLE
}

/// What an organization refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ThisError)]
pub enum OrganizationRefusal {
    /// AWS: `OrganizationNotFoundException`: this node does not know of any account yet.
    #[error("there is no organization yet")]
    NotFound,
    /// AWS: `AccountNotManagementOrDelegatedAdministratorException`.
    #[error("the caller's account does not manage the organization")]
    NotManagement,
    /// AWS: `ValidationError`: a root user sets its password itself.
    #[error("a password is given for a root user")]
    RootPassword,
    /// AWS: `ValidationError`.
    #[error("the target is neither an account nor its root user")]
    TargetPrincipal,
    /// AWS: `ValidationError`.
    #[error("the policy is that of no task for root users")]
    TaskPolicy,
    /// AWS Organizations: `PolicyNotFoundException`.
    #[error("there is no such guard rail")]
    NoPolicy,
    /// AWS Organizations: `TargetNotFoundException`.
    #[error("there is no such account or root")]
    NoTarget,
    /// AWS Organizations: `DuplicatePolicyException`.
    #[error("another guard rail has the name")]
    DuplicatePolicy,
    /// AWS Organizations: `PolicyInUseException`.
    #[error("the guard rail is attached")]
    PolicyInUse,
    /// AWS Organizations: `DuplicatePolicyAttachmentException`.
    #[error("the guard rail is attached there already")]
    Attached,
    /// AWS Organizations: `PolicyNotAttachedException`.
    #[error("the guard rail is not attached there")]
    NotAttached,
    /// AWS Organizations: `ConstraintViolationException`: one at least stays attached.
    #[error("no other guard rail is attached there")]
    LastPolicy,
    /// AWS Organizations: `InvalidInputException`: nobody changes full access.
    #[error("the guard rail cannot be changed")]
    ManagedPolicy,
}

/// AWS Organizations: `DescribeOrganization`, `ListRoots`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DescribeOrganization;

/// AWS Organizations: `ListAccounts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAccounts {
    /// Which part.
    pub page: Page,
}

/// An account of the organization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its id.
    pub id: AccountId,
    /// Its ARN.
    pub arn: String,
    /// Its alias, if it has one.
    pub alias: Option<AccountAlias>,
    /// When it was created.
    pub created: Timestamp,
}

pub(crate) fn describe(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    DescribeOrganization: &DescribeOrganization,
) -> Result<Organization, Error> {
    demand(identity, ctx, "organizations:DescribeOrganization", "*", &Vec::new())?;
    let organization = identity.organization().cloned();
    organization.ok_or(Error::Organization(OrganizationRefusal::NotFound))
}

pub(crate) fn list_roots(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    DescribeOrganization: &DescribeOrganization,
) -> Result<Organization, Error> {
    demand(identity, ctx, "organizations:ListRoots", "*", &Vec::new())?;
    managed(identity, ctx).cloned()
}

pub(crate) fn list_accounts(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListAccounts { page }: &ListAccounts,
) -> Result<Listing<Member>, Error> {
    demand(identity, ctx, "organizations:ListAccounts", "*", &Vec::new())?;
    let (of, management) = (managed(identity, ctx)?.id(), ctx.caller.account);
    Ok(page.cut(ctx.accounts.0.iter().map(|(id, info)| {
        let arn = format!("arn:aws:organizations::{management}:account/{of}/{id}");
        let (alias, created) = (info.alias.clone(), info.created);
        (id.to_string(), Member { id: *id, arn, alias, created })
    })))
}

/// The condition keys of a principal's organization.
pub(crate) fn insert_principal(context: &mut Context, identity: &dyn Reader, account: AccountId) {
    insert(context, identity, account, ("aws:PrincipalOrgID", "aws:PrincipalOrgPaths"));
}

/// Adds the condition keys of the account that owns a resource.
pub(crate) fn insert_resource(context: &mut Context, identity: &dyn Reader, account: AccountId) {
    context.insert("aws:ResourceAccount", account.to_string());
    insert(context, identity, account, ("aws:ResourceOrgID", "aws:ResourceOrgPaths"));
}

/// Of an account outside nothing is known here.
fn insert(
    context: &mut Context,
    identity: &dyn Reader,
    account: AccountId,
    (id, paths): (&str, &str),
) {
    match identity.organization() {
        Some(organization) if organization.accounts.contains(&account) => {
            context.insert(id, organization.id());
            context.insert(paths, organization.path());
        }
        Some(_) => {}
        None => {
            context.insert_unknown(id);
            context.insert_unknown(paths);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_awss_in_form_and_the_clusters_own() {
        let account = "123456789012".parse().unwrap();
        let of = |cluster: &str| Organization::new(cluster, account, BTreeSet::from([account]));
        let one = of("one");
        assert_eq!((one.id(), one.root_id()), ("o-j7cldrogp5", "r-ntcs"));
        assert_eq!(one.path(), "o-j7cldrogp5/r-ntcs/");
        assert_ne!(one.id(), of("other").id());
    }
}
