//! Signs requests with AWS Signature Version 4, independently of the product's implementation.

use data_encoding::HEXLOWER;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::{Digest as _, Sha256};
use time::OffsetDateTime;

#[derive(Clone, Default)]
pub(crate) struct AccessKey {
    pub(crate) id: String,
    pub(crate) secret: String,
    /// The session token. Empty for a long-term key.
    pub(crate) token: String,
}

impl AccessKey {
    /// Returns the headers that authenticate a request. A query in `path` must be canonical.
    pub(crate) fn sign(
        &self,
        service: &str,
        method: &http::Method,
        host: &str,
        path: &str,
        body: &str,
        now: OffsetDateTime,
    ) -> Vec<(&'static str, String)> {
        let day = format!("{}{:02}{:02}", now.year(), u8::from(now.month()), now.day());
        let time = format!("{day}T{:02}{:02}{:02}Z", now.hour(), now.minute(), now.second());
        let scope = format!("{day}/us-east-1/{service}/aws4_request");
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        // The colon is the only reserved character in Writ's path prefixes.
        let path = path.replace(':', "%3A");
        let mut headers = vec![("host", host.to_owned()), ("x-amz-date", time.clone())];
        if service == "s3" {
            headers.insert(1, ("x-amz-content-sha256", hash(body)));
        }
        if !self.token.is_empty() {
            headers.push(("x-amz-security-token", self.token.clone()));
        }
        let signed = headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
        let lines: String =
            headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
        let request = format!("{method}\n{path}\n{query}\n{lines}\n{signed}\n{}", hash(body));
        let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", hash(&request));
        let key = scope.split('/').fold(format!("AWS4{}", self.secret).into_bytes(), hmac);
        let signature = HEXLOWER.encode(&hmac(key, &text));
        let credential = format!("AWS4-HMAC-SHA256 Credential={}/{scope}", self.id);
        let authorization = format!("{credential}, SignedHeaders={signed}, Signature={signature}");
        headers.push(("authorization", authorization));
        headers
    }
}

pub(crate) fn hash(text: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(text))
}

fn hmac(key: Vec<u8>, text: &str) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(&key).expect("HMAC accepts keys of any length");
    mac.chain_update(text).finalize().into_bytes().to_vec()
}
