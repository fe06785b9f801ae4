//! The table `[gateways.s3_store]`: the S3 store for which a node signs allowed requests.

use std::{
    io,
    path::{Path, PathBuf},
};

use cli_common::{Credentials, text_file};
use gateways::proxy::StoreKind;
use model::{Arn, Secret};
use reqwest::Url;
use serde::{Deserialize, Serialize};

use super::ConfigError;

/// The store behind the S3 gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct S3StoreSettings {
    /// The store's scheme, host and port.
    pub url: String,
    /// The store's product.
    #[serde(default)]
    pub kind: StoreKind,
    /// The region that the store expects in a signature.
    #[serde(default = "default_region")]
    pub region: String,
    /// The store's key, in the format of `~/.aws/credentials`.
    pub credentials_file: PathBuf,
    /// The CAs of the store's certificate, in place of the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// The ARNs of the users whose proxies get signatures.
    pub proxies: Vec<String>,
}

/// The content of the files that the table names.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct StoreFiles {
    pub(crate) key: Credentials,
    pub(crate) ca_bundle: Option<String>,
}

impl S3StoreSettings {
    pub(super) fn fault(&self) -> Option<&'static str> {
        let is_word = |text: &str| text.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-');
        let is_user = |text: &String| {
            text.parse::<Arn>().is_ok_and(|arn| arn.resource().starts_with("user/"))
        };
        if self.origin().is_none() {
            Some("`gateways.s3_store.url` is `http://HOST[:PORT]` or `https://HOST[:PORT]`")
        } else if self.region.is_empty() || !is_word(&self.region) {
            Some("`gateways.s3_store.region` has letters, digits and `-`")
        } else if self.proxies.is_empty() || !self.proxies.iter().all(is_user) {
            Some("`gateways.s3_store.proxies` lists the ARNs of the users with the proxies' keys")
        } else {
            None
        }
    }

    /// Returns the URL without a final slash or a default port, if it has no other part.
    pub(crate) fn origin(&self) -> Option<String> {
        let url = Url::parse(&self.url).ok().filter(|url| url.scheme().starts_with("http"))?;
        let origin = url.origin().ascii_serialization();
        (url.as_str().strip_suffix('/') == Some(&origin)).then_some(origin)
    }

    /// No error quotes a file.
    pub(crate) fn read_files(&self) -> Result<StoreFiles, ConfigError> {
        let unusable = |path: &Path, cause: String| {
            ConfigError::Read(path.to_owned(), io::Error::other(cause))
        };
        let read = |path: &Path| text_file::read(path).map_err(|it| unusable(path, it.to_string()));
        let text = Secret::new(read(&self.credentials_file)?);
        let is_usable = |key: &Credentials| {
            key.session_token.as_ref().is_none_or(|token| token.expose().is_empty())
                && key.access_key_id.bytes().all(|byte| byte.is_ascii_graphic())
        };
        let key = Credentials::parse_profile(text.expose(), "default")
            .map_err(|cause| unusable(&self.credentials_file, cause))?;
        let key = key.filter(is_usable).ok_or_else(|| {
            let cause = "the profile `default` needs `aws_access_key_id` and \
                `aws_secret_access_key`, without a session token";
            unusable(&self.credentials_file, cause.to_owned())
        })?;
        let bundle = |path: &Path| {
            let text = read(path)?;
            https::roots(&text).map(|_| text).map_err(|error| unusable(path, error.to_string()))
        };
        Ok(StoreFiles { key, ca_bundle: self.ca_file.as_deref().map(bundle).transpose()? })
    }
}

fn default_region() -> String {
    "us-east-1".to_owned()
}
