//! The audit records of sign-ins, and of the console's commands that the AWS API lacks.
//!
//! **Invariants.** Only failures that count towards a lockout name their principal in
//! `userIdentity`. The trail rate-limits all other failures, so strangers cannot fill it.

use aws_api::audit::event::Who;
use identity::{
    Caller, Command, Principal, RequestContext,
    console::{login::Attempt, session::SignOut},
};
use model::{AccountId, UniqueId};
use serde_json::{Value, json};

use super::{Call, Error, SignIn, Stepped};
use crate::{
    audit::record::{Action, Actor, Effect, Record},
    runtime::random,
    service::call::{Operation, Permission, Written},
};

impl SignIn {
    /// Records and executes a command. Returns its consistency token.
    pub(crate) async fn change(
        &self,
        request: &RequestContext,
        caller: &Caller,
        command: Command,
    ) -> Result<String, Error> {
        Ok(self.recorded(request, caller, command).await?.1)
    }

    /// As [`Self::change`], and also returns the reply.
    pub(super) async fn recorded(
        &self,
        request: &RequestContext,
        caller: &Caller,
        command: Command,
    ) -> Result<Written, Error> {
        let operation =
            Operation::new("signin", command.action(), Permission::InBody, parameters(&command));
        Call::by(&self.guard, caller, request).command(operation, command).await
    }

    /// Records a step of a sign-in, and passes its result on.
    pub(super) async fn record_login(
        &self,
        request: &RequestContext,
        (account, owner): (AccountId, Option<UniqueId>),
        method: &str,
        stepped: Result<Stepped, Error>,
    ) -> Result<Stepped, Error> {
        let named = owner.map(|id| {
            let is_root = id == UniqueId::root(account);
            let principal = if is_root { Principal::Root } else { Principal::User(id) };
            Caller { principal, ..self.guard.cluster.as_node(account) }
        });
        let failed = |message| Some(Error::denied(message));
        let attempt = stepped.as_ref().map(|(attempt, _)| attempt);
        let (caller, error) = match attempt {
            Ok(Attempt::SignedIn(cookie)) => {
                (self.authenticate(cookie.expose()).await?.map(|it| it.caller).or(named), None)
            }
            Ok(Attempt::NeedsSecondFactor(_)) => (named, None),
            Ok(Attempt::Wrong) => (named, failed("Failed authentication")),
            Ok(Attempt::PasswordExpired) => (named, failed("Password expired")),
            Ok(Attempt::Unknown) => (None, failed("Failed authentication")),
            Ok(Attempt::Locked) => (None, failed("Locked out")),
            Err(error) => (None, Some(error.clone())),
        };
        let has_mfa = caller.iter().flat_map(|it| &it.session).any(|it| it.second_factor.is_some());
        let mfa_used = if has_mfa { "Yes" } else { "No" };
        let mut details = vec![("method", method.to_owned()), ("MFAUsed", mfa_used.to_owned())];
        details.extend(owner.map(|owner| ("principalId", owner.to_string())));
        let is_partial = matches!(attempt, Ok(Attempt::NeedsSecondFactor(_)));
        let name = if is_partial { "CheckMfa" } else { "ConsoleLogin" };
        let stranger = Actor::Outsider(account, Who::Claimed(String::new()));
        let record = Record {
            actor: caller.as_ref().map_or(stranger, Actor::Caller),
            action: Action::SignIn { name, error: error.as_ref().map(|it| &it.api), details },
            request,
            request_id: &random::uuid(),
        };
        let effect = if error.is_none() { Effect::Credential } else { Effect::Read };
        let recording = self.guard.begin(record, effect).await?;
        // The event already holds the error.
        self.guard.end(recording, None).await;
        stepped
    }
}

fn parameters(command: &Command) -> Value {
    if let Command::ConsoleLogout(scope) = command {
        json!({ "everywhere": *scope == SignOut::Everywhere })
    } else if let Command::RegisterPasskey(passkey) = command {
        json!({ "name": passkey.label.as_str(), "relyingParty": passkey.credential.relying_party })
    } else {
        Value::Null
    }
}
