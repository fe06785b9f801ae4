//! Puts many mutations into one build, each behind a switch that an environment variable sets.
//!
//! The function that holds a mutation starts with a changed copy of its own body, and returns that
//! copy's result if the switch is on. A build for each mutation would take hours.
//!
//! **Invariants.** The source is formatted by rustfmt, so indentation shows where a function ends.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use crate::{
    mutate::Mutation,
    workspace::{Error, Workspace},
};

/// The variable that names the one mutation to switch on.
pub(crate) const VARIABLE: &str = "WRIT_MUTATION";

/// Adds switches to `files`, which holds edited texts by path. Returns the mutations that need a
/// build of their own.
pub(crate) fn add(
    workspace: &Workspace,
    mutations: &[&'static Mutation],
    files: &mut BTreeMap<&'static str, String>,
) -> Result<Vec<&'static Mutation>, Error> {
    let mut others = Vec::new();
    for file in BTreeSet::from_iter(mutations.iter().map(|it| it.file)) {
        let text = files.entry(file).or_insert(workspace.text(file)?.unwrap_or_default());
        let own = mutations.iter().copied().filter(|it| it.file == file);
        others.extend(own.clone().filter(|it| changed_body(it, text).is_none()));
        *text = insert(own, text);
    }
    Ok(others)
}

/// Returns a file's text with a switch for each mutation that can have one.
fn insert<'a>(mutations: impl Iterator<Item = &'a Mutation>, text: &str) -> String {
    let mut bodies = Vec::from_iter(mutations.filter_map(|it| Some((changed_body(it, text)?, it))));
    bodies.sort_by_key(|((start, _), _)| *start);
    let mut text = text.to_owned();
    for ((start, body), Mutation { name, .. }) in bodies.into_iter().rev() {
        let is_on = format!("std::env::var({VARIABLE:?}).is_ok_and(|name| name == {name:?})");
        let flag = "static ON: std::sync::LazyLock<bool> = std::sync::LazyLock::new";
        let switch = format!("{{ {flag}(|| {is_on}); if *ON {{ return {{{body}}}; }} }}");
        text.insert_str(start, &switch);
    }
    text
}

/// Returns the start of the body that holds a mutation, and that body with the change. A constant
/// has none. Nor has a function that returns `impl Trait`, whose copy would return another type.
fn changed_body(mutation: &Mutation, text: &str) -> Option<(usize, String)> {
    let at = text.find(mutation.from).filter(|_| mutation.applied(text).is_some())?;
    let holds =
        |(_, body): &(_, Range<usize>)| body.contains(&at) && at + mutation.from.len() <= body.end;
    let mut functions = text[..at].rmatch_indices("fn ").filter_map(|it| function(text, it.0));
    let (signature, body) = functions.find(holds)?;
    let is_opaque = signature.contains(") -> impl ")
        || signature.rsplit_once(") -> ").is_some_and(|it| it.1.contains("impl "));
    let changed = mutation.applied(&text[body.clone()])?;
    (!is_opaque && !signature.contains("const fn ")).then_some((body.start, changed))
}

/// Returns the signature and the body of the function whose keyword is at this offset.
fn function(text: &str, keyword: usize) -> Option<(&str, Range<usize>)> {
    let line = text[..keyword].rfind('\n').map_or(0, |at| at + 1);
    let qualifiers = text[line..keyword].trim_start();
    let indent = &text[line..keyword - qualifiers.len()];
    let start = keyword + text[keyword..].find("{\n")? + 1;
    let close = format!("\n{indent}}}\n");
    let end = start + text[start..].find(&close)? + close.len() - 2;
    let signature = &text[line..start];
    (!qualifiers.starts_with("//") && !signature.contains(";\n")).then_some((signature, start..end))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    const TEXT: &str = "\
const LIMIT: usize = 16;
impl Node {
    /// Calls `fn other`.
    fn age(&self, of: impl Fn() -> u8) -> u8 {
        if self.is_new {
            return 0;
        }
        of() + 1
    }
    fn all(&self) -> impl Iterator<Item = u8> {
        [2, 3].into_iter()
    }
    const fn least() -> u8 {
        4
    }
}
";

    #[test]
    fn a_function_that_returns_a_closure_gets_no_switch() {
        let text = "fn adder() -> impl Fn(u8) -> u8 {\n    |it| it + 1\n}\n";
        assert_eq!(changed_body(&mutation("+ 1", "+ 9"), text), None);
    }

    #[test]
    fn a_function_starts_with_a_changed_copy_for_each_of_its_mutations() {
        let mutations = [mutation("+ 1", "+ 9"), mutation("self.is_new", "false")];
        let switched = insert(mutations.iter(), TEXT);
        expect![[r#"
            const LIMIT: usize = 16;
            impl Node {
                /// Calls `fn other`.
                fn age(&self, of: impl Fn() -> u8) -> u8 {{ static ON: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| std::env::var("WRIT_MUTATION").is_ok_and(|name| name == "+ 9")); if *ON { return {
                    if self.is_new {
                        return 0;
                    }
                    of() + 9
                }; } }{ static ON: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| std::env::var("WRIT_MUTATION").is_ok_and(|name| name == "false")); if *ON { return {
                    if false {
                        return 0;
                    }
                    of() + 1
                }; } }
                    if self.is_new {
                        return 0;
                    }
                    of() + 1
                }
        "#]].assert_eq(&switched[..switched.find("    fn all").unwrap()]);
    }

    #[test]
    fn a_constant_a_signature_or_an_opaque_type_needs_its_own_build() {
        for from in ["= 16", "of: impl", "[2, 3]", "  4", "return", "absent"] {
            let body = changed_body(&mutation(from, "x"), TEXT);
            assert_eq!(body.is_some(), from == "return", "{from}");
        }
    }

    fn mutation(from: &'static str, to: &'static str) -> Mutation {
        Mutation { name: to, file: "", from, to, caught_by: "" }
    }
}
