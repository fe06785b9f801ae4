//! Changes of the leader, and the logs that they leave behind.

use openraft::{EntryPayload, raft::AppendEntriesRequest};

use super::{
    super::{
        ControlMachine as _,
        incoming::Incoming,
        messages::{Piece, PieceReply},
        types::{Entry, Vote, log_id},
    },
    cluster::{Cluster, LIMIT, Toy, create_account, done},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_lead_goes_to_the_voter_that_accepts_it() {
    let cluster = Cluster::new(5);
    let nodes = cluster.form(5).await;
    let leader = nodes.iter().find(|node| node.plane.leader() == Some(node.node)).unwrap();
    let term = leader.plane.metrics().term;
    nodes.iter().for_each(|node| node.plane.decline_lead(true));
    assert!(!leader.plane.hand_over().await);
    assert_eq!(leader.plane.propose(&create_account(10), LIMIT).await, done());

    let willing = nodes.iter().find(|node| node.node != leader.node).unwrap();
    willing.plane.decline_lead(false);
    assert!(leader.plane.hand_over().await);
    assert_eq!(leader.plane.propose(&create_account(11), LIMIT).await, done());
    let after = willing.plane.metrics();
    assert_eq!((after.leader, after.term), (Some(willing.node), term + 1));
    for node in nodes {
        node.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_replaces_a_shorter_log_of_a_later_term() {
    let cluster = Cluster::new(1);
    let node = cluster.start(1).await;
    let local = &node.plane.local;
    let append = async |vote, prev_log_id, ids: &[_]| {
        let blank = |id: &_| Entry { log_id: *id, payload: EntryPayload::Blank };
        let entries = ids.iter().map(blank).collect();
        let rpc = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit: None };
        local.raft.append_entries(rpc).await.unwrap()
    };
    let lost = [log_id(3, 2, 0), log_id(5, 3, 1), log_id(5, 3, 2)];
    assert_eq!(append(Vote::new_committed(5, 3), None, &lost).await, Ok(Some(lost[2])));

    let (vote, end, next) = (Vote::new_committed(7, 2), log_id(3, 2, 20), log_id(7, 2, 21));
    let piece = Piece {
        vote,
        last_log_id: Some(end),
        last_membership: Default::default(),
        transfer: String::new(),
        offset: 0,
        data: Toy::default().snapshot(),
        is_last: true,
    };
    assert_eq!(Incoming::default().receive(local, piece).await.unwrap(), PieceReply::Taken(vote));
    assert_eq!(append(vote, Some(end), &[next]).await, Ok(Some(next)));
    node.kill().await;
}
