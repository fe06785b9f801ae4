//! A removal that finds nothing still takes effect on a concurrent grant.

use std::collections::BTreeSet;

use identity::{
    Command, Error, Reply,
    credentials::instance::{RegisterInstance, RevokeInstance},
    directory::{Kind, Subject},
    iam::user_status::UserStatus,
    provisioning::{GroupChange, Provision, UserChange},
};
use model::UniqueId;

use crate::{
    history::{ACCOUNT, History},
    parse::{Call, name, parse},
};

const NO_CONFLICTS: &str = "conflicts\n    none\n";

/// The calls that give an item, and then each call that removes it.
const CASES: &[(&str, &str)] = &[
    ("CreateUser u", "DeleteUser u; DisableUser u; ScimDelete u; ScimDeactivate u"),
    ("CreateUser Upper /team/", "DeleteUser upper; DeleteUser Upper"),
    ("CreateGroup g", "DeleteGroup g; ScimDelete g"),
    ("CreateRole r trust:123456789012", "DeleteRole r"),
    ("CreateServiceLinkedRole rds", "DeleteServiceLinkedRole AWSServiceRoleForRDS"),
    ("CreatePolicy P allow:*", "DeletePolicy P"),
    ("CreatePolicy P allow:*; CreatePolicyVersion P allow:s3:*", "DeletePolicyVersion P v2"),
    ("CreatePolicy P allow:*; TagPolicy P k=v", "UntagPolicy P K"),
    (
        "CreateUser u; AttachUserPolicy u aws/ReadOnlyAccess",
        "DetachUserPolicy u aws/ReadOnlyAccess",
    ),
    ("CreateUser u; CreatePolicy P allow:*; AttachUserPolicy u P", "DetachUserPolicy u P"),
    ("CreatePolicy P allow:*; CreateGroup g; AttachGroupPolicy g P", "DetachGroupPolicy g P"),
    (
        "CreateRole r trust:123456789012; CreatePolicy P allow:*; AttachRolePolicy r P",
        "DetachRolePolicy r P",
    ),
    ("CreateUser u; CreateGroup g; AddUserToGroup g u", "RemoveUserFromGroup g u; ScimRemove g u"),
    ("CreateGroup g; CreateUser u; AddUserToGroup g u", "RemoveUserFromGroup g U; ScimReplace g"),
    ("CreateUser u; CreateGroup g; GrantMembership g u 900", "EndMembership g u"),
    ("CreateUser u; CreatePolicy P allow:*; GrantUserAttachment u P 900", "EndUserAttachment u P"),
    ("CreateUser u; PutUserPolicy u own allow:*", "DeleteUserPolicy u OWN"),
    ("CreateGroup g; PutGroupPolicy g own allow:*", "DeleteGroupPolicy g own"),
    ("CreateRole r trust:123456789012; PutRolePolicy r own allow:*", "DeleteRolePolicy r own"),
    ("CreateUser u / limit:aws/ReadOnlyAccess", "DeleteUserPermissionsBoundary u"),
    ("CreateRole r trust:123456789012 limit:aws/ReadOnlyAccess", "DeleteRolePermissionsBoundary r"),
    ("CreateUser u; TagUser u k=v", "UntagUser u k"),
    ("CreateRole r trust:123456789012 k=v", "UntagRole r k"),
    ("CreateUser u; CreateLoginProfile u Correct1horse", "DeleteLoginProfile u"),
    ("UpdateAccountPasswordPolicy 8 change", "DeleteAccountPasswordPolicy"),
    ("CreateUser u; CreateAccessKey u", "DeleteAccessKey u key1; UpdateAccessKey u key1 Inactive"),
    ("CreateAccessKey", "DeleteAccessKey - key1"),
    (
        "CreateUser u; UploadSSHPublicKey u ssh-1.pub",
        "DeleteSSHPublicKey u key1; UpdateSSHPublicKey u key1 Inactive",
    ),
    (
        "CreateUser u; UploadSigningCertificate u certificate-1.pem",
        "DeleteSigningCertificate u key1; UpdateSigningCertificate u key1 Inactive",
    ),
    (
        "CreateUser u; CreateServiceSpecificCredential u writ",
        "DeleteServiceSpecificCredential u key1; UpdateServiceSpecificCredential u key1 Inactive",
    ),
    ("CreateUser u; CreateServiceSpecificCredential u writ", "RevokeApiKey key1"),
    ("CreateVirtualMFADevice fob / k=v", "DeleteVirtualMFADevice fob; UntagMFADevice fob k"),
    (
        "CreateUser u; CreateVirtualMFADevice fob; EnableMFADevice u fob key1@1 key1@2",
        "DeactivateMFADevice u fob",
    ),
    ("CreateInstanceProfile box k=v", "DeleteInstanceProfile box; UntagInstanceProfile box k"),
    (
        "CreateInstanceProfile box; CreateRole r trust:123456789012; AddRoleToInstanceProfile box r",
        "RemoveRoleFromInstanceProfile box r",
    ),
    (
        r#"CreateInstanceProfile box; CreateRole r {"Statement":{"Effect":"Allow","Principal":{"Service":"ec2.amazonaws.com"},"Action":"sts:AssumeRole"}};
           AddRoleToInstanceProfile box r; RegisterInstance vm box"#,
        "RevokeInstance vm",
    ),
    (
        "UploadServerCertificate web certificate-1.pem certificate-1.key",
        "DeleteServerCertificate web",
    ),
    (
        "UploadServerCertificate web certificate-1.pem certificate-1.key; TagServerCertificate web k=v",
        "UntagServerCertificate web k",
    ),
    (
        "CreateOpenIDConnectProvider idp/a web; TagOpenIDConnectProvider idp/a k=v",
        "UntagOpenIDConnectProvider idp/a k",
    ),
    (
        "CreateOpenIDConnectProvider idp web",
        "DeleteOpenIDConnectProvider idp; RemoveClientIDFromOpenIDConnectProvider idp web",
    ),
    (
        "CreateSAMLProvider idp metadata-1.xml k=v key:certificate-1.key",
        "DeleteSAMLProvider idp; UntagSAMLProvider idp k; UpdateSAMLProvider idp nokey:key1",
    ),
    ("CreateGuardRail rail allow:* k=v", "DeleteGuardRail key1; UntagGuardRail key1 k"),
    (
        "CreateGuardRail rail allow:*; AttachGuardRail key1 222222222222",
        "DetachGuardRail key1 222222222222",
    ),
    ("EnableOutboundWebIdentityFederation k", "DisableOutboundWebIdentityFederation"),
    (
        "CreateUser u; PutUserPolicy u in allow:*; root@222222222222 CreatePolicy P allow:*;
         root@222222222222 CreateDelegationRequest setup-1 arn:aws:iam::222222222222:policy/P owner;
         u AssociateDelegationRequest key1; u AcceptDelegationRequest key1",
        "RejectDelegationRequest key1",
    ),
];

/// A command that starts with one of these adds or replaces something.
const GIVING_VERBS: &str = "Create Add Put Attach Tag Upload Enable Set Register Update Note Import
    Reset Change Resync Enrol Associate Accept Send Assume Get Issue Redeem Reencrypt Acquire Extend
    Resolve Undelete Use Unlock Request Approve";

/// The other commands that need no case, each group with its reason.
const EXEMPT: &[(&str, &str)] = &[
    (
        "The call names nothing that could be absent, and always writes.",
        "DisableOrganizationsRootCredentialsManagement DisableOrganizationsRootSessions
         ConsoleLogin ConsoleLogout ReopenFinding",
    ),
    (
        "A request or a session is in no conflict. `testdata/decisions.txt` has their cases.",
        "DenyAccessRequest CancelAccessRequest RevokeRoleSessions",
    ),
    ("Raft orders these changes.", "DeleteAccountAlias"),
    ("A node runs it only for items that it has.", "ExpireDeletions ExpireGrant"),
    ("No decision reads the catalog of actions.", "DeleteService"),
];

#[test]
fn every_command_that_takes_something_away_has_a_case() {
    let mut missing = BTreeSet::from_iter(identity::COMMANDS.iter().map(|row| row.name));
    missing.retain(|action| !GIVING_VERBS.split_whitespace().any(|verb| action.starts_with(verb)));
    for action in EXEMPT.iter().flat_map(|(_reason, actions)| actions.split_whitespace()) {
        assert!(missing.remove(action), "{action} needs no exemption");
    }
    for (grants, removal) in cases() {
        let command = command(&apart(&grants, 0), removal);
        assert!(command.is_removal(), "the row of {removal} lacks its removal");
        missing.remove(command.action());
    }
    assert!(missing.is_empty(), "add these to `CASES`, or exempt them with a reason: {missing:?}");
}

#[test]
fn a_removal_contests_its_item_however_little_its_node_has() {
    for (grants, removal) in cases() {
        for known in 0..grants.len() {
            let mut history = apart(&grants, known);
            let result = call(&mut history, 1, removal);
            assert!(known > 0 || result.as_ref().is_err_and(Error::is_not_found), "{removal}");
            // A request that nobody has taken on is refused for its state.
            if matches!(result, Err(Error::Delegation(_))) {
                continue;
            }
            let listed = history.run("sync\nconflicts");
            assert!(
                !listed.ends_with(NO_CONFLICTS),
                "{removal} is lost after {known} calls: {result:?}"
            );
        }
    }
}

#[test]
fn a_removal_that_raced_nothing_leaves_nothing() {
    for (grants, removal) in cases() {
        let (command, mut history) = (command(&apart(&grants, 0), removal), History::new());
        let before = history.run("collect");
        for node in [0, 1, 0] {
            let root = history.caller(node, "root");
            assert!(history.execute(node, &root, &command).is_err_and(|it| it.is_not_found()));
        }
        assert!(history.replicas.iter().all(|replica| !replica.log.is_empty()), "{removal}");
        assert!(history.run("sync\nconflicts").ends_with(NO_CONFLICTS), "{removal}");
        assert_eq!(history.clone().run("collect"), before, "{removal}");
        for grant in grants {
            call(&mut history, 1, grant).unwrap();
        }
        assert!(history.run("sync\nconflicts").ends_with(NO_CONFLICTS), "{removal}");
    }
}

#[test]
fn a_refused_removal_writes_nothing() {
    for (grants, removal) in cases() {
        let (command, mut history) = (command(&apart(&grants, 0), removal), History::new());
        history.run("root CreateUser eve");
        let (eve, logged) = (history.caller(0, "eve"), history.replicas[0].log.len());
        let result = history.execute(0, &eve, &command);
        assert!(matches!(result, Err(Error::AccessDenied { .. })), "{removal}: {result:?}");
        assert_eq!(history.replicas[0].log.len(), logged, "{removal}");
    }
}

#[test]
fn a_missed_detachment_withholds_only_that_policy() {
    for known in 0..3 {
        let grants = ["CreateUser u", "CreatePolicy P allow:s3:*", "AttachUserPolicy u P"];
        let mut history = apart(&grants, known);
        history.run("root PutUserPolicy u own allow:sqs:*\nb: root DetachUserPolicy u P\nsync");
        assert_eq!(
            [allows(&mut history, "s3:Get"), allows(&mut history, "sqs:Get")],
            [false, true]
        );
        history.run("root Resolve attachment remove");
        assert!(history.run("sync\nconflicts").ends_with(NO_CONFLICTS));
    }
}

#[test]
fn a_removal_reaches_only_entities_on_which_its_caller_may_act() {
    let user = format!("arn:aws:iam::{ACCOUNT}:user");
    let policy = |statement: &str| {
        let all = r#"{"Effect":"Allow","Action":"iam:*","Resource":"*"}"#;
        format!(r#"{{"Version":"2012-10-17","Statement":[{all},{{"Effect":"Deny",{statement}}}]}}"#)
    };
    let path = policy(&format!(r#""Action":"iam:*","Resource":"{user}/vault/*""#));
    let spelling = policy(&format!(r#""Action":"iam:*","Resource":"{user}/U""#));
    let tag = r#""Condition":{"StringEquals":{"aws:ResourceTag/k":"v"}}"#;
    let tag = policy(&format!(r#""Action":"iam:*","Resource":"*",{tag}"#));
    let other_kind = policy(r#""Action":"iam:*","Resource":"arn:aws:iam::*:role/Audit""#);
    for (policy, created, is_reached) in [
        (&path, "u /vault/", false),
        (&path, "u / k=v", true),
        (&spelling, "U", false),
        (&spelling, "u", true),
        (&tag, "u / k=v", false),
        (&tag, "u", true),
        (&tag, "u /team/ other=v", true),
        (&path, "U /team/", true),
        (&other_kind, "u /team/", true),
    ] {
        let mut history = History::new();
        history.run("root CreateAccessKey\nroot CreateUser lim\nroot CreateAccessKey lim");
        history.run(&format!("root PutUserPolicy lim own {policy}\ncollect"));
        history.run(&format!("root CreateUser {created}\nroot PutUserPolicy u own allow:*"));
        assert!(history.run("b: lim DeleteUserPolicy u own").contains("NoSuchEntity"));
        let listed = history.run("sync\nconflicts");
        assert_eq!(!listed.ends_with(NO_CONFLICTS), is_reached, "{created}: {policy}");
    }
}

#[test]
fn a_removal_leaves_the_items_that_it_does_not_name() {
    for (grants, removal) in [
        // The key is another user's.
        ("CreateUser u; CreateUser v; CreateAccessKey v", "DeleteAccessKey u key1"),
        // Ending a grant never removes a permanent membership.
        ("CreateUser u; CreateGroup g; AddUserToGroup g u", "EndMembership g u"),
        (
            "CreatePolicy P allow:*; CreatePolicyVersion P allow:s3:* default",
            "DeletePolicyVersion P v2",
        ),
        ("CreateServiceLinkedRole rds", "DeleteRole AWSServiceRoleForRDS"),
        ("CreateUser u; CreateAccessKey u", "UpdateAccessKey u key1 Active"),
        (
            "CreateUser u; AttachUserPolicy u aws/ReadOnlyAccess",
            "DetachUserPolicy u aws/other/ReadOnlyAccess",
        ),
    ] {
        let grants: Vec<_> = grants.split("; ").collect();
        for known in 0..grants.len() {
            let mut history = apart(&grants, known);
            assert!(call(&mut history, 1, removal).is_err_and(|error| error.is_not_found()));
            assert!(
                history.run("sync\nconflicts").ends_with(NO_CONFLICTS),
                "{removal} after {known}"
            );
        }
    }
}

#[test]
fn a_removal_reaches_an_entity_that_was_created_again() {
    let grants = ["CreateUser u", "DeleteUser u", "CreateUser u", "PutUserPolicy u own allow:*"];
    let mut history = apart(&grants, 1);
    history.run("b: root DeleteUserPolicy u own\nsync");
    assert!(!allows(&mut history, "s3:Get"));
}

#[test]
fn a_removal_under_a_new_name_withholds_the_entitys_access_if_it_has_the_item() {
    let before = [
        "CreateUser old",
        "CreateAccessKey old",
        "CreateGroup g",
        "AttachGroupPolicy g aws/AdministratorAccess",
        "AddUserToGroup g old",
    ];
    for (renames, removal, is_withheld) in [
        (&["UpdateUser old u"][..], "DeleteAccessKey u key1", true),
        (&["UpdateUser old u"], "DisableUser u", true),
        (&["UpdateUser old u"], "RemoveUserFromGroup g u", true),
        (&["UpdateUser old u"], "DeleteLoginProfile u", false),
        (&["UpdateGroup g h", "UpdateUser old u"], "RemoveUserFromGroup h old", true),
        (&["UpdateGroup g h", "UpdateUser old u"], "DetachGroupPolicy h aws/ReadOnlyAccess", false),
    ] {
        let mut history = apart(&[&before, renames].concat(), before.len());
        assert!(call(&mut history, 1, removal).is_err_and(|error| error.is_not_found()));
        let listed = history.run("collect\nconflicts");
        assert_eq!(listed.contains("withheld: all its access"), is_withheld, "{removal}: {listed}");
        assert_eq!(allows(&mut history, "s3:Get"), !is_withheld, "{removal}");
    }
}

#[test]
fn a_caller_that_was_revoked_before_the_creation_withholds_nothing() {
    let eve = [
        "CreateAccessKey",
        "CreateUser eve",
        "CreateAccessKey eve",
        "PutUserPolicy eve all allow:*",
    ];
    for (change, is_withheld) in [
        ("DisableUser eve", false),
        ("UpdateAccessKey eve key2 Inactive", false),
        ("DeleteAccessKey eve key2", false),
        ("DeleteUserPolicy eve all", false),
        ("TagUser eve k=v", true),
    ] {
        let work = [change, "CreateUser u", "PutUserPolicy u own allow:*"];
        let mut history = apart(&[&eve[..], &work].concat(), eve.len());
        history.run("b: eve DeleteUser u\ncollect");
        assert_eq!(allows(&mut history, "s3:Get"), !is_withheld, "{change}");
    }
}

#[test]
fn a_removal_of_one_tag_or_member_leaves_the_rest_of_the_call() {
    let mut history = apart(&["CreateUser u / k=v other=v", "PutUserPolicy u own allow:*"], 0);
    let listed = history.run("b: root UntagUser u k\ncollect\nconflicts");
    assert_eq!((listed.matches("withheld").count(), allows(&mut history, "s3:Get")), (1, true));

    let mut history = apart(
        &["CreateGroup g", "PutGroupPolicy g own allow:*", "CreateUser u", "CreateUser new"],
        3,
    );
    let add = ["u", "new"].map(|user| id_of(&history, user)).into();
    let change = Provision::UpdateGroup(
        id_of(&history, "g"),
        None,
        GroupChange { add, ..Default::default() },
    );
    history.execute(0, &history.caller(0, "root"), &Command::Provision(Box::new(change))).unwrap();
    let listed = history.run("b: root RemoveUserFromGroup g new\ncollect\nconflicts");
    assert!(listed.contains("membership: user new") && allows(&mut history, "s3:Get"), "{listed}");
}

#[test]
fn a_missed_removal_of_a_boundary_leaves_the_user_within_it() {
    let grants = ["CreateUser u / limit:aws/ReadOnlyAccess", "PutUserPolicy u own allow:*"];
    let mut history = apart(&grants, 0);
    history.run("b: root DeleteUserPermissionsBoundary u\ncollect");
    let allowed = ["iam:GetUser", "iam:CreateUser"].map(|action| allows(&mut history, action));
    assert_eq!(allowed, [true, false]);
}

#[test]
fn a_replacement_that_reaches_two_nodes_withholds_only_the_members_that_one_omits() {
    let grants =
        ["CreateUser u", "CreateGroup g", "PutGroupPolicy g own allow:*", "ScimReplace g u"];
    for (second, is_member) in [("ScimReplace g u", true), ("ScimReplace g", false)] {
        for known in [1, 3] {
            let mut history = apart(&grants, known);
            assert_eq!(call(&mut history, 1, second).is_ok(), known == 3);
            history.run("collect");
            assert_eq!(allows(&mut history, "s3:Get"), is_member, "{second} after {known}");
        }
    }
}

#[test]
fn a_large_addition_of_members_follows_one_marker() {
    let mut history = History::new();
    let root = history.caller(0, "root");
    let create = |n| match call(&mut history, 0, &format!("CreateUser u{n}")) {
        Ok(Reply::CreateUser(user)) => user.id,
        other => panic!("{other:?}"),
    };
    let change = GroupChange { add: (0..101).map(create).collect(), ..GroupChange::default() };
    let command = Command::Provision(Box::new(Provision::CreateGroup(name("g"), change)));
    history.execute(0, &root, &command).unwrap();
    assert!(history.replicas[0].log.last().unwrap().writes.len() < 2 * 101 + 10);
    assert!(
        history.run("b: root RemoveUserFromGroup g u7\nsync\nconflicts").contains("membership")
    );
}

fn cases() -> impl Iterator<Item = (Vec<&'static str>, &'static str)> {
    CASES.iter().flat_map(|(grants, removals)| {
        removals.split("; ").map(|removal| (grants.split(';').map(str::trim).collect(), removal))
    })
}

/// Makes the calls at the first node. The first `known` of them are stable at both nodes.
fn apart(grants: &[&str], known: usize) -> History {
    let mut history = History::new();
    for (at, grant) in grants.iter().enumerate() {
        call(&mut history, 0, grant).unwrap_or_else(|error| panic!("{grant}: {error:?}"));
        if at + 1 == known {
            history.run("collect");
        }
    }
    history
}

/// Makes a call. The caller is `root` unless the first word names another.
pub(crate) fn call(history: &mut History, node: usize, text: &str) -> Result<Reply, Error> {
    let (caller, text) = match text.starts_with(char::is_lowercase) {
        true => text.split_once(' ').unwrap(),
        false => ("root", text),
    };
    // Each call needs fresh entropy.
    history.skip(1);
    let (caller, command) = (history.caller(node, caller), command(history, text));
    history.execute(node, &caller, &command)
}

/// Parses a call. A directory's call takes its ids from the first node.
fn command(history: &History, text: &str) -> Command {
    let words: Vec<&str> = text.split(' ').collect();
    let provision = |provision| Command::Provision(Box::new(provision));
    match words.as_slice() {
        ["ScimDelete", name] => {
            let kind = if *name == "g" { Kind::Group } else { Kind::User };
            Command::Deprovision(Subject { kind, id: id_of(history, name) })
        }
        ["ScimDeactivate", user] => {
            let change = UserChange { status: Some(UserStatus::Disabled), ..UserChange::default() };
            provision(Provision::UpdateUser(id_of(history, user), None, change))
        }
        ["ScimRemove", group, user] => {
            let change =
                GroupChange { remove: [id_of(history, user)].into(), ..Default::default() };
            provision(Provision::UpdateGroup(id_of(history, group), None, change))
        }
        ["ScimReplace", group, members @ ..] => {
            let replace_with = Some(members.iter().map(|user| id_of(history, user)).collect());
            let change = GroupChange { replace_with, ..Default::default() };
            provision(Provision::UpdateGroup(id_of(history, group), None, change))
        }
        ["ScimPut", user, text, status] => {
            let profile = Some(wire::v1::DirectoryProfile {
                external_id: (*text).to_owned(),
                attributes: format!(r#"{{"title":"{text}"}}"#),
                ..Default::default()
            });
            let status = (*status == "inactive").then_some(UserStatus::Disabled);
            let change = UserChange { profile, status };
            provision(Provision::UpdateUser(id_of(history, user), None, change))
        }
        ["RegisterInstance", instance, profile] => Command::RegisterInstance(RegisterInstance {
            name: name(instance),
            profile: name(profile),
            token_valid_secs: 900,
        }),
        ["RevokeInstance", instance] => {
            Command::RevokeInstance(RevokeInstance { name: name(instance) })
        }
        [action, arguments @ ..] => match parse(action, arguments, &history.made_keys) {
            Call::Command(command) => command,
            Call::Query(query) => panic!("{query:?}"),
        },
        [] => panic!("no call"),
    }
}

/// Returns the id of the group `g`, or of a user.
fn id_of(history: &History, name: &str) -> UniqueId {
    let action = if name == "g" { "GetGroup" } else { "GetUser" };
    let Call::Query(get) = parse(action, &[name], &[]) else { panic!("a query") };
    match history.query(0, &history.caller(0, "root"), &get) {
        Ok(Reply::GetGroup(got)) => got.group.id,
        Ok(Reply::GetUser(identity::iam::user::GotUser::User(user))) => user.id,
        other => panic!("{other:?}"),
    }
}

fn allows(history: &mut History, action: &str) -> bool {
    history.run(&format!("may arn:aws:iam::{ACCOUNT}:user/u {action} *")).contains("Allow")
}
