//! Merges the histories of `testdata/earlier_levels.gz`, which nodes wrote at the feature
//! levels 2 to 4. No node writes by those rules, but logs and archives hold such transactions.
//!
//! The file is a list of histories, and each history is a list of parts: its plan, its digests, the
//! snapshot before it, its stable vector and its transactions. Each item of a list follows its
//! length, in four little-endian bytes. Never edit the file to make the test pass.

use std::io::Read as _;

use crdt::Barrier;
use flate2::read::GzDecoder;
use identity::Identity;
use wire::{Message as _, snapshot, transaction, v1};

use super::world::World;

const RECORDED: &[u8] = include_bytes!("../../../testdata/earlier_levels.gz");

#[test]
fn transactions_of_earlier_levels_merge_as_they_did() {
    let (world, mut file) = (World::new(), Vec::new());
    GzDecoder::new(RECORDED).read_to_end(&mut file).unwrap();
    let histories = items(&file);
    assert!(histories.len() > 500);
    for history in histories {
        let parts = items(history);
        let [plan, recorded] = [parts[0], parts[1]].map(|it| str::from_utf8(it).unwrap());
        assert_eq!(digests(&world, &parts[2..]), recorded, "{plan}");
    }
}

/// Returns the digest and the number of conflicts after the merge, and after a collection.
fn digests(world: &World, parts: &[&[u8]]) -> String {
    let [before, stable, log @ ..] = parts else { panic!("a history lacks its start") };
    let before = snapshot::decode(before).unwrap();
    let mut identity = Identity::restore(before.state, before.doubts).unwrap();
    identity.set_organization(world.base.organization().cloned());
    for bytes in log {
        identity.apply(&transaction::decode(bytes).unwrap()).unwrap();
    }
    let show =
        |it: &Identity| format!("{:?} {}", it.digest(), it.conflict_counts().values().sum::<u64>());
    let (merged, cut) = (show(&identity), identity.state().vector().clone());
    let stable = transaction::decode_vector(&v1::VersionVector::decode(*stable).unwrap());
    identity.collect(&Barrier { number: u64::MAX, stable, cut }).unwrap();
    format!("{merged}, {}", show(&identity))
}

fn items(mut list: &[u8]) -> Vec<&[u8]> {
    let mut items = Vec::new();
    while let Some((length, rest)) = list.split_first_chunk() {
        let item;
        (item, list) = rest.split_at(u32::from_le_bytes(*length) as usize);
        items.push(item);
    }
    items
}
