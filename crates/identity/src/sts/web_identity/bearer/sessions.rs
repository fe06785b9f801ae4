//! The role sessions of an application's clients, and their names.
//!
//! **Invariants.** Two subjects of one provider never share a name, and none has a visitor's.

use data_encoding::HEXLOWER;
use model::{AccountId, OidcProviderName, RoleName, Secret, SessionName, Timestamp, UniqueIdKind};
use sha2::{Digest as _, Sha256};

use crate::{
    Caller, Principal, Reader, Session,
    state::entity::Entity,
    sts::{origin::OriginContext, session_tags::SessionTags, web_identity::SESSION_NAME},
};

/// The principal of a check for a visitor without a credential, and the name of its session.
pub const ANONYMOUS: &str = "anonymous";

/// Returns a visitor's session of a role, for one check.
pub fn visitor(
    identity: &dyn Reader,
    account: AccountId,
    role: &RoleName,
    now: Timestamp,
) -> Option<Caller> {
    let role = identity.find_by_spelling(account, UniqueIdKind::Role, role.as_str())?;
    let session = plain(ANONYMOUS.to_owned(), (now, now.plus_ms(1)));
    Some(caller(role, Principal::Role(role.id), session))
}

/// Returns the name under which a session from STS acts in a role that bearer tokens also stand
/// for, because its holder chose its own name. `rules` are the issuers and roles of the token
/// rules. Returns `None` for any other session.
pub fn named_by_subject<'a>(
    identity: &dyn Reader,
    caller: &Caller,
    rules: impl Iterator<Item = (&'a OidcProviderName, &'a RoleName)>,
) -> Option<String> {
    let (role, session) = (caller.entity()?, caller.session.as_ref()?);
    let find = |name: &RoleName| {
        identity.find_by_spelling(role.account, UniqueIdKind::Role, name.as_str())
    };
    let mut rules = rules.filter(|(_, name)| find(name) == Some(role)).peekable();
    rules.peek()?;
    let federation = session.federation.as_deref();
    let claim = |issuer, name| {
        let (federation, wanted) = (federation?, format!("{issuer}:{name}"));
        let mut keys = federation.keys.iter().chain(federation.claims.iter().flatten());
        keys.find(|(key, _)| *key == wanted)?.1.first()
    };
    let own = rules.find_map(|(issuer, _)| {
        claim(issuer, SESSION_NAME).cloned().or_else(|| Some(name_of(claim(issuer, "sub")?)))
    });
    // A SAML provider names its sessions itself. No subject has the byte 255, which is not UTF-8.
    let is_chosen = session.oidc_providers().next().is_some()
        || federation.is_some_and(|it| !it.provider.starts_with("arn:"));
    own.or_else(|| is_chosen.then(|| hashed(&[&[255], session.name.as_bytes()].concat())))
}

/// A subject that is no valid name, or that looks like a hash, becomes its own hash.
pub(super) fn name_of(subject: &str) -> String {
    let is_hash = subject.len() == 64 && subject.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_name = subject.parse::<SessionName>().is_ok() && !is_hash && subject != ANONYMOUS;
    if is_name { subject.to_owned() } else { hashed(subject.as_bytes()) }
}

pub(super) fn plain(name: String, (issued, expires): (Timestamp, Timestamp)) -> Session {
    Session {
        name,
        policies: Vec::new(),
        policy_ids: Vec::new(),
        scope_policies: Vec::new(),
        origin: OriginContext::default(),
        claims: Secret::new(Vec::new()),
        parent_key: None,
        tags: SessionTags::default(),
        assumers: Vec::new(),
        issued,
        expires,
        source_identity: String::new(),
        second_factor: None,
        federation: None,
        delegation: None,
        task: None,
        console: None,
        authority: None,
    }
}

/// The session has no access key, so the id of `source` takes that place.
pub(super) fn caller(source: Entity, principal: Principal, session: Session) -> Caller {
    let credential = session.credential(source.id);
    Caller { account: source.account, principal, credential, session: Some(session) }
}

fn hashed(bytes: &[u8]) -> String {
    HEXLOWER.encode(&Sha256::digest(bytes))
}
