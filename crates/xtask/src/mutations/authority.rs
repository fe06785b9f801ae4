//! Mutations of the rule that ends sessions and tokens with the authority that issued them.

use crate::mutate::Mutation;

const DERIVED: &str = "-p identity --test it derived::";

pub(super) const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "derived authority: a doubted issue counts",
        file: "crates/identity/src/authority/mod.rs",
        from: "identity.doubts().view(key).is_none()",
        to: "!key.is_empty()",
        caught_by: DERIVED,
    },
    Mutation {
        name: "derived authority: an issue that has not arrived counts",
        file: "crates/identity/src/authority/mod.rs",
        from: "covers(identity.state().vector(), dot)",
        to: "(covers(identity.state().vector(), dot) || dot.counter > 0)",
        caught_by: DERIVED,
    },
    Mutation {
        name: "derived authority: an issue does not depend on the role",
        file: "crates/identity/src/authority/issue.rs",
        from: "rely_on_rights(writes, session.chain());",
        to: "rely_on_rights(writes, session.chain().take(0));",
        caught_by: DERIVED,
    },
    Mutation {
        name: "derived authority: a write does not depend on its session's issue",
        file: "crates/identity/src/call/reliance.rs",
        from: "relied.extend(issue.map(|record| said(author, Fact::IssuedAs(&record))));",
        to: "drop(issue);",
        caught_by: DERIVED,
    },
    Mutation {
        name: "derived authority: a mark spares a concurrent session",
        file: "crates/identity/src/authority/revocation.rs",
        from: "!covers(&own.seen, &dot)",
        to: "!covers(&own.seen, &dot) && is_older()",
        caught_by: DERIVED,
    },
    Mutation {
        name: "derived authority: an approval omits the earlier roles of its chain",
        file: "crates/identity/src/sts/delegation/session.rs",
        from: "caller.chain().filter(is_earlier)",
        to: "caller.users().filter(is_earlier)",
        caught_by: DERIVED,
    },
    Mutation {
        name: "derived authority: a cached session misses a doubt",
        file: "crates/identity/src/replicated.rs",
        from: "followers.changes.note_view(&key);",
        to: "followers.changes.note_view(&[]);",
        caught_by: DERIVED,
    },
    Mutation {
        name: "derived authority: a new account's key rests on nothing",
        file: "crates/identity/src/command/first_key.rs",
        from: "authority.vouch_for(identity, &mut writes);",
        to: "",
        caught_by: DERIVED,
    },
    Mutation {
        name: "derived authority: a confirmed root key rests on nothing",
        file: "crates/identity/src/command/first_key.rs",
        from: "creator.vouch_for(identity, writes);",
        to: "drop(creator);",
        caught_by: DERIVED,
    },
    Mutation {
        name: "derived authority: keeping a doubted creation undoes a deletion",
        file: "crates/identity/src/merge/creation.rs",
        from: "get(key).iter().all(|side| side.value.is_some())",
        to: "get(key).iter().any(|side| side.value.is_some())",
        caught_by: DERIVED,
    },
];
