//! Finds the client of a gRPC call that came through a trusted proxy.

use rpc::peer::Client;
use tonic::{Request, Status};

use crate::api::listener::{Proxies, Sender};

/// Adds the [`Client`] to a call that has forwarding headers.
pub(super) fn find_client(proxies: &Proxies, mut call: Request<()>) -> Result<Request<()>, Status> {
    let headers: &http::HeaderMap = call.metadata().as_ref();
    let has_scheme = headers.contains_key("x-forwarded-proto");
    let Some(peer) = call.remote_addr() else { return Ok(call) };
    let peer = peer.ip().to_canonical();
    let Sender { address, is_proxy } = proxies.source(peer, headers).ok_or_else(|| {
        Status::invalid_argument("x-forwarded-for has an entry that is no IP address")
    })?;
    if address == peer && !is_proxy && !has_scheme {
        return Ok(call);
    }
    // A gateway may name its own address without a scheme, and this listener always uses TLS.
    let secure = !has_scheme || proxies.secure(peer, headers).unwrap_or(true);
    call.extensions_mut().insert(Client { address, is_proxy, secure });
    Ok(call)
}
