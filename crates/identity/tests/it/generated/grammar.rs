//! Random calls from rules, and a short notation for their documents.
//!
//! A document is `@` and statements, which `;` separates. A statement is
//! `EFFECT,ACTIONS,TARGETS[,OPERATOR,KEY,VALUE]`. `+` separates the items of a list, and `!` before
//! a list negates it. The targets are resources, or principals after `=`. `%` is the start of an
//! IAM ARN in the account.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{history::ACCOUNT, race::plan::Rng};

/// Each name with its alternatives, which `|` separates.
pub(super) type Rules = &'static [(&'static str, &'static str)];

pub(super) struct Grammar {
    pub(super) rng: Rng,
    rules: Rules,
    /// Rules that mostly replace their namesakes, so that the parts of one feature meet often.
    theme: Rules,
    seed: u64,
    dealt: BTreeMap<&'static str, u64>,
}

impl Grammar {
    pub(super) fn new(seed: u64, rules: Rules, themes: &[Rules]) -> Self {
        let theme = themes[seed as usize % themes.len()];
        Self { rng: Rng(seed), rules, theme, seed, dealt: BTreeMap::new() }
    }

    pub(super) fn one_in(&mut self, count: u64) -> bool {
        self.rng.below(count) == 0
    }

    /// Returns one alternative of a rule, as it is written.
    pub(super) fn pick(&mut self, name: &str) -> &'static str {
        let all = self.alternatives(name);
        self.rng.of(&all)
    }

    /// Returns a rule's alternatives in turn, so that a few seeds in a row reach all of them.
    pub(super) fn deal(&mut self, name: &'static str) -> &'static str {
        let (all, turn) = (self.alternatives(name), self.dealt.entry(name).or_insert(self.seed));
        *turn += 1;
        all[*turn as usize % all.len()]
    }

    fn alternatives(&mut self, name: &str) -> Vec<&'static str> {
        let theme = if self.one_in(5) { &[] } else { self.theme };
        let (_, all) = theme.iter().chain(self.rules).find(|rule| rule.0 == name).unwrap();
        all.split('|').map(str::trim).collect()
    }

    /// Replaces each `<name>` with one of its alternatives.
    pub(super) fn expand(&mut self, text: &str) -> String {
        let Some((head, rest)) = text.split_once('<') else { return text.to_owned() };
        let (name, tail) = rest.split_once('>').unwrap();
        let chosen = self.pick(name);
        format!("{head}{}{}", self.expand(chosen), self.expand(tail))
    }
}

/// Returns the JSON of a document in the short notation, and any other word as it is.
pub(crate) fn spell(word: &str) -> String {
    let Some(text) = word.strip_prefix('@') else { return word.to_owned() };
    let text = text.replace('%', &format!("arn:aws:iam::{ACCOUNT}:"));
    let statements = Vec::from_iter(text.split(';').map(statement));
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

fn statement(text: &str) -> Value {
    let parts = Vec::from_iter(text.split(','));
    let mut statement = json!({ "Effect": parts[0] });
    for (element, list) in [("Action", parts[1]), ("Resource", parts[2])] {
        let items = Vec::from_iter(list.trim_start_matches(['!', '=']).split('+'));
        match list.as_bytes()[0] {
            b'=' if items[0].contains(":oidc-provider/") => {
                statement["Principal"] = json!({ "Federated": items });
            }
            b'=' => statement["Principal"] = json!({ "AWS": items }),
            b'!' => statement[format!("Not{element}")] = json!(items),
            _ => statement[element] = json!(items),
        }
    }
    if let [operator, key, value] = parts[3..] {
        statement["Condition"] = json!({ operator: { key: value } });
    }
    statement
}
