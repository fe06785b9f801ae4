//! Holds the key of the S3 store: signs for proxies, and sends the node's own few requests.
//!
//! **Invariants.** Only a listed proxy gets a signature. No error has the key, a signature or the
//! text of the store's reply.

use std::time::Duration;

use aws_api::sigv4::{HttpRequest, Scope, SigningCredentials, sign_head};
use bytes::Bytes;
use cli_common::Credentials;
use gateways::proxy::{BucketList, Guard, Guarded, IfPresent, Reply, StoreRequest};
use http::StatusCode;
use http_body_util::{BodyExt as _, Limited};
use reqwest::Client;

use crate::{
    config::{S3StoreSettings, StoreFiles},
    runtime::clock,
};

/// The example's nginx waits for 10 seconds.
const REPLY_WITHIN: Duration = Duration::from_secs(8);
const TEST_WITHIN: Duration = Duration::from_secs(2);
const REPLY_BYTES_MAX: usize = 16 << 20;
const PAGES_MAX: usize = 100;

#[derive(Debug, thiserror::Error)]
#[error("the node cannot use the store in `gateways.s3_store`: {0}")]
pub(super) struct StoreError(String);

pub(super) struct S3Store {
    origin: String,
    region: String,
    proxies: Vec<String>,
    key: Credentials,
    client: Client,
}

impl S3Store {
    pub(super) fn new(settings: &S3StoreSettings, files: StoreFiles) -> Result<Self, String> {
        let origin = settings.origin().unwrap_or_default();
        let roots = match &files.ca_bundle {
            Some(bundle) => https::roots(bundle).map_err(|error| error.to_string())?,
            None if origin.starts_with("https") => https::system_roots(),
            None => rustls::RootCertStore::empty(),
        };
        // The proxy connects to the store directly, and so does the node.
        let client = https::client(roots).no_proxy().timeout(REPLY_WITHIN).user_agent("writ");
        let client = client.build().map_err(|error| error.to_string())?;
        let (region, proxies) = (settings.region.clone(), settings.proxies.clone());
        Ok(Self { origin, region, proxies, key: files.key, client })
    }

    /// Returns true if the user with this ARN may get signatures.
    pub(super) fn serves(&self, proxy: &str) -> bool {
        self.proxies.iter().any(|listed| listed == proxy)
    }

    pub(super) fn host(&self) -> &str {
        self.origin.split_once("://").map_or("", |(_, host)| host)
    }

    /// Signs a request, and adds the orders for the proxy to its reply.
    pub(super) fn order(&self, request: StoreRequest, reply: Reply) -> Result<Reply, StoreError> {
        let signature = self.sign(&request)?;
        Ok(request.order(reply, self.host(), &signature))
    }

    /// Returns the answer for the client, if the guard stops its call.
    pub(super) async fn consult(&self, mut guard: Guard) -> Result<Option<Reply>, StoreError> {
        loop {
            let (status, body) = self.send(guard.probe()).await?;
            if status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED {
                return Err(refused(status));
            }
            match guard.read(status.as_u16(), &body) {
                Guarded::Pass => return Ok(None),
                Guarded::Stop(answer) => return Ok(Some(answer)),
                Guarded::Ask(next) => guard = *next,
                _ => return Err(unusable("the node cannot read its reply")),
            }
        }
    }

    /// Tests the connection and the key.
    pub(super) async fn test(&self) -> Result<(), StoreError> {
        let request = BucketList::first_request();
        let reply = tokio::time::timeout(TEST_WITHIN, self.send(&request)).await;
        match reply.map_err(|_| unusable("it does not answer"))??.0 {
            StatusCode::OK => Ok(()),
            status => Err(refused(status)),
        }
    }

    /// Returns the headers that signing adds.
    fn sign(&self, request: &StoreRequest) -> Result<Vec<(String, String)>, StoreError> {
        let StoreRequest { method, path, query, headers, payload_hash, service, .. } = request;
        let own = headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let headers = own.chain([("host", self.host())]);
        let headers = &Vec::from_iter(headers.map(|(name, value)| (name.into(), value.into())));
        let key = SigningCredentials {
            access_key_id: &self.key.access_key_id,
            secret_access_key: &self.key.secret_access_key,
            session_token: None,
        };
        let head = HttpRequest { method, path, query, headers, body: &[] };
        let scope = Scope { region: &self.region, service };
        let added = sign_head(&head, payload_hash, key, scope, clock::wall());
        let added = added.map_err(|_| unusable("the request cannot be signed"))?.into_iter();
        Ok(added.map(|(name, value)| (name, String::from_utf8_lossy(&value).into())).collect())
    }

    pub(super) async fn probe(&self, asked: IfPresent) -> Result<Reply, StoreError> {
        match self.send(&asked.probe).await?.0 {
            StatusCode::NOT_FOUND => Ok(asked.missing),
            // An object under a client's own encryption key gives a 400.
            StatusCode::OK | StatusCode::BAD_REQUEST => Ok(asked.present),
            status => Err(refused(status)),
        }
    }

    /// Adds all buckets of the store to `list`.
    pub(super) async fn fill(&self, list: &mut BucketList) -> Result<(), StoreError> {
        let mut request = BucketList::first_request();
        for _ in 0..PAGES_MAX {
            let (status, page) = self.send(&request).await?;
            if status != StatusCode::OK {
                return Err(refused(status));
            }
            match list.add_page(&page).map_err(unusable)? {
                Some(next) => request = next,
                None => return Ok(()),
            }
        }
        Err(unusable(format!("its list of buckets has over {PAGES_MAX} pages")))
    }

    async fn send(&self, request: &StoreRequest) -> Result<(StatusCode, Bytes), StoreError> {
        let method = request.method.parse().map_err(unusable)?;
        let mut sent = self.client.request(method, format!("{}{}", self.origin, request.uri()));
        for (name, value) in self.sign(request)?.iter().chain(&request.headers) {
            sent = sent.header(name, value);
        }
        if !request.body.is_empty() {
            sent = sent.body(request.body.clone());
        }
        let reply =
            sent.send().await.map_err(|it| unusable(https::root_cause(&it.without_url())))?;
        let (head, body) = http::Response::<reqwest::Body>::from(reply).into_parts();
        let body = Limited::new(body, REPLY_BYTES_MAX).collect().await;
        Ok((head.status, body.map_err(|it| unusable(https::root_cause(&*it)))?.to_bytes()))
    }
}

fn refused(status: StatusCode) -> StoreError {
    let remedy = if status.is_client_error() { ", so check its key and its region" } else { "" };
    unusable(format!("it answered {status}{remedy}"))
}

fn unusable(cause: impl std::fmt::Display) -> StoreError {
    StoreError(cause.to_string())
}
