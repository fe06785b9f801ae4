//! The operator's commands: `writ status`, `wait`, `check`, `access`, `policy`, `conflicts`,
//! `token`, `account`, `node`.
//!
//! **Invariants.** Results go to standard output, progress and errors to standard error; a
//! command's exit code is one of [`Exit`]. Secrets are shown only by the command that creates
//! them.
//!
//! **Must not know:** node internals. The commands use the public gRPC API.

mod access;
mod access_request;
mod admin;
mod api_key;
mod arguments;
mod catalog;
mod certificates;
mod check;
mod check_token;
mod command;
mod compliance;
mod conflicts;
mod context;
mod diff;
mod doctor;
mod drain;
mod duration;
mod emergency;
mod export;
mod grant;
mod http_client;
mod import;
mod instance;
mod join_token;
mod keys;
mod login;
mod lookup;
mod names;
mod numbering;
mod offboarding;
mod plan;
mod policy;
mod profile;
mod removal;
mod service;
mod sign_in;
mod single_call;
mod status;
mod table;
mod undelete;
mod user;
mod wait;
mod watch;

use std::{io::Write, pin::Pin};

pub use check_token::CheckTokenArguments;
pub use cli_common::{Admin, Common, Environment, Error, Exit};
use cli_common::{Credentials, exit, node, options, session, text_file, toml_file};
pub use command::Command;
pub use export::ArchiveReader;
pub use import::Dump;
use options::Format;
pub use plan::{PlanArguments, plan};
use serde_json::Value;

/// Where a command writes.
pub struct Output<'a> {
    /// Results.
    pub out: &'a mut (dyn Write + Send),
    /// Progress.
    pub progress: &'a mut (dyn Write + Send),
}

impl Output<'_> {
    fn result(&mut self, text: &str) -> Result<(), Error> {
        self.out.write_all(text.as_bytes()).and_then(|()| self.out.flush()).map_err(Error::Output)
    }

    /// Prints a result as text, or as the object that `json` returns.
    fn show(
        &mut self,
        format: Format,
        text: impl Into<String>,
        json: impl FnOnce() -> Value,
    ) -> Result<(), Error> {
        self.result(&format.render(text, json))
    }

    fn progress(&mut self, text: &str) -> Result<(), Error> {
        self.progress
            .write_all(text.as_bytes())
            .and_then(|()| self.progress.flush())
            .map_err(Error::Output)
    }
}

/// Runs a command. With `archive`, `writ export` and `writ diff` call no node.
///
/// The future is boxed, so that this crate compiles it, beside `server`.
#[inline(never)]
pub fn run<'a>(
    command: Command,
    archive: Option<ArchiveReader<'a>>,
    environment: &'a Environment,
    output: &'a mut Output<'_>,
) -> Pin<Box<dyn Future<Output = Result<Exit, Error>> + 'a>> {
    Box::pin(execute(command, archive, environment, output))
}

async fn execute<'a>(
    command: Command,
    archive: Option<ArchiveReader<'a>>,
    environment: &'a Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    match command {
        Command::Status(arguments) => status::run(arguments, environment, output).await,
        Command::Doctor(arguments) => doctor::run(arguments, environment, output).await,
        Command::Compliance(command) => compliance::run(command, environment, output).await,
        Command::Context(command) => context::command::run(command, environment, output).await,
        Command::Login(arguments) => login::login(arguments, environment, output).await,
        Command::Logout(arguments) => login::logout(arguments, environment, output).await,
        Command::CredentialProcess(arguments) => {
            login::credential_process(arguments, environment, output).await
        }
        Command::Wait(arguments) => wait::run(arguments, environment, output).await,
        Command::Watch(arguments) => watch::run(arguments, environment, output).await,
        Command::Check(arguments) => check::run(arguments, environment, output).await,
        Command::CheckToken(arguments) => check_token::run(arguments, environment, output).await,
        Command::Policy(command) => policy::run(command, output),
        Command::Access(command) => access::run(command, environment, output).await,
        Command::Import(arguments) => import::run(arguments, environment, output).await,
        Command::Export(arguments) => export::run(arguments, (environment, archive), output).await,
        Command::Diff(arguments) => diff::run(arguments, (environment, archive), output).await,
        Command::Conflicts(command) => conflicts::run(command, environment, output).await,
        Command::User(command) => user::run(command, environment, output).await,
        Command::Role(command) => offboarding::role(command, environment, output).await,
        Command::Instance(command) => instance::run(command, environment, output).await,
        Command::Undelete(arguments) => undelete::run(arguments, environment, output).await,
        Command::Grant(arguments) => grant::run(arguments, environment, output).await,
        Command::Request(command) => access_request::run(command, environment, output).await,
        Command::ApiKey(command) => api_key::run(command, environment, output).await,
        Command::Service(command) => service::run(command, environment, output).await,
        Command::Keys(command) => keys::run(command, environment, output).await,
        Command::Profile(command) => profile::run(command, environment, output).await,
        Command::Token(command) => admin::token(command, environment, output).await,
        Command::Account(command) => admin::account(command, environment, output).await,
        Command::Node(command) => admin::node(command, environment, output).await,
    }
}
