//! Questions about access itself: which principals may do an action, and which actions a principal
//! may do.
//!
//! **Invariants.** The engine that enforces decides each answer, as [`crate::check`] does; what is
//! contested gives nobody access. A page looks at so many principals and no more.
//!
//! **Must not know:** who asks.

use std::collections::BTreeMap;

use ::policy::{MatchedStatement, evaluate, grants};
use model::{AccountId, Arn, Credential, Timestamp, UniqueId, UniqueIdKind};

use super::{
    check::{Asked, context_of, principal_of, resolve},
    effective::{layers, layers_with, over_grant_ends},
    node_keys::{NodeKeys, account_in},
    privileged::derived,
    profile::KeyGroups,
    question::Question,
};
use crate::{Accounts, Caller, EntityType, Error, Listing, Page, Principal, Reader};

/// The most principals that one page looks at.
pub const PRINCIPALS_PER_PAGE_MAX: usize = 1_000;
/// The most gains, and the most losses, that a comparison lists for one principal.
pub const EXAMPLES_MAX: usize = 1_000;
/// A page of changes ends with the principal that brings it over this.
pub const CHANGES_PER_PAGE_MAX: usize = 1_000;

/// Who may do this?
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WhoCan {
    /// `service:Action`.
    pub action: String,
    /// The resource's ARN.
    pub resource: String,
    /// Condition keys. Those that are derived from a principal are not taken from here.
    pub context: Vec<(String, Vec<String>)>,
    /// See [`Question::absent_keys`].
    pub absent_keys: Vec<String>,
    /// Which part of the account's principals.
    pub page: Page,
}

/// A principal that may.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// Its ARN.
    pub arn: Arn,
    /// Its unique id.
    pub unique_id: UniqueId,
    /// The statements that let it; none of root.
    pub statements: Vec<MatchedStatement>,
}

/// What a principal may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrincipalAccess {
    /// Its ARN.
    pub arn: Arn,
    /// Whether it is root, which may do everything and is limited by no policy.
    pub root: bool,
    /// What its policies give, by service.
    pub services: Vec<(String, Vec<::policy::Grant>)>,
}

/// A version of a policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NewVersion {
    /// One that it has, such as `v2`.
    Stored(String),
    /// One that nobody has saved.
    Text(String),
}

/// Lists an account's root, users and roles that may do an action on a resource, by unique id. A
/// page may be empty and not the last.
pub fn who_can(
    identity: &dyn Reader,
    now: Timestamp,
    account: AccountId,
    question @ WhoCan { page, .. }: &WhoCan,
) -> Listing<Holder> {
    let holder = holder_at(identity, account, question);
    let holds = |principal| holder(principal, now);
    let root = page.marker.is_none().then_some(Principal::Root);
    let (principals, next) = some_of(all_principals(identity, account, page), page.max_items);
    let principals = root.into_iter().chain(principals.into_iter().filter_map(principal_of));
    let items = principals.filter_map(holds).collect();
    Listing { items, next }
}

/// Returns the time at which a holder loses the access because a grant ends, for each that does.
pub fn access_ends(
    identity: &dyn Reader,
    (account, now): (AccountId, Timestamp),
    question: &WhoCan,
    holders: &[Holder],
) -> BTreeMap<UniqueId, Timestamp> {
    let holder = holder_at(identity, account, question);
    let end = |&Holder { unique_id, .. }: &Holder| {
        let principal = principal_of(unique_id)?;
        let caller = caller_of(account, principal);
        let phases = over_grant_ends(|grants| layers_with(identity, &caller, grants).is_some());
        let mut ends = phases.into_iter().map(|(at, _)| at).filter(|at| *at > now);
        Some((unique_id, ends.find(|at| holder(principal, *at).is_none())?))
    };
    holders.iter().filter_map(end).collect()
}

/// Returns the test of one principal at one time.
fn holder_at(
    identity: &dyn Reader,
    account: AccountId,
    WhoCan { action, resource, context, absent_keys, page: _ }: &WhoCan,
) -> impl Fn(Principal, Timestamp) -> Option<Holder> {
    let owner = Some(account_in(resource).unwrap_or(account));
    let context = derived::with_key(identity, (account, action, resource), context);
    move |principal, now| {
        let question = Question {
            context: &context,
            absent_keys,
            owner,
            ..Question::new(action, resource, now)
        };
        let asked =
            Asked { caller: caller_of(account, principal), session: None, is_arn_contested: false };
        let decision = question.interpret(identity, &asked, |decision| decision, evaluate);
        let statements = decision.is_allowed().then_some(decision.statements)?;
        let caller = asked.caller;
        Some(Holder { arn: caller.arn(identity), unique_id: caller.unique_id(), statements })
    }
}

/// Tells what a principal's policies give access to, service by service.
///
/// # Errors
/// [`Error::NoSuchEntity`] when it names nobody in these accounts, or a role's session, of whose
/// policies only its token tells.
pub fn what_can(
    identity: &dyn Reader,
    accounts: &Accounts,
    now: Timestamp,
    principal: &str,
    given: &[(String, Vec<String>)],
) -> Result<PrincipalAccess, Error> {
    let missing =
        || Error::NoSuchEntity { noun: EntityType::Principal, name: principal.to_owned() };
    let asked = resolve(identity, accounts, principal).filter(|asked| asked.session.is_none());
    let caller = asked.ok_or_else(missing)?.caller;
    let arn = caller.arn(identity);
    let Some(layers) = layers(identity, &caller, now) else {
        return Ok(PrincipalAccess { arn, root: true, services: Vec::new() });
    };
    let context = sample_context(identity, now, &caller, given);
    let services = if caller.check_can_act(identity).is_ok() {
        grants(&layers, &context).into_iter().collect()
    } else {
        Vec::new()
    };
    Ok(PrincipalAccess { arn, root: false, services })
}

/// Returns the condition keys with which a principal's access is tried on examples.
pub(crate) fn sample_context(
    identity: &dyn Reader,
    now: Timestamp,
    caller: &Caller,
    given: &[(String, Vec<String>)],
) -> ::policy::Context {
    let mut context = context_of(identity, now, caller, None, given);
    let node = NodeKeys { now, resource: "*", owner: caller.account };
    node.insert(&mut context, identity, KeyGroups::ALL);
    context
}

pub(crate) fn caller_of(account: AccountId, principal: Principal) -> Caller {
    Caller { account, principal, credential: Credential::Node(0), session: None }
}

/// An account's users and roles behind a page's marker.
pub(crate) fn all_principals(
    identity: &dyn Reader,
    account: AccountId,
    page: &Page,
) -> impl Iterator<Item = UniqueId> {
    let marker = page.marker.clone();
    let kinds = [UniqueIdKind::User, UniqueIdKind::Role];
    let all = kinds.into_iter().flat_map(move |kind| identity.index().heads(account, kind));
    all.filter(move |id| marker.as_ref().is_none_or(|marker| id.to_string() > *marker))
}

/// As many as a page looks at, and the marker of the next.
pub(crate) fn some_of(
    ids: impl Iterator<Item = UniqueId>,
    max_items: usize,
) -> (Vec<UniqueId>, Option<String>) {
    let max = max_items.clamp(1, PRINCIPALS_PER_PAGE_MAX);
    let mut ids: Vec<UniqueId> = ids.take(max + 1).collect();
    let more = ids.len() > max;
    ids.truncate(max);
    let next = ids.last().filter(|_| more).map(ToString::to_string);
    (ids, next)
}
