//! Serves the console at a read replica by forwarding each request to a writer.
//!
//! **Invariants.** The replica gets no key, so it cannot open or forge a cookie. It sends a request
//! to one writer only, so a failure never repeats a change.

use std::time::Duration;

use http_body_util::{BodyExt as _, Full};
use identity::RequestContext;
use rpc::v1::{console_client::ConsoleClient, peer_client::PeerClient};
use tokio::time::timeout;
use tonic::transport::Channel;
use web_console::Failure;
use wire::v1;

use super::{Console, REGION, render::HttpResponse, visit::Visit};
use crate::{
    api::edge::forwarded::{self, ForwardedHandler},
    service::{Error, call::detached},
};

/// The time that a writer has to show that it serves.
const PROBE_WITHIN: Duration = Duration::from_secs(3);
const RESPONSE_WITHIN: Duration = Duration::from_secs(60);
/// The credential report of 100,000 users fits.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

impl Console {
    /// Runs at the replica.
    pub(super) async fn forward(
        &self,
        visit: &Visit,
        body: &[u8],
    ) -> Result<HttpResponse, Failure> {
        let channel = self.serving_writer().await.ok_or_else(|| {
            Failure::new(503, "The console needs a writer, and this read replica cannot reach one.")
        })?;
        let request = forwarded::encode(&visit.head, &visit.context, body);
        let mut client = ConsoleClient::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX);
        let lost = || {
            Failure::new(503, "The writer did not answer. It may have made the requested change.")
        };
        let reply = timeout(RESPONSE_WITHIN, client.forward(request)).await.map_err(|_| lost())?;
        if reply.as_ref().is_err_and(|status| status.code() == tonic::Code::Unimplemented) {
            return Err(Failure::new(503, "The console is available once all nodes are upgraded."));
        }
        if reply.as_ref().is_err_and(|status| status.code() == tonic::Code::PermissionDenied) {
            return Err(Failure::new(
                403,
                "This replica is limited. Open the console at a writer.",
            ));
        }
        let v1::ConsoleResponse { status, headers, body } = reply.map_err(|_| lost())?.into_inner();
        let response = http::Response::builder().status(u16::try_from(status).unwrap_or(0));
        let response = headers.into_iter().fold(response, |it, one| it.header(one.name, one.value));
        response.body(Full::from(body)).map_err(|_| lost())
    }

    async fn serving_writer(&self) -> Option<Channel> {
        for (writer, channel) in self.writers.active_channels(&self.services.cluster) {
            // Only a serving node answers `Members`.
            let mut peer = PeerClient::new(channel.clone());
            if let Ok(Ok(_)) = timeout(PROBE_WITHIN, peer.members(v1::MembersRequest {})).await {
                return Some(channel);
            }
            self.writers.keep(|other| *other != writer);
        }
        None
    }
}

#[tonic::async_trait]
impl ForwardedHandler for Console {
    async fn serve_forwarded(
        &self,
        request: v1::ConsoleRequest,
    ) -> Result<v1::ConsoleResponse, Error> {
        let (head, context, body) = forwarded::decode(request)?;
        let context = RequestContext { region: REGION.to_owned(), ..context };
        let (console, visit) = (self.clone(), Visit::new(self.services.clone(), context, head));
        let response = detached(async move { console.respond(visit, Ok(&body)).await });
        let (head, body) = response.await?.into_parts();
        let Ok(body) = body.collect().await;
        Ok(v1::ConsoleResponse {
            status: head.status.as_u16().into(),
            headers: forwarded::encode_headers(&head.headers),
            body: body.to_bytes().into(),
        })
    }
}
