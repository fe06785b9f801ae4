//! SAML providers. AWS: `CreateSAMLProvider`, `GetSAMLProvider`, `ListSAMLProviders`,
//! `UpdateSAMLProvider`, `DeleteSAMLProvider`.
//!
//! **Invariants.** No answer and no error shows a private key.
//!
//! **Must not know:** what metadata and keys look like.

use identity::{
    Command, Query,
    iam::saml_provider::{
        CreateSamlProvider, EncryptionMode, ListSamlProviders, ListedSamlProvider, OneSamlProvider,
        SamlProvider, UpdateSamlProvider, key_hashes, uuid,
    },
};

use crate::{
    ApiError,
    call::{Action, Call},
    iam::{
        provider::{
            context_change, new_context, provider_arn, write_context, write_no_identity_center,
        },
        tag,
    },
    protocol::{
        form::Params,
        shape::{PRIVATE_KEY, PRIVATE_KEY_ID, SAML_METADATA},
        xml::Xml,
    },
};

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("CreateSAMLProvider", create),
    Action::new("GetSAMLProvider", |p| one(p).map(Query::GetSAMLProvider).map(Call::Query)),
    Action::new("ListSAMLProviders", |p| {
        p.finish()?;
        Ok(Call::Query(Query::ListSAMLProviders(ListSamlProviders)))
    }),
    Action::new("UpdateSAMLProvider", update),
    Action::new("DeleteSAMLProvider", |p| {
        one(p).map(Command::DeleteSAMLProvider).map(Call::Command)
    }),
];

fn create(mut params: Params<'_>) -> Result<Call, ApiError> {
    let metadata = params.required_shape("SAMLMetadataDocument", &SAML_METADATA);
    let name = params.required("Name");
    let tags = tag::read(&mut params);
    let encryption = params.optional("AssertionEncryptionMode");
    let private_key = params.optional_secret("AddPrivateKey", &PRIVATE_KEY);
    let context = new_context(&mut params);
    params.finish()?;
    let command = CreateSamlProvider {
        name: name?,
        metadata: metadata?,
        tags: tags?,
        context: context?,
        encryption: encryption?,
        private_key: private_key?,
    };
    Ok(Call::Command(Command::CreateSAMLProvider(command)))
}

fn update(mut params: Params<'_>) -> Result<Call, ApiError> {
    let metadata = params.optional_shape("SAMLMetadataDocument", &SAML_METADATA);
    let arn = provider_arn(&mut params);
    let encryption = params.optional("AssertionEncryptionMode");
    let add_key = params.optional_secret("AddPrivateKey", &PRIVATE_KEY);
    let remove_key = params.optional_shape("RemovePrivateKey", &PRIVATE_KEY_ID);
    let context = context_change(&mut params);
    params.finish()?;
    let command = UpdateSamlProvider {
        arn: arn?,
        metadata: metadata?,
        encryption: encryption?,
        add_key: add_key?,
        remove_key: remove_key?,
        context: context?,
    };
    Ok(Call::Command(Command::UpdateSAMLProvider(command)))
}

fn one(mut params: Params<'_>) -> Result<OneSamlProvider, ApiError> {
    let arn = provider_arn(&mut params);
    params.finish()?;
    Ok(OneSamlProvider { arn: arn? })
}

/// The answer to `CreateSAMLProvider`.
pub(crate) fn write_created(xml: &mut Xml, provider: &SamlProvider) {
    xml.text("SAMLProviderArn", &provider.arn);
    tag::write_some(xml, &provider.tags);
}

/// The answer to `GetSAMLProvider`.
pub(crate) fn write_got(xml: &mut Xml, provider: &SamlProvider) {
    let SamlProvider {
        id,
        arn: _,
        created,
        expires,
        metadata,
        tags,
        encryption,
        private_keys,
        context,
    } = provider;
    xml.text("SAMLProviderUUID", uuid(*id));
    xml.text("SAMLMetadataDocument", metadata);
    xml.text("CreateDate", created);
    xml.text("ValidUntil", expires);
    tag::write_all(xml, tags);
    write_context(xml, context.as_deref());
    xml.text("AssertionEncryptionMode", encryption.unwrap_or(EncryptionMode::Allowed).word());
    xml.list("PrivateKeyList", private_keys, |xml, key| {
        xml.text("KeyId", &key.id);
        xml.text("Timestamp", key.added);
    });
    xml.list("SAMLKeyHashes", key_hashes(metadata), |xml, (issuer, hashes)| {
        xml.text("IssuerURL", issuer);
        xml.texts("KeyHashes", hashes);
    });
}

/// The answer to `ListSAMLProviders`.
pub(crate) fn write_listed(xml: &mut Xml, providers: &[ListedSamlProvider]) {
    xml.list("SAMLProviderList", providers, |xml, provider| {
        xml.text("Arn", &provider.arn);
        xml.text("ValidUntil", provider.expires);
        xml.text("CreateDate", provider.created);
        write_no_identity_center(xml);
    });
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use identity::{
        Reply,
        iam::{saml_provider::ShownPrivateKey, tag::Tag},
    };
    use model::Timestamp;

    use super::*;
    use crate::call::testing::{check_calls, check_replies};

    const ARN: &str = "SAMLProviderArn=arn:aws:iam::123456789012:saml-provider/idp";

    #[test]
    fn calls_are_read() {
        let metadata = format!("SAMLMetadataDocument={}", "m".repeat(1000));
        check_calls(
            &[
                &format!("Action=CreateSAMLProvider&Name=idp&{metadata}"),
                &format!(
                    "Action=CreateSAMLProvider&Name=idp&{metadata}\
           &Tags.member.1.Key=a&Tags.member.1.Value=b"
                ),
                &format!("Action=GetSAMLProvider&{ARN}"),
                "Action=ListSAMLProviders",
                &format!("Action=UpdateSAMLProvider&{ARN}&{metadata}"),
                &format!("Action=UpdateSAMLProvider&{ARN}"),
                &format!(
                    "Action=CreateSAMLProvider&Name=idp&{metadata}&AddPrivateKey=hunter2\
                     &AssertionEncryptionMode=Allowed"
                ),
                &format!(
                    "Action=UpdateSAMLProvider&{ARN}&AddPrivateKey=hunter2\
                     &RemovePrivateKey=ASPKABCDEFGHIJKLMNOPQR&AssertionEncryptionMode=Required"
                ),
                &format!("Action=DeleteSAMLProvider&{ARN}"),
                &format!("Action=TagSAMLProvider&{ARN}&Tags.member.1.Key=a&Tags.member.1.Value=b"),
                &format!("Action=UntagSAMLProvider&{ARN}&TagKeys.member.1=a"),
                &format!("Action=ListSAMLProviderTags&{ARN}&MaxItems=3"),
            ],
            expect_file!["../../testdata/saml_provider-calls.txt"],
        );
    }

    #[test]
    fn what_fails_its_constraint_is_refused() {
        check_calls(
            &[
                "Action=CreateSAMLProvider",
                "Action=CreateSAMLProvider&Name=a%2Bb&SAMLMetadataDocument=m",
                &format!("Action=UpdateSAMLProvider&{ARN}&AddPrivateKey=hunter2%0B"),
                &format!("Action=UpdateSAMLProvider&{ARN}&AssertionEncryptionMode=allowed"),
                &format!("Action=UpdateSAMLProvider&{ARN}&RemovePrivateKey=ASPK"),
                "Action=GetSAMLProvider\
           &SAMLProviderArn=arn:aws:iam::123456789012:oidc-provider/idp",
                "Action=ListSAMLProviders&MaxItems=3",
            ],
            expect_file!["../../testdata/saml_provider-refusals.txt"],
        );
    }

    #[test]
    fn replies_are_written() {
        let arn: model::Arn = "arn:aws:iam::123456789012:saml-provider/idp".parse().unwrap();
        let provider = SamlProvider {
            id: "ASPAQ3EGRIM6LD2W5YX7A".parse().unwrap(),
            arn: arn.clone(),
            created: Timestamp::from_secs(1_700_000_000),
            expires: Timestamp::from_secs(1_800_000_000),
            metadata: "<EntityDescriptor/>".to_owned(),
            tags: vec![Tag { key: "team".parse().unwrap(), value: "a".parse().unwrap() }],
            context: None,
            encryption: Some(EncryptionMode::Required),
            private_keys: vec![ShownPrivateKey {
                id: "ASPKABCDEFGHIJKLMNOPQR".to_owned(),
                added: Timestamp::from_secs(1_700_000_001),
            }],
        };
        let SamlProvider { created, expires, .. } = provider;
        let listed = ListedSamlProvider { arn: arn.clone(), created, expires };
        let (tags, private_keys) = (Vec::new(), Vec::new());
        let bare = SamlProvider { tags, encryption: None, private_keys, ..provider.clone() };
        check_replies(
            [
                ("CreateSAMLProvider", Reply::CreateSAMLProvider(provider.clone())),
                ("CreateSAMLProvider", Reply::CreateSAMLProvider(bare.clone())),
                ("GetSAMLProvider", Reply::GetSAMLProvider(bare)),
                ("GetSAMLProvider", Reply::GetSAMLProvider(provider)),
                ("ListSAMLProviders", Reply::ListSAMLProviders(vec![listed])),
                ("UpdateSAMLProvider", Reply::UpdateSAMLProvider(arn)),
            ],
            expect_file!["../../testdata/saml_provider-replies.txt"],
        );
    }
}
