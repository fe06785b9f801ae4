//! The order of rotation steps in a cluster of two writers.

use wire::v1::{control_reply::Reply, *};

use super::{ControlState, Step, VersionVector};
use crate::control::tests::command;

#[test]
fn key_is_used_and_retired_only_after_every_writer_confirms() {
    let mut state = cluster();
    let retire = || Step::Retire(RetireKeys { kind: KeyKind::Data.into(), up_to: 9 });
    assert!(apply(&mut state, add(KeyKind::Data, 2)));
    assert!(!apply(&mut state, add(KeyKind::Session, 2)), "ids are not reused");
    confirm(&mut state, &[1, 1]);
    assert_eq!((state.key_ring().current, state.unconfirmed_writers()), (1, vec![2]));
    confirm(&mut state, &[2, 1]);
    apply(&mut state, retire());
    assert_eq!((state.key_ring().current, state.rotation().data.old.len()), (2, 1));
    confirm(&mut state, &[2]);
    assert!(!state.covers_old_key_writes(&VersionVector::new()));
    apply(&mut state, retire());
    assert_eq!((state.rotation().data.old.len(), ring(&state)), (0, vec![1, 2]), "sessions use 1");
}

#[test]
fn removing_a_writer_needs_new_reports_from_the_others() {
    let mut state = cluster();
    apply(&mut state, add(KeyKind::Data, 2));
    confirm(&mut state, &[1]);
    state.apply(&command("remove 2"));
    assert_eq!(state.unconfirmed_writers(), [1]);
    confirm(&mut state, &[1]);
    assert_eq!(state.key_ring().current, 2);
}

#[test]
fn revoked_session_cannot_be_exchanged_for_one_under_the_new_key() {
    let mut state = cluster();
    apply(&mut state, revoke(2));
    assert_eq!(state.rotation().accepted_session_keys(), [1, 2]);
    confirm(&mut state, &[1, 2]);
    assert_eq!(state.rotation().accepted_session_keys(), [2]);
    confirm(&mut state, &[1, 2]);
    assert_eq!(state.rotation().session.old, []);
}

#[test]
fn revocation_at_level_3_waits_for_no_writer_and_can_be_repeated() {
    let mut state = cluster();
    for line in ["update 1 host0:1 3", "update 2 host1:1 3"] {
        state.apply(&command(line));
    }
    for id in [2, 3] {
        apply(&mut state, revoke(id));
        confirm(&mut state, &[1]);
        let rotation = state.rotation();
        assert_eq!((rotation.session.current, rotation.accepted_session_keys()), (id, vec![id]));
        assert!(rotation.is_revoking_sessions() && state.unconfirmed_writers() == [2]);
    }
    confirm(&mut state, &[2]);
    assert!(!state.rotation().is_revoking_sessions());
    assert_eq!(ring(&state), [1, 3], "stored secrets use 1");
}

#[test]
fn kek_is_replaced_for_all_keys_at_once() {
    let mut state = cluster();
    let replace = |ids: &[u32], old_ca_key| {
        let (keys, ca_key) = (ids.iter().copied().map(key).collect(), Some(Sealed::default()));
        Step::ReplaceKek(ReplaceKek { keys, old_ca_key, ca_key, ..Default::default() })
    };
    apply(&mut state, Step::AnnounceKek("new".into()));
    confirm(&mut state, &[1]);
    assert!(!apply(&mut state, replace(&[1, 2, 3], None)), "a writer lacks the KEK");
    confirm(&mut state, &[2]);
    assert!(!apply(&mut state, replace(&[2, 3], None)), "a key is missing");
    assert!(!apply(&mut state, replace(&[1, 2, 3], Some(Sealed::default()))), "another CA");
    assert!(apply(&mut state, replace(&[1, 2, 3], None)));
    assert_eq!((state.kek_generation(), ring(&state)), (1, vec![1, 2, 3]));
}

#[test]
fn rotation_waits_for_the_feature_level() {
    let mut state = ControlState::default();
    state.apply(&command("init c"));
    assert!(!apply(&mut state, add(KeyKind::Data, 2)));
}

fn cluster() -> ControlState {
    let mut state = ControlState::default();
    for line in ["init c", "update 1 host0:1 2", "token a writer 100", "add a 1 writer 1 2"] {
        state.apply(&command(line));
    }
    state
}

/// Returns true if the step was accepted.
fn apply(state: &mut ControlState, step: Step) -> bool {
    let before = state.clone();
    let change = ChangeKeys { revision: state.key_revision(), step: Some(step) };
    let known =
        state.check_level_of(&wire::v1::control_command::Command::ChangeKeys(change.clone()));
    let is_done = known.is_ok() && matches!(state.change_keys(&change), Ok(Reply::Done(_)));
    assert!(is_done || *state == before, "a refused step changes nothing");
    assert_eq!(ControlState::decode(&state.encode()).as_ref(), Ok(&*state));
    is_done
}

fn confirm(state: &mut ControlState, nodes: &[u32]) {
    for &node in nodes {
        let written = Some(wire::v1::VersionVector { dots: vec![Dot { node, seq: 1 }] });
        let revision = state.key_revision();
        let report = KeyReport { node, revision, written, has_next_kek: true, now_ms: 5 };
        assert!(apply(state, Step::Report(report)));
    }
}

fn add(kind: KeyKind, id: u32) -> Step {
    Step::Add(AddKey { kind: kind.into(), key: Some(key(id)), ..Default::default() })
}

fn revoke(id: u32) -> Step {
    let kind = KeyKind::Session.into();
    Step::Add(AddKey { kind, key: Some(key(id)), revoke_sessions: true, now_ms: 5 })
}

fn key(id: u32) -> DataKey {
    DataKey { id, ..Default::default() }
}

fn ring(state: &ControlState) -> Vec<u32> {
    state.key_ring().data_keys.iter().map(|key| key.id).collect()
}
