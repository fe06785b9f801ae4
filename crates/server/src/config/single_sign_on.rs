//! One button on the console's sign-in page: an entry of `console.single_sign_on`.

use std::path::PathBuf;

use model::{Arn, Secret};
use serde::{Deserialize, Serialize};

const LABEL_CHARS_MAX: usize = 64;

/// An identity provider that users reach with one click.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SingleSignOn {
    /// The provider's name on the button.
    pub label: String,
    /// SAML: the address at which the provider starts a sign-in to Writ.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub url: String,
    /// OpenID Connect: the issuer's URL.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub provider: String,
    /// OpenID Connect: the ARN of the role to sign in to.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub role: String,
    /// OpenID Connect: Writ's client id at the provider.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub client_id: String,
    /// OpenID Connect: a file with the client secret. The node reads it for each sign-in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_secret_file: Option<PathBuf>,
}

impl SingleSignOn {
    /// Returns the reason why a node cannot run with this entry, if there is one.
    pub(super) fn fault(&self) -> Option<&'static str> {
        let Self { label, url, provider, role, client_id, client_secret_file } = self;
        let is_https = |text: &str| {
            text.bytes().all(|byte| byte.is_ascii_graphic())
                && reqwest::Url::parse(text).is_ok_and(|url| url.scheme() == "https")
        };
        let is_role = role.parse::<Arn>().is_ok_and(|arn| arn.resource().starts_with("role/"));
        let is_oidc = url.is_empty() && is_https(provider) && is_role && !client_id.is_empty();
        let is_saml = is_https(url)
            && [provider, role, client_id].iter().all(|text| text.is_empty())
            && client_secret_file.is_none();
        if !(1..=LABEL_CHARS_MAX).contains(&label.chars().count()) {
            Some("each entry of `console.single_sign_on` needs a `label` of 1 to 64 characters")
        } else if !is_oidc && !is_saml {
            Some(
                "each entry of `console.single_sign_on` needs either an https `url`, or an https \
                 `provider` with a `role` ARN and a `client_id`",
            )
        } else if self.client_secret().is_err() {
            Some("a `client_secret_file` of `console.single_sign_on` is unreadable or empty")
        } else {
            None
        }
    }

    /// Reads the client secret, if the entry has one.
    pub(crate) fn client_secret(&self) -> std::io::Result<Option<Secret<String>>> {
        let Some(path) = &self.client_secret_file else { return Ok(None) };
        let text = Secret::new(cli_common::text_file::read(path)?);
        match text.expose().trim() {
            "" => Err(std::io::Error::other("the file is empty")),
            secret => Ok(Some(Secret::new(secret.to_owned()))),
        }
    }
}
