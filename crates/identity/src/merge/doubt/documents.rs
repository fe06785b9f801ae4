//! Parses the policy documents that a recheck reads, and sums up those of one slot or policy.
//!
//! **Invariants.** A summary may include values that are forgotten. It only lets a recheck skip
//! work that would not change its result.

use std::{cell::RefCell, collections::BTreeMap, sync::Arc};

use crdt::{Sibling, State};
use model::{Key, KeyRef};
use policy::{Document, DocumentKind};
use twox_hash::XxHash3_128;
use wire::{Message as _, transaction::Meta, v1};

use super::Doubts;
use crate::{
    authz::{privileged::Powers, summary::Summary},
    reader::Contents,
    state::{
        field::POLICY_VERSION,
        index::{Index, parse_document},
    },
};

/// The cache that a node keeps between rechecks.
#[derive(Clone, Default)]
pub(super) struct Parsed {
    /// By a hash of their field and bytes.
    documents: BTreeMap<u128, Arc<Document>>,
    /// By [`source`] and action.
    summaries: BTreeMap<Box<[u8]>, BTreeMap<String, Summary>>,
}

pub(super) struct Documents<'a> {
    /// It may be out of date, since only its parsed documents are used.
    index: &'a Index,
    pub(super) powers: &'a Powers,
    parsed: RefCell<Parsed>,
}

impl<'a> Documents<'a> {
    pub(super) fn new(contents: &'a Contents, parsed: Parsed) -> Self {
        Self {
            index: &contents.index,
            powers: &contents.actions.powers,
            parsed: RefCell::new(parsed),
        }
    }

    pub(super) fn into_parsed(self) -> Parsed {
        self.parsed.into_inner()
    }

    /// Returns the document in one value of a slot.
    pub(super) fn get(&self, key: &[u8], value: &[u8]) -> Arc<Document> {
        let tag = Key::tag_of(key).unwrap_or_default();
        let hash = XxHash3_128::oneshot_with_seed(tag.into(), value);
        let read = || {
            let message = v1::Document::decode(value).unwrap_or_default();
            let mut current = self.index.document(key).iter().flatten();
            current.find(|it| it.message == message).map_or_else(
                || parse_document(DocumentKind::Identity, tag, value).document,
                |stored| Arc::clone(&stored.document),
            )
        };
        Arc::clone(self.parsed.borrow_mut().documents.entry(hash).or_insert_with(read))
    }

    /// Sums up the present and overwritten documents of a slot. A slot of a managed policy's
    /// version stands for all its versions.
    pub(super) fn summary(
        &self,
        (doubts, state): (&Doubts, &State<Meta>),
        key: &[u8],
        action: &str,
    ) -> Summary {
        let (source, is_prefix) = source(key);
        let known =
            self.parsed.borrow().summaries.get(&source).and_then(|it| it.get(action)).copied();
        known.unwrap_or_else(|| {
            let keys: Vec<_> = match is_prefix {
                true => state.range(&source).map(|(key, _)| key).collect(),
                false => vec![source.clone()],
            };
            let of = |key| self.sum(key, state.get(key).iter().chain(doubts.gone(key)), action);
            let summary = keys.iter().map(|key| of(key)).fold(Summary::default(), Summary::and);
            let summaries = &mut self.parsed.borrow_mut().summaries;
            summaries.entry(source).or_default().insert(action.to_owned(), summary);
            summary
        })
    }

    /// Adds the values of a slot that a transaction has just written to its summaries.
    pub(super) fn note_write(&self, state: &State<Meta>, key: &[u8]) {
        let (source, _) = source(key);
        let Some(mut all) = self.parsed.borrow_mut().summaries.remove(&source) else { return };
        for (action, summary) in &mut all {
            *summary = summary.and(self.sum(key, state.get(key).iter(), action));
        }
        self.parsed.borrow_mut().summaries.insert(source, all);
    }

    fn sum<'s>(
        &self,
        key: &[u8],
        siblings: impl Iterator<Item = &'s Sibling<Meta>>,
        action: &str,
    ) -> Summary {
        let of = |sibling: &Sibling<Meta>| match &sibling.value {
            Some(value) => Summary::of(self.powers, &self.get(key, value), action),
            None => Summary { is_removed: true, ..Summary::default() },
        };
        siblings.map(of).fold(Summary::default(), Summary::and)
    }
}

/// Returns the key under which a slot's documents are summed up, and whether that is a prefix.
fn source(key: &[u8]) -> (Box<[u8]>, bool) {
    match KeyRef::from_bytes(key) {
        Ok(KeyRef { account, id, tag, .. }) if tag == POLICY_VERSION.tag() => {
            (Key::field_prefix(account, id, tag).into(), true)
        }
        _ => (key.into(), false),
    }
}
