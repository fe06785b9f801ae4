//! Who builds on what a doubted call made says so: it does not become sound by that.

use expect_test::{Expect, expect};

use super::check_race;
use crate::history::History;

/// An account that nothing allows anything but a guard rail that denies.
const FENCED: &str = "quiet root@222222222222 CreateUser eve
    quiet root@222222222222 PutUserPolicy eve i allow:s3:*
    quiet root CreateGuardRail fence deny:sts:*
    quiet root AttachGuardRail key1 222222222222
    quiet root DetachGuardRail p-FullAWSAccess 222222222222
    quiet root CreateUser chief
    quiet root CreateAccessKey chief
    quiet root PutUserPolicy chief all allow:*
    quiet sync";

fn check_fenced(steps: &str) {
    check_race(
        &format!("{FENCED}\n{steps}\nmay arn:aws:iam::222222222222:user/eve s3:PutObject *"),
        expect![[r#"
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                ImplicitDeny { layer: GuardRail }
        "#]],
    );
}

#[test]
fn who_changes_a_guard_rail_relies_on_who_made_it() {
    check_fenced(
        "quiet a: root UpdateAccessKey chief key2 Inactive
        quiet b: chief CreateGuardRail other allow:s3:Get*
        quiet b: root UpdateGuardRail key3 allow:*
        quiet b: root AttachGuardRail key3 222222222222
        quiet sync",
    );
}

#[test]
fn of_two_guard_rails_that_were_given_one_name_at_once_neither_allows_anything() {
    check_fenced(
        "quiet a: root CreateGuardRail other deny:s3:*
        quiet b: root CreateGuardRail other allow:*
        quiet b: root AttachGuardRail key4 222222222222
        quiet sync",
    );
}

#[test]
fn who_resets_a_credential_relies_on_who_made_it() {
    check_race(
        "quiet root CreateUser adm
        quiet root CreateAccessKey adm
        quiet root PutUserPolicy adm admin allow:iam:*
        quiet root CreateUser bob
        quiet sync
        quiet a: root UpdateAccessKey adm key1 Inactive
        quiet b: adm CreateServiceSpecificCredential bob codecommit
        quiet b: root ResetServiceSpecificCredential bob key2
        quiet b: root UpdateServiceSpecificCredential bob key2 Inactive
        quiet b: root UpdateServiceSpecificCredential bob key2 Active
        quiet sync
        root ListServiceSpecificCredentials bob",
        expect![[r#"
            root ListServiceSpecificCredentials bob
                ListServiceSpecificCredentials(Listing { items: [ServiceCredential { user: UserName("bob"), id: "ACCA…", service: "codecommit.amazonaws.com", name: UserName("bob-at-123456789012"), status: Set(Inactive), created: T, expires: None }], next: None })
        "#]],
    );
}

#[test]
fn who_has_what_a_root_session_took_away_relies_on_who_had_the_session() {
    for undone in [
        "root UpdateAccessKey bob key1 Inactive",
        "root DisableOrganizationsRootCredentialsManagement",
    ] {
        let steps = "quiet root CreateUser bob
            quiet root AttachUserPolicy bob aws/AdministratorAccess
            quiet root CreateAccessKey bob
            quiet root@222222222222 CreateVirtualMFADevice phone
            quiet root@222222222222 CreateUser eve
            quiet root EnableOrganizationsRootCredentialsManagement
            quiet root@222222222222 EnableMFADevice 222222222222 PHONE key2@1 key2@2
            quiet open task bob AssumeRoot 222222222222 IAMDeleteRootUserCredentials
            quiet sync
            quiet a: UNDONE
            quiet b: task DeactivateMFADevice - PHONE
            quiet b: root@222222222222 EnableMFADevice eve PHONE key2@3 key2@4
            quiet sync
            root@222222222222 ResyncMFADevice eve PHONE key2@8 key2@9";
        let steps = steps.replace("PHONE", "arn:aws:iam::222222222222:mfa/phone");
        let said = History::new().run(&steps.replace("UNDONE", undone));
        assert!(said.contains("ConcurrentModification { noun: MfaDevice"), "{undone}: {said}");
    }
}

#[test]
fn who_gives_a_name_and_a_path_relies_on_who_gave_that_name_up() {
    check_race(
        r#"quiet root CreateUser bob
        quiet root CreateUser ann
        quiet root CreateUser lim
        quiet root CreateAccessKey lim
        quiet root PutUserPolicy lim i {"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"iam:*","Resource":"arn:aws:iam::123456789012:group/team/*"}}
        quiet root CreateGroup g
        quiet root CreateGroup h
        quiet root AddUserToGroup g bob
        quiet sync
        quiet a: root AddUserToGroup h ann
        quiet b: root DeleteGroup h
        quiet b: root UpdateGroup g h /team/
        b: lim PutGroupPolicy h i allow:s3:*
        quiet sync
        may BOB s3:GetObject *"#,
        expect![[r#"
            b: lim PutGroupPolicy h i allow:s3:*
                done
            may arn:aws:iam::123456789012:user/bob s3:GetObject *
                ImplicitDeny { layer: Identity }
        "#]],
    );
}

#[test]
fn a_session_is_doubted_where_its_assumer_was_not_heard_of() {
    check_race(
        "quiet root CreateUser bob
        quiet root CreateRole ops trust:123456789012
        quiet root PutRolePolicy ops admin allow:iam:*
        quiet sync
        quiet a: root CreateUser eve
        quiet a: root CreateAccessKey eve
        quiet a: root PutUserPolicy eve i allow:sts:*
        open session eve AssumeRole ops
        quiet a: root DeleteUserPolicy eve i
        b: session PutUserPolicy bob i allow:s3:*
        quiet sync
        may BOB s3:GetObject *",
        expect![[r#"
            open session eve AssumeRole ops
                opened
            b: session PutUserPolicy bob i allow:s3:*
                done
            may arn:aws:iam::123456789012:user/bob s3:GetObject *
                ImplicitDeny { layer: Identity }
        "#]],
    );
}

#[test]
fn who_trusts_several_relies_on_each_of_them() {
    check_race(
        r#"quiet root CreateUser ann
        quiet root CreateUser eve
        quiet root CreateAccessKey ann
        quiet root PutUserPolicy ann i allow:sts:*
        quiet root CreateRole ops trust:arn:aws:iam::123456789012:user/eve
        quiet sync
        quiet a: root DeleteUser eve
        quiet b: root UpdateAssumeRolePolicy ops {"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":["arn:aws:iam::123456789012:user/ann","arn:aws:iam::123456789012:user/eve"]}}}
        quiet sync
        open session ann AssumeRole ops
        conflicts"#,
        expect![[r#"
            open session ann AssumeRole ops
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/ann is not authorized to perform: sts:AssumeRole on resource: arn:aws:iam::123456789012:role/ops because no role trust policy allows the sts:AssumeRole action" }
            conflicts
                trust_policy: role ops, trust policy
                  node 1, 123456789012:root, CreateRole: a document of 183 characters
                  node 2, 123456789012:root, UpdateAssumeRolePolicy: a document of 177 characters; doubted: its author is valid, but the call or one that it needed raced DeleteUser, node 1
                  withheld: access unless all sides allow it and none denies it
                  1: iam:UpdateAssumeRolePolicy
                  2: iam:UpdateAssumeRolePolicy
        "#]],
    );
}

#[test]
fn who_sets_a_password_relies_on_the_rules_for_it() {
    check_race(
        "quiet root CreateUser ann
        quiet sync
        quiet a: root UpdateAccountPasswordPolicy 20
        quiet b: root CreateLoginProfile ann Correct1horse
        quiet sync
        conflicts",
        expect![[r#"
            conflicts
                login_profile: user ann, login profile
                  node 1, 123456789012:root, UpdateAccountPasswordPolicy: removed
                  node 2, 123456789012:root, CreateLoginProfile: a password set at T
                  withheld: the password does not authenticate
                  2: iam:CreateLoginProfile
                  remove: iam:DeleteLoginProfile
        "#]],
    );
}

#[test]
fn an_approval_does_not_count_for_who_takes_a_request_on_instead() {
    check_race(
        "quiet root CreateUser ann
        quiet root PutUserPolicy ann in allow:*
        quiet root CreateAccessKey ann
        quiet root CreateUser carl
        quiet root PutUserPolicy carl in allow:*
        quiet root CreateAccessKey carl
        quiet root@222222222222 CreatePolicy P allow:*
        quiet root@222222222222 CreateDelegationRequest setup-1 arn:aws:iam::222222222222:policy/P owner
        quiet sync
        a: ann AssociateDelegationRequest key3
        a: carl AcceptDelegationRequest key3
        b: root DeleteUserPolicy ann in
        sync
        carl AssociateDelegationRequest key3
        carl SendDelegationToken key3",
        expect![[r#"
            a: ann AssociateDelegationRequest key3
                done
            a: carl AcceptDelegationRequest key3
                done
            b: root DeleteUserPolicy ann in
                done
            carl AssociateDelegationRequest key3
                done
            carl SendDelegationToken key3
                Delegation(State { state: Assigned })
        "#]],
    );
}

#[test]
fn who_may_change_who_has_a_name_may_not_change_a_rival_for_it() {
    check_race(
        r#"quiet root CreateUser bob
        quiet root PutUserPolicy bob i allow:s3:*
        quiet root PutUserPolicy bob j deny:s3:*
        quiet root CreateUser lim
        quiet root CreateAccessKey lim
        quiet root PutUserPolicy lim i {"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"iam:*","Resource":"arn:aws:iam::123456789012:user/eve"}}
        quiet sync
        quiet a: root UpdateUser bob eve
        quiet b: root CreateUser eve
        quiet sync
        lim DeleteUserPolicy eve j"#,
        expect![[r#"
            lim DeleteUserPolicy eve j
                ConcurrentModification { noun: User, name: "eve" }
        "#]],
    );
}

#[test]
fn who_takes_a_users_name_relies_on_who_cleared_that_user_away() {
    for (made, cleared) in [
        ("PutUserPolicy eve j deny:s3:*", "DeleteUserPolicy eve j"),
        ("CreateAccessKey eve", "DeleteAccessKey eve key3"),
        (
            "CreateServiceSpecificCredential eve codecommit",
            "DeleteServiceSpecificCredential eve key3",
        ),
    ] {
        let steps = r#"quiet root CreateUser adm
            quiet root CreateAccessKey adm
            quiet root PutUserPolicy adm i allow:iam:*
            quiet root CreateUser bob
            quiet root CreateUser eve
            quiet root CreateUser lim
            quiet root CreateAccessKey lim
            quiet root PutUserPolicy lim i {"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"iam:*","Resource":"arn:aws:iam::123456789012:user/team/*"}}
            quiet root MADE
            quiet sync
            quiet a: root UpdateAccessKey adm key1 Inactive
            quiet b: adm CLEARED
            quiet b: root DeleteUser eve
            quiet b: root UpdateUser bob eve /team/
            b: lim PutUserPolicy eve i allow:s3:*
            quiet sync
            may BOB s3:GetObject *"#;
        let steps =
            steps.replace("MADE", made).replace("CLEARED", cleared).replace("BOB", super::BOB);
        let said = History::new().run(&steps);
        assert!(said.contains("done"), "{made}: {said}");
        assert!(said.contains("ImplicitDeny"), "{made}: {said}");
    }
}

#[test]
fn who_goes_on_after_a_doubt_doubts_nobody_else() {
    check_race(
        "quiet root CreateUser prov
        quiet root CreateAccessKey prov
        quiet root CreateGroup staff
        quiet root PutGroupPolicy staff i allow:iam:*
        quiet root AddUserToGroup staff prov
        quiet root CreateUser ann
        quiet root CreateUser bob
        quiet sync
        quiet a: prov AddUserToGroup staff ann
        quiet b: root TagUser prov team=x
        quiet sync
        quiet a: root AddUserToGroup staff bob
        quiet b: prov CreateAccessKey bob
        quiet sync
        auth key2",
        expect![[r#"
            auth key2
                yes, arn:aws:iam::123456789012:user/bob
        "#]],
    );
}

#[test]
fn who_changes_a_guard_rail_relies_on_who_brought_it_back() {
    check_fenced(
        "quiet root CreateUser aide
        quiet root CreateAccessKey aide
        quiet root PutUserPolicy aide all allow:*
        quiet sync
        quiet b: chief CreateGuardRail other allow:*
        quiet a: root UpdateAccessKey chief key2 Inactive
        quiet sync
        quiet b: aide Resolve guard_rail 2
        quiet a: root UpdateAccessKey aide key3 Inactive
        quiet b: root UpdateGuardRail key4 allow:* third
        quiet b: root AttachGuardRail key4 222222222222
        quiet sync",
    );
}

/// What is called by a tag is denied by it still when the thing comes back.
#[test]
fn what_comes_back_has_its_tags() {
    check_race(
        r#"quiet root CreateUser bob
        quiet root CreateUser lim
        quiet root CreateAccessKey lim
        quiet root PutUserPolicy lim i {"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"iam:CreatePolicyVersion","Resource":"*"},{"Effect":"Deny","Action":"iam:*","Resource":"*","Condition":{"StringEquals":{"aws:ResourceTag/protected":"yes"}}}]}
        quiet root CreatePolicy P allow:s3:Get* protected=yes
        quiet sync
        quiet a: root AttachUserPolicy bob P
        quiet b: root DeletePolicy P
        quiet sync
        quiet root Resolve existence 1
        lim CreatePolicyVersion P allow:* default"#,
        expect![[r#"
            lim CreatePolicyVersion P allow:* default
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/lim is not authorized to perform: iam:CreatePolicyVersion on resource: arn:aws:iam::123456789012:policy/P with an explicit deny in an identity-based policy" }
        "#]],
    );
}

/// Who may change only what has a tag relies on who made the thing with it.
#[test]
fn whose_right_rests_on_a_tag_relies_on_who_made_what_has_it() {
    check_race(
        r#"quiet root CreateUser bob
        quiet root CreateUser adm
        quiet root CreateAccessKey adm
        quiet root PutUserPolicy adm i allow:iam:*
        quiet root CreateUser lim
        quiet root CreateAccessKey lim
        quiet root PutUserPolicy lim i {"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"iam:*","Resource":"*","Condition":{"StringEquals":{"aws:ResourceTag/team":"x"}}}}
        quiet sync
        quiet b: adm CreatePolicy Q allow:s3:Get* team=x
        quiet b: root AttachUserPolicy bob Q
        b: lim CreatePolicyVersion Q allow:* default
        quiet a: root UpdateAccessKey adm key1 Inactive
        quiet sync
        quiet root Resolve existence 2
        may BOB ec2:RunInstances *
        may BOB s3:GetObject *"#,
        expect![[r#"
            b: lim CreatePolicyVersion Q allow:* default
                CreatePolicyVersion(PolicyVersion { id: VersionId("v2"), document: "{\"Version\":\"2012-10-17\",\"Statement\":\n            {\"Effect\":\"Allow\",\"Action\":\"*\",\"Resource\":\"*\"}}", is_default: true, created: T })
            may arn:aws:iam::123456789012:user/bob ec2:RunInstances *
                ImplicitDeny { layer: Identity }
            may arn:aws:iam::123456789012:user/bob s3:GetObject *
                ImplicitDeny { layer: Identity }
        "#]],
    );
}

/// As [`check_fenced`], with what came of the last calls before.
fn check_let_in(steps: &str, expected: Expect) {
    check_race(
        &format!("{FENCED}\n{steps}\nmay arn:aws:iam::222222222222:user/eve s3:PutObject *"),
        expected,
    );
}

#[test]
fn a_guard_rail_that_comes_back_has_its_tags() {
    check_let_in(
        r#"quiet root CreateUser lim
        quiet root CreateAccessKey lim
        quiet root PutUserPolicy lim i {"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"organizations:UpdatePolicy","Resource":"*"},{"Effect":"Deny","Action":"organizations:*","Resource":"*","Condition":{"StringEquals":{"aws:ResourceTag/protected":"yes"}}}]}
        quiet root CreateGuardRail open allow:ec2:* protected=yes
        quiet sync
        quiet a: root UpdateGuardRail key4 allow:ec2:Run*
        quiet b: root DeleteGuardRail key4
        quiet sync
        quiet root Resolve guard_rail 1
        quiet root AttachGuardRail key4 222222222222
        lim UpdateGuardRail key4 allow:*"#,
        expect![[r#"
            lim UpdateGuardRail key4 allow:*
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/lim is not authorized to perform: organizations:UpdatePolicy on resource: arn:aws:organizations::123456789012:policy/o-emcrh5mqx5/service_control_policy/p-qlnrvcgfdgiv with an explicit deny in an identity-based policy" }
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                ImplicitDeny { layer: GuardRail }
        "#]],
    );
}

#[test]
fn only_who_may_make_a_guard_rail_brings_one_back() {
    check_let_in(
        r#"quiet root CreateUser aide
        quiet root CreateAccessKey aide
        quiet root PutUserPolicy aide i {"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["organizations:CreatePolicy","organizations:AttachPolicy"],"Resource":"*"},{"Effect":"Deny","Action":"organizations:CreatePolicy","Resource":"*","Condition":{"StringEquals":{"organizations:PolicyType":"SERVICE_CONTROL_POLICY"}}}]}
        quiet root CreateGuardRail open allow:*
        quiet sync
        quiet a: root UpdateGuardRail key4 allow:s3:*
        quiet b: root DeleteGuardRail key4
        quiet sync
        aide Resolve guard_rail 1
        quiet aide AttachGuardRail key4 222222222222"#,
        expect![[r#"
            aide Resolve guard_rail 1
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/aide is not authorized to perform: organizations:CreatePolicy on resource: * with an explicit deny in an identity-based policy" }
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                ImplicitDeny { layer: GuardRail }
        "#]],
    );
}

/// The last that is attached stays: of two that are detached at once one does.
#[test]
fn not_all_guard_rails_go_though_they_go_at_once() {
    check_let_in(
        r#"quiet root CreateGuardRail one {"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"s3:*","Resource":"*"}]}
        quiet root AttachGuardRail key3 222222222222
        quiet root UpdateGuardRail key1 {"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"s3:*","Resource":"*"}]}
        quiet sync
        quiet a: root DetachGuardRail key1 222222222222
        quiet b: root DetachGuardRail key3 222222222222
        quiet sync
        root AttachGuardRail p-FullAWSAccess 222222222222"#,
        expect![[r#"
            root AttachGuardRail p-FullAWSAccess 222222222222
                done
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                ExplicitDeny { layer: GuardRail }
        "#]],
    );
}

#[test]
fn what_may_be_attached_does_not_become_certain_by_what_is_detached() {
    check_race(
        "quiet root CreateGuardRail one allow:ec2:*
        quiet root CreateGuardRail two allow:ec2:*
        quiet root CreateGuardRail three allow:ec2:*
        quiet root AttachGuardRail key1 222222222222
        quiet root AttachGuardRail key2 222222222222
        quiet root AttachGuardRail key3 222222222222
        quiet sync
        quiet a: root DetachGuardRail p-FullAWSAccess 222222222222
        quiet b: root DetachGuardRail key2 222222222222
        quiet sync
        root DetachGuardRail key3 222222222222
        may arn:aws:iam::222222222222:root s3:PutObject *
        may arn:aws:iam::222222222222:root ec2:RunInstances *
        root DetachGuardRail key1 222222222222",
        expect![[r#"
            root DetachGuardRail key3 222222222222
                done
            may arn:aws:iam::222222222222:root s3:PutObject *
                ImplicitDeny { layer: GuardRail }
            may arn:aws:iam::222222222222:root ec2:RunInstances *
                Allow
            root DetachGuardRail key1 222222222222
                ConcurrentModification { noun: Policy, name: "p-zy3ymrkflkbf" }
        "#]],
    );
}

#[test]
fn what_is_left_of_a_deleted_guard_rail_is_in_no_conflict() {
    check_race(
        "quiet root CreateGuardRail one allow:ec2:*
        quiet sync
        quiet a: root TagGuardRail key1 team=a
        quiet b: root TagGuardRail key1 team=b
        quiet sync
        events
        root DeleteGuardRail key1
        events",
        expect![[r#"
            events
                guard_rail_tag Appeared
            root DeleteGuardRail key1
                done
            events
                guard_rail_tag Gone
        "#]],
    );
}
