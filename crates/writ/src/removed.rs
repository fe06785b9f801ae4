//! Names the upgrade step for a flag, a value or a variable that the previous release had.

use clap::error::{ContextKind, ContextValue};

/// Each removed flag or value, with its upgrade step.
const ARGUMENTS: &[(&str, &str)] = &[
    ("--duration-s", "use `--for` with a unit, such as `--for 900s`"),
    ("--valid", "use `--for`"),
    ("--valid-days", "use `--for` with a unit, such as `--for 30d`"),
    ("--valid-for", "use `--for`"),
    ("json-object", "use `-o json`, which prints the same object"),
];

/// Replaces clap's guess with the upgrade step, if the error is about a removed flag or value.
pub(crate) fn explain(mut error: clap::Error) -> clap::Error {
    let given = error.get(ContextKind::InvalidValue).or_else(|| error.get(ContextKind::InvalidArg));
    let given = given.map(ToString::to_string).unwrap_or_default();
    if let Some((name, step)) = ARGUMENTS.iter().find(|(name, _)| *name == given) {
        error.remove(ContextKind::SuggestedArg);
        error.remove(ContextKind::SuggestedValue);
        let tip = format!("`{name}` was removed: {step}");
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Returns the error for a removed variable of `writ agent`, if it is set.
pub(crate) fn agent_variable() -> Option<&'static str> {
    std::env::var_os("WRIT_AGENT_DURATION_S").map(
        |_| "`WRIT_AGENT_DURATION_S` was removed: use `WRIT_AGENT_FOR` with a unit, such as `900s`",
    )
}
