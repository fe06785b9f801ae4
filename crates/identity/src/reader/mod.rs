//! The only view of the state that an entity's rules get.
//!
//! A [`Reader`] reads slots, indexes and names, and answers the questions of [`Doubted`]. A
//! running command's reader carries its footprint, so the command cannot read without it.
//!
//! **Invariants.** A reader changes no state. Without a footprint, it ignores every note.

mod doubted;
pub(crate) mod entities;
pub(crate) mod fields;
pub(crate) mod names;

use std::sync::Arc;

use crdt::{NodeId, State};
use model::UniqueId;
use wire::transaction::Meta;

pub(crate) use self::doubted::Doubted;
use self::names::Undecided;
use crate::{
    Names, Organization,
    authz::profile_cache::Attached,
    call::actions::Actions,
    facts::footprint::{Footprint, Trace},
    quotas::Quotas,
    state::{changes::Changes, field::FEATURE_LEVEL, index::Index},
};

/// A state that the rules can read. Each function that takes one accepts a [`crate::Identity`].
pub trait Reader {
    #[doc(hidden)]
    fn parts(&self) -> Parts<'_>;
}

/// The data behind a [`Reader`].
#[derive(Clone, Copy)]
pub struct Parts<'a> {
    pub(crate) contents: &'a Contents,
    pub(crate) doubts: &'a dyn Doubted,
    pub(crate) trace: Option<&'a Trace>,
}

/// The replicated map, its indexes, and the decisions and settings that apply to it.
#[derive(Clone, Debug)]
pub(crate) struct Contents {
    pub(crate) state: State<Meta>,
    pub(crate) index: Index,
    /// The control plane's decisions about names.
    pub(crate) names: Arc<Names>,
    pub(crate) undecided: Undecided,
    pub(crate) organization: Option<Organization>,
    pub(crate) quotas: Quotas,
    /// The cluster's feature level, if it differs from this version's.
    pub(crate) feature_level: Option<u32>,
    /// The node that makes transactions from this state, if it has said so.
    pub(crate) node: Option<NodeId>,
    pub(crate) changes: Changes,
    pub(crate) profiles: Attached,
    pub(crate) actions: &'static Actions,
}

impl dyn Reader + '_ {
    /// The replicated state.
    #[inline]
    pub fn state(&self) -> &State<Meta> {
        &self.contents().state
    }

    /// Returns this node's quotas.
    pub fn quotas(&self) -> &Quotas {
        &self.contents().quotas
    }

    /// Returns the cluster's feature level. A command stores only data that this level knows.
    pub fn feature_level(&self) -> u32 {
        self.contents().feature_level.unwrap_or(FEATURE_LEVEL)
    }

    /// Returns true if every node has the merge rules of [`crate::Features::BY_NAME`].
    pub(crate) fn merges_by_name(&self) -> bool {
        self.feature_level() >= crate::Features::BY_NAME
    }

    /// Returns the node that makes transactions from this state.
    pub fn node(&self) -> Option<NodeId> {
        self.contents().node
    }

    /// The organization, or `None` until the control plane has created the first account.
    pub fn organization(&self) -> Option<&Organization> {
        self.contents().organization.as_ref()
    }

    /// Returns the number of entities and access keys.
    pub fn id_count(&self) -> usize {
        self.index().id_count()
    }

    #[inline]
    pub(crate) fn contents(&self) -> &Contents {
        self.parts().contents
    }

    pub(crate) fn doubts(&self) -> &dyn Doubted {
        self.parts().doubts
    }

    pub(crate) fn actions(&self) -> &'static Actions {
        self.contents().actions
    }

    pub(crate) fn index(&self) -> &Index {
        &self.contents().index
    }

    pub(crate) fn changes(&self) -> &Changes {
        &self.contents().changes
    }

    pub(crate) fn names(&self) -> &Arc<Names> {
        &self.contents().names
    }

    pub(crate) fn undecided(&self) -> &Undecided {
        &self.contents().undecided
    }

    /// Returns true while a command runs.
    pub(crate) fn has_footprint(&self) -> bool {
        self.parts().trace.is_some()
    }

    /// Reads or changes the running command's footprint. `change` must not read the state.
    pub(crate) fn with_footprint<T>(&self, change: impl FnOnce(&mut Footprint) -> T) -> Option<T> {
        self.parts().trace.map(|trace| trace.with(change))
    }

    /// Makes a concurrent change of any of these markers doubt the running command.
    pub(crate) fn depend_on(&self, markers: impl IntoIterator<Item = UniqueId>) {
        self.with_footprint(|footprint| footprint.preconditions.extend(markers));
    }

    /// Runs reads whose values reach no write: they authorize a call, count items or fill a reply.
    pub(crate) fn without_copying<T>(&self, reads: impl FnOnce() -> T) -> T {
        match self.parts().trace {
            Some(trace) => trace.without_copying(reads),
            None => reads(),
        }
    }

    fn note_read(&self, key: &[u8]) {
        if let Some(trace) = self.parts().trace {
            trace.note_read(key);
        }
    }
}
