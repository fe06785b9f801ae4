//! Evaluates an authorization record against every value that the caller's permissions can have.
//!
//! It follows the layers of `authz/effective.rs`. In place of a verdict it returns the sets of
//! concurrent transactions after which the call may be refused.
//!
//! **Invariants.** The result depends only on the set of applied transactions, and only grows with
//! it. A change here is a new merge rule, and needs a new feature level.

mod mirrored;

use std::sync::Arc;

use crdt::{Cause as _, Name, Value, VersionVector, advance};
use model::{Key, KeyRef, UniqueId, UniqueIdKind};
use policy::{Bearing, Context, Document, Request, bearing, keys_read};
use wire::{Message as _, v1};

pub(super) use self::mirrored::may_allow;
use super::{
    Doubts,
    documents::{Documents, Parsed},
    name,
    pinned::{serves_as, tenure},
    possible::{Counts, Outlook},
    reach::slots,
    trust,
    when::{Cause, When},
};
use crate::{
    Merged, Reader,
    authz::{
        privileged::{self, Probe},
        summary::Summary,
    },
    facts::record::{Decision, Record, arn_slots},
    iam::{policy::aws::AwsPolicy, timed::is_grant_write},
    organizations::organization::whole,
    state::{
        entity::{Entity, arn},
        field::{
            self, AWS_POLICY, BOUNDARY, DEFAULT_VERSION, FULL_ACCESS_DETACHED, GUARD_RAIL,
            GUARD_RAIL_EDGE, INLINE_POLICY, MEMBERSHIP, NAME, POLICY_VERSION,
        },
    },
};

/// How many replacements of one permission by another a call outlasts.
pub(super) const REPLACEMENTS_MAX: usize = 3;

/// The part that some policies play in a decision.
struct Sway {
    /// One of them may deny.
    denies: When,
    /// None of them may allow.
    fails: When,
}

impl Sway {
    fn of_nothing() -> Self {
        Self { denies: When::NEVER, fails: When::always() }
    }

    /// Allows and never denies. It is the neutral element of [`Self::or_else`].
    fn of_allow() -> Self {
        Self { denies: When::NEVER, fails: When::NEVER }
    }

    /// Adds policies that apply as well.
    fn beside(self, other: Self) -> Self {
        Self { denies: self.denies.or(&other.denies), fails: self.fails.and(&other.fails) }
    }

    /// Adds a version that can take the place of the others.
    fn or_else(self, (other, when): (Self, When)) -> Self {
        let (denies, fails) = (other.denies.and(&when), other.fails.and(&when));
        Self { denies: self.denies.or(&denies), fails: self.fails.or(&fails) }
    }

    fn refuses(self) -> When {
        self.denies.or(&self.fails)
    }
}

impl Doubts {
    /// Returns true if a new record shows that its call is allowed in the present state.
    pub(in crate::merge) fn confirms(&self, identity: &dyn Merged, record: &Record) -> bool {
        let (state, documents) =
            (identity.state(), &Documents::new(identity.contents(), Parsed::default()));
        let deps = state.vector();
        let outlook = Outlook {
            doubts: self,
            state,
            own: None,
            deps,
            before: deps,
            counts: Counts::Everything,
        };
        refused(outlook, documents, record, 0).is_never()
    }

    /// Returns true if a recheck at this node finds exactly the principal's effective policies,
    /// provided that none of those is in conflict or comes from a grant.
    pub(crate) fn follows_policies(&self, identity: &dyn Reader, principal: Entity) -> bool {
        let account = principal.account;
        let management = identity.organization().map_or(account, |all| all.management());
        let mut groups = identity.read_all(&MEMBERSHIP, principal).into_iter();
        let exists = |id: &str| id.parse().is_ok_and(|id| identity.can_act(Entity { account, id }));
        let places = [whole(), UniqueId::root(account)].into_iter();
        let places = places.filter(|_| account != management).map(|id| (management, id));
        let reached = self.reach(identity.state(), principal).into_iter().chain([principal.id]);
        let mut read = reached.flat_map(|id| [(account, id), (management, id)]).chain(places);
        groups.all(|(id, _)| exists(&id))
            && !read.any(|(of, id)| self.views.has_any_under(&Key::entity_prefix(of, id)))
    }

    /// Returns the causes of doubt about an unstable transaction that has a record or keeps calls.
    pub(super) fn recheck(
        &self,
        (state, documents): (&crdt::State<wire::transaction::Meta>, &Documents<'_>),
        dot: Name,
    ) -> When {
        let Some(transaction) = self.unsettled.get(&dot) else { return When::NEVER };
        let unforgiven = self.unforgiven(dot, transaction);
        let Some(record) = Record::among(transaction.keys.iter()) else { return unforgiven };
        let deps = &transaction.seen(dot);
        let outlook = Outlook {
            doubts: self,
            state,
            own: Some(dot),
            deps,
            before: deps,
            counts: Counts::Everything,
        };
        let found = refused(outlook, documents, &record, REPLACEMENTS_MAX).or(&unforgiven);
        // A cause needs a part. This takes an origin that evaluates policies differently.
        if found.is_always() { When::from_iter([Cause::of(dot, &transaction.meta)]) } else { found }
    }
}

/// Returns true if the transactions that precede a call are enough to refuse one of its decisions.
pub(super) fn is_refused(
    outlook: Outlook<'_>,
    documents: &Documents<'_>,
    record: &Record,
    decision: &Decision,
) -> bool {
    Recheck::new(outlook, documents, record, decision).refused().is_always()
}

/// Returns the condition on which the call may be refused.
///
/// The transactions before a cause may have given the caller another permission. So each cause is
/// examined again with its own past taken as given, up to `depth` times.
pub(super) fn refused(
    outlook: Outlook<'_>,
    documents: &Documents<'_>,
    record: &Record,
    depth: usize,
) -> When {
    let inputs = Outlook { before: outlook.deps, ..outlook };
    let pinned = record.pinned.iter().map(|key| changed(inputs, record, key));
    let recheck = |decision| Recheck::new(outlook, documents, record, decision);
    let counts = |it: &&Decision| !(it.is_optional && outlook.needs_certainty());
    let decisions = record.decisions.iter().filter(counts).map(|decision| {
        let found = recheck(decision).refused();
        if !outlook.needs_certainty() || Probe::of(&decision.action).is_none() {
            return found;
        }
        // The caller may have another permission, which also covers a privileged user.
        let own =
            record.decisions.iter().filter(counts).filter(|it| Probe::of(&it.action).is_none());
        found.and(&When::any(own.map(|it| Recheck { is_promoted: true, ..recheck(it) }.refused())))
    });
    let found = When::any(pinned.chain(decisions));
    if depth == 0 && !outlook.needs_certainty() {
        return found;
    }
    When::any(found.causes().iter().map(|cause| {
        let alone = When::from_iter([cause.clone()]);
        let before = &past_of(outlook, cause);
        if before == outlook.before {
            return alone;
        } else if depth == 0 {
            return When::NEVER;
        }
        alone.and(&refused(Outlook { before, ..outlook }, documents, record, depth - 1))
    }))
}

/// Returns the transactions up to a cause. Only for a transaction with a record does every node
/// know the dependencies on other nodes.
fn past_of(outlook: Outlook<'_>, cause: &Cause) -> VersionVector {
    let mut past = outlook.before.clone();
    for part in cause.parts() {
        let other = outlook.doubts.unsettled.get(&name(&part.dot)).filter(|it| it.has_record());
        let seen = other.into_iter().flat_map(|other| other.seen(name(&part.dot)));
        seen.chain([part.dot]).for_each(|dot| advance(&mut past, dot));
    }
    past
}

/// Returns the condition on which a slot may have a value that the call cannot rely on.
fn changed(outlook: Outlook<'_>, record: &Record, key: &[u8]) -> When {
    let Ok(slot) = KeyRef::from_bytes(key) else { return When::NEVER };
    let (seen, others): (Vec<_>, Vec<_>) =
        outlook.values(key).into_iter().partition(|(_, when)| when.is_always());
    let is_as_good = |value| seen.iter().any(|(old, _)| serves_as(slot.tag, value, *old));
    // Only the removal of a grant certainly ends a session that needs it.
    let refuses = |value: Option<&Value>| match trust::decide(&record.trusts, key, value) {
        Some(admits) => !admits,
        None if outlook.needs_certainty() && record.pinned.iter().any(|it| **it == *key) => {
            value.is_none() && field::rules(slot.tag).can_end()
        }
        None => true,
    };
    let others = others.into_iter().filter(|(value, _)| !is_as_good(*value) && refuses(*value));
    When::any(others.map(|(_, when)| when)).or(&outlook.contested(slot.id, |key| *key == slot))
}

pub(super) fn text(value: Option<&Value>) -> Option<String> {
    Some(v1::Text::decode(&**value?).ok()?.text)
}

/// Returns the ARNs that the resource can have.
fn arns(outlook: Outlook<'_>, decision: &Decision) -> Vec<(String, When)> {
    let mut all = vec![(decision.resource.clone(), When::always())];
    let Some(entity) = decision.renamable() else { return all };
    let [names, paths] = arn_slots(entity).map(|key| outlook.values(&key));
    let kind = entity.id.kind().unwrap_or(UniqueIdKind::User);
    for (name, named) in &names {
        for (path, moved) in &paths {
            let when = named.and(moved);
            if let Some((name, path)) = text(*name).zip(text(*path)).filter(|_| !when.is_always()) {
                all.push((arn(entity.account, kind, &path, &name).to_string(), when));
            }
        }
    }
    all
}

/// One decision under review.
struct Recheck<'a> {
    outlook: Outlook<'a>,
    /// The outlook from which the recorded keys and the resource were read.
    inputs: Outlook<'a>,
    documents: &'a Documents<'a>,
    record: &'a Record,
    decision: &'a Decision,
    resources: Vec<(String, When)>,
    /// True if `Allow` and `Deny` change places, as [`mirrored`] explains.
    is_mirrored: bool,
    /// True if the call's target counts as privileged.
    is_promoted: bool,
}

impl<'a> Recheck<'a> {
    fn new(
        outlook: Outlook<'a>,
        documents: &'a Documents<'a>,
        record: &'a Record,
        decision: &'a Decision,
    ) -> Self {
        let inputs = Outlook { before: outlook.deps, ..outlook };
        let (resources, is_mirrored, is_promoted) = (arns(inputs, decision), false, false);
        Self { outlook, inputs, documents, record, decision, resources, is_mirrored, is_promoted }
    }

    fn refused(&self) -> When {
        let Decision { principal, is_bound, is_granted, .. } = *self.decision;
        if Probe::of(&self.decision.action).is_some() {
            return self.holder(principal).denies;
        }
        let places = [whole(), UniqueId::root(principal.account)].into_iter().filter(|_| is_bound);
        let by_scps = When::any(places.map(|id| self.scps(id).refuses()));
        if principal.id.kind() == Some(UniqueIdKind::Root) {
            return by_scps;
        }
        let own = self.holder(principal);
        let own = if is_granted { own.denies } else { own.refuses() };
        let boundaries = self.outlook.values(&BOUNDARY.key(principal.account, principal.id));
        let limit = |(value, when): (Option<&Value>, When)| {
            let id = text(Some(value?)).and_then(|id| id.parse().ok());
            Some(id.map_or_else(When::always, |id| self.policy(id).refuses()).and(&when))
        };
        let own = own.or(&self.removed_by_name(principal.id));
        by_scps.or(&own).or(&When::any(boundaries.into_iter().filter_map(limit)))
    }

    /// The policies of a user, a role or a group.
    fn holder(&self, holder: Entity) -> Sway {
        let inline = self.slots(holder, INLINE_POLICY.tag()).map(|key| self.document_in(&key));
        let linked = field::tenures().map(|link| link.tag()).flat_map(|tag| {
            // Groups do not nest.
            let is_group = holder.id.kind() == Some(UniqueIdKind::Group);
            self.slots(holder, tag).filter(move |_| !(is_group && tag == MEMBERSHIP.tag()))
        });
        let linked = linked.filter_map(|key| {
            let id: UniqueId = KeyRef::from_bytes(&key).ok()?.qualifier.parse().ok()?;
            let target = match id.kind() {
                Some(UniqueIdKind::Group) => {
                    self.if_exists(id, self.holder(Entity { id, ..holder }))
                }
                _ => self.policy(id),
            };
            Some(self.through(&key, target))
        });
        self.unless_contested(
            holder.id,
            inline.chain(linked).fold(Sway::of_nothing(), Sway::beside),
        )
    }

    /// The SCPs that are attached to the organization's root, or to an account.
    fn scps(&self, place: UniqueId) -> Sway {
        let account = self.record.management;
        let detached = self.outlook.values(&FULL_ACCESS_DETACHED.key(account, place)).into_iter();
        let full_access = detached.map(|(value, when)| {
            (self.sway(if value.is_some() { Bearing::Silent } else { Bearing::Allows }), when)
        });
        let full_access = full_access.fold(Sway::of_allow(), Sway::or_else);
        let edges = self.slots(Entity { account, id: place }, GUARD_RAIL_EDGE.tag());
        let attached = edges.filter_map(|key| {
            let id = KeyRef::from_bytes(&key).ok()?.qualifier;
            Some(self.through(&key, self.document_in(&GUARD_RAIL.key_of(account, whole(), id))))
        });
        self.unless_contested(place, attached.fold(full_access, Sway::beside))
    }

    fn policy(&self, id: UniqueId) -> Sway {
        if let Some(policy) = AwsPolicy::of(id) {
            let key = AWS_POLICY.key(self.record.management, id);
            let built_in = policy.built_in().map(|policy| &policy.parsed);
            return self
                .unless_contested(id, self.any_of(&key, self.outlook.values(&key), built_in));
        }
        let account = self.decision.principal.account;
        if self.summary(&POLICY_VERSION.key(account, id)).is_some_and(Summary::is_silent) {
            return self.unless_contested(id, Sway::of_nothing());
        }
        let version = |(default, when): (Option<&Value>, When)| {
            let Some(version) = text(default) else { return (Sway::of_nothing(), when) };
            let key = POLICY_VERSION.key_of(account, id, &version);
            // No call can delete the default version, or make a missing one the default.
            let mut values = self.outlook.values_by(&key, |sibling| sibling.value.is_some());
            values.retain(|(value, _)| value.is_some() || when.is_always());
            (self.any_of(&key, values, None), when)
        };
        let defaults = self.outlook.values(&DEFAULT_VERSION.key(account, id)).into_iter();
        let sway = defaults.map(version).fold(Sway::of_allow(), Sway::or_else);
        self.if_exists(id, self.unless_contested(id, sway))
    }

    fn document_in(&self, key: &[u8]) -> Sway {
        match self.summary(key) {
            Some(summary) if summary.is_silent() => Sway::of_nothing(),
            Some(summary) if summary.allows_all() && !self.is_mirrored => {
                self.any_of(key, self.outlook.earlier(key), None)
            }
            Some(_) | None => self.any_of(key, self.outlook.values(key), None),
        }
    }

    /// Returns `None` at the origin, which has no concurrent values to skip.
    fn summary(&self, key: &[u8]) -> Option<Summary> {
        let Outlook { doubts, state, own, .. } = self.outlook;
        own.map(|_| self.documents.summary((doubts, state), key, &self.decision.action))
    }

    /// The documents that a slot can hold. `fallback` applies while it is empty.
    fn any_of(
        &self,
        key: &[u8],
        values: Vec<(Option<&Value>, When)>,
        fallback: Option<&Arc<Document>>,
    ) -> Sway {
        let version = |(value, when): (Option<&Value>, When)| {
            let document = value.map(|value| self.documents.get(key, value));
            let document = document.as_ref().or(fallback);
            (document.map_or_else(Sway::of_nothing, |document| self.document(document)), when)
        };
        values.into_iter().map(version).fold(Sway::of_allow(), Sway::or_else)
    }

    /// Evaluates one document on each ARN. A key whose slot may have changed is then unknown.
    fn document(&self, document: &Arc<Document>) -> Sway {
        let Decision { action, keys, .. } = self.decision;
        // INVARIANT: a summary must predict the result exactly, because each node has its own.
        let summary = Summary::of(self.documents.powers, document, action);
        match summary {
            summary if summary.is_silent() => return Sway::of_nothing(),
            summary if summary.allows_all() => return self.sway(Bearing::Allows),
            _ => {}
        }
        if let Some(probe) = Probe::of(action) {
            let (powers, seen) = (self.documents.powers, &self.decision.resource);
            let denies = match self.outlook.needs_certainty() {
                true => probe.has_power_in(powers, document, seen),
                false => probe.is_exceeded_by(powers, document, seen),
            };
            return Sway { denies: When::always_if(denies), fails: When::always() };
        }
        let (mut recorded, mut stale, mut is_stale) = (Context::new(), Vec::new(), When::NEVER);
        let mut lacks_key = false;
        for key in keys_read(document, action) {
            let Some(values) = keys.get(key) else {
                recorded.insert_unknown(key);
                lacks_key = true;
                continue;
            };
            if self.is_promoted && key == privileged::KEY {
                recorded.insert_many(key, ["true"]);
                continue;
            }
            recorded.insert_many(key, values);
            for slot in self.decision.slots_of(key) {
                stale.push(key);
                is_stale = is_stale.or(&changed(self.inputs, self.record, &slot));
            }
        }
        let mut contexts = vec![(recorded.clone(), lacks_key, When::always())];
        if !is_stale.is_never() {
            stale.into_iter().for_each(|key| recorded.insert_unknown(key));
            contexts.push((recorded, true, is_stale));
        }
        let cases = self.resources.iter().flat_map(|(resource, named)| {
            contexts.iter().map(move |(context, has_unknown, when)| {
                // The evaluator reads an unknown key against the caller, and these two must not.
                let is_lenient = self.is_mirrored || self.outlook.needs_certainty();
                let found = match (is_lenient && *has_unknown, summary.may_allow) {
                    (true, true) => Bearing::Allows,
                    (true, false) => Bearing::Silent,
                    (false, _) => bearing(document, &Request { action, resource, context }),
                };
                (self.sway(found), named.and(when))
            })
        });
        cases.fold(Sway::of_allow(), Sway::or_else)
    }

    fn sway(&self, found: Bearing) -> Sway {
        let [denies, holds] = match self.is_mirrored {
            true => [Bearing::Allows, Bearing::Denies],
            false => [Bearing::Denies, Bearing::Allows],
        };
        Sway { denies: When::always_if(found == denies), fails: When::always_if(found != holds) }
    }

    /// Applies the membership or attachment that leads to some policies.
    fn through(&self, link: &[u8], target: Sway) -> Sway {
        if target.denies.is_never() && target.fails.is_always() {
            return target;
        }
        // A credential must not come to outlast a grant that it would have needed.
        let may_end = !self.record.issues || self.record.pinned.iter().any(|key| **key == *link);
        let allows = |value| {
            let is_active = |ends_ms| may_end && self.record.at.ms() < ends_ms;
            tenure(value).is_some_and(|tenure| tenure.ends_ms == 0 || is_active(tenure.ends_ms))
        };
        let (mut present, mut fails) = (When::NEVER, target.fails);
        for (value, when) in self.outlook.values(link) {
            if value.is_some() {
                present = present.or(&when);
            }
            if !allows(value) {
                fails = fails.or(&when);
            } else if is_grant_write(link, value.map(|it| &**it)) {
                let lost = self.outlook.lost_grant(link, self.record.counts_copied_ends);
                fails = fails.or(&when.and(&lost));
            }
        }
        Sway { denies: target.denies.and(&present), fails }
    }

    fn if_exists(&self, id: UniqueId, Sway { denies, fails }: Sway) -> Sway {
        let is_excluded = When::always_if(self.record.excluded.contains(&id));
        let is_gone = self.outlook.missing(id).or(&self.removed_by_name(id));
        Sway { denies, fails: fails.or(&is_excluded).or(&is_gone) }
    }

    /// Returns the condition on which a missed removal reaches an entity under a new name.
    fn removed_by_name(&self, id: UniqueId) -> When {
        self.outlook.missed_removal(&NAME.key(self.decision.principal.account, id))
    }

    fn unless_contested(&self, id: UniqueId, Sway { denies, fails }: Sway) -> Sway {
        let contested = self.outlook.contested(id, |key| field::rules(key.tag).is_permission());
        let fails = if self.is_mirrored { fails.or(&contested) } else { fails };
        Sway { denies: denies.or(&contested), fails }
    }

    fn slots(&self, holder: Entity, tag: u16) -> impl Iterator<Item = Box<[u8]>> {
        slots(self.outlook.state, holder, tag).into_iter()
    }
}
