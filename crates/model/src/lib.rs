//! Validated domain types: account ids, unique ids, names, paths, ARNs, timestamps, entropy and
//! secrets, and AWS's limits on them.
//!
//! **Invariants.** Values are built by parsing, so each satisfies AWS's constraint for its type.
//! This crate reads no clock and generates no randomness: the caller passes both in.
//!
//! **Must not know:** replication, policy semantics, any wire or disk format.

mod account;
mod arn;
mod author;
mod constraint;
mod entropy;
pub mod instance;
pub mod json;
mod key;
pub mod lifetime;
pub mod limits;
mod name;
pub mod pem;
mod secret;
pub mod text;
pub mod time;
mod timestamp;
mod unique_id;

pub use account::AccountId;
pub use arn::{Arn, ArnError};
pub use author::{Author, Credential, SessionHolder};
pub use constraint::Constraint;
pub use entropy::Entropy;
pub use key::{Field, Key, KeyError, KeyRef};
pub use name::{
    AccountAlias, GroupName, InstanceName, InstanceProfileName, OidcProviderName, Path, PolicyName,
    PolicyPath, RoleName, SamlProviderName, ServerCertificateName, SessionName, SourceIdentity,
    TagKey, TagValue, UserName, VirtualMfaDeviceName, fold,
};
pub use secret::Secret;
pub use timestamp::Timestamp;
pub use unique_id::{UniqueId, UniqueIdKind};
