//! Writes the replies of the JSON API. The field names follow the gRPC messages.

use std::fmt::{Display, Write as _};

use aws_api::protocol::json::push_string;
use serde::Serialize;
use serde_json::{Value, json};
use wire::v1;

use crate::{
    api::edge::check_messages,
    authz::check::{Answer, Check, Served},
};

/// The expected size of one result.
const RESULT_BYTES: usize = 512;

#[derive(Serialize)]
struct Statement {
    policy: String,
    sid: String,
    index: u32,
    allows: bool,
}

/// The text of a reply to checks. Serde would escape every field name of every result again.
struct Text(String);

pub(super) fn one(check: &[Check], served: Served<Vec<Answer>>) -> Vec<u8> {
    let mut text = Text(String::with_capacity(RESULT_BYTES));
    check.iter().zip(served.value).for_each(|(check, answer)| text.open_result(check, answer));
    text.close(&served.consistency_token, served.staleness_ms)
}

pub(super) fn batch(checks: &[Check], served: Served<Vec<Answer>>) -> Vec<u8> {
    let mut text = Text(String::with_capacity(checks.len() * RESULT_BYTES));
    let results = checks.iter().zip(served.value);
    text.raw(r#"{"results":"#)
        .list(results, |text, (check, answer)| text.open_result(check, answer));
    text.close(&served.consistency_token, served.staleness_ms)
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
    encode(&reply)
}

impl Text {
    /// Writes a result without its closing brace.
    fn open_result(&mut self, check: &Check, answer: Answer) {
        self.raw(r#"{"allowed":"#).flag(answer.is_allowed());
        self.raw(r#","verdict":""#).raw(answer.verdict_name()).raw("\"");
        let reply = check_messages::reply(check, answer);
        if !reply.principal.is_empty() {
            self.raw(r#","principal":"#).string(&reply.principal);
        }
        self.raw(r#","statements":"#).list(&reply.statements, |text, statement| {
            let v1::Statement { policy, sid, index, allows } = statement;
            text.raw(r#"{"policy":"#).string(policy).raw(r#","sid":"#).string(sid);
            text.raw(r#","index":"#)
                .raw(itoa::Buffer::new().format(*index))
                .raw(r#","allows":"#)
                .flag(*allows);
        });
        if !reply.error_code.is_empty() {
            let error = json!({"code": reply.error_code, "message": reply.error_message});
            self.raw(r#","error":"#).value(&error);
        }
        if let Some(v1::TokenReading { rule, keys }) = reply.token {
            let key = |one: v1::ContextEntry| json!({"key": one.key, "values": one.values});
            let keys = Value::from_iter(keys.into_iter().map(key));
            self.raw(r#","token":"#).value(&json!({"rule": rule, "keys": keys}));
        }
        if let Some(message) = reply.explanation {
            self.raw(r#","explanation":"#).value(&explanation(message));
        }
        if !reply.undeclared_keys.is_empty() {
            self.raw(r#","undeclared_keys":"#).value(&json!(reply.undeclared_keys));
        }
    }

    /// Writes a list of objects. `open` writes each without its closing brace.
    fn list<T>(&mut self, items: impl IntoIterator<Item = T>, open: impl Fn(&mut Self, T)) {
        self.raw("[");
        for (at, item) in items.into_iter().enumerate() {
            open(self.raw(if at == 0 { "" } else { "," }), item);
            self.raw("}");
        }
        self.raw("]");
    }

    fn close(mut self, consistency_token: &str, staleness_ms: u64) -> Vec<u8> {
        self.raw(r#","consistency_token":"#).string(consistency_token);
        self.raw(r#","staleness_ms":"#).value(&staleness_ms).raw("}");
        self.0.into_bytes()
    }

    fn raw(&mut self, json: &str) -> &mut Self {
        self.0.push_str(json);
        self
    }

    fn string(&mut self, text: &str) -> &mut Self {
        push_string(&mut self.0, text);
        self
    }

    fn flag(&mut self, flag: bool) -> &mut Self {
        self.raw(if flag { "true" } else { "false" })
    }

    /// Writes a number or a [`Value`].
    fn value(&mut self, value: &impl Display) -> &mut Self {
        write!(self.0, "{value}").expect("a string takes any text");
        self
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

fn encode(value: &Value) -> Vec<u8> {
    value.to_string().into_bytes()
}
