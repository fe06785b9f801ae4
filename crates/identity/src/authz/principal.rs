//! Who calls, and what a request says of itself.
//!
//! **Invariants.** The context keys that are derived from the caller cannot be set by a request.
//! Root may do everything in its account. A principal that is deleted, even contestedly, has a
//! rival for its name, or lost it, may do nothing.
//!
//! **Must not know:** how a caller proved itself.

use std::{collections::BTreeMap, iter, net::IpAddr, sync::Arc};

use model::{
    AccountAlias, AccountId, Arn, Author, Credential, Entropy, Secret, Timestamp, UniqueId, fold,
};
use policy::{Context, Document, Privilege};
use wire::v1;

use crate::{
    Authority, Error, KeyRing, Reader,
    console::session::ConsoleSession,
    credentials::{api_key, credential::find_key},
    iam::tag::Tag,
    organizations::organization,
    state::{
        entity::Entity,
        field::{NAME, TAG},
    },
    sts::{
        delegation::session::{Delegation, is_for_delegates, stands},
        origin::OriginContext,
        provider_claims,
        root_session::RootTask,
        second_factor::{self, Presence, SecondFactor, presence},
        session_tags::SessionTags,
    },
};

/// Room for the condition keys of most calls.
const USUAL_KEYS: usize = 20;

/// A principal of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Principal {
    /// The root user.
    Root,
    /// A user.
    User(UniqueId),
    /// A role, in a session.
    Role(UniqueId),
}

/// What a session token says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    /// A role session's or federated user's name; empty for a session of `GetSessionToken`.
    pub name: String,
    /// Session policies, parsed; one that cannot be read is one that denies everything.
    pub policies: Vec<Arc<Document>>,
    /// Managed policies that limit the session as well, by unique id: one made later under the
    /// same name is another.
    pub policy_ids: Vec<UniqueId>,
    /// The policies of `GetScopedCredentials`. Each one must allow.
    pub scope_policies: Vec<Arc<Document>>,
    /// The condition keys of trusted identity propagation.
    pub origin: OriginContext,
    /// The token's encoded claims, which `GetScopedCredentials` copies.
    pub claims: Secret<Vec<u8>>,
    /// The access key that a session of `GetSessionToken` or `GetFederationToken` was made with,
    /// and ends with.
    pub parent_key: Option<UniqueId>,
    /// Session tags, which come before the principal's own.
    pub tags: SessionTags,
    /// Whose right it was to get the session, if it is a role's or another account's root user's:
    /// users, roles, identity providers and the policies of their sessions, by account and id.
    pub assumers: Vec<(AccountId, UniqueId)>,
    /// When STS issued it.
    pub issued: Timestamp,
    /// When it ends.
    pub expires: Timestamp,
    /// Who started the chain of sessions, as it said itself; empty if it did not.
    pub source_identity: String,
    /// The second factor that it was made with.
    pub second_factor: Option<SecondFactor>,
    /// Who vouches for whom the session is, if an identity provider does.
    pub federation: Option<Box<Federation>>,
    /// What was approved, if it is a delegate's.
    pub delegation: Option<Box<Delegation>>,
    /// What a session of `AssumeRoot` is for.
    pub task: Option<Box<RootTask>>,
    /// The sign-in behind a session of the web console or of `writ login`.
    pub console: Option<Box<ConsoleSession>>,
    /// The authority that issued it. The tokens of earlier releases have none.
    pub authority: Option<Arc<Authority>>,
}

/// What an identity provider says of whom it vouches for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Federation {
    /// The provider's ARN.
    pub provider: String,
    /// What conditions see of the subject, such as `idp.example.com:sub`.
    pub keys: Vec<(String, Vec<String>)>,
    /// The keys of the other claims; `None` if all of them are unknown.
    pub claims: Option<Vec<(String, Vec<String>)>>,
}

/// An authenticated caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Its account.
    pub account: AccountId,
    /// Who it is there.
    pub principal: Principal,
    /// What it proved itself with.
    pub credential: Credential,
    /// Its session; a role always has one.
    pub session: Option<Session>,
}

/// What is known of a request besides its parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestContext {
    /// Where it came from; a condition on an address that is not known is unknown.
    pub source_ip: Option<IpAddr>,
    /// The unlisted proxy that hides the source. Conditions never see this address.
    pub proxy_ip: Option<IpAddr>,
    /// Whether it came over TLS.
    pub secure_transport: bool,
    /// The region of its credential scope; empty if it names none.
    pub region: String,
    /// Its user agent; empty if it names none.
    pub user_agent: String,
    /// The condition keys of the fields above that a check has not told the node.
    pub unknown_keys: Vec<&'static str>,
}

impl RequestContext {
    /// Returns the address for audit records and for limits on one sender.
    pub fn sender(&self) -> Option<IpAddr> {
        self.source_ip.or(self.proxy_ip)
    }
}

/// What the control plane knows of an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountInfo {
    /// When it was created.
    pub created: Timestamp,
    /// Its alias.
    pub alias: Option<AccountAlias>,
}

/// All accounts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Accounts(pub BTreeMap<AccountId, AccountInfo>);

/// What a call takes besides its parameters and the state.
#[derive(Clone, Copy, Debug)]
pub struct Ctx<'a> {
    /// The time.
    pub now: Timestamp,
    /// All that is random in the call.
    pub entropy: &'a Entropy,
    /// Who calls.
    pub caller: &'a Caller,
    /// The request.
    pub request: &'a RequestContext,
    /// Data keys; empty at a read replica.
    pub keys: &'a KeyRing,
    /// The control plane's part.
    pub accounts: &'a Accounts,
}

impl Session {
    /// Returns the credential that transactions record for this session.
    pub(crate) fn credential(&self, key: UniqueId) -> Credential {
        use model::UniqueIdKind::{Instance, OidcProvider, Root, SamlProvider, User};
        let starts_chain = |id: &UniqueId| {
            matches!(id.kind(), Some(User | Root | Instance | OidcProvider | SamlProvider))
        };
        let assumed_by = self.assumers.iter().map(|(_, id)| *id).find(starts_chain);
        let holder = model::SessionHolder::new(&self.name, assumed_by);
        Credential::Session { key, issued: self.issued, holder }
    }
}

impl Caller {
    /// The author of a transaction that this caller makes.
    pub fn author(&self) -> Author {
        Author { principal: self.unique_id(), credential: self.credential.clone() }
    }

    /// The principal's unique id.
    pub fn unique_id(&self) -> UniqueId {
        match self.principal {
            Principal::Root => UniqueId::root(self.account),
            Principal::User(id) | Principal::Role(id) => id,
        }
    }

    /// Whose right a session rests on that the caller gets: its own, with the policies that it was
    /// given, and those of whoever assumed the role that it is.
    pub(crate) fn assumers(&self) -> Vec<v1::Assumer> {
        let given = self.session.iter().flat_map(|session| &session.policy_ids);
        let given = given.map(|policy| (self.account, *policy));
        let earlier = self.session.iter().flat_map(|session| &session.assumers).copied();
        let own = (self.account, self.unique_id());
        let earlier = given.chain(earlier).filter(|assumer| *assumer != own);
        let message = |(account, id): (AccountId, UniqueId)| v1::Assumer {
            account: account.number(),
            id: id.to_string(),
        };
        iter::once(own).chain(earlier).map(message).collect()
    }

    /// Returns the claims that a session inherits from the caller that assumes its role.
    pub(crate) fn inherited_claims(&self) -> v1::SessionClaims {
        let (assumers, sign_in) = (self.assumers(), self.sign_in_claim());
        let origin = self.origin().map(OriginContext::to_claim).unwrap_or_default();
        let provider_claims = self.session.as_ref().and_then(Session::subject_claims);
        v1::SessionClaims { assumers, sign_in, origin, provider_claims, ..Default::default() }
    }

    /// The name of a federated user: a session of a user or of root that `GetFederationToken` made.
    pub(crate) fn federated_name(&self) -> Option<&str> {
        match self.principal {
            Principal::Root | Principal::User(_) => {
                let session = self.session.as_ref().filter(|session| !session.name.is_empty());
                session.map(|session| session.name.as_str())
            }
            Principal::Role(_) => None,
        }
    }

    /// What AWS calls the user id: the account for root, `AROA…:SESSION` for a role,
    /// `ACCOUNT:NAME` for a federated user.
    pub fn user_id(&self) -> String {
        if let Some(name) = self.federated_name() {
            return format!("{}:{name}", self.account);
        }
        match (self.principal, &self.session) {
            (Principal::Root, _) => self.account.to_string(),
            (Principal::Role(id), Some(session)) => format!("{id}:{}", session.name),
            (Principal::User(id) | Principal::Role(id), _) => id.to_string(),
        }
    }

    /// The user or role; root is no entity.
    pub(crate) fn entity(&self) -> Option<Entity> {
        match self.principal {
            Principal::Root => None,
            Principal::User(id) | Principal::Role(id) => Some(Entity { account: self.account, id }),
        }
    }

    /// The ARN as AWS shows it: for a role, the session's; for a federated user, its own.
    pub fn arn(&self, identity: &dyn Reader) -> Arn {
        if let Some(name) = self.federated_name() {
            return federated_user_arn(self.account, name);
        }
        match (self.entity(), self.principal, &self.session) {
            (None, _, _) => Arn::iam(self.account, "root"),
            (Some(entity), Principal::Role(_), Some(session)) => {
                let role = identity.face(entity).name;
                Arn::sts(self.account, format_args!("assumed-role/{role}/{}", session.name))
            }
            (Some(entity), _, _) => identity.face(entity).arn,
        }
    }

    /// Refuses a principal that must not act, and an access key, be it the caller's or that which
    /// its session was made with, that may not be used. A call can wait between the moment its
    /// signature was checked and this one.
    pub(crate) fn check_can_act(&self, identity: &dyn Reader) -> Result<(), Error> {
        if self.is_disabled(identity) {
            return Err(Error::InvalidClientTokenId);
        }
        let principal = self.entity().is_none_or(|entity| identity.can_act(entity));
        let stands =
            self.is_approved(identity) && self.task().is_none_or(|task| task.stands(identity));
        let signed_in = self.console().is_none_or(|console| console.is_valid(identity));
        let signed_out = (self.console().zip(self.session.as_ref()))
            .is_some_and(|(console, session)| console.missed_sign_out(identity, session));
        let signed_in = signed_in && !signed_out;
        let stands = stands && self.has_valid_instance(identity);
        let is_usable = principal && stands && signed_in && self.has_usable_key(identity);
        if is_usable && self.has_authority(identity) {
            Ok(())
        } else {
            Err(Error::InvalidClientTokenId)
        }
    }

    /// What a session of `AssumeRoot` is for.
    pub(crate) fn task(&self) -> Option<&RootTask> {
        self.session.as_ref()?.task.as_deref()
    }

    /// Whether the access key that the caller, or its session, depends on is usable and is the
    /// principal's. Role sessions, certificates and nodes depend on none.
    pub(crate) fn has_usable_key(&self, identity: &dyn Reader) -> bool {
        let key = match &self.credential {
            Credential::AccessKey(key) => Some(*key),
            Credential::ApiKey { .. } => return api_key::of_caller(identity, self).is_some(),
            Credential::Session { .. } | Credential::Certificate(_) | Credential::Node(_) => {
                self.session.as_ref().and_then(|session| session.parent_key)
            }
        };
        key.is_none_or(|key| {
            let found = find_key(identity, key.as_str()).and_then(|found| found.caller());
            found.is_some_and(|owner| {
                (owner.account, owner.principal) == (self.account, self.principal)
            })
        })
    }

    /// Whether what was approved stands, if the caller is a delegate.
    pub(crate) fn is_approved(&self, identity: &dyn Reader) -> bool {
        let delegation = self.session.as_ref().and_then(|session| session.delegation.as_ref());
        delegation.is_none_or(|delegation| stands(identity, self, delegation))
    }

    /// Refuses what a session of `GetSessionToken` or `GetFederationToken` cannot do, whatever
    /// policies say. AWS: "Permissions for GetSessionToken": nothing of IAM unless it was made with
    /// MFA, and of STS only `AssumeRole`, `GetCallerIdentity` and `GetScopedCredentials`.
    /// "Permissions for GetFederationToken": not `AssumeRole` either. A delegate cannot delegate.
    pub(crate) fn check_may_call(&self, identity: &dyn Reader, action: &str) -> Result<(), Error> {
        if let Some(console) = self.console() {
            return console.check_may_call(action);
        }
        if self.session.as_ref().is_some_and(|session| session.delegation.is_some()) {
            let may = is_for_delegates(action);
            return if may { Ok(()) } else { Err(cannot_call(action, "GetDelegatedAccessToken")) };
        }
        let session = match self.principal {
            Principal::Root | Principal::User(_) => self.session.as_ref(),
            Principal::Role(_) => None,
        };
        let session = session.filter(|session| session.task.is_none());
        let Some(session) = session else { return Ok(()) };
        let factor = presence(identity, session.second_factor.as_ref());
        let (may, maker) = match (self.federated_name(), factor) {
            (Some(_), _) => (is_for_federated(action), "GetFederationToken"),
            (None, Presence::Present(_)) => (is_for_proven(action), "GetSessionToken"),
            (None, Presence::Absent | Presence::Unknown) => {
                (is_for_temporary(action), "GetSessionToken")
            }
        };
        if may { Ok(()) } else { Err(cannot_call(action, maker)) }
    }
}

fn cannot_call(action: &str, maker: &str) -> Error {
    let message = format!("Cannot call {action} with session credentials of {maker}");
    Error::AccessDenied { message: message.into() }
}

/// The ARN of a federated user.
pub(crate) fn federated_user_arn(account: AccountId, name: &str) -> Arn {
    Arn::sts(account, format_args!("federated-user/{name}"))
}

/// Whether a federated user can do an action, as far as policies let it.
fn is_for_federated(action: &str) -> bool {
    is_for_temporary(action) && fold(action) != "sts:assumerole"
}

/// Whether a session of `GetSessionToken` that has a second factor can do an action.
pub(crate) fn is_for_proven(action: &str) -> bool {
    is_for_temporary(action)
        || matches!(fold(action).split_once(':'), Some(("iam" | "organizations" | "writ", _)))
}

/// Whether a session of `GetSessionToken` can do an action, as far as policies let it. It cannot
/// call IAM, so it cannot call this cluster's actions that amount to IAM's.
pub(crate) fn is_for_temporary(action: &str) -> bool {
    match fold(action).split_once(':') {
        Some(("iam", _)) | None => false,
        Some(("organizations" | "writ", _)) => Privilege::of(action, "*") == Privilege::Ordinary,
        Some(("sts", name)) => {
            matches!(name, "assumerole" | "getcalleridentity" | "getscopedcredentials")
        }
        Some(_) => true,
    }
}

/// Returns true for IAM, Organizations and the `writ:` actions that amount to IAM.
fn is_global(action: &str) -> bool {
    let is = |name| action.split(':').next().is_some_and(|own| own.eq_ignore_ascii_case(name));
    is("iam")
        || is("organizations")
        || (is("writ") && Privilege::of(action, "*") != Privilege::Ordinary)
}

/// Returns the context keys of a request's connection. AWS: "AWS global condition context keys".
/// The caller chooses the signature's region, so a global action does not use it.
pub(crate) fn request_context(request: &RequestContext, action: &str) -> Context {
    let RequestContext {
        source_ip,
        proxy_ip: _,
        secure_transport,
        region,
        user_agent,
        unknown_keys,
    } = request;
    let region = if is_global(action) { Privilege::IAM_REGION } else { region };
    let mut context = Context::with_capacity(USUAL_KEYS);
    match source_ip {
        Some(ip) => context.insert("aws:SourceIp", ip.to_string()),
        None => context.insert_unknown("aws:SourceIp"),
    }
    context.insert("aws:SecureTransport", secure_transport.to_string());
    for (key, text) in [("aws:RequestedRegion", region), ("aws:UserAgent", user_agent.as_str())] {
        if !text.is_empty() {
            context.insert(key, text);
        }
    }
    unknown_keys.iter().for_each(|key| context.insert_unknown(key));
    context
}

/// When a session was issued; the key is there for sessions only.
pub(crate) const ISSUED: &str = "aws:TokenIssueTime";

/// The identity provider that vouches for whom a session is; the key is there for no others.
pub(crate) const FEDERATED_PROVIDER: &str = "aws:FederatedProvider";

/// The context keys that every principal of an account has.
pub(crate) fn insert_kind(context: &mut Context, account: AccountId, kind: &str) {
    context.insert("aws:PrincipalAccount", account.to_string());
    context.insert("aws:PrincipalType", kind);
    context.insert("aws:PrincipalIsAWSService", "false");
}

/// The context keys of the caller. Those of a second factor that the call itself brought stand.
pub(crate) fn insert_principal(
    context: &mut Context,
    identity: &dyn Reader,
    caller: &Caller,
    now: Timestamp,
) {
    context.insert("aws:userid", caller.user_id());
    let kind = match (caller.federated_name(), caller.principal) {
        (Some(_), _) => "FederatedUser",
        (None, Principal::Root) => "Account",
        (None, Principal::User(_)) => "User",
        (None, Principal::Role(_)) => "AssumedRole",
    };
    insert_kind(context, caller.account, kind);
    organization::insert_principal(context, identity, caller.account);
    match (caller.federated_name(), caller.entity()) {
        (None, None) => {
            context.insert("aws:PrincipalArn", Arn::iam(caller.account, "root").to_string());
        }
        (None, Some(entity)) => insert_entity(context, identity, entity, caller.principal),
        // AWS: "Where you can use policy variables": a federated user has no `aws:username`. It has
        // the tags of the user.
        (Some(name), entity) => {
            let arn = federated_user_arn(caller.account, name);
            context.insert("aws:PrincipalArn", arn.to_string());
            if let Some(entity) = entity {
                context.assume_groups_unknown();
                insert_tags(context, identity, entity, "aws:PrincipalTag/");
            }
        }
    }
    insert_session(context, identity, caller, now);
}

/// [`insert_principal`], where `cached` has the needed keys that the principal has without a
/// session. The keys of its groups are left to the caller of this function.
pub(super) fn insert_cached_principal<'a>(
    context: &mut Context,
    identity: &dyn Reader,
    (caller, now): (&Caller, Timestamp),
    cached: impl Iterator<Item = (&'a str, &'a policy::ContextValue)>,
) {
    if caller.federated_name().is_some() {
        return insert_principal(context, identity, caller, now);
    }
    cached.for_each(|(key, value)| context.insert_value(key, value.clone()));
    if caller.session.is_some() {
        context.insert("aws:userid", caller.user_id());
        insert_session(context, identity, caller, now);
    }
}

/// Adds the keys of the caller's session, which replace those of its principal.
fn insert_session(context: &mut Context, identity: &dyn Reader, caller: &Caller, now: Timestamp) {
    if let Some(session) = &caller.session {
        let Session { issued, tags, source_identity, second_factor, task, .. } = session;
        context.insert(ISSUED, issued.to_string());
        session.origin.insert(context, now);
        let factor = presence(identity, second_factor.as_ref());
        second_factor::insert(context, factor, now);
        if !source_identity.is_empty() {
            context.insert("aws:SourceIdentity", source_identity);
        }
        for Tag { key, value } in &tags.tags {
            context.insert(&format!("aws:PrincipalTag/{key}"), value.as_str());
        }
        if task.is_some() {
            context.insert("aws:AssumedRoot", "true");
        }
        provider_claims::insert(context, identity, session);
    }
}

fn insert_entity(
    context: &mut Context,
    identity: &dyn Reader,
    entity: Entity,
    principal: Principal,
) {
    match identity.arns(entity).as_slice() {
        [arn] => context.insert("aws:PrincipalArn", arn.to_string()),
        _ => context.insert_unknown("aws:PrincipalArn"),
    }
    if let Principal::User(_) = principal {
        // Only a check reads the groups, because no record of a write's decision tracks them.
        context.assume_groups_unknown();
        match identity.narrow(&NAME, entity).only() {
            Some(name) => context.insert("aws:username", &name.text),
            None => context.insert_unknown("aws:username"),
        }
    }
    insert_tags(context, identity, entity, "aws:PrincipalTag/");
}

/// The context keys `PREFIX KEY` of an entity's tags; a contested tag is unknown.
pub(crate) fn insert_tags(
    context: &mut Context,
    identity: &dyn Reader,
    entity: Entity,
    prefix: &str,
) {
    for (key, value) in tag_values(identity, entity) {
        context.insert_value(&[prefix, &key].concat(), value);
    }
}

/// Returns the key and the value of each of an entity's tags.
pub(crate) fn tag_values(
    identity: &dyn Reader,
    entity: Entity,
) -> impl Iterator<Item = (String, policy::ContextValue)> {
    identity.narrow_all(&TAG, entity).into_iter().map(|(fold, tag)| match tag {
        Some(tag) => (tag.key, policy::ContextValue::Known(vec![tag.value])),
        None => (fold.into(), policy::ContextValue::Unknown),
    })
}

/// Stands for the operator while a batch is authorized. No service control policy binds it, because
/// one that denies a member's root user would leave a locked-out account without a remedy. No node
/// has this id, and no transaction stores it.
pub(crate) const OPERATOR: Credential = Credential::Node(u32::MAX);
