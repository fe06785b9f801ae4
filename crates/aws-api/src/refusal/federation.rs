//! Error responses for identity providers, tokens and assertions.
//!
//! **Invariants.** A message starts with AWS's text, and the cause follows it. Causes are constant
//! strings, so they cannot contain any part of a token or an assertion.

use identity::{
    iam::provider::ProviderFault,
    sts::{saml_assertion::AssertionRefusal, web_identity::TokenRefusal},
};

use crate::ApiError;

pub(super) fn provider_fault(fault: &ProviderFault) -> ApiError {
    match fault {
        ProviderFault::Metadata { line, cause } => {
            ApiError::invalid_input(format!("Could not parse metadata: {cause} (line {line})"))
        }
        ProviderFault::Context { cause } => {
            ApiError::invalid_input(format!("Invalid ContextProvider: {cause}"))
        }
        ProviderFault::MappedClaim { .. } | ProviderFault::ContextConflict => {
            ApiError::invalid_identity_token(format!("Cannot propagate the identity: {fault}"))
        }
        ProviderFault::AccessTokens { host } => ApiError::malformed_policy_document(format!(
            "Invalid principal in policy: \"Federated\":\"{host}\": {fault}; use an OpenID Connect \
             provider"
        )),
    }
}

pub(super) fn token_refusal(refusal: &TokenRefusal) -> ApiError {
    let invalid = |text: String| ApiError::invalid_identity_token(text);
    match refusal {
        TokenRefusal::NotAToken => ApiError::invalid_identity_token(
            "The ID Token provided is not a valid JWT. (You may see this error if you sent an \
             Access Token)",
        ),
        TokenRefusal::Malformed { cause } => {
            with_cause(token_refusal(&TokenRefusal::NotAToken), cause)
        }
        TokenRefusal::Unverified { cause } => {
            with_cause(token_refusal(&TokenRefusal::NoKey), cause)
        }
        TokenRefusal::AnyTenant { .. } => {
            with_cause(not_trusted("sts:AssumeRoleWithWebIdentity"), &refusal.to_string())
        }
        TokenRefusal::MissingClaim { name } => invalid(format!("Missing a required claim: {name}")),
        TokenRefusal::WrongClaim { name } => {
            invalid(format!("The claim {name} is malformed or not supported"))
        }
        TokenRefusal::TooMuch => {
            ApiError::invalid_identity_token("The token has too many claims: the limit is 200")
        }
        TokenRefusal::NoProvider { issuer } => {
            invalid(format!("No OpenIDConnect provider found in your account for {issuer}"))
        }
        TokenRefusal::OwnIssuer => ApiError::invalid_identity_token(
            "AssumeRoleWithWebIdentity with STS-issued tokens is not yet supported.",
        ),
        TokenRefusal::NoKey => ApiError::invalid_identity_token(
            "Couldn't retrieve verification key from your identity provider, please reference \
             AssumeRoleWithWebIdentity documentation for requirements",
        ),
        TokenRefusal::Thumbprint => ApiError::invalid_identity_token(
            "OpenIDConnect provider's HTTPS certificate doesn't match configured thumbprint",
        ),
        TokenRefusal::Audience => ApiError::invalid_identity_token("Incorrect token audience"),
        TokenRefusal::NotYet => ApiError::invalid_identity_token("The token is not valid yet"),
        TokenRefusal::Expired { now, expired } => ApiError::expired_web_identity_token(format!(
            "Token expired: current date/time {} must be before the expiration date/time {}",
            now.secs(),
            expired.secs()
        )),
        TokenRefusal::NoSessionName => ApiError::validation(
            "RoleSessionName is required unless the token has a role_session_name claim",
        ),
        TokenRefusal::SessionNameMismatch => ApiError::validation(
            "RoleSessionName does not match the token's role_session_name claim",
        ),
        TokenRefusal::Unreachable => ApiError::idp_communication_error(
            "The identity provider cannot be reached, or does not tell its keys. Try again later.",
        ),
    }
}

pub(super) fn not_trusted(action: &str) -> ApiError {
    ApiError::access_denied(format!("Not authorized to perform {action}"))
}

pub(super) fn assertion_refusal(refusal: AssertionRefusal) -> ApiError {
    let text = match refusal {
        AssertionRefusal::NotBase64 => "Invalid base64 SAMLResponse",
        AssertionRefusal::Malformed { part } => {
            return ApiError::invalid_identity_token(format!(
                "{part} in AuthnResponse is missing, malformed or not supported"
            ));
        }
        AssertionRefusal::NoProvider => "Specified provider doesn't exist",
        AssertionRefusal::MetadataExpired => {
            "The metadata of the specified provider have expired. Update them."
        }
        AssertionRefusal::Signature => "Response signature invalid",
        AssertionRefusal::Encryption => "Encrypted assertion cannot be decrypted",
        AssertionRefusal::Unverified { cause } => {
            return with_cause(assertion_refusal(AssertionRefusal::Signature), cause);
        }
        AssertionRefusal::EncryptionSetup { cause } => {
            return with_cause(assertion_refusal(AssertionRefusal::Encryption), cause);
        }
        AssertionRefusal::NotEncrypted => {
            "Assertion is not encrypted, as the specified provider requires"
        }
        AssertionRefusal::Issuer => "Issuer not present in specified provider",
        AssertionRefusal::Audience => "Response does not contain the required audience",
        AssertionRefusal::Recipient => {
            "Response is for another recipient: use https://signin.aws.amazon.com/saml, optionally \
             followed by /acs/ and this provider's SAMLProviderUUID"
        }
        AssertionRefusal::Role => {
            "SAML Assertion doesn't contain the requested Role and Metadata in the attributes"
        }
        AssertionRefusal::NoSessionName => "RoleSessionName is required in AuthnResponse",
        AssertionRefusal::SessionName => {
            "RoleSessionName in AuthnResponse must match [a-zA-Z_0-9+=,.@-]{2,64}"
        }
        AssertionRefusal::SourceIdentity => {
            "Source Identity must match [a-zA-Z_0-9+=,.@-]{2,256} and not begin with \"aws:\""
        }
        AssertionRefusal::NotYet => "Response is not valid yet",
        AssertionRefusal::Expired => {
            return ApiError::expired_web_identity_token("Response has expired");
        }
        AssertionRefusal::Late => {
            return ApiError::expired_web_identity_token(
                "Token must be redeemed within 5 minutes of issuance",
            );
        }
    };
    ApiError::invalid_identity_token(text)
}

fn with_cause(error: ApiError, cause: &str) -> ApiError {
    ApiError { message: format!("{}: {cause}", error.message), ..error }
}
