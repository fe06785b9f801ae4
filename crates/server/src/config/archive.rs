//! The continuous archive: the `[archive]` table of the configuration.

use std::path::{Path, PathBuf};

use clap::{Arg, Args};

use super::{
    AuditDeliverySettings, Overrides,
    audit_delivery::{REGION, is_plain},
    settings,
};

const PREFIX: &str = "archive.";

settings! {
    /// The directory or S3-compatible bucket that receives a writer's log and base backups.
    #[non_exhaustive]
    pub struct ArchiveSettings {
        /// Archive this writer's log and base backups in a directory, given by its absolute path,
        /// or in an S3-compatible bucket: `https://HOST/BUCKET/PREFIX` or
        /// `https://BUCKET.HOST/PREFIX`. A read replica ignores it.
        pub url: Option<String> = None,
        /// The region of the archive's bucket. A host of AWS that names a region replaces the
        /// default.
        pub region: String = REGION.to_owned(),
        /// An AWS credentials file whose profile `default` may use the archive's bucket. Writ reads
        /// its keys before each request. Without it, Writ uses the variables of AWS's SDKs.
        pub credentials_file: Option<PathBuf> = None,
        /// Verify the archive's server with the CA certificates in this PEM file instead of the
        /// system's.
        pub ca_file: Option<PathBuf> = None,
        /// Take the bucket's credentials from the instance's metadata service, if neither the
        /// credentials file nor the environment has any.
        pub instance_metadata: bool as Switch = false,
        /// Ask the archive's bucket to encrypt each upload: `AES256`, `aws:kms` or `aws:kms:dsse`.
        pub server_side_encryption: Option<String> = None,
        /// The KMS key with which the archive's bucket encrypts each upload, as an id or ARN.
        pub kms_key_id: Option<String> = None,
    }
}

/// The flags for the access to an archive's bucket, for the commands that read an archive.
#[derive(Clone, Debug, Args)]
#[command(args = ArchiveSettings::flags(PREFIX).into_iter().filter(is_for_access))]
pub(crate) struct BucketFlags {
    #[command(flatten)]
    overrides: Overrides,
}

impl BucketFlags {
    /// Returns the settings of the archive at `url`.
    pub(crate) fn settings(&self, url: &str) -> ArchiveSettings {
        let mut settings = ArchiveSettings { url: Some(url.to_owned()), ..Default::default() };
        settings.overlay(PREFIX, &self.overrides);
        settings
    }
}

fn is_for_access(flag: &Arg) -> bool {
    let key = flag.get_id().as_str().trim_start_matches(PREFIX);
    ["region", "credentials_file", "ca_file", "instance_metadata"].contains(&key)
}

impl ArchiveSettings {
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
