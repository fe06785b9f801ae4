//! Rejects a list of field tags outside the table of fields. A new field would be missing from it.

use crate::workspace::{Error, Workspace};

pub(crate) fn check(workspace: &Workspace) -> Result<Vec<String>, Error> {
    let mut findings = Vec::new();
    for path in workspace.rust_files("crates/identity/src")? {
        if workspace.text(&path)?.is_some_and(|text| has_list(&text)) {
            findings.push(format!("{path}: lists field tags; ask `field::rules`, or add a column"));
        }
    }
    Ok(findings)
}

/// Looks for an array that begins with a tag, or with a tuple that does, and has a further item.
fn has_list(text: &str) -> bool {
    let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let is_in_path = |letter: char| letter.is_alphanumeric() || "_:( \n".contains(letter);
    product
        .split('[')
        .skip(1)
        .any(|rest| rest.trim_start_matches(is_in_path).starts_with(".tag(),"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_table_lists_fields() {
        assert_eq!(check(&Workspace::here()).unwrap(), Vec::<String>::new());
    }

    #[test]
    fn arrays_of_tags_and_of_pairs_are_lists() {
        assert!(has_list("[\n    field::HEAD.tag(),\n    field::NAME.tag(),\n]"));
        assert!(has_list("[(HEAD.tag(), 1), (NAME.tag(), 2)]"));
        assert!(!has_list("tag == HEAD.tag() || [Key::new(account, id, NAME.tag(), name)]"));
    }
}
