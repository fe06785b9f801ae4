//! The views of the control state that writers send to read replicas.
//!
//! A replica's own view has the writers and that replica. So the changes of other replicas do not
//! change it, apart from its epoch. A view *with the fleet* has all members.
//!
//! **Invariants.** No view takes commands. An update turns the previous view into exactly the next.
//!
//! **Must not know:** how an update travels.

use std::sync::Arc;

use crdt::{Barrier, NodeId};
use identity::Names;
use wire::v1;

use super::{ControlDecodeError, ControlState, Role, RosterEntry, barrier, name};

/// The source of all views of one control state.
#[derive(Debug)]
pub struct Views {
    whole: ControlState,
    /// The part that is equal in the replicas' own views.
    shared: ControlState,
    /// The names of the previous state, and the step from them, which most updates share.
    names_step: (Arc<Names>, [v1::Names; 2]),
}

impl Views {
    /// `before` is the source for the previous state.
    pub fn new(state: &ControlState, before: Option<&Self>) -> Self {
        let (answers, admissions) = Default::default();
        let shared_epoch = state.shared_epoch();
        let whole = ControlState { answers, admissions, shared_epoch, ..state.clone() };
        let writers = state.roster.values().filter(|entry| entry.role == Role::Writer);
        let (roster, leases, departing, join_tokens) = Default::default();
        let mut shared = ControlState { roster, leases, departing, join_tokens, ..whole.clone() };
        writers.for_each(|entry| shared.copy_member(state, entry));
        let earlier = before.map_or_else(Arc::default, |it| it.whole.names.clone());
        let step = names_step(&earlier, &state.names);
        Self { whole, shared, names_step: (earlier, step) }
    }

    /// Returns a replica's view. There is none without an entry.
    pub fn of(&self, replica: NodeId, with_fleet: bool) -> Option<ControlState> {
        let entry = self.whole.node(replica)?;
        if with_fleet {
            return Some(self.whole.clone());
        }
        let mut view = ControlState { viewer: Some(replica), ..self.shared.clone() };
        view.copy_member(&self.whole, entry);
        Some(view)
    }

    /// Returns the replicas whose own views differ from those of `before`, or `None` for all.
    pub fn changed_since(&self, before: &Self) -> Option<Vec<NodeId>> {
        let changed = self.whole.roster.values().filter(|it| it.epoch > before.whole.epoch);
        self.shared.is_same_view(&before.shared).then(|| changed.map(|it| it.node).collect())
    }

    /// Returns the step from the view `sent` to `view`, without the position.
    pub fn update(&self, sent: Option<&ControlState>, view: &ControlState) -> v1::ControlUpdate {
        let [names, old_names] = match sent {
            Some(sent) if Arc::ptr_eq(&sent.names, &self.names_step.0) => self.names_step.1.clone(),
            Some(sent) => names_step(&sent.names, &view.names),
            None => names_step(&Names::default(), &view.names),
        };
        let base = view.base();
        let is_new = sent.is_none_or(|sent| !sent.base().is_same_view(&base));
        v1::ControlUpdate {
            position: None,
            state: is_new.then(|| base.to_message()),
            epoch: view.epoch,
            next_node: view.next_node,
            barrier: barrier::to_message(&view.barrier),
            names: Some(names),
            old_names: Some(old_names),
        }
    }
}

impl ControlState {
    /// Whether this is a replica's own view, without the other replicas.
    pub fn omits_replicas(&self) -> bool {
        self.viewer.is_some()
    }

    /// Returns the epoch of the last change that concerns more than one read replica.
    pub fn shared_epoch(&self) -> u64 {
        if self.shared_epoch == 0 { self.epoch } else { self.shared_epoch }
    }

    /// Whether only read replicas have changed since `epoch`.
    pub(crate) fn has_writers_of(&self, epoch: u64) -> bool {
        (self.shared_epoch()..=self.epoch).contains(&epoch)
    }

    /// Sets the shared epoch after a command. `before` has the earlier epoch and shared epoch.
    pub(super) fn note_epoch(&mut self, (epoch, shared): (u64, u64), had_shared: bool) {
        if self.has_shared_epoch() && self.epoch != epoch {
            let is_it = |it: &RosterEntry| {
                (it.role, it.epoch) == (Role::Replica, self.epoch) && it.earlier_of.is_none()
            };
            let is_private =
                had_shared && self.epoch - 1 == epoch && self.roster.values().any(is_it);
            self.shared_epoch = if is_private { shared } else { self.epoch };
        }
    }

    /// Whether two views differ at most in the counters that other replicas advance.
    pub fn is_same_view(&self, other: &Self) -> bool {
        *other == Self { epoch: other.epoch, next_node: other.next_node, ..self.clone() }
    }

    /// Returns the view after `update`. `self` is the previous view on the stream, or the default.
    ///
    /// # Errors
    /// When the update is malformed.
    pub fn updated(&self, update: &v1::ControlUpdate) -> Result<Self, ControlDecodeError> {
        use ControlDecodeError::Field;
        let base = update.state.as_ref().map_or_else(|| Ok(self.clone()), Self::from_message)?;
        let read = |names: &Option<v1::Names>| {
            names.as_ref().and_then(name::from_message).ok_or(Field("names"))
        };
        let (new, old) = (read(&update.names)?, read(&update.old_names)?);
        let mut decisions = self.names.decisions.clone();
        decisions.retain(|name, _| !old.decisions.contains_key(name));
        decisions.extend(new.decisions);
        let names = Names { decisions, ..new };
        let names = if names == *self.names { self.names.clone() } else { names.into() };
        let barrier = barrier::from_message(update.barrier.as_ref()).ok_or(Field("barrier"))?;
        let view =
            Self { epoch: update.epoch, next_node: update.next_node, names, barrier, ..base };
        if view.cluster_id.is_empty() { Err(Field("state")) } else { Ok(view) }
    }

    /// Returns the parts of a view that change seldom.
    fn base(&self) -> Self {
        Self { names: Arc::default(), barrier: Barrier::default(), ..self.clone() }
    }

    fn copy_member(&mut self, from: &Self, entry: &RosterEntry) {
        let node = entry.node;
        Arc::make_mut(&mut self.roster).insert(node, entry.clone());
        Arc::make_mut(&mut self.leases).extend(from.leases.get(&node).map(|it| (node, *it)));
        self.departing.extend(from.departing.get(&node));
    }
}

/// Returns the decisions that only `after` has, and those that only `before` has.
fn names_step(before: &Names, after: &Names) -> [v1::Names; 2] {
    let only = |one: &Names, other: &Names| {
        let all = one.decisions.iter().take_while(|_| !std::ptr::eq(one, other));
        let own = all.filter(|(name, it)| other.decisions.get(name) != Some(it));
        let decisions = own.map(|(name, it)| (name.clone(), it.clone())).collect();
        name::to_message(&Names { decisions, settled: one.settled.clone(), seen: one.seen.clone() })
    };
    [only(after, before), only(before, after)]
}
