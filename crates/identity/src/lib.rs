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
//! Start reading at [`execute`], then `iam/user.rs`.
#![deny(clippy::indexing_slicing, clippy::string_slice)]

pub mod analysis;
mod authority;
pub mod authz;
mod command;
pub mod console;
pub mod credentials;
pub mod directory;
mod encoding;
mod error;
pub mod feed;
pub mod iam;
pub mod import;
pub mod merge;
pub mod organizations;
mod page;
mod platform;
pub mod quotas;
pub mod reports;
mod state;
pub mod sts;
pub mod undelete;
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
pub use command::{Command, ControlChange, Outcome, Query, Reply, execute, query};
#[doc(hidden)]
pub use command::{QUERIES, rules::CommandRules, table::COMMANDS};
pub use credentials::access_key::{NewAccessKey, is_untouched};
pub use credentials::credential::{
    FoundKey, KeyRing, SessionError, authenticate_key, find_key, open_claims, open_session,
    session_caller,
};
pub use credentials::first_key::{can_confirm_root_key, is_unclaimed, issue_first_root_key};
pub use credentials::password::Password;
pub use credentials::valid_caller::ValidCaller;
pub use error::{
    Denial, EntityType, Error, KeyRefusal, Obstacle, Quota, SelfServiceFault, SimulationFault,
};
pub use merge::conflict::{Conflict, ConflictEvent, ConflictId, ConflictKind};
#[doc(hidden)]
pub use merge::doubt::observe;
pub use merge::doubt::{UnstableSnapshot, UnstableSnapshotError};
pub use merge::missed::missed_removal;
pub use merge::name_claims::{ClaimScope, LostName, NameProposal, NameVerdict, NamesOf};
pub use merge::names::{Claim, Decision, NAME_BYTES_MAX, NAME_CLAIMS_MAX, NameKey, Names};
pub use organizations::organization::{Organization, OrganizationRefusal};
pub use page::{Listing, Page};
pub use state::Identity;
pub use state::changes::ChangePosition;
pub use state::entity::{EntityName, ListByPath, PathPrefix, PolicyOwner, Rename};
pub use state::field::{FEATURE_LEVEL, Features};
pub use state::read::Read;
#[doc(hidden)]
pub use state::starts;
pub use sts::delegation::DelegationFault;
pub use sts::second_factor::{MfaRefusal, SecondFactor, WithCode};
