//! Sends prepared checks over one protocol. Every check must be allowed.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use h2::SendStream;
use serde_json::{Value, json};
use wire::v1::{BatchCheckRequest, CheckRequest, Verdict};

use super::{data::GROUPS, peers::OPA_PATH};
use crate::{
    cluster::{Cluster, Key, Node},
    contest::Entry,
    error::Error,
    grpc::Grpc,
    http1,
    http2::{self, Method, Replies},
    load::{Latencies, closed_loop},
};

/// The gRPC clients that share one connection.
const CALLS_PER_CONNECTION: u32 = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Unary,
    SignedUnary,
    Batch,
    Stream,
    Http,
    HttpBatch,
    Opa,
    Cerbos,
}

/// The clients of one row.
#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) protocol: Protocol,
    pub(crate) clients: u32,
    /// The checks in one call, or in flight on one stream.
    pub(crate) batch: u32,
}

/// A server, and the credentials for it.
#[derive(Clone)]
pub(crate) struct Target {
    pub(crate) pid: u32,
    pub(crate) grpc: String,
    pub(crate) ca_pem: String,
    pub(crate) http: String,
    key: Key,
    bearer: String,
}

/// A load with its requests encoded for one target.
pub(crate) struct Prepared {
    target: Target,
    load: Load,
    requests: Arc<[Bytes]>,
}

/// One client, which sends the requests in turn.
pub(crate) struct Client {
    connection: Connection,
    load: Load,
    requests: Arc<[Bytes]>,
    next: usize,
}

#[derive(Clone)]
enum Shared {
    Method(Method),
    Signed(Box<Grpc>),
}

enum Connection {
    Shared(Shared),
    Stream(SendStream<Bytes>, Replies),
    Http(http1::Connection),
}

/// The part of a reply that the client reads.
#[derive(prost::Message)]
struct Answer {
    #[prost(int32, tag = "1")]
    verdict: i32,
}

#[derive(prost::Message)]
struct Answers {
    #[prost(message, repeated, tag = "1")]
    replies: Vec<Answer>,
}

impl Load {
    pub(crate) fn name(self) -> String {
        let protocol = match self.protocol {
            Protocol::Unary => "gRPC",
            Protocol::SignedUnary => "gRPC with SigV4",
            Protocol::Batch => "gRPC batch",
            Protocol::Stream => "gRPC stream",
            Protocol::Http | Protocol::Opa | Protocol::Cerbos => "HTTP",
            Protocol::HttpBatch => "HTTP batch",
        };
        format!("{protocol}, {} clients x {}", self.clients, self.batch)
    }

    /// Encodes `checks`. A last, incomplete batch is left out.
    pub(crate) fn prepare(self, target: &Target, checks: &[CheckRequest]) -> Prepared {
        let post = |path, body: Value| target.post(path, &body.to_string());
        let batches = checks.chunks_exact(self.batch as usize).zip(0..);
        let requests = batches.map(|(batch, number)| match self.protocol {
            Protocol::Unary | Protocol::Stream => http2::framed(batch),
            Protocol::SignedUnary => prost::Message::encode_to_vec(&batch[0]).into(),
            Protocol::Batch => http2::framed(&[BatchCheckRequest { checks: batch.to_vec() }]),
            Protocol::Http => post("/v1/check", json_of(&batch[0])),
            Protocol::HttpBatch => post(
                "/v1/check/batch",
                json!({"checks": Value::from_iter(batch.iter().map(json_of))}),
            ),
            Protocol::Opa => post(OPA_PATH, json_of(&batch[0])),
            Protocol::Cerbos => post("/api/check/resources", for_cerbos(&batch[0], number)),
        });
        Prepared { target: target.clone(), load: self, requests: requests.collect() }
    }

    /// Returns the entry of a contest.
    pub(crate) fn entry<'a>(
        self,
        name: &str,
        target: &Target,
        checks: &[CheckRequest],
    ) -> Entry<'a> {
        let prepared = Arc::new(self.prepare(target, checks));
        let run = move |length| {
            let prepared = Arc::clone(&prepared);
            async move { prepared.run(length).await }
        };
        Entry::new(format!("{name}, {}", self.name()), &[target.pid], run).with_batch(self.batch)
    }
}

impl Target {
    pub(crate) fn of(cluster: &Cluster, node: &Node, api_key: &str) -> Self {
        Self {
            pid: node.ops().pid,
            grpc: node.grpc().to_owned(),
            ca_pem: cluster.ca_pem.clone(),
            http: node.aws().to_owned(),
            key: cluster.key.clone(),
            bearer: format!("Bearer {api_key}"),
        }
    }

    /// Returns another HTTP server, which gets the same headers.
    pub(super) fn at(&self, server: &crate::process::Server) -> Self {
        Self { pid: server.pid(), http: server.address.clone(), ..self.clone() }
    }

    fn post(&self, path: &str, body: &str) -> Bytes {
        let headers = [
            ("host", self.http.as_bytes()),
            ("content-type", b"application/json"),
            ("authorization", self.bearer.as_bytes()),
        ];
        http1::post(path, headers, body.as_bytes())
    }

    async fn method(&self, name: &str) -> Result<Method, Error> {
        let path = format!("/writ.v1.Authorization/{name}");
        Method::of_node((&self.grpc, &self.ca_pem), &path, &self.bearer).await
    }

    async fn connect(&self, protocol: Protocol) -> Result<Connection, Error> {
        Ok(match protocol {
            Protocol::Unary => Connection::Shared(Shared::Method(self.method("Check").await?)),
            Protocol::Batch => Connection::Shared(Shared::Method(self.method("BatchCheck").await?)),
            Protocol::SignedUnary => {
                let signed = Grpc::connect(&self.grpc, &self.ca_pem, &self.key).await?;
                Connection::Shared(Shared::Signed(Box::new(signed)))
            }
            Protocol::Stream => {
                let (requests, replies) = self.method("StreamCheck").await?.stream().await?;
                Connection::Stream(requests, replies)
            }
            Protocol::Http | Protocol::HttpBatch | Protocol::Opa | Protocol::Cerbos => {
                Connection::Http(http1::Connection::open(&self.http).await?)
            }
        })
    }
}

impl Prepared {
    /// Connects the clients. Each begins at another request.
    pub(crate) async fn clients(&self) -> Result<Vec<Client>, Error> {
        let Self { target, load, requests } = self;
        let mut clients: Vec<Client> = Vec::new();
        for number in 0..load.clients {
            let shares = number * load.batch % CALLS_PER_CONNECTION > 0;
            let connection = match clients.last().map(|last| &last.connection) {
                Some(Connection::Shared(shared)) if shares => Connection::Shared(shared.clone()),
                Some(_) | None => target.connect(load.protocol).await?,
            };
            let next = requests.len() * number as usize / load.clients as usize;
            clients.push(Client { connection, load: *load, requests: requests.clone(), next });
        }
        Ok(clients)
    }

    pub(crate) async fn run(&self, length: Duration) -> Result<Latencies, Error> {
        let clients = self.clients().await?.into_iter().map(Box::new).collect();
        let call = |mut client: Box<Client>, _| async move { client.call().await.map(|()| client) };
        closed_loop(clients, length, call).await
    }

    /// Sends each request once.
    pub(crate) async fn send_all(&self) -> Result<(), Error> {
        let mut client = self.clients().await?.swap_remove(0);
        for _ in 0..self.requests.len() {
            client.call().await?;
        }
        Ok(())
    }
}

impl Client {
    /// Sends the next request and awaits its answers.
    pub(crate) async fn call(&mut self) -> Result<(), Error> {
        let Self { connection, load, requests, next } = self;
        let request = &requests[*next % requests.len()];
        *next += 1;
        let allows = |answer: &Answer| usize::from(answer.verdict == i32::from(Verdict::Allow));
        let allowed = match connection {
            Connection::Shared(Shared::Method(method)) if load.protocol == Protocol::Batch => {
                method.call::<Answers>(request.clone()).await?.replies.iter().map(allows).sum()
            }
            Connection::Shared(Shared::Method(method)) => {
                allows(&method.call(request.clone()).await?)
            }
            Connection::Shared(Shared::Signed(client)) => {
                let check = prost::Message::decode(&**request).map_err(http2::protocol)?;
                return Box::pin(client.check(check)).await;
            }
            Connection::Stream(requests, replies) => {
                requests.send_data(request.clone(), false).map_err(http2::protocol)?;
                let mut allowed = 0;
                for _ in 0..load.batch {
                    allowed += allows(&replies.next().await?);
                }
                allowed
            }
            Connection::Http(connection) => {
                let yes = match load.protocol {
                    Protocol::Cerbos => "EFFECT_ALLOW",
                    Protocol::Opa => "true",
                    Protocol::Http
                    | Protocol::HttpBatch
                    | Protocol::Unary
                    | Protocol::SignedUnary
                    | Protocol::Batch
                    | Protocol::Stream => r#""allowed":true"#,
                };
                memchr::memmem::find_iter(connection.exchange(request).await?.body, yes).count()
            }
        };
        (allowed == load.batch as usize).then_some(()).ok_or(Error::WronglyDenied)
    }
}

fn json_of(check: &CheckRequest) -> Value {
    let mut body = json!({"action": check.action, "resource": check.resource});
    if let Some(signed) = &check.request {
        let headers = signed.headers.iter().map(|header| (&*header.name, &*header.value));
        let headers = Value::from_iter(headers);
        body["request"] = json!({"method": signed.method, "url": signed.url, "headers": headers});
    } else {
        body["principal"] = json!(check.principal);
    }
    for entry in &check.context {
        body["context"][&entry.key] = json!(entry.values[0]);
    }
    body
}

/// Cerbos stores no principals, so the request carries a group as a role.
fn for_cerbos(check: &CheckRequest, number: u64) -> Value {
    let principal = json!({"id": check.principal, "roles": [format!("group-{}", number % GROUPS)]});
    let resource = json!({"kind": "bucket", "id": check.resource});
    let resources = json!([{"actions": [check.action], "resource": resource}]);
    json!({"principal": principal, "resources": resources})
}
