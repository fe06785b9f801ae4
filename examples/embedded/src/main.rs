//! Embeds a read replica, and answers one check for each line of its input.
//!
//! Run `example-embedded ACCOUNT SETTINGS_FILE`. A line is `PRINCIPAL ACTION RESOURCE`, with an
//! optional consistency token. An API key or a JWT can stand for the principal.

use std::{
    error::Error,
    io::{Write as _, stderr, stdin, stdout},
    process::ExitCode,
};

use tokio::sync::mpsc;
use tracing_subscriber::filter::LevelFilter;
use writ_replica::{Check, Replica};

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    // The replica reports in its log why it cannot join yet.
    tracing_subscriber::fmt().with_writer(stderr).with_max_level(LevelFilter::WARN).init();
    let Err(error) = run().await else { return ExitCode::SUCCESS };
    let _closed = writeln!(stderr(), "{error}");
    ExitCode::FAILURE
}

async fn run() -> Result<(), Box<dyn Error>> {
    let [_, account, file] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: example-embedded ACCOUNT SETTINGS_FILE".into());
    };
    let replica = Replica::start(account, &std::fs::read_to_string(file)?).await?;
    writeln!(stdout(), "ready")?;
    let (sender, mut lines) = mpsc::channel(1);
    std::thread::spawn(move || stdin().lines().try_for_each(|line| sender.blocking_send(line)));
    loop {
        let line = tokio::select! {
            line = lines.recv() => line,
            ended = replica.stopped() => return Ok(ended?),
        };
        let Some(line) = line else { return Ok(replica.stop().await?) };
        writeln!(stdout(), "{}", answer(&replica, &line?).await)?;
    }
}

async fn answer(replica: &Replica, line: &str) -> String {
    let [subject, action, resource, token @ ..] = &line.split_whitespace().collect::<Vec<_>>()[..]
    else {
        return "error: give a principal, an action and a resource".to_owned();
    };
    let check = if subject.starts_with("writ_") || subject.starts_with("eyJ") {
        Check::of_bearer(*subject, *action, *resource)
    } else {
        Check::of(*subject, *action, *resource)
    };
    match replica.check(check.after(token.join(","))).await {
        Ok(decision) if decision.is_allowed() => "allow".to_owned(),
        Ok(decision) => {
            decision.error().map_or("deny".to_owned(), |(code, _)| format!("deny: {code}"))
        }
        Err(error) => format!("error: {error}"),
    }
}
