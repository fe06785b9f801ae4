//! The `Propagation` service.
//!
//! **Invariants.** The last event of a stream is its outcome. A disconnection cancels the wait.

use std::{cmp::Ordering, sync::Arc};

use rpc::v1::propagation_server::Propagation;
use tonic::{Request, Status};
use wire::v1::{self, compare_tokens_reply::Order as WireOrder, wait_event::Event};

use super::{Guard, Reply, events::Events, serve};
use crate::service::waits;

/// The service.
pub struct Propagations {
    guard: Arc<Guard>,
}

impl Propagations {
    /// Returns the service.
    pub fn new(guard: Arc<Guard>) -> Self {
        Self { guard }
    }
}

#[tonic::async_trait]
impl Propagation for Propagations {
    type WaitForPropagationStream = Events<v1::WaitEvent>;

    async fn wait_for_propagation(
        &self,
        request: Request<v1::WaitRequest>,
    ) -> Reply<Self::WaitForPropagationStream> {
        serve(&self.guard, "WaitForPropagation", request, |call, message| async move {
            waits::begin(call, &message).await.map(report)
        })
        .await
    }

    async fn compare_tokens(
        &self,
        request: Request<v1::CompareTokensRequest>,
    ) -> Reply<v1::CompareTokensReply> {
        serve(&self.guard, "CompareTokens", request, |call, message| async move {
            let order = waits::compare(call, &message.one, &message.other).await?;
            Ok(v1::CompareTokensReply { order: wire_order(order).into() })
        })
        .await
    }
}

fn report(wait: waits::Begun) -> Events<v1::WaitEvent> {
    Events::spawn(|events| async move {
        let message = |event| v1::WaitEvent { event: Some(event) };
        let outcome = wait.finish(|nodes| events.send(Ok(message(Event::Progress(nodes))))).await;
        let last = outcome.map(Event::Outcome).map(message).map_err(Status::from);
        let _disconnected = events.send(last).await;
    })
}

fn wire_order(order: Option<Ordering>) -> WireOrder {
    match order {
        Some(Ordering::Equal) => WireOrder::Equal,
        Some(Ordering::Less) => WireOrder::Before,
        Some(Ordering::Greater) => WireOrder::After,
        None => WireOrder::Concurrent,
    }
}
