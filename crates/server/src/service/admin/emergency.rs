//! Starts and ends an emergency at this node. The listener has verified the node's own certificate.

use node::Node;
use serde_json::json;
use wire::v1;

use crate::{
    cluster::freshness::emergency,
    service::{
        Call, Error,
        call::{Operation, Permission, WRIT},
    },
};

const DURATION_MS_MAX: u64 = 7 * 86_400_000;
const REASON_BYTES_MAX: usize = 1024;

pub(crate) async fn serve_stale(
    call: Call,
    v1::ServeStaleRequest { duration_ms, reason }: v1::ServeStaleRequest,
) -> Result<v1::ServeStaleReply, Error> {
    if duration_ms > DURATION_MS_MAX {
        return Err(Error::invalid("an emergency lasts at most 7 days: repeat it to extend it"));
    }
    if reason.len() > REASON_BYTES_MAX {
        return Err(Error::invalid(format!("the reason has at most {REASON_BYTES_MAX} bytes")));
    }
    let node = call.guard.cluster.local.node;
    let parameters = json!({ "node": node, "durationMs": duration_ms, "reason": reason });
    let body = move |call: Call| async move {
        let (cluster, core) = (&call.guard.cluster, &call.guard.cluster.core);
        if duration_ms > 0 && !core.peek(Node::serves)? {
            return Err(Error::precondition(
                "this node has no usable state: it is joining, moved, under repair, outdated or \
                 removed",
            ));
        }
        let until = emergency::set(cluster, duration_ms).await.map_err(Error::unavailable)?;
        let staleness_ms = core.peek(|own| own.reported_staleness_ms(core.now()))?;
        Ok(v1::ServeStaleReply { node, until_ms: until.ms(), staleness_ms })
    };
    call.change(Operation::new(WRIT, "ServeStale", Permission::InBody, parameters), body).await
}
