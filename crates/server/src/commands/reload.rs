//! Reloads a node's settings on SIGHUP.
//!
//! **Invariants.** An unusable file changes nothing, and never ends the node.

use std::io;

use tokio::signal::unix::{SignalKind, signal};
use tracing::level_filters::LevelFilter;

use super::dev_support::orders;
use crate::{
    config::{Config, Flags, Setting},
    observability::telemetry::{LogFilter, Telemetry},
};

/// Takes over SIGHUP now, and returns the endless task that serves it. `running` came from `flags`.
///
/// # Errors
/// When the process cannot handle the signal.
pub fn on_hangup(
    flags: Flags,
    running: &Config,
    telemetry: &Telemetry,
) -> io::Result<impl Future<Output = ()> + Send + use<>> {
    // A node of `writ dev` must end with its terminal, as its parent does.
    let is_dev = std::env::var_os(orders::VARIABLE).is_some();
    let hangups = (!is_dev).then(|| signal(SignalKind::hangup())).transpose()?;
    let (running, filter) = (running.settings(), telemetry.filter.clone());
    Ok(async move {
        let Some(mut hangups) = hangups else { return };
        while hangups.recv().await.is_some() {
            let flags = flags.clone();
            let read = tokio::task::spawn_blocking(move || read(flags)).await;
            let read = read.unwrap_or_else(|error| Err(error.to_string()));
            if let Err(error) = read.and_then(|config| apply(&config, &running, &filter)) {
                tracing::warn!(error, "keeping the previous settings");
            }
        }
    })
}

fn read(flags: Flags) -> Result<Config, String> {
    // A failed `generate > FILE` leaves an empty file, and a pipe can be read only once.
    if let Some(path) = &flags.config
        && path.metadata().is_ok_and(|file| !file.is_file() || file.len() == 0)
    {
        return Err(format!("`{}` is empty, or no regular file", path.display()));
    }
    Config::load(flags).and_then(Config::checked).map_err(|error| error.to_string())
}

fn apply(config: &Config, running: &[Setting], filter: &LogFilter) -> Result<(), String> {
    // The filter's syntax takes a misspelt level for a module, and would then hide every alarm.
    let is_word = |it: &&str| it.chars().all(char::is_alphabetic) && *it != "server";
    let mut words = config.log.filter.split(',').map(str::trim).filter(is_word);
    if let Some(word) = words.find(|word| word.parse::<LevelFilter>().is_err()) {
        return Err(format!(
            "`{word}` in `log.filter` is no level; for a crate, write `{word}=trace`"
        ));
    }
    filter.set(&config.log).map_err(|error| error.to_string())?;
    tracing::info!(log = config.log.filter, "reloaded the settings");
    // The route rules follow the file by themselves.
    let is_live = |key: &str| key == "log.filter" || key.starts_with("gateways.");
    let pairs = config.settings().into_iter().zip(running);
    let changed = pairs.filter(|(new, old)| new.value != old.value && !is_live(&new.key));
    let settings: Vec<String> = changed.map(|(new, _)| new.key).collect();
    if !settings.is_empty() {
        tracing::warn!(?settings, "these changes need a restart");
    }
    Ok(())
}
