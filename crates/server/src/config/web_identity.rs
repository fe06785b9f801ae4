//! OpenID Connect and SAML: the `[web_identity]` table of the configuration.

use std::path::PathBuf;

use super::settings;

settings! {
    /// The verification of identity providers' tokens, and the issuer of this cluster's own.
    pub struct WebIdentity {
        /// OpenID Connect issuers whose JSON Web Key Set the node reads from a file instead of
        /// fetching it, each as `https://ISSUER=FILE`.
        pub key_files: Vec<String> = Vec::new(),
        /// For development: the URLs of OpenID Connect issuers on this machine that serve plain
        /// HTTP, such as `http://localhost:8080/realms/dev`.
        pub http_issuers: Vec<String> = Vec::new(),
        /// Further OpenID Connect issuers that many tenants share, each with a claim that names
        /// one, as `https://ISSUER=CLAIM`. A role that admits any tenant counts as public.
        pub shared_issuers: Vec<String> = Vec::new(),
        /// A PEM file of CA certificates for connections to OpenID Connect issuers. Defaults to the
        /// system's trust store.
        pub ca_file: Option<PathBuf> = None,
        /// Allow issuers at private and loopback addresses. A principal that may create an OpenID
        /// Connect provider can then make nodes send requests to those addresses.
        pub private_addresses: bool as Switch = false,
        /// While an issuer is unreachable, keep using its keys for this many seconds after their
        /// renewal was due. Defaults to seven days.
        pub keep_keys_s: Option<u64> = None,
        /// A URL that the node accepts as the recipient of SAML assertions, besides AWS's sign-in
        /// URLs.
        pub saml_endpoint: Option<String> = None,
        /// The base URL of the tokens that this cluster issues. Outside services fetch the public
        /// keys from it.
        pub issuer_url: Option<String> = None,
    }
}

impl WebIdentity {
    pub(crate) fn shared(&self) -> Result<policy::issuers::SharedIssuers, &'static str> {
        self.shared_issuers.iter().map(|text| text.parse()).collect()
    }

    pub(crate) fn http_names(&self) -> impl Iterator<Item = &str> {
        self.http_issuers.iter().filter_map(|url| identity::sts::web_identity::loopback_issuer(url))
    }

    /// Returns each issuer's URL without `https://`, and the file with its keys.
    pub fn files(&self) -> impl Iterator<Item = (String, PathBuf)> {
        self.key_files.iter().filter_map(|text| key_file(text))
    }
}

/// Parses `https://ISSUER=FILE`.
pub(super) fn key_file(text: &str) -> Option<(String, PathBuf)> {
    let (issuer, file) = text.strip_prefix("https://")?.split_once('=')?;
    let named = issuer.parse::<model::OidcProviderName>().is_ok() && !file.is_empty();
    named.then(|| (issuer.to_owned(), PathBuf::from(file)))
}

/// Returns true if the URL can be the base of the accounts' issuers.
pub(super) fn is_issuer_url(url: &str) -> bool {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._~:/[]".contains(c);
    rest.is_some_and(|rest| {
        !rest.is_empty() && !rest.ends_with('/') && rest.len() <= 200 && rest.chars().all(is_plain)
    })
}
