//! Calls about identity providers as words. An OpenID Connect provider is named as it is called,
//! `idp.example.com`, which an ARN of the account stands for. A SAML provider's encryption is in
//! words of their own: `encryption:Required`, `key:FILE` adds a private key, `nokey:ID` takes one
//! away.

use identity::iam::context_provider::{ContextChange, ContextProvider};
use identity::{
    Command, EntityName, Query,
    iam::{
        oidc_provider as op, oidc_provider::OidcProviderArn, provider::ProviderArn,
        saml_provider as sp, saml_provider::SamlProviderArn, tag as t,
    },
};
use model::Secret;

use crate::{
    history::ACCOUNT,
    parse::{made_id, name, page, tags},
    parse_credentials::file,
};

fn oidc(text: &str) -> OidcProviderArn {
    arn("oidc-provider", text)
}

fn saml(text: &str) -> SamlProviderArn {
    arn("saml-provider", text)
}

/// What has colons is an ARN already.
fn arn<N: EntityName>(word: &str, text: &str) -> ProviderArn<N> {
    match text.starts_with("arn:") {
        true => text.parse().unwrap(),
        false => format!("arn:aws:iam::{ACCOUNT}:{word}/{text}").parse().unwrap(),
    }
}

fn list<T: std::str::FromStr<Err: std::fmt::Debug>>(text: Option<&&str>) -> Vec<T> {
    let words = text.map(|text| text.split(',')).into_iter().flatten();
    words.filter(|word| *word != "-").map(name).collect()
}

/// The words of a call that are not about a SAML provider's encryption.
fn plain<'a>(a: &[&'a str]) -> Vec<&'a str> {
    let about = |text: &str| {
        ["encryption:", "key:", "nokey:", "subject:"].iter().any(|w| text.starts_with(w))
    };
    a.iter().copied().filter(|text| !about(text)).collect()
}

/// What stands behind a word of a call about a SAML provider's encryption.
fn behind<'a>(a: &[&'a str], word: &str) -> Option<&'a str> {
    a.iter().find_map(|text| text.strip_prefix(word))
}

fn encryption(a: &[&str]) -> Option<sp::EncryptionMode> {
    behind(a, "encryption:").map(name)
}

/// `subject:CLAIM` sets a context provider, and `subject:-` removes it.
fn context(a: &[&str]) -> ContextChange {
    match behind(a, "subject:") {
        None => ContextChange::Keep,
        Some("-") => ContextChange::Remove,
        Some(claim) => ContextChange::Set(Box::new(ContextProvider {
            subject_source_key: claim.to_owned(),
            ..ContextProvider::default()
        })),
    }
}

fn private_key(a: &[&str]) -> Option<Secret<String>> {
    behind(a, "key:").map(|text| Secret::new(file(text)))
}

pub(crate) fn command(action: &str, a: &[&str], made: &[String]) -> Option<Command> {
    use Command as C;
    let client = || op::ClientOf { arn: oidc(a[0]), client_id: name(a[1]) };
    Some(match action {
        "CreateOpenIDConnectProvider" => C::CreateOpenIDConnectProvider(op::CreateOidcProvider {
            name: name(a[0]),
            client_ids: list(a.get(1)),
            thumbprints: list(a.get(2)),
            tags: tags(a.get(3..).unwrap_or_default()),
            context: ContextChange::Keep,
        }),
        "DeleteOpenIDConnectProvider" => {
            C::DeleteOpenIDConnectProvider(op::OneOidcProvider { arn: oidc(a[0]) })
        }
        "UpdateOpenIDConnectProvider" => C::UpdateOpenIDConnectProvider(op::UpdateOidcProvider {
            arn: oidc(a[0]),
            context: context(a),
        }),
        "UpdateOpenIDConnectProviderThumbprint" => {
            C::UpdateOpenIDConnectProviderThumbprint(op::UpdateThumbprints {
                arn: oidc(a[0]),
                thumbprints: list(a.get(1)),
            })
        }
        "AddClientIDToOpenIDConnectProvider" => C::AddClientIDToOpenIDConnectProvider(client()),
        "RemoveClientIDFromOpenIDConnectProvider" => {
            C::RemoveClientIDFromOpenIDConnectProvider(client())
        }
        "TagOpenIDConnectProvider" => {
            C::TagOpenIDConnectProvider(t::AddTags { owner: oidc(a[0]), tags: tags(&a[1..]) })
        }
        "UntagOpenIDConnectProvider" => C::UntagOpenIDConnectProvider(t::RemoveTags {
            owner: oidc(a[0]),
            keys: vec![name(a[1])],
        }),
        "CreateSAMLProvider" => C::CreateSAMLProvider(sp::CreateSamlProvider {
            name: name(a[0]),
            metadata: file(a[1]),
            tags: tags(&plain(a)[2..]),
            encryption: encryption(a),
            private_key: private_key(a),
            context: context(a),
        }),
        "UpdateSAMLProvider" => C::UpdateSAMLProvider(sp::UpdateSamlProvider {
            arn: saml(a[0]),
            metadata: plain(a).get(1).map(|text| file(text)),
            encryption: encryption(a),
            add_key: private_key(a),
            remove_key: behind(a, "nokey:").map(|id| made_id(id, made)),
            context: context(a),
        }),
        "DeleteSAMLProvider" => C::DeleteSAMLProvider(sp::OneSamlProvider { arn: saml(a[0]) }),
        "TagSAMLProvider" => {
            C::TagSAMLProvider(t::AddTags { owner: saml(a[0]), tags: tags(&a[1..]) })
        }
        "UntagSAMLProvider" => {
            C::UntagSAMLProvider(t::RemoveTags { owner: saml(a[0]), keys: vec![name(a[1])] })
        }
        _ => return None,
    })
}

pub(crate) fn query(action: &str, a: &[&str]) -> Option<Query> {
    use Query as Q;
    Some(match action {
        "GetOpenIDConnectProvider" => {
            Q::GetOpenIDConnectProvider(op::OneOidcProvider { arn: oidc(a[0]) })
        }
        "ListOpenIDConnectProviders" => Q::ListOpenIDConnectProviders(op::ListOidcProviders),
        "ListOpenIDConnectProviderTags" => {
            Q::ListOpenIDConnectProviderTags(t::ListTags { owner: oidc(a[0]), page: page() })
        }
        "GetSAMLProvider" => Q::GetSAMLProvider(sp::OneSamlProvider { arn: saml(a[0]) }),
        "ListSAMLProviders" => Q::ListSAMLProviders(sp::ListSamlProviders),
        "ListSAMLProviderTags" => {
            Q::ListSAMLProviderTags(t::ListTags { owner: saml(a[0]), page: page() })
        }
        _ => return None,
    })
}
