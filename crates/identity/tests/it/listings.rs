//! Pages of users and of groups' members: however many fit on one, each user is on one of them.

use identity::{
    ListByPath, Listing, Page, Query, Reply,
    iam::{group::GetGroup, user::User},
};

use crate::history::{ACCOUNT, History, root};

/// Names of all users that a listing gives, page after page.
fn names(history: &History, max_items: usize, ask: impl Fn(Page) -> Query) -> Vec<String> {
    let caller = root(ACCOUNT.parse().unwrap());
    let (mut page, mut names) = (Page { marker: None, max_items }, Vec::new());
    loop {
        let Listing { items, next } = match history.query(0, &caller, &ask(page.clone())).unwrap() {
            Reply::ListUsers(users) => users,
            Reply::GetGroup(group) => group.users,
            other => panic!("{other:?}"),
        };
        assert!(items.len() <= max_items);
        names.extend(items.into_iter().map(|User { name, .. }| name.to_string()));
        page.marker = next;
        if page.marker.is_none() {
            return names;
        }
    }
}

#[test]
fn every_user_is_listed_once_whatever_its_names_and_the_page() {
    let mut history = History::new();
    history.run(
        "root CreateUser bob
        root CreateUser Ann
        root CreateUser ann-marie
        root CreateUser ann.b
        root CreateUser eve
        root CreateGroup staff
        root AddUserToGroup staff bob
        root AddUserToGroup staff Ann
        root AddUserToGroup staff ann.b
        root AddUserToGroup staff eve
        sync
        a: root UpdateUser bob aaron
        b: root UpdateUser bob zoe
        a: root CreateUser twin
        b: root CreateUser Twin
        a: root RemoveUserFromGroup staff eve
        sync",
    );
    let users = |page| Query::ListUsers(ListByPath { path_prefix: "/".parse().unwrap(), page });
    let staff = |page| Query::GetGroup(GetGroup { name: "staff".parse().unwrap(), page });
    for max_items in [1, 2, 3, 100] {
        let all = names(&history, max_items, users);
        assert_eq!(all[..5], ["aaron", "Ann", "ann-marie", "ann.b", "eve"]);
        assert!(all[5..].iter().all(|name| name.eq_ignore_ascii_case("twin")) && all.len() == 7);
        assert_eq!(names(&history, max_items, staff), ["aaron", "Ann", "ann.b"]);
    }
}
