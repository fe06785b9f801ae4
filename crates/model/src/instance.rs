//! The formats that `writ agent` and the nodes share: enrolment tokens, proofs and error codes.

use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

use crate::{AccountId, Entropy, Secret, Timestamp, UniqueId, UniqueIdKind};

/// The STS action that binds a key to an instance and returns the first session.
pub const ENROL: &str = "EnrolInstance";
/// The STS action that returns a further session.
pub const ASSUME: &str = "AssumeRoleWithInstanceKey";

/// The error code for an instance that does not exist, or that has another key.
pub const REVOKED: &str = "InstanceRevoked";
/// The error code for an instance with an open conflict.
pub const IN_CONFLICT: &str = "InstanceInConflict";
/// The error code of a node that has not seen an enrolment of the instance.
pub const NOT_ENROLLED: &str = "InstanceNotEnrolled";
/// The error code for an enrolment token that is wrong, used or expired.
pub const INVALID_TOKEN: &str = "InvalidEnrolmentToken";

const PREFIX: &str = "writi_";
const SECRET_CHARS: usize = 52;

/// An Ed25519 public key.
pub type PublicKey = [u8; 32];

/// A single-use token, written as `writi_ACCOUNT_INSTANCE_SECRET_CONSISTENCYTOKEN`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnrolmentToken {
    /// The instance's account.
    pub account: AccountId,
    /// The instance's unique id.
    pub instance: UniqueId,
    /// 260 random bits.
    pub secret: Secret<String>,
    /// Covers the registration, so a node can tell a revoked instance from one that it has not
    /// received yet.
    pub consistency_token: String,
}

impl EnrolmentToken {
    /// Returns a new token. The node adds the consistency token after the write.
    pub fn generate(account: AccountId, instance: UniqueId, entropy: &Entropy) -> Self {
        let secret = Secret::new(entropy.text("enrolment-token", UniqueId::BASE32, SECRET_CHARS));
        Self { account, instance, secret, consistency_token: String::new() }
    }

    /// Returns `None` if `text` does not have the form of a token.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.strip_prefix(PREFIX)?.splitn(4, '_');
        let account = parts.next()?.parse().ok()?;
        let instance: UniqueId = parts.next()?.parse().ok()?;
        let secret = parts.next().filter(|secret| secret.len() == SECRET_CHARS)?;
        let (secret, consistency_token) =
            (Secret::new(secret.to_owned()), parts.next()?.to_owned());
        let token = Self { account, instance, secret, consistency_token };
        (instance.kind() == Some(UniqueIdKind::Instance)).then_some(token)
    }

    /// Returns the text that [`Self::parse`] reads.
    pub fn to_text(&self) -> Secret<String> {
        let Self { account, instance, secret, consistency_token } = self;
        Secret::new(format!("{PREFIX}{account}_{instance}_{}_{consistency_token}", secret.expose()))
    }
}

/// The request for a session that an instance signs with its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionRequest {
    /// The instance's account.
    pub account: AccountId,
    /// The instance's unique id.
    pub instance: UniqueId,
    /// The key that signs.
    pub public_key: PublicKey,
    /// The time on the instance's clock.
    pub signed_at: Timestamp,
    /// The requested lifetime of the session.
    pub duration_secs: u32,
    /// The secret of the enrolment token. Only an enrolment has it.
    pub enrolment_secret: Option<Secret<String>>,
}

impl SessionRequest {
    /// Returns the STS action that carries the request.
    pub fn action(&self) -> &'static str {
        if self.enrolment_secret.is_some() { ENROL } else { ASSUME }
    }

    /// Returns the text to sign. Ed25519 itself binds a signature to the public key.
    pub fn signed_text(&self) -> Secret<String> {
        let Self { account, instance, public_key: _, signed_at, duration_secs, enrolment_secret } =
            self;
        let (action, ms) = (self.action(), signed_at.ms());
        let secret = enrolment_secret.as_ref().map_or("", |secret| secret.expose());
        Secret::new(format!(
            "writ-instance-v1\n{action}\n{account}\n{instance}\n{ms}\n{duration_secs}\n{secret}"
        ))
    }
}

/// Returns the first 128 bits of a public key's SHA-256 hash, in hexadecimal.
pub fn fingerprint(public_key: &[u8]) -> String {
    HEXLOWER.encode(&Sha256::digest(public_key)[..16])
}
