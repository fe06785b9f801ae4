//! `writ keys`: starts key rotations and shows their progress.
//!
//! **Invariants.** The cluster carries out a rotation, so interrupting the command changes nothing.
//! Only a CA rotation needs the command again, for its last step.

mod replicas;
mod report;

use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use rpc::v1::keys_client::KeysClient;
use wire::v1::{self, KeyKind, key_status::Phase};

use crate::{
    Admin, Environment, Error, Exit, Output,
    admin::{self, Caller},
    certificates, duration,
    options::Format,
    session::{CALL_WITHIN, request},
};

const POLL_EVERY: Duration = Duration::from_millis(500);
const ALL_KINDS: &[KeyKind] = &[KeyKind::Kek, KeyKind::Data, KeyKind::Session];

/// `writ keys`.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Show each key and the progress of its rotation. Requires writ:GetKeyStatus.
    Status {
        /// Wait until no rotation of the KEK, the data key or the session key is in progress.
        #[arg(long)]
        wait: bool,
        /// Output and connection options.
        #[command(flatten)]
        options: Options,
    },
    /// Replace a key, or wait for the rotation in progress. Requires writ:RotateKey and
    /// writ:GetKeyStatus.
    #[command(subcommand)]
    Rotate(Rotate),
}

/// `writ keys rotate`.
#[derive(Clone, Debug, Subcommand)]
pub enum Rotate {
    /// Switch to the last key in the writers' KEK file or command, then rotate the data and session
    /// keys.
    Kek(RotateOptions),
    /// Create a data key, and re-encrypt all stored secrets with it.
    Data(RotateOptions),
    /// Create a key for session tokens and console cookies. Existing sessions stay valid.
    Session {
        /// End all existing sessions, in every account. Exits with 3 if a writer may still accept
        /// them.
        #[arg(long)]
        revoke_sessions: bool,
        /// Options of every rotation.
        #[command(flatten)]
        options: RotateOptions,
    },
    /// Replace the certificate authority and all node certificates. Exits with 3 if a node has not
    /// confirmed the change.
    Ca(certificates::RotateCa),
}

/// Options of every rotation.
#[derive(Clone, Debug, Args)]
pub struct RotateOptions {
    /// Return once the rotation has started.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    options: Options,
}

/// Output and connection options.
#[derive(Clone, Debug, Args)]
pub struct Options {
    /// How long to wait. The command then exits with 3, and the rotation continues.
    #[arg(long, default_value = "2m", value_parser = duration::parse)]
    timeout: Duration,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
    #[command(flatten)]
    admin: Admin,
}

pub(crate) async fn run(
    command: Command,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let (kind, revoke_sessions, RotateOptions { no_wait, options }) = match &command {
        Command::Status { wait, options } => {
            let awaited = if *wait { ALL_KINDS } else { &[] };
            let caller = admin::caller(&options.admin, environment, None).await?;
            let (status, exit) =
                poll(KeysClient::new(caller.clone()), awaited, options, output).await?;
            let ca = certificates::status(caller).await?;
            let mut json = report::to_json(&status);
            json["ca"] = certificates::json(&ca);
            output.result(&match options.output {
                Format::Table => {
                    format!("{}\n{}", report::to_text(&status), certificates::text(&ca))
                }
                Format::Json => format!("{json:#}\n"),
            })?;
            return Ok(exit);
        }
        Command::Rotate(Rotate::Ca(options)) => {
            return certificates::rotate(options.clone(), environment, output).await;
        }
        Command::Rotate(Rotate::Kek(options)) => (KeyKind::Kek, false, options),
        Command::Rotate(Rotate::Data(options)) => (KeyKind::Data, false, options),
        Command::Rotate(Rotate::Session { revoke_sessions, options }) => {
            (KeyKind::Session, *revoke_sessions, options)
        }
    };
    let mut client = KeysClient::new(admin::caller(&options.admin, environment, None).await?);
    let mut message = request(v1::RotateKeyRequest { kind: kind.into(), revoke_sessions });
    // The node may run `kek_command` before it calls the Raft leader.
    message.set_timeout(2 * CALL_WITHIN);
    if client.rotate_key(message).await.map_err(Error::Refused)?.into_inner().resumed {
        output.progress("this rotation is already in progress\n")?;
    }
    let rotated = if kind == KeyKind::Kek { ALL_KINDS } else { &[kind] };
    let deadline = Instant::now() + options.timeout;
    let (mut status, mut exit) =
        poll(client.clone(), if *no_wait { &[] } else { rotated }, options, output).await?;
    if revoke_sessions && !no_wait && exit == Exit::Ok {
        (status.replicas_behind, exit) = replicas::outlast(client, deadline).await?;
    }
    for key in status.keys.iter_mut().filter(|key| key.kind() == KeyKind::Session) {
        // The node does not report a finished revocation.
        key.revokes_sessions |= revoke_sessions;
    }
    output.result(&match options.output {
        Format::Table => report::to_text(&status),
        Format::Json => format!("{:#}\n", report::to_json(&status)),
    })?;
    Ok(exit)
}

/// Returns the status once the rotations of the `awaited` keys have finished, or at the timeout.
async fn poll(
    mut client: KeysClient<Caller>,
    awaited: &[KeyKind],
    options: &Options,
    output: &mut Output<'_>,
) -> Result<(v1::GetKeyStatusReply, Exit), Error> {
    let (started, mut shown) = (Instant::now(), String::new());
    let is_running = |key: &&v1::KeyStatus| {
        awaited.contains(&key.kind()) && ![Phase::Idle, Phase::Expiring].contains(&key.phase())
    };
    loop {
        let asked = Instant::now();
        let status = client.get_key_status(request(v1::GetKeyStatusRequest {})).await;
        let status = status.map_err(Error::Refused)?.into_inner();
        let Some(key) = status.keys.iter().find(is_running) else { return Ok((status, Exit::Ok)) };
        let Some(time_left) = options.timeout.checked_sub(started.elapsed()) else {
            output.progress("the rotation continues: run `writ keys status --wait`\n")?;
            return Ok((status, Exit::NotPropagated));
        };
        let line = format!("{}: {}\n", report::name(key), report::progress(key));
        if line != shown {
            output.progress(&line)?;
            shown = line;
        }
        // The node scans its state for each answer.
        tokio::time::sleep(POLL_EVERY.max(asked.elapsed() * 4).min(time_left)).await;
    }
}
