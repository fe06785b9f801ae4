//! The PCI DSS checks of an account, for `writ compliance`.
//!
//! **Invariants.** The checks and the preset read one [`Inventory`], so they agree on which
//! credentials are unused. Missing data gives an unknown finding, never a pass. A disabled
//! user's credentials work nowhere, so they fail no check. The preset still turns off the unused
//! ones, which would otherwise return with the user.

mod preset;

use model::{AccountId, Arn, Timestamp, UniqueId, UniqueIdKind};
use wire::v1::{ComplianceCheck, ComplianceFinding};

pub use self::preset::Change;
use crate::{
    Reader,
    console::login::last_sign_in,
    credentials::{
        access_key::{self, Status},
        api_key, mfa_device,
        password_policy::{PasswordPolicy, Rules},
    },
    state::{entity::Entity, field::LOGIN_PROFILE},
    usage::{key_use, service_access},
};

const MS_PER_DAY: u64 = 86_400_000;
/// PCI DSS 8.2.6 and 8.3.9. Writ uses the same limit for the age of keys.
const DAYS_MAX: u32 = 90;
/// PCI DSS 8.3.6.
const LENGTH_MIN: u32 = 12;
/// PCI DSS 8.3.7.
const HISTORY_MIN: u32 = 4;
/// The period in which a use of the root user is a finding.
const ROOT_QUIET_DAYS: u64 = 30;

/// An account's password policy and usable credentials at one time.
#[derive(Debug)]
pub struct Inventory {
    now: Timestamp,
    /// The explicit policy.
    policy: Option<PasswordPolicy>,
    /// Whether the default rules apply. After a conflict, they can apply with `policy`.
    has_default_rules: bool,
    root: Owner,
    users: Vec<Owner>,
}

#[derive(Debug)]
struct Owner {
    id: UniqueId,
    name: String,
    arn: String,
    is_disabled: bool,
    has_mfa: bool,
    last_active: Option<Timestamp>,
    credentials: Vec<Held>,
}

/// A usable credential.
#[derive(Debug)]
struct Held {
    kind: Kind,
    /// Empty for a password.
    id: String,
    /// The time since it was created or changed.
    age_days: u64,
    /// The time since then or since its last use. An API key has only its user's last activity.
    idle_days: u64,
    /// It has no recorded use, but may be the source of its owner's recent activity.
    is_in_doubt: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Password,
    AccessKey,
    ApiKey,
}

impl Inventory {
    /// Reads an account. The shell authorizes the caller.
    pub fn of(identity: &dyn Reader, account: AccountId, now: Timestamp) -> Self {
        let users = identity.all(account, UniqueIdKind::User).map(|(_, user)| user);
        Self::of_users(identity, account, users, now)
    }

    fn of_users(
        identity: &dyn Reader,
        account: AccountId,
        selected: impl IntoIterator<Item = Entity>,
        now: Timestamp,
    ) -> Self {
        let rules = Rules::of(identity, account);
        let mut users = Vec::new();
        for user in selected {
            let face = identity.face(user);
            users.push(Owner::read(identity, user, face.name, &face.arn, now));
        }
        let root = Entity { account, id: UniqueId::root(account) };
        let root = Owner::read(identity, root, String::new(), &Arn::iam(account, "root"), now);
        Self { now, policy: rules.own, has_default_rules: rules.default, root, users }
    }

    /// Describes each credential of a user or the root user that has been idle for `days_min` days.
    /// Each comes with its id, which is empty for a password.
    pub(crate) fn idle_credentials(
        identity: &dyn Reader,
        owner: Entity,
        arn: &Arn,
        (now, days_min): (Timestamp, u32),
    ) -> Vec<(String, String)> {
        let is_root = owner.id.kind() == Some(UniqueIdKind::Root);
        let all = Owner::read(identity, owner, String::new(), arn, now).credentials.into_iter();
        // The root password should stay unused.
        let all = all.filter(|held| !is_root || held.kind != Kind::Password);
        let note = if identity.is_disabled(owner) { "; its user is disabled" } else { "" };
        all.filter_map(|held| Some((held.id.clone(), held.unused_for(days_min)? + note))).collect()
    }

    /// Runs every check of the account.
    pub fn checks(&self) -> Vec<ComplianceCheck> {
        let root = &self.root;
        let no_mfa = |owner: &Owner| finding(&owner.arn, "no MFA device");
        let people = self.usable(Kind::Password).map(|(user, _)| user);
        let root_keys = root.all(Kind::AccessKey);
        let root_use = root.last_active.filter(|at| days(*at, self.now) < ROOT_QUIET_DAYS);
        let mut checks = self.password_checks();
        checks.extend([
            check("user-mfa", people.filter(|user| !user.has_mfa).map(no_mfa)),
            check(
                "root-mfa",
                (!root.has_mfa && !root.credentials.is_empty()).then(|| no_mfa(root)),
            ),
            check("root-keys", root_keys.map(|key| finding(&root.arn, format!("{key} is active")))),
            check("root-use", root_use.map(|at| finding(&root.arn, format!("used at {at}")))),
            check("unused-passwords", self.unused(Kind::Password)),
            check("unused-keys", self.unused(Kind::AccessKey).chain(self.unused(Kind::ApiKey))),
            check("old-keys", self.old(Kind::AccessKey).chain(self.old(Kind::ApiKey))),
        ]);
        checks
    }

    fn password_checks(&self) -> Vec<ComplianceCheck> {
        let rule = |id, holds: fn(&PasswordPolicy) -> bool, fault| {
            let fault = match &self.policy {
                Some(policy) => (!holds(policy)).then_some(fault),
                None => Some("the account has no password policy"),
            };
            check(id, fault.map(|fault| finding("password policy", fault)))
        };
        vec![
            rule("password-length", |it| it.minimum_length >= LENGTH_MIN, "allows shorter ones"),
            rule(
                "password-characters",
                |it| it.require_numbers && (it.require_lowercase || it.require_uppercase),
                "does not require both",
            ),
            rule("password-reuse", |it| it.reuse_prevention >= Some(HISTORY_MIN), "allows reuse"),
            rule(
                "password-expiry",
                |it| it.max_age_days.is_some_and(|days| days <= DAYS_MAX),
                "allows older ones",
            ),
        ]
    }

    /// Returns the credentials of a kind. The root password is left out: it should stay unused.
    fn all(&self, kind: Kind) -> impl Iterator<Item = (&Owner, &Held)> {
        let owners = (kind != Kind::Password).then_some(&self.root).into_iter().chain(&self.users);
        owners.flat_map(move |owner| owner.all(kind).map(move |held| (owner, held)))
    }

    fn usable(&self, kind: Kind) -> impl Iterator<Item = (&Owner, &Held)> {
        self.all(kind).filter(|(owner, _)| !owner.is_disabled)
    }

    fn unused(&self, kind: Kind) -> impl Iterator<Item = ComplianceFinding> {
        self.usable(kind).filter_map(|(owner, held)| {
            if let Some(detail) = held.unused() {
                let unknown = held.is_in_doubt;
                return Some(ComplianceFinding { unknown, ..finding(&owner.arn, detail) });
            }
            (held.kind == Kind::ApiKey && held.is_old()).then(|| ComplianceFinding {
                unknown: true,
                ..finding(&owner.arn, format!("{held} has no last-used time; replace it"))
            })
        })
    }

    fn old(&self, kind: Kind) -> impl Iterator<Item = ComplianceFinding> {
        let old = self.usable(kind).filter(|(_, key)| key.is_old());
        old.map(|(owner, key)| finding(&owner.arn, format!("{key} is {} days old", key.age_days)))
    }
}

impl Owner {
    fn read(identity: &dyn Reader, owner: Entity, name: String, arn: &Arn, now: Timestamp) -> Self {
        let held = |kind, id, set: Timestamp, used: Option<Timestamp>| {
            let idle_days = days(used.unwrap_or(set).max(set), now);
            Held { kind, id, age_days: days(set, now), idle_days, is_in_doubt: false }
        };
        let signed_in = last_sign_in(identity, owner);
        let called = service_access::last_of(identity, owner, now).map(|last| last.at);
        let (mut last_active, mut credentials) = (signed_in.max(called), Vec::new());
        if let Some(profile) = identity.narrow(&LOGIN_PROFILE, owner).filter(|it| it.hash.is_some())
        {
            let changed = Timestamp::from_ms(profile.changed_ms);
            credentials.push(held(Kind::Password, String::new(), changed, signed_in));
        }
        let keys = || identity.index().sources(owner.account, owner.id);
        let uses = keys().filter_map(|id| key_use::last(identity, Entity { id, ..owner }));
        let explained = uses.map(|used| used.at).max().max(signed_in).unwrap_or_default();
        // Replicas of release 0.1.0 recorded the use of a service, but not of the key.
        let is_unexplained =
            called.is_some_and(|at| days(at, now) < u64::from(DAYS_MAX) && days(explained, at) > 0);
        for id in keys() {
            let key = Entity { id, ..owner };
            let used = key_use::last(identity, key).map(|used| used.at);
            last_active = last_active.max(used);
            if let (created, Status::Active) = access_key::state(identity, key) {
                let key = held(Kind::AccessKey, id.to_string(), created, used);
                credentials.push(Held { is_in_doubt: is_unexplained && used.is_none(), ..key });
            }
        }
        for (id, created) in api_key::usable(identity, owner, now) {
            credentials.push(held(Kind::ApiKey, id.to_string(), created, last_active));
        }
        let has_mfa = mfa_device::of(identity, owner)
            .any(|device| mfa_device::enabled_for(identity, device) == Some(owner.id));
        let (arn, is_disabled) = (arn.to_string(), identity.is_disabled(owner));
        Self { id: owner.id, name, arn, is_disabled, has_mfa, last_active, credentials }
    }

    fn all(&self, kind: Kind) -> impl Iterator<Item = &Held> {
        self.credentials.iter().filter(move |held| held.kind == kind)
    }
}

impl Held {
    fn is_old(&self) -> bool {
        self.age_days >= u64::from(DAYS_MAX)
    }

    /// Describes the credential if it has been unused for too long.
    fn unused(&self) -> Option<String> {
        self.unused_for(DAYS_MAX)
    }

    fn unused_for(&self, days_min: u32) -> Option<String> {
        let days = self.idle_days;
        let state = if self.is_in_doubt { "no recorded use" } else { "been unused" };
        (days >= u64::from(days_min)).then(|| format!("{self} has {state} for {days} days"))
    }
}

impl std::fmt::Display for Held {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.kind {
            Kind::Password => write!(formatter, "the password"),
            Kind::AccessKey => write!(formatter, "access key {}", self.id),
            Kind::ApiKey => write!(formatter, "API key {}", self.id),
        }
    }
}

pub(crate) fn days(from: Timestamp, to: Timestamp) -> u64 {
    to.since_ms(from) / MS_PER_DAY
}

fn check(id: &str, findings: impl IntoIterator<Item = ComplianceFinding>) -> ComplianceCheck {
    ComplianceCheck { id: id.to_owned(), findings: findings.into_iter().collect() }
}

fn finding(resource: &str, detail: impl Into<String>) -> ComplianceFinding {
    ComplianceFinding { resource: resource.to_owned(), detail: detail.into(), unknown: false }
}
