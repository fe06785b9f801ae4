//! What the calls about OpenID Connect and SAML providers have in common: the parameter that names
//! one.
//!
//! **Must not know:** what a provider is.

use identity::{EntityName, iam::provider::ProviderArn};

use crate::{ApiError, iam::policy::arn_text, protocol::form::Params};

/// The parameter that names a provider, such as `OpenIDConnectProviderArn`.
pub(crate) fn provider_arn<N: EntityName>(
    params: &mut Params<'_>,
) -> Result<ProviderArn<N>, ApiError> {
    let text = arn_text(params, &format!("{}Arn", N::WORD))?;
    text.parse().map_err(|_| ApiError::validation(format!("ARN {text} is not valid.")))
}
