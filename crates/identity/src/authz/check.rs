//! May that principal do this? A question about any principal, as a policy enforcement point asks
//! it.
//!
//! **Invariants.** The answer is never wider than what the principal would meet: what a question
//! leaves open about a role's session is unknown, so that it may deny and cannot allow (DESIGN
//! §4). What is derived from the principal is not taken from the question.
//!
//! **Must not know:** who asks.

use std::sync::Arc;

use model::{AccountId, Arn, Credential, SessionName, Timestamp, UniqueId, UniqueIdKind, fold};
use policy::{
    Context, ContextValue, Decision, Explanation, Layer, Layers, Request, Shown, SourceLabel,
    Verdict, evaluate,
};

use super::{
    authorize::find_arn,
    principal::{ISSUED, is_for_proven, is_for_temporary},
    profile::Needed,
    question::{Question, is_of_principal},
};
use crate::{
    Accounts, Caller, EntityType, Error, Prepared, Principal, Reader,
    sts::{
        federation::possible_keys,
        origin,
        provider_claims::prefixes,
        second_factor::{self, Presence},
        web_identity::built_in,
    },
};

/// A question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckRequest {
    /// The ARN of a user, a role, a role session or an account's root, or a unique id; a role
    /// session's is `AROA…:SESSION`.
    pub principal: String,
    /// `service:Action`.
    pub action: String,
    /// The resource's ARN.
    pub resource: String,
    /// All condition keys of the request: any other is absent. Those that derive from the
    /// principal are not taken from here.
    pub context: Vec<(String, Vec<String>)>,
}

impl CheckRequest {
    fn target(&self, identity: &dyn Reader, accounts: &Accounts) -> Result<Asked, Error> {
        let unknown =
            || Error::NoSuchEntity { noun: EntityType::Principal, name: self.principal.clone() };
        resolve(identity, accounts, &self.principal).ok_or_else(unknown)
    }

    fn question(&self, now: Timestamp) -> Question<'_> {
        let question = Question::new(&self.action, &self.resource, now);
        Question { context: &self.context, shown: Shown::ALL, ..question }
    }
}

/// Decides whether a principal may do an action on a resource, by its identity policies.
///
/// A **user** or **root** is asked about as one that signs with a long-term key, unless the
/// question gives `aws:TokenIssueTime`: then as a session of `GetSessionToken`, which calls nothing
/// of IAM unless the question says `aws:MultiFactorAuthPresent`. A user's claims are unknown unless
/// the question gives them.
///
/// A **role** acts in sessions only. Asked about by the role's ARN or unique id, the answer is what
/// a session may do that has neither session policies nor session tags. When the session was issued
/// (`aws:TokenIssueTime`) is what the question says, else unknown: a deny of older sessions then
/// applies to a question that does not say how old the session is. `aws:userid`, which has the
/// session's name in it, is unknown, and so is what an identity provider of the account may say of
/// whom the session is for, unless the question says it.
///
/// A **role session**, asked about by its ARN or user id, has session policies and tags that only
/// its token tells. They are unknown, as is its source identity unless the question says it. Since
/// a session policy could forbid anything, nothing is allowed: the answer is an explicit deny if
/// some policy denies or may deny, else an implicit one of [`Layer::Session`].
///
/// # Errors
/// [`Error::NoSuchEntity`] when the principal names nobody in these accounts.
pub fn check(
    identity: &dyn Reader,
    accounts: &Accounts,
    now: Timestamp,
    request: &CheckRequest,
) -> Result<Decision, Error> {
    let target = request.target(identity, accounts)?;
    Ok(request.question(now).interpret(identity, &target, |decision| decision, evaluate))
}

/// The verdict of [`check`], by policies that `prepared` gives of the principal: those of this
/// state, or earlier ones that still stand; a principal for which it gives none may do nothing,
/// unless it is root. Within the same number of steps this decides more.
///
/// # Errors
/// As [`check`].
pub fn verdict(
    identity: &dyn Reader,
    accounts: &Accounts,
    now: Timestamp,
    request: &CheckRequest,
    prepared: impl FnOnce(&Caller) -> Option<Arc<Prepared>>,
) -> Result<Verdict, Error> {
    let asked @ Asked { caller, session, .. } = &request.target(identity, accounts)?;
    if asked.is_arn_contested || request.question(now).reads_trust_policy() {
        return Ok(check(identity, accounts, now, request)?.verdict);
    }
    let CheckRequest { action, resource, .. } = request;
    let context = request.question(now).context(identity, asked, Needed::ALL);
    if let Some(decision) = precluded(identity, caller, &context, action) {
        return Ok(decision.verdict);
    }
    let prepared = prepared(caller);
    if prepared.as_ref().and_then(|prepared| prepared.ends).is_some_and(|ends| ends <= now) {
        return Ok(check(identity, accounts, now, request)?.verdict);
    }
    let request = Request { action, resource, context: &context };
    Ok(match (prepared.map(|prepared| prepared.decide(&request)), session) {
        (Some(Verdict::Allow), Some(_)) => Verdict::ImplicitDeny { layer: Layer::Session },
        (Some(decided), _) => decided,
        (None, _) if caller.entity().is_none() => Verdict::Allow,
        (None, _) => Verdict::ImplicitDeny { layer: Layer::Identity },
    })
}

/// [`check`], and why the answer is what it is.
///
/// # Errors
/// As [`check`].
pub fn explain(
    identity: &dyn Reader,
    accounts: &Accounts,
    now: Timestamp,
    request: &CheckRequest,
) -> Result<Explanation, Error> {
    let target = request.target(identity, accounts)?;
    Ok(request.question(now).interpret(identity, &target, Explanation::bare, explain_own))
}

/// What guard rails say is not the account's to read: nobody is told what would get past one.
pub(crate) fn explain_own(layers: &Layers, request: &Request<'_>) -> Explanation {
    let mut explained = policy::explain(layers, request);
    if layers.guard_rails.is_some() {
        let own = Layers { guard_rails: None, ..layers.clone() };
        let Explanation { contested_policies, contested_keys, .. } = policy::explain(&own, request);
        explained = Explanation { contested_policies, contested_keys, ..explained };
    }
    // The alternatives of a session policy are scope-down policies, not the sides of a conflict.
    explained.contested_policies.retain(|label| *label != SourceLabel::Session);
    if let Verdict::ExplicitDeny { layer: Layer::GuardRail }
    | Verdict::ImplicitDeny { layer: Layer::GuardRail } = explained.decision.verdict
    {
        explained.near_misses.clear();
    }
    explained
}

/// The condition keys of a question about a principal, without the node's own.
pub(crate) fn context_of(
    identity: &dyn Reader,
    now: Timestamp,
    caller: &Caller,
    session: Option<&SessionName>,
    given: &[(String, Vec<String>)],
) -> Context {
    let mut context = Context::new();
    insert_named(&mut context, identity, now, (caller, session), given, Needed::ALL);
    context
}

/// Adds the keys of a question about a named principal, as far as its policies need them.
pub(crate) fn insert_named(
    context: &mut Context,
    identity: &dyn Reader,
    now: Timestamp,
    (caller, session): (&Caller, Option<&SessionName>),
    given: &[(String, Vec<String>)],
    needed: Needed<'_>,
) {
    if let Principal::Role(_) = caller.principal
        && needed.groups.providers
    {
        // The session may come from an identity provider. Keys in `given` override these.
        let prefixes = built_in::KEY_PREFIXES.iter().chain(&origin::KEY_PREFIXES);
        prefixes.chain(&["saml:"]).for_each(|prefix| context.insert_unknown_under(prefix));
    }
    assume_claims_unknown(context, identity, caller, needed);
    for (key, values) in given {
        if !is_derived(key) {
            context.insert_many(key, values.clone());
        }
    }
    needed.insert_principal(context, identity, caller, now);
    match caller.principal {
        Principal::Role(id) => {
            insert_session(context, id, session, now);
            // The session may come from any identity provider of the account.
            let keys = needed.groups.providers.then(|| possible_keys(identity, caller.account));
            for key in keys.into_iter().flatten() {
                if context.get(&key).is_none() {
                    context.insert_unknown(&key);
                }
            }
        }
        Principal::Root | Principal::User(_) if has_issue_time(context) => {
            second_factor::insert(context, Presence::Absent, now);
        }
        Principal::Root | Principal::User(_) => {}
    }
}

/// A principal that is known only by its name may have signed in with any token.
pub(crate) fn assume_claims_unknown(
    context: &mut Context,
    identity: &dyn Reader,
    caller: &Caller,
    needed: Needed<'_>,
) {
    if needed.groups.claims && caller.principal != Principal::Root {
        prefixes(identity, caller.account).for_each(|prefix| context.assume_unknown_under(&prefix));
    }
}

/// What no policy decides: a principal that must not act, and what a session of `GetSessionToken`
/// cannot call.
pub(crate) fn precluded(
    identity: &dyn Reader,
    caller: &Caller,
    context: &Context,
    action: &str,
) -> Option<Decision> {
    if caller.check_can_act(identity).is_err() {
        return Some(implicit(Layer::Identity));
    }
    precluded_for_session(caller, context, action)
}

/// Denies an action that a session of `GetSessionToken` cannot call, if `context` describes one.
pub(crate) fn precluded_for_session(
    caller: &Caller,
    context: &Context,
    action: &str,
) -> Option<Decision> {
    let temporary = match caller.principal {
        Principal::Root | Principal::User(_) => has_issue_time(context),
        Principal::Role(_) => false,
    };
    if !temporary {
        return None;
    }
    let proven = match context.get(second_factor::PRESENT) {
        Some(ContextValue::Known(values)) => *values == ["true"],
        Some(ContextValue::Unknown) | None => false,
    };
    let may = if proven { is_for_proven(action) } else { is_for_temporary(action) };
    (!may).then(|| implicit(Layer::Session))
}

/// Looks for `aws:TokenIssueTime` without the allocation of [`Context::get`].
pub(crate) fn has_issue_time(context: &Context) -> bool {
    context.iter().any(|(key, _)| key.eq_ignore_ascii_case(ISSUED))
}

pub(crate) fn implicit(layer: Layer) -> Decision {
    let verdict = Verdict::ImplicitDeny { layer };
    Decision { verdict, statements: Vec::new(), grant: None }
}

/// The condition keys of a role's session, as far as a question tells them.
fn insert_session(
    context: &mut Context,
    role: UniqueId,
    session: Option<&SessionName>,
    now: Timestamp,
) {
    let mut unless_given = vec![ISSUED];
    match session {
        Some(session) => {
            context.insert("aws:userid", format!("{role}:{session}"));
            context.insert_unknown_under("aws:PrincipalTag/");
            unless_given.push("aws:SourceIdentity");
        }
        None => context.insert_unknown("aws:userid"),
    }
    // Sessions are made without a second factor, unless the question knows better.
    second_factor::insert(context, Presence::Absent, now);
    for key in unless_given {
        if context.get(key).is_none() {
            context.insert_unknown(key);
        }
    }
}

/// Whether a condition key is the principal's, which the asker does not say.
pub(crate) fn is_derived(key: &str) -> bool {
    is_of_principal(&fold(key))
}

/// The account that a principal's ARN or unique id belongs to, if it exists here.
pub fn principal_account(
    identity: &dyn Reader,
    accounts: &Accounts,
    principal: &str,
) -> Option<AccountId> {
    resolve(identity, accounts, principal).map(|asked| asked.caller.account)
}

/// The account and the unique id of a principal by its ARN or unique id, if it exists here.
pub fn principal_id(
    identity: &dyn Reader,
    accounts: &Accounts,
    principal: &str,
) -> Option<(AccountId, UniqueId)> {
    let Asked { caller, .. } = resolve(identity, accounts, principal)?;
    Some((caller.account, caller.unique_id()))
}

/// The principal of a question.
pub(crate) struct Asked {
    pub(crate) caller: Caller,
    /// Of a role's session its name; all that is known of it.
    pub(crate) session: Option<SessionName>,
    /// The question names the principal by one of several ARNs that concurrent calls gave it. In
    /// some order of those calls, that ARN names no principal.
    pub(crate) is_arn_contested: bool,
}

impl Asked {
    pub(crate) fn can_act(&self, identity: &dyn Reader) -> bool {
        !self.is_arn_contested && self.caller.check_can_act(identity).is_ok()
    }
}

/// Finds the principal with this ARN or unique id.
pub(crate) fn resolve(identity: &dyn Reader, accounts: &Accounts, text: &str) -> Option<Asked> {
    let (account, principal, session) = if let Ok(arn) = text.parse::<Arn>() {
        let account: AccountId = arn.account().parse().ok()?;
        if arn == Arn::iam(account, "root") {
            (account, Principal::Root, None)
        } else {
            let (entity, session) = find_arn(identity, &arn)?;
            (account, principal_of(entity.id)?, session)
        }
    } else {
        let (id, session) = match text.split_once(':') {
            None => (text, None),
            Some((id, session)) => (id, Some(session.parse().ok()?)),
        };
        let id: UniqueId = id.parse().ok()?;
        if id.kind() == Some(UniqueIdKind::Root) {
            let account = accounts.0.keys().find(|account| UniqueId::root(**account) == id)?;
            (*account, Principal::Root, session)
        } else {
            (identity.index().account_of(id)?, principal_of(id)?, session)
        }
    };
    accounts.0.get(&account)?;
    match (principal, &session) {
        (Principal::Root | Principal::User(_), Some(_)) => return None,
        (Principal::Root | Principal::User(_), None) | (Principal::Role(_), _) => {}
    }
    let caller = Caller { account, principal, credential: Credential::Node(0), session: None };
    let is_arn_contested = text.starts_with("arn:")
        && caller.entity().is_some_and(|entity| identity.arns(entity).len() > 1);
    Some(Asked { caller, session, is_arn_contested })
}

pub(crate) fn principal_of(id: UniqueId) -> Option<Principal> {
    match id.kind()? {
        UniqueIdKind::User => Some(Principal::User(id)),
        UniqueIdKind::Role => Some(Principal::Role(id)),
        UniqueIdKind::Root
        | UniqueIdKind::Group
        | UniqueIdKind::Policy
        | UniqueIdKind::InstanceProfile
        | UniqueIdKind::Instance
        | UniqueIdKind::ServerCertificate
        | UniqueIdKind::OidcProvider
        | UniqueIdKind::SamlProvider
        | UniqueIdKind::MfaDevice
        | UniqueIdKind::DelegationRequest
        | UniqueIdKind::AccessKey
        | UniqueIdKind::SessionKey => None,
    }
}
