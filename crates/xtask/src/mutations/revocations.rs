//! Mutations of the rules by which a revocation survives a decision.

use crate::mutate::Mutation;

const CASES: &str = "-p identity --test it race::cases::each_case_has_its_right";

pub(super) const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "a decision names no kept call",
        file: "crates/identity/src/resolution/consequences.rs",
        from: "is_open.then_some(",
        to: "(is_open && false).then_some(",
        caught_by: CASES,
    },
    Mutation {
        name: "a forgiven cause hides its node's later ones",
        file: "crates/identity/src/merge/doubt/forgiven.rs",
        from: "past.get(node) < *seq",
        to: "past.get(node) < *seq && false",
        caught_by: CASES,
    },
    Mutation {
        name: "a stable call loses its authorization",
        file: "crates/identity/src/merge/doubt/authorized.rs",
        from: "self.authorized.extend(valid);",
        to: "drop(valid);",
        caught_by: CASES,
    },
    Mutation {
        name: "a rejection lifts a valid Deny",
        file: "crates/identity/src/resolution/cause/reject.rs",
        from: "&& still_denies(identity, &head)",
        to: "&& false",
        caught_by: CASES,
    },
    Mutation {
        name: "a repeated value is a copy",
        file: "crates/identity/src/merge/revocations/sent.rs",
        from: "if !writes.iter().any(may_copy)",
        to: "if writes.iter().any(may_copy)",
        caught_by: CASES,
    },
    Mutation {
        name: "a removal skips deleted entities",
        file: "crates/identity/src/merge/missed/returning.rs",
        from: "NAMESAKES_MAX: usize = 16",
        to: "NAMESAKES_MAX: usize = 0",
        caught_by: CASES,
    },
    Mutation {
        name: "reject brings back an entity that a removal skipped",
        file: "crates/identity/src/resolution/cause/reject.rs",
        from: "&& may_skip(identity, entity) &&",
        to: "&& !may_skip(identity, entity) &&",
        caught_by: "-p identity --test it race::crowds::",
    },
    Mutation {
        name: "the bin drops a revocation that an open conflict needs",
        file: "crates/identity/src/recycle_bin/undecided.rs",
        from: "found.extend(raced.map(|entry| entry.id));",
        to: "found.extend(raced.map(|entry| entry.id).take(0));",
        caught_by: CASES,
    },
    Mutation {
        name: "a replacement skips deleted members",
        file: "crates/identity/src/provisioning/provision.rs",
        from: "DELETED_MEMBERS_MAX: usize = 2_000",
        to: "DELETED_MEMBERS_MAX: usize = 0",
        caught_by: CASES,
    },
    Mutation {
        name: "an undeleted entity has no twin",
        file: "crates/identity/src/recycle_bin/twins.rs",
        from: "*other != entity &&",
        to: "*other == entity &&",
        caught_by: CASES,
    },
    Mutation {
        name: "a mark by a role's name ends no session",
        file: "crates/identity/src/authority/role_names.rs",
        from: "Some(word(&identity.face(role).name))",
        to: "None",
        caught_by: CASES,
    },
    Mutation {
        name: "a promotion doubts no reset",
        file: "crates/identity/src/merge/doubt/recheck.rs",
        from: "return self.holder(principal).denies;",
        to: "return When::NEVER;",
        caught_by: CASES,
    },
    Mutation {
        name: "keeping an undelete overrides the removal of a part",
        file: "crates/identity/src/recycle_bin/raced.rs",
        from: "&& !entry.is_deletion()",
        to: "&& entry.is_deletion()",
        caught_by: CASES,
    },
    Mutation {
        name: "keeping an undelete overrides a deactivation",
        file: "crates/identity/src/resolution/consequences.rs",
        from: ".filter(|_| is_user(id))",
        to: ".filter(|_| false)",
        caught_by: CASES,
    },
    Mutation {
        name: "garbage collection drops a tag that raced a deletion",
        file: "crates/identity/src/replicated.rs",
        from: "dropped.note(key, siblings);",
        to: "dropped.note(key, &[]);",
        caught_by: CASES,
    },
];
