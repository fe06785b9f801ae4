//! Translates the authorization protocols of gateways into Writ's checks, and verdicts back.
//!
//! | Module | Counterpart |
//! |---|---|
//! | [`authzen`] | Clients of the OpenID AuthZEN Authorization API 1.0 |
//! | [`proxy`] | Envoy, nginx, Caddy and Traefik |
//! | [`kubernetes`] | The webhooks of kube-apiserver |
//!
//! **Invariants.** A request with two possible readings is refused. No input panics, and the work
//! per input is bounded. An error never quotes a credential.
//!
//! **Must not know:** policies, signature verification, sockets.
#![cfg_attr(not(test), deny(clippy::indexing_slicing, clippy::string_slice))]

pub mod authzen;
mod json;
pub mod kubernetes;
pub mod proxy;

pub use json::InvalidField;

/// Condition keys and their values.
pub type Context = Vec<(String, Vec<String>)>;

/// The entry of a context that lists absent keys. There, a final `*` covers a prefix.
pub const ABSENT: &str = "writ:absent";

/// The longest principal, resource or condition value, in bytes.
const TEXT_BYTES_MAX: usize = 2048;
/// The longest action or condition key, in bytes.
const NAME_BYTES_MAX: usize = 256;

/// One permission that a request needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    /// `service:Action`.
    pub action: String,
    /// The resource's ARN.
    pub resource: String,
    /// The condition keys of the request.
    pub context: Context,
}

impl Permission {
    /// Removes the entries [`ABSENT`] from the context, and returns their keys and prefixes.
    pub fn take_absent_keys(&mut self) -> Vec<String> {
        self.context.extract_if(.., |(key, _)| key == ABSENT).flat_map(|(_, keys)| keys).collect()
    }
}

/// Asks whether a named principal has a permission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// An ARN or a unique id.
    pub principal: String,
    /// The permission.
    pub permission: Permission,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The policies allow the request.
    Allow,
    /// A `Deny` statement applies.
    ExplicitDeny,
    /// No statement allows the request, or the principal is unknown.
    ImplicitDeny,
}

/// Returns true if a key, in lower case, belongs to a service other than `service` and Writ. A
/// request to `service` cannot have such a key.
fn is_of_other_service(key: &str, service: &str) -> bool {
    let is_service = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    let name = key.split_once(':').map(|(name, _)| name).filter(|name| is_service(name));
    name.is_some_and(|name| ![service, "aws", "saml", "writ"].contains(&name))
}

/// Returns the end of a denial's message, which names the keys that the node lacked.
fn lacking(keys: &[String]) -> String {
    match keys {
        [] => String::new(),
        keys => format!("; these condition keys are unknown: {}", keys.join(", ")),
    }
}

fn entry(key: impl Into<String>, value: impl Into<String>) -> (String, Vec<String>) {
    (key.into(), vec![value.into()])
}
