//! `who-can` and the findings list each token, visitor and password that a real request gets in.

use identity::{
    Page, WhoCan,
    analysis::{FindingKind, Reach, Step},
    authz::ways_in::WayIn,
    who_can,
};
use policy::analysis::Analyzer;

use super::{
    Tally, doors,
    grammar::{Grammar, Rules},
    previews, setting,
    store::{Store, root},
    sweep,
};
use crate::{history::ACCOUNT, parse::name};

const THEME: Rules = &[
    ("statement", "Allow,shop:*+wiki:*,*|Allow,shop:*,*|Allow,s3:*,*"),
    ("document", "@<statement>"),
];
const CALLS: &str = "CreateRole r <door>
    CreateRole s @Deny,sts:AssumeRole,=*
    CreateRole t @Allow,sts:AssumeRole,=%role/r
    PutRolePolicy r i <document>
    PutRolePolicy s i <document>
    PutRolePolicy t i allow:*
    CreateUser x
    CreateLoginProfile x Correct1horse";

#[test]
fn the_lists_have_each_caller_that_gets_in() {
    let tally = sweep(setting("WRIT_LISTS", 60), "accounts", |seed, tally| {
        let (mut grammar, mut store) =
            (Grammar::new(seed, previews::RULES, &[THEME]), Store::new());
        let policy = if grammar.one_in(2) { "change" } else { "hard" };
        let calls = format!("{}\n{CALLS}\nUpdateAccountPasswordPolicy 8 {policy}", doors::PROVIDER);
        grammar.expand(&calls).lines().for_each(|call| drop(store.run(call).unwrap()));
        tally.add("accounts");
        compare(&mut store, tally).map_err(|fault| store.blame(&fault))
    });
    let labels = ["token", "visitor", "password", "no exchange"];
    assert!(labels.iter().all(|it| tally.of(it) >= 5), "{tally:?}");
}

fn compare(store: &mut Store, tally: &mut Tally) -> Result<(), String> {
    let mut agree = |label: &str, is_real: bool, is_listed: bool| {
        is_real.then(|| tally.add(label));
        (is_real == is_listed).then_some(()).ok_or(format!("{label}: real {is_real}"))
    };
    let (all, arn) = (doors::openings(), |own| format!("arn:aws:iam::{ACCOUNT}:{own}"));
    let door = |way| all.iter().rfind(|it| it.way == way).unwrap();
    let has_token = ["a", "b", "d", "z"].map(|it| doors::enter(store, door(WayIn::Token), it));
    let entries = paths(store, "sts:UseBearerToken", &arn("role/r"));
    agree("token", has_token.iter().any(Option::is_some), !entries.is_empty())?;

    let may_visit = doors::allowed_as(store, door(WayIn::Visitor), "", doors::CHECKS[0]).is_some();
    let is_visit = |(own, steps): &(String, Vec<Step>)| {
        own == "role/s" && steps.first().is_some_and(|it| it.principal.starts_with("anyone"))
    };
    agree("visitor", may_visit, paths(store, "shop:Refund", "*").iter().any(is_visit))?;
    let found = store.findings(&[FindingKind::PublicRole, FindingKind::Escalation]).found;
    let has = |kind, own| found.iter().any(|it| it.kind == kind && it.principal == arn(own));
    agree("visitor", may_visit, has(FindingKind::PublicRole, "role/s"))?;

    // Only credentials from STS can assume the administrator's role.
    let is_outside =
        |it: &Step| !it.principal.contains(":role/") && !it.principal.contains(":user/");
    if !store.log.iter().any(|it| it.contains("Allow,sts:AssumeRoleWithWebIdentity")) {
        let chains = paths(store, "iam:CreateGroup", "*");
        let chains = chains.iter().map(|it| &it.1).chain(found.iter().map(|it| &it.steps));
        let is_chain = |steps: &Vec<Step>| steps.len() > 1 && is_outside(&steps[0]);
        agree("no exchange", true, !chains.into_iter().any(is_chain))?;
    }

    let key = store.obtain(&root(name(ACCOUNT)), "CreateAccessKey x").unwrap();
    let may_change = !store.refuses(&key, &store.parse("ChangePassword Correct1horse Paper3clip"));
    let holders = paths(store, "iam:ChangePassword", &arn("user/x"));
    agree("password", may_change, holders.iter().any(|it| it.0 == "user/x"))
}

/// Returns each principal of `who-can` but the root user, with its steps.
pub(super) fn paths(store: &Store, action: &str, resource: &str) -> Vec<(String, Vec<Step>)> {
    let (identity, account) = (&store.identity, name(ACCOUNT));
    let (action, resource) = (action.to_owned(), resource.to_owned());
    let question = WhoCan {
        action,
        resource,
        context: Vec::new(),
        absent_keys: Vec::new(),
        page: Page::default(),
    };
    let mut holders = who_can(identity, store.now, account, &question).items;
    let asked = &mut holders;
    let mut reach = Reach::start(identity, (account, store.now), &question, asked).unwrap();
    reach.account.open(identity, &doors::openings());
    reach.account.read_page(identity);
    let paths = reach.answer(&Analyzer::new()).found.into_iter().map(|it| (it.principal, it.steps));
    let all = holders.into_iter().map(|it| (it.arn, Vec::new())).chain(paths);
    all.map(|(arn, steps)| (arn.resource().to_owned(), steps)).filter(|it| it.0 != "root").collect()
}
