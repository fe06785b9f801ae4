//! One plan for each rule of the models in `spec`, under the rule's name.
//!
//! Each plan stages the rule's counterexample on real nodes. It passes here, and it violates an
//! invariant once `cargo xtask mutate counterexamples` has removed the rule from the code.

use sim::{
    Choice::{Deadline, Default},
    direction::{
        Direction::{
            Activate, ProfileLease, ProposeBarrier, RepeatLease, RequireStable, StartCopy,
            TakeOver, WaitForAll,
        },
        RaftLink::{Direct, Mute},
    },
    plan::Step,
};

use crate::script::{LEASE_MS, RAFT_MS, Script};

#[test]
fn reply_needs_data() {
    let fenced = Script::new(1, 1).choose(Default).connect(&[]).revoke().outlast_lease();
    let slow_data = Step::Delay { from: 0, to: 1, by_ms: 2_000 };
    fenced.step(slow_data).connect(&[&[0, 1]]).settle().check();
}

/// Host 1 takes itself and host 2 for a majority, because it has missed two joins.
#[test]
fn reply_needs_roster() {
    let grown = Script::new(3, 0).choose(Deadline).lag(&[1]).join().settle().join().settle();
    grown.connect(&[&[0, 3, 4], &[1, 2]]).revoke().check();
}

#[test]
fn newcomer_is_no_witness() {
    newcomer_beside_a_fenced_replica().check();
}

#[test]
fn newcomer_catches_up() {
    newcomer_beside_a_fenced_replica().check();
}

#[test]
fn timer_needs_all_writers() {
    Script::new(3, 1).choose(Default).connect(&[&[0, 1], &[2, 3]]).revoke_at(3).check();
}

/// Host 0 has missed the join of host 3, which renews the replica's lease.
#[test]
fn wait_needs_newest_roster() {
    let grown = Script::new(2, 1).choose(Default).lag(&[0]).join().settle();
    grown.connect(&[&[0, 1], &[2, 3]]).revoke().check();
}

/// The replica's lease from the removed writer outlives that writer.
#[test]
fn timers_restart() {
    replica_with_a_removed_writer().revoke().step(Step::Destroy { at: 2 }).settle().check();
}

#[test]
fn follower_is_not_fenced() {
    replica_with_a_removed_writer().revoke().check();
}

/// Host 1 has missed the replica's removal, and renews its lease until just before the write.
#[test]
fn stop_needs_witnesses() {
    let removed = Script::new(2, 1).choose(Default).lag(&[1, 2]).connect(&[&[0, 1], &[1, 2]]);
    removed.remove(2).settle().connect(&[&[0, 1]]).revoke().check();
}

/// The replica still needs one witness, and follows a removed writer whose stop Raft has recorded.
#[test]
fn witness_needs_lease() {
    let mixed = Script::new(3, 1).choose(Default).raft(&[3], Mute).choose(Deadline);
    mixed.lag(&[2, 3]).connect(&[&[0, 1], &[2, 3]]).remove(2).settle().revoke().check();
}

#[test]
fn writers_renew_each_other() {
    Script::new(3, 0).choose(Deadline).connect(&[]).outlast_lease().check();
}

#[test]
fn proof_needs_majority() {
    Script::new(3, 0).choose(Deadline).connect(&[&[0, 1]]).revoke().check();
}

#[test]
fn timer_needs_majority() {
    Script::new(3, 0).choose(Deadline).connect(&[&[1, 2]]).revoke().check();
}

/// Host 3's reply to host 2 is from before host 3 got the change. After the removal of host 1, the
/// two are a majority.
#[test]
fn reply_needs_current_writers() {
    let long_lease = Script::new(3, 0).direct(ProfileLease(3 * LEASE_MS));
    let replied = newcomer_beside_a_fenced_writer(long_lease);
    replied.connect(&[&[0, 1, 3]]).pause(6_000).remove(1).check();
}

#[test]
fn writers_change_one_at_a_time() {
    newcomer_beside_a_fenced_writer(Script::new(3, 0)).remove(1).pause(RAFT_MS).check();
}

#[test]
fn new_node_needs_majority() {
    newcomer_beside_a_fenced_writer(Script::new(3, 0)).check();
}

#[test]
fn recorded_terms_bind() {
    leased_replica().connect(&[]).revoke().lag(&[1]).restart(1, 0).pause(RAFT_MS).check();
}

/// The replica's first step arrives after it has restarted without a lease.
#[test]
fn enforce_before_promise() {
    let proposed = Script::new(1, 1).raft(&[1], Mute).restart(1, LEASE_MS).settle();
    let restarted = proposed.lag(&[1]).connect(&[]).restart(1, 0);
    restarted.direct(RepeatLease(1, 0)).pause(RAFT_MS).revoke().check();
}

#[test]
fn proof_before_loosening() {
    leased_replica().connect(&[]).revoke().restart(1, 0).settle().check();
}

/// The step that ended the replica's first lease arrives again during its second lease.
#[test]
fn late_step_is_refused() {
    let again = leased_replica().restart(1, 0).settle().restart(1, LEASE_MS).settle();
    let fenced = again.connect(&[]).revoke().raft(&[1], Mute);
    fenced.direct(RepeatLease(1, 2)).restart(1, 0).pause(RAFT_MS).check();
}

/// The replica has a proof from two removed writers. It learns of their removal together with its
/// own step to a majority, which reached Raft after both.
#[test]
fn old_proof_needs_old_terms() {
    let proposed = Script::new(3, 1).choose(Default).raft(&[0, 1, 2, 3], Mute).choose(Deadline);
    let alone = proposed.lag(&[1, 2, 3]).connect(&[&[1, 2, 3]]).remove(1).remove(2);
    let waiting = alone.write(0).direct(WaitForAll(0)).outlast_lease();
    waiting.direct(RepeatLease(3, 0)).raft(&[3], Direct).settle().check();
}

/// The replica hears the epoch of a writer's removal, but not the removal.
#[test]
fn skip_needs_shared_epoch() {
    let heard = Script::new(3, 1).choose(Default).lag(&[2, 3]).connect(&[&[0, 1, 3], &[2, 3]]);
    heard.remove(2).connect(&[&[0, 1], &[2, 3]]).revoke().check();
}

/// Host 1 waits, and its view omits host 2.
#[test]
fn wait_needs_fleet() {
    let written = Script::new(1, 2).choose(Default).connect(&[&[0, 1]]).write(0);
    written.direct(WaitForAll(1)).outlast_lease().check();
}

#[test]
fn stable_needs_every_member() {
    Script::new(2, 0).settle().connect(&[]).lag(&[1]).write(0).pause(RAFT_MS).write(1).check();
}

/// Host 1 reports its own write only once it is durable, so no cut covers that write.
#[test]
fn stable_needs_disk() {
    let slow = Script::new(2, 0).settle().step(Step::SlowDisk { at: 1, for_ms: 5_000 });
    slow.write(1).write(0).settle().check();
}

/// Only host 1 has the removed writer's last write, and only in memory.
#[test]
fn cut_covers_memory() {
    let slow = unaware_writer().write(0).step(Step::SlowDisk { at: 1, for_ms: 4_000 });
    slow.write(2).remove(2).settle().check();
}

/// Host 1 has missed the removal, and accepts a later write of the removed writer.
#[test]
fn report_needs_roster() {
    unaware_writer().lag(&[1]).write(0).remove(2).write(2).check();
}

/// Host 0 has missed the join of host 2, which lacks the write.
#[test]
fn barrier_needs_roster() {
    let grown = Script::new(2, 0).settle().lag(&[0]).join().settle().connect(&[&[0, 1]]);
    grown.write(0).pause(RAFT_MS).direct(ProposeBarrier(0)).write(2).check();
}

#[test]
fn removed_node_is_refused() {
    unaware_writer().write(0).remove(2).pause(RAFT_MS).write(2).check();
}

#[test]
fn writer_needs_stable() {
    let joined = Script::new(1, 0).write(0).pause(RAFT_MS).join().connect(&[]);
    joined.direct(Activate(1)).pause(RAFT_MS).write(1).check();
}

/// Host 1 gets the barrier from Raft, but not the write of host 2 that its cut covers.
#[test]
fn collection_needs_cut() {
    let unsent = stable_without_a_barrier().connect(&[&[0, 2]]).write(2);
    unsent.raft(&[0, 1, 2], Direct).settle().check();
}

/// The cut covers a write of host 2 that only host 1 has received, and only in memory.
#[test]
fn lost_cut_is_replaced() {
    let chain = stable_without_a_barrier().connect(&[&[0, 1], &[1, 2]]);
    let held = chain.step(Step::SlowDisk { at: 1, for_ms: 8_000 }).write(2).pause(500);
    let agreed = held.raft(&[0, 1], Direct).pause(RAFT_MS).step(Step::Destroy { at: 2 });
    // `keep` is a seed. With this one, the write under way does not reach the disk.
    agreed.step(Step::Crash { at: 1, keep: 1, down_ms: 1 }).settle().check();
}

#[test]
fn stable_omits_replicas() {
    let absent = Script::new(1, 1).choose(Default).connect(&[]).write(0);
    absent.settle().direct(RequireStable(0)).check();
}

/// The replica gets a snapshot, and then a write of host 2, whose removal it has missed.
#[test]
fn snapshot_needs_barrier() {
    let collected = collected_without_a_writer_and_a_replica(&[&[0, 1]]);
    collected.connect(&[&[0, 1, 3]]).settle().connect(&[&[0, 1], &[2, 3]]).settle().check();
}

/// The replica has a write of host 2. It reaches only host 0, so it cannot tell that it is stranded.
#[test]
fn merge_needs_cut() {
    let collected = collected_without_a_writer_and_a_replica(&[&[0, 1], &[2, 3]]);
    collected.raft(&[3], Direct).pause(RAFT_MS).connect(&[&[0, 1], &[0, 3]]).settle().check();
}

#[test]
fn copy_needs_record() {
    Script::new(2, 0).settle().direct(StartCopy(1)).revoke().check();
}

#[test]
fn earlier_process_departs() {
    let long_lease = Script::new(2, 1).direct(ProfileLease(4 * LEASE_MS)).choose(Default);
    long_lease.direct(TakeOver(2)).pause(2 * LEASE_MS).revoke().check();
}

/// Host 2 writes and is removed. Neither it nor the replica, host 3, hears of that.
fn collected_without_a_writer_and_a_replica(groups: &[&[usize]]) -> Script {
    let chosen = Script::new(3, 1).with_short_logs().choose(Default).write(0).pause(RAFT_MS);
    chosen.lag(&[2, 3]).connect(groups).write(2).remove(2).outrun_log()
}

/// Host 3 becomes an active writer while it reaches only the fenced replica, host 2.
fn newcomer_beside_a_fenced_replica() -> Script {
    let joined = Script::new(2, 1).choose(Default).join().connect(&[&[0, 1], &[2, 3]]);
    joined.pause(RAFT_MS).revoke().direct(Activate(3)).settle()
}

/// Host 3 becomes an active writer while it reaches only the fenced writer, host 2.
fn newcomer_beside_a_fenced_writer(three_writers: Script) -> Script {
    let joined = three_writers.choose(Deadline).join().connect(&[&[0, 1], &[2, 3]]);
    joined.pause(RAFT_MS).revoke().settle().direct(Activate(3)).pause(2 * RAFT_MS)
}

/// The writer, host 2, and the replica, host 3, have missed that writer's removal.
fn replica_with_a_removed_writer() -> Script {
    Script::new(3, 1).choose(Default).lag(&[2, 3]).connect(&[&[0, 1], &[2, 3]]).remove(2)
}

/// Host 1 has a lease by its own settings.
fn leased_replica() -> Script {
    Script::new(1, 1).restart(1, LEASE_MS).settle()
}

/// Host 2 hears nothing, but its writes reach host 1.
fn unaware_writer() -> Script {
    let cut = Script::new(3, 0).settle().lag(&[2]).connect(&[&[0, 1], &[1, 2]]);
    cut.step(Step::Cut { from: 1, to: 2 })
}

/// All hosts have a write, but none leads, so no barrier covers it yet.
fn stable_without_a_barrier() -> Script {
    Script::new(3, 0).settle().lag(&[0, 1, 2]).write(0).pause(500)
}
