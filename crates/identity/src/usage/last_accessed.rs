//! Which services somebody may use, and when they last did. AWS:
//! `GenerateServiceLastAccessedDetails`, `GetServiceLastAccessedDetails`,
//! `GetServiceLastAccessedDetailsWithEntities`, `ListPoliciesGrantingServiceAccess`.
//!
//! **Invariants.** A job's id says what it is about, so that any node answers it and none keeps it:
//! a report is made when it is read. Whoever could not ask for it anew does not get it. As with
//! AWS, identity policies alone say which services are listed.
//!
//! **Must not know:** who notes uses.

use std::collections::{BTreeMap, BTreeSet};

use model::{Arn, Credential, Timestamp, UniqueId, UniqueIdKind};
use policy::{Document, Source, SourceLabel};
use sha2::{Digest, Sha256};

use super::service_access::{self, Actions, LastUse};
use crate::{
    Caller, Ctx, EntityType, Error, Listing, Page, Principal, Reader,
    authz::{
        authorize::{demand, demand_entity},
        effective::{PolicyRef, group_layers, layers},
    },
    iam::{
        group,
        policy::{PolicyArn, demand_policy},
    },
    platform,
    reader::entities::Face,
    state::entity::{Entity, arn_word},
    uuid::{self, uuid},
};

const GENERATE: &str = "iam:GenerateServiceLastAccessedDetails";

/// What a report tells of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Granularity {
    /// AWS: `SERVICE_LEVEL`.
    #[default]
    Services,
    /// AWS: `ACTION_LEVEL`.
    Actions,
}

/// AWS: `GenerateServiceLastAccessedDetails`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Generate {
    /// The ARN of a user, group, role or managed policy, whatever it looks like.
    pub arn: String,
    /// What the report shall tell of.
    pub granularity: Granularity,
}

/// AWS: `GetServiceLastAccessedDetails`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetDetails {
    /// The job's id.
    pub job: String,
    /// Which part.
    pub page: Page,
}

/// AWS: `GetServiceLastAccessedDetailsWithEntities`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetEntities {
    /// The job's id.
    pub job: String,
    /// The service.
    pub namespace: String,
    /// Which part.
    pub page: Page,
}

/// AWS: `ListPoliciesGrantingServiceAccess`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListGranting {
    /// The ARN of a user, group or role, whatever it looks like.
    pub arn: String,
    /// The services.
    pub namespaces: Vec<String>,
    /// Which part.
    pub page: Page,
}

/// A service that may be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessedService {
    /// What people call it.
    pub name: String,
    /// What stands before the colon in its actions.
    pub namespace: String,
    /// Who used it last.
    pub last: Option<LastAccess>,
    /// How many used it.
    pub entities: usize,
    /// The last use of each action, by name; none unless the report tells of actions.
    pub actions: Vec<(String, LastAccess)>,
}

/// A use, and whose it was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastAccess {
    /// When and where.
    pub last: LastUse,
    /// The ARN of the user or role.
    pub entity: Arn,
}

/// A report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report<T> {
    /// What it tells of.
    pub granularity: Granularity,
    /// When it was asked for.
    pub created: Timestamp,
    /// What it tells.
    pub listing: Listing<T>,
}

/// A user or role that may use a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessingEntity {
    /// Its ARN.
    pub arn: Arn,
    /// Its name.
    pub name: String,
    /// Its kind.
    pub kind: UniqueIdKind,
    /// Its unique id.
    pub id: UniqueId,
    /// Its path.
    pub path: String,
    /// When it last used the service.
    pub last: Option<Timestamp>,
}

/// The policies that give access to a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrantingPolicies {
    /// The service.
    pub namespace: String,
    /// The policies.
    pub policies: Vec<GrantingPolicy>,
}

/// A policy that gives access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GrantingPolicy {
    /// A managed one.
    Managed {
        /// Its name.
        name: String,
        /// Its ARN.
        arn: String,
    },
    /// An inline one.
    Inline {
        /// Its name.
        name: String,
        /// Whether it is a user's, a group's or a role's.
        kind: UniqueIdKind,
        /// The name of that.
        owner: String,
    },
}

/// What a report is about.
#[derive(Clone, Copy, Debug)]
enum Subject {
    Principal(Entity),
    Group(Entity),
    Policy(PolicyRef),
}

impl Subject {
    /// What an ARN names; whoever may not ask is not told whether there is something.
    fn demand(
        identity: &dyn Reader,
        ctx: &Ctx<'_>,
        action: &str,
        arn: &str,
    ) -> Result<Self, Error> {
        let account = ctx.caller.account;
        let invalid = || Error::InvalidArn { arn: arn.to_owned() };
        let parsed: Arn = arn.parse().map_err(|_| invalid())?;
        let missing = || Error::NoSuchEntity { noun: EntityType::Arn, name: arn.to_owned() };
        let is_own = parsed == Arn::iam(account, parsed.resource());
        if let Ok(policy) = arn.parse::<PolicyArn>() {
            demand_policy(identity, ctx, action, &policy, Vec::new())?;
            let found = policy.may_find(identity, account);
            return found.map(Self::Policy).ok_or_else(missing);
        }
        let kinds = [UniqueIdKind::User, UniqueIdKind::Group, UniqueIdKind::Role];
        let found = parsed.resource().split_once('/').and_then(|(word, rest)| {
            let kind = kinds.into_iter().find(|kind| arn_word(*kind) == word)?;
            Some((kind, rest.rsplit('/').next()?))
        });
        let (kind, name) = found.ok_or_else(invalid)?;
        let entity = identity.find_by_arn(account, kind, name, &parsed).filter(|_| is_own);
        let Some(entity) = entity else {
            demand(identity, ctx, action, arn, &Vec::new())?;
            return Err(missing());
        };
        demand_entity(identity, ctx, action, entity, Vec::new())?;
        Ok(Self::of(entity))
    }

    fn of(entity: Entity) -> Self {
        match entity.id.kind() {
            Some(UniqueIdKind::Group) => Self::Group(entity),
            Some(UniqueIdKind::Policy) => Self::Policy(PolicyRef::of(entity)),
            Some(_) | None => Self::Principal(entity),
        }
    }

    fn id(&self) -> UniqueId {
        match self {
            Self::Principal(entity) | Self::Group(entity) => entity.id,
            Self::Policy(policy) => policy.id(),
        }
    }

    /// The identity policies that say what may be used.
    fn sources(&self, identity: &dyn Reader, now: Timestamp) -> Vec<Source> {
        match self {
            Self::Principal(entity) => sources_of(identity, *entity, now),
            Self::Group(group) => group_layers(identity, *group, now).identity,
            Self::Policy(policy) => vec![Source {
                label: SourceLabel::Managed { arn: policy.arn(identity) },
                certain: true,
                alternatives: policy.documents(identity),
            }],
        }
    }

    /// Whoever may use services by these policies.
    fn principals(&self, identity: &dyn Reader, ctx: &Ctx<'_>) -> BTreeSet<Entity> {
        let account = ctx.caller.account;
        match self {
            Self::Principal(entity) => BTreeSet::from([*entity]),
            Self::Group(group) => group::members(identity, *group).collect(),
            Self::Policy(policy) => {
                let attached = identity.index().sources(account, policy.id());
                let attached = attached.map(|id| Entity { account, id });
                let exists = |entity: &Entity| identity.may_exist(*entity);
                let each = attached.filter(exists).flat_map(|entity| match entity.id.kind() {
                    Some(UniqueIdKind::Group) => group::members(identity, entity).collect(),
                    Some(_) | None => vec![entity],
                });
                each.collect()
            }
        }
    }
}

fn sources_of(
    identity: &dyn Reader,
    Entity { account, id }: Entity,
    now: Timestamp,
) -> Vec<Source> {
    let principal = match id.kind() {
        Some(UniqueIdKind::Role) => Principal::Role(id),
        Some(_) | None => Principal::User(id),
    };
    let caller = Caller { account, principal, credential: Credential::Node(0), session: None };
    layers(identity, &caller, now).map(|layers| layers.identity).unwrap_or_default()
}

/// The services that policies give access to: of those that there are, that the policies name or
/// that were used. One that a policy denies altogether is none.
pub(crate) fn services(
    sources: &[Source],
    used: impl IntoIterator<Item = String>,
) -> BTreeSet<String> {
    let documents: Vec<&Document> =
        sources.iter().flat_map(|source| &source.alternatives).map(AsRef::as_ref).collect();
    let known = platform::SERVICES.iter().map(|service| service.namespace.to_owned());
    let named = documents.iter().flat_map(|document| document.namespaces());
    known
        .chain(named)
        .chain(used)
        .filter(|namespace| {
            documents.iter().any(|document| document.allows_some_of(namespace))
                && !documents.iter().any(|document| document.denies_all_of(namespace))
        })
        .collect()
}

/// What is left of a unique id without its kind: 17 digits of five bits.
const BODY_DIGITS: usize = 17;
const KINDS: [UniqueIdKind; 4] =
    [UniqueIdKind::User, UniqueIdKind::Group, UniqueIdKind::Role, UniqueIdKind::Policy];

/// A job: its id is nothing but this, in the form of a UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Job {
    subject: UniqueId,
    granularity: Granularity,
    created_secs: u32,
}

impl Job {
    /// From the highest bit: 85 bits of the subject's id, two of its kind, one of the granularity,
    /// 32 of the time, and eight that depend on who asked.
    fn id(&self, caller: UniqueId) -> Option<String> {
        let kind = KINDS.iter().position(|kind| Some(*kind) == self.subject.kind())?;
        let body = self.subject.as_str().get(4..).filter(|body| body.len() == BODY_DIGITS)?;
        let body = body.bytes().try_fold(0_u128, |bits, byte| {
            let digit = UniqueId::BASE32.iter().position(|digit| *digit == byte)?;
            Some((bits << 5) | digit as u128)
        })?;
        let actions = u128::from(self.granularity == Granularity::Actions);
        let bits = (((body << 2) | kind as u128) << 1) | actions;
        let bits = (bits << 32) | u128::from(self.created_secs);
        Some(uuid((bits << 8) | u128::from(seal(bits, caller))))
    }

    fn read(text: &str, caller: UniqueId) -> Option<Self> {
        let bits = uuid::bits(text)?;
        let (rest, sealed) = (bits >> 8, u8::try_from(bits & 0xff).ok()?);
        let kind = KINDS.get(usize::try_from((rest >> 33) & 3).ok()?)?;
        let digit = |at: usize| {
            let digit = usize::try_from((rest >> (35 + 5 * at)) & 31).ok()?;
            UniqueId::BASE32.get(digit).copied().map(char::from)
        };
        let body: String = (0..BODY_DIGITS).rev().filter_map(digit).collect();
        let actions = (rest >> 32) & 1 == 1;
        let job = Self {
            subject: format!("{}{body}", kind.prefix()).parse().ok()?,
            granularity: if actions { Granularity::Actions } else { Granularity::Services },
            created_secs: u32::try_from(rest & u128::from(u32::MAX)).ok()?,
        };
        (sealed == seal(rest, caller)).then_some(job)
    }
}

/// AWS: a job is for the user or role that asked for it. Nothing is safe by this: who may not ask
/// for a report is not given one.
fn seal(bits: u128, caller: UniqueId) -> u8 {
    let hash = Sha256::digest(format!("{bits} {caller}"));
    hash.first().copied().unwrap_or_default()
}

pub(crate) fn generate(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Generate { arn, granularity }: &Generate,
) -> Result<String, Error> {
    let subject = Subject::demand(identity, ctx, GENERATE, arn)?;
    let created_secs = u32::try_from(ctx.now.secs()).unwrap_or(u32::MAX);
    let job = Job { subject: subject.id(), granularity: *granularity, created_secs };
    let missing = || Error::NoSuchEntity { noun: EntityType::Arn, name: arn.clone() };
    job.id(ctx.caller.unique_id()).ok_or_else(missing)
}

/// The subject of a job, for whoever may ask for it anew.
fn open(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    id: &str,
) -> Result<(Subject, Job), Error> {
    demand(identity, ctx, action, "*", &Vec::new())?;
    let missing = || Error::NoSuchEntity { noun: EntityType::Job, name: id.to_owned() };
    let job = Job::read(id, ctx.caller.unique_id()).ok_or_else(missing)?;
    let entity = Entity { account: ctx.caller.account, id: job.subject };
    let subject = Subject::of(entity);
    match subject {
        Subject::Policy(PolicyRef::Managed(policy)) => {
            demand(identity, ctx, GENERATE, &policy.arn(identity), &Vec::new())?;
        }
        Subject::Policy(PolicyRef::Customer(_)) | Subject::Principal(_) | Subject::Group(_) => {
            if !identity.may_exist(entity) {
                return Err(missing());
            }
            demand_entity(identity, ctx, GENERATE, entity, Vec::new())?;
        }
    }
    Ok((subject, job))
}

/// The later of two uses, each with whose it was.
fn later(one: &mut Option<(LastUse, Entity)>, other: (LastUse, Entity)) {
    if one.as_ref().is_none_or(|one| *one < other) {
        *one = Some(other);
    }
}

/// What is known of one service's uses by several.
#[derive(Default)]
struct Uses {
    last: Option<(LastUse, Entity)>,
    entities: usize,
    actions: BTreeMap<String, (String, Option<(LastUse, Entity)>)>,
}

impl Uses {
    fn add(&mut self, whose: Entity, actions: Actions, now: Timestamp) {
        let Some(last) = service_access::last(&actions, now) else { return };
        later(&mut self.last, (last.clone(), whose));
        self.entities += 1;
        for (fold, (name, last)) in actions {
            if service_access::is_tracked(&last, now) {
                let known = self.actions.entry(fold).or_insert_with(|| (name, None));
                later(&mut known.1, (last, whose));
            }
        }
    }
}

pub(crate) fn details(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetDetails { job, page }: &GetDetails,
) -> Result<Report<AccessedService>, Error> {
    let (subject, job) = open(identity, ctx, "iam:GetServiceLastAccessedDetails", job)?;
    let mut uses: BTreeMap<String, Uses> = BTreeMap::new();
    for principal in subject.principals(identity, ctx) {
        for (namespace, actions) in service_access::of(identity, principal) {
            uses.entry(namespace).or_default().add(principal, actions, ctx.now);
        }
    }
    let all = services(&subject.sources(identity, ctx.now), uses.keys().cloned());
    let access =
        |(last, whose): (LastUse, Entity)| LastAccess { last, entity: identity.face(whose).arn };
    let service = |namespace: String| {
        let Uses { last, entities, actions } = uses.remove(&namespace).unwrap_or_default();
        let actions = match job.granularity {
            Granularity::Services => Vec::new(),
            Granularity::Actions => actions
                .into_values()
                .filter_map(|(name, last)| Some((name, access(last?))))
                .collect(),
        };
        let name = platform::name(&namespace).to_owned();
        let last = last.map(access);
        (namespace.clone(), AccessedService { name, namespace, last, entities, actions })
    };
    Ok(report(job, page.cut(all.into_iter().map(service))))
}

fn report<T>(Job { subject: _, granularity, created_secs }: Job, listing: Listing<T>) -> Report<T> {
    let created = Timestamp::from_secs(u64::from(created_secs));
    Report { granularity, created, listing }
}

pub(crate) fn entities(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetEntities { job, namespace, page }: &GetEntities,
) -> Result<Report<AccessingEntity>, Error> {
    let action = "iam:GetServiceLastAccessedDetailsWithEntities";
    let (subject, job) = open(identity, ctx, action, job)?;
    let namespace = model::fold(namespace);
    let allowed =
        services(&subject.sources(identity, ctx.now), [namespace.clone()]).contains(&namespace);
    let principals = subject.principals(identity, ctx).into_iter().filter(|_| allowed);
    let one = |entity: Entity| {
        let uses = service_access::of(identity, entity);
        let last = uses.get(&namespace).and_then(|uses| service_access::last(uses, ctx.now));
        let last = last.map(|last| last.at);
        let Face { id, name, path, arn, created: _ } = identity.face(entity);
        // The last use comes first.
        let key = format!("{:020} {id}", u64::MAX - last.map_or(0, Timestamp::ms));
        let kind = id.kind().unwrap_or(UniqueIdKind::User);
        (key, AccessingEntity { arn, name, kind, id, path, last })
    };
    Ok(report(job, page.cut(principals.map(one))))
}

pub(crate) fn granting(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListGranting { arn, namespaces, page }: &ListGranting,
) -> Result<Listing<GrantingPolicies>, Error> {
    let subject = Subject::demand(identity, ctx, "iam:ListPoliciesGrantingServiceAccess", arn)?;
    if let Subject::Policy(_) = subject {
        return Err(Error::InvalidArn { arn: arn.clone() });
    }
    let sources = subject.sources(identity, ctx.now);
    let asked: BTreeSet<String> = namespaces.iter().map(|text| model::fold(text)).collect();
    Ok(page.cut(asked.into_iter().map(|namespace| {
        let grants = |source: &&Source| {
            source.alternatives.iter().any(|document| document.allows_some_of(&namespace))
        };
        let policies = sources.iter().filter(grants).filter_map(|source| policy(&source.label));
        let policies = policies.collect();
        (namespace.clone(), GrantingPolicies { namespace, policies })
    })))
}

/// A policy as it is shown.
fn policy(label: &SourceLabel) -> Option<GrantingPolicy> {
    let last = |arn: &str| arn.rsplit('/').next().map(str::to_owned);
    match label {
        SourceLabel::Managed { arn } => {
            Some(GrantingPolicy::Managed { name: last(arn)?, arn: arn.clone() })
        }
        SourceLabel::Inline { owner_arn, name } => {
            let arn: Arn = owner_arn.parse().ok()?;
            let (word, _) = arn.resource().split_once('/')?;
            let kind = KINDS.into_iter().find(|kind| arn_word(*kind) == word)?;
            Some(GrantingPolicy::Inline { name: name.clone(), kind, owner: last(owner_arn)? })
        }
        SourceLabel::Session
        | SourceLabel::Trust
        | SourceLabel::Resource
        | SourceLabel::Input { name: _ } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_read_from_its_id_by_whoever_asked_for_it() {
        let id = |text: &str| text.parse::<UniqueId>().unwrap();
        let (bob, eve) = (id("AIDAQ3EGRIM6LD2W5YX7A"), id("AIDAQ3EGRIM6LD2W5YX7B"));
        for subject in [bob, id("AGPA22222222222222222"), id("ANPAZZZZZZZZZZZZZZZZ7")] {
            for granularity in [Granularity::Services, Granularity::Actions] {
                let job = Job { subject, granularity, created_secs: 1_700_000_000 };
                let text = job.id(bob).unwrap();
                assert_eq!((text.len(), Job::read(&text, bob)), (36, Some(job)));
                assert_eq!(Job::read(&text.to_uppercase(), bob), None);
                assert_eq!(Job::read(&text, eve), None);
            }
        }
        for none in ["", "-", "é", "ffffffff-ffff-ffff-ffff-ffffffffffff"] {
            assert_eq!(Job::read(none, bob), None);
        }
    }
}
