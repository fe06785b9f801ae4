//! Sends `object_store`'s requests with Writ's HTTPS client.
//!
//! **Invariants.** The library sees only successful replies of a bounded size. Every other outcome
//! is a [`Failure`], which holds no URL and no text of a reply but its code and region.

use std::{error::Error, iter, net::IpAddr, time::Duration};

use bytes::Bytes;
use cli_common::text_file;
use data_encoding::BASE64;
use http::{Method, StatusCode, header};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use md5::{Digest as _, Md5};
use object_store::{
    ClientOptions, RetryConfig,
    aws::AmazonS3Builder,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    },
};
use reqwest::{Client, ClientBuilder, Url};
use rustls::RootCertStore;

use super::{DeliveryError, NOT_S3, list::Listed, token::Token};
use crate::config::AuditDeliverySettings;

const CONNECT_WITHIN: Duration = Duration::from_secs(10);
const REPLY_WITHIN: Duration = Duration::from_secs(60);
const REPLY_BYTES_MAX: usize = 64 << 20;

#[derive(Clone, Debug)]
pub(super) struct Transport {
    client: Client,
    /// Only the requests for credentials have one.
    pub(super) token: Option<Token>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("{0}")]
    Unreachable(String),
    /// The token's file is unusable, so no request was sent.
    #[error("{0}")]
    Token(String),
    #[error("{status} ({code})")]
    Refused { status: StatusCode, code: String, region: Option<String> },
}

impl Transport {
    pub(super) fn new(client: ClientBuilder) -> Result<Self, DeliveryError> {
        let client = client.connect_timeout(CONNECT_WITHIN).timeout(REPLY_WITHIN);
        Ok(Self { client: client.user_agent("writ").build()?, token: None })
    }

    /// Starts a client that takes its endpoint for the bucket, and repeats no request.
    pub(super) fn builder(self) -> AmazonS3Builder {
        AmazonS3Builder::new()
            .with_http_connector(self)
            .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() })
            .with_virtual_hosted_style_request(true)
            .with_bucket_name("unused")
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, Failure> {
        let (mut head, body) = request.into_parts();
        let body = body.collect().await.map_err(unreachable)?.to_bytes();
        if head.method == Method::PUT {
            // A bucket with Object Lock requires a checksum, and every store knows this one.
            let content = body.clone();
            let md5 = tokio::task::spawn_blocking(move || BASE64.encode(&Md5::digest(content)));
            let md5 = md5.await.map_err(unreachable)?.try_into().map_err(unreachable)?;
            head.headers.insert("content-md5", md5);
        }
        if matches!(head.method, Method::PUT | Method::POST) {
            head.headers.insert(header::CONTENT_LENGTH, body.len().into());
        }
        let mut url = Url::parse(&head.uri.to_string()).map_err(unreachable)?;
        if let Some(token) = &self.token {
            token.add_to(&mut url, &mut head.headers).await.map_err(Failure::Token)?;
        }
        let is_listing = head.uri.query().is_some_and(|query| query.contains("list-type=2"));
        let request = self.client.request(head.method.clone(), url);
        let reply = request.headers(head.headers).body(body).send().await;
        let reply = http::Response::from(reply.map_err(|it| unreachable(it.without_url()))?);
        let (mut reply, body) = reply.into_parts();
        let body = read(reply.status, body).await?;
        if !reply.status.is_success() {
            return Err(refusal(&reply, &String::from_utf8_lossy(&body)));
        }
        if head.method == Method::GET {
            // The library demands a length, which a proxy may have dropped.
            reply.headers.insert(header::CONTENT_LENGTH, body.len().into());
        }
        if let Some(listed) = is_listing.then(|| Listed::parse(&body)).flatten() {
            reply.extensions.insert(listed);
        }
        Ok(HttpResponse::from_parts(reply, body.into()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.send(request).await.map_err(|failure| HttpError::new(HttpErrorKind::Unknown, failure))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl Failure {
    /// Finds the failure that caused an error of the library.
    pub(super) fn inside(error: &object_store::Error) -> Option<&Self> {
        let first: &(dyn Error + 'static) = error;
        iter::successors(Some(first), |error| (*error).source()).find_map(|it| it.downcast_ref())
    }
}

/// Reads the settings' CA file, if they have one.
pub(super) fn roots(
    settings: &AuditDeliverySettings,
) -> Result<Option<RootCertStore>, Box<dyn Error>> {
    let Some(path) = &settings.ca_file else { return Ok(None) };
    Ok(Some(https::roots(&text_file::read(path)?)?))
}

/// Whether a URL names this machine.
pub(super) fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

async fn read(status: StatusCode, body: reqwest::Body) -> Result<Bytes, Failure> {
    match Limited::new(body, REPLY_BYTES_MAX).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => {
            let code = format!("a reply of over {REPLY_BYTES_MAX} bytes");
            Err(Failure::Refused { status, code, region: None })
        }
        Err(error) => Err(Failure::Unreachable(https::root_cause(&*error).to_string())),
    }
}

fn refusal(reply: &http::response::Parts, body: &str) -> Failure {
    let word = |text: &str| -> String {
        text.chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '-').take(64).collect()
    };
    let element = |start: &str| body.split_once(start).map(|(_, rest)| rest);
    let header = reply.headers.get("x-amz-bucket-region").and_then(|it| it.to_str().ok());
    Failure::Refused {
        status: reply.status,
        code: element("<Code>").map_or(NOT_S3.to_owned(), word),
        region: header.or(element("<Region>")).map(word).filter(|region| !region.is_empty()),
    }
}

fn unreachable(error: impl Error) -> Failure {
    Failure::Unreachable(https::root_cause(&error).to_string())
}
