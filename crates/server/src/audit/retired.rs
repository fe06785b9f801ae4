//! Tidies the trails that a read replica wrote under its earlier node ids.
//!
//! The node signs and delivers each folder `audit-node-ID`. The newest stay in place. The files of
//! the others move to one archive, which has the retention settings of the current trail.
//!
//! **Invariants.** A folder is deleted only after its journal is in signed files, and those are
//! durable in the archive. No file replaces a different one. Every step can repeat after a crash.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use super::{
    bucket::Bucket,
    delivery::Delivery,
    files, journal,
    outbox::{LOST_FILE, Outbox},
    retention,
    trail::{Names, PUBLIC_KEYS, Trail},
};
use crate::{
    config::{AuditDeliverySettings, AuditSettings, Config},
    engine::data_dir::{self, LocalNode},
    runtime::clock,
};

const PREFIX: &str = "audit-node-";
const ARCHIVE: &str = "audit-archive";
/// The number of folders that stay in place.
const FOLDERS_MAX: usize = 2;
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// The earlier trails in a data directory.
#[derive(Clone)]
pub(crate) struct RetiredTrails {
    data_dir: PathBuf,
    cluster_id: String,
    region: String,
    settings: AuditSettings,
    delivery: AuditDeliverySettings,
}

impl RetiredTrails {
    pub(crate) fn new(config: &Config, local: &LocalNode) -> Self {
        Self {
            data_dir: config.data_dir.clone(),
            cluster_id: local.cluster_id.clone(),
            region: local.region.clone(),
            settings: config.audit,
            delivery: config.audit_delivery.clone(),
        }
    }

    /// Returns when every trail is tidy.
    pub(crate) async fn tidy(self) {
        while let Err(error) = self.tidy_all().await {
            tracing::warn!(%error, "cannot deliver or archive an earlier audit trail; retrying");
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }

    async fn tidy_all(&self) -> io::Result<()> {
        let (mut folders, mut result) = (self.blocking(Self::list).await?, Ok(()));
        while let Some((node, name)) = folders.pop_first() {
            let (sealed, moved, stays) = (name.clone(), name.clone(), folders.len() < FOLDERS_MAX);
            let tidied = async {
                if let Some(delivery) = self.blocking(move |this| this.seal(node, &sealed)).await? {
                    Arc::new(delivery).finish().await.map_err(io::Error::other)?;
                }
                if stays { Ok(()) } else { self.blocking(move |it| it.archive(&moved)).await }
            };
            if let Err(error) = tidied.await {
                result = Err(io::Error::other(format!("`{name}`: {error}")));
            }
        }
        result.and(self.blocking(Self::prune).await)
    }

    fn list(&self) -> io::Result<BTreeSet<(u32, String)>> {
        let numbered = |name: String| {
            Some((name.strip_prefix(PREFIX)?.split('-').next()?.parse().ok()?, name))
        };
        Ok(names(&self.data_dir)?.into_iter().filter_map(numbered).collect())
    }

    /// Signs a trail's last records. Returns its delivery if it used the current bucket.
    fn seal(&self, node: u32, name: &str) -> io::Result<Option<Delivery>> {
        let (folder, names) = (self.data_dir.join(name), Names::new(node, &self.region));
        let mut trail = Trail::open(&folder, names.clone()).map_err(io::Error::other)?;
        let written = super::write_out(&mut trail, &folder.join(journal::FOLDER), None);
        written.and_then(|()| trail.seal(clock::wall())).map_err(io::Error::other)?;
        let bucket = Bucket::new(&self.delivery).map_err(io::Error::other)?;
        let bucket = bucket.map(|it| it.subfolder(&self.cluster_id).subfolder(&names.trail()));
        // The trail may be from another cluster, in which the id belonged to another node.
        let bucket = bucket.filter(|bucket| Outbox::has_destination(&folder, bucket.url.as_str()));
        let Some(bucket) = bucket else { return Ok(None) };
        let outbox = Arc::new(Outbox::open(&folder, bucket.url.as_str(), Arc::default())?);
        Ok(Some(Delivery::new(bucket, outbox, trail.public_key().to_vec())))
    }

    fn archive(&self, name: &str) -> io::Result<()> {
        let (folder, archive) = (self.data_dir.join(name), self.data_dir.join(ARCHIVE));
        let inside = |path: &'static str| {
            names(&folder.join(path))
                .map(|all| all.into_iter().map(move |it| format!("{path}/{it}")))
        };
        let signed = files::list(&folder, "AWSLogs")?.into_iter().map(|file| file.key);
        let signed = signed.chain(inside(PUBLIC_KEYS)?).map(|key| (archive.join(&key), key));
        // Damaged segments and the list of lost files are evidence too.
        let lost = folder.join(LOST_FILE).try_exists()?.then(|| LOST_FILE.to_owned());
        let faults = inside(journal::FOLDER)?.chain(lost);
        let faults = faults.map(|key| (archive.join(name).join(&key), key));
        let moves: Vec<_> = signed.chain(faults).map(|(to, key)| (folder.join(key), to)).collect();
        for (from, to) in &moves {
            if to.try_exists()? && fs::read(to)? != fs::read(from)? {
                return Err(io::Error::other(format!("`{}` already exists", to.display())));
            }
        }
        let mut changed = BTreeSet::new();
        for (from, to) in &moves {
            let parent = to.parent().unwrap_or(&archive);
            data_dir::create_dir(parent).map_err(io::Error::other)?;
            fs::rename(from, to)?;
            changed.extend(parent.ancestors().take_while(|it| it.starts_with(&self.data_dir)));
        }
        changed.into_iter().try_for_each(|directory| File::open(directory)?.sync_all())?;
        fs::remove_dir_all(folder)
    }

    fn prune(&self) -> io::Result<()> {
        let AuditSettings { keep_days, bytes_max, .. } = self.settings;
        let pruned = retention::prune(&self.data_dir.join(ARCHIVE), None, keep_days, bytes_max);
        pruned.map(drop).map_err(io::Error::other)
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let this = self.clone();
        tokio::task::spawn_blocking(move || work(&this)).await?
    }
}

/// Lists a directory, which may be missing.
fn names(directory: &Path) -> io::Result<Vec<String>> {
    match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.map(|it| Ok(it?.file_name().to_string_lossy().into_owned())).collect(),
    }
}
