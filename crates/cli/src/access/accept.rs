//! `writ access accept` and `writ access reopen`.

use identity::analysis::FindingKind;
use rpc::v1::{access_client::AccessClient, findings_client::FindingsClient};
use serde_json::json;
use wire::v1;

use super::{arguments::Selection, findings::list};
use crate::{
    Environment, Error, Exit, Output,
    api_key::propagate_if_allowed,
    session::{Connection, Prefer, Session, request},
};

/// Accepts the findings with a reason and for some seconds, or else reopens them.
pub(super) async fn run(
    Selection { ids, unused_days, output: format, common }: Selection,
    term: Option<(String, u64)>,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let connection = Session::new(environment)?.connect_any(&common, Prefer::Writers).await?;
    if term.is_some() {
        check_listed(&connection, ids.clone(), unused_days).await?;
    }
    let (mut client, mut token) = (FindingsClient::new(connection), String::new());
    for id in ids.clone() {
        let reply = match term.clone() {
            Some((reason, duration_seconds)) => {
                client
                    .accept_finding(request(v1::AcceptFindingRequest {
                        id,
                        reason,
                        duration_seconds,
                    }))
                    .await
            }
            None => client.reopen_finding(request(v1::ReopenFindingRequest { id })).await,
        };
        token = reply.map_err(Error::Refused)?.into_inner().consistency_token;
    }
    let done = if term.is_some() { "accepted" } else { "reopened" };
    output.show(
        format,
        format!("{done} {}\n", ids.join(", ")),
        || json!({ "ids": ids, "token": token }),
    )?;
    propagate_if_allowed(&token, common, environment, output).await
}

/// Refuses an id that no finding has. The kinds about usage need a permission of their own, so it
/// lists them only if it must.
async fn check_listed(
    connection: &Connection,
    mut ids: Vec<String>,
    unused_days: u32,
) -> Result<(), Error> {
    for is_usage in [false, true] {
        let kinds = FindingKind::ALL.into_iter().filter(|kind| kind.is_about_usage() == is_usage);
        let kinds = kinds.map(|kind| kind.word().to_owned()).collect();
        match list(AccessClient::new(connection.clone()), kinds, unused_days).await {
            Err(Error::Refused(it)) if is_usage && it.code() == tonic::Code::PermissionDenied => {}
            listed => listed?.findings.iter().for_each(|it| ids.retain(|id| *id != it.id)),
        }
        if ids.is_empty() {
            return Ok(());
        }
    }
    let ids = ids.join(", ");
    Err(Error::Usage(format!("no finding has the id {ids}; an id changes with the finding's path")))
}
