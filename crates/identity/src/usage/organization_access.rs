//! Which services the organization's accounts used. AWS: `GenerateOrganizationsAccessReport`,
//! `GetOrganizationsAccessReport`.
//!
//! **Invariants.** As with reports of principals a job's id says what it is about, and a report is
//! made when it is read. Callers of the account that manages the organization have it alone. A
//! report lists the services that guard rails leave.
//!
//! **Must not know:** who notes uses.

use std::collections::{BTreeMap, BTreeSet};

use model::{AccountId, Arn, Timestamp, UniqueId};
use policy::{ContextValue, Source};
use sha2::{Digest, Sha256};

use super::{
    last_accessed::services,
    service_access::{self, LastUse},
};
use crate::{
    Ctx, EntityType, Error, Listing, Page, Reader,
    authz::authorize::{Extra, demand},
    organizations::{organization::Organization, scp},
    platform,
    uuid::{self, uuid},
};

/// AWS: `GenerateOrganizationsAccessReport`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Generate {
    /// The path of the organization's root or of an account, whatever it looks like.
    pub path: String,
    /// The id of a guard rail, whatever it looks like: only it counts, and whom it binds.
    pub policy: Option<String>,
}

/// In which order services are listed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SortKey {
    /// By namespace.
    #[default]
    Namespace,
    /// By namespace, the last first.
    NamespaceDescending,
    /// By last use, the oldest first.
    Time,
    /// By last use, the last first.
    TimeDescending,
}

/// AWS: `GetOrganizationsAccessReport`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Get {
    /// The job's id.
    pub job: String,
    /// In which order.
    pub order: SortKey,
    /// Which part.
    pub page: Page,
}

/// A report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountsReport {
    /// When it was asked for.
    pub created: Timestamp,
    /// How many services there are.
    pub accessible: usize,
    /// How many of them nobody used.
    pub not_accessed: usize,
    /// The services.
    pub listing: Listing<AccountsAccess>,
}

/// A service, and what accounts used it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountsAccess {
    /// What people call it.
    pub name: String,
    /// What stands before the colon in its actions.
    pub namespace: String,
    /// The last use, and the path of the account.
    pub last: Option<(LastUse, String)>,
    /// How many accounts used it.
    pub accounts: usize,
}

/// What a report is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    /// All accounts but that which manages the organization.
    Root,
    Account(AccountId),
}

impl Scope {
    fn of(organization: &Organization, path: &str) -> Option<Self> {
        let rest = format!("{}/", path.trim_end_matches('/'));
        let rest = rest.strip_prefix(&organization.path())?;
        if rest.is_empty() {
            return Some(Self::Root);
        }
        let account: AccountId = rest.trim_end_matches('/').parse().ok()?;
        organization.accounts().contains(&account).then_some(Self::Account(account))
    }

    fn accounts(self, organization: &Organization) -> BTreeSet<AccountId> {
        match self {
            Self::Root => {
                let mut accounts = organization.accounts().clone();
                accounts.remove(&organization.management());
                accounts
            }
            Self::Account(account) => BTreeSet::from([account]),
        }
    }
}

/// A guard rail's id in 40 bits, which no two of an organization's share but by a rare chance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mark(u64);

impl Mark {
    fn of(id: &str) -> Self {
        let hash = Sha256::digest(id).first_chunk().copied().map_or(0, u64::from_be_bytes);
        // Zero stands for none.
        Self((hash >> 24).max(1))
    }
}

/// A job: its id is nothing but this, in the form of a UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Job {
    scope: Scope,
    policy: Option<Mark>,
    created_secs: u32,
}

impl Job {
    /// From the highest bit: 32 of the time, 40 of the account with one that says whether there is
    /// one, 40 of the guard rail, and 15 that depend on who asked.
    fn id(self, caller: UniqueId) -> String {
        let account = match self.scope {
            Scope::Root => 0,
            Scope::Account(account) => (1 << 40) | u128::from(account.number()),
        };
        let bits = (u128::from(self.created_secs) << 41) | account;
        let bits = (bits << 40) | self.policy.map_or(0, |Mark(mark)| u128::from(mark));
        uuid((bits << SEAL_BITS) | seal(bits, caller))
    }

    fn read(text: &str, caller: UniqueId) -> Option<Self> {
        let bits = uuid::bits(text)? >> SEAL_BITS;
        let number = |bits: u128| u64::try_from(bits & ((1 << 40) - 1)).ok();
        let scope = match (bits >> 80) & 1 {
            0 => Scope::Root,
            _ => Scope::Account(AccountId::from_number(number(bits >> 40)?)?),
        };
        let policy = Some(Mark(number(bits)?)).filter(|mark| *mark != Mark(0));
        let job = Self { scope, policy, created_secs: u32::try_from(bits >> 81).ok()? };
        (job.id(caller) == text).then_some(job)
    }
}

const SEAL_BITS: u32 = 15;

/// Tells an id from most other texts. Nothing is safe by this: who may not ask is not answered.
fn seal(bits: u128, caller: UniqueId) -> u128 {
    let hash = Sha256::digest(format!("organization {bits} {caller}"));
    hash.first_chunk().copied().map_or(0, |bytes| u128::from(u16::from_be_bytes(bytes) >> 1))
}

/// The organization, for callers of the account that manages it.
fn managed<'a>(identity: &'a dyn Reader, ctx: &Ctx<'_>) -> Result<&'a Organization, Error> {
    let organization = identity.organization();
    let own = organization.filter(|found| found.management() == ctx.caller.account);
    own.ok_or_else(|| {
        let message = "Only the organization's management account has access reports".to_owned();
        Error::AccessDenied { message: message.into() }
    })
}

pub(crate) fn generate(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Generate { path, policy }: &Generate,
) -> Result<String, Error> {
    let arn = Arn::iam(ctx.caller.account, format_args!("access-report/{path}"));
    let key = |id: &String| {
        ("iam:OrganizationsPolicyId".to_owned(), ContextValue::Known(vec![id.clone()]))
    };
    let extra: Extra = policy.iter().map(key).collect();
    demand(identity, ctx, "iam:GenerateOrganizationsAccessReport", arn.as_str(), &extra)?;
    let organization = managed(identity, ctx)?;
    let missing = |noun, name: &str| Error::NoSuchEntity { noun, name: name.to_owned() };
    let scope = Scope::of(organization, path).ok_or_else(|| missing(EntityType::Account, path))?;
    if let Some(policy) = policy
        && scp::reach(identity, policy).is_none()
    {
        return Err(missing(EntityType::Policy, policy));
    }
    let policy = policy.as_deref().map(Mark::of);
    let created_secs = u32::try_from(ctx.now.secs()).unwrap_or(u32::MAX);
    Ok(Job { scope, policy, created_secs }.id(ctx.caller.unique_id()))
}

pub(crate) fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Get { job: id, order, page }: &Get,
) -> Result<AccountsReport, Error> {
    demand(identity, ctx, "iam:GetOrganizationsAccessReport", "*", &Extra::new())?;
    let organization = managed(identity, ctx)?;
    let missing = || Error::NoSuchEntity { noun: EntityType::Job, name: id.clone() };
    let job = Job::read(id, ctx.caller.unique_id()).ok_or_else(missing)?;
    let Extent { levels, accounts } = extent(identity, organization, job).ok_or_else(missing)?;
    let mut uses: BTreeMap<String, Vec<(LastUse, AccountId)>> = BTreeMap::new();
    for account in accounts {
        for (namespace, last) in service_access::of_account(identity, account) {
            if service_access::is_tracked(&last, ctx.now) {
                uses.entry(namespace).or_default().push((last, account));
            }
        }
    }
    let known = platform::SERVICES.iter().map(|service| service.namespace.to_owned());
    let mut all: BTreeSet<String> = known.chain(uses.keys().cloned()).collect();
    for level in levels {
        let left = services(&level, uses.keys().cloned());
        all.retain(|namespace| left.contains(namespace));
    }
    uses.retain(|namespace, _| all.contains(namespace));
    let (accessible, accessed) = (all.len(), uses.len());
    let service = |namespace: String| {
        let uses = uses.get(&namespace).map(Vec::as_slice).unwrap_or_default();
        let path = |account: &AccountId| format!("{}{account}/", organization.path());
        let last = uses.iter().max().map(|(last, account)| (last.clone(), path(account)));
        let key = order.key(&namespace, last.as_ref().map(|(last, _)| last.at));
        let name = platform::name(&namespace).to_owned();
        (key, AccountsAccess { name, namespace, last, accounts: uses.len() })
    };
    Ok(AccountsReport {
        created: Timestamp::from_secs(u64::from(job.created_secs)),
        accessible,
        not_accessed: accessible - accessed,
        listing: page.cut(all.into_iter().map(service)),
    })
}

/// What a report counts.
struct Extent {
    /// In each of these one policy must allow something of a service, and none deny all of it.
    levels: Vec<Vec<Source>>,
    accounts: BTreeSet<AccountId>,
}

/// `None` if the guard rail is gone that the report is about.
fn extent(identity: &dyn Reader, organization: &Organization, job: Job) -> Option<Extent> {
    let Job { scope, policy, created_secs: _ } = job;
    let mut accounts = scope.accounts(organization);
    let Some(mark) = policy else {
        let account = match scope {
            Scope::Root => None,
            Scope::Account(account) => Some(account),
        };
        let levels = scp::levels(identity, account).unwrap_or_default();
        return Some(Extent { levels, accounts });
    };
    let id = scp::all(identity).into_iter().find(|id| Mark::of(id) == mark)?;
    let (source, bound) = scp::reach(identity, &id)?;
    accounts.retain(|account| bound.contains(account));
    Some(Extent { levels: vec![vec![source]], accounts })
}

impl SortKey {
    /// What a service is listed by: such texts ascend.
    fn key(self, namespace: &str, last: Option<Timestamp>) -> String {
        let at = last.map_or(0, Timestamp::ms);
        match self {
            Self::Namespace => namespace.to_owned(),
            // Each character's complement; the end comes after them all.
            Self::NamespaceDescending => {
                let complement = |byte: u8| char::from(0x7f - byte.min(0x7f));
                namespace.bytes().map(complement).chain(['\u{7f}']).collect()
            }
            Self::Time => format!("{at:020} {namespace}"),
            Self::TimeDescending => format!("{:020} {namespace}", u64::MAX - at),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_read_from_its_id_by_whoever_asked_for_it() {
        let id = |text: &str| text.parse::<UniqueId>().unwrap();
        let (bob, eve) = (id("AIDAQ3EGRIM6LD2W5YX7A"), id("AIDAQ3EGRIM6LD2W5YX7B"));
        let account = AccountId::from_number(999_999_999_999).unwrap();
        let (none, some) = (None, Some(Mark::of("p-FullAWSAccess")));
        for (scope, policy) in [(Scope::Root, some), (Scope::Account(account), none)] {
            let job = Job { scope, policy, created_secs: u32::MAX };
            let text = job.id(bob);
            assert_eq!((text.len(), Job::read(&text, bob)), (36, Some(job)));
            assert_eq!(Job::read(&text, eve), None);
        }
        assert_eq!(Job::read("00000000-0000-0000-0000-000000000000", bob), None);
    }

    #[test]
    fn services_are_listed_in_each_order() {
        let order = |key: SortKey| {
            let mut all = [("s3", 1), ("s3-x", 3), ("iam", 2), ("a", 0)];
            all.sort_by_key(|(name, at)| key.key(name, Some(Timestamp::from_ms(*at))));
            all.map(|(name, _)| name).join(" ")
        };
        assert_eq!(order(SortKey::Namespace), "a iam s3 s3-x");
        assert_eq!(order(SortKey::NamespaceDescending), "s3-x s3 iam a");
        assert_eq!(order(SortKey::Time), "a s3 iam s3-x");
        assert_eq!(order(SortKey::TimeDescending), "s3-x iam s3 a");
    }
}
