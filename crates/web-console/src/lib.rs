//! The web console without the network: pages, templates, the style sheet and the script.
//!
//! **Invariants.** Templates escape every value. No page has an inline script or style, and every
//! action is a link or a form, so pages work without JavaScript.
//!
//! **Must not know:** HTTP, sessions, the replicated state.

mod fields;
mod response;
mod templates;

pub use fields::{FIELDS_MAX, Fields, url};
pub use response::{Body, Cookie, Failure, Response};
pub use templates::{Templates, asset};
