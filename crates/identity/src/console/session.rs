//! Console sessions: the cookie, switching roles and signing out.
//!
//! **Invariants.** A session lives in its sealed cookie, and the state holds only revocations. It
//! is valid while its principal can act, its login profile is unchanged and uncontested, and no
//! side of a sign-out covers it. Its writes name these facts, so a concurrent revocation doubts
//! them.

use model::{AccountId, Entropy, Secret, Timestamp, UniqueId, UniqueIdKind};
use sha2::{Digest as _, Sha256};
use wire::{Message as _, v1};

pub(super) use super::cookie::seal;
use super::{Limits, Purpose, cookie::unseal, enrolment, fingerprint, refusal};
use crate::{
    Caller, Ctx, Error, KeyRing, Outcome, Password, Reader, Reply, SecondFactor, Session,
    authority::pruned::prune_older,
    call::writes::Writes,
    credentials::{credential::read_claims, mfa_device, password, password_policy::Rules},
    facts::fact::Fact,
    open_claims,
    state::{
        entity::Entity,
        field::{LOGIN_PROFILE, MFA_OWNER, SIGN_OUT},
    },
};

/// The `parent_key` of a password session, which depends on no access key.
pub(crate) const PARENT: &str = "console";
const DAY_MS: u64 = 86_400_000;
/// The longest session, plus a margin for clock skew.
const SIGN_OUT_RETAIN_MS: u64 = DAY_MS;
/// AWS warns for this many days before a password expires.
const WARNING_DAYS: u64 = 15;

/// The sign-in on which a console caller depends, also after it switches roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsoleSession {
    owner: Entity,
    id: String,
    /// The qualifier of the sign-out that ends all sessions of this person.
    everywhere: String,
    generation: u64,
    password_stamp: Vec<u8>,
    /// The identity provider of a federated sign-in.
    providers: Vec<(AccountId, UniqueId)>,
    is_enrolling: bool,
    must_change_password: bool,
    used_second_factor: bool,
    /// The id and the expiry of a `writ login` that this sign-in approved.
    terminal: Option<(String, u64)>,
}

/// A valid session.
#[derive(Clone, Debug)]
pub struct SignedIn {
    /// The principal as which the session acts.
    pub caller: Caller,
    /// The principal that signed in. It differs from `caller` after a role switch.
    pub original: Caller,
    /// A random id, which changes with the acting principal.
    pub session_id: String,
    /// The acting principal's display name.
    pub name: String,
    /// The display name of `original`, after a role switch.
    pub switched_from: Option<String>,
    /// If true, the session can only change its password.
    pub must_change_password: bool,
    /// Set during the last days before the password expires.
    pub password_expires_in_days: Option<u64>,
    /// A replacement cookie that restarts the idle time-out, if one is due.
    pub renewed_cookie: Option<Secret<String>>,
    pub(super) cookie: v1::ConsoleCookie,
}

/// The sessions that a sign-out ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignOut {
    /// The caller's session.
    ThisSession,
    /// All console sessions of the caller's user or federated subject.
    Everywhere,
}

/// Opens a session cookie. Returns `None` if it is forged, timed out or revoked.
pub fn open(
    identity: &dyn Reader,
    (now, entropy, keys): (Timestamp, &Entropy, &KeyRing),
    limits: &Limits,
    cookie: &str,
) -> Option<SignedIn> {
    let mut cookie = unseal(keys, cookie)?;
    let idle_ms = now.ms().saturating_sub(cookie.active_ms);
    if idle_ms >= limits.idle_ms {
        return None;
    }
    cookie.active_ms = now.ms();
    let original = caller(identity, &cookie, cookie.signed_in.as_ref()?, now)?;
    let acting = cookie.switched.as_ref().or(cookie.signed_in.as_ref())?;
    let caller = caller(identity, &cookie, acting, now)?;
    let expires = original.entity().and_then(|user| password_expiry(identity, user));
    let days = expires.map(|at| at.ms().saturating_sub(now.ms()).div_ceil(DAY_MS));
    let is_due = idle_ms >= limits.idle_ms / 30;
    Some(SignedIn {
        session_id: format!("{}{}", cookie.id, acting.access_key_id),
        name: display_name(identity, &caller),
        switched_from: cookie.switched.as_ref().map(|_| display_name(identity, &original)),
        must_change_password: cookie.must_change_password,
        password_expires_in_days: days.filter(|days| *days <= WARNING_DAYS),
        renewed_cookie: is_due.then(|| seal(keys, entropy, &cookie).ok()).flatten(),
        caller,
        original,
        cookie,
    })
}

/// Returns the session of the principal that signed in, if only its switch of role has ended.
pub fn before_switch(
    identity: &dyn Reader,
    sealing @ (_, entropy, keys): (Timestamp, &Entropy, &KeyRing),
    limits: &Limits,
    cookie: &str,
) -> Option<(SignedIn, Secret<String>)> {
    let mut cookie = unseal(keys, cookie)?;
    cookie.switched.take()?;
    let sealed = seal(keys, entropy, &cookie).ok()?;
    Some((open(identity, sealing, limits, sealed.expose())?, sealed))
}

impl SignedIn {
    /// Encrypts a secret that a form carries between its steps. Only this session can open it.
    ///
    /// # Errors
    /// When the node has no data key.
    pub fn seal_input(
        &self,
        keys: &KeyRing,
        entropy: &Entropy,
        secret: &str,
    ) -> Result<Secret<String>, Error> {
        let text = format!("{} {secret}", self.session_id);
        Purpose::FormInput.seal(keys, entropy, &v1::Text { text })
    }

    /// Opens a result of [`Self::seal_input`].
    pub fn open_input(&self, keys: &KeyRing, sealed: &str) -> Option<Secret<String>> {
        let v1::Text { text } = Purpose::FormInput.open(keys, sealed)?;
        let (session, secret) = text.split_once(' ')?;
        (session == self.session_id).then(|| Secret::new(secret.to_owned()))
    }

    /// Returns a cookie that acts as a role. The token is from `AssumeRole` by `original`.
    ///
    /// # Errors
    /// When the credentials are invalid or too large for a cookie.
    pub fn switch_role(
        &self,
        (now, entropy, keys): (Timestamp, &Entropy, &KeyRing),
        token: &str,
        key_id: &str,
    ) -> Result<Secret<String>, Error> {
        let switched = Some(role_claims(keys, token, key_id, now)?);
        seal(keys, entropy, &v1::ConsoleCookie { switched, ..self.cookie.clone() })
    }

    /// Returns a cookie that acts as `original`.
    ///
    /// # Errors
    /// When the node has no data key.
    pub fn switch_back(&self, keys: &KeyRing, entropy: &Entropy) -> Result<Secret<String>, Error> {
        seal(keys, entropy, &v1::ConsoleCookie { switched: None, ..self.cookie.clone() })
    }

    /// Returns true if the session can only add an MFA device.
    pub fn must_add_mfa(&self) -> bool {
        self.caller.is_enrolling()
    }

    /// Returns a cookie that completes the sign-in, once this session has added the first device.
    pub fn with_first_device(
        &self,
        identity: &dyn Reader,
        (given, entropy, keys): (Timestamp, &Entropy, &KeyRing),
    ) -> Option<Secret<String>> {
        let owner = self.original.console().filter(|own| own.is_enrolling)?.owner;
        let [Entity { account, id }] = *Vec::from_iter(mfa_device::of(identity, owner)) else {
            return None;
        };
        let mut cookie = self.cookie.clone();
        let claims = cookie.signed_in.as_mut()?;
        claims.mfa = Some(SecondFactor { account, device: id, user: owner.id, given }.to_claim());
        seal(keys, entropy, &cookie).ok()
    }

    /// Returns a cookie that continues this session after it changed its password to `new`.
    /// Returns `None` if another call has replaced that password already.
    pub fn with_password(
        &self,
        identity: &dyn Reader,
        (keys, entropy): (&KeyRing, &Entropy),
        new: &Password,
    ) -> Option<Secret<String>> {
        let owner = self.original.console()?.owner;
        let profile = matching_profile(identity, keys, owner, new)?;
        let cookie = v1::ConsoleCookie {
            password_stamp: stamp(&profile),
            must_change_password: profile.reset_required,
            ..self.cookie.clone()
        };
        seal(keys, entropy, &cookie).ok()
    }
}

impl Caller {
    pub(crate) fn console(&self) -> Option<&ConsoleSession> {
        self.session.as_ref()?.console.as_deref()
    }

    /// Returns true for a console session that can only add a first MFA device.
    pub(crate) fn is_enrolling(&self) -> bool {
        self.console().is_some_and(|console| console.is_enrolling)
    }

    /// Returns the claim that a terminal's credentials pass on to the sessions that they start.
    pub(crate) fn sign_in_claim(&self) -> Option<v1::SignInClaim> {
        let console = self.console()?;
        console.terminal.as_ref().map(|(id, expires_ms)| console.to_claim(id, *expires_ms))
    }
}

impl ConsoleSession {
    fn of(cookie: &v1::ConsoleCookie) -> Option<Self> {
        let claims = cookie.signed_in.as_ref()?;
        let caller = read_claims(claims)?;
        Some(Self {
            owner: Entity { account: caller.account, id: caller.unique_id() },
            id: cookie.id.clone(),
            everywhere: everywhere(claims),
            generation: cookie.generation,
            password_stamp: cookie.password_stamp.clone(),
            used_second_factor: claims.mfa.is_some(),
            providers: caller.session?.assumers,
            terminal: None,
            is_enrolling: cookie.enrols && claims.mfa.is_none(),
            must_change_password: cookie.must_change_password,
        })
    }

    pub(super) fn to_claim(&self, terminal: &str, expires_ms: u64) -> v1::SignInClaim {
        let message = |&(account, id): &(AccountId, UniqueId)| v1::Assumer {
            account: account.number(),
            id: id.to_string(),
        };
        v1::SignInClaim {
            owner: Some(message(&(self.owner.account, self.owner.id))),
            providers: self.providers.iter().map(message).collect(),
            terminal: terminal.to_owned(),
            browser: self.id.clone(),
            everywhere: self.everywhere.clone(),
            generation: self.generation,
            password_stamp: self.password_stamp.clone(),
            used_second_factor: self.used_second_factor,
            expires_ms,
        }
    }

    /// The qualifier of the sign-out that ends only this browser's or this terminal's session.
    fn own_id(&self) -> &String {
        self.terminal.as_ref().map_or(&self.id, |(id, _)| id)
    }

    /// Whether the sign-in is unrevoked.
    pub(crate) fn is_valid(&self, identity: &dyn Reader) -> bool {
        let has_password = self.owner.id.kind() == Some(UniqueIdKind::Role)
            || identity
                .narrow(&LOGIN_PROFILE, self.owner)
                .is_some_and(|profile| stamp(&profile) == self.password_stamp);
        // A doubted deactivation must not leave a session that skipped the second factor.
        let has_factors = self.used_second_factor
            || mfa_device::of(identity, self.owner)
                .all(|device| !self.is_enrolling && identity.narrow(&MFA_OWNER, device).is_some());
        has_password
            && has_factors
            && can_sign_in(identity, self.owner)
            && self.providers.iter().all(|&(account, id)| identity.can_act(Entity { account, id }))
            && !identity.read_of(&SIGN_OUT, self.owner, &self.id).is_possible()
            && !identity.read_of(&SIGN_OUT, self.owner, self.own_id()).is_possible()
            && generation(identity, self.owner, &self.everywhere) <= self.generation
    }

    /// Returns true if the session's issuer had not seen a change that ends it. The generation
    /// misses a sign-out everywhere that was concurrent with a later one. The stamp misses a change
    /// of the login profile that was concurrent with an equal, doubted one.
    pub(crate) fn missed_sign_out(&self, identity: &dyn Reader, session: &Session) -> bool {
        let Entity { account, id } = self.owner;
        if session.is_ended_by_pruned(identity, &SIGN_OUT.key(account, id)) {
            return true;
        }
        session.authority.as_ref().is_some_and(|own| {
            session.is_ended_by(identity, &SIGN_OUT.key_of(account, id, &self.everywhere))
                || own.saw_only_doubted(identity, &LOGIN_PROFILE.key(account, id))
        })
    }

    /// Limits a session that must change its password or add a device. Policies alone limit others.
    pub(crate) fn check_may_call(&self, action: &str) -> Result<(), Error> {
        let is_needed = matches!(action, "iam:ChangePassword" | "iam:GetAccountPasswordPolicy");
        if self.must_change_password && !is_needed {
            return Err(refusal(format!("Change your password before you call {action}")));
        }
        let may_change = self.must_change_password && is_needed;
        if self.is_enrolling && !may_change && !enrolment::ACTIONS.contains(&action) {
            return Err(refusal(format!("Add an MFA device before you call {action}")));
        }
        Ok(())
    }

    /// Returns the principal that signed in, unless it used a second factor.
    pub(crate) fn owner_without_mfa(&self) -> Option<UniqueId> {
        (!self.used_second_factor).then_some(self.owner.id)
    }

    /// Returns the facts by which a write depends on this sign-in.
    pub(crate) fn relied_on(&self) -> impl Iterator<Item = Fact<'_>> {
        let owner = self.owner.id;
        [
            Fact::PasswordOf(owner),
            Fact::SignedIn(owner, &self.id),
            Fact::SignedIn(owner, &self.everywhere),
        ]
        .into_iter()
        .chain(self.terminal.as_ref().map(|(id, _)| Fact::SignedIn(owner, id)))
        .chain((!self.used_second_factor).then_some(Fact::NoMfaOf(owner)))
    }
}

/// Reads the sign-in of a session token, which most tokens lack. Returns `None` if it is malformed.
pub(crate) fn of_claims(claims: &v1::SessionClaims) -> Option<Option<Box<ConsoleSession>>> {
    let Some(claim) = &claims.sign_in else { return Some(None) };
    let parse = |it: &v1::Assumer| Some((AccountId::from_number(it.account)?, it.id.parse().ok()?));
    let (account, id) = parse(claim.owner.as_ref()?)?;
    Some(Some(Box::new(ConsoleSession {
        owner: Entity { account, id },
        id: claim.browser.clone(),
        everywhere: claim.everywhere.clone(),
        generation: claim.generation,
        password_stamp: claim.password_stamp.clone(),
        providers: claim.providers.iter().map(parse).collect::<Option<_>>()?,
        must_change_password: false,
        is_enrolling: false,
        used_second_factor: claim.used_second_factor,
        terminal: Some((claim.terminal.clone(), claim.expires_ms)),
    })))
}

/// Signing out needs no permission.
pub(crate) fn sign_out(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    scope: &SignOut,
) -> Result<Outcome, Error> {
    ctx.caller.check_can_act(identity)?;
    let session = ctx.caller.console().filter(|own| own.owner.id == ctx.caller.unique_id());
    let session = session.ok_or_else(|| refusal("Only a console session can sign out."))?;
    let qualifier = match scope {
        SignOut::ThisSession => session.own_id(),
        SignOut::Everywhere => &session.everywhere,
    };
    let mut writes = Writes::new(session.owner.account);
    let all = SIGN_OUT.key(session.owner.account, session.owner.id);
    prune_older(&mut writes, identity, &all, ctx.now.ms().saturating_sub(SIGN_OUT_RETAIN_MS));
    // The caller's generation is at least the stored one, so the value grows with any clock.
    let number = ctx.now.ms().max(session.generation.saturating_add(1));
    writes.put_of(&SIGN_OUT, session.owner.id, qualifier, &v1::Number { number });
    Ok(Outcome::written(writes, Reply::Done))
}

/// Starts a cookie with a new id.
pub(super) fn begin(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    owner: Entity,
    claims: v1::SessionClaims,
) -> v1::ConsoleCookie {
    v1::ConsoleCookie {
        id: ctx.entropy.text("console-session-id", UniqueId::BASE32, 32),
        generation: generation(identity, owner, &everywhere(&claims)),
        signed_in: Some(claims),
        active_ms: ctx.now.ms(),
        ..Default::default()
    }
}

/// Returns the caller for one of a cookie's claims, if it can act.
pub(super) fn caller(
    identity: &dyn Reader,
    cookie: &v1::ConsoleCookie,
    claims: &v1::SessionClaims,
    now: Timestamp,
) -> Option<Caller> {
    let mut caller = read_claims(claims).filter(|_| now.ms() < claims.expires_ms)?;
    caller.session.as_mut()?.console = Some(Box::new(ConsoleSession::of(cookie)?));
    // A doubted enrolment must not leave its session behind.
    if cookie.enrols
        && let Some(factor) = read_claims(cookie.signed_in.as_ref()?)?.session?.second_factor
    {
        mfa_device::enabled_for(identity, Entity { account: factor.account, id: factor.device })?;
    }
    caller.check_can_act(identity).ok().map(|()| caller)
}

/// Returns the principal of an unrevoked sign-in that is about to present a second factor.
pub(super) fn pending_caller(
    identity: &dyn Reader,
    cookie: &v1::ConsoleCookie,
    now: Timestamp,
) -> Option<Caller> {
    let claims = cookie.signed_in.as_ref().filter(|claims| now.ms() < claims.expires_ms)?;
    let session = ConsoleSession { used_second_factor: true, ..ConsoleSession::of(cookie)? };
    read_claims(claims).filter(|_| session.is_valid(identity))
}

pub(super) fn role_claims(
    keys: &KeyRing,
    token: &str,
    key_id: &str,
    now: Timestamp,
) -> Result<v1::SessionClaims, Error> {
    let claims = open_claims(keys, token, key_id, now);
    let mut claims = claims.map_err(|_| Error::InvalidClientTokenId)?;
    crate::sts::provider_claims::fit(&mut claims, super::cookie::BYTES_WANTED / 2);
    Ok(v1::SessionClaims { secret_access_key: Vec::new(), ..claims })
}

pub(super) fn can_sign_in(identity: &dyn Reader, owner: Entity) -> bool {
    owner.id == UniqueId::root(owner.account) || identity.can_authenticate(owner)
}

/// Returns the owner's login profile if it is uncontested and has this password.
pub(super) fn matching_profile(
    identity: &dyn Reader,
    keys: &KeyRing,
    owner: Entity,
    password: &Password,
) -> Option<v1::LoginProfile> {
    let profile = identity.narrow(&LOGIN_PROFILE, owner)?.clone();
    let hash = password.hash(owner.id);
    password::is(keys, (owner.account, owner.id), profile.hash.as_ref(), &hash).then_some(profile)
}

/// Identifies one version of a login profile. The nonce stands for the password, because it
/// survives re-encryption.
pub(super) fn stamp(profile: &v1::LoginProfile) -> Vec<u8> {
    let nonce = |hash: &v1::Sealed| v1::Sealed { nonce: hash.nonce.clone(), ..Default::default() };
    let profile = v1::LoginProfile { hash: profile.hash.as_ref().map(nonce), ..profile.clone() };
    Sha256::digest(profile.encode_to_vec()).to_vec()
}

/// Returns when a user's password expires. AWS: the root user's password never does.
pub(super) fn password_expiry(identity: &dyn Reader, user: Entity) -> Option<Timestamp> {
    let days = Rules::of(identity, user.account).max_age_days()?;
    let changed = Timestamp::from_ms(identity.narrow(&LOGIN_PROFILE, user)?.changed_ms);
    (user.id.kind() == Some(UniqueIdKind::User)).then(|| changed.plus_ms(u64::from(days) * DAY_MS))
}

/// Federated subjects share their role, so the provider and session name distinguish them.
fn everywhere(claims: &v1::SessionClaims) -> String {
    fingerprint(&format!("{} {}", claims.assumed_by, claims.session_name))
}

fn generation(identity: &dyn Reader, owner: Entity, everywhere: &str) -> u64 {
    identity.narrow_of(&SIGN_OUT, owner, everywhere).unwrap_or(0)
}

fn display_name(identity: &dyn Reader, caller: &Caller) -> String {
    let Some(entity) = caller.entity() else { return "Root user".to_owned() };
    let name = identity.face(entity).name;
    match caller.session.as_ref().filter(|session| !session.name.is_empty()) {
        Some(session) => format!("{name}/{}", session.name),
        None => name,
    }
}
