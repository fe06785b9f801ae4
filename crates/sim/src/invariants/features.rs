//! Nobody writes a field before every member knows it, and who does not know what the cluster uses
//! neither answers nor writes (DESIGN §5): it would not heed what the others do.
//!
//! **Invariants.** The level that a cluster has reached never falls.
//!
//! **Must not know:** what the field is.

use super::Invariant;
use crate::fact::{Fact, View};

#[derive(Default)]
pub(super) struct Features {
    reached: u32,
}

impl Invariant for Features {
    fn name(&self) -> &'static str {
        "a field is written once every member knows it"
    }

    fn see(&mut self, view: View<'_>, fact: &Fact<'_>) -> Result<(), String> {
        let level = view.control.feature_level();
        if level < self.reached {
            return Err(format!("the cluster fell from level {} to {level}", self.reached));
        }
        self.reached = level;
        if let Fact::Handled { at } = fact
            && let Some(host) = view.hosts.get(*at).filter(|_| view.is_present(*at))
            && host.node.as_ref().is_some_and(node::Node::serves)
            && host.features().level < level
        {
            return Err(format!("host {at} serves, and does not know level {level}"));
        }
        let Fact::Applied { at, transaction } = fact else { return Ok(()) };
        let host = &view.hosts[*at];
        if transaction.dot.actor != host.id {
            return Ok(());
        }
        let known = host.features();
        let needed = transaction.writes.iter().map(|write| known.level_of(&write.key)).max();
        let mut members = view.control.present();
        let lacks = members.find(|entry| Some(entry.feature_level) < needed);
        match lacks {
            Some(entry) => Err(format!("host {at} wrote what {} does not know", entry.node)),
            None => Ok(()),
        }
    }
}
