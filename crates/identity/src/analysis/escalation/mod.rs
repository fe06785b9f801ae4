//! Finds the principals that can make themselves administrators, by running real commands on a
//! draft of the account.
//!
//! Most moves only add access, so the search makes all of them and never goes back. A *trade* can
//! also cost access, as a new tag can. The search tries each sequence of trades, shortest first.
//!
//! **Invariants.** Each path ran from the unchanged draft to an administrator. A search that
//! reached a limit leaves a gap.

mod call;
mod cause;
mod grants;
mod judge;
mod labels;
mod names;
mod pool;
mod takeovers;
mod world;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    rc::Rc,
};

use policy::{Context, Statement};
use sha2::{Digest as _, Sha256};

use self::{call::Move, judge::actions, pool::Pool, world::World};
pub(super) use self::{cause::canonical, judge::Judge};
use super::{
    Account, Step,
    subject::{Subject, TAGS},
};
use crate::{ACTIONS, state::entity::Entity};

/// The most principals that one path takes over in a row.
const TAKEOVERS_MAX: usize = 6;
/// The most trades on one path.
const TRADES_MAX: usize = 3;
/// The work of a first look at one principal, of one search, and of all searches.
const GLANCE_MAX: u64 = 150;
const SEARCH_MAX: u64 = 100_000;
const WORK_MAX: u64 = 500_000;

pub(super) struct Search<'a> {
    account: &'a Account,
    judge: &'a Judge<'a>,
    pub(super) administrators: BTreeMap<Entity, Step>,
    /// The least takeovers from each principal to an administrator or to one that may change
    /// access. The other principals cannot escalate.
    distances: BTreeMap<Entity, (usize, &'a Subject)>,
    /// The administrators, and the other principals that have a distance.
    pools: [Pool; 2],
    /// The statements of trust policies that read tags or names.
    trust: Vec<&'a Statement>,
    /// A tag can change the resources that some principal's patterns match.
    has_tags_in_patterns: bool,
}

/// The search reached its limit of work.
struct Spent;

impl<'a> Search<'a> {
    pub(super) fn new(account: &'a Account, judge: &'a Judge<'a>) -> Self {
        let all = account.principals.iter();
        let administrators: BTreeMap<_, _> =
            all.clone().filter_map(|it| Some((it.entity, judge.administers(it)?))).collect();
        let (editing, taking) = (
            actions(&ACTIONS.powers.editing),
            Vec::from_iter(ACTIONS.powers.taking.split(' ').map(|it| (it, actions(it)))),
        );
        let (mut frontier, mut rest): (Vec<_>, Vec<_>) =
            (all.clone().map(|it| (it, judge.powers(it))))
                .partition(|(_, powers)| powers.iter().any(|(own, _)| own & editing != 0));
        let mut distances = BTreeMap::new();
        for distance in 0..=TAKEOVERS_MAX {
            distances.extend(frontier.iter().map(|(it, _)| (it.entity, (distance, *it))));
            let pool = Pool::of(frontier.iter().map(|(it, _)| *it));
            (frontier, rest) = rest.into_iter().partition(|(it, powers)| {
                pool.trusting.contains_key(&it.entity.id)
                    || powers.iter().any(|(own, pattern)| {
                        taking.iter().any(|(action, bit)| {
                            own & bit != 0 && !pool.matching(action, pattern).is_empty()
                        })
                    })
            });
        }
        if !frontier.is_empty() {
            judge.probe.note_longer_paths();
        }
        let pools = [true, false].map(|is| {
            Pool::of(
                distances
                    .values()
                    .map(|it| it.1)
                    .filter(|it| administrators.contains_key(&it.entity) == is),
            )
        });
        let has_tags_in_patterns = all.clone().any(|subject| {
            judge.statements(&subject.layers.identity).iter().any(|(it, _)| {
                it.variable_keys().any(|key| key.starts_with(TAGS))
                    && it.resource_patterns(&subject.keys) != it.resource_patterns(&Context::new())
            })
        });
        let trusts = all.flat_map(|it| &it.trust).flat_map(|it| &it.policy.source.alternatives);
        let trusts = BTreeMap::from_iter(trusts.map(|it| (it.text(), it.statements())));
        let trust = trusts
            .into_values()
            .flatten()
            .filter(|it| it.read_keys().any(labels::is_label))
            .collect();
        Self { account, judge, administrators, distances, pools, trust, has_tags_in_patterns }
    }

    /// Returns one path for each principal that has any, with its cause.
    pub(super) fn paths(&self) -> Vec<(String, &'a Subject, Vec<Step>)> {
        let (mut limited, others): (Vec<_>, Vec<_>) = self
            .distances
            .values()
            .map(|it| it.1)
            .partition(|it| self.administrators.contains_key(&it.entity));
        limited.retain(|it| !self.judge.is_unlimited(it));
        let has_work = !limited.is_empty() || !others.is_empty();
        let Some(draft) = self.account.draft.as_ref().filter(|_| has_work) else {
            return Vec::new();
        };
        let (mut world, mut found) = (World::new(self, draft.clone()), Vec::new());
        for (is_plain, mut principals) in [(false, others), (true, limited)] {
            world.is_plain = is_plain;
            // Principals with the same documents are likely to cost the same.
            let mut costly = BTreeSet::new();
            principals.retain(|one| {
                let own = self.judge.statements(one.layers.sources()).into_iter();
                let class = Vec::from_iter(own.map(|(statement, _)| std::ptr::from_ref(statement)));
                costly.contains(&class)
                    || world.settle(&[one], GLANCE_MAX, &mut found).is_err() && costly.insert(class)
            });
            if principals.len() > 1 && world.settle(&principals, SEARCH_MAX, &mut found).is_ok() {
                continue;
            }
            let known = BTreeSet::from_iter(found.iter().map(|(it, _)| it.entity));
            for one in principals.into_iter().filter(|it| !known.contains(&it.entity)) {
                if world.work.get() >= WORK_MAX {
                    self.judge.probe.note_cut_short();
                } else if world.settle(&[one], SEARCH_MAX, &mut found).is_err() {
                    let cause = format!("the search for an escalation is over {SEARCH_MAX} calls");
                    self.judge.probe.note_undecided(&one.arn, cause);
                }
            }
        }
        let known = &mut BTreeMap::new();
        found.into_iter().map(|(it, steps)| (world.cause(it, &steps, known), it, steps)).collect()
    }
}

impl World<'_> {
    /// Adds the paths of some principals. If they cannot escalate together, then none can alone,
    /// so the users of one powerful role share a search.
    fn settle<'s>(
        &mut self,
        principals: &[&'s Subject],
        work: u64,
        found: &mut Vec<(&'s Subject, Vec<Step>)>,
    ) -> Result<(), Spent> {
        self.has_longer_paths = false;
        self.start(principals);
        self.explore((self.work.get() + work).min(WORK_MAX))?;
        match (self.progress.is_won, self.has_longer_paths, principals) {
            (false, false, _) => {}
            (false, true, [one]) => {
                let cause = "its escalation may need more steps than the search follows";
                self.search.judge.probe.note_undecided(&one.arn, cause);
            }
            (false, true, _) => return Err(Spent),
            (true, _, [one]) => found.push((one, self.confirm(one).ok_or(Spent)?)),
            (true, _, _) => {
                for half in principals.chunks(principals.len().div_ceil(2)) {
                    self.settle(half, work, found)?;
                }
            }
        }
        Ok(())
    }

    /// Tries each sequence of trades, until the goal is reached.
    fn explore(&mut self, limit: u64) -> Result<(), Spent> {
        self.saturate(limit)?;
        let (base, root) = (self.draft.position(), self.progress.clone());
        let mut seen = BTreeSet::from([self.fingerprint(base)]);
        let mut queue = VecDeque::from([(Vec::new(), 0, None)]);
        while let Some((moves, trades, focus)) = queue.pop_front().filter(|_| !self.progress.is_won)
        {
            self.draft.undo(base);
            self.progress = root.clone();
            self.replay(&moves);
            let (position, before) = (self.draft.position(), self.progress.clone());
            let own = BTreeSet::from_iter(before.actors.iter().map(|it| Some(it.subject.entity)));
            let foreign =
                |trade: &Move| trade.last().map(|it| it.entity).filter(|it| !own.contains(it));
            let relabelings = self.relabelings().into_iter().map(|it| (foreign(&it), it));
            let all = self.grants().trades.into_iter().map(|it| (None, it)).chain(relabelings);
            // A label that has had no effect yet matters only together with more on that entity.
            for (target, trade) in
                all.filter(|(it, _)| it.is_none() || focus.is_none() || *it == focus)
            {
                self.check(limit)?;
                if !self.play(&Rc::new(trade)) {
                    continue;
                }
                if seen.insert(self.fingerprint(base)) {
                    self.saturate(limit)?;
                    let Some(moves) =
                        self.progress.path.get(root.path.len()..).filter(|_| !self.progress.is_won)
                    else {
                        return Ok(());
                    };
                    let is_idle = self.progress.path.len() == before.path.len() + 1;
                    if trades < TRADES_MAX {
                        queue.push_back((
                            moves.to_vec(),
                            trades + 1,
                            target.or(focus).filter(|_| is_idle),
                        ));
                    } else {
                        self.has_longer_paths = true;
                        return Ok(());
                    }
                }
                self.draft.undo(position);
                self.progress = before.clone();
            }
        }
        Ok(())
    }

    /// Makes the moves that only add access, the most promising first.
    fn saturate(&mut self, limit: u64) -> Result<(), Spent> {
        let stages: [fn(&Self) -> Vec<Move>; 7] = [
            |it| it.grants().gains,
            |it| it.takeovers(it.victims(&it.search.pools[0])),
            |it| it.cluster_calls(),
            |it| it.takeovers(it.new_entities()),
            |it| it.takeovers(it.victims(&it.search.pools[1])),
            |it| it.creations(),
            |it| {
                if it.may_empower_others() {
                    it.takeovers(it.victims(&it.others))
                } else {
                    Vec::new()
                }
            },
        ];
        'changed: loop {
            self.refresh();
            for stage in stages {
                let (mut played, batch) = (0, self.progress.actors.len().div_ceil(2));
                for calls in if self.progress.is_won { Vec::new() } else { stage(self) } {
                    self.check(limit)?;
                    played += usize::from(self.play(&Rc::new(calls)));
                    if played >= batch || self.progress.is_won {
                        break;
                    }
                }
                if played > 0 {
                    continue 'changed;
                }
            }
            return Ok(());
        }
    }

    fn check(&self, limit: u64) -> Result<(), Spent> {
        if self.work.get() < limit && !self.search.judge.probe.is_spent() {
            Ok(())
        } else {
            Err(Spent)
        }
    }

    fn fingerprint(&self, base: usize) -> [u8; 32] {
        Sha256::digest(format!("{:?}{:?}", self.draft.changes_since(base), self.progress.origins))
            .into()
    }

    /// Makes those of the moves that succeed.
    fn replay(&mut self, moves: &[Rc<Move>]) {
        for calls in moves {
            let _ = self.progress.is_won || self.play(calls) || self.refresh() && self.play(calls);
        }
        self.refresh();
    }

    /// Drops the moves that the path does not need, and describes a last run of the others.
    fn confirm(&mut self, principal: &Subject) -> Option<Vec<Step>> {
        let mut path = std::mem::take(&mut self.progress.path);
        let mut size = path.len();
        while size > 1 {
            size = size.div_ceil(2);
            for start in (0..path.len()).step_by(size).rev() {
                let others = path.iter().take(start).chain(path.iter().skip(start + size));
                self.start(&[principal]);
                self.replay(&Vec::from_iter(others.cloned()));
                if self.progress.is_won {
                    path = std::mem::take(&mut self.progress.path);
                }
            }
        }
        self.start(&[principal]);
        self.steps = Some(Vec::new());
        path.chunks(1).for_each(|calls| self.replay(calls));
        self.steps.take().filter(|steps| self.progress.is_won && !steps.is_empty())
    }
}
