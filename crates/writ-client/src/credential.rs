//! The client's own credential: an API key, or an access key that signs with SigV4.

use std::fmt;

use data_encoding::HEXLOWER;
use hmac::{Hmac, KeyInit as _, Mac as _};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Url;
use sha2::{Digest as _, Sha256};
use time::OffsetDateTime;

use crate::InvalidSetting;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// An access key, or a session's credentials. Operations that return a credential need one.
#[derive(Clone)]
#[must_use]
pub struct AccessKey {
    id: String,
    secret: String,
    session_token: Option<String>,
    region: String,
}

pub(crate) enum Credential {
    ApiKey(String),
    AccessKey(AccessKey),
}

impl AccessKey {
    /// Returns a key that signs for the region `us-east-1`.
    pub fn new(access_key_id: impl Into<String>, secret_access_key: impl Into<String>) -> Self {
        let (id, secret) = (access_key_id.into(), secret_access_key.into());
        Self { id, secret, session_token: None, region: "us-east-1".to_owned() }
    }

    /// Sets the token of a session.
    pub fn session_token(self, token: impl Into<String>) -> Self {
        Self { session_token: Some(token.into()), ..self }
    }

    /// Sets the region of the signatures.
    pub fn region(self, region: impl Into<String>) -> Self {
        Self { region: region.into(), ..self }
    }

    fn sign(&self, method: &str, url: &Url, body: &str) -> Vec<(&'static str, String)> {
        let now = OffsetDateTime::now_utc();
        let day = format!("{:04}{:02}{:02}", now.year(), u8::from(now.month()), now.day());
        let now = format!("{day}T{:02}{:02}{:02}Z", now.hour(), now.minute(), now.second());
        let mut headers = vec![("host", url.authority().to_owned()), ("x-amz-date", now.clone())];
        headers.extend(self.session_token.clone().map(|token| ("x-amz-security-token", token)));
        let names = Vec::from_iter(headers.iter().map(|(name, _)| *name)).join(";");
        let lines = Vec::from_iter(headers.iter().map(|(name, text)| format!("{name}:{text}\n")));
        let encode = |text: &str| utf8_percent_encode(text, RESERVED).to_string();
        let path = Vec::from_iter(url.path().split('/').map(encode)).join("/");
        let query = url.query_pairs().map(|(name, text)| encode(&name) + "=" + &encode(&text));
        let mut query = Vec::from_iter(query);
        query.sort();
        let request = [method, &path, &query.join("&"), &lines.concat(), &names, &sha256(body)];
        let scope = [&day, &self.region, "writ", "aws4_request"];
        let text = ["AWS4-HMAC-SHA256", &now, &scope.join("/"), &sha256(&request.join("\n"))];
        let mut signature = format!("AWS4{}", self.secret).into_bytes();
        for step in scope.into_iter().chain([text.join("\n").as_str()]) {
            let mac = Hmac::<Sha256>::new_from_slice(&signature).expect("HMAC takes any key");
            signature = mac.chain_update(step).finalize().into_bytes().to_vec();
        }
        let (id, scope, signature) = (&self.id, scope.join("/"), HEXLOWER.encode(&signature));
        let proof =
            format!("Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}");
        headers.push(("authorization", format!("AWS4-HMAC-SHA256 {proof}")));
        headers
    }
}

impl fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessKey").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Credential {
    pub(crate) fn check(&self) -> Result<(), InvalidSetting> {
        match self {
            Self::ApiKey(key) => is_plain(key).then_some(()).ok_or(InvalidSetting::ApiKey),
            Self::AccessKey(AccessKey { id, secret, session_token, region }) => {
                let mut parts = [id, secret, region].into_iter().chain(session_token);
                parts.all(|part| is_plain(part)).then_some(()).ok_or(InvalidSetting::AccessKey)
            }
        }
    }

    /// Returns the headers that authenticate a request.
    pub(crate) fn headers(
        &self,
        method: &str,
        url: &Url,
        body: &str,
    ) -> Vec<(&'static str, String)> {
        match self {
            Self::ApiKey(key) => vec![("authorization", format!("Bearer {key}"))],
            Self::AccessKey(key) => key.sign(method, url, body),
        }
    }

    /// Removes the secret that travels in a header, which a proxy's error could repeat.
    pub(crate) fn redact(&self, text: String) -> String {
        match self {
            Self::ApiKey(key) => text.replace(key, "[API key]"),
            Self::AccessKey(AccessKey { session_token: Some(token), .. }) => {
                text.replace(token, "[session token]")
            }
            Self::AccessKey(_) => text,
        }
    }
}

/// Returns true if the text can be a header's value.
pub(crate) fn is_plain(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

fn sha256(text: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(text))
}
