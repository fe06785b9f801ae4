//! Plants bugs in a copy of the source, to prove that the `jepsen` checkers can fail.
//!
//! The environment variable `PLANTED_BUG` switches one bug on, so one build serves all of them.
//! `jepsen/planted-bugs` builds the copy and runs the scenarios.
//!
//! **Invariants.** The checkout is only read, so no shipped binary contains a planted bug.

use std::collections::BTreeMap;

use crate::{
    mutate::Copy,
    workspace::{Error, Workspace},
};

struct Bug {
    name: &'static str,
    scenario: &'static str,
    /// The checker that must report an anomaly.
    checker: &'static str,
    /// A file, an expression that occurs in it once, and the faulty expression.
    edits: &'static [(&'static str, &'static str, &'static str)],
}

const DISPATCH: &str = "crates/server/src/service/dispatch.rs";
const JOURNAL: &str = "crates/node/src/feed/journal.rs";
const REPLAY: &str = "crates/server/src/commands/backup/archive/replay.rs";

const BUGS: &[Bug] = &[
    Bug {
        name: "reply-before-sync",
        scenario: "power-loss",
        checker: "durability",
        edits: &[
            (
                "crates/server/src/engine/handle/task.rs",
                "self.held.entry(self.applied_lsn)",
                "self.held.entry(0)",
            ),
            // A lazy commit widens the window from about a millisecond.
            (
                "crates/store/src/journal.rs",
                "to_pages(commit, changes)",
                "std::thread::sleep(std::time::Duration::from_millis(60)); \
                 to_pages(commit, changes)",
            ),
        ],
    },
    Bug {
        name: "sync-skipped",
        scenario: "power-loss",
        // The store detects the loss, and the node refuses to start.
        checker: "recovery",
        edits: &[("crates/store/src/journal.rs", "written.and_then(|()| self.sync())", "written")],
    },
    Bug {
        name: "segment-skipped",
        scenario: "archive",
        checker: "archive",
        edits: &[
            // The contents select the segment, so that no other writer's copy fills the gap.
            (
                REPLAY,
                "transactions.iter().all(|transaction| self.apply(transaction))",
                "transactions.iter().any(|it| it.dot.counter % 200 == 0) \
                 || transactions.iter().all(|it| self.apply(it))",
            ),
            // Otherwise the restore notices the gap, and fails.
            (REPLAY, "lag(&target, vector)", "0"),
        ],
    },
    Bug {
        name: "wait-skips-a-node",
        scenario: "partitions",
        checker: "waits",
        edits: &[(
            "crates/replication/src/scope.rs",
            "Self { needed: nodes.len(), nodes }",
            "Self { needed: nodes.len().max(2) - 1, nodes }",
        )],
    },
    Bug {
        name: "add-wins-membership",
        scenario: "partitions",
        checker: "races",
        edits: &[(
            "crates/identity/src/authz/effective.rs",
            "is_member && identity.can_act(group)",
            "(is_member || matches!(edge, Term::Never)) && identity.can_act(group)",
        )],
    },
    Bug {
        name: "doubts-too-little",
        scenario: "ordinary-work",
        checker: "races",
        edits: &[(
            "crates/identity/src/merge/doubt/recheck.rs",
            "self.denies.or(&self.fails)",
            "self.fails",
        )],
    },
    Bug {
        name: "doubts-too-much",
        scenario: "ordinary-work",
        checker: "work",
        edits: &[("crates/identity/src/merge/seal.rs", "key.len() > KEY_BYTES_MAX", "true")],
    },
    Bug {
        name: "missed-removal-lost",
        scenario: "removals",
        checker: "removals",
        edits: &[(
            "crates/identity/src/command/missed_removal.rs",
            "let removal = error.is_not_found()",
            "let removal = false",
        )],
    },
    Bug {
        name: "rejection-undoes-deletion",
        scenario: "decisions",
        checker: "decisions",
        edits: &[(
            "crates/identity/src/resolution/cause/reject.rs",
            "agreed(sound(identity, key))?.flatten()",
            "{ let it = agreed(sound(identity, key))?.flatten(); if true { return Ok(it) } it }",
        )],
    },
    Bug {
        name: "lease-never-expires",
        scenario: "leases",
        checker: "freshness",
        edits: &[("crates/node/src/freshness.rs", "age_ms < lease_ms", "true")],
    },
    Bug {
        name: "token-ignored",
        scenario: "delay",
        checker: "tokens",
        edits: &[(
            DISPATCH,
            "core.reached(token, REACH_WITHIN).await.map_err(|error| Error::from(error).api)",
            "Ok(())",
        )],
    },
    Bug {
        name: "dependencies-ignored",
        scenario: "partitions",
        checker: "causal",
        edits: &[
            (
                "crates/crdt/src/state.rs",
                "dot.counter - 1 != applied || !dominates(&self.vector, deps)",
                "dot.counter - 1 != applied",
            ),
            (
                "crates/replication/src/log.rs",
                "crdt::dominates(&self.applied, deps)",
                "deps.get(&dot.actor) <= self.applied.get(&dot.actor)",
            ),
        ],
    },
    Bug {
        name: "last-arrival-wins",
        scenario: "delay",
        checker: "convergence",
        edits: &[("crates/crdt/src/state.rs", "covers(deps, &old.dot) || old.dot == dot", "true")],
    },
    Bug {
        name: "inactive-key-works",
        scenario: "steady",
        checker: "revocation",
        edits: &[(
            "crates/identity/src/credentials/credential.rs",
            "is_certain && active && can_act",
            "is_certain && can_act",
        )],
    },
    Bug {
        name: "doubted-issue-stands",
        scenario: "partitions",
        checker: "offboarding",
        edits: &[(
            "crates/identity/src/authority/mod.rs",
            "identity.doubts().view(key).is_none()",
            "true",
        )],
    },
    Bug {
        name: "grant-ends-only-by-removal",
        scenario: "partitions",
        checker: "grants",
        edits: &[(
            "crates/identity/src/authz/profile.rs",
            "prepared.ends.is_some_and(|ends| now < ends)",
            "prepared.ends.is_some()",
        )],
    },
    Bug {
        name: "session-outlasts-grant",
        scenario: "partitions",
        checker: "grants",
        edits: &[(
            "crates/identity/src/authority/needs.rs",
            "self.0.first().map(|need| need.ends)",
            "None",
        )],
    },
    Bug {
        name: "feed-resumes-by-position",
        scenario: "partitions",
        checker: "feed",
        edits: &[(
            JOURNAL,
            "self.entries.partition_point(|(entry, _)| entry.is_known_to(cursor))",
            "self.entries.partition_point(|(entry, _)| { \
             entry.is_known_to(cursor) || !dominates(&entry.decode().0.vector, cursor.seen()) })",
        )],
    },
    Bug {
        name: "feed-newest-first",
        scenario: "steady",
        checker: "feed",
        edits: &[(
            JOURNAL,
            "Page { is_complete: true, ..page }",
            "page.events.reverse(); Page { is_complete: true, ..page }",
        )],
    },
    Bug {
        name: "lost-name-confirmed",
        scenario: "delay",
        checker: "names",
        edits: &[("crates/identity/src/merge/name_claims/verdict.rs", "lost.is_empty()", "true")],
    },
    Bug {
        name: "alias-delete-unchecked",
        scenario: "steady",
        checker: "linearizable",
        edits: &[(
            "crates/node/src/control/account.rs",
            "account.alias.as_ref().is_none_or(|known| known.as_str() != alias)",
            "false",
        )],
    },
    Bug {
        name: "writes-need-all-writers",
        scenario: "kill",
        checker: "availability",
        edits: &[(
            DISPATCH,
            "request.until.latest",
            "request.until.latest || matches!(call, Call::Command(_))",
        )],
    },
];

/// Copies the checkout to `mutate/tree` in the target directory, and plants every bug there.
/// Returns a line for each bug, with its name, scenario and checker.
///
/// # Errors
/// When the copy cannot be made, or an edit does not match the source.
pub fn run(workspace: &Workspace) -> Result<Vec<String>, Error> {
    let copy = Copy::of(workspace)?;
    for (file, text) in edited_files(workspace)? {
        copy.write(file, &text)?;
    }
    Ok(BUGS.iter().map(|bug| [bug.name, bug.scenario, bug.checker].join(" ")).collect())
}

pub(crate) fn edited_files(workspace: &Workspace) -> Result<BTreeMap<&'static str, String>, Error> {
    let mut files = BTreeMap::new();
    for bug in BUGS {
        let is_on =
            format!("std::env::var(\"PLANTED_BUG\").is_ok_and(|bug| bug == {:?})", bug.name);
        for (file, correct, faulty) in bug.edits {
            let text = files.entry(*file).or_insert(workspace.text(file)?.unwrap_or_default());
            if text.matches(correct).count() != 1 {
                let source = std::io::Error::other(format!("`{correct}` must occur once"));
                return Err(Error::Write { path: (*file).to_owned(), source });
            }
            let choice = format!("if {is_on} {{ {faulty} }} else {{ {correct} }}");
            *text = text.replace(correct, &format!("std::convert::identity({choice})"));
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_bug_can_be_planted() {
        super::edited_files(&crate::Workspace::here()).unwrap();
        for (_, from, _) in super::BUGS.iter().flat_map(|bug| bug.edits) {
            assert!(!from.ends_with(';'), "an edit must replace an expression: {from}");
        }
    }
}
