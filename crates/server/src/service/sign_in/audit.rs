//! The audit records of sign-ins, and of the console's commands that the AWS API lacks.
//!
//! **Invariants.** Only failures that count towards a lockout name their principal in
//! `userIdentity`. The trail rate-limits all other failures, so strangers cannot fill it.

use aws_api::{
    ApiError,
    audit::event::{Asked, Event, Who},
};
use identity::{
    Caller, Command, Principal, Reply, RequestContext,
    console::{login::Attempt, session::SignOut},
    reports::user_identity::UserIdentity,
};
use model::{AccountId, UniqueId};
use serde_json::{Value, json};

use super::{SignIn, Stepped, unavailable};
use crate::runtime::{clock, random};

impl SignIn {
    /// Records and executes a command. Returns its consistency token.
    pub(crate) async fn change(
        &self,
        request: &RequestContext,
        caller: &Caller,
        command: Command,
    ) -> Result<String, ApiError> {
        Ok(self.recorded(request, caller, command).await?.1)
    }

    /// As [`Self::change`], and also returns the reply.
    pub(super) async fn recorded(
        &self,
        request: &RequestContext,
        caller: &Caller,
        command: Command,
    ) -> Result<(Reply, String), ApiError> {
        let id = random::uuid();
        let Some(audit) = &self.audit else {
            return self.execute(request, caller.clone(), id, command).await;
        };
        let (account, who) = (caller.account, &self.describe(caller)?);
        let (event_id, region, at) = (&random::uuid(), &audit.names.region, clock::wall());
        let asked = Asked { event_id, request_id: &id, account, region, who, request, at };
        let mut event = Event::new(&asked, "signin", command.action(), parameters(&command));
        event.add("node", audit.names.node);
        let lsn = self.cluster.core.peek(node::Node::applied_lsn).map_err(unavailable)?;
        let mut recording = audit.begin(event, account, Some(lsn)).await.map_err(unavailable)?;
        let result = self.execute(request, caller.clone(), id, command).await;
        if let Ok((Reply::GetSessionToken(issued), _)) = &result {
            recording.event().add("issuedAccessKeyId", issued.access_key_id.as_str());
        }
        let at = clock::wall();
        match &result {
            Ok(_) => recording.event().done(at),
            Err(error) => recording.event().refused(at, error),
        }
        audit.end(recording, at).await;
        result
    }

    /// Records a step of a sign-in, and passes its result on.
    pub(super) async fn record_login(
        &self,
        request: &RequestContext,
        (account, owner): (AccountId, Option<UniqueId>),
        method: &str,
        stepped: Result<Stepped, ApiError>,
    ) -> Result<Stepped, ApiError> {
        let Some(audit) = &self.audit else { return stepped };
        let named = owner.map(|id| {
            let is_root = id == UniqueId::root(account);
            let principal = if is_root { Principal::Root } else { Principal::User(id) };
            Caller { principal, ..self.as_node(account) }
        });
        let failed = |message| Some(ApiError::access_denied(message));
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
        let who = &caller.map_or(Ok(Who::Claimed(String::new())), |it| self.describe(&it))?;
        let (id, region, at) = (&random::uuid(), &audit.names.region, clock::wall());
        let asked = Asked { event_id: id, request_id: id, account, region, who, request, at };
        let is_partial = matches!(attempt, Ok(Attempt::NeedsSecondFactor(_)));
        let action = if is_partial { "CheckMfa" } else { "ConsoleLogin" };
        let mut event = Event::sign_in(&asked, action, error.as_ref());
        event.add("node", audit.names.node);
        event.add("method", method);
        event.add("MFAUsed", if has_mfa { "Yes" } else { "No" });
        if let Some(owner) = owner {
            event.add("principalId", owner.to_string());
        }
        // `Some(0)` waits for the disk without naming a position in the node's log.
        let recording = audit.begin(event, account, error.is_none().then_some(0)).await;
        audit.end(recording.map_err(unavailable)?, at).await;
        stepped
    }

    fn describe(&self, caller: &Caller) -> Result<Who, ApiError> {
        let identity = self.cluster.core.peek(|node| UserIdentity::of(node.identity(), caller));
        Ok(Who::Caller(Box::new(identity.map_err(unavailable)?)))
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
