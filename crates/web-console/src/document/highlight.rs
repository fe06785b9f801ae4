//! Syntax colours for JSON, and the excerpt of a statement that decided a request.

use serde_json::{Value, json};

use super::matches;

/// An excerpt shows a list with more actions than this only in part.
const ACTIONS_SHOWN_MAX: usize = 8;

/// Splits JSON into pairs of a style's class and a text. Punctuation has an empty class.
pub(crate) fn tokens(json: &str) -> Vec<(&'static str, &str)> {
    let (mut tokens, mut rest) = (Vec::new(), json);
    while let Some(first) = rest.chars().next() {
        let is_literal = |it: char| it.is_alphanumeric() || "+-.".contains(it);
        let end = match first {
            '"' => string_end(rest),
            _ if is_literal(first) => rest.find(|it| !is_literal(it)),
            _ => rest.find(|it| it == '"' || is_literal(it)),
        };
        let (token, after) = rest.split_at(end.unwrap_or(rest.len()));
        let class = match first {
            '"' if after.trim_start().starts_with(':') => "key",
            '"' if token == "\"Deny\"" => "deny",
            '"' => "string",
            _ if is_literal(first) => "literal",
            _ => "",
        };
        tokens.push((class, token));
        rest = after;
    }
    tokens
}

fn string_end(text: &str) -> Option<usize> {
    let mut is_escaped = true;
    let closes = |it: char| {
        let closes = it == '"' && !is_escaped;
        is_escaped = it == '\\' && !is_escaped;
        closes
    };
    text.find(closes).map(|at| at + 1)
}

/// Returns the lines of one statement of an indented policy, with their numbers. The lines that
/// cover `action` are marked, and a count replaces a long run of other actions.
pub(crate) fn excerpt(indented: &str, index: usize, action: &str) -> Option<Value> {
    let (first, statement) = find_statement(indented, index)?;
    let (mut lines, mut member) = (Vec::new(), "");
    for (number, line) in (first..).zip(statement.lines()) {
        let strings: Vec<_> =
            tokens(line).into_iter().filter(|(class, _)| !class.is_empty()).collect();
        let key = strings.iter().find(|(class, _)| *class == "key").map(|(_, key)| *key);
        member = key.unwrap_or(member);
        let value = strings.iter().find(|(class, _)| *class == "string").map(|(_, text)| *text);
        let pattern = value.and_then(|text| serde_json::from_str::<String>(text).ok());
        let is_marked = match member {
            "\"Action\"" => pattern.is_some_and(|pattern| matches(&pattern, action)),
            "\"NotAction\"" => key.is_some(),
            _ => false,
        };
        let is_other = member.ends_with("Action\"") && key.is_none() && value.is_some();
        lines.push((number, line, is_marked, is_other && !is_marked));
    }
    let is_long = lines.iter().filter(|(.., is_other)| *is_other).count() > ACTIONS_SHOWN_MAX;
    let runs = lines.chunk_by(|left, right| is_long && left.3 && right.3);
    let show = |run: &[(usize, &str, bool, bool)]| match run {
        [(number, text, is_marked, _)] => {
            json!({ "number": number, "text": text, "is_marked": is_marked })
        }
        _ => json!({ "omitted": run.len() }),
    };
    Some(runs.map(show).collect())
}

/// Returns a statement's first line number and its lines.
fn find_statement(indented: &str, index: usize) -> Option<(usize, &str)> {
    // Statements are the only objects at these two depths.
    let (start, closing) = match indented.find("\n  \"Statement\": {") {
        Some(start) => (start, "\n  }"),
        None => (indented.match_indices("\n    {").nth(index)?.0, "\n    }"),
    };
    let (before, rest) = indented.split_at(start + 1);
    Some((before.lines().count() + 1, rest.get(..rest.find(closing)? + closing.len())?))
}

#[cfg(test)]
mod tests {
    use super::{super::indent, *};

    #[test]
    fn tokens_keep_every_character_of_any_text() {
        for text in [r#"{"a\"": ["b\\", -1.5e3, true]}"#, "\"open", "é\"ü\\", ""] {
            assert_eq!(tokens(text).iter().map(|(_, token)| *token).collect::<String>(), text);
        }
        let classes: Vec<_> = tokens(r#"{"a\"":"b"}"#).iter().map(|(class, _)| *class).collect();
        assert_eq!(classes, ["", "key", "", "string", ""]);
    }

    #[test]
    fn a_statement_is_found_in_a_list_or_alone() {
        let find = |json, index| {
            find_statement(&indent(json), index).map(|(_, text)| text.replace([' ', '\n'], ""))
        };
        let list = r#"{"Statement":[{"Condition":{"a":{}}},{"Sid":"b"}]}"#;
        assert_eq!(find(list, 0).unwrap(), r#"{"Condition":{"a":{}}}"#);
        assert_eq!(find(list, 1).unwrap(), r#"{"Sid":"b"}"#);
        assert_eq!(find(list, 2), None);
        assert_eq!(find(r#"{"Statement":{"Sid":"a"}}"#, 0).unwrap(), r#""Statement":{"Sid":"a"}"#);
    }

    #[test]
    fn an_excerpt_marks_the_matching_action_and_counts_the_others() {
        let mut actions: Vec<_> = (0..20).map(|number| format!("other:Action{number}")).collect();
        actions.insert(12, "s3:Get*".to_owned());
        let policy = json!({ "Statement": [{ "Action": actions, "Resource": "*" }] });
        let lines = excerpt(&indent(&policy.to_string()), 0, "s3:GetObject").unwrap();
        let marked = json!({ "number": 17, "text": "        \"s3:Get*\",", "is_marked": true });
        let expected = [json!({ "omitted": 12 }), marked, json!({ "omitted": 8 })];
        assert_eq!(lines.as_array().unwrap()[2..5], expected);
        assert_eq!(lines.to_string().matches("\"is_marked\":true").count(), 1);
    }
}
