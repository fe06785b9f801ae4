//! The templates that there are.
//!
//! One has AWS's name if it makes the role that AWS's makes; the others are Writ's own, for those
//! who run what uses the services around it.
//!
//! **Invariants.** A template that was released never changes: a new version stands beside it.
//! Each makes a role of values that fit; a test does so.
//!
//! **Must not know:** who acquires a role.

use model::Timestamp;

use crate::sts::delegation::ParameterKind;

/// The one version of every template.
pub(super) const MINOR_VERSION: u32 = 0;

/// A template. In its texts `@{NAME}` stands for a parameter's value.
#[derive(Debug, PartialEq, Eq)]
pub struct RoleTemplate {
    /// The service that it is of.
    pub service: &'static str,
    /// Its name.
    pub name: &'static str,
    /// What it is for.
    pub description: &'static str,
    /// The role's name.
    pub role_name: &'static str,
    /// The role's path.
    pub role_path: &'static str,
    /// What the role is for.
    pub role_description: &'static str,
    /// The role's trust policy.
    pub trust_policy: &'static str,
    /// The role's inline policies, by name.
    pub inline_policies: &'static [(&'static str, &'static str)],
    /// The ARNs of policies that are attached to it.
    pub managed_policies: &'static [&'static str],
    /// The ARN of its permissions boundary.
    pub boundary: Option<&'static str>,
    /// What it needs to be told.
    pub parameters: &'static [TemplateParameter],
    /// The role's tags.
    pub tags: &'static [(&'static str, &'static str)],
    /// How long the role's sessions may last.
    pub max_session_secs: i64,
    /// When it was released, in seconds since 1970.
    pub created_secs: u64,
}

/// A parameter of a template.
#[derive(Debug, PartialEq, Eq)]
pub struct TemplateParameter {
    /// Its name.
    pub name: &'static str,
    /// One text or several.
    pub kind: ParameterKind,
    /// What it is.
    pub description: &'static str,
    /// What it is if nobody says it; `None`: it must be said.
    pub default: Option<&'static str>,
}

impl RoleTemplate {
    /// `arn:aws:iam::aws:role-template/SERVICE/NAME:1`.
    pub fn arn(&self) -> String {
        format!("arn:aws:iam::aws:role-template/{}/{}:{}", self.service, self.name, self.major())
    }

    /// Its major version, which is a template of its own.
    pub fn major(&self) -> u32 {
        1
    }

    /// The version that is there, and so the default.
    pub fn minor(&self) -> u32 {
        MINOR_VERSION
    }

    /// The id of its one version.
    pub fn version_id(&self) -> String {
        format!("{}_{}_{}", self.name, self.major(), self.minor())
    }

    /// When it was released.
    pub fn created(&self) -> Timestamp {
        Timestamp::from_secs(self.created_secs)
    }
}

const fn text(name: &'static str, description: &'static str) -> TemplateParameter {
    TemplateParameter { name, kind: ParameterKind::Text, description, default: None }
}

const fn preset(
    name: &'static str,
    description: &'static str,
    default: &'static str,
) -> TemplateParameter {
    TemplateParameter { name, kind: ParameterKind::Text, description, default: Some(default) }
}

/// 2026-12-18.
const RELEASED: u64 = 1_797_552_000;

/// All of them.
pub(super) const TEMPLATES: &[RoleTemplate] = &[
    RoleTemplate {
        service: "iam.amazonaws.com",
        name: "PowerUserRoleTemplate",
        description: "A role for a service that may use everything but IAM.",
        role_name: "@{RoleName}",
        role_path: "/",
        role_description: "Power user role for @{AWSServiceName}",
        trust_policy: r#"{
  "Version": "2012-10-17",
  "Statement": {
    "Effect": "Allow",
    "Principal": {"Service": "@{AWSServiceName}"},
    "Action": "sts:AssumeRole"
  }
}"#,
        inline_policies: &[],
        managed_policies: &["arn:aws:iam::aws:policy/PowerUserAccess"],
        boundary: None,
        parameters: &[
            text("AWSServiceName", "The service's principal, such as lambda.amazonaws.com."),
            preset("RoleName", "The role's name.", "PowerUserRole"),
        ],
        tags: &[],
        max_session_secs: 3600,
        created_secs: RELEASED,
    },
    RoleTemplate {
        service: "writ",
        name: "AuditorRoleTemplate",
        description: "A role for people of an account that audits this one. They need MFA.",
        role_name: "@{RoleName}",
        role_path: "/audit/",
        role_description: "Lets the account @{AuditorAccountId} read this one.",
        trust_policy: r#"{
  "Version": "2012-10-17",
  "Statement": {
    "Effect": "Allow",
    "Principal": {"AWS": "arn:aws:iam::@{AuditorAccountId}:root"},
    "Action": "sts:AssumeRole",
    "Condition": {"Bool": {"aws:MultiFactorAuthPresent": "true"}}
  }
}"#,
        inline_policies: &[],
        managed_policies: &["arn:aws:iam::aws:policy/ReadOnlyAccess"],
        boundary: Some("arn:aws:iam::aws:policy/ReadOnlyAccess"),
        parameters: &[
            text("AuditorAccountId", "The account that audits."),
            preset("RoleName", "The role's name.", "Auditor"),
        ],
        tags: &[("purpose", "audit"), ("auditor", "@{AuditorAccountId}")],
        max_session_secs: 3600,
        created_secs: RELEASED,
    },
    RoleTemplate {
        service: "writ",
        name: "BucketWorkloadRoleTemplate",
        description: "A role for a workload that reads and writes objects in buckets, and proves \
                      itself with a token of an OpenID Connect provider, as pods of Kubernetes and \
                      jobs of CI systems do.",
        role_name: "@{RoleName}",
        role_path: "/workload/",
        role_description: "Lets @{Subject} use its buckets.",
        trust_policy: r#"{
  "Version": "2012-10-17",
  "Statement": {
    "Effect": "Allow",
    "Principal": {"Federated": "arn:aws:iam::@{AccountId}:oidc-provider/@{Issuer}"},
    "Action": "sts:AssumeRoleWithWebIdentity",
    "Condition": {
      "StringEquals": {"@{Issuer}:aud": "@{Audience}", "@{Issuer}:sub": "@{Subject}"}
    }
  }
}"#,
        inline_policies: &[(
            "Buckets",
            r#"{
  "Version": "2012-10-17",
  "Statement": [
    {
      "Effect": "Allow",
      "Action": ["s3:GetBucketLocation", "s3:ListBucket"],
      "Resource": ["arn:aws:s3:::@{BucketNames}"]
    },
    {
      "Effect": "Allow",
      "Action": ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"],
      "Resource": ["arn:aws:s3:::@{BucketNames}/*"]
    }
  ]
}"#,
        )],
        managed_policies: &[],
        boundary: None,
        parameters: &[
            text("RoleName", "The role's name."),
            text("AccountId", "The account that has the role and the provider."),
            text("Issuer", "The provider's URL without https://."),
            text("Subject", "Who the tokens are about, such as system:serviceaccount:shop:web."),
            preset("Audience", "Whom the tokens are for.", "sts.amazonaws.com"),
            TemplateParameter {
                name: "BucketNames",
                kind: ParameterKind::List,
                description: "The buckets.",
                default: None,
            },
        ],
        tags: &[],
        max_session_secs: 3600,
        created_secs: RELEASED,
    },
];
