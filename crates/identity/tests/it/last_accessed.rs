//! Which services somebody may use, and when they last did.

use identity::{
    Command, Page, Query, Reply,
    usage::{
        last_accessed::{
            AccessedService, AccessingEntity, Generate, GetDetails, GetEntities, GrantingPolicy,
            Granularity, ListGranting, Report,
        },
        service_access::{
            ACTIONS_MAX, KNOWN_ACTIONS_MAX, NoteServiceUses, SERVICES_MAX, ServiceUse, USES_MAX,
            is_due,
        },
    },
};

use crate::history::{ACCOUNT, History};

const SETUP: &str = "root CreateUser bob
    root CreateUser eve
    root CreateGroup staff
    root AddUserToGroup staff bob
    root AddUserToGroup staff eve
    root CreatePolicy P allow:s3:*
    root AttachGroupPolicy staff P
    root PutUserPolicy bob in allow:home:Open
    root CreateRole app trust:123456789012
    root AttachRolePolicy app P";

fn arn(resource: &str) -> String {
    format!("arn:aws:iam::{ACCOUNT}:{resource}")
}

/// What a node notes that somebody did.
pub(crate) fn note(history: &mut History, node: usize, who: &str, actions: &[&str]) {
    let principal = history.caller(node, who).unique_id();
    let at = history.now();
    let used = |action: &&str| ServiceUse {
        principal,
        action: (*action).to_owned(),
        region: "eu".to_owned(),
        at,
    };
    let uses = actions.iter().map(used).collect();
    let root = history.caller(node, "root");
    let noted = history.execute(node, &root, &Command::NoteServiceUses(NoteServiceUses { uses }));
    assert_eq!(noted, Ok(Reply::Done));
}

fn ask(history: &History, who: &str, query: &Query) -> Result<Reply, String> {
    let caller = history.caller(0, who);
    history.query(0, &caller, query).map_err(|error| format!("{error:?}"))
}

fn job(history: &History, who: &str, resource: &str) -> Result<String, String> {
    let generate = Generate { arn: arn(resource), granularity: Granularity::Actions };
    match ask(history, who, &Query::GenerateServiceLastAccessedDetails(generate))? {
        Reply::GenerateServiceLastAccessedDetails(job) => Ok(job),
        other => panic!("{other:?}"),
    }
}

fn details(history: &History, who: &str, job: &str) -> Result<Report<AccessedService>, String> {
    let page = Page { marker: None, max_items: 1000 };
    let get = GetDetails { job: job.to_owned(), page };
    match ask(history, who, &Query::GetServiceLastAccessedDetails(get))? {
        Reply::GetServiceLastAccessedDetails(report) => Ok(report),
        other => panic!("{other:?}"),
    }
}

/// The services of a report: each with the last user or role, how many there were, and actions.
fn report(history: &History, resource: &str) -> String {
    let job = job(history, "root", resource).unwrap();
    let report = details(history, "root", &job).unwrap();
    let service = |service: &AccessedService| {
        let AccessedService { name: _, namespace, last, entities, actions } = service;
        let last = last.as_ref().map_or("-", |last| last.entity.resource());
        let actions: Vec<&str> = actions.iter().map(|(name, _)| name.as_str()).collect();
        format!("{namespace} {last} {entities} {}", actions.join(","))
    };
    report.listing.items.iter().map(service).collect::<Vec<_>>().join("; ")
}

#[test]
fn a_report_lists_what_policies_allow_and_who_used_it() {
    let mut history = History::new();
    history.run(SETUP);
    assert_eq!(report(&history, "user/bob"), "home - 0 ; s3 - 0 ");
    note(&mut history, 0, "bob", &["s3:GetObject", "S3:ListBucket", "iam:GetUser"]);
    history.run("root CreateUser later");
    note(&mut history, 0, "eve", &["s3:getobject"]);
    note(&mut history, 0, "role:app", &["s3:PutObject"]);
    assert_eq!(report(&history, "user/bob"), "home - 0 ; s3 user/bob 1 GetObject,ListBucket");
    assert_eq!(report(&history, "group/staff"), "s3 user/eve 2 GetObject,ListBucket");
    assert_eq!(report(&history, "role/app"), "s3 role/app 1 PutObject");
    assert!(report(&history, "policy/P").starts_with("s3 role/app 3 "));
    // A service that a policy denies altogether is none that can be used.
    history.run("root PutUserPolicy bob no deny:s3:*");
    assert_eq!(report(&history, "user/bob"), "home - 0 ");
    // Who may use everything may use each service that there is, and what was used.
    history.run("root AttachUserPolicy eve aws/AdministratorAccess");
    note(&mut history, 0, "eve", &["house:Enter"]);
    let all = report(&history, "user/eve");
    assert!(all.contains("; house user/eve 1 Enter; ") && all.contains("; rds - 0 ;"), "{all}");
}

#[test]
fn a_job_is_for_who_asked_and_may_ask() {
    let mut history = History::new();
    history.run(SETUP);
    assert!(job(&history, "bob", "user/eve").unwrap_err().contains("AccessDenied"));
    history.run("root PutUserPolicy bob may allow:iam:*ServiceLastAccessed*");
    let asked = job(&history, "bob", "user/eve").unwrap();
    assert!(details(&history, "bob", &asked).is_ok());
    assert!(details(&history, "root", &asked).unwrap_err().contains("noun: Job"));
    history.run("root PutUserPolicy bob may allow:iam:GetServiceLastAccessed*");
    assert!(details(&history, "bob", &asked).unwrap_err().contains("AccessDenied"));
    let other = job(&history, "root@222222222222", "user/eve").unwrap_err();
    assert!(other.contains("NoSuchEntity"), "{other}");
    assert!(job(&history, "root", "instance-profile/eve").unwrap_err().contains("InvalidArn"));
    assert!(job(&history, "root", "policy/none").unwrap_err().contains("NoSuchEntity"));
    let gone = job(&history, "root", "user/eve").unwrap();
    history.run("root RemoveUserFromGroup staff eve\nroot DeleteUser eve");
    assert!(details(&history, "root", &gone).unwrap_err().contains("noun: Job"));
}

#[test]
fn who_could_use_a_service_is_listed_by_last_use() {
    let mut history = History::new();
    history.run(SETUP);
    note(&mut history, 0, "eve", &["s3:GetObject"]);
    history.run("root CreateUser later");
    note(&mut history, 0, "role:app", &["s3:GetObject"]);
    let entities = |resource: &str, namespace: &str| {
        let job = job(&history, "root", resource).unwrap();
        let namespace = namespace.to_owned();
        let get = GetEntities { job, namespace, page: Page::default() };
        let asked = Query::GetServiceLastAccessedDetailsWithEntities(get);
        let Ok(Reply::GetServiceLastAccessedDetailsWithEntities(report)) =
            ask(&history, "root", &asked)
        else {
            panic!("no report")
        };
        let shown = |entity: &AccessingEntity| {
            format!("{}{}", entity.name, if entity.last.is_some() { "!" } else { "" })
        };
        report.listing.items.iter().map(shown).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(entities("policy/P", "s3"), "app! eve! bob");
    assert_eq!(entities("group/staff", "S3"), "eve! bob");
    assert_eq!(entities("group/staff", "iam"), "");
}

#[test]
fn policies_that_give_access_are_named_with_whose_they_are() {
    let mut history = History::new();
    history.run(SETUP);
    let granting = |resource: &str, namespaces: &[&str]| {
        let namespaces = namespaces.iter().map(|text| (*text).to_owned()).collect();
        let list = ListGranting { arn: arn(resource), namespaces, page: Page::default() };
        let asked = Query::ListPoliciesGrantingServiceAccess(list);
        let Reply::ListPoliciesGrantingServiceAccess(listing) = ask(&history, "root", &asked)?
        else {
            panic!("another answer")
        };
        let shown = |policy: &GrantingPolicy| match policy {
            GrantingPolicy::Managed { name, arn: _ } => name.clone(),
            GrantingPolicy::Inline { name, kind, owner } => format!("{name} of {kind:?} {owner}"),
        };
        let shown = listing.items.iter().map(|granting| {
            let policies: Vec<String> = granting.policies.iter().map(shown).collect();
            format!("{}: {}", granting.namespace, policies.join(", "))
        });
        Ok::<_, String>(shown.collect::<Vec<_>>().join("; "))
    };
    let both = granting("user/bob", &["s3", "home"]);
    assert_eq!(both.as_deref(), Ok("home: in of User bob; s3: P"));
    assert_eq!(granting("group/staff", &["s3", "home"]).as_deref(), Ok("home: ; s3: P"));
    assert!(granting("policy/P", &["s3"]).unwrap_err().contains("InvalidArn"));
}

#[test]
fn uses_that_two_nodes_noted_at_once_are_both_known() {
    let mut history = History::new();
    history.run(SETUP);
    history.run("sync");
    note(&mut history, 0, "bob", &["s3:GetObject"]);
    note(&mut history, 1, "bob", &["s3:PutObject"]);
    history.run("sync");
    assert!(history.run("conflicts").contains("none"));
    assert_eq!(report(&history, "user/bob"), "home - 0 ; s3 user/bob 1 GetObject,PutObject");
    // A role that is deleted while it is used is gone.
    history.run("a: root DetachRolePolicy app P");
    history.run("sync");
    note(&mut history, 1, "role:app", &["s3:GetObject"]);
    history.run("a: root DeleteRole app");
    history.run("sync");
    assert!(history.run("conflicts").contains("none"));
    assert!(history.run("root GetRole app").contains("NoSuchEntity"));
}

#[test]
fn a_use_is_due_if_it_is_new_or_four_hours_old() {
    let mut history = History::new();
    history.run(SETUP);
    note(&mut history, 0, "bob", &["s3:GetObject"]);
    let (principal, noted) = (history.caller(0, "bob").unique_id(), history.now());
    let due = |action: &str, after_ms: u64| {
        let (action, region) = (action.to_owned(), String::new());
        let used = ServiceUse { principal, action, region, at: noted.plus_ms(after_ms) };
        is_due(&history.replicas[0].identity, ACCOUNT.parse().unwrap(), &used)
    };
    assert!(!due("s3:GETOBJECT", 4 * 3_600_000 - 1) && due("s3:GetObject", 4 * 3_600_000));
    assert!(due("s3:PutObject", 0));
    let long = format!("{}:Get", "s".repeat(65));
    for none in ["s3", "s3:", ":Get", "s3:*", "s 3:Get", &long] {
        assert!(!due(none, 0), "{none}");
    }
}

#[test]
fn what_is_known_of_a_principal_is_limited() {
    let mut history = History::new();
    history.run("root CreateUser bob\nroot AttachUserPolicy bob aws/AdministratorAccess");
    let names = |count: usize, name: fn(usize) -> String| (0..=count).map(name).collect();
    let actions: Vec<String> = names(ACTIONS_MAX, |n| format!("house:Open{n:03}"));
    let services: Vec<String> = names(SERVICES_MAX, |n| format!("house{n:03}:Open"));
    for action in actions.iter().chain(&services) {
        history.run("root TagUser bob a=b");
        note(&mut history, 0, "bob", &[action]);
    }
    let all = report(&history, "user/bob");
    // The first service had to go, and house000 with it.
    assert!(!all.contains("house user/bob") && !all.contains("house000 user/bob"), "{all}");
    assert!(all.contains("house001 user/bob") && all.contains("house100 user/bob"), "{all}");
    for action in &actions {
        history.run("root TagUser bob a=b");
        note(&mut history, 0, "bob", &[action]);
    }
    let all = report(&history, "user/bob");
    assert!(
        !all.contains("Open000") && all.contains("Open001") && all.contains("Open060"),
        "{all}"
    );
}

#[test]
fn of_services_with_many_actions_fewer_are_known() {
    let mut history = History::new();
    history.run("root CreateUser bob\nroot AttachUserPolicy bob aws/AdministratorAccess");
    let services = KNOWN_ACTIONS_MAX / ACTIONS_MAX + 2;
    for service in 0..services {
        history.run("root TagUser bob a=b");
        let name = |n: usize| format!("house{service}:Open{n}");
        let actions: Vec<String> = (0..ACTIONS_MAX).map(name).collect();
        for some in actions.chunks(USES_MAX) {
            let some: Vec<&str> = some.iter().map(String::as_str).collect();
            note(&mut history, 0, "bob", &some);
        }
    }
    let all = report(&history, "user/bob");
    let known = |service: &usize| all.contains(&format!("house{service} user/bob"));
    assert_eq!((0..services).filter(known).collect::<Vec<_>>(), (2..services).collect::<Vec<_>>());
}

#[test]
fn a_role_tells_when_it_was_last_used() {
    let mut history = History::new();
    history.run(SETUP);
    assert!(history.run("root GetRole app").contains("last_used: None"));
    note(&mut history, 0, "role:app", &["s3:GetObject"]);
    let said = history.run("root GetRole app");
    assert!(said.contains(r#"last_used: Some(LastUse { at: T, region: "eu" })"#), "{said}");
}
