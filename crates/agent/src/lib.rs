//! `writ agent`: gets an instance's role credentials from the cluster, and serves them to local AWS
//! SDKs as EC2's metadata service (IMDSv2) and as a container credentials endpoint.
//!
//! **Invariants.** The private key never leaves the state directory. A local request never causes a
//! call to the cluster. Logs and errors contain no secret.
//!
//! **Must not know:** the server's crates. The agent is an HTTP client of two STS actions.

mod arguments;
mod client;
mod listener;
mod metadata;
mod refresh;
mod session;
mod state;

use std::{io, net::SocketAddr, path::PathBuf, time::UNIX_EPOCH};

pub use arguments::Arguments;
use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use model::Timestamp;
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
    sync::watch,
};

use crate::{client::Client, metadata::Metadata, state::State};

/// The reason that the agent cannot run.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error("cannot use `{}`: {cause}", path.display())]
    File { path: PathBuf, cause: io::Error },
    #[error("the first start needs --token, --token-file or WRIT_AGENT_TOKEN")]
    NoToken,
    #[error("the enrolment token is malformed: use the output of `writ instance register`")]
    MalformedToken,
    #[error("cannot enrol: {0}")]
    Refused(String),
    #[error("cannot listen on {address}: {cause}")]
    Listen { address: SocketAddr, cause: io::Error },
    #[error("cannot set up the HTTP client: {0}")]
    Client(#[from] reqwest::Error),
    #[error("cannot handle signals: {0}")]
    Signals(io::Error),
}

/// Runs the agent until SIGTERM or SIGINT.
///
/// # Errors
/// When the agent cannot start, or the cluster refuses its enrolment token.
pub async fn run(arguments: Arguments) -> Result<(), Error> {
    let mut terminate = signal(SignalKind::terminate()).map_err(Error::Signals)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Error::Signals)?;
    let client = Client::new(&arguments)?;
    let state = State::open(&arguments.state_dir, arguments.enrolment_token()?)?;
    let container_token = state.container_token(arguments.container_token_file.as_deref())?;
    let cannot_listen = |cause| Error::Listen { address: arguments.listen, cause };
    let listener = TcpListener::bind(arguments.listen).await.map_err(cannot_listen)?;
    let address = listener.local_addr().map_err(cannot_listen)?;
    let key = model::instance::fingerprint(&state.public_key());
    tracing::info!(%address, instance = %state.token.instance, %key, "listening");

    let (publish, sessions) = watch::channel(None);
    let metadata = Metadata::new(&arguments, state.token.account, container_token, sessions);
    tokio::select! {
        biased;
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
        error = refresh::run(client, state, arguments.refresh_every_s, publish) => Err(error),
        never = listener::serve(listener, metadata, arguments.hop_limit) => match never {},
    }
}

/// Turns off transparent huge pages, which would add megabytes to the agent's small heap. It does
/// not shrink memory that the process has already used.
pub fn use_small_pages() {
    #[cfg(target_os = "linux")]
    let _unsupported = rustix::thread::disable_transparent_huge_pages(true);
}

fn now() -> Timestamp {
    let ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
    Timestamp::from_ms(u64::try_from(ms).unwrap_or(u64::MAX))
}

fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the operating system provides random bytes");
    bytes
}
