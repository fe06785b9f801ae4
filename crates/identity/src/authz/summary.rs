//! The effects that a document can have on one action, whatever the request.

use policy::{Document, Effect, always_allows, bears_on};

use super::privileged::{Powers, Probe};

/// The effects that some documents can have on one action.
#[derive(Clone, Copy, Default)]
pub(crate) struct Summary {
    pub(crate) may_deny: bool,
    pub(crate) may_allow: bool,
    /// One of them does not allow every request.
    pub(crate) may_omit: bool,
    /// A transaction removed one.
    pub(crate) is_removed: bool,
}

impl Summary {
    pub(crate) fn of(powers: &Powers, document: &Document, action: &str) -> Self {
        if let Some(probe) = Probe::of(action) {
            let may_deny = probe.is_exceeded_by(powers, document, "");
            return Self { may_deny, may_omit: true, ..Self::default() };
        }
        let may_allow = bears_on(document, Effect::Allow, action);
        let may_omit = !(may_allow && always_allows(document, action));
        let may_deny = bears_on(document, Effect::Deny, action);
        Self { may_deny, may_allow, may_omit, is_removed: false }
    }

    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            may_deny: self.may_deny || other.may_deny,
            may_allow: self.may_allow || other.may_allow,
            may_omit: self.may_omit || other.may_omit,
            is_removed: self.is_removed || other.is_removed,
        }
    }

    pub(crate) fn is_silent(self) -> bool {
        !self.may_deny && !self.may_allow
    }

    pub(crate) fn allows_all(self) -> bool {
        !self.may_deny && !self.may_omit && !self.is_removed
    }
}

/// Returns true if a recheck evaluates the document for each request of the action.
pub(crate) fn depends_on_request(powers: &Powers, document: &Document, action: &str) -> bool {
    let summary = Summary::of(powers, document, action);
    !summary.is_silent() && !summary.allows_all()
}
