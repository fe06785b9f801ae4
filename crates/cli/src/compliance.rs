//! `writ compliance`: reports on PCI DSS controls, and applies a preset.

mod catalog;
mod nodes;
mod report;

use std::time::Duration;

use clap::{Subcommand, ValueEnum, builder::PossibleValuesParser};
use rpc::json::to_value;
use rpc::v1::compliance_client::ComplianceClient;
use serde_json::json;
use tonic::Request;
use wire::v1;

use self::report::Report;
use crate::{
    Common, Environment, Error, Exit, Output, api_key,
    options::Format,
    session::{Connection, Prefer, Session, request},
    table,
};

/// Several findings for each of 100,000 users fit.
const REPLY_BYTES_MAX: usize = 256 << 20;
/// The preset makes one durable write for each unused credential.
const APPLY_WITHIN: Duration = Duration::from_secs(1800);

/// `writ compliance`.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Check the caller's account and every node. Exits with 1 if a check fails or cannot run.
    /// Requires writ:GetComplianceReport and writ:GetClusterStatus.
    Report {
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: ReportFormat,
        /// Report these checks as skipped, separated by commas. `nodes` stands for all checks of
        /// nodes.
        #[arg(long, value_name = "CHECKS", value_delimiter = ',', hide_possible_values = true)]
        #[arg(value_parser = PossibleValuesParser::new(catalog::names()))]
        skip: Vec<String>,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
    /// Tighten the password policy, deactivate keys and delete passwords unused for 90 days.
    /// Requires writ:ApplyCompliancePreset and the IAM action of each change.
    Apply {
        /// Print the changes without making them.
        #[arg(long)]
        dry_run: bool,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
}

/// The format of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ReportFormat {
    /// Human-readable text.
    Table,
    /// Machine-readable JSON.
    Json,
    /// A self-contained web page.
    Html,
}

pub(crate) async fn run(
    command: Command,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let session = Session::new(environment)?;
    match command {
        Command::Report { output: format, skip, common } => {
            let message = request(v1::GetComplianceReportRequest {});
            let mut client = connect(&session, &common).await?;
            let reply = client.get_compliance_report(message).await;
            let mut reply = reply.map_err(Error::Refused)?.into_inner();
            if !skip.iter().any(|name| name == catalog::NODES) {
                let list = client.list_node_controls(request(v1::ListNodeControlsRequest {})).await;
                reply.checks.extend(nodes::checks(&list.map(|list| list.into_inner().members)));
            }
            let report = Report::new(reply, &skip);
            output.result(&match format {
                ReportFormat::Table => report.to_table(),
                ReportFormat::Json => format!("{:#}\n", json!(report)),
                ReportFormat::Html => report.to_html(),
            })?;
            Ok(if report.passes() { Exit::Ok } else { Exit::Error })
        }
        Command::Apply { dry_run, output: format, common } => {
            let mut message = Request::new(v1::ApplyCompliancePresetRequest { dry_run });
            message.set_timeout(APPLY_WITHIN);
            let reply = connect(&session, &common).await?.apply_compliance_preset(message).await;
            let reply = reply.map_err(Error::Refused)?.into_inner();
            let v1::ApplyCompliancePresetReply { changes, consistency_token: token } = &reply;
            output.show(format, to_table(changes), || to_value(&reply))?;
            let mut exit = Exit::Ok;
            if !token.is_empty() {
                exit = api_key::propagate(token.clone(), common, environment, output).await?;
            }
            Ok(if changes.iter().any(|it| it.status == "failed") { Exit::Error } else { exit })
        }
    }
}

async fn connect(
    session: &Session,
    common: &Common,
) -> Result<ComplianceClient<Connection>, Error> {
    let connection = session.connect_any(common, Prefer::Writers).await?;
    Ok(ComplianceClient::new(connection).max_decoding_message_size(REPLY_BYTES_MAX))
}

fn to_table(changes: &[v1::PresetChange]) -> String {
    if changes.is_empty() {
        return "the account already meets the preset\n".to_owned();
    }
    let mut rows = vec![["STATUS", "ACTION", "RESOURCE", "DETAIL"].map(str::to_owned)];
    for v1::PresetChange { action, resource, detail, status, reason } in changes {
        let mut lines = detail.split(", ").chain((!reason.is_empty()).then_some(reason.as_str()));
        let first = lines.next().unwrap_or_default();
        rows.push([status.as_str(), action, resource, first].map(str::to_owned));
        rows.extend(lines.map(|line| ["", "", "", line].map(str::to_owned)));
    }
    table::render(&rows)
}
