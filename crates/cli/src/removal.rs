//! `writ node remove`, and its list of the writes that the removal would lose.

use std::io::IsTerminal as _;

use model::Timestamp;
use rpc::json::to_value;
use rpc::v1::{cluster_client::ClusterClient, membership_client::MembershipClient};
use tonic::Code;
use wire::v1;

use crate::{
    Exit, Output,
    admin::Caller,
    exit::Error,
    options::Format,
    session::{CALL_WITHIN, request},
    table::plain,
};

pub(crate) async fn run(
    message: v1::RemoveNodeRequest,
    resubmit: Option<String>,
    caller: Caller,
    format: Format,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let v1::RemoveNodeRequest { node, stopped, .. } = message;
    // A script may take any text on standard error for a warning.
    if std::io::stderr().is_terminal()
        && let Some(address) = address_of(node, caller.clone()).await
    {
        output.progress(&format!("node {node} has the address {}\n", plain(&address)))?;
    }
    if let Some(id) = resubmit {
        let list = request(v1::ResubmitWritesRequest { node, id });
        MembershipClient::new(caller.clone())
            .resubmit_writes(list)
            .await
            .map_err(Error::Refused)?;
    }
    let mut message = request(message);
    // The writer drains the node, and waits until the voters go on without it.
    message.set_timeout(3 * CALL_WITHIN);
    let reply = match ClusterClient::new(caller.clone()).remove_node(message).await {
        Ok(reply) => reply.into_inner(),
        Err(refusal) => {
            if refusal.code() == Code::FailedPrecondition {
                show_unshared(node, caller, format, output).await?;
            }
            return Err(Error::Refused(refusal));
        }
    };
    output.show(format, format!("node {node} is removed\n"), || to_value(&reply))?;
    let v1::RemoveNodeReply { not_drained, may_still_serve } = reply;
    if !not_drained.is_empty() {
        output.progress(&format!(
            "other nodes may lack its last acknowledged writes; run `writ recover` on its data \
             directory to find them: {not_drained}\n\
             with an archive, `writ backup rehearse` names them too\n"
        ))?;
    }
    if may_still_serve && stopped {
        output
            .progress("its stop is not recorded yet: upgrade every node, and run this again\n")?;
    } else if may_still_serve {
        output.progress(&format!(
            "no lease stops it, so it may still serve: stop it, then run \
             `writ node remove {node} --stopped`\n"
        ))?;
    }
    Ok(Exit::Ok)
}

/// Returns `None` if the caller may remove nodes but not list them.
async fn address_of(node: u32, caller: Caller) -> Option<String> {
    let status = ClusterClient::new(caller).get_status(request(v1::GetStatusRequest {})).await;
    let mut entries = status.ok()?.into_inner().nodes.into_iter().filter_map(|it| it.entry);
    entries.find(|entry| entry.node == node).map(|entry| entry.grpc_address)
}

/// Does `writ node remove --stopped` for each unconfirmed node from before a restore or a move.
pub(crate) async fn confirm_old_stopped(
    caller: Caller,
    format: Format,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let mut client = ClusterClient::new(caller);
    let status = client.get_status(request(v1::GetStatusRequest {})).await;
    let mut old = status.map_err(Error::Refused)?.into_inner().may_still_serve;
    old.retain(|entry| predates_restore(entry) || entry.earlier_of.is_some());
    let mut text = String::new();
    for v1::RosterEntry { node, grpc_address, .. } in &old {
        let message = v1::RemoveNodeRequest { node: *node, discard: false, stopped: true };
        client.remove_node(request(message)).await.map_err(Error::Refused)?;
        text += &format!("recorded the stop of node {node} at {}\n", plain(grpc_address));
    }
    if old.is_empty() {
        text += "no node from before a restore or a move is unconfirmed\n";
    }
    let nodes: Vec<u32> = old.iter().map(|entry| entry.node).collect();
    output.show(format, text, || serde_json::json!({ "stopped": nodes }))?;
    Ok(Exit::Ok)
}

/// Returns a warning for each removed node that is not known to have stopped.
pub(crate) fn warnings(may_still_serve: &[v1::RosterEntry]) -> String {
    let lines = may_still_serve.iter().map(|entry| {
        let v1::RosterEntry { node, grpc_address, .. } = entry;
        let (state, command) = if predates_restore(entry) {
            ("is from before the restore".to_owned(), "confirm-old-stopped".to_owned())
        } else if let Some(later) = entry.earlier_of {
            (format!("is an earlier process of node {later}"), format!("remove {node} --stopped"))
        } else {
            ("was removed".to_owned(), format!("remove {node} --stopped"))
        };
        format!(
            "warning: node {node} at {} {state}, and may still serve. Stop it, and run \
             `writ node {command}`.\n",
            plain(grpc_address)
        )
    });
    lines.collect()
}

/// A restore deletes the fingerprints of the old cluster's nodes.
fn predates_restore(entry: &v1::RosterEntry) -> bool {
    entry.certificate.is_empty()
}

async fn show_unshared(
    node: u32,
    caller: Caller,
    format: Format,
    output: &mut Output<'_>,
) -> Result<(), Error> {
    let message = request(v1::ListUnsharedWritesRequest { node });
    let list = match MembershipClient::new(caller).list_unshared_writes(message).await {
        Ok(list) if list.get_ref().count > 0 => list.into_inner(),
        Err(why) if why.code() == Code::FailedPrecondition => {
            return output.progress(&format!("{}\n", why.message()));
        }
        Ok(_) | Err(_) => return Ok(()),
    };
    let v1::ListUnsharedWritesReply { replica, count, id, writes, is_archived } = list.clone();
    let shown = writes.len();
    let (holder, advice) = if is_archived {
        ("the archive".to_owned(), "To keep them, run:")
    } else {
        (
            format!("replica {replica}"),
            "A compromised replica could forge this list. If it is right, run:",
        )
    };
    let mut lines = vec![format!("{shown} of {count} writes that only {holder} has:")];
    for v1::UnsharedWrite { revokes, at_ms, action, author, changes } in writes {
        let kind = if revokes { "revocation" } else { "change" };
        lines.push(format!("{kind}: {action} by {author} at {}", Timestamp::from_ms(at_ms)));
        lines.extend(changes.iter().map(|change| format!("  {change}")));
    }
    lines.push(advice.to_owned());
    lines.push(format!("  writ node remove {node} --resubmit {id}"));
    // A forged write must not hide itself with terminal escapes.
    let text: String =
        lines.iter().map(|line| line.replace(char::is_control, " ") + "\n").collect();
    output.show(format, text, || to_value(&list))
}
