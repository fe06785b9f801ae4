//! Mutations of the leases, the waits and the barrier: one for each rule of the models in `spec`.
//!
//! **Must not know:** how they are carried out.

use crate::mutate::Mutation;

/// The simulator's plan for a rule.
macro_rules! plan {
    ($rule:literal) => {
        concat!("-p sim --test sim counterexamples::", $rule)
    };
}

pub(super) const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "a reply counts before its transactions have arrived",
        file: "crates/replication/src/freshness.rs",
        from: "dominates(self.log.durable(), vector)",
        to: "dominates(vector, vector)",
        caught_by: plan!("reply_needs_data"),
    },
    Mutation {
        name: "a reply counts before its roster has arrived",
        file: "crates/replication/src/freshness.rs",
        from: "proof.epoch <= self.roster.epoch",
        to: "proof.epoch < u64::MAX",
        caught_by: plan!("reply_needs_roster"),
    },
    Mutation {
        name: "a newcomer renews leases",
        file: "crates/replication/src/heartbeat.rs",
        from: "is_echo && !newcomer",
        to: "is_echo",
        caught_by: plan!("newcomer_is_no_witness"),
    },
    Mutation {
        name: "a newcomer serves as soon as it is active",
        file: "crates/node/src/joining.rs",
        from: "is_some_and(|own| newcomer.may_serve(",
        to: "is_some_and(|own| own.epoch > 0 || newcomer.may_serve(",
        caught_by: plan!("newcomer_catches_up"),
    },
    Mutation {
        name: "a wait's timer starts although one writer lacks the change",
        file: "crates/replication/src/lease.rs",
        from: "(copies == writers)",
        to: "(copies + 1 >= writers)",
        caught_by: plan!("timer_needs_all_writers"),
    },
    Mutation {
        name: "a wait ignores a writer's newer roster",
        file: "crates/replication/src/wait.rs",
        from: "filter(|(_, epoch)| *epoch > self.roster.epoch)",
        to: "filter(|(_, epoch)| *epoch == u64::MAX)",
        caught_by: plan!("wait_needs_newest_roster"),
    },
    Mutation {
        name: "a wait's timers outlive a change of the writers",
        file: "crates/replication/src/lease.rs",
        from: "self.waits.restart_fencing();",
        to: "",
        caught_by: plan!("timers_restart"),
    },
    Mutation {
        name: "a wait fences a replica that follows a removed writer",
        file: "crates/replication/src/lease.rs",
        from: "epoch < removal)",
        to: "epoch < removal.min(1))",
        caught_by: plan!("follower_is_not_fenced"),
    },
    Mutation {
        name: "a removed node's last lease starts before the writers know of the removal",
        file: "crates/replication/src/lease.rs",
        from: "self.progress_of(writer).epoch >= epoch",
        to: "self.progress_of(writer).epoch >= epoch.min(1)",
        caught_by: plan!("stop_needs_witnesses"),
    },
    Mutation {
        name: "a writer without its lease renews a replica's",
        file: "crates/node/src/freshness.rs",
        from: "Echoes::Writers",
        to: "Echoes::All",
        caught_by: plan!("witness_needs_lease"),
    },
    Mutation {
        name: "a writer without its lease replies to no writer",
        file: "crates/node/src/freshness.rs",
        from: "Echoes::Writers",
        to: "Echoes::None",
        caught_by: plan!("writers_renew_each_other"),
    },
    Mutation {
        name: "a minority renews a lease that needs a majority",
        file: "crates/replication/src/freshness.rs",
        from: "writers / 2 + 1",
        to: "(writers / 2).max(1)",
        caught_by: plan!("proof_needs_majority"),
    },
    Mutation {
        name: "a wait's timer starts at a minority",
        file: "crates/replication/src/lease.rs",
        from: "2 * copies > writers",
        to: "2 * (copies + 1) > writers",
        caught_by: plan!("timer_needs_majority"),
    },
    Mutation {
        name: "a reply under earlier writers counts for a majority",
        file: "crates/replication/src/freshness.rs",
        from: "proof.epoch >= self.renewals.writers_epoch",
        to: "proof.epoch > 0",
        caught_by: plan!("reply_needs_current_writers"),
    },
    Mutation {
        name: "the writers change twice in a row",
        file: "crates/node/src/control/lease.rs",
        from: ".synced_epoch >= self.writers_epoch",
        to: ".synced_epoch < u64::MAX",
        caught_by: plan!("writers_change_one_at_a_time"),
    },
    Mutation {
        name: "a new writer starts without a lease",
        file: "crates/node/src/control/roster.rs",
        from: "self.start_majority_lease(node);",
        to: "",
        caught_by: plan!("new_node_needs_majority"),
    },
    Mutation {
        name: "a restart with other settings ends a recorded lease",
        file: "crates/node/src/freshness.rs",
        from: ".min(limit_ms(self.control.lease(self.me).enforced_ms))",
        to: "",
        caught_by: plan!("recorded_terms_bind"),
    },
    Mutation {
        name: "Raft promises a lease that its node has not read",
        file: "crates/node/src/control/lease.rs",
        from: "insert(node, *lease)",
        to: "insert(node, v1::Lease { promised_ms: lease.enforced_ms, ..*lease })",
        caught_by: plan!("enforce_before_promise"),
    },
    Mutation {
        name: "a node ends its lease without a proof",
        file: "crates/node/src/freshness/terms.rs",
        from: "!self.has_proof_since(self.lease_witnesses(), own_epoch)",
        to: "own_epoch == 0",
        caught_by: plan!("proof_before_loosening"),
    },
    Mutation {
        name: "Raft accepts a late step of a lease",
        file: "crates/node/src/control/lease.rs",
        from: "(entry.epoch..=self.epoch)",
        to: "(0..=self.epoch)",
        caught_by: plan!("late_step_is_refused"),
    },
    Mutation {
        name: "a proof by earlier writers counts under new terms",
        file: "crates/replication/src/lease.rs",
        from: "self.confirm_freshness();",
        to: "",
        caught_by: plan!("old_proof_needs_old_terms"),
    },
    Mutation {
        name: "a replica skips a change of the writers",
        file: "crates/replication/src/fleet.rs",
        from: "(1..=self.roster.epoch).contains",
        to: "(1..=u64::MAX).contains",
        caught_by: plan!("skip_needs_shared_epoch"),
    },
    Mutation {
        name: "a replica's wait omits the other replicas",
        file: "crates/replication/src/wait.rs",
        from: "(self.knows_fleet() || !self.needs_fleet(request))",
        to: "(self.knows_fleet() || request.deadline_ms > 0)",
        caught_by: plan!("wait_needs_fleet"),
    },
    Mutation {
        name: "a transaction that one member has is stable",
        file: "crates/replication/src/stability.rs",
        from: "crdt::meet(&durable);",
        to: "cut.clone();",
        caught_by: plan!("stable_needs_every_member"),
    },
    Mutation {
        name: "a transaction in memory is stable",
        file: "crates/replication/src/stability.rs",
        from: "durable.push(progress.durable);",
        to: "durable.push(progress.received);",
        caught_by: plan!("stable_needs_disk"),
    },
    Mutation {
        name: "the cut omits the transactions in memory",
        file: "crates/replication/src/stability.rs",
        from: "join(&mut cut, &progress.received);",
        to: "",
        caught_by: plan!("cut_covers_memory"),
    },
    Mutation {
        name: "a report from before a removal counts for a barrier",
        file: "crates/replication/src/stability.rs",
        from: "if progress.epoch < self.shared_epoch() {",
        to: "if progress.epoch > epoch {",
        caught_by: plan!("report_needs_roster"),
    },
    Mutation {
        name: "Raft accepts a barrier from an earlier roster",
        file: "crates/node/src/control/barrier.rs",
        from: "!self.has_writers_of(*epoch)",
        to: "*epoch > self.epoch",
        caught_by: plan!("barrier_needs_roster"),
    },
    Mutation {
        name: "a removed node's stream stays open",
        file: "crates/replication/src/stream.rs",
        from: "in gone.map(",
        to: "in gone.take(0).map(",
        caught_by: plan!("removed_node_is_refused"),
    },
    Mutation {
        name: "a new writer writes before it has caught up",
        file: "crates/node/src/standing.rs",
        from: "behind || self.is_mending() || self.is_outdated() || is_unsettled",
        to: "behind && self.is_mending()",
        caught_by: plan!("writer_needs_stable"),
    },
    Mutation {
        name: "a node collects before it has the cut",
        file: "crates/node/src/node.rs",
        from: ".collect(self.control.barrier())",
        to: ".collect(&crdt::Barrier {
                cut: VersionVector::new(), ..self.control.barrier().clone() })",
        caught_by: plan!("collection_needs_cut"),
    },
    Mutation {
        name: "a cut stays that only a removed node had",
        file: "crates/node/src/control/barrier.rs",
        from: "cut.get(&node) < newest.cut.get(&node)",
        to: "cut.get(&node) > newest.cut.get(&node)",
        caught_by: plan!("lost_cut_is_replaced"),
    },
    Mutation {
        name: "a barrier waits for an absent replica",
        file: "crates/replication/src/stability.rs",
        from: "!self.is_replica(*node)",
        to: "self.roster.has(*node)",
        caught_by: plan!("stable_omits_replicas"),
    },
    Mutation {
        name: "a replica takes a snapshot from after its control state",
        file: "crates/node/src/snapshot.rs",
        from: "state.collected() > barrier.number",
        to: "state.collected() == u64::MAX",
        caught_by: plan!("snapshot_needs_barrier"),
    },
    Mutation {
        name: "a replica merges a removed writer's lost writes with a snapshot",
        file: "crates/node/src/snapshot.rs",
        from: "*seq > known",
        to: "*seq > known.max(u64::MAX - 1)",
        caught_by: plan!("merge_needs_cut"),
    },
    Mutation {
        name: "a copy serves before Raft has recorded it",
        file: "crates/node/src/incarnation.rs",
        from: "self.claim == Claim::Presumed",
        to: "self.claim != Claim::Accepted",
        caught_by: plan!("copy_needs_record"),
    },
    Mutation {
        name: "waits forget the process that a copy succeeds",
        file: "crates/node/src/control/take_over.rs",
        from: "Predecessor::Unspecified => true",
        to: "Predecessor::Unspecified => false",
        caught_by: plan!("earlier_process_departs"),
    },
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Workspace;

    #[test]
    fn each_rule_of_the_models_has_one_mutation_and_one_plan() {
        let rules = Vec::from_iter(spec::Rule::ALL.iter().map(|rule| rule.name()));
        let mutated = MUTATIONS.iter().map(|it| it.caught_by.strip_prefix(plan!("")).unwrap());
        assert_eq!(Vec::from_iter(mutated), rules);
        let plans = Workspace::here().text("crates/sim/tests/sim/counterexamples.rs");
        let plans = plans.unwrap().unwrap();
        let planned = plans.split("#[test]\nfn ").skip(1).filter_map(|it| it.split('(').next());
        assert_eq!(Vec::from_iter(planned), rules);
    }
}
