//! `writ node drain`: takes one node out of its load balancer's rotation, or puts it back.

use std::path::PathBuf;

use clap::Args;
use rpc::{json::to_value, v1::member_client::MemberClient};
use wire::v1;

use crate::{
    Admin, Common, Environment, Error, Exit, Output, admin, options::Format, session::request,
};

/// The options of `writ node drain`.
#[derive(Clone, Debug, Args)]
pub struct Drain {
    /// Put the node back into rotation.
    #[arg(long)]
    resume: bool,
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
    Drain { resume, data_dir, endpoint, output: format }: Drain,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let admin = Admin { common: Common { endpoint: Some(endpoint) }, as_node: Some(data_dir) };
    let mut client = MemberClient::new(admin::caller(&admin, environment, None).await?);
    let reply = client.drain(request(v1::DrainRequest { resume })).await.map_err(Error::Refused)?;
    let reply @ v1::DrainReply { node, leads } = reply.into_inner();
    let text = if resume {
        format!("node {node} is back in rotation\n")
    } else {
        format!("node {node} is out of rotation, also after a restart, until you add --resume\n")
    };
    output.show(format, text, || to_value(&reply))?;
    if leads {
        output.progress(
            "it still leads the control plane, because no other writer took over. \
             If all are drained or down, a load balancer has no writer left\n",
        )?;
    }
    Ok(Exit::Ok)
}
