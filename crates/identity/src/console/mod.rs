//! Sign-in to the web console: passwords, second factors, lockout and sessions.
//!
//! **Invariants.** Each sealed token is bound to one purpose, so no node of any release accepts one
//! as an STS session token.
//!
//! **Must not know:** HTTP, pages, signature algorithms.

mod cookie;
pub mod enrolment;
pub mod federated;
pub(crate) mod history;
pub mod link;
pub(crate) mod lockout;
pub mod login;
pub mod passkey;
pub mod root;
pub mod session;
pub mod status;
pub mod terminal;

use std::net::{IpAddr, Ipv6Addr};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use model::{Credential, Entropy, Secret};
use sha2::{Digest as _, Sha256};
use wire::{Message, v1};

use crate::{Ctx, Error, KeyRing};

/// The longest session that a node may be configured to issue, in seconds.
pub const SESSION_SECS_MAX: u64 = 12 * 3600;

/// A node's sign-in settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// A session ends after this long without a request.
    pub idle_ms: u64,
    /// A session ends this long after sign-in.
    pub session_ms: u64,
    /// The number of failures that locks a user.
    pub lockout_failures: usize,
    /// The period in which failures count, and the length of a lockout.
    pub lockout_ms: u64,
}

/// Returns the address under which a client's attempts count. An IPv6 client controls a whole /64.
pub fn client_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => Ipv6Addr::from(u128::from(address) >> 64 << 64).into(),
    }
}

/// The use for which a token is sealed.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    Session,
    SecondFactor,
    RootLink,
    UserLink,
    OidcFlow,
    LoginCode,
    FormInput,
}

impl Purpose {
    fn aad(self) -> &'static str {
        match self {
            Self::Session => "console|session",
            Self::SecondFactor => "console|second_factor",
            Self::RootLink => "console|root_link",
            Self::UserLink => "console|user_link",
            Self::OidcFlow => "console|oidc_flow",
            Self::LoginCode => "console|login_code",
            Self::FormInput => "console|form_input",
        }
    }

    pub(crate) fn seal(
        self,
        keys: &KeyRing,
        entropy: &Entropy,
        message: &impl Message,
    ) -> Result<Secret<String>, Error> {
        let sealed = keys.seal_token(self.aad(), &message.encode_to_vec(), entropy, self.aad());
        Ok(Secret::new(URL_SAFE_NO_PAD.encode(sealed.ok_or(Error::NoDataKey)?.encode_to_vec())))
    }

    fn open<M: Message + Default>(self, keys: &KeyRing, token: &str) -> Option<M> {
        let sealed = v1::Sealed::decode(URL_SAFE_NO_PAD.decode(token).ok()?.as_slice()).ok()?;
        M::decode(keys.open_token(self.aad(), &sealed)?.expose().as_slice()).ok()
    }
}

pub(crate) fn refusal(message: impl Into<String>) -> Error {
    Error::AccessDenied { message: message.into().into() }
}

/// Returns the id of the calling node. Nodes run the commands that have no signed-in caller yet.
fn calling_node(ctx: &Ctx<'_>) -> Result<u32, Error> {
    let Credential::Node(node) = ctx.caller.credential else {
        return Err(refusal("Only a node can run this step of a sign-in."));
    };
    Ok(node)
}

/// Hashes a text of any length into a qualifier.
fn fingerprint(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(text))
}
