//! What must hold in every run; one file each.
//!
//! **Invariants.** An invariant judges by what it saw happen, never by what a node says of itself
//! alone.
//!
//! **Must not know:** which faults there were.

mod acknowledged;
mod alarms;
mod answers;
mod begins;
mod causal;
mod collected;
mod confirmed;
mod converged;
mod credit;
mod dots;
mod early;
mod features;
mod fenced;
mod fetched;
mod leases;
mod mended;
mod names;
mod records;
mod stable;
mod tickets;
mod trimmed;
mod usable;
mod waits;

use crate::fact::{Fact, View};

/// Something that must hold.
pub trait Invariant {
    /// What must hold, in a few words.
    fn name(&self) -> &'static str;

    /// Whether it still holds after this.
    ///
    /// # Errors
    /// When it does not: what is wrong.
    fn see(&mut self, view: View<'_>, fact: &Fact<'_>) -> Result<(), String>;
}

/// All of them, at the beginning of a run.
pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(acknowledged::Acknowledged::default()),
        Box::new(alarms::Alarms),
        Box::new(answers::Answers),
        Box::new(begins::Begins::default()),
        Box::new(causal::Causal::default()),
        Box::new(collected::Collected),
        Box::new(confirmed::Confirmed::default()),
        Box::new(converged::Converged),
        Box::new(credit::Credit::default()),
        Box::new(dots::Dots::default()),
        Box::new(early::Early),
        Box::new(features::Features::default()),
        Box::new(fenced::Fenced),
        Box::new(fetched::Fetched),
        Box::new(leases::Leases::default()),
        Box::new(mended::Mended),
        Box::new(names::Names::default()),
        Box::new(records::Records),
        Box::<stable::Stable>::default(),
        Box::new(tickets::Tickets::default()),
        Box::new(trimmed::Trimmed),
        Box::new(usable::Usable),
        Box::new(waits::Waits::default()),
    ]
}
