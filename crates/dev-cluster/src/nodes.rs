//! The faults that are in force, and the way to each node's socket.
//!
//! **Invariants.** No order goes to a paused node, which would obey it at some later time.

use std::collections::BTreeSet;

use crdt::{VersionVector, advance};
use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use server::commands::dev_support::{
    Faults,
    orders::{self, Order, Vector},
};
use tokio::sync::watch;

use super::{Place, child, control::Error, layout::Layout};

pub(super) struct Nodes {
    pub(super) layout: Layout,
    pub(super) state: watch::Sender<State>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) faults: Faults,
    /// The nodes' ids, in the order of their places.
    pub(super) ids: Vec<u32>,
    /// The numbers of the paused nodes.
    pub(super) paused: BTreeSet<u32>,
    /// The numbers of the nodes without a process.
    pub(super) down: BTreeSet<u32>,
    /// The numbers of the nodes that have not been ready since `writ dev start`.
    pub(super) starting: BTreeSet<u32>,
}

impl State {
    pub(super) fn id(&self, place: &Place) -> u32 {
        self.ids.get(place.number as usize - 1).copied().unwrap_or(place.number)
    }

    /// Returns true if the node runs and is not cut off.
    pub(super) fn is_linked(&self, place: &Place) -> bool {
        !self.down.contains(&place.number)
            && !self.paused.contains(&place.number)
            && !self.faults.cut.contains(&self.id(place))
    }
}

impl Nodes {
    pub(super) fn place(&self, node: u32) -> Result<Place, Error> {
        let places = self.layout.places();
        let found = places.iter().find(|place| place.number == node);
        found.copied().ok_or(Error::UnknownNode { node, count: places.len() })
    }

    pub(super) fn select(&self, is_wanted: impl Fn(&State, &Place) -> bool) -> Vec<Place> {
        let state = self.state.borrow();
        self.layout.places().iter().copied().filter(|place| is_wanted(&state, place)).collect()
    }

    pub(super) fn faults(&self) -> Faults {
        self.state.borrow().faults.clone()
    }

    /// Records the starting nodes that have become ready.
    pub(super) async fn note_ready(&self) {
        let is_starting = |state: &State, Place { number, .. }: &Place| {
            state.starting.contains(number) && !state.paused.contains(number)
        };
        for place in self.select(is_starting) {
            if child::probe(&self.layout.address(&place, 2)).await.is_ok() {
                self.state.send_if_modified(|state| state.starting.remove(&place.number));
            }
        }
    }

    /// Returns `None` if the node is down or paused.
    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        place: &Place,
        order: &Order,
    ) -> Result<Option<T>, Error> {
        let (directory, mut state) = (self.layout.node_dir(place), self.state.subscribe());
        tokio::select! {
            biased;
            _ = state.wait_for(|state| state.paused.contains(&place.number)) => Ok(None),
            reply = orders::ask(&directory, order) => {
                reply.map_err(|error| Error::Unconfirmed(place.number, error))
            }
        }
    }

    pub(super) async fn ask_all<T: DeserializeOwned>(
        &self,
        places: &[Place],
        order: &Order,
    ) -> Result<Vec<T>, Error> {
        let replies = join_all(places.iter().map(|place| self.ask(place, order))).await;
        replies.into_iter().filter_map(Result::transpose).collect()
    }

    /// Changes the faults at every node.
    pub(super) async fn apply(&self, change: impl FnOnce(&mut State)) -> Result<(), Error> {
        self.state.send_modify(change);
        self.ask_all::<()>(self.layout.places(), &Order::Apply(self.faults())).await.map(drop)
    }

    /// Ends the lag of these transactions at every node, and waits for that unless a fault could
    /// keep them away.
    pub(super) async fn deliver(&self, target: &VersionVector) -> Result<(), Error> {
        let (places, target) = (self.layout.places(), Vector::from(target));
        let reachable = self.select(|state, place| !state.faults.is_held && state.is_linked(place));
        let order =
            if reachable == places { Order::Reach(target) } else { Order::Expedite(target) };
        self.ask_all::<()>(places, &order).await.map(drop)
    }

    /// Lets an endless lag run out at these nodes, for the transactions so far.
    pub(super) async fn start_timing(&self, places: &[Place]) {
        if self.faults().is_endless
            && let Err(error) = self.ask_all::<()>(places, &Order::StartTiming).await
        {
            tracing::warn!(%error, "a node keeps its changes back");
        }
    }

    /// Waits until each of `targets` has all transactions that any of `sources` has.
    pub(super) async fn catch_up(&self, targets: &[Place], sources: &[Place]) -> Result<(), Error> {
        let mut all = VersionVector::new();
        let positions = self.ask_all::<Vector>(sources, &Order::Position).await?;
        positions.into_iter().flat_map(VersionVector::from).for_each(|dot| advance(&mut all, dot));
        self.ask_all::<()>(targets, &Order::Reach(Vector::from(&all))).await.map(drop)
    }
}
