//! Mutations of the rules that close races of names, credentials and imports.

use crate::mutate::Mutation;

const DECLARED: &str = "crates/identity/src/merge/doubt/declared.rs";
const CLOSED: &str = "-p identity --test it race::closed::";

pub(super) const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "a reused name does not depend on the call that freed it",
        file: DECLARED,
        from: "needs(Marker::FreedName(account, id, name))",
        to: "needs_id(None)",
        caught_by: "-p identity --test it race::histories_that_once_widened",
    },
    Mutation {
        name: "a deletion does not depend on the removal of a boundary or a profile's role",
        file: DECLARED,
        from: "changes(Marker::Cleared(id), Gives)",
        to: "Meaning::default()",
        caught_by: CLOSED,
    },
    Mutation {
        name: "concurrent uploads of one key both count",
        file: DECLARED,
        from: "changes(claimed, MayTake)",
        to: "changes(claimed, Gives)",
        caught_by: CLOSED,
    },
    Mutation {
        name: "an upload does not depend on the deletion of its earlier copy",
        file: DECLARED,
        from: "changes(Marker::Exclusive(id, value), Gives)",
        to: "Meaning::default()",
        caught_by: CLOSED,
    },
    Mutation {
        name: "an import leaves a concurrent addition in effect",
        file: "crates/identity/src/merge/doubt/replace.rs",
        from: "[(addition, import), (import, addition)]",
        to: "[(import, addition)]",
        caught_by: CLOSED,
    },
    Mutation {
        name: "an import does not depend on its groups and policies",
        file: "crates/identity/src/import/edit.rs",
        from: "self.writes.declare(id, Fact::Exists);",
        to: "",
        caught_by: CLOSED,
    },
    Mutation {
        name: "a session keeps the origin of a concurrently removed context provider",
        file: "crates/identity/src/sts/federation.rs",
        from: "false => session.origin.is_empty(),",
        to: "false => true,",
        caught_by: CLOSED,
    },
    Mutation {
        name: "a sign-in outlasts a concurrently enabled MFA device",
        file: DECLARED,
        from: "Marker::NewMfa(id), MayTake",
        to: "Marker::NewMfa(id), Gives",
        caught_by: CLOSED,
    },
    Mutation {
        name: "a session outlasts a concurrent sign-out everywhere",
        file: "crates/identity/src/console/session.rs",
        from: "SIGN_OUT.key_of(account, id, &self.everywhere))\n",
        to: "SIGN_OUT.key_of(account, id, &self.id))\n",
        caught_by: CLOSED,
    },
];
