//! The rules of IAM and STS: users, groups, roles, policies, credentials and sessions.
//!
//! [`execute`] turns a [`Command`] into writes, [`query`] answers a [`Query`], and [`check`]
//! decides an authorization check. Each is a function of the state, the call and a [`Ctx`].
//!
//! **Invariants.** Equal state and context give equal results. An entity type has no merge code: it
//! names its fields, the facts that a write re-asserts, and how a field with conflicting values
//! reads (see `state/field/table`). No race widens access. Indexes are derived and never
//! replicated.
//!
//! **Must not know:** how transactions travel between nodes, or AWS's wire format and error texts.
//!
//! ARCHITECTURE.md draws the floors of modules. Start reading at [`execute`], then `iam/user.rs`.
#![deny(clippy::indexing_slicing, clippy::string_slice)]

pub mod analysis;
mod authority;
pub mod authz;
mod call;
mod command;
pub mod console;
pub mod credentials;
pub mod directory;
mod earlier_levels;
mod encoding;
mod error;
mod facts;
pub mod feed;
pub mod iam;
pub mod import;
pub mod merge;
pub mod organizations;
mod page;
mod platform;
pub mod provisioning;
pub mod quotas;
mod reader;
mod recycle_bin;
mod replicated;
pub mod reports;
pub mod resolution;
#[doc(hidden)]
pub mod starts;
mod state;
pub mod sts;
pub mod undelete;
pub mod usage;
mod uuid;

pub use authority::{Admission, Authority, Issue};
pub use authz::access::{
    CHANGES_PER_PAGE_MAX, EXAMPLES_MAX, Holder, NewVersion, PRINCIPALS_PER_PAGE_MAX,
    PrincipalAccess, WhoCan, access_ends, what_can, who_can,
};
pub use authz::authorize::authorize;
pub use authz::check::{CheckRequest, check, explain, principal_account, principal_id, verdict};
pub use authz::compiled::{PolicySetInterner, Prepared};
pub use authz::principal::{
    AccountInfo, Accounts, Caller, Ctx, Federation, Principal, RequestContext, Session,
};
pub use authz::profile::Profile;
pub use authz::profile_cache::ProfileCache;
#[doc(hidden)]
pub use call::query::QUERIES;
#[doc(hidden)]
pub use call::rules::CommandRules;
pub use call::{
    outcome::{ControlChange, Outcome},
    query::{Query, Reply, query},
};
pub use command::first_key::{can_confirm_root_key, is_unclaimed, issue_first_root_key};
pub use command::missed_removal::missed_removal;
pub use command::table::{ACTIONS, COMMANDS};
pub use command::{Command, execute};
pub use credentials::access_key::{NewAccessKey, is_untouched};
pub use credentials::credential::{
    FoundKey, KeyRing, SessionError, authenticate_key, find_key, open_claims, open_session,
    session_caller,
};
pub use credentials::password::Password;
pub use credentials::valid_caller::ValidCaller;
pub use error::{
    Denial, EntityType, Error, KeyRefusal, Obstacle, SelfServiceFault, SimulationFault,
};
#[doc(hidden)]
pub use merge::doubt::observe;
pub use merge::doubt::{UnstableSnapshot, UnstableSnapshotError};
pub use merge::inbox::ConflictEvent;
pub use merge::name_claims::{ClaimScope, LostName, NameProposal, NameVerdict, NamesOf};
pub use merge::view::Merged;
pub use organizations::organization::{Organization, OrganizationRefusal};
pub use page::{Listing, Page};
pub use reader::Reader;
pub use reader::entities::{EntityName, ListByPath, PathPrefix, PolicyOwner, Rename};
pub use replicated::Identity;
pub use resolution::Conflict;
pub use state::changes::ChangePosition;
pub use state::conflict::{ConflictId, ConflictKind};
pub use state::field::{FEATURE_LEVEL, Features};
pub use state::names::{Claim, Decision, NAME_BYTES_MAX, NAME_CLAIMS_MAX, NameKey, Names};
pub use state::quota::Quota;
pub use state::read::Read;
pub use sts::delegation::DelegationFault;
pub use sts::second_factor::{MfaRefusal, SecondFactor, WithCode};
