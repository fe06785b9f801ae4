//! The state of one search: a draft, the principals under control, and the moves so far.
//!
//! **Invariants.** A move counts only if each of its real commands succeeded.

use std::{cell::Cell, collections::BTreeSet, rc::Rc};

use model::UniqueIdKind;
use policy::{
    Context, Statement,
    analysis::{Difference, matcher},
};
use sha2::{Digest as _, Sha256};

use super::{
    Search, TAKEOVERS_MAX,
    call::{Call, Move, OWN_NAME, Order, Prize, add_device},
    judge::{Actions, GRANT, actions, actions_by, is_chosen, is_of_session},
    pool::{Pool, target_of},
};
use crate::{
    Caller, Error, Quota,
    analysis::{
        Step,
        subject::{Subject, Trust, caller, documents, resource_keys},
    },
    authz::{privileged, ways_in::WayIn},
    command::choices,
    replicated::Draft,
    state::{
        entity::Entity,
        field::{self, TRUST_POLICY},
    },
    sts::trust_policy::TrustPolicy,
};

const SESSION_ACTIONS: [&str; 2] = ["sts:SetSourceIdentity", "sts:TagSession"];
/// The source of a credential: a call's prize, and the parameters of its session.
pub(super) type Origin = (Prize, Vec<(String, String)>);

/// A credential under control.
pub(super) struct Actor {
    pub(super) subject: Subject,
    pub(super) powers: Vec<(Actions, String)>,
    pub(super) way: WayIn,
    origin: Origin,
    caller: Caller,
    /// The takeovers that led to it.
    hops: usize,
    /// Its policies read a key that it can arrange for.
    has_choice: bool,
}

/// The parts of a [`World`] that an undo restores.
#[derive(Clone, Default)]
pub(super) struct Progress {
    pub(super) actors: Vec<Rc<Actor>>,
    /// One of each set of actors that the same statements and keys decide on.
    pub(super) distinct: Vec<Rc<Actor>>,
    pub(super) origins: BTreeSet<Origin>,
    pub(super) path: Vec<Rc<Move>>,
    pub(super) is_won: bool,
    classes: BTreeSet<[u8; 32]>,
    /// The draft's position at which the actors were read.
    read_at: usize,
}

pub(super) struct World<'a> {
    pub(super) search: &'a Search<'a>,
    pub(super) draft: Draft,
    pub(super) progress: Progress,
    /// The entities that are in no pool of the search.
    pub(super) others: Pool,
    /// The goal is an unlimited administrator, and all calls are plain.
    pub(super) is_plain: bool,
    /// The calls tried and the entities read.
    pub(super) work: Cell<u64>,
    /// A quota or the limit of takeovers refused a call.
    pub(super) has_longer_paths: bool,
    /// The calls that succeeded, while the caller wants them described.
    pub(super) steps: Option<Vec<Step>>,
}

impl<'a> World<'a> {
    pub(super) fn new(search: &'a Search<'a>, mut draft: Draft) -> Self {
        use UniqueIdKind::{Group, InstanceProfile, Policy, SamlProvider, User};
        draft.load();
        add_device(&mut draft);
        let (identity, account) = (&draft.identity, search.account.id);
        let principals = search.account.principals.iter();
        let mut others =
            Pool::of(principals.filter(|it| !search.distances.contains_key(&it.entity)));
        for kind in [User, Group, Policy, InstanceProfile, SamlProvider] {
            let all = identity.index().heads(account, kind).map(|id| Entity { account, id });
            for entity in all.filter(|it| kind != User || identity.is_disabled(*it)) {
                others.add(entity, &identity.face(entity).arn, None);
            }
        }
        let (progress, is_plain, work, has_longer_paths, steps) = Default::default();
        Self { search, draft, progress, others, is_plain, work, has_longer_paths, steps }
    }

    /// Undoes all moves, and takes control of these principals.
    pub(super) fn start(&mut self, principals: &[&Subject]) {
        self.draft.undo(1);
        self.progress = Progress { read_at: 1, ..Progress::default() };
        for (entity, caller) in
            principals.iter().filter_map(|it| Some((it.entity, caller(it.entity)?)))
        {
            self.admit((Prize::Principal(entity), Vec::new()), caller, 0);
        }
    }

    pub(super) fn spend(&self, work: usize) {
        self.work.set(self.work.get() + work as u64);
    }

    /// Reads the actors' policies again. Returns false if the draft is unchanged.
    pub(super) fn refresh(&mut self) -> bool {
        let read_at = self.draft.position();
        if self.progress.read_at == read_at {
            return false;
        }
        let Progress { actors, path, is_won, .. } = std::mem::take(&mut self.progress);
        self.progress = Progress { path, is_won, read_at, ..Progress::default() };
        actors.iter().for_each(|it| self.admit(it.origin.clone(), it.caller.clone(), it.hops));
        true
    }

    fn admit(&mut self, origin: Origin, caller: Caller, hops: usize) {
        let (judge, identity) = (self.search.judge, &self.draft.identity);
        self.spend(1);
        let is_new = self.progress.origins.insert(origin.clone());
        let subject = Subject::of_caller(identity, &caller, self.draft.now);
        let Some(subject) = subject.filter(|it| is_new && identity.can_authenticate(it.entity))
        else {
            return;
        };
        let (way, mut powers) = (WayIn::of(identity, &caller), judge.powers(&subject));
        let (is_key, usable) = (!way.runs(""), actions_by(way));
        powers.iter_mut().for_each(|(own, _)| *own &= usable);
        let (layers, mut has_choice) = (&subject.layers, false);
        let is_total = judge.worth(&layers.identity).is_total;
        let mut class = Sha256::new_with_prefix(
            [is_key, way.runs(GRANT), is_total, layers.boundary.is_some(), subject.is_role()]
                .map(u8::from),
        );
        for (index, source) in layers.sources().enumerate() {
            let (worth, is_limit) = (judge.worth([source]), index >= layers.identity.len());
            if is_limit || worth.denies || worth.allows != 0 && !is_total {
                class.update([is_limit, source.certain].map(u8::from));
                source.alternatives.iter().for_each(|document| class.update(document.text()));
                for key in judge.statements([source]).into_iter().flat_map(|it| it.0.read_keys()) {
                    let free = is_of_session(&subject, key).then_some(subject.entity);
                    has_choice |= is_chosen(key) || free.is_some() || key == "aws:tokenissuetime";
                    class.update(format!("{:?}{free:?}", subject.keys.get(key)));
                }
            }
        }
        let actor = Rc::new(Actor { subject, powers, way, origin, caller, hops, has_choice });
        if self.progress.classes.insert(class.finalize().into()) {
            self.progress.is_won |= !is_key
                && judge.administers(&actor.subject).is_some()
                && (!self.is_plain || judge.is_unlimited(&actor.subject));
            self.progress.distinct.push(Rc::clone(&actor));
        }
        self.progress.actors.push(actor);
    }

    /// Returns the resource patterns with which an actor may have one of some actions.
    pub(super) fn patterns(&self, names: &str) -> BTreeSet<&str> {
        let (wanted, powers) =
            (actions(names), self.progress.distinct.iter().flat_map(|it| &it.powers));
        powers.filter(|(own, _)| own & wanted != 0).map(|(_, pattern)| &**pattern).collect()
    }

    pub(super) fn may(&self, names: &str) -> bool {
        !self.patterns(names).is_empty()
    }

    /// Returns the entities of a pool on which an actor may have an action.
    pub(super) fn targets_in(&self, pool: &Pool, action: &str) -> BTreeSet<Entity> {
        let all =
            self.patterns(action).into_iter().flat_map(|it| pool.matching(action, it).to_vec());
        let all = BTreeSet::from_iter(all);
        self.spend(all.len() / 8);
        all
    }

    /// [`Self::targets_in`] for the whole account.
    pub(super) fn targets(&self, action: &str) -> BTreeSet<Entity> {
        let pools = self.search.pools.iter().chain([&self.others]);
        let new = self.may(action).then(|| self.new_entities()).into_iter().flatten();
        let new = new.filter(|entity| entity.id.kind() == Some(target_of(action)));
        let all = pools.flat_map(|pool| self.targets_in(pool, action)).chain(new);
        all.filter(|entity| self.draft.identity.may_exist(*entity)).collect()
    }

    /// Returns the entities that the pools lack or misplace because of the moves so far.
    pub(super) fn new_entities(&self) -> BTreeSet<Entity> {
        let moves = |tag| field::rules(tag).identifies() || tag == TRUST_POLICY.tag();
        let keys = self.draft.changes_since(1).into_iter().filter(|(key, _)| moves(key.tag));
        keys.map(|(key, _)| Entity { account: key.account, id: key.id }).collect()
    }

    /// Makes all calls of a move, or none. Only the last one can have a prize.
    pub(super) fn play(&mut self, calls: &Rc<Move>) -> bool {
        let (position, distinct) = (self.draft.position(), &self.progress.distinct);
        let may = |call: &Call| {
            matches!(call.order, Order::Assume) || distinct.iter().any(|it| it.may(call))
        };
        let is_known = calls.last().is_some_and(|it| self.progress.origins.contains(&origin(it)));
        if is_known || !calls.iter().all(may) || !calls.iter().all(|call| self.call(call)) {
            self.draft.undo(position);
            return false;
        }
        self.progress.path.push(Rc::clone(calls));
        true
    }

    /// Makes a call as the first actor that can.
    fn call(&mut self, call: &Call) -> bool {
        let (identity, Progress { actors, distinct, .. }) = (&self.draft.identity, &self.progress);
        let role = call.entity.filter(|_| matches!(call.order, Order::Assume));
        let trust =
            role.and_then(|role| Some(Trust::new(identity, TrustPolicy::of(identity, role)?)));
        let (named, keys) =
            (Vec::from_iter(trust.iter().flat_map(Trust::named)), trust_keys(trust.as_ref()));
        let able = if keys.iter().all(|key| is_chosen(key)) { distinct } else { actors };
        let is_open = trust.as_ref().is_none_or(|it| it.is_open_to(self.search.account.id));
        let is_named = |it: &&Rc<Actor>| named.contains(&it.subject.entity.id) && it.way.runs("");
        let able = actors
            .iter()
            .filter(is_named)
            .chain(able.iter().filter(|it| is_open && !is_named(it) && it.may(call)));
        Vec::from_iter(able.cloned())
            .iter()
            .any(|actor| self.call_as(actor, call, trust.as_ref()).is_some())
    }

    fn call_as(&mut self, actor: &Actor, call: &Call, trust: Option<&Trust>) -> Option<()> {
        self.spend(1);
        let (Actor { subject, caller: own, .. }, judge) = (actor, self.search.judge);
        let identity = &self.draft.identity;
        let keys = call.entity.map_or_else(Vec::new, |it| {
            let privilege = privileged::key_for(identity, &subject.layers, &call.action, it);
            resource_keys(identity, it).into_iter().chain(privilege).collect()
        });
        let (example, is_plain) =
            (|call: &Call, is| judge.example(subject, call, (&keys, trust), is), self.is_plain);
        let name = trust.and_then(|trust| subject.sessions_in(trust).next());
        let mut make = |call: &Call, context: &Context| {
            let mut context = context.clone();
            context.insert_many(OWN_NAME, &name);
            call.make(&mut self.draft, (subject, own), &context, &keys)
        };
        let (mut result, mut found) = (make(call, &Context::new()), None);
        let is_denied = |result: &Result<_, _>| matches!(result, Err(Error::AccessDenied { .. }));
        for variant in if is_denied(&result) { actor.variants(call, trust) } else { Vec::new() } {
            let Some(mut next) = is_denied(&result).then(|| example(&variant, is_plain)).flatten()
            else {
                continue;
            };
            // The further actions of one call can test its parameters too.
            let mut further = SESSION_ACTIONS.iter().filter(|_| trust.is_some()).filter_map(|it| {
                example(&Call { action: (*it).to_owned(), ..variant.clone() }, is_plain)
            });
            loop {
                let mut context = choices::with_tag_keys(&next.example);
                result = make(&variant, &context);
                // An example can lack this key, which a real session always has.
                if result.is_err() && !is_plain {
                    context.insert("aws:MultiFactorAuthPresent", "true");
                    result = make(&variant, &context);
                }
                let Some(more) = is_denied(&result).then(|| further.next()).flatten() else {
                    break;
                };
                choices::overlay(&mut next.example, more.example);
            }
            found = Some((variant.clone(), Some(next)));
        }
        let full = [
            Quota::GroupsPerUser,
            Quota::PoliciesPerUser,
            Quota::PoliciesPerGroup,
            Quota::PoliciesPerRole,
        ];
        self.has_longer_paths |=
            matches!(&result, Err(Error::LimitExceeded { quota, .. }) if full.contains(quota));
        let session = result.ok()?;
        if let Some(steps) = &mut self.steps {
            let (made, found) = found.unwrap_or_else(|| (call.clone(), example(call, true)));
            steps.push(actor.step(&made, found));
        }
        match call.prize {
            Prize::Nothing => {}
            Prize::Cluster => self.progress.is_won = true,
            Prize::Principal(_) | Prize::ApiKey(..) if actor.hops >= TAKEOVERS_MAX => {
                self.has_longer_paths = true;
                return None;
            }
            Prize::Principal(entity) => {
                self.admit(origin(call), session.or_else(|| caller(entity))?, actor.hops + 1);
            }
            Prize::ApiKey(..) => self.admit(origin(call), session?, actor.hops + 1),
        }
        Some(())
    }
}

impl Actor {
    fn may(&self, call @ Call { action, resource, .. }: &Call) -> bool {
        let wanted = actions(action);
        let fits = |pattern: &str| pattern == "*" || matcher(pattern)(resource);
        self.way.runs(call.command())
            && self.powers.iter().any(|(own, pattern)| own & wanted != 0 && fits(pattern))
    }

    /// Returns the forms of a refused call for which a search may find circumstances.
    fn variants(&self, call: &Call, trust: Option<&Trust>) -> Vec<Call> {
        let (subject, trusted) = (&self.subject, trust_keys(trust));
        let has_choice = self.has_choice
            || trusted.iter().any(|key| is_chosen(key) || is_of_session(subject, key));
        let own = documents(&subject.layers).flat_map(|it| it.statements());
        let mut read = own.flat_map(Statement::read_keys).chain(trusted);
        let opened =
            call.opened().filter(|it| it.open.is_some_and(|it| read.any(|key| it.has(key))));
        has_choice.then(|| call.clone()).into_iter().chain(opened).collect()
    }

    fn step(&self, call: &Call, example: Option<Difference>) -> Step {
        let found = example.map(|it| Step::of(&self.subject.arn, it));
        let (mut conditions, statements) =
            found.map(|it| (it.conditions, it.statements)).unwrap_or_default();
        conditions.extend(call.keys.iter().map(|(key, value)| format!("{key} is {value}")));
        if !self.way.runs("") {
            let way = if WayIn::ApiKey.runs(call.command()) { "SCIM" } else { "an operation" };
            conditions.push(format!("the call goes through {way}"));
        }
        let (action, resource) = (call.action.clone(), call.resource.clone());
        Step { principal: self.subject.arn.to_string(), action, resource, conditions, statements }
    }
}

fn origin(call: &Call) -> Origin {
    (call.prize, if matches!(call.order, Order::Assume) { call.keys.clone() } else { Vec::new() })
}

fn trust_keys(trust: Option<&Trust>) -> Vec<&str> {
    let documents = trust.into_iter().flat_map(|trust| &trust.policy.source.alternatives);
    documents.flat_map(|it| it.statements()).flat_map(Statement::read_keys).collect()
}
