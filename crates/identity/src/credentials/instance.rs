//! Instances: registered machines that get the role of an instance profile. `sts/instance.rs`
//! enrols their keys and issues their sessions.
//!
//! **Invariants.** Only a hash of the enrolment token is stored. Revocation deletes the instance.
//! A registration depends on the profile's role, so a concurrent change of that role doubts it.

use model::{
    Arn, InstanceName, InstanceProfileName, Secret, Timestamp, UniqueId, UniqueIdKind,
    instance::{EnrolmentToken, fingerprint},
};
use sha2::{Digest as _, Sha256};
use wire::v1;

use crate::{
    Authority, Ctx, EntityType, Error, ListByPath, Listing, Outcome, Quota, Read, Reader, Reply,
    authority::Needs,
    authz::authorize::{demand, demand_entity, demand_named},
    call::writes::Writes,
    facts::fact::Fact,
    iam::instance_profile::{passed_to, usable_role},
    reader::entities,
    state::{
        entity::{Entity, arn},
        field::{INSTANCE_KEY, INSTANCE_REGISTRATION},
    },
};

const KIND: UniqueIdKind = UniqueIdKind::Instance;
const PASS_ROLE: &str = "iam:PassRole";
const REGISTER: &str = "iam:RegisterInstance";

/// An instance as listings show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// Its unique id.
    pub id: UniqueId,
    /// Its name.
    pub name: String,
    /// Its ARN.
    pub arn: Arn,
    /// The time of its registration.
    pub created: Timestamp,
    /// The state of its enrolment.
    pub status: Status,
    /// The name of its instance profile, unless that was deleted.
    pub profile: Option<String>,
    /// The name of the profile's role, if it has a usable one.
    pub role: Option<String>,
    /// The fingerprint of its key, if it has exactly one.
    pub fingerprint: Option<String>,
}

/// The state of an enrolment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The token is unused.
    Pending,
    /// The token expired before its use.
    Expired,
    /// The instance has one key.
    Enrolled,
    /// A conflict suspends the instance.
    Conflict,
    /// The unused token ended with the access of its creator.
    Revoked,
}

impl Status {
    /// Returns the status as the API spells it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Expired => "Expired",
            Self::Enrolled => "Enrolled",
            Self::Conflict => "Conflict",
            Self::Revoked => "Revoked",
        }
    }
}

/// Registers an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisterInstance {
    /// Its name.
    pub name: InstanceName,
    /// The profile whose role it gets.
    pub profile: InstanceProfileName,
    /// The lifetime of the enrolment token.
    pub token_valid_secs: u32,
}

/// The reply to [`RegisterInstance`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewInstance {
    /// The instance.
    pub instance: Instance,
    /// Its token, which no later call shows.
    pub token: EnrolmentToken,
}

/// Deletes an instance, which ends its sessions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevokeInstance {
    /// Its name or unique id.
    pub name: InstanceName,
}

/// The reason that an instance gets no session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum InstanceRefusal {
    #[error("the instance was revoked, or is not registered in this cluster")]
    Unknown,
    #[error("the instance is enrolled with another key")]
    OtherKey,
    #[error("the instance has not enrolled a key")]
    NotEnrolled,
    #[error("a conflict suspends the instance: see `writ conflicts list`")]
    Conflict,
    #[error("the enrolment token is not valid")]
    WrongToken,
    #[error("the enrolment token was already used")]
    UsedToken,
    #[error("the enrolment token has expired")]
    ExpiredToken,
    #[error("the enrolment token was revoked together with the access of its creator")]
    RevokedToken,
    #[error("the instance profile has no role, was deleted, or has a conflict")]
    NoRole,
    #[error("the role's trust policy does not allow sts:AssumeRole for ec2.amazonaws.com")]
    NotTrusted,
}

impl From<InstanceRefusal> for Error {
    fn from(refusal: InstanceRefusal) -> Self {
        Self::Instance(refusal)
    }
}

pub(crate) fn register(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    RegisterInstance { name, profile, token_valid_secs }: &RegisterInstance,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    let arn = arn(account, KIND, "/", name.as_str());
    demand(identity, ctx, REGISTER, arn.as_str(), &Vec::new())?;
    let profile = identity.must_find(account, profile)?;
    let mut writes = Writes::new(account);
    let role = pass_role(identity, ctx, profile, &mut writes)?;
    identity.name_is_free(account, (KIND, EntityType::Instance), name.as_str(), None)?;
    identity.allow(Quota::InstancesPerAccount, identity.count(account, KIND) + 1)?;

    let id = UniqueId::generate(KIND, ctx.entropy, "instance-id");
    let token = EnrolmentToken::generate(account, id, ctx.entropy);
    let mut needs = Needs::of(identity, ctx, (REGISTER, arn.as_str()), &Vec::new());
    needs.add(&Needs::of_entity(identity, ctx, (PASS_ROLE, role), passed_to()));
    let registration = v1::InstanceRegistration {
        authority: Authority::of_write(identity, ctx, needs),
        profile: profile.id.to_string(),
        secret_sha256: hash(&token.secret),
        token_expires_ms: ctx.now.plus_ms(u64::from(*token_valid_secs) * 1000).ms(),
    };
    entities::create(&mut writes, id, ctx.now, name.as_str(), "/");
    writes.put(&INSTANCE_REGISTRATION, id, &registration);
    let instance = Instance {
        id,
        name: name.to_string(),
        arn,
        created: ctx.now,
        status: Status::Pending,
        profile: Some(identity.face(profile).name),
        role: Some(identity.face(role).name),
        fingerprint: None,
    };
    Ok(Outcome::written(writes, Reply::RegisterInstance(Box::new(NewInstance { instance, token }))))
}

pub(crate) fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    query: &ListByPath,
) -> Result<Listing<Instance>, Error> {
    let account = ctx.caller.account;
    demand(identity, ctx, "iam:ListInstances", arn(account, KIND, "/", "").as_str(), &Vec::new())?;
    Ok(query.of(identity, account, KIND, |identity, instance| show(identity, instance, ctx.now)))
}

pub(crate) fn revoke(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    RevokeInstance { name }: &RevokeInstance,
) -> Result<Outcome, Error> {
    let (account, action) = (ctx.caller.account, "iam:RevokeInstance");
    let by_id = name.as_str().parse().ok().map(|id| Entity { account, id });
    let instance = match by_id.filter(|instance| may_exist(identity, *instance)) {
        Some(instance) => {
            demand_entity(identity, ctx, action, instance, Vec::new())?;
            instance
        }
        None => {
            demand_named(identity, ctx, action, name, Vec::new())?;
            identity.may_find(account, name)?
        }
    };
    let mut writes = Writes::new(account);
    writes.remove_entity(identity, instance.id);
    Ok(Outcome::written(writes, Reply::Done))
}

/// Authorizes the choice between conflicting keys. It gives the role to a machine, so it needs the
/// permissions of a registration.
pub(crate) fn authorize_key_choice(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    instance: Entity,
    writes: &mut Writes,
) -> Result<(), Error> {
    demand_entity(identity, ctx, REGISTER, instance, Vec::new())?;
    let profile = profile(identity, instance).ok_or(InstanceRefusal::NoRole)?;
    pass_role(identity, ctx, profile, writes).map(drop)
}

pub(crate) fn show(identity: &dyn Reader, instance: Entity, now: Timestamp) -> Instance {
    let key = identity.read(&INSTANCE_KEY, instance);
    let status = match (registration(identity, instance), &key) {
        (None, _) | (_, Read::Contested(_)) => Status::Conflict,
        (Some(_), Read::Known(_)) => Status::Enrolled,
        (Some(record), Read::Absent) if now.ms() >= record.token_expires_ms => Status::Expired,
        (Some(record), Read::Absent) if Authority::admits_at(identity, &record.authority, now) => {
            Status::Pending
        }
        (Some(_), Read::Absent) => Status::Revoked,
    };
    let (face, profile) = (identity.face(instance), profile(identity, instance));
    let name = |entity| identity.face(entity).name;
    Instance {
        id: face.id,
        name: face.name,
        arn: face.arn,
        created: face.created,
        status,
        profile: profile.map(name),
        role: profile.and_then(|profile| usable_role(identity, profile)).map(name),
        fingerprint: key.must().map(|key| fingerprint(&key.ed25519)),
    }
}

pub(crate) fn may_exist(identity: &dyn Reader, instance: Entity) -> bool {
    instance.id.kind() == Some(KIND) && identity.may_exist(instance)
}

/// Returns the registration of an instance that certainly exists and owns its name.
pub(crate) fn registration(
    identity: &dyn Reader,
    instance: Entity,
) -> Option<v1::InstanceRegistration> {
    let registration = identity.narrow(&INSTANCE_REGISTRATION, instance);
    registration.filter(|_| identity.can_act(instance))
}

pub(crate) fn profile(identity: &dyn Reader, instance: Entity) -> Option<Entity> {
    let id = identity.read(&INSTANCE_REGISTRATION, instance).shown()?.profile.parse().ok()?;
    Some(Entity { id, ..instance }).filter(|profile| identity.may_exist(*profile))
}

pub(crate) fn hash(secret: &Secret<String>) -> Vec<u8> {
    Sha256::digest(secret.expose()).to_vec()
}

/// Authorizes `iam:PassRole` on the profile's role, and records that the call depends on it.
fn pass_role(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    profile: Entity,
    writes: &mut Writes,
) -> Result<Entity, Error> {
    let role = usable_role(identity, profile).ok_or(InstanceRefusal::NoRole)?;
    demand_entity(identity, ctx, PASS_ROLE, role, passed_to())?;
    writes.reassert_head(identity, role.id);
    writes.declare(role.id, Fact::Exists);
    writes.declare(role.id, Fact::RoleIn(profile.id));
    Ok(role)
}
