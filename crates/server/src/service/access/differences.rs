//! Converts the effect of a change to protobuf messages, for `CompareAccess` and the console.
//!
//! **Invariants.** An undecided direction is an entry that changes the verdict, so a client that
//! ignores the `undecided` field does not take it for "no change".

use identity::analysis::Effect;
use policy::{
    ContextValue, Layer, Verdict,
    analysis::{Difference, Differences, Rest},
};
use wire::v1;

use crate::authz::statement_messages::{statement, verdict};

/// Returns the gains and then the losses, without their principal.
pub(crate) fn of(Effect { gained, lost }: &Effect) -> Vec<v1::AccessDifference> {
    let reversed = |one: v1::AccessDifference| v1::AccessDifference {
        before: one.after,
        after: one.before,
        ..one
    };
    gains(gained).into_iter().chain(gains(lost).into_iter().map(reversed)).collect()
}

fn gains(Differences { found, rest }: &Differences) -> Vec<v1::AccessDifference> {
    let mut entries: Vec<_> = found.iter().map(gain).collect();
    match rest {
        Rest::Nothing => {}
        Rest::More => entries.iter_mut().rev().take(1).for_each(|last| last.has_more = true),
        Rest::Undecided(cause) => entries.push(v1::AccessDifference {
            action: "*".to_owned(),
            resource: "*".to_owned(),
            before: verdict(Verdict::ImplicitDeny { layer: Layer::Identity }).into(),
            after: v1::Verdict::Allow.into(),
            undecided: cause.to_string(),
            ..Default::default()
        }),
    }
    entries
}

fn gain(difference: &Difference) -> v1::AccessDifference {
    let Difference {
        actions,
        resources,
        example,
        statement: cause,
        needs_another_policy,
        refusal,
        ..
    } = difference;
    let known = example.conditions.iter().filter_map(|(key, value)| match value {
        Some(ContextValue::Known(values)) => {
            Some(v1::ContextEntry { key: key.clone(), values: values.clone() })
        }
        Some(ContextValue::Unknown) | None => None,
    });
    v1::AccessDifference {
        action: example.action.clone(),
        resource: example.shown_resource.clone(),
        before: verdict(refusal.verdict).into(),
        after: v1::Verdict::Allow.into(),
        action_pattern: actions.clone(),
        resource_pattern: resources.clone(),
        caller: example.caller.clone().unwrap_or_default(),
        conditions: example.condition_phrases(),
        context: known.collect(),
        statement: (!needs_another_policy).then(|| statement(cause.clone())),
        denials: refusal.statements.iter().cloned().map(statement).collect(),
        ..Default::default()
    }
}
