//! Lists a node's settings for `writ doctor`.
//!
//! **Invariants.** The description of a setting in the reference decides whether the nodes must
//! agree on it. No value holds the arguments of a command, or the user or query of a URL.

use toml::Value;
use wire::v1::NodeSetting;

use crate::config::{Config, Role, Setting};

const EVERY_NODE: [&str; 2] = ["every node the same", "the same on every node"];
const EVERY_WRITER: &str = "every writer the same";
const REDACTED: &str = "REDACTED";

/// Returns every setting that has a value.
pub(super) fn all(config: &Config) -> Vec<NodeSetting> {
    config.settings().into_iter().filter_map(|it| describe(it, config.node.role)).collect()
}

/// Returns the settings that the nodes must agree on. A value with an ARN can name a user of
/// another account, so a hash stands for it.
pub(super) fn shared(config: &Config) -> Vec<NodeSetting> {
    let mut settings = all(config);
    settings.retain(|setting| setting.is_shared);
    for setting in settings.iter_mut().filter(|setting| setting.value.contains("arn:")) {
        setting.value = format!("\"hash {:.12}\"", rpc::peer::sha256_hex(setting.value.as_bytes()));
    }
    settings
}

fn describe(Setting { key, description, value, .. }: Setting, role: Role) -> Option<NodeSetting> {
    let is_wanted = EVERY_NODE.iter().any(|words| description.contains(words))
        || (role == Role::Writer && description.contains(EVERY_WRITER));
    // The nodes must agree on a file's content, not on its path.
    let is_shared = is_wanted && !key.ends_with("_file");
    let mut value = value?;
    let command = value.as_str().filter(|_| key.ends_with("command"));
    if let Some((program, _)) = command.and_then(|it| it.trim().split_once(char::is_whitespace)) {
        value = Value::String(format!("{program} {REDACTED}"));
    }
    if let Some(items) = value.as_array_mut().filter(|_| is_shared) {
        items.sort_by_key(Value::to_string);
    }
    redact_urls(&mut value);
    Some(NodeSetting { name: key, value: value.to_string(), is_shared })
}

fn redact_urls(value: &mut Value) {
    match value {
        Value::String(text) => {
            let Some((scheme, rest)) = text.split_once("://") else { return };
            let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
            let (user, place) = place.rsplit_once('@').unwrap_or(("", place));
            let user = if user.is_empty() { String::new() } else { format!("{REDACTED}@") };
            let query = if query.is_empty() { String::new() } else { format!("?{REDACTED}") };
            *text = format!("{scheme}://{user}{place}{query}");
        }
        Value::Array(items) => items.iter_mut().for_each(redact_urls),
        Value::Table(table) => table.iter_mut().for_each(|(_, value)| redact_urls(value)),
        Value::Integer(_) | Value::Float(_) | Value::Boolean(_) | Value::Datetime(_) => {}
    }
}
