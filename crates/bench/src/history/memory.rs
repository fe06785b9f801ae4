//! The budget for the memory that a write takes until it is stable.

use crdt::Barrier;
use identity::iam::inline;

use super::*;

const CALLS: u64 = 2_000;
const DOCUMENT: &str = r#"{"Statement": {"Effect": "Allow", "Action": "iam:*", "Resource": "*"}}"#;

type Numbered = fn(u64) -> Command;

/// The bytes that garbage collection may free for each call. `benchmarks.md` quotes them.
const BUDGETS: [(i64, Numbered); 4] = [
    (1_600, |number| {
        let tags = vec![tag("run", &number.to_string()).unwrap()];
        Command::TagUser(AddTags { owner: "ada".parse().unwrap(), tags })
    }),
    (1_950, |_| put_policy("ada")),
    (2_200, |_| {
        let (group, user) = (GROUP.parse().unwrap(), "ada".parse().unwrap());
        Command::AddUserToGroup(group::Membership { group, user })
    }),
    (2_400, |number| create_user(&format!("user-{number}"))),
];

#[test]
fn an_unstable_write_stays_within_its_memory_budget() {
    for (budget, command) in BUDGETS {
        let (mut author, mut state) = signed_by_a_user();
        (0..CALLS).for_each(|number| _ = author.make(&mut state, command(number)).unwrap());
        let bytes = freed_by_collection(&mut state) / CALLS as i64;
        // The lower bound keeps the budget tight, and shows that the allocator counts.
        assert!((budget * 9 / 10..=budget).contains(&bytes), "{}: {bytes}", command(0).action());
    }
}

/// Only a user's call has an authorization record.
fn signed_by_a_user() -> (Author, Identity) {
    let mut author = Author::new(account().unwrap(), VersionVector::new(), Some(NodeId(1)));
    let group = group::CreateGroup { name: GROUP.parse().unwrap(), path: path("/").unwrap() };
    let (mut state, group) = (Identity::default(), Command::CreateGroup(group));
    for command in [create_user("ada"), create_user("job"), put_policy("job"), group] {
        author.make(&mut state, command).unwrap();
    }
    let id = state.id_of_name(author.caller.account, model::UniqueIdKind::User, "job").unwrap();
    author.caller.principal = Principal::User(id);
    author.caller.credential = Credential::Certificate("0".repeat(64));
    freed_by_collection(&mut state);
    (author, state)
}

fn freed_by_collection(state: &mut Identity) -> i64 {
    let (number, all) = (state.state().collected() + 1, state.state().vector().clone());
    let barrier = Barrier { number, stable: all.clone(), cut: all };
    -allocation_counter::measure(|| _ = state.collect(&barrier).unwrap()).bytes_current
}

fn create_user(name: &str) -> Command {
    let (name, path) = (name.parse().unwrap(), path("/").unwrap());
    Command::CreateUser(user::CreateUser { name, path, boundary: None, tags: Vec::new() })
}

fn put_policy(user: &str) -> Command {
    let (owner, name) = (user.parse().unwrap(), "own".parse().unwrap());
    Command::PutUserPolicy(inline::Put { owner, name, document: DOCUMENT.to_owned() })
}
