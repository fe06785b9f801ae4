//! Revocations that must reach more items than a short history has.

use std::ops::Range;

use identity::{Identity, Page};
use model::{KeyRef, UniqueIdKind};

use super::{
    nodes::{heal, start},
    world::{BASE, World},
};

/// One node makes the calls while another disables `adm`. An administrator then rejects every cause.
fn rejected(world: &World, calls: &str) -> Identity {
    let mut nodes = start(&" | a<b".parse().unwrap(), &world.base);
    let mut moment = BASE.len() as u64;
    for (at, call) in calls.split("; ").map(|call| (1, call)).chain([(0, "DisableUser adm")]) {
        moment += 1;
        world.operate((at, &mut nodes[at]), (&[], &[]), call, moment);
    }
    heal(&mut nodes);
    world.decide(&mut nodes[0], "Reject *", moment + 1);
    nodes[0].identity.clone()
}

/// Counts the slots with this qualifier that have a value.
fn items(identity: &Identity, qualifier: &str) -> usize {
    let set = identity.state().range(&[]).filter(|it| it.1.iter().any(|it| it.value.is_some()));
    set.filter(|it| KeyRef::from_bytes(&it.0).is_ok_and(|key| key.qualifier == qualifier)).count()
}

fn repeated(numbers: Range<usize>, calls: &str) -> String {
    numbers.map(|number| calls.replace('%', &number.to_string()) + "; ").collect()
}

fn has_conflicts(identity: &Identity) -> bool {
    !identity.conflict_causes(None, &Page::default()).items.is_empty()
}

#[test]
fn reject_restores_no_revoked_policy_of_a_name_that_was_deleted_often() {
    let world = World::new();
    // A removal visits the deleted entities in the order of their authors.
    for author in ["", "sub!", "adm!"] {
        for earlier in [0, 15, 16, 40] {
            let history = repeated(0..earlier, &format!("CreateUser ci; {author}DeleteUser ci"))
                + "CreateUser ci; PutUserPolicy ci job allow:s3:*; adm!ScimDeleteUser ci";
            let state = rejected(&world, &format!("{history}; DeleteUserPolicy ci job"));
            assert_eq!(items(&state, "job"), 0, "{earlier} by {author}");
            if author != "adm!" {
                assert_eq!(has_conflicts(&state), earlier > 15, "{earlier} by {author}");
                let control = rejected(&world, &history);
                assert_eq!(items(&control, "job"), usize::from(earlier <= 15));
            }
        }
    }
}

#[test]
fn reject_restores_no_member_that_a_replacement_omitted() {
    const MEMBERS: usize = 510;
    let world = World::new();
    let history = repeated(0..MEMBERS, "CreateUser u%; AddUserToGroup h u%")
        + &repeated(0..MEMBERS, "adm!RemoveUserFromGroup h u%");
    for (call, members) in [("TagUser ann a=b", MEMBERS), ("ScimUpdateGroup h - only:ann", 1)] {
        let state = rejected(&world, &format!("{history}{call}"));
        let group = state.id_of_name(world.root.account, UniqueIdKind::Group, "h").unwrap();
        assert_eq!(items(&state, group.as_str()), members, "{call}");
    }
}
