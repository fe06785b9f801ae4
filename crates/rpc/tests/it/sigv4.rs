//! What a signature proves, end to end.

use std::{convert::Infallible, sync::Arc};

use aws_api::sigv4::SignedRequest;
use bytes::Bytes;
use http_body_util::{Full, StreamBody};
use model::{Secret, Timestamp};
use rpc::{
    MESSAGE_BYTES_MAX,
    sigv4::{
        AuthenticatedBy, Credentials, Method, SIGNED_AWAITED_MAX, SIGNED_BODY_TIMEOUT, Signed,
        Signer, VerifyLayer,
    },
    tls::{ANY_NODE, CONNECTION_CALLS_MAX},
    v1::{
        cluster_client::ClusterClient, raft_client::RaftClient, reads_client::ReadsClient,
        replication_client::ReplicationClient,
    },
};
use tokio::task::JoinSet;
use tokio_stream::StreamExt as _;
use tonic::{
    Code, Status,
    body::Body,
    codegen::{Service, StdError, http},
    transport::{Certificate, Channel, ClientTlsConfig, Endpoint},
};
use tower::Layer as _;
use wire::v1::{Frame, GetStatusRequest, QueryRequest, RaftMessage};

use crate::cluster::{Ca, Running};

const KEY_ID: &str = "AKIAIOSFODNN7EXAMPLE";
const NOW_SECS: u64 = 1_790_000_000;

fn at(secs: u64) -> Timestamp {
    Timestamp::from_secs(secs)
}

fn now() -> Timestamp {
    at(NOW_SECS)
}

fn secret() -> Secret<String> {
    Secret::new("wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY".to_owned())
}

/// Knows one key.
pub(crate) struct OneKey;

impl Credentials for OneKey {
    type Caller = String;

    fn method(&self, path: &str) -> Method {
        let of_clients = ["/writ.v1.Cluster/", "/writ.v1.Reads/"];
        let is_of_clients = of_clients.iter().any(|service| path.starts_with(service));
        if is_of_clients { Method::SignedCall } else { Method::OfNodes }
    }

    async fn authenticate(&self, request: &SignedRequest) -> Result<String, Status> {
        let key = request.signing_key(&secret());
        if request.verify(&key, now()).is_err() || request.access_key_id() != KEY_ID {
            return Err(Status::unauthenticated("not a signature of a known key"));
        }
        Ok(request.access_key_id().to_owned())
    }
}

fn signer(server: &Running) -> Signer {
    Signer {
        access_key_id: KEY_ID.to_owned(),
        secret_access_key: secret(),
        session_token: None,
        region: "eu-west-1".to_owned(),
        authority: server.address.to_string(),
    }
}

async fn start() -> (Running, Channel) {
    let ca = Ca::new();
    let server = Running::start(&ca.identity(&[ANY_NODE]), &ca.pem());
    let channel = server.channel(&ca).await;
    (server, channel)
}

/// Whom the server takes the caller of `Reads.Query` for.
async fn query<S>(service: S, form: Vec<u8>) -> Result<String, Code>
where
    S: tonic::client::GrpcService<Body, ResponseBody = Body>,
    S::Error: Into<StdError>,
{
    let request = QueryRequest { form, ..QueryRequest::default() };
    match ReadsClient::new(service).query(request).await {
        Ok(reply) => Ok(reply.into_inner().consistency_token),
        Err(status) => Err(status.code()),
    }
}

#[tokio::test]
async fn a_signed_call_carries_its_caller_and_an_unsigned_one_none() {
    let (server, channel) = start().await;
    let signed = Signed::with_clock(channel.clone(), signer(&server), now);
    assert_eq!(query(signed, b"Action=ListUsers".to_vec()).await, Ok(KEY_ID.to_owned()));
    assert_eq!(query(channel, b"Action=ListUsers".to_vec()).await, Ok(String::new()));
    server.stop().await;
}

#[tokio::test]
async fn wrong_keys_hosts_and_times_are_refused() {
    let (server, channel) = start().await;
    let other_key = Signer { access_key_id: "AKIAI44QH8DHBEXAMPLE".into(), ..signer(&server) };
    let other_secret = Signer { secret_access_key: Secret::new("x".into()), ..signer(&server) };
    let other_host = Signer { authority: "localhost:1".into(), ..signer(&server) };
    for signer in [other_key, other_secret, other_host] {
        let what = format!("{signer:?}");
        let signed = Signed::with_clock(channel.clone(), signer, now);
        assert_eq!(query(signed, Vec::new()).await, Err(Code::Unauthenticated), "{what}");
    }
    type Clock = fn() -> Timestamp;
    let clocks: [(Clock, Result<String, Code>); 4] = [
        (|| at(NOW_SECS - 900), Ok(KEY_ID.to_owned())),
        (|| at(NOW_SECS - 901), Err(Code::Unauthenticated)),
        (|| at(NOW_SECS + 900), Ok(KEY_ID.to_owned())),
        (|| at(NOW_SECS + 901), Err(Code::Unauthenticated)),
    ];
    for (clock, expected) in clocks {
        let signed = Signed::with_clock(channel.clone(), signer(&server), clock);
        assert_eq!(query(signed, Vec::new()).await, expected, "{:?}", clock());
    }
    server.stop().await;
}

/// Changes requests after they were signed, as someone in the middle would.
#[derive(Clone)]
struct Tamper<F>(Channel, F);

impl<F> Service<http::Request<Body>> for Tamper<F>
where
    F: FnMut(http::Request<Body>) -> http::Request<Body>,
{
    type Response = http::Response<Body>;
    type Error = tonic::transport::Error;
    type Future = <Channel as Service<http::Request<Body>>>::Future;

    fn poll_ready(
        &mut self,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Result<(), Self::Error>> {
        Service::poll_ready(&mut self.0, context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        self.0.call((self.1)(request))
    }
}

#[tokio::test]
async fn a_signature_proves_nothing_for_another_method_message_or_metadata() {
    type Change = fn(http::Request<Body>) -> http::Request<Body>;
    let (server, channel) = start().await;
    let changes: [(&str, Change, Result<String, Code>); 5] = [
        ("nothing", |request| request, Ok(KEY_ID.to_owned())),
        (
            "the method",
            |mut request| {
                *request.uri_mut() = "/writ.v1.Cluster/GetStatus".parse().unwrap();
                request
            },
            Err(Code::Unauthenticated),
        ),
        (
            "the message",
            |request| {
                let framed = vec![0, 0, 0, 0, 4, 0x0a, 0x02, b'x', b'y'];
                request.map(|_| Body::new(http_body_util::Full::from(framed)))
            },
            Err(Code::Unauthenticated),
        ),
        (
            "an unsigned x-amz header",
            |mut request| {
                request.headers_mut().insert("x-amz-target", "x".parse().unwrap());
                request
            },
            Err(Code::Unauthenticated),
        ),
        (
            "another scheme",
            |mut request| {
                request.headers_mut().insert("authorization", "Bearer x".parse().unwrap());
                request
            },
            Err(Code::Unauthenticated),
        ),
    ];
    for (what, change, expected) in changes {
        let tamper = Tamper(channel.clone(), change);
        let signed = Signed::with_clock(tamper, signer(&server), now);
        assert_eq!(query(signed, b"Action=ListUsers".to_vec()).await, expected, "{what}");
    }
    server.stop().await;
}

#[tokio::test]
async fn nodes_methods_take_no_signature() {
    let (server, channel) = start().await;
    let signed = Signed::with_clock(channel.clone(), signer(&server), now);
    let raft = RaftClient::new(signed.clone()).vote(RaftMessage::default()).await;
    assert_eq!(raft.unwrap_err().code(), Code::Unauthenticated);
    // The stream stays open: the answer must not wait for its end.
    let mut request = tonic::Request::new(tokio_stream::pending::<Frame>());
    request.metadata_mut().insert("authorization", "AWS4-HMAC-SHA256 x".parse().unwrap());
    let stream = ReplicationClient::new(channel.clone()).stream(request).await;
    assert_eq!(stream.unwrap_err().code(), Code::Unauthenticated);
    // Cluster is not served here: a proven call gets as far as to be told so.
    let status = ClusterClient::new(signed).get_status(GetStatusRequest {}).await;
    assert_eq!(status.unwrap_err().code(), Code::Unimplemented);
    server.stop().await;
}

/// A call with a head as if it were signed.
fn unproven(body: Body) -> http::Request<Body> {
    let scope = "Credential=AKIAIOSFODNN7EXAMPLE/20260921/r/writ/aws4_request";
    let signed = "SignedHeaders=host;x-amz-content-sha256;x-amz-date, Signature=00";
    http::Request::post("https://host:1/writ.v1.Reads/Query")
        .header("x-amz-date", "20260921T140000Z")
        .header("x-amz-content-sha256", "0".repeat(64))
        .header("authorization", format!("AWS4-HMAC-SHA256 {scope}, {signed}"))
        .body(body)
        .unwrap()
}

fn code(response: &http::Response<Body>) -> Code {
    Status::from_header_map(response.headers()).unwrap().code()
}

/// Begins such a call; what comes of it tells how it is refused.
async fn pretend(mut channel: Channel, body: Body) -> impl Future<Output = Code> {
    std::future::poll_fn(|context| Service::poll_ready(&mut channel, context)).await.unwrap();
    let response = channel.call(unproven(body));
    async { code(&response.await.unwrap()) }
}

/// A body of which no more comes.
fn unfinished(begin: Vec<u8>) -> Body {
    let begin = tokio_stream::once(Ok::<_, Status>(hyper::body::Frame::data(Bytes::from(begin))));
    Body::new(StreamBody::new(begin.chain(tokio_stream::pending())))
}

#[tokio::test]
async fn a_signed_message_over_the_limit_is_refused() {
    let (server, channel) = start().await;
    let limit = MESSAGE_BYTES_MAX + 5;
    for (bytes, code) in [(limit, Code::Unauthenticated), (limit + 1, Code::ResourceExhausted)] {
        let body = Body::new(Full::from(vec![0; bytes]));
        assert_eq!(pretend(channel.clone(), body).await.await, code, "{bytes}");
    }
    server.stop().await;
}

#[tokio::test]
async fn messages_that_do_not_come_hold_up_no_others() {
    let (server, channel) = start().await;
    let mut held = Vec::new();
    for _ in 0..CONNECTION_CALLS_MAX / 2 {
        held.push(pretend(channel.clone(), unfinished(vec![0])).await);
    }
    let signed = Signed::with_clock(channel, signer(&server), now);
    let answer = tokio::time::timeout(SIGNED_BODY_TIMEOUT / 2, query(signed, Vec::new())).await;
    assert_eq!(answer.expect("it waits for the others"), Ok(KEY_ID.to_owned()));
    drop(held);
    server.stop().await;
}

#[tokio::test]
async fn an_address_has_so_many_calls_without_a_message_and_no_more() {
    let inner = tower::service_fn(async |_: http::Request<Body>| {
        Ok::<_, Infallible>(http::Response::new(Body::empty()))
    });
    let mut service = VerifyLayer::new(Arc::new(OneKey)).layer(inner);
    let mut begin = async || {
        let mut call = service.call(unproven(unfinished(vec![0])));
        tokio::select! {
            biased;
            response = &mut call => Ok(code(&response.unwrap())),
            () = std::future::ready(()) => Err(call),
        }
    };
    let mut held = Vec::new();
    for _ in 0..SIGNED_AWAITED_MAX {
        held.push(begin().await.expect_err("it is awaited"));
    }
    assert_eq!(begin().await.ok(), Some(Code::Unavailable));
    held.pop();
    assert!(begin().await.is_err(), "it is awaited");
}

#[tokio::test]
async fn long_messages_of_one_address_leave_room_for_those_of_others() {
    let ca = Ca::new();
    let server = Running::start(&ca.identity(&[ANY_NODE]), &ca.pem());
    let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(ca.pem()));
    let tls = tls.domain_name(ANY_NODE);
    let from = async |address: [u8; 4]| {
        let endpoint = Endpoint::from_shared(format!("https://{}", server.address)).unwrap();
        let endpoint = endpoint.local_address(Some(address.into())).tls_config(tls.clone());
        endpoint.unwrap().connect().await.unwrap()
    };
    let (greedy, other) = (from([127, 0, 0, 1]).await, from([127, 0, 0, 2]).await);
    let mut held = JoinSet::new();
    for _ in 0..600 {
        held.spawn(pretend(greedy.clone(), unfinished(vec![0; 128 << 10])).await);
    }
    assert_eq!(held.join_next().await.unwrap().unwrap(), Code::Unavailable);
    let long = async |channel| {
        let signed = Signed::with_clock(channel, signer(&server), now);
        query(signed, vec![0; MESSAGE_BYTES_MAX - 64]).await
    };
    assert_eq!(long(other).await, Ok(KEY_ID.to_owned()));
    drop(held);
    server.stop().await;
}

/// Where the server finds the caller.
pub(crate) fn caller<T>(request: &tonic::Request<T>) -> String {
    let caller = request.extensions().get::<AuthenticatedBy<String>>();
    caller.map(|AuthenticatedBy(caller)| caller.clone()).unwrap_or_default()
}
