//! Describes where a data directory is, so that a start can tell a restart from a copy.

use std::{
    collections::BTreeSet,
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

/// A directory, on one machine, during one boot. A value that the system lacks is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Place {
    boot: String,
    /// The numbers of the file system and of the directory in it.
    device: String,
    inode: String,
    path: String,
    host: String,
    /// The hardware addresses of the physical network interfaces. A container has none.
    hardware: BTreeSet<String>,
    network_namespace: PathBuf,
}

/// The relation of a place to the one of the previous start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// The same kernel has the same directory, so its lock proves that no other process uses it.
    None,
    /// The machine has rebooted, or the directory was put back from a copy. A clone of a whole
    /// container can look the same.
    InPlace,
    /// A container with another host name has the same volume, or a snapshot of it.
    OtherContainer,
    /// The directory was moved or copied.
    Elsewhere,
}

impl Place {
    pub(super) fn of(directory: &Path) -> io::Result<Self> {
        let text = |path: &Path| fs::read_to_string(path).unwrap_or_default().trim().to_owned();
        let interfaces = fs::read_dir("/sys/class/net").into_iter().flatten().flatten();
        let physical = interfaces.map(|it| it.path()).filter(|it| it.join("device").exists());
        let metadata = fs::metadata(directory)?;
        Ok(Self {
            boot: text("/proc/sys/kernel/random/boot_id".as_ref()),
            device: metadata.dev().to_string(),
            inode: metadata.ino().to_string(),
            path: directory.canonicalize()?.to_string_lossy().into_owned(),
            host: text("/proc/sys/kernel/hostname".as_ref()),
            hardware: physical.map(|it| text(&it.join("address"))).collect(),
            network_namespace: fs::read_link("/proc/self/ns/net").unwrap_or_default(),
        })
    }

    pub(super) fn since(&self, before: &Self) -> Change {
        let (same_boot, same_inode) = (self.boot == before.boot, self.inode == before.inode);
        let same_machine = if self.hardware.is_empty() || before.hardware.is_empty() {
            self.host == before.host
        } else {
            !self.hardware.is_disjoint(&before.hardware)
        };
        // Two containers on one machine can have the same path and the same host name.
        let is_beside =
            same_boot && !same_inode && self.network_namespace != before.network_namespace;
        if same_boot && same_inode && self.device == before.device {
            Change::None
        } else if same_machine && self.path == before.path && !is_beside {
            Change::InPlace
        } else if self.hardware.is_empty() && same_inode && self.path == before.path {
            Change::OtherContainer
        } else {
            Change::Elsewhere
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Edit = fn(&mut Place);

    #[test]
    fn only_the_same_machine_and_path_count_as_in_place() {
        let machine = Place { hardware: ["a".to_owned()].into(), ..Place::default() };
        let changes: [(Edit, Change); 7] = [
            (|it| (it.host, it.path) = ("renamed".into(), "renamed".into()), Change::None),
            (|it| (it.boot, it.host) = ("2".into(), "renamed".into()), Change::InPlace),
            (|it| it.inode = "restored".into(), Change::InPlace),
            (|it| (it.inode, it.path) = ("2".into(), "copy".into()), Change::Elsewhere),
            (|it| (it.boot, it.hardware) = ("2".into(), ["b".into()].into()), Change::Elsewhere),
            (|it| (it.inode, it.network_namespace) = ("2".into(), "2".into()), Change::Elsewhere),
            (
                |it| *it = Place { boot: "2".into(), host: "pod".into(), ..Place::default() },
                Change::OtherContainer,
            ),
        ];
        for (change, expected) in changes {
            let mut place = machine.clone();
            change(&mut place);
            assert_eq!(place.since(&machine), expected, "{place:?}");
        }
    }
}
