//! The built-in descriptions of the services other than IAM.

use super::{Group, Table};

pub(super) const STS: Table = Table {
    name: "sts",
    is_complete: true,
    resource_types: &[
        ("assumed-role", "arn:${Partition}:sts::${Account}:assumed-role/${Role}/${Session}", ""),
        ("federated-user", "arn:${Partition}:sts::${Account}:federated-user/${Name}", ""),
        ("role", "arn:${Partition}:iam::${Account}:role/${Name}", ""),
        ("root", "arn:${Partition}:iam::${Account}:root", ""),
        ("self", "arn:${Partition}:sts::${Account}:self", ""),
    ],
    key_types: &[
        ("ARN", "sts:TaskPolicyArn"),
        ("Numeric", "sts:DurationSeconds"),
        ("String", "sts:AWSServiceName sts:ExternalId sts:RoleSessionName sts:SourceIdentity"),
        ("ArrayOfString", "sts:TransitiveTagKeys"),
    ],
    permissions_management: "",
    groups: &[
        Group {
            resources: "role",
            keys: SESSION_KEYS,
            actions: "AssumeRole AssumeRoleWithSAML AssumeRoleWithWebIdentity UseBearerToken",
        },
        Group {
            resources: "role federated-user self",
            keys: SESSION_KEYS,
            actions: "SetContext SetSourceIdentity TagSession",
        },
        Group { resources: "root", keys: "sts:TaskPolicyArn", actions: "AssumeRoot" },
        Group { resources: "federated-user", keys: TAG_KEYS, actions: "GetFederationToken" },
        Group {
            resources: "self",
            keys: "aws:RequestTag/${TagKey} aws:TagKeys sts:DurationSeconds
                sts:IdentityTokenAudience sts:IdentityTokenScope sts:SigningAlgorithm
                sts:SubjectMode sts:TokenType",
            actions: "GetWebIdentityToken SetWebIdentityTokenScope TagGetWebIdentityToken",
        },
        Group { resources: "", keys: "sts:DurationSeconds", actions: "GetScopedCredentials" },
        Group {
            resources: "",
            keys: "",
            actions: "DecodeAuthorizationMessage GetAccessKeyInfo GetCallerIdentity
                GetDelegatedAccessToken GetSessionToken",
        },
    ],
    others: "GetCertificate GetServiceBearerToken GetTrustBundles IssueWorkloadIdentityContext",
};

const TAG_KEYS: &str = "aws:RequestTag/${TagKey} aws:TagKeys";
const SESSION_KEYS: &str = "aws:RequestTag/${TagKey} aws:TagKeys sts:ExternalId
    sts:RequestContext/${ContextKey} sts:RequestContextProviders sts:RoleAuthorizedByIdp
    sts:RoleSessionName sts:SourceIdentity sts:TransitiveTagKeys";

pub(super) const WRIT: Table = Table {
    name: "writ",
    is_complete: true,
    resource_types: &[
        ("cluster", "arn:${Partition}:writ:::cluster/${ClusterId}", ""),
        ("group", "arn:${Partition}:iam::${Account}:group/${Name}", ""),
        ("policy", "arn:${Partition}:iam::aws:policy/${Name}", ""),
        ("service", "arn:${Partition}:writ::${Account}:service/${Prefix}", ""),
    ],
    key_types: &[("Bool", "writ:UserIsPrivileged"), ("Numeric", "writ:GrantDurationSeconds")],
    permissions_management: "CreateJoinToken CreateRootLink LoadManagedPolicies",
    groups: &[
        Group {
            resources: "cluster",
            keys: "",
            actions: "ApplyCompliancePreset Check ComparePrincipalAccess CreateAccount
                CreateBackup CreateJoinToken CreateRootLink GetClusterStatus GetComplianceReport
                GetExplanation GetKeyStatus GetPrincipalAccess ImportAccount ListAccessFindings
                ListConflicts ListJoinTokens ListPrincipalsWithAccess Plan RemoveNode
                ResolveConflict RevokeJoinToken RotateKey SetClusterProfile WaitForPropagation
                WatchChanges",
        },
        Group { resources: "policy", keys: "", actions: "LoadManagedPolicies" },
        Group { resources: "service", keys: "", actions: "DeleteService GetService PutService" },
        Group {
            resources: "",
            keys: "",
            actions: "AcceptAccessFinding GetOwnAccess ListGrants ListServices",
        },
        Group { resources: "group", keys: "writ:GrantDurationSeconds", actions: "RequestAccess" },
    ],
    others: "",
};

pub(super) const ORGANIZATIONS: Table = Table {
    name: "organizations",
    is_complete: false,
    resource_types: &[
        ("account", "arn:${Partition}:organizations::${Account}:account/${Id}", ""),
        ("ou", "arn:${Partition}:organizations::${Account}:ou/${Id}", ""),
        ("policy", "arn:${Partition}:organizations::${Account}:policy/${Id}", ""),
        ("root", "arn:${Partition}:organizations::${Account}:root/${Id}", ""),
    ],
    key_types: &[("String", "organizations:PolicyType")],
    permissions_management: "AttachPolicy CreatePolicy DeletePolicy DetachPolicy UpdatePolicy",
    groups: &[
        Group {
            resources: "policy",
            keys: "organizations:PolicyType",
            actions: "DeletePolicy DescribePolicy ListTargetsForPolicy UpdatePolicy",
        },
        Group {
            resources: "account ou policy root",
            keys: "organizations:PolicyType",
            actions: "AttachPolicy DetachPolicy ListTagsForResource TagResource UntagResource",
        },
        Group {
            resources: "",
            keys: "organizations:PolicyType",
            actions: "CreatePolicy ListPolicies ListPoliciesForTarget",
        },
        Group { resources: "", keys: "", actions: "DescribeOrganization ListAccounts ListRoots" },
    ],
    others: "",
};

pub(super) const CLOUDTRAIL: Table = Table {
    name: "cloudtrail",
    is_complete: false,
    resource_types: &[],
    key_types: &[],
    permissions_management: "",
    groups: &[Group {
        resources: "",
        keys: "",
        actions: "DescribeTrails ListPublicKeys LookupEvents",
    }],
    others: "",
};

pub(super) const ACCESS_ANALYZER: Table = Table {
    name: "access-analyzer",
    is_complete: false,
    resource_types: &[],
    key_types: &[],
    permissions_management: "",
    groups: &[Group {
        resources: "",
        keys: "",
        actions: "CheckAccessNotGranted CheckNoNewAccess CheckNoPublicAccess ValidatePolicy",
    }],
    others: "",
};

const KUBERNETES_KEYS: &str = "kubernetes:group kubernetes:name kubernetes:namespace
    kubernetes:resource kubernetes:subresource";

/// Any API of a cluster can define further verbs.
pub(super) const KUBERNETES: Table = Table {
    name: "kubernetes",
    is_complete: false,
    resource_types: &[
        (
            "object",
            "arn:${Partition}:kubernetes:::${Cluster}/${Namespace}/${Group}/${Resource}/${Name}",
            KUBERNETES_KEYS,
        ),
        ("url", "arn:${Partition}:kubernetes:::${Cluster}:${Path}", ""),
    ],
    key_types: &[("String", KUBERNETES_KEYS)],
    permissions_management: "bind escalate impersonate",
    groups: &[
        Group { resources: "object url", keys: "", actions: "get delete patch" },
        Group {
            resources: "object",
            keys: "",
            actions: "list watch create update deletecollection approve attest bind escalate
                impersonate proxy sign use",
        },
        Group { resources: "url", keys: "", actions: "head options post put" },
    ],
    others: "",
};

/// The gateway passes on these keys for every call that has them.
const S3_KEYS: &str = "s3:authType s3:if-match s3:if-none-match s3:signatureversion
    s3:x-amz-acl s3:x-amz-content-sha256 s3:x-amz-copy-source s3:x-amz-grant-full-control
    s3:x-amz-grant-read s3:x-amz-grant-read-acp s3:x-amz-grant-write s3:x-amz-grant-write-acp
    s3:x-amz-metadata-directive s3:x-amz-object-ownership s3:x-amz-server-side-encryption
    s3:x-amz-server-side-encryption-aws-kms-key-id
    s3:x-amz-server-side-encryption-customer-algorithm s3:x-amz-storage-class
    s3:x-amz-website-redirect-location";

pub(super) const S3: Table = Table {
    name: "s3",
    is_complete: false,
    resource_types: &[
        (
            "accesspoint",
            "arn:${Partition}:s3:${Region}:${Account}:accesspoint/${AccessPointName}",
            "",
        ),
        ("bucket", "arn:${Partition}:s3:::${BucketName}", S3_KEYS),
        ("object", "arn:${Partition}:s3:::${BucketName}/${ObjectName}", S3_KEYS),
    ],
    key_types: &[
        ("Numeric", "s3:max-keys"),
        ("String", "s3:delimiter s3:prefix s3:versionid s3:RequestObjectTag/${TagKey}"),
        ("ArrayOfString", "s3:RequestObjectTagKeys"),
    ],
    permissions_management: "BypassGovernanceRetention PutBucketAcl PutBucketOwnershipControls
        PutBucketPolicy PutObjectAcl PutObjectVersionAcl",
    groups: &[
        Group {
            resources: "accesspoint object",
            keys: "s3:versionid s3:RequestObjectTag/${TagKey} s3:RequestObjectTagKeys",
            // An analysis takes the first action that fits as its example.
            actions: "GetObject PutObject DeleteObject AbortMultipartUpload
                BypassGovernanceRetention DeleteObjectTagging DeleteObjectVersion GetObjectAcl
                GetObjectAttributes GetObjectTagging GetObjectVersion GetObjectVersionAttributes
                ListMultipartUploadParts PutObjectAcl PutObjectLegalHold PutObjectRetention
                PutObjectTagging DeleteObjectVersionTagging GetObjectLegalHold GetObjectRetention
                GetObjectVersionAcl GetObjectVersionTagging PutObjectVersionAcl
                PutObjectVersionTagging",
        },
        Group {
            resources: "accesspoint bucket",
            keys: "s3:delimiter s3:max-keys s3:prefix",
            actions: "ListBucket ListBucketMultipartUploads ListBucketVersions",
        },
        Group {
            resources: "accesspoint bucket",
            keys: "",
            actions: "CreateBucket DeleteBucket GetBucketAcl GetBucketLocation GetBucketTagging
                GetBucketVersioning PutBucketAcl PutBucketObjectLockConfiguration
                PutBucketOwnershipControls PutBucketVersioning GetBucketCORS PutBucketCORS
                GetBucketObjectLockConfiguration GetBucketPolicy PutBucketTagging
                GetEncryptionConfiguration PutEncryptionConfiguration GetLifecycleConfiguration
                PutLifecycleConfiguration",
        },
        // The gateway checks this action on the ARN of all buckets.
        Group { resources: "bucket", keys: "s3:prefix", actions: "ListAllMyBuckets" },
    ],
    others: "GetBucketAbac GetBucketLogging GetBucketOwnershipControls PutBucketAbac
        PutBucketLogging PutBucketPolicy GetReplicationConfiguration PutReplicationConfiguration",
};
