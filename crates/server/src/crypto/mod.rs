//! The cluster's certificate authority, the key-encryption key and RSA signing keys.

pub(crate) mod chain;
pub mod kek;
pub mod pki;
pub mod rsa_key;
pub mod server_certificate;
