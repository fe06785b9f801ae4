//! Clusters: what survives whom, who is heard, what is applied once.

mod cluster;
mod lead;
mod storage;

use std::{
    path::Path,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use rpc::{
    client::{self, ServerName, Target, Trust},
    tls,
    v1::raft_client::RaftClient,
};
use store::Store;
use tonic::Code;
use wire::{
    Message as _,
    v1::{
        self, ControlCommand, ControlRefusal, RaftMessage, RosterEntry,
        control_command::Command as C, control_reply::Reply as R,
    },
};

use self::cluster::{
    CLUSTER, Cluster, LIMIT, TIMING, command, create_account, done, store_identity,
};
use super::{ControlPlane, ProposeError, RaftRole, Start, types::RaftMetrics};
use crate::{cluster::control::Rules, crypto::pki::to_pem};

/// A control plane of one node, with the rules.
async fn with_rules(cluster: &Cluster) -> (Store, ControlPlane<Rules>) {
    let store = Store::create(&cluster.dir.path().join("rules"), store_identity(1)).unwrap();
    let plane = ControlPlane::start(Start {
        node: 1,
        cluster_id: CLUSTER.to_owned(),
        ca_certificate: cluster.authority.certificate().to_vec(),
        identity: cluster.identities[&1].clone(),
        store: store.handle(),
        machine: Rules::default(),
        timing: TIMING,
    });
    let plane = plane.await.unwrap();
    plane.bootstrap("host:1").await.unwrap();
    (store, plane)
}

fn rules_entry(number: u8) -> RosterEntry {
    RosterEntry {
        role: v1::Role::Writer.into(),
        grpc_address: format!("host:{number}"),
        certificate: format!("{number:064x}"),
        ..RosterEntry::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_at_once_one_has_the_token_and_one_the_alias() {
    let cluster = Cluster::new(1);
    let (store, plane) = with_rules(&cluster).await;
    let data_key = v1::DataKey { id: 1, nonce: vec![0; 12], sealed_key: vec![0; 48] };
    let key_ring =
        v1::KeyRing { data_keys: vec![data_key], token_mac_key: vec![5; 32], current: 1 };
    let init = v1::InitCluster {
        cluster_id: CLUSTER.to_owned(),
        key_ring: Some(key_ring),
        first_node: Some(rules_entry(1)),
        ..v1::InitCluster::default()
    };
    let token = v1::CreateJoinToken {
        authority: Vec::new(),
        hash: vec![9; 32],
        role: v1::Role::Writer.into(),
        expires_ms: 10,
    };
    let propose = async |command_: C| {
        let reply = plane.propose(&command(command_), LIMIT).await.unwrap();
        reply.reply.unwrap()
    };
    let began = propose(C::InitCluster(init)).await;
    assert!(matches!(began, R::Added(_)), "{began:?}");
    let accounts = [1, 2].map(|account| v1::CreateAccount { account, created_ms: 1 });
    for set_up in [C::CreateJoinToken(token)].into_iter().chain(accounts.map(C::CreateAccount)) {
        assert_eq!(Some(propose(set_up).await), done().unwrap().reply);
    }

    let add = |number| {
        let entry = Some(rules_entry(number));
        propose(C::AddNode(v1::AddNode {
            token_hash: vec![9; 32],
            entry,
            now_ms: 1,
            admission: Vec::new(),
        }))
    };
    let replies = tokio::join!(add(2), add(3));
    let (first, second) = replies;
    let refused = R::Refused(ControlRefusal::TokenUnknown.into());
    let one = [&first, &second].into_iter().filter(|reply| matches!(reply, R::Added(_))).count();
    assert_eq!(one, 1, "{first:?} {second:?}");
    assert!(first == refused || second == refused, "{first:?} {second:?}");

    let alias = |account| propose(C::SetAlias(v1::SetAlias { account, alias: "acme".to_owned() }));
    let (first, second) = tokio::join!(alias(1), alias(2));
    let refused = R::Refused(ControlRefusal::AliasTaken.into());
    let one = [&first, &second].into_iter().filter(|reply| matches!(reply, R::Done(_))).count();
    assert_eq!(one, 1, "{first:?} {second:?}");
    assert!(first == refused || second == refused, "{first:?} {second:?}");
    plane.shutdown().await;
    store.close().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_survives_its_leader_and_keeps_its_state_on_disk() {
    let cluster = Cluster::new(3);
    let mut nodes = cluster.form(3).await;
    let leader = nodes[0].plane.leader().unwrap();
    let follower = nodes.iter().find(|node| node.node != leader).unwrap();
    assert_eq!(follower.plane.propose(&create_account(10), LIMIT).await, done());
    let refused = follower.plane.propose(&create_account(10), LIMIT).await.unwrap();
    assert_eq!(refused.reply, Some(R::Refused(ControlRefusal::AccountExists.into())));
    for node in &nodes {
        node.until_accounts(&[10]).await;
    }

    let at = nodes.iter().position(|node| node.node == leader).unwrap();
    nodes.remove(at).kill().await;
    assert_eq!(nodes[0].plane.propose(&create_account(11), LIMIT).await, done());
    for node in &nodes {
        node.until_accounts(&[10, 11]).await;
        node.until(|metrics| metrics.leader.is_some_and(|now| now != leader)).await;
    }

    let back = cluster.restart(leader).await;
    back.until_accounts(&[10, 11]).await;
    nodes.push(back);

    let last = nodes.remove(0);
    for node in nodes {
        node.kill().await;
    }
    let alone = last.plane.propose(&create_account(12), Duration::from_secs(1)).await;
    assert!(matches!(alone, Err(ProposeError::NoLeader | ProposeError::Unknown)), "{alone:?}");
    last.until_accounts(&[10, 11]).await;
    let last_node = last.node;
    last.kill().await;

    let again = cluster.start(last_node).await;
    again.until_accounts(&[10, 11]).await;
    again.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_lost_its_followers_is_not_shown_as_one() {
    let cluster = Cluster::new(2);
    let nodes = cluster.form(2).await;
    let at = nodes[0].plane.leader().unwrap();
    let (leads, follows): (Vec<_>, Vec<_>) = nodes.into_iter().partition(|node| node.node == at);
    for node in follows {
        node.kill().await;
    }
    for node in leads {
        node.until(|metrics| metrics.leader.is_none()).await;
        node.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_far_behind_gets_a_snapshot_and_keeps_it() {
    let cluster = Cluster::new(2);
    let first = cluster.form(1).await.remove(0);
    for account in 0..20 {
        assert_eq!(first.plane.propose(&create_account(account), LIMIT).await, done());
    }
    let raft = &first.plane.local.raft;
    let index = first.plane.metrics().applied_index;
    raft.trigger().snapshot().await.unwrap();
    let taken =
        |metrics: &RaftMetrics| metrics.snapshot.is_some_and(|log_id| log_id.index >= index);
    raft.wait(Some(LIMIT)).metrics(taken, "the snapshot is taken").await.unwrap();
    raft.trigger().purge_log(index).await.unwrap();
    let purged = |metrics: &RaftMetrics| metrics.purged.is_some_and(|log_id| log_id.index >= index);
    raft.wait(Some(LIMIT)).metrics(purged, "the log is purged").await.unwrap();

    let accounts: Vec<u64> = (0..20).collect();
    let second = cluster.start(2).await;
    first.join(&second, v1::Role::Writer).await;
    second.until_accounts(&accounts).await;
    second.until(|metrics| metrics.voters == [1, 2]).await;
    let state = second.plane.watch().borrow().clone();
    second.kill().await;
    first.kill().await;

    let alone = cluster.start(2).await;
    alone.until_accounts(&accounts).await;
    assert_eq!(alone.plane.watch().borrow().0.accounts, state.0.accounts);
    alone.kill().await;
    let first = cluster.start(1).await;
    first.until_accounts(&accounts).await;
    first.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_with_an_older_copy_of_its_directory_does_not_end_its_leader() {
    let cluster = Cluster::new(3);
    let mut nodes = cluster.form(3).await;
    let (second, first) = (nodes.remove(1), &nodes[0]);
    assert_eq!(first.plane.propose(&create_account(10), LIMIT).await, done());
    second.until_accounts(&[10]).await;
    second.kill().await;
    let [directory, copy] = ["2", "copy"].map(|name| cluster.dir.path().join(name));
    copy_files(&directory, &copy);

    let second = cluster.restart(2).await;
    for account in [11, 12] {
        assert_eq!(first.plane.propose(&create_account(account), LIMIT).await, done());
    }
    second.until_accounts(&[10, 11, 12]).await;
    second.kill().await;
    std::fs::remove_dir_all(&directory).unwrap();
    std::fs::rename(&copy, &directory).unwrap();

    let second = cluster.restart(2).await;
    second.until_accounts(&[10, 11, 12]).await;
    assert_eq!(first.plane.propose(&create_account(13), LIMIT).await, done());
    second.until_accounts(&[10, 11, 12, 13]).await;
    for node in nodes.into_iter().chain([second]) {
        node.kill().await;
    }
}

/// The configuration in the data of an earlier release lists the replicas.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_sends_nothing_to_a_replica_in_its_configuration() {
    let cluster = Cluster::new(3);
    let first = cluster.form(1).await.remove(0);
    let (replica, writer) = (cluster.start(2).await, cluster.start(3).await);
    first.join(&replica, v1::Role::Replica).await;
    first.until(|metrics| metrics.learners == [2]).await;
    first.join(&writer, v1::Role::Writer).await;
    assert_eq!(first.plane.propose(&create_account(10), LIMIT).await, done());
    writer.until_accounts(&[10]).await;
    assert_eq!(replica.plane.metrics().last_index, 0);
    for node in [replica, writer, first] {
        node.kill().await;
    }
}

fn copy_files(from: &Path, to: &Path) {
    std::fs::create_dir(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        let to = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_files(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_leaves_the_roster_leaves_raft_even_if_it_leads() {
    let cluster = Cluster::new(3);
    let nodes = cluster.form(3).await;
    let remove = command(C::RemoveNode(v1::RemoveNode { node: 1, epoch: 0 }));
    assert_eq!(nodes[1].plane.propose(&remove, LIMIT).await, done());
    for node in &nodes[1..] {
        node.until(|metrics| metrics.voters == [2, 3] && metrics.learners.is_empty()).await;
    }
    assert_eq!(nodes[2].plane.propose(&create_account(5), LIMIT).await, done());
    for node in nodes {
        node.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_voters_the_one_that_leads_can_be_removed() {
    for is_lead_declined in [false, true] {
        remove_the_leader_of_two(is_lead_declined).await;
    }
}

async fn remove_the_leader_of_two(is_lead_declined: bool) {
    let cluster = Cluster::new(2);
    let nodes = cluster.form(2).await;
    let leader = nodes[0].plane.leader().unwrap();
    let (stays, leaves): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| node.node != leader);
    stays[0].plane.decline_lead(is_lead_declined);
    let remove = command(C::RemoveNode(v1::RemoveNode { node: leader, epoch: 0 }));
    assert_eq!(stays[0].plane.propose(&remove, LIMIT).await, done());
    tokio::time::timeout(LIMIT, stays[0].plane.until_without(leader)).await.unwrap();
    assert!(is_lead_declined || stays[0].plane.local.leads(), "the successor removes the leader");
    assert_eq!(stays[0].plane.propose(&create_account(5), LIMIT).await, done());
    let refused = leaves[0].plane.propose(&create_account(6), Duration::from_secs(1)).await;
    assert!(refused.is_err(), "{refused:?}");
    for node in nodes {
        node.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_nodes_of_the_roster_are_heard() {
    let cluster = Cluster::new(2);
    let node = cluster.start(1).await;
    let ask = async |identity: Option<tls::Identity>| {
        let target = Target {
            address: node.address.clone(),
            trust: Trust::Ca(to_pem(cluster.authority.certificate())),
            name: ServerName::AnyNode,
            identity,
        };
        let channel = client::connect(&target).await.unwrap();
        let status = RaftClient::new(channel).vote(RaftMessage::default()).await.unwrap_err();
        status.code()
    };
    let second = cluster.identities[&2].clone();
    assert_eq!(ask(None).await, Code::Unauthenticated);
    assert_eq!(ask(Some(second.clone())).await, Code::InvalidArgument, "heard, and malformed");
    let part = |part| {
        let mut peers = cluster.peers.lock().unwrap();
        peers.values_mut().filter(|caller| caller.node == 2).for_each(|caller| caller.part = part);
    };
    part(RaftRole::Learner);
    assert_eq!(ask(Some(second.clone())).await, Code::PermissionDenied, "a replica never leads");
    cluster.peers.lock().unwrap().retain(|_, caller| caller.node != 2);
    assert_eq!(ask(Some(second)).await, Code::Unauthenticated, "removed from the roster");
    node.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_over_the_limit_is_refused() {
    let cluster = Cluster::new(1);
    let node = cluster.form(1).await.remove(0);
    let alias = |characters: usize| {
        let alias = "a".repeat(characters);
        command(C::SetAlias(v1::SetAlias { account: 0, alias }))
    };
    let overhead = alias(60_000).encode_to_vec().len() - 60_000;
    let max = super::COMMAND_BYTES_MAX - overhead;
    assert!(node.plane.propose(&alias(max), LIMIT).await.is_ok());
    let refused = node.plane.propose(&alias(max + 1), LIMIT).await;
    assert_eq!(refused, Err(ProposeError::TooLarge { found: super::COMMAND_BYTES_MAX + 1 }));
    node.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_whose_answer_is_lost_is_applied_once() {
    let cluster = Cluster::new(3);
    let mut nodes = cluster.form(3).await;
    let leader = nodes[0].plane.leader().unwrap();
    let leader = nodes.remove(nodes.iter().position(|node| node.node == leader).unwrap());
    let asked = |byte: u8, account: u64| ControlCommand {
        request_id: vec![byte; 16],
        ..create_account(account)
    };
    leader.lose.store(2, Ordering::SeqCst);
    assert_eq!(nodes[0].plane.propose(&asked(1, 10), LIMIT).await, done());
    assert_eq!(leader.lose.load(Ordering::SeqCst), 0, "the answer was lost twice");
    leader.lose.store(1, Ordering::SeqCst);
    let unnamed = nodes[0].plane.propose(&create_account(11), LIMIT).await;
    assert_eq!(unnamed, Err(ProposeError::Unknown), "asked once without a request id");

    leader.lose.store(usize::MAX, Ordering::SeqCst);
    let plane = Arc::clone(&nodes[0].plane);
    let proposed = tokio::spawn(async move { plane.propose(&asked(2, 12), LIMIT).await });
    nodes[1].until_accounts(&[10, 11, 12]).await;
    leader.kill().await;
    assert_eq!(proposed.await.unwrap(), done(), "the next leader knows what was answered");
    for node in &nodes {
        node.until_accounts(&[10, 11, 12]).await;
    }
    for node in nodes {
        node.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_takes_only_what_the_caller_may_propose() {
    let cluster = Cluster::new(2);
    let nodes = cluster.form(2).await;
    let leader = nodes[0].plane.leader().unwrap();
    let follower = nodes.iter().find(|node| node.node != leader).unwrap();
    let init = command(C::InitCluster(v1::InitCluster::default()));
    let refused = follower.plane.propose(&init, LIMIT).await;
    assert_eq!(refused, Err(ProposeError::Forbidden));
    for node in nodes {
        node.kill().await;
    }
}
