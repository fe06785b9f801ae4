//! Signs requests with AWS Signature Version 4, independently of the product's implementation.

use data_encoding::HEXLOWER;
use hmac::{Hmac, Mac as _};
use sha2::{Digest as _, Sha256};
use time::OffsetDateTime;

#[derive(Clone, Default)]
pub(crate) struct AccessKey {
    pub(crate) id: String,
    pub(crate) secret: String,
}

impl AccessKey {
    /// Returns the headers that authenticate a POST without a query string.
    pub(crate) fn sign(
        &self,
        service: &str,
        host: &str,
        path: &str,
        body: &str,
        now: OffsetDateTime,
    ) -> [(&'static str, String); 3] {
        let day = format!("{}{:02}{:02}", now.year(), u8::from(now.month()), now.day());
        let time = format!("{day}T{:02}{:02}{:02}Z", now.hour(), now.minute(), now.second());
        let scope = format!("{day}/us-east-1/{service}/aws4_request");
        // The colon is the only reserved character in Writ's path prefixes.
        let (path, signed) = (path.replace(':', "%3A"), "host;x-amz-date");
        let headers = format!("host:{host}\nx-amz-date:{time}\n");
        let request = format!("POST\n{path}\n\n{headers}\n{signed}\n{}", hash(body));
        let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", hash(&request));
        let key = scope.split('/').fold(format!("AWS4{}", self.secret).into_bytes(), hmac);
        let signature = HEXLOWER.encode(&hmac(key, &text));
        let credential = format!("AWS4-HMAC-SHA256 Credential={}/{scope}", self.id);
        let authorization = format!("{credential}, SignedHeaders={signed}, Signature={signature}");
        [("host", host.to_owned()), ("x-amz-date", time), ("authorization", authorization)]
    }
}

pub(crate) fn hash(text: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(text))
}

fn hmac(key: Vec<u8>, text: &str) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(&key).expect("HMAC accepts keys of any length");
    mac.chain_update(text).finalize().into_bytes().to_vec()
}
