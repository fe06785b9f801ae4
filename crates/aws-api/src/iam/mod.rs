//! Requests and replies for IAM entities. Each file matches one in `identity::iam`.

pub(crate) mod account;
pub(crate) mod account_property;
pub(crate) mod attachment;
pub(crate) mod boundary;
pub(crate) mod group;
pub(crate) mod inline;
pub(crate) mod instance_profile;
pub(crate) mod oidc_provider;
pub(crate) mod policy;
pub(crate) mod provider;
pub(crate) mod role;
pub(crate) mod role_template;
pub(crate) mod saml_provider;
pub(crate) mod service_linked_role;
pub(crate) mod tag;
pub(crate) mod user;
