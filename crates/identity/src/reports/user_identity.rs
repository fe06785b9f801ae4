//! Who a caller is, as a record of its call tells it. AWS: "CloudTrail userIdentity element".
//!
//! **Invariants.** What is told is what the principal was when it called: who is asked after the
//! call may find it renamed or deleted. Nothing here is secret.
//!
//! **Must not know:** how a record looks.

use model::{AccountId, Arn, Credential, Timestamp, UniqueId};

use crate::{
    Caller, Principal, Reader,
    authz::principal::{Federation, Session},
    credentials::credential::find_key,
    sts::{
        delegation,
        second_factor::{Presence, presence},
    },
};

/// A kind of caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallerKind {
    /// The root user.
    Root,
    /// A user.
    User,
    /// A session of a role.
    AssumedRole,
    /// A session of `GetFederationToken`.
    FederatedUser,
}

/// Who calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserIdentity {
    /// What it is.
    pub kind: CallerKind,
    /// What AWS calls the user id.
    pub principal_id: String,
    /// Its ARN; a session's own.
    pub arn: Arn,
    /// Its account.
    pub account: AccountId,
    /// The access key that signed.
    pub access_key: Option<UniqueId>,
    /// A user's name.
    pub user_name: Option<String>,
    /// What it says of its session, if it has one.
    pub session: Option<SessionIdentity>,
    /// The account that asked for the delegation, of a delegate.
    pub delegate: Option<AccountId>,
}

/// What is told of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionIdentity {
    /// Whether `AssumeRoot` gave it.
    pub assumed_root: bool,
    /// The instance that began the chain of sessions.
    pub instance: Option<UniqueId>,
    /// When it began.
    pub created: Timestamp,
    /// Whether it certainly has a second factor.
    pub has_second_factor: bool,
    /// The role, user or root user that it is of, if the session has an ARN of its own.
    pub issuer: Option<SessionIssuer>,
    /// Who said to be behind it; empty if nobody did.
    pub source_identity: String,
    /// The identity provider that vouched for it.
    pub federation: Option<Box<Federation>>,
}

/// Of whom a session is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionIssuer {
    /// Root, a user or a role.
    pub principal: Principal,
    /// What AWS calls its id.
    pub principal_id: String,
    /// Its ARN.
    pub arn: Arn,
    /// Its name; root has none.
    pub user_name: Option<String>,
}

impl UserIdentity {
    /// Of a caller, as the state has it.
    pub fn of(identity: &dyn Reader, caller: &Caller) -> Self {
        let face = caller.entity().map(|entity| identity.face(entity));
        let kind = match (caller.federated_name(), caller.principal) {
            (Some(_), _) => CallerKind::FederatedUser,
            (None, Principal::Root) => CallerKind::Root,
            (None, Principal::User(_)) => CallerKind::User,
            (None, Principal::Role(_)) => CallerKind::AssumedRole,
        };
        let name = face.as_ref().map(|face| face.name.clone());
        let arn = match &face {
            Some(face) if kind == CallerKind::User => face.arn.clone(),
            Some(_) | None => caller.arn(identity),
        };
        let issuer = || SessionIssuer {
            principal: caller.principal,
            principal_id: match caller.principal {
                Principal::Root => caller.account.to_string(),
                Principal::User(id) | Principal::Role(id) => id.to_string(),
            },
            arn: face.map_or_else(|| Arn::iam(caller.account, "root"), |face| face.arn),
            user_name: name.clone(),
        };
        let has_issuer = matches!(kind, CallerKind::AssumedRole | CallerKind::FederatedUser);
        let issuer = has_issuer.then(issuer);
        Self {
            kind,
            principal_id: caller.user_id(),
            arn,
            account: caller.account,
            access_key: match caller.credential {
                Credential::AccessKey(key)
                | Credential::ApiKey { key, .. }
                | Credential::Session { key, .. } => Some(key),
                Credential::Certificate(_) | Credential::Node(_) => None,
            },
            user_name: name.filter(|_| kind == CallerKind::User),
            session: caller.session.as_ref().map(|session| of_session(identity, session, issuer)),
            delegate: caller.session.as_ref().and_then(|session| {
                delegation::session::requestor(identity, session.delegation.as_deref()?)
            }),
        }
    }
}

fn of_session(
    identity: &dyn Reader,
    session: &Session,
    issuer: Option<SessionIssuer>,
) -> SessionIdentity {
    let Session { issued, source_identity, second_factor, federation, task, .. } = session;
    let factor = presence(identity, second_factor.as_ref());
    SessionIdentity {
        assumed_root: task.is_some(),
        instance: session.instance().map(|instance| instance.id),
        created: *issued,
        has_second_factor: matches!(factor, Presence::Present(_)),
        issuer,
        source_identity: source_identity.clone(),
        federation: federation.clone(),
    }
}

/// The account that the id of an access key tells, long-term or temporary, usable or not.
pub fn account_of_key(identity: &dyn Reader, key_id: &str) -> Option<AccountId> {
    let session = || key_id.parse::<UniqueId>().ok()?.session_account();
    find_key(identity, key_id).map(|found| found.account).or_else(session)
}
