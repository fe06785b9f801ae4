//! Describes a confirmed request by the statements and patterns that cause the difference.
//!
//! **Invariants.** A description quotes no pattern, resource, key or value that only a service
//! control policy has, because the account's principals may not read those policies.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use model::fold;

use super::Confirmed;
use crate::{
    ContextValue, Effect, Layer, MatchedStatement, Statement,
    analysis::{
        Difference, Example, Texts,
        encode::{ACCOUNT_KEY, ACTION, ARN_KEY, Encoder, Mention, Name, Place, RESOURCE, Side},
        matcher,
        solve::{Glob, Literal, Value},
        wording::Wording,
    },
    budget::Scope,
    catalog::built_in_actions,
    pattern::Pattern,
    statement::{Actions, Resources},
    truth::{Bound, Truth},
};

/// Actions that show the reach of a wildcard.
const TELLING_ACTIONS: [&str; 4] =
    ["iam:CreateUser", "s3:GetObject", "sts:AssumeRole", "kms:Decrypt"];

const GUARD_RAIL_HOLDS: &str = "the conditions of a service control policy hold";

/// A difference, with the formulas that keep a list from repeating it.
pub(crate) struct Found {
    pub(crate) difference: Difference,
    /// True for the requests that the same statements decide.
    pub(crate) same_cause: Literal,
    /// True for those of them that also match the same resource pattern and principal.
    pub(crate) same_target: Literal,
    /// The entry's action pattern.
    pub(crate) actions: Glob,
    /// The place of the cause among all statements.
    pub(crate) position: usize,
}

/// Returns `None` if the steps run out.
pub(crate) fn describe(
    encoder: &mut Encoder<'_>,
    confirmed: Confirmed,
    wording: &mut Wording,
) -> Option<Found> {
    let Confirmed { values, action, caller, context, grant, refusal } = confirmed;
    let resource = values.get(RESOURCE)?.single()?.to_owned();
    let allowing = counting(encoder, &values, Side::New, Effect::Allow);
    let denying = counting(encoder, &values, Side::Old, Effect::Deny);
    let (position, cause) = *allowing.first()?;
    let mut parts: Vec<Literal> = denying.first().iter().map(|(_, one)| one.counts).collect();
    parts.push(cause.counts);
    let Place { label, index, statement, .. } = cause.place;
    let (label, sid) = (label.clone(), statement.sid.clone());
    let statement = MatchedStatement { label, sid, index, effect: Effect::Allow };
    let places: Vec<Place<'_>> =
        allowing.iter().chain(&denying).map(|(_, one)| one.place).collect();
    let (conditions, has_hidden) = conditions(encoder, &values, cause, wording);

    let same_cause = encoder.formula.all(&parts);
    let scope = Scope { context: &context, budget: encoder.budget };
    let folded = fold(&action);
    let is_action = |one: &Pattern| one.matches_folded(&folded, scope) == Truth::True;
    let is_resource = |one: &Pattern| one.matches(&resource, scope) == Truth::True;
    let (mut actions, mut resources) = ("*".to_owned(), "*".to_owned());
    let naming = [places.clone(), excepting(encoder, has_action_exceptions)].concat();
    if let Some((place, at, _)) = narrowest(&naming, action_patterns, &is_action) {
        actions = wording.of(place).actions.get(at).cloned().unwrap_or(actions);
        // In a question about tokens, a statement has another action than its text.
        if !matcher(&fold(&actions))(&folded) {
            actions.clone_from(&action);
        }
    }
    let has_exceptions = |own: &Statement| matches!(own.resources, Resources::AllBut(_));
    let naming = [places, excepting(encoder, has_exceptions)].concat();
    if let Some((place, at, pattern)) = narrowest(&naming, resource_patterns, &is_resource) {
        parts.push(encoder.is_resource([pattern], Bound::Certainly));
        resources = wording.of(place).resources.get(at).cloned().unwrap_or(resources);
    }
    let named = encoder.principals.iter().copied();
    parts.extend(named.filter(|named| encoder.formula.holds(*named, &values)).take(1));
    let (same_target, glob) = (encoder.formula.all(&parts), Glob::wildcards(&fold(&actions)));
    let caller = caller.map(|caller| caller.to_string());
    let is_named = |own: &Statement| {
        resource_patterns(own).iter().any(|one| is_resource(one) && one.skeleton() != "*")
    };
    let is_hidden = !matches!(encoder.requests.resources, Texts::Exactly(_))
        && is_from_guard_rail(encoder, &resource, &is_named);
    let shown_resource = if is_hidden { resources.clone() } else { resource.clone() };
    let assumptions = Vec::from_iter((has_hidden || is_hidden).then_some(GUARD_RAIL_HOLDS));
    let example =
        Example { caller, action, resource, shown_resource, conditions, assumptions, context };
    let needs_another_policy = false;
    let difference =
        Difference { actions, resources, example, statement, needs_another_policy, grant, refusal };
    let found = Found { difference, same_cause, same_target, actions: glob, position };
    (!encoder.budget.is_exhausted()).then_some(found)
}

/// Returns actions that could replace the one in `values`, the best first.
pub(super) fn spellings(
    encoder: &Encoder<'_>,
    values: &[Value],
    wording: &mut Wording,
) -> impl Iterator<Item = String> + use<> {
    let found = values.get(ACTION).and_then(Value::single).unwrap_or_default();
    let mut written = match &encoder.requests.actions {
        Texts::All => Vec::new(),
        Texts::Exactly(texts) | Texts::Matching(texts) => texts.clone(),
    };
    let sides = [(Side::New, Effect::Allow), (Side::Old, Effect::Deny)];
    let causes = sides.into_iter().flat_map(|(side, own)| counting(encoder, values, side, own));
    for place in causes.map(|(_, one)| one.place).chain(excepting(encoder, has_action_exceptions)) {
        let all = wording.of(place);
        let patterns = action_patterns(place.statement).iter().zip(&all.actions);
        let scope = Scope { context: &encoder.requests.fixed, budget: encoder.budget };
        let matching = patterns.filter(|(one, _)| one.matches_folded(found, scope) == Truth::True);
        written.extend(matching.map(|(_, text)| text.clone()));
    }
    written.push("*".to_owned());
    let globs = written.into_iter().map(|text| (Glob::wildcards(&fold(&text)), text));
    let mut globs: Vec<_> = globs.filter(|(glob, _)| glob.matches(found, encoder.budget)).collect();
    globs.sort_by_key(|(_, text)| Reverse(text.split(['*', '?']).next().map(str::len)));
    let mut spellings = Vec::new();
    if let Some((glob, text)) = globs.first() {
        if text.contains(['*', '?']) {
            let service = found.split(':').next().unwrap_or_default();
            let listed = built_in_actions().filter(|(own, _)| *own == service);
            let real = TELLING_ACTIONS.into_iter().map(str::to_owned);
            let real = real.chain(listed.map(|(service, name)| format!("{service}:{name}")));
            spellings.extend(real.filter(|one| glob.matches(&fold(one), encoder.budget)).take(8));
        }
        let text =
            if text == "*" { "example:*".to_owned() } else { text.replace("*:", "example:") };
        spellings.push(text.replace('*', "Example").replace('?', "x"));
    }
    spellings.into_iter()
}

/// Returns one side's statements that allow or deny the request, with their positions. Those that
/// the other side lacks come first.
fn counting<'e, 'a>(
    encoder: &'e Encoder<'a>,
    values: &[Value],
    side: Side,
    effect: Effect,
) -> Vec<(usize, &'e Mention<'a>)> {
    let all = encoder.mentions.iter().enumerate();
    let own = all.filter(|(_, one)| one.side == side && one.place.statement.effect == effect);
    let mut own: Vec<_> =
        own.filter(|(_, one)| encoder.formula.holds(one.counts, values)).collect();
    own.sort_by_cached_key(|(_, one)| is_shared(encoder, one));
    own
}

/// Returns the changed statements whose `NotAction` or `NotResource` can cause a difference: an
/// `Allow` of the old side, and a `Deny` of the new one.
fn excepting<'a>(encoder: &Encoder<'a>, has_exceptions: fn(&Statement) -> bool) -> Vec<Place<'a>> {
    let all = encoder.mentions.iter().filter(|one| {
        has_exceptions(one.place.statement)
            && (one.side == Side::Old) == (one.place.statement.effect == Effect::Allow)
            && !is_shared(encoder, one)
    });
    all.map(|one| one.place).collect()
}

fn has_action_exceptions(statement: &Statement) -> bool {
    matches!(statement.actions, Actions::AllBut(_))
}

/// Returns true if a service control policy `shapes` a text that no other policy spells out.
fn is_from_guard_rail(
    encoder: &Encoder<'_>,
    text: &str,
    shapes: &dyn Fn(&Statement) -> bool,
) -> bool {
    let (hidden, mut visible): (Vec<_>, Vec<_>) =
        encoder.mentions.iter().map(|one| one.place).partition(|one| one.layer == Layer::GuardRail);
    visible.dedup_by_key(|place| Arc::as_ptr(place.document));
    let quoted = format!("\"{text}\"");
    hidden.iter().any(|place| shapes(place.statement))
        && !visible.iter().any(|place| place.document.text().contains(&quoted))
}

fn is_shared(encoder: &Encoder<'_>, own: &Mention<'_>) -> bool {
    encoder.budget.spend(encoder.mentions.len());
    encoder.mentions.iter().any(|other| {
        other.side != own.side && (other.counts, other.place.layer) == (own.counts, own.place.layer)
    })
}

/// Returns the keys that matter to the example, and whether a hidden one matters too.
fn conditions(
    encoder: &Encoder<'_>,
    values: &[Value],
    cause: &Mention<'_>,
    wording: &mut Wording,
) -> (Vec<(String, Option<ContextValue>)>, bool) {
    // Each folded key, with its spelling and whether it matters even at its usual value.
    let mut visible: BTreeMap<String, (String, bool)> = BTreeMap::new();
    for mention in encoder.mentions.iter().filter(|one| one.place.layer != Layer::GuardRail) {
        let decides = std::ptr::eq(mention, cause)
            || (mention.side == Side::Old
                && encoder.formula.holds(mention.fits, values)
                && !is_shared(encoder, mention));
        let Statement { conditions, resources, .. } = mention.place.statement;
        if conditions.is_empty() && !resources.has_variables() {
            continue;
        }
        for (key, written) in &wording.of(mention.place).keys {
            let matters = decides && conditions.iter().any(|condition| condition.key() == key);
            visible.entry(key.clone()).or_insert_with(|| (written.clone(), false)).1 |= matters;
        }
    }
    let (mut conditions, mut has_hidden) = (Vec::new(), false);
    let has_caller = encoder.find(&Name::Party).is_some();
    for (slot, value) in encoder.slots.iter().zip(values) {
        let Name::Key(key) = &slot.name else { continue };
        let shown = match value {
            Value::Absent => None,
            Value::Unknown => Some(ContextValue::Unknown),
            Value::Known(texts) => Some(ContextValue::Known(texts.clone())),
        };
        let reads = |own: &Statement| own.conditions.iter().any(|one| one.key() == key);
        let is_hidden = |text: &String| is_from_guard_rail(encoder, text, &reads);
        match visible.remove(key) {
            _ if has_caller && [ARN_KEY, ACCOUNT_KEY].contains(&key.as_str()) => {}
            Some(_) if *value != slot.initial && value.texts().iter().any(is_hidden) => {
                has_hidden = true;
            }
            Some((written, matters)) if matters || *value != slot.initial => {
                conditions.push((written, shown));
            }
            Some(_) => {}
            None if *value == slot.initial => {}
            None if encoder.mentions.iter().any(|one| one.place.layer == Layer::GuardRail) => {
                has_hidden = true;
            }
            None => conditions.push((key.clone(), shown)),
        }
    }
    (conditions, has_hidden)
}

/// Returns the matching pattern with the longest literal beginning, with its statement and index.
fn narrowest<'a>(
    places: &[Place<'a>],
    patterns: fn(&Statement) -> &[Pattern],
    matches: &dyn Fn(&Pattern) -> bool,
) -> Option<(Place<'a>, usize, &'a Pattern)> {
    let visible = places.iter().filter(|place| place.layer != Layer::GuardRail);
    let all = visible.flat_map(|place| {
        patterns(place.statement).iter().enumerate().map(|(at, pattern)| (*place, at, pattern))
    });
    let matching = all.filter(|(_, _, pattern)| matches(pattern));
    matching.min_by_key(|(_, _, one)| Reverse((one.split_literal().0.len(), one.skeleton().len())))
}

fn action_patterns(statement: &Statement) -> &[Pattern] {
    match &statement.actions {
        Actions::Any(patterns) | Actions::AllBut(patterns) => patterns,
    }
}

fn resource_patterns(statement: &Statement) -> &[Pattern] {
    match &statement.resources {
        Resources::Any(patterns) | Resources::AllBut(patterns) => patterns,
        Resources::All => &[],
    }
}
