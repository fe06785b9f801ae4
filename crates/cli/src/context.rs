//! `writ context`, and the released paths of the context file's types.

pub(crate) mod command;

pub(crate) use cli_common::context::store;
#[doc(hidden)]
pub use cli_common::context::{Context, ContextCredentials, ContextNode};
