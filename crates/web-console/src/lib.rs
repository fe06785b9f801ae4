//! The web console without the network: pages, templates, the style sheet and the script.
//!
//! A page is a synchronous function of a [`Request`]. It reads and writes only through the
//! request's [`Backend`], which authorizes and audits each call. Start reading at [`pages`].
//!
//! **Invariants.** Templates escape every value. No page has an inline script or style, and every
//! action is a link or a form, so pages work without JavaScript.
//!
//! **Must not know:** HTTP, sessions, the replicated state.

mod analysis;
mod audit;
mod credentials;
mod dashboard;
mod document;
mod explain;
mod fields;
mod form;
mod iam;
mod need;
mod organization;
mod page;
mod question;
mod rehearsal;
mod replication;
mod report;
mod request;
mod response;
mod search;
mod spreadsheet;
mod templates;

pub use audit::{lookup as audit_lookup, summary as event_summary};
pub use fields::{FIELDS_MAX, Fields, url};
pub use form::{REOPEN, kept_form};
pub use need::Need;
pub use page::{Page, pages};
pub use question::{Deletions, List, Question};
pub use request::{
    Backend, Call, Change, Decision, Grant, GrantStep, Parameters, PlannedCall, Request,
};
pub use response::{Body, Cookie, Failure, Response};
pub use spreadsheet::line as csv_line;
pub use templates::{Templates, asset};

type Result<T = Response> = std::result::Result<T, Failure>;
