//! Which services the organization's accounts used.

use identity::{
    Command, Page, Query, Reply,
    usage::{
        organization_access::{AccountsReport, Generate, Get, SortKey},
        service_access::{NoteServiceUses, SERVICES_MAX, ServiceUse},
    },
};

use crate::history::{ACCOUNT, History};

const OTHER: &str = "222222222222";

fn note(history: &mut History, node: usize, who: &str, action: &str) {
    let caller = history.caller(node, who);
    let (principal, at) = (caller.unique_id(), history.now());
    let used = ServiceUse { principal, action: action.to_owned(), region: String::new(), at };
    let command = Command::NoteServiceUses(NoteServiceUses { uses: vec![used] });
    assert_eq!(history.execute(node, &caller, &command), Ok(Reply::Done));
}

fn job(history: &History, who: &str, below: &str) -> Result<String, String> {
    let organization = history.replicas[0].identity.organization().unwrap();
    let generate = Generate { path: format!("{}{below}", organization.path()), policy: None };
    let caller = history.caller(0, who);
    match history.query(0, &caller, &Query::GenerateOrganizationsAccessReport(generate)) {
        Ok(Reply::GenerateOrganizationsAccessReport(job)) => Ok(job),
        other => Err(format!("{other:?}")),
    }
}

fn report(history: &History, below: &str) -> AccountsReport {
    let job = job(history, "root", below).unwrap();
    let get = Get { job, order: SortKey::TimeDescending, page: Page::default() };
    let root = history.caller(0, "root");
    match history.query(0, &root, &Query::GetOrganizationsAccessReport(get)) {
        Ok(Reply::GetOrganizationsAccessReport(report)) => report,
        other => panic!("{other:?}"),
    }
}

/// The services that were used: each with the last account, and how many there were.
fn used(history: &History, below: &str) -> String {
    let report = report(history, below);
    let used = report.listing.items.iter().filter_map(|service| {
        let (_, path) = service.last.as_ref()?;
        let account = path.trim_end_matches('/').rsplit('/').next()?;
        Some(format!("{} {account} {}", service.namespace, service.accounts))
    });
    let used: Vec<String> = used.collect();
    assert_eq!(report.accessible - report.not_accessed, used.len());
    used.join(", ")
}

#[test]
fn the_managing_account_is_told_what_accounts_used() {
    let mut history = History::new();
    note(&mut history, 0, "root", "iam:ListUsers");
    history.run(&format!("root@{OTHER} CreateUser bob"));
    note(&mut history, 0, &format!("bob@{OTHER}"), "s3:GetObject");
    assert_eq!(used(&history, ""), format!("s3 {OTHER} 1"));
    assert_eq!(used(&history, OTHER), format!("s3 {OTHER} 1"));
    assert_eq!(used(&history, &format!("{ACCOUNT}/")), format!("iam {ACCOUNT} 1"));
    assert!(job(&history, "root", "333333333333").unwrap_err().contains("NoSuchEntity"));
    let refused = job(&history, &format!("root@{OTHER}"), "").unwrap_err();
    assert!(refused.contains("AccessDenied"), "{refused}");
}

#[test]
fn what_is_known_of_an_account_is_limited() {
    let mut history = History::new();
    for number in 0..=SERVICES_MAX {
        history.run(&format!("root@{OTHER} CreateUser bob{number}"));
        let action = format!("house{number}:Open");
        note(&mut history, 0, &format!("bob{number}@{OTHER}"), &action);
    }
    let all = used(&history, "");
    assert!(!all.contains("house0 ") && all.contains("house1 ") && all.contains("house100 "));
}
