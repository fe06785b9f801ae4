//! What the calls about OpenID Connect and SAML providers have in common: the provider's ARN and
//! its settings for trusted identity propagation.
//!
//! **Must not know:** what a provider is.

use identity::{
    EntityName,
    iam::{
        context_provider::{ContextChange, ContextProvider, KeyDefinition},
        provider::ProviderArn,
    },
};

use crate::{
    ApiError,
    iam::policy::arn_text,
    protocol::{
        form::{Params, Violation},
        xml::Xml,
    },
    unsupported,
};

/// The parameter that names a provider, such as `OpenIDConnectProviderArn`.
pub(crate) fn provider_arn<N: EntityName>(
    params: &mut Params<'_>,
) -> Result<ProviderArn<N>, ApiError> {
    let text = arn_text(params, &format!("{}Arn", N::WORD))?;
    text.parse().map_err(|_| ApiError::validation(format!("ARN {text} is not valid.")))
}

/// Reads the settings of a new provider.
pub(crate) fn new_context(params: &mut Params<'_>) -> Result<ContextChange, ApiError> {
    let settings = params.optional_structure("ContextProvider", context_provider);
    unsupported::identity_center(params)?;
    Ok(settings?.map(Box::new).map_or(ContextChange::Keep, ContextChange::Set))
}

/// Reads a change to a provider's settings.
pub(crate) fn context_change(params: &mut Params<'_>) -> Result<ContextChange, ApiError> {
    let change = new_context(params);
    let remove = params.boolean("RemoveContextProvider");
    // No provider has an instance, so the removal has no effect.
    params.boolean("RemoveIdentityCenterInstance")?;
    match (change?, remove?) {
        (change, None | Some(false)) => Ok(change),
        (ContextChange::Keep | ContextChange::Remove, Some(true)) => Ok(ContextChange::Remove),
        (ContextChange::Set(_), Some(true)) => Err(ApiError::invalid_input(
            "Specify either ContextProvider or RemoveContextProvider, but not both.",
        )),
    }
}

fn context_provider(params: &mut Params<'_>) -> Result<ContextProvider, Violation> {
    let definitions = params.list("KeyDefinitionList", 10, |definition| {
        let source_key = definition.required_text("SourceKey", 1, 128);
        let target_key = definition.optional_text("TargetKey", 1, 128);
        Ok(KeyDefinition { source_key: source_key?, target_key: target_key? })
    });
    let subject = params.required_text("SubjectSourceKey", 1, 128);
    let type_value = params.optional_text("SubjectTypeValue", 0, 128);
    let type_source = params.optional_text("SubjectTypeSourceKey", 1, 128);
    Ok(ContextProvider {
        subject_source_key: subject?,
        subject_type_value: type_value?.filter(|value| !value.is_empty()),
        subject_type_source_key: type_source?,
        key_definitions: definitions?,
    })
}

pub(crate) fn write_context(xml: &mut Xml, settings: Option<&ContextProvider>) {
    let Some(settings) = settings else { return };
    xml.element("ContextProvider", |xml| {
        xml.list("KeyDefinitionList", &settings.key_definitions, |xml, definition| {
            xml.text("SourceKey", &definition.source_key);
            xml.optional("TargetKey", definition.target_key.as_ref());
        });
        xml.text("SubjectSourceKey", &settings.subject_source_key);
        xml.optional("SubjectTypeValue", settings.subject_type_value.as_ref());
        xml.optional("SubjectTypeSourceKey", settings.subject_type_source_key.as_ref());
    });
}

/// AWS sets this member of a list entry only for a provider with an IAM Identity Center instance.
pub(crate) fn write_no_identity_center(xml: &mut Xml) {
    xml.text("IsTrustedIdentityPropagationEnabled", false);
}
