//! The spelling of actions, resources and keys in a document. The parsed form is in lower case.

use std::{collections::BTreeMap, sync::Arc};

use model::fold;

use super::encode::Place;
use crate::{Document, survey};

/// The elements of one statement as they are written, with or without `Not`.
#[derive(Debug, Default)]
pub(super) struct Written {
    pub(super) actions: Vec<String>,
    pub(super) resources: Vec<String>,
    /// By folded key. It includes the keys of variables.
    pub(super) keys: BTreeMap<String, String>,
}

/// A cache of the documents that examples have needed, by address.
#[derive(Debug, Default)]
pub(super) struct Wording {
    /// Each entry holds its document, so that no other document gets the address.
    documents: BTreeMap<usize, (Arc<Document>, Vec<Arc<Written>>)>,
}

impl Wording {
    pub(super) fn of(&mut self, Place { document, index, .. }: Place<'_>) -> Arc<Written> {
        let entry = self.documents.entry(Arc::as_ptr(document).addr());
        let (_, statements) = entry.or_insert_with(|| (Arc::clone(document), read(document)));
        statements.get(index).cloned().unwrap_or_default()
    }
}

fn read(document: &Document) -> Vec<Arc<Written>> {
    let each = |(json, keys): (_, Vec<String>)| {
        let element = |wanted: &str| {
            let values = survey::members(&json).filter(|(name, _)| name.ends_with(wanted));
            values.flat_map(|(_, value)| survey::texts(value)).collect()
        };
        let keys = keys.into_iter().map(|key| (fold(&key), key)).collect();
        Arc::new(Written { actions: element("Action"), resources: element("Resource"), keys })
    };
    survey::statements_with_keys(document.text()).into_iter().map(each).collect()
}
