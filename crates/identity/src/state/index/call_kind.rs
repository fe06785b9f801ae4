//! The kind of call that made a write.

use crdt::Sibling;
use model::Author;
use wire::transaction::Meta;

/// Ends the action that a missed removal's transaction stores.
pub(crate) const NOT_FOUND: &str = " (not found)";

/// An author and an action. A doubt about one such call mostly concerns the later ones too.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CallKind(Author, Box<str>);

impl CallKind {
    pub(crate) fn new(author: Author, action: &str) -> Self {
        Self(author, action.into())
    }

    pub(crate) fn of(write: &Sibling<Meta>) -> Self {
        let call = &write.meta.call;
        Self(
            call.author.clone(),
            call.action.trim_end_matches(crate::state::index::call_kind::NOT_FOUND).into(),
        )
    }
}
