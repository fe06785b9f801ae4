//! Requests and replies for temporary credentials. Each file matches one in `identity::sts`.

pub(crate) mod delegation;
pub(crate) mod federation;
pub(crate) mod outbound_federation;
pub(crate) mod root_session;
pub(crate) mod scoped;
mod session;

pub(crate) use self::session::*;
