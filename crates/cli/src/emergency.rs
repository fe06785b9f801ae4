//! `writ node serve-stale`: suspends one node's freshness limits.

use std::path::PathBuf;

use clap::Args;
use model::Timestamp;
use rpc::{json::to_value, v1::member_client::MemberClient};
use wire::v1;

use crate::{
    Admin, Common, Environment, Error, Exit, Output, admin, duration, options::Format,
    session::request,
};

/// The options of `writ node serve-stale`.
#[derive(Clone, Debug, Args)]
pub struct ServeStale {
    /// The length of the emergency, such as 2h, and at most 7d. It replaces an earlier one.
    #[arg(long = "for", value_name = "DURATION", value_parser = duration::parse_secs)]
    #[arg(required_unless_present = "end")]
    secs: Option<u64>,
    /// End the emergency now.
    #[arg(long, conflicts_with = "secs")]
    end: bool,
    /// The reason, for the audit trail.
    #[arg(long, required_unless_present = "end")]
    reason: Option<String>,
    /// The node's data directory. Its certificate authenticates the call.
    #[arg(long, alias = "as-node")]
    data_dir: PathBuf,
    /// The node's gRPC address.
    #[arg(long, default_value = "127.0.0.1:7401")]
    endpoint: String,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
}

pub(crate) async fn run(
    ServeStale { secs, end, reason, data_dir, endpoint, output: format }: ServeStale,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let admin = Admin { common: Common { endpoint: Some(endpoint) }, as_node: Some(data_dir) };
    let mut client = MemberClient::new(admin::caller(&admin, environment, None).await?);
    let duration_ms = secs.unwrap_or_default().saturating_mul(1000);
    let message = v1::ServeStaleRequest { duration_ms, reason: reason.unwrap_or_default() };
    let reply = client.serve_stale(request(message)).await.map_err(Error::Refused)?.into_inner();
    let v1::ServeStaleReply { node, until_ms, staleness_ms } = reply;
    if end {
        output
            .show(format, format!("node {node} applies its limits again\n"), || to_value(&reply))?;
        return Ok(Exit::Ok);
    }
    let (age_s, until) = (staleness_ms / 1000, Timestamp::from_ms(until_ms));
    let text = format!("node {node} serves its last state, now {age_s} s old, until {until}\n");
    output.show(format, text, || to_value(&reply))?;
    output.progress(
        "this voids the deadline for revocations at this node: it may allow revoked access, even \
         if a wait reports it as fenced. To end it early, run the command with --end\n",
    )?;
    Ok(Exit::Ok)
}
