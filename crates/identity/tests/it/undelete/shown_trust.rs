//! A trust policy shows the principals that it is bound to, and its shown text means the same.

use identity::{Command, Reply, import::ImportEntity};
use model::UniqueIdKind;
use wire::v1::{ImportMode, ImportOutcome, ImportResult, ImportedEntity};

use super::{BACK, DISMANTLE, after, run};
use crate::{
    history::{ACCOUNT, History},
    parse::{name, parse},
};

const BOB: &str = "arn:aws:iam::123456789012:user/bob";
const RENAMED: &str = "arn:aws:iam::123456789012:user/rob";
const RENAME: &str = "root UpdateUser bob rob";

#[test]
fn a_deleted_principal_reads_as_its_id_until_an_undelete() {
    let (mut history, id) = with_role(&allowing(BOB));
    run(&mut history, DISMANTLE);
    assert_eq!(shown(&mut history), allowing(&id));
    run(&mut history, "collect; root CreateUser bob");
    assert_eq!(shown(&mut history), allowing(&id));
    assert!(run(&mut history, "root ListRoles").contains(&id));
    for mode in [ImportMode::Create, ImportMode::Update] {
        assert_eq!(import(&mut history, &allowing(&id), mode).outcome(), ImportOutcome::Unchanged);
    }
    assert!(!assumes(&history, "bob"));
    run(&mut history, "root UpdateUser bob other; collect");
    run(&mut history, BACK);
    assert_eq!(shown(&mut history), allowing(BOB));
    assert!(assumes(&history, "bob"));
}

#[test]
fn only_principals_change_in_the_text() {
    let text = |principal: &str, session: &str| {
        let condition = format!(r#""Condition":{{"ArnEquals":{{"aws:PrincipalArn":"{BOB}"}}}}"#);
        let principals = format!("\"Principal\":{{\"AWS\":[\"{session}\",\n\"{principal}\"]}}");
        format!(
            r#"{{"Statement":[{{{principals},"Effect":"Allow","Action":"sts:*",{condition}}}]}}"#
        )
    };
    let mut history = after("root CreateRole ci trust:123456789012");
    let [user, role] = [(UniqueIdKind::User, "bob"), (UniqueIdKind::Role, "ci")]
        .map(|(kind, own)| history.find(0, name(ACCOUNT), kind, own).to_string());
    let written = text(&BOB.replace('/', "\\/"), "arn:aws:sts::123456789012:assumed-role/ci/run");
    history.skip(1);
    history.call(0, "root", &parse("CreateRole", &["r", &written], &[])).unwrap();
    assert_eq!(shown(&mut history), written);
    run(&mut history, &format!("{DISMANTLE}; root DeleteRole ci"));
    assert_eq!(shown(&mut history), text(&user, &role));
}

#[test]
fn a_deny_stays_with_a_renamed_principal_when_the_shown_text_is_saved() {
    let (mut history, _) = with_role(&denying(BOB));
    run(&mut history, &format!("{RENAME}; root CreateUser bob"));
    let text = shown(&mut history);
    assert_eq!(text, denying(RENAMED));
    assert_eq!(import(&mut history, &text, ImportMode::Create).outcome(), ImportOutcome::Unchanged);
    run(&mut history, &format!("root UpdateAssumeRolePolicy r {text}"));
    assert!(!assumes(&history, "rob") && assumes(&history, "bob"));
}

#[test]
fn an_undeleted_principal_escapes_no_deny_of_its_shown_id() {
    let (mut history, id) = with_role(&denying(BOB));
    run(&mut history, DISMANTLE);
    assert_eq!(shown(&mut history), denying(&id));

    let mut saved = history.clone();
    run(&mut saved, &format!("root UpdateAssumeRolePolicy r {}", denying(&id)));
    assert!(run(&mut saved, "tf Undelete user/bob").contains("edit that policy first"));

    run(&mut history, BACK);
    let ImportResult { reason, .. } = import(&mut history, &denying(&id), ImportMode::Update);
    assert!(reason.contains("which an undelete has changed"), "{reason}");
    assert!(!assumes(&history, "bob"));
}

fn allowing(principal: &str) -> String {
    format!(r#"{{"Statement":{}}}"#, statement("Allow", principal))
}

fn denying(principal: &str) -> String {
    format!(r#"{{"Statement":[{},{}]}}"#, statement("Allow", "*"), statement("Deny", principal))
}

fn statement(effect: &str, principal: &str) -> String {
    format!(r#"{{"Effect":"{effect}","Action":"sts:*","Principal":{{"AWS":"{principal}"}}}}"#)
}

/// Returns a history with the role `r`, and the id of `bob`.
fn with_role(trust: &str) -> (History, String) {
    let history = after(&format!("root CreateRole r {trust}"));
    let id = history.find(0, name(ACCOUNT), UniqueIdKind::User, "bob").to_string();
    (history, id)
}

fn shown(history: &mut History) -> String {
    match history.call(0, "root", &parse("GetRole", &["r"], &[])) {
        Ok(Reply::GetRole(role)) => role.trust_policy,
        other => panic!("{other:?}"),
    }
}

fn import(history: &mut History, trust: &str, mode: ImportMode) -> ImportResult {
    let arn = format!("arn:aws:iam::{ACCOUNT}:role/r");
    let entity = ImportedEntity { arn, trust_policy: trust.to_owned(), ..Default::default() };
    let command = Command::ImportEntity(Box::new(ImportEntity { entity, mode }));
    history.skip(1);
    match history.execute(0, &history.caller(0, "root"), &command) {
        Ok(Reply::ImportEntity(result)) => result,
        other => panic!("{other:?}"),
    }
}

fn assumes(history: &History, user: &str) -> bool {
    let mut history = history.clone();
    run(
        &mut history,
        &format!("root CreateAccessKey {user}; root PutUserPolicy {user} all allow:*"),
    );
    run(&mut history, &format!("{user} AssumeRole r")).contains("AssumedRole")
}
