//! Who made a change.

use std::sync::Arc;

use crate::{Timestamp, UniqueId};

/// The author of a transaction: a principal, and the credential it used.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Author {
    /// The principal: a user, a role or the root user.
    pub principal: UniqueId,
    /// What it proved itself with.
    pub credential: Credential,
}

/// What a principal proved itself with.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Credential {
    /// A long-term access key.
    AccessKey(UniqueId),
    /// A user's bearer key for Writ's own APIs.
    ApiKey {
        /// The id of the service-specific credential.
        key: UniqueId,
        /// Changes when the secret is reset, which keeps the id.
        version: u64,
    },
    /// A session's temporary key, and when the session was issued.
    Session {
        /// The temporary key's id.
        key: UniqueId,
        /// When STS issued it; a revocation of older sessions compares with this.
        issued: Timestamp,
        /// Absent if the session has no name, and in the transactions of earlier releases.
        holder: Option<Arc<SessionHolder>>,
    },
    /// A client certificate; the hex SHA-256 of its subject public key info.
    Certificate(String),
    /// The node itself, on behalf of an operator's control-plane command (an account's first key).
    Node(u32),
}

/// Tells apart the people and jobs that share a role. No merge rule reads it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionHolder {
    /// The session's name, which its caller chose.
    pub name: Box<str>,
    /// The user, root user, instance or identity provider at the start of the chain of sessions.
    pub assumed_by: Option<UniqueId>,
}

impl SessionHolder {
    /// Returns `None` if there is nothing to tell.
    pub fn new(name: &str, assumed_by: Option<UniqueId>) -> Option<Arc<Self>> {
        (!name.is_empty() || assumed_by.is_some())
            .then(|| Arc::new(Self { name: name.into(), assumed_by }))
    }
}
