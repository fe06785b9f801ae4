//! Signs webhooks with the symmetric scheme `v1` of Standard Webhooks.
//!
//! **Invariants.** No error quotes a secret.

use std::{ops::RangeInclusive, path::Path};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use hmac::{Hmac, KeyInit as _, Mac as _};
use model::Secret;
use sha2::Sha256;

use crate::{Environment, context::store::failed, exit::Error, text_file};

const VARIABLE: &str = "WRIT_WEBHOOK_SECRET";
/// The sizes that Standard Webhooks permits.
const KEY_BYTES: RangeInclusive<usize> = 24..=64;
/// Each secret lengthens the header, and a rotation needs only two.
const SECRETS_MAX: usize = 8;

pub(super) struct Secrets(Vec<Secret<Vec<u8>>>);

impl Secrets {
    pub(super) fn load(file: Option<&Path>, environment: &Environment) -> Result<Self, Error> {
        let (source, text) = match (file, environment.get(VARIABLE)) {
            // The error would quote the argument.
            (Some(path), _) if path.to_string_lossy().starts_with("whsec_") && !path.exists() => {
                return Err(Error::Usage("--secret-file takes a file, not a secret".to_owned()));
            }
            (Some(path), _) => {
                let text = text_file::read(path).map_err(failed("read", path))?;
                (format!("`{}`", path.display()), Secret::new(text))
            }
            (None, Some(text)) => (VARIABLE.to_owned(), Secret::new(text.to_owned())),
            (None, None) => {
                return Err(Error::Usage(format!("--post needs --secret-file or {VARIABLE}")));
            }
        };
        Self::parse(text.expose()).map_err(|cause| Error::Usage(format!("{source}: {cause}")))
    }

    /// Returns the header `webhook-signature`, with one signature for each secret.
    pub(super) fn sign(&self, id: &str, timestamp_s: u64, body: &str) -> String {
        let sign = |key: &Secret<Vec<u8>>| {
            let mac = Hmac::<Sha256>::new_from_slice(key.expose()).expect("HMAC takes any key");
            let mac = mac.chain_update(format!("{id}.{timestamp_s}.{body}")).finalize();
            format!("v1,{}", STANDARD.encode(mac.into_bytes()))
        };
        self.0.iter().map(sign).collect::<Vec<_>>().join(" ")
    }

    fn parse(text: &str) -> Result<Self, String> {
        let keys = text.split_whitespace().zip(1..).map(|(secret, number): (_, usize)| {
            key(secret).map_err(|cause| format!("secret {number} {cause}"))
        });
        let keys = keys.collect::<Result<Vec<_>, _>>()?;
        if !(1..=SECRETS_MAX).contains(&keys.len()) {
            return Err(format!("expected 1 to {SECRETS_MAX} secrets, found {}", keys.len()));
        }
        Ok(Self(keys))
    }
}

fn key(secret: &str) -> Result<Secret<Vec<u8>>, String> {
    let encoded = secret.strip_prefix("whsec_").ok_or("does not start with `whsec_`")?;
    let key = Secret::new(STANDARD.decode(encoded).map_err(|_| "is not base64 after `whsec_`")?);
    if !KEY_BYTES.contains(&key.expose().len()) {
        return Err(format!("must encode {} to {} bytes", KEY_BYTES.start(), KEY_BYTES.end()));
    }
    Ok(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_checked_without_being_quoted() {
        let secret = |bytes: usize| format!("whsec_{}\n", STANDARD.encode(vec![0; bytes]));
        for (text, expected) in [
            (secret(24) + &secret(64), Ok(2)),
            (secret(32).repeat(SECRETS_MAX), Ok(SECRETS_MAX)),
            (secret(32).repeat(SECRETS_MAX + 1), Err("expected 1 to 8 secrets, found 9")),
            ("\n".to_owned(), Err("expected 1 to 8 secrets, found 0")),
            (secret(23), Err("secret 1 must encode 24 to 64 bytes")),
            (secret(24) + &secret(65), Err("secret 2 must encode 24 to 64 bytes")),
            ("hush".to_owned(), Err("secret 1 does not start with `whsec_`")),
            ("whsec_hush!".to_owned(), Err("secret 1 is not base64 after `whsec_`")),
        ] {
            let found = Secrets::parse(&text).map(|secrets| secrets.0.len());
            assert_eq!(found, expected.map_err(str::to_owned));
        }
    }
}
