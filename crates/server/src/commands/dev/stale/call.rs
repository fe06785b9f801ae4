//! Classifies a request at an endpoint, and names it for the report.
//!
//! **Invariants.** A name holds only listed parameters, so it has no secret.

use std::time::Instant;

use aws_api::{
    Service,
    sigv4::{API_SERVICES, RPC_SERVICES, SignedHead},
};
use http::request::Parts;
use serde_json::Value;
use wire::v1;

use super::{
    answer::{fields, shorten},
    named::Named,
};
use crate::{
    api::{
        aws::{read_form, strict::is_strict},
        edge::{
            forwarded,
            request::{as_signed, request_context, signable_headers},
        },
        http::is_decision,
        listener::Client,
    },
    runtime::clock,
};

/// The endings of the parameters that name a call's subject.
const NAMING: [&str; 8] =
    ["Name", "Arn", "AccessKeyId", "PolicyId", "TargetId", "principal", "action", "resource"];
const NAMES_MAX: usize = 4;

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
        Self {
            class,
            request: forwarded::encode(parts, &request_context(client, parts, ""), body),
            action: shorten(action),
            named: if class == Class::Write { Named::all(action, &parameters) } else { Vec::new() },
            subject: subject(parameters),
            access_key_id: access_key_id(parts, body),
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

    /// Returns false for the gateways whose protocol has no place for a consistency token.
    pub(super) fn takes_token(&self) -> bool {
        !["/v1/forward-auth/", "/v1/kubernetes/"].iter().any(|path| self.action.starts_with(path))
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
