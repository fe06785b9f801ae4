//! Builds the audit record of every call, and chooses the account whose trail gets it.
//!
//! **Invariants.** A call that names no account of this cluster is in no trail. A record holds a
//! refused credential's id, never its secret.

use std::net::IpAddr;

use aws_api::{
    ApiError, Service,
    audit::event::{Asked, Event, Who},
    protocol::form::Form,
};
use crdt::NodeId;
use identity::{
    Caller, RequestContext,
    credentials::api_key::PresentedKey,
    reports::user_identity::{UserIdentity, account_of_key},
};
use model::AccountId;
use node::Node;
use serde_json::Value;

use super::{Audit, CannotRecord, Recording};
use crate::{
    engine::handle::{Core, Stopping},
    runtime::{clock, random},
};

/// The facts about a call that are known before it runs.
pub(crate) struct Record<'a> {
    pub(crate) actor: Actor<'a>,
    pub(crate) action: Action<'a>,
    pub(crate) request: &'a RequestContext,
    pub(crate) request_id: &'a str,
}

/// The sender of a call.
pub(crate) enum Actor<'a> {
    Caller(&'a Caller),
    /// The holder of this writer's certificate. The first account gets the record.
    Operator,
    /// A client that named this access key id and did not prove it.
    RefusedAccessKey(&'a str),
    RefusedApiKey(PresentedKey),
    /// A client without an IAM credential, and the account that it names.
    Outsider(AccountId, Who),
    /// A client that names no account.
    Anonymous,
}

/// The subject of a record.
pub(crate) enum Action<'a> {
    /// A call of the AWS API.
    Form(&'a Form),
    /// A call of the AWS API that came through a read replica.
    Forwarded(&'a Form, Forwarder),
    Named {
        service: &'a str,
        name: &'a str,
        parameters: Value,
        protocol: Option<&'a str>,
    },
    /// A finished step of a console sign-in, with its `additionalEventData`.
    SignIn {
        name: &'a str,
        error: Option<&'a ApiError>,
        details: Vec<(&'a str, String)>,
    },
}

/// The read replica that passed a call on.
#[derive(Clone, Copy)]
pub(crate) struct Forwarder {
    /// The node that TLS authenticated.
    pub(crate) node: NodeId,
    /// The client's address, as the replica states it.
    pub(crate) client: Option<IpAddr>,
}

/// Decides whether the start of a record must reach the disk before the call continues.
#[derive(Clone, Copy)]
pub(crate) enum Effect {
    /// The call does not wait.
    Read,
    /// The call waits. After a crash, the node looks for the change in its log.
    Change,
    /// The call waits, because its reply holds a credential. It has nothing left to write.
    Credential,
}

impl Record<'_> {
    /// Begins the record. Returns `None` if the call belongs in no trail.
    pub(crate) async fn begin(
        self,
        audit: Option<&Audit>,
        core: &Core,
        effect: Effect,
    ) -> Result<Option<Recording>, CannotRecord> {
        let Some(audit) = audit else { return Ok(None) };
        let built = self.build(audit, core).map_err(|Stopping| CannotRecord)?;
        let Some((event, account, lsn)) = built else { return Ok(None) };
        let writes_after = match effect {
            Effect::Read => None,
            Effect::Change => Some(lsn),
            Effect::Credential => Some(0),
        };
        audit.begin(event, account, writes_after).await.map(Some)
    }

    /// Writes the whole record of a refused credential. It never waits for the disk.
    pub(crate) async fn refuse(self, audit: Option<&Audit>, core: &Core, error: &ApiError) {
        let Some(audit) = audit else { return };
        let Ok(Some((mut event, account, _))) = self.build(audit, core) else { return };
        let at = clock::wall();
        event.refused(at, error);
        audit.end(Recording { event, account, call: 0 }, at).await;
    }

    /// Returns the event, its account and the position of the node's log.
    fn build(
        self,
        audit: &Audit,
        core: &Core,
    ) -> Result<Option<(Event, AccountId, u64)>, Stopping> {
        let Self { actor, action, request, request_id } = self;
        let (found, lsn) = core.peek(|node| (actor.find(node), node.applied_lsn()))?;
        let Some((account, who)) = found else { return Ok(None) };
        let (event_id, region, at) = (&random::uuid(), &audit.names.region, clock::wall());
        let asked = Asked { event_id, request_id, account, region, who: &who, request, at };
        let of_form =
            |form: &Form| Event::of_form(&asked, form.service().unwrap_or(Service::Iam), form);
        let (mut event, details) = match action {
            Action::Form(form) => (of_form(form), Vec::new()),
            Action::Forwarded(form, Forwarder { node, client }) => {
                let mut event = of_form(form);
                event.add("forwardedBy", node.0);
                (event, Vec::from_iter(client.map(|client| ("forwardedFor", client.to_string()))))
            }
            Action::Named { service, name, parameters, protocol } => {
                let protocol = protocol.map(|protocol| ("protocol", protocol.to_owned()));
                (Event::new(&asked, service, name, parameters), Vec::from_iter(protocol))
            }
            Action::SignIn { name, error, details } => {
                (Event::sign_in(&asked, name, error), details)
            }
        };
        event.add("node", audit.names.node);
        for (name, value) in details {
            event.add(name, value);
        }
        Ok(Some((event, account, lsn)))
    }
}

impl<'a> Action<'a> {
    /// Returns a call of the AWS API.
    pub(crate) fn aws(form: &'a Form, forwarder: Option<Forwarder>) -> Self {
        forwarder.map_or(Self::Form(form), |forwarder| Self::Forwarded(form, forwarder))
    }

    /// Returns an action whose parameters the node has not read.
    pub(crate) fn unread(service: &'a str, name: &'a str, protocol: &'a str) -> Self {
        Self::Named { service, name, parameters: Value::Null, protocol: Some(protocol) }
    }
}

impl Actor<'_> {
    fn find(self, node: &Node) -> Option<(AccountId, Who)> {
        let identity = node.identity();
        let (account, sender) = match self {
            Self::Caller(caller) => {
                let described = Box::new(UserIdentity::of(identity, caller));
                return Some((caller.account, Who::Caller(described)));
            }
            Self::Operator => (node.control().first_account()?, Who::Operator),
            Self::RefusedAccessKey(id) => (account_of_key(identity, id)?, Who::Claimed(id.into())),
            Self::RefusedApiKey(key) => {
                (key.account(identity)?, Who::Claimed(key.id().to_string()))
            }
            Self::Outsider(account, sender) => (account, sender),
            Self::Anonymous => return None,
        };
        node.accounts().0.contains_key(&account).then_some((account, sender))
    }
}
