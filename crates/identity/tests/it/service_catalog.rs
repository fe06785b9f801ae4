//! The stored descriptions of services: permissions, limits and races.

use identity::{
    Command, Error,
    iam::service_catalog::{
        CatalogFault, DeleteService, PutService, SERVICE_BYTES_MAX, SERVICES_MAX, texts,
    },
};
use policy::catalog::{Catalog, Service};

use crate::history::{ACCOUNT, History};

#[test]
fn concurrent_versions_read_as_their_union_without_a_conflict() {
    let mut history = History::new();
    run(&mut history, 0, "root", put("shop", &["Old"])).unwrap();
    history.sync();
    run(&mut history, 0, "root", put("shop", &["Buy"])).unwrap();
    run(&mut history, 1, "root", put("shop", &["Sell"])).unwrap();
    history.sync();
    assert_eq!([0, 1].map(|node| actions(&history, node)), [["Buy", "Sell"]; 2]);
    assert_eq!(history.run("conflicts"), History::new().run("conflicts"));

    run(&mut history, 0, "root", delete("SHOP")).unwrap();
    run(&mut history, 1, "root", put("shop", &["Rent"])).unwrap();
    history.sync();
    assert_eq!([0, 1].map(|node| actions(&history, node)), [["Rent"]; 2]);

    run(&mut history, 0, "root", delete("shop")).unwrap();
    let missing = Error::Catalog(CatalogFault::NoSuchService("shop".to_owned()));
    assert_eq!(run(&mut history, 0, "root", delete("shop")), Err(missing));
}

#[test]
fn a_change_needs_its_action() {
    let mut history = History::new();
    history.run("root CreateUser bob\nroot PutUserPolicy bob own allow:writ:PutService");
    assert_eq!(run(&mut history, 0, "bob", put("shop", &["Buy"])), Ok(()));
    let refused = run(&mut history, 0, "bob", delete("shop"));
    assert!(matches!(refused, Err(Error::AccessDenied { .. })), "{refused:?}");
}

#[test]
fn an_account_stores_services_up_to_each_limit() {
    let over = |fault| Err(Error::Catalog(fault));
    let mut history = History::new();
    for number in 0..SERVICES_MAX {
        run(&mut history, 0, "root", put(&format!("s{number}"), &["A"])).unwrap();
    }
    assert_eq!(run(&mut history, 0, "root", put("more", &["A"])), over(CatalogFault::Services));

    let mut replace = |name, bytes| run(&mut history, 0, "root", sized(name, bytes));
    assert_eq!(replace("s0", SERVICE_BYTES_MAX + 1), over(CatalogFault::ServiceSize));
    assert_eq!(
        ["s0", "s1", "s0"].map(|name| replace(name, SERVICE_BYTES_MAX)),
        [Ok(()), Ok(()), Ok(())]
    );
    assert_eq!(replace("s2", SERVICE_BYTES_MAX), over(CatalogFault::CatalogSize));
}

fn run(history: &mut History, node: usize, caller: &str, command: Command) -> Result<(), Error> {
    let caller = history.caller(node, caller);
    history.execute(node, &caller, &command).map(drop)
}

fn service(name: &str, actions: &[impl AsRef<str>]) -> Service {
    let action = |name: &str| format!(r#"{{"Name":"{name}"}}"#);
    let actions: Vec<_> = actions.iter().map(|name| action(name.as_ref())).collect();
    Service::parse(&format!(r#"{{"Name":"{name}","Actions":[{}]}}"#, actions.join(","))).unwrap()
}

fn put(name: &str, actions: &[&str]) -> Command {
    Command::PutService(PutService::new(&service(name, actions)))
}

/// Returns a command whose compact JSON has exactly `bytes`.
fn sized(name: &str, bytes: usize) -> Command {
    let mut actions: Vec<_> = (0..bytes / 412 - 1).map(|n| format!("{n:0400}")).collect();
    actions.extend(["a".to_owned(), "b".to_owned()]);
    let missing = bytes - service(name, &actions).to_json().len();
    let last = actions.len() - 1;
    actions[last] += &"b".repeat(missing / 2);
    actions[last - 1] += &"a".repeat(missing - missing / 2);
    Command::PutService(PutService::new(&service(name, &actions)))
}

fn delete(name: &str) -> Command {
    Command::DeleteService(DeleteService { name: name.to_owned() })
}

fn actions(history: &History, node: usize) -> Vec<String> {
    let stored = texts(&history.replicas[node].identity, ACCOUNT.parse().unwrap());
    let catalog = Catalog::default().with_stored(stored.iter().map(String::as_str));
    catalog.services().flat_map(Service::actions).map(|action| action.name.clone()).collect()
}
