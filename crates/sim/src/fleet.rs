//! Measures how the work of a writer and of a read replica grows with the number of replicas.
//!
//! Three writers take five writes a second, and each write waits for all nodes. Every invariant
//! applies. The time counts only the nodes' own work, without the simulator's.

use node::{Role, Scope, Stage};
use serde::Serialize;

use crate::{
    Choice, Violation, World, load,
    plan::{Plan, Setting, Step},
    release::Release,
};

const WRITERS: usize = 3;
/// All streams are open by then.
const WARM_UP_MS: u64 = 3_000;
const SECONDS: u64 = 3;
const WRITE_EVERY_MS: u64 = 200;

/// Adds up the nodes' work.
#[derive(Clone, Copy)]
pub(crate) struct Meter {
    /// Returns nanoseconds.
    clock: fn() -> u64,
    writers: Work,
    replicas: Work,
}

/// The work of one node in one simulated second.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Work {
    /// The inputs that it handled.
    pub inputs: u64,
    /// The time that they took.
    pub nanoseconds: u64,
}

impl Meter {
    pub(crate) fn now(&self) -> u64 {
        (self.clock)()
    }

    /// Counts an input that began at `start`.
    pub(crate) fn count(&mut self, role: Role, start: u64) {
        let took = self.now() - start;
        let work = if role == Role::Writer { &mut self.writers } else { &mut self.replicas };
        *work = Work { inputs: work.inputs + 1, nanoseconds: work.nanoseconds + took };
    }
}

/// Returns the work of a writer and of a replica. `clock` returns nanoseconds.
///
/// # Errors
/// When an invariant is violated, or a wait does not succeed.
pub fn measure(replicas: usize, clock: fn() -> u64) -> Result<[Work; 2], Violation> {
    let setting = Setting {
        writers: WRITERS,
        replicas,
        delay_ms: (1, 20),
        flush_ms: (1, 5),
        churn: false,
        release: Release::Newer,
        leases: false,
        forgery: false,
    };
    // Only a plan with a choice runs the current feature level. The run ends before this one.
    let steps = vec![(u64::MAX / 2, Step::Choose { choice: Choice::Default })];
    let mut world = World::new(&Plan { seed: 2, setting, steps, damage: None });
    world.run_until(WARM_UP_MS)?;
    let meter = Meter { clock, writers: Work::default(), replicas: Work::default() };
    world.meter = Some(meter);
    let writes = SECONDS * 1_000 / WRITE_EVERY_MS;
    for number in 0..writes {
        let (at, ticket, start_ms) = (number as usize % WRITERS, world.ticket(), world.now_ms);
        world.handle(at, load::tagged_user(ticket, world.hosts[at].wall(start_ms), number, 0));
        world.run_until(start_ms + 10)?;
        world.wait_for((at, at), Scope::All, Stage::Visible, 1_000);
        world.run_until(start_ms + WRITE_EVERY_MS)?;
    }
    let Meter { writers, replicas: of_replicas, .. } = world.meter.take().unwrap_or(meter);
    world.heal()?;
    if world.counts.propagated < writes {
        let what = format!("{} of {writes} waits succeeded", world.counts.propagated);
        return Err(Violation { invariant: "a healthy fleet keeps up", what, at_ms: world.now_ms });
    }
    Ok([(writers, WRITERS), (of_replicas, replicas)].map(|(work, nodes)| {
        let each = |total: u64| total / (nodes.max(1) as u64 * SECONDS);
        Work { inputs: each(work.inputs), nanoseconds: each(work.nanoseconds) }
    }))
}
