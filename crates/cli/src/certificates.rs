//! `writ keys rotate ca`, and the certificate part of `writ keys status`.

use std::time::Duration;

use clap::Args;
use model::Timestamp;
use rpc::v1::certificates_client::CertificatesClient;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use wire::v1::{self, CertificateStatus, NodeCertificate};

use crate::{
    Admin, Environment, Error, Exit, Output,
    admin::{self, Caller},
    duration,
    options::Format,
    session::request,
    table,
};

const POLL_EVERY: Duration = Duration::from_millis(500);

/// `writ keys rotate ca`.
#[derive(Clone, Debug, Args)]
pub struct RotateCa {
    /// Publish the new CA in each node's ca.pem, but keep the node certificates for this long.
    #[arg(long, value_parser = duration::parse, conflicts_with = "force")]
    delay: Option<Duration>,
    /// How long to wait for the nodes at each of the two steps.
    #[arg(long, default_value = "30s", value_parser = duration::parse)]
    timeout: Duration,
    /// Retire the previous CA after the timeout, even if a node still uses it.
    #[arg(long)]
    force: bool,
    /// Take only the steps that are possible at once, and exit with 0.
    #[arg(long, conflicts_with_all = ["force", "timeout"])]
    no_wait: bool,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
    #[command(flatten)]
    admin: Admin,
}

/// Starts or resumes a rotation, and takes it as far as the nodes allow.
pub(crate) async fn rotate(
    RotateCa { delay, timeout, force, no_wait, output: format, admin }: RotateCa,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let caller = admin::caller(&admin, environment, None).await?;
    let mut client = CertificatesClient::new(caller.clone());
    let delay_ms = delay.map_or(0, duration::to_ms).into();
    let started = client.rotate_ca(request(v1::RotateCaRequest { delay_ms })).await;
    let ca_fingerprint = started.map_err(Error::Refused)?.into_inner().ca_fingerprint;
    output.progress(&format!("moving the nodes to CA {ca_fingerprint}\n"))?;
    let timeout = if no_wait { Duration::ZERO } else { timeout };
    let pending = if delay_ms == 0 { waiting_for } else { without_current_ca };
    let mut status = wait(caller.clone(), timeout, pending).await?;
    if force || waiting_for(&status).is_empty() {
        let message = v1::RetireCaRequest { ca_fingerprint, force };
        client.retire_ca(request(message)).await.map_err(Error::Refused)?;
        status = wait(caller, timeout, waiting_for).await?;
    }
    output.result(&match format {
        Format::Table => text(&status),
        Format::Json => format!("{:#}\n", json!({ "ca": json(&status) })),
    })?;
    Ok(if no_wait || can_destroy_previous(&status) { Exit::Ok } else { Exit::NotPropagated })
}

pub(crate) async fn status(caller: Caller) -> Result<CertificateStatus, Error> {
    let message = request(v1::GetCertificateStatusRequest {});
    let reply = CertificatesClient::new(caller).get_certificate_status(message).await;
    Ok(reply.map_err(Error::Refused)?.into_inner())
}

pub(crate) fn text(status: &CertificateStatus) -> String {
    let mut rows = vec![["NODE", "CERTIFICATE EXPIRES", "ISSUER"].map(str::to_owned)];
    rows.extend(status.nodes.iter().map(|node| {
        let issuer = if node.from_current_ca { "current CA" } else { "another CA" };
        match node.error.as_str() {
            "" => [node.node.to_string(), time(node.expires_ms), issuer.to_owned()],
            error => [node.node.to_string(), "unknown".to_owned(), format!("unknown: {error}")],
        }
    }));
    let (ca, expires) = (&status.ca_fingerprint, time(status.ca_expires_ms));
    format!("CA {ca} expires {expires}\n{}{}", table::render(&rows), advice(status))
}

pub(crate) fn json(status: &CertificateStatus) -> Value {
    let node = |node: &NodeCertificate| match node.error.as_str() {
        "" => json!({
            "node": node.node,
            "expires": time(node.expires_ms),
            "from_current_ca": node.from_current_ca,
        }),
        error => json!({ "node": node.node, "error": error }),
    };
    let previous = json!({
        "fingerprint": status.previous_fingerprint,
        "retired": !status.trusts_previous,
        "waiting_for": waiting_for(status),
        "can_be_destroyed": can_destroy_previous(status),
    });
    json!({
        "fingerprint": status.ca_fingerprint,
        "expires": time(status.ca_expires_ms),
        "not_saved_by": without_current_ca(status),
        "previous": (!status.previous_fingerprint.is_empty()).then_some(previous),
        "nodes": status.nodes.iter().map(node).collect::<Vec<_>>(),
    })
}

/// Polls until `pending` returns no node, or the time is over.
async fn wait(
    caller: Caller,
    timeout: Duration,
    pending: fn(&CertificateStatus) -> Vec<u32>,
) -> Result<CertificateStatus, Error> {
    let started = Instant::now();
    loop {
        let status = status(caller.clone()).await?;
        if pending(&status).is_empty() || started.elapsed() >= timeout {
            return Ok(status);
        }
        sleep(POLL_EVERY).await;
    }
}

/// Returns the nodes that have not confirmed the current step.
fn waiting_for(status: &CertificateStatus) -> Vec<u32> {
    let is_done = |node: &NodeCertificate| {
        node.from_current_ca && (status.trusts_previous || node.trusts_only_current_ca)
    };
    status.nodes.iter().filter(|node| !is_done(node)).map(|node| node.node).collect()
}

/// Returns the nodes whose `ca.pem` may lack the current CA.
fn without_current_ca(status: &CertificateStatus) -> Vec<u32> {
    let nodes = status.nodes.iter().filter(|node| node.lacks_current_ca || !node.error.is_empty());
    nodes.map(|node| node.node).collect()
}

fn can_destroy_previous(status: &CertificateStatus) -> bool {
    !status.trusts_previous && waiting_for(status).is_empty()
}

fn advice(status: &CertificateStatus) -> String {
    if status.previous_fingerprint.is_empty() {
        return String::new();
    }
    let mut text = if status.trusts_previous {
        "the previous CA is still trusted: run `writ keys rotate ca` again to retire it\n"
    } else if can_destroy_previous(status) {
        "no node trusts the previous CA: it can be destroyed; give clients the new ca.pem\n"
    } else {
        "the previous CA is retired: `writ keys status` shows when every node has confirmed that\n"
    }
    .to_owned();
    if status.reissue_ms != 0 {
        text += &format!("nodes keep their certificates until {}\n", time(status.reissue_ms));
        for node in without_current_ca(status) {
            text += &format!("the ca.pem of node {node} may lack the new CA\n");
        }
    }
    for node in waiting_for(status) {
        text += &format!("waiting for node {node}\n");
    }
    text
}

fn time(ms: u64) -> String {
    Timestamp::from_ms(ms).to_string()
}
