//! The `Plans` service: filters for an application's database.

use std::sync::Arc;

use rpc::v1::plans_server::{Plans, PlansServer};
use tonic::{Request, Response, Status};
use wire::v1;

use super::{Guard, counted, requester};
use crate::{
    api::edge::{
        check_messages,
        plan_messages::{self, Options},
    },
    authz::checks::{Checks, Refusal},
};

pub(super) struct PlanCalls {
    guard: Arc<Guard>,
    checks: Arc<Checks>,
}

pub(super) fn server(guard: Arc<Guard>, checks: Arc<Checks>) -> PlansServer<PlanCalls> {
    PlansServer::new(PlanCalls { guard, checks })
}

#[tonic::async_trait]
impl Plans for PlanCalls {
    async fn plan(
        &self,
        request: Request<v1::PlanRequest>,
    ) -> Result<Response<v1::PlanReply>, Status> {
        counted(&self.guard, "Plan", async {
            let requester = requester(&self.guard, &request)?;
            let v1::PlanRequest {
                check,
                columns,
                types,
                absent,
                dialect,
                first_parameter,
                relations,
            } = request.into_inner();
            let check = check.ok_or_else(|| Status::invalid_argument("`check` is required"))?;
            let check = check_messages::check(check).map_err(Refusal::from)?;
            let options = Options {
                columns: Vec::from_iter(columns),
                types: Vec::from_iter(types),
                relations: Vec::from_iter(relations),
                absent,
                dialect: Some(dialect).filter(|name| !name.is_empty()),
                first_parameter: Some(first_parameter).filter(|first| *first != 0),
            };
            Ok(plan_messages::answer(&self.checks, &requester, check, options).await?)
        })
        .await
    }
}
