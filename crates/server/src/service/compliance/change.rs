//! Makes one change of the preset, with the authorization and the record of its IAM action.
//!
//! **Invariants.** The node makes the change only if it is still due in the state that it changes.
//! So an old plan can neither replace a stricter policy nor delete a password that was just reset.

use aws_api::Service;
use identity::{EntityType, reports::compliance::Change};
use model::Credential;
use node::{Node, Refusal};

use crate::{
    audit::{
        self,
        call::Outcome,
        record::{Action, Actor, Effect, Record},
    },
    engine::handle::{Execute, Executed},
    runtime::clock,
    service::{Call, Error, iam},
};

/// Returns the change's consistency token.
pub(super) async fn make(call: Call, change: Change) -> Result<String, Error> {
    let (guard, (caller, request)) = (&call.guard, call.caller()?);
    let pairs = change.parameters.as_ref().map_err(Error::internal)?;
    let pairs: Vec<_> = pairs.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let (action, request_id) = (change.action, &call.request_id);
    let form = iam::form(Service::Iam, action, &pairs)?;
    let aws_api::Call::Command(command) = aws_api::parse(Service::Iam, &form)? else {
        return Err(Error::internal(format!("{action} is not a change")));
    };
    // A node acts as the root user, but that must not count as a use of the root user.
    let actor = if matches!(caller.credential, Credential::Node(_)) {
        Actor::Outsider(caller.account, aws_api::audit::event::Who::Operator)
    } else {
        guard.service_uses.called(caller, &format!("iam:{action}"), &request.region);
        Actor::Caller(caller)
    };
    let record = Record { actor, action: Action::Form(&form), request, request_id };
    let recording = guard.begin(record, Effect::Change).await?;
    let result = execute(&call, command, change).await;
    if let Some(recording) = recording {
        let body = aws_api::render(Service::Iam, action, &identity::Reply::Done, request_id);
        let (outcome, token) = match &result {
            Ok(token) => (Outcome::Done(&body), token.as_str()),
            Err(error) => (Outcome::Refused(&error.api), ""),
        };
        audit::call::end(guard.audit.as_deref(), recording, outcome, token).await;
    }
    result
}

async fn execute(call: &Call, command: identity::Command, change: Change) -> Result<String, Error> {
    let (caller, context) = call.caller()?;
    let (caller, request, request_id) = (caller.clone(), context.clone(), call.request_id.clone());
    let execute = Execute { caller: caller.clone(), request, request_id, command };
    let is_due = move |node: &Node| {
        if change.is_due(node.identity(), &caller, clock::wall()) {
            return Ok(());
        }
        let (noun, name) = match change.user() {
            Some(name) => (EntityType::User, name.to_owned()),
            None => (EntityType::PasswordPolicy, caller.account.to_string()),
        };
        Err(Refusal::Identity(identity::Error::ConcurrentModification { noun, name }))
    };
    match call.guard.cluster.core.execute_if(execute, is_due).await? {
        Ok(Executed::Done(answer)) => Ok(answer.token),
        Ok(Executed::Propose { .. }) => Err(Error::internal("the preset changes no alias")),
        Err(refusal) => Err(Error::for_http(&refusal, context)),
    }
}
