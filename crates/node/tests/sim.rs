//! Whole nodes, one seed: commands of clients, cuts, crashes that lose what was not durable,
//! garbage. Afterwards everything must have come right.

#[cfg(test)]
#[path = "sim/world.rs"]
mod world;

use node::{Effect, Input};
use wire::{
    Message,
    v1::{self, control_command::Command},
};
use world::{World, id};

/// Three writers and a replica.
#[test]
fn every_seed_converges_and_no_promise_was_broken() {
    let mut acknowledged = 0;
    let mut propagated = 0;
    for seed in 1..=200 {
        let mut world = World::new(seed);
        world.run(300);
        world.heal();
        world.check();
        acknowledged += world.acknowledged();
        propagated += world.propagated();
    }
    assert!(acknowledged > 1_000 && propagated > 200, "{acknowledged} {propagated}");
}

/// Who is further behind than the logs reach gets a snapshot, piece by piece, whatever happens
/// meanwhile.
#[test]
fn every_seed_converges_though_logs_are_cut_short() {
    let mut counts = [0; 3];
    for seed in 1..=150 {
        let mut world = World::new(seed);
        world.run_cut_short(300);
        world.heal();
        world.check();
        let more = world.snapshots();
        counts = std::array::from_fn(|at| counts[at] + more[at]);
    }
    assert!(counts.iter().all(|count| *count > 100), "snapshots, trims, joins: {counts:?}");
}

/// An older node that made bytes of its own of what it understands would widen access.
#[test]
fn what_a_newer_version_wrote_goes_through_an_older_one_as_it_is() {
    let mut world = World::new(7);
    world.settle(500);
    world.create_user(0, "bob").unwrap();
    world.settle(500);
    let (newer, kept) = world.relay_newer(0, 2);
    assert!(kept.iter().all(|bytes| *bytes == newer), "{kept:?}");
    world.create_user(1, "carol").unwrap();
    world.heal();
    world.check();
    let later = |at: usize| {
        let state = world.node(at).identity().state();
        let keys = state.range(&[]).map(|(key, _)| key);
        keys.filter(|key| key.ends_with(b"later")).count()
    };
    assert_eq!([0, 1, 2, 3].map(later), [1; 4]);
}

#[test]
fn members_that_were_all_mended_lately_serve_after_all_started_again() {
    let mut world = World::new(8);
    world.settle(500);
    world.create_user(0, "bob").unwrap();
    world.settle(500);
    assert_eq!(world.mend_and_restart(), [vec![true; 4], vec![true; 4]]);
}

#[test]
fn divergence_is_detected_and_repaired_under_steady_writes() {
    for damaged in [1, 3] {
        let mut world = World::new(8);
        world.settle(500);
        world.write_steadily(2_000);
        assert!(world.alarms().is_empty(), "{:?}", world.alarms());
        world.damage(damaged);
        world.write_steadily(4_000);
        for at in 0..4 {
            assert_eq!(world.node(at).mended_slots() > 0, at == damaged, "node {at}");
            assert!(world.node(at).serves(), "node {at}");
        }
    }
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    let trace = |seed| {
        let mut world = World::new(seed);
        world.run(200);
        world.heal();
        world.trace()
    };
    for seed in 1000..1003 {
        assert_eq!(trace(seed), trace(seed));
    }
    assert_ne!(trace(1000), trace(1001));
}

#[test]
fn a_replica_names_a_writer_and_a_writer_answers_with_a_token_that_all_nodes_open() {
    let mut world = World::new(5);
    world.settle(500);
    let refusal = world.create_user(3, "bob").unwrap_err();
    let node::Refusal::NotAWriter { writer: Some(writer) } = refusal else {
        panic!("{refusal:?}");
    };
    assert!(writer.node.0 <= 3 && writer.grpc_address.starts_with("host"));
    let answer = world.create_user(0, "bob").unwrap();
    assert_eq!(answer.lsn, 1);
    world.settle(500);
    for at in 0..4 {
        let node = world.node(at);
        let vector = node.open_token(&answer.token).unwrap();
        assert_eq!(*node.vector(), vector);
        let write = node.writes_of(&answer.token).unwrap()[0];
        assert_eq!((write.actor.0, write.counter), (1, 1));
        assert_eq!(node.writes_of(&node.token()), Ok(Vec::new()), "of a read");
        assert_eq!(node.durable_lsn(), 1);
    }
    assert!(world.node(3).staleness_ms(world.clock(3)) <= 250);
    let status = world.node(0).status(world.clock(0));
    let seen: Vec<_> = status.iter().map(|node| (node.connected, node.lag, node.digest)).collect();
    assert_eq!(seen, [(true, 0, node::DigestState::Equal); 4]);
}

#[test]
fn a_member_that_only_others_hear_is_not_silent() {
    let mut world = World::new(5);
    world.settle(500);
    world.part(0, 2);
    world.settle(10_000);
    let status = &world.node(0).status(world.clock(0))[2];
    assert!(!status.connected && status.heard_ms < 1_000, "{}", status.heard_ms);
}

#[test]
fn writers_that_are_connected_are_turned_to_first_and_near_ones_before_others() {
    let mut world = World::new(5);
    world.settle(500);
    let order = |world: &World| {
        let writers = world.node(3).other_writers().into_iter();
        writers.map(|entry| entry.node.0).collect::<Vec<_>>()
    };
    assert_eq!(order(&world), [2, 1, 3]);
    world.part(3, 1);
    world.settle(10_000);
    assert_eq!(order(&world), [1, 3, 2]);
}

#[test]
fn a_node_is_not_level_with_a_writer_whose_roster_is_newer() {
    let mut world = World::new(5);
    world.settle(500);
    assert!(world.node(0).is_level());
    let epoch = world.node(0).control().epoch() + 1;
    let progress = vec![v1::NodeProgress { node: 2, epoch, ..v1::NodeProgress::default() }];
    let heartbeat = v1::Heartbeat { progress, ..v1::Heartbeat::default() };
    world.inject(1, 0, v1::Frame { frame: Some(v1::frame::Frame::Heartbeat(heartbeat)) });
    assert!(!world.node(0).is_level());
}

/// The others may use by now what the version before knew, and it has not heard.
#[test]
fn a_node_serves_only_from_the_floor() {
    let mut world = World::new(6);
    world.settle(500);
    let mut state = world.node(0).control().to_message();
    let mut node = node::Node::new(id(0), "sim".into(), node::Role::Writer);
    let serves_at = |level| {
        (state.epoch, state.feature_level) = (state.epoch + 1, level);
        let control = Input::Control { state: Box::new(state.clone()), data_keys: Vec::new() };
        node.handle(world.clock(0), control);
        node.serves()
    };
    assert_eq!([1, 4, 5].map(serves_at), [false, false, true]);
}

#[test]
fn who_went_back_to_an_older_version_serves_once_the_cluster_knows() {
    let mut world = World::new(6);
    world.settle(500);
    let mut state = world.node(0).control().to_message();
    let mut node = node::Node::new(id(0), "sim".into(), node::Role::Writer);
    let mut serves_as = |told| {
        state.epoch += 1;
        state.roster[0].feature_level = told;
        let control = Input::Control { state: Box::new(state.clone()), data_keys: Vec::new() };
        node.handle(world.clock(0), control);
        node.serves()
    };
    let known = identity::FEATURE_LEVEL;
    assert_eq!([known, known + 1, known].map(&mut serves_as), [true, false, true]);
    // It had told before it ended, and never heard what came of that.
    node.set_told_level(known + 1);
    assert!(!node.serves());
    node.handle(world.clock(0), Input::LevelTold);
    assert!(node.serves());
}

#[test]
fn a_node_before_its_roster_and_after_its_removal_takes_no_writes() {
    let mut world = World::new(6);
    world.settle(500);
    world.remove(1);
    world.settle(500);
    assert_eq!(world.create_user(1, "bob").unwrap_err(), node::Refusal::Removed);
    let status = world.node(0).status(world.clock(0));
    assert!(!status[1].connected, "a removed node's streams are refused");
    let mut fresh = node::Node::new(id(0), "sim".into(), node::Role::Writer);
    let effects = fresh.handle(world.clock(0), World::create_user_input(9, "bob", 1));
    let [Effect::Reply { ticket: 9, result: Err(refusal) }] = effects.as_slice() else {
        panic!("{effects:?}");
    };
    assert_eq!(*refusal, node::Refusal::NotReady);
}

#[test]
fn no_frame_however_damaged_makes_a_node_panic() {
    let mut world = World::new(11);
    world.settle(100);
    world.create_user(0, "bob").unwrap();
    world.settle(300);
    let frames = world.sent();
    assert!(frames.len() > 20);
    for frame in frames {
        let bytes = frame.encode_to_vec();
        for bit in (0..bytes.len() * 8).step_by(3) {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            if let Ok(frame) = v1::Frame::decode(damaged.as_slice()) {
                world.inject(1, 0, frame);
            }
        }
    }
}

#[test]
fn a_node_that_lost_its_logs_tail_is_told_so_and_makes_no_more_transactions() {
    for written_since in [&[][..], &["carol", "dave"]] {
        let mut world = World::new(12);
        world.settle(300);
        world.create_user(0, "bob").unwrap();
        world.settle(300);
        world.lose_tail(0);
        for name in written_since {
            world.create_user(0, name).unwrap();
        }
        world.settle(1_000);
        assert!(world.alarms().iter().any(|alarm| alarm.contains("log was cut off")));
        assert_eq!(world.create_user(0, "eve").unwrap_err(), node::Refusal::CutOff);
        assert_eq!(world.node(1).vector().get(&id(0)), 1, "nothing else has the lost one's name");
    }
}

#[test]
fn a_node_that_members_say_was_removed_writes_and_answers_no_more() {
    let mut world = World::new(14);
    world.settle(300);
    world.handle(0, Input::Removed { by: id(9) });
    assert!(world.node(0).serves(), "a stranger is not believed");
    world.create_user(0, "bob").unwrap();
    world.handle(0, Input::Removed { by: id(1) });
    assert!(!world.node(0).serves());
    assert_eq!(world.create_user(0, "eve").unwrap_err(), node::Refusal::Removed);
    world.handle(0, Input::Removed { by: id(1) });
    let fences = world.alarms().iter().filter(|alarm| alarm.contains("was removed"));
    assert_eq!(fences.count(), 1, "it is told once");
}

#[test]
fn a_name_that_its_holder_is_given_again_is_decided_before_it_is_stable() {
    let decide = |world: &mut World| {
        world.settle(300);
        let claims = world.node(0).name_proposal(identity::ClaimScope::Anybodys).unwrap();
        world.agree(Command::ClaimNames(claims));
    };
    let mut waiting = crdt::VersionVector::new();
    let mut advance = |world: &mut World| {
        world.settle(300);
        let advance = world.node(0).barrier_to_propose(&mut waiting).unwrap();
        world.agree(Command::AdvanceBarrier(advance));
        world.node(0).control().barrier().stable.get(&id(1))
    };
    let mut world = World::new(16);
    world.settle(300);
    world.create_user(1, "bob").unwrap();
    decide(&mut world);
    world.rename_user(1, "bob", "bob").unwrap();
    assert_eq!(advance(&mut world), 0);
    decide(&mut world);
    world.rename_user(1, "bob", "bob").unwrap();
    assert_eq!(advance(&mut world), 2, "what was held back has its turn");
    decide(&mut world);
    assert_eq!(advance(&mut world), 3);
}

/// Its removal may be on its way for as long as nobody has heard from the others.
#[test]
fn a_writer_that_is_to_be_removed_takes_no_writes_until_it_is_agreed_that_it_stays() {
    let mut world = World::new(15);
    world.settle(300);
    let epoch = world.node(0).control().epoch();
    world.handle(0, Input::Leave { epoch });
    assert_eq!(world.create_user(0, "bob").unwrap_err(), node::Refusal::Leaving);
    assert!(world.node(0).serves());
    world.settle(60_000);
    assert_eq!(world.create_user(0, "bob").unwrap_err(), node::Refusal::Leaving);
    world.agree(Command::KeepNode(v1::KeepNode { node: id(0).0 }));
    world.create_user(0, "bob").unwrap();
    world.agree(Command::RemoveNode(v1::RemoveNode { node: id(0).0, epoch }));
    world.create_user(0, "eve").unwrap();
}

/// Two may be asked to leave at once, and the second be refused as the last.
#[test]
fn a_writer_that_was_to_be_removed_under_an_older_roster_takes_writes() {
    let mut world = World::new(15);
    world.settle(300);
    let epoch = world.node(0).control().epoch();
    world.handle(0, Input::Leave { epoch });
    assert_eq!(world.create_user(0, "bob").unwrap_err(), node::Refusal::Leaving);
    world.remove(1);
    world.create_user(0, "bob").unwrap();
    world.handle(0, Input::Leave { epoch });
    world.create_user(0, "carol").unwrap();
}

#[test]
fn what_only_a_removed_writer_has_is_not_handed_over() {
    let mut world = World::new(17);
    world.settle(500);
    world.part(0, 2);
    world.part(1, 2);
    world.create_user(0, "bob").unwrap();
    world.settle(500);
    let acknowledged = world.node(0).vector().clone();
    let is_handed_over = |world: &World| world.node(0).is_handed_over(id(0), &acknowledged);
    assert!(is_handed_over(&world));
    world.remove(1);
    assert!(!is_handed_over(&world));
}

/// A wait that does not know of it yet may have said yes for all that serve.
#[test]
fn who_became_active_serves_once_it_has_what_writers_have_that_know_of_it() {
    let mut world = World::new(16);
    world.settle(500);
    let mut state = world.node(1).control().to_message();
    let tell = |world: &mut World, at, state: &v1::ControlState| {
        let (state, data_keys) = (Box::new(state.clone()), vec![(1, [3; 32])]);
        world.handle(at, Input::Control { state, data_keys });
        world.settle(500);
        world.node(1).serves()
    };
    for next in [v1::NodeState::Joining, v1::NodeState::Active] {
        state.epoch += 1;
        state.roster[1].epoch = state.epoch;
        state.roster[1].state = next.into();
        assert!(!tell(&mut world, 1, &state));
    }
    assert_eq!(world.create_user(1, "bob").unwrap_err(), node::Refusal::NotReady);
    assert!(tell(&mut world, 0, &state), "though the other writer has not heard of it");
}

/// What waits said to be everywhere may be at the first writer alone.
#[test]
fn two_newcomers_wait_for_who_served_unless_it_is_removed() {
    let mut world = World::new(19);
    world.settle(500);
    for at in [1, 2] {
        world.part(0, at);
        world.start_as_newcomer(at);
    }
    world.settle(1_000);
    assert_eq!([1, 2].map(|at| world.node(at).serves()), [false; 2]);
    world.remove(0);
    world.settle(1_000);
    assert_eq!([1, 2].map(|at| world.node(at).serves()), [true; 2]);
}

/// The roster has had it as active since before it started.
#[test]
fn a_newcomer_that_starts_again_is_one_still() {
    let mut world = World::new(18);
    world.settle(500);
    world.start_as_newcomer(1);
    assert!(!world.node(1).serves() && world.node(1).is_newcomer());
    world.settle(500);
    assert!(world.node(1).serves());
}

#[test]
fn a_garbage_batch_closes_the_stream_and_applies_nothing() {
    let mut world = World::new(13);
    world.settle(300);
    let before = world.node(0).vector().clone();
    let good = world.foreign_transaction();
    for transactions in [vec![vec![0xff]], vec![good, vec![]]] {
        world.settle(300);
        let batch = v1::frame::Frame::Batch(v1::Batch { transactions });
        let effects = world.inject(1, 0, v1::Frame { frame: Some(batch) });
        assert!(effects.iter().any(|effect| matches!(effect, Effect::CloseStream { .. })));
        assert!(effects.iter().any(|effect| matches!(effect, Effect::Alarm { .. })));
        assert!(!effects.iter().any(|effect| matches!(effect, Effect::Persist { .. })));
        assert_eq!(*world.node(0).vector(), before);
    }
    let unknown = world.inject(1, 0, v1::Frame { frame: None });
    assert!(unknown.is_empty(), "a newer node may send what this version does not know");
}
