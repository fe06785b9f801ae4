//! Converts the results of operations into template variables. Enums keep their protobuf names.

use std::collections::{BTreeMap, BTreeSet};

use identity::{
    Listing,
    analysis::{Effect, Effects, PrincipalEffect, preview_assumptions},
    resolution::{Conflict, ConflictEntity},
};
use serde_json::{Value, json};
use wire::v1;

use crate::service::access::differences;

/// The silence after which the console shows a node as unreachable.
const SILENT_AFTER_MS: u64 = 5_000;

pub(super) fn status(reply: v1::GetStatusReply) -> Value {
    let summary = cli_common::fleet::summarize(&reply);
    let listed =
        summary.as_ref().map_or_else(|| reply.nodes.iter().collect(), |it| it.listed.clone());
    let regions = summary.iter().flat_map(|it| &it.regions).map(|(name, it)| {
        json!({ "name": name, "replicas": it.replicas, "lagging": it.lagging, "lag": it.lag_max })
    });
    let is_member =
        |it: &&v1::NodeStatus| it.entry.iter().any(|it| it.state() != v1::NodeState::Removed);
    let all = reply.nodes.iter().filter(is_member);
    let members = listed.into_iter().filter_map(|member| {
        let entry =
            member.entry.as_ref().filter(|entry| entry.state() != v1::NodeState::Removed)?;
        Some(json!({
            "id": entry.node,
            "writer": entry.role() == v1::Role::Writer,
            "joining": entry.state() == v1::NodeState::Joining,
            "region": entry.region,
            "address": entry.aws_address,
            "connected": member.connected,
            "heard_ms": member.heard_ms,
            "silent": member.heard_ms > SILENT_AFTER_MS,
            "lag": member.lag,
            "digest": member.digest().as_str_name(),
        }))
    });
    json!({
        "id": reply.cluster_id,
        "leader": reply.leader,
        "term": reply.term,
        "stalled": reply.control_plane_stalled,
        "members": members.collect::<Value>(),
        "count": all.clone().count(),
        "reachable": all.filter(|it| it.heard_ms <= SILENT_AFTER_MS).count(),
        "fleet": regions.collect::<Value>(),
        "unlisted": summary.as_ref().map_or(0, |it| it.unlisted),
    })
}

pub(super) fn progress(nodes: Vec<v1::NodeWait>) -> Value {
    let members = list(&nodes, |member| {
        let v1::NodeWait { node, reached, lag, why } = member;
        json!({ "id": node, "reached": reached, "lag": lag, "why": why })
    });
    json!({ "members": members })
}

pub(super) fn conflicts(listing: Listing<Conflict>) -> Value {
    let conflicts: Value = listing.items.into_iter().map(conflict).collect();
    json!({ "conflicts": conflicts, "marker": listing.next.unwrap_or_default() })
}

pub(super) fn conflict(conflict: Conflict) -> Value {
    let Conflict { id, cause, kind, entity, field, sides, withheld, ways_out } = conflict;
    let ConflictEntity { noun, name, arn, id: unique_id } = entity;
    let has_preview = kind.has_preview();
    let (id, kind, unique_id) = (id.to_string(), kind.word(), unique_id.to_string());
    let sides = list(&sides, |side| {
        json!({
            "node": side.node.0,
            "person": side.person,
            "at": side.at.secs(),
            "call": side.call,
            "doubt": side.doubt,
            "is_removal": side.is_removal,
            "is_before": side.is_before,
            "is_secret_known": side.is_secret_known,
            "value": side.value,
            "document": side.document,
        })
    });
    let options = list(&ways_out, |way| {
        let choice = way.choice.as_ref().map(ToString::to_string).unwrap_or_default();
        json!({ "choice": choice, "actions": way.actions })
    });
    json!({
        "id": id, "kind": kind, "noun": noun, "name": name, "arn": arn, "field": field,
        "unique_id": unique_id, "sides": sides, "withheld": withheld, "options": options,
        "has_preview": has_preview, "cause": cause.to_string(),
    })
}

pub(super) fn decision(reply: v1::CheckReply) -> Value {
    let verdict = reply.verdict().as_str_name();
    let explanation = reply.explanation.unwrap_or_default();
    let change = |change: &v1::Change| {
        let v1::Change { key, wanted, wanted_absent, .. } = change;
        json!({ "key": key, "wanted": wanted, "absent": wanted_absent })
    };
    let step = |step: &v1::LayerStep| {
        let outcome = step.outcome().as_str_name();
        json!({ "layer": step.layer, "outcome": outcome, "policies": step.policies })
    };
    json!({
        "verdict": verdict,
        "denial": explanation.denial,
        "statements": list(&reply.statements, statement),
        "chain": list(&explanation.chain, step),
        "near_misses": list(&explanation.near_misses, |miss| list(&miss.changes, change)),
        "contested_policies": explanation.contested_policies,
        "unknown_keys": explanation.contested_keys,
    })
}

pub(super) fn effects(Effects { own, principals, compared, next }: Effects) -> Value {
    let rows = |effect: &Effect| {
        list(&differences::of(effect), |row| {
            json!({
                "gains": row.after() == v1::Verdict::Allow,
                "actions": row.action_pattern, "resources": row.resource_pattern,
                "action": row.action, "resource": row.resource,
                "caller": row.caller, "conditions": row.conditions,
                "statement": row.statement.as_ref().map(statement),
                "denials": list(&row.denials, statement),
                "policy": row.statement.as_ref().map(|it| &it.policy),
                "undecided": row.undecided, "has_more": row.has_more,
            })
        })
    };
    let entity = |own: PrincipalEffect| {
        let (name, rows) = (own.principal.resource(), rows(&own.effect));
        json!({ "name": name, "bundles": bundles(&rows), "rows": rows })
    };
    // Principals whose rows read the same share one table.
    let mut groups: Vec<(Value, Vec<&str>)> = Vec::new();
    for PrincipalEffect { principal, effect } in &principals {
        let rows = rows(effect);
        match groups.iter_mut().find(|(known, _)| *known == rows) {
            Some((_, members)) => members.push(principal.as_str()),
            None => groups.push((rows, vec![principal.as_str()])),
        }
    }
    let groups = list(
        &groups,
        |(rows, members)| json!({ "rows": rows, "bundles": bundles(rows), "principals": members }),
    );
    json!({
        "groups": groups,
        "own": own.map(entity),
        "assumptions": preview_assumptions(),
        "compared": compared,
        "partial": next.is_some(),
    })
}

/// Groups a preview's rows by their direction and policy: gains first, and built-in policies last.
fn bundles(rows: &Value) -> Value {
    let mut all = BTreeMap::<_, Vec<&Value>>::new();
    for row in rows.as_array().into_iter().flatten().filter(|row| row["undecided"] == "") {
        let policy = row["policy"].as_str().unwrap_or_default();
        let key = (row["gains"] != true, policy.starts_with("arn:aws:iam::aws:"), policy);
        all.entry(key).or_default().push(row);
    }
    let bundle = |((is_lost, is_built_in, policy), rows): ((bool, bool, &str), Vec<&Value>)| {
        let services = rows.iter().filter_map(|row| row["actions"].as_str()?.split(':').next());
        let services = BTreeSet::from_iter(services);
        json!({
            "gains": !is_lost,
            "is_built_in": is_built_in,
            "policy": policy,
            "services": services,
            "rows": rows,
        })
    };
    all.into_iter().map(bundle).collect()
}

pub(super) fn statement(v1::Statement { policy, sid, index, allows }: &v1::Statement) -> Value {
    json!({ "policy": policy, "sid": sid, "index": index, "allows": allows })
}

pub(super) fn list<T>(items: &[T], view: impl Fn(&T) -> Value) -> Value {
    items.iter().map(view).collect()
}
