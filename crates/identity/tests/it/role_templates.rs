//! Roles that are made from a template.

use expect_test::{Expect, expect};
use identity::{Reply, iam::role_template::RoleTemplate};

use crate::{
    history::{History, check_history},
    parse::parse,
};

const AUDITOR: &str = "writ/AuditorRoleTemplate AuditorAccountId=222222222222";
const BUCKETS: &str = "writ/BucketWorkloadRoleTemplate RoleName=web AccountId=123456789012 \
                       Issuer=k8s.example.com Subject=system:serviceaccount:shop:web BucketNames=a,b";

/// What became of a role: its policies and trust.
fn check_made(call: &str, role: &str, expected: Expect) {
    let mut history = History::new();
    let made = history.run(&format!("root AcquireRole {call}"));
    assert!(made.contains("AcquireRole(Role {"), "{made}");
    let shown = format!(
        "root GetRole {role}
        root ListRolePolicies {role}
        root ListAttachedRolePolicies {role}"
    );
    expected.assert_eq(&history.run(&shown));
}

#[test]
fn a_template_makes_the_whole_role() {
    check_made(
        AUDITOR,
        "Auditor",
        expect![[r#"
        root GetRole Auditor
            GetRole(Role { id: AROA…, name: RoleName("Auditor"), path: Path("/audit/"), arn: Arn { text: "arn:aws:iam::123456789012:role/audit/Auditor", colons: [3, 7, 11, 12, 25] }, created: T, trust_policy: "{\n  \"Version\": \"2012-10-17\",\n  \"Statement\": {\n    \"Effect\": \"Allow\",\n    \"Principal\": {\"AWS\": \"arn:aws:iam::222222222222:root\"},\n    \"Action\": \"sts:AssumeRole\",\n    \"Condition\": {\"Bool\": {\"aws:MultiFactorAuthPresent\": \"true\"}}\n  }\n}", description: Some("Lets the account 222222222222 read this one."), max_session_duration: MaxSessionDuration(3600), boundary: Some("arn:aws:iam::aws:policy/ReadOnlyAccess"), tags: [Tag { key: TagKey("auditor"), value: TagValue("222222222222") }, Tag { key: TagKey("purpose"), value: TagValue("audit") }], last_used: None, source: Some(RoleSource { template: "arn:aws:iam::aws:role-template/writ/AuditorRoleTemplate:1", minor_version: 0 }) })
        root ListRolePolicies Auditor
            ListRolePolicies(Listing { items: [], next: None })
        root ListAttachedRolePolicies Auditor
            ListAttachedRolePolicies(Listing { items: [AttachedPolicy { arn: "arn:aws:iam::aws:policy/ReadOnlyAccess", name: "ReadOnlyAccess" }], next: None })
    "#]],
    );
    check_made(
        BUCKETS,
        "web",
        expect![[r#"
        root GetRole web
            GetRole(Role { id: AROA…, name: RoleName("web"), path: Path("/workload/"), arn: Arn { text: "arn:aws:iam::123456789012:role/workload/web", colons: [3, 7, 11, 12, 25] }, created: T, trust_policy: "{\n  \"Version\": \"2012-10-17\",\n  \"Statement\": {\n    \"Effect\": \"Allow\",\n    \"Principal\": {\"Federated\": \"arn:aws:iam::123456789012:oidc-provider/k8s.example.com\"},\n    \"Action\": \"sts:AssumeRoleWithWebIdentity\",\n    \"Condition\": {\n      \"StringEquals\": {\"k8s.example.com:aud\": \"sts.amazonaws.com\", \"k8s.example.com:sub\": \"system:serviceaccount:shop:web\"}\n    }\n  }\n}", description: Some("Lets system:serviceaccount:shop:web use its buckets."), max_session_duration: MaxSessionDuration(3600), boundary: None, tags: [], last_used: None, source: Some(RoleSource { template: "arn:aws:iam::aws:role-template/writ/BucketWorkloadRoleTemplate:1", minor_version: 0 }) })
        root ListRolePolicies web
            ListRolePolicies(Listing { items: ["Buckets"], next: None })
        root ListAttachedRolePolicies web
            ListAttachedRolePolicies(Listing { items: [], next: None })
    "#]],
    );
    check_made(
        "iam.amazonaws.com/PowerUserRoleTemplate AWSServiceName=lambda.amazonaws.com",
        "PowerUserRole",
        expect![[r#"
            root GetRole PowerUserRole
                GetRole(Role { id: AROA…, name: RoleName("PowerUserRole"), path: Path("/"), arn: Arn { text: "arn:aws:iam::123456789012:role/PowerUserRole", colons: [3, 7, 11, 12, 25] }, created: T, trust_policy: "{\n  \"Version\": \"2012-10-17\",\n  \"Statement\": {\n    \"Effect\": \"Allow\",\n    \"Principal\": {\"Service\": \"lambda.amazonaws.com\"},\n    \"Action\": \"sts:AssumeRole\"\n  }\n}", description: Some("Power user role for lambda.amazonaws.com"), max_session_duration: MaxSessionDuration(3600), boundary: None, tags: [], last_used: None, source: Some(RoleSource { template: "arn:aws:iam::aws:role-template/iam.amazonaws.com/PowerUserRoleTemplate:1", minor_version: 0 }) })
            root ListRolePolicies PowerUserRole
                ListRolePolicies(Listing { items: [], next: None })
            root ListAttachedRolePolicies PowerUserRole
                ListAttachedRolePolicies(Listing { items: [AttachedPolicy { arn: "arn:aws:iam::aws:policy/PowerUserAccess", name: "PowerUserAccess" }], next: None })
        "#]],
    );
}

#[test]
fn a_workload_has_the_buckets_that_were_named() {
    check_history(
        &format!(
            "quiet root AcquireRole {BUCKETS}
            may arn:aws:iam::123456789012:role/workload/web s3:GetObject arn:aws:s3:::a/x
            may arn:aws:iam::123456789012:role/workload/web s3:ListBucket arn:aws:s3:::b
            may arn:aws:iam::123456789012:role/workload/web s3:GetObject arn:aws:s3:::c/x
            may arn:aws:iam::123456789012:role/workload/web s3:DeleteBucket arn:aws:s3:::a"
        ),
        expect![[r#"
            may arn:aws:iam::123456789012:role/workload/web s3:GetObject arn:aws:s3:::a/x
                Allow
            may arn:aws:iam::123456789012:role/workload/web s3:ListBucket arn:aws:s3:::b
                Allow
            may arn:aws:iam::123456789012:role/workload/web s3:GetObject arn:aws:s3:::c/x
                ImplicitDeny { layer: Identity }
            may arn:aws:iam::123456789012:role/workload/web s3:DeleteBucket arn:aws:s3:::a
                ImplicitDeny { layer: Identity }
        "#]],
    );
}

#[test]
fn what_does_not_fit_the_template_is_refused() {
    check_history(
        "root GetRoleTemplateVersion writ/AuditorRoleTemplate 1
        root GetRoleTemplateVersion writ/Other
        root GetRoleTemplateVersion arn:aws:iam::123456789012:role-template/writ/AuditorRoleTemplate:1
        root AcquireRole writ/AuditorRoleTemplate
        root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=1
        root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=1,2
        root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=222222222222 Other=a
        root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=222222222222 RoleName=a/b
        root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=\"
        root AcquireRole writ/BucketWorkloadRoleTemplate RoleName=web AccountId=123456789012 \
           Issuer=k8s.example.com Subject=web BucketNames=*
        root AcquireRole writ/BucketWorkloadRoleTemplate RoleName=web AccountId=123456789012 \
           Issuer=k8s.example.com Subject=${aws:username} BucketNames=a",
        expect![[r#"
            root GetRoleTemplateVersion writ/AuditorRoleTemplate 1
                NoSuchEntity { noun: RoleTemplate, name: "arn:aws:iam::aws:role-template/writ/AuditorRoleTemplate:1" }
            root GetRoleTemplateVersion writ/Other
                NoSuchEntity { noun: RoleTemplate, name: "arn:aws:iam::aws:role-template/writ/Other:1" }
            root GetRoleTemplateVersion arn:aws:iam::123456789012:role-template/writ/AuditorRoleTemplate:1
                RoleTemplate(Account)
            root AcquireRole writ/AuditorRoleTemplate
                RoleTemplate(Missing { name: "AuditorAccountId" })
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=1
                MalformedPolicyDocument { problem: InvalidPrincipal { kind: "AWS", value: "arn:aws:iam::1:root" }, position: Some(Position { line: 5, column: 26 }), detail: "line 5, column 26: invalid principal `arn:aws:iam::1:root`; expected `*`, a 12-digit account id, or a principal's ARN without wildcards" }
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=1,2
                RoleTemplate(Count { name: "AuditorAccountId", count: 2 })
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=222222222222 Other=a
                RoleTemplate(Unknown { name: "Other" })
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=222222222222 RoleName=a/b
                RoleTemplate(Malformed { part: "name" })
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId="
                RoleTemplate(Malformed { part: "tag" })
            root AcquireRole writ/BucketWorkloadRoleTemplate RoleName=web AccountId=123456789012 Issuer=k8s.example.com Subject=web BucketNames=*
                RoleTemplate(Value { name: "BucketNames" })
            root AcquireRole writ/BucketWorkloadRoleTemplate RoleName=web AccountId=123456789012 Issuer=k8s.example.com Subject=${aws:username} BucketNames=a
                RoleTemplate(Value { name: "Subject" })
        "#]],
    );
}

#[test]
fn a_role_is_given_again_as_long_as_it_is_as_it_was_made() {
    check_history(
        &format!(
            "quiet root AcquireRole {AUDITOR}
            quiet root UpdateRole Auditor 7200 other
            root AcquireRole {AUDITOR}
            root AcquireRole {AUDITOR} RoleName=AUDITOR
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=123456789012
            quiet root TagRole Auditor purpose=other
            root AcquireRole {AUDITOR}
            quiet root TagRole Auditor purpose=audit
            quiet root AttachRolePolicy Auditor aws/AdministratorAccess
            root AcquireRole {AUDITOR}
            quiet root DetachRolePolicy Auditor aws/AdministratorAccess
            quiet root PutRolePolicy Auditor in allow:s3:*
            root AcquireRole {AUDITOR}
            quiet root DeleteRolePolicy Auditor in
            quiet root DeleteRolePermissionsBoundary Auditor
            root AcquireRole {AUDITOR}
            quiet root PutRolePermissionsBoundary Auditor aws/ReadOnlyAccess
            quiet root UpdateAssumeRolePolicy Auditor trust:222222222222
            root AcquireRole {AUDITOR}
            quiet root CreateRole other trust:123456789012
            root AcquireRole {AUDITOR} RoleName=other"
        ),
        expect![[r#"
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=222222222222
                AcquireRole(Role { id: AROA…, name: RoleName("Auditor"), path: Path("/audit/"), arn: Arn { text: "arn:aws:iam::123456789012:role/audit/Auditor", colons: [3, 7, 11, 12, 25] }, created: T, trust_policy: "{\n  \"Version\": \"2012-10-17\",\n  \"Statement\": {\n    \"Effect\": \"Allow\",\n    \"Principal\": {\"AWS\": \"arn:aws:iam::222222222222:root\"},\n    \"Action\": \"sts:AssumeRole\",\n    \"Condition\": {\"Bool\": {\"aws:MultiFactorAuthPresent\": \"true\"}}\n  }\n}", description: Some("other"), max_session_duration: MaxSessionDuration(7200), boundary: Some("arn:aws:iam::aws:policy/ReadOnlyAccess"), tags: [Tag { key: TagKey("auditor"), value: TagValue("222222222222") }, Tag { key: TagKey("purpose"), value: TagValue("audit") }], last_used: None, source: None })
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=222222222222 RoleName=AUDITOR
                RoleTemplate(OtherValues { name: "AUDITOR" })
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=123456789012
                RoleTemplate(OtherValues { name: "Auditor" })
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=222222222222
                RoleTemplate(Modified { name: "Auditor" })
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=222222222222
                RoleTemplate(Modified { name: "Auditor" })
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=222222222222
                RoleTemplate(Modified { name: "Auditor" })
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=222222222222
                RoleTemplate(Modified { name: "Auditor" })
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=222222222222
                RoleTemplate(Modified { name: "Auditor" })
            root AcquireRole writ/AuditorRoleTemplate AuditorAccountId=222222222222 RoleName=other
                RoleTemplate(OtherRole { name: "other" })
        "#]],
    );
}

/// May only make roles from one template; `DENIED` stands for what is denied besides.
const MAKER: &str = "quiet root CreateUser bob
    quiet root PutUserPolicy bob template {\"Version\":\"2012-10-17\",\"Statement\":[\
       {\"Effect\":\"Allow\",\"Action\":\"iam:GetRoleTemplateVersion\",\"Resource\":\"*\"},\
       {\"Effect\":\"Allow\",\"Action\":\"iam:*Role*\",\"Resource\":\"*\",\"Condition\":{\"ArnEquals\":{\
       \"iam:RoleTemplateARN\":\"arn:aws:iam::aws:role-template/writ/AuditorRoleTemplate:1\"}}},\
       {\"Effect\":\"Deny\",\"Action\":\"DENIED\",\"Resource\":\"*\",\"Condition\":CONDITION}]}
";

fn check_maker(denied: &str, condition: &str, steps: &str, expected: Expect) {
    let setup = MAKER.replace("DENIED", denied).replace("CONDITION", condition);
    check_history(&format!("{setup}{steps}"), expected);
}

#[test]
fn who_may_use_one_template_may_make_no_other_role() {
    let steps = format!(
        "bob AcquireRole {BUCKETS}
        bob CreateRole other trust:123456789012
        quiet bob AcquireRole {AUDITOR}
        bob GetRole Auditor
        bob AttachRolePolicy Auditor aws/AdministratorAccess"
    );
    check_maker(
        "s3:*",
        "{}",
        &steps,
        expect![[r#"
        bob AcquireRole writ/BucketWorkloadRoleTemplate RoleName=web AccountId=123456789012 Issuer=k8s.example.com Subject=system:serviceaccount:shop:web BucketNames=a,b
            AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: iam:CreateRole on resource: arn:aws:iam::123456789012:role/workload/web because no identity-based policy allows the iam:CreateRole action" }
        bob CreateRole other trust:123456789012
            AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: iam:CreateRole on resource: arn:aws:iam::123456789012:role/other because no identity-based policy allows the iam:CreateRole action" }
        bob GetRole Auditor
            AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: iam:GetRole on resource: arn:aws:iam::123456789012:role/audit/Auditor because no identity-based policy allows the iam:GetRole action" }
        bob AttachRolePolicy Auditor aws/AdministratorAccess
            AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: iam:AttachRolePolicy on resource: arn:aws:iam::123456789012:role/audit/Auditor because no identity-based policy allows the iam:AttachRolePolicy action" }
    "#]],
    );
}

#[test]
fn each_call_that_would_make_the_role_can_be_denied() {
    let steps = format!("bob AcquireRole {AUDITOR}");
    let all = [
        ("iam:GetRoleTemplateVersion", "{}"),
        ("iam:CreateRole", "{\"StringEquals\":{\"aws:RequestTag/purpose\":\"audit\"}}"),
        ("iam:TagRole", "{}"),
        (
            "iam:AttachRolePolicy",
            "{\"ArnEquals\":{\"iam:PolicyARN\":\"arn:aws:iam::aws:policy/ReadOnlyAccess\"}}",
        ),
        ("iam:AttachRolePolicy", "{\"StringEquals\":{\"aws:ResourceTag/purpose\":\"audit\"}}"),
        (
            "iam:AttachRolePolicy",
            "{\"ArnEquals\":{\"iam:PermissionsBoundary\":\"arn:aws:iam::aws:policy/ReadOnlyAccess\"}}",
        ),
    ];
    for (action, condition) in all {
        let mut history = History::new();
        history.run(&MAKER.replace("DENIED", action).replace("CONDITION", condition));
        let said = history.run(&steps);
        assert!(said.contains(&format!("not authorized to perform: {action}")), "{said}");
        // Nothing of it was made.
        assert!(history.run("root GetRole Auditor").contains("NoSuchEntity"));
    }
}

#[test]
fn whoever_may_not_see_a_role_does_not_learn_that_it_is_there() {
    let mut history = History::new();
    history.run(&format!("root AcquireRole {AUDITOR}"));
    history.run(&MAKER.replace("DENIED", "iam:*Role").replace("CONDITION", "{}"));
    let there = history.run(&format!("bob AcquireRole {AUDITOR}"));
    let absent = history.run(&format!("bob AcquireRole {AUDITOR} RoleName=absent"));
    let last = |said: &str| said.lines().last().unwrap().replace("absent", "Auditor");
    assert_eq!(last(&there), last(&absent));
}

#[test]
fn released_templates_are_as_they_were() {
    let mut history = History::new();
    let mut text = String::new();
    for name in [
        "iam.amazonaws.com/PowerUserRoleTemplate",
        "writ/AuditorRoleTemplate",
        "writ/BucketWorkloadRoleTemplate",
    ] {
        let call = parse("GetRoleTemplateVersion", &[name], &[]);
        let Ok(Reply::GetRoleTemplateVersion(template)) = history.call(0, "root", &call) else {
            panic!("{name}")
        };
        let template: &RoleTemplate = template;
        text += &format!("{template:#?}\n");
    }
    expect_test::expect_file!["../../testdata/role-templates.out"].assert_eq(&text);
}
