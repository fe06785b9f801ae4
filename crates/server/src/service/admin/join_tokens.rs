//! Lists and revokes join tokens. `members` creates them.
//!
//! **Invariants.** A token's id is the start of its hash, so it reveals nothing of the secret.

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use identity::Authority;
use node::{Node, control::JOIN_TOKEN_ID_BYTES};
use serde_json::{Value, json};
use wire::v1::{self, ControlRefusal, control_command::Command};

use super::{check_writer, operation};
use crate::{
    cluster::{
        Cluster,
        control::{self, CommandError},
    },
    runtime::clock,
    service::{Call, Error},
};

pub(crate) async fn list(call: Call) -> Result<v1::ListJoinTokensReply, Error> {
    let read = async {
        // A replica gets the tokens only with the list of all members.
        call.guard.cluster.survey().await?;
        let (tokens, _) = call.guard.cluster.core.read(summaries).await?;
        Ok(v1::ListJoinTokensReply { tokens })
    };
    call.read(operation("writ:ListJoinTokens", Value::Null), read).await
}

pub(crate) async fn revoke(
    call: Call,
    request: v1::RevokeJoinTokenRequest,
) -> Result<v1::RevokeJoinTokenReply, Error> {
    // The record must not repeat other text, which could be a token.
    let id = HEXLOWER_PERMISSIVE.decode(request.id.as_bytes()).ok();
    let id = id.filter(|id| id.len() == JOIN_TOKEN_ID_BYTES);
    let id = id.ok_or_else(|| Error::invalid("a join token's id has 16 hexadecimal digits"))?;
    let operation = operation("writ:RevokeJoinToken", json!({ "tokenId": HEXLOWER.encode(&id) }));
    call.change(operation, |call| async move { remove(&call.guard.cluster, id).await }).await?;
    Ok(v1::RevokeJoinTokenReply {})
}

fn summaries(node: &Node) -> Vec<v1::JoinTokenSummary> {
    let now = clock::wall();
    let valid = node.control().join_tokens().filter(|(_, token)| now < token.expires);
    let mut tokens: Vec<_> = valid
        .map(|(hash, token)| {
            let authority = node.control().token_authority(hash);
            v1::JoinTokenSummary {
                id: HEXLOWER.encode(&hash[..JOIN_TOKEN_ID_BYTES]),
                role: token.role.to_message().into(),
                expires_ms: Authority::ends(authority)
                    .map_or(token.expires, |at| at.min(token.expires))
                    .ms(),
                issuer: Authority::decode(authority).map(|it| it.issuer().to_owned()),
                withheld: !Authority::admits_at(node.identity(), authority, now),
            }
        })
        .collect();
    tokens.sort_by_key(|token| token.expires_ms);
    tokens
}

async fn remove(cluster: &Cluster, id: Vec<u8>) -> Result<(), Error> {
    check_writer(cluster)?;
    let command = Command::RevokeJoinToken(v1::RevokeJoinToken { id: id.clone() });
    match control::propose(&cluster.control, command).await {
        Ok(_) => {}
        Err(CommandError::Refused(ControlRefusal::TokenUnknown)) => {
            let id = HEXLOWER.encode(&id);
            return Err(Error::not_found(format!("no unused join token has the id `{id}`")));
        }
        Err(error) => return Err(error.into()),
    }
    // The revocation is in force, because every join passes through Raft. This wait only keeps the
    // token out of the next listing.
    let is_gone = |node: &Node| !node.control().join_tokens().any(|it| it.0.starts_with(&id));
    let _late = tokio::time::timeout(control::PROPOSE_WITHIN, cluster.core.until(is_gone)).await;
    Ok(())
}
