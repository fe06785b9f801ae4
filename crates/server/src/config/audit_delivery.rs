//! Delivery of audit files: the `[audit_delivery]` table of the configuration.

use std::path::PathBuf;

use reqwest::Url;

use super::settings;

pub(super) const REGION: &str = "us-east-1";

settings! {
    /// The S3-compatible bucket that receives this node's audit files.
    pub struct AuditDeliverySettings {
        /// Upload audit files to this S3-compatible bucket: `https://HOST/BUCKET/PREFIX` or
        /// `https://BUCKET.HOST/PREFIX`. The prefix is optional.
        pub url: Option<String> = None,
        /// The region of the audit bucket. A host of AWS that names a region replaces the default.
        pub region: String = REGION.to_owned(),
        /// An AWS credentials file whose profile `default` may write to the audit bucket. The node
        /// reads its keys before each upload. Without it, the node uses the variables of AWS's
        /// SDKs.
        pub credentials_file: Option<PathBuf> = None,
        /// Verify the audit bucket's server with the CA certificates in this PEM file instead of
        /// the system's.
        pub ca_file: Option<PathBuf> = None,
        /// Take the audit bucket's credentials from the instance's metadata service, if neither the
        /// credentials file nor the environment has any.
        pub instance_metadata: bool as Switch = false,
        /// Ask the audit bucket to encrypt each upload: `AES256`, `aws:kms` or `aws:kms:dsse`.
        pub server_side_encryption: Option<String> = None,
        /// The KMS key with which the audit bucket encrypts each upload, as an id or ARN.
        pub kms_key_id: Option<String> = None,
    }
}

impl AuditDeliverySettings {
    /// Returns the region of the settings, or in place of the default that of AWS's host.
    pub(crate) fn signing_region(&self) -> String {
        let url = self.bucket_url().filter(|_| self.region == REGION);
        let host = url.as_ref().and_then(Url::host_str).unwrap_or_default();
        let own = host.trim_end_matches(".cn").strip_suffix(".amazonaws.com").unwrap_or_default();
        let last = own.trim_end_matches(".vpce").rsplit('.').next().unwrap_or_default();
        let region = last.trim_start_matches("s3-");
        if region.matches('-').count() >= 2 { region } else { &self.region }.to_owned()
    }

    /// Whether the two settings of server-side encryption are valid together.
    pub(super) fn has_valid_encryption(&self) -> bool {
        match (self.server_side_encryption.as_deref(), &self.kms_key_id) {
            (None | Some("AES256"), id) => id.is_none(),
            (Some("aws:kms" | "aws:kms:dsse"), id) => {
                id.iter().all(|id| !id.is_empty() && id.bytes().all(|it| it.is_ascii_graphic()))
            }
            (Some(_), _) => false,
        }
    }

    /// Returns the URL, if it is set and valid. Its path needs no escaping in a signature.
    pub(crate) fn bucket_url(&self) -> Option<Url> {
        Url::parse(self.url.as_deref()?).ok().filter(|url| {
            ["http", "https"].contains(&url.scheme())
                && url.as_str() == url.origin().ascii_serialization() + url.path()
                && url.path().split_terminator('/').skip(1).all(is_plain)
        })
    }

    /// Returns the reason why a node cannot run with these settings, if there is one.
    pub(super) fn fault(&self, audit: &super::AuditSettings) -> Option<&'static str> {
        if self.url.is_none() && self.credentials_file.is_some() {
            Some("`audit_delivery.credentials_file` needs `audit_delivery.url`")
        } else if !self.has_valid_encryption() {
            Some(
                "`audit_delivery.server_side_encryption` is `AES256`, `aws:kms` or \
                 `aws:kms:dsse`, and `audit_delivery.kms_key_id` needs one of the last two",
            )
        } else if self.url.is_some() && self.bucket_url().is_none() {
            Some(
                "`audit_delivery.url` is an http or https URL without a user or query, whose \
                 path has only letters, digits, `-`, `_` and `.` between single slashes",
            )
        } else if self.url.is_some() && !audit.enabled {
            Some("`audit_delivery.url` needs `audit.enabled`")
        } else if !is_plain(&self.region) {
            Some("`audit_delivery.region` has only letters, digits, `-`, `_` and `.`")
        } else {
            None
        }
    }
}

pub(super) fn is_plain(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_of_aws_names_the_region_unless_a_setting_does() {
        for (host, region, expected) in [
            ("s3.eu-west-1.amazonaws.com", REGION, "eu-west-1"),
            ("a-b-c.s3.dualstack.eu-west-1.amazonaws.com", REGION, "eu-west-1"),
            ("bucket.s3-us-gov-west-1.amazonaws.com", REGION, "us-gov-west-1"),
            ("s3.cn-north-1.amazonaws.com.cn", REGION, "cn-north-1"),
            ("bucket.vpce-1a2b.s3.eu-west-1.vpce.amazonaws.com", REGION, "eu-west-1"),
            ("a-b-c.s3.amazonaws.com", REGION, REGION),
            ("s3-external-1.amazonaws.com", REGION, REGION),
            ("s3.eu-west-1.example.com", REGION, REGION),
            ("s3.eu-west-1.amazonaws.com", "other", "other"),
        ] {
            let (url, region) = (Some(format!("https://{host}/writ")), region.to_owned());
            let settings = AuditDeliverySettings { url, region, ..Default::default() };
            assert_eq!(settings.signing_region(), expected, "{host}");
        }
    }
}
