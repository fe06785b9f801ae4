//! ARN templates.
//!
//! **Invariants.** A variable cannot change the service, region or account of the resource.

use std::collections::BTreeMap;

/// The value of each variable.
pub type Variables = BTreeMap<String, String>;

pub(crate) fn validate(template: &str, names: &[&str]) -> Result<(), &'static str> {
    let mut parts = template.split('{');
    let start = parts.next().unwrap_or_default();
    if template != "*" && !(start.starts_with("arn:") && start.matches(':').count() >= 5) {
        return Err("the resource must be `*` or an ARN with variables only after the fifth colon");
    }
    if !parts.all(|part| part.split_once('}').is_some_and(|(name, _)| names.contains(&name))) {
        return Err("the resource has an undeclared variable");
    }
    Ok(())
}

/// Replaces the variables in one pass, so a value with braces is never read as a variable.
pub(crate) fn fill(template: &str, values: &Variables) -> String {
    let mut parts = template.split('{');
    let mut resource = parts.next().unwrap_or_default().to_owned();
    for (name, text) in parts.filter_map(|part| part.split_once('}')) {
        resource.extend([values.get(name).map_or("", String::as_str), text]);
    }
    resource
}
