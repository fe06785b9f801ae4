//! Classifies a request at an endpoint, and names it for the report.
//!
//! **Invariants.** A name holds only listed parameters, so it has no secret.

use std::{
    hash::{DefaultHasher, Hash as _, Hasher as _},
    time::Instant,
};

use aws_api::{
    Service,
    sigv4::{API_SERVICES, RPC_SERVICES, SignedHead},
};
use http::request::Parts;
use serde_json::Value;
use server::{
    api::listener::Client,
    commands::dev_support::{
        as_signed, encode_request, is_decision, is_strict, read_form, request_context,
        signable_headers,
    },
    runtime::clock,
};
use wire::v1;

use super::{
    answer::{fields, shorten},
    entities::Named,
};

/// The endings of the parameters that name a call's subject.
const NAMING: [&str; 8] =
    ["Name", "Arn", "AccessKeyId", "PolicyId", "TargetId", "principal", "action", "resource"];
const NAMES_MAX: usize = 4;
/// The fields and parameters that can differ between two attempts of one call.
const PER_ATTEMPT: [&str; 6] =
    ["RoleSessionName", "ClientToken", "consistency_token", "wait_ms", "X-Amz-Date", "x-amz-date"];
/// The endings of the headers in which a gateway describes its client's request.
const FORWARDED: [&str; 4] = ["-method", "-uri", "-url", "-user"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// A read of IAM or Organizations.
    Read,
    /// A change of IAM or Organizations.
    Write,
    Sts,
    /// A check, a plan or a gateway's request.
    Check,
    Other,
}

pub(crate) struct Call {
    pub(crate) class: Class,
    pub(crate) request: v1::ConsoleRequest,
    /// The AWS action, or else the path.
    pub(super) action: String,
    /// Such as `UserName=ada`.
    pub(super) subject: String,
    /// Empty unless the call is a [`Class::Write`].
    pub(super) named: Vec<Named>,
    pub(super) access_key_id: Option<String>,
    /// Equal for the attempts of one call.
    pub(super) fingerprint: u64,
    pub(super) is_removal: bool,
    /// True if a sequencer or Raft orders the call, so that its answer cannot be stale.
    pub(super) is_ordered: bool,
    pub(super) began: Instant,
    /// The same moment on the clock of transactions.
    pub(super) began_ms: u64,
}

impl Call {
    pub(crate) fn read(client: &Client, parts: &Parts, body: &[u8]) -> Self {
        let (path, aws) = (parts.uri.path(), read_aws(parts, body));
        let (class, action, is_removal) = match &aws {
            Some((Service::Sts, action, _)) => (Class::Sts, *action, false),
            Some((_, action, aws_api::Call::Command(it))) => {
                (Class::Write, *action, it.is_removal())
            }
            Some((_, action, _)) => (Class::Read, *action, false),
            None => (if is_decision(path) { Class::Check } else { Class::Other }, path, false),
        };
        let parameters = if class == Class::Other { Vec::new() } else { parameters(parts, body) };
        let access_key_id = access_key_id(parts, body);
        Self {
            class,
            fingerprint: fingerprint(parts, body, access_key_id.as_deref()),
            request: encode_request(parts, &request_context(client, parts, ""), body),
            action: shorten(action),
            named: if class == Class::Write { Named::all(action, &parameters) } else { Vec::new() },
            subject: subject(parameters),
            access_key_id,
            is_removal,
            is_ordered: is_strict(path) || action.ends_with("AccountAlias"),
            began: Instant::now(),
            began_ms: clock::wall().ms(),
        }
    }

    /// Names one check of a batch.
    pub(super) fn subject_of_check(&self, index: usize) -> String {
        let body: Value = serde_json::from_slice(&self.request.body).unwrap_or_default();
        let check = &body.get("checks").unwrap_or(&body["evaluations"])[index];
        format!("check {}: {}", index + 1, subject(fields(check.to_string().as_bytes())))
    }

    /// Returns true if a success changes nothing and gives no credential.
    pub(super) fn is_harmless(&self) -> bool {
        matches!(self.class, Class::Read | Class::Check) || self.action == "GetCallerIdentity"
    }

    /// Returns false for the gateways whose protocol has no place for a consistency token.
    pub(super) fn takes_token(&self) -> bool {
        !["/v1/forward-auth/", "/v1/kubernetes/"].iter().any(|path| self.action.starts_with(path))
    }
}

fn fingerprint(parts: &Parts, body: &[u8], access_key_id: Option<&str>) -> u64 {
    let mut hasher = DefaultHasher::new();
    // Each attempt can have a new session.
    (parts.uri.path(), access_key_id.filter(|id| !id.starts_with("ASIA"))).hash(&mut hasher);
    for (name, value) in &parts.headers {
        let is_bearer = name == "authorization" && !value.as_bytes().starts_with(b"AWS4");
        let is_forwarded = FORWARDED.iter().any(|end| name.as_str().ends_with(end));
        if is_bearer || is_forwarded || name == "x-amz-target" {
            value.hash(&mut hasher);
        }
    }
    if let Ok(json) = serde_json::from_slice(body) {
        hash_json(&json, &mut hasher);
    } else {
        let query = parts.uri.query().unwrap_or_default().as_bytes();
        let pairs = [body, query].into_iter().flat_map(form_urlencoded::parse);
        pairs
            .filter(|(name, _)| !PER_ATTEMPT.contains(&&**name))
            .for_each(|it| it.hash(&mut hasher));
    }
    hasher.finish()
}

fn hash_json(value: &Value, hasher: &mut DefaultHasher) {
    match value {
        Value::Object(members) => {
            for (name, value) in
                members.iter().filter(|(it, _)| !PER_ATTEMPT.contains(&it.as_str()))
            {
                name.hash(hasher);
                hash_json(value, hasher);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| hash_json(item, hasher)),
        // A client's signature has its time.
        Value::String(text) if text.starts_with("AWS4-") => text.split('/').next().hash(hasher),
        plain @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_)) => {
            plain.hash(hasher)
        }
    }
}

fn access_key_id(parts: &Parts, body: &[u8]) -> Option<String> {
    let headers = signable_headers(parts);
    let parse = |services| SignedHead::parse_either(&as_signed(parts, &headers), services).ok();
    let signed = parse(API_SERVICES).or_else(|| parse(RPC_SERVICES))?.with_body(body).ok()?;
    Some(signed.access_key_id().to_owned())
}

fn read_aws(parts: &Parts, body: &[u8]) -> Option<(Service, &'static str, aws_api::Call)> {
    let path = parts.uri.path().trim_start_matches('/');
    let form = read_form(parts, body).ok().filter(|_| path.is_empty() || path.starts_with('~'))?;
    let service = form.service().ok()?;
    Some((service, aws_api::action(service, &form)?, aws_api::parse(service, &form).ok()?))
}

fn parameters(parts: &Parts, body: &[u8]) -> Vec<(String, String)> {
    let mut all = fields(body);
    if all.is_empty() {
        let query = parts.uri.query().unwrap_or_default().as_bytes();
        all.extend(
            [body, query].into_iter().flat_map(|it| form_urlencoded::parse(it).into_owned()),
        );
    }
    all
}

fn subject(mut all: Vec<(String, String)>) -> String {
    all.retain(|(name, _)| name == "id" || NAMING.iter().any(|ending| name.ends_with(ending)));
    let named = all.iter().take(NAMES_MAX).map(|(name, value)| shorten(&format!("{name}={value}")));
    named.collect::<Vec<_>>().join(" ")
}
