//! Rebuilds the state of a cluster as of a time, from its writers' chains.
//!
//! **Invariants.** The result has exactly the kept transactions up to that time, by their writers'
//! clocks, or the call fails. It is never a node's state: that would undo later revocations.

use std::{cmp::Reverse, pin::pin, sync::Arc};

use crdt::{NodeId, VersionVector, advance, covers, dominates, lag};
use futures_util::TryStreamExt as _;
use identity::Identity;
use model::{Timestamp, time::precise};
use node::ControlState;
use wire::transaction::Transaction;

use super::{
    Error,
    chain::{Chain, age, newest_control},
};
use crate::cluster::backup::saved::Saved;

/// Applies a transaction, and may look at the state before and after it.
pub(crate) type Apply<'a> = &'a mut (dyn FnMut(&mut Identity, &Transaction) + Send);

/// The chains of one timeline, with their heads.
pub(crate) struct History {
    chains: Vec<Chain>,
    /// The newest archived control state.
    pub(crate) control: ControlState,
    /// The writes of the reading writer, or else all but those that a removal discarded.
    kept: VersionVector,
    is_of_writer: bool,
}

/// The state as of a time.
pub(crate) struct Past<'a> {
    history: &'a History,
    pub(crate) identity: Identity,
    pub(crate) control: ControlState,
}

/// One replay up to a time.
struct Walk<'a> {
    until_ms: u64,
    /// No transaction beyond this vector is of that time. It shrinks as the logs show more.
    limit: VersionVector,
    apply: Apply<'a>,
    /// The first segment that was unreadable.
    fault: Option<String>,
}

impl History {
    /// A writer passes its own state, and then sees only the writes that it has.
    pub(crate) async fn read(
        mut chains: Vec<Chain>,
        own: Option<(ControlState, VersionVector)>,
    ) -> Result<Self, Error> {
        for chain in &mut chains {
            chain.read_head().await?;
        }
        let control = newest_control(&chains, own.as_ref().map(|(control, _)| control));
        let is_of_writer = own.is_some();
        let kept = own.map(|(_, vector)| vector).unwrap_or_else(|| {
            let needed = chains.iter().filter(|chain| !chain.is_superseded(&chains, &control));
            let ends = needed.filter_map(|chain| chain.head.as_ref()).flat_map(|it| it.end.clone());
            let mut kept = VersionVector::new();
            ends.for_each(|dot| advance(&mut kept, dot));
            kept
        });
        Ok(Self { chains, control, kept, is_of_writer })
    }

    /// Describes the unreadable ends of the members' logs.
    pub(crate) fn faults(&self) -> impl Iterator<Item = &String> {
        let members = self.chains.iter().filter(|it| !self.control.is_removed(it.folder.node));
        members.filter_map(|chain| chain.lost_end.as_ref())
    }

    /// Returns the writers that may have made writes up to `time` that the archive lacks, each with
    /// the end of its log.
    pub(crate) fn open_ends(&self, time: Timestamp) -> Vec<(NodeId, Option<Timestamp>)> {
        let open_end = |node: NodeId| {
            let own = self.chains.iter().filter(|chain| chain.folder.node == node);
            let Some(head) = own.filter_map(|it| it.head.as_ref()).max_by_key(|it| it.name) else {
                return Some((node, None));
            };
            let end = Timestamp::from_ms(head.name.created_ms);
            (end < time && !head.message.is_stop).then_some((node, Some(end)))
        };
        self.control.writers().filter_map(|writer| open_end(writer.node)).collect()
    }

    /// Replays from the newest base backup without a later write. Another writer's base backup can
    /// bridge a gap in the logs.
    pub(crate) async fn at(&self, time: Timestamp) -> Result<Past<'_>, Error> {
        let mut bases: Vec<_> = (self.chains.iter().enumerate())
            .flat_map(|(index, chain)| chain.bases.iter().map(move |base| (index, *base)))
            .collect();
        bases.sort_by_key(|(_, base)| Reverse(base.name.created_ms));
        let (identity, control) = Default::default();
        let (mut past, mut used) = (Past { history: self, identity, control }, Vec::new());
        let (mut gap, mut unreadable) = (None, None);
        for (index, base) in bases.iter().filter(|(_, it)| it.name.created_ms <= time.ms()) {
            if used.contains(index) {
                continue;
            }
            let chain = &self.chains[*index];
            match chain.load(*base, |_| (), |_| ()).await? {
                Ok((saved, newest)) if newest <= time && self.has_kept(chain, &saved) => {
                    past.join(saved);
                    used.push(*index);
                    match past.advance(time, &mut |state, next| drop(state.apply(next))).await? {
                        Ok(()) => return Ok(past),
                        Err(cause) => gap = Some(cause),
                    }
                }
                Ok(_) => {}
                Err(fault) => unreadable = unreadable.or(Some(fault)),
            }
        }
        let oldest = bases.last().map(|(_, base)| Timestamp::from_ms(base.name.created_ms));
        Err(Error::Unknown(match (gap.or(unreadable), oldest) {
            (Some(cause), _) => cause,
            (None, Some(oldest)) => format!("its oldest base backup is of {}", precise(oldest)),
            (None, None) => "it has no base backup yet".to_owned(),
        }))
    }

    fn has_kept(&self, chain: &Chain, saved: &Saved) -> bool {
        !(self.is_of_writer || self.control.is_removed(chain.folder.node))
            || dominates(&self.kept, saved.identity.state().vector())
    }
}

impl Past<'_> {
    /// Applies the transactions up to `time`. The inner error describes a gap in the logs.
    pub(crate) async fn advance(
        &mut self,
        time: Timestamp,
        apply: Apply<'_>,
    ) -> Result<Result<(), String>, Error> {
        let History { chains, kept, .. } = self.history;
        let mut walk = Walk { until_ms: time.ms(), limit: kept.clone(), apply, fault: None };
        // A write of that time can reach a log much later, but its own writer's log has it at once.
        for read_until_ms in [time.ms(), u64::MAX] {
            let mut before = None;
            while before.replace(self.lacking(&walk)) != Some(self.lacking(&walk)) {
                for chain in chains {
                    self.follow(chain, &mut walk, read_until_ms).await?;
                }
            }
        }
        if self.lacking(&walk) > 0 {
            let cause = walk.fault.unwrap_or("no log has some writes up to then".to_owned());
            return Ok(Err(format!("{cause}; try a time just after a base backup")));
        }
        for chain in chains {
            if let Some(segment) = chain.last_before(time).await? {
                self.adopt(segment.control);
            }
        }
        Ok(Ok(()))
    }

    fn vector(&self) -> &VersionVector {
        self.identity.state().vector()
    }

    fn lacking(&self, walk: &Walk<'_>) -> u64 {
        lag(&walk.limit, self.vector())
    }

    fn join(&mut self, Saved { control, identity }: Saved) {
        if self.vector().is_empty() {
            self.identity = identity;
        } else if !dominates(self.vector(), identity.state().vector()) {
            self.identity.absorb(identity);
        }
        self.adopt(control);
    }

    /// Takes a control state, which decides between entities of one name.
    fn adopt(&mut self, control: ControlState) {
        if age(&control) >= age(&self.control) {
            self.identity.set_organization(control.organization());
            self.identity.set_feature_level(control.feature_level());
            self.identity.set_names(Arc::clone(control.names()));
            self.control = control;
        }
    }

    /// Reads a chain until no write is lacking, or past the first segment after `read_until_ms`.
    async fn follow(
        &mut self,
        chain: &Chain,
        walk: &mut Walk<'_>,
        read_until_ms: u64,
    ) -> Result<(), Error> {
        if self.lacking(walk) == 0 {
            return Ok(());
        }
        let mut segments = pin!(chain.after(self.vector().clone()).await?);
        while self.lacking(walk) > 0
            && let Some(fetched) = segments.try_next().await?
        {
            let Ok((segment, transactions)) =
                fetched.map_err(|fault| _ = walk.fault.get_or_insert(fault))
            else {
                continue;
            };
            transactions.iter().for_each(|transaction| self.take(transaction, walk));
            if segment.message.is_partial {
                continue;
            }
            if segment.name.created_ms > walk.until_ms {
                walk.end_at(chain.folder.node, segment.end.get(&chain.folder.node));
            } else if dominates(self.vector(), &segment.end) {
                self.identity.collect(segment.control.barrier());
            }
            if segment.name.created_ms > read_until_ms {
                break;
            }
        }
        Ok(())
    }

    /// Applies a transaction, unless it is later or depends on a later or missing one.
    fn take(&mut self, transaction: &Transaction, walk: &mut Walk<'_>) {
        let Transaction { dot, deps, meta, .. } = transaction;
        if covers(self.vector(), dot) || !covers(&walk.limit, dot) {
            return;
        }
        let is_ready = dominates(self.vector(), deps);
        if meta.hlc.ms() > walk.until_ms || !(is_ready || walk.permits(self.vector(), deps)) {
            walk.end_at(dot.actor, dot.counter - 1);
        } else if is_ready {
            (walk.apply)(&mut self.identity, transaction);
        }
    }
}

impl Walk<'_> {
    fn end_at(&mut self, origin: NodeId, seq: u64) {
        self.limit.dots.entry(origin).and_modify(|limit| *limit = seq.min(*limit));
    }

    /// Whether each dependency is applied, or may still be.
    fn permits(&self, applied: &VersionVector, deps: &VersionVector) -> bool {
        let possible = |origin| self.limit.get(origin).max(applied.get(origin));
        deps.dots.iter().all(|(origin, seq)| *seq <= possible(origin))
    }
}
