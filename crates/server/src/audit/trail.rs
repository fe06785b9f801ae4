//! The trail on the disk: files of records and the digests that vouch for them, under the names
//! that AWS CloudTrail gives them. AWS: "CloudTrail log file examples", "CloudTrail digest file
//! structure".
//!
//! **Invariants.** A segment of the journal becomes files once: what is made of it a second time,
//! after a crash, has the same names and bytes. A file that is here stands in exactly one digest of
//! its account's chain, or will. Of a digest the chain knows before it is a file, so that none is
//! signed twice. What the clock says names files, and decides neither whether any are signed nor
//! which are removed. Who records much removes own files first, and who changes nothing none that
//! tell of changes.
//!
//! **Must not know:** what a record says, who reads files.

use std::{
    collections::BTreeMap,
    fs::{self, DirBuilder, File},
    io::{self, Write as _},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use aws_api::audit::event::is_change;
use data_encoding::HEXLOWER;
use flate2::{Compression, GzBuilder};
use model::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{
    files::{CHANGES, OTHERS},
    journal::{self, Segment, Stored},
    outbox::Outbox,
    retention::{self, on_disk},
    signing_key::SigningKey,
};
use crate::{
    crypto::rsa_key::RsaKey,
    engine::data_dir::{self, DataDirError},
    runtime::clock,
};

pub(super) const CHAINS_FILE: &str = "chains.json";
/// The folder with the keys that verify digests, as in the bucket.
pub(super) const PUBLIC_KEYS: &str = "public-keys";
/// How the signature is called.
pub const ALGORITHM: &str = "SHA256withRSA";
/// How far the newest digest's time may be ahead of the clock and be waited for.
const AHEAD_MS_MAX: u64 = 86_400_000;

/// Where a trail is, and what it is called.
#[derive(Clone, Debug)]
pub struct Names {
    /// The node's number.
    pub node: u32,
    /// Where the node stands, as far as it can be part of a name.
    pub region: String,
}

impl Names {
    /// Of a node. Characters that a path gives a meaning do not get into one.
    pub fn new(node: u32, region: &str) -> Self {
        let plain = |c: char| if c.is_ascii_alphanumeric() { c } else { '-' };
        Self { node, region: region.chars().map(plain).collect() }
    }

    /// The trail's name.
    pub fn trail(&self) -> String {
        format!("node-{}", self.node)
    }

    /// The bucket that an account sees its files in.
    pub fn bucket(&self, account: &str) -> String {
        format!("writ-audit-{account}-{}", self.node)
    }

    fn log_key(&self, account: &str, at: Timestamp, segment: u64, kind: char) -> String {
        let Self { node, region } = self;
        let basic = at.to_basic();
        let (day, minute) = (day(&basic), basic.get(..13).unwrap_or_default());
        // Unique among all nodes' files of an account.
        let unique = format!("{node:X}{kind}{segment:X}");
        format!(
            "AWSLogs/{account}/CloudTrail/{region}/{day}/\
             {account}_CloudTrail_{region}_{minute}Z_{unique:0>16}.json.gz"
        )
    }

    fn digest_key(&self, account: &str, at: Timestamp) -> String {
        let (region, trail, basic) = (&self.region, self.trail(), at.to_basic());
        format!(
            "AWSLogs/{account}/CloudTrail-Digest/{region}/{}/\
             {account}_CloudTrail-Digest_{region}_{trail}_{region}_{basic}.json.gz",
            day(&basic)
        )
    }
}

/// `20260301T…` as `2026/03/01`.
fn day(basic: &str) -> String {
    let part = |from, to| basic.get(from..to).unwrap_or_default();
    [part(0, 4), part(4, 6), part(6, 8)].join("/")
}

/// A file of records that no digest has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LogFile {
    key: String,
    /// Hex SHA-256 of what is compressed.
    hash: String,
    oldest_ms: u64,
    newest_ms: u64,
}

/// The newest digest of a chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LastDigest {
    key: String,
    body: String,
    signature: String,
    end_ms: u64,
}

/// An account's files and digests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Chain {
    begun_ms: u64,
    waiting: Vec<LogFile>,
    last: Option<LastDigest>,
}

/// What the next files depend on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Chains {
    /// The last segment that is in files.
    segment: u64,
    /// When digests were last signed, or the trail began.
    digested_ms: u64,
    accounts: BTreeMap<String, Chain>,
}

/// What a trail takes up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// Files of records and digests.
    pub files: u64,
    /// What they take of the disk.
    pub bytes: u64,
}

/// The trail of a node.
#[derive(Debug)]
pub struct Trail {
    directory: PathBuf,
    names: Names,
    pub(super) key: Arc<SigningKey>,
    chains: Chains,
    /// What it takes up, once that was counted.
    bytes: Option<u64>,
    /// The undelivered files, if delivery is on.
    pub(super) outbox: Option<Arc<Outbox>>,
}

impl Trail {
    /// Opens the trail in a directory, or begins it there.
    ///
    /// # Errors
    /// When the operating system says no, or what is there is not a trail's.
    pub fn open(directory: &Path, names: Names) -> Result<Self, DataDirError> {
        let trail = Self::open_lazily(directory, names)?;
        trail.key.get_or_create()?;
        Ok(trail)
    }

    /// Like [`Self::open`], but a new trail gets its key at the first use.
    pub(super) fn open_lazily(directory: &Path, names: Names) -> Result<Self, DataDirError> {
        let made = DirBuilder::new().recursive(true).mode(0o700).create(directory);
        made.map_err(data_dir::io_error("create", directory))?;
        let key = Arc::new(SigningKey::load(directory)?);
        let chains = match read(directory, CHAINS_FILE)? {
            Some(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
                data_dir::damaged(&directory.join(CHAINS_FILE), error.to_string())
            })?,
            None => Chains { digested_ms: clock::wall().ms(), ..Chains::default() },
        };
        let trail =
            Self { directory: directory.to_owned(), names, key, chains, bytes: None, outbox: None };
        trail.write_digests()?;
        Ok(trail)
    }

    /// The last segment of the journal that is in files.
    pub fn segment(&self) -> u64 {
        self.chains.segment
    }

    /// The public half of the key that signs digests, PKCS #1 (DER).
    pub fn public_key(&self) -> &[u8] {
        self.key.get().map_or(&[], RsaKey::public_key)
    }

    /// Makes files of a closed segment of the journal, and removes it. Gives how many records they
    /// have.
    ///
    /// # Errors
    /// When the operating system says no; it can be tried again.
    pub fn take(&mut self, journal: &Path, number: u64) -> Result<usize, DataDirError> {
        let path = journal::path(journal, number);
        let bytes = fs::read(&path).map_err(data_dir::io_error("read", &path))?;
        let (entries, rest) = journal::parse(&bytes);
        let is_new = number > self.chains.segment;
        let count = if is_new { self.write_records(number, &entries)? } else { 0 };
        if rest > 0 {
            tracing::warn!(number, bytes = rest, "the end of a segment cannot be read");
        }
        let segment = Segment { entries: Vec::new(), rest };
        journal::remove(journal, number, &segment).map_err(data_dir::io_error("remove", &path))?;
        Ok(count)
    }

    fn write_records(
        &mut self,
        number: u64,
        entries: &[Stored<'_>],
    ) -> Result<usize, DataDirError> {
        let mut files: BTreeMap<(u64, char), Vec<(u64, &str)>> = BTreeMap::new();
        for Stored { moment, account, json, .. } in entries.iter().filter(|it| it.is_ended) {
            let kind = if is_change(json) { CHANGES } else { OTHERS };
            files.entry((*account, kind)).or_default().push((*moment, json));
        }
        let mut chains = self.chains.clone();
        let mut count = 0;
        for ((account, kind), records) in files {
            let times = || records.iter().map(|(at, _)| *at);
            let (oldest, newest) = (times().min().unwrap_or(0), times().max().unwrap_or(0));
            count += records.len();
            // Copies of a large file would each cost their page faults.
            let texts = records.iter().flat_map(|(_, json)| [",", json]).skip(1);
            let body = ["{\"Records\":["].into_iter().chain(texts).chain(["]}"]);
            let account = format!("{account:012}");
            let key = self.names.log_key(&account, Timestamp::from_ms(newest), number, kind);
            let bytes = self.write(&key, body.clone(), "")?;
            self.bytes = self.bytes.map(|all| all + on_disk(bytes));
            let hash = HEXLOWER.encode(&body.fold(Sha256::new(), Sha256::chain_update).finalize());
            let file = LogFile { key, hash, oldest_ms: oldest, newest_ms: newest };
            let chain = chains.accounts.entry(account).or_default();
            if chain.begun_ms == 0 {
                chain.begun_ms = oldest;
            }
            chain.waiting.push(file);
        }
        chains.segment = number;
        self.save(chains)?;
        Ok(count)
    }

    /// Signs what has come since the last digests, also when nothing has.
    ///
    /// # Errors
    /// When the operating system says no; it can be tried again.
    pub fn digest(&mut self, now: Timestamp) -> Result<(), DataDirError> {
        self.write_digests()?;
        let mut chains = self.chains.clone();
        for (account, chain) in &mut chains.accounts {
            let end = self.next_end(account, chain.last.as_ref(), now);
            let digest = self.sign(self.key.get_or_create()?, account, chain, end);
            *chain = Chain { begun_ms: chain.begun_ms, waiting: Vec::new(), last: Some(digest) };
        }
        chains.digested_ms = now.ms();
        self.save(chains)?;
        self.write_digests()
    }

    /// Signs the files that are in no digest, and saves the public key. The directory can then be
    /// verified without its node.
    pub(super) fn seal(&mut self, now: Timestamp) -> Result<(), DataDirError> {
        if self.chains.accounts.values().any(|chain| !chain.waiting.is_empty()) {
            self.digest(now)?;
        }
        if self.chains.accounts.is_empty() {
            return Ok(());
        }
        let public_key = self.key.get_or_create()?.public_key();
        let folder = self.directory.join(PUBLIC_KEYS);
        let name = format!("{}.der", fingerprint(public_key));
        if folder.join(&name).exists() {
            return Ok(());
        }
        self.create(&folder).map_err(data_dir::io_error("create", &folder))?;
        data_dir::write(&folder, &name, public_key)
    }

    /// When a digest ends, which names it: a second that no other digest of the chain has.
    fn next_end(&self, account: &str, last: Option<&LastDigest>, now: Timestamp) -> Timestamp {
        let after = last.map_or(0, |last| last.end_ms + 1000);
        // Who verifies looks for digests up to the present: after a clock that was far ahead the
        // chain comes back to it.
        let from = if after > now.ms() + AHEAD_MS_MAX { now.ms() } else { now.ms().max(after) };
        let mut end = Timestamp::from_secs(Timestamp::from_ms(from).secs());
        while self.directory.join(self.names.digest_key(account, end)).exists() {
            end = end.plus_ms(1000);
        }
        end
    }

    /// How long it is until digests are to be signed, if that is every so many seconds.
    pub fn next_digest(&self, every_s: u64, now: Timestamp) -> Duration {
        let last = self.chains.digested_ms;
        if now.ms() < last {
            // The clock was set back.
            return Duration::ZERO;
        }
        let due = last.saturating_add(every_s.saturating_mul(1000));
        Duration::from_millis(due.saturating_sub(now.ms()))
    }

    /// AWS: "CloudTrail digest file structure", "Custom implementations of log file validation".
    fn sign(&self, signer: &RsaKey, account: &str, chain: &Chain, end: Timestamp) -> LastDigest {
        let Chain { begun_ms, waiting, last } = chain;
        let (bucket, key) = (self.names.bucket(account), self.names.digest_key(account, end));
        let time = |ms: u64| Timestamp::from_ms(ms).to_string();
        let files: Vec<Value> = waiting
            .iter()
            .map(|LogFile { key, hash, oldest_ms, newest_ms }| {
                json!({
                    "s3Bucket": bucket,
                    "s3Object": key,
                    "hashValue": hash,
                    "hashAlgorithm": "SHA-256",
                    "newestEventTime": time(*newest_ms),
                    "oldestEventTime": time(*oldest_ms),
                })
            })
            .collect();
        let previous = last.as_ref();
        let body = json!({
            "awsAccountId": account,
            "digestStartTime": time(previous.map_or(*begun_ms, |last| last.end_ms).min(end.ms())),
            "digestEndTime": end.to_string(),
            "digestS3Bucket": bucket,
            "digestS3Object": key,
            "digestPublicKeyFingerprint": fingerprint(signer.public_key()),
            "digestSignatureAlgorithm": ALGORITHM,
            "newestEventTime": waiting.iter().map(|file| file.newest_ms).max().map(time),
            "oldestEventTime": waiting.iter().map(|file| file.oldest_ms).min().map(time),
            "previousDigestS3Bucket": previous.map(|_| &bucket),
            "previousDigestS3Object": previous.map(|last| &last.key),
            "previousDigestHashValue": previous.map(|last| hash(last.body.as_bytes())),
            "previousDigestHashAlgorithm": previous.map(|_| "SHA-256"),
            "previousDigestSignature": previous.map(|last| &last.signature),
            "logFiles": files,
        })
        .to_string();
        let to_sign = format!(
            "{end}\n{bucket}/{key}\n{}\n{}",
            hash(body.as_bytes()),
            previous.map_or("null", |last| last.signature.as_str())
        );
        let signature = HEXLOWER.encode(&signer.sign(to_sign.as_bytes()));
        LastDigest { key, body, signature, end_ms: end.ms() }
    }

    fn save(&mut self, chains: Chains) -> Result<(), DataDirError> {
        let text = serde_json::to_vec(&chains).expect("text and numbers are JSON");
        data_dir::write(&self.directory, CHAINS_FILE, &text)?;
        self.chains = chains;
        Ok(())
    }

    /// Makes files of the chains' newest digests, where there are none: a crash or a full disk may
    /// have come between.
    fn write_digests(&self) -> Result<(), DataDirError> {
        let newest = self.chains.accounts.values().filter_map(|chain| chain.last.as_ref());
        for digest in newest.filter(|digest| !self.directory.join(&digest.key).exists()) {
            self.write(&digest.key, [digest.body.as_str()], &digest.signature)?;
        }
        Ok(())
    }

    /// Compresses; the comment of the archive keeps a signature with what it signs. Gives the
    /// file's length.
    fn write<'a>(
        &self,
        key: &str,
        body: impl IntoIterator<Item = &'a str>,
        comment: &str,
    ) -> Result<u64, DataDirError> {
        let path = self.directory.join(key);
        let compressed = || {
            // Records are seven parts in a hundred longer than they could be, for half the time.
            let archive = GzBuilder::new().comment(comment).write(Vec::new(), Compression::fast());
            let mut buffered = io::BufWriter::with_capacity(64 << 10, archive);
            body.into_iter().try_for_each(|part| buffered.write_all(part.as_bytes()))?;
            buffered.into_inner().map_err(io::IntoInnerError::into_error)?.finish()
        };
        let bytes = compressed().map_err(data_dir::io_error("compress", &path))?;
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { return Ok(0) };
        self.create(parent).map_err(data_dir::io_error("create", parent))?;
        data_dir::write(parent, &name.to_string_lossy(), &bytes)?;
        if let Some(outbox) = &self.outbox {
            outbox.add(key);
        }
        Ok(bytes.len() as u64)
    }

    /// Makes a folder of the trail. A file is on the disk only if the folders above it are.
    fn create(&self, folder: &Path) -> io::Result<()> {
        if folder.exists() {
            return Ok(());
        }
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        let above = folder.ancestors().take_while(|above| above.starts_with(&self.directory));
        above.into_iter().try_for_each(|above| File::open(above)?.sync_all())
    }

    /// Whether it takes up more than so many bytes, as far as is known.
    pub fn is_over(&self, bytes_max: u64) -> bool {
        self.bytes.is_none_or(|bytes| bytes > bytes_max)
    }

    /// Applies retention, and returns the remaining size. It keeps the last `days_max` days that
    /// have files. Above `bytes_max`, the largest account loses its oldest files, changes and
    /// digests last. An undelivered file is deleted only for size, after all delivered files.
    ///
    /// # Errors
    /// When the operating system says no.
    pub fn prune(&mut self, days_max: u64, bytes_max: u64) -> Result<Size, DataDirError> {
        let size = retention::prune(&self.directory, self.outbox.as_deref(), days_max, bytes_max)?;
        self.bytes = Some(size.bytes);
        Ok(size)
    }
}

/// How digests name the key that signed them: hex MD5 in AWS's, SHA-256 here.
pub fn fingerprint(public_key: &[u8]) -> String {
    hash(public_key)
}

pub(super) fn read(directory: &Path, name: &str) -> Result<Option<Vec<u8>>, DataDirError> {
    let path = directory.join(name);
    match fs::read(&path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(data_dir::io_error("read", &path)(error)),
    }
}

fn hash(bytes: &[u8]) -> String {
    HEXLOWER.encode(&Sha256::digest(bytes))
}

#[cfg(test)]
mod tests {
    use super::journal::Entry;
    use std::collections::BTreeSet;

    use super::*;
    use crate::audit::{
        files::{Listed, list, unpack},
        journal::Journal,
        retention::BLOCK_BYTES,
    };

    const START: u64 = 1_772_366_400_000;

    fn at(secs: u64) -> Timestamp {
        Timestamp::from_ms(START + secs * 1000)
    }

    /// A trail and a journal with a closed segment for each of these texts.
    fn trail(directory: &Path, records: &[&str]) -> (Trail, PathBuf) {
        let trail = Trail::open(directory, Names::new(3, "eu/..")).unwrap();
        let journal = directory.join("journal");
        let (mut writing, _) = Journal::open(&journal, trail.segment()).unwrap();
        for json in records {
            let json = format!("\"{json}\"");
            let entry = Entry::Ended { call: 0, at_ms: START, account: 7, json };
            writing.append(&[entry]).unwrap();
            writing.rotate().unwrap();
        }
        (trail, journal)
    }

    fn body(directory: &Path, key: &str) -> String {
        unpack(&fs::read(directory.join(key)).unwrap(), u64::MAX).unwrap().0
    }

    fn digests(directory: &Path) -> Vec<Value> {
        let files = list(directory, "AWSLogs/000000000007/CloudTrail-Digest").unwrap();
        let read = |file: &Listed| serde_json::from_str(&body(directory, &file.key)).unwrap();
        files.iter().map(read).collect()
    }

    #[test]
    fn a_segment_becomes_one_file_however_often_it_is_taken() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let (mut kept, journal) = trail(directory, &["a"]);
        let segment = fs::read(journal::path(&journal, 1)).unwrap();
        assert_eq!(kept.take(&journal, 1).unwrap(), 1);
        let [file] = &list(directory, "AWSLogs").unwrap()[..] else { panic!("one file") };
        assert_eq!(
            file.key,
            "AWSLogs/000000000007/CloudTrail/eu---/2026/03/01/\
             000000000007_CloudTrail_eu---_20260301T1200Z_00000000000003N1.json.gz"
        );
        assert_eq!(body(directory, &file.key), r#"{"Records":["a"]}"#);
        // A crash came before the segment was removed, or before the chain knew of the file.
        fs::write(journal::path(&journal, 1), &segment).unwrap();
        let chains = fs::read(directory.join(CHAINS_FILE)).unwrap();
        let mut again = Trail::open(directory, kept.names.clone()).unwrap();
        assert_eq!(again.take(&journal, 1).unwrap(), 0);
        fs::write(journal::path(&journal, 1), &segment).unwrap();
        fs::remove_file(directory.join(CHAINS_FILE)).unwrap();
        let mut again = Trail::open(directory, kept.names.clone()).unwrap();
        assert_eq!(again.take(&journal, 1).unwrap(), 1);
        let waiting = |bytes: &[u8]| {
            serde_json::from_slice::<Chains>(bytes).unwrap().accounts["000000000007"].clone()
        };
        assert_eq!(
            waiting(&fs::read(directory.join(CHAINS_FILE)).unwrap()),
            waiting(&chains),
            "the same file with the same hash"
        );
        assert_eq!(list(directory, "AWSLogs").unwrap().len(), 1);
    }

    #[test]
    fn digests_are_a_chain_that_goes_on_after_a_crash_and_without_records() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let (mut kept, journal) = trail(directory, &["a", "b"]);
        kept.take(&journal, 1).unwrap();
        kept.digest(at(10)).unwrap();
        // The chain has the digest, its file is missing.
        let newest = list(directory, "AWSLogs/000000000007/CloudTrail-Digest").unwrap();
        fs::remove_file(directory.join(&newest[0].key)).unwrap();
        let mut kept = Trail::open(directory, kept.names.clone()).unwrap();
        kept.digest(at(10)).unwrap();
        kept.take(&journal, 2).unwrap();
        kept.digest(at(30)).unwrap();
        let digests = digests(directory);
        let [first, empty, last] = &digests[..] else { panic!("three digests: {digests:?}") };
        assert_eq!(first["previousDigestSignature"], Value::Null);
        for (one, next) in [(first, empty), (empty, last)] {
            assert_eq!(one["digestS3Object"], next["previousDigestS3Object"]);
            assert_eq!(one["digestEndTime"], next["digestStartTime"]);
            let hash = hash(one.to_string().as_bytes());
            assert_eq!(next["previousDigestHashValue"], hash);
        }
        let files = |digest: &Value| digest["logFiles"].as_array().unwrap().len();
        assert_eq!((files(first), files(empty), files(last)), (1, 0, 1));
        assert_eq!(empty["digestEndTime"], at(11).to_string(), "no two have one name");
        let ends: BTreeSet<String> =
            digests.iter().map(|digest| digest["digestEndTime"].to_string()).collect();
        assert_eq!(ends.len(), 3);
    }

    #[test]
    fn a_digest_that_the_disk_did_not_take_is_written_before_the_next() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let (mut kept, journal) = trail(directory, &["a"]);
        kept.take(&journal, 1).unwrap();
        let key = kept.names.digest_key("000000000007", at(10));
        let in_the_way = directory.join(format!("{key}.new"));
        fs::create_dir_all(&in_the_way).unwrap();
        kept.digest(at(10)).unwrap_err();
        fs::remove_dir(in_the_way).unwrap();
        kept.digest(at(20)).unwrap();
        let found = digests(directory);
        let [first, next] = &found[..] else { panic!("two digests: {found:?}") };
        assert_eq!(first["digestS3Object"], key);
        assert_eq!(next["previousDigestS3Object"], key);
    }

    #[test]
    fn digests_go_on_when_the_clock_is_set_back() {
        const YEAR: u64 = 365 * 86_400;
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let (mut kept, journal) = trail(directory, &["a", "b"]);
        kept.take(&journal, 1).unwrap();
        kept.digest(at(10)).unwrap();
        kept.digest(at(YEAR)).unwrap();
        kept.take(&journal, 2).unwrap();
        assert!(kept.next_digest(3600, at(10)).is_zero(), "not after a year");
        kept.digest(at(10)).unwrap();
        assert_eq!(kept.next_digest(3600, at(10)), Duration::from_secs(3600));
        // A little is waited for.
        kept.digest(at(5)).unwrap();
        let ends: BTreeSet<String> =
            digests(directory).iter().map(|digest| text(digest, "digestEndTime")).collect();
        assert_eq!(ends, BTreeSet::from([10, 11, 12, YEAR].map(|secs| at(secs).to_string())));
        let chain = digests(directory).into_iter();
        let chain: BTreeMap<_, _> =
            chain.map(|digest| (text(&digest, "digestS3Object"), digest)).collect();
        let mut key = kept.names.digest_key("000000000007", at(12));
        for end in [12, 11, YEAR, 10] {
            assert_eq!(text(&chain[&key], "digestEndTime"), at(end).to_string());
            key = text(&chain[&key], "previousDigestS3Object");
        }
    }

    fn text(digest: &Value, name: &str) -> String {
        digest[name].as_str().unwrap_or_default().to_owned()
    }

    /// A trail with a file for each of these days and accounts, and a count of what there is.
    fn with_files(directory: &Path, files: &[(u64, &str)]) -> (Trail, Vec<String>) {
        let (kept, _) = trail(directory, &[]);
        let write = |(day, account): &(u64, &str)| {
            let key = kept.names.log_key(account, at(day * 86_400), *day, OTHERS);
            kept.write(&key, ["x"], "").unwrap();
            key
        };
        let keys = files.iter().map(write).collect();
        (kept, keys)
    }

    fn left(directory: &Path) -> Vec<String> {
        list(directory, "AWSLogs").unwrap().into_iter().map(|file| file.key).collect()
    }

    #[test]
    fn files_are_kept_for_so_many_days_on_which_there_are_any() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        // The last comes of a clock that was ahead.
        let days = [(0, "1"), (1, "1"), (1, "2"), (2, "1"), (9_999, "1")];
        let (mut kept, keys) = with_files(directory, &days);
        assert_eq!(kept.prune(4, u64::MAX).unwrap().files, 5);
        kept.prune(3, u64::MAX).unwrap();
        assert_eq!(left(directory).len(), 4);
        assert!(!directory.join(&keys[0]).parent().unwrap().exists());
        kept.prune(2, u64::MAX).unwrap();
        assert_eq!(left(directory), keys[3..]);
    }

    #[test]
    fn undelivered_files_ignore_the_age_limit_and_yield_last_to_the_size_limit() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let (mut kept, keys) = with_files(directory, &[(0, "1"), (1, "1"), (2, "1"), (2, "2")]);
        let outbox = Arc::new(Outbox::open(directory, "bucket", Arc::default()).unwrap());
        kept.outbox = Some(outbox.clone());
        outbox.delivered(&keys[1]).unwrap();
        outbox.delivered(&keys[3]).unwrap();
        assert_eq!(kept.prune(1, u64::MAX).unwrap().files, 3);
        kept.prune(1, 2 * BLOCK_BYTES).unwrap();
        assert_eq!(left(directory), [keys[0].clone(), keys[2].clone()]);
        assert_eq!(outbox.lost().unwrap(), 0);
        kept.prune(1, BLOCK_BYTES).unwrap();
        assert_eq!((outbox.lost().unwrap(), outbox.next(9)), (1, vec![keys[2].clone()]));
    }

    #[test]
    fn changes_outlive_what_anybody_can_have_recorded() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let (mut kept, journal) = trail(directory, &[]);
        let (mut writing, _) = Journal::open(&journal, 0).unwrap();
        for json in [r#"{"readOnly":false}"#, r#"{"readOnly":true}"#] {
            let json = json.to_owned();
            writing.append(&[Entry::Ended { call: 0, at_ms: START, account: 7, json }]).unwrap();
        }
        writing.rotate().unwrap();
        assert_eq!(kept.take(&journal, writing.number() - 1).unwrap(), 2);
        kept.digest(at(10)).unwrap();
        assert_eq!(kept.prune(99, 3 * BLOCK_BYTES).unwrap().files, 3);
        kept.prune(99, 2 * BLOCK_BYTES).unwrap();
        let left = left(directory);
        let [digest, change] = &left[..] else { panic!("two files: {left:?}") };
        assert_eq!(body(directory, change), r#"{"Records":[{"readOnly":false}]}"#);
        assert!(digest.contains("Digest"));
    }

    #[test]
    fn who_has_most_bytes_loses_the_oldest_files_first() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let (mut kept, keys) =
            with_files(directory, &[(0, "2"), (1, "1"), (2, "1"), (3, "1"), (4, "1")]);
        assert!(kept.is_over(u64::MAX), "until it was counted");
        let size = kept.prune(99, u64::MAX).unwrap();
        assert_eq!(size, Size { files: 5, bytes: 5 * BLOCK_BYTES });
        assert!(kept.is_over(size.bytes - 1) && !kept.is_over(size.bytes));
        kept.prune(99, 3 * BLOCK_BYTES).unwrap();
        assert_eq!(left(directory), [&keys[3], &keys[4], &keys[0]].map(String::clone));
        kept.prune(99, 3 * BLOCK_BYTES - 1).unwrap();
        assert_eq!(left(directory), [&keys[4], &keys[0]].map(String::clone));
        assert_eq!(kept.prune(99, 0).unwrap(), Size::default());
        assert!(left(directory).is_empty());
    }
}
