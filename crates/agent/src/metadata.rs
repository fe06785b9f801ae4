//! Answers IMDSv2 and container credentials requests.
//!
//! **Invariants.** Every read needs a token in a header, which a forged GET cannot supply. Requests
//! from proxies and web pages are refused. Expired credentials are never served.

use std::{
    net::IpAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use aws_lc_rs::hmac;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use http::{
    HeaderValue, Method, Response, StatusCode, header::CONTENT_TYPE, request::Parts, uri::Authority,
};
use model::{AccountId, Secret, Timestamp};
use serde_json::{Value, json};
use tokio::{sync::watch, time::timeout_at};

use crate::{Arguments, random, session::Session};

const CONTAINER_PATH: &str = "/v1/credentials";
const TOKEN: &str = "x-aws-ec2-metadata-token";
const TOKEN_TTL: &str = "x-aws-ec2-metadata-token-ttl-seconds";
const TOKEN_TTL_SECS_MAX: u64 = 21_600;
/// For this long after the start, a read waits for the first session.
const START_GRACE: Duration = Duration::from_secs(5);

type Refusal = (StatusCode, &'static str);

pub(crate) struct Metadata {
    account: AccountId,
    region: String,
    hosts: Vec<String>,
    container_token: Secret<String>,
    /// Signs the expiry times of IMDSv2 tokens, so tokens take no memory.
    token_key: hmac::Key,
    started: Instant,
    sessions: watch::Receiver<Option<Arc<Session>>>,
}

impl Metadata {
    pub(crate) fn new(
        arguments: &Arguments,
        account: AccountId,
        container_token: Secret<String>,
        sessions: watch::Receiver<Option<Arc<Session>>>,
    ) -> Self {
        Self {
            account,
            region: arguments.region.clone(),
            hosts: arguments.allow_host.iter().cloned().chain(["localhost".to_owned()]).collect(),
            container_token,
            token_key: hmac::Key::new(hmac::HMAC_SHA256, &random::<32>()),
            started: Instant::now(),
            sessions,
        }
    }

    pub(crate) async fn respond(&self, request: &Parts) -> Response<String> {
        self.route(request).await.unwrap_or_else(|(status, cause)| {
            let mut response = reply("text/plain", format!("{cause}\n"));
            *response.status_mut() = status;
            response
        })
    }

    async fn route(&self, request: &Parts) -> Result<Response<String>, Refusal> {
        self.check_origin(request)?;
        // Some SDKs double the slash after an endpoint that ends with one.
        let path = format!("/{}", request.uri.path().trim_matches('/'));
        match (&request.method, without_version(&path) == Some("/api/token")) {
            (&Method::PUT, true) => return self.issue_token(request),
            (&Method::GET | &Method::HEAD, false) => {}
            _ => {
                return Err((StatusCode::METHOD_NOT_ALLOWED, "PUT a token request, or GET a path"));
            }
        }
        if path == CONTAINER_PATH {
            if Secret::new(header(request, "authorization").to_owned()) != self.container_token {
                return Err((StatusCode::UNAUTHORIZED, "the authorization token is not valid"));
            }
            return Ok(reply("application/json", self.credentials(&*self.session().await?)));
        }
        if self.token_expiry(header(request, TOKEN)).is_none_or(|ms| ms <= self.uptime_ms()) {
            return Err((StatusCode::UNAUTHORIZED, "a valid IMDSv2 token is required"));
        }
        let document = self.document(&path, &*self.session().await?);
        Ok(reply("text/plain", document.ok_or((StatusCode::NOT_FOUND, "no such path"))?))
    }

    fn check_origin(&self, request: &Parts) -> Result<(), Refusal> {
        let relayed = ["x-forwarded-for", "forwarded", "origin"];
        if relayed.into_iter().any(|name| request.headers.contains_key(name)) {
            return Err((StatusCode::FORBIDDEN, "requests from proxies and web pages are refused"));
        }
        // After DNS rebinding, a browser still sends the page's host name.
        let is_own = header(request, "host").parse::<Authority>().is_ok_and(|authority| {
            let host = authority.host().trim_matches(['[', ']']);
            host.parse::<IpAddr>().is_ok()
                || self.hosts.iter().any(|own| own.eq_ignore_ascii_case(host))
        });
        is_own.then_some(()).ok_or((StatusCode::FORBIDDEN, "unknown host name: see --allow-host"))
    }

    fn issue_token(&self, request: &Parts) -> Result<Response<String>, Refusal> {
        let secs = header(request, TOKEN_TTL).parse::<u64>().ok();
        let secs = secs.filter(|secs| (1..=TOKEN_TTL_SECS_MAX).contains(secs));
        let secs = secs.ok_or((StatusCode::BAD_REQUEST, "the token's TTL must be 1 to 21600"))?;
        let expiry = (self.uptime_ms() + secs * 1000).to_be_bytes();
        let token = [expiry.as_slice(), hmac::sign(&self.token_key, &expiry).as_ref()].concat();
        let mut response = reply("text/plain", URL_SAFE_NO_PAD.encode(token));
        response.headers_mut().insert(TOKEN_TTL, secs.into());
        Ok(response)
    }

    fn token_expiry(&self, token: &str) -> Option<u64> {
        let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (expiry, tag) = bytes.split_first_chunk::<8>()?;
        hmac::verify(&self.token_key, expiry, tag).ok().map(|()| u64::from_be_bytes(*expiry))
    }

    fn uptime_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    async fn session(&self) -> Result<Arc<Session>, Refusal> {
        let mut sessions = self.sessions.clone();
        let first =
            timeout_at((self.started + START_GRACE).into(), sessions.wait_for(Option::is_some));
        let session = first.await.ok().and_then(|session| session.ok()?.clone());
        let session = session.filter(|session| session.remaining_secs() > 0);
        session.ok_or((StatusCode::SERVICE_UNAVAILABLE, "no credentials: see the agent's log"))
    }

    fn document(&self, path: &str, session: &Session) -> Option<String> {
        let (instance, zone) = (&session.instance, format!("{}a", self.region));
        if path == "/" {
            return Some("latest".to_owned());
        }
        Some(match without_version(path)? {
            "" => "dynamic\nmeta-data".to_owned(),
            "/dynamic" => "instance-identity/".to_owned(),
            "/dynamic/instance-identity" => "document".to_owned(),
            "/dynamic/instance-identity/document" => by_lines(&json!({
                "accountId": self.account.to_string(),
                "availabilityZone": zone,
                "instanceId": instance.instance_id,
                "pendingTime": time(instance.create_date),
                "region": self.region,
                "version": "2017-09-30",
            })),
            "/meta-data" => "iam/\ninstance-id\nplacement/".to_owned(),
            "/meta-data/instance-id" => instance.instance_id.clone(),
            "/meta-data/placement" => "availability-zone\nregion".to_owned(),
            "/meta-data/placement/availability-zone" => zone,
            "/meta-data/placement/region" => self.region.clone(),
            "/meta-data/iam" => "info\nsecurity-credentials/".to_owned(),
            "/meta-data/iam/info" => by_lines(&json!({
                "Code": "Success",
                "LastUpdated": time(session.received),
                "InstanceProfileArn": session.instance_profile_arn,
                "InstanceProfileId": session.instance_profile_id,
            })),
            "/meta-data/iam/security-credentials" => instance.role_name.clone(),
            other => {
                let role = other.strip_prefix("/meta-data/iam/security-credentials/")?;
                let is_own =
                    percent_encoding::percent_decode_str(role).eq(instance.role_name.bytes());
                is_own.then(|| self.credentials(session))?
            }
        })
    }

    fn credentials(&self, Session { credentials, received, .. }: &Session) -> String {
        let document = json!({
            "Code": "Success",
            "LastUpdated": time(*received),
            "Type": "AWS-HMAC",
            "AccountId": self.account.to_string(),
            "AccessKeyId": credentials.access_key_id,
            "SecretAccessKey": credentials.secret_access_key,
            "Token": credentials.session_token,
            "Expiration": time(credentials.expiration),
        });
        by_lines(&document)
    }
}

/// Removes the API version from a path: `latest`, `1.0` or a date such as `2019-10-01`.
fn without_version(path: &str) -> Option<&str> {
    let path = path.strip_prefix('/')?;
    let (version, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
    let shape = version.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte });
    (matches!(version, "latest" | "1.0") || shape.eq(*b"0000-00-00")).then_some(rest)
}

/// Prints one member on each line, as EC2 does. Start-up scripts read them with `grep` and `cut`.
fn by_lines(object: &Value) -> String {
    let members = object.as_object().into_iter().flatten();
    let lines: Vec<_> = members.map(|(name, value)| format!("  \"{name}\" : {value}")).collect();
    format!("{{\n{}\n}}", lines.join(",\n"))
}

fn header<'a>(request: &'a Parts, name: &str) -> &'a str {
    request.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn reply(content_type: &'static str, body: String) -> Response<String> {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn time(secs: u64) -> String {
    Timestamp::from_secs(secs).to_string()
}
