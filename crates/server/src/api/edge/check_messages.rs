//! Converts checks and their answers from and to protobuf messages.

use std::collections::BTreeMap;

use aws_api::sigv4::ClientRequest;
use model::{Secret, fold};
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
        strict,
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
    let subject = match (present(principal), request, present(bearer_token)) {
        (principal, None, None) => Subject::Named(principal.unwrap_or_default()),
        (None, Some(request), None) => credential(signed(request)),
        (None, None, Some(token)) => Subject::Bearer(Secret::new(token)),
        (Some(_), Some(_), _) => return Err(bad("principal", "and `request` exclude each other")),
        (_, _, Some(_)) => return Err(bad("bearer_token", "excludes `principal` and `request`")),
    };
    if unknown.iter().any(|key| key.contains('*')) {
        return Err(bad("unknown", "takes no `*`: use `strict`"));
    }
    unknown.extend(disputed(&context));
    let account = present(resource_account).map(|text| text.parse()).transpose();
    Ok(Check {
        subject,
        action,
        resource,
        context: context.into_iter().map(|entry| (entry.key, entry.values)).collect(),
        unknown_keys: &[],
        unreadable_keys: unknown,
        is_strict: strict,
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
