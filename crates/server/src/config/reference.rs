//! Describes the settings, as a commented TOML file and for `docs/reference/configuration.md`.
//!
//! **Invariants.** The join token is never shown.

use clap::Arg;
use toml::Value;

use super::Config;

/// One setting, in all its spellings.
#[derive(Clone, Debug)]
pub struct Setting {
    /// The key in the file, such as `listen.aws`.
    pub key: String,
    /// The flag, without its dashes.
    pub flag: String,
    /// The environment variable.
    pub variable: String,
    /// The meaning, in full sentences.
    pub description: String,
    /// The value; `None` if it is unset or secret.
    pub value: Option<Value>,
}

impl Config {
    /// Returns every setting with its value in this configuration.
    pub fn settings(&self) -> Vec<Setting> {
        // JSON, unlike TOML, keeps the keys of unset values.
        let values = serde_json::to_value(self).unwrap_or_default();
        Self::flags("").iter().map(|flag| setting(flag, &values)).collect()
    }

    /// Returns the configuration as a TOML file, with a comment on every setting.
    pub fn documented(&self) -> String {
        let (mut text, mut current) = (String::new(), "");
        for Setting { key, flag: _, variable, description, value } in &self.settings() {
            let (table, key) = key.split_once('.').unwrap_or(("", key));
            if table != std::mem::replace(&mut current, table) {
                text += &format!("\n[{table}]\n");
            }
            text += &format!("# {} {variable}\n", description.replace(". ", ".\n# "));
            text += &match value {
                Some(value) => format!("{key} = {value}\n"),
                None => format!("# {key} = \"\"\n"),
            };
        }
        text
    }
}

fn setting(flag: &Arg, values: &serde_json::Value) -> Setting {
    let key = flag.get_id().to_string();
    let value = key.split('.').fold(values, |value, name| &value[name]);
    let value = match value.as_u64() {
        Some(number) => Some(i64::try_from(number).unwrap_or(i64::MAX).into()),
        None => Value::try_from(value).ok(),
    };
    Setting {
        key,
        flag: flag.get_long().unwrap_or_default().to_owned(),
        variable: flag.get_env().unwrap_or_default().to_string_lossy().into_owned(),
        description: flag.get_help().map(|help| format!("{help}.")).unwrap_or_default(),
        value,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn flags_and_keys_of_the_file_match_one_to_one() {
        let mut keys = BTreeSet::from(["join.token".to_owned()]);
        for (name, value) in serde_json::to_value(Config::default()).unwrap().as_object().unwrap() {
            match value.as_object() {
                Some(table) => keys.extend(table.keys().map(|key| format!("{name}.{key}"))),
                None => keys.extend([name.clone()]),
            }
        }
        let settings = Config::default().settings().into_iter();
        assert_eq!(settings.map(|setting| setting.key).collect::<BTreeSet<_>>(), keys);
    }
}
