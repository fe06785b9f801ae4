//! Chooses the node for each call at the shared endpoint.
//!
//! **Invariants.** No choice is random. The router avoids only the nodes that are down, or not
//! yet ready after a restart.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
};

use clap::ValueEnum;
use server::{commands::dev_support::orders::Order, config::Role};
use wire::Message as _;

use crate::{
    Place,
    nodes::{Nodes, State},
    stale::{Call, Class, is_denial},
};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Route {
    /// IAM calls go to one writer. Credentials, permissions, STS and checks lag.
    #[default]
    Aws,
    /// IAM reads lag too.
    Stale,
    /// The writer changes after each write.
    Failover,
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

pub(super) struct Router {
    nodes: Arc<Nodes>,
    route: Route,
    /// The number of the node that made the last write; 0 unless the route is `failover`.
    last_writer: AtomicU32,
}

impl Router {
    pub(super) fn new(nodes: Arc<Nodes>, route: Route) -> Self {
        Self { nodes, route, last_writer: AtomicU32::new(0) }
    }

    /// Returns `None` if every node is down or starting.
    pub(super) async fn choose(&self, call: &Call) -> Option<Place> {
        self.nodes.note_ready().await;
        let last = self.nodes.select(is_up).pop();
        let Some((current, lagging)) = self.writers() else { return last };
        Some(match (call.class, self.route) {
            (Class::Check, _) => return last,
            (Class::Other, _) | (_, Route::Failover) => current,
            (Class::Sts, _) | (Class::Read, Route::Stale) => lagging,
            (Class::Read | Class::Write, Route::Aws | Route::Stale) => {
                if self.authorize_alike([current, lagging], call).await { current } else { lagging }
            }
        })
    }

    /// Follows a successful IAM write at `place`.
    pub(super) async fn written(&self, place: Place) {
        if self.route == Route::Failover {
            return self.last_writer.store(place.number, Ordering::Relaxed);
        }
        let Some((current, _)) = self.writers().filter(|(current, _)| *current != place) else {
            return;
        };
        // The caller's next IAM call expects this write at the usual writer.
        let linked =
            self.nodes.select(|state, place| !state.faults.is_held && state.is_linked(place));
        if linked.contains(&current)
            && linked.contains(&place)
            && let Err(error) = self.nodes.catch_up(&[current], &[place]).await
        {
            tracing::warn!(%error, "the writer for IAM calls lacks a write");
        }
    }

    /// Returns the writer for IAM calls, and the lagging writer.
    fn writers(&self) -> Option<(Place, Place)> {
        let all =
            self.nodes.select(|state, place| place.role == Role::Writer && is_up(state, place));
        let next = all.iter().find(|place| place.number > self.last_writer.load(Ordering::Relaxed));
        Some((*next.or(all.first())?, *all.last()?))
    }

    /// Returns false if the writers disagree on the caller's credential, on its permission, or on
    /// a principal that its policy names. AWS's users see all three lag.
    async fn authorize_alike(&self, writers: [Place; 2], call: &Call) -> bool {
        let order = Order::Try(call.request.encode_to_vec());
        let codes =
            self.nodes.ask_all::<Option<String>>(&writers, &order).await.unwrap_or_default();
        let [current, lagging] = &codes[..] else { return true };
        let lags = |code: &&str| is_denial(code) || *code == "MalformedPolicyDocument";
        current.as_deref().filter(lags) == lagging.as_deref().filter(lags)
    }
}

fn is_up(state: &State, place: &Place) -> bool {
    !state.down.contains(&place.number) && !state.starting.contains(&place.number)
}
