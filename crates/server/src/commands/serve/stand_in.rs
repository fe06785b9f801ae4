//! Answers on the HTTP ports while the node's task is stalled.
//!
//! Every worker thread may then be waiting for that task's lock, or for a log that is not read.
//!
//! **Invariants.** The stand-in has its own thread, writes no log, and ends with the stall.

use std::{
    io,
    sync::{Arc, Weak},
};

use futures_util::future::{OptionFuture, join3};
use tokio::net::TcpListener;
use tracing::subscriber::NoSubscriber;

use crate::{
    api::{
        listener::{self, Limits, Transport},
        ops::Ops,
        unfit::Refusing,
    },
    crypto::server_certificate::Certificate,
    engine::{handle::Core, vitals::Stall},
    observability::metrics::{Count, Metrics},
    runtime::shutdown,
};

/// The stand-in's connections come from the descriptors that the node keeps in reserve.
const CONNECTIONS_MAX: usize = 16;

/// The ports are weak, so that they close when the node closes them.
#[derive(Clone)]
pub(super) struct StandIn {
    pub(super) aws: Weak<TcpListener>,
    pub(super) certificate: Option<Certificate>,
    pub(super) ops: Weak<TcpListener>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) core: Core,
}

impl StandIn {
    /// A failure leaves the ports unanswered, which a load balancer also takes for a fault.
    pub(super) fn start(&self, stall: Stall) {
        let this = self.clone();
        let _unanswered =
            std::thread::Builder::new().name("stand-in".to_owned()).spawn(move || {
                let _silent = tracing::subscriber::set_default(NoSubscriber::default());
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
                runtime.block_on(this.answer(stall))
            });
    }

    async fn answer(self, stall: Stall) -> io::Result<()> {
        let Self { aws, certificate, ops, metrics, core } = self;
        let share = |port: Arc<TcpListener>| {
            TcpListener::from_std(socket2::SockRef::from(&*port).try_clone()?.into())
        };
        let (aws, ops) =
            (aws.upgrade().map(share).transpose()?, ops.upgrade().map(share).transpose()?);
        let limits = Limits { connections_max: CONNECTIONS_MAX, ..Limits::default() };
        let (stopper, stop) = shutdown::pair();
        let aws = aws.map(|port| {
            let (over, handler) =
                (Transport { certificate, ..Transport::default() }, Refusing(stall.to_string()));
            listener::serve_over(over, port, handler.into(), limits, Count::default(), stop.clone())
        });
        let ops = ops.map(|port| {
            listener::serve(port, Ops::hung(metrics, stall).into(), limits, Count::default(), stop)
        });
        let ended = async {
            core.vitals().until(|now| (now.stall != Some(stall)).then_some(())).await;
            stopper.stop();
        };
        join3(OptionFuture::from(aws), OptionFuture::from(ops), ended).await;
        Ok(())
    }
}
