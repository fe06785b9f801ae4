//! Mutations that doubt too little or too much, or that lose a removal.

use crate::mutate::Mutation;

const RECHECK: &str = "crates/identity/src/merge/doubt/recheck.rs";
const HARMLESS: &str = "-p identity --test it harmless::";

pub(super) const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "recheck: a concurrent Deny doubts nothing",
        file: RECHECK,
        from: "self.denies.or(&self.fails)",
        to: "self.fails",
        caught_by: HARMLESS,
    },
    Mutation {
        name: "recheck: the loss of the last Allow doubts nothing",
        file: RECHECK,
        from: "self.denies.or(&self.fails)",
        to: "self.denies",
        caught_by: HARMLESS,
    },
    Mutation {
        name: "recheck: a key that the record lacks is absent",
        file: RECHECK,
        from: "recorded.insert_unknown(key);\n                lacks_key = true;",
        to: "lacks_key = true;",
        caught_by: HARMLESS,
    },
    Mutation {
        name: "recheck: only the last policy can allow",
        file: RECHECK,
        from: "fails: self.fails.and(&other.fails)",
        to: "fails: other.fails.or(&self.fails.and(&When::NEVER))",
        caught_by: HARMLESS,
    },
    Mutation {
        name: "recheck: the replacement of a policy doubts a call",
        file: RECHECK,
        from: "const REPLACEMENTS_MAX: usize = 3;",
        to: "const REPLACEMENTS_MAX: usize = 0;",
        caught_by: HARMLESS,
    },
    Mutation {
        name: "recheck: a copy does not depend on the original",
        file: "crates/identity/src/facts/footprint.rs",
        from: "if !self.is_only_looking.get() {",
        to: "if self.is_only_looking.get() {",
        caught_by: HARMLESS,
    },
    Mutation {
        name: "recheck: the leader removes a copied end that is doubted",
        file: "crates/identity/src/iam/timed/commands.rs",
        from: "&& !super::repeat::has_doubted_copy(identity, &link.key())",
        to: "",
        caught_by: HARMLESS,
    },
    Mutation {
        name: "recheck: a grant outlasts the removal of its permanent value",
        file: "crates/identity/src/merge/doubt/recheck.rs",
        from: "when.and(&lost)",
        to: "When::NEVER.and(&lost)",
        caught_by: "-p identity --test it race::histories_that_once_widened",
    },
    Mutation {
        name: "recheck: an earlier cause hides a missed removal",
        file: "crates/identity/src/merge/doubt/when.rs",
        from: "self.includes(other) && is_as_strong()",
        to: "self.includes(other) && (is_as_strong() || self.is_missed())",
        caught_by: "-p identity --test it race::replay::",
    },
    Mutation {
        name: "recheck: a missed removal doubts nothing",
        file: "crates/identity/src/merge/doubt/missed.rs",
        from: "self.doubt(giver, cause, stale);",
        to: "",
        caught_by: "-p identity --test it missed::",
    },
];
