//! `writ doctor`: checks every member of a cluster and recommends a fix for each fault.
//!
//! **Invariants.** The command changes nothing in the cluster. A check that could not run is
//! reported as a warning, never as passed.

mod bundle;
mod checks;
mod survey;

use std::path::PathBuf;

use clap::Args;
use cli_common::members::Members;
use serde_json::json;

use self::checks::{Finding, Level};
use crate::{Environment, Exit, Output, arguments, exit::Error, table};

/// The options of `writ doctor`.
#[derive(Clone, Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    status: arguments::Status,
    /// Also write a support bundle: a .tar.gz file with the findings and each node's status,
    /// report, settings, metrics and recent log. It holds no secrets. Without writ:CreateBackup or
    /// --as-node, it lacks the metrics, the log and most settings.
    #[arg(long, value_name = "FILE")]
    bundle: Option<PathBuf>,
}

pub(crate) async fn run(
    Arguments { status: arguments, bundle }: Arguments,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let bundle = bundle.map(bundle::Bundle::create).transpose()?;
    let members = Members::new(arguments.as_node, environment)?;
    let (survey, reached) = survey::collect(&members, &arguments.common).await?;
    let findings = checks::run(&survey);
    let worst = findings.iter().map(|finding| finding.level).max().unwrap_or(Level::Ok);
    let (text, json) = (render(&findings), json!({ "status": worst, "findings": findings }));
    output.show(arguments.output, &text, || json.clone())?;
    if let Some(bundle) = bundle {
        bundle.write(&survey, &reached, (text, json), output).await?;
    }
    Ok(if worst == Level::Problem { Exit::Error } else { Exit::Ok })
}

fn render(findings: &[Finding]) -> String {
    let mut rows = vec![["CHECK", "STATUS", "NODE", "DETAIL"].map(str::to_owned)];
    for Finding { check, level, node, detail, action } in findings {
        let level = match level {
            Level::Ok => "ok",
            Level::Warning => "warning",
            Level::Problem => "PROBLEM",
        };
        let node = node.map_or("-".to_owned(), |node| node.to_string());
        // A node's text must not add a row, or steer the reader's terminal.
        let cell = |text: &str| text.replace(char::is_control, " ");
        rows.push([check.as_str(), level, &node, detail].map(cell));
        rows.extend(action.iter().map(|action| ["", "", "", &format!("fix: {action}")].map(cell)));
    }
    table::render(&rows)
}
