//! What the management account lets others' principals do at most.

use expect_test::expect;
use identity::CheckRequest;
use wire::snapshot::Restored;

use crate::history::{History, check_history};

/// `eve` and the root user of a member account may do everything, as far as the account goes. The
/// first guard rail is `key4`.
const SETUP: &str = "quiet root CreateAccessKey
    quiet root@222222222222 CreateAccessKey
    quiet root@222222222222 CreateUser eve
    quiet root@222222222222 PutUserPolicy eve all allow:*
    quiet root@222222222222 CreateAccessKey eve
    quiet root CreateGuardRail freeze deny:s3:Put*
";
const EVE: &str = "arn:aws:iam::222222222222:user/eve";
const LINKED: &str = "arn:aws:iam::222222222222:role/aws-service-role/autoscaling.amazonaws.com/\
                      AWSServiceRoleForAutoScaling";

fn run(steps: &str, expected: expect_test::Expect) {
    let steps = steps.replace("EVE", EVE).replace("LINKED", LINKED);
    check_history(&format!("{SETUP}{steps}"), expected);
}

#[test]
fn a_guard_rail_binds_every_principal_of_an_account_and_none_of_who_manages() {
    run(
        "may EVE s3:PutObject *
        root AttachGuardRail key4 222222222222
        may EVE s3:PutObject *
        may EVE s3:GetObject *
        may arn:aws:iam::222222222222:root s3:PutObject *
        may arn:aws:iam::222222222222:root s3:GetObject *
        may arn:aws:iam::123456789012:root s3:PutObject *
        root UpdateGuardRail key4 deny:iam:Create*
        may EVE s3:PutObject *
        eve@222222222222 CreateUser new
        root@222222222222 CreateUser new
        root DetachGuardRail key4 222222222222
        quiet eve@222222222222 CreateUser new
        may arn:aws:iam::222222222222:root s3:PutObject *",
        expect![[r#"
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                Allow
            root AttachGuardRail key4 222222222222
                done
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                ExplicitDeny { layer: GuardRail }
            may arn:aws:iam::222222222222:user/eve s3:GetObject *
                Allow
            may arn:aws:iam::222222222222:root s3:PutObject *
                ExplicitDeny { layer: GuardRail }
            may arn:aws:iam::222222222222:root s3:GetObject *
                Allow
            may arn:aws:iam::123456789012:root s3:PutObject *
                Allow
            root UpdateGuardRail key4 deny:iam:Create*
                DescribeGuardRail(Scp { id: "p-oposj7nxjcbk", arn: "arn:aws:organizations::123456789012:policy/o-emcrh5mqx5/service_control_policy/p-oposj7nxjcbk", name: "freeze", description: "", document: "{\"Version\":\"2012-10-17\",\"Statement\":\n            {\"Effect\":\"Deny\",\"Action\":\"iam:Create*\",\"Resource\":\"*\"}}", managed: false })
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                Allow
            eve@222222222222 CreateUser new
                AccessDenied { message: "User: arn:aws:iam::222222222222:user/eve is not authorized to perform: iam:CreateUser on resource: arn:aws:iam::222222222222:user/new with an explicit deny in a service control policy" }
            root@222222222222 CreateUser new
                AccessDenied { message: "User: arn:aws:iam::222222222222:root is not authorized to perform: iam:CreateUser on resource: arn:aws:iam::222222222222:user/new with an explicit deny in a service control policy" }
            root DetachGuardRail key4 222222222222
                done
            may arn:aws:iam::222222222222:root s3:PutObject *
                Allow
        "#]],
    );
}

#[test]
fn without_full_access_only_what_a_guard_rail_allows_is_left() {
    run(
        "quiet root CreateGuardRail read allow:s3:Get*
        root AttachGuardRail key5 222222222222
        may EVE s3:PutObject *
        root DetachGuardRail p-FullAWSAccess 222222222222
        may EVE s3:PutObject *
        may EVE s3:GetObject *
        may arn:aws:iam::222222222222:root s3:PutObject *
        root DetachGuardRail key5 222222222222
        root AttachGuardRail p-FullAWSAccess 222222222222
        root DetachGuardRail key5 222222222222
        may EVE s3:PutObject *",
        expect![[r#"
            root AttachGuardRail key5 222222222222
                done
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                Allow
            root DetachGuardRail p-FullAWSAccess 222222222222
                done
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                ImplicitDeny { layer: GuardRail }
            may arn:aws:iam::222222222222:user/eve s3:GetObject *
                Allow
            may arn:aws:iam::222222222222:root s3:PutObject *
                ImplicitDeny { layer: GuardRail }
            root DetachGuardRail key5 222222222222
                Organization(LastPolicy)
            root AttachGuardRail p-FullAWSAccess 222222222222
                done
            root DetachGuardRail key5 222222222222
                done
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                Allow
        "#]],
    );
}

#[test]
fn what_is_attached_to_the_root_binds_every_member() {
    let mut history = History::new();
    history.run(SETUP);
    let root = history.replicas[0].identity.organization().unwrap().root_id().to_owned();
    let steps = "root AttachGuardRail key4 ROOT
        may EVE s3:PutObject *
        may arn:aws:iam::123456789012:root s3:PutObject *
        root ListGuardRailTargets key4
        root ListGuardRailTargets p-FullAWSAccess
        root ListGuardRails 222222222222
        root DeleteGuardRail key4
        root AttachGuardRail key4 ROOT
        root DetachGuardRail key4 222222222222
        root AttachGuardRail key4 333333333333
        root DetachGuardRail p-FullAWSAccess 222222222222
        root UpdateGuardRail p-FullAWSAccess deny:*
        root CreateGuardRail freeze deny:*
        root CreateGuardRail bad {}
        root@222222222222 ListGuardRails
        root@222222222222 DetachGuardRail key4 ROOT";
    let said = history.run(&steps.replace("EVE", EVE).replace("ROOT", &root));
    expect![[r#"
        root AttachGuardRail key4 r-rs6t
            done
        may arn:aws:iam::222222222222:user/eve s3:PutObject *
            ExplicitDeny { layer: GuardRail }
        may arn:aws:iam::123456789012:root s3:PutObject *
            Allow
        root ListGuardRailTargets key4
            ListGuardRailTargets(Listing { items: [ScpTarget { id: "r-rs6t", arn: "arn:aws:organizations::123456789012:root/o-emcrh5mqx5/r-rs6t", root: true }], next: None })
        root ListGuardRailTargets p-FullAWSAccess
            ListGuardRailTargets(Listing { items: [ScpTarget { id: "123456789012", arn: "arn:aws:organizations::123456789012:account/o-emcrh5mqx5/123456789012", root: false }, ScpTarget { id: "222222222222", arn: "arn:aws:organizations::123456789012:account/o-emcrh5mqx5/222222222222", root: false }, ScpTarget { id: "r-rs6t", arn: "arn:aws:organizations::123456789012:root/o-emcrh5mqx5/r-rs6t", root: true }], next: None })
        root ListGuardRails 222222222222
            ListGuardRails(Listing { items: [Scp { id: "p-FullAWSAccess", arn: "arn:aws:organizations::aws:policy/service_control_policy/p-FullAWSAccess", name: "FullAWSAccess", description: "Allows access to every operation", document: "{\n  \"Version\": \"2012-10-17\",\n  \"Statement\": [{\"Effect\": \"Allow\", \"Action\": \"*\", \"Resource\": \"*\"}]\n}", managed: true }], next: None })
        root DeleteGuardRail key4
            Organization(PolicyInUse)
        root AttachGuardRail key4 r-rs6t
            Organization(Attached)
        root DetachGuardRail key4 222222222222
            Organization(NotAttached)
        root AttachGuardRail key4 333333333333
            Organization(NoTarget)
        root DetachGuardRail p-FullAWSAccess 222222222222
            Organization(LastPolicy)
        root UpdateGuardRail p-FullAWSAccess deny:*
            Organization(ManagedPolicy)
        root CreateGuardRail freeze deny:*
            Organization(DuplicatePolicy)
        root CreateGuardRail bad {}
            MalformedPolicyDocument { problem: Syntax { flaw: Missing, found: "Statement" }, position: Some(Position { line: 1, column: 1 }), detail: "line 1, column 1: `Statement` is required, but is missing or empty" }
        root@222222222222 ListGuardRails
            Organization(NotManagement)
        root@222222222222 DetachGuardRail key4 r-rs6t
            Organization(NotManagement)
    "#]].assert_eq(&said);
}

#[test]
fn a_guard_rail_that_races_counts_for_what_it_denies() {
    run(
        "quiet root CreateGuardRail read allow:s3:*
        quiet root AttachGuardRail key4 222222222222
        quiet sync
        a: root DetachGuardRail key4 222222222222
        b: root UpdateGuardRail key4 deny:ec2:*
        sync
        may EVE s3:PutObject *
        may EVE ec2:RunInstances *
        quiet root AttachGuardRail key5 222222222222
        quiet sync
        a: root DetachGuardRail p-FullAWSAccess 222222222222
        b: root DetachGuardRail key5 222222222222
        sync
        may EVE s3:GetObject *
        root AttachGuardRail p-FullAWSAccess 222222222222
        may EVE s3:GetObject *",
        expect![[r#"
            a: root DetachGuardRail key4 222222222222
                done
            b: root UpdateGuardRail key4 deny:ec2:*
                DescribeGuardRail(Scp { id: "p-oposj7nxjcbk", arn: "arn:aws:organizations::123456789012:policy/o-emcrh5mqx5/service_control_policy/p-oposj7nxjcbk", name: "freeze", description: "", document: "{\"Version\":\"2012-10-17\",\"Statement\":\n            {\"Effect\":\"Deny\",\"Action\":\"ec2:*\",\"Resource\":\"*\"}}", managed: false })
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                Allow
            may arn:aws:iam::222222222222:user/eve ec2:RunInstances *
                Allow
            a: root DetachGuardRail p-FullAWSAccess 222222222222
                done
            b: root DetachGuardRail key5 222222222222
                done
            may arn:aws:iam::222222222222:user/eve s3:GetObject *
                ImplicitDeny { layer: GuardRail }
            root AttachGuardRail p-FullAWSAccess 222222222222
                done
            may arn:aws:iam::222222222222:user/eve s3:GetObject *
                Allow
        "#]],
    );
}

#[test]
fn who_attaches_full_access_doubts_no_call() {
    run(
        "quiet root UpdateGuardRail key4 allow:*
        quiet root AttachGuardRail key4 222222222222
        quiet root DetachGuardRail p-FullAWSAccess 222222222222
        quiet sync
        a: root AttachGuardRail p-FullAWSAccess 222222222222
        quiet b: eve@222222222222 CreateRole ops trust:EVE
        quiet b: eve@222222222222 PutRolePolicy ops i allow:s3:*
        quiet sync
        may arn:aws:iam::222222222222:role/ops s3:GetObject *",
        expect![[r#"
            a: root AttachGuardRail p-FullAWSAccess 222222222222
                done
            may arn:aws:iam::222222222222:role/ops s3:GetObject *
                Allow
        "#]],
    );
}

#[test]
fn a_call_that_a_guard_rail_denies_elsewhere_is_doubted_and_none_of_who_manages() {
    run(
        "quiet root UpdateGuardRail key4 deny:iam:*
        quiet root@222222222222 PutUserPolicy eve no deny:ec2:*
        quiet sync
        a: root AttachGuardRail key4 222222222222
        b: eve@222222222222 DeleteUserPolicy eve no
        b: root PutUserPolicy none no deny:ec2:*
        b: may EVE ec2:RunInstances *
        sync
        may EVE ec2:RunInstances *",
        expect![[r#"
            a: root AttachGuardRail key4 222222222222
                done
            b: eve@222222222222 DeleteUserPolicy eve no
                done
            b: root PutUserPolicy none no deny:ec2:*
                NoSuchEntity { noun: User, name: "none" }
            b: may arn:aws:iam::222222222222:user/eve ec2:RunInstances *
                Allow
            may arn:aws:iam::222222222222:user/eve ec2:RunInstances *
                ExplicitDeny { layer: Identity }
        "#]],
    );
}

#[test]
fn sessions_of_every_kind_are_bound_and_roles_of_services_are_not() {
    run(
        "quiet root CreateUser boss
        quiet root PutUserPolicy boss all allow:sts:AssumeRoot
        quiet root CreateAccessKey boss
        quiet root EnableOrganizationsRootCredentialsManagement
        quiet root@222222222222 CreateRole ops trust:arn:aws:iam::222222222222:user/eve
        quiet root@222222222222 PutRolePolicy ops all allow:*
        quiet root@222222222222 CreateServiceLinkedRole autoscaling
        open audit boss AssumeRoot 222222222222 IAMAuditRootUserCredentials
        quiet root CreateDelegationRequest ask arn:aws:iam::aws:policy/ReadOnlyAccess to:222222222222
        quiet root@222222222222 AssociateDelegationRequest key6
        quiet root@222222222222 AcceptDelegationRequest key6
        quiet root@222222222222 SendDelegationToken key6
        open delegate root GetDelegatedAccessToken key6
        delegate ListUsers
        quiet root UpdateGuardRail key4 deny:iam:List*
        quiet root AttachGuardRail key4 222222222222
        audit ListAccessKeys
        delegate ListUsers
        role:ops@222222222222 ListUsers
        may arn:aws:iam::222222222222:role/ops iam:ListUsers *
        may arn:aws:sts::222222222222:assumed-role/ops/one iam:ListUsers *
        may LINKED iam:ListUsers *
        quiet root UpdateGuardRail key4 deny:sts:AssumeRole
        eve@222222222222 AssumeRole arn:aws:iam::222222222222:role/ops
        quiet root DetachGuardRail key4 222222222222
        quiet eve@222222222222 AssumeRole arn:aws:iam::222222222222:role/ops",
        expect![[r#"
            open audit boss AssumeRoot 222222222222 IAMAuditRootUserCredentials
                opened
            open delegate root GetDelegatedAccessToken key6
                opened
            delegate ListUsers
                ListUsers(Listing { items: [User { id: AIDA…, name: UserName("eve"), path: Path("/"), arn: Arn { text: "arn:aws:iam::222222222222:user/eve", colons: [3, 7, 11, 12, 25] }, created: T, password_last_used: None, boundary: None, tags: [] }], next: None })
            audit ListAccessKeys
                AccessDenied { message: "User: arn:aws:iam::222222222222:root is not authorized to perform: iam:ListAccessKeys on resource: arn:aws:iam::222222222222:root with an explicit deny in a service control policy" }
            delegate ListUsers
                AccessDenied { message: "User: arn:aws:iam::222222222222:root is not authorized to perform: iam:ListUsers on resource: arn:aws:iam::222222222222:user/ with an explicit deny in a service control policy" }
            role:ops@222222222222 ListUsers
                AccessDenied { message: "User: arn:aws:sts::222222222222:assumed-role/ops/sess is not authorized to perform: iam:ListUsers on resource: arn:aws:iam::222222222222:user/ with an explicit deny in a service control policy" }
            may arn:aws:iam::222222222222:role/ops iam:ListUsers *
                ExplicitDeny { layer: GuardRail }
            may arn:aws:sts::222222222222:assumed-role/ops/one iam:ListUsers *
                ExplicitDeny { layer: GuardRail }
            may arn:aws:iam::222222222222:role/aws-service-role/autoscaling.amazonaws.com/AWSServiceRoleForAutoScaling iam:ListUsers *
                ImplicitDeny { layer: Identity }
            eve@222222222222 AssumeRole arn:aws:iam::222222222222:role/ops
                AccessDenied { message: "User: arn:aws:iam::222222222222:user/eve is not authorized to perform: sts:AssumeRole on resource: arn:aws:iam::222222222222:role/ops with an explicit deny in a service control policy" }
        "#]],
    );
}

#[test]
fn a_simulation_tells_whether_the_organization_allows_and_not_why() {
    run(
        "quiet root AttachGuardRail key4 222222222222
        root@222222222222 SimulatePrincipalPolicy EVE s3:PutObject
        root@222222222222 SimulatePrincipalPolicy EVE s3:GetObject",
        expect![[r#"
            root@222222222222 SimulatePrincipalPolicy arn:aws:iam::222222222222:user/eve s3:PutObject
                SimulatePrincipalPolicy(Listing { items: [Simulated { action: "s3:PutObject", resource: "*", verdict: ExplicitDeny { layer: GuardRail }, statements: [], missing: [], organization_allows: Some(false), boundary_allows: None, across: None }], next: None })
            root@222222222222 SimulatePrincipalPolicy arn:aws:iam::222222222222:user/eve s3:GetObject
                SimulatePrincipalPolicy(Listing { items: [Simulated { action: "s3:GetObject", resource: "*", verdict: Allow, statements: [SimulatedStatement { label: Inline { owner_arn: "arn:aws:iam::222222222222:user/eve", name: "all" }, position: Some((Position { line: 2, column: 13 }, Position { line: 2, column: 58 })) }], missing: [], organization_allows: Some(true), boundary_allows: None, across: None }], next: None })
        "#]],
    );
}

/// Who may change guard rails in `mgr`'s place is `root`.
const MANAGER: &str = "quiet root CreateUser mgr
    quiet root CreateAccessKey mgr
    quiet root PutUserPolicy mgr all allow:organizations:*
    quiet root AttachGuardRail key4 222222222222
    quiet sync
    a: root DeleteUserPolicy mgr all
    b: mgr DetachGuardRail key4 222222222222
    b: may EVE s3:PutObject *
";

#[test]
fn a_guard_rail_stands_that_somebody_detached_who_might_not() {
    run(
        &format!(
            "{MANAGER}
            sync
            may EVE s3:PutObject *
            may EVE s3:GetObject *
            conflicts
            root Resolve guard_rail_attachment remove
            may EVE s3:PutObject *
            conflicts"
        ),
        expect![[r#"
            a: root DeleteUserPolicy mgr all
                done
            b: mgr DetachGuardRail key4 222222222222
                done
            b: may arn:aws:iam::222222222222:user/eve s3:PutObject *
                Allow
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                ExplicitDeny { layer: GuardRail }
            may arn:aws:iam::222222222222:user/eve s3:GetObject *
                Allow
            conflicts
                guard_rail_attachment: account 123456789012, SCP p-oposj7nxjcbk at 222222222222
                  node 1, 123456789012:root, AttachGuardRail: attached
                  node 2, 123456789012:user/mgr, DetachGuardRail: removed; doubted: its author's right was changed by DeleteUserPolicy, node 1
                  withheld: its allows; its denies still apply
                  1: organizations:AttachPolicy
                  remove: organizations:DetachPolicy
            root Resolve guard_rail_attachment remove
                done
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                Allow
            conflicts
                none
        "#]],
    );
}

#[test]
fn a_guard_rail_that_was_deleted_too_soon_denies_what_it_did() {
    run(
        &format!(
            "{MANAGER}
            b: root DeleteGuardRail key4
            sync
            may EVE s3:GetObject *
            may EVE s3:PutObject *
            may arn:aws:iam::222222222222:root s3:PutObject *
            root DetachGuardRail key4 222222222222
            may EVE s3:PutObject *
            root DetachGuardRail key4 222222222222"
        ),
        expect![[r#"
            a: root DeleteUserPolicy mgr all
                done
            b: mgr DetachGuardRail key4 222222222222
                done
            b: may arn:aws:iam::222222222222:user/eve s3:PutObject *
                Allow
            b: root DeleteGuardRail key4
                done
            may arn:aws:iam::222222222222:user/eve s3:GetObject *
                Allow
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                ExplicitDeny { layer: GuardRail }
            may arn:aws:iam::222222222222:root s3:PutObject *
                ExplicitDeny { layer: GuardRail }
            root DetachGuardRail key4 222222222222
                done
            may arn:aws:iam::222222222222:user/eve s3:PutObject *
                Allow
            root DetachGuardRail key4 222222222222
                Organization(NotAttached)
        "#]],
    );
}

#[test]
fn a_contested_guard_rail_is_attached_nowhere_before_it_is_settled() {
    run(
        "quiet sync
        a: root UpdateGuardRail key4 deny:ec2:*
        b: root DeleteGuardRail key4
        sync
        root AttachGuardRail key4 222222222222
        conflicts
        root Resolve guard_rail 1
        root AttachGuardRail key4 222222222222
        may EVE ec2:RunInstances *",
        expect![[r#"
            a: root UpdateGuardRail key4 deny:ec2:*
                DescribeGuardRail(Scp { id: "p-oposj7nxjcbk", arn: "arn:aws:organizations::123456789012:policy/o-emcrh5mqx5/service_control_policy/p-oposj7nxjcbk", name: "freeze", description: "", document: "{\"Version\":\"2012-10-17\",\"Statement\":\n            {\"Effect\":\"Deny\",\"Action\":\"ec2:*\",\"Resource\":\"*\"}}", managed: false })
            b: root DeleteGuardRail key4
                done
            root AttachGuardRail key4 222222222222
                ConcurrentModification { noun: Policy, name: "p-oposj7nxjcbk" }
            conflicts
                description: account 123456789012, description of SCP p-oposj7nxjcbk
                  node 1, 123456789012:root, CreateGuardRail: 
                  node 2, 123456789012:root, DeleteGuardRail: removed; doubted: its author is valid, but the call or one that it needed raced organizations:UpdatePolicy, node 1
                  withheld: nothing
                  1: organizations:UpdatePolicy
                guard_rail: account 123456789012, SCP p-oposj7nxjcbk
                  node 1, 123456789012:root, UpdateGuardRail: a document of 99 characters
                  node 2, 123456789012:root, DeleteGuardRail: removed; doubted: its author is valid, but the call or one that it needed raced organizations:UpdatePolicy, node 1
                  withheld: access unless all sides allow it and none denies it
                  1: organizations:CreatePolicy
                  remove: organizations:DeletePolicy
            root Resolve guard_rail 1
                done
            root AttachGuardRail key4 222222222222
                done
            may arn:aws:iam::222222222222:user/eve ec2:RunInstances *
                ExplicitDeny { layer: GuardRail }
        "#]],
    );
}

#[test]
fn policies_of_who_manages_may_ask_for_tags_of_guard_rails() {
    run(
        "quiet root TagGuardRail key4 Team=a
        root ListGuardRailTags key4
        quiet root CreateUser mgr
        quiet root CreateAccessKey mgr
        quiet root PutUserPolicy mgr all {\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"Allow\",\
        \"Action\":\"organizations:*\",\"Resource\":\"*\",\"Condition\":{\"StringEquals\":\
        {\"aws:ResourceTag/team\":\"a\"}}}}
        quiet sync
        quiet mgr UpdateGuardRail key4 deny:ec2:*
        a: root TagGuardRail key4 team=b
        b: root TagGuardRail key4 team=a
        sync
        mgr UpdateGuardRail key4 deny:ec2:*
        conflicts
        root Resolve guard_rail_tag 2
        quiet mgr UpdateGuardRail key4 deny:ec2:*
        root DeleteGuardRail key4
        root ListGuardRailTags key4",
        expect![[r#"
            root ListGuardRailTags key4
                ListGuardRailTags(Listing { items: [Tag { key: TagKey("Team"), value: TagValue("a") }], next: None })
            a: root TagGuardRail key4 team=b
                done
            b: root TagGuardRail key4 team=a
                done
            mgr UpdateGuardRail key4 deny:ec2:*
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/mgr is not authorized to perform: organizations:UpdatePolicy on resource: arn:aws:organizations::123456789012:policy/o-emcrh5mqx5/service_control_policy/p-oposj7nxjcbk because no identity-based policy allows the organizations:UpdatePolicy action" }
            conflicts
                guard_rail_tag: account 123456789012, tag of SCP p-oposj7nxjcbk team
                  node 1, 123456789012:root, TagGuardRail: team=b
                  node 2, 123456789012:root, TagGuardRail: team=a
                  withheld: access conditional on the tag
                  1: organizations:TagResource
                  2: organizations:TagResource
                  remove: organizations:UntagResource
                guard_rail: account 123456789012, SCP p-oposj7nxjcbk
                  node 1, 123456789012:root, CreateGuardRail: a document of 101 characters
                  node 1, 123456789012:user/mgr, UpdateGuardRail: a document of 99 characters; doubted: its author's right was changed by organizations:TagResource, node 2
                  withheld: access unless all sides allow it and none denies it
                  1: organizations:UpdatePolicy
                  2: organizations:UpdatePolicy
                  remove: organizations:DeletePolicy
            root Resolve guard_rail_tag 2
                done
            root DeleteGuardRail key4
                done
            root ListGuardRailTags key4
                Organization(NoPolicy)
        "#]],
    );
}

#[test]
fn nobody_is_told_what_would_get_past_a_guard_rail() {
    const UNLESS: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"s3:*",
        "Resource":"*","Condition":{"StringNotEquals":{"aws:RequestedRegion":"eu-west-1"}}}}"#;
    let mut history = History::new();
    history.run(SETUP);
    let unless = UNLESS.replace(char::is_whitespace, "");
    let explain = |history: &History| {
        let request = CheckRequest {
            principal: EVE.to_owned(),
            action: "s3:GetObject".to_owned(),
            resource: "*".to_owned(),
            context: Vec::new(),
        };
        let identity = &history.replicas[0].identity;
        identity::explain(identity, &history.accounts, history.now(), &request).unwrap()
    };
    history.run(&format!("root@222222222222 PutUserPolicy eve not {unless}"));
    let own = explain(&history);
    assert!(!own.near_misses.is_empty(), "{own:?}");
    history.run("root@222222222222 DeleteUserPolicy eve not");
    history.run(&format!(
        "root UpdateGuardRail key4 {unless}\nroot AttachGuardRail key4 222222222222"
    ));
    let by_guard_rail = explain(&history);
    assert!(!by_guard_rail.decision.is_allowed());
    assert_eq!(by_guard_rail.near_misses, []);
    history.run(&format!(
        "quiet root@222222222222 TagUser eve team=x
        sync
        a: root@222222222222 TagUser eve team=a
        b: root@222222222222 TagUser eve team=b
        sync
        root UpdateGuardRail key4 {}",
        unless.replace("aws:RequestedRegion", "aws:PrincipalTag/team")
    ));
    assert_eq!(explain(&history).contested_keys, Vec::<String>::new());
}

#[test]
fn who_joins_a_state_whose_doubts_are_settled_has_none() {
    let mut history = History::new();
    history.run(&format!(
        "{SETUP}sync
        a: root UpdateGuardRail key4 deny:iam:Tag*
        a: root AttachGuardRail key4 222222222222
        a: root DetachGuardRail key4 222222222222
        b: eve@222222222222 TagUser eve a=b"
    ));
    history.sync();
    assert!(history.replicas[0].kept().slots.iter().any(|slot| !slot.doubted.is_empty()));
    history.run("root@222222222222 TagUser eve a=c\nsync");
    let before = history.replicas[1].clone();
    history.run("collect");
    history.replicas[1] = before;
    let there = &history.replicas[0].identity;
    let snapshot = wire::snapshot::encode(there.state(), &there.keep().to_bytes());
    let Restored { state, doubts, newest: _ } = wire::snapshot::decode(&snapshot).unwrap();
    history.replicas[1].identity.join(state, doubts).unwrap();
    let [a, b] = &history.replicas;
    assert_eq!(a.identity.state().summary(), b.identity.state().summary());
    assert_eq!(a.kept(), b.kept());
    assert_eq!(a.identity.digest(), b.identity.digest());
}

#[test]
fn who_manages_is_not_doubted_by_guard_rails_however_they_arrive() {
    let mut history = History::new();
    history.run(&format!("{SETUP}sync"));
    let root = history.replicas[0].identity.organization().unwrap().root_id().to_owned();
    history.run(&format!("a: root AttachGuardRail key4 {root}"));
    history.run("b: root CreateUser new");
    let there = &history.replicas[0].identity;
    let snapshot = wire::snapshot::encode(there.state(), &there.keep().to_bytes());
    let Restored { state, doubts, newest: _ } = wire::snapshot::decode(&snapshot).unwrap();
    history.replicas[1].identity.join(state, doubts).unwrap();
    history.exchange();
    let [a, b] = &history.replicas;
    assert_eq!(a.identity.state().vector(), b.identity.state().vector());
    assert_eq!(a.identity.digest(), b.identity.digest());
}
