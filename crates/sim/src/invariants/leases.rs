//! A replica that a wait reported as fenced never serves without the change (P6).
//!
//! **Must not know:** how a lease is renewed or timed.

use std::collections::BTreeMap;

use crdt::{Dot, NodeId, VersionVector, advance, dominates};

use super::Invariant;
use crate::fact::{Fact, View};

/// The writes for which each node was reported as fenced.
#[derive(Default)]
pub(super) struct Leases(BTreeMap<NodeId, VersionVector>);

impl Invariant for Leases {
    fn name(&self) -> &'static str {
        "a fenced replica does not serve without the change"
    }

    fn see(&mut self, view: View<'_>, fact: &Fact<'_>) -> Result<(), String> {
        if let Fact::WaitEnded { wait, outcome, .. } = fact {
            for fenced in outcome.fenced() {
                for (origin, seq) in &wait.token.dots {
                    advance(self.0.entry(fenced.node).or_default(), Dot::new(*origin, *seq));
                }
            }
        } else if let Fact::Healed { .. } = fact {
            let refusing = view.present().find(|(_, host)| !host.answers_checks(view.now_ms));
            return refusing.map_or(Ok(()), |(at, _)| Err(format!("host {at} stays stale")));
        } else if !matches!(fact, Fact::Handled { .. }) {
            return Ok(());
        }
        for host in view.hosts {
            if let Some((needed, node)) = self.0.get(&host.id).zip(host.node.as_ref())
                && !dominates(node.vector(), needed)
                && host.answers_checks(view.now_ms)
            {
                return Err(format!("node {} serves without all of {needed}", host.id));
            }
        }
        Ok(())
    }
}
