//! The steps of a sign-in. AWS: the `ConsoleLogin` event.
//!
//! **Invariants.** One transaction checks the lockout, checks the proof and counts the failure, so
//! parallel guesses at one node cannot pass the limit. A refused proof is therefore a successful
//! command. Only a complete sign-in clears the failures. If an MFA device may be enabled for a
//! principal, the principal needs a second factor.

use model::{AccountId, Secret, Timestamp, UniqueId, UniqueIdKind};
use wire::v1;

use super::{
    Limits, Purpose, calling_node, enrolment, fingerprint, history,
    lockout::{Failures, write_decoy},
    passkey::{self, Passkey, VerifiedPasskey},
    refusal, session,
};
use crate::{
    Accounts, Authority, Caller, Ctx, Error, KeyRing, Outcome, Password, Reader, Reply,
    SecondFactor,
    authority::{
        pruned::{has_since, prune_older},
        record_sign_in,
    },
    call::writes::Writes,
    credentials::{mfa_device, password_policy::Rules},
    state::{
        entity::Entity,
        field::{LAST_SIGN_IN, LOGIN_PROFILE, MFA_COUNTER, USED_PROOF},
    },
    sts::Credentials,
};

/// The time allowed between the password and the second factor.
const SECOND_FACTOR_WITHIN_MS: u64 = 300_000;
/// The replay window of ten minutes, plus a margin for clock skew.
const PROOF_RETAIN_MS: u64 = 3_600_000;

/// One step of a sign-in. The caller is a node, acting in the principal's account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// The evidence.
    pub proof: Proof,
    /// The node's settings.
    pub limits: Limits,
}

/// The evidence that a browser presents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// A password, and its user or root user if the name exists.
    Password(Option<UniqueId>, Password),
    /// The token of [`Attempt::NeedsSecondFactor`], and the factor.
    SecondFactor(Secret<String>, Factor),
    /// A federated role session, and a text that identifies the assertion or ID token behind it.
    Federated(Credentials, String),
}

/// A second factor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Factor {
    /// A TOTP code of any of the principal's devices.
    Code(Secret<String>),
    /// A passkey assertion; `None` if its verification failed.
    Passkey(Option<VerifiedPasskey>),
}

/// The result of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// The sign-in is complete. Holds the session cookie.
    SignedIn(Secret<String>),
    /// The password is correct. Holds the token for the next step.
    NeedsSecondFactor(Secret<String>),
    /// The proof is wrong, and the failure was counted.
    Wrong,
    /// The principal is unknown or has no usable password. Clients must see [`Self::Wrong`].
    Unknown,
    /// The principal is locked. Clients must see [`Self::Wrong`].
    Locked,
    /// The proofs are correct, but an administrator must reset the expired password.
    PasswordExpired,
}

/// A sign-in that awaits its second factor.
#[derive(Clone, Debug)]
pub struct Pending {
    /// The principal.
    pub caller: Caller,
    /// The single-use WebAuthn challenge.
    pub challenge: String,
    /// The principal's usable passkeys.
    pub passkeys: Vec<Passkey>,
    /// Whether the principal may have a TOTP device.
    pub has_totp: bool,
}

/// Finds an account by its id or alias.
pub fn find_account(accounts: &Accounts, text: &str) -> Option<AccountId> {
    let by_id = text.parse().ok().filter(|id| accounts.0.contains_key(id));
    let by_alias = accounts.0.iter().find(|(_, info)| {
        info.alias.as_ref().is_some_and(|alias| alias.as_str().eq_ignore_ascii_case(text))
    });
    by_id.or(by_alias.map(|(id, _)| *id))
}

/// Finds a user by its name, in any case.
pub fn find_user(identity: &dyn Reader, account: AccountId, name: &str) -> Option<UniqueId> {
    identity.find(account, UniqueIdKind::User, name).map(|user| user.id)
}

/// Opens the token of [`Attempt::NeedsSecondFactor`], unless it is expired, used or revoked.
pub fn pending(
    identity: &dyn Reader,
    keys: &KeyRing,
    token: &str,
    now: Timestamp,
) -> Option<Pending> {
    let cookie: v1::ConsoleCookie = Purpose::SecondFactor.open(keys, token)?;
    let caller = session::pending_caller(identity, &cookie, now)?;
    let owner = Entity { account: caller.account, id: caller.unique_id() };
    let passkeys = passkey::usable(identity, &caller);
    let has_totp = mfa_device::of(identity, owner).any(|one| !passkey::is_passkey(identity, one));
    let issued_ms = caller.session.as_ref()?.issued.ms();
    let is_fresh =
        !is_used(identity, owner, &cookie.id) && !may_be_pruned(identity, &caller, issued_ms);
    is_fresh.then_some(Pending { caller, challenge: cookie.id, passkeys, has_totp })
}

pub(crate) fn login(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Login { proof, limits }: &Login,
) -> Result<Outcome, Error> {
    let (node, writes) = (calling_node(ctx)?, Writes::new(ctx.caller.account));
    let mut step = Step { identity, ctx, limits, node, writes };
    let attempt = match proof {
        Proof::Password(Some(id), password) => step.password(*id, password)?,
        Proof::Password(None, _) => Attempt::Unknown,
        Proof::SecondFactor(token, factor) => step.second_factor(token.expose(), factor)?,
        Proof::Federated(role, proof) => step.federated(role, proof)?,
    };
    if matches!(attempt, Attempt::Unknown | Attempt::Locked) {
        write_decoy(&mut step.writes, identity, ctx);
    }
    Ok(Outcome::written(step.writes, Reply::ConsoleLogin(attempt)))
}

/// Returns the time of a principal's last sign-in with a password.
pub(crate) fn last_sign_in(identity: &dyn Reader, owner: Entity) -> Option<Timestamp> {
    identity.narrow(&LAST_SIGN_IN, owner).map(Timestamp::from_ms)
}

struct Step<'a> {
    identity: &'a dyn Reader,
    ctx: &'a Ctx<'a>,
    limits: &'a Limits,
    node: u32,
    writes: Writes,
}

impl Step<'_> {
    fn password(&mut self, id: UniqueId, password: &Password) -> Result<Attempt, Error> {
        let Self { identity, ctx, limits, node, .. } = *self;
        let owner = Entity { account: ctx.caller.account, id };
        let failures = Failures::of(identity, owner);
        let Some(failures) = failures.filter(|_| session::can_sign_in(identity, owner)) else {
            return Ok(Attempt::Unknown);
        };
        if failures.is_locked(ctx, limits) {
            return Ok(Attempt::Locked);
        }
        if session::matching_profile(identity, ctx.keys, owner, password).is_none() {
            failures.add(&mut self.writes, ctx, limits, node);
            return Ok(Attempt::Wrong);
        }
        if mfa_device::of(identity, owner).next().is_none() {
            return self.complete(owner, &failures, None);
        }
        let authority = Authority::without_grant(identity);
        let pending = self.cookie(owner, SECOND_FACTOR_WITHIN_MS, None, &authority)?;
        // This outcome writes like the others, so a refused write tells a guesser nothing.
        write_decoy(&mut self.writes, identity, ctx);
        Purpose::SecondFactor.seal(ctx.keys, ctx.entropy, &pending).map(Attempt::NeedsSecondFactor)
    }

    fn second_factor(&mut self, token: &str, factor: &Factor) -> Result<Attempt, Error> {
        let Self { identity, ctx, limits, node, .. } = *self;
        let Some(pending) = pending(identity, ctx.keys, token, ctx.now) else {
            return Ok(Attempt::Unknown);
        };
        let owner = Entity { account: ctx.caller.account, id: pending.caller.unique_id() };
        let Some(failures) = Failures::of(identity, owner) else { return Ok(Attempt::Unknown) };
        if failures.is_locked(ctx, limits) {
            return Ok(Attempt::Locked);
        }
        let accept = |device| match factor {
            Factor::Code(code) => mfa_device::use_code(identity, ctx, device, code),
            Factor::Passkey(verified) => passkey::advance(identity, device, verified.as_ref()?),
        };
        let accepted = mfa_device::of(identity, owner)
            .filter(|device| mfa_device::enabled_for(identity, *device) == Some(owner.id))
            .find_map(|device| Some((device.id, accept(device)?)));
        let Some((device, counter)) = accepted else {
            failures.add(&mut self.writes, ctx, limits, node);
            return Ok(Attempt::Wrong);
        };
        self.writes.put(&MFA_COUNTER, device, &counter);
        self.mark_used(owner, &pending.challenge);
        let factor =
            SecondFactor { account: owner.account, device, user: owner.id, given: ctx.now };
        self.complete(owner, &failures, Some(factor.to_claim()))
    }

    fn federated(&mut self, role: &Credentials, proof: &str) -> Result<Attempt, Error> {
        let Self { identity, ctx, limits, .. } = *self;
        let (token, key_id) = (role.session_token.expose(), role.access_key_id.as_str());
        let mut claims = session::role_claims(ctx.keys, token, key_id, ctx.now)?;
        claims.expires_ms = claims.expires_ms.min(ctx.now.plus_ms(limits.session_ms).ms());
        let entity = |id: &str| {
            let id = id.parse().map_err(|_| Error::InvalidClientTokenId)?;
            Ok::<_, Error>(Entity { account: ctx.caller.account, id })
        };
        let role = entity(&claims.principal)?;
        // The provider keeps the record, because one assertion can offer several roles.
        let provider = claims.assumers.first().map_or(Ok(role), |first| entity(&first.id))?;
        if is_used(identity, provider, proof) {
            return Err(refusal("The identity provider's response was already used."));
        }
        self.mark_used(provider, proof);
        let cookie = session::begin(identity, ctx, role, claims);
        session::seal(ctx.keys, ctx.entropy, &cookie).map(Attempt::SignedIn)
    }

    fn complete(
        &mut self,
        owner: Entity,
        failures: &Failures,
        mfa: Option<v1::MfaClaim>,
    ) -> Result<Attempt, Error> {
        let Self { identity, ctx, limits, .. } = *self;
        failures.clear(&mut self.writes);
        self.writes.put(&LAST_SIGN_IN, owner.id, &v1::Number { number: ctx.now.ms() });
        let is_expired = session::password_expiry(identity, owner).is_some_and(|at| ctx.now >= at);
        if is_expired && Rules::of(identity, owner.account).has_hard_expiry() {
            return Ok(Attempt::PasswordExpired);
        }
        let sign_in = v1::RecentSignIn {
            at_ms: ctx.now.ms(),
            source_ip: ctx.request.sender().map(|ip| ip.to_string()).unwrap_or_default(),
            used_mfa: mfa.is_some(),
            failures: failures.all().count().try_into().unwrap_or(u32::MAX),
        };
        history::add(&mut self.writes, identity, (owner, self.node), &sign_in);
        let enrols = mfa.is_none() && !enrolment::is_optional(identity, owner.account);
        let authority = match mfa {
            Some(_) => Authority::without_grant(identity),
            None => record_sign_in(identity, ctx, owner.id, &mut self.writes),
        };
        let mut cookie = self.cookie(owner, limits.session_ms, mfa, &authority)?;
        cookie.must_change_password |= is_expired;
        cookie.enrols = enrols;
        session::seal(ctx.keys, ctx.entropy, &cookie).map(Attempt::SignedIn)
    }

    fn cookie(
        &self,
        owner: Entity,
        valid_ms: u64,
        mfa: Option<v1::MfaClaim>,
        authority: &Authority,
    ) -> Result<v1::ConsoleCookie, Error> {
        let Self { identity, ctx, .. } = *self;
        let profile = &identity.narrow(&LOGIN_PROFILE, owner).ok_or(Error::WrongPassword)?;
        let key = UniqueId::session_key(owner.account, ctx.entropy, "session-key-id");
        let claims = v1::SessionClaims {
            account: owner.account.number(),
            principal: owner.id.to_string(),
            access_key_id: key.to_string(),
            issued_ms: ctx.now.ms(),
            expires_ms: ctx.now.plus_ms(valid_ms).ms(),
            parent_key: session::PARENT.to_owned(),
            mfa,
            authority: authority.encode(),
            ..Default::default()
        };
        Ok(v1::ConsoleCookie {
            password_stamp: session::stamp(profile),
            must_change_password: profile.reset_required,
            ..session::begin(identity, ctx, owner, claims)
        })
    }

    fn mark_used(&mut self, owner: Entity, proof: &str) {
        mark_used(&mut self.writes, self.identity, owner, proof, self.ctx.now);
    }
}

pub(super) fn is_used(identity: &dyn Reader, owner: Entity, proof: &str) -> bool {
    identity.narrow_of(&USED_PROOF, owner, &fingerprint(proof))
}

/// Returns true if a writer whose clock is ahead may have pruned the record of a proof that
/// `caller` got at `issued_ms`. A provider's proofs need no such test, because that writer takes
/// them for expired and so prunes none.
pub(super) fn may_be_pruned(identity: &dyn Reader, caller: &Caller, issued_ms: u64) -> bool {
    let all = USED_PROOF.key(caller.account, caller.unique_id());
    has_since(identity, &all, issued_ms.saturating_sub(SECOND_FACTOR_WITHIN_MS))
        && caller.session.as_ref().is_some_and(|it| it.is_ended_by_pruned(identity, &all))
}

pub(super) fn mark_used(
    writes: &mut Writes,
    identity: &dyn Reader,
    owner: Entity,
    proof: &str,
    now: Timestamp,
) {
    let all = USED_PROOF.key(owner.account, owner.id);
    prune_older(writes, identity, &all, now.ms().saturating_sub(PROOF_RETAIN_MS));
    writes.put_of(&USED_PROOF, owner.id, &fingerprint(proof), &v1::Number { number: now.ms() });
}
