//! Requests and replies for long-lived credentials. Each file matches one in
//! `identity::credentials`.

pub(crate) mod access_key;
pub(crate) mod instance;
pub(crate) mod login_profile;
pub(crate) mod mfa_device;
pub(crate) mod password_policy;
pub(crate) mod server_certificate;
pub(crate) mod service_credential;
pub(crate) mod signing_certificate;
pub(crate) mod ssh_public_key;
