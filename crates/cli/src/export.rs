//! `writ export`: prints the account as `aws iam get-account-authorization-details` does.
//!
//! **Invariants.** The command prints all pages as one JSON object, or nothing.

use std::collections::BTreeMap;

use model::Timestamp;
use percent_encoding::percent_decode_str;
use rpc::v1::transfer_client::TransferClient;
use serde_json::{Value, json};
use wire::v1;

use crate::{
    Common, Environment, Error, Exit, Output,
    session::{Prefer, Session, request, unthrottled},
};

const LISTS: [&str; 4] = ["UserDetailList", "GroupDetailList", "RoleDetailList", "Policies"];
/// A page can hold 200 large, URL-encoded policies.
const PAGE_BYTES_MAX: usize = 512 << 20;

pub(crate) async fn run(
    common: Common,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let connection = Session::new(environment)?.connect_any(&common, Prefer::Writers).await?;
    let client = TransferClient::new(connection).max_decoding_message_size(PAGE_BYTES_MAX);
    let mut lists = BTreeMap::from(LISTS.map(|name| (name, Vec::new())));
    let (mut marker, mut has_conflicts, mut has_grants) = (None::<String>, false, false);
    loop {
        let reply = unthrottled(|| {
            let message = request(v1::ExportEntitiesRequest { marker: marker.clone() });
            let mut client = client.clone();
            async move { client.export_entities(message).await }
        })
        .await?;
        has_conflicts |= reply.has_conflicts;
        has_grants |= reply.has_grants;
        let mut page: Value = serde_json::from_str(&reply.json)
            .map_err(|_| Error::Refused(tonic::Status::internal("the reply is not JSON")))?;
        decode("", &mut page);
        for (name, list) in &mut lists {
            if let Some(Value::Array(entities)) = page.get_mut(*name) {
                list.append(entities);
            }
        }
        marker = page["Marker"].as_str().map(str::to_owned);
        if marker.is_none() {
            break;
        }
    }
    output.result(&format!("{:#}\n", json!(lists)))?;
    if has_grants {
        output.progress(
            "the export omits grants, because its format has no place for their ends; see `writ \
             grant list`\n",
        )?;
    }
    if has_conflicts {
        output.progress(
            "the account has open conflicts, and the export shows only one side of each, which may \
             allow more; see `writ conflicts list`\n",
        )?;
        return Ok(Exit::Error);
    }
    Ok(Exit::Ok)
}

/// Converts documents to objects and times to ISO 8601, as the AWS CLI does.
fn decode(name: &str, value: &mut Value) {
    match value {
        Value::Object(members) => members.iter_mut().for_each(|(name, one)| decode(name, one)),
        Value::Array(items) => items.iter_mut().for_each(|item| decode(name, item)),
        Value::String(text) if name.ends_with("Document") => {
            let document = serde_json::from_str(&percent_decode_str(text).decode_utf8_lossy());
            if let Ok(document) = document {
                *value = document;
            }
        }
        Value::Number(seconds) if name.ends_with("Date") || name.ends_with("LastUsed") => {
            *value = Timestamp::from_secs(seconds.as_u64().unwrap_or(0)).to_string().into();
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
