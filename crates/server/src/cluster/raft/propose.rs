//! Takes a command to the leader, wherever that is.
//!
//! **Invariants.** A command without a request id is sent again only if no leader has taken it.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use rpc::{client, v1::fleet_client::FleetClient};
use tokio::time::Instant;
use tonic::{Code, Request, Response, Status};
use wire::{Message as _, v1};

use super::{
    COMMAND_BYTES_MAX, ControlMachine, ControlPlane, ProposeError, network::limited, node, service,
    types::RaftId, votes,
};

/// How long a leader that fell waits for the next one to settle what it wrote.
const FALLEN_LEADER_GRACE: Duration = Duration::from_secs(1);
/// How long to wait for news of the leader before a command is asked for again.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(200);

impl<M: ControlMachine> ControlPlane<M> {
    /// Has a command applied, here or by way of the leader, within `limit`.
    ///
    /// # Errors
    /// When it was not answered; [`ProposeError`] says whether it may still take effect.
    pub async fn propose(
        &self,
        command: &v1::ControlCommand,
        limit: Duration,
    ) -> Result<v1::ControlReply, ProposeError> {
        let bytes = command.encode_to_vec();
        if bytes.len() > COMMAND_BYTES_MAX {
            return Err(ProposeError::TooLarge { found: bytes.len() });
        }
        let deadline = Instant::now() + limit;
        let mut metrics = self.local.raft.metrics();
        let mut unconfirmed = false;
        loop {
            drop(metrics.borrow_and_update());
            let leader = self.leader().map(RaftId::from);
            let asked = match leader {
                _ if self.is_follower() => self.ask_around(command, deadline).await,
                Some(leader) if leader == self.me => {
                    self.write_as_leader(bytes.clone(), deadline).await
                }
                Some(leader) if !self.is_stalled() => self.ask(leader, command, deadline).await,
                Some(_) | None => self.ask_around(command, deadline).await,
            };
            match asked {
                Err(ProposeError::NoLeader) => {}
                Err(ProposeError::Unknown) if !command.request_id.is_empty() => unconfirmed = true,
                answered => return answered,
            }
            // Whoever was asked does not lead, or does not say: an election tells more.
            let again = deadline.min(Instant::now() + ASK_AGAIN_AFTER);
            let news = async {
                if metrics.changed().await.is_err() || self.is_follower() {
                    tokio::time::sleep_until(again).await;
                }
            };
            let _either = tokio::time::timeout_at(again, news).await;
            if !self.metrics().running {
                return Err(ProposeError::Stopped);
            }
            if Instant::now() >= deadline {
                return Err(if unconfirmed {
                    ProposeError::Unknown
                } else {
                    ProposeError::NoLeader
                });
            }
        }
    }

    /// Passes on the command of a read replica that may propose it.
    pub(crate) async fn propose_for(
        &self,
        replica: u32,
        command: &v1::ControlCommand,
    ) -> Result<Response<v1::ProposeReply>, Status> {
        if !self.budgets.take(replica, Instant::now().into()) {
            return Err(service::too_often());
        }
        service::reply_to(self.propose(command, self.call_timeout()).await)
    }

    /// Writes a command here. A leader that falls while it waits may never be told: whoever leads
    /// next either commits the entry or replaces it, and may not reach this node.
    async fn write_as_leader(
        &self,
        command: Vec<u8>,
        deadline: Instant,
    ) -> Result<v1::ControlReply, ProposeError> {
        let fallen = self.fallen(self.me);
        tokio::select! {
            written = self.local.write(command) => written,
            () = fallen => Err(ProposeError::Unknown),
            () = tokio::time::sleep_until(deadline) => Err(ProposeError::Unknown),
        }
    }

    /// Asks every other node, the likely leaders first. A node that has moved or closed its
    /// listener hears of no new leader, but must still announce its address or leave.
    async fn ask_around(
        &self,
        command: &v1::ControlCommand,
        deadline: Instant,
    ) -> Result<v1::ControlReply, ProposeError> {
        let mut others: Vec<RaftId> = if self.is_follower() {
            self.state.borrow().members().iter().map(|it| RaftId::from(it.node)).collect()
        } else {
            let metrics = self.local.raft.metrics();
            let metrics = metrics.borrow_watched();
            let nodes = metrics.membership_config.nodes();
            nodes.map(|(id, _)| *id).filter(|id| *id != self.me).collect()
        };
        let (leader, voters) = (self.leader(), self.metrics().voters);
        others.sort_by_key(|id| (!voters.contains(&node(*id)), leader == Some(node(*id))));
        if self.is_follower() {
            // Any writer passes a replica's command on, so the connected ones come first.
            let reports = self.follower.reports.borrow();
            others.sort_by_key(|id| reports.get(&node(*id)).is_none_or(|it| it.is_stalled));
        }
        for other in others {
            match self.ask(other, command, deadline).await {
                Err(ProposeError::NoLeader) => {}
                answered => return answered,
            }
        }
        Err(ProposeError::NoLeader)
    }

    /// Asks another node, which should lead, to write a command.
    async fn ask(
        &self,
        leader: RaftId,
        command: &v1::ControlCommand,
        deadline: Instant,
    ) -> Result<v1::ControlReply, ProposeError> {
        let address = (self.network.addresses)(leader).or_else(|| {
            let metrics = self.local.raft.metrics();
            let metrics = metrics.borrow_watched();
            // This node refuses the entries of a removed leader that has lost its vote.
            let listed = metrics.membership_config.get_node(&leader);
            listed.filter(|_| votes(&metrics, node(leader))).map(|it| it.address.clone())
        });
        let target = self.network.target(leader, address.ok_or(ProposeError::NoLeader)?);
        // Connected first: as long as nothing was sent, nothing can take effect.
        let connect_by = deadline.min(Instant::now() + self.call_timeout());
        let channel = tokio::time::timeout_at(connect_by, client::connect(&target)).await;
        let Ok(Ok(channel)) = channel else { return Err(ProposeError::NoLeader) };
        let request = Request::new(v1::ProposeRequest { command: Some(command.clone()) });
        let call = async {
            if self.is_follower() {
                FleetClient::new(channel).propose(request).await
            } else {
                limited(channel).propose(request).await
            }
        };
        let fallen = self.fallen(leader);
        let answered = tokio::select! {
            answered = tokio::time::timeout_at(deadline, call) => answered,
            // Worth asking the next leader only if it can tell that it was asked before.
            () = fallen, if !command.request_id.is_empty() => return Err(ProposeError::Unknown),
        };
        match answered {
            Ok(Ok(reply)) => reply.into_inner().reply.ok_or(ProposeError::Unknown),
            Ok(Err(status)) if status.code() == Code::FailedPrecondition => {
                Err(ProposeError::NoLeader)
            }
            Ok(Err(status)) if status.code() == Code::PermissionDenied => {
                Err(ProposeError::Forbidden)
            }
            Ok(Err(_)) | Err(_) => Err(ProposeError::Unknown),
        }
    }

    /// Returns shortly after this node has stopped taking `leader` for the leader.
    async fn fallen(&self, leader: RaftId) {
        if self.is_follower() {
            // The writer that passes a command on answers within this time.
            tokio::time::sleep(self.call_timeout()).await;
        } else {
            let mut metrics = self.local.raft.metrics();
            drop(metrics.wait_until(|metrics| metrics.current_leader != Some(leader)).await);
        }
        tokio::time::sleep(FALLEN_LEADER_GRACE).await;
    }
}
