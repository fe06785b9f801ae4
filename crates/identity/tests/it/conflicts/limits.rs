//! Each limit that two nodes pass together though both keep to it.

use expect_test::expect;
use identity::{Error, Quota};

use crate::history::{History, check_history};

/// What an owner may have only so many of.
struct Limited {
    quota: Quota,
    /// Makes the owner.
    setup: &'static str,
    /// How many there are then.
    there: usize,
    /// Gives it the `#`th.
    give: &'static str,
    /// The conflict in words.
    shown: &'static str,
    /// What settles it.
    action: &'static str,
    /// A call of that, which takes the first away.
    take: &'static str,
}

const BOB: &str = "root CreateUser bob";

const LIMITED: [Limited; 11] = [
    Limited {
        quota: Quota::AccessKeysPerUser,
        setup: BOB,
        there: 0,
        give: "root CreateAccessKey bob",
        shown: "user bob, access keys (at most 2)",
        action: "iam:DeleteAccessKey",
        take: "root DeleteAccessKey bob key1",
    },
    Limited {
        quota: Quota::SshPublicKeysPerUser,
        setup: BOB,
        there: 0,
        give: "root UploadSSHPublicKey bob ssh-#.pub",
        shown: "user bob, SSH public keys (at most 5)",
        action: "iam:DeleteSSHPublicKey",
        take: "root DeleteSSHPublicKey bob key1",
    },
    Limited {
        quota: Quota::SigningCertificatesPerUser,
        setup: BOB,
        there: 0,
        give: "root UploadSigningCertificate bob certificate-#.pem",
        shown: "user bob, signing certificates (at most 2)",
        action: "iam:DeleteSigningCertificate",
        take: "root DeleteSigningCertificate bob key1",
    },
    Limited {
        quota: Quota::ServiceCredentialsPerUser,
        setup: "root CreateUser bob
            root CreateServiceSpecificCredential bob cassandra
            root CreateServiceSpecificCredential bob cassandra",
        there: 0,
        give: "root CreateServiceSpecificCredential bob codecommit",
        shown: "user bob, service-specific credentials for one service (at most 2)",
        action: "iam:DeleteServiceSpecificCredential",
        take: "root DeleteServiceSpecificCredential bob key3",
    },
    Limited {
        quota: Quota::MfaDevicesPerUser,
        setup: BOB,
        there: 0,
        give: "root CreateVirtualMFADevice d#
            root EnableMFADevice bob d# key#@1 key#@2",
        shown: "user bob, MFA devices (at most 8)",
        action: "iam:DeactivateMFADevice",
        take: "root DeactivateMFADevice bob d1",
    },
    Limited {
        quota: Quota::TagsPerEntity,
        setup: "root CreatePolicy P allow:s3:*",
        there: 0,
        give: "root TagPolicy P k#=v",
        shown: "policy P, tags (at most 50)",
        action: "iam:UntagPolicy",
        take: "root UntagPolicy P k1",
    },
    Limited {
        quota: Quota::RolesPerInstanceProfile,
        setup: "root CreateInstanceProfile p",
        there: 0,
        give: "root CreateRole r# trust:123456789012
            root AddRoleToInstanceProfile p r#",
        shown: "instance profile p, roles (at most 1)",
        action: "iam:RemoveRoleFromInstanceProfile",
        take: "root RemoveRoleFromInstanceProfile p r1",
    },
    Limited {
        quota: Quota::ClientIdsPerOidcProvider,
        setup: "root CreateOpenIDConnectProvider idp.example.com",
        there: 0,
        give: "root AddClientIDToOpenIDConnectProvider idp.example.com c#",
        shown: "OpenID Connect provider idp.example.com, client ids (at most 100)",
        action: "iam:RemoveClientIDFromOpenIDConnectProvider",
        take: "root RemoveClientIDFromOpenIDConnectProvider idp.example.com c1",
    },
    Limited {
        quota: Quota::PrivateKeysPerSamlProvider,
        setup: "root CreateSAMLProvider idp metadata-1.xml key:certificate-1.key",
        there: 1,
        give: "root UpdateSAMLProvider idp key:certificate-2.key",
        shown: "SAML provider idp, private keys (at most 2)",
        action: "iam:UpdateSAMLProvider",
        take: "root UpdateSAMLProvider idp nokey:key1",
    },
    Limited {
        quota: Quota::GuardRailsPerTarget,
        // Full access is attached.
        setup: "",
        there: 1,
        give: "root CreateGuardRail g# deny:s3:Put*
            root AttachGuardRail key# 222222222222",
        shown: "account 123456789012, guard rails (at most 5)",
        action: "organizations:DetachPolicy",
        take: "root DetachGuardRail key1 222222222222",
    },
    Limited {
        quota: Quota::TagsPerEntity,
        setup: "root CreateGuardRail freeze deny:s3:Put*
            root CreateGuardRail other deny:s3:Put* k1=v k2=v",
        there: 0,
        give: "root TagGuardRail key1 k#=v",
        shown: "account 123456789012, tags of one guard rail (at most 50)",
        action: "organizations:UntagResource",
        take: "root UntagGuardRail key1 k1",
    },
];

#[test]
fn what_two_nodes_gave_too_many_of_is_shown_and_taken_away() {
    for Limited { quota, setup, there, give, shown, action, take } in LIMITED {
        let mut history = History::new();
        let give = |history: &mut History, node: &str, number: usize| {
            let give = give.replace('#', &number.to_string());
            let steps = give.lines().map(|line| format!("{node}: {}\n", line.trim()));
            history.run(&steps.collect::<String>())
        };
        history.run(setup);
        let last = quota.max() - there;
        for number in 1..last {
            give(&mut history, "a", number);
        }
        assert_eq!(history.run("sync\nconflicts"), "conflicts\n    none\n", "{shown}");
        let refused = format!("{:?}", Error::LimitExceeded { quota, max: quota.max() });
        for (node, number) in [("a", last), ("b", last + 1)] {
            let said = give(&mut history, node, number);
            assert!(!said.contains(&refused), "{said}");
        }
        let said = history.run("sync\nconflicts");
        assert!(said.contains(&format!("over_limit: {shown}\n")), "{said}");
        assert!(said.contains(&format!("\n      by a call: {action}\n")), "{said}");
        // Nobody attached full access.
        let sides = said.matches("\n      node ").count();
        assert!((last + 1..=quota.max() + 1).contains(&sides), "{said}");
        let said = history.run(&format!("{take}\nconflicts\nsync\nb: conflicts"));
        assert_eq!(said.matches("\n    none\n").count(), 2, "{said}");
        let said = give(&mut history, "a", 1);
        assert!(said.contains(&refused), "{shown}: {said}");
    }
}

#[test]
fn inline_policies_may_be_too_long_together() {
    for (quota, setup, noun) in [
        (Quota::UserInlineSize, "root CreateUser x", "User"),
        (Quota::GroupInlineSize, "root CreateGroup x", "Group"),
        (Quota::RoleInlineSize, "root CreateRole x trust:123456789012", "Role"),
    ] {
        let mut history = History::new();
        history.run(&format!("{setup}\nsync"));
        let put = |node: &str| {
            let put = |n| format!("{node}: root Put{noun}Policy x {node}{n} allow:s3:Get*\n");
            (0..quota.max() / 150).map(put).collect::<String>()
        };
        let said = history.run(&(put("a") + &put("b")));
        assert!(!said.contains("LimitExceeded"), "{said}");
        let said = history.run("sync\nconflicts");
        let shown = format!("x, characters of inline policies (at most {})\n", quota.max());
        assert!(said.contains(&shown), "{said}");
        assert!(said.ends_with(&format!("by a call: iam:Delete{noun}Policy\n")), "{said}");
    }
}

#[test]
fn each_limit_that_an_owner_is_over_is_a_conflict_of_its_own() {
    check_history(
        "quiet root CreateUser bob
        quiet root CreateAccessKey bob
        quiet root UploadSigningCertificate bob certificate-1.pem
        sync
        quiet a: root CreateAccessKey bob
        quiet b: root CreateAccessKey bob
        quiet a: root UploadSigningCertificate bob certificate-2.pem
        quiet b: root UploadSigningCertificate bob certificate-3.pem
        sync
        conflicts
        root DeleteSigningCertificate bob key2
        conflicts",
        expect![[r#"
            conflicts
                over_limit: user bob, signing certificates (at most 2)
                  node 1, 123456789012:root, UploadSigningCertificate: signing certificate 5BUIIVOYHV5VMBBPJX5FRLN7UANLKOPA
                  node 1, 123456789012:root, UploadSigningCertificate: signing certificate KFW6QX7ZQ53SXLOUUALFHDAR2EBK64LN
                  node 2, 123456789012:root, UploadSigningCertificate: signing certificate ZY4RLYZOG3JWXHBGBKSRE6XEOT5APQ5I
                  withheld: making more of them
                  by a call: iam:DeleteSigningCertificate
                over_limit: user bob, access keys (at most 2)
                  node 1, 123456789012:root, CreateAccessKey: ID
                  node 1, 123456789012:root, CreateAccessKey: ID
                  node 2, 123456789012:root, CreateAccessKey: ID
                  withheld: making more of them
                  by a call: iam:DeleteAccessKey
            root DeleteSigningCertificate bob key2
                done
            conflicts
                over_limit: user bob, access keys (at most 2)
                  node 1, 123456789012:root, CreateAccessKey: ID
                  node 1, 123456789012:root, CreateAccessKey: ID
                  node 2, 123456789012:root, CreateAccessKey: ID
                  withheld: making more of them
                  by a call: iam:DeleteAccessKey
        "#]],
    );
}
