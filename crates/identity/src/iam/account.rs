//! The account as a whole: its alias, its summary, everything in it. AWS: `CreateAccountAlias`,
//! `GetAccountSummary`, `GetAccountAuthorizationDetails` and their kin.
//!
//! **Invariants.** An alias is unique among all accounts, so the control plane decides each change.
//! That includes refusals, because this node's copy of the aliases may be stale.
//!
//! **Must not know:** how the control plane decides.

use std::{collections::BTreeMap, str::FromStr};

use model::{AccountAlias, AccountId, Constraint, GroupName, Timestamp, UniqueId, UniqueIdKind};
use wire::v1;

use super::{
    attachment::{self, AttachedPolicy},
    group::{self, Group},
    inline,
    instance_profile::{self, InstanceProfile},
    policy as managed,
    policy::{Policy, PolicyVersion, Scope},
    role::{self, Role},
    timed::{self, Link},
    user::{self, User},
};
use crate::{
    ControlChange, Ctx, Error, Listing, Outcome, Page, Quota, Read, Reader, Reply,
    authz::{authorize::demand, effective::PolicyRef},
    call::writes::Writes,
    credentials::{login_profile, mfa_device, signing_certificate},
    state::{
        entity::Entity,
        field::{self, POLICY_VERSION, TOKEN_VERSION, readings},
    },
};

/// AWS: `CreateAccountAlias`, `DeleteAccountAlias`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alias {
    /// The alias.
    pub alias: AccountAlias,
}

/// AWS: `ListAccountAliases`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListAliases {
    /// Which part of the one there is.
    pub page: Page,
}

/// AWS: `GetAccountSummary`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetSummary;

/// A version of the tokens that the global endpoint of STS gives. Here all are of one kind, and
/// good at every node: which version an account wants is kept and shown. AWS:
/// `globalEndpointTokenVersion`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenVersion {
    /// AWS: `v1Token`, unless another was set.
    V1,
    /// AWS: `v2Token`.
    V2,
}

impl TokenVersion {
    /// AWS's word.
    pub fn word(self) -> &'static str {
        match self {
            Self::V1 => "v1Token",
            Self::V2 => "v2Token",
        }
    }

    /// As `GetAccountSummary` has it.
    fn number(self) -> usize {
        match self {
            Self::V1 => 1,
            Self::V2 => 2,
        }
    }
}

impl FromStr for TokenVersion {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        let version = [Self::V1, Self::V2].into_iter().find(|version| version.word() == text);
        version.ok_or(Constraint::Enum(&["v1Token", "v2Token"]))
    }
}

/// AWS: `SetSecurityTokenServicePreferences`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetTokenVersion {
    /// The version.
    pub version: TokenVersion,
}

/// AWS's `SummaryMap`: counts and quotas by their names.
pub type Summary = BTreeMap<&'static str, usize>;

/// A kind of entity in `GetAccountAuthorizationDetails`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DetailKind {
    /// AWS: `User`.
    User,
    /// AWS: `Group`.
    Group,
    /// AWS: `Role`.
    Role,
    /// AWS: `LocalManagedPolicy`.
    LocalPolicy,
    /// AWS: `AWSManagedPolicy`.
    AwsPolicy,
}

/// AWS: `GetAccountAuthorizationDetails`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GetDetails {
    /// Which kinds; all if it is empty. Of AWS's own policies those in use.
    pub filter: Vec<DetailKind>,
    /// Which part of all lists together.
    pub page: Page,
}

/// A principal's policies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policies {
    /// Name and text of each inline policy.
    pub inline: Vec<(String, String)>,
    /// The managed ones.
    pub attached: Vec<AttachedPolicy>,
    /// The end of each attachment, and of each of a user's memberships, that is a grant.
    pub grants: Vec<(Granted, Timestamp)>,
}

/// The target of a grant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Granted {
    /// A group, by name.
    Group(GroupName),
    /// A managed policy, by ARN.
    Policy(String),
}

/// A user with everything that decides on its access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserDetail {
    /// The user.
    pub user: User,
    /// Its groups.
    pub groups: Vec<GroupName>,
    /// Its policies.
    pub policies: Policies,
}

/// A group with its policies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDetail {
    /// The group.
    pub group: Group,
    /// Its policies.
    pub policies: Policies,
}

/// A role with its policies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleDetail {
    /// The role.
    pub role: Role,
    /// The instance profiles that it may be in.
    pub instance_profiles: Vec<InstanceProfile>,
    /// Its policies.
    pub policies: Policies,
}

/// A managed policy with its versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyDetail {
    /// The policy.
    pub policy: Policy,
    /// Its versions.
    pub versions: Vec<PolicyVersion>,
}

/// A part of everything in the account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// Users.
    pub users: Vec<UserDetail>,
    /// Groups.
    pub groups: Vec<GroupDetail>,
    /// Roles.
    pub roles: Vec<RoleDetail>,
    /// Managed policies.
    pub policies: Vec<PolicyDetail>,
    /// The marker of the next page, if there is one.
    pub next: Option<String>,
}

pub(crate) fn create_alias(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Alias { alias }: &Alias,
) -> Result<Outcome, Error> {
    demand(identity, ctx, "iam:CreateAccountAlias", "*", &Vec::new())?;
    let account = ctx.caller.account;
    // AWS: a new alias replaces the old one.
    let change = ControlChange::SetAlias { account, alias: alias.clone() };
    Ok(Outcome::Control { change, reply: Reply::Done })
}

pub(crate) fn delete_alias(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Alias { alias }: &Alias,
) -> Result<Outcome, Error> {
    demand(identity, ctx, "iam:DeleteAccountAlias", "*", &Vec::new())?;
    let account = ctx.caller.account;
    let change = ControlChange::RemoveAlias { account, alias: alias.clone() };
    Ok(Outcome::Control { change, reply: Reply::Done })
}

fn own_alias<'a>(ctx: &Ctx<'a>) -> Option<&'a AccountAlias> {
    ctx.accounts.0.get(&ctx.caller.account)?.alias.as_ref()
}

pub(crate) fn list_aliases(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListAliases { page }: &ListAliases,
) -> Result<Listing<AccountAlias>, Error> {
    demand(identity, ctx, "iam:ListAccountAliases", "*", &Vec::new())?;
    Ok(page.cut(own_alias(ctx).map(|alias| (alias.to_string(), alias.clone()))))
}

pub(crate) fn set_token_version(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    SetTokenVersion { version }: &SetTokenVersion,
) -> Result<Outcome, Error> {
    demand(identity, ctx, "iam:SetSecurityTokenServicePreferences", "*", &Vec::new())?;
    let account = ctx.caller.account;
    let mut writes = Writes::new(account);
    let text = version.word().to_owned();
    writes.put(&TOKEN_VERSION, UniqueId::root(account), &v1::Text { text });
    Ok(Outcome::written(writes, Reply::Done))
}

fn token_version(identity: &dyn Reader, root: Entity) -> TokenVersion {
    let version = identity.narrow(&TOKEN_VERSION, root).and_then(|text| text.text.parse().ok());
    version.unwrap_or(TokenVersion::V1)
}

pub(crate) fn summary(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetSummary: &GetSummary,
) -> Result<Summary, Error> {
    demand(identity, ctx, "iam:GetAccountSummary", "*", &Vec::new())?;
    let account = ctx.caller.account;
    let count = |kind| identity.count(account, kind);
    let quota = |quota| identity.quotas().max(quota);
    let root = UniqueId::root(account);
    let root_keys = identity.index().sources(account, root).count();
    let root_certificates = signing_certificate::count(identity, Entity { account, id: root });
    let root = Entity { account, id: root };
    let root_has_mfa = mfa_device::of(identity, root)
        .any(|device| mfa_device::enabled_for(identity, device) == Some(root.id));
    let (devices, devices_in_use) = mfa_device::counts(identity, account);
    let versions = identity
        .all(account, UniqueIdKind::Policy)
        .map(|(_, policy)| identity.read_all(&POLICY_VERSION, policy).len())
        .sum();
    Ok(BTreeMap::from([
        ("AccessKeysPerUserQuota", quota(Quota::AccessKeysPerUser)),
        ("AccountAccessKeysPresent", usize::from(root_keys > 0)),
        ("AccountMFAEnabled", usize::from(root_has_mfa)),
        ("AccountPasswordPresent", usize::from(login_profile::is_possible(identity, root))),
        ("AccountSigningCertificatesPresent", usize::from(root_certificates > 0)),
        ("AssumeRolePolicySizeQuota", quota(Quota::TrustPolicySize)),
        ("AttachedPoliciesPerGroupQuota", quota(Quota::PoliciesPerGroup)),
        ("AttachedPoliciesPerRoleQuota", quota(Quota::PoliciesPerRole)),
        ("AttachedPoliciesPerUserQuota", quota(Quota::PoliciesPerUser)),
        ("GlobalEndpointTokenVersion", token_version(identity, root).number()),
        ("GroupPolicySizeQuota", quota(Quota::GroupInlineSize)),
        ("Groups", count(UniqueIdKind::Group)),
        ("GroupsPerUserQuota", quota(Quota::GroupsPerUser)),
        ("GroupsQuota", quota(Quota::GroupsPerAccount)),
        ("InstanceProfiles", count(UniqueIdKind::InstanceProfile)),
        ("InstanceProfilesQuota", quota(Quota::InstanceProfilesPerAccount)),
        ("MFADevices", devices),
        ("MFADevicesInUse", devices_in_use),
        ("Policies", count(UniqueIdKind::Policy)),
        ("PoliciesQuota", quota(Quota::PoliciesPerAccount)),
        ("PolicySizeQuota", quota(Quota::PolicySize)),
        ("PolicyVersionsInUse", versions),
        ("Providers", count(UniqueIdKind::OidcProvider) + count(UniqueIdKind::SamlProvider)),
        ("RolePolicySizeQuota", quota(Quota::RoleInlineSize)),
        ("Roles", count(UniqueIdKind::Role)),
        ("RolesQuota", quota(Quota::RolesPerAccount)),
        ("ServerCertificates", count(UniqueIdKind::ServerCertificate)),
        ("ServerCertificatesQuota", quota(Quota::ServerCertificatesPerAccount)),
        ("SigningCertificatesPerUserQuota", quota(Quota::SigningCertificatesPerUser)),
        ("UserPolicySizeQuota", quota(Quota::UserInlineSize)),
        ("Users", count(UniqueIdKind::User)),
        ("UsersQuota", quota(Quota::UsersPerAccount)),
        ("VersionsPerPolicyQuota", quota(Quota::VersionsPerPolicy)),
    ]))
}

fn policies(identity: &dyn Reader, owner: Entity, now: Timestamp) -> Policies {
    let inline = inline::all(identity, owner).into_iter().map(|(_, policy)| policy).collect();
    let attached = attachment::all(identity, owner, |edge| !timed::has_ended(edge, now));
    let attached = attached.into_iter().map(|(_, (_, policy))| policy).collect();
    Policies { inline, attached, grants: grants(identity, owner, now) }
}

fn grants(identity: &dyn Reader, holder: Entity, now: Timestamp) -> Vec<(Granted, Timestamp)> {
    let links = field::tenures().flat_map(|link| identity.read_all(link, holder));
    let grant = |(id, edge): (Box<str>, Read<v1::Tenure>)| {
        let end = readings::first_to_end(&edge).filter(|_| !timed::has_ended(&edge, now))?;
        let link = Link { holder, target: id.parse().ok()? };
        let target = Entity { id: link.target, ..holder };
        let granted = if link.is_membership() {
            Granted::Group(identity.may_exist(target).then(|| identity.face(target).typed_name())?)
        } else {
            Granted::Policy(PolicyRef::of(target).arn(identity))
        };
        Some((granted, Timestamp::from_ms(end.ends_ms)))
    };
    let mut grants = Vec::from_iter(links.filter_map(grant));
    grants.sort();
    grants
}

/// One entity of the account.
enum Detailed {
    Entity(Entity),
    Policy(PolicyRef),
}

/// A page of details ends once its policy documents have this many bytes.
const DOCUMENT_BYTES_MAX: usize = 512 << 10;

/// Lists each active grant with its end, which `writ import` keeps.
pub(crate) fn details(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    query: &GetDetails,
) -> Result<Details, Error> {
    demand(identity, ctx, "iam:GetAccountAuthorizationDetails", "*", &Vec::new())?;
    Ok(details_at(identity, ctx.caller.account, query, ctx.now))
}

/// Answers `GetAccountAuthorizationDetails` from an earlier state, and authorizes no caller.
pub fn details_at(
    identity: &dyn Reader,
    account: AccountId,
    GetDetails { filter, page }: &GetDetails,
    now: Timestamp,
) -> Details {
    let wanted = |kind| filter.is_empty() || filter.contains(&kind);
    let entities = |detail, kind: UniqueIdKind| {
        let first = page.first_word_in(kind.prefix()).filter(|_| wanted(detail));
        let entities = first.map(|first| identity.all_from(account, kind, first));
        entities.into_iter().flatten().map(move |(key, entity)| {
            (format!("{} {key}", kind.prefix()), Detailed::Entity(entity))
        })
    };
    let policies = || {
        let scope = match (wanted(DetailKind::AwsPolicy), wanted(DetailKind::LocalPolicy)) {
            (true, true) => Scope::All,
            (true, false) => Scope::Aws,
            (false, true) => Scope::Local,
            (false, false) => return None,
        };
        let prefix = UniqueIdKind::Policy.prefix();
        let all = managed::all_from(identity, account, scope, page.first_word_in(prefix)?);
        Some(all.map(move |(key, policy)| (format!("{prefix} {key}"), Detailed::Policy(policy))))
    };
    // In the order of their prefixes.
    let all = entities(DetailKind::Group, UniqueIdKind::Group)
        .chain(entities(DetailKind::User, UniqueIdKind::User))
        .chain(policies().into_iter().flatten())
        .chain(entities(DetailKind::Role, UniqueIdKind::Role));
    let is_used = |detailed: &Detailed| match detailed {
        Detailed::Policy(PolicyRef::Managed(policy)) => policy.is_used_in(identity, account),
        Detailed::Policy(PolicyRef::Customer(_)) | Detailed::Entity(_) => true,
    };
    let all = all.map(|(key, detailed)| (key.clone(), (key, detailed)));
    let listing = page.walk(all, |keyed| Some(keyed).filter(|(_, detailed)| is_used(detailed)));
    let (mut details, mut bytes) = (Details { next: listing.next, ..Details::default() }, 0);
    let mut items = listing.items.into_iter().peekable();
    while let Some((key, item)) = items.next() {
        bytes += add(identity, account, now, &mut details, item);
        if bytes >= DOCUMENT_BYTES_MAX && items.peek().is_some() {
            return Details { next: Some(key), ..details };
        }
    }
    details
}

/// As [`details_at`], for one entity. The result is empty if an export does not list it.
pub fn details_of(
    identity: &dyn Reader,
    account: AccountId,
    id: UniqueId,
    now: Timestamp,
) -> Details {
    let (entity, mut details) = (Entity { account, id }, Details::default());
    if identity.may_exist(entity) {
        let is_policy = id.kind() == Some(UniqueIdKind::Policy);
        let item = if is_policy {
            Detailed::Policy(PolicyRef::of(entity))
        } else {
            Detailed::Entity(entity)
        };
        add(identity, account, now, &mut details, item);
    }
    details
}

/// Returns the bytes of the item's policy documents.
fn add(
    identity: &dyn Reader,
    account: AccountId,
    now: Timestamp,
    details: &mut Details,
    item: Detailed,
) -> usize {
    match item {
        Detailed::Entity(entity) => add_entity(identity, now, details, entity),
        Detailed::Policy(policy) => {
            let versions: Vec<_> =
                managed::versions(identity, policy).into_iter().map(|v| v.1).collect();
            let bytes = versions.iter().map(|version| version.document.len()).sum();
            details
                .policies
                .push(PolicyDetail { policy: managed::show(identity, account, policy), versions });
            bytes
        }
    }
}

fn add_entity(
    identity: &dyn Reader,
    now: Timestamp,
    details: &mut Details,
    entity: Entity,
) -> usize {
    let policies = policies(identity, entity, now);
    let mut bytes = policies.inline.iter().map(|(_, document)| document.len()).sum();
    match entity.id.kind() {
        Some(UniqueIdKind::User) => {
            let is_listed = |it: &Entity| !group::link(entity, *it).has_ended(identity, now);
            let groups = group::groups(identity, entity).into_iter().filter(is_listed);
            let groups = groups.map(|group| identity.face(group).typed_name()).collect();
            let user = user::show(identity, entity);
            details.users.push(UserDetail { user, groups, policies });
        }
        Some(UniqueIdKind::Group) => {
            details.groups.push(GroupDetail { group: group::show(identity, entity), policies });
        }
        Some(UniqueIdKind::Role) => {
            let profiles = instance_profile::of_role(identity, entity);
            let mut instance_profiles: Vec<InstanceProfile> =
                profiles.map(|profile| instance_profile::show(identity, profile)).collect();
            instance_profiles.sort_by_key(|profile| profile.name.fold());
            let role = role::show_used(identity, now, entity);
            bytes += role.trust_policy.len();
            details.roles.push(RoleDetail { role, instance_profiles, policies });
        }
        Some(
            UniqueIdKind::Root
            | UniqueIdKind::Policy
            | UniqueIdKind::InstanceProfile
            | UniqueIdKind::Instance
            | UniqueIdKind::ServerCertificate
            | UniqueIdKind::OidcProvider
            | UniqueIdKind::SamlProvider
            | UniqueIdKind::MfaDevice
            | UniqueIdKind::DelegationRequest
            | UniqueIdKind::AccessKey
            | UniqueIdKind::SessionKey,
        )
        | None => {}
    }
    bytes
}
