//! The throttling and hashing that precede a command with a password or an MFA code.

use std::time::Duration;

use aws_api::ApiError;
use identity::{Caller, Command, RequestContext};
use tokio::sync::Semaphore;

use super::{Dispatcher, Refused, with_ctx};
use crate::{authn::throttle::Guess, engine::handle::Stopping};

/// Returns the kind of secret that a command can guess.
pub(super) fn guess(command: &Command) -> Option<Guess> {
    if command.rules().guesses_code {
        return Some(Guess::Code);
    }
    command.rules().guesses_password.then_some(Guess::Password)
}

pub(super) fn too_many(guess: Guess, wait: Duration) -> ApiError {
    let what = match guess {
        Guess::Code => "MultiFactorAuthentication failed",
        Guess::Password => "The old password was incorrect",
    };
    let secs = wait.as_secs() + 1;
    ApiError::access_denied(format!("{what} too often. Try again in {secs} seconds."))
}

/// Hashes the passwords that a command brings, away from the task that carries it out, one at a
/// time: each takes tens of milliseconds and mebibytes.
pub(super) async fn hash_passwords(
    dispatcher: &Dispatcher,
    caller: &Caller,
    request: &RequestContext,
    mut command: Command,
) -> Result<Command, Refused> {
    static HASHING: Semaphore = Semaphore::const_new(1);
    let owner = with_ctx(caller, request, |node, ctx| command.password_owner(node.identity(), ctx));
    let Some(owner) = dispatcher.guard.cluster.core.peek(owner)? else { return Ok(command) };
    let _turn = HASHING.acquire().await.expect("nobody closes it");
    let hashed = tokio::task::spawn_blocking(move || {
        for password in command.passwords() {
            password.hash_ahead(owner);
        }
        command
    });
    hashed.await.map_err(|_| Stopping.into())
}
