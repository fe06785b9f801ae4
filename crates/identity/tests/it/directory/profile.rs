//! Races of the ids, names and attributes that a directory keeps, also beside the combined
//! profile of earlier releases.
//!
//! `ann` is an administrator, and the directory calls as `root`. Each test is about `bob`.

use identity::{
    Command, Ctx, Error, Page,
    directory::{self, Kind, Memberships, Subject, UserKey, find_user},
};
use model::{Entropy, Key, UniqueId};
use wire::{Message as _, v1};

use super::with_ann;
use crate::{history::History, race::directory::patch_user};

/// Provisions `bob` with a slot for each value, or with a combined profile.
const STARTS: [fn() -> Bob; 2] = [Bob::new, Bob::combined];
const KEYS: [&str; 6] = ["old", "new", "other", "bob", "zoë", "zoË"];

#[test]
fn a_patch_does_not_confirm_a_doubted_identifier() {
    for start in STARTS {
        for (change, left) in [("- id:new", "zoë"), ("zoË", "old")] {
            let mut it = start();
            it.history.run("a: root DisableUser ann");
            it.patch(1, "ann", change).unwrap();
            it.patch(1, "root", "- title:b").unwrap();
            for steps in ["sync", "collect"] {
                it.history.run(steps);
                assert_eq!(it.keys(), [left], "{change}");
                it.patch(0, "root", "- title:c").unwrap();
                assert_eq!(it.keys(), [left], "{change}");
            }
            assert!(it.conflicts().iter().any(|(_, withheld)| withheld.starts_with("JWTs")));
            let shown = it.shown();
            assert_eq!((&*shown.external_id, &*shown.display_name), ("old", "zoë"));
        }
    }
}

#[test]
fn a_patch_that_races_a_new_id_neither_withholds_it_nor_revives_the_old_one() {
    for start in STARTS {
        let mut it = start();
        it.patch(1, "root", "- id:new").unwrap();
        it.patch(0, "root", "- title:b").unwrap();
        assert_eq!(it.keys(), ["new", "zoë"]);
        assert_eq!(it.conflicts(), []);
        it.patch(0, "root", "- title:c").unwrap();
        it.history.run("collect");
        assert_eq!(it.keys(), ["new", "zoë"]);
        assert_eq!(it.shown().attributes, r#"{"locale":"a","title":"c"}"#);
    }
}

#[test]
fn a_conflict_of_combined_profiles_stays_open_until_the_directory_sends_the_id() {
    let mut it = Bob::combined();
    it.store_combined(1, "new", "a");
    it.store_combined(0, "old", "b");
    it.history.run("collect");
    it.patch(0, "root", "- title:c").unwrap();
    assert_eq!(it.keys(), ["zoë"]);
    let withheld = "JWTs and proxy headers with an id or name that differs";
    assert_eq!(it.conflicts(), [("directory_profile", withheld)]);
    it.patch(0, "root", "- id:new").unwrap();
    assert_eq!((it.keys(), it.conflicts()), (vec!["new", "zoë"], vec![]));
}

#[test]
fn racing_or_doubted_attributes_withhold_nothing() {
    for start in STARTS {
        for (author, first) in [("root", ""), ("ann", "root DisableUser ann")] {
            let mut it = start();
            it.history.run(first);
            it.patch(0, "root", "- title:b").unwrap();
            it.patch(1, author, "- title:c").unwrap();
            assert_eq!(it.keys(), ["old", "zoë"]);
            assert_eq!(it.conflicts(), [("directory_attribute", "nothing")]);
            it.patch(0, "root", "- title:b").unwrap();
            assert_eq!((it.keys(), it.conflicts()), (vec!["old", "zoë"], vec![]));
        }
    }
}

#[test]
fn changes_of_different_values_merge() {
    for start in STARTS {
        let mut it = start();
        it.patch(0, "root", "zoË title:b").unwrap();
        it.patch(1, "root", "- id:new locale:").unwrap();
        it.history.run("collect");
        assert_eq!((it.keys(), it.conflicts()), (vec!["new", "zoË"], vec![]));
        assert_eq!(it.shown().attributes, r#"{"title":"b"}"#);
    }
}

#[test]
fn each_resolution_of_two_ids_leaves_the_chosen_one() {
    for start in STARTS {
        for rival in ["old", "other"] {
            for (choice, left) in [("1", &["new"][..]), ("2", &[rival]), ("remove", &[])] {
                let mut it = start();
                it.patch(0, "root", "- id:new").unwrap();
                it.patch(1, "root", &format!("- id:{rival}")).unwrap();
                assert_eq!(it.keys(), ["zoë"]);
                let withheld = "JWTs and proxy headers with any of its external ids";
                assert_eq!(it.conflicts(), [("external_id", withheld)]);
                it.history.run(&format!("root Resolve external_id {choice}\ncollect"));
                assert_eq!((it.keys(), it.conflicts()), ([left, &["zoë"]].concat(), vec![]));
            }
        }
    }
}

#[test]
fn removing_a_doubted_id_restores_that_of_the_combined_profile() {
    let mut it = Bob::combined();
    it.history.run("root DisableUser ann");
    it.patch(1, "ann", "- id:new").unwrap();
    it.history.run("sync\nroot Resolve external_id remove\ncollect");
    assert_eq!((it.keys(), it.conflicts()), (vec!["old", "zoë"], vec![]));
}

#[test]
fn an_id_in_a_combined_profile_conflicts_with_a_concurrent_one() {
    for (choice, left) in [("1", "new"), ("2", "other")] {
        let mut it = Bob::combined();
        it.patch(0, "root", "- id:new").unwrap();
        it.store_combined(1, "other", "a");
        assert_eq!(it.keys(), ["zoë"]);
        let said = it.history.run("conflicts");
        assert!(said.contains("new zoë") && said.contains("other zoë"), "{said}");
        it.history.run(&format!("root Resolve directory_profile {choice}\ncollect"));
        assert_eq!((it.keys(), it.conflicts()), (vec![left, "zoë"], vec![]));
    }
}

#[test]
fn an_attribute_in_a_combined_profile_leaves_a_concurrent_id() {
    let mut it = Bob::combined();
    it.patch(0, "root", "- id:new").unwrap();
    it.store_combined(1, "old", "b");
    assert_eq!(it.keys(), ["new", "zoë"]);
    assert_eq!(it.conflicts(), [("directory_profile", "nothing")]);
    it.patch(1, "root", "- id:old").unwrap();
    assert_eq!((it.keys(), it.conflicts()), (vec!["old", "zoë"], vec![]));
    assert_eq!(it.shown().attributes, r#"{"locale":"a","title":"a"}"#);
}

struct Bob {
    history: History,
    id: UniqueId,
}

impl Bob {
    /// The directory knows the user as `zoë`, with the id `old`.
    fn new() -> Self {
        let mut it = Self::named("bob");
        it.patch(0, "root", "zoë id:old title:a locale:a").unwrap();
        it.history.run("collect");
        it
    }

    /// The same user, as an earlier release provisioned it.
    fn combined() -> Self {
        let mut it = Self::named("zo-2752b8868684");
        it.store_combined(0, "old", "a");
        it.history.run("collect");
        it
    }

    fn named(name: &str) -> Self {
        let mut history = with_ann();
        history.run(&format!("root CreateUser {name}"));
        let account = history.caller(0, "root").account;
        let id = history.find(0, account, model::UniqueIdKind::User, name);
        Self { history, id }
    }

    /// Writes the combined profile, as a node below feature level 4 did.
    fn store_combined(&mut self, node: usize, external_id: &str, title: &str) {
        const DIRECTORY_PROFILE: u16 = 162;
        self.history.skip(1);
        let root = self.history.caller(node, "root");
        let profile = v1::DirectoryProfile {
            external_id: external_id.to_owned(),
            display_name: "zoë".to_owned(),
            attributes: format!(r#"{{"locale":"a","title":"{title}"}}"#),
        };
        let key = Key::new(root.account, self.id, DIRECTORY_PROFILE, "").to_bytes();
        let write = crdt::Write { key, value: Some(profile.encode_to_vec().into()) };
        self.history.commit(node, &root, "Provision", vec![write]);
    }

    /// Takes the words of `ScimUpdateUser` after the user's name.
    fn patch(&mut self, node: usize, caller: &str, words: &str) -> Result<(), Error> {
        self.history.skip(1);
        let (caller, words) = (self.history.caller(node, caller), Vec::from_iter(words.split(' ')));
        let identity = &self.history.replicas[node].identity;
        let patch = patch_user(identity, caller.account, self.id, &words);
        self.history.execute(node, &caller, &Command::Provision(Box::new(patch))).map(drop)
    }

    /// Exchanges all transactions, and returns the ids and names that stand for the user.
    fn keys(&mut self) -> Vec<&'static str> {
        self.history.sync();
        let account = self.history.caller(0, "root").account;
        let [one, other] = self.history.replicas.each_ref().map(|replica| {
            let is_bob = |key| {
                find_user(&replica.identity, account, &key)
                    .is_some_and(|it| it.unique_id() == self.id)
            };
            let works = |text: &&str| {
                is_bob(UserKey::ExternalId((*text).into())) || is_bob(UserKey::Name((*text).into()))
            };
            KEYS.into_iter().filter(works).collect::<Vec<_>>()
        });
        assert_eq!(one, other);
        one
    }

    /// Returns the kind of each conflict, and the access that it withholds.
    fn conflicts(&self) -> Vec<(&'static str, &'static str)> {
        let account = self.history.caller(0, "root").account;
        let open = self.history.replicas[0].identity.conflicts(account, &Page::default()).items;
        open.into_iter().map(|it| (it.kind.word(), it.withheld)).collect()
    }

    fn shown(&self) -> v1::DirectoryProfile {
        let History { request, keys, accounts, replicas, .. } = &self.history;
        let (caller, entropy) = (&self.history.caller(0, "root"), &Entropy::new([0; 32]));
        let ctx = Ctx { now: self.history.now(), entropy, caller, request, keys, accounts };
        let subject = Subject { kind: Kind::User, id: self.id };
        directory::get(&replicas[0].identity, &ctx, subject, Memberships::Skip).unwrap().profile
    }
}
