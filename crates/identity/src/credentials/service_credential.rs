//! Service-specific credentials of users: a user name and a password, or an API key, for one
//! service alone. AWS: `CreateServiceSpecificCredential`, `ListServiceSpecificCredentials`,
//! `UpdateServiceSpecificCredential`, `ResetServiceSpecificCredential`,
//! `DeleteServiceSpecificCredential`.
//!
//! **Invariants.** The secret is stored encrypted, or as a hash if the service is Writ. Only the
//! replies to `CreateServiceSpecificCredential` and `ResetServiceSpecificCredential` contain it.
//! The clock of the answering node decides whether a credential has expired.
//!
//! **Must not know:** what the services do.

use base64::{Engine, engine::general_purpose::STANDARD};
use model::{Constraint, Entropy, Secret, Timestamp, UniqueIdKind, UserName, fold};
use policy::ContextValue;
use wire::v1;

use super::{
    access_key::Status,
    api_key,
    user_credential::{self, UserCredential},
};
use crate::{
    Ctx, EntityType, Error, KeyRing, Listing, Outcome, Page, Principal, Quota, Reader, Reply,
    authz::authorize::{Extra, demand, demand_entity, demand_named},
    call::writes::Writes,
    facts::fact::Fact,
    iam::user,
    state::{
        entity::{Entity, arn},
        field::{SERVICE_CREDENTIAL, secrets::service_secret_aad},
    },
};

const SECS_PER_DAY: u64 = 86_400;
pub(super) const SERVICE_KEY: &str = "iam:ServiceSpecificCredentialServiceName";

/// A service that has credentials of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// AWS: `codecommit.amazonaws.com`.
    CodeCommit,
    /// AWS: `cassandra.amazonaws.com`.
    Keyspaces,
    /// AWS: `bedrock.amazonaws.com`.
    Bedrock,
    /// AWS: `logs.amazonaws.com`.
    Logs,
    /// Writ's own APIs, which accept the credential as a bearer key.
    Writ,
}

impl Service {
    /// AWS's name for it.
    pub fn name(self) -> &'static str {
        match self {
            Self::CodeCommit => "codecommit.amazonaws.com",
            Self::Keyspaces => "cassandra.amazonaws.com",
            Self::Bedrock => "bedrock.amazonaws.com",
            Self::Logs => "logs.amazonaws.com",
            Self::Writ => api_key::SERVICE,
        }
    }

    fn of(name: &str) -> Result<Self, Error> {
        [Self::CodeCommit, Self::Keyspaces, Self::Bedrock, Self::Logs, Self::Writ]
            .into_iter()
            .find(|service| service.name() == api_key::general_service(name))
            .ok_or_else(|| Error::NoSuchEntity { noun: EntityType::Service, name: name.to_owned() })
    }

    /// Whether its credentials are API keys, which may expire, and not names with passwords.
    fn has_api_keys(self) -> bool {
        matches!(self, Self::Bedrock | Self::Logs | Self::Writ)
    }
}

/// The lifetime of a credential: up to 36,600 days.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgeDays {
    secs: u64,
}

impl AgeDays {
    /// The least number of days.
    pub const MIN: i64 = 1;
    /// The greatest.
    pub const MAX: i64 = 36_600;

    /// Checks a number of days.
    ///
    /// # Errors
    /// When it is out of range.
    pub fn new(days: i64) -> Result<Self, Constraint> {
        if days < Self::MIN {
            return Err(Constraint::MinValue(Self::MIN));
        }
        if days > Self::MAX {
            return Err(Constraint::MaxValue(Self::MAX));
        }
        Ok(Self { secs: days.unsigned_abs() * SECS_PER_DAY })
    }

    /// Returns `None` for 0 seconds, and for more than [`Self::MAX`] days.
    pub fn of_secs(secs: u64) -> Option<Self> {
        (1..=Self::MAX.unsigned_abs() * SECS_PER_DAY).contains(&secs).then_some(Self { secs })
    }
}

/// AWS: `CreateServiceSpecificCredential`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateServiceCredential {
    /// Whose.
    pub user: UserName,
    /// The service's name, whatever it looks like.
    pub service: String,
    /// When an API key expires; never if it is `None`.
    pub age: Option<AgeDays>,
}

/// Whose credentials are listed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Owners {
    /// A user's; `None` for the caller's.
    One(Option<UserName>),
    /// All users'.
    All,
}

/// AWS: `ListServiceSpecificCredentials`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListServiceCredentials {
    /// Whose.
    pub owners: Owners,
    /// For which service; for any if it is `None`.
    pub service: Option<String>,
    /// Which part.
    pub page: Page,
}

/// AWS: `UpdateServiceSpecificCredential`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateServiceCredential {
    /// Whose; `None` for the caller's.
    pub user: Option<UserName>,
    /// The credential's id.
    pub id: String,
    /// What it shall be.
    pub status: Status,
}

/// AWS: `ResetServiceSpecificCredential`, `DeleteServiceSpecificCredential`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneServiceCredential {
    /// Whose; `None` for the caller's.
    pub user: Option<UserName>,
    /// The credential's id.
    pub id: String,
}

/// Whether a credential can be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceCredentialStatus {
    /// As it was set; a contested one is inactive.
    Set(Status),
    /// It has expired.
    Expired,
}

impl ServiceCredentialStatus {
    /// AWS's word.
    pub fn word(self) -> &'static str {
        match self {
            Self::Set(status) => status.word(),
            Self::Expired => "Expired",
        }
    }
}

/// A credential as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceCredential {
    /// Whose.
    pub user: UserName,
    /// Its id.
    pub id: String,
    /// The service's name.
    pub service: String,
    /// What the service knows it by.
    pub name: ServiceName,
    /// Whether it can be used.
    pub status: ServiceCredentialStatus,
    /// When it was created.
    pub created: Timestamp,
    /// When it expires.
    pub expires: Option<Timestamp>,
}

/// What a service knows a credential by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServiceName {
    /// A user name that goes with a password.
    UserName(String),
    /// The public part of an API key.
    Alias(String),
}

/// A credential that was just made or reset, with the only copy of its secret that is ever shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewServiceCredential {
    /// What is shown later too.
    pub credential: ServiceCredential,
    /// The password or API key.
    pub secret: Secret<String>,
}

pub(super) fn credential(owner: Entity, id: &str) -> UserCredential<'_, v1::ServiceCredential> {
    UserCredential { field: &SERVICE_CREDENTIAL, noun: EntityType::ServiceCredential, owner, id }
}

fn show(
    identity: &dyn Reader,
    now: Timestamp,
    owner: Entity,
    id: &str,
    record: &v1::ServiceCredential,
) -> ServiceCredential {
    let v1::ServiceCredential {
        created_ms,
        service,
        name,
        expires_ms,
        secret: _,
        secret_sha256: _,
    } = record;
    let api_key = Service::of(service).is_ok_and(Service::has_api_keys);
    let expires = (*expires_ms > 0).then(|| Timestamp::from_ms(*expires_ms));
    ServiceCredential {
        user: identity.face(owner).typed_name(),
        id: id.to_owned(),
        service: service.clone(),
        name: match api_key {
            true => ServiceName::Alias(name.clone()),
            false => ServiceName::UserName(name.clone()),
        },
        status: match expires {
            Some(expires) if expires <= now => ServiceCredentialStatus::Expired,
            Some(_) | None => ServiceCredentialStatus::Set(credential(owner, id).status(identity)),
        },
        created: Timestamp::from_ms(*created_ms),
        expires,
    }
}

/// A fresh secret: a password of 60 characters, or an API key that names its alias.
fn fresh_secret(entropy: &Entropy, service: Service, name: &str) -> Secret<String> {
    const ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let random = entropy.text("service-secret", ALPHABET, 59);
    Secret::new(match service.has_api_keys() {
        true => format!("ABSK{}", STANDARD.encode(format!("{name}:{random}"))),
        false => format!("{random}="),
    })
}

fn seal(
    keys: &KeyRing,
    entropy: &Entropy,
    owner: Entity,
    id: &str,
    secret: &Secret<String>,
) -> Result<v1::Sealed, Error> {
    let aad = service_secret_aad(owner, id);
    let sealed = keys.seal(&aad, secret.expose().as_bytes(), entropy, "service-secret-nonce");
    sealed.ok_or(Error::NoDataKey)
}

/// Generates a secret, and stores its hash or ciphertext in `record`.
fn renew_secret(
    ctx: &Ctx<'_>,
    owner: Entity,
    id: &str,
    record: &mut v1::ServiceCredential,
) -> Result<Secret<String>, Error> {
    let service = Service::of(&record.service)?;
    if service == Service::Writ {
        let secret = api_key::generate(ctx.entropy, owner.id, id);
        record.secret_sha256 = api_key::hash(secret.expose()).expose().to_vec();
        return Ok(secret);
    }
    let secret = fresh_secret(ctx.entropy, service, &record.name);
    record.secret = Some(seal(ctx.keys, ctx.entropy, owner, id, &secret)?);
    Ok(secret)
}

/// The name of a user's next credential for a service: `bob-at-123456789012`, or `bob+1-at-…` if
/// that is taken.
fn fresh_name(user: &str, owner: Entity, taken: &[&v1::ServiceCredential]) -> String {
    let mut number = 0;
    loop {
        let suffix = if number == 0 { String::new() } else { format!("+{number}") };
        let name = format!("{user}{suffix}-at-{}", owner.account);
        if taken.iter().all(|other| other.name != name) {
            return name;
        }
        number += 1;
    }
}

/// Authorizes a new secret for a key for operations, after `action` was allowed for Writ's general
/// service name. A `Deny` on the key's own service name must hold too. The key can do much of an
/// access key's work, so a policy that allows only keys for checks must not suffice.
fn demand_for_secret(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    (action, mut extra): (&str, Extra),
    (owner, service): (Entity, &str),
) -> Result<(), Error> {
    if service != api_key::OPERATIONS_SERVICE {
        return Ok(());
    }
    extra.retain(|(key, _)| key != SERVICE_KEY);
    extra.push((SERVICE_KEY.to_owned(), ContextValue::Known(vec![service.to_owned()])));
    demand_entity(identity, ctx, action, owner, extra)?;
    demand_entity(identity, ctx, "iam:CreateAccessKey", owner, Extra::new())
}

pub(crate) fn create(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    CreateServiceCredential { user, service, age }: &CreateServiceCredential,
) -> Result<Outcome, Error> {
    let action = "iam:CreateServiceSpecificCredential";
    let known = |value: String| ContextValue::Known(vec![value]);
    let mut extra = vec![(SERVICE_KEY.to_owned(), known(api_key::general_service(service).into()))];
    if let Some(AgeDays { secs }) = age {
        let days = secs.div_ceil(SECS_PER_DAY);
        extra.push(("iam:ServiceSpecificCredentialAgeDays".to_owned(), known(days.to_string())));
    }
    demand_named(identity, ctx, action, user, extra.clone())?;
    let owner = identity.must_find(ctx.caller.account, user)?;
    demand_for_secret(identity, ctx, (action, extra), (owner, service))?;
    let (service_name, service) = (service, Service::of(service)?);
    if age.is_some() && !service.has_api_keys() {
        return Err(Error::NoExpiry { service: service.name().to_owned() });
    }
    let all = user_credential::all(identity, &SERVICE_CREDENTIAL, owner);
    let same: Vec<&v1::ServiceCredential> = all
        .iter()
        .flat_map(|(_, other)| other.may())
        .filter(|other| api_key::general_service(&other.service) == service.name())
        .collect();
    identity.allow(Quota::ServiceCredentialsPerUser, same.len() + 1)?;
    let prefix = if service == Service::Writ { api_key::ID_PREFIX } else { "ACCA" };
    let id = user_credential::fresh_id(prefix, 17, ctx.entropy, "service-credential-id");
    let name = fresh_name(&identity.face(owner).name, owner, &same);
    let expires_ms = age.map_or(0, |AgeDays { secs }| ctx.now.plus_ms(secs * 1000).ms());
    let mut record = v1::ServiceCredential {
        created_ms: ctx.now.ms(),
        service: service_name.clone(),
        name,
        expires_ms,
        ..Default::default()
    };
    let secret = renew_secret(ctx, owner, &id, &mut record)?;
    let mut writes = Writes::new(owner.account);
    credential(owner, &id).put(identity, &mut writes, &record);
    let shown = ServiceCredential {
        status: ServiceCredentialStatus::Set(Status::Active),
        ..show(identity, ctx.now, owner, &id, &record)
    };
    let new = NewServiceCredential { credential: shown, secret };
    Ok(Outcome::written(writes, Reply::CreateServiceSpecificCredential(new)))
}

pub(crate) fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListServiceCredentials { owners, service, page }: &ListServiceCredentials,
) -> Result<Listing<ServiceCredential>, Error> {
    let action = "iam:ListServiceSpecificCredentials";
    let account = ctx.caller.account;
    let owners: Vec<Entity> = match owners {
        Owners::One(user) => vec![user::named_or_own(identity, ctx, action, user.as_ref())?],
        Owners::All => {
            let everybody = arn(account, UniqueIdKind::User, "/", "*");
            demand(identity, ctx, action, everybody.as_str(), &Vec::new())?;
            let users = identity.index().heads(account, UniqueIdKind::User);
            users.map(|id| Entity { account, id }).collect()
        }
    };
    service.as_deref().map(Service::of).transpose()?;
    let of_owner = |owner: Entity| {
        let fold = fold(&identity.face(owner).name);
        let all = user_credential::all(identity, &SERVICE_CREDENTIAL, owner).into_iter();
        all.filter_map(move |(id, record)| {
            // What this version cannot read has no service to show.
            let shown = show(identity, ctx.now, owner, &id, record.shown()?);
            Some((format!("{fold} {} {id}", owner.id), shown))
        })
    };
    let wanted = |(_, shown): &(String, ServiceCredential)| {
        let names = [&shown.service, api_key::general_service(&shown.service)];
        service.as_deref().is_none_or(|service| names.contains(&service))
    };
    Ok(page.cut(owners.into_iter().flat_map(of_owner).filter(wanted)))
}

/// Authorizes an action on one credential, with its service as a condition key. Returns the owner.
fn permit(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    user: Option<&UserName>,
    id: &str,
) -> Result<Entity, Error> {
    let account = ctx.caller.account;
    let owner = match (user, ctx.caller.principal) {
        (Some(name), _) => identity.find(account, UniqueIdKind::User, name.as_str()),
        (None, Principal::User(id)) => Some(Entity { account, id }),
        (None, Principal::Root | Principal::Role(_)) => None,
    };
    // All concurrent versions of a credential have the same service.
    let record = owner.map(|owner| identity.read_of(&SERVICE_CREDENTIAL, owner, id));
    let service = record
        .and_then(|record| Some(api_key::general_service(&record.shown()?.service).to_owned()));
    let key = service.map(|name| (SERVICE_KEY.to_owned(), ContextValue::Known(vec![name])));
    user::named_or_own_with(identity, ctx, action, user, Extra::from_iter(key))
}

/// Returns the service's key as unknown if `action` has it. A caller that needs the action for no
/// single credential, such as a conflict's resolution, must still meet a `Deny` on the key.
pub(crate) fn unknown_service(action: &str) -> Option<(String, ContextValue)> {
    action
        .ends_with("ServiceSpecificCredential")
        .then(|| (SERVICE_KEY.to_owned(), ContextValue::Unknown))
}

pub(crate) fn update(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    UpdateServiceCredential { user, id, status }: &UpdateServiceCredential,
) -> Result<Outcome, Error> {
    let action = "iam:UpdateServiceSpecificCredential";
    let owner = permit(identity, ctx, action, user.as_ref(), id)?;
    Ok(Outcome::written(credential(owner, id).switch(identity, *status)?, Reply::Done))
}

/// A new secret settles which of two that were made at once is right; one that may be deleted stays
/// so.
pub(crate) fn reset(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneServiceCredential { user, id }: &OneServiceCredential,
) -> Result<Outcome, Error> {
    let action = "iam:ResetServiceSpecificCredential";
    let owner = permit(identity, ctx, action, user.as_ref(), id)?;
    let mut record = credential(owner, id).kept(identity)?;
    demand_for_secret(identity, ctx, (action, Extra::new()), (owner, &record.service))?;
    let secret = renew_secret(ctx, owner, id, &mut record)?;
    let mut writes = Writes::new(owner.account);
    writes.put_of(&SERVICE_CREDENTIAL, owner.id, id, &record);
    writes.declare(owner.id, Fact::Made(id));
    writes.reassert_head(identity, owner.id);
    let shown = ServiceCredential {
        status: match show(identity, ctx.now, owner, id, &record).status {
            ServiceCredentialStatus::Expired => ServiceCredentialStatus::Expired,
            ServiceCredentialStatus::Set(_) => {
                ServiceCredentialStatus::Set(credential(owner, id).switched(identity))
            }
        },
        ..show(identity, ctx.now, owner, id, &record)
    };
    let new = NewServiceCredential { credential: shown, secret };
    Ok(Outcome::written(writes, Reply::ResetServiceSpecificCredential(new)))
}

pub(crate) fn delete(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneServiceCredential { user, id }: &OneServiceCredential,
) -> Result<Outcome, Error> {
    let action = "iam:DeleteServiceSpecificCredential";
    let owner = permit(identity, ctx, action, user.as_ref(), id)?;
    let mut writes = credential(owner, id).delete(identity)?;
    crate::usage::api_key_use::forget(&mut writes, identity, owner, id);
    Ok(Outcome::written(writes, Reply::Done))
}
