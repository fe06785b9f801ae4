//! The policies that apply to a principal: its own, its groups', its session's.
//!
//! **Invariants.** Every policy that may apply is here, with every side of its documents. It is
//! certain only if each edge on the way to it, and the existence of what the edge leads to, is
//! uncontested, and nothing else has the name of that. An edge that has ended is not certain.
//!
//! **Must not know:** what is asked.

use std::sync::{Arc, LazyLock};

use model::{Timestamp, UniqueId};
use policy::{Context, Document, DocumentKind, Layers, Source, SourceLabel, facts};
use wire::v1;

use super::principal::{Caller, Session};
use crate::{
    Reader,
    iam::{
        boundary,
        policy::aws::AwsPolicy,
        timed::{Link, may_be_lost},
    },
    organizations::scp,
    state::{
        entity::Entity,
        field::{
            ATTACHMENT, DEFAULT_VERSION, INLINE_POLICY, MEMBERSHIP, NAME, POLICY_VERSION,
            readings::{Term, Unanimous},
        },
        index::deny_all,
    },
    sts::{delegation::session::limit, scoped},
};

/// What an attachment leads to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PolicyRef {
    /// One that every account has.
    Managed(AwsPolicy),
    /// One of the account.
    Customer(Entity),
}

impl PolicyRef {
    /// The policy of a unique id.
    pub(crate) fn of(entity: Entity) -> Self {
        AwsPolicy::of(entity.id).map_or(Self::Customer(entity), Self::Managed)
    }

    /// It, if it is of the account.
    pub(crate) fn customer(self) -> Option<Entity> {
        match self {
            Self::Managed(_) => None,
            Self::Customer(entity) => Some(entity),
        }
    }

    /// Its ARN.
    pub(crate) fn arn(&self, identity: &dyn Reader) -> String {
        match self {
            Self::Managed(policy) => policy.arn(identity),
            Self::Customer(entity) => identity.face(*entity).arn.to_string(),
        }
    }

    /// Its name.
    pub(crate) fn name(&self, identity: &dyn Reader) -> String {
        match self {
            Self::Managed(policy) => policy.path_and_name(identity).1,
            Self::Customer(entity) => identity.face(*entity).name,
        }
    }

    /// Its path.
    pub(crate) fn path(&self, identity: &dyn Reader) -> String {
        match self {
            Self::Managed(policy) => policy.path_and_name(identity).0,
            Self::Customer(entity) => identity.face(*entity).path,
        }
    }

    /// Its unique id.
    pub(crate) fn id(&self) -> UniqueId {
        match self {
            Self::Managed(policy) => policy.id(),
            Self::Customer(entity) => entity.id,
        }
    }

    /// What it may say: each side of each default version that it may have.
    pub(crate) fn documents(&self, identity: &dyn Reader) -> Vec<Arc<Document>> {
        self.source(identity, Certainty::May).alternatives
    }

    /// Returns the policy as it applies to a principal that has it attached.
    pub(crate) fn as_attached(&self, identity: &dyn Reader) -> Source {
        self.source(identity, Certainty::Must)
    }

    /// The policy as it limits a session. One that is gone, or may be, denies everything: what it
    /// would have forbidden nobody knows.
    fn limit(&self, identity: &dyn Reader) -> Source {
        let source = self.source(identity, Certainty::Must);
        if source.certain {
            return source;
        }
        let alternatives = vec![deny_all(DocumentKind::Session)];
        Source { label: source.label, certain: true, alternatives }
    }

    /// The policy as it applies through an edge.
    fn source(&self, identity: &dyn Reader, edge: Certainty) -> Source {
        match self {
            Self::Managed(policy) => {
                let source = policy.source(identity);
                Source { certain: source.certain && edge == Certainty::Must, ..source }
            }
            Self::Customer(entity) => {
                let label = SourceLabel::Managed { arn: self.arn(identity) };
                let mut source = Source { label, certain: false, alternatives: Vec::new() };
                let default = identity.narrow(&DEFAULT_VERSION, *entity);
                let mut certain = edge.and(Certainty::of(identity.can_act(*entity)));
                // INVARIANT: each default it may have is an alternative, so that all must allow.
                for version in &default.values {
                    let sides = identity.document(&POLICY_VERSION, *entity, &version.text);
                    certain = certain.and(add_sides(&mut source.alternatives, sides));
                }
                source.certain = certain == Certainty::Must && default.is_certain;
                source
            }
        }
    }
}

/// Whether something is beyond doubt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Certainty {
    /// It is.
    Must,
    /// It may be.
    May,
}

impl Certainty {
    fn of(must: bool) -> Self {
        if must { Self::Must } else { Self::May }
    }

    fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Must, Self::Must) => Self::Must,
            (Self::Must | Self::May, Self::Must | Self::May) => Self::May,
        }
    }
}

/// Adds the documents of a slot; certain unless the slot may be empty.
fn add_sides(
    alternatives: &mut Vec<Arc<Document>>,
    sides: &[Option<Arc<crate::state::index::StoredDocument>>],
) -> Certainty {
    let (versions, is_certain) = Unanimous::of_parsed(sides);
    alternatives.extend(versions.map(|stored| Arc::clone(&stored.document)));
    Certainty::of(is_certain)
}

/// The part of a membership or an attachment that applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Applies {
    Whole,
    Denies,
    /// As after its removal.
    Nothing,
}

/// Decides how each grant applies.
pub(crate) type Grants<'a> = dyn FnMut(Link, &v1::Tenure) -> Applies + 'a;

impl Applies {
    /// The rule of every decision.
    pub(crate) fn at(now: Timestamp, tenure: &v1::Tenure) -> Self {
        if now.ms() < tenure.ends_ms { Self::Whole } else { Self::Denies }
    }

    fn of(identity: &dyn Reader, link: Link, term: &Term, grants: &mut Grants<'_>) -> Self {
        match term {
            Term::Permanent => Self::Whole,
            Term::Until(_) if may_be_lost(identity, &link.key()) => Self::Denies,
            Term::Until(tenure) => grants(link, tenure),
            Term::Never => Self::Denies,
        }
    }
}

/// Returns the layers that decide on a principal; `None` for a root user that no policy limits.
pub(crate) fn layers(identity: &dyn Reader, caller: &Caller, now: Timestamp) -> Option<Layers> {
    layers_with(identity, caller, &mut |_, tenure| Applies::at(now, tenure))
}

/// Returns the [`layers`] that hold until the first of the principal's grants ends, and that end.
pub(crate) fn layers_until(
    identity: &dyn Reader,
    caller: &Caller,
) -> Option<(Layers, Option<Timestamp>)> {
    let mut ends = Vec::new();
    let layers = layers_with(identity, caller, &mut |_, tenure| {
        ends.push(Timestamp::from_ms(tenure.ends_ms));
        Applies::Whole
    });
    Some((layers?, ends.into_iter().min()))
}

/// Returns the result of `read` with all stored grants, and then after each end that it meets.
pub(crate) fn over_grant_ends<T>(
    mut read: impl FnMut(&mut Grants<'_>) -> T,
) -> Vec<(Timestamp, T)> {
    let (mut all, mut next) = (Vec::new(), Some(0));
    while let Some(from) = next.take() {
        let result = read(&mut |_, &v1::Tenure { ends_ms, .. }| {
            if ends_ms <= from {
                return Applies::Nothing;
            }
            next = Some(next.map_or(ends_ms, |other: u64| other.min(ends_ms)));
            Applies::Whole
        });
        all.push((Timestamp::from_ms(from), result));
    }
    all
}

/// Returns the [`layers`] with a given rule for grants.
pub(crate) fn layers_with(
    identity: &dyn Reader,
    caller: &Caller,
    grants: &mut Grants<'_>,
) -> Option<Layers> {
    let session =
        caller.session.as_ref().and_then(|session| session_layer(identity, caller, session));
    let guard_rails = scp::limits(identity, caller);
    let Some(entity) = caller.entity() else {
        // Root may do everything, but for what limits its session and its account.
        if session.is_none() && guard_rails.is_none() {
            return None;
        }
        let identity = vec![everything()];
        return Some(Layers { identity, session, guard_rails, ..Layers::default() });
    };
    let mut sources = Vec::new();
    own_sources(identity, (entity, Certainty::Must), grants, &mut sources);
    for group in groups(identity, entity, grants) {
        own_sources(identity, group, grants, &mut sources);
    }
    let boundary = boundary_layer(identity, entity);
    Some(Layers { identity: sources, boundary, session, guard_rails, resource: None })
}

/// Returns the groups that a user may be in.
fn groups(
    identity: &dyn Reader,
    entity: Entity,
    grants: &mut Grants<'_>,
) -> Vec<(Entity, Certainty)> {
    let mut groups = Vec::new();
    let stored = identity.narrow_all(&MEMBERSHIP, entity).into_iter();
    let stored = stored.filter_map(|(id, edge)| Some((id.parse().ok()?, edge)));
    for (id, edge) in stored {
        let group = Entity { account: entity.account, id };
        let applies = Applies::of(identity, Link { holder: entity, target: id }, &edge, grants);
        if applies == Applies::Nothing || !identity.may_exist(group) {
            continue;
        }
        let is_member = applies == Applies::Whole;
        let certain = Certainty::of(is_member && identity.can_act(group));
        groups.push((group, certain));
        groups.extend(
            identity.doubts().twins(identity, group).into_iter().map(|twin| (twin, Certainty::May)),
        );
    }
    groups
}

/// Sets the condition keys of a principal's groups. A group counts as its policies would.
pub(crate) fn insert_groups(
    context: &mut Context,
    identity: &dyn Reader,
    caller: &Caller,
    now: Timestamp,
) {
    let Some(entity) = caller.entity() else { return };
    let (mut names, mut ids) = <([Vec<String>; 2], [Vec<String>; 2])>::default();
    let grants: &mut Grants<'_> = &mut |_, tenure| Applies::at(now, tenure);
    for (group, certainty) in groups(identity, entity, grants) {
        let (name, is_open) = (identity.narrow(&NAME, group), certainty == Certainty::May);
        let ids = if is_open { &mut ids[1] } else { &mut ids[0] };
        ids.push(group.id.to_string());
        let names = if is_open || name.only().is_none() { &mut names[1] } else { &mut names[0] };
        names.extend(name.values.into_iter().map(|name| name.text));
    }
    for (key, [certain, possible]) in [(facts::GROUPS, names), (facts::GROUP_IDS, ids)] {
        context.insert_partial(key, certain, possible);
    }
}

/// What root may do, as a policy.
pub(crate) fn everything() -> Source {
    static ALL: LazyLock<Source> = LazyLock::new(|| {
        let mut managed = policy::managed().iter();
        let all = managed.find(|policy| policy.name == "AdministratorAccess");
        let all = all.expect("it is one of the managed policies");
        // INVARIANT: always the built-in document, so that no load can restrict a root user.
        let label = SourceLabel::Managed { arn: all.arn() };
        Source { label, certain: true, alternatives: vec![Arc::clone(&all.parsed)] }
    });
    ALL.clone()
}

/// The policies of a group, for a question about the group itself.
pub(crate) fn group_layers(identity: &dyn Reader, group: Entity, now: Timestamp) -> Layers {
    group_layers_with(identity, group, &mut |_, tenure| Applies::at(now, tenure))
}

/// Returns [`group_layers`] with a given rule for grants.
pub(crate) fn group_layers_with(
    identity: &dyn Reader,
    group: Entity,
    grants: &mut Grants<'_>,
) -> Layers {
    let mut layers = Layers::default();
    own_sources(identity, (group, Certainty::Must), grants, &mut layers.identity);
    layers
}

/// Every permissions boundary that a user or role may have; `None` if there is none. One whose
/// policy is gone, or may be, allows nothing.
fn boundary_layer(identity: &dyn Reader, owner: Entity) -> Option<Vec<Source>> {
    let limits = boundary::may_limit(identity, owner);
    let source = |policy: &Option<PolicyRef>| match policy {
        Some(policy) => policy.source(identity, Certainty::Must),
        None => {
            let label = SourceLabel::Managed { arn: String::new() };
            Source { label, certain: false, alternatives: Vec::new() }
        }
    };
    (!limits.is_empty()).then(|| limits.iter().map(source).collect())
}

/// The policies of a user, group or role itself.
fn own_sources(
    identity: &dyn Reader,
    (owner, certain): (Entity, Certainty),
    grants: &mut Grants<'_>,
    sources: &mut Vec<Source>,
) {
    let stored = identity.narrow_all(&ATTACHMENT, owner).into_iter().filter_map(|(id, edge)| {
        let id = id.parse().ok()?;
        Some((PolicyRef::of(Entity { account: owner.account, id }), edge))
    });
    for (policy, edge) in stored {
        let applies =
            Applies::of(identity, Link { holder: owner, target: policy.id() }, &edge, grants);
        let edge = certain.and(Certainty::of(applies == Applies::Whole));
        if applies != Applies::Nothing {
            sources.push(policy.source(identity, edge));
            let twins =
                policy.customer().into_iter().flat_map(|it| identity.doubts().twins(identity, it));
            sources.extend(twins.map(|it| PolicyRef::of(it).source(identity, Certainty::May)));
        }
    }
    let inline = identity.documents(&INLINE_POLICY, owner);
    if inline.is_empty() {
        return;
    }
    let owner_arn = identity.face(owner).arn.to_string();
    for (fold, sides) in inline {
        let stored = sides.iter().flatten().next();
        let name = stored.map_or_else(|| fold.to_string(), |stored| stored.message.name.clone());
        let label = SourceLabel::Inline { owner_arn: owner_arn.clone(), name };
        let mut source = Source { label, certain: false, alternatives: Vec::new() };
        let exists = add_sides(&mut source.alternatives, &sides);
        source.certain = certain.and(exists) == Certainty::Must;
        sources.push(source);
    }
}

/// Returns the session policies, narrowed by any scope-down policies.
pub(crate) fn session_layer(
    identity: &dyn Reader,
    caller: &Caller,
    session: &Session,
) -> Option<Vec<Source>> {
    scoped::narrow(given_policies(identity, caller, session), &session.scope_policies)
}

/// The policies that were given when the session was made; `None` if there were none, which
/// leaves a federated user without permissions.
fn given_policies(
    identity: &dyn Reader,
    caller: &Caller,
    session: &Session,
) -> Option<Vec<Source>> {
    let Session { policies, policy_ids, delegation, .. } = session;
    if let Some(delegation) = delegation {
        return Some(vec![limit(identity, delegation)]);
    }
    if policies.is_empty() && policy_ids.is_empty() {
        return caller.federated_name().map(|_| Vec::new());
    }
    let given = policies.iter().map(|document| Source {
        label: SourceLabel::Session,
        certain: true,
        alternatives: vec![Arc::clone(document)],
    });
    let managed = policy_ids
        .iter()
        .map(|id| PolicyRef::of(Entity { account: caller.account, id: *id }).limit(identity));
    Some(given.chain(managed).collect())
}
