//! Finds the client of a gRPC call that came through a trusted proxy.

use rpc::peer::Client;
use tonic::{Request, Status};

use crate::api::listener::{FORWARDED_FOR, Proxies};

/// Adds the [`Client`] to a call that has forwarding headers.
pub(super) fn find_client(proxies: &Proxies, mut call: Request<()>) -> Result<Request<()>, Status> {
    let headers: &http::HeaderMap = call.metadata().as_ref();
    let has_scheme = headers.contains_key("x-forwarded-proto");
    let is_forwarded = has_scheme || headers.contains_key(FORWARDED_FOR);
    let Some(peer) = call.remote_addr().filter(|_| is_forwarded) else { return Ok(call) };
    let peer = peer.ip().to_canonical();
    let address = proxies.source(peer, headers).ok_or_else(|| {
        Status::invalid_argument("x-forwarded-for has an entry that is no IP address")
    })?;
    // A gateway may name its own address without a scheme, and this listener always uses TLS.
    let secure = !has_scheme || proxies.secure(peer, headers).unwrap_or(true);
    call.extensions_mut().insert(Client { address, secure });
    Ok(call)
}
