//! The access review: each principal's state, its policies with their sources, and its last use.
//!
//! **Invariants.** Every principal has at least one row. The review walks unique ids, so a rename
//! between two parts neither hides nor repeats a principal. Each part checks the permissions again.

mod summary;

use std::{collections::BTreeMap, sync::Arc};

use model::{Arn, Timestamp, UniqueId, UniqueIdKind};
use policy::{Document, SourceLabel};
use wire::v1;

use crate::{
    Ctx, Error, Read, Reader,
    authz::{
        authorize::{Extra, demand},
        effective::{PolicyRef, group_layers},
    },
    console::{Limits, login::last_sign_in},
    credentials::{access_key::Status, api_key},
    iam::{
        boundary, role,
        timed::{self, Link},
    },
    state::{
        entity::Entity,
        field::{ATTACHMENT, MEMBERSHIP},
    },
    usage::{api_key_use, credential_report, service_access},
};

/// The names of a row's cells, with commas between them.
pub const COLUMNS: &str = "type,name,arn,status,sign_in_status,mfa_active,active_keys,created,\
    last_used,source,group,policy,access,access_status,ends,reason,granted_by,services_last_used";
/// The permissions that a review needs.
pub const ACTIONS: [&str; 4] = [
    "iam:GetAccountAuthorizationDetails",
    "iam:GetCredentialReport",
    "iam:GetServiceLastAccessedDetails",
    "writ:ListGrants",
];
/// A part ends with the principal that reaches this many rows.
const PART_ROWS: usize = 256;

/// The principals that a review has yet to read.
#[derive(Debug)]
pub struct Review(std::vec::IntoIter<UniqueId>);

/// Some principals. The caller turns them into text after it has released the state.
#[derive(Debug)]
pub struct Part(Vec<Reviewed>);

#[derive(Debug)]
struct Reviewed {
    cells: [String; 9],
    /// The last use of each service.
    uses: Vec<(String, Timestamp)>,
    sources: Vec<Source>,
}

#[derive(Clone, Debug, Default)]
struct Source {
    kind: &'static str,
    group: String,
    policy: String,
    /// The policy's concurrent versions.
    documents: Vec<Arc<Document>>,
    trust_policy: Option<String>,
    /// The limits of the membership and of the attachment.
    grants: Vec<v1::TimedGrant>,
    in_conflict: bool,
    /// The user is disabled.
    is_suspended: bool,
}

/// Checks the permissions of a review.
///
/// # Errors
/// When the caller lacks one of [`ACTIONS`].
pub fn authorize(identity: &dyn Reader, ctx: &Ctx<'_>) -> Result<(), Error> {
    ACTIONS.into_iter().try_for_each(|action| demand(identity, ctx, action, "*", &Extra::new()))
}

impl Review {
    /// Lists the root user, the users and the roles of the caller's account.
    ///
    /// # Errors
    /// When the caller lacks one of [`ACTIONS`].
    pub fn start(identity: &dyn Reader, ctx: &Ctx<'_>) -> Result<Self, Error> {
        authorize(identity, ctx)?;
        let account = ctx.caller.account;
        let mut ids = vec![UniqueId::root(account)];
        for kind in [UniqueIdKind::User, UniqueIdKind::Role] {
            ids.extend(identity.index().heads(account, kind));
        }
        Ok(Self(ids.into_iter()))
    }

    /// Reads the next principals. Returns `None` after the last one.
    ///
    /// # Errors
    /// When the caller lacks one of [`ACTIONS`].
    pub fn advance(
        &mut self,
        identity: &dyn Reader,
        ctx: &Ctx<'_>,
        limits: &Limits,
    ) -> Result<Option<Part>, Error> {
        authorize(identity, ctx)?;
        let (mut part, mut rows) = (Vec::new(), 0);
        while rows < PART_ROWS
            && let Some(id) = self.0.next()
        {
            let entity = Entity { account: ctx.caller.account, id };
            if id.kind() == Some(UniqueIdKind::Root) || identity.may_exist(entity) {
                let reviewed = Reviewed::read(identity, ctx, limits, entity);
                rows += reviewed.sources.len();
                part.push(reviewed);
            }
        }
        Ok((rows > 0).then_some(Part(part)))
    }
}

impl Part {
    /// Returns a row of [`COLUMNS`] for each principal and source of access.
    pub fn rows(&self) -> Vec<Vec<String>> {
        let (mut rows, mut summaries) = (Vec::new(), BTreeMap::new());
        for Reviewed { cells, uses, sources } in &self.0 {
            for source in sources {
                let texts = source.documents.iter().map(|document| document.text());
                let versions = texts
                    .chain(source.trust_policy.as_deref())
                    .map(|text| summaries.entry(text).or_insert_with(|| summary::of(text)).clone());
                let access = Vec::from_iter(versions).join(" | ");
                rows.push(cells.iter().cloned().chain(source.cells(access, uses)).collect());
            }
        }
        rows
    }
}

impl Reviewed {
    fn read(identity: &dyn Reader, ctx: &Ctx<'_>, limits: &Limits, entity: Entity) -> Self {
        let is_role = entity.id.kind() == Some(UniqueIdKind::Role);
        let (kind, name, arn, created, sources) = if entity.id.kind() == Some(UniqueIdKind::Root) {
            let created = ctx.accounts.0.get(&entity.account).map(|account| account.created);
            let documents = crate::authz::effective::everything().alternatives;
            let all = vec![Source { kind: "root", documents, ..Source::default() }];
            ("root", "<root_account>".to_owned(), Arn::iam(entity.account, "root"), created, all)
        } else {
            let (kind, face) = (if is_role { "role" } else { "user" }, identity.face(entity));
            (kind, face.name, face.arn, Some(face.created), sources(identity, entity, ctx.now))
        };
        let uses = service_access::of(identity, entity).into_iter();
        let uses = Vec::from_iter(uses.filter_map(|(service, actions)| {
            Some((service, service_access::last(&actions, ctx.now)?.at))
        }));
        let mut used = uses.iter().map(|(_, at)| *at).max();
        let mut credentials = <[String; 3]>::default();
        if !is_role {
            let keys = credential_report::keys(identity, entity);
            let times = keys.iter().filter_map(|(.., used)| Some(used.as_ref()?.at));
            let times = times.chain(api_key_use::all(identity, entity).map(|(_, at)| at));
            used = used.max(times.max()).max(last_sign_in(identity, entity));
            let active = keys.iter().filter(|(_, status, _)| *status == Status::Active).count()
                + api_key::usable(identity, entity, ctx.now).len();
            credentials = [
                credential_report::sign_in(identity, entity, limits, ctx.now).state,
                credential_report::has_mfa(identity, entity).to_string(),
                if identity.is_disabled(entity) { 0 } else { active }.to_string(),
            ];
        }
        let (status, [sign_in, mfa, keys]) =
            (credential_report::standing(identity, entity).to_owned(), credentials);
        let (kind, arn) = (kind.to_owned(), arn.to_string());
        let cells = [kind, name, arn, status, sign_in, mfa, keys, time(created), time(used)];
        let mut reviewed = Self { cells, uses, sources };
        let is_disabled = identity.is_disabled(entity);
        reviewed.sources.iter_mut().for_each(|source| source.is_suspended = is_disabled);
        reviewed
    }
}

impl Source {
    fn managed(identity: &dyn Reader, kind: &'static str, policy: PolicyRef) -> Self {
        let source = policy.as_attached(identity);
        let (policy, documents) = (policy.arn(identity), source.alternatives);
        Self { kind, policy, documents, in_conflict: !source.certain, ..Self::default() }
    }

    /// Adds a membership or attachment on which the access depends.
    fn through(
        mut self,
        identity: &dyn Reader,
        link: Link,
        edge: &Read<v1::Tenure>,
        now: Timestamp,
    ) -> Self {
        let grant = timed::show(identity, link, edge, now);
        self.in_conflict |=
            grant.as_ref().map_or(edge.must().is_none(), |it| it.status != "active");
        self.grants.extend(grant);
        self
    }

    fn cells(&self, access: String, uses: &[(String, Timestamp)]) -> [String; 9] {
        let grant = self.grants.iter().min_by_key(|grant| grant.ends_ms);
        let status = match grant {
            _ if self.kind == "none" => "",
            Some(grant) if grant.status == "ended" => "ended",
            _ if self.is_suspended => "disabled",
            _ if self.in_conflict || self.documents.len() > 1 => "conflict",
            Some(_) => "expiring",
            None => "permanent",
        };
        let is_allowed = |service| self.documents.iter().any(|it| it.allows_some_of(service));
        let used = uses.iter().filter(|(service, _)| is_allowed(service.as_str()));
        [
            self.kind.to_owned(),
            self.group.clone(),
            self.policy.clone(),
            access,
            status.to_owned(),
            time(grant.map(|grant| Timestamp::from_ms(grant.ends_ms))),
            grant.map(|grant| grant.reason.clone()).unwrap_or_default(),
            grant.map(|grant| grant.granted_by.clone()).unwrap_or_default(),
            time(used.map(|(_, at)| *at).max()),
        ]
    }
}

fn sources(identity: &dyn Reader, holder: Entity, now: Timestamp) -> Vec<Source> {
    let mut all = policies(identity, holder, now);
    for (target, edge) in identity.read_all(&MEMBERSHIP, holder) {
        let Ok(target) = target.parse() else { continue };
        let group = Entity { id: target, ..holder };
        let (name, mut policies) = (identity.face(group).name, policies(identity, group, now));
        if policies.is_empty() {
            // Conditions can test the membership itself.
            policies.push(Source::default());
        }
        all.extend(policies.into_iter().map(|source| {
            let in_conflict = source.in_conflict || !identity.can_act(group);
            let source = Source { kind: "group", group: name.clone(), in_conflict, ..source };
            source.through(identity, Link { holder, target }, &edge, now)
        }));
    }
    if all.is_empty() {
        all.push(Source { kind: "none", ..Source::default() });
    }
    let boundaries = boundary::may_limit(identity, holder).into_iter().flatten();
    all.extend(boundaries.map(|policy| Source::managed(identity, "boundary", policy)));
    if holder.id.kind() == Some(UniqueIdKind::Role) {
        let trust_policy = Some(role::show(identity, holder).trust_policy);
        all.push(Source { kind: "trust", trust_policy, ..Source::default() });
    }
    all
}

/// Returns the attached and inline policies of a user, role or group.
fn policies(identity: &dyn Reader, holder: Entity, now: Timestamp) -> Vec<Source> {
    let attached = identity.read_all(&ATTACHMENT, holder).into_iter().filter_map(|(id, edge)| {
        let link = Link { holder, target: id.parse().ok()? };
        let policy = PolicyRef::of(Entity { id: link.target, ..holder });
        Some(Source::managed(identity, "attached", policy).through(identity, link, &edge, now))
    });
    let inline = group_layers(identity, holder, now).identity.into_iter().filter_map(|source| {
        let SourceLabel::Inline { name: policy, .. } = source.label else { return None };
        let (documents, in_conflict) = (source.alternatives, !source.certain);
        Some(Source { kind: "inline", policy, documents, in_conflict, ..Source::default() })
    });
    attached.chain(inline).collect()
}

fn time(at: Option<Timestamp>) -> String {
    at.map(|at| at.to_string()).unwrap_or_default()
}
