//! Who begins to serve has what every member that served was said to have (P5).
//!
//! **Must not know:** how a node comes to serve.

use crdt::{Dot, VersionVector, advance, dominates};
use node::{Scope, Stage};

use super::Invariant;
use crate::fact::{Fact, View};

/// What waits for everybody who served have said yes to.
#[derive(Default)]
pub(super) struct Begins(VersionVector);

impl Invariant for Begins {
    fn name(&self) -> &'static str {
        "who begins to serve has what had propagated"
    }

    fn see(&mut self, view: View<'_>, fact: &Fact<'_>) -> Result<(), String> {
        if let Fact::WaitEnded { wait, outcome, .. } = fact
            && outcome.is_success()
            && matches!(wait.scope, Scope::All | Scope::Serving)
            && wait.stage == Stage::Visible
        {
            for (node, seq) in &wait.token.dots {
                advance(&mut self.0, Dot::new(*node, *seq));
            }
        }
        if let Fact::Handled { at } = fact
            && view.is_present(*at)
            && let Some(node) = &view.hosts[*at].node
            && view.hosts[*at].answers_checks(view.now_ms)
            && !dominates(node.vector(), &self.0)
        {
            return Err(format!("host {at} serves without all of {}", self.0));
        }
        Ok(())
    }
}
