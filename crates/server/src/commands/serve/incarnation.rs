//! Gives a replayed node its incarnation, and its means to find a rollback.

use node::{Claim, Node};
use rpc::node_tls::{Credentials, NodeTls};
use store::Store;

use super::ServerError;
use crate::{
    cluster::{
        bootstrap::BootstrapError,
        control::Rules,
        membership::claim,
        raft::{StartError, Timing, offline},
    },
    config::{Config, Role},
    engine::{
        data_dir::{LocalNode, io_error},
        lineage::Lineage,
        positions,
    },
};

/// Fails for a copy of a running writer.
pub(super) async fn begin(
    config: &Config,
    (home, node): (&mut LocalNode, &mut Node),
    store: &Store,
    is_founder: bool,
) -> Result<Lineage, ServerError> {
    let path = config.data_dir.as_path();
    let lineage = Lineage::begin(path, home, is_founder).map_err(BootstrapError::Home)?;
    // Raft may apply the record again only after it has a leader.
    let claim = if lineage.is_recorded() { Claim::Presumed } else { Claim::Pending };
    node.set_incarnation(lineage.own(), claim);
    if home.is_newcomer {
        node.set_newcomer();
    }
    if home.role == Role::Replica {
        node.set_positions(positions::load(path));
        return Ok(lineage);
    }
    node.set_position_key(home.identity.key_pem.expose().as_bytes());
    if !lineage.is_recorded() {
        let saved = offline::read(store.handle(), Rules::default()).await;
        let saved = saved.map_err(io_error("read Raft's state in", path));
        let (_, Rules(control)) = saved.map_err(BootstrapError::Home)?;
        let credentials = Credentials::new(home.identity.clone(), home.ca_pem.clone());
        let tls = NodeTls::new(credentials.map_err(StartError::Tls)?);
        let within = Timing::for_round_trip(config.cluster.round_trip_ms_max).call_timeout();
        claim::check_before_raft((&lineage, home, node), (&control, tls), (path, within)).await?;
    }
    Ok(lineage)
}
