//! Envoy's `ext_authz` over gRPC.
//!
//! The messages declare only the fields that Writ uses, under the numbers that the package
//! `envoy.service.auth.v3` gives them. Protobuf skips the other fields.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use prost::Message;
use sha2::{Digest as _, Sha256};

use super::{
    ProxiedRequest, Reply,
    reply::{ADDED_HEADERS, STORE_URI},
    s3::REMOVED,
};
use crate::InvalidField;

/// The name of the gRPC service. Its only method is `Check`.
pub const SERVICE_NAME: &str = "envoy.service.auth.v3.Authorization";

/// The context extension in which Envoy's route names the service.
const SERVICE_EXTENSION: &str = "writ_service";
const GRPC_OK: i32 = 0;
const GRPC_PERMISSION_DENIED: i32 = 7;
/// The `append_action` that replaces an existing header.
const OVERWRITE_OR_ADD: i32 = 2;

/// Envoy's question about one request. It holds credentials, so it has no `Debug`.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
pub struct CheckRequest {
    #[prost(message, optional, tag = "1")]
    attributes: Option<Attributes>,
}

/// The answer to Envoy.
#[derive(Clone, PartialEq, Message)]
pub struct CheckResponse {
    #[prost(message, optional, tag = "1")]
    status: Option<Status>,
    #[prost(message, optional, tag = "2")]
    denied_response: Option<DeniedResponse>,
    #[prost(message, optional, tag = "3")]
    ok_response: Option<OkResponse>,
}

impl CheckRequest {
    /// Returns the service that Envoy's route names, and the client's request.
    pub fn parse(self) -> Result<(String, ProxiedRequest), InvalidField> {
        let missing = |path: &str| InvalidField::new(&format!("attributes.{path}"), "is missing");
        let Attributes { source, request, mut context_extensions } =
            self.attributes.unwrap_or_default();
        let http =
            request.and_then(|request| request.http).ok_or_else(|| missing("request.http"))?;
        let service = context_extensions
            .remove(SERVICE_EXTENSION)
            .ok_or_else(|| missing(&format!("context_extensions.{SERVICE_EXTENSION}")))?;
        let source = source
            .and_then(|peer| peer.address?.socket_address?.address.parse().ok())
            .ok_or_else(|| missing("source.address.socket_address"))?;

        let HttpRequest { method, headers, path, host, body, raw_body, header_map } = http;
        let raw_headers = header_map.unwrap_or_default().headers.into_iter().map(|header| {
            (header.key, header.value + &*String::from_utf8_lossy(&header.raw_value))
        });
        // Envoy joins a repeated header with commas, and an S3 key can have commas of its own.
        let headers = headers.into_iter().flat_map(|(name, value)| match name.as_str() {
            "x-amz-copy-source" => value.split(',').map(|it| (name.clone(), it.into())).collect(),
            _ => vec![(name, value)],
        });
        let mut headers: Vec<_> = headers.chain(raw_headers).collect();
        headers.retain(|(name, _)| !name.starts_with(':') && name != "host");
        headers.push(("host".to_owned(), host));
        let has = |name, value| headers.iter().any(|header| header.0 == name && header.1 == value);
        // An HTTP/2 client chooses `:scheme`. Envoy sets this header from the connection.
        let secure = has("x-forwarded-proto", "https");
        let is_whole = has("x-envoy-auth-partial-body", "false");
        let whole = is_whole.then(|| [body, raw_body].concat());
        let body_sha256 = whole.as_ref().map(|body| HEXLOWER.encode(&Sha256::digest(body)));
        let mut request =
            ProxiedRequest { method, uri: path, headers, body_sha256, body: None, source, secure };
        request.body = whole.filter(|_| request.needs_body(&service));
        Ok((service, request))
    }
}

impl From<Reply> for CheckResponse {
    fn from(reply: Reply) -> Self {
        let (passes, Reply { status, mut headers, body }) = (reply.passes(), reply);
        let mut headers_to_remove = Vec::new();
        if headers.iter().any(|(name, _)| *name == STORE_URI) {
            let empty = headers.extract_if(.., |(_, value)| value.is_empty());
            headers_to_remove.extend(empty.map(|(name, _)| name).chain(REMOVED).map(Into::into));
        }
        let headers = headers.iter().map(|(name, value)| header_option(name, value)).collect();
        let (code, ok_response, denied_response) = if passes {
            (GRPC_OK, Some(OkResponse { headers, headers_to_remove }), None)
        } else {
            let status = Some(Status { code: status.into() });
            (GRPC_PERMISSION_DENIED, None, Some(DeniedResponse { status, headers, body }))
        };
        Self { status: Some(Status { code }), denied_response, ok_response }
    }
}

/// Envoy sets the path and any header directly, where nginx needs a header that describes them.
fn header_option(name: &str, value: &str) -> HeaderOption {
    let (key, value) = match value.split_once(": ") {
        Some(added) if ADDED_HEADERS.contains(&name) => added,
        _ if name == STORE_URI => (":path", value),
        Some(_) | None => (name, value),
    };
    let header = Header { key: key.to_owned(), value: value.to_owned(), raw_value: Vec::new() };
    HeaderOption { header: Some(header), append_action: OVERWRITE_OR_ADD }
}

#[derive(Clone, PartialEq, Message)]
struct Attributes {
    #[prost(message, optional, tag = "1")]
    source: Option<Peer>,
    #[prost(message, optional, tag = "4")]
    request: Option<Request>,
    #[prost(btree_map = "string, string", tag = "10")]
    context_extensions: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Message)]
struct Peer {
    #[prost(message, optional, tag = "1")]
    address: Option<Address>,
}

#[derive(Clone, PartialEq, Message)]
struct Address {
    #[prost(message, optional, tag = "1")]
    socket_address: Option<SocketAddress>,
}

#[derive(Clone, PartialEq, Message)]
struct SocketAddress {
    #[prost(string, tag = "2")]
    address: String,
}

#[derive(Clone, PartialEq, Message)]
struct Request {
    #[prost(message, optional, tag = "2")]
    http: Option<HttpRequest>,
}

#[derive(Clone, PartialEq, Message)]
struct HttpRequest {
    #[prost(string, tag = "2")]
    method: String,
    #[prost(btree_map = "string, string", tag = "3")]
    headers: BTreeMap<String, String>,
    #[prost(string, tag = "4")]
    path: String,
    #[prost(string, tag = "5")]
    host: String,
    #[prost(bytes = "vec", tag = "11")]
    body: Vec<u8>,
    #[prost(bytes = "vec", tag = "12")]
    raw_body: Vec<u8>,
    #[prost(message, optional, tag = "13")]
    header_map: Option<HeaderMap>,
}

#[derive(Clone, PartialEq, Message)]
struct HeaderMap {
    #[prost(message, repeated, tag = "1")]
    headers: Vec<Header>,
}

#[derive(Clone, PartialEq, Message)]
struct Header {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
    #[prost(bytes = "vec", tag = "3")]
    raw_value: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct HeaderOption {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(int32, tag = "3")]
    append_action: i32,
}

/// A gRPC status or an HTTP status: both have their code in field 1.
#[derive(Clone, PartialEq, Message)]
struct Status {
    #[prost(int32, tag = "1")]
    code: i32,
}

#[derive(Clone, PartialEq, Message)]
struct DeniedResponse {
    #[prost(message, optional, tag = "1")]
    status: Option<Status>,
    #[prost(message, repeated, tag = "2")]
    headers: Vec<HeaderOption>,
    #[prost(string, tag = "3")]
    body: String,
}

#[derive(Clone, PartialEq, Message)]
struct OkResponse {
    #[prost(message, repeated, tag = "2")]
    headers: Vec<HeaderOption>,
    #[prost(string, repeated, tag = "5")]
    headers_to_remove: Vec<String>,
}
