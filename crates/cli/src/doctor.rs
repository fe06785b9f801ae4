//! `writ doctor`: checks every member of a cluster and recommends a fix for each fault.
//!
//! **Invariants.** The command changes nothing. A check that could not run is reported as a
//! warning, never as passed.

mod checks;
mod survey;

use serde_json::json;

use self::checks::{Finding, Level};
use crate::{
    Environment, Exit, Output, arguments, exit::Error, options::Format, session::Session, table,
};

pub(crate) async fn run(
    arguments: arguments::Status,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let survey = survey::collect(Session::new(environment)?, &arguments.common).await?;
    let findings = checks::run(&survey);
    let worst = findings.iter().map(|finding| finding.level).max().unwrap_or(Level::Ok);
    output.result(&match arguments.output {
        Format::Table => render(&findings),
        Format::Json => format!("{:#}\n", json!({ "status": worst, "findings": findings })),
    })?;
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
