//! A client for Writ's authorization checks and operations. [`middleware`] has a tower layer.
//!
//! ```no_run
//! use writ_client::{Check, Client, Subject};
//!
//! # async fn example(api_key: &str) -> Result<(), Box<dyn std::error::Error>> {
//! let writ = Client::new(["http://127.0.0.1:7430", "http://127.0.0.1:7400"], api_key)?;
//! let ada = Subject::Principal("arn:aws:iam::123456789012:user/ada".into());
//! let check = Check::new(ada, "shop:GetOrder", "arn:aws:shop:::order/17");
//! if writ.check(&check).await?.allowed {
//!     println!("order 17");
//! }
//! # Ok(()) }
//! ```
//!
//! **Invariants.** A deny is a [`Decision`], and an outage is an [`Error`]. The client caches no
//! verdict. No error or `Debug` output has the API key or a client's credential.

mod changes;
mod client;
mod credential;
mod error;
mod facts;
pub mod middleware;
mod nodes;
mod operation;
mod replies;
mod requests;
mod resource;
mod template;
mod tokens;
mod typed;
mod warnings;

pub use self::{
    changes::{ChangeBatch, ChangeEvent, Changes, Watch},
    client::{Builder, Client},
    credential::AccessKey,
    error::{Error, InvalidSetting},
    facts::{Fact, FieldType, Type},
    operation::Operation,
    replies::{
        Claims, Decision, ErrorDetail, FieldFate, NodeLag, Plan, PlanKind, Statement, Verdict,
        WaitOutcome, WaitResult,
    },
    requests::{
        Check, ColumnType, Context, Dialect, PlanRequest, SignedRequest, Stage, Subject, Wait,
    },
    resource::{Caller, Resource, ResourceBuilder, WriteError, Written},
    template::Variables,
    typed::{Relation, TypedCheck, TypedPlanRequest},
};
