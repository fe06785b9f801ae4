//! The spelling of actions, resources and keys in a document. The parsed form is in lower case.

use std::{collections::BTreeMap, rc::Rc, sync::Arc};

use model::fold;

use super::encode::Place;
use crate::{Document, survey};

/// The elements of one statement, as they are written.
#[derive(Default)]
pub(super) struct Written {
    pub(super) actions: Vec<String>,
    pub(super) resources: Vec<String>,
    /// By folded key. It includes the keys of variables.
    pub(super) keys: BTreeMap<String, String>,
}

/// A cache of the documents that examples have needed.
#[derive(Default)]
pub(super) struct Wording {
    documents: Vec<(Arc<Document>, Vec<Rc<Written>>)>,
}

impl Wording {
    /// The lists omit the values of `NotAction` and `NotResource`.
    pub(super) fn of(&mut self, Place { document, index, .. }: Place<'_>) -> Rc<Written> {
        let is_own = |(known, _): &&(Arc<Document>, _)| Arc::ptr_eq(known, document);
        if !self.documents.iter().any(|entry| is_own(&entry)) {
            self.documents.push((Arc::clone(document), read(document)));
        }
        let statements = self.documents.iter().find(is_own).map(|(_, statements)| statements);
        statements.and_then(|all| all.get(index)).cloned().unwrap_or_default()
    }
}

fn read(document: &Document) -> Vec<Rc<Written>> {
    let each = |(json, keys): (_, Vec<String>)| {
        let element = |wanted: &str| {
            let values = survey::members(&json).filter(|(name, _)| *name == wanted);
            values.flat_map(|(_, value)| survey::texts(value)).collect()
        };
        let keys = keys.into_iter().map(|key| (fold(&key), key)).collect();
        Rc::new(Written { actions: element("Action"), resources: element("Resource"), keys })
    };
    survey::statements_with_keys(document.text()).into_iter().map(each).collect()
}
