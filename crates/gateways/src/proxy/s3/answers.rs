//! The calls that the node answers itself, because the store knows only the store's key.
//!
//! **Invariants.** These answers have no text of the store's but the names and dates of the
//! caller's own buckets. A reply that is no listing is an error, never an empty list.

use std::fmt::Write as _;

use model::AccountId;
use quick_xml::escape::escape;
use serde::Deserialize;

use super::{BucketOwners, StoreRequest, values::Values};
use crate::proxy::{Reply, S3, uri};

/// S3's limit.
const BUCKETS_MAX: usize = 10_000;
const NAMESPACE: &str = "xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"";

/// A reply that holds if the store has the bucket or the object.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct IfPresent {
    /// The request that tells.
    pub probe: StoreRequest,
    /// The reply if the store has it.
    pub present: Reply,
    /// The reply if the store answers 404.
    pub missing: Reply,
}

/// The parameters of `ListBuckets`, and the buckets that the store has listed so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketList {
    prefix: String,
    /// The last name of the client's previous page.
    after: String,
    buckets_max: usize,
    buckets: Vec<Bucket>,
}

/// The store's reply is no list of buckets.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("its reply is no list of buckets")]
#[non_exhaustive]
pub struct NoBucketList;

#[derive(Deserialize)]
enum Page {
    #[serde(rename_all = "PascalCase")]
    ListAllMyBucketsResult {
        #[serde(default)]
        buckets: Buckets,
        #[serde(default)]
        continuation_token: String,
    },
}

#[derive(Default, Deserialize)]
struct Buckets {
    #[serde(default, rename = "Bucket")]
    all: Vec<Bucket>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Bucket {
    name: String,
    creation_date: String,
}

impl BucketList {
    pub(super) fn new(parameters: &Values) -> Self {
        let text = |name| parameters.get(name).unwrap_or_default().to_owned();
        let buckets_max = text("max-buckets").parse().unwrap_or(BUCKETS_MAX);
        let (prefix, after) = (text("prefix"), text("continuation-token"));
        Self { prefix, after, buckets_max, buckets: Vec::new() }
    }

    /// Returns the request for the store's first page.
    pub fn first_request() -> StoreRequest {
        StoreRequest::own("GET", "/".to_owned(), String::new())
    }

    /// Reads one page of the store's, and returns the request for the next one.
    pub fn add_page(&mut self, xml: &[u8]) -> Result<Option<StoreRequest>, NoBucketList> {
        let Page::ListAllMyBucketsResult { buckets, continuation_token: token } =
            quick_xml::de::from_reader(xml).map_err(|_| NoBucketList)?;
        self.buckets.extend(buckets.all);
        let query = format!("continuation-token={}", uri::encode(&token));
        Ok((!token.is_empty()).then(|| StoreRequest::own("GET", "/".to_owned(), query)))
    }

    /// Returns the answer for a caller in `account`.
    pub fn answer(self, owners: &BucketOwners, account: AccountId) -> Reply {
        let Self { prefix, after, buckets_max, mut buckets } = self;
        buckets.retain(|Bucket { name, .. }| {
            name.starts_with(&prefix) && *name > after && owners.of(name) == Ok(account)
        });
        buckets.sort();
        let (page, rest) = buckets.split_at(buckets_max.min(buckets.len()));
        let mut xml = format!("<Owner>{}</Owner><Buckets>", owner(account));
        for Bucket { name, creation_date } in page {
            let (name, date) = (escape(name), escape(creation_date));
            let members = format!("<Name>{name}</Name><CreationDate>{date}</CreationDate>");
            let _ = write!(xml, "<Bucket>{members}</Bucket>");
        }
        xml += "</Buckets>";
        if let Some(Bucket { name, .. }) = page.last().filter(|_| !rest.is_empty()) {
            let _ = write!(xml, "<ContinuationToken>{}</ContinuationToken>", escape(name));
        }
        if !prefix.is_empty() {
            let _ = write!(xml, "<Prefix>{}</Prefix>", escape(&prefix));
        }
        document("ListAllMyBucketsResult", &xml)
    }
}

pub(super) fn no_policy() -> Reply {
    Reply::error(S3, 404, "NoSuchBucketPolicy", "The bucket policy does not exist").into_answer()
}

pub(super) fn no_bucket() -> Reply {
    Reply::error(S3, 404, "NoSuchBucket", "The specified bucket does not exist").into_answer()
}

pub(super) fn no_key() -> Reply {
    Reply::error(S3, 404, "NoSuchKey", "The specified key does not exist").into_answer()
}

/// Returns the only ACL that a bucket or an object has.
pub(super) fn private_acl(account: AccountId) -> Reply {
    let kind = "xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type=\"CanonicalUser\"";
    let owner = owner(account);
    let grant = format!("<Grantee {kind}>{owner}</Grantee><Permission>FULL_CONTROL</Permission>");
    let list = format!("<AccessControlList><Grant>{grant}</Grant></AccessControlList>");
    document("AccessControlPolicy", &format!("<Owner>{owner}</Owner>{list}"))
}

/// Returns true if the body of `PutBucketAcl` or `PutObjectAcl` has no grantee but the owner. The
/// store never gets this body, so its form does not matter.
pub(super) fn is_private_acl(body: &[u8], account: AccountId) -> bool {
    let text = String::from_utf8_lossy(body);
    let grantees = text.split("<Grantee").skip(1);
    text.contains("AccessControlPolicy")
        && grantees.into_iter().all(|grantee| grantee.contains(&format!("<ID>{account}</ID>")))
}

pub(super) fn done() -> Reply {
    Reply { status: 200, headers: Vec::new(), body: String::new() }.into_answer()
}

fn owner(account: AccountId) -> String {
    format!("<ID>{account}</ID><DisplayName>{account}</DisplayName>")
}

fn document(root: &str, members: &str) -> Reply {
    let declaration = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";
    let body = format!("{declaration}<{root} {NAMESPACE}>{members}</{root}>");
    Reply { status: 200, headers: vec![("content-type", "application/xml".into())], body }
        .into_answer()
}
