//! Each IAM and STS action has the condition keys that AWS's Service Authorization Reference lists
//! for it. A `Deny` that applies only if the key is present must refuse the call.
//!
//! `docs/reference/policies.md` lists the keys that Writ leaves out. The tests of federation and of
//! the console cover the calls that need a token or a sign-in, and an end-to-end test covers
//! `sts:ExternalId` and `sts:SourceIdentity`.

use identity::Error;

use crate::{
    authorization::{CALLS, SETUP, fill},
    history::History,
    parse::parse,
};

const WITH_TAGS: &str = "AssumeRole CreateInstanceProfile CreateOpenIDConnectProvider CreatePolicy
    CreateRole CreateSAMLProvider CreateUser CreateVirtualMFADevice GetFederationToken
    GetWebIdentityToken TagInstanceProfile TagMFADevice TagOpenIDConnectProvider TagPolicy TagRole
    TagSAMLProvider TagServerCertificate TagUser UploadServerCertificate";

/// The keys that belong to actions, each with its actions.
const BY_KEY: &[(&str, &str)] = &[
    ("aws:RequestTag/", WITH_TAGS),
    ("aws:TagKeys", WITH_TAGS),
    (
        "aws:TagKeys",
        "UntagInstanceProfile UntagMFADevice UntagOpenIDConnectProvider UntagPolicy UntagRole
        UntagSAMLProvider UntagServerCertificate UntagUser",
    ),
    ("iam:AccountPropertyNamespaces", "GetAccountProperties PutAccountProperties"),
    ("iam:AWSServiceName", "CreateServiceLinkedRole"),
    ("iam:DelegationDuration", "CreateDelegationRequest"),
    (
        "iam:DelegationRequestOwner",
        "AcceptDelegationRequest GetDelegationRequest ListDelegationRequests
        RejectDelegationRequest SendDelegationToken UpdateDelegationRequest",
    ),
    ("iam:NotificationChannel", "CreateDelegationRequest"),
    ("iam:OrganizationsPolicyId", "GenerateOrganizationsAccessReport"),
    ("iam:PassedToService", "AddRoleToInstanceProfile"),
    (
        "iam:PermissionsBoundary",
        "AttachRolePolicy AttachUserPolicy CreateRole CreateUser DeleteRole
        DeleteRolePermissionsBoundary DeleteRolePolicy DeleteUserPermissionsBoundary
        DeleteUserPolicy DetachRolePolicy DetachUserPolicy GetRole PutRolePermissionsBoundary
        PutRolePolicy PutUserPermissionsBoundary PutUserPolicy UpdateAssumeRolePolicy UpdateRole
        UpdateRoleDescription",
    ),
    (
        "iam:PolicyARN",
        "AttachGroupPolicy AttachRolePolicy AttachUserPolicy DetachGroupPolicy DetachRolePolicy
        DetachUserPolicy",
    ),
    ("iam:RoleTemplateARN", "AcquireRole"),
    ("iam:ServiceSpecificCredentialAgeDays", "CreateServiceSpecificCredential"),
    (
        "iam:ServiceSpecificCredentialServiceName",
        "CreateServiceSpecificCredential DeleteServiceSpecificCredential
        ResetServiceSpecificCredential UpdateServiceSpecificCredential",
    ),
    ("iam:TemplateArn", "CreateDelegationRequest"),
    ("sts:DurationSeconds", "GetWebIdentityToken"),
    ("sts:IdentityTokenAudience", "GetWebIdentityToken"),
    ("sts:RoleSessionName", "AssumeRole"),
    ("sts:SigningAlgorithm", "GetWebIdentityToken"),
    ("sts:TaskPolicyArn", "AssumeRoot"),
    ("sts:TransitiveTagKeys", "AssumeRole"),
];

/// The keys that belong to resources, each with its kinds of resource.
const BY_RESOURCE: [(&str, &str); 2] = [
    (
        "aws:ResourceTag/",
        "instance-profile mfa oidc-provider policy role saml-provider server-certificate user",
    ),
    ("iam:ResourceTag/", "role user"),
];

/// The actions whose resource is a path, or does not exist yet.
const WITHOUT_ENTITY: &str = "AcquireRole CreateInstanceProfile CreateOpenIDConnectProvider
    CreatePolicy CreateRole CreateSAMLProvider CreateServiceLinkedRole CreateUser
    CreateVirtualMFADevice ListInstanceProfiles ListPolicies ListRoles ListServerCertificates
    ListUsers UploadServerCertificate";

/// These replace the calls in `CALLS` that leave a parameter out.
const FULLER_CALLS: &str = "AssumeRole role 900 - +team=a
    GenerateOrganizationsAccessReport {path} p-FullAWSAccess
    GetServiceLinkedRoleDeletionStatus task/aws-service-role/a/AWSServiceRoleForRDS/c
    ListDelegationRequests arn:aws:iam::123456789012:root";

#[test]
fn a_deny_sees_each_key_of_each_action() {
    let mut setup = History::new();
    setup.run(SETUP);
    setup.run("root TagUser bob team=a\nroot TagRole AWSServiceRoleForRDS team=a");
    let mut pairs: Vec<(&str, &str)> = Vec::new();
    for (key, actions) in BY_KEY {
        pairs.extend(actions.split_whitespace().map(|action| (action, *key)));
    }
    for line in include_str!("../../testdata/authorization.out").lines() {
        let columns: Vec<&str> = line.split(" | ").collect();
        let (action, resources) = (columns[0], columns[2]);
        let applies = |kinds: &str| resources.split(' ').any(|kind| has_word(kinds, kind));
        let keys = BY_RESOURCE.iter().filter(|(_, kinds)| applies(kinds));
        let keys = keys.filter(|_| !has_word(WITHOUT_ENTITY, action));
        pairs.extend(keys.map(|(key, _)| (action, *key)));
    }
    assert!(pairs.len() > 200, "{}", pairs.len());
    // A key that no call has must refuse nothing.
    assert!(!is_denied(&setup, "GetRole", r#"{"Null":{"iam:PolicyARN":"false"}}"#));
    pairs.retain(|(action, key)| {
        let tags: &[&str] = if key.ends_with('/') { &["team", "a"] } else { &[""] };
        let present = |tag| format!(r#"{{"Null":{{"{key}{tag}":"false"}}}}"#);
        !tags.iter().any(|tag| is_denied(&setup, action, &present(tag)))
    });
    assert!(pairs.is_empty(), "these actions lack these keys: {pairs:?}");
}

#[test]
fn a_deny_on_one_service_spares_the_credentials_of_another() {
    let mut setup = History::new();
    setup.run(SETUP);
    for verb in ["Delete", "Reset", "Update"] {
        let is_denied = |service: &str| {
            let key = "iam:ServiceSpecificCredentialServiceName";
            let condition = format!(r#"{{"StringEquals":{{"{key}":"{service}.amazonaws.com"}}}}"#);
            is_denied(&setup, &format!("{verb}ServiceSpecificCredential"), &condition)
        };
        assert!(is_denied("codecommit") && !is_denied("bedrock"), "{verb}");
    }
}

/// Returns true if a `Deny` with the condition refuses the action's call to an administrator.
fn is_denied(setup: &History, action: &str, condition: &str) -> bool {
    let mut history = setup.clone();
    let statement = |effect| format!(r#""Effect":"{effect}","Action":"*","Resource":"*""#);
    let (allow, deny) = (statement("Allow"), statement("Deny"));
    let statements = format!(r#"[{{{allow}}},{{{deny},"Condition":{condition}}}]"#);
    let document = format!(r#"{{"Version":"2012-10-17","Statement":{statements}}}"#);
    assert!(history.run(&format!("root PutUserPolicy bob in {document}")).contains("done"));
    let mut calls = FULLER_CALLS.lines().chain(CALLS.lines()).map(str::trim);
    let call = calls.find(|call| call.split(' ').next() == Some(action)).unwrap();
    let arguments = fill(&mut history, &call[action.len()..]);
    let words: Vec<&str> = arguments.split_whitespace().collect();
    let call = parse(action, &words, &history.made_keys);
    matches!(history.call(0, "bob", &call),
        Err(Error::AccessDenied { message }) if message.text.contains("explicit deny"))
}

fn has_word(words: &str, word: &str) -> bool {
    words.split_whitespace().any(|one| one == word)
}
