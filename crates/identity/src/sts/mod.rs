//! Temporary credentials: role sessions, federation and delegation.
//!
//! **Invariants.** A session exists only in its sealed token. The node looks up the entities that a
//! session depends on at every use, and `authority` judges its issue.

mod assume_permission;
pub mod delegation;
pub mod federated_user;
pub mod federation;
pub mod instance;
mod key_info;
pub mod origin;
pub mod outbound_federation;
pub(crate) mod provider_claims;
pub mod root_session;
pub mod saml_assertion;
pub mod scoped;
pub(crate) mod second_factor;
mod session;
pub mod session_tags;
pub(crate) mod trust_policy;
pub mod web_identity;

pub use self::{key_info::*, session::*};
pub use crate::authority::revocation::RevokeRoleSessions;
