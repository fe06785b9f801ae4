//! The commands of a directory, each of which runs several IAM calls as one transaction.

mod batch;
pub(crate) mod deprovision;
pub(crate) mod profile;
pub(crate) mod provision;
pub(crate) mod removal;

pub use self::{
    profile::ProfileChange,
    provision::{GroupChange, Provision, UserChange, member_over_quota},
};
