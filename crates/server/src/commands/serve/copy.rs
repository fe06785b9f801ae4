//! Throwaway copies of a writer, with which `writ dev run` learns how a state answers a request.
//!
//! **Invariants.** A copy has no port, peer, audit trail or usage task. Its Raft has no members.
//! So no request to it changes the cluster.
//!
//! The public functions box their futures, so that the calling crate does not compile them again.

use std::{convert::Infallible, error::Error, sync::Arc};

use bytes::Bytes;
use crdt::NodeId;
use futures_util::future::BoxFuture;
use http::Request;
use http_body_util::{BodyExt as _, Full};
use hyper::{client, server, service::service_fn};
use hyper_util::rt::TokioIo;
use identity::Identity;
use node::{ControlState, Input, Node};
use store::{Committed, Done, LogRecord, Store};
use wire::v1;

use super::{
    Host, ServerError,
    services::{Services, Started},
};
use crate::{
    api::{
        edge::forwarded,
        http::{Routes, is_decision},
        listener::{Client, Handler as _, Limits},
    },
    authn::federation::Federation,
    cluster::{Cluster, bootstrap::store_identity, control::Rules, raft::ControlPlane},
    config::Config,
    crypto::kek::Keks,
    engine::{
        data_dir::{self, LocalNode},
        handle::{self, Journal},
    },
    observability::metrics::Metrics,
    runtime::{clock, shutdown, supervisor::Supervisor},
};

/// The reason that a copy gave no answer. The report only shows it.
pub type Failure = Box<dyn Error + Send + Sync>;

/// The parts that all copies share.
pub struct Copier {
    config: Config,
    home: LocalNode,
    store: Store,
    control: Arc<ControlPlane<Rules>>,
    federation: Federation,
    metrics: Arc<Metrics>,
}

/// A running copy. It ends when it is dropped.
pub struct NodeCopy(Routes);

impl Copier {
    /// `config` is a writer's, with a data directory that does not exist yet.
    #[inline(never)]
    pub fn start(config: Config, home: LocalNode) -> BoxFuture<'static, Result<Self, Failure>> {
        Box::pin(async move {
            data_dir::create_dir(&config.data_dir)?;
            let store =
                Store::create(&data_dir::store_dir(&config.data_dir), store_identity(&home))?;
            let control = Arc::new(super::start_raft(&config, &home, store.handle()).await?);
            let federation = Federation::new(&config.web_identity)?;
            Ok(Self { config, home, store, control, federation, metrics: Arc::default() })
        })
    }

    /// Returns a writer with these identities and this control state.
    pub fn node(&self, identity: Identity, control: &ControlState) -> Result<Node, Failure> {
        let id = control.writers().next().map_or(NodeId(self.home.node), |entry| entry.node);
        let mut node = Node::new(id, self.home.cluster_id.clone(), node::Role::Writer);
        node.set_quotas(self.config.quotas().unwrap_or_default());
        node.restore(identity.into(), 1, 2)?;
        node.started(1)?;
        let data_keys = Keks::load(&self.config)?.ok_or("the copy has no KEK")?.adopt(control)?;
        let state = Box::new(control.clone());
        node.handle(clock::wall(), Input::SharedControl { state, data_keys });
        Ok(node)
    }

    /// Starts a copy that answers from this node.
    pub fn serve(&self, node: Node) -> NodeCopy {
        let Self { config, home, store, control, federation, metrics } = self;
        let (core, task) = handle::new(node, Discard, metrics.clone());
        // The task ends with the last handle.
        tokio::spawn(task.run());
        let cluster = Arc::new(Cluster::new(core, control.clone(), home.clone(), &config.data_dir));
        let (metrics, store, limits) = (metrics.clone(), store.handle(), Limits::default());
        let started = Started { cluster, audit: None, kek: None, discovery: None, metrics, store };
        let (mut dropped, (_, stop)) = (Supervisor::default(), shutdown::pair());
        let host = (config, Host::Copy);
        let services =
            Services::start(&mut dropped, started, federation.clone(), host, limits, &stop);
        let (console, resources) = services.console(config, limits, None);
        NodeCopy(services.http(console, resources))
    }

    /// Stops the shared Raft, and closes the shared store.
    #[inline(never)]
    pub fn stop(self) -> BoxFuture<'static, Result<(), ServerError>> {
        Box::pin(async move {
            self.control.shutdown().await;
            super::close(self.store).await
        })
    }
}

impl NodeCopy {
    /// Returns the status and body of the answer to an AWS call or a check.
    #[inline(never)]
    pub fn ask<'a>(
        &'a self,
        request: &'a v1::ConsoleRequest,
    ) -> BoxFuture<'a, Result<(u16, Bytes), Failure>> {
        Box::pin(async move {
            let (parts, _, body) =
                forwarded::decode(request.clone()).map_err(|it| it.api.message)?;
            if !is_decision(parts.uri.path()) {
                let answer = self.0.aws.run_without_waits(request.clone()).await;
                let answer = answer.map_err(|error| error.api.message)?;
                return Ok((answer.status.try_into()?, answer.body.into()));
            }
            // These handlers take the body of a connection.
            let (near, far) = tokio::io::duplex(64 << 10);
            let service = service_fn(|request| async {
                Ok::<_, Infallible>(self.0.handle(Client::local(), request).await)
            });
            let serving =
                server::conn::http1::Builder::new().serve_connection(TokioIo::new(far), service);
            let (mut sender, connection) =
                client::conn::http1::handshake(TokioIo::new(near)).await?;
            let answer = async move {
                let request = Request::from_parts(parts, Full::<Bytes>::from(body));
                let (head, body) = sender.send_request(request).await?.into_parts();
                Ok((head.status.as_u16(), body.collect().await?.to_bytes()))
            };
            tokio::join!(answer, connection, serving).0
        })
    }
}

/// The log of a copy, whose writes must not last.
struct Discard;

impl Journal for Discard {
    fn append(&self, records: Vec<LogRecord>, done: Done) {
        done(Ok(Committed { commit: 0, last_lsn: records.last().map_or(0, |(lsn, _)| *lsn) }));
    }

    fn read(&self, _: u64, _: usize, _: usize) -> Result<Vec<LogRecord>, store::Error> {
        Ok(Vec::new())
    }
}
