//! Turns a kind of fault into a concrete action with targets, using only the seeded generator.

use std::time::Duration;

use fastrand::Rng;

use super::partition::Shape;
use crate::{
    cluster::network::{Damage, Links},
    history::{Fault, Host},
    run::Plan,
};

const PACKET_BYTES_MAX: u16 = 1400;
/// The rate at which a narrow link begins. Under load, heartbeats and calls between nodes fill it.
pub(super) const CHOKED_KBIT_PER_S: u64 = 64;
/// The rates to which it then widens. The manual promises progress under load from the first.
const KBIT_PER_S_MIN: u64 = 512;
const KBIT_PER_S_MAX: u64 = 1024;

pub(super) enum Action {
    Network(Links),
    /// The links lose large packets, and the writer `via` sends a large transaction.
    BlackHole {
        links: Links,
        via: Host,
    },
    /// The links are down while the writer `via` takes a backlog, and then return narrow.
    Narrow {
        links: Links,
        via: Host,
        kbit_per_s: u64,
    },
    Greedy,
    /// The host `spare` runs a copy of the target, which then loses the `links`.
    Copy {
        links: Links,
        spare: Host,
    },
    Kill,
    Terminate,
    /// The target is killed, and starts again while the earlier faults of the step hold.
    Bounce,
    /// The targets stop, and start again at new addresses with the new seed list.
    Move,
    BackUp,
    /// The leader removes a replica that is cut off. `via` is any writer.
    Evict {
        via: Host,
    },
    Pause,
    Clock {
        offset_s: i64,
    },
    PowerLoss,
    FullDisk,
    Freeze,
    FsyncError,
    BitFlip {
        seed: u64,
    },
    DiskLoss,
    StaleCopy,
    /// Healing restores the cluster from its archive.
    LoseAllDisks,
    BucketOutage,
    RevokeSessions,
    /// Names the key as `writ keys rotate` does. The target is a connected writer.
    Rotate(&'static str),
    /// `via` is a writer on the majority side of the partition.
    Add {
        via: Host,
    },
    Remove {
        via: Host,
    },
}

/// Chooses the action and its targets. `order` is a permutation of the hosts that the faults of a
/// step share, so the node that one fault isolates is the node that the next one removes.
#[expect(clippy::too_many_lines, reason = "the table has a row for each fault")]
pub(super) fn choose(
    fault: Fault,
    plan: &Plan,
    order: &[Host],
    rng: &mut Rng,
) -> (Action, Vec<Host>) {
    let (writers, replicas): (Vec<Host>, Vec<Host>) =
        order.iter().partition(|host| **host <= plan.writers);
    let (first, writer, all) = (vec![order[0]], vec![writers[0]], order.to_vec());
    // With the writers first, each half gets a writer.
    let by_role = [writers.clone(), replicas.clone()].concat();
    let spare = plan.hosts().end() + 1;
    let isolate = |host: Host, shape: Shape, damage| cut_off(plan, vec![host], shape, damage);
    let split = |hosts: &[Host], shape: Shape, damage| {
        (Action::Network(shape.links(hosts, damage)), hosts.to_vec())
    };
    match fault {
        Fault::DropHalves => split(&by_role, Shape::Halves, Damage::Drop),
        Fault::DropOne | Fault::DropLeader => isolate(order[0], Shape::One, Damage::Drop),
        Fault::DropRegion => {
            cut_off(plan, vec![writers[0], replicas[0]], Shape::Pair, Damage::Drop)
        }
        Fault::DropRing => split(order, Shape::Ring, Damage::Drop),
        Fault::DropBridge => split(order, Shape::Bridge, Damage::Drop),
        Fault::DropOneWay => isolate(order[0], Shape::OneWay, Damage::Drop),
        Fault::ResetHalves => split(&by_role, Shape::Halves, Damage::Reset),
        Fault::ResetOne => isolate(order[0], Shape::One, Damage::Reset),
        Fault::ResetRing => split(order, Shape::Ring, Damage::Reset),
        Fault::ResetBridge => split(order, Shape::Bridge, Damage::Reset),
        Fault::IsolateReplica => isolate(replicas[0], Shape::One, Damage::Drop),
        Fault::Delay => {
            split(order, Shape::All, Damage::Delay(Duration::from_millis(rng.u64(20..=150))))
        }
        Fault::PacketLoss => split(order, Shape::All, Damage::LossPercent(rng.u8(10..=40))),
        Fault::BlackHoleWriter => black_hole(plan, writers[0], writers[1]),
        Fault::BlackHoleReplica => black_hole(plan, replicas[0], writers[1]),
        Fault::GreedyClient => (Action::Greedy, writer),
        Fault::CopyReplica => {
            let links = links_of(plan, &replicas[..1], Shape::One, Damage::Drop);
            (Action::Copy { links, spare: spare + 1 }, vec![replicas[0]])
        }
        Fault::NarrowWriter | Fault::NarrowLarge => {
            narrow(plan, writers[0], writers[1], KBIT_PER_S_MIN)
        }
        Fault::NarrowReplica => {
            narrow(plan, replicas[0], writers[1], rng.u64(KBIT_PER_S_MIN..=KBIT_PER_S_MAX))
        }
        Fault::KillOne | Fault::KillLeader => (Action::Kill, first),
        Fault::KillMajority => (Action::Kill, writers[..=writers.len() / 2].to_vec()),
        Fault::KillWriters => (Action::Kill, writers),
        Fault::KillAll => (Action::Kill, all),
        Fault::Pause | Fault::PauseLeader => (Action::Pause, first),
        Fault::Restart => (Action::Terminate, first),
        Fault::RestartReplica => (Action::Bounce, vec![*plan.hosts().end()]),
        Fault::ClockJump => {
            // A node refuses signatures that are more than 15 minutes from its clock.
            let offset_s = rng.i64(60..=600) * if rng.bool() { 1 } else { -1 };
            (Action::Clock { offset_s }, vec![writers[0], replicas[0]])
        }
        Fault::PowerLossOne => (Action::PowerLoss, writer),
        Fault::PowerLossAll => (Action::PowerLoss, all),
        Fault::FullDisk => (Action::FullDisk, writer),
        Fault::FreezeLeader | Fault::FreezeWriter => (Action::Freeze, writer),
        Fault::FreezeReplica => (Action::Freeze, vec![replicas[0]]),
        Fault::FreezeAll => (Action::Freeze, all),
        Fault::FsyncError => (Action::FsyncError, first),
        Fault::BitFlip => (Action::BitFlip { seed: rng.u64(..) }, first),
        Fault::DiskLoss => (Action::DiskLoss, first),
        Fault::StaleWriter => (Action::StaleCopy, writer),
        Fault::StaleReplica => (Action::StaleCopy, vec![replicas[0]]),
        Fault::RotateKek => (Action::Rotate("kek"), vec![writers[1]]),
        Fault::RotateData => (Action::Rotate("data"), vec![writers[1]]),
        Fault::RotateSession => (Action::Rotate("session"), vec![writers[1]]),
        Fault::RotateCa => (Action::Rotate("ca"), vec![writers[1]]),
        Fault::RevokeSessions => (Action::RevokeSessions, writer),
        Fault::BucketOutage => (Action::BucketOutage, writers),
        Fault::LoseAllDisks => (Action::LoseAllDisks, all),
        Fault::BackUp => (Action::BackUp, writer),
        Fault::MoveOne => (Action::Move, first),
        Fault::MoveAll => (Action::Move, all),
        Fault::StopAll => (Action::Terminate, all),
        Fault::ReplaceWriter | Fault::RemoveLiveWriter => {
            (Action::Remove { via: writers[1] }, writer)
        }
        Fault::EvictReplica => (Action::Evict { via: writers[0] }, vec![replicas[0]]),
        Fault::AddNode => (Action::Add { via: writers[1] }, vec![spare + rng.u8(..2)]),
        Fault::RemoveNode => (Action::Remove { via: writers[1] }, first),
    }
}

fn black_hole(plan: &Plan, target: Host, via: Host) -> (Action, Vec<Host>) {
    let links = links_of(plan, &[target], Shape::OneWay, Damage::DropOverBytes(PACKET_BYTES_MAX));
    (Action::BlackHole { links, via }, vec![target])
}

fn narrow(plan: &Plan, target: Host, via: Host, kbit_per_s: u64) -> (Action, Vec<Host>) {
    let links = links_of(plan, &[target], Shape::OneWay, Damage::KbitPerS(kbit_per_s));
    (Action::Narrow { links, via, kbit_per_s }, vec![target])
}

fn cut_off(plan: &Plan, targets: Vec<Host>, shape: Shape, damage: Damage) -> (Action, Vec<Host>) {
    (Action::Network(links_of(plan, &targets, shape, damage)), targets)
}

/// The links between the targets and the other hosts, including the spare ones.
fn links_of(plan: &Plan, targets: &[Host], shape: Shape, damage: Damage) -> Links {
    let spares = if plan.faults.iter().any(|fault| fault.needs_spares()) { 2 } else { 0 };
    let mut hosts: Vec<Host> = (1..=plan.hosts().end() + spares).collect();
    hosts.sort_by_key(|host| !targets.contains(host));
    shape.links(&hosts, damage)
}
