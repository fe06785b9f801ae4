//! What of requests and answers is recorded: members with these names, whatever the action.
//!
//! **Invariants.** No name here is one of a password, a key's secret half, a token, a seed, a code
//! or an assertion. What has such a name is left out, and so is every name that is missing here.
//!
//! **Must not know:** which action has which member.

use std::{collections::BTreeMap, sync::LazyLock};

use serde_json::Value;

use super::object::Json;

/// Whether an action changes nothing that others see. AWS's records have sessions so as well.
pub(super) fn is_read(action: &str) -> bool {
    let reads = ["Get", "List", "Simulate", "Generate", "Decode", "Describe", "Lookup", "Download"];
    let analyses = ["ValidatePolicy", "CheckAccess", "CheckNo", "PreviewUndelete", "ExportHistory"];
    reads.iter().chain(&analyses).any(|verb| action.starts_with(verb))
        || action.starts_with("AssumeRole")
}

/// Whether an action's answer is recorded: of a change, and whose session was made.
pub(super) fn has_elements(action: &str) -> bool {
    let sessions = ["AssumeRole", "GetSessionToken", "GetFederationToken", "GetScopedCredentials"];
    !is_read(action) || sessions.iter().any(|session| action.starts_with(session))
}

/// The member, if it is one that is recorded.
pub(super) fn recorded(name: &str) -> Option<&'static str> {
    static BY_LENGTH: LazyLock<BTreeMap<usize, Vec<&str>>> = LazyLock::new(|| {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for name in [TEXTS, NUMBERS, FLAGS].concat() {
            all.entry(name.len()).or_default().push(name);
        }
        all
    });
    // Most comparisons end at the first byte, which is cheaper than a call of `memcmp`.
    let is_equal = |known: &&str| known.bytes().next() == name.bytes().next() && *known == name;
    BY_LENGTH.get(&name.len())?.iter().copied().find(is_equal)
}

/// A member's name in a record: `UserName` is `userName`.
pub(super) struct Shown(pub(super) &'static str);

impl Json for Shown {
    fn write(&self, out: &mut String) {
        let mut rest = self.0.chars();
        out.push('"');
        out.extend(rest.next().map(|first| first.to_ascii_lowercase()));
        out.push_str(rest.as_str());
        out.push('"');
    }
}

/// Whether a member of an answer is a list.
pub(super) fn is_list(name: &str) -> bool {
    LISTS.contains(&name)
}

/// Writes a member's value. An invalid number was refused, and is recorded as it came.
pub(super) fn write_value(name: &str, text: &str, out: &mut String) {
    if let Ok(number) = text.parse::<i64>()
        && NUMBERS.contains(&name)
    {
        Value::from(number).write(out);
    } else if let Ok(flag) = text.parse::<bool>()
        && FLAGS.contains(&name)
    {
        flag.write(out);
    } else {
        text.write(out);
    }
}

/// Texts, and what has members.
const TEXTS: &[&str] = &[
    "AWSServiceName",
    "AccessKey",
    "AccessKeyId",
    "AccountAlias",
    "ActionNames",
    "Arn",
    "AssertionEncryptionMode",
    "AssignmentStatus",
    "AssumeRolePolicyDocument",
    "AssumedRoleId",
    "AssumedRoleUser",
    "Audience",
    "CallerArn",
    "Certificate",
    "CertificateBody",
    "CertificateChain",
    "CertificateId",
    "ClientID",
    "ClientIDList",
    "Content",
    "ContextEntries",
    "ContextKeyName",
    "ContextKeyType",
    "ContextKeyValues",
    "ContextProvider",
    "CreateDate",
    "Credentials",
    "CustomSuffix",
    "DefaultVersionId",
    "DelegationRequestId",
    "DeletionTaskId",
    "Description",
    "Document",
    "EnableDate",
    "EnabledFeatures",
    "Encoding",
    "EntityArn",
    "EntityFilter",
    "EntityPath",
    "Expiration",
    "ExpirationDate",
    "ExternalId",
    "Filter",
    "Fingerprint",
    "GlobalEndpointTokenVersion",
    "Granularity",
    "Group",
    "GroupId",
    "GroupName",
    "Id",
    "IdentityCenterInstanceArn",
    "Instance",
    "InstanceId",
    "InstanceName",
    "InstanceProfile",
    "InstanceProfileId",
    "InstanceProfileName",
    "Issuer",
    "IssuerIdentifier",
    "JobId",
    "Key",
    "KeyDefinitionList",
    "LastUsedDate",
    "Locale",
    "LoginProfile",
    "Marker",
    "Name",
    "NameQualifier",
    "NewGroupName",
    "NewPath",
    "NewServerCertificateName",
    "NewUserName",
    "Notes",
    "NotificationChannel",
    "OpenIDConnectProviderArn",
    "OrganizationId",
    "OrganizationsPolicyId",
    "OwnerAccountId",
    "OwnerId",
    "Parameters",
    "PasswordLastUsed",
    "Path",
    "PathPrefix",
    "Permissions",
    "PermissionsBoundary",
    "PermissionsBoundaryArn",
    "PermissionsBoundaryPolicyInputList",
    "PermissionsBoundaryType",
    "Policy",
    "PolicyArn",
    "PolicyArns",
    "PolicyDocument",
    "PolicyId",
    "PolicyInputList",
    "PolicyName",
    "PolicySourceArn",
    "PolicySummary",
    "PolicyTemplateArn",
    "PolicyUsageFilter",
    "PolicyVersion",
    "PrincipalArn",
    "Properties",
    "ProvidedContexts",
    "Provider",
    "ProviderArn",
    "ProviderId",
    "RedirectUrl",
    "Region",
    "RemovePrivateKey",
    "ReplacementValues",
    "RequestMessage",
    "RequestorWorkflowId",
    "ResourceArns",
    "ResourceHandlingOption",
    "ResourceId",
    "ResourceOwner",
    "ResourcePolicy",
    "Role",
    "RoleArn",
    "RoleId",
    "RoleLastUsed",
    "RoleName",
    "RoleSessionName",
    "Roles",
    "SAMLMetadataDocument",
    "SAMLProviderArn",
    "SSHPublicKey",
    "SSHPublicKeyBody",
    "SSHPublicKeyId",
    "Scope",
    "ScopedSessionDescription",
    "ScopedSessionId",
    "SerialNumber",
    "ServerCertificateId",
    "ServerCertificateMetadata",
    "ServerCertificateName",
    "ServiceCredentialAlias",
    "ServiceName",
    "ServiceNamespace",
    "ServiceNamespaces",
    "ServiceSpecificCredential",
    "ServiceSpecificCredentialId",
    "ServiceUserName",
    "SessionInfo",
    "SigningAlgorithm",
    "SortKey",
    "SourceIdentity",
    "SourceKey",
    "State",
    "Status",
    "Subject",
    "SubjectFromWebIdentityToken",
    "SubjectMode",
    "SubjectSourceKey",
    "SubjectType",
    "SubjectTypeSourceKey",
    "SubjectTypeValue",
    "TagKeys",
    "Tags",
    "TargetId",
    "TargetKey",
    "TargetPrincipal",
    "TaskPolicyArn",
    "TemplateArn",
    "ThumbprintList",
    "TransitiveTagKeys",
    "Type",
    "UpdateDate",
    "UploadDate",
    "Url",
    "User",
    "UserId",
    "UserName",
    "Value",
    "Values",
    "VersionId",
    "VirtualMFADevice",
    "VirtualMFADeviceName",
    "arn",
];

/// Whole numbers.
const NUMBERS: &[&str] = &[
    "AttachmentCount",
    "CredentialAgeDays",
    "CredentialAgeSeconds",
    "DurationSeconds",
    "MaxItems",
    "MaxPasswordAge",
    "MaxResults",
    "MaxSessionDuration",
    "MaxSigninSessionDuration",
    "MinimumPasswordLength",
    "MinorVersion",
    "PackedPolicySize",
    "PasswordReusePrevention",
    "PermissionsBoundaryUsageCount",
    "ScopedPoliciesCount",
    "SessionDuration",
    "TemplateMinorVersion",
];

/// `true` or `false`.
const FLAGS: &[&str] = &[
    "AllUsers",
    "AllowUsersToChangePassword",
    "AwsManaged",
    "DelegationPermissionCheck",
    "HardExpiry",
    "IsAttachable",
    "IsDefaultVersion",
    "OnlyAttached",
    "OnlySendByOwner",
    "PasswordResetRequired",
    "RemoveContextProvider",
    "RemoveIdentityCenterInstance",
    "RequireLowercaseCharacters",
    "RequireNumbers",
    "RequireSymbols",
    "RequireUppercaseCharacters",
    "ResetMaxSigninSessionDuration",
    "SetAsDefault",
];

/// Of the texts, those that are lists in answers: an empty one shows nothing else.
const LISTS: &[&str] = &["EnabledFeatures", "Roles", "Tags"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_and_none_is_of_a_secret() {
        for names in [TEXTS, NUMBERS, FLAGS, LISTS] {
            assert!(names.is_sorted());
            for name in names {
                assert_eq!(recorded(name), Some(*name));
                let folded = name.to_lowercase();
                for secret in ["secret", "privatekey", "seed", "code", "assertion", "qr"] {
                    let is_word = ["AssertionEncryptionMode", "RemovePrivateKey"].contains(name);
                    assert!(!folded.contains(secret) || is_word, "{name}");
                }
                let is_id = folded.ends_with("version") || folded.ends_with("fromwebidentitytoken");
                assert!(!folded.contains("token") || is_id, "{name}");
            }
        }
        assert_eq!(recorded("Password"), None);
    }
}
