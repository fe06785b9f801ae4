//! Finds the passwords in a command, which the shell hashes before the command runs.

use model::{UniqueId, UserName};

use super::execute;
use crate::{Command, Ctx, EntityName as _, Error, Merged, credentials::password::Password};

impl Command {
    /// Returns the principal for which the command's passwords must be hashed. Returns `None` if it
    /// has none, or is refused for any password: such a call must not keep others waiting.
    pub fn password_owner(&self, identity: &dyn Merged, ctx: &Ctx<'_>) -> Option<UniqueId> {
        let (mut trial, caller) = (self.rules().has_passwords.then(|| self.clone())?, ctx.caller);
        let (user, passwords) = trial.secrets();
        let owner = match user {
            Some(name) => identity.find(caller.account, UserName::KIND, name.as_str())?.id,
            None if self.rules().guesses_password => caller.unique_id(),
            None => caller.entity()?.id,
        };
        if passwords.is_empty() {
            return None;
        }
        passwords.into_iter().for_each(|password| password.hash_not(owner));
        let tried = execute(identity, ctx, &trial);
        matches!(tried, Ok(_) | Err(Error::WrongPassword)).then_some(owner)
    }

    /// The passwords that the command brings, which a shell may hash ahead
    /// ([`Password::hash_ahead`]).
    pub fn passwords(&mut self) -> Vec<&mut Password> {
        self.secrets().1
    }
}
