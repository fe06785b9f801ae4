//! Keeps identity providers' public keys in the data directory, one file per account and issuer.
//!
//! A file is a line with a hash, then JSON. The hash covers the JSON and the settings under which
//! the node trusted the issuer's host.
//!
//! **Invariants.** A file holds the last key set that the node accepted: if the node cannot replace
//! a file, it removes it. A file that the node cannot use costs only that issuer's saved keys.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use identity::sts::web_identity::Voucher;
use model::{AccountId, Timestamp};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{config::WebIdentity, engine::data_dir};

const DIRECTORY: &str = "provider-keys";
const FORMAT: u32 = 1;

/// The result of one fetch.
pub(super) struct SavedKeys {
    pub(super) account: AccountId,
    pub(super) issuer: String,
    pub(super) fetched: Timestamp,
    pub(super) vouchers: [Voucher; 2],
    /// The JSON Web Key Set, as the issuer sent it.
    pub(super) set: Vec<u8>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    format: u32,
    account: u64,
    issuer: String,
    fetched_ms: u64,
    /// The certificates of each host; `None` for a host with a trusted CA.
    thumbprints: [Option<Vec<String>>; 2],
    set: String,
}

pub(super) struct KeyFiles {
    directory: PathBuf,
    trust: String,
}

/// Identifies the settings that decide which hosts may supply keys.
pub(super) fn trust(config: &WebIdentity) -> String {
    let authorities = config.ca_file.as_ref().and_then(|path| fs::read(path).ok());
    format!("{} {}", hash(authorities.unwrap_or_default()), config.private_addresses)
}

impl KeyFiles {
    pub(super) fn new(data_dir: &Path, trust: String) -> Self {
        Self { directory: data_dir.join(DIRECTORY), trust }
    }

    /// Offers each file to `restore`, and removes those for which it returns `None`.
    pub(super) fn load(&self, restore: impl Fn(SavedKeys) -> Option<()>) {
        for path in self.paths() {
            // A copy under another name, such as an interrupted write, may hold withdrawn keys.
            let keys = self.read(&path).filter(|it| path.ends_with(name(it.account, &it.issuer)));
            if keys.and_then(&restore).is_none() {
                tracing::warn!(?path, "dropping a provider's saved keys: damaged or out of date");
                self.remove(&path);
            }
        }
    }

    pub(super) fn save(&self, keys: &SavedKeys) {
        let name = name(keys.account, &keys.issuer);
        if let Err(error) = self.write(&name, keys) {
            tracing::warn!(issuer = keys.issuer, %error, "cannot save a provider's keys");
            self.remove(&self.directory.join(name));
        }
    }

    /// Removes the files of all other issuers.
    pub(super) fn keep_only(&self, issuers: &[(AccountId, String)]) {
        let kept = issuers.iter().map(|(account, it)| self.directory.join(name(*account, it)));
        let kept: BTreeSet<_> = kept.collect();
        self.paths().filter(|path| !kept.contains(path)).for_each(|path| self.remove(&path));
    }

    fn paths(&self) -> impl Iterator<Item = PathBuf> {
        fs::read_dir(&self.directory).into_iter().flatten().flatten().map(|file| file.path())
    }

    fn read(&self, path: &Path) -> Option<SavedKeys> {
        let text = fs::read_to_string(path).ok()?;
        let (_, json) = text.split_once('\n').filter(|(sum, json)| *sum == self.checksum(json))?;
        let Stored { format, account, issuer, fetched_ms, thumbprints, set } =
            serde_json::from_str(json).ok()?;
        let [discovery, keys] = thumbprints.map(|thumbprints| {
            let Some(thumbprints) = thumbprints else { return Some(Voucher::Authority) };
            let parsed = thumbprints.iter().map(|text| text.parse().ok());
            parsed.collect::<Option<_>>().map(Voucher::Certificates)
        });
        (format == FORMAT).then_some(SavedKeys {
            account: AccountId::from_number(account)?,
            issuer,
            fetched: Timestamp::from_ms(fetched_ms),
            vouchers: [discovery?, keys?],
            set: set.into_bytes(),
        })
    }

    fn write(&self, name: &str, keys: &SavedKeys) -> io::Result<()> {
        let SavedKeys { account, issuer, fetched, vouchers, set } = keys;
        let json = serde_json::to_string(&Stored {
            format: FORMAT,
            account: account.number(),
            issuer: issuer.clone(),
            fetched_ms: fetched.ms(),
            thumbprints: vouchers.each_ref().map(|voucher| match voucher {
                Voucher::Authority => None,
                Voucher::Certificates(all) => Some(all.iter().map(ToString::to_string).collect()),
            }),
            set: String::from_utf8_lossy(set).into_owned(),
        })?;
        if !self.directory.exists() {
            data_dir::create_dir(&self.directory).map_err(io::Error::other)?;
            File::open(self.directory.join(".."))?.sync_all()?;
        }
        let text = format!("{}\n{json}", self.checksum(&json));
        data_dir::write(&self.directory, name, text.as_bytes()).map_err(io::Error::other)
    }

    fn remove(&self, path: &Path) {
        let removed = fs::remove_file(path).and_then(|()| File::open(&self.directory)?.sync_all());
        if let Err(error) = removed
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(?path, %error, "cannot remove a provider's old keys: delete the file");
        }
    }

    fn checksum(&self, json: &str) -> String {
        hash([&self.trust, json].concat())
    }
}

fn name(account: AccountId, issuer: &str) -> String {
    format!("{account}-{}", hash(issuer))
}

fn hash(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_save_a_stray_copy_damage_and_eviction_each_leave_no_keys() {
        let directory = tempfile::tempdir().unwrap();
        let files = KeyFiles::new(directory.path(), String::new());
        let keys = SavedKeys {
            account: AccountId::from_number(1).unwrap(),
            issuer: "idp.example.com".to_owned(),
            fetched: Timestamp::default(),
            vouchers: [Voucher::Authority, Voucher::Authority],
            set: b"genuine".to_vec(),
        };
        let path = files.directory.join(name(keys.account, &keys.issuer));
        let check = |fault: &dyn Fn()| {
            files.save(&keys);
            files.keep_only(&[(keys.account, keys.issuer.clone())]);
            assert!(files.read(&path).is_some());
            fault();
            files.load(|_| panic!("the keys came back"));
        };
        check(&|| files.keep_only(&[]));
        check(&|| fs::rename(&path, path.with_extension("new")).unwrap());
        check(&|| {
            let text = fs::read_to_string(&path).unwrap();
            fs::write(&path, text.replace("genuine", "altered")).unwrap();
        });
        check(&|| {
            fs::create_dir(path.with_extension("new")).unwrap();
            files.save(&keys);
        });
    }
}
