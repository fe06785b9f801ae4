//! Applies the transactions of all writers' chains, so that one chain fills another's gaps.
//!
//! **Invariants.** A transaction follows its dependencies. The result has the writes of every head,
//! except those that a writer's removal discarded, or else a gap says so. Its control state is the
//! newest that was archived with writes that it has.

use std::{
    cmp::Reverse,
    pin::pin,
    time::{Duration, Instant},
};

use crdt::{Barrier, VersionVector, advance, covers, dominates, lag};
use futures_util::TryStreamExt as _;
use identity::Identity;
use node::{ControlState, History};
use wire::transaction::Transaction;

use super::{Error, Faults, Saved};
use crate::{
    cluster::{
        archive::{
            chain::{Chain, age, newest_control},
            segment::{Segment, Unreadable},
        },
        membership::unshared::revokes,
    },
    commands::backup::progress::{Progress, REPORT_EVERY, say},
};

/// With this many warnings, the restore only counts the discarded transactions.
const WARNINGS_MAX: usize = 1000;

pub(super) struct Replayed {
    pub(super) saved: Saved,
    pub(super) transactions: u64,
    /// The time that the segments took.
    pub(super) took: Duration,
}

struct Replay<'a> {
    identity: Identity,
    /// The control state, with its index in Raft's log if that is known.
    control: (ControlState, u64),
    /// The newest control state that any source has.
    newest: ControlState,
    /// The writes that the result must have.
    target: VersionVector,
    faults: &'a mut Faults,
    applied: u64,
    took: Duration,
    reported: Instant,
}

pub(super) async fn run(
    start: Option<Saved>,
    chains: &[Chain],
    faults: &mut Faults,
) -> Result<Replayed, Error> {
    let newest = newest_control(chains, start.as_ref().map(|saved| &saved.control));
    let mut order: Vec<_> = chains.iter().collect();
    order.sort_by_key(|it| (newest.is_removed(it.folder.node), Reverse(it.newest_base_ms())));
    let mut needed = order.clone();
    needed.retain(|chain| !chain.is_superseded(chains, &newest));
    // The writers prune a superseded chain, and a restore needs nothing from it.
    needed.iter().flat_map(|chain| &chain.faults).for_each(|fault| faults.warn(fault.clone()));
    let mut replay = Replay {
        identity: Identity::default(),
        control: Default::default(),
        newest,
        target: VersionVector::new(),
        faults,
        applied: 0,
        took: Duration::ZERO,
        reported: Instant::now(),
    };
    needed.iter().filter_map(|it| it.head.as_ref()).for_each(|head| replay.require(&head.end));
    start.into_iter().for_each(|saved| replay.join(saved));
    // Each further base backup can bridge a break or a gap.
    for chain in order.iter().map(Some).chain([None]) {
        if replay.has_base() {
            replay.follow_all(&order).await?;
        }
        let Some(chain) = chain.filter(|_| !replay.has_base() || replay.lacking() > 0) else {
            break;
        };
        if let Some(base) = load_base(chain, replay.faults).await? {
            let is_member = !replay.newest.is_removed(chain.folder.node);
            if is_member || dominates(&replay.newest.barrier().cut, base.identity.state().vector())
            {
                replay.join(base);
            }
        }
    }
    replay.finish(&needed, chains)
}

/// Loads the newest base backup of a chain that is readable.
async fn load_base(chain: &Chain, faults: &mut Faults) -> Result<Option<Saved>, Error> {
    for base in chain.bases.iter().rev() {
        let mut progress = Progress::start("reading a base backup");
        match chain.load(*base, |bytes| progress.add(bytes), say).await? {
            Ok((saved, _)) => {
                chain.note_restored(base.name);
                return Ok(Some(saved));
            }
            Err(fault) => faults.warn(fault),
        }
    }
    Ok(None)
}

impl Replay<'_> {
    fn vector(&self) -> &VersionVector {
        self.identity.state().vector()
    }

    fn lacking(&self) -> u64 {
        lag(&self.target, self.vector())
    }

    fn has_base(&self) -> bool {
        !self.control.0.cluster_id().is_empty()
    }

    fn require(&mut self, writes: &VersionVector) {
        writes.clone().into_iter().for_each(|dot| advance(&mut self.target, dot));
    }

    fn join(&mut self, Saved { control, identity }: Saved) {
        self.require(identity.state().vector());
        if self.vector().is_empty() {
            self.identity = identity;
        } else if !dominates(self.vector(), identity.state().vector()) {
            self.identity.absorb(identity);
        }
        self.adopt(&control, 0);
    }

    fn adopt(&mut self, control: &ControlState, index: u64) {
        if !self.has_base() || (age(control), index) > (age(&self.control.0), self.control.1) {
            self.control = (control.clone(), index);
        }
    }

    /// Follows the chains until none adds a transaction.
    async fn follow_all(&mut self, chains: &[&Chain]) -> Result<(), Error> {
        let (started, mut before) = (Instant::now(), None);
        while before.replace(self.applied) != Some(self.applied) {
            for chain in chains {
                let is_done = match &chain.head {
                    Some(head) => self.reach(chain, head),
                    None => self.newest.is_removed(chain.folder.node),
                };
                if !is_done {
                    self.follow(chain).await?;
                }
            }
        }
        self.took += started.elapsed();
        Ok(())
    }

    /// Applies a chain's transactions up to the first one that lacks a dependency.
    async fn follow(&mut self, chain: &Chain) -> Result<(), Error> {
        say(&format!("replaying the log of node {}", chain.folder.node));
        let mut segments = pin!(chain.after(self.vector().clone()).await?);
        while let Some(fetched) = segments.try_next().await? {
            let fetched = fetched.map_err(|fault| {
                if !self.newest.is_removed(chain.folder.node)
                    || !fault.ends_with(&Unreadable::Deleted.to_string())
                {
                    self.faults.warn(fault);
                }
            });
            let Ok((segment, transactions)) = fetched else {
                // Without a head, the rest of the chain needs a key that the restore lacks.
                if chain.head.is_some() { continue } else { break }
            };
            if !transactions.iter().all(|transaction| self.apply(transaction)) {
                break;
            }
            self.reach(chain, &segment);
            if self.reported.elapsed() >= REPORT_EVERY {
                self.reported = Instant::now();
                say(&format!(
                    "replaying: {} of {} transactions",
                    self.applied,
                    self.applied + self.lacking()
                ));
            }
        }
        Ok(())
    }

    /// Takes a segment's control state if the data has reached the segment's end.
    fn reach(&mut self, chain: &Chain, segment: &Segment) -> bool {
        let is_reached = !segment.message.is_partial && dominates(self.vector(), &segment.end);
        if is_reached {
            chain.note_restored(segment.name);
            self.adopt(&segment.control, segment.message.control_index);
            self.identity.collect(segment.control.barrier());
        }
        is_reached
    }

    /// Returns false if the transaction must wait for a dependency.
    fn apply(&mut self, transaction: &Transaction) -> bool {
        let Transaction { dot, deps, .. } = transaction;
        if covers(self.vector(), dot) {
            return true;
        }
        // The members may have collected tombstones that such a write raced.
        let Barrier { stable, cut, .. } = self.newest.barrier();
        let is_too_late = || !covers(cut, dot) && !dominates(deps, stable);
        if self.newest.is_removed(dot.actor)
            && (!covers(&self.target, dot) || !dominates(&self.target, deps) || is_too_late())
        {
            self.discard(transaction);
            return true;
        }
        let is_applied = self.identity.apply(transaction).is_ok();
        self.applied += u64::from(is_applied);
        is_applied
    }

    fn discard(&mut self, transaction: &Transaction) {
        let dot = transaction.dot;
        self.target.dots.entry(dot.actor).and_modify(|seq| *seq = (*seq).min(dot.counter - 1));
        if self.faults.warnings.len() < WARNINGS_MAX {
            let review = self.identity.review(transaction);
            let arn =
                review.writes.iter().map(|write| &write.entity.arn).find(|arn| !arn.is_empty());
            let of = arn.map(|arn| format!(" of {arn}")).unwrap_or_default();
            let (node, action, at) = (dot.actor, &review.action, review.at);
            let kind = if revokes(&review) { "revocation" } else { "write" };
            self.faults
                .warn(format!("omitted {action}{of} at {at}, a {kind} of the removed node {node}"));
        }
    }

    /// Compares the result with the heads of the chains.
    fn finish(self, needed: &[&Chain], all: &[Chain]) -> Result<Replayed, Error> {
        if !self.has_base() {
            let cause =
                self.faults.warnings.first().map_or("no upload has finished", String::as_str);
            return Err(Error::Unrestorable(format!(
                "the archive has no usable base backup: {cause}"
            )));
        }
        let Self { identity, control: (control, _), target, faults, applied, took, .. } = self;
        let (history, vector) = (History::of(&identity), identity.state().vector());
        if let count @ 1.. = lag(&target, vector) {
            faults.gaps.push(format!("{count} transactions are missing or depend on missing ones"));
        }
        for Chain { head, lost_end, folder, .. } in needed {
            faults.gaps.extend(lost_end.clone());
            if head.as_ref().is_some_and(|it| history.excludes(&it.end, it.message.stamp, vector)) {
                faults
                    .gaps
                    .push(format!("node {} has another history, from a rollback", folder.node));
            }
        }
        for (node, head) in all.iter().filter_map(|it| Some((it.folder.node, it.head.as_ref()?))) {
            if let count @ 1.. = head.end.get(&node).saturating_sub(target.get(&node)) {
                faults.warn(format!("the removal of node {node} discarded {count} of its writes"));
            }
        }
        Ok(Replayed { saved: Saved { control, identity }, transactions: applied, took })
    }
}
