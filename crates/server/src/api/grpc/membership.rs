//! The service `Member`, for nodes.

use std::sync::Arc;

use crdt::{Dot, NodeId};
use node::Role;
use rpc::v1::member_server::Member;
use store::StoreHandle;
use tonic::{Request, Status};
use wire::v1;

use super::{Guard, Reply, counted, peer::member, status};
use crate::{
    authz::check::Requester,
    cluster::archive,
    cluster::membership::{
        departure, location,
        unshared::{self, LISTED_BYTES_MAX, LISTED_MAX},
    },
    config,
    engine::starts,
    service::{
        Call,
        admin::{drain, emergency},
    },
};

pub(crate) struct MembershipCalls {
    pub(crate) guard: Arc<Guard>,
    pub(crate) store: StoreHandle,
    /// This node's advertised address.
    pub(crate) grpc_address: String,
}

impl MembershipCalls {
    /// Starts a call that only the operator of this node's machine may make.
    fn own_call<T>(&self, request: &Request<T>) -> Result<Call, Status> {
        if member(&self.guard, request)?.node.0 != self.guard.cluster.local.node {
            let why = "this call needs the called node's own certificate: check --endpoint";
            return Err(Status::permission_denied(why));
        }
        Ok(Call::new(&self.guard, Requester::Own))
    }
}

#[tonic::async_trait]
impl Member for MembershipCalls {
    async fn locate(&self, request: Request<v1::LocateRequest>) -> Reply<v1::LocateReply> {
        counted(&self.guard, "Locate", async {
            let (cluster, caller) = (&self.guard.cluster, member(&self.guard, &request)?);
            location::record(cluster, caller.node, &request.get_ref().grpc_address);
            let (rules, moves) = (cluster.rules(), cluster.control.moves());
            let writers =
                rules.0.writers().map(|it| moves.resolve(it.node.0, it.grpc_address.clone()));
            let (node, grpc_address) = (cluster.local.node, self.grpc_address.clone());
            Ok(v1::LocateReply { node, grpc_address, writers: writers.collect() })
        })
        .await
    }

    async fn report_stop(
        &self,
        request: Request<v1::ReportStopRequest>,
    ) -> Reply<v1::ReportStopReply> {
        counted(&self.guard, "ReportStop", async {
            let (cluster, rules) = (&self.guard.cluster, self.guard.cluster.rules());
            let node = rpc::peer::certified_node(&request).map(NodeId);
            let own = node::Incarnation(request.get_ref().incarnation);
            let node = node.filter(|node| {
                rules.0.is_removed(*node) || own.is_superseded_by(rules.0.incarnation_of(*node))
            });
            let node =
                node.ok_or_else(|| Status::permission_denied("the caller is not removed"))?;
            if let Some(entry) = rules.0.entry_ended_by(node, own) {
                departure::note_stopped(cluster, entry.0).await.map_err(status)?;
            }
            Ok(v1::ReportStopReply {})
        })
        .await
    }

    async fn drain(&self, request: Request<v1::DrainRequest>) -> Reply<v1::DrainReply> {
        counted(&self.guard, "Drain", async {
            drain::drain(self.own_call(&request)?, request.into_inner()).await.map_err(status)
        })
        .await
    }

    async fn serve_stale(
        &self,
        request: Request<v1::ServeStaleRequest>,
    ) -> Reply<v1::ServeStaleReply> {
        counted(&self.guard, "ServeStale", async {
            let call = self.own_call(&request)?;
            emergency::serve_stale(call, request.into_inner()).await.map_err(status)
        })
        .await
    }

    async fn flush_archive(
        &self,
        request: Request<v1::FlushArchiveRequest>,
    ) -> Reply<v1::FlushArchiveReply> {
        counted(&self.guard, "FlushArchive", async {
            member(&self.guard, &request)?;
            archive::wait::here(&self.guard.cluster, request.get_ref()).await
        })
        .await
    }

    async fn list_starts(
        &self,
        request: Request<v1::ListStartsRequest>,
    ) -> Reply<v1::ListStartsReply> {
        counted(&self.guard, "ListStarts", async {
            member(&self.guard, &request)?;
            let data_dir = self.guard.cluster.data_dir.clone();
            let read = tokio::task::spawn_blocking(move || starts::load(&data_dir)).await;
            read.map_err(|_| Status::unavailable("the node is stopping"))
        })
        .await
    }

    async fn read_transactions(
        &self,
        request: Request<v1::ReadTransactionsRequest>,
    ) -> Reply<v1::ReadTransactionsReply> {
        counted(&self.guard, "ReadTransactions", async {
            if member(&self.guard, &request)?.role != Role::Writer {
                return Err(Status::permission_denied("only writers may ask this"));
            }
            let v1::ReadTransactionsRequest { origin, after } = *request.get_ref();
            let lsns = self.guard.cluster.core.peek(|node| {
                node.lsns_after(NodeId(origin), after).take(LISTED_MAX).collect::<Vec<_>>()
            });
            let (lsns, store) = (lsns.map_err(status)?, self.store.clone());
            let read = tokio::task::spawn_blocking(move || read(&store, &lsns)).await;
            let mut transactions = read.map_err(|_| Status::unavailable("the node is stopping"))?;
            let cluster = &self.guard.cluster;
            if transactions.is_empty() && cluster.local.role == config::Role::Writer {
                transactions = unshared::relay(cluster, Dot::new(NodeId(origin), after)).await;
            }
            Ok(v1::ReadTransactionsReply { transactions })
        })
        .await
    }
}

/// Reads records up to the size limit, or up to the first one that the log lacks.
fn read(store: &StoreHandle, lsns: &[u64]) -> Vec<Vec<u8>> {
    let mut bytes = 0;
    let records = lsns.iter().map_while(|lsn| {
        let room = LISTED_BYTES_MAX.checked_sub(bytes)?;
        let (_, record) = store.read_log(*lsn, 1, room).ok()?.into_iter().next()?;
        bytes += record.len();
        Some(record.to_vec())
    });
    records.collect()
}
