//! Credentials that the calls of a history hand out. `new!CALL` uses the newest one that works at
//! the node, and `old!CALL` the oldest. A client can take a credential to any node.

use std::sync::Arc;

use identity::{
    Authority, Caller, Command, Ctx, Identity, KeyRing, Reply, ValidCaller, authorize,
    authz::question::Question,
    console::{login, session},
    credentials::api_key::PresentedKey,
    find_key, open_claims, open_session,
    sts::Credentials,
};
use model::{Secret, Timestamp, UniqueId};
use wire::{Message as _, transaction::Transaction, v1};

use super::{
    plan::Plan,
    world::{World, entropy},
};
use crate::{
    console::LIMITS,
    history::{ACCOUNT, BEGIN_SECS},
    parse::Call,
};

/// A credential that a client holds.
#[derive(Clone, Debug)]
pub(crate) enum Held {
    AccessKey(UniqueId),
    ApiKey(PresentedKey),
    Session(Credentials),
    /// A console session.
    Cookie(Secret<String>),
    /// The authority that a join token stores.
    Token(Vec<u8>),
}

impl Held {
    /// Applies a node's log. A cached copy of the credential must never outlast a revocation.
    pub(super) fn assert_cache_ends_with_it(
        &self,
        world: &World,
        (before, log): (&Identity, &[Arc<Transaction>]),
        plan: &Plan,
    ) {
        let (mut identity, mut cached) = (before.clone(), None::<ValidCaller>);
        let now = Timestamp::from_secs(BEGIN_SECS);
        for transaction in log {
            identity.apply(transaction).unwrap();
            let validate = |caller| ValidCaller::new(&identity, caller, now);
            match cached.as_ref().filter(|it| it.is_current(&identity, now)) {
                Some(it) => {
                    assert!(validate(it.caller().clone()).is_some(), "cached: {plan}");
                    let asked = Question { credential: Some(it), ..Question::new("", "", now) };
                    let arn = it.caller().arn(&identity).into();
                    assert_eq!(asked.principal_arn(&identity), Some(arn), "cached: {plan}");
                }
                None => cached = self.caller(world, &identity).and_then(validate),
            }
        }
    }

    /// Returns the credential that a reply hands out.
    pub(crate) fn of(call: &Call, reply: &Reply) -> Option<Self> {
        let session = match reply {
            // A node discards this session, and issues another.
            _ if matches!(call, Call::Command(Command::EnrolInstance(_))) => return None,
            Reply::CreateAccessKey(key) => return Some(Self::AccessKey(key.id)),
            Reply::CreateServiceSpecificCredential(new)
            | Reply::ResetServiceSpecificCredential(new) => {
                return PresentedKey::parse(new.secret.expose()).map(Self::ApiKey);
            }
            Reply::ConsoleLogin(login::Attempt::SignedIn(cookie)) => {
                return Some(Self::Cookie(cookie.clone()));
            }
            Reply::Issued(authority) => return Some(Self::Token(authority.clone())),
            Reply::GetSessionToken(credentials) => credentials,
            Reply::AssumeRole(role) => &role.credentials,
            Reply::AssumeRoot(root) => &root.credentials,
            Reply::GetFederationToken(user) => &user.credentials,
            Reply::GetScopedCredentials(scoped) => &scoped.credentials,
            Reply::AssumeRoleWithWebIdentity(session) => &session.role.credentials,
            Reply::AssumeRoleWithSAML(session) => &session.role.credentials,
            Reply::InstanceSession(session) => &session.role.credentials,
            _ => return None,
        };
        Some(Self::Session(session.clone()))
    }

    /// Returns true if the credential carries facts of the state that issued it. Each order then
    /// issues its own copy. A key is the same in every order.
    pub(crate) fn is_derived(&self) -> bool {
        !matches!(self, Self::AccessKey(_) | Self::ApiKey(_))
    }

    /// Returns the caller that the credential authenticates in a state.
    pub(crate) fn caller(&self, world: &World, identity: &Identity) -> Option<Caller> {
        let now = Timestamp::from_secs(BEGIN_SECS);
        match self {
            Self::AccessKey(id) => find_key(identity, id.as_str())?.caller(),
            Self::ApiKey(key) => key.verify(identity, now).map(|valid| valid.caller().clone()),
            Self::Session(made) => {
                let (token, key) = (made.session_token.expose(), made.access_key_id.as_str());
                Some(open_session(identity, &world.keys, token, key, now).ok()?.0)
            }
            Self::Cookie(cookie) => {
                let sealing = (now, &entropy(0), &world.keys);
                Some(session::open(identity, sealing, &LIMITS, cookie.expose())?.caller)
            }
            Self::Token(_) => None,
        }
    }

    /// Returns true if it is a valid console session that can only add an MFA device.
    pub(crate) fn must_add_mfa(&self, world: &World, identity: &Identity) -> bool {
        let Self::Cookie(cookie) = self else { return false };
        let sealing = (Timestamp::from_secs(BEGIN_SECS), &entropy(0), &world.keys);
        session::open(identity, sealing, &LIMITS, cookie.expose())
            .is_some_and(|it| it.must_add_mfa())
    }

    /// Returns the time at which a session or token expires.
    pub(crate) fn ends(&self) -> Option<Timestamp> {
        match self {
            Self::Token(authority) => Authority::ends(authority),
            Self::Session(made) => Some(made.expires),
            _ => None,
        }
    }

    /// Returns the grants with which a session or token ends.
    pub(crate) fn needed_grants(&self, world: &World) -> Vec<v1::NeededGrant> {
        let authority = match self {
            Self::Token(authority) => authority.clone(),
            Self::Session(made) => {
                let (token, key) = (made.session_token.expose(), made.access_key_id.as_str());
                open_claims(&world.keys, token, key, Timestamp::from_ms(0)).unwrap().authority
            }
            _ => Vec::new(),
        };
        v1::Authority::decode(&*authority).unwrap().needs
    }

    /// Returns true if a state accepts the session or token until `then`.
    pub(crate) fn lasts(&self, world: &World, identity: &Identity, then: Timestamp) -> bool {
        match self {
            Self::Token(authority) => Authority::admits_at(identity, authority, then),
            Self::Session(made) => then < made.expires && self.works(world, identity, None),
            _ => false,
        }
    }

    /// Returns true if a state accepts the credential, and allows it `action` if there is one.
    pub(crate) fn works(&self, world: &World, identity: &Identity, action: Option<&str>) -> bool {
        if let Self::Token(authority) = self {
            return action.is_none() && Authority::admits(identity, authority);
        }
        let Some(caller) = self.caller(world, identity) else { return false };
        let (entropy, keys) = (entropy(0), KeyRing::default());
        let ctx = Ctx { keys: &keys, ..world.ctx(&caller, 0, &entropy) };
        let resource = format!("arn:aws:iam::{ACCOUNT}:user/bob");
        action.is_none_or(|action| authorize(identity, &ctx, action, &resource, &[]).is_ok())
    }
}
