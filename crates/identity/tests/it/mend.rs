//! What is taken on from another replica: slots, with which what is derived changes, and what is kept
//! of writes that are doubted.

use crdt::Siblings;
use model::{Key, UniqueIdKind};
use wire::transaction::Meta;

use crate::history::History;

const QUESTIONS: [&str; 6] = [
    "root ListUsers",
    "root ListGroupsForUser bob",
    "root GetGroup staff",
    "root ListAttachedUserPolicies bob",
    "root GetUser bob",
    "root ListAccessKeys bob",
];

fn answers(history: &mut History, node: &str) -> Vec<String> {
    let ask = |question| history.run(&format!("{node}: {question}")).split_off(node.len() + 2);
    QUESTIONS.map(ask).into()
}

#[test]
fn indexes_follow_each_slot_that_is_damaged_and_mended() {
    let mut history = History::new();
    history.run(
        "quiet root CreateUser bob /a/
        quiet root CreateAccessKey bob
        quiet root CreateGroup staff
        quiet root AddUserToGroup staff bob
        quiet root PutUserPolicy bob inl allow:iam:*
        quiet root AttachUserPolicy bob aws/ReadOnlyAccess
        sync",
    );
    let sound = answers(&mut history, "a");
    assert_eq!(answers(&mut history, "b"), sound);
    let state = history.replicas[0].identity.state().clone();
    let mut seen = 0;
    for (key, siblings) in state.range(&[]) {
        let without: Siblings<Meta> = Vec::new();
        let mut removed = siblings.to_vec();
        removed.iter_mut().for_each(|sibling| sibling.value = None);
        for damaged in [without, removed] {
            let identity = &mut history.replicas[1].identity;
            identity.mend(state.vector(), vec![(key.clone(), damaged)]);
            seen += usize::from(answers(&mut history, "b") != sound);
            let identity = &mut history.replicas[1].identity;
            identity.mend(state.vector(), vec![(key.clone(), siblings.to_vec())]);
            assert_eq!(answers(&mut history, "b"), sound, "{key:?}");
            let identity = &history.replicas[1].identity;
            assert_eq!(identity.state().digest(), state.digest());
        }
    }
    assert!(seen > 10, "the damage is seen");
}

#[test]
fn who_had_a_wrong_slot_takes_over_whose_writes_are_doubted() {
    const BOB: &str = "arn:aws:iam::123456789012:user/bob s3:GetObject *";
    let mut history = History::new();
    history.run(
        "quiet root CreateUser bob
        quiet root CreateUser adm
        quiet root CreateAccessKey adm
        quiet root CreateGroup admins
        quiet root PutGroupPolicy admins all allow:iam:*
        quiet root AddUserToGroup admins adm
        quiet sync",
    );
    // One replica loses who is in the group, so that it cannot know on what adm's right rests.
    let sound = history.replicas[0].identity.state().clone();
    let is_membership = |key: &[u8]| {
        let key = Key::from_bytes(key).unwrap();
        key.id.kind() == Some(UniqueIdKind::User) && key.field.qualifier.starts_with("AGPA")
    };
    let (lost, siblings) = sound.range(&[]).find(|(key, _)| is_membership(key)).unwrap();
    let damaged = &mut history.replicas[1].identity;
    damaged.mend(sound.vector(), vec![(lost.clone(), Vec::new())]);
    history.run(
        "quiet a: adm PutUserPolicy bob i allow:s3:*
        quiet b: root DeleteGroupPolicy admins all",
    );
    history.exchange();
    let allowed = |history: &mut History, node| history.run(&format!("{node}: may {BOB}"));
    assert!(allowed(&mut history, "a").contains("ImplicitDeny"));
    let [a, b] = &mut history.replicas;
    b.identity.mend(sound.vector(), vec![(lost, siblings.to_vec())]);
    assert_eq!(a.identity.state().digest(), b.identity.state().digest());
    assert_ne!(a.identity.digest(), b.identity.digest(), "the slots alone do not tell");
    assert!(allowed(&mut history, "b").contains("    Allow"), "access is wider here");

    let [a, b] = &mut history.replicas;
    let news = b.identity.take_kept(&a.identity.keep().to_bytes()).unwrap();
    assert_eq!(news.len(), 1, "the conflict is told");
    assert_eq!(a.identity.digest(), b.identity.digest());
    assert!(allowed(&mut history, "b").contains("ImplicitDeny"));
    assert_eq!(history.run("a: conflicts")[2..], history.run("b: conflicts")[2..]);
}
