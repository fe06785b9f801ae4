//! The reasons for which a node's process exits with an error.

use thiserror::Error;

use crate::{
    audit::{AuditError, bucket::DeliveryError},
    authn::oidc::TrustError,
    cluster::{
        bootstrap::BootstrapError, control::CommandError, membership::MembershipError,
        raft::StartError,
    },
    crypto::server_certificate::CertificateError,
    runtime::{descriptors::LIMIT_MIN, supervisor::TaskError},
};

/// Why the process ends.
#[derive(Debug, Error)]
pub enum ServerError {
    /// A port.
    #[error("cannot listen on {0}: {1}")]
    Listen(std::net::SocketAddr, std::io::Error),
    /// The Unix socket.
    #[error("cannot listen on `{}`: {}", .0.display(), .1)]
    ListenUnix(std::path::PathBuf, std::io::Error),
    /// The watchdog's thread.
    #[error("cannot start the watchdog: {0}")]
    Watchdog(std::io::Error),
    /// The decision log's file.
    #[error("cannot open the decision log `{}`: {}", .0.display(), .1)]
    DecisionLog(std::path::PathBuf, std::io::Error),
    /// The limit on open files is too low.
    #[error("the limit on open files is {0}; a node needs at least {LIMIT_MIN} (see `ulimit -n`)")]
    Descriptors(u64),
    /// The TLS certificate or its key is unusable.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// The cluster removed this node, which has seeds.
    #[error("this node was removed: restart a read replica, or give a writer an empty directory")]
    Removed,
    /// Another process is this node.
    #[error(transparent)]
    Copy(MembershipError),
    /// The `[profile]` settings would have no effect.
    #[error(transparent)]
    Profile(#[from] crate::cluster::profile::Ignored),
    /// Signals.
    #[error("cannot listen for signals: {0}")]
    Signal(std::io::Error),
    /// Who this node is.
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    /// The authorities that vouch for issuers' hosts.
    #[error(transparent)]
    Trust(#[from] TrustError),
    /// The log.
    #[error("the node's log cannot be replayed: {0}")]
    Replay(String),
    /// The store failed while running.
    #[error("the store failed, nothing is acknowledged any more: {}", .0.with_causes())]
    Store(store::Error),
    /// Raft does not start.
    #[error(transparent)]
    Raft(#[from] StartError),
    /// Raft stopped by itself.
    #[error("the control plane stopped: {0}")]
    RaftStopped(String),
    /// The new cluster's first command.
    #[error("the cluster cannot be initialized: {0}")]
    Init(CommandError),
    /// The key ring does not open.
    #[error("the cluster's keys do not open: {0}")]
    Keys(crate::crypto::pki::Error),
    /// gRPC.
    #[error("gRPC: {0}")]
    Grpc(tonic::transport::Error),
    /// The state in memory is not the one that was applied.
    #[error("the state in memory is damaged: the data on disk is intact, so restart the node")]
    Memory,
    /// The audit trail cannot be opened.
    #[error("the audit trail: {0}")]
    Trail(crate::engine::data_dir::DataDirError),
    /// Records may be lost.
    #[error("calls cannot be recorded any more: {0}")]
    Audit(std::io::Error),
    /// Audit delivery cannot start.
    #[error(transparent)]
    AuditDelivery(DeliveryError),
    /// The archive's settings are unusable, or it shows a rollback.
    #[error("{0}")]
    Archive(String),
    /// A bug.
    #[error("a server task failed: {0}")]
    Task(tokio::task::JoinError),
    /// A part of the server ended that runs until it is told to stop.
    #[error("a server task ended early: {0}")]
    Ended(&'static str),
    /// A bug.
    #[error("a task of the server panicked")]
    Panicked,
}

impl From<TaskError> for ServerError {
    fn from(error: TaskError) -> Self {
        match error {
            TaskError::Failed(error) => Self::Task(error),
            TaskError::Ended(name) => Self::Ended(name),
        }
    }
}

impl From<AuditError> for ServerError {
    fn from(error: AuditError) -> Self {
        match error {
            AuditError::Open(error) => Self::Trail(error),
            AuditError::Delivery(error) => Self::AuditDelivery(error),
            AuditError::Write(error) => Self::Audit(error),
            AuditError::Task(error) => Self::Task(error),
            AuditError::Ended => Self::Ended("the audit trail"),
        }
    }
}

impl From<MembershipError> for ServerError {
    fn from(error: MembershipError) -> Self {
        match error {
            MembershipError::DataDir(error) => BootstrapError::Home(error).into(),
            MembershipError::Removed => Self::Removed,
            MembershipError::Copy(_) => Self::Copy(error),
            MembershipError::Task(error) => Self::Task(error),
        }
    }
}

impl From<crate::cluster::archive::Error> for ServerError {
    fn from(error: crate::cluster::archive::Error) -> Self {
        Self::Archive(error.to_string())
    }
}
