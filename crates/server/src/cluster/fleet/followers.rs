//! The replicas that follow this writer, and the control state that they get.
//!
//! **Invariants.** A change wakes only the followers whose view it changes. A slow follower skips
//! views, so the writer keeps no queue for it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use crdt::NodeId;
use node::{ControlState, control::Views};
use tokio::{
    sync::{Notify, mpsc},
    task::JoinHandle,
    time::{sleep, timeout},
};
use wire::v1;

use super::{
    addresses::{self, Addresses},
    tunnel::Tunnels,
};
use crate::cluster::Cluster;

/// The longest time until the followers hear that Raft has stalled.
const REPORT_EVERY: Duration = Duration::from_millis(500);
/// After waking its followers, the writer lets changes gather for this long for each of them.
const PAUSE_PER_FOLLOWER: Duration = Duration::from_micros(500);
/// The most requests for tunnels that wait for one follower.
const TUNNELS_QUEUED_MAX: usize = 64;

#[derive(Default)]
pub(crate) struct Followers {
    all: Mutex<BTreeMap<NodeId, Handle>>,
    newest: Mutex<Option<Arc<Edition>>>,
    pub(super) tunnels: Tunnels,
    pub(super) addresses: Addresses,
}

/// One state of the control plane, ready for the followers.
struct Edition {
    position: v1::LogPosition,
    views: Arc<Views>,
    report: v1::RaftReport,
}

struct Handle {
    wake: Arc<Notify>,
    with_fleet: bool,
    tunnels: mpsc::Sender<u64>,
}

/// The writer's side of one `Fleet.Follow`.
pub(super) struct Follower {
    cluster: Arc<Cluster>,
    node: NodeId,
    pub(super) wake: Arc<Notify>,
    pub(super) tunnels: mpsc::Receiver<u64>,
    with_fleet: bool,
    sent: Option<(v1::LogPosition, ControlState)>,
    reported: Option<v1::RaftReport>,
    /// It ends with the follower, so a replica that has stopped keeps its verdict.
    verification: JoinHandle<()>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Followers {
    /// Returns the queue for a follower's tunnels.
    pub(super) fn tunnel_queue(&self, node: NodeId) -> Option<mpsc::Sender<u64>> {
        lock(&self.all).get(&node).map(|handle| handle.tunnels.clone())
    }

    /// Whether a replica follows this writer.
    pub(crate) fn has(&self, node: NodeId) -> bool {
        lock(&self.all).contains_key(&node)
    }

    /// Returns the number of followers that it has woken.
    fn replace(&self, cluster: &Cluster) -> u32 {
        let before = lock(&self.newest).clone();
        let ((position, rules), report) = (cluster.control.position(), cluster.control.report());
        let has_moved = before.as_ref().is_none_or(|it| it.position != position);
        let views = match before.as_ref().map(|it| &it.views) {
            Some(views) if !has_moved => views.clone(),
            views => Arc::new(Views::new(&rules.0, views.map(|it| &**it))),
        };
        let changed = before.filter(|it| it.report == report).and_then(|it| {
            if has_moved { views.changed_since(&it.views) } else { Some(Vec::new()) }
        });
        *lock(&self.newest) = Some(Arc::new(Edition { position, views, report }));
        let is_changed = |node| changed.as_ref().is_none_or(|it| it.binary_search(node).is_ok());
        let all = lock(&self.all);
        let due = all.iter().filter(|(node, it)| has_moved && it.with_fleet || is_changed(node));
        due.map(|(_, handle)| handle.wake.notify_one()).fold(0, |woken, ()| woken + 1)
    }
}

/// Passes each state of this writer's control plane to its followers. Never returns.
pub(crate) async fn publish(cluster: Arc<Cluster>) {
    let mut state = cluster.control.watch();
    loop {
        state.mark_unchanged();
        let woken = cluster.followers.replace(&cluster);
        if woken > 0 {
            sleep(PAUSE_PER_FOLLOWER * woken).await;
        }
        let _either = timeout(REPORT_EVERY, state.changed()).await;
    }
}

impl Follower {
    /// Replaces an earlier follower of the same node.
    pub(super) fn new(cluster: Arc<Cluster>, node: NodeId) -> Self {
        let (wake, (sender, tunnels)) =
            (Arc::<Notify>::default(), mpsc::channel(TUNNELS_QUEUED_MAX));
        let handle = Handle { wake: wake.clone(), with_fleet: false, tunnels: sender };
        lock(&cluster.followers.all).insert(node, handle);
        let verification = tokio::spawn(addresses::verify(cluster.clone(), node));
        let (sent, reported) = (None, None);
        Self { cluster, node, wake, tunnels, with_fleet: false, sent, reported, verification }
    }

    pub(super) fn set_wish(&mut self, with_fleet: bool) {
        self.with_fleet = with_fleet;
        let mut all = lock(&self.cluster.followers.all);
        all.entry(self.node).and_modify(|handle| handle.with_fleet = with_fleet);
    }

    pub(super) fn knows_of_removal(&self) -> bool {
        self.sent.as_ref().is_some_and(|(_, view)| view.is_removed(self.node))
    }

    /// Returns the changes since the last event, if there are any.
    pub(super) fn news(&mut self) -> Option<v1::FollowEvent> {
        let edition = lock(&self.cluster.followers.newest).clone()?;
        let Edition { position, views, report } = &*edition;
        let view = views.of(self.node, self.with_fleet)?;
        // The replica may have a later view without the fleet, from another writer.
        let is_sent = |(at, sent): &(_, ControlState)| {
            (at == position || !self.with_fleet) && sent.is_same_view(&view)
        };
        let update = (!self.sent.as_ref().is_some_and(is_sent)).then(|| {
            let update = views.update(self.sent.as_ref().map(|(_, sent)| sent), &view);
            self.sent = Some((*position, view));
            v1::ControlUpdate { position: Some(*position), ..update }
        });
        let report = (self.reported.replace(report.clone()).as_ref() != Some(report))
            .then(|| report.clone());
        (update.is_some() || report.is_some()).then_some(v1::FollowEvent {
            update,
            report,
            tunnel: None,
        })
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.verification.abort();
        let mut all = lock(&self.cluster.followers.all);
        if all.get(&self.node).is_some_and(|handle| Arc::ptr_eq(&handle.wake, &self.wake)) {
            all.remove(&self.node);
        }
    }
}
