//! The undecided claims to names, which a writer proposes to the control plane. `reader/names.rs`
//! reads the decisions.
//!
//! **Must not know:** the proposing node, or the way in which the control plane decides.

mod again;
mod propose;
mod scan;
mod verdict;

pub(crate) use self::scan::Claims;
pub use self::{
    propose::{ClaimScope, NameProposal},
    verdict::{LostName, NameVerdict, NamesOf},
};
