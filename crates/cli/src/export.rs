//! `writ export`: prints the account as `aws iam get-account-authorization-details` does, now or as
//! of a time.
//!
//! **Invariants.** The command prints all pages as one JSON object, or nothing.

use std::{collections::BTreeMap, time::Duration};

use clap::Args;
use cli_common::dump::{self, LISTS};
use futures_util::future::BoxFuture;
use model::Timestamp;
use percent_encoding::percent_decode_str;
use rpc::v1::transfer_client::TransferClient;
use serde_json::{Value, json};
use tonic::Status;
use wire::v1;

use crate::{
    Common, Environment, Error, Exit, Output, duration,
    session::{Connection, Prefer, Session, request, unthrottled},
    table::plain,
};

/// A page can hold 200 large, URL-encoded policies.
const REPLY_BYTES_MAX: usize = 512 << 20;
const REPLAY_WITHIN: Duration = Duration::from_secs(1800);

/// Reads an archive in place of a writer.
pub type ArchiveReader<'a> = &'a (
        dyn Fn(v1::ExportHistoryRequest) -> BoxFuture<'a, Result<v1::ExportHistoryReply, String>>
            + Sync
    );

/// `writ export`.
#[derive(Clone, Debug, Args)]
pub struct Arguments {
    /// Print the account as it was at this time, such as 2h, 2026-03-01 or
    /// 2026-03-01T11:00:00+02:00. A writer reads it from the archive.
    #[arg(long, value_name = "TIME", value_parser = check_time)]
    at: Option<String>,
    /// Connection options.
    #[command(flatten)]
    common: Common,
}

/// The place from which a command reads exports.
pub(crate) struct Source<'a> {
    pub(crate) common: Common,
    pub(crate) environment: &'a Environment,
    pub(crate) archive: Option<ArchiveReader<'a>>,
}

/// An account's entities, in the format of the AWS CLI.
pub(crate) struct Export {
    pub(crate) json: Value,
    pub(crate) has_conflicts: bool,
    /// The entities with an open conflict.
    pub(crate) contested_ids: Vec<String>,
}

pub(crate) async fn run<'a>(
    Arguments { at, common }: Arguments,
    (environment, archive): (&'a Environment, Option<ArchiveReader<'a>>),
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let export = Source { common, environment, archive }.export(at, output).await?;
    output.result(&format!("{:#}\n", export.json))?;
    if export.has_conflicts {
        output.progress(
            "the account has open conflicts, and the export shows only one side of each, which may \
             allow more; see `writ conflicts list`\n",
        )?;
        return Ok(Exit::Error);
    }
    Ok(Exit::Ok)
}

/// Keeps the text, so that a duration counts back from the clock of the node.
pub(crate) fn check_time(text: &str) -> Result<String, String> {
    duration::parse_time(text).map(|_| text.to_owned())
}

impl Source<'_> {
    /// Returns the account as of a time, or else as it is.
    pub(crate) async fn export(
        &self,
        at: Option<String>,
        output: &mut Output<'_>,
    ) -> Result<Export, Error> {
        if let Some(at) = at.or_else(|| self.archive.map(|_| "now".to_owned())) {
            return Export::of(self.history(at, String::new(), output).await?.at);
        }
        Export::present(self.connect().await?).await
    }

    /// Reads the archive, and prints its warnings.
    pub(crate) async fn history(
        &self,
        at: String,
        until: String,
        output: &mut Output<'_>,
    ) -> Result<v1::ExportHistoryReply, Error> {
        let message = v1::ExportHistoryRequest { at, until };
        let reply = match self.archive {
            Some(read) => read(message).await.map_err(|it| Error::Refused(Status::unknown(it)))?,
            None => ask(client(self.connect().await?), message).await?,
        };
        for warning in &reply.warnings {
            output.progress(&format!("warning: {}\n", plain(warning)))?;
        }
        Ok(reply)
    }

    pub(crate) async fn connect(&self) -> Result<Connection, Error> {
        Session::new(self.environment)?.connect_any(&self.common, Prefer::Writers).await
    }
}

impl Export {
    /// Reads the account from a node, page by page.
    pub(crate) async fn present(connection: Connection) -> Result<Self, Error> {
        let (client, mut pages, mut marker) = (client(connection), Vec::new(), None::<String>);
        loop {
            let reply = unthrottled(|| {
                let message = request(v1::ExportEntitiesRequest { marker: marker.clone() });
                let mut client = client.clone();
                async move { client.export_entities(message).await }
            })
            .await?;
            marker = parse(&reply)?["Marker"].as_str().map(str::to_owned);
            pages.push(reply);
            if marker.is_none() {
                return Self::of(pages);
            }
        }
    }

    pub(crate) fn of(pages: Vec<v1::ExportEntitiesReply>) -> Result<Self, Error> {
        Ok(Self {
            has_conflicts: pages.iter().any(|page| page.has_conflicts),
            contested_ids: pages.iter().flat_map(|page| page.contested_ids.clone()).collect(),
            ..Self::of_json(pages.iter().map(parse).collect::<Result<_, _>>()?)
        })
    }

    pub(crate) fn of_json(pages: Vec<Value>) -> Self {
        let mut lists = BTreeMap::from(LISTS.map(|name| (name, Vec::new())));
        for mut page in pages {
            decode("", &mut page);
            for (list, entity) in dump::entities(&page) {
                lists.entry(list).or_default().push(entity.clone());
            }
        }
        Self { json: json!(lists), has_conflicts: false, contested_ids: Vec::new() }
    }
}

fn client(connection: Connection) -> TransferClient<Connection> {
    TransferClient::new(connection).max_decoding_message_size(REPLY_BYTES_MAX)
}

async fn ask(
    client: TransferClient<Connection>,
    message: v1::ExportHistoryRequest,
) -> Result<v1::ExportHistoryReply, Error> {
    let reply = unthrottled(|| {
        let (mut client, mut message) = (client.clone(), request(message.clone()));
        message.set_timeout(REPLAY_WITHIN);
        async move { client.export_history(message).await }
    });
    reply.await
}

fn parse(page: &v1::ExportEntitiesReply) -> Result<Value, Error> {
    serde_json::from_str(&page.json)
        .map_err(|_| Error::Refused(Status::internal("the reply is not JSON")))
}

/// Converts documents to objects and times to ISO 8601, as the AWS CLI does.
fn decode(name: &str, value: &mut Value) {
    match value {
        Value::String(text) if name.ends_with("Document") => {
            let decoded = |_| serde_json::from_str(&percent_decode_str(text).decode_utf8_lossy());
            if let Ok(document) = serde_json::from_str(text).or_else(decoded) {
                *value = document;
            }
        }
        Value::Object(members) if !name.ends_with("Document") => {
            members.iter_mut().for_each(|(name, one)| decode(name, one));
        }
        Value::Array(items) => items.iter_mut().for_each(|item| decode(name, item)),
        Value::Number(seconds) if name.ends_with("Date") || name.ends_with("LastUsed") => {
            *value = Timestamp::from_secs(seconds.as_u64().unwrap_or(0)).to_string().into();
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_) => {}
    }
}
