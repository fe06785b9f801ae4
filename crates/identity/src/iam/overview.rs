//! The console's lists of users, groups, roles and policies: searched, sorted and counted, with the
//! facts that IAM's listings lack. AWS has no such call.
//!
//! **Invariants.** A list needs the permission of IAM's listing. Each further fact needs the
//! permission of the account-wide report that has it, and without that it is absent and sorts
//! nothing. A list reads at most [`SORTED_MAX`] entities; a search reads only the name index.

pub mod probe;
pub mod user_state;

use model::{AccountId, Key, Timestamp, UniqueId, UniqueIdKind, fold};

use super::{
    attachment, group,
    policy::{self, Scope},
    role,
    timed::has_ended,
};
use crate::{
    Ctx, Error, Reader,
    authz::{
        authorize::{Extra, decide, demand, demand_entity},
        effective::PolicyRef,
    },
    console::login::last_sign_in,
    credentials::access_key::Status,
    page::first_word,
    state::{
        entity::{Entity, arn},
        field::{ATTACHMENT, INLINE_POLICY, LOGIN_PROFILE},
    },
    usage::{api_key_use, credential_report, service_access},
};

/// A longer list is sorted by name, whatever order the caller asks for.
pub const SORTED_MAX: usize = 5_000;

/// One page of a list.
#[derive(Clone, Copy, Debug)]
pub struct Question<'a> {
    /// Users, groups, roles or policies.
    pub kind: UniqueIdKind,
    /// A part of the name, in any case. An equal name comes first, then those that start with it.
    pub search: &'a str,
    /// The owners of the listed policies.
    pub scope: Scope,
    /// The column to sort by.
    pub order: Order,
    /// Reverses the order.
    pub is_descending: bool,
    /// The rows before this page.
    pub skip: usize,
    /// The most rows on this page.
    pub count: usize,
}

/// A column to sort by. Each variant names a member of [`Row`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "`Row` describes them")]
pub enum Order {
    Name,
    Created,
    LastActive,
    OldestKey,
    HasMfa,
    Groups,
    Policies,
    Holders,
}

/// The answer to a [`Question`].
#[derive(Clone, Debug)]
pub struct Overview {
    /// The page.
    pub rows: Vec<Row>,
    /// The number of matches on all pages.
    pub total: usize,
    /// True if the rows have groups, policies, members and the last use of roles.
    pub has_details: bool,
    /// True if the rows have the facts about credentials.
    pub has_credentials: bool,
}

/// One entity. A member that does not apply, or that the caller may not read, has its default.
#[derive(Clone, Debug, Default)]
pub struct Row {
    /// Its unique id.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Its ARN.
    pub arn: String,
    /// Its creation.
    pub created: Timestamp,
    /// The description of a role or policy.
    pub description: Option<String>,
    /// A role's trust policy.
    pub trust_policy: String,
    /// Its conflicts.
    pub standing: Standing,
    /// True for a disabled user.
    pub is_disabled: bool,
    /// The names of a user's groups.
    pub groups: Vec<String>,
    /// The names of its attached and inline policies.
    pub policies: Vec<String>,
    /// The number of a group's members, or of a policy's attachments.
    pub holders: usize,
    /// True if a user has a console password.
    pub has_password: bool,
    /// True if a user has an MFA device.
    pub has_mfa: bool,
    /// The last sign-in, use of a key or use of a role.
    pub last_active: Option<Timestamp>,
    /// The creation of a user's oldest active access key.
    pub oldest_key: Option<Timestamp>,
}

/// The effect of conflicts on an entity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// True if an open conflict concerns it.
    pub in_conflict: bool,
    /// True if it cannot act or allow anything until that conflict ends.
    pub is_quarantined: bool,
    /// True if its name may lead to another entity, so a call must use its unique id as the name.
    pub needs_id: bool,
}

/// Returns one page of a list.
///
/// # Errors
/// When the caller may not list entities of this kind.
pub fn list(identity: &dyn Reader, ctx: &Ctx<'_>, asked: &Question<'_>) -> Result<Overview, Error> {
    let Question { kind, order, is_descending, skip, count, .. } = *asked;
    let resource = arn(ctx.caller.account, kind, "/", "");
    demand(identity, ctx, &format!("iam:{}", listing(kind)), resource.as_str(), &Extra::new())?;
    let may = |action| decide(identity, ctx, action, "*", &Extra::new()).is_allowed();
    let reader = Lister {
        identity,
        now: ctx.now,
        has_details: may("iam:GetAccountAuthorizationDetails"),
        has_credentials: may("iam:GetCredentialReport"),
    };
    let (mut found, total) = matches(identity, ctx.caller.account, asked);
    let rows = if order == Order::Name || total > SORTED_MAX {
        if is_descending {
            found.reverse();
        }
        found.into_iter().skip(skip).take(count).map(|entity| reader.row(entity)).collect()
    } else {
        let mut rows: Vec<_> = found.into_iter().map(|entity| reader.row(entity)).collect();
        rows.sort_by_key(|row| if is_descending { !row.rank(order) } else { row.rank(order) });
        rows.into_iter().skip(skip).take(count).collect()
    };
    let Lister { has_details, has_credentials, .. } = reader;
    Ok(Overview { rows, total, has_details, has_credentials })
}

/// Returns the name of IAM's listing for a kind of entity.
pub fn listing(kind: UniqueIdKind) -> &'static str {
    let others = [
        (UniqueIdKind::Group, "ListGroups"),
        (UniqueIdKind::Role, "ListRoles"),
        (UniqueIdKind::Policy, "ListPolicies"),
    ];
    others.into_iter().find(|(other, _)| *other == kind).map_or("ListUsers", |(_, name)| name)
}

/// Returns the standing of the entity with this id, unless it is gone or has another name.
/// It checks no permission.
pub fn identify(
    identity: &dyn Reader,
    account: AccountId,
    name: &str,
    id: UniqueId,
) -> Option<Standing> {
    let entity = Entity { account, id };
    let is_found = identity.find(account, id.kind()?, name) == Some(entity);
    let is_rival = identity.may_exist(entity) && identity.has_rival(entity);
    (is_found || is_rival).then(|| standing(identity, entity))
}

/// Returns the ARN and unique id of each quarantined policy that a user, group or role has. IAM's
/// listing has only the ARN, which leads to the policy that won the name.
///
/// # Errors
/// When the caller may not list the entity's attached policies.
pub fn attached_rivals(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    id: UniqueId,
) -> Result<Vec<(String, UniqueId)>, Error> {
    let owner = Entity { account: ctx.caller.account, id };
    let word = listing(id.kind().unwrap_or(UniqueIdKind::User));
    let action = format!(
        "iam:ListAttached{}Policies",
        word.trim_start_matches("List").trim_end_matches('s')
    );
    demand_entity(identity, ctx, &action, owner, Extra::new())?;
    let ids =
        identity.read_all(&ATTACHMENT, owner).into_iter().filter_map(|(id, _)| id.parse().ok());
    let own = ids.filter_map(|id| PolicyRef::of(Entity { id, ..owner }).customer());
    let rivals = own.filter(|policy| identity.has_rival(*policy));
    Ok(rivals.map(|policy| (identity.face(policy).arn.to_string(), policy.id)).collect())
}

/// Returns the matches by name, and their number. It may omit those after the requested page.
fn matches(
    identity: &dyn Reader,
    account: AccountId,
    asked: &Question<'_>,
) -> (Vec<Entity>, usize) {
    let Question { kind, search, scope, order, is_descending, skip, count } = *asked;
    let search = fold(search);
    let rank =
        |name: &str| name.contains(&search).then(|| (name != search, !name.starts_with(&search)));
    let mut found: Vec<_> = if kind == UniqueIdKind::Policy {
        let all = policy::all_from(identity, account, scope, "");
        all.filter_map(|(key, policy)| Some((rank(first_word(&key))?, policy.id()))).collect()
    } else {
        let (index, total) = (identity.index(), identity.count(account, kind));
        if search.is_empty() && !is_descending && (order == Order::Name || total > SORTED_MAX) {
            let first = index.names_from(account, kind, "");
            let first = first.filter(|(_, id)| index.has_head(account, kind, *id));
            let first = first.map(|(_, id)| Entity { account, id });
            return (first.take(skip.saturating_add(count)).collect(), total);
        }
        let named = index.names_from(account, kind, "");
        let named = named.filter_map(|(name, id)| Some((rank(name)?, id)));
        named.filter(|(_, id)| index.has_head(account, kind, *id)).collect()
    };
    found.sort_by_key(|(rank, _)| *rank);
    let total = found.len();
    (found.into_iter().map(|(_, id)| Entity { account, id }).collect(), total)
}

fn standing(identity: &dyn Reader, entity @ Entity { account, id }: Entity) -> Standing {
    let (index, needs_id) = (identity.index(), identity.has_rival(entity));
    let is_contested = index.contested(&Key::entity_prefix(account, id)).next().is_some();
    Standing {
        in_conflict: needs_id || is_contested || index.over_limit(account, id).next().is_some(),
        is_quarantined: !identity.can_act(entity),
        needs_id,
    }
}

struct Lister<'a> {
    identity: &'a dyn Reader,
    now: Timestamp,
    has_details: bool,
    has_credentials: bool,
}

impl Lister<'_> {
    fn row(&self, entity: Entity) -> Row {
        let (identity, kind) = (self.identity, entity.id.kind());
        if kind == Some(UniqueIdKind::Policy) {
            return self.policy(entity);
        }
        let face = identity.face(entity);
        let mut row = Row {
            id: face.id.to_string(),
            name: face.name,
            arn: face.arn.to_string(),
            created: face.created,
            standing: standing(identity, entity),
            ..Row::default()
        };
        if kind == Some(UniqueIdKind::Role) {
            let role = role::show(identity, entity);
            (row.description, row.trust_policy) = (role.description, role.trust_policy);
        }
        row.is_disabled = kind == Some(UniqueIdKind::User) && identity.is_disabled(entity);
        if self.has_details {
            self.add_details(&mut row, entity);
        }
        if self.has_credentials && kind == Some(UniqueIdKind::User) {
            self.add_credentials(&mut row, entity);
        }
        row
    }

    fn policy(&self, entity: Entity) -> Row {
        let found = PolicyRef::of(entity);
        let standing = found.customer().map(|own| standing(self.identity, own));
        let policy = policy::show(self.identity, entity.account, found);
        Row {
            id: policy.id.to_string(),
            name: policy.name.to_string(),
            arn: policy.arn.to_string(),
            created: policy.created,
            description: policy.description,
            standing: standing.unwrap_or_default(),
            holders: policy.attachment_count,
            ..Row::default()
        }
    }

    fn add_details(&self, row: &mut Row, entity: Entity) {
        let (identity, kind) = (self.identity, entity.id.kind());
        let attached = attachment::all(identity, entity, |edge| !has_ended(edge, self.now));
        row.policies = attached.into_iter().map(|(_, (_, policy))| policy.name).collect();
        let inline = identity.read_all(&INLINE_POLICY, entity);
        row.policies.extend(inline.iter().filter_map(|(_, it)| Some(it.shown()?.name.clone())));
        row.policies.sort();
        if kind == Some(UniqueIdKind::Group) {
            row.holders = identity.index().sources(entity.account, entity.id).count();
        } else if kind == Some(UniqueIdKind::Role) {
            row.last_active = service_access::last_of(identity, entity, self.now).map(|it| it.at);
        } else {
            let groups = group::groups(identity, entity).into_iter();
            let groups =
                groups.filter(|it| !group::link(entity, *it).has_ended(identity, self.now));
            row.groups = groups.map(|group| identity.face(group).name).collect();
            row.groups.sort();
        }
    }

    fn add_credentials(&self, row: &mut Row, user: Entity) {
        let identity = self.identity;
        let keys = credential_report::keys(identity, user);
        let uses = keys.iter().filter_map(|(_, _, used)| Some(used.as_ref()?.at));
        let uses = uses.chain(api_key_use::all(identity, user).map(|(_, at)| at));
        let active = keys.iter().filter(|(_, status, _)| *status == Status::Active);
        row.last_active = uses.chain(last_sign_in(identity, user)).max();
        row.oldest_key = active.map(|(created, ..)| *created).min();
        row.has_password = identity.read(&LOGIN_PROFILE, user).is_possible();
        row.has_mfa = credential_report::has_mfa(identity, user);
    }
}

impl Row {
    fn rank(&self, order: Order) -> u64 {
        match order {
            Order::Name => 0,
            Order::Created => self.created.ms(),
            Order::LastActive => self.last_active.map_or(0, Timestamp::ms),
            // The column shows the key's age.
            Order::OldestKey => self.oldest_key.map_or(0, |created| !created.ms()),
            Order::HasMfa => 2 * u64::from(self.has_mfa) + u64::from(!self.has_password),
            Order::Groups => self.groups.len() as u64,
            Order::Policies => self.policies.len() as u64,
            Order::Holders => self.holders as u64,
        }
    }
}
