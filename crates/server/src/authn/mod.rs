//! Authentication: SigV4 signatures, OpenID Connect tokens, SAML assertions, and the tokens that
//! Writ issues for outside services.

pub mod federation;
pub(crate) mod instance;
pub mod oidc;
pub mod outbound_federation;
pub mod rate_limits;
mod refusal;
pub mod saml;
pub mod sigv4;
pub mod throttle;
pub mod webauthn;
