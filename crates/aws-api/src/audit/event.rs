//! The record of one call. AWS: "CloudTrail record contents", version 1.11.
//!
//! **Invariants.** Of parameters and answers only members whose names stand in `members.rs` are
//! recorded: what nobody declared is left out, so that no secret of an action to come gets in. A
//! record is bounded, whatever a request brings.
//!
//! **Must not know:** where records go.

mod elements;
mod members;
mod object;
mod parameters;
mod sign_in;
mod user_identity;

use std::collections::BTreeMap;

use identity::{
    RequestContext, credentials::instance::Instance, reports::user_identity::UserIdentity,
};
use model::{AccountId, Arn, Timestamp};
use serde_json::{Value, json, value::RawValue};

use self::object::{Encoded, Json, Literal, Object, Quoted};
use crate::{ApiError, Service, call, protocol::form::Form};

/// The longest parameters or answer that are recorded, in bytes. AWS's limit as well.
const FIELD_BYTES_MAX: usize = 100_000;
/// The longest parameters of a call that changed nothing and gave no session, in bytes: whoever may
/// change nothing must not fill a disk quickly.
const IDLE_BYTES_MAX: usize = 4096;
/// The longest parameters, message and user agent of a call that nobody proved to have made.
const UNPROVEN_BYTES_MAX: usize = 512;
/// The longest error message that is recorded, in bytes. AWS's limit as well.
const MESSAGE_BYTES_MAX: usize = 1024;

/// Most records are shorter than this.
const USUAL_BYTES: usize = 1536;

/// Who made a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Who {
    /// Who proved it.
    Caller(Box<UserIdentity>),
    /// Somebody who named this access key, and proved nothing.
    Claimed(String),
    /// Somebody for whom an identity provider may vouch.
    Federated,
    /// An instance that proved its key.
    Instance(Box<Instance>),
    /// A request that names an instance and failed to prove its key.
    ClaimedInstance,
    /// Whoever holds the certificate of the node that is asked.
    Operator,
}

/// What is known of a call before it is carried out.
#[derive(Clone, Copy, Debug)]
pub struct Asked<'a> {
    /// The record's id.
    pub event_id: &'a str,
    /// The call's id.
    pub request_id: &'a str,
    /// Whose record it is.
    pub account: AccountId,
    /// Where the node stands.
    pub region: &'a str,
    /// Who made it.
    pub who: &'a Who,
    /// From where, how.
    pub request: &'a RequestContext,
    /// When it came.
    pub at: Timestamp,
}

/// A record that is not complete: the answer is missing.
#[derive(Clone, Debug)]
pub struct Event {
    members: Object,
    /// The members of `additionalEventData`.
    extra: Object,
    request_id: String,
    is_proven: bool,
    has_role_session: bool,
    /// The time in `eventTime`, unless the record was parsed.
    time_secs: Option<u64>,
}

impl Event {
    /// The record of a call to a service whose actions this crate reads.
    pub fn of_form(asked: &Asked<'_>, service: Service, form: &Form) -> Self {
        let action = call::action(service, form).unwrap_or("Unknown");
        let parameters = parameters::read(form.parameters()).encode();
        Self::begin(asked, (service.name(), Some(service.version())), action, parameters)
    }

    /// The record of a call to any service. Parameters are recorded as they are.
    pub fn new(asked: &Asked<'_>, service: &str, action: &str, parameters: Value) -> Self {
        Self::begin(asked, (service, None), action, parameters.encode())
    }

    fn begin(
        asked: &Asked<'_>,
        (service, version): (&str, Option<&'static str>),
        action: &str,
        parameters: Encoded<String>,
    ) -> Self {
        let Asked { event_id, request_id, account, region, who, request, at } = *asked;
        let (source_ip, RequestContext { user_agent, .. }) = (request.sender(), request);
        let identity = user_identity::of(who, account, action);
        let mut record = Object::with_capacity(USUAL_BYTES);
        record.push_some("apiVersion", version.map(Literal));
        record.push("awsRegion", region);
        record.push("eventCategory", Literal("Management"));
        record.push("eventID", event_id);
        record.push("eventName", action);
        record.push("eventSource", [service, ".amazonaws.com"].concat());
        record.push("eventTime", Quoted(at));
        record.push("eventType", Literal("AwsApiCall"));
        record.push("eventVersion", Literal("1.11"));
        record.push("managementEvent", true);
        record.push("readOnly", members::is_read(action));
        record.push("recipientAccountId", Quoted(account));
        record.push("requestID", request_id);
        record.push("requestParameters", bounded(parameters, FIELD_BYTES_MAX));
        record.push("responseElements", Encoded("null"));
        record.push("sourceIPAddress", source_ip.map(Quoted));
        record.push("userAgent", (!user_agent.is_empty()).then_some(user_agent));
        record.push("userIdentity", &identity);
        Self {
            members: record,
            extra: Object::default(),
            request_id: request_id.to_owned(),
            is_proven: user_identity::is_proven(&identity),
            has_role_session: false,
            time_secs: Some(at.secs()),
        }
    }

    /// Reads a record that [`Self::to_json`] gave.
    pub fn parse(json: &str) -> Option<Self> {
        let members = Object::from(&serde_json::from_str(json).ok().filter(Value::is_object)?);
        let object = |name| Object::from(&members.value(name));
        Some(Self {
            extra: object("additionalEventData"),
            request_id: members.value("requestID").as_str().unwrap_or_default().to_owned(),
            is_proven: user_identity::is_proven(&object("userIdentity")),
            has_role_session: object("responseElements").get("assumedRoleUser").is_some(),
            time_secs: None,
            members,
        })
    }

    /// The id of the call.
    pub fn request_id(&self) -> &str {
        &self.request_id
    }

    /// Whether somebody proved to have made the call.
    pub fn is_proven(&self) -> bool {
        self.is_proven
    }

    /// The call was carried out.
    pub fn done(&mut self, at: Timestamp) {
        if self.time_secs.replace(at.secs()) != Some(at.secs()) {
            self.members.set("eventTime", Quoted(at));
        }
    }

    /// The call was carried out: `body` is its answer.
    pub fn answered(&mut self, at: Timestamp, body: &str) {
        self.done(at);
        let action = self.members.get("eventName").unwrap_or_default().trim_start_matches('"');
        if !members::has_elements(action) {
            return self.shorten("requestParameters", IDLE_BYTES_MAX);
        }
        let Some(elements) = elements::read(body) else { return };
        if let Some(federated) = user_identity::federated(&elements) {
            self.set_identity(&federated);
        }
        self.has_role_session = elements.get("assumedRoleUser").is_some();
        self.members.set("responseElements", bounded(elements.encode(), FIELD_BYTES_MAX));
    }

    /// The call was refused.
    pub fn refused(&mut self, at: Timestamp, error: &ApiError) {
        self.done(at);
        self.members.set("errorCode", error.code);
        self.members.set("errorMessage", error.message.as_str());
        self.shorten("errorMessage", MESSAGE_BYTES_MAX);
        self.shorten("requestParameters", IDLE_BYTES_MAX);
        if !self.is_proven() {
            for name in ["errorMessage", "requestParameters", "userAgent"] {
                self.shorten(name, UNPROVEN_BYTES_MAX);
            }
        }
    }

    /// Cuts a text, and leaves anything else out that is too long.
    fn shorten(&mut self, name: &'static str, bytes_max: usize) {
        let Some(json) = self.members.get(name).filter(|json| json.len() > bytes_max) else {
            return;
        };
        match serde_json::from_str::<String>(json) {
            Ok(text) => self.members.set(name, text.get(..text.floor_char_boundary(bytes_max))),
            Err(_) => self.members.set(name, omitted(json.len(), bytes_max)),
        }
    }

    /// Returns true if the call issued a role session.
    pub fn has_role_session(&self) -> bool {
        self.has_role_session
    }

    /// Returns the account of the session's role, if that is not the account of this record.
    pub fn other_owner(&self) -> Option<AccountId> {
        self.has_role_session.then_some(())?;
        let parameters = self.members.value("requestParameters");
        let role: Arn = parameters.get("roleArn")?.as_str()?.parse().ok()?;
        let recipient = self.members.get("recipientAccountId")?.trim_matches('"');
        role.account().parse().ok().filter(|_| role.account() != recipient)
    }

    /// Of a session that was made of another account's role, the record for that account. Both then
    /// have `shared_id`. AWS: `sharedEventID`. Of who made it that account learns the account and
    /// the unique id.
    pub fn for_owner(&mut self, shared_id: &str, event_id: &str) -> Option<(AccountId, Self)> {
        let owner = self.other_owner()?;
        self.members.set("sharedEventID", shared_id);
        let mut owners = self.clone();
        owners.members.set("eventID", event_id);
        owners.members.set("recipientAccountId", owner.to_string());
        let identity = self.members.value("userIdentity");
        let stranger = json!({
            "type": "AWSAccount",
            "principalId": identity.get("principalId"),
            "accountId": identity.get("accountId"),
        });
        owners.set_identity(&Object::from(&stranger));
        Some((owner, owners))
    }

    /// Something that AWS has no field for.
    pub fn add(&mut self, name: &str, value: impl Into<Value>) {
        self.extra.insert(name, value.into());
        self.members.set("additionalEventData", &self.extra);
    }

    /// The record as it stands.
    pub fn to_json(&self) -> String {
        let mut json = String::new();
        self.members.write(&mut json);
        json
    }

    fn set_identity(&mut self, identity: &Object) {
        self.is_proven = user_identity::is_proven(identity);
        self.members.set("userIdentity", identity);
    }
}

/// Whether a record tells that something was changed.
pub fn is_change(record: &str) -> bool {
    let members: BTreeMap<&str, &RawValue> = serde_json::from_str(record).unwrap_or_default();
    let reads = members.get("readOnly").is_none_or(|reads| reads.get() != "false");
    !reads && !members.contains_key("errorCode")
}

fn bounded(json: Encoded<String>, bytes_max: usize) -> Encoded<String> {
    if json.0.len() <= bytes_max { json } else { omitted(json.0.len(), bytes_max).encode() }
}

/// Returns AWS's replacement for a member that is too long.
fn omitted(length: usize, bytes_max: usize) -> Value {
    json!({
        "omitted": true,
        "originalSize": length,
        "reason": format!("it is longer than {bytes_max} bytes"),
    })
}

#[cfg(test)]
mod tests;
