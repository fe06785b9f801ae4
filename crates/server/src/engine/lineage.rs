//! The incarnation that a data directory belongs to, and those from which its data descends.
//!
//! **Invariants.** Two processes that run at once never have the same incarnation. A new one is on
//! disk before any other node hears of it.
//!
//! **Must not know:** how the cluster records an incarnation.

mod place;

use std::{fs, io, path::Path};

use node::{INCARNATION_LEVEL, Incarnation};
use serde::{Deserialize, Serialize};
use wire::v1::{self, Predecessor};

use self::place::{Change, Place};
use super::data_dir::{self, DataDirError, LocalNode, damaged, io_error};
use crate::{config::Role, runtime::random};

const FILE: &str = "incarnation.toml";
const EARLIER_MAX: usize = 32;

/// The reason to believe that the recorded incarnation has ended, from the best to none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Origin {
    /// An earlier release or a restore made the directory, or this is the recorded incarnation.
    #[default]
    Untracked,
    InPlace,
    Copied,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lineage {
    /// The cluster and the node, because a directory can join again as another node.
    member: String,
    incarnation: u64,
    /// Those that Raft may have recorded, the oldest first. Empty once it has recorded this one.
    earlier: Vec<u64>,
    origin: Origin,
    has_stopped: bool,
    place: Place,
}

impl Lineage {
    /// Records a start. The caller holds the store's lock. A copy that may lack the writes of its
    /// original becomes a newcomer.
    pub(crate) fn begin(
        directory: &Path,
        local: &mut LocalNode,
        is_founder: bool,
    ) -> Result<Self, DataDirError> {
        let place = Place::of(directory).map_err(io_error("read", directory))?;
        let member = format!("{}/{}", local.cluster_id, local.node);
        let saved = Self::load(directory)?.filter(|saved| saved.member == member);
        let mut next = saved.clone().unwrap_or_else(|| Self { member, ..Self::default() });
        let origin = match saved.as_ref().map(|saved| place.since(&saved.place)) {
            None if is_founder || local.is_newcomer => None,
            // No restore makes a replica, so someone has deleted the file, as from an image.
            None if local.role == Role::Replica && local.feature_level >= INCARNATION_LEVEL => {
                Some(Origin::Copied)
            }
            None => Some(Origin::Untracked),
            Some(Change::None) => None,
            Some(Change::InPlace) => Some(Origin::InPlace),
            Some(Change::OtherContainer) if next.has_stopped => Some(Origin::InPlace),
            Some(Change::OtherContainer | Change::Elsewhere) => Some(Origin::Copied),
        };
        if let Some(origin) = origin {
            next.earlier.push(next.incarnation);
            if next.earlier.len() > EARLIER_MAX {
                next.earlier.remove(1);
            }
            next.incarnation = next.own().successor(u64::from_le_bytes(random::bytes())).0;
            next.origin = next.origin.max(origin);
        }
        if origin == Some(Origin::Copied) {
            data_dir::remember_newcomer(directory)?;
            local.is_newcomer = true;
        }
        (next.place, next.has_stopped) = (place, false);
        if saved.as_ref() != Some(&next) {
            next.save(directory)?;
        }
        Ok(next)
    }

    pub(crate) fn own(&self) -> Incarnation {
        Incarnation(self.incarnation)
    }

    /// Whether Raft had recorded this incarnation before this process started.
    pub(crate) fn is_recorded(&self) -> bool {
        self.earlier.is_empty()
    }

    /// Whether the data seems to be where the recorded incarnation had it.
    pub(crate) fn is_in_place(&self) -> bool {
        self.origin <= Origin::InPlace
    }

    pub(crate) fn take_over(&self, node: u32) -> v1::TakeOver {
        let predecessor = match self.origin {
            Origin::Untracked => Predecessor::Ended,
            Origin::InPlace => Predecessor::ProbablyEnded,
            Origin::Copied => Predecessor::Unspecified,
        };
        let (incarnation, earlier) = (self.incarnation, self.earlier.clone());
        v1::TakeOver { node, incarnation, earlier, predecessor: predecessor.into() }
    }

    pub(crate) fn note_recorded(directory: &Path) -> Result<(), DataDirError> {
        Self::change(directory, |it| (it.earlier, it.origin) = Default::default())
    }

    /// A later start must not presume that it is alone.
    pub(crate) fn note_rival(directory: &Path) -> Result<(), DataDirError> {
        Self::change(directory, |it| it.origin = Origin::Copied)
    }

    /// Records a writer's clean stop. A replica leaves no trace of a later start, so its stop
    /// proves nothing to a copy.
    pub(crate) fn note_stop(directory: &Path, role: Role) -> Result<(), DataDirError> {
        if role == Role::Writer {
            Self::change(directory, |it| it.has_stopped = true)
        } else {
            Ok(())
        }
    }

    fn change(directory: &Path, edit: impl FnOnce(&mut Self)) -> Result<(), DataDirError> {
        let Some(mut lineage) = Self::load(directory)? else { return Ok(()) };
        edit(&mut lineage);
        lineage.save(directory)
    }

    fn load(directory: &Path) -> Result<Option<Self>, DataDirError> {
        let path = directory.join(FILE);
        match fs::read_to_string(&path) {
            Ok(text) => {
                toml::from_str(&text).map(Some).map_err(|error| damaged(&path, error.to_string()))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(io_error("read", &path)(error)),
        }
    }

    fn save(&self, directory: &Path) -> Result<(), DataDirError> {
        let text = toml::to_string(self);
        let text = text.map_err(|error| damaged(&directory.join(FILE), error.to_string()))?;
        data_dir::write(directory, FILE, text.as_bytes())
    }
}
