//! Writes the replies of the JSON API. The field names follow the gRPC messages.

use aws_api::ApiError;
use serde::Serialize;
use serde_json::{Value, json};
use wire::v1;

use crate::{
    api::edge::check_messages,
    authz::check::{Answer, Check, Served},
};

/// The expected size of one result.
const RESULT_BYTES: usize = 384;

#[derive(Serialize)]
struct CheckResult<'a> {
    allowed: bool,
    verdict: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    principal: String,
    statements: Vec<Statement>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    explanation: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consistency_token: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    staleness_ms: Option<u64>,
}

#[derive(Serialize)]
struct Statement {
    policy: String,
    sid: String,
    index: u32,
    allows: bool,
}

#[derive(Serialize)]
struct Batch<'a> {
    results: Vec<CheckResult<'a>>,
    consistency_token: String,
    staleness_ms: u64,
}

pub(super) fn one(check: &[Check], served: Served<Vec<Answer>>) -> Vec<u8> {
    let consistency_token = Some(served.consistency_token.as_str());
    let staleness_ms = Some(served.staleness_ms);
    let result = check.iter().zip(served.value).map(result).next();
    encode(&result.map(|result| CheckResult { consistency_token, staleness_ms, ..result }), 1)
}

pub(super) fn batch(checks: &[Check], served: Served<Vec<Answer>>) -> Vec<u8> {
    let Served { value, consistency_token, staleness_ms } = served;
    let results = checks.iter().zip(value).map(result).collect();
    encode(&Batch { results, consistency_token, staleness_ms }, checks.len())
}

pub(super) fn wait(outcome: &v1::WaitOutcome) -> Vec<u8> {
    let nodes = |nodes: &[v1::NodeWait]| -> Value {
        nodes.iter().map(|one| json!({"node": one.node, "lag": one.lag, "why": one.why})).collect()
    };
    let fate = |fate: &v1::survival::Fate| {
        let state = word(fate.state().as_str_name(), "STATE_");
        json!({"state": state, "field": fate.what, "by": fate.by})
    };
    let fates = outcome.survival.as_ref().map(|all| Value::from_iter(all.fates.iter().map(fate)));
    let reply = json!({
        "propagated": outcome.result() == v1::wait_outcome::Result::Propagated,
        "result": word(outcome.result().as_str_name(), "RESULT_"),
        "missing": nodes(&outcome.missing),
        "fenced": nodes(&outcome.fenced),
        "may_still_serve": nodes(&outcome.may_still_serve),
        "reason": outcome.reason,
        "not_in_effect": fates,
    });
    encode(&reply, 1)
}

pub(super) fn error(error: &ApiError) -> Vec<u8> {
    encode(&json!({"error": {"code": error.code, "message": error.message}}), 1)
}

fn result((check, answer): (&Check, Answer)) -> CheckResult<'static> {
    let (allowed, verdict) = (answer.is_allowed(), answer.verdict_name());
    let reply = check_messages::reply(check, answer);
    let error = || json!({"code": reply.error_code, "message": reply.error_message});
    CheckResult {
        allowed,
        verdict,
        error: (!reply.error_code.is_empty()).then(error),
        principal: reply.principal,
        statements: statements(reply.statements),
        explanation: reply.explanation.map(explanation),
        consistency_token: None,
        staleness_ms: None,
    }
}

fn statements(messages: Vec<v1::Statement>) -> Vec<Statement> {
    let one =
        |v1::Statement { policy, sid, index, allows }| Statement { policy, sid, index, allows };
    messages.into_iter().map(one).collect()
}

fn explanation(message: v1::Explanation) -> Value {
    let step = |step: &v1::LayerStep| {
        let outcome = word(step.outcome().as_str_name(), "LAYER_OUTCOME_");
        json!({"layer": step.layer, "outcome": outcome, "policies": step.policies})
    };
    json!({
        "chain": Value::from_iter(message.chain.iter().map(step)),
        "spans": Value::from_iter(message.spans.iter().map(span)),
        "near_misses": Value::from_iter(message.near_misses.into_iter().map(near_miss)),
        "contested_policies": message.contested_policies,
        "contested_keys": message.contested_keys,
        "denial": message.denial,
    })
}

fn near_miss(miss: v1::NearMiss) -> Value {
    let change = |change: &v1::Change| {
        json!({
            "key": change.key,
            "found": (!change.found_unknown).then_some(&change.found),
            "wanted": (!change.wanted_absent).then_some(&change.wanted),
        })
    };
    json!({
        "statements": statements(miss.statements),
        "spans": Value::from_iter(miss.spans.iter().map(span)),
        "changes": Value::from_iter(miss.changes.iter().map(change)),
    })
}

fn span(span: &v1::Span) -> Value {
    json!({
        "start_line": span.start_line,
        "start_column": span.start_column,
        "end_line": span.end_line,
        "end_column": span.end_column,
    })
}

/// Turns the name of a protobuf enum value into a lower-case word.
fn word(name: &str, prefix: &str) -> String {
    name.trim_start_matches(prefix).to_ascii_lowercase()
}

fn encode(value: &impl Serialize, results: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(results * RESULT_BYTES);
    serde_json::to_writer(&mut bytes, value).expect("all keys are strings");
    bytes
}
