//! The first start of a node that has seeds: it founds or joins the cluster with no manual step.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use model::Secret;

use super::{BootstrapError, Ready, create, founding, init, join_through};
use crate::{
    cluster::discovery::{Discovery, Step},
    config::Config,
    crypto::kek::Keks,
    engine::data_dir::{self, reset},
};

/// Proofs cross unverified connections, so the secret must resist offline guessing.
const SECRET_BYTES_MIN: usize = 32;
const RETRY_AFTER: Duration = Duration::from_millis(500);
const WARN_EVERY: Duration = Duration::from_secs(30);
/// A founder first listens for this long, so that the members of a running cluster can call it.
const LISTEN_FOR: Duration = Duration::from_secs(3);
/// The pause while the archive blocks founding. A bucket may bill each listing.
const LIST_AGAIN_AFTER: Duration = Duration::from_secs(3);

/// Reads the secrets for discovery. Returns `None` if the node has no seeds.
///
/// # Errors
/// When a secret is unreadable or invalid.
pub fn discovery(config: &Config) -> Result<Option<Arc<Discovery>>, BootstrapError> {
    let Some(path) = &config.bootstrap.secret_file else { return Ok(None) };
    let unusable = |why| BootstrapError::SecretFile(path.display().to_string(), why);
    let text = cli_common::text_file::read(path).map_err(|error| unusable(error.to_string()))?;
    let text = Secret::new(text);
    let secret = text.expose().trim().as_bytes();
    if secret.len() < SECRET_BYTES_MIN {
        let why = format!("it needs {SECRET_BYTES_MIN} characters; `writ secret FILE` makes one");
        return Err(unusable(why));
    }
    let kek = Keks::load(config)?;
    let mut discovery = Discovery::new(&config.bootstrap.seeds, secret, kek);
    discovery.ignored_clusters.clone_from(&config.bootstrap.ignore_clusters);
    Ok(Some(Arc::new(discovery)))
}

/// Asks the seeds until this node has founded or joined the cluster.
///
/// # Errors
/// When the data directory cannot be written.
pub async fn prepare(config: &Config, discovery: &Arc<Discovery>) -> Result<Ready, BootstrapError> {
    let kek = discovery.keks();
    data_dir::create_dir(&config.data_dir)?;
    reset::mark_incomplete(&config.data_dir)?;
    let mut warned = (String::new(), Instant::now());
    let listened = Instant::now() + LISTEN_FOR;
    loop {
        let has_listened = Instant::now() >= listened;
        let (reason, pause) = match discovery.next_step().await {
            Step::Found if !has_listened => {
                tokio::time::sleep_until(listened.into()).await;
                continue;
            }
            Step::Found => {
                let newest = kek.as_ref().expect("only a writer answers as a seed").newest();
                match founding::check_archive(config, &newest).await {
                    Ok(()) => {
                        tracing::info!("every seed is empty: founding the cluster");
                        let (local, init) = init(config, &newest)?;
                        data_dir::removed::set_aside(&config.data_dir)?;
                        return create(config, local, kek, Some(init));
                    }
                    Err(obstacle) => (obstacle.to_string(), LIST_AGAIN_AFTER),
                }
            }
            Step::Join { members, ca_fingerprint } => {
                let sign = |request: &mut _| discovery.sign_join(request);
                match join_through(config, &members, &ca_fingerprint, sign).await {
                    Ok(local) => {
                        data_dir::removed::set_aside(&config.data_dir)?;
                        return create(config, local, kek, None);
                    }
                    Err(error) => (error.to_string(), RETRY_AFTER),
                }
            }
            Step::Wait(reason) => (reason, RETRY_AFTER),
        };
        if reason != warned.0 || warned.1.elapsed() > WARN_EVERY {
            tracing::warn!(reason, "waiting for the seeds");
            warned = (reason, Instant::now());
        }
        tokio::time::sleep(pause).await;
    }
}
