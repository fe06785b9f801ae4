//! The HTTP endpoints in front of a development cluster's nodes.
//!
//! **Invariants.** Every answer comes from a real node. An endpoint sends each call once, with its
//! own `Host` and path, which the signature covers.

pub(super) mod other_services;
mod route;

use std::{io, sync::Arc};

use aws_api::ApiError;
use bytes::Bytes;
use futures_util::{TryStreamExt as _, future::join_all};
use http::{Request, Response, header, request::Parts};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as _, Incoming};
use hyper_util::rt::TokioIo;
use rpc::bodies::Bodies;
use server::{
    api::listener::{Client, Handler, Limits, StreamedBody},
    commands::dev_support::{body_error, detached, refusal, serve_http},
    runtime::shutdown,
};
use tokio::net::{TcpListener, TcpStream};

pub(super) use self::route::Route;
use self::{other_services::OtherService, route::Router};
use super::{
    DevError, Place,
    layout::WATCHED,
    nodes::Nodes,
    stale::{Call, Class, Observer},
};

/// Names the node that answered, by its number.
const NODE_HEADER: &str = "x-writ-dev-node";

pub(super) struct Endpoints(Vec<(Arc<TcpListener>, Arc<Endpoint>)>);

#[derive(Clone)]
struct Endpoint {
    nodes: Arc<Nodes>,
    router: Arc<Router>,
    /// The node that gets every call; `None` for the shared endpoint.
    only: Option<Place>,
    observer: Option<Arc<Observer>>,
    bodies: Arc<Bodies>,
}

impl Endpoints {
    /// Binds the shared endpoint, if the cluster has one. With an observer, each node gets one too.
    pub(super) async fn bind(
        nodes: &Arc<Nodes>,
        route: Route,
        observer: Option<&Arc<Observer>>,
    ) -> Result<Self, DevError> {
        let shared = Endpoint {
            nodes: nodes.clone(),
            router: Arc::new(Router::new(nodes.clone(), route)),
            only: None,
            observer: observer.cloned(),
            bodies: Arc::new(Bodies::new(Limits::default().bodies)),
        };
        let mut wanted =
            Vec::from_iter(nodes.layout.shared_endpoint().map(|address| (address, None)));
        for place in nodes.select(|_, _| observer.is_some()) {
            wanted.push((nodes.layout.address(&place, WATCHED), Some(place)));
        }
        let mut all = Vec::new();
        for (address, only) in wanted {
            let port = TcpListener::bind(&address).await;
            let port = port.map_err(|error| DevError::Listen(address, error))?;
            all.push((Arc::new(port), Arc::new(Endpoint { only, ..shared.clone() })));
        }
        Ok(Self(all))
    }

    /// Serves until the future is dropped.
    pub(super) async fn serve(&self) {
        let ((_stopper, stop), mut all) = (shutdown::pair(), Vec::new());
        for (port, endpoint) in self.0.clone() {
            all.push(serve_http(port, endpoint, stop.clone()));
        }
        join_all(all).await;
        std::future::pending().await
    }
}

impl Handler for Endpoint {
    async fn handle(&self, client: Client, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let (parts, body) = request.into_parts();
        let answer = async {
            let held = self.bodies.read(client.address.ip(), body).await;
            if let Some(service) = OtherService::of(&parts) {
                self.observer.as_ref().inspect(|observer| observer.note(service.advice()));
                return Ok(service.refusal(&parts));
            }
            let held = held.map_err(|error| body_error(error, self.bodies.limits()))?;
            // As at a node, the call goes on if the client hangs up.
            let passed = detached(self.clone().pass(client, parts.clone(), held.bytes.clone()));
            passed.await.map_err(|error| ApiError::service_unavailable(error.to_string()))?
        };
        answer.await.unwrap_or_else(|error| refusal(&parts, &error, &error))
    }
}

impl Endpoint {
    async fn pass(
        self,
        client: Client,
        parts: Parts,
        body: Bytes,
    ) -> Result<Response<Full<Bytes>>, ApiError> {
        let call = Call::read(&client, &parts, &body);
        if let Some(observer) = &self.observer {
            observer.await_poll(&call).await;
        }
        let place = if self.only.is_some() { self.only } else { self.router.choose(&call).await };
        let place =
            place.ok_or_else(|| ApiError::service_unavailable("every node is down or starting"))?;
        let mut state = self.nodes.state.subscribe();
        drop(state.wait_for(|state| !state.paused.contains(&place.number)).await);
        let class = call.class;
        if class == Class::Other {
            self.nodes.start_timing(&[place]).await;
        }
        let watched = match self.observer.as_ref().filter(|_| class != Class::Other) {
            Some(observer) => Some(observer.begin(call, place).await),
            None => None,
        };
        let failed = |error: io::Error| {
            ApiError::service_unavailable(format!("node {} does not answer: {error}", place.number))
        };
        let response = send(self.nodes.layout.address(&place, 0), parts, body).await;
        let (mut head, body) = response.map_err(failed)?.into_parts();
        head.headers.insert(NODE_HEADER, place.number.into());
        if body.size_hint().exact().is_none() {
            let mut response = Response::from_parts(head, Full::default());
            let pieces = body.into_data_stream().map_err(io::Error::other);
            StreamedBody::attach_fallible(&mut response, pieces);
            return Ok(response);
        }
        let body = body.collect().await.map_err(io::Error::other).map_err(failed)?.to_bytes();
        if self.only.is_none() && class == Class::Write && head.status.is_success() {
            self.router.written(place).await;
        }
        if let Some(watched) = watched {
            watched.end(&head, body.clone()).await;
        }
        Ok(Response::from_parts(head, Full::from(body)))
    }
}

/// Uses a new connection, so that a restarted node never fails a call on an old one.
async fn send(address: String, mut parts: Parts, body: Bytes) -> io::Result<Response<Incoming>> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(io::Error::other)?;
    // The task ends with the response's body.
    tokio::spawn(connection);
    parts.headers.remove(header::TRANSFER_ENCODING);
    sender.send_request(Request::from_parts(parts, Full::new(body))).await.map_err(io::Error::other)
}
