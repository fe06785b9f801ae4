//! Converts checks and their answers from and to protobuf messages.

use std::collections::BTreeMap;

use aws_api::sigv4::ClientRequest;
use model::{Secret, fold};
use policy::Shown;
use wire::v1;

use super::explanation;
use crate::authz::{
    check::{Answer, Check, Decided, Detail, Refusal, Subject},
    limits::{self, BadField},
    statement_messages::{statement, verdict},
};

/// Converts the checks of one call with `convert`. An error names the invalid check.
pub(crate) fn all<T>(
    items: Vec<T>,
    convert: impl Fn(T) -> Result<Check, BadField>,
) -> Result<Vec<Check>, Refusal> {
    let count = items.len();
    limits::check_count(count)?;
    let mut checks = Vec::with_capacity(count);
    for (at, item) in items.into_iter().enumerate() {
        checks.push(convert(item).map_err(|bad| bad.at(at, count))?);
    }
    Ok(checks)
}

pub(crate) fn check(message: v1::CheckRequest) -> Result<Check, BadField> {
    let v1::CheckRequest {
        principal,
        action,
        resource,
        context,
        consistency_token,
        wait_ms,
        explain,
        verdict_only,
        resource_policy,
        resource_account,
        request,
        bearer_token,
        strict: _,
        absent,
        mut unknown,
    } = message;
    let bad = |field, problem: &str| BadField { field, problem: problem.to_owned() };
    let detail = match (explain, verdict_only) {
        (true, true) => return Err(bad("explain", "and `verdict_only` exclude each other")),
        (true, false) => Detail::Explanation,
        (false, true) => Detail::Verdict,
        (false, false) => Detail::Statements,
    };
    // Errors and the decision log quote the principal. No ARN or unique id begins like these.
    if ["writ_", "eyJ", "Bearer "].iter().any(|start| principal.starts_with(start))
        || (!principal.starts_with("arn:") && principal.contains("_APIK"))
    {
        return Err(bad("principal", "looks like a credential: send it as `bearer_token`"));
    }
    let mut shown_keys = request.as_ref().map(keys_of).unwrap_or_default();
    let subject = match (present(principal), request, present(bearer_token)) {
        (principal, None, None) => Subject::Named(principal.unwrap_or_default()),
        (None, Some(request), None) => credential(signed(request)),
        (None, None, Some(token)) => Subject::Bearer(Secret::new(token)),
        (Some(_), Some(_), _) => return Err(bad("principal", "and `request` exclude each other")),
        (_, _, Some(_)) => return Err(bad("bearer_token", "excludes `principal` and `request`")),
    };
    if unknown.iter().any(|key| key.contains('*')) {
        return Err(bad("unknown", "takes no `*`: an omitted key is unknown"));
    }
    unknown.extend(disputed(&context));
    let account = present(resource_account).map(|text| text.parse()).transpose();
    shown_keys.extend(context.into_iter().map(|entry| (entry.key, entry.values)));
    Ok(Check {
        subject,
        action,
        resource,
        // A later entry replaces an earlier one.
        context: shown_keys,
        unknown_keys: &[],
        unreadable_keys: unknown,
        shown: Shown::NOTHING,
        absent_keys: absent,
        resource_policy: present(resource_policy),
        resource_account: account.map_err(|_| bad("resource_account", "must be 12 digits"))?,
        consistency_token,
        wait_ms,
        detail,
    })
}

/// Returns the check that stands for a request to authenticate.
pub(crate) fn authentication(message: v1::AuthenticateRequest) -> Result<Check, BadField> {
    let v1::AuthenticateRequest {
        principal,
        request,
        bearer_token,
        service,
        context,
        consistency_token,
        wait_ms,
    } = message;
    let action = authentication_action(&service)?;
    let resource = "*".to_owned();
    let subject = v1::CheckRequest { principal, request, bearer_token, ..Default::default() };
    check(v1::CheckRequest { action, resource, context, consistency_token, wait_ms, ..subject })
}

pub(crate) fn authentication_action(service: &str) -> Result<String, BadField> {
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    if service.is_empty() || !service.chars().all(fits) {
        let problem = "must be the prefix of your actions, such as `shop`".to_owned();
        return Err(BadField { field: "service", problem });
    }
    Ok(format!("{service}:Authenticate"))
}

/// Returns the keys that occur again with other values. Keys ignore case, so one would be lost.
fn disputed<'a>(context: &'a [v1::ContextEntry]) -> impl Iterator<Item = String> {
    let mut first = BTreeMap::new();
    let is_disputed = move |entry: &&'a v1::ContextEntry| {
        context.len() > 1
            && *first.entry(fold(&entry.key)).or_insert(&entry.values) != &entry.values
    };
    context.iter().filter(is_disputed).map(|entry| entry.key.clone())
}

/// Returns the condition keys that a client's request shows. The client chooses the region of its
/// signature, so only the service can give `aws:RequestedRegion`.
fn keys_of(request: &v1::SignedHttpRequest) -> gateways::Context {
    let scheme = request.url.split_once("://").filter(|_| !request.url.starts_with('/'));
    let is_secure =
        scheme.map(|(it, _)| ["https", "wss"].iter().any(|own| it.eq_ignore_ascii_case(own)));
    let transport = is_secure.map(|it| ("aws:SecureTransport".to_owned(), vec![it.to_string()]));
    let of_header = |(name, key): (&str, &str)| {
        let mut found = request.headers.iter().filter(|it| it.name.eq_ignore_ascii_case(name));
        let value = found.next().map(|header| header.value.trim().to_owned());
        let is_readable = found.next().is_none()
            && value.as_ref().is_none_or(|text| text.len() <= limits::CONTEXT_VALUE_BYTES_MAX);
        is_readable.then(|| (key.to_owned(), Vec::from_iter(value)))
    };
    gateways::proxy::HEADER_KEYS.into_iter().filter_map(of_header).chain(transport).collect()
}

/// Returns the holder of a request's bearer token, or else its signer.
fn credential(request: ClientRequest) -> Subject {
    let headers = request.headers.iter();
    let mut values = headers.filter(|(name, _)| name.eq_ignore_ascii_case("authorization"));
    let only = values.next().filter(|_| values.next().is_none());
    match only.and_then(|(_, value)| value.trim().split_once(' ')) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => {
            Subject::Bearer(Secret::new(token.trim().to_owned()))
        }
        Some(_) | None => Subject::Signed(Box::new(request)),
    }
}

fn signed(request: v1::SignedHttpRequest) -> ClientRequest {
    let v1::SignedHttpRequest { method, url, headers, body_sha256 } = request;
    let headers = headers.into_iter().map(|header| (header.name, header.value)).collect();
    ClientRequest { method, url, headers, body_sha256: present(body_sha256) }
}

fn present(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

/// Returns the reply without its token and staleness.
pub(crate) fn reply(check: &Check, answer: Answer) -> v1::CheckReply {
    let mut reply = v1::CheckReply {
        verdict: verdict(answer.verdict()).into(),
        undeclared_keys: check.undeclared(answer.lacked_keys),
        principal: answer.principal.unwrap_or_default(),
        token: answer.token.map(|token| *token),
        ..Default::default()
    };
    let statements = match answer.decided {
        Decided::Verdict(_) => return reply,
        Decided::Unidentified(error) => {
            return v1::CheckReply {
                error_code: error.code.to_owned(),
                error_message: error.message,
                ..reply
            };
        }
        Decided::Statements(decision) => decision.statements,
        Decided::Explanation(explained) => {
            let principal = check.subject.name().unwrap_or(&reply.principal);
            reply.explanation = Some(explanation::message(principal, check, &explained));
            explained.decision.statements
        }
    };
    reply.statements = statements.into_iter().map(statement).collect();
    reply
}
