//! Evaluates an authorization record against every value that the caller's permissions can have.

use std::sync::Arc;

use crdt::Value;
use identity::observe;
use model::{AccountId, Key, UniqueId, UniqueIdKind as Kind};
use policy::{Bearing, Context, Document, Effect, Request, bearing, bears_on, keys_read};
use wire::v1::{self, authorization_record::Decision};

use super::{
    Model, Set, Tx,
    compare::{decode, entity, is, organization, slot, text},
    marker::Marker,
    markers::PERMISSIONS,
};

/// The state in which a transaction might have run.
#[derive(Clone, Copy)]
pub(super) struct Outlook<'a> {
    pub(super) model: &'a Model,
    pub(super) tx: &'a Tx,
    /// The transactions that precede it. They include its past.
    pub(super) before: Set,
    /// The concurrent transactions that may precede it.
    pub(super) maybe: Set,
    /// True if `Allow` and `Deny` change places: a [`Sway`] then tells "may allow" and "must deny".
    pub(super) is_mirrored: bool,
}

/// The part that some policies can play in a decision.
#[derive(Clone, Copy, Default)]
struct Sway {
    may_deny: bool,
    must_allow: bool,
}

/// Returns true if the transactions `by` may refuse the recorded decisions of `tx`.
pub(super) fn refuses(model: &Model, by: Set, tx: &Tx) -> bool {
    let maybe = by & tx.concurrent;
    let outlook = Outlook { model, tx, before: tx.past, maybe, is_mirrored: false };
    tx.record.is_some() && maybe != 0 && outlook.refuses(3)
}

impl<'a> Outlook<'a> {
    /// A cause's own past may hold a replacement, as in "attach B, then detach A". So each cause is
    /// examined again with that past taken as given, up to `depth` times.
    fn refuses(self, depth: u32) -> bool {
        let holds = |maybe| {
            let (outlook, record) = (Self { maybe, ..self }, self.record());
            record.pinned.iter().any(|key| outlook.has_changed(&Key::from_bytes(key).unwrap()))
                || record.decisions.iter().any(|decision| outlook.denies(decision))
        };
        self.model.causes(self.maybe, holds).into_iter().any(|cause| {
            // Every node knows the whole past only of a transaction with a record.
            let past = |it: &Tx| if it.record.is_some() { it.past } else { it.own_past };
            let before = self.model.each(cause).fold(self.before | cause, |all, it| all | past(it));
            depth == 0 || before == self.before || Self { before, ..self }.refuses(depth - 1)
        })
    }

    /// Returns true if the caller's own policies, its boundary or an SCP may refuse a request.
    pub(super) fn denies(self, asked: &Decision) -> bool {
        let (account, id) = entity(asked.account, &asked.principal);
        if observe::Probe::of(&asked.action).is_some() {
            return self.holder(asked, account, id).may_deny;
        }
        let refuses = |it: Sway| it.may_deny || !it.must_allow;
        let mut places = [organization(), UniqueId::root(account)].into_iter();
        let boundaries = self.values(&slot(account, id, "BOUNDARY", ""));
        let mut boundaries = boundaries.iter().filter_map(text).map(|it| it.parse().unwrap());
        let own = || self.holder(asked, account, id).beside(Sway::allows(asked.is_granted));
        asked.is_bound && places.any(|id| refuses(self.holder(asked, self.management(), id)))
            || id.kind() != Some(Kind::Root)
                && (refuses(own())
                    || self.is_missed(&slot(account, id, "NAME", ""))
                    || boundaries.any(|policy| refuses(self.shared(asked, account, policy))))
    }

    /// Returns true if the SCPs, the caller's own policies and its boundary may all allow a request.
    pub(super) fn may_allow(mut self, asked: &Decision) -> bool {
        self.is_mirrored = true;
        let (account, id) = entity(asked.account, &asked.principal);
        let admits = |it: Sway| it.may_deny && !it.must_allow;
        let mut places = [organization(), UniqueId::root(account)].into_iter();
        let own = || Sway { may_deny: asked.is_granted, must_allow: false };
        let is_within = |boundary| {
            text(boundary).is_none_or(|it| admits(self.shared(asked, account, it.parse().unwrap())))
        };
        let boundaries = self.values(&slot(account, id, "BOUNDARY", ""));
        (!asked.is_bound || places.all(|id| admits(self.holder(asked, self.management(), id))))
            && (id.kind() == Some(Kind::Root)
                || admits(self.holder(asked, account, id).beside(own()))
                    && boundaries.iter().any(is_within))
    }

    /// The policies of a user, role or group, or the SCPs of a place in the organization.
    fn holder(self, asked: &Decision, account: AccountId, id: UniqueId) -> Sway {
        let detached = self.values(&slot(account, id, "FULL_ACCESS_DETACHED", ""));
        let has_all = |it: &Option<Value>| id.kind() == Some(Kind::Root) && it.is_none();
        let found = |it| if has_all(it) { Bearing::Allows } else { Bearing::Silent };
        let full_access = Sway::one_of(detached.iter().map(|it| self.sway(found(it))));
        let slots = |fields| self.model.slots(account, id, fields);
        let of_slot = |key: &Key| self.documents(asked, key, self.values(key), None);
        let inline = slots("INLINE_POLICY").map(of_slot);
        let linked = slots("ATTACHMENT MEMBERSHIP GUARD_RAIL_EDGE").map(|link| {
            let target = match link.field.qualifier.parse() {
                Ok(id) => self.shared(asked, account, id),
                Err(_) => {
                    of_slot(&slot(account, organization(), "GUARD_RAIL", &link.field.qualifier))
                }
            };
            let may_deny = target.may_deny && self.values(link).iter().any(Option::is_some);
            Sway { may_deny, must_allow: target.must_allow && self.holds(link) }
        });
        self.unless_contested(id, inline.chain(linked).fold(full_access, Sway::beside))
    }

    fn unless_contested(self, id: UniqueId, sway: Sway) -> Sway {
        match self.is_contested(|key| key.id == id && is(key, PERMISSIONS)) {
            true => Sway { may_deny: true, must_allow: sway.must_allow && !self.is_mirrored },
            false => sway,
        }
    }

    fn sway(self, found: Bearing) -> Sway {
        let (denies, allows) = (found == Bearing::Denies, found == Bearing::Allows);
        match self.is_mirrored {
            true => Sway { may_deny: allows, must_allow: denies },
            false => Sway { may_deny: denies, must_allow: allows },
        }
    }

    /// A group or a managed policy.
    fn shared(self, asked: &Decision, account: AccountId, id: UniqueId) -> Sway {
        if let Some(built_in) = observe::aws_policy(id) {
            let key = slot(self.management(), id, "AWS_POLICY", "");
            let own = self.documents(asked, &key, self.values(&key), built_in);
            return self.unless_contested(id, own);
        }
        let default = slot(account, id, "DEFAULT_VERSION", "");
        let of_version = |version: Option<Value>| {
            let Some(name) = text(&version) else { return Sway::default() };
            let key = slot(account, id, "POLICY_VERSION", &name);
            // No call can delete the default version, or make a missing one the default.
            let may_lack =
                self.certain(&default).contains(&version) && self.earlier(&key).contains(&None);
            let values = self.values(&key).into_iter().filter(|it| it.is_some() || may_lack);
            self.documents(asked, &key, values.collect(), None)
        };
        let versions = Sway::one_of(self.values(&default).into_iter().map(of_version));
        let mut sway = self.holder(asked, account, id).beside(self.unless_contested(id, versions));
        sway.must_allow &= !self.record().excluded.contains(&id.to_string())
            && !self.may_not_exist(id)
            && !self.is_missed(&slot(account, id, "NAME", ""));
        sway
    }

    /// Evaluates each possible document on each possible ARN. A key that may have changed is unknown.
    fn documents(
        self,
        asked: &Decision,
        key: &Key,
        values: Vec<Option<Value>>,
        fallback: Option<Arc<Document>>,
    ) -> Sway {
        Sway::one_of(values.into_iter().map(|value| {
            let document = value.map(|it| observe::document(key.field.tag, &it));
            let Some(document) = document.or(fallback.clone()) else { return Sway::default() };
            if let Some(probe) = observe::Probe::of(&asked.action) {
                return Sway {
                    may_deny: probe.is_exceeded_by(
                        &identity::ACTIONS.powers,
                        &document,
                        &asked.resource,
                    ),
                    must_allow: false,
                };
            }
            let (action, mut context) = (&asked.action, Context::new());
            let keys = keys_read(&document, action).into_iter();
            let keys = Vec::from_iter(keys.map(|it| (it, observe::recorded(asked, it))));
            let recorded = keys.iter().filter(|it| it.1.is_some());
            let is_stale =
                recorded.flat_map(|it| sources(asked, it.0)).any(|it| self.has_changed(&it));
            for (key, values) in keys {
                match values.filter(|_| !is_stale || sources(asked, key).is_empty()) {
                    Some(values) => context.insert_many(key, values),
                    None if self.is_mirrored => {
                        let may_deny = bears_on(&document, Effect::Allow, action);
                        return Sway { may_deny, must_allow: false };
                    }
                    None => context.insert_unknown(key),
                }
            }
            Sway::one_of(self.resources(asked).iter().map(|resource| {
                self.sway(bearing(&document, &Request { action, resource, context: &context }))
            }))
        }))
    }

    fn resources(self, asked: &Decision) -> Vec<String> {
        let (mut all, inputs) =
            (vec![asked.resource.clone()], Self { before: self.tx.past, ..self });
        let Some(target) = asked.target.as_ref().filter(|it| it.is_resource) else { return all };
        let (account, id) = entity(target.account, &target.id);
        let [paths, names] = ["PATH", "NAME"].map(|field| slot(account, id, field, ""));
        for path in inputs.values(&paths) {
            for name in inputs.values(&names) {
                let is_seen = inputs.certain(&paths).contains(&path)
                    && inputs.certain(&names).contains(&name);
                let both = text(&path).zip(text(&name)).filter(|_| !is_seen);
                all.extend(both.and_then(|(path, name)| observe::arn(account, id, &path, &name)));
            }
        }
        all
    }

    /// Returns true if a membership or an attachment allows in every case.
    fn holds(self, link: &Key) -> bool {
        let record = self.record();
        // A credential must not outlast a grant that it would have needed.
        let may_end = !record.issues || record.pinned.contains(&link.to_bytes().into());
        let is_lost = |it: &Tx| {
            let may_be_permanent = it.is_addition && record.counts_copied_ends;
            it.writes[link].as_ref().is_some_and(|it| it.is_empty() || may_be_permanent)
                && self.doubts(it, link)
        };
        self.values(link).iter().all(|value| {
            decode(value).is_some_and(|v1::Tenure { ends_ms, .. }| {
                ends_ms == 0
                    || may_end
                        && record.at_ms < ends_ms
                        && !self.latest(link).any(is_lost)
                        && !self.is_missed(link)
            })
        })
    }

    /// Returns true if a slot that the call read may have a value that admits less.
    fn has_changed(self, key: &Key) -> bool {
        let inputs = Self { before: self.tx.past, ..self };
        let serves = |new: &Option<Value>| {
            observe::admits(&self.record().trusts, &key.to_bytes(), new.as_ref())
                || inputs.certain(key).iter().any(|old| {
                    new == old || observe::serves_as(key.field.tag, new.as_ref(), old.as_ref())
                })
        };
        !inputs.values(key).iter().all(serves) || inputs.is_contested(|it| it == key)
    }

    /// Returns true if a rival may have refused an earlier write, and left the slot's older value.
    fn is_contested(self, counts: impl Fn(&Key) -> bool) -> bool {
        self.model.each(self.before).any(|tx| {
            let mut rivals = self.model.each(self.model.rivals(self.news_about(tx), tx));
            rivals.any(|rival| {
                tx.writes.keys().any(|it| counts(it) && !rival.writes.contains_key(it))
            })
        })
    }

    fn may_not_exist(self, id: UniqueId) -> bool {
        let (model, marker) = (self.model, Marker::Existence(id).id().unwrap());
        let is_shaken = |tx: &Tx| {
            let causes = model.causes(self.maybe | self.tx.past, |by| model.doubts(by, tx));
            let news = self.news_about(tx);
            causes.iter().any(|cause| cause & news != 0) || model.rivals(news, tx) != 0
        };
        model.each(self.maybe).any(|tx| tx.changes.get(&marker) == Some(&true))
            || model
                .each(self.before)
                .any(|tx| tx.changes.get(&marker) == Some(&false) && is_shaken(tx))
    }

    /// Returns true if a missed removal doubts a write to the slot.
    fn is_missed(self, key: &Key) -> bool {
        let (model, all) = (self.model, self.maybe | self.tx.past);
        let mut causes =
            self.latest(key).flat_map(|tx| model.causes(all, |by| model.doubts_write(by, tx, key)));
        // A removal by a former name repeats the new one, and applies once that is doubted.
        let is_by_former_name = |tx: &Tx| {
            tx.is_missed_removal
                && is(key, "NAME")
                && tx.writes[key].is_some()
                && self.doubts(tx, key)
        };
        // A replacement leaves a grant, but would have removed the permanent value before it.
        let is_hiding = |tx: &Tx| {
            is(key, "ATTACHMENT MEMBERSHIP")
                && decode(&tx.writes[key]).is_some_and(|it: v1::Tenure| it.follows_permanent)
                && self.doubts(tx, key)
        };
        self.latest(key).any(is_hiding)
            || model.has_missed(all)
                && (self.latest(key).any(is_by_former_name)
                    || causes.any(|cause| model.has_missed(cause)))
    }

    /// The origin has already acted on its own knowledge of the transactions that it had seen.
    fn news_about(self, tx: &Tx) -> Set {
        if self.tx.past & tx.bit == 0 { self.maybe | self.tx.past } else { self.maybe }
    }

    /// The possible values: the earlier ones, and each that a concurrent transaction wrote.
    pub(super) fn values(self, key: &Key) -> Vec<Option<Value>> {
        let concurrent = self.model.writers(self.maybe & !self.before, key);
        // A missed removal that repeats its node's tombstone is no further cause.
        let repeats = |tx: &Tx| {
            let mut earlier = self.model.writers(tx.own_past & !tx.bit & !self.before, key);
            self.model.has_missed(tx.bit) && earlier.any(|it| it.writes[key] == tx.writes[key])
        };
        concurrent
            .filter(|tx| !repeats(tx))
            .map(|tx| tx.writes[key].clone())
            .chain(self.earlier(key))
            .collect()
    }

    pub(super) fn certain(self, key: &Key) -> Vec<Option<Value>> {
        Self { maybe: 0, ..self }.values(key)
    }

    /// A value stands if every later write is doubted. The slot may be empty if every write is.
    fn earlier(self, key: &Key) -> Vec<Option<Value>> {
        let writers = || self.model.writers(self.before, key);
        let sound = Vec::from_iter(writers().filter(|tx| !self.doubts(tx, key)));
        let standing = writers().filter(|tx| sound.iter().all(|later| later.past & tx.bit == 0));
        standing.map(|tx| tx.writes[key].clone()).chain(sound.is_empty().then_some(None)).collect()
    }

    fn latest(self, key: &Key) -> impl Iterator<Item = &'a Tx> {
        self.model.writers(self.maybe & !self.before, key).chain(self.model.seen(self.before, key))
    }

    fn doubts(self, tx: &Tx, key: &Key) -> bool {
        self.model.doubts_write(self.maybe | self.tx.past, tx, key)
    }

    fn record(self) -> &'a v1::AuthorizationRecord {
        self.tx.record.as_ref().unwrap()
    }

    fn management(self) -> AccountId {
        AccountId::from_number(self.record().management).unwrap()
    }
}

impl Sway {
    fn allows(must_allow: bool) -> Self {
        Self { may_deny: false, must_allow }
    }

    /// Adds policies that apply as well.
    fn beside(self, it: Self) -> Self {
        Self { may_deny: self.may_deny | it.may_deny, must_allow: self.must_allow | it.must_allow }
    }

    /// Combines alternatives, of which any may be the real one.
    fn one_of(all: impl Iterator<Item = Self>) -> Self {
        all.fold(Self::allows(true), |one, it| Self {
            must_allow: one.must_allow & it.must_allow,
            ..one.beside(it)
        })
    }
}

/// Returns the slots from which a condition key's value comes.
fn sources(asked: &Decision, key: &str) -> Vec<Key> {
    let caller = Some(entity(asked.account, &asked.principal));
    let user = caller.filter(|(_, id)| id.kind() == Some(Kind::User));
    let target = asked.target.as_ref().map(|it| entity(it.account, &it.id));
    let (name, tag) = key.split_once('/').unwrap_or((key, ""));
    let (owner, fields) = match name {
        "aws:principaltag" => (caller, "TAG"),
        "aws:resourcetag" | "iam:resourcetag" => (target, "TAG"),
        "iam:permissionsboundary" => (target, "BOUNDARY"),
        "aws:principalarn" => (user, "NAME PATH"),
        "aws:username" => (user, "NAME"),
        _ => (None, ""),
    };
    fields.split(' ').filter_map(|field| Some(slot(owner?.0, owner?.1, field, tag))).collect()
}
