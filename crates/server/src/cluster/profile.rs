//! Applies the `[profile]` settings to a cluster that exists already.
//!
//! **Invariants.** The settings never replace a stored profile, and are never ignored in silence.

use std::{sync::Arc, time::Duration};

use node::{Node, Stale};
use thiserror::Error;
use wire::v1::control_command::Command;

use super::{Cluster, control};
use crate::{
    config::{ProfileSettings, Role},
    engine::handle::Stopping,
    runtime::shutdown::Stop,
};

/// The pause before the next look at a cluster without a profile.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The settings that differ from the cluster's first profile.
#[derive(Debug, Error)]
#[error(
    "the cluster's profile differs from {}, and `[profile]` only applies to a new cluster: start \
     with the cluster's values, and change them with `writ profile set`",
    .0.join(", ")
)]
pub struct Ignored(Vec<&'static str>);

/// Gives a cluster without a profile that of the settings, and then compares the two.
///
/// # Errors
/// When the settings ask for other terms, although no operator has set the profile.
pub(crate) async fn follow(
    cluster: Arc<Cluster>,
    settings: ProfileSettings,
    own_lease_ms: u64,
    mut stop: Stop,
) -> Result<(), Ignored> {
    tokio::select! {
        () = stop.stopped() => return Ok(()),
        Ok((stored, is_just_adopted)) = stored(&cluster, &settings) => {
            if cluster.local.role == Role::Writer && own_lease_ms > 0 {
                tracing::warn!("`checks.lease_ms` is for read replicas: see `profile.deadline`");
            } else if own_lease_ms > stored.lease_ms {
                tracing::warn!(stored.lease_ms, "the profile's lease overrides `checks.lease_ms`");
            }
            match settings.differences(&stored) {
                settings if settings.is_empty() => {}
                settings if stored.epoch > 0 => {
                    tracing::warn!(?settings, "`writ profile set` has overridden these settings");
                }
                // Several serving nodes would otherwise exit in the same moment.
                settings if is_just_adopted => {
                    tracing::error!(error = %Ignored(settings), "this node will not start again");
                }
                settings => return Err(Ignored(settings)),
            }
        }
    }
    stop.stopped().await;
    Ok(())
}

/// Returns the stored profile, once there is one and this node has caught up. The flag says that
/// the node had served before.
async fn stored(
    cluster: &Cluster,
    settings: &ProfileSettings,
) -> Result<(wire::v1::Profile, bool), Stopping> {
    let core = &cluster.core;
    let is_current = |node: &Node| {
        node.serves() && node.check_fresh_to_serve(core.now()) != Err(Stale::CatchingUp)
    };
    core.until(is_current).await?;
    let is_awaited = cluster.rules().0.profile().is_none();
    loop {
        let rules = cluster.rules();
        if let Some(profile) = rules.0.profile() {
            return Ok((profile.clone(), is_awaited));
        }
        if rules.0.awaits_profile() && cluster.control.leader() == Some(cluster.local.node) {
            let command = Command::AdoptProfile(settings.message());
            match control::propose_again(&cluster.control, command).await {
                Ok(_) => tracing::info!("the cluster has adopted the profile"),
                Err(error) => tracing::warn!(%error, "cannot store the profile; retrying"),
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}
