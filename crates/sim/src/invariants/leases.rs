//! A node never serves without a change after a wait has reported it as fenced (P6). The same
//! holds for every node after a wait for all nodes, also for a removed one.
//!
//! **Must not know:** how a lease is renewed or timed.

use std::collections::BTreeMap;

use crdt::{Dot, NodeId, VersionVector, advance, dominates};
use node::{Scope, Stage};

use super::Invariant;
use crate::fact::{Fact, View, Wait};

#[derive(Default)]
pub(super) struct Leases {
    /// The writes without which each node must not serve.
    needed: BTreeMap<NodeId, VersionVector>,
}

impl Leases {
    fn require(&mut self, node: NodeId, token: &VersionVector) {
        for (origin, seq) in &token.dots {
            advance(self.needed.entry(node).or_default(), Dot::new(*origin, *seq));
        }
    }

    /// Requires the writes of a successful wait at every node that the wait claims to cover.
    fn require_everywhere(&mut self, view: View<'_>, wait: &Wait) {
        if wait.stage != Stage::Visible || !matches!(wait.scope, Scope::All | Scope::Serving) {
            return;
        }
        for host in view.hosts {
            self.require(host.id, &wait.token);
        }
    }
}

impl Invariant for Leases {
    fn name(&self) -> &'static str {
        "a fenced node does not serve without the change"
    }

    fn see(&mut self, view: View<'_>, fact: &Fact<'_>) -> Result<(), String> {
        if let Fact::WaitEnded { wait, outcome, .. } = fact {
            for fenced in outcome.fenced() {
                self.require(fenced.node, &wait.token);
            }
            if outcome.is_success() {
                self.require_everywhere(view, wait);
            }
        } else if let Fact::Healed { .. } = fact {
            let refusing = view.present().find(|(_, host)| !host.answers_checks(view.now_ms));
            return refusing.map_or(Ok(()), |(at, _)| Err(format!("host {at} stays stale")));
        } else if !matches!(fact, Fact::Handled { .. }) {
            return Ok(());
        }
        for host in view.hosts {
            let Some(needed) = self.needed.get(&host.id) else { continue };
            let mut processes = host.node.iter().chain(&host.twin);
            if processes
                .any(|it| !dominates(it.vector(), needed) && host.lets_answer(it, view.now_ms))
            {
                return Err(format!("node {} serves without all of {needed}", host.id));
            }
        }
        Ok(())
    }
}
