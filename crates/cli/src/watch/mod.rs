//! `writ watch`: follows the change feed, and prints its events or posts them as webhooks.
//!
//! **Invariants.** The cursor file moves past a batch only after all its events were printed and
//! delivered. A watch that ends at any moment therefore repeats events, but skips none.

mod cursor_file;
mod event;
mod feed;
mod signature;
mod webhook;

use std::{io::ErrorKind, path::PathBuf, time::Duration};

use backon::{BackoffBuilder as _, ExponentialBuilder};
use clap::{Args, builder::NonEmptyStringValueParser};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::oneshot,
    task::JoinSet,
};

use self::{cursor_file::CursorFile, feed::Feed, signature::Secrets, webhook::Webhook};
use crate::{
    Common, Environment, Exit, Output,
    exit::Error,
    options::Format,
    session::{Prefer, Session},
    table,
};

/// The time that a write to a full pipe may delay the exit after a signal.
const STOP_WITHIN: Duration = Duration::from_secs(2);
const PAUSE_FIRST: Duration = Duration::from_millis(250);

/// `writ watch`.
#[derive(Clone, Debug, Args)]
pub struct Arguments {
    /// Start after this cursor. By default, the watch starts at the current state.
    #[arg(long, value_name = "CURSOR", conflicts_with = "cursor_file", allow_hyphen_values = true)]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    after: Option<String>,
    /// Resume at the cursor in this file, and keep the file current. A missing file is created.
    #[arg(long, value_name = "FILE")]
    cursor_file: Option<PathBuf>,
    /// Post each event to this URL as a signed webhook, and print it once it is accepted.
    #[arg(long, value_name = "URL", requires = "cursor_file")]
    post: Option<String>,
    /// A file with the `whsec_` secrets that sign webhooks, one on each line. By default, they come
    /// from `WRIT_WEBHOOK_SECRET`.
    #[arg(long, value_name = "FILE", requires = "post")]
    secret_file: Option<PathBuf>,
    /// A PEM file with the CAs of the webhook's receiver. By default, the system's CAs apply.
    #[arg(long, value_name = "FILE", requires = "post")]
    ca_file: Option<PathBuf>,
    /// The output format. Each event takes one line.
    #[arg(short, long, default_value = "table")]
    output: Format,
    /// Connection options.
    #[command(flatten)]
    common: Common,
}

struct Watch {
    feed: Feed,
    webhook: Option<Webhook>,
    format: Format,
    file: Option<CursorFile>,
    /// The cursor of the last batch that was printed and delivered in full.
    cursor: Option<String>,
}

pub(crate) async fn run(
    arguments: Arguments,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let mut watch = Watch::new(arguments, environment)?;
    let mut tasks = JoinSet::new();
    let stopped = listen_for_signals(&mut tasks)?;
    let ended = tokio::select! {
        ended = watch.follow(output) => ended,
        _ = stopped => Ok(()),
    };
    match ended {
        Ok(()) => {
            if let (Some(cursor), None) = (&watch.cursor, &watch.file) {
                note(output, &format!("to resume: writ watch --after {cursor}"));
            }
            Ok(Exit::Ok)
        }
        Err(Error::Output(error)) if error.kind() == ErrorKind::BrokenPipe => Ok(Exit::Ok),
        Err(error) => Err(error),
    }
}

impl Watch {
    fn new(arguments: Arguments, environment: &Environment) -> Result<Self, Error> {
        let Arguments { after, cursor_file, post, secret_file, ca_file, output, common } =
            arguments;
        let webhook = post.map(|url| {
            let secrets = Secrets::load(secret_file.as_deref(), environment)?;
            Webhook::new(&url, secrets, ca_file.as_deref())
        });
        let webhook = webhook.transpose()?;
        let session = Session::new(environment)?;
        let file = cursor_file.as_deref().map(CursorFile::lock).transpose()?;
        let cursor = file.as_ref().map_or(Ok(after), CursorFile::read)?;
        let afresh = match &cursor_file {
            Some(path) => format!("delete `{}` and run `writ watch` again", path.display()),
            None => "run `writ watch` without --after".to_owned(),
        };
        let addresses = session.addresses(&common, Prefer::Replicas);
        let feed = Feed::new(session, addresses, afresh);
        Ok(Self { feed, webhook, format: output, file, cursor })
    }

    /// Returns only with an error.
    async fn follow(&mut self, output: &mut Output<'_>) -> Result<(), Error> {
        loop {
            let batch = self.feed.next(self.cursor.as_deref(), output).await?;
            for event in &batch.events {
                if let Some(webhook) = &self.webhook {
                    webhook.deliver(event, output).await?;
                }
                output.result(&event::line(event, self.format))?;
            }
            if self.cursor.as_ref() != Some(&batch.cursor) {
                self.file.iter().try_for_each(|file| file.write(&batch.cursor))?;
                self.cursor = Some(batch.cursor);
            }
            // After this note, no kill can lose the starting point.
            if let Some(address) = self.feed.take_new_address() {
                note(output, &format!("watching at {address}"));
            }
        }
    }
}

/// Completes at SIGINT or SIGTERM. A watch that is blocked on a full pipe cannot react, so the task
/// then ends the process.
fn listen_for_signals(tasks: &mut JoinSet<()>) -> Result<oneshot::Receiver<()>, Error> {
    let listen = |kind| {
        signal(kind).map_err(|error| Error::Usage(format!("cannot listen for signals: {error}")))
    };
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    let (stop, stopped) = oneshot::channel();
    tasks.spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        let _ended_already = stop.send(());
        tokio::time::sleep(STOP_WITHIN).await;
        std::process::exit(Exit::Ok.code().into());
    });
    Ok(stopped)
}

/// Writes one line to standard error. A closed log must not stop the delivery of events.
fn note(output: &mut Output<'_>, text: &str) {
    let mut line = String::new();
    table::line(&mut line, format_args!("{text}"));
    let _closed = output.progress(&line);
}

/// Returns pauses that double up to `longest`, and never end.
fn pauses(longest: Duration) -> impl Iterator<Item = Duration> {
    ExponentialBuilder::new()
        .with_min_delay(PAUSE_FIRST)
        .with_max_delay(longest)
        .without_max_times()
        .build()
}
