//! The parameters of a command that policies can test, and that a search therefore chooses.

use policy::{Context, ContextValue, analysis::Example};

use super::build::parse;
use crate::{
    call::rules::Parameters,
    credentials::service_credential::{AgeDays, CreateServiceCredential},
    iam::{
        tag::Tag,
        timed::{Grant, GrantDuration},
    },
    sts::session_tags::SessionTags,
};

const SECONDS: &str = "writ:grantdurationseconds";
const DAYS: &str = "iam:servicespecificcredentialagedays";
const TAG: &str = "aws:requesttag/";
const TAG_KEYS: &str = "aws:tagkeys";
const TRANSITIVE: &str = "sts:transitivetagkeys";

pub(crate) const DURATION: Parameters = Parameters {
    keys: &[SECONDS],
    bounds: r#"{"NumericGreaterThanEquals": {"writ:GrantDurationSeconds": 1},
        "NumericLessThanEquals": {"writ:GrantDurationSeconds": 31622400}}"#,
};
pub(crate) const AGE: Parameters = Parameters {
    keys: &[DAYS],
    bounds: r#"{"NumericGreaterThanEquals": {"iam:ServiceSpecificCredentialAgeDays": 1},
        "NumericLessThanEquals": {"iam:ServiceSpecificCredentialAgeDays": 36600}}"#,
};
pub(crate) const TAGS: Parameters = Parameters { keys: &[TAG, TAG_KEYS, TRANSITIVE], bounds: "{}" };

pub(crate) fn duration(grant: &mut Grant, keys: &Context) {
    let chosen = number(keys, SECONDS).and_then(|secs| GrantDuration::new(secs).ok());
    grant.duration = chosen.unwrap_or(grant.duration);
}

pub(crate) fn age(create: &mut CreateServiceCredential, keys: &Context) {
    create.age = number(keys, DAYS).and_then(|days| AgeDays::new(days.try_into().ok()?).ok());
}

/// Returns an example's keys, in which `aws:TagKeys` names each tag as the policies spell it.
pub(crate) fn with_tag_keys(example: &Example) -> Context {
    let mut keys = example.context.clone();
    let present = example.conditions.iter().filter(|(_, value)| value.is_some());
    let tags = present.filter_map(|(key, _)| key.split_at_checked(TAG.len()));
    let spelt = tags.filter(|(head, _)| head.eq_ignore_ascii_case(TAG)).map(|(_, name)| name);
    let named = values(&example.context, TAG_KEYS).iter().map(String::as_str);
    keys.insert_many(TAG_KEYS, named.chain(spelt));
    keys
}

/// Gives an example the values of another one.
pub(crate) fn overlay(example: &mut Example, other: Example) {
    other.context.iter().for_each(|(key, it)| example.context.insert_value(key, it.clone()));
    for (key, value) in other.conditions.into_iter().filter(|(_, value)| value.is_some()) {
        example.conditions.retain(|(own, _)| !own.eq_ignore_ascii_case(&key));
        example.conditions.push((key, value));
    }
}

/// Adds each tag that the keys name, or give a value.
pub(crate) fn add_tags(tags: &mut Vec<Tag>, keys: &Context) {
    let named =
        [TAG_KEYS, TRANSITIVE].into_iter().flat_map(|key| values(keys, key)).map(String::as_str);
    for key in named.chain(keys.iter().filter_map(|(key, _)| key.strip_prefix(TAG))) {
        let value = values(keys, &[TAG, key].concat()).first().map_or("x", String::as_str);
        if tags.iter().all(|tag| tag.key.fold() != model::fold(key)) {
            tags.extend(parse(key).zip(parse(value)).map(|(key, value)| Tag { key, value }));
        }
    }
}

pub(crate) fn add_session_tags(session: &mut SessionTags, keys: &Context) {
    add_tags(&mut session.tags, keys);
    session.transitive.extend(values(keys, TRANSITIVE).iter().filter_map(|key| parse(key)));
}

/// A search may choose a fraction just above a bound, so this rounds up.
fn number(keys: &Context, key: &str) -> Option<u64> {
    let text = values(keys, key).first()?;
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    Some(whole.parse::<u64>().ok()? + u64::from(fraction.contains(|c| c != '0')))
}

fn values<'a>(keys: &'a Context, key: &str) -> &'a [String] {
    if let Some(ContextValue::Known(values)) = keys.get(key) { values } else { &[] }
}
