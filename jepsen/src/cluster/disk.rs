//! A node's disk: a plain directory, or an ext4 image on a loop device.
//!
//! **Invariant.** A fault that affects a whole file system first verifies that the directory is
//! this disk's own mount.

use std::{fs, io::Write as _, os::unix::fs::MetadataExt as _, path::Path};

use anyhow::{Result, ensure};
use tokio::process::Command;

use crate::{system::run, thaw};

/// The image is sparse, so it occupies only the space that the node writes.
const IMAGE_BYTES: u64 = 4 << 30;

pub(crate) struct Disk {
    root: String,
}

impl Disk {
    pub(super) fn create(root: String) -> Result<Self> {
        fs::create_dir(&root)?;
        Ok(Self { root })
    }

    /// Mounts a new file system on the directory.
    pub(super) async fn format(&self) -> Result<()> {
        let image = self.beside("img");
        fs::File::create_new(&image)?.set_len(IMAGE_BYTES)?;
        run("mkfs.ext4", &["-q", "-m0", "-N50000", "-Jsize=16", &image]).await?;
        self.mount().await
    }

    /// The node's data directory.
    pub(crate) fn data(&self) -> String {
        format!("{}/data", self.root)
    }

    /// A path outside the disk, for a file of the harness.
    pub(crate) fn beside(&self, extension: &str) -> String {
        format!("{}.{extension}", self.root)
    }

    pub(crate) async fn wipe(&self) -> Result<()> {
        Ok(tokio::fs::remove_dir_all(self.data()).await?)
    }

    /// Shuts the file system down without flushing its cache or journal.
    pub(crate) async fn cut_power(&self) -> Result<()> {
        self.verify_mount()?;
        fs::write(format!("{}/canary", self.root), "never synced")?;
        run("xfs_io", &["-x", "-c", "shutdown", &self.root]).await.map(drop)
    }

    /// Mounts the disk again, and returns whether it lost unsynced data.
    pub(crate) async fn restore_power(&self) -> Result<bool> {
        self.verify_mount()?;
        crate::system::retry("an unmount", async || run("umount", &[&self.root]).await).await?;
        self.mount().await?;
        let canary = format!("{}/canary", self.root);
        let survived = fs::read(&canary).is_ok_and(|bytes| bytes == b"never synced");
        let _ = fs::remove_file(canary);
        Ok(!survived)
    }

    /// Makes every write to the file system wait. The mark tells the guard to thaw it.
    pub(crate) async fn freeze(&self, scratch: &str) -> Result<()> {
        self.verify_mount()?;
        fs::write(self.beside("frozen"), "")?;
        let mut command = Command::new("fsfreeze");
        command.args(["--freeze", &self.root]).stdin(thaw::delay(scratch)?);
        ensure!(command.status().await?.success(), "cannot freeze {:?}", self.root);
        Ok(())
    }

    pub(crate) async fn thaw(&self) -> Result<()> {
        self.verify_mount()?;
        run("fsfreeze", &["--unfreeze", &self.root]).await?;
        Ok(fs::remove_file(self.beside("frozen"))?)
    }

    pub(crate) async fn fill(&self) -> Result<()> {
        self.verify_mount()?;
        let filler = format!("{}/filler", self.root);
        // fallocate reserves nearly all free blocks before it fails, and writes none of them.
        let _ = run("fallocate", &["-l", &IMAGE_BYTES.to_string(), &filler]).await;
        let mut file = fs::File::options().append(true).open(filler)?;
        while file.write_all(&[0; 4096]).is_ok() {}
        Ok(())
    }

    pub(crate) async fn free(&self) -> Result<()> {
        tokio::fs::remove_file(format!("{}/filler", self.root)).await?;
        // ext4 reuses the blocks only after its journal has committed their release.
        Ok(tokio::fs::File::open(&self.root).await?.sync_all().await?)
    }

    async fn mount(&self) -> Result<()> {
        run("mount", &["-o", "loop", &self.beside("img"), &self.root]).await.map(drop)
    }

    fn verify_mount(&self) -> Result<()> {
        let root = Path::new(&self.root);
        let mounted = root.metadata()?.dev() != root.join("..").metadata()?.dev();
        ensure!(mounted, "{root:?} is not a mount of this run");
        Ok(())
    }
}
