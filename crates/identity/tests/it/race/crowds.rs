//! Revocations that must reach more items than a short history has.

use std::ops::Range;

use identity::{Identity, Page};
use model::{KeyRef, UniqueIdKind};

use super::{
    nodes::{Node, heal, start},
    world::{BASE, BASE_BARRIER, World},
};
use crate::undelete::is_entry;

/// A moment after the calls of each history.
const LATER: u64 = 10_000;

/// One node makes the calls while another disables `adm`.
fn raced(world: &World, calls: &str) -> [Node; 3] {
    let mut nodes = start(&" | a<b".parse().unwrap(), &world.base);
    let mut moment = BASE.len() as u64;
    for (at, call) in calls.split("; ").map(|call| (1, call)).chain([(0, "DisableUser adm")]) {
        moment += 1;
        world.operate((at, &mut nodes[at]), (&[], &[]), call, moment);
    }
    heal(&mut nodes);
    nodes
}

/// An administrator rejects every cause of that race.
fn rejected(world: &World, calls: &str) -> Identity {
    let mut nodes = raced(world, calls);
    world.decide(&mut nodes[0], "Reject *", LATER);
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
fn the_bin_counts_the_deletions_of_a_name_until_its_conflicts_are_resolved() {
    let world = World::new();
    let entries = |node: &Node| {
        let all = node.identity.state().range(&[]);
        all.filter(|(key, sides)| is_entry(key) && sides[0].value.is_some()).count()
    };
    for author in ["", "sub!"] {
        let history = repeated(0..40, &format!("CreateUser ci; {author}DeleteUser ci"))
            + "CreateUser ci; PutUserPolicy ci job allow:s3:*; adm!ScimDeleteUser ci; \
               DeleteUserPolicy ci job";
        let (mut nodes, mut barrier) = (raced(&world, &history), BASE_BARRIER + 1);
        // Nothing is stable yet, so another node may know of a conflict that this one does not.
        let before = entries(&nodes[1]);
        world.expire(&mut nodes[1], LATER);
        let unstable = entries(&nodes[1]);

        world.age(&mut nodes, &mut barrier, LATER);
        world.decide(&mut nodes[0], "Reject *", LATER);
        assert_eq!(items(&nodes[0].identity, "job"), 0, "by {author}");
        assert_eq!(unstable, before, "by {author}");

        world.decide(&mut nodes[0], "Keep *", LATER);
        world.age(&mut nodes, &mut barrier, LATER);
        assert_eq!(entries(&nodes[0]), 0, "by {author}");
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
