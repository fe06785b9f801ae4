//! Lets `writ export` and `writ diff` read an archive without a node.
//!
//! **Invariants.** It only reads the archive. The key-encryption key is the permission.

use std::path::PathBuf;

use clap::Args;
use futures_util::future::BoxFuture;
use model::AccountId;
use wire::v1;

use super::backup::{archive::timeline, error::Error, progress::say};
use crate::{
    cluster::archive::{self, past::History},
    config::BucketFlags,
    crypto::kek::Source,
    service::history::{self, Times},
};

/// The flags that name an archive to read.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Without a node")]
pub struct Offline {
    /// Read this archive, which is the writers' `archive.url`. Repeat the flag if they had
    /// different ones.
    #[arg(long, value_name = "URL", requires = "kek_file", conflicts_with = "endpoint")]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    archive: Vec<String>,
    /// A file with the cluster's key-encryption key.
    #[arg(long, requires = "archive")]
    kek_file: Option<PathBuf>,
    #[command(flatten)]
    bucket: BucketFlags,
    /// The folder to read, if several clusters have written to the archive.
    #[arg(long, requires = "archive", value_name = "NAME")]
    timeline: Option<String>,
    /// The account to read, if the cluster has several.
    #[arg(long, requires = "archive", value_name = "ID", value_parser = parse_account)]
    account_id: Option<AccountId>,
}

impl Offline {
    /// Whether the flags name an archive.
    pub fn is_given(&self) -> bool {
        !self.archive.is_empty()
    }

    /// Answers as a writer would.
    ///
    /// # Errors
    /// When the archive or the key is unusable, or the archive does not reach the time.
    pub fn read(
        &self,
        request: v1::ExportHistoryRequest,
    ) -> BoxFuture<'_, Result<v1::ExportHistoryReply, String>> {
        Box::pin(async { self.replay(request).await.map_err(|error| error.to_string()) })
    }

    async fn replay(
        &self,
        request: v1::ExportHistoryRequest,
    ) -> Result<v1::ExportHistoryReply, Error> {
        let times = Times::parse(&request).map_err(Error::Unrestorable)?;
        let keks = Source::File(self.kek_file.clone().unwrap_or_default()).read()?;
        let place = timeline::Place {
            urls: &self.archive,
            bucket: &self.bucket,
            timeline: self.timeline.as_ref(),
        };
        let (name, chains) = timeline::choose(place, None, keks.into()).await?;
        let history = History::read(chains, None).await?;
        for warning in history.faults() {
            say(&format!("warning: {warning}"));
        }
        let account = self.account(&history, &name)?;
        let mut reply = history::read(&history, account, times).await.map_err(|error| {
            let hint = "A time before a restore needs the earlier folder, with --timeline";
            if matches!(error, archive::Error::Unknown(_)) {
                Error::Unrestorable(format!("{error}. {hint}"))
            } else {
                error.into()
            }
        })?;
        for (node, end) in history.open_ends(times.last()) {
            let log = end.map_or("has no log".to_owned(), |end| format!("has a log up to {end}"));
            reply.warnings.push(format!("node {node} {log}, and may have had later writes"));
        }
        Ok(reply)
    }

    fn account(&self, history: &History, timeline: &str) -> Result<AccountId, Error> {
        let all: Vec<_> = history.control.accounts().keys().copied().collect();
        let is_wanted = |id: &&AccountId| self.account_id.is_none_or(|it| it == **id);
        let ids: Vec<_> = all.iter().map(ToString::to_string).collect();
        match all.iter().filter(is_wanted).collect::<Vec<_>>()[..] {
            [account] => Ok(*account),
            [] if all.is_empty() => Err(Error::Unrestorable(format!(
                "no readable segment of {timeline} has an account"
            ))),
            _ => Err(Error::Unrestorable(format!(
                "choose one of the archive's accounts with --account-id: {}",
                ids.join(", ")
            ))),
        }
    }
}

/// Parses the value of `--account-id`.
pub fn parse_account(text: &str) -> Result<AccountId, String> {
    text.parse().map_err(|constraint: model::Constraint| constraint.to_string())
}
