//! Decodes a request into the typed values of one operation.
//!
//! **Invariants.** The permissions, the condition keys and the store's request are all derived
//! from a [`Call`], never from the client's spelling.

use super::{
    S3Refusal, StoreKind,
    headers::Headers,
    inputs::{CONTENT_SHA256, COPY_SOURCE, VERSION_ID},
    operations::{self, Row},
    target::{Level, Target},
    values::{Place, UNSIGNED, Value, Values},
};
use crate::proxy::{
    ProxiedRequest, Refusal,
    uri::{self, Query},
};

const EMPTY_SHA256: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

/// A request for one operation.
pub(super) struct Call<'a> {
    pub(super) request: &'a ProxiedRequest,
    pub(super) row: &'static Row,
    pub(super) target: Target,
    pub(super) parameters: Values,
    pub(super) headers: Values,
    /// The source of a copy.
    pub(super) source: Option<Object>,
    pub(super) credential: Credential<'a>,
}

/// An object that a header or the body names.
pub(super) struct Object {
    pub(super) target: Target,
    pub(super) version: Option<Value>,
}

/// The form of the client's credential. The node verifies it later.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Credential<'a> {
    None,
    Bearer,
    /// The value of `Authorization`.
    Signed(&'a str),
    Presigned,
}

impl<'a> Call<'a> {
    pub(super) fn parse(
        request: &'a ProxiedRequest,
        (target, mut query, headers): (Target, Query, Headers<'_>),
        store: Option<StoreKind>,
    ) -> Result<Self, S3Refusal> {
        if query.get("AWSAccessKeyId").is_some() {
            return Err(S3Refusal::SignatureVersion2);
        }
        let is_read = matches!(request.method.as_str(), "GET" | "HEAD");
        if store.is_some() && is_read && target.level() == Level::Object {
            // A web page adds parameters such as `?v=2` to pass a cache. The verifier of signatures
            // decodes names, so an escaped name of S3 stays, and no operation has it.
            query.extract(|name| uri::decode(name).is_ok_and(|name| !operations::is_known(&name)));
        }
        let (kind, source) = (store.unwrap_or_default(), headers.get(COPY_SOURCE)?);
        let row = operations::find(target.level(), &request.method, &query, source.is_some())?;
        let declared = query.names().filter_map(|name| row.parameter(name).zip(query.get(name)));
        let parse = |(input, text)| Value::parse(input, Place::Parameter, (input.name, text), kind);
        let parameters = Values(declared.map(parse).collect::<Result<_, _>>()?);
        let headers = headers.parse(row, kind)?;
        let source = source.map(|text| Object::of_source(text, store)).transpose()?;
        let credential = match request.header("authorization")? {
            _ if request.bearer_key()?.is_some() => Credential::Bearer,
            _ if parameters.has("X-Amz-Signature") => Credential::Presigned,
            Some(header) => Credential::Signed(header),
            None => Credential::None,
        };
        Ok(Self { request, row, target, parameters, headers, source, credential })
    }

    /// Returns the last line of the signed text: the body's hash, or a word for a body without one.
    pub(super) fn payload_hash(&self) -> &str {
        let in_query = self.parameters.get("X-Amz-Content-Sha256");
        self.headers.get(CONTENT_SHA256).or(in_query).unwrap_or(match self.credential {
            // The node verifies such a signature for an empty body, unless it has the body.
            Credential::Signed(_) => self.request.body_sha256.as_deref().unwrap_or(EMPTY_SHA256),
            Credential::None | Credential::Bearer | Credential::Presigned => UNSIGNED,
        })
    }

    /// Returns true if the call has this header, and the holder of its signature cannot change it.
    pub(super) fn pins(&self, header: &str) -> bool {
        let signed = match self.credential {
            Credential::None | Credential::Bearer => Some(header),
            Credential::Presigned => self.parameters.get("X-Amz-SignedHeaders"),
            Credential::Signed(text) => {
                let mut lists = text.split("SignedHeaders=").skip(1);
                let only = lists.next().filter(|_| lists.next().is_none());
                only.and_then(|rest| rest.split([',', ' ']).next())
            }
        };
        self.headers.has(header) && signed.is_some_and(|all| all.split(';').any(|it| it == header))
    }

    /// Returns the stated length of the body. An unreadable length is the greatest.
    pub(super) fn length(&self) -> Option<u64> {
        let stated = self.request.header("content-length").transpose()?;
        Some(stated.ok().and_then(|it| it.parse().ok()).unwrap_or(u64::MAX))
    }

    /// Returns the body, if the proxy sent it. A subrequest without it has an empty one.
    pub(super) fn body(&self) -> Option<&[u8]> {
        self.request.body.as_deref().filter(|body| !body.is_empty())
    }
}

impl Object {
    pub(super) fn new(
        target: Target,
        version: Option<&str>,
        store: Option<StoreKind>,
    ) -> Result<Self, S3Refusal> {
        let kind = store.unwrap_or_default();
        let parse = |id| Value::parse(&VERSION_ID, Place::Parameter, (VERSION_ID.name, id), kind);
        Ok(Self { target, version: version.map(parse).transpose()? })
    }

    pub(super) fn version(&self) -> Option<&str> {
        self.version.as_ref().map(Value::text)
    }

    fn of_source(header: &str, store: Option<StoreKind>) -> Result<Self, S3Refusal> {
        let source = format!("/{}", header.strip_prefix('/').unwrap_or(header));
        let (path, query) = uri::split(&source)?;
        let (query, target) = (Query::parse(query)?, Target::of_header(path, store)?);
        if target.level() != Level::Object || query.names().any(|name| name != VERSION_ID.name) {
            let problem = "must be an escaped `BUCKET/KEY`, with an optional `versionId`";
            return Err(Refusal::Header(COPY_SOURCE.to_owned(), problem).into());
        }
        Self::new(target, query.get(VERSION_ID.name), store)
    }
}
