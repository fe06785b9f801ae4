//! One connection that sends checks over one protocol. Every check must be allowed.

use bytes::Bytes;
use http::{
    Request,
    header::{AUTHORIZATION, CONTENT_TYPE, HOST},
};
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::SendRequest;
use rpc::v1::authorization_client::AuthorizationClient;
use serde_json::json;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Streaming, metadata::AsciiMetadataValue, transport::Channel};
use wire::v1::{BatchCheckRequest, CheckReply, CheckRequest};

use super::{Load, data::GROUPS};
use crate::{
    aws,
    cluster::{Cluster, Key},
    error::Error,
    grpc::{self, Grpc, allowed},
};

/// A prime step between principals, so that consecutive checks touch distant memory.
const STRIDE: u64 = 7919;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Unary,
    SignedUnary,
    Batch,
    Stream,
    Http,
    HttpBatch,
    Cerbos,
}

impl Protocol {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Unary => "gRPC",
            Self::SignedUnary => "gRPC with SigV4",
            Self::Batch => "gRPC batch",
            Self::Stream => "gRPC stream",
            Self::Http => "HTTP",
            Self::HttpBatch => "HTTP batch",
            Self::Cerbos => "Cerbos over HTTP",
        }
    }
}

/// A server, and the credentials for it.
#[derive(Clone)]
pub(super) struct Target {
    pub(super) grpc: String,
    pub(super) ca_pem: String,
    pub(super) http: String,
    pub(super) account: String,
    pub(super) key: Key,
    pub(super) bearer: AsciiMetadataValue,
}

impl Target {
    pub(super) fn replica(cluster: &Cluster, api_key: &str) -> Self {
        Self {
            grpc: cluster.replica().grpc().to_owned(),
            ca_pem: cluster.ca_pem.clone(),
            http: cluster.replica().aws().to_owned(),
            account: cluster.account_id.clone(),
            key: cluster.key.clone(),
            bearer: format!("Bearer {api_key}").parse().expect("an API key is ASCII"),
        }
    }

    pub(super) async fn connect(&self, load: Load, number: u32) -> Result<Client, Error> {
        let plain =
            async || grpc::channel(&self.grpc, &self.ca_pem).await.map(AuthorizationClient::new);
        let connection = match load.protocol {
            Protocol::Unary => Connection::Unary(plain().await?),
            Protocol::Batch => Connection::Batch(plain().await?),
            Protocol::SignedUnary => Connection::Signed(Box::new(
                Grpc::connect(&self.grpc, &self.ca_pem, &self.key).await?,
            )),
            Protocol::Stream => {
                let (sender, receiver) = mpsc::channel(load.batch as usize);
                let request = self.with_key(ReceiverStream::new(receiver));
                Connection::Stream(
                    sender,
                    Box::new(plain().await?.stream_check(request).await?.into_inner()),
                )
            }
            Protocol::Http | Protocol::HttpBatch | Protocol::Cerbos => {
                Connection::Http(aws::open(&self.http).await?)
            }
        };
        let next = load.principals * u64::from(number) / u64::from(load.clients);
        Ok(Client { connection, target: self.clone(), load, next })
    }

    fn with_key<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        request.metadata_mut().insert("authorization", self.bearer.clone());
        request
    }

    async fn post(
        &self,
        sender: &mut SendRequest<Full<Bytes>>,
        path: &str,
        body: String,
    ) -> Result<Bytes, Error> {
        let request = Request::post(path)
            .header(HOST, &self.http)
            .header(CONTENT_TYPE, "application/json")
            .header(AUTHORIZATION, self.bearer.as_bytes())
            .body(body.into());
        sender.ready().await?;
        let (parts, body) =
            sender.send_request(request.expect("the headers are ASCII")).await?.into_parts();
        let body = body.collect().await?.to_bytes();
        if !parts.status.is_success() {
            let body = String::from_utf8_lossy(&body).into_owned();
            return Err(Error::Refused { status: parts.status.as_u16(), body });
        }
        Ok(body)
    }
}

enum Connection {
    Unary(AuthorizationClient<Channel>),
    Batch(AuthorizationClient<Channel>),
    Signed(Box<Grpc>),
    Stream(mpsc::Sender<CheckRequest>, Box<Streaming<CheckReply>>),
    Http(SendRequest<Full<Bytes>>),
}

pub(super) struct Client {
    connection: Connection,
    target: Target,
    load: Load,
    next: u64,
}

impl Client {
    /// Sends the next `load.batch` checks and awaits their answers.
    pub(super) async fn call(&mut self) -> Result<(), Error> {
        let Self { connection, target, load, next } = self;
        let first = *next;
        *next += u64::from(load.batch);
        let check = |number: u64| CheckRequest {
            principal: format!(
                "arn:aws:iam::{}:user/user-{}",
                target.account,
                number * STRIDE % load.principals
            ),
            action: "s3:GetObject".to_owned(),
            resource: format!("arn:aws:s3:::bucket/object-{number}"),
            ..CheckRequest::default()
        };
        let checks = (first..*next).map(check);
        match connection {
            Connection::Unary(client) => {
                allowed(client.check(target.with_key(check(first))).await?.get_ref().verdict())
            }
            Connection::Signed(client) => client.check(check(first)).await,
            Connection::Batch(client) => {
                let request = target.with_key(BatchCheckRequest { checks: checks.collect() });
                let replies = client.batch_check(request).await?.into_inner().replies;
                replies.iter().try_for_each(|reply| allowed(reply.verdict()))
            }
            Connection::Stream(sender, replies) => {
                for check in checks {
                    sender.send(check).await.map_err(|_| Error::WronglyDenied)?;
                }
                for _ in 0..load.batch {
                    allowed(replies.message().await?.unwrap_or_default().verdict())?;
                }
                Ok(())
            }
            Connection::Http(sender) => {
                let (path, body, yes) = if load.protocol == Protocol::Cerbos {
                    ("/api/check/resources", cerbos_body(&check(first), first), "EFFECT_ALLOW")
                } else if load.batch == 1 {
                    ("/v1/check", body(check(first)), r#""allowed":true"#)
                } else {
                    let checks = checks.map(body).collect::<Vec<_>>().join(",");
                    ("/v1/check/batch", format!(r#"{{"checks":[{checks}]}}"#), r#""allowed":true"#)
                };
                let reply = target.post(sender, path, body).await?;
                let count = str::from_utf8(&reply).unwrap_or_default().matches(yes).count();
                (count == load.batch as usize).then_some(()).ok_or(Error::WronglyDenied)
            }
        }
    }
}

fn body(CheckRequest { principal, action, resource, .. }: CheckRequest) -> String {
    format!(r#"{{"principal":"{principal}","action":"{action}","resource":"{resource}"}}"#)
}

/// Cerbos stores no principals, so the request carries the user's group as a role.
fn cerbos_body(check: &CheckRequest, number: u64) -> String {
    let principal = json!({"id": check.principal, "roles": [format!("group-{}", number % GROUPS)]});
    let resource = json!({"kind": "bucket", "id": check.resource});
    let resources = json!([{"actions": [check.action], "resource": resource}]);
    json!({"principal": principal, "resources": resources}).to_string()
}
