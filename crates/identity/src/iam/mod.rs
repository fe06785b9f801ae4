//! IAM entities, one file each: users, groups, roles, policies, accounts and identity providers.

pub mod accepted_finding;
pub mod access_request;
pub mod account;
pub mod account_property;
pub mod attachment;
pub mod boundary;
pub mod context_provider;
pub mod group;
mod group_access;
pub mod inline;
pub mod instance_profile;
pub mod oidc_provider;
pub mod overview;
pub mod own_access;
pub mod policy;
pub mod provider;
pub mod role;
pub mod role_template;
pub(crate) mod saml_metadata;
pub mod saml_provider;
pub mod search;
pub mod service_catalog;
pub mod service_linked_role;
pub mod tag;
pub mod timed;
pub mod user;
pub mod user_status;
