//! Long-lived credentials: access keys, passwords, MFA devices, SSH keys and certificates.

pub mod access_key;
pub mod api_key;
pub(crate) mod certificate;
pub mod creator;
pub(crate) mod credential;
pub mod instance;
pub mod key_feed;
pub mod login_profile;
pub mod mfa_device;
pub(crate) mod password;
pub mod password_policy;
pub(crate) mod private_key;
pub mod reencrypt;
pub(crate) mod rsa_public_key;
pub mod server_certificate;
pub mod service_credential;
pub mod signing_certificate;
pub mod ssh_public_key;
pub(crate) mod totp;
pub(crate) mod user_credential;
pub(crate) mod valid_caller;
