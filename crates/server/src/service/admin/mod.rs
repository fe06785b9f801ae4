//! Operations that control the whole cluster, or a root user.

pub(crate) mod accounts;
pub(crate) mod backup;
pub(crate) mod certificates;
pub(crate) mod drain;
pub(crate) mod emergency;
pub(crate) mod join_tokens;
pub(crate) mod keys;
pub(crate) mod members;
pub(crate) mod profile;
pub(crate) mod unshared;

use serde_json::Value;

use super::{
    Error,
    call::{Operation, Permission, WRIT},
};
use crate::{cluster::Cluster, config::Role};

/// Describes an operation that needs the cluster-wide action of the same name.
fn operation(action: &'static str, parameters: Value) -> Operation {
    Operation::new(
        WRIT,
        action.trim_start_matches("writ:"),
        Permission::Cluster(action),
        parameters,
    )
}

/// The leader would refuse a replica's proposal, but later and with a less useful error.
fn check_writer(cluster: &Cluster) -> Result<(), Error> {
    if cluster.local.role == Role::Writer {
        return Ok(());
    }
    Err(Error::not_a_writer("a read replica cannot change the cluster: ask a writer"))
}
