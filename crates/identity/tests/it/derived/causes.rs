//! One decision about all conflicts of one race.

mod revocations;
mod selection;
mod words;

use std::collections::{BTreeMap, BTreeSet};

use crdt::{Value, VersionVector};
use identity::{
    Caller, Command, ConflictKind, Error, Page, Reply,
    analysis::DecisionPreview,
    directory::{Kind, Subject},
    resolution::cause::{CauseId, Decision, Plan, ResolveConflicts, Selection},
};
use model::{AccountId, Credential, Key, UniqueIdKind};
use policy::analysis::{Analyzer, Differences};
use wire::v1;

use super::{conflicts, with_eve};
use crate::history::{ACCOUNT, History, root};

/// The entities that exist before the race. `key2` is svc's access key, `key3` a seed, and `key7`
/// the next credential.
const BEFORE: &str = "CreateUser svc / team=a; CreateAccessKey svc; CreateVirtualMFADevice phone
    EnableMFADevice svc phone key3@1 key3@2; CreateLoginProfile svc Correct1horse
    UploadSSHPublicKey svc ssh-1.pub; UploadSigningCertificate svc certificate-1.pem
    CreateServiceSpecificCredential svc writ; CreatePolicy P allow:s3:*
    CreatePolicyVersion P allow:s3:Get* default; CreatePolicy Limit allow:s3:*
    PutUserPermissionsBoundary svc Limit; AttachUserPolicy svc P; PutUserPolicy svc own deny:sqs:*
    CreateGroup staff; AttachGroupPolicy staff P; AddUserToGroup staff svc
    CreateInstanceProfile box; AddRoleToInstanceProfile box ops; CreateUser bob
    CreateOpenIDConnectProvider idp web; CreateSAMLProvider idp metadata-1.xml
    UploadServerCertificate web certificate-1.pem certificate-1.key";

/// Each is a run of calls by eve at the second node.
const RUNS: &[&str] = &[
    "CreateUser new / team=b; CreateAccessKey new; PutUserPolicy new all allow:*
     AttachUserPolicy new P; AddUserToGroup staff new; CreateLoginProfile new Correct1horse
     PutUserPermissionsBoundary new Limit; UploadSSHPublicKey new ssh-1.pub
     CreateServiceSpecificCredential new writ; UpdateUser new newer",
    "CreatePolicy Q allow:*; CreatePolicyVersion Q allow:s3:* default; CreateGroup g
     AttachGroupPolicy g Q; AddUserToGroup g bob; CreateRole r trust:123456789012
     AttachRolePolicy r Q; UpdateRoleDescription r text; CreateInstanceProfile crate
     AddRoleToInstanceProfile crate r; PutUserPermissionsBoundary svc Q",
    "CreateAccessKey svc; UpdateAccessKey svc key2 Inactive; DeleteAccessKey svc key2
     CreateAccessKey svc",
    "CreateAccessKey bob; UpdateAccessKey bob key7 Inactive",
    "Deprovision svc",
    "Deprovision svc; CreateUser svc; CreateAccessKey svc; AddUserToGroup staff svc",
    "RemoveUserFromGroup staff svc; DetachGroupPolicy staff P; DeleteGroup staff",
    "RemoveUserFromGroup staff svc; DetachGroupPolicy staff P; DeleteGroup staff
     CreateGroup staff; AddUserToGroup staff bob",
    "DetachUserPolicy svc P; DetachGroupPolicy staff P; DeletePolicyVersion P v1; DeletePolicy P
     CreatePolicy P allow:*; AttachUserPolicy svc P",
    "RemoveRoleFromInstanceProfile box ops; DeleteRolePolicy ops all; DeleteRole ops
     DeleteInstanceProfile box; CreateRole ops trust:222222222222",
    "CreateUser brief; CreateAccessKey brief; Deprovision brief",
    "UpdateRoleDescription next text; UpdateRole next 7200; TagUser svc team=b more=c
     UpdateAssumeRolePolicy next trust:222222222222; UpdateUser bob rob; DisableUser svc
     UpdateLoginProfile svc Correct2horse; DeleteUserPermissionsBoundary svc
     CreatePolicyVersion P allow:* default; DeleteUserPolicy svc own",
    "CreateVirtualMFADevice other; EnableMFADevice bob other key7@1 key7@2",
    "DeactivateMFADevice svc phone; DeleteVirtualMFADevice phone; DeleteServerCertificate web
     DeleteOpenIDConnectProvider idp; DeleteSAMLProvider idp",
    "CreateGuardRail freeze deny:s3:Put*; AttachGuardRail key7 222222222222",
];

#[test]
fn keeping_gives_the_state_of_the_calls_and_rejecting_the_state_without_them() {
    let start = prepared();
    for (calls, decision) in
        RUNS.iter().flat_map(|it| [(it, Decision::Keep), (it, Decision::Reject)])
    {
        let mut history = start.clone();
        act(&mut history, 1, "eve", calls);
        let expected = values(&history, usize::from(decision == Decision::Keep));
        revoke_eve(&mut history);
        let [cause] = causes(&history).try_into().unwrap();
        assert_eq!(cause.conflict_count as usize, conflicts(&history), "{calls}");
        let refused = decide(&mut history, "root", decision);
        history.run("decide\ncollect\ndecide");
        assert_eq!(
            history.run("conflicts"),
            "conflicts\n    none\n",
            "{calls} {decision:?} {refused:?}"
        );
        let found = values(&history, 0);
        let differing: Vec<_> = found.symmetric_difference(&expected).map(|it| &it.0).collect();
        assert!(differing.is_empty(), "{calls} {decision:?} {differing:?}");
    }
}

#[test]
fn a_restored_user_acts_again_although_a_successor_had_won_its_name() {
    let mut history = prepared();
    act(&mut history, 1, "eve", "Deprovision svc; CreateUser svc");
    history.run("b: decide");
    revoke_eve(&mut history);
    decide(&mut history, "root", Decision::Reject);
    history.run("decide\ncollect");
    assert_eq!((conflicts(&history), works(&mut history, "key2")), (0, true));
}

#[test]
fn a_deletion_that_is_not_doubted_stays_final() {
    for (calls, decision) in [
        ("CreateAccessKey svc; PutUserPolicy svc all allow:*", Decision::Keep),
        ("CreateAccessKey svc; PutUserPolicy svc all allow:*", Decision::Reject),
        ("TagUser svc team=b; Deprovision svc", Decision::Reject),
    ] {
        let mut history = prepared();
        act(&mut history, 1, "eve", calls);
        act(&mut history, 0, "root", "Deprovision svc");
        let expected = values(&history, 0);
        revoke_eve(&mut history);
        decide(&mut history, "root", decision);
        history.run("collect");
        assert_eq!(conflicts(&history), 0, "{}", history.run("conflicts"));
        assert!(values(&history, 0) == expected, "{calls} {decision:?}");
    }
}

#[test]
fn a_single_resolution_also_rejects_a_doubted_deletion() {
    let mut history = raced("Deprovision svc");
    let said = history.run("root Resolve existence 1\nroot Resolve access_key 1");
    assert_eq!(said.matches("done").count(), 2, "{said}");
    assert!(works(&mut history, "key2"));
}

#[test]
fn a_key_status_names_the_conflict_to_resolve_first() {
    let mut history = raced("CreateAccessKey bob");
    let open = history.replicas[0].identity.conflicts(account(), &Page::default()).items;
    let key = open.iter().find(|conflict| conflict.kind == ConflictKind::AccessKey).unwrap();
    let said = history.run("root Resolve access_key_status 2");
    assert!(said.contains(&format!("ResolveFirst {{ id: {} }}", key.id)), "{said}");
}

#[test]
fn each_conflict_needs_its_own_permission_and_a_repeat_continues() {
    let mut history = raced("Deprovision svc");
    act(&mut history, 0, "root", "CreateUser desk; CreateAccessKey desk");
    let svc = format!("may arn:aws:iam::{ACCOUNT}:user/svc s3:GetObject *");
    for (action, expected) in [
        ("DeleteUser", (false, false)),
        ("CreateUser", (false, false)),
        ("CreateAccessKey", (true, false)),
        ("AttachUserPolicy", (true, true)),
        ("*", (true, true)),
    ] {
        let name = action.replace('*', "all");
        act(&mut history, 0, "root", &format!("PutUserPolicy desk {name} allow:iam:{action}"));
        let refused = decide(&mut history, "desk", Decision::Reject);
        assert_eq!(refused.is_empty(), action == "*", "{action}");
        let allowed = history.run(&svc).contains("Allow");
        assert_eq!((works(&mut history, "key2"), allowed), expected, "{action}");
    }
    assert_eq!(conflicts(&history), 0);
}

#[test]
fn a_rejected_creation_takes_along_the_grants_that_needed_it_but_no_restriction() {
    let mut history = prepared();
    act(&mut history, 1, "eve", "CreateUser new; CreatePolicy Q allow:s3:Get*");
    act(&mut history, 1, "root", "CreateAccessKey new; PutUserPermissionsBoundary bob Q");
    revoke_eve(&mut history);
    act(&mut history, 0, "root", "CreateUser desk; CreateAccessKey desk");
    act(&mut history, 0, "root", "PutUserPolicy desk own allow:iam:DeleteUser");
    decide(&mut history, "desk", Decision::Reject);
    assert!(history.run("root GetUser new").contains("GetUser(User("));
    decide(&mut history, "root", Decision::Reject);
    let said = history.run("root GetUser new\nroot GetUser bob");
    assert!(said.contains("NoSuchEntity") && said.contains("policy/Q"), "{said}");
    // The boundary is a valid caller's restriction, so only a call of its own lifts it.
    act(&mut history, 0, "root", "DeleteUserPermissionsBoundary bob");
    decide(&mut history, "root", Decision::Reject);
    assert_eq!(conflicts(&history), 0);
}

#[test]
fn keeping_never_overrides_a_concurrent_call() {
    let mut history = prepared();
    act(&mut history, 1, "eve", "EnableUser eve; TagUser bob team=b");
    revoke_eve(&mut history);
    decide(&mut history, "root", Decision::Keep);
    assert_eq!((conflicts(&history), works(&mut history, "key1")), (1, false));
    decide(&mut history, "root", Decision::Reject);
    assert_eq!((conflicts(&history), works(&mut history, "key1")), (0, false));
}

#[test]
fn a_decision_leaves_the_conflicts_that_came_after_its_preview() {
    let mut history = prepared();
    act(&mut history, 0, "root", "DisableUser eve");
    act(&mut history, 1, "eve", "TagUser bob one=1 two=2");
    let first = history.replicas[1].log.last().unwrap().clone();
    history.replicas[0].identity.apply(&first).unwrap();
    let previewed = vector(&history);
    act(&mut history, 1, "eve", "TagUser bob two=other three=3");
    history.run("sync");
    let caller = history.caller(0, "root");
    apply(&mut history, &caller, Decision::Keep, &previewed);
    let open = history.run("conflicts");
    let listed = ["`one`", "`two`", "`three`"].map(|tag| open.contains(tag));
    assert_eq!(listed, [false, true, true], "{open}");
}

#[test]
fn the_conflicts_of_the_same_calls_are_one_group() {
    let mut history = prepared();
    for (node, value) in [(0, "a"), (1, "b")] {
        let calls = format!("TagUser bob one={value} two={value}; TagRole ops one={value}");
        act(&mut history, node, "root", &calls);
    }
    history.run("sync");
    let counts: BTreeSet<_> = causes(&history).iter().map(|it| it.conflict_count).collect();
    assert_eq!(counts, BTreeSet::from([1, 2]));
    let expected =
        |history: &mut History| history.run("root ListUserTags bob").matches("\"b\"").count();
    decide(&mut history, "root", Decision::Side(2));
    assert_eq!((conflicts(&history), expected(&mut history)), (0, 2));
}

#[test]
fn no_service_control_policy_binds_the_operator() {
    const MEMBER: &str = "root@222222222222";
    let mut history = prepared();
    act(&mut history, 0, MEMBER, "CreateAccessKey");
    history.run("sync");
    let rail = format!("key{}", history.made_keys.len() + 1);
    act(&mut history, 1, MEMBER, "CreateUser new");
    act(
        &mut history,
        0,
        "root",
        &format!("CreateGuardRail no deny:iam:Create*; AttachGuardRail {rail} 222222222222"),
    );
    history.run("sync");
    let (member, previewed) = (history.caller(0, MEMBER), vector(&history));
    assert!(!apply(&mut history, &member, Decision::Keep, &previewed).is_empty());
    let operator = Caller { credential: Credential::Node(1), ..root(member.account) };
    assert_eq!(apply(&mut history, &operator, Decision::Keep, &previewed), []);
    assert_eq!(history.replicas[0].identity.withholding_conflicts(), 0);
}

#[test]
fn a_preview_shows_the_access_and_the_known_secrets() {
    let history = raced("Deprovision svc; CreateAccessKey bob; PutUserPolicy bob own allow:sns:*");
    let id: CauseId = causes(&history)[0].id.parse().unwrap();
    let shown = |decision| {
        let plan =
            Plan::new(&history.replicas[0].identity, (account(), id), decision, &vector(&history));
        let copy = DecisionPreview::read(&plan, (account(), history.now()));
        let mut lines = Vec::new();
        for one in copy.answer(&Analyzer::new(), 10).principals {
            let mut add = |sign, all: &Differences| {
                let real = all.found.iter().filter(|it| !it.needs_another_policy);
                lines.extend(
                    real.map(|it| format!("{} {sign}{}", one.principal.resource(), it.actions)),
                );
            };
            add('+', &one.effect.gained);
            add('-', &one.effect.lost);
        }
        lines.dedup();
        let items = plan.items(&Page::default()).items;
        assert!(items.iter().all(|item| item.obstacle.is_empty()), "{items:?}");
        let known = items.iter().filter(|item| item.secret_known_to.ends_with("user/eve"));
        (lines.join(", "), known.count())
    };
    assert_eq!(shown(Decision::Keep), ("user/bob +sns:*, user/svc -s3:Get*".to_owned(), 1));
    assert_eq!(shown(Decision::Reject), ("user/bob -sns:*, user/svc +s3:Get*".to_owned(), 0));
}

fn account() -> AccountId {
    ACCOUNT.parse().unwrap()
}

fn prepared() -> History {
    let mut history = with_eve();
    act(&mut history, 0, "root", BEFORE);
    history.run("decide\ncollect");
    history
}

/// Returns a history in which eve made these calls while the other node disabled her.
fn raced(calls: &str) -> History {
    let mut history = prepared();
    act(&mut history, 1, "eve", calls);
    revoke_eve(&mut history);
    history
}

fn revoke_eve(history: &mut History) {
    act(history, 0, "root", "DisableUser eve");
    history.run("collect");
}

/// Makes calls that must all write.
fn act(history: &mut History, node: usize, caller: &str, calls: &str) {
    for call in calls.split([';', '\n']).map(str::trim) {
        let before = history.replicas[node].log.len();
        let said = if let Some(user) = call.strip_prefix("Deprovision ") {
            let id = history.find(node, account(), UniqueIdKind::User, user);
            let (caller, subject) =
                (history.caller(node, caller), Subject { kind: Kind::User, id });
            format!("{:?}", history.execute(node, &caller, &Command::Deprovision(subject)))
        } else {
            history.run(&format!("{} {caller} {call}", ["a:", "b:"][node]))
        };
        assert!(history.replicas[node].log.len() > before, "{said}");
    }
}

fn vector(history: &History) -> VersionVector {
    history.replicas[0].identity.state().vector().clone()
}

/// Returns the causes of the first node, after checking that an equal node lists the same.
fn causes(history: &History) -> Vec<v1::ConflictCause> {
    let [a, b] = history.replicas.each_ref().map(|replica| &replica.identity);
    let all = a.conflict_causes(None, &Page::default());
    if a.state().vector() == b.state().vector() {
        assert_eq!(all, b.conflict_causes(None, &Page::default()));
    }
    all.items
}

pub(crate) fn decide(history: &mut History, caller: &str, decision: Decision) -> Vec<Error> {
    let (caller, previewed) = (history.caller(0, caller), vector(history));
    apply(history, &caller, decision, &previewed)
}

/// Applies a decision to every cause, as a node does. Returns the last round's refusals.
fn apply(
    history: &mut History,
    caller: &Caller,
    decision: Decision,
    previewed: &VersionVector,
) -> Vec<Error> {
    let mut refused = Vec::new();
    for cause in causes(history) {
        let selection = Selection::from(cause.id.parse::<CauseId>().unwrap());
        refused = apply_at(history, (0, caller), (&selection, decision), previewed);
    }
    refused
}

/// Applies one decision at a node. Returns the last round's refusals.
fn apply_at(
    history: &mut History,
    (node, caller): (usize, &Caller),
    (selection, decision): (&Selection, Decision),
    previewed: &VersionVector,
) -> Vec<Error> {
    let (mut refused, mut before) = (Vec::new(), usize::MAX);
    loop {
        let identity = &history.replicas[node].identity;
        let plan = Plan::select(identity, (caller.account, selection.clone()), decision, previewed);
        if plan.count() >= std::mem::replace(&mut before, plan.count()) {
            return refused;
        }
        refused.clear();
        for batch in plan.batches() {
            let command =
                ResolveConflicts::new(selection.clone(), decision, previewed.clone(), batch);
            let reply = history.execute(node, caller, &Command::ResolveConflicts(command.into()));
            let Ok(Reply::ResolveConflicts(progress)) = reply else { panic!("{reply:?}") };
            refused.extend(progress.refused.into_iter().map(|(_, error)| error));
        }
    }
}

/// Returns the plan of a decision at the first node.
fn plan<'a>(history: &'a History, selection: &Selection, decision: Decision) -> Plan<'a> {
    let identity = &history.replicas[0].identity;
    Plan::select(identity, (account(), selection.clone()), decision, &vector(history))
}

fn works(history: &mut History, key: &str) -> bool {
    history.run(&format!("auth {key}")).contains("yes")
}

/// Returns the stored values that can be in conflict, without eve's and those of deleted entities.
fn values(history: &History, node: usize) -> BTreeSet<(Key, Value)> {
    let eve = history.find(node, account(), UniqueIdKind::User, "eve");
    let slots = history.replicas[node].identity.state().range(&[]);
    let slots: BTreeMap<Key, _> =
        slots.map(|(key, it)| (Key::from_bytes(&key).unwrap(), it)).collect();
    let kind = |key: &Key| ConflictKind::of(key.field.tag);
    let heads = slots.iter().filter(|(key, _)| kind(key) == ConflictKind::Existence);
    let deleted = heads.filter(|(_, sides)| sides.iter().all(|side| side.value.is_none()));
    let ignored: BTreeSet<_> = deleted.map(|(key, _)| key.id).chain([eve]).collect();
    let shown = slots
        .iter()
        .filter(|(key, _)| kind(key) != ConflictKind::Unknown && !ignored.contains(&key.id));
    shown
        .flat_map(|(key, sides)| {
            sides.iter().filter_map(|side| Some((key.clone(), side.value.clone()?)))
        })
        .collect()
}
