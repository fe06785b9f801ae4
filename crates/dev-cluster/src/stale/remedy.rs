//! The change to a script that would have avoided a stale answer, in Writ and on AWS.

use serde::Serialize;

use super::{Call, Class, Kind, answer::Answer};

#[derive(Clone, Serialize)]
pub(super) struct Remedy {
    /// The path to append to the endpoint, if that is enough.
    prefix: Option<&'static str>,
    pub(super) text: String,
    /// The form that needs nothing of Writ's own.
    pub(super) on_aws: String,
}

/// The way in which a client made the missed write.
#[derive(Clone, Copy)]
pub(super) enum Missed {
    AwsWrite,
    /// An AWS call with a prefix, whose wait failed.
    FailedWait,
    /// A `writ` command, SCIM or the console.
    Other,
}

impl Remedy {
    pub(super) fn new(kind: Kind, call: &Call, missed: Missed, on_aws: String) -> Self {
        let is_about_state =
            matches!(kind, Kind::MissedRemoval | Kind::StaleWrite | Kind::StaleRead);
        let (prefix, wait) = match missed {
            _ if is_about_state && call.class != Class::Check => {
                (Some("/~strict/"), "append /~strict/ to the endpoint")
            }
            Missed::AwsWrite => (Some("/~all/"), "append /~all/ to the write's endpoint"),
            Missed::FailedWait => {
                (None, "after the write's PropagationTimeout, repeat `writ wait` until it succeeds")
            }
            Missed::Other => (None, "run `writ wait` after the write"),
        };
        let token = call.takes_token().then_some(", or send the write's consistency token");
        Self { prefix, text: format!("{wait}{}", token.unwrap_or_default()), on_aws }
    }
}

/// AWS has no wait, so the script must poll. `write` is the missed call's action.
pub(super) fn on_aws(
    kind: Kind,
    call: &Call,
    [answer, current]: [&Answer; 2],
    write: &str,
) -> String {
    let action = if call.class == Class::Check { "the request" } else { &call.action };
    match (kind, answer.error(), current.error()) {
        (Kind::StaleAllow, _, Some(code)) => {
            let probe = match code {
                _ if call.is_harmless() => action,
                "InvalidClientTokenId" => "GetCallerIdentity with the same key",
                _ => "a read that needs the same permission",
            };
            format!("after {write}, repeat {probe} until it fails with {code}")
        }
        (_, Some(code), _) => format!("repeat {action} while it fails with {code}"),
        _ if call.is_harmless() => format!("repeat {action} until it shows the effect of {write}"),
        _ => format!("before {action}, repeat a read until it shows the effect of {write}"),
    }
}
