//! The exit status of `writ server`, which can tell a supervisor that a restart would not help.
//!
//! **Invariants.** A failure that may pass by itself, such as a missing file or a full disk, is 1.

use std::process::ExitCode;

use clap::Args;
use server::{
    cluster::bootstrap::BootstrapError, commands::serve::ServerError, config::ConfigError,
    engine::data_dir::DataDirError, observability::telemetry::TelemetryError,
};

/// The options for a supervisor such as systemd.
#[derive(Args, Clone, Copy)]
pub(crate) struct Supervision {
    /// Exit with 2 if the settings are wrong, and with 8 if the data directory can never start.
    #[arg(long)]
    detailed_exit_status: bool,
}

#[derive(Clone, Copy)]
pub(crate) enum Failure {
    Passing,
    Settings,
    DataDir,
}

impl Supervision {
    /// Prints the error, and returns its status.
    pub(crate) fn fail<E: ToString>(self, error: &E) -> ExitCode
    where
        Failure: for<'a> From<&'a E>,
    {
        let general = crate::fail(&error.to_string());
        match Failure::from(error) {
            Failure::Settings if self.detailed_exit_status => 2.into(),
            Failure::DataDir if self.detailed_exit_status => 8.into(),
            Failure::Passing | Failure::Settings | Failure::DataDir => general,
        }
    }
}

impl From<&ConfigError> for Failure {
    fn from(error: &ConfigError) -> Self {
        if matches!(error, ConfigError::Read(..)) { Self::Passing } else { Self::Settings }
    }
}

impl From<&TelemetryError> for Failure {
    fn from(error: &TelemetryError) -> Self {
        let is_setting =
            matches!(error, TelemetryError::Filter(..) | TelemetryError::Setting { .. });
        if is_setting { Self::Settings } else { Self::Passing }
    }
}

impl From<&ServerError> for Failure {
    /// A node that is fenced while it runs gets one more start, which finds the fence. A removed
    /// read replica needs that start to join again.
    fn from(error: &ServerError) -> Self {
        use {BootstrapError as Bootstrap, DataDirError as Dir};

        if matches!(error, ServerError::Descriptors(_) | ServerError::Profile(_)) {
            return Self::Settings;
        }
        let ServerError::Bootstrap(error) = error else { return Self::Passing };
        if matches!(
            error,
            Bootstrap::Home(Dir::Fenced { .. } | Dir::Format { .. } | Dir::Unfinished { .. })
        ) {
            Self::DataDir
        } else if matches!(
            error,
            Bootstrap::Home(Dir::Different { .. })
                | Bootstrap::Nothing(_)
                | Bootstrap::NothingToJoin(_)
                | Bootstrap::NoToken
                | Bootstrap::NoFingerprint
        ) {
            Self::Settings
        } else {
            Self::Passing
        }
    }
}
