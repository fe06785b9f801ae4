//! `ValidatePolicy`: the linter's findings in AWS's shape.
//!
//! **Invariants.** A malformed policy is a finding, not a failed call. A page token is a position
//! in the findings, so it works at every node.

use policy::{
    Document, DocumentKind, Finding, Flaw, Position, Problem, Severity, Upload,
    catalog::Catalog,
    lint_upload_with, lint_with,
    location::{Location, Locator, PathStep, Point},
};
use serde_json::{Value, json};

use super::body::{Body, invalid};
use crate::ApiError;

/// The most findings on a page.
const RESULTS_MAX: usize = 100;
const LEARN_MORE: &str =
    "https://docs.aws.amazon.com/IAM/latest/UserGuide/access-analyzer-reference-policy-checks.html";

const POLICY_TYPES: &[&str] =
    &["IDENTITY_POLICY", "RESOURCE_POLICY", SERVICE_CONTROL_POLICY, "RESOURCE_CONTROL_POLICY"];
const SERVICE_CONTROL_POLICY: &str = "SERVICE_CONTROL_POLICY";
pub(super) const TRUST_POLICY: &str = "AWS::IAM::AssumeRolePolicyDocument";
const RESOURCE_TYPES: &[&str] = &[
    "AWS::S3::Bucket",
    "AWS::S3::AccessPoint",
    "AWS::S3::MultiRegionAccessPoint",
    "AWS::S3ObjectLambda::AccessPoint",
    TRUST_POLICY,
    "AWS::DynamoDB::Table",
];
/// Writ answers in English for each of them.
const LOCALES: &[&str] = &["DE", "EN", "ES", "FR", "IT", "JA", "KO", "PT_BR", "ZH_CN", "ZH_TW"];

/// A request to lint a document.
#[derive(Clone, Debug)]
pub struct Validation {
    document: String,
    policy_type: &'static str,
    kind: DocumentKind,
    /// The number of findings on earlier pages.
    skip: usize,
    results_max: usize,
}

impl Validation {
    pub(super) fn parse(body: &mut Body, query: &str) -> Result<Self, ApiError> {
        let (document, policy_type) =
            (body.text("policyDocument")?, body.choice("policyType", POLICY_TYPES)?);
        body.optional_choice("locale", LOCALES)?;
        let resource_type = body.optional_choice("validatePolicyResourceType", RESOURCE_TYPES)?;
        let kind = match (policy_type, resource_type) {
            ("RESOURCE_POLICY", Some(TRUST_POLICY)) => DocumentKind::Trust,
            ("RESOURCE_POLICY", _) => DocumentKind::Resource,
            (_, Some(_)) => {
                return Err(invalid(
                    "validatePolicyResourceType",
                    "needs the type RESOURCE_POLICY",
                ));
            }
            ("RESOURCE_CONTROL_POLICY", None) => {
                return Err(ApiError::unsupported_operation(
                    "Writ has no resource control policies.",
                ));
            }
            (_, None) => DocumentKind::Identity,
        };
        let (mut skip, mut results_max) = (0, RESULTS_MAX);
        for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            let positive = value.parse::<usize>().ok().filter(|number| *number > 0);
            if name == "nextToken" {
                skip = positive.ok_or_else(|| invalid(name, "is not from an earlier page"))?;
            } else if name == "maxResults" {
                results_max = positive.ok_or_else(|| invalid(name, "must be at least 1"))?;
            }
        }
        Ok(Self { document, policy_type, kind, skip, results_max: results_max.min(RESULTS_MAX) })
    }

    /// Lints the document, and returns the reply with the requested page.
    pub fn run(&self, catalog: &Catalog) -> Value {
        let Self { document, policy_type, kind, skip, results_max } = self;
        let findings = match *policy_type {
            SERVICE_CONTROL_POLICY => lint_upload_with(document, Upload::ServiceControl, catalog),
            _ => lint_with(document, *kind, catalog),
        };
        let locator = Locator::new(document);
        let page = findings.iter().skip(*skip).take(*results_max);
        let page: Value = page.map(|finding| self.finding(finding, &locator)).collect();
        match skip.saturating_add(*results_max) {
            next if next < findings.len() => {
                json!({ "findings": page, "nextToken": next.to_string() })
            }
            _ => json!({ "findings": page }),
        }
    }

    pub(super) fn parameters(&self) -> Value {
        json!({ "policyType": self.policy_type })
    }

    fn finding(&self, finding: &Finding, locator: &Locator<'_>) -> Value {
        let Finding { severity, code, message, position } = finding;
        let code = match *code {
            "malformed-policy-document" => Document::parse(&self.document, self.kind)
                .err()
                .map_or(*code, |it| malformed(&it.problem)),
            "policy-size-exceeds-identity-policy-quota"
                if self.policy_type == SERVICE_CONTROL_POLICY =>
            {
                "policy-size-exceeds-scp-quota"
            }
            other => other,
        };
        let locations = Vec::from_iter(position.map(|at| location(locator.locate(at))));
        json!({
            "findingType": match severity {
                Severity::Error => "ERROR",
                Severity::SecurityWarning => "SECURITY_WARNING",
                Severity::Warning => "WARNING",
                Severity::Suggestion => "SUGGESTION",
            },
            "issueCode": code.replace('-', "_").to_ascii_uppercase(),
            "findingDetails": message,
            "learnMoreLink": LEARN_MORE,
            "locations": locations,
        })
    }
}

/// Returns the name of AWS's check for a refused document, where there is one.
fn malformed(problem: &Problem) -> &'static str {
    match problem {
        Problem::Json | Problem::Syntax { flaw: Flaw::DuplicateKey, .. } => "json-syntax-error",
        Problem::Syntax { flaw: Flaw::Type, .. } => "data-type-mismatch",
        Problem::Syntax { flaw: Flaw::Element, .. } => "invalid-policy-element",
        Problem::Syntax { flaw: Flaw::Both, .. } => "unsupported-element-combination",
        Problem::Syntax { flaw: Flaw::Operator, .. } => "invalid-condition-operator",
        Problem::Syntax { flaw: Flaw::Missing, found } if found == "Effect" => "missing-effect",
        Problem::Syntax { flaw: Flaw::Missing, found } if found == "Statement" => {
            "missing-statement"
        }
        Problem::NoActions => "missing-action",
        Problem::NoResources => "missing-resource",
        Problem::NoPrincipal => "missing-principal",
        Problem::NoVendor | Problem::Colons | Problem::TrustAction => "invalid-action",
        Problem::Vendor(_) => "invalid-service-in-action",
        Problem::Resource(_) => "invalid-arn-prefix",
        Problem::Partition { .. } => "invalid-partition",
        Problem::IamRegion(_) | Problem::Region(_) => "arn-region-not-allowed",
        Problem::IamPath => "invalid-arn-resource",
        Problem::DuplicateSid => "unique-sids-required",
        Problem::Sid => "unsupported-sid",
        Problem::Principal => "unsupported-principal",
        Problem::InvalidPrincipal { .. } => "invalid-principal-format",
        Problem::Syntax { .. }
        | Problem::TooLong
        | Problem::Version
        | Problem::Legacy(_)
        | Problem::ResourceVendor
        | Problem::Prohibited(_) => "malformed-policy-document",
    }
}

/// AWS counts lines from 1, and columns and offsets from 0.
fn location(Location { path, start, end }: Location) -> Value {
    let point = |Point { position: Position { line, column }, offset }| {
        let column = column.saturating_sub(1);
        json!({ "line": line, "column": column, "offset": offset })
    };
    let step = |step| match step {
        PathStep::Value(name) => json!({ "value": name }),
        PathStep::Key(name) => json!({ "key": name }),
        PathStep::Index(index) => json!({ "index": index }),
    };
    let path: Value = path.into_iter().map(step).collect();
    json!({ "path": path, "span": { "start": point(start), "end": point(end) } })
}
