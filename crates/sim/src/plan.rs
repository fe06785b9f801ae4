//! What happens to a cluster, and when: all of it told by a seed before it begins.
//!
//! **Invariants.** A plan without some of its steps is a plan: each step holds all it needs, and
//! one that fits nothing that is there does nothing. That is what lets a failing plan be shrunk.
//!
//! **Must not know:** how a step is carried out.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{Choice, direction::Direction, load::Call, release::Release, rng::Rng};

/// The day that clocks differ by at most, in milliseconds.
pub const DAY_MS: u64 = 86_400_000;
/// Hosts that a cluster ever has, at most.
pub const HOSTS_MAX: usize = 9;

/// What is true of the whole run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setting {
    /// Nodes that begin as writers.
    pub writers: usize,
    /// Nodes that begin as read replicas.
    pub replicas: usize,
    /// What a frame takes from node to node, at least and at most, in milliseconds.
    pub delay_ms: (u64, u64),
    /// What a flush takes, at least and at most, in milliseconds.
    pub flush_ms: (u64, u64),
    /// Whether replicas may be joined and nodes removed.
    pub churn: bool,
    /// What all run in the beginning.
    pub release: Release,
    /// Whether read replicas set `checks.lease_ms`. Each start draws a new duration.
    #[serde(default)]
    pub leases: bool,
    /// Whether read replicas lie in their heartbeats.
    #[serde(default)]
    pub forgery: bool,
}

/// A step: what happens to hosts, which are counted from 0; a number beyond counts round.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// A client calls.
    Call {
        /// Which host.
        at: usize,
        /// What.
        call: Call,
    },
    /// Many long transactions are made at once.
    Flood {
        /// Which host.
        at: usize,
        /// How many.
        calls: u64,
        /// Names them.
        random: u64,
    },
    /// A client waits.
    Wait {
        /// At which host.
        at: usize,
        /// Chooses the scope and the stage.
        random: u64,
        /// For how long.
        for_ms: u64,
    },
    /// A host dies, and its disk keeps some of what was not flushed.
    Crash {
        /// Which.
        at: usize,
        /// Chooses what of a flush under way is on the disk.
        keep: u64,
        /// When it starts again.
        down_ms: u64,
    },
    /// Nothing goes from one host to another.
    Cut {
        /// From.
        from: usize,
        /// To.
        to: usize,
    },
    /// What one bit a host tells apart is cut off from each other, in both directions.
    Split {
        /// The bits.
        sides: u64,
    },
    /// No cut is left.
    Mend,
    /// The stream between two hosts breaks.
    Break {
        /// One.
        a: usize,
        /// The other.
        b: usize,
    },
    /// The next batch from one to the other comes twice.
    Double {
        /// From.
        from: usize,
        /// To.
        to: usize,
    },
    /// The next batch from one to the other comes after what is sent later.
    Delay {
        /// From.
        from: usize,
        /// To.
        to: usize,
        /// By how much.
        by_ms: u64,
    },
    /// A wall clock is set.
    SetClock {
        /// Whose.
        at: usize,
        /// Milliseconds ahead of true time, plus a day.
        ahead_ms: u64,
    },
    /// Flushes of a host take long.
    SlowDisk {
        /// Whose.
        at: usize,
        /// For how long.
        for_ms: u64,
    },
    /// A host starts anew, perhaps with another release.
    Install {
        /// Which.
        at: usize,
        /// What it runs then.
        release: Release,
        /// When it starts again.
        down_ms: u64,
    },
    /// A node joins.
    Join {
        /// Whether it is a writer.
        writer: bool,
        /// What it runs.
        release: Release,
    },
    /// A node is removed.
    Remove {
        /// Which.
        at: usize,
    },
    /// A machine and its disk are gone for good, and its node is removed for it.
    Destroy {
        /// Which.
        at: usize,
    },
    /// The operator chooses the profile's terms.
    Choose {
        /// The terms.
        choice: Choice,
    },
    /// A step of a model's counterexample.
    Direct(Direction),
}

/// Steps by time in milliseconds, ascending.
pub type Steps = Vec<(u64, Step)>;

/// Damage to a host's state, once everything else is over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    /// Whose.
    pub at: usize,
    /// Chooses what is damaged, and how.
    pub random: u64,
    /// What goes on meanwhile, by time since.
    pub steps: Steps,
}

/// A whole run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// What also decides delays and the like.
    pub seed: u64,
    /// What is true throughout.
    pub setting: Setting,
    /// What happens.
    pub steps: Steps,
    /// What is damaged afterwards.
    pub damage: Option<Damage>,
}

impl Plan {
    /// The plan of a seed.
    pub fn of(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let slow = rng.percent(20);
        let mut setting = Setting {
            writers: 2 + rng.index(3),
            replicas: rng.index(3),
            delay_ms: if slow { (5, 150) } else { (0, 1 + rng.below(20)) },
            flush_ms: (1, 1 + rng.below(30)),
            churn: rng.percent(60),
            release: Release::Newer,
            leases: seed.is_multiple_of(4),
            forgery: seed.is_multiple_of(7),
        };
        let length_ms = rng.between(5_000, 40_000);
        let count = rng.between(20, 160);
        let flood = rng.percent(4).then(|| rng.below(count));
        let planned: Steps = (0..count)
            .map(|number| {
                let at_ms = rng.below(length_ms);
                let step = if flood == Some(number) {
                    Step::Flood { at: rng.index(HOSTS_MAX), calls: 400, random: rng.number() }
                } else {
                    step(&mut rng, &setting)
                };
                (at_ms, step)
            })
            .collect();
        let mut steps = busy(planned, &mut rng);
        if let Some(upgrade) = upgrade(seed, length_ms) {
            setting.release = Release::Older;
            steps.extend(upgrade);
        }
        if setting.leases {
            setting.replicas = setting.replicas.max(1);
            for _ in 0..4 {
                steps.extend(isolation(&mut rng, &setting, length_ms));
            }
        }
        steps.sort_by_key(|(at_ms, _)| *at_ms);
        Self { seed, setting, steps, damage: Damage::of(seed) }
    }

    /// The plans of a file: one a line, between comments.
    ///
    /// # Errors
    /// When a line is no plan.
    pub fn all_in(text: &str) -> Result<Vec<Self>, serde_json::Error> {
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        lines.map(str::parse).collect()
    }
}

/// Whoever dies is called just before, so that it tears what it writes.
fn busy(planned: Steps, rng: &mut Rng) -> Steps {
    let mut steps = Steps::new();
    for (at_ms, step) in planned {
        if let Step::Crash { at, .. } = step {
            steps.push((at_ms, Step::Call { at, call: Call::some(rng) }));
        }
        steps.push((at_ms, step));
    }
    steps
}

/// Cuts a replica off, writes and waits. The waiting host's clock jumps meanwhile.
fn isolation(rng: &mut Rng, setting: &Setting, length_ms: u64) -> Steps {
    let (at, replica) = (rng.index(setting.writers), setting.writers + rng.index(setting.replicas));
    let mended_ms = rng.below(length_ms);
    let cut_ms = mended_ms + 2_500;
    let mut steps = vec![(mended_ms, Step::Mend), (cut_ms, Step::Split { sides: 1 << replica })];
    for _ in 0..8 {
        steps.push((cut_ms + 1, Step::Call { at, call: Call::some(rng) }));
        steps.push((cut_ms + 70, Step::Wait { at, random: rng.number(), for_ms: 8_000 }));
    }
    let jump = Step::SetClock { at, ahead_ms: rng.below(2 * DAY_MS) };
    steps.push((cut_ms + rng.below(2_000), jump));
    steps
}

/// A part of all seeds begins with the older release, and has one host after the other upgraded. It
/// may take a host back.
fn upgrade(seed: u64, length_ms: u64) -> Option<Steps> {
    let mut rng = Rng::new(seed ^ 0x0055_5047_5241_4445);
    if !rng.percent(40) {
        return None;
    }
    let (begin_ms, pause_ms) = (rng.below(length_ms), rng.between(50, 3_000));
    let install = |at, release, down_ms| Step::Install { at, release, down_ms };
    let mut steps: Vec<_> = (0..HOSTS_MAX)
        .zip((begin_ms..).step_by(pause_ms as usize))
        .map(|(at, at_ms)| (at_ms, install(at, Release::Newer, rng.below(300))))
        .collect();
    for _ in 0..rng.below(4) {
        let (at_ms, at) = (rng.below(length_ms), rng.index(HOSTS_MAX));
        steps.push((at_ms, install(at, Release::Older, rng.below(3_000))));
    }
    Some(steps)
}

impl Damage {
    /// A part of all seeds has one.
    fn of(seed: u64) -> Option<Self> {
        let mut rng = Rng::new(seed ^ 0x4441_4D41_4745);
        if !rng.percent(40) {
            return None;
        }
        let (at, random) = (rng.index(HOSTS_MAX), rng.number());
        let mut steps = Vec::new();
        for _ in 0..rng.below(20) {
            let host = rng.index(HOSTS_MAX);
            let step = match rng.below(20) {
                0 => Step::Crash { at: host, keep: rng.number(), down_ms: rng.below(300) },
                1 | 2 => Step::Break { a: at, b: host },
                _ => Step::Call { at: host, call: Call::some(&mut rng) },
            };
            steps.push((rng.below(4_000), step));
        }
        steps.sort_by_key(|(at_ms, _)| *at_ms);
        Some(Self { at, random, steps })
    }
}

fn step(rng: &mut Rng, setting: &Setting) -> Step {
    let (at, other) = (rng.index(HOSTS_MAX), rng.index(HOSTS_MAX));
    match rng.below(100) {
        0..46 => Step::Call { at, call: Call::some(rng) },
        46..58 => Step::Wait { at, random: rng.number(), for_ms: rng.between(1, 8_000) },
        58..66 => {
            let down_ms = if rng.percent(30) { rng.between(1, 12_000) } else { rng.below(300) };
            Step::Crash { at, keep: rng.number(), down_ms }
        }
        66..72 => Step::Cut { from: at, to: other },
        72..75 => Step::Split { sides: rng.number() },
        75..80 => Step::Mend,
        80..84 => Step::Break { a: at, b: other },
        84..86 => Step::Double { from: at, to: other },
        86..90 => Step::Delay { from: at, to: other, by_ms: rng.between(1, 2_000) },
        90..93 => Step::SetClock { at, ahead_ms: rng.below(2 * DAY_MS) },
        93..96 => Step::SlowDisk { at, for_ms: rng.between(100, 5_000) },
        96..98 if setting.churn => {
            let release = if rng.percent(80) { Release::Newer } else { Release::Older };
            Step::Join { writer: rng.percent(50), release }
        }
        98 if setting.churn => Step::Remove { at },
        99 if setting.churn => Step::Destroy { at },
        _ => Step::Call { at, call: Call::some(rng) },
    }
}

/// A plan is one line of JSON: a line of `crates/sim/plans`.
impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}

impl FromStr for Plan {
    type Err = serde_json::Error;

    fn from_str(line: &str) -> Result<Self, serde_json::Error> {
        serde_json::from_str(line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_a_line_that_reads_back() {
        for seed in 1..50 {
            let plan = Plan::of(seed);
            let line = plan.to_string();
            assert!(!line.contains('\n'));
            assert_eq!(Plan::all_in(&format!("# why\n\n{line}\n")).unwrap(), [plan]);
        }
        assert!(Plan::all_in("{}").is_err());
    }
}
