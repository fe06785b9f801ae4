//! Uploads objects to an S3-compatible bucket. AWS: `PutObject`.
//!
//! **Invariants.** An upload counts only if the server answers 200 with an `ETag`. No error quotes
//! the credentials or the reply's text, which can repeat a session token.

use std::{net::IpAddr, path::PathBuf, time::Duration};

use aws_api::sigv4::{self, HttpRequest, Scope, SigningCredentials};
use cli_common::{Credentials, text_file};
use data_encoding::{BASE64, HEXLOWER};
use model::Secret;
use reqwest::{Client, Response, StatusCode, Url, header};
use rustls::RootCertStore;
use thiserror::Error;

use crate::{config::AuditDeliverySettings, runtime::clock};

const CONNECT_WITHIN: Duration = Duration::from_secs(10);
const UPLOAD_WITHIN: Duration = Duration::from_secs(60);
const ERROR_BYTES_MAX: usize = 4096;

/// The reason why a file was not delivered.
#[derive(Debug, Error)]
pub enum DeliveryError {
    /// The credentials file is unusable.
    #[error("cannot use `audit_delivery.credentials_file`: {0}")]
    Credentials(String),
    /// The CA file is unusable.
    #[error("cannot use `audit_delivery.ca_file`: {0}")]
    Certificates(String),
    /// The request got no reply.
    #[error("cannot reach the bucket: {0}")]
    Unreachable(String),
    /// The server answered with this status and S3 error code.
    #[error("the bucket answered {0} ({1})")]
    Refused(StatusCode, String),
    /// The file or the ledger failed.
    #[error("cannot access the audit directory: {0}")]
    Disk(#[from] std::io::Error),
}

impl From<reqwest::Error> for DeliveryError {
    fn from(error: reqwest::Error) -> Self {
        Self::Unreachable(https::root_cause(&error).to_string())
    }
}

/// A folder of a bucket.
pub(crate) struct Bucket {
    client: Client,
    pub(super) url: Url,
    region: String,
    credentials_file: PathBuf,
}

impl Bucket {
    /// Checks the settings' files, and makes no request. Returns `None` if delivery is off.
    pub(crate) fn new(settings: &AuditDeliverySettings) -> Result<Option<Self>, DeliveryError> {
        let (Some(url), Some(file)) = (settings.bucket_url(), &settings.credentials_file) else {
            return Ok(None);
        };
        let roots =
            roots(settings).map_err(|error| DeliveryError::Certificates(error.to_string()))?;
        let client = https::client(roots)
            .connect_timeout(CONNECT_WITHIN)
            .timeout(UPLOAD_WITHIN)
            .user_agent("writ")
            .build()?;
        let region = settings.region.clone();
        let bucket = Self { client, url, region, credentials_file: file.clone() };
        bucket.credentials()?;
        Ok(Some(bucket))
    }

    pub(super) fn subfolder(self, name: &str) -> Self {
        Self { url: self.url_of(name), ..self }
    }

    /// Whether uploads leave this machine without TLS.
    pub(super) fn is_plaintext(&self) -> bool {
        let host = self.url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        self.url.scheme() == "http" && !is_local
    }

    /// Builds a signed upload. This reads a file and hashes the body, so it blocks.
    pub(super) fn sign(&self, key: &str, body: Vec<u8>) -> Result<reqwest::Request, DeliveryError> {
        let url = self.url_of(key);
        let sha256 = <sha2::Sha256 as sha2::Digest>::digest(&body);
        let headers = [
            ("host", url.authority().to_owned()),
            // A bucket with Object Lock requires a checksum.
            ("content-md5", BASE64.encode(&<md5::Md5 as md5::Digest>::digest(&body))),
            ("x-amz-content-sha256", HEXLOWER.encode(&sha256)),
        ];
        let headers = headers.map(|(name, value)| (name.to_owned(), value.into_bytes()));
        let keys = self.credentials()?;
        let signature = sigv4::sign(
            &HttpRequest {
                method: "PUT",
                path: url.path(),
                query: "",
                headers: &headers,
                body: &body,
            },
            SigningCredentials {
                access_key_id: &keys.access_key_id,
                secret_access_key: &keys.secret_access_key,
                session_token: keys.session_token.as_ref(),
            },
            Scope { region: &self.region, service: "s3" },
            clock::wall(),
        );
        let headers = headers.into_iter().chain(signature.expect("the query is empty"));
        let request = self.client.put(url).body(body);
        Ok(headers.fold(request, |request, (name, value)| request.header(name, value)).build()?)
    }

    pub(super) async fn send(&self, upload: reqwest::Request) -> Result<(), DeliveryError> {
        let response = self.client.execute(upload).await?;
        let status = response.status();
        if status == StatusCode::OK && response.headers().contains_key(header::ETAG) {
            return Ok(());
        }
        let code = error_code(response).await.unwrap_or_else(|| "not an S3 reply".to_owned());
        Err(DeliveryError::Refused(status, code))
    }

    fn url_of(&self, key: &str) -> Url {
        let mut url = self.url.clone();
        url.set_path(&format!("{}/{key}", self.url.path().trim_end_matches('/')));
        url
    }

    fn credentials(&self) -> Result<Credentials, DeliveryError> {
        text_file::read(&self.credentials_file)
            .map_err(|error| error.to_string())
            .and_then(|text| Credentials::parse_profile(Secret::new(text).expose(), "default"))
            .and_then(|found| found.ok_or_else(|| "the profile `default` has no keys".to_owned()))
            .map_err(DeliveryError::Credentials)
    }
}

fn roots(settings: &AuditDeliverySettings) -> Result<RootCertStore, Box<dyn std::error::Error>> {
    let Some(path) = &settings.ca_file else { return Ok(https::system_roots()) };
    Ok(https::roots(&text_file::read(path)?)?)
}

async fn error_code(mut response: Response) -> Option<String> {
    let mut body = Vec::new();
    while body.len() < ERROR_BYTES_MAX
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend(chunk);
    }
    let body = String::from_utf8_lossy(&body);
    let (_, code) = body.split_once("<Code>")?;
    Some(code.chars().take_while(char::is_ascii_alphanumeric).take(64).collect())
}
