//! A folder of an S3-compatible bucket, for the audit trail and the archive. `object_store` builds
//! and signs the requests.
//!
//! **Invariants.** An upload counts only if the server answers with an `ETag`. An object is absent
//! only if the server says `NoSuchKey`. No error quotes the credentials or the reply's text, which
//! can repeat a session token.

mod credentials;
mod list;
mod token;
mod transport;

use std::{
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use backon::{BackoffBuilder as _, ExponentialBuilder};
use bytes::Bytes;
use cli_common::Environment;
use object_store::{
    ObjectStoreExt as _, StaticCredentialProvider,
    aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey},
    path::Path,
};
use reqwest::{StatusCode, Url};
use thiserror::Error;

use self::{
    credentials::Credentials,
    transport::{Failure, Transport, is_local},
};
use crate::{config::AuditDeliverySettings, runtime::opaque::Opaque};

const NOT_S3: &str = "not an S3 reply";
const PAUSE_MAX: Duration = Duration::from_secs(5);
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(50))
    .with_max_delay(PAUSE_MAX)
    .without_max_times();
/// A node repeats its whole task after this time, and reports the cause meanwhile.
const BRIEF: Duration = Duration::from_secs(1);
/// The codes with which Cloudflare's and Google's locked buckets refuse to replace an object.
const LOCKED: [&str; 3] =
    ["ObjectLockedByBucketPolicy", "RetentionPolicyNotMet", "ObjectUnderActiveHold"];

/// The codes of passing failures at S3 and STS, which can have the status 400.
const PASSING: [&str; 9] = [
    "IDPCommunicationError",
    "RequestLimitExceeded",
    "RequestThrottled",
    "RequestTimeout",
    "SlowDown",
    "ThrottledException",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
];

/// The reason why a file was not delivered.
#[derive(Debug, Error)]
pub enum DeliveryError {
    /// The node has no usable credentials. The text names their source.
    #[error("{0}")]
    Credentials(String),
    /// The service for credentials asks for a later attempt. The text names it.
    #[error("{0}")]
    CredentialsDelayed(String),
    /// The CA file is unusable. The text names its setting.
    #[error("{0}")]
    Certificates(String),
    /// The request got no reply.
    #[error("cannot reach the bucket: {0}")]
    Unreachable(String),
    /// The server answered with this status and S3 error code. A remedy may follow a colon.
    #[error("the bucket answered {0} ({1})")]
    Refused(StatusCode, String),
    /// The file or the ledger failed.
    #[error("cannot access the audit directory: {0}")]
    Disk(#[from] std::io::Error),
}

/// The time for which a request is repeated after a passing failure.
#[derive(Clone, Copy)]
pub(crate) struct Patience {
    pub(crate) limit: Duration,
    /// Gets the cause of each long pause.
    pub(crate) report: fn(&str),
}

/// A folder of a bucket.
#[derive(Clone)]
pub(crate) struct Bucket {
    pub(crate) url: Url,
    patience: Patience,
    /// The table of the settings, for errors.
    table: &'static str,
    /// Has everything but the endpoint and the credentials.
    builder: Opaque<AmazonS3Builder>,
    credentials: Opaque<Credentials>,
    /// The number of the URL's path segments that lead to the bucket, once a listing has shown it.
    depth: OnceLock<usize>,
}

impl Bucket {
    /// Checks the settings' files, and makes no request. Returns `None` if delivery is off.
    pub(crate) fn new(settings: &AuditDeliverySettings) -> Result<Option<Self>, DeliveryError> {
        Self::of_table("audit_delivery", settings)
    }

    /// As [`Self::new`], for the settings of another table.
    pub(crate) fn of_table(
        table: &'static str,
        settings: &AuditDeliverySettings,
    ) -> Result<Option<Self>, DeliveryError> {
        let Some(url) = settings.bucket_url() else { return Ok(None) };
        let extra_roots = transport::roots(settings).map_err(|error| {
            DeliveryError::Certificates(format!("cannot use `{table}.ca_file`: {error}"))
        })?;
        let roots = extra_roots.clone().unwrap_or_else(https::system_roots);
        let mut builder = Transport::new(https::client(roots))?
            .builder()
            .with_region(settings.signing_region())
            .with_disable_bulk_delete(true);
        if let Some(kind) = &settings.server_side_encryption {
            let key: AmazonS3ConfigKey = "aws_server_side_encryption".parse().map_err(failure)?;
            builder = builder.with_config(key, kind);
        }
        if let Some(id) = &settings.kms_key_id {
            builder = builder.with_config("aws_sse_kms_key_id".parse().map_err(failure)?, id);
        }
        let credentials = Credentials::new(table, settings, Environment::of_process(), extra_roots);
        let (builder, credentials) = (Opaque::new(builder), Opaque::new(credentials?));
        let patience = Patience { limit: BRIEF, report: |_| () };
        Ok(Some(Self { url, patience, table, builder, credentials, depth: OnceLock::new() }))
    }

    pub(crate) fn with_patience(&self, patience: Patience) -> Self {
        Self { patience, ..self.clone() }
    }

    pub(crate) fn subfolder(mut self, name: &str) -> Self {
        self.url.set_path(&format!("{}/{name}", self.url.path().trim_end_matches('/')));
        self
    }

    /// Whether uploads leave this machine without TLS.
    pub(crate) fn is_plaintext(&self) -> bool {
        self.url.scheme() == "http" && !is_local(&self.url)
    }

    /// AWS: `PutObject`.
    pub(crate) async fn put(&self, key: &str, body: Bytes) -> Result<(), DeliveryError> {
        let path = self.path(key)?;
        let put = || async {
            let stored = self.store(0).await?.put(&path, body.clone().into()).await;
            stored.map(drop).map_err(|error| self.explain(error))
        };
        self.repeat(DeliveryError::is_slow_down, put).await
    }

    /// Uploads an object that an earlier attempt may have stored in a write-once bucket.
    pub(crate) async fn put_again(&self, key: &str, body: Bytes) -> Result<(), DeliveryError> {
        let error = match self.put(key, body.clone()).await {
            Err(error) if error.is_final() => error,
            result => return result,
        };
        // The key may lack the right to read, and then the upload's refusal stands.
        if LOCKED.contains(&error.code()) || self.get(key).await.is_ok_and(|it| it == Some(body)) {
            tracing::info!(key, %error, "the bucket keeps its earlier copy of an object");
            return Ok(());
        }
        Err(error)
    }

    /// AWS: `GetObject`. Returns `None` if the object does not exist.
    pub(crate) async fn get(&self, key: &str) -> Result<Option<Bytes>, DeliveryError> {
        let path = self.path(key)?;
        let get = || async {
            let store = self.store(0).await?;
            let object = async { store.get(&path).await?.bytes().await };
            object.await.map_err(|error| self.explain(error))
        };
        match self.repeat(DeliveryError::is_passing, get).await {
            Err(error) if error.code() == "NoSuchKey" => Ok(None),
            object => object.map(Some),
        }
    }

    /// AWS: `HeadObject`.
    pub(crate) async fn has(&self, key: &str) -> Result<bool, DeliveryError> {
        let head = async { self.store(0).await?.head(&self.path(key)?).await.map_err(failure) };
        match head.await {
            // Only the reply to a download has an error code, and a download is repeated.
            Err(DeliveryError::Refused(..) | DeliveryError::CredentialsDelayed(_)) => {
                Ok(self.get(key).await?.is_some())
            }
            found => found.map(|_| true),
        }
    }

    /// AWS: `DeleteObject`.
    pub(crate) async fn delete(&self, key: &str) -> Result<(), DeliveryError> {
        let path = self.path(key)?;
        let delete =
            || async { self.store(0).await?.delete(&path).await.map_err(|it| self.explain(it)) };
        match self.repeat(DeliveryError::is_passing, delete).await {
            // Google refuses the deletion of an object that another writer has deleted.
            Err(error) if error.code() == "NoSuchKey" => Ok(()),
            deleted => deleted,
        }
    }

    /// Returns a client whose endpoint ends after `depth` segments of the URL's path. An object has
    /// the same URL at every depth, so only a listing needs the bucket's.
    async fn store(&self, depth: usize) -> Result<AmazonS3, DeliveryError> {
        let origin = self.url.origin().ascii_serialization();
        let endpoint = self.segments().take(depth).fold(origin, |url, next| url + "/" + next);
        let keys = Arc::new(StaticCredentialProvider::new(self.credentials.current().await?));
        let builder = AmazonS3Builder::clone(&self.builder).with_endpoint(endpoint);
        builder.with_credentials(keys).build().map_err(failure)
    }

    fn segments(&self) -> impl Iterator<Item = &str> {
        self.url.path().split_terminator('/').skip(1)
    }

    fn path(&self, key: &str) -> Result<Path, DeliveryError> {
        let path = format!("{}/{key}", self.url.path().trim_end_matches('/'));
        Path::parse(path).map_err(|error| failure(error.into()))
    }

    /// Repeats a request. A server that has never listed gets no patience: its URL may be wrong.
    async fn repeat<T, F: Future<Output = Result<T, DeliveryError>>>(
        &self,
        is_repeated: fn(&DeliveryError) -> bool,
        request: impl Fn() -> F,
    ) -> Result<T, DeliveryError> {
        let (started, mut pauses) = (Instant::now(), PAUSES.build());
        loop {
            let error = match request().await {
                Err(error) if is_repeated(&error) => error,
                result => return result,
            };
            let is_known = error.is_slow_down() || self.depth.get().is_some();
            if started.elapsed() >= if is_known { self.patience.limit } else { BRIEF } {
                return Err(error);
            }
            let pause = pauses.next().unwrap_or(PAUSE_MAX);
            if pause > BRIEF {
                (self.patience.report)(&format!("{error}; trying again"));
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// Converts the library's error, and adds a remedy to the refusals that have one.
    fn explain(&self, error: object_store::Error) -> DeliveryError {
        let Some(Failure::Refused { status, code, region }) = Failure::inside(&error) else {
            return failure(error);
        };
        let (table, flag) = (self.table, self.table.replace('_', "-"));
        let remedy = match (code.as_str(), region) {
            (_, Some(region)) if status.is_redirection() => format!(
                ": the bucket is in {region}; use that region's host in the URL, and set \
                 `{table}.region` or --{flag}-region"
            ),
            ("AuthorizationHeaderMalformed" | "IllegalLocationConstraintException", region) => {
                let region = region.as_deref().unwrap_or("the bucket's region");
                format!(": set `{table}.region` or --{flag}-region to {region}")
            }
            (
                "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "ExpiredToken" | "InvalidToken",
                _,
            ) => {
                format!(": check {}", self.credentials.name)
            }
            _ => String::new(),
        };
        DeliveryError::Refused(*status, format!("{code}{remedy}"))
    }
}

impl DeliveryError {
    /// Returns the S3 error code of a refusal, or nothing.
    pub(crate) fn code(&self) -> &str {
        let Self::Refused(_, text) = self else { return "" };
        text.split(':').next().unwrap_or_default()
    }

    /// Whether the server has answered, and would give a repetition the same answer.
    pub(crate) fn is_final(&self) -> bool {
        matches!(self, Self::Refused(..)) && !self.is_slow_down()
    }

    /// Whether a server asks for a later attempt.
    fn is_slow_down(&self) -> bool {
        matches!(self, Self::CredentialsDelayed(_))
            || matches!(self, Self::Refused(status, _) if asks_to_repeat(*status, self.code()))
    }

    fn is_passing(&self) -> bool {
        matches!(self, Self::Unreachable(_)) || self.is_slow_down()
    }
}

impl From<reqwest::Error> for DeliveryError {
    fn from(error: reqwest::Error) -> Self {
        Self::Unreachable(https::root_cause(&error.without_url()).to_string())
    }
}

fn asks_to_repeat(status: StatusCode, code: &str) -> bool {
    matches!(status.as_u16(), 408 | 429 | 500 | 502..) || PASSING.contains(&code)
}

/// Keeps only the transport's own words, because the library's text can quote a reply.
fn failure(error: object_store::Error) -> DeliveryError {
    if let object_store::Error::InvalidPath { source } = &error {
        let cause = format!("{:.300}", source.to_string().escape_debug().to_string());
        return DeliveryError::Refused(
            StatusCode::OK,
            format!("a key to rename or delete: {cause}"),
        );
    }
    match Failure::inside(&error) {
        Some(Failure::Unreachable(cause)) => DeliveryError::Unreachable(cause.clone()),
        Some(Failure::Token(cause)) => DeliveryError::Credentials(cause.clone()),
        Some(Failure::Refused { status, code, .. }) => {
            DeliveryError::Refused(*status, code.clone())
        }
        None => DeliveryError::Refused(StatusCode::OK, NOT_S3.to_owned()),
    }
}
