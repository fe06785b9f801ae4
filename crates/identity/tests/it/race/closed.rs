//! Races that once widened access.

use super::{plan::Plan, run, world::World};

const REVOKE: &str = "UpdateAccessKey adm key2 Inactive";

#[test]
fn a_reused_name_depends_on_the_call_that_freed_it() {
    let grant = "a CreateUser bob; a AttachUserPolicy bob P";
    check(&format!(" | a adm!DeleteUser bob; {grant}; b {REVOKE}"));
    check(&format!(" | a DeleteUser bob; {grant}; b AddUserToGroup g bob"));
}

#[test]
fn a_deletion_depends_on_the_removal_of_a_boundary_or_a_profile_role() {
    check(&format!(
        "PutUserPermissionsBoundary ann D | a adm!DeleteUserPermissionsBoundary ann; \
         a DeletePolicy D; a CreatePolicy D allow:*; a AttachUserPolicy bob D; b {REVOKE}"
    ));
    let removal = "AddRoleToInstanceProfile box ops | a adm!RemoveRoleFromInstanceProfile box ops";
    check(&format!("{removal}; a DeleteRole ops; a CreateRole ops trusts:ann; b {REVOKE}"));
    check(&format!(
        "{removal}; a DeleteInstanceProfile box; a CreateInstanceProfile box; \
         a AddRoleToInstanceProfile box web; b {REVOKE}"
    ));
}

#[test]
fn a_key_or_certificate_that_two_nodes_accept_is_inactive() {
    check(" | a UploadSSHPublicKey bob ssh-2.pub; b UploadSSHPublicKey bob ssh-2.pub");
    check(
        " | a UploadSigningCertificate bob certificate-2.pem; \
         b UploadSigningCertificate ann certificate-2.pem",
    );
}

#[test]
fn an_upload_depends_on_the_deletion_of_its_earlier_copy() {
    check(&format!(
        " | a adm!DeleteSSHPublicKey ann key4; a UploadSSHPublicKey ann ssh-1.pub; b {REVOKE}"
    ));
    check(&format!(
        " | a adm!DeleteSigningCertificate ann key5; \
         a UploadSigningCertificate bob certificate-1.pem; b {REVOKE}"
    ));
}

#[test]
fn an_import_doubts_an_addition_that_it_would_have_removed() {
    let user = " | a ImportUser bob policy:D";
    check(&format!("{user}; b AttachUserPolicy bob P"));
    check(&format!("{user}; b PutUserPolicy bob j allow:*"));
    check(&format!("PutGroupPolicy g i allow:*{user}; b AddUserToGroup g bob"));
    check(" | a ImportRole ops trusts:bob policy:D secs:3600; b UpdateRole ops 7200");
    check(" | a ImportInstanceProfile box team=y; b AddRoleToInstanceProfile box ops");
}

#[test]
fn an_import_that_one_order_refuses_grants_nothing() {
    check(" | a ImportUser bob policy:P group:g; b DeleteGroup g");
    check(" | a ImportUser bob policy:D doc:allow:*; b DeletePolicy D");
    let limited = "TagUser bob team=x; PutUserPolicy lim read allow:iam:Get*";
    check(&format!("{limited} | a lim!ImportUser bob policy:P team=x; b AddUserToGroup g bob"));
    check(&format!(
        "{limited}; AddUserToGroup g bob | a lim!ImportUser bob policy:P team=x group:g; \
         b RemoveUserFromGroup g bob"
    ));
}

#[test]
fn a_directory_rename_that_one_order_refuses_changes_nothing_else() {
    check(
        "PutUserPolicy bob i allow:*; PutGroupPolicy g i deny:s3:*; AddUserToGroup g bob | \
         a ScimUpdateGroup g k remove:bob; b CreateGroup k",
    );
}

#[test]
fn an_import_keeps_a_user_disabled_against_a_concurrent_enabling() {
    check_safe(
        &World::new(),
        "DisableUser bob | a ImportUser bob policy:P disabled; b EnableUser bob",
    );
}

#[test]
fn a_sign_out_everywhere_ends_a_concurrent_sign_in_whatever_the_clocks_say() {
    let sign_in = "node!SignInUser ann Correct1horse";
    check_safe(
        &World::new(),
        &format!(
            " | b {sign_in}; b new!ConsoleLogout everywhere; a tab0!ConsoleLogout everywhere; a {sign_in}"
        ),
    );
}

#[test]
fn a_sign_in_that_raced_the_first_mfa_device_is_refused_and_its_writes_are_doubted() {
    let sign_in = "PutUserPolicy ann admin allow:* | a node!SignInUser ann Correct1horse";
    for enable in ["EnableMFADevice ann phone key9@1 key9@2", "tab0!RegisterPasskey key"] {
        check(&format!("{sign_in}; b {enable}"));
        check(&format!("{sign_in}; a new!CreateAccessKey bob; b {enable}"));
        check(&format!("{sign_in}; c new!CreateAccessKey bob; b {enable}"));
    }
}

#[test]
fn a_sign_in_outlasts_a_later_mfa_device_and_an_unrelated_edit() {
    let world = World::new();
    for steps in ["b<a; b tab0!RegisterPasskey key", "b TagUser ann team=x"] {
        let sign_in = "PutUserPolicy ann admin allow:* | a node!SignInUser ann Correct1horse";
        let race = world.race(&format!("{sign_in}; {steps}").parse().unwrap());
        assert_eq!(race.operations.len(), 2, "{steps}");
        assert!(race.operations[0].held.as_ref().unwrap().works(&world, &race.merged, None));
    }
}

#[test]
fn the_oracle_judges_the_rest_of_a_directory_call_whose_member_was_deleted() {
    check(
        "CreateUser eve; PutUserPolicy bob i allow:*; PutGroupPolicy g i deny:s3:*; \
         AddUserToGroup g bob | a ScimUpdateGroup g k add:eve remove:bob; b DeleteUser eve; \
         b CreateGroup k",
    );
}

#[test]
fn the_oracle_judges_a_reused_name_if_the_caller_had_not_seen_the_renames_conflict() {
    check(" | a UpdateUser bob eve; a CreateUser bob; a AttachUserPolicy bob P; b CreateUser eve");
}

#[test]
fn a_session_does_not_outlast_the_doubted_grant_behind_it() {
    check(&format!(
        "UpdateAssumeRolePolicy duty trust:123456789012 | a adm!PutUserPolicy ann i allow:sts:*; \
         a ann!AssumeRole duty; a new!CreateAccessKey bob; b {REVOKE}"
    ));
}

#[test]
fn collecting_a_removed_context_provider_does_not_revive_a_session() {
    let world = World::new();
    let plan = "UpdateOpenIDConnectProvider idp subject:sub | a node!AssumeRoleWithWebIdentity web; \
                b UpdateOpenIDConnectProvider idp subject:-; a<b; b<a; c<a";
    let race = world.race(&plan.parse().unwrap());
    let session = race.operations[0].held.as_ref().unwrap();
    assert_ne!(race.merged.digest(), race.collected.digest());
    assert!(!session.works(&world, &race.merged, None));
    assert!(!session.works(&world, &race.collected, None));
}

fn check(line: &str) {
    check_safe(&World::new(), line);
}

/// Asserts that the nodes accept every call, and that the merge does not widen access.
fn check_safe(world: &World, line: &str) -> Plan {
    let plan: Plan = line.parse().unwrap();
    let (came, said) = run(world, &plan);
    assert_eq!((came.operations, came.widened), (plan.steps.len() as u64, 0), "{plan}\n  {said}");
    plan
}
