//! The gRPC service `Fleet` of a writer.
//!
//! **Invariants.** Only a member that is a read replica may call. Its views end with its removal.

use std::{sync::Arc, time::Duration};

use crdt::NodeId;
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use node::{Role, control::may_propose};
use rpc::v1::fleet_server::{Fleet, FleetServer};
use tokio::time::{Instant, sleep_until};
use tonic::{Request, Response, Status, Streaming};
use wire::v1;

use super::{followers::Follower, tunnel};
use crate::{cluster::Cluster, runtime::shutdown::Stop};

/// The least time between two requests of a follower. Each can cost a list of all members.
const REQUEST_EVERY: Duration = Duration::from_millis(100);

pub(crate) struct FleetCalls {
    cluster: Arc<Cluster>,
    stop: Stop,
}

type Replies<T> = BoxStream<'static, Result<T, Status>>;

impl FleetCalls {
    pub(crate) fn server(cluster: Arc<Cluster>, stop: Stop) -> FleetServer<Self> {
        FleetServer::new(Self { cluster, stop }).max_decoding_message_size(2 * tunnel::PIECE_BYTES)
    }

    fn replica<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let caller = rpc::peer::identify(request, |it| self.cluster.member(it).ok()?)?;
        if self.cluster.local.role == crate::config::Role::Replica || caller.role != Role::Replica {
            return Err(Status::permission_denied("only a read replica calls this, at a writer"));
        }
        Ok(caller.node)
    }

    fn until_stop<T: Send + 'static>(
        &self,
        replies: BoxStream<'static, T>,
    ) -> Response<Replies<T>> {
        let mut stop = self.stop.clone();
        Response::new(replies.take_until(async move { stop.stopped().await }).map(Ok).boxed())
    }
}

#[tonic::async_trait]
impl Fleet for FleetCalls {
    type FollowStream = Replies<v1::FollowEvent>;
    type TunnelStream = Replies<v1::TunnelData>;

    async fn follow(
        &self,
        request: Request<Streaming<v1::FollowRequest>>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        let (node, mut requests) = (self.replica(&request)?, request.into_inner());
        let first = requests.message().await?.unwrap_or_default();
        let mut follower = Follower::new(self.cluster.clone(), node);
        follower.set_wish(first.with_fleet);
        let call = Call { follower, requests, next_at: Instant::now() };
        let events = stream::unfold(call, async |mut call| Some((call.next_event().await?, call)));
        Ok(self.until_stop(events.boxed()))
    }

    async fn propose(
        &self,
        request: Request<v1::ProposeRequest>,
    ) -> Result<Response<v1::ProposeReply>, Status> {
        let (node, rules) = (self.replica(&request)?, self.cluster.rules());
        let command = request.into_inner().command.unwrap_or_default();
        let entry =
            rules.0.node(node).ok_or_else(|| Status::permission_denied("it was removed"))?;
        may_propose(entry, &command).map_err(|why| Status::permission_denied(why.to_string()))?;
        self.cluster.control.propose_for(node.0, &command).await
    }

    async fn tunnel(
        &self,
        request: Request<Streaming<v1::TunnelData>>,
    ) -> Result<Response<Self::TunnelStream>, Status> {
        let (node, mut inbound) = (self.replica(&request)?, request.into_inner());
        let id = inbound.message().await?.unwrap_or_default().tunnel;
        let outbound = self.cluster.followers.tunnels.accept(node, id, inbound);
        Ok(self
            .until_stop(outbound.ok_or_else(|| Status::not_found("no call awaits this tunnel"))?))
    }
}

struct Call {
    follower: Follower,
    requests: Streaming<v1::FollowRequest>,
    next_at: Instant,
}

impl Call {
    async fn next_event(&mut self) -> Option<v1::FollowEvent> {
        loop {
            // The view with its own removal is the last that a replica gets.
            if self.follower.knows_of_removal() {
                return None;
            }
            if let Some(event) = self.follower.news() {
                return Some(event);
            }
            let request = async {
                sleep_until(self.next_at).await;
                self.requests.message().await
            };
            tokio::select! {
                () = self.follower.wake.notified() => {}
                request = request => {
                    self.follower.set_wish(request.ok()??.with_fleet);
                    self.next_at = Instant::now() + REQUEST_EVERY;
                }
                // The queue closes when a newer stream of this replica takes its place.
                id = self.follower.tunnels.recv() => {
                    return Some(v1::FollowEvent { tunnel: Some(id?), ..Default::default() });
                }
            }
        }
    }
}
