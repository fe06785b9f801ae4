//! `writ backup create`: downloads a backup from a writer.

use std::path::Path;

use store::backup::Header;
use tokio::signal::unix::{SignalKind, signal};
use wire::v1;

use super::{
    Error,
    progress::{Progress, say},
};
use crate::cluster::backup::file::PartialFile;

pub(super) async fn run(
    path: &Path,
    request: v1::CreateBackupRequest,
    admin: &cli_common::Admin,
    environment: &cli_common::Environment,
) -> Result<Header, Error> {
    // The default action of a signal would leave the partial file behind.
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Error::Signal)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(Error::Signal)?;
    let mut file = PartialFile::create(path.to_owned()).await?;
    tokio::select! {
        downloaded = download(&mut file, request, admin, environment) => downloaded?,
        _ = interrupt.recv() => return Err(Error::Interrupted),
        _ = terminate.recv() => return Err(Error::Interrupted),
    }
    say("verifying the file");
    Ok(file.finish().await?)
}

async fn download(
    file: &mut PartialFile,
    request: v1::CreateBackupRequest,
    admin: &cli_common::Admin,
    environment: &cli_common::Environment,
) -> Result<(), Error> {
    say("waiting for a writer to catch up and take a snapshot");
    let mut stream = cli_common::request_backup(request, admin, environment).await?;
    let mut progress = Progress::start("downloading");
    while let Some(reply) = stream.message().await.map_err(cli_common::Error::Refused)? {
        let v1::CreateBackupReply { chunk, estimated_bytes, warnings } = reply;
        warnings.iter().for_each(|warning| say(&format!("warning: {warning}")));
        file.write(&chunk).await?;
        progress.total_bytes = estimated_bytes;
        progress.add(chunk.len());
    }
    Ok(())
}
