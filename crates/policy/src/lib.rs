//! Parses and evaluates AWS policy documents, explains the decisions, and [compares](analysis)
//! policies.
//!
//! ```
//! use std::sync::Arc;
//! use policy::{Context, Document, DocumentKind, Layers, Request, Source, SourceLabel, evaluate};
//!
//! let text = r#"{
//!     "Version": "2012-10-17",
//!     "Statement": {
//!         "Effect": "Allow",
//!         "Action": "s3:Get*",
//!         "Resource": "arn:aws:s3:::home/${aws:username}/*"
//!     }
//! }"#;
//! let document = Document::parse(text, DocumentKind::Identity)?;
//! let label = SourceLabel::Managed { arn: "arn:aws:iam::123456789012:policy/home".to_owned() };
//! let source = Source { label, certain: true, alternatives: vec![Arc::new(document)] };
//! let layers = Layers { identity: vec![source], ..Layers::default() };
//!
//! let mut context = Context::new();
//! context.insert("aws:username", "bob");
//! let ask = |resource| {
//!     let request = Request { action: "s3:GetObject", resource, context: &context };
//!     evaluate(&layers, &request).is_allowed()
//! };
//! assert!(ask("arn:aws:s3:::home/bob/notes"));
//! assert!(!ask("arn:aws:s3:::home/eve/notes"));
//! # Ok::<(), policy::ParseError>(())
//! ```
//!
//! **Invariants.** The parser rejects unsupported features. During evaluation, conflicting or
//! unreadable data never satisfies an `Allow` and always satisfies a `Deny`. No input panics, and
//! the work per input is bounded: see [`DEPTH_MAX`], [`PATTERN_CHARS_MAX`], [`DECISION_STEPS_MAX`]
//! and [`model::limits::POLICY_DOCUMENT_CHARS_MAX`].
//!
//! **Must not know:** replication, storage, authentication.
#![deny(clippy::indexing_slicing, clippy::string_slice)]

mod access;
pub mod analysis;
mod bearing;
mod block;
mod budget;
pub mod catalog;
mod cause;
mod compiled;
mod condition;
mod context;
mod document;
mod error;
mod evaluate;
mod exception;
mod explain;
pub mod facts;
mod fingerprint;
mod index;
pub mod issuers;
mod json;
mod key;
mod kubernetes;
mod lint;
pub mod location;
mod managed;
mod matcher;
mod message;
mod name;
mod operand;
mod pattern;
pub mod plan;
mod principal;
mod privilege;
mod reliance;
mod resource;
mod restricted_ids;
mod service;
mod short_arn;
mod statement;
mod survey;
mod trust;
mod truth;

pub use access::{Grant, examples, grants};
pub use bearing::{Bearing, always_allows, bearing, bears_on, keys_read};
pub use budget::DECISION_STEPS_MAX;
pub use compiled::{Compiled, Extended, RequestLayers};
pub use context::{Context, ContextValue, Shown};
pub use document::{Document, DocumentKind};
pub use error::{Flaw, ParseError, Position, Problem};
pub use evaluate::{
    Decision, Layer, Layers, MatchedStatement, Outcome, Request, Source, SourceLabel, Step,
    Verdict, evaluate, evaluate_granted,
};
pub use exception::{is_assumption, needs_no_permission, needs_resource_policy};
pub use explain::{Change, Explanation, NEAR_CHANGES_MAX, NEAR_MISSES_MAX, NearMiss, explain};
pub use lint::{
    ClaimReview, Finding, Severity, Upload, lint, lint_upload, lint_upload_with, lint_with,
    review_claim,
};
pub use managed::{ManagedPolicy, managed};
pub use message::denial_message;
pub use pattern::PATTERN_CHARS_MAX;
pub use principal::Principal;
pub use privilege::Privilege;
pub use reliance::rests_on_resource;
pub use resource::{CallerSession, ResourceLayer};
pub use restricted_ids::RestrictedIds;
pub use statement::{Effect, Statement};
pub use trust::{TrustCaller, TrustGrant, evaluate_federated, evaluate_service, evaluate_trust};

/// How deep a document's JSON may be nested; the language itself needs five levels.
pub const DEPTH_MAX: usize = 32;
