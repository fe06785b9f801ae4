//! The actions and parameters of AWS's model that Writ does not support.
//!
//! **Invariants.** Each one gets `UnsupportedOperation` with a reason. Writ validates such a
//! parameter first, and never ignores it, because it could restrict access.

use crate::{
    ApiError, Service,
    iam::tag::not_empty,
    protocol::{
        form::Params,
        shape::{ARN, Shape},
    },
};

/// A feature that Writ lacks.
pub(crate) struct Gap {
    pub(crate) reason: &'static str,
    pub(crate) iam_actions: &'static [&'static str],
    pub(crate) sts_actions: &'static [&'static str],
    /// The parameter of a supported action that asks for the feature.
    pub(crate) parameter: &'static str,
}

pub(crate) const GAPS: [Gap; 5] =
    [WORKLOAD_IDENTITY, IDENTITY_CENTER, PROVIDED_CONTEXTS, ACCESS_TOKENS, SIGN_IN];

pub(crate) const WORKLOAD_IDENTITY: Gap = Gap {
    reason: "Workload identity providers and their organization-level settings serve only \
             workloads that AWS services run.",
    iam_actions: &[
        "CreateWorkloadIdentityProvider",
        "CreateWorkloadIdentityProviderOutboundSigner",
        "CreateWorkloadIdentityTemplate",
        "DeleteWorkloadIdentityProvider",
        "DeleteWorkloadIdentityProviderOutboundSigner",
        "DeleteWorkloadIdentityProviderResourcePolicy",
        "DeleteWorkloadIdentityTemplate",
        "DeleteWorkloadIdentityTemplateAttestationPolicy",
        "DisableOrganizationLevelResources",
        "DisableWorkloadIdentityProviderOutboundSigner",
        "EnableOrganizationLevelResources",
        "EnableWorkloadIdentityProviderOutboundSigner",
        "GetWorkloadIdentityProvider",
        "GetWorkloadIdentityProviderDeletionStatus",
        "GetWorkloadIdentityProviderResourcePolicy",
        "GetWorkloadIdentityTemplate",
        "GetWorkloadIdentityTemplateAttestationPolicy",
        "ListWorkloadIdentityProviderOutboundSigners",
        "ListWorkloadIdentityProviderTags",
        "ListWorkloadIdentityProviders",
        "ListWorkloadIdentityTemplateTags",
        "ListWorkloadIdentityTemplates",
        "PutWorkloadIdentityProviderResourcePolicy",
        "PutWorkloadIdentityTemplateAttestationPolicy",
        "TagWorkloadIdentityProvider",
        "TagWorkloadIdentityTemplate",
        "UntagWorkloadIdentityProvider",
        "UntagWorkloadIdentityTemplate",
        "UpdateWorkloadIdentityProviderOutboundSigner",
    ],
    sts_actions: &["GetCertificate", "GetTrustBundles", "IssueWorkloadIdentityContext"],
    parameter: "TokenType=JWT_SVID",
};
const IDENTITY_CENTER: Gap =
    Gap::of_parameter("IdentityCenterInstanceArn", "Writ has no IAM Identity Center.");
const PROVIDED_CONTEXTS: Gap =
    Gap::of_parameter("ProvidedContexts", "Only AWS can issue and decrypt context assertions.");
const ACCESS_TOKENS: Gap = Gap::of_parameter(
    "ProviderId",
    "Writ cannot verify OAuth 2.0 access tokens. Omit it for an OpenID Connect ID token.",
);
const SIGN_IN: Gap = Gap::of_parameter(
    "MaxSigninSessionDuration",
    "It limits the OAuth sessions of AWS Sign-In, which Writ does not issue.",
);

/// AWS: `contextAssertionType`.
const CONTEXT_ASSERTION: Shape = Shape { min: 4, max: 3072, pattern: "", accepts: |_| true };

impl Gap {
    const fn of_parameter(parameter: &'static str, reason: &'static str) -> Self {
        Self { reason, iam_actions: &[], sts_actions: &[], parameter }
    }

    /// Fails if the request has a value for the parameter.
    pub(crate) fn refuse<T>(&self, value: Option<T>) -> Result<(), ApiError> {
        value.map_or(Ok(()), |_| Err(self.error(self.parameter)))
    }

    fn error(&self, name: &str) -> ApiError {
        ApiError::unsupported_operation(format!("{name} is not supported. {}", self.reason))
    }
}

/// Returns the error for an unsupported action.
pub(crate) fn action(service: Service, name: &str) -> Option<ApiError> {
    let has_action = |gap: &&Gap| match service {
        Service::Iam => gap.iam_actions.contains(&name),
        Service::Sts => gap.sts_actions.contains(&name),
        Service::Organizations => false,
    };
    GAPS.iter().find(has_action).map(|gap| gap.error(name))
}

pub(crate) fn identity_center(params: &mut Params<'_>) -> Result<(), ApiError> {
    IDENTITY_CENTER.refuse(params.optional_text(IDENTITY_CENTER.parameter, 10, 1224)?)
}

pub(crate) fn provided_contexts(params: &mut Params<'_>) -> Result<(), ApiError> {
    let contexts = params.list(PROVIDED_CONTEXTS.parameter, 5, |context| {
        let provider = context.optional_shape("ProviderArn", &ARN);
        provider.and(context.optional_secret("ContextAssertion", &CONTEXT_ASSERTION))
    });
    not_empty(params, PROVIDED_CONTEXTS.parameter, &contexts);
    PROVIDED_CONTEXTS.refuse(contexts?.first())
}

pub(crate) fn provider_id(params: &mut Params<'_>) -> Result<(), ApiError> {
    ACCESS_TOKENS.refuse(params.optional_text(ACCESS_TOKENS.parameter, 4, 2048)?)
}

pub(crate) fn sign_in_duration(params: &mut Params<'_>) -> Result<(), ApiError> {
    SIGN_IN.refuse(params.optional_integer(SIGN_IN.parameter, 3600, 7_776_000)?)
}

/// Also accepts a reset, which has no effect because the duration is never set.
pub(crate) fn sign_in_duration_update(params: &mut Params<'_>) -> Result<(), ApiError> {
    let duration = sign_in_duration(params);
    params.boolean("ResetMaxSigninSessionDuration")?;
    duration
}
