//! Runs with one of the operator's choices for outages.

use clap::ValueEnum;
use node::FreshnessLimits;
use serde::{Deserialize, Serialize};
use wire::v1;

use crate::{
    Plan,
    load::Call,
    plan::{HOSTS_MAX, Setting, Step, Steps},
    release::Release,
    rng::Rng,
    world::World,
};

/// The trade-off between a revocation's deadline and the availability of checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[non_exhaustive]
pub enum Choice {
    /// Every node has a lease that needs a majority of the writers.
    Deadline,
    /// Replicas have leases that any writer renews.
    Default,
    /// Most replicas serve their last state.
    Static,
}

impl Plan {
    /// The plan of a seed with a choice for outages. It adds cuts of writers with replicas,
    /// removals of the nodes that are cut off, replicas that come and go, and a short switch to
    /// another choice.
    pub fn with_choice(seed: u64, choice: Choice) -> Self {
        let (mut plan, mut rng) = (Self::of(seed), Rng::new(seed ^ 0x004F_5554_4147_4553));
        let length_ms = plan.steps.last().map_or(0, |(at_ms, _)| *at_ms) + 1;
        plan.setting.writers += 1;
        plan.setting.replicas = plan.setting.replicas.max(1);
        plan.steps.insert(0, (0, Step::Choose { choice }));
        // The first cut overlaps the seed's other faults. The others get time to end a lease.
        for at_ms in [rng.below(length_ms), length_ms, length_ms + 9_000] {
            plan.steps.extend(lost_region(&mut rng, &plan.setting, at_ms));
        }
        if rng.percent(40) {
            let other = Choice::value_variants()[rng.index(3)];
            let at_ms = rng.below(length_ms + 15_000);
            plan.steps.push((at_ms, Step::Choose { choice: other }));
            plan.steps.push((at_ms + rng.below(6_000), Step::Choose { choice }));
        }
        plan.steps.extend(churn(&mut rng, &plan.setting, length_ms + 15_000));
        plan.steps.sort_by_key(|(at_ms, _)| *at_ms);
        plan
    }
}

/// Cuts off a writer, a replica or both, may remove them, and writes and waits on the other side.
fn lost_region(rng: &mut Rng, setting: &Setting, mended_ms: u64) -> Steps {
    let writer = rng.index(setting.writers);
    let replica = setting.writers + rng.index(setting.replicas);
    let at = (writer + 1 + rng.index(setting.writers - 1)) % setting.writers;
    let lost = [vec![writer], vec![replica], vec![writer, replica], vec![writer, replica]];
    let (lost, cut_ms) = (&lost[rng.index(lost.len())], mended_ms + 3_000);
    let sides = lost.iter().map(|host| 1 << host).sum();
    let mut steps = vec![(mended_ms, Step::Mend), (cut_ms, Step::Split { sides })];
    for host in lost {
        let removal = (cut_ms + rng.below(1_500), Step::Remove { at: *host });
        steps.extend(rng.percent(if *host == writer { 50 } else { 20 }).then_some(removal));
    }
    if rng.percent(20) {
        steps.push((cut_ms + rng.below(4_000), Step::Destroy { at: writer }));
    }
    for _ in 0..12 {
        let at_ms = cut_ms + rng.below(3_000);
        steps.push((at_ms, Step::Call { at, call: Call::some(rng) }));
        steps.push((at_ms + 70, Step::Wait { at, random: rng.number(), for_ms: 6_000 }));
    }
    steps
}

/// Replicas join, stay away while the writers write and collect, wait for each other, and leave.
fn churn(rng: &mut Rng, setting: &Setting, length_ms: u64) -> Steps {
    let mut steps = Steps::new();
    for _ in 0..4 {
        let at_ms = rng.below(length_ms);
        let replica = setting.writers + rng.index(HOSTS_MAX - setting.writers);
        steps.push(match rng.below(6) {
            0..3 => (at_ms, Step::Join { writer: false, release: Release::Newer }),
            3 | 4 => (at_ms, Step::Crash { at: replica, keep: rng.number(), down_ms: 15_000 }),
            _ => (at_ms, Step::Destroy { at: replica }),
        });
        let (writer, waiter) = (rng.index(setting.writers), setting.writers);
        for _ in 0..8 {
            let at_ms = at_ms + rng.below(4_000);
            steps.push((at_ms, Step::Call { at: writer, call: Call::some(rng) }));
            let wait = Step::Wait { at: waiter, random: rng.number(), for_ms: 6_000 };
            steps.extend(rng.percent(25).then_some((at_ms + 200, wait)));
        }
    }
    steps
}

impl World {
    /// Returns the shortest lease that outlasts a probe's round trip and a flush.
    fn shortest_lease_ms(&self) -> u64 {
        500 + 4 * (self.setting.delay_ms.1 + self.setting.flush_ms.1)
    }

    /// Draws the settings for a start of a host, and whether it asks for static stability.
    pub(crate) fn draw_limits(&mut self, at: usize) -> (FreshnessLimits, bool) {
        if let Some(lease_ms) = self.hosts[at].lease_ms {
            return (FreshnessLimits { max_staleness_ms: 0, lease_ms }, false);
        }
        let factor = self.lease_rng.as_mut().map_or(0, |rng| [0, 1, 1, 1, 3][rng.index(5)]);
        let is_static = self.has_choice && self.rng.percent(70);
        let lease_ms = if is_static { 0 } else { factor * self.shortest_lease_ms() };
        (FreshnessLimits { max_staleness_ms: 0, lease_ms }, is_static)
    }

    /// Sets the chosen profile.
    pub(crate) fn set_profile(&mut self) {
        let Some(choice) = self.choice else { return };
        let lease_ms = self.profile_lease_ms.unwrap_or(2 * self.shortest_lease_ms());
        let profile = v1::Profile {
            lease_ms,
            deadline_for_all: choice == Choice::Deadline,
            static_ms: if choice == Choice::Static { u64::MAX } else { 0 },
            ..Default::default()
        };
        let control = self.authority.newest();
        let current = control.profile().map(|it| v1::Profile { epoch: 0, ..it.clone() });
        if current.as_ref() != Some(&profile) {
            self.authority.set_profile(profile);
        }
    }
}
