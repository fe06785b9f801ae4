//! The client side of the `Backup` service.
//!
//! **Must not know:** the backup format, where the file is saved.

use rpc::v1::backup_client::BackupClient;
use tonic::Streaming;
use wire::v1;

use crate::{Admin, Environment, Error, admin};

/// Asks a writer for a backup, and returns the stream of its bytes.
///
/// # Errors
/// When no writer is reachable, or the writer refuses.
pub async fn request_backup(
    request: v1::CreateBackupRequest,
    admin: &Admin,
    environment: &Environment,
) -> Result<Streaming<v1::CreateBackupReply>, Error> {
    let mut client = BackupClient::new(admin::caller(admin, environment, None).await?);
    Ok(client.create_backup(request).await.map_err(Error::Refused)?.into_inner())
}
