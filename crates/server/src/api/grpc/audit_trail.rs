//! `AuditTrail`: the calls between nodes behind a cluster-wide `LookupEvents`.
//!
//! **Invariants.** A replica's certificate reads no trail.

use std::sync::Arc;

use aws_api::audit::trail::Lookup;
use model::AccountId;
use rpc::v1::audit_trail_server::{AuditTrail, AuditTrailServer};
use tonic::{Request, Response, Status};
use wire::v1;

use super::{Guard, counted, peer::member};
use crate::{
    api::edge::forwarded::{ForwardedHandler, drop_client_claims},
    audit::Audit,
};

pub(super) fn server(
    guard: Arc<Guard>,
    lookups: Arc<dyn ForwardedHandler>,
) -> AuditTrailServer<Service> {
    AuditTrailServer::new(Service { guard, lookups })
}

pub(super) struct Service {
    guard: Arc<Guard>,
    lookups: Arc<dyn ForwardedHandler>,
}

impl Service {
    fn audit(&self) -> Result<&Audit, Status> {
        let off = || Status::failed_precondition("the audit trail is turned off");
        self.guard.audit.as_deref().ok_or_else(off)
    }
}

#[tonic::async_trait]
impl AuditTrail for Service {
    async fn search_trail(
        &self,
        request: Request<v1::SearchTrailRequest>,
    ) -> Result<Response<v1::SearchTrailReply>, Status> {
        counted(&self.guard, "SearchTrail", async {
            if member(&self.guard, &request)?.role != node::Role::Writer {
                return Err(Status::permission_denied("only writers may search a trail"));
            }
            let v1::SearchTrailRequest { account, lookup, from } = request.into_inner();
            let (Some(account), Ok(lookup), Some(from)) =
                (AccountId::from_number(account), Lookup::parse(lookup.as_bytes()), from)
            else {
                return Err(Status::invalid_argument("`account`, `lookup` or `from` is invalid"));
            };
            let reply = self.audit()?.searcher.clone().search(account, lookup, from.into()).await;
            reply.map_err(|_| Status::failed_precondition("the audit trail is unreadable"))
        })
        .await
    }

    async fn forward_lookup(
        &self,
        request: Request<v1::ConsoleRequest>,
    ) -> Result<Response<v1::ConsoleResponse>, Status> {
        counted(&self.guard, "ForwardLookup", async {
            member(&self.guard, &request)?;
            let mut request = request.into_inner();
            drop_client_claims(&mut request);
            self.guard.check_writer()?;
            self.audit()?;
            Ok(self.lookups.serve_forwarded(request).await?)
        })
        .await
    }
}
