//! What came of a history if a merge settled each field by another rule, as other stores do.

use std::collections::BTreeMap;

use crdt::{Sibling, Write};
use identity::ConflictKind;
use model::Key;
use wire::transaction::Meta;

use super::{
    answers::Subjects,
    nodes::{Holders, Race},
    serial::Orders,
    world::{BEFORE, World},
};

/// Who wins where several wrote at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    LastWriter,
    Adding,
    Removing,
}

impl Rule {
    const ALL: [Self; 3] = [Self::LastWriter, Self::Adding, Self::Removing];

    fn choose(self, siblings: &[Sibling<Meta>]) -> Option<crdt::Value> {
        let prefers = |sibling: &&Sibling<Meta>| match self {
            Self::LastWriter => true,
            Self::Adding => sibling.value.is_some(),
            Self::Removing => sibling.value.is_none(),
        };
        let last = |sibling: &&Sibling<Meta>| {
            let Sibling { dot, meta, value: _ } = sibling;
            (prefers(sibling), meta.hlc, dot.actor, dot.counter)
        };
        siblings.iter().max_by_key(last)?.value.clone()
    }
}

/// The kinds of fields by which a history would widen access, each with the rule that settled them.
pub(crate) fn that_widen(world: &World, race: &Race) -> Vec<(ConflictKind, Rule)> {
    let mut contested: BTreeMap<ConflictKind, Vec<_>> = BTreeMap::new();
    for (key, siblings) in race.merged.state().range(&[]).filter(|(_, all)| all.len() > 1) {
        let kind = ConflictKind::of(Key::tag_of(&key).unwrap());
        contested.entry(kind).or_default().push((key, siblings));
    }
    let subjects = Subjects::of(race);
    let by_all = Orders::new(world, race, &subjects).every(&Holders::new()).by_all;
    let mut found = Vec::new();
    for (kind, slots) in contested {
        for rule in Rule::ALL {
            let write = |(key, siblings): &(Box<[u8]>, &[Sibling<Meta>])| Write {
                key: key.clone(),
                value: rule.choose(siblings),
            };
            let writes = slots.iter().map(write).collect();
            let mut identity = race.merged.clone();
            let settled = world.transaction(&identity, BEFORE, &world.root, writes);
            identity.apply(&settled).unwrap();
            if subjects.answers(world, &identity, subjects.all() & !by_all) != 0 {
                found.push((kind, rule));
            }
        }
    }
    found
}

#[test]
fn the_orders_expose_a_wrong_rule_for_fields_that_random_plans_rarely_contest() {
    let world = World::new();
    for (kind, plan) in [
        (
            "saml_metadata",
            " | a UpdateSAMLProvider idp metadata-2.xml; b UpdateSAMLProvider idp metadata-1.xml",
        ),
        (
            "permissions_boundary",
            "PutUserPolicy bob i allow:* | \
             a PutUserPermissionsBoundary bob D; b PutUserPermissionsBoundary bob P",
        ),
    ] {
        let found = that_widen(&world, &world.race(&plan.parse().unwrap()));
        let is_wanted = |it: &(ConflictKind, Rule)| it.0.word() == kind && it.1 == Rule::Adding;
        assert!(found.iter().any(is_wanted), "{kind}: {found:?}");
    }
}
