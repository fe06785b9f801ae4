//! Maps each bucket to the account that owns it.
//!
//! **Invariants.** A bucket has at most one owner, in any order of the entries. No pattern
//! covers a name at which a store serves an API of its own.

use std::collections::BTreeMap;

use model::AccountId;
use serde::{Deserialize, Serialize};

use super::{S3Refusal, target::is_dns_name};

/// The first path segments of the administration APIs of MinIO and RustFS.
const NEVER: [&str; 2] = ["minio", "rustfs"];
/// The same for Ceph and SeaweedFS. These are likely names of buckets at other stores.
const RESERVED: [&str; 11] = [
    "admin",
    "auth",
    "info",
    "swift",
    "buckets",
    "get-table",
    "healthz",
    "namespaces",
    "status",
    "tables",
    "tag",
];

/// The owners of buckets, by name or by a prefix with a final `*`. The longest match applies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "BTreeMap<String, String>", into = "BTreeMap<String, String>")]
pub struct BucketOwners(BTreeMap<String, AccountId>);

impl BucketOwners {
    /// Returns true if the setting has no entry.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn of(&self, bucket: &str) -> Result<AccountId, S3Refusal> {
        if let Some(account) = self.0.get(bucket) {
            return Ok(*account);
        }
        if NEVER.contains(&bucket) || RESERVED.contains(&bucket) {
            return Err(S3Refusal::Reserved(bucket.to_owned()));
        }
        let covers =
            |pattern: &str| pattern.strip_suffix('*').is_some_and(|it| bucket.starts_with(it));
        let matches = self.0.iter().filter(|(pattern, _)| covers(pattern));
        let longest = matches.max_by_key(|(pattern, _)| pattern.len());
        longest.map(|(_, account)| *account).ok_or_else(|| S3Refusal::Unmapped(bucket.to_owned()))
    }
}

impl TryFrom<BTreeMap<String, String>> for BucketOwners {
    type Error = String;

    fn try_from(entries: BTreeMap<String, String>) -> Result<Self, String> {
        let parse = |(pattern, account): (String, String)| {
            let example = pattern.strip_suffix('*').map_or(pattern.clone(), |it| format!("{it}x"));
            if !is_dns_name(&example) {
                return Err(format!("`{pattern}` is no bucket's name, or prefix with a final `*`"));
            }
            if NEVER.contains(&pattern.as_str()) {
                return Err(format!("`{pattern}` is the path of a store's administration API"));
            }
            let account = account.parse();
            let account =
                account.map_err(|_| format!("the owner of `{pattern}` is no account id"))?;
            Ok((pattern, account))
        };
        entries.into_iter().map(parse).collect::<Result<_, _>>().map(Self)
    }
}

impl From<BucketOwners> for BTreeMap<String, String> {
    fn from(BucketOwners(owners): BucketOwners) -> Self {
        owners.into_iter().map(|(pattern, account)| (pattern, account.to_string())).collect()
    }
}
