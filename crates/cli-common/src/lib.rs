//! The parts that the operator's commands in `cli` share with the commands and settings in
//! `server`: text files, contexts, credentials, connections to nodes, and exit codes.
//!
//! **Must not know:** any single command, or how a node works.

pub mod admin;
mod backup;
pub mod context;
pub mod credentials;
mod dial;
pub mod dump;
#[doc(hidden)]
pub mod duration;
mod environment;
pub mod exit;
pub mod fleet;
mod known;
pub mod logins;
pub mod members;
pub mod node;
pub mod options;
mod profile;
pub mod session;
pub mod text_file;
pub mod toml_file;
#[doc(hidden)]
pub mod whole_file;

pub use backup::request_backup;
pub use credentials::Credentials;
pub use dial::is_from_other_ca;
pub use environment::Environment;
pub use exit::{Error, Exit};
pub use known::{Known, known};
pub use options::{Admin, Common};
pub use profile::{Deadline, StaticFor};
