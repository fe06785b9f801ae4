//! The continuous archive: the `[archive]` table of the configuration, and its flags.

use std::path::{Path, PathBuf};

use clap::Args;
use serde::{Deserialize, Serialize};

use super::{AuditDeliverySettings, audit_delivery::is_plain};

/// The directory or S3-compatible bucket that receives a writer's log and base backups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ArchiveSettings {
    /// A directory or a bucket's URL. `None` turns the archive off.
    pub url: Option<String>,
    /// The signing region.
    pub region: String,
    /// An AWS credentials file.
    pub credentials_file: Option<PathBuf>,
    /// The CA certificates to trust, PEM.
    pub ca_file: Option<PathBuf>,
    /// Whether the instance's metadata service may supply the credentials.
    pub instance_metadata: bool,
    /// The kind of encryption that each upload asks the bucket for.
    pub server_side_encryption: Option<String>,
    /// The KMS key for that encryption.
    pub kms_key_id: Option<String>,
}

impl Default for ArchiveSettings {
    fn default() -> Self {
        Self {
            url: None,
            region: AuditDeliverySettings::default().region,
            credentials_file: None,
            ca_file: None,
            instance_metadata: false,
            server_side_encryption: None,
            kms_key_id: None,
        }
    }
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, Args)]
pub struct ArchiveFlags {
    /// Archive this writer's log and base backups in a directory, given by its absolute path, or in
    /// an S3-compatible bucket: `https://HOST/BUCKET/PREFIX` or `https://BUCKET.HOST/PREFIX`. A
    /// read replica ignores it.
    #[arg(long, env = "WRIT_ARCHIVE_URL")]
    archive_url: Option<String>,
    #[command(flatten)]
    bucket: BucketFlags,
    /// Ask the archive's bucket to encrypt each upload: `AES256`, `aws:kms` or `aws:kms:dsse`.
    #[arg(long, env = "WRIT_ARCHIVE_SERVER_SIDE_ENCRYPTION")]
    archive_server_side_encryption: Option<String>,
    /// The KMS key with which the archive's bucket encrypts each upload, as an id or ARN.
    #[arg(long, env = "WRIT_ARCHIVE_KMS_KEY_ID")]
    archive_kms_key_id: Option<String>,
}

/// The flags for the access to an archive's bucket.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct BucketFlags {
    /// The region of the archive's bucket. A host of AWS that names a region replaces the default.
    #[arg(long, env = "WRIT_ARCHIVE_REGION")]
    archive_region: Option<String>,
    /// An AWS credentials file whose profile `default` may use the archive's bucket. Writ reads its
    /// keys before each request. Without it, Writ uses the variables of AWS's SDKs.
    #[arg(long, env = "WRIT_ARCHIVE_CREDENTIALS_FILE")]
    archive_credentials_file: Option<PathBuf>,
    /// Verify the archive's server with the CA certificates in this PEM file instead of the
    /// system's.
    #[arg(long, env = "WRIT_ARCHIVE_CA_FILE")]
    archive_ca_file: Option<PathBuf>,
    /// Take the bucket's credentials from the instance's metadata service, if neither the
    /// credentials file nor the environment has any.
    #[arg(long, env = "WRIT_ARCHIVE_INSTANCE_METADATA")]
    archive_instance_metadata: bool,
}

impl BucketFlags {
    /// Returns the settings of the archive at `url`.
    pub(crate) fn settings(&self, url: &str) -> ArchiveSettings {
        let mut settings = ArchiveSettings::default();
        let (archive_url, bucket) = (Some(url.to_owned()), self.clone());
        settings.overlay(ArchiveFlags { archive_url, bucket, ..ArchiveFlags::default() });
        settings
    }
}

impl ArchiveSettings {
    pub(super) fn overlay(&mut self, flags: ArchiveFlags) {
        let ArchiveFlags {
            archive_url,
            bucket,
            archive_server_side_encryption,
            archive_kms_key_id,
        } = flags;
        self.url = archive_url.or(self.url.take()).filter(|url| !url.is_empty());
        self.region = bucket.archive_region.unwrap_or_else(|| self.region.clone());
        self.credentials_file = bucket.archive_credentials_file.or(self.credentials_file.take());
        self.ca_file = bucket.archive_ca_file.or(self.ca_file.take());
        self.instance_metadata |= bucket.archive_instance_metadata;
        self.server_side_encryption =
            archive_server_side_encryption.or(self.server_side_encryption.take());
        self.kms_key_id = archive_kms_key_id.or(self.kms_key_id.take());
    }

    /// Returns the archive's directory, unless it is in a bucket.
    pub(crate) fn directory(&self) -> Option<&Path> {
        let url = self.url.as_deref()?;
        url.strip_prefix("file://").or(Some(url).filter(|it| !it.contains("://"))).map(Path::new)
    }

    /// Returns the settings in the form that the bucket's client takes.
    pub(crate) fn bucket(&self) -> AuditDeliverySettings {
        AuditDeliverySettings {
            url: self.url.clone(),
            region: self.region.clone(),
            credentials_file: self.credentials_file.clone(),
            ca_file: self.ca_file.clone(),
            instance_metadata: self.instance_metadata,
            server_side_encryption: self.server_side_encryption.clone(),
            kms_key_id: self.kms_key_id.clone(),
        }
    }

    /// Returns the reason why these settings are unusable, if there is one.
    pub(crate) fn fault(&self) -> Option<&'static str> {
        if self.url.is_none() || self.directory().is_some_and(Path::is_absolute) {
            None
        } else if self.bucket().bucket_url().is_none() {
            Some(
                "an archive is an absolute path, or a URL such as `https://HOST/BUCKET/PREFIX` \
                 without a user or query, whose path has only letters, digits, `-`, `_` and `.`",
            )
        } else if !self.bucket().has_valid_encryption() {
            Some(
                "`archive.server_side_encryption` is `AES256`, `aws:kms` or `aws:kms:dsse`, and \
                 `archive.kms_key_id` needs one of the last two",
            )
        } else if !is_plain(&self.region) {
            Some("`archive.region` has only letters, digits, `-`, `_` and `.`")
        } else {
            None
        }
    }
}
