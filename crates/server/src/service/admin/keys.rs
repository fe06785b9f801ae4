//! Starts key rotations and reports their progress. `keks` is `None` at a read replica.
//!
//! **Invariants.** No request or reply holds key material.

use std::sync::Arc;

use serde_json::json;
use wire::v1::{self, KeyKind};

use super::operation;
use crate::{
    cluster::keys,
    crypto::kek::Keks,
    service::{Call, Error, call::Permission},
};

pub(super) const GET_STATUS: Permission = Permission::Cluster("writ:GetKeyStatus");
pub(super) const ROTATE: &str = "writ:RotateKey";

pub(crate) async fn status(
    call: Call,
    keks: Option<&Arc<Keks>>,
) -> Result<v1::GetKeyStatusReply, Error> {
    call.authorize(&GET_STATUS, "").await?;
    Ok(keys::status::read(&call.guard.cluster.core, keks.ok_or_else(not_a_writer)?).await?)
}

pub(crate) async fn rotate(
    call: Call,
    keks: Option<Arc<Keks>>,
    request: v1::RotateKeyRequest,
) -> Result<v1::RotateKeyReply, Error> {
    let (kind, revokes) = (request.kind(), request.revoke_sessions);
    let parameters = json!({ "kind": kind.as_str_name(), "revokeSessions": revokes });
    call.change(operation(ROTATE, parameters), move |call| async move {
        if kind == KeyKind::Unspecified {
            return Err(Error::invalid("the kind must be kek, data or session"));
        }
        if revokes && kind != KeyKind::Session {
            return Err(Error::invalid("only a session key can revoke sessions"));
        }
        Ok(keys::start(&call.guard.cluster, keks.as_ref().ok_or_else(not_a_writer)?, request)
            .await?)
    })
    .await
}

fn not_a_writer() -> Error {
    Error::not_a_writer("a read replica holds no keys: ask a writer")
}

impl From<keys::Error> for Error {
    fn from(error: keys::Error) -> Self {
        use keys::Error as E;
        match error {
            E::Command(error) => error.into(),
            E::Stopping(_) | E::Pki(_) => Self::unavailable(error),
            E::NextKekMissing(_)
            | E::NoNewKek(_)
            | E::ReplacedKek(_)
            | E::RingFull
            | E::Source(_) => Self::precondition(error),
        }
    }
}
