//! Writes the support bundle of `writ doctor --bundle`.
//!
//! **Invariants.** The bundle holds only the findings and the nodes' replies, from which the nodes
//! omit secrets. Only its owner can read the file, and it appears whole or not at all.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    time::SystemTime,
};

use cli_common::members::Member;
use flate2::{Compression, write::GzEncoder};
use futures_util::future::join_all;
use rpc::{json::to_value, v1::cluster_client::ClusterClient};
use serde_json::Value;
use tempfile::NamedTempFile;
use wire::v1::{GetNodeReportReply, GetNodeReportRequest};

use super::survey::Survey;
use crate::{Error, Output, session::request, table::plain};

/// The folder that holds the archive's files.
const ROOT: &str = "writ-bundle";

pub(super) struct Bundle {
    path: PathBuf,
    /// A file with mode 0600 beside `path`.
    staged: NamedTempFile,
}

impl Bundle {
    /// Fails before any call if the file cannot be written.
    pub(super) fn create(path: PathBuf) -> Result<Self, Error> {
        let refuse =
            |why: String| Error::Usage(format!("cannot write `{}`: {why}", path.display()));
        if path.metadata().is_ok_and(|existing| !existing.is_file()) {
            return Err(refuse("it is not a regular file".to_owned()));
        }
        let directory = path.parent().filter(|it| !it.as_os_str().is_empty());
        let staged = NamedTempFile::new_in(directory.unwrap_or(Path::new(".")));
        let staged = staged.map_err(|error| refuse(error.kind().to_string()))?;
        Ok(Self { path, staged })
    }

    /// Asks each member for its details, and writes them with the survey and its findings.
    pub(super) async fn write(
        self,
        survey: &Survey,
        reached: &BTreeMap<u32, Member>,
        (table, findings): (String, Value),
        output: &mut Output<'_>,
    ) -> Result<(), Error> {
        let mut files = vec![("findings.txt".to_owned(), table), json("findings.json", &findings)];
        let nodes = survey.members.keys().map(|&node| of_node(survey, node, reached.get(&node)));
        let mut missing = String::new();
        for (node, (own, lack)) in survey.members.keys().zip(join_all(nodes).await) {
            files.extend(own.into_iter().map(|(name, text)| (format!("node-{node}/{name}"), text)));
            missing.extend(lack.map(|why| format!("no details of node {node}: {why}\n")));
        }
        output.progress(&plain(&missing))?;
        files.extend((!missing.is_empty()).then(|| ("missing.txt".to_owned(), missing)));
        pack(&self.staged, &files).map_err(Error::Output)?;
        self.staged.persist(&self.path).map_err(|failed| Error::Output(failed.error))?;
        output.progress(&format!(
            "wrote `{}`. It holds no secrets, but it names machines and may name users\n",
            self.path.display()
        ))
    }
}

/// Returns a node's files, and the reason if they lack its details.
async fn of_node(
    survey: &Survey,
    node: u32,
    member: Option<&Member>,
) -> (Vec<(String, String)>, Option<String>) {
    let Some(view) = survey.views.get(&node) else {
        return (Vec::new(), Some("it did not answer; see the `members` check".to_owned()));
    };
    let mut files = vec![json("status.json", &to_value(view))];
    let brief = survey.reports.get(&node).and_then(|report| report.as_ref().ok());
    let brief = brief.map(|it| it.reply.clone());
    let Some(member) = member else {
        files.extend(brief.into_iter().flat_map(of_report));
        let remedy = "a writer passed on only its report; for its log, pass its `--endpoint`";
        return (files, Some(remedy.to_owned()));
    };
    let message = request(GetNodeReportRequest { with_details: true });
    let (report, lack) =
        match ClusterClient::new(member.caller.clone()).get_node_report(message).await {
            Ok(reply) => (Some(reply.into_inner()), None),
            Err(refusal) => (brief, Some(Error::Refused(refusal).to_string())),
        };
    files.extend(report.into_iter().flat_map(of_report));
    (files, lack)
}

fn of_report(mut report: GetNodeReportReply) -> impl Iterator<Item = (String, String)> {
    let settings = report.settings.drain(..).map(|it| format!("{} = {}\n", it.name, it.value));
    let files = [
        ("settings.toml".to_owned(), settings.collect()),
        ("metrics.txt".to_owned(), std::mem::take(&mut report.metrics)),
        ("log.txt".to_owned(), report.log_lines.drain(..).map(|line| line + "\n").collect()),
        json("report.json", &to_value(&report)),
    ];
    files.into_iter().filter(|(_, text)| !text.is_empty())
}

fn json(name: &str, value: &Value) -> (String, String) {
    (name.to_owned(), format!("{value:#}\n"))
}

fn pack(file: &NamedTempFile, files: &[(String, String)]) -> io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(file.as_file(), Compression::default()));
    let now_s = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    for (name, text) in files {
        let mut header = tar::Header::new_ustar();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(now_s);
        archive.append_data(&mut header, format!("{ROOT}/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish()?.sync_all()
}
