//! API keys, the revalidation of callers, and the feed of access keys.

use identity::{
    Caller, Command, Reply, ValidCaller,
    credentials::{
        api_key::{self, PresentedKey},
        key_feed,
    },
    usage::key_use::NoteKeyUse,
};
use model::{Credential, UniqueId};

use crate::{
    history::{ACCOUNT, History},
    parse::{Call, parse},
};

const REVOCATIONS: [&str; 3] = [
    "root DeleteServiceSpecificCredential bob key1",
    "root UpdateServiceSpecificCredential bob key1 Inactive",
    "root ResetServiceSpecificCredential bob key1",
];

#[test]
fn only_the_exact_key_authenticates() {
    let (history, key) = with_key();
    assert!(verify(&history, &key).is_some());
    for index in 0..key.len() {
        let mut changed = key.clone();
        changed.replace_range(index..=index, "0");
        assert!(verify(&history, &changed).is_none(), "{changed}");
        assert!(verify(&history, &key[..index]).is_none());
    }
}

#[test]
fn a_key_is_stored_as_a_hash() {
    let (history, key) = with_key();
    let writes = &history.replicas[0].log.last().unwrap().writes;
    let secret = key.rsplit('_').next().unwrap();
    let mut values = writes.iter().filter_map(|write| write.value.as_deref());
    assert!(!values.any(|value| String::from_utf8_lossy(value).contains(secret)));
}

#[test]
fn a_revocation_invalidates_an_authenticated_caller() {
    for revocation in REVOCATIONS {
        let (mut history, key) = with_key();
        let valid = verify(&history, &key).unwrap();
        assert!(valid.is_current(&history.replicas[0].identity, history.now()));
        history.run(revocation);
        assert_invalid(&history, &key, &valid);
    }
}

#[test]
fn a_key_expires() {
    let (mut history, key) = with_key();
    let valid = verify(&history, &key).unwrap();
    history.skip(86_400);
    assert_invalid(&history, &key, &valid);
}

#[test]
fn a_name_conflict_invalidates_an_authenticated_caller() {
    let (mut history, key) = with_key();
    let valid = verify(&history, &key).unwrap();
    history.run("b: root CreateUser bob\nsync");
    assert_invalid(&history, &key, &valid);
}

#[test]
fn a_revocation_wins_over_a_concurrent_activation() {
    for revocation in REVOCATIONS {
        let (mut history, key) = with_key();
        history.run("sync\nroot UpdateServiceSpecificCredential bob key1 Active");
        let valid = verify(&history, &key).unwrap();
        history.run(&format!("b: {revocation}\nsync"));
        assert_invalid(&history, &key, &valid);
    }
}

#[test]
fn a_write_that_races_with_the_revocation_of_its_key_is_doubted() {
    let race = |step: &str| {
        let (mut history, key) = with_key();
        history.run("root CreateUser eve\nsync");
        let caller = verify(&history, &key).unwrap().caller().clone();
        let Call::Command(command) = parse("CreateAccessKey", &["eve"], &[]) else { panic!() };
        history.execute(0, &caller, &command).unwrap();
        history.run(&format!("b: {step}\nsync"));
        history.run("auth key2\nb: auth key2").matches("yes").count()
    };
    assert_eq!(REVOCATIONS.map(race), [0; 3]);
    assert_eq!(race("root CreateServiceSpecificCredential bob writ"), 2);
}

#[test]
fn a_recorded_use_does_not_undo_a_revocation() {
    let (mut history, key) = with_key();
    let (user, id) = (history.ids_of_users(0)[0], PresentedKey::parse(&key).unwrap().id());
    let (service, region) = ("writ".to_owned(), String::new());
    let used = NoteKeyUse { key: id, service, region, api_key_user: Some(user) };
    let account = ACCOUNT.parse().unwrap();
    let is_due =
        |history: &History| used.is_due(&history.replicas[0].identity, account, history.now());
    assert!(is_due(&history));

    history.run("sync");
    let (valid, node) = (verify(&history, &key).unwrap(), history.caller(0, "root"));
    let node = Caller { credential: Credential::Node(1), ..node };
    history.execute(0, &node, &Command::NoteKeyUse(used.clone())).unwrap();
    assert!(!is_due(&history) && verify(&history, &key).is_some());
    history.run(&format!("b: {}\nsync", REVOCATIONS[0]));
    assert_invalid(&history, &key, &valid);
    assert!(history.replicas[0].identity.conflict_counts().values().all(|count| *count == 0));
}

#[test]
fn only_a_key_that_was_created_for_operations_is_one() {
    let (mut history, key) = with_key();
    let other = create(&mut history, "root", "writ-operations").unwrap();
    let is_for_operations = |key: &String| {
        let valid = verify(&history, key).unwrap();
        api_key::is_for_operations(&history.replicas[0].identity, valid.caller())
    };
    assert_eq!([&key, &other].map(is_for_operations), [false, true]);
    assert!(create(&mut history, "root", "writ").is_none(), "both kinds share the quota");
    let listed = history.run("root ListServiceSpecificCredentials bob writ");
    assert_eq!(listed.matches("Active").count(), 2, "{listed}");
}

#[test]
fn the_secret_of_a_key_for_operations_needs_the_permission_for_an_access_key() {
    let mut history = History::new();
    history.run(
        "root CreateUser bob
         root CreateUser eve
         root PutUserPolicy eve keys allow:iam:*ServiceSpecificCredential",
    );
    assert!(create(&mut history, "eve", "writ-operations").is_none());
    history.run("root CreateServiceSpecificCredential bob writ-operations");
    let reset = "eve ResetServiceSpecificCredential bob key1";
    assert!(history.run(reset).contains("iam:CreateAccessKey"));
    history.run("root PutUserPolicy eve more allow:iam:CreateAccessKey");
    assert!(!history.run(reset).contains("iam:CreateAccessKey"));
    assert!(create(&mut history, "eve", "writ-operations").is_some());
}

#[test]
fn the_feed_names_each_created_and_deleted_access_key() {
    let mut history = History::new();
    history.run("root CreateUser bob\nroot CreateAccessKey bob\nroot CreateAccessKey bob");
    let mut ids: Vec<UniqueId> = history.made_keys.iter().map(|id| id.parse().unwrap()).collect();
    let first = ids[0];
    ids.sort();
    let identity = &history.replicas[0].identity;
    assert_eq!(key_feed::list(identity, None).collect::<Vec<_>>(), ids);
    assert_eq!(key_feed::list(identity, Some(ids[0])).collect::<Vec<_>>(), ids[1..]);
    let position = key_feed::position(identity);

    history.run("root CreateUser eve");
    assert_eq!(key_feed::position(&history.replicas[0].identity), position);
    history.run("root DeleteAccessKey bob key1");
    let identity = &history.replicas[0].identity;
    let mut changed = key_feed::changed_after(identity, position).unwrap();
    changed.dedup();
    assert_eq!(changed, [first]);
    assert!(!key_feed::contains(identity, first));
    assert_eq!(key_feed::changed_after(&identity.clone().in_place_of(identity), position), None);
}

/// Returns a history in which the administrator bob has an API key that lasts one day.
fn with_key() -> (History, String) {
    let mut history = History::new();
    history.run("root CreateUser bob\nroot PutUserPolicy bob all allow:*");
    let call = parse("CreateServiceSpecificCredential", &["bob", "writ", "1"], &[]);
    match history.call(0, "root", &call) {
        Ok(Reply::CreateServiceSpecificCredential(new)) => (history, new.secret.expose().clone()),
        other => panic!("{other:?}"),
    }
}

/// Creates a credential for bob. Returns its secret, or `None` if the call is refused.
fn create(history: &mut History, caller: &str, service: &str) -> Option<String> {
    // Each step of a history has other entropy.
    history.run("root GetUser bob");
    let call = parse("CreateServiceSpecificCredential", &["bob", service], &[]);
    match history.call(0, caller, &call).ok()? {
        Reply::CreateServiceSpecificCredential(new) => Some(new.secret.expose().clone()),
        other => panic!("{other:?}"),
    }
}

fn verify(history: &History, key: &str) -> Option<ValidCaller> {
    PresentedKey::parse(key)?.verify(&history.replicas[0].identity, history.now())
}

fn assert_invalid(history: &History, key: &str, earlier: &ValidCaller) {
    let (identity, now) = (&history.replicas[0].identity, history.now());
    assert!(verify(history, key).is_none());
    assert!(!earlier.is_current(identity, now));
    assert!(ValidCaller::new(identity, earlier.caller().clone(), now).is_none());
}
