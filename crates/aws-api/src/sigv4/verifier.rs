//! The rules that differ between Writ's own endpoints and the services that it verifies for.

use super::{API_SERVICES, AuthError, RPC_SERVICES};

const SERVICE_BYTES_MAX: usize = 64;

/// The role in which Writ verifies a signature.
#[derive(Clone, Copy)]
pub(super) enum Verifier {
    /// Writ received the request, at an endpoint that serves these services.
    Endpoint(&'static [&'static str]),
    /// Another service received the request.
    Delegate,
}

impl Verifier {
    pub(super) fn check_service(self, service: &str) -> Result<(), AuthError> {
        match self {
            Self::Endpoint(services) if services.contains(&service) => Ok(()),
            Self::Endpoint(services) => {
                Err(AuthError::ScopeService(services.first().copied().unwrap_or_default()))
            }
            Self::Delegate if is_service(service) => Ok(()),
            Self::Delegate => Err(AuthError::MalformedRequest(
                "The credential's service must be 1 to 64 letters, digits, '-', '_' and '.'",
            )),
        }
    }

    pub(super) fn needs_signed_body(self, service: &str) -> bool {
        matches!(self, Self::Endpoint(_)) || is_own(service)
    }

    pub(super) fn needs_signed_header(self, name: &str) -> bool {
        // S3 exempts this header, because its value is the canonical request's last line.
        let is_exempt = matches!(self, Self::Delegate) && name == "x-amz-content-sha256";
        name.starts_with("x-amz-") && !is_exempt
    }
}

/// Returns true if `name` is a valid signing name. The credential report shows it, so it must not
/// begin like a spreadsheet formula.
pub fn is_service(name: &str) -> bool {
    name.len() <= SERVICE_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

pub(super) fn is_own(service: &str) -> bool {
    API_SERVICES.contains(&service) || RPC_SERVICES.contains(&service)
}

pub(super) fn is_s3(service: &str) -> bool {
    matches!(service, "s3" | "s3-object-lambda" | "s3-outposts" | "s3express")
}
