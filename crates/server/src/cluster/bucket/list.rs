//! Lists a folder of a bucket. AWS: `ListObjectsV2`.
//!
//! **Invariants.** A reply that is cut off, or is no listing, is an error, never an empty folder.
//! A listing ends, also if the server's pages do not advance.

use std::collections::BTreeSet;

use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore as _};
use reqwest::StatusCode;
use serde::Deserialize;

use super::{Bucket, DeliveryError, NOT_S3};

/// The number of pages in a row that may repeat a token or earlier names.
const REPEATED_PAGES_MAX: usize = 5;

/// The part of a reply that the library ignores. It would take any XML for an empty listing.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
pub(super) enum Listed {
    ListBucketResult {
        #[serde(default, rename = "IsTruncated")]
        is_truncated: bool,
    },
}

impl Listed {
    pub(super) fn parse(xml: &[u8]) -> Option<Self> {
        quick_xml::de::from_reader(xml).ok()
    }
}

impl Bucket {
    /// Returns the names of the objects and folders in `folder`, which is empty or ends in `/`.
    /// It may omit those up to `after`.
    pub(crate) async fn list(
        &self,
        folder: &str,
        after: &str,
    ) -> Result<Vec<String>, DeliveryError> {
        if let Some(depth) = self.depth.get() {
            return self.list_at(*depth, folder, after).await;
        }
        // A URL does not show whether its host or a segment of its path names the bucket.
        let count = self.segments().count();
        let mut errors: Vec<DeliveryError> = Vec::new();
        for depth in [1, 0].into_iter().chain(2..=count).filter(|depth| *depth <= count) {
            if depth > 1 && errors.iter().any(|error| weight(error) > 1) {
                break;
            }
            match self.list_at(depth, folder, after).await {
                Err(error) if error.is_final() && self.depth.get().is_none() => errors.push(error),
                listed => return listed,
            }
        }
        Err(errors.into_iter().rev().max_by_key(weight).expect("the loop tries the depth 0"))
    }

    async fn list_at(
        &self,
        depth: usize,
        folder: &str,
        after: &str,
    ) -> Result<Vec<String>, DeliveryError> {
        let prefix = self.segments().skip(depth).flat_map(|it| [it, "/"]).chain([folder]);
        let prefix: String = prefix.collect();
        let offset = (!after.is_empty()).then(|| format!("{prefix}{after}"));
        let mut options =
            PaginatedListOptions { offset, delimiter: Some("/".into()), ..Default::default() };
        let (mut names, mut tokens, mut repeated) = (BTreeSet::new(), BTreeSet::new(), 0);
        let fault = |cause: &str| DeliveryError::Refused(StatusCode::OK, cause.to_owned());
        while repeated < REPEATED_PAGES_MAX {
            let page = || async {
                let store = self.store(depth).await?;
                let page = store.list_paginated(Some(&prefix), options.clone()).await;
                page.map_err(|error| self.explain(error))
            };
            let PaginatedListResult { result, page_token } =
                self.repeat(DeliveryError::is_passing, page).await?;
            let Some(Listed::ListBucketResult { is_truncated }) = result.extensions.get() else {
                return Err(fault(NOT_S3));
            };
            self.depth.get_or_init(|| depth);
            let keys = result.objects.iter().map(|it| &it.location).chain(&result.common_prefixes);
            let below: Vec<_> = keys.filter_map(|key| key.as_ref().strip_prefix(&prefix)).collect();
            let known = names.len();
            names.extend(below.iter().map(|name| (*name).to_owned()));
            if !is_truncated {
                return Ok(Vec::from_iter(names));
            }
            let token = page_token.filter(|token| !token.is_empty());
            let token = token.ok_or_else(|| fault("a truncated listing without a token"))?;
            // S3 sends empty pages with new tokens while it passes over deleted objects.
            let is_new_token = tokens.insert(token.clone());
            let has_advanced = names.len() > known || (is_new_token && below.is_empty());
            repeated = if has_advanced { 0 } else { repeated + 1 };
            (options.offset, options.page_token) = (None, Some(token));
        }
        Err(fault("the listing does not advance: the server repeats a page or its token"))
    }
}

/// Ranks the errors of the guesses. A wrong guess is a download, or reaches no S3 server.
fn weight(error: &DeliveryError) -> u8 {
    match error.code() {
        NOT_S3 | "NoSuchKey" => 0,
        "NoSuchBucket" => 1,
        _ => 2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_listing_is_read() {
        let start = "<?xml version=\"1.0\"?>\n<ListBucketResult xmlns=\"urn:s3\">\
                     <Contents><Key>a</Key></Contents><IsTruncated>true</IsTruncated>";
        let whole = [start, "<Contents><Key>b</Key></Contents></ListBucketResult>"].concat();
        let expected = Listed::ListBucketResult { is_truncated: true };
        assert_eq!(Listed::parse(whole.as_bytes()), Some(expected));
        for bad in [start, "<html></html>", "<ListAllMyBucketsResult/>", ""] {
            assert_eq!(Listed::parse(bad.as_bytes()), None, "{bad}");
        }
    }
}
