//! Settings of an account as a whole.

use expect_test::expect;

use crate::history::check_history;

#[test]
fn properties_are_of_one_namespace_known_and_true_or_false() {
    check_history(
        "root GetAccountProperties
        root PutAccountProperties RoleManager/Enabled=true
        root GetAccountProperties
        root@222222222222 GetAccountProperties
        root PutAccountProperties RoleManager/Enabled=yes
        root PutAccountProperties RoleManager/Other=true
        root PutAccountProperties RoleManager=true
        root PutAccountProperties RoleManager/Enabled=false Other/Enabled=true
        root GetAccountProperties",
        expect![[r#"
            root GetAccountProperties
                GetAccountProperties([("RoleManager/Enabled", "false")])
            root PutAccountProperties RoleManager/Enabled=true
                done
            root GetAccountProperties
                GetAccountProperties([("RoleManager/Enabled", "true")])
            root@222222222222 GetAccountProperties
                GetAccountProperties([("RoleManager/Enabled", "false")])
            root PutAccountProperties RoleManager/Enabled=yes
                AccountProperty(Value)
            root PutAccountProperties RoleManager/Other=true
                AccountProperty(Property)
            root PutAccountProperties RoleManager=true
                AccountProperty(Form { key: "RoleManager" })
            root PutAccountProperties RoleManager/Enabled=false Other/Enabled=true
                AccountProperty(Namespaces)
            root GetAccountProperties
                GetAccountProperties([("RoleManager/Enabled", "true")])
        "#]],
    );
}

#[test]
fn policies_see_whose_properties_they_are() {
    check_history(
        "quiet root CreateUser bob
        quiet root PutUserPolicy bob in \
           {\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Action\":\"iam:*\",\
           \"Resource\":\"*\"},{\"Effect\":\"Deny\",\"Action\":\"iam:PutAccountProperties\",\
           \"Resource\":\"*\",\"Condition\":{\"ForAnyValue:StringEquals\":\
           {\"iam:AccountPropertyNamespaces\":\"RoleManager\"}}}]}
        bob GetAccountProperties
        bob PutAccountProperties Other/Enabled=true
        bob PutAccountProperties RoleManager/Enabled=true
        bob PutAccountProperties Other/Enabled=true RoleManager/Enabled=true",
        expect![[r#"
            bob GetAccountProperties
                GetAccountProperties([("RoleManager/Enabled", "false")])
            bob PutAccountProperties Other/Enabled=true
                AccountProperty(Namespace { name: "Other" })
            bob PutAccountProperties RoleManager/Enabled=true
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: iam:PutAccountProperties on resource: * with an explicit deny in an identity-based policy" }
            bob PutAccountProperties Other/Enabled=true RoleManager/Enabled=true
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: iam:PutAccountProperties on resource: * with an explicit deny in an identity-based policy" }
        "#]],
    );
}

#[test]
fn a_property_that_was_set_two_ways_at_once_is_not_set() {
    check_history(
        "quiet root PutAccountProperties RoleManager/Enabled=true
        sync
        quiet a: root PutAccountProperties RoleManager/Enabled=true
        quiet b: root PutAccountProperties RoleManager/Enabled=false
        sync
        root GetAccountProperties
        conflicts
        b: root Resolve account_property 1
        b: root GetAccountProperties",
        expect![[r#"
            root GetAccountProperties
                GetAccountProperties([("RoleManager/Enabled", "false")])
            conflicts
                account_property: account 123456789012, property RoleManager/Enabled
                  node 1, 123456789012:root, PutAccountProperties: true
                  node 2, 123456789012:root, PutAccountProperties: false
                  withheld: access that the property grants
                  1: iam:PutAccountProperties
                  2: iam:PutAccountProperties
            b: root Resolve account_property 1
                done
            b: root GetAccountProperties
                GetAccountProperties([("RoleManager/Enabled", "true")])
        "#]],
    );
}
