//! Opens a connection to a gRPC address, and explains a failure once.
//!
//! **Invariants.** An address that cannot be a gRPC listener's is [`Error::Usage`], because trying
//! again would not help.

use rpc::client::{ConnectError, Target, connect};
use tonic::transport::Channel;

use crate::Error;

/// The most addresses that an error suggests.
const SUGGESTIONS_MAX: usize = 4;
/// The name that rustls gives to an answer that is not TLS, such as an HTTP listener's.
const NOT_TLS: &str = "InvalidContentType";
/// Its names for a certificate of another CA. The second applies if both CAs have the same name.
const OTHER_ISSUER: [&str; 2] = ["UnknownIssuer", "BadSignature"];
const OTHER_CA: &str = "its certificate is from another CA";

/// Whether the server at an address showed a certificate of another CA.
pub fn is_from_other_ca(error: &Error) -> bool {
    matches!(error, Error::Unreachable(cause) if cause.contains(OTHER_CA))
}

/// Removes the parts of `https://HOST:PORT/` that a gRPC address does not have.
pub(crate) fn authority(endpoint: &str) -> String {
    endpoint.trim_start_matches("https://").trim_end_matches('/').to_owned()
}

/// Connects and verifies the node. An error about a wrong address suggests the `known` ones.
pub(crate) async fn dial(target: &Target, known: &[String]) -> Result<Channel, Error> {
    let address = &target.address;
    let fault = match connect(target).await {
        Ok(channel) => return Ok(channel),
        // A URL can hold a password, so the message omits it.
        Err(ConnectError::Address { .. }) if address.starts_with("http://") => {
            "the endpoint is an HTTP URL".to_owned()
        }
        Err(ConnectError::Address { .. }) => "the endpoint is not HOST:PORT".to_owned(),
        Err(ConnectError::Connect { source, .. }) => {
            let cause = https::root_cause(&source).to_string();
            if !cause.contains(NOT_TLS) {
                let is_foreign = OTHER_ISSUER.iter().any(|name| cause.contains(name));
                let hint = if is_foreign { format!(" ({OTHER_CA})") } else { String::new() };
                let text = format!("cannot connect to `{address}`: {cause}{hint}");
                return Err(Error::Unreachable(text));
            }
            format!("`{address}` answers without TLS, as a node's HTTP ports do")
        }
        Err(error @ ConnectError::Certificates { .. }) => {
            return Err(Error::Unreachable(error.to_string()));
        }
    };
    let others = known.iter().filter(|other| *other != address).take(SUGGESTIONS_MAX);
    let example = match others.map(String::as_str).collect::<Vec<_>>().as_slice() {
        [] => "by default port 7401".to_owned(),
        others => format!("such as {}", others.join(", ")),
    };
    Err(Error::Usage(format!("{fault}; use a node's gRPC address, {example}")))
}
