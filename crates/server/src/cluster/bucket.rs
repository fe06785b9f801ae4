//! The client of an S3-compatible bucket, for the audit trail and the archive.
//!
//! **Invariants.** An upload counts only if the server answers 200 with an `ETag`. No error quotes
//! the credentials or the reply's text, which can repeat a session token.

mod list;

use std::{
    net::IpAddr,
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::Duration,
};

use aws_api::sigv4::{self, HttpRequest, Scope, SigningCredentials};
use cli_common::{Credentials, text_file};
use data_encoding::{BASE64, HEXLOWER};
use model::Secret;
use reqwest::{Client, Method, Response, StatusCode, Url, header};
use rustls::RootCertStore;
use thiserror::Error;

use crate::{
    config::AuditDeliverySettings,
    runtime::{clock, opaque::Opaque},
};

const CONNECT_WITHIN: Duration = Duration::from_secs(10);
const UPLOAD_WITHIN: Duration = Duration::from_secs(60);
const ERROR_BYTES_MAX: usize = 4096;
const REPLY_BYTES_MAX: usize = 64 << 20;
const NOT_S3: &str = "not an S3 reply";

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
    client: Opaque<Client>,
    pub(crate) url: Url,
    region: String,
    credentials_file: PathBuf,
    /// Whether the URL's host names the bucket, once a listing has shown it.
    is_virtual_hosted: OnceLock<bool>,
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
        let bucket = Self {
            client: Opaque::new(client),
            url,
            region,
            credentials_file: file.clone(),
            is_virtual_hosted: OnceLock::new(),
        };
        bucket.credentials()?;
        Ok(Some(bucket))
    }

    pub(crate) fn subfolder(self, name: &str) -> Self {
        Self { url: self.url_of(name), ..self }
    }

    /// Whether uploads leave this machine without TLS.
    pub(crate) fn is_plaintext(&self) -> bool {
        let host = self.url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        self.url.scheme() == "http" && !is_local
    }

    /// Builds a signed upload. This reads a file and hashes the body, so it blocks.
    pub(crate) fn sign(&self, key: &str, body: Vec<u8>) -> Result<reqwest::Request, DeliveryError> {
        self.request(Method::PUT, self.url_of(key), body)
    }

    /// AWS: `GetObject`.
    pub(crate) async fn get(self: &Arc<Self>, key: &str) -> Result<Vec<u8>, DeliveryError> {
        self.call(Method::GET, self.url_of(key)).await
    }

    /// AWS: `HeadObject`.
    pub(crate) async fn head(self: &Arc<Self>, key: &str) -> Result<(), DeliveryError> {
        self.call(Method::HEAD, self.url_of(key)).await.map(drop)
    }

    /// AWS: `DeleteObject`.
    pub(crate) async fn delete(self: &Arc<Self>, key: &str) -> Result<(), DeliveryError> {
        self.call(Method::DELETE, self.url_of(key)).await.map(drop)
    }

    /// Sends a request without a body, and returns the body of a successful reply.
    async fn call(self: &Arc<Self>, method: Method, url: Url) -> Result<Vec<u8>, DeliveryError> {
        let this = Arc::clone(self);
        let request = tokio::task::spawn_blocking(move || this.request(method, url, Vec::new()));
        let mut response =
            self.client.execute(request.await.map_err(std::io::Error::other)??).await?;
        if !response.status().is_success() {
            return Err(refusal(response).await);
        }
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await? {
            body.extend_from_slice(&chunk);
            if body.len() > REPLY_BYTES_MAX {
                let cause = format!("a reply of over {REPLY_BYTES_MAX} bytes");
                return Err(DeliveryError::Refused(response.status(), cause));
            }
        }
        Ok(body)
    }

    fn request(
        &self,
        method: Method,
        url: Url,
        body: Vec<u8>,
    ) -> Result<reqwest::Request, DeliveryError> {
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
                method: method.as_str(),
                path: url.path(),
                query: url.query().unwrap_or_default(),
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
        let headers = headers.into_iter().chain(signature.expect("`Url` has encoded the query"));
        let request = self.client.request(method, url).body(body);
        Ok(headers.fold(request, |request, (name, value)| request.header(name, value)).build()?)
    }

    pub(crate) async fn send(&self, upload: reqwest::Request) -> Result<(), DeliveryError> {
        let response = self.client.execute(upload).await?;
        let status = response.status();
        if status == StatusCode::OK && response.headers().contains_key(header::ETAG) {
            return Ok(());
        }
        Err(refusal(response).await)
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

async fn refusal(response: Response) -> DeliveryError {
    let status = response.status();
    DeliveryError::Refused(status, error_code(response).await.unwrap_or_else(|| NOT_S3.to_owned()))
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
