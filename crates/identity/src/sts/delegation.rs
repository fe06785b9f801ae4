//! Delegation requests: an account asks another for temporary, limited access. AWS:
//! `CreateDelegationRequest` and its kin.
//!
//! A request has two halves under one unique id. What is asked for is in the account that asks,
//! written once; who took it on, what they say and what was decided is in the account that is
//! asked. So every call writes to its caller's account alone, and nobody fills another's.
//!
//! **Invariants.** What is delegated is what the approver had seen: an approval names the hash of
//! it. Whoever asks cannot change what was asked for. A rejection is for ever, whatever was
//! concurrent with it. What several accounts took on at once is nobody's.
//!
//! **Must not know:** how a delegate's session is kept.

mod fault;
mod found;
pub(crate) mod session;
pub(crate) mod summary;
mod template;

use model::{AccountId, Arn, Timestamp, UniqueId, UniqueIdKind};
use policy::ContextValue;
use wire::v1;

use self::found::Found;
pub(crate) use self::template::put_in;
pub use self::{
    fault::DelegationFault,
    found::State,
    session::{DelegatedAccess, GetDelegatedAccessToken},
    summary::{GetSummary, Summary},
};
use crate::{
    Ctx, EntityType, Error, Listing, Outcome, Page, Quota, Reader, Reply,
    authority::Needs,
    authz::authorize::{Extra, demand, demand_granted},
    call::writes::Writes,
    facts::fact::Fact,
    state::{
        entity::{Entity, arn},
        field::{
            DELEGATED_POLICY, DELEGATION_CHANGED, DELEGATION_DECISION, DELEGATION_NOTES,
            DELEGATION_OWNER, DELEGATION_REQUEST, DELEGATION_TOKEN, HEAD,
        },
    },
};

const KIND: UniqueIdKind = UniqueIdKind::DelegationRequest;
/// How many requests that ended long ago a new one takes the place of, at most.
const FORGOTTEN_MAX: usize = 50;

/// What is asked for: a managed policy of the account that asks, or of AWS, with what is put in
/// for its parameters. AWS: `DelegationPermission`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Permissions {
    /// The policy's ARN.
    pub template: Option<String>,
    /// What stands for `@{NAME}` in it.
    pub parameters: Vec<Parameter>,
}

/// AWS: `PolicyParameter`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parameter {
    /// Its name.
    pub name: String,
    /// One value, or those of a list.
    pub values: Vec<String>,
    /// Whether it is a list; `None`: if it has not just one value.
    pub kind: Option<ParameterKind>,
}

/// AWS: `PolicyParameterTypeEnum`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParameterKind {
    /// AWS: `string`.
    Text,
    /// AWS: `stringList`.
    List,
}

impl ParameterKind {
    /// AWS's word.
    pub fn word(self) -> &'static str {
        match self {
            Self::Text => "string",
            Self::List => "stringList",
        }
    }

    /// From AWS's word.
    pub fn from_word(word: &str) -> Option<Self> {
        [Self::Text, Self::List].into_iter().find(|kind| kind.word() == word)
    }
}

/// AWS: `CreateDelegationRequest`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateDelegationRequest {
    /// Who is asked; `None`: whoever takes the request on.
    pub owner_account: Option<AccountId>,
    /// What it is for.
    pub description: String,
    /// What is asked for.
    pub permissions: Permissions,
    /// Why it is made.
    pub message: Option<String>,
    /// What the account that asks calls it, once.
    pub workflow_id: String,
    /// Where to go afterwards.
    pub redirect_url: Option<String>,
    /// Whom to tell of it. Writ tells nobody: see [`GetDelegatedAccessToken`].
    pub notification_channel: String,
    /// How long sessions last from the moment that the token is sent.
    pub session_secs: u32,
    /// Whether nobody but the owner may send the token.
    pub only_send_by_owner: bool,
}

/// AWS: `AssociateDelegationRequest`, `AcceptDelegationRequest`, `SendDelegationToken`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneDelegationRequest {
    /// The request's id, whatever it looks like.
    pub id: String,
}

/// AWS: `UpdateDelegationRequest`, `RejectDelegationRequest`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnswerDelegationRequest {
    /// The request's id.
    pub id: String,
    /// What to say.
    pub notes: Option<String>,
}

/// AWS: `GetDelegationRequest`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetDelegationRequest {
    /// The request's id.
    pub id: String,
    /// Whether to find out if the caller has what is asked for.
    pub check: bool,
}

/// AWS: `ListDelegationRequests`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListDelegationRequests {
    /// The ARN of an owner, for its requests only.
    pub owner: Option<String>,
    /// Which part.
    pub page: Page,
}

/// A request as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegationRequest {
    /// Its id.
    pub id: UniqueId,
    /// Who is asked.
    pub owner_account: Option<AccountId>,
    /// What it is for.
    pub description: String,
    /// Why it was made.
    pub message: Option<String>,
    /// What is asked for.
    pub permissions: Permissions,
    /// The policy that came of it.
    pub policy: String,
    /// The permissions boundaries that roles must have which a delegate makes.
    pub boundaries: Vec<String>,
    /// The ARN of who took it on.
    pub owner: Option<String>,
    /// The ARN of who approved it.
    pub approver: Option<String>,
    /// How far it has come.
    pub state: State,
    /// When it ends.
    pub expires: Timestamp,
    /// Who asks.
    pub requestor: AccountId,
    /// Its alias, or its id.
    pub requestor_name: String,
    /// When it was made.
    pub created: Timestamp,
    /// How long sessions last.
    pub session_secs: u32,
    /// Where to go afterwards.
    pub redirect_url: Option<String>,
    /// What the owner says of it.
    pub notes: Option<String>,
    /// Why it was rejected.
    pub rejection_reason: Option<String>,
    /// Whether nobody but the owner may send the token.
    pub only_send_by_owner: bool,
    /// When something last changed about it.
    pub updated: Timestamp,
}

/// The answer to `GetDelegationRequest`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GotDelegationRequest {
    /// The request.
    pub request: DelegationRequest,
    /// Whether the caller has what is asked for, if that was to be found out.
    pub check: Option<PermissionCheck>,
}

/// AWS: `permissionCheckResultType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PermissionCheck {
    /// It has all that examples were tried of.
    Allowed,
    /// It has not.
    Denied,
    /// Conditions decide.
    Unsure,
}

/// The ARN of a request as an account sees it: each has it as its own resource.
fn resource(account: AccountId, id: &str) -> Arn {
    arn(account, KIND, "/", id)
}

fn missing(id: &str) -> Error {
    Error::NoSuchEntity { noun: EntityType::DelegationRequest, name: id.to_owned() }
}

fn contested(id: &str) -> Error {
    Error::ConcurrentModification { noun: EntityType::DelegationRequest, name: id.to_owned() }
}

fn is_in(state: State, allowed: &[State]) -> Result<(), Error> {
    let fault = Error::Delegation(DelegationFault::State { state });
    if allowed.contains(&state) { Ok(()) } else { Err(fault) }
}

/// Whether the owner may make a call without a policy that says so. AWS: "Once a delegation request
/// has an owner, that owner gets a default permission".
#[derive(Clone, Copy)]
enum By {
    /// The owner, and whom policies allow it.
    Owner,
    /// Whom policies allow it.
    Policy,
}

/// The request, if the caller may make the call on it and knows of it.
fn admit<'a>(
    identity: &'a dyn Reader,
    ctx: &Ctx<'_>,
    (action, id): (&str, &str),
    by: By,
) -> Result<Found<'a>, Error> {
    let found = Found::of(identity, id).filter(|found| found.is_known_to(ctx.caller.account));
    let (owner, extra) = (found.as_ref().and_then(Found::owner), owner_key(found.as_ref()));
    let is_owner = owner.is_some_and(|owner| owner.user_id == ctx.caller.user_id());
    let resource = resource(ctx.caller.account, id);
    match by {
        By::Owner if is_owner => {
            demand_granted(identity, ctx, action, resource.as_str(), &extra)?;
        }
        By::Owner | By::Policy => {
            demand(identity, ctx, action, resource.as_str(), &extra)?;
        }
    }
    found.ok_or_else(|| missing(id))
}

/// Returns the condition key of the request's owner.
fn owner_key(found: Option<&Found<'_>>) -> Extra {
    let key = "iam:DelegationRequestOwner".to_owned();
    match found.and_then(Found::owner) {
        Some(owner) => vec![(key, ContextValue::Known(vec![owner.arn]))],
        None if found.is_some_and(Found::may_have_owner) => vec![(key, ContextValue::Unknown)],
        None => Extra::new(),
    }
}

/// The caller's account's half of a request that it took on.
fn own(found: &Found<'_>, ctx: &Ctx<'_>, id: &str) -> Result<Entity, Error> {
    if !found.may_be_taken_on_by(ctx.caller.account) {
        return Err(missing(id));
    }
    if !found.may_have_owner() {
        return Err(Error::Delegation(DelegationFault::State { state: State::Unassigned }));
    }
    match found.answers() {
        Some(entity) if entity.account == ctx.caller.account => Ok(entity),
        Some(_) | None => Err(contested(id)),
    }
}

/// Whether a request ended so long ago that another may have its place and its name.
fn is_over(identity: &dyn Reader, ctx: &Ctx<'_>, id: UniqueId) -> bool {
    Found::of(identity, id.as_str()).is_none_or(|found| found.is_over(ctx.now))
}

/// Makes room for one more, in the place of those that ended long ago.
fn make_room(identity: &dyn Reader, ctx: &Ctx<'_>, writes: &mut Writes) -> Result<(), Error> {
    let account = ctx.caller.account;
    let all = identity.index().heads(account, KIND);
    let over = all.filter(|id| is_over(identity, ctx, *id)).take(FORGOTTEN_MAX);
    let over: Vec<UniqueId> = over.collect();
    let count = identity.count(account, KIND) - over.len() + 1;
    identity.allow(Quota::DelegationRequestsPerAccount, count)?;
    over.into_iter().for_each(|id| writes.remove_entity(identity, id));
    Ok(())
}

pub(crate) fn create(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    asked: &CreateDelegationRequest,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    let id = UniqueId::generate(KIND, ctx.entropy, "delegation-request-id");
    let known = |key: &str, text: String| (key.to_owned(), ContextValue::Known(vec![text]));
    let mut extra = vec![
        known("iam:DelegationDuration", asked.session_secs.to_string()),
        known("iam:NotificationChannel", asked.notification_channel.clone()),
    ];
    extra.extend(asked.permissions.template.clone().map(|arn| known("iam:TemplateArn", arn)));
    let resource = resource(account, id.as_str());
    demand(identity, ctx, "iam:CreateDelegationRequest", resource.as_str(), &extra)?;
    if let Some(owner) = asked.owner_account
        && !ctx.accounts.0.contains_key(&owner)
    {
        return Err(Error::Delegation(DelegationFault::Account { account: owner }));
    }
    let is_taken = |id: UniqueId| {
        let request = identity.read(&DELEGATION_REQUEST, Entity { account, id });
        request.may().any(|request| request.workflow_id == asked.workflow_id)
            && !is_over(identity, ctx, id)
    };
    if identity.index().heads(account, KIND).any(is_taken) {
        let (noun, name) = (EntityType::DelegationRequest, asked.workflow_id.clone());
        return Err(Error::EntityAlreadyExists { noun, name });
    }
    // It is copied: what becomes of the template afterwards changes nothing.
    let text = template::fill(identity, account, &asked.permissions)?;
    let mut writes = Writes::new(account);
    make_room(identity, ctx, &mut writes)?;
    writes.put(&HEAD, id, &v1::Head { created_ms: ctx.now.ms() });
    writes.put(&DELEGATION_REQUEST, id, &message(asked));
    let policy = v1::Document { text, created_ms: ctx.now.ms(), ..Default::default() };
    writes.put(&DELEGATED_POLICY, id, &policy);
    Ok(Outcome::written(writes, Reply::CreateDelegationRequest(id)))
}

fn message(asked: &CreateDelegationRequest) -> v1::DelegationRequest {
    let CreateDelegationRequest {
        owner_account,
        description,
        permissions: Permissions { template, parameters },
        message,
        workflow_id,
        redirect_url,
        notification_channel,
        session_secs,
        only_send_by_owner,
    } = asked;
    let parameter = |Parameter { name, values, kind }: &Parameter| v1::DelegationParameter {
        name: name.clone(),
        values: values.clone(),
        kind: kind.map(ParameterKind::word).unwrap_or_default().to_owned(),
    };
    v1::DelegationRequest {
        owner_account: owner_account.map_or(0, AccountId::number),
        description: description.clone(),
        message: message.clone().unwrap_or_default(),
        template_arn: template.clone().unwrap_or_default(),
        parameters: parameters.iter().map(parameter).collect(),
        workflow_id: workflow_id.clone(),
        redirect_url: redirect_url.clone().unwrap_or_default(),
        notification_channel: notification_channel.clone(),
        session_secs: *session_secs,
        only_send_by_owner: *only_send_by_owner,
    }
}

pub(crate) fn associate(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneDelegationRequest { id }: &OneDelegationRequest,
) -> Result<Outcome, Error> {
    let found = admit(identity, ctx, ("iam:AssociateDelegationRequest", id), By::Policy)?;
    let account = ctx.caller.account;
    if !found.may_be_taken_on_by(account) {
        return Err(missing(id));
    }
    found.asked().ok_or_else(|| contested(id))?;
    let mut writes = Writes::new(account);
    match found.owner() {
        Some(_) => return Err(Error::Delegation(DelegationFault::Owned)),
        // Of those who took it on at once, one of the account does so anew; accounts cannot.
        None if found.may_have_owner() => drop(own(&found, ctx, id)?),
        None => {
            is_in(found.state(ctx.now), &[State::Unassigned])?;
            make_room(identity, ctx, &mut writes)?;
        }
    }
    let id = found.id();
    // An account that asks itself has it already, and says again that it does.
    writes.put(&HEAD, id, &v1::Head { created_ms: ctx.now.ms() });
    let arn = ctx.caller.arn(identity).to_string();
    let owner = v1::DelegationOwner { user_id: ctx.caller.user_id(), arn };
    writes.put(&DELEGATION_OWNER, id, &owner);
    Ok(changed(identity, ctx, writes, id))
}

pub(crate) fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetDelegationRequest { id, check }: &GetDelegationRequest,
) -> Result<Box<GotDelegationRequest>, Error> {
    let found = admit(identity, ctx, ("iam:GetDelegationRequest", id), By::Owner)?;
    let check = check.then(|| summary::check(identity, ctx, &found));
    Ok(Box::new(GotDelegationRequest { request: found.show(ctx), check }))
}

/// What the caller's account took on, and what it asked for itself.
pub(crate) fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListDelegationRequests { owner, page }: &ListDelegationRequests,
) -> Result<Listing<DelegationRequest>, Error> {
    let known = |owner: &String| ContextValue::Known(vec![owner.clone()]);
    let extra = owner.iter().map(|owner| ("iam:DelegationRequestOwner".to_owned(), known(owner)));
    demand(identity, ctx, "iam:ListDelegationRequests", "*", &extra.collect())?;
    let all = identity.index().heads(ctx.caller.account, KIND);
    let found = all.filter_map(|id| Some((id.to_string(), Found::of(identity, id.as_str())?)));
    let is_owners = |found: &Found<'_>| match owner {
        Some(owner) => found.shown_owner().is_some_and(|shown| shown.arn == *owner),
        None => true,
    };
    let Listing { items, next } = page.cut(found.filter(|(_, found)| is_owners(found)));
    Ok(Listing { items: items.iter().map(|found| found.show(ctx)).collect(), next })
}

pub(crate) fn update(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    AnswerDelegationRequest { id, notes }: &AnswerDelegationRequest,
) -> Result<Outcome, Error> {
    let found = admit(identity, ctx, ("iam:UpdateDelegationRequest", id), By::Owner)?;
    let half = own(&found, ctx, id)?;
    is_in(found.state(ctx.now), &[State::Assigned, State::PendingApproval])?;
    let mut writes = Writes::new(half.account);
    let text = notes.clone().unwrap_or_default();
    writes.put(&DELEGATION_NOTES, half.id, &v1::Text { text });
    Ok(changed(identity, ctx, writes, half.id))
}

pub(crate) fn accept(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneDelegationRequest { id }: &OneDelegationRequest,
) -> Result<Outcome, Error> {
    const ACTION: &str = "iam:AcceptDelegationRequest";
    let found = admit(identity, ctx, (ACTION, id), By::Policy)?;
    let half = own(&found, ctx, id)?;
    is_in(found.state(ctx.now), &[State::Assigned, State::PendingApproval])?;
    // Whose it is must be beyond doubt: the approval would count for the next who takes it on.
    found.owner().ok_or_else(|| contested(id))?;
    let asked = found.digest().ok_or_else(|| contested(id))?;
    let arn = resource(ctx.caller.account, id);
    let needs = Needs::of(identity, ctx, (ACTION, arn.as_str()), &owner_key(Some(&found)));
    let approval = session::approval(identity, ctx, (asked, needs))?;
    let mut writes = Writes::new(half.account);
    let decision = v1::DelegationDecision { approval: Some(approval), reason: String::new() };
    writes.put(&DELEGATION_DECISION, half.id, &decision);
    // It ends with whatever it rested on, and does not come back when somebody else is the owner.
    writes.declare(half.id, Fact::Whole);
    writes.reassert_of(identity, &DELEGATION_OWNER, half.id, "");
    Ok(changed(identity, ctx, writes, half.id))
}

/// What was done about a request that somebody took on.
fn changed(identity: &dyn Reader, ctx: &Ctx<'_>, mut writes: Writes, id: UniqueId) -> Outcome {
    writes.reassert_head(identity, id);
    writes.put(&DELEGATION_CHANGED, id, &v1::Number { number: ctx.now.ms() });
    Outcome::written(writes, Reply::Done)
}

/// Whatever was decided before, and however late it is: a rejection takes back an approval, and the
/// sessions that came of it. AWS takes none back once the token was sent.
pub(crate) fn reject(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    AnswerDelegationRequest { id, notes }: &AnswerDelegationRequest,
) -> Result<Outcome, Error> {
    let found = admit(identity, ctx, ("iam:RejectDelegationRequest", id), By::Policy)?;
    let account = ctx.caller.account;
    // What other accounts took on at once is in nobody's way here.
    if !found.is_taken_on_by(account) {
        own(&found, ctx, id)?;
    }
    let mut writes = Writes::new(account);
    let reason = notes.clone().unwrap_or_default();
    let decision = v1::DelegationDecision { approval: None, reason };
    writes.put(&DELEGATION_DECISION, found.id(), &decision);
    Ok(changed(identity, ctx, writes, found.id()))
}

pub(crate) fn send_token(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneDelegationRequest { id }: &OneDelegationRequest,
) -> Result<Outcome, Error> {
    let found = admit(identity, ctx, ("iam:SendDelegationToken", id), By::Policy)?;
    let half = own(&found, ctx, id)?;
    is_in(found.state(ctx.now), &[State::Accepted])?;
    let user_id = ctx.caller.user_id();
    let asked = found.asked().ok_or_else(|| contested(id))?;
    if asked.only_send_by_owner && found.owner().is_none_or(|owner| owner.user_id != user_id) {
        let message = "Only the owner of the delegation request can send its token".to_owned();
        return Err(Error::AccessDenied { message: message.into() });
    }
    let mut writes = Writes::new(half.account);
    let token = v1::DelegationToken { sent_ms: ctx.now.ms(), user_id };
    writes.put(&DELEGATION_TOKEN, half.id, &token);
    writes.declare(half.id, Fact::Whole);
    writes.reassert_of(identity, &DELEGATION_DECISION, half.id, "");
    writes.reassert_of(identity, &DELEGATION_OWNER, half.id, "");
    Ok(changed(identity, ctx, writes, half.id))
}
