//! What the management account does for the root user of another.

use expect_test::expect;

use crate::history::{History, check_history};

/// `222222222222` is a member; its root has a key, a certificate and an MFA device.
const SETUP: &str = "quiet root CreateUser bob
    quiet root AttachUserPolicy bob aws/AdministratorAccess
    quiet root CreateAccessKey bob
    quiet root@222222222222 CreateAccessKey
    quiet root@222222222222 UploadSigningCertificate - certificate-1.pem
    quiet root@222222222222 CreateVirtualMFADevice phone
    quiet root@222222222222 CreateUser eve
    quiet root@222222222222 CreateAccessKey eve
";

fn run(steps: &str, expected: expect_test::Expect) {
    check_history(&format!("{SETUP}{steps}"), expected);
}

#[test]
fn features_are_switched_by_the_management_account_alone() {
    run(
        "root ListOrganizationsFeatures
        root EnableOrganizationsRootSessions
        root EnableOrganizationsRootCredentialsManagement
        root DisableOrganizationsRootSessions
        root ListOrganizationsFeatures
        root@222222222222 EnableOrganizationsRootSessions
        root@222222222222 ListOrganizationsFeatures",
        expect![[r#"
            root ListOrganizationsFeatures
                ListOrganizationsFeatures(EnabledFeatures { organization: "o-emcrh5mqx5", features: [] })
            root EnableOrganizationsRootSessions
                ListOrganizationsFeatures(EnabledFeatures { organization: "o-emcrh5mqx5", features: [Sessions] })
            root EnableOrganizationsRootCredentialsManagement
                ListOrganizationsFeatures(EnabledFeatures { organization: "o-emcrh5mqx5", features: [CredentialsManagement, Sessions] })
            root DisableOrganizationsRootSessions
                ListOrganizationsFeatures(EnabledFeatures { organization: "o-emcrh5mqx5", features: [CredentialsManagement] })
            root ListOrganizationsFeatures
                ListOrganizationsFeatures(EnabledFeatures { organization: "o-emcrh5mqx5", features: [CredentialsManagement] })
            root@222222222222 EnableOrganizationsRootSessions
                Organization(NotManagement)
            root@222222222222 ListOrganizationsFeatures
                Organization(NotManagement)
        "#]],
    );
}

#[test]
fn a_feature_that_was_switched_off_and_on_at_once_is_off() {
    run(
        "root EnableOrganizationsRootCredentialsManagement
        open audit bob AssumeRoot 222222222222 IAMAuditRootUserCredentials
        sync
        a: root DisableOrganizationsRootCredentialsManagement
        b: root EnableOrganizationsRootCredentialsManagement
        b: audit GetUser
        sync
        root ListOrganizationsFeatures
        audit GetUser
        conflicts
        root Resolve root_access_feature 2
        root ListOrganizationsFeatures",
        expect![[r#"
            root EnableOrganizationsRootCredentialsManagement
                ListOrganizationsFeatures(EnabledFeatures { organization: "o-emcrh5mqx5", features: [CredentialsManagement] })
            open audit bob AssumeRoot 222222222222 IAMAuditRootUserCredentials
                opened
            a: root DisableOrganizationsRootCredentialsManagement
                ListOrganizationsFeatures(EnabledFeatures { organization: "o-emcrh5mqx5", features: [] })
            b: root EnableOrganizationsRootCredentialsManagement
                ListOrganizationsFeatures(EnabledFeatures { organization: "o-emcrh5mqx5", features: [CredentialsManagement] })
            b: audit GetUser
                GetUser(Root { arn: Arn { text: "arn:aws:iam::222222222222:root", colons: [3, 7, 11, 12, 25] }, created: T, password_last_used: None })
            root ListOrganizationsFeatures
                ListOrganizationsFeatures(EnabledFeatures { organization: "o-emcrh5mqx5", features: [] })
            audit GetUser
                InvalidClientTokenId
            conflicts
                root_access_feature: account 123456789012, feature RootCredentialsManagement
                  node 1, 123456789012:root, DisableOrganizationsRootCredentialsManagement: removed
                  node 2, 123456789012:root, EnableOrganizationsRootCredentialsManagement: on
                  withheld: the feature, and sessions that depend on it
                  2: iam:EnableOrganizationsRootCredentialsManagement
                  remove: iam:DisableOrganizationsRootCredentialsManagement
            root Resolve root_access_feature 2
                done
            root ListOrganizationsFeatures
                ListOrganizationsFeatures(EnabledFeatures { organization: "o-emcrh5mqx5", features: [CredentialsManagement] })
        "#]],
    );
}

#[test]
fn a_session_does_its_task_and_nothing_else() {
    run(
        "quiet root EnableOrganizationsRootCredentialsManagement
        open audit bob AssumeRoot 222222222222 IAMAuditRootUserCredentials
        open create bob AssumeRoot 222222222222 IAMCreateRootUserPassword
        open delete bob AssumeRoot arn:aws:iam::222222222222:root IAMDeleteRootUserCredentials
        audit GetCallerIdentity
        audit GetUser
        audit ListAccessKeys
        audit ListSigningCertificates
        audit GetLoginProfile
        audit ListUsers
        audit ListAccessKeys eve
        audit DeleteAccessKey - key2
        audit AssumeRoot 222222222222 IAMAuditRootUserCredentials
        create CreateLoginProfile
        create CreateLoginProfile 222222222222 Correct1horse
        create CreateAccessKey
        audit GetLoginProfile
        delete DeleteLoginProfile
        delete DeleteAccessKey - key2
        delete DeleteAccessKey eve key5
        delete DeleteSigningCertificate - key3
        auth key2",
        expect![[r#"
            open audit bob AssumeRoot 222222222222 IAMAuditRootUserCredentials
                opened
            open create bob AssumeRoot 222222222222 IAMCreateRootUserPassword
                opened
            open delete bob AssumeRoot arn:aws:iam::222222222222:root IAMDeleteRootUserCredentials
                opened
            audit GetCallerIdentity
                GetCallerIdentity(CallerIdentity { user_id: "222222222222", account: 222222222222, arn: Arn { text: "arn:aws:iam::222222222222:root", colons: [3, 7, 11, 12, 25] } })
            audit GetUser
                GetUser(Root { arn: Arn { text: "arn:aws:iam::222222222222:root", colons: [3, 7, 11, 12, 25] }, created: T, password_last_used: None })
            audit ListAccessKeys
                ListAccessKeys(Listing { items: [AccessKey { user: None, id: AKIA…, status: Active, created: T }], next: None })
            audit ListSigningCertificates
                ListSigningCertificates(Listing { items: [SigningCertificate { user: None, id: "N3H2CPY6P4SGR7Y7ZMMAMY7VYAHAYSE6", body: "-----BEGIN CERTIFICATE-----\nMIICvjCCAaYCARAwDQYJKoZIhvcNAQELBQAwJDEiMCAGA1UEAwwZY2VydGlmaWNh\ndGUtMS5leGFtcGxlLmNvbTAgFw0yMDAxMDEwMDAwMDBaGA8yMTIwMDEwMTAwMDAw\nMFowJDEiMCAGA1UEAwwZY2VydGlmaWNhdGUtMS5leGFtcGxlLmNvbTCCASIwDQYJ\nKoZIhvcNAQEBBQADggEPADCCAQoCggEBAMOOhgEeM3Y7Mvpn86cOv6Hj+zehciU7\nD3l1pPO2K/OhxoyfkdoWc5ZOXCBURunvG8tMFy+TxslAruYdGzXSXYjL179yupZH\nS3Ewso8kxp14ZV6HyTusmvIyL37nJdgYno5u4kgUxCYNcE2YdLKtNALkI/Z5rMs1\nS8ACNayW5xBrKqEX/M1ooIv9TncJb3yh1Y5GbOycw1J0LzGsppa2rjyk7C334P65\nJ337wFHkBN5EMk8/NAJ2qYDJqeUmeNnYeeoveZXW+oSn29grQI7ypsNOPKPJZJnr\nKQujonPgB27LPEcAl/+HGSZ/cWveEegCgu5IGGyv/6/CqLUMLSKZvXkCAwEAATAN\nBgkqhkiG9w0BAQsFAAOCAQEAuINt3O+smLDq5R4mPrrxOvQ7AUoecjKR1+1UxzhH\ntZNPHcmf52CHUH8jlaLI4M3qY9ZFkdDIBnAO+KRETttDogUCRQHBIKlGjYzZIAeR\nAumxMfV+R251BzLjcHUypMaqKU71TiSweflegw2J7v2I0kMluc39oPH7usl10XRd\nA4n3ORbrYSYtH0LjVDby8TFwxU4wsm6HcordTSZjMNy9r59smHvfRuGKzrPbc/Ph\n7svDnzeo/lqTom+XWW+IzecgUAR0We2Prw9tKW8FSQxg5RE0cCPhvgfXSa3jmipA\nHAlnelx2dB5xWNs7nj5ZRYsRDztOjHnm/p46rPa+7EAZEQ==\n-----END CERTIFICATE-----", status: Active, uploaded: T }], next: None })
            audit GetLoginProfile
                NoSuchEntity { noun: LoginProfile, name: "222222222222" }
            audit ListUsers
                AccessDenied { message: "User: arn:aws:iam::222222222222:root is not authorized to perform: iam:ListUsers on resource: arn:aws:iam::222222222222:user/ because no session policy allows the iam:ListUsers action" }
            audit ListAccessKeys eve
                AccessDenied { message: "User: arn:aws:iam::222222222222:root is not authorized to perform: iam:ListAccessKeys on resource: arn:aws:iam::222222222222:user/eve because no session policy allows the iam:ListAccessKeys action" }
            audit DeleteAccessKey - key2
                AccessDenied { message: "User: arn:aws:iam::222222222222:root is not authorized to perform: iam:DeleteAccessKey on resource: arn:aws:iam::222222222222:root because no session policy allows the iam:DeleteAccessKey action" }
            audit AssumeRoot 222222222222 IAMAuditRootUserCredentials
                AccessDenied { message: "User: arn:aws:iam::222222222222:root is not authorized to perform: sts:AssumeRoot on resource: arn:aws:iam::222222222222:root because no session policy allows the sts:AssumeRoot action" }
            create CreateLoginProfile
                CreateLoginProfile(LoginProfile { user: UserName("222222222222"), created: T, reset: NotRequired })
            create CreateLoginProfile 222222222222 Correct1horse
                AccessDenied { message: "User: arn:aws:iam::222222222222:root is not authorized to perform: iam:CreateLoginProfile on resource: arn:aws:iam::222222222222:user/222222222222 because no session policy allows the iam:CreateLoginProfile action" }
            create CreateAccessKey
                AccessDenied { message: "User: arn:aws:iam::222222222222:root is not authorized to perform: iam:CreateAccessKey on resource: arn:aws:iam::222222222222:root because no session policy allows the iam:CreateAccessKey action" }
            audit GetLoginProfile
                GetLoginProfile(LoginProfile { user: UserName("222222222222"), created: T, reset: NotRequired })
            delete DeleteLoginProfile
                done
            delete DeleteAccessKey - key2
                done
            delete DeleteAccessKey eve key5
                AccessDenied { message: "User: arn:aws:iam::222222222222:root is not authorized to perform: iam:DeleteAccessKey on resource: arn:aws:iam::222222222222:user/eve because no session policy allows the iam:DeleteAccessKey action" }
            delete DeleteSigningCertificate - key3
                done
            auth key2
                no
        "#]],
    );
}

#[test]
fn who_may_not_is_refused_as_by_policies_and_told_no_more() {
    run(
        "bob AssumeRoot 222222222222 IAMAuditRootUserCredentials
        quiet root EnableOrganizationsRootCredentialsManagement
        root AssumeRoot 222222222222 IAMAuditRootUserCredentials
        bob AssumeRoot 123456789012 IAMAuditRootUserCredentials
        bob AssumeRoot 333333333333 IAMAuditRootUserCredentials
        bob AssumeRoot nobody IAMAuditRootUserCredentials
        bob AssumeRoot 222222222222 S3UnlockBucketPolicy
        bob AssumeRoot 222222222222 Everything
        quiet root CreateUser ann
        quiet root CreateAccessKey ann
        ann AssumeRoot 222222222222 IAMAuditRootUserCredentials",
        expect![[r#"
            bob AssumeRoot 222222222222 IAMAuditRootUserCredentials
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: sts:AssumeRoot on resource: arn:aws:iam::222222222222:root" }
            root AssumeRoot 222222222222 IAMAuditRootUserCredentials
                AccessDenied { message: "User: arn:aws:iam::123456789012:root is not authorized to perform: sts:AssumeRoot on resource: arn:aws:iam::222222222222:root" }
            bob AssumeRoot 123456789012 IAMAuditRootUserCredentials
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: sts:AssumeRoot on resource: arn:aws:iam::123456789012:root" }
            bob AssumeRoot 333333333333 IAMAuditRootUserCredentials
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: sts:AssumeRoot on resource: arn:aws:iam::333333333333:root" }
            bob AssumeRoot nobody IAMAuditRootUserCredentials
                Organization(TargetPrincipal)
            bob AssumeRoot 222222222222 S3UnlockBucketPolicy
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: sts:AssumeRoot on resource: arn:aws:iam::222222222222:root" }
            bob AssumeRoot 222222222222 Everything
                Organization(TaskPolicy)
            ann AssumeRoot 222222222222 IAMAuditRootUserCredentials
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/ann is not authorized to perform: sts:AssumeRoot on resource: arn:aws:iam::222222222222:root because no identity-based policy allows the sts:AssumeRoot action" }
        "#]],
    );
}

#[test]
fn a_session_ends_with_what_it_rests_on() {
    let open = "quiet root EnableOrganizationsRootCredentialsManagement
        quiet open audit bob AssumeRoot 222222222222 IAMAuditRootUserCredentials
        audit GetUser";
    for end in [
        "root DisableOrganizationsRootCredentialsManagement",
        "root UpdateAccessKey bob key1 Inactive",
        "root DeleteAccessKey bob key1",
    ] {
        let mut history = History::new();
        let said = history.run(&format!("{SETUP}{open}"));
        assert!(said.contains("GetUser(Root"), "{said}");
        let said = history.run(&format!("quiet {end}\naudit GetUser"));
        assert!(said.contains("InvalidClientTokenId"), "{end}: {said}");
    }
}

#[test]
fn the_summary_tells_the_version_of_sts_tokens() {
    let mut history = History::new();
    let version = |history: &mut History| {
        let said = history.run("root GetAccountSummary");
        said.split("GlobalEndpointTokenVersion\": ").nth(1).unwrap()[..1].to_owned()
    };
    assert_eq!(version(&mut history), "1");
    history.run("root SetSecurityTokenServicePreferences v2Token");
    assert_eq!(version(&mut history), "2");
    // Of two that were set at once neither counts.
    history.run("sync");
    history.run("a: root SetSecurityTokenServicePreferences v1Token");
    history.run("b: root SetSecurityTokenServicePreferences v2Token");
    history.run("sync");
    assert_eq!(version(&mut history), "1");
}
