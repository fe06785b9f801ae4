//! The names of one writer's objects.
//!
//! ```text
//! TIMELINE/nodeID/segments/NUMBER-TIME.segment
//! TIMELINE/nodeID/segments/NUMBER-TIME.rolled-back
//! TIMELINE/nodeID/bases/NUMBER-TIME.PART[.last]
//! ```
//!
//! **Invariants.** No upload replaces an object: a retry has the same number and a later time. A
//! base backup exists once its last part does, and covers all segments before its number.

use std::fmt;

use crdt::NodeId;
use node::ControlState;

use super::{Error, storage::Storage};

pub(super) const SEGMENTS: &str = "segments";
pub(super) const BASES: &str = "bases";

/// Returns the name of a cluster's folder. A restore keeps the cluster's id but replaces the key of
/// its tokens, so a restored cluster never writes into the original's folder.
pub(crate) fn timeline(control: &ControlState) -> String {
    let hashed = [b"writ timeline", control.key_ring().token_mac_key.as_slice()].concat();
    format!("{}-{:.16}", control.cluster_id(), rpc::peer::sha256_hex(&hashed))
}

/// Returns the cluster id in a timeline's name, or `None` for any other name.
pub(crate) fn cluster_of(timeline: &str) -> Option<&str> {
    let (cluster, hash) = timeline.rsplit_once('-')?;
    (hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(cluster)
}

/// The start of an object's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) number: u64,
    pub(crate) created_ms: u64,
}

/// A complete base backup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Base {
    pub(crate) name: Name,
    last_part: u32,
}

/// One writer's folder.
#[derive(Clone)]
pub(crate) struct Folder {
    pub(super) storage: Storage,
    pub(crate) timeline: String,
    pub(crate) node: NodeId,
}

impl Name {
    /// Also returns the rest of the name.
    pub(super) fn parse(text: &str) -> Option<(Self, &str)> {
        let (number, rest) = text.split_once('-')?;
        let (created_ms, rest) = rest.split_once('.')?;
        let number = number.parse().ok().filter(|_| number.len() == 12)?;
        Some((Self { number, created_ms: created_ms.parse().ok()? }, rest))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012}-{:013}", self.number, self.created_ms)
    }
}

impl Folder {
    /// Returns the writers' folders in a timeline.
    pub(crate) async fn all(storage: &Storage, timeline: &str) -> Result<Vec<Self>, Error> {
        let folder = |name: &String| {
            let node = NodeId(name.strip_prefix("node")?.parse().ok()?);
            Some(Self { storage: storage.clone(), timeline: timeline.to_owned(), node })
        };
        Ok(storage.list(&format!("{timeline}/"), "").await?.iter().filter_map(folder).collect())
    }

    pub(super) async fn create(&self) -> Result<(), Error> {
        self.storage.create(&self.path(SEGMENTS)).await?;
        self.storage.create(&self.path(BASES)).await
    }

    /// Lists the segments from a number on, oldest first.
    pub(crate) async fn segments(&self, from: u64) -> Result<Vec<Name>, Error> {
        let after = if from == 0 { String::new() } else { format!("{from:012}") };
        let names = self.storage.list(&self.path(SEGMENTS), &after).await?;
        let names = names.iter().filter_map(|name| Name::parse(name));
        Ok(names.filter(|(_, rest)| *rest == "segment").map(|(name, _)| name).collect())
    }

    /// Lists the base backups, oldest first.
    pub(crate) async fn bases(&self) -> Result<Vec<Base>, Error> {
        let base = |name: &String| {
            let (name, part) = Name::parse(name.strip_suffix(".last")?)?;
            Some(Base { name, last_part: part.parse().ok()? })
        };
        Ok(self.storage.list(&self.path(BASES), "").await?.iter().filter_map(base).collect())
    }

    /// Returns the backup file that the parts form. A missing part truncates it.
    pub(crate) async fn download(
        &self,
        base: Base,
        mut report: impl FnMut(usize),
    ) -> Result<Vec<u8>, Error> {
        let mut file = Vec::new();
        for part in 0..=base.last_part {
            let key = self.part_key(base.name, part, part == base.last_part);
            let Some(bytes) = self.storage.get(&key).await? else { break };
            report(bytes.len());
            file.extend(bytes);
        }
        Ok(file)
    }

    pub(crate) fn segment_key(&self, name: Name) -> String {
        format!("{}{name}.segment", self.path(SEGMENTS))
    }

    /// Returns the key of the empty object by which a writer says that it has lost this segment.
    pub(super) fn rollback_key(&self, name: Name) -> String {
        format!("{}{name}.rolled-back", self.path(SEGMENTS))
    }

    pub(super) fn part_key(&self, name: Name, part: u32, is_last: bool) -> String {
        format!("{}{name}.{part:06}{}", self.path(BASES), if is_last { ".last" } else { "" })
    }

    pub(super) fn path(&self, kind: &str) -> String {
        format!("{}/node{}/{kind}/", self.timeline, self.node.0)
    }
}
