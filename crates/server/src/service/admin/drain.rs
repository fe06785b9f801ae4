//! Drains this node, or puts it back. The listener has verified the node's own certificate.

use serde_json::json;
use wire::v1;

use crate::{
    cluster::rotation,
    service::{
        Call, Error,
        call::{Operation, Permission, WRIT},
    },
};

pub(crate) async fn drain(
    call: Call,
    v1::DrainRequest { resume }: v1::DrainRequest,
) -> Result<v1::DrainReply, Error> {
    let node = call.guard.cluster.local.node;
    let parameters = json!({ "node": node, "resume": resume });
    let body = move |call: Call| async move {
        let leads = rotation::set_drained(&call.guard.cluster, !resume).await;
        Ok(v1::DrainReply { node, leads: leads.map_err(Error::unavailable)? })
    };
    call.change(Operation::new(WRIT, "Drain", Permission::InBody, parameters), body).await
}
