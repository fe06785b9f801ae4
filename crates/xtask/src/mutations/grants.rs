//! Mutations of the rules for grants that end.

use crate::mutate::Mutation;

const GRANTS: &str = "-p identity --test it grants::";

pub(super) const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "grants: the cached policies outlast the end",
        file: "crates/identity/src/authz/profile.rs",
        from: "is_some_and(|ends| now < ends)",
        to: "is_some_and(|ends| now.ms() < ends.ms() + 60_000)",
        caught_by: GRANTS,
    },
    Mutation {
        name: "grants: the clock lifts the denies",
        file: "crates/identity/src/authz/effective.rs",
        from: "{ Self::Whole } else { Self::Denies }",
        to: "{ Self::Whole } else { Self::Nothing }",
        caught_by: GRANTS,
    },
    Mutation {
        name: "grants: a repeated call drops the end",
        file: "crates/identity/src/iam/timed/link.rs",
        from: ".cloned().unwrap_or_default()",
        to: ".map(|_| v1::Tenure::default()).unwrap_or_default()",
        caught_by: GRANTS,
    },
    Mutation {
        name: "grants: the last of two ends counts",
        file: "crates/identity/src/state/field/readings.rs",
        from: "side.ends_ms > 0).min_by_key",
        to: "side.ends_ms > 0).max_by_key",
        caught_by: "-p identity --lib readings::",
    },
    Mutation {
        name: "grants: a new grant revives a session",
        file: "crates/identity/src/authority/needs.rs",
        from: "side.starts_ms == need.starts_ms",
        to: "side.starts_ms >= need.starts_ms",
        caught_by: GRANTS,
    },
    Mutation {
        name: "grants: a shorter grant stands in for a session's permission",
        file: "crates/identity/src/authority/grant.rs",
        from: "expires <= ends",
        to: "expires <= ends.max(expires)",
        caught_by: "-p identity --test it race::histories_that_once_widened",
    },
];
