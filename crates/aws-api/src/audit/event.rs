//! The record of one call. AWS: "CloudTrail record contents", version 1.11.
//!
//! **Invariants.** Of parameters and answers only members whose names stand in `members.rs` are
//! recorded: what nobody declared is left out, so that no secret of an action to come gets in. A
//! record is bounded, whatever a request brings.
//!
//! **Must not know:** where records go.

mod elements;
mod members;
mod parameters;
mod sign_in;

use std::collections::BTreeMap;

use identity::{
    Principal, RequestContext,
    credentials::instance::Instance,
    reports::user_identity::{CallerKind, SessionIdentity, SessionIssuer, UserIdentity},
};
use model::{AccountId, Arn, Timestamp};
use serde_json::{Map, Value, json, value::RawValue};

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
const USUAL_BYTES: usize = 1280;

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
pub struct Event(Map<String, Value>);

impl Event {
    /// The record of a call to a service whose actions this crate reads.
    pub fn of_form(asked: &Asked<'_>, service: Service, form: &Form) -> Self {
        let action = call::action(service, form);
        let mut event = Self::new(
            asked,
            service.name(),
            action.unwrap_or("Unknown"),
            parameters::read(form.parameters()),
        );
        event.set("apiVersion", service.version());
        event
    }

    /// The record of a call to any service. Parameters are recorded as they are.
    pub fn new(asked: &Asked<'_>, service: &str, action: &str, parameters: Value) -> Self {
        let Asked { event_id, request_id, account, region, who, request, at } = *asked;
        let RequestContext { source_ip, secure_transport: _, region: _, user_agent } = request;
        let user_agent = (!user_agent.is_empty()).then_some(user_agent);
        let record = json!({
            "eventVersion": "1.11",
            "eventTime": at.to_string(),
            "eventSource": format!("{service}.amazonaws.com"),
            "eventName": action,
            "awsRegion": region,
            "sourceIPAddress": source_ip.map(|ip| ip.to_string()),
            "userAgent": user_agent,
            "responseElements": null,
            "requestID": request_id,
            "eventID": event_id,
            "readOnly": members::is_read(action),
            "eventType": "AwsApiCall",
            "managementEvent": true,
            "recipientAccountId": account.to_string(),
            "eventCategory": "Management",
        });
        let Value::Object(record) = record else { unreachable!("it is written as an object") };
        // `json!` would copy these two.
        let mut event = Self(record);
        event.set("userIdentity", who_json(who, account, action));
        event.set("requestParameters", bounded(parameters, FIELD_BYTES_MAX));
        event
    }

    /// Reads a record that [`Self::to_json`] gave.
    pub fn parse(json: &str) -> Option<Self> {
        serde_json::from_str(json).ok().map(Self)
    }

    /// The id of the call.
    pub fn request_id(&self) -> &str {
        self.0.get("requestID").and_then(Value::as_str).unwrap_or_default()
    }

    /// Whether somebody proved to have made the call.
    pub fn is_proven(&self) -> bool {
        let identity = self.0.get("userIdentity");
        let has = |name| identity.is_some_and(|identity| identity.get(name).is_some());
        has("principalId") || has("invokedBy")
    }

    /// The call was carried out.
    pub fn done(&mut self, at: Timestamp) {
        self.set("eventTime", at.to_string());
    }

    /// The call was carried out: `body` is its answer.
    pub fn answered(&mut self, at: Timestamp, body: &str) {
        self.done(at);
        let action = self.0.get("eventName").and_then(Value::as_str).unwrap_or_default();
        if members::has_elements(action) {
            let is_json = body.starts_with('{');
            let elements = if is_json { elements::read_json(body) } else { elements::read(body) };
            if let Some(federated) = federated(&elements) {
                self.set("userIdentity", federated);
            }
            self.set("responseElements", bounded(elements, FIELD_BYTES_MAX));
        } else {
            self.shorten("requestParameters", IDLE_BYTES_MAX);
        }
    }

    /// The call was refused.
    pub fn refused(&mut self, at: Timestamp, error: &ApiError) {
        self.done(at);
        self.set("errorCode", error.code);
        self.set("errorMessage", error.message.as_str());
        self.shorten("errorMessage", MESSAGE_BYTES_MAX);
        self.shorten("requestParameters", IDLE_BYTES_MAX);
        if !self.is_proven() {
            for name in ["errorMessage", "requestParameters", "userAgent"] {
                self.shorten(name, UNPROVEN_BYTES_MAX);
            }
        }
    }

    /// Cuts a text, and leaves anything else out that is too long.
    fn shorten(&mut self, name: &str, bytes_max: usize) {
        match self.0.get_mut(name) {
            Some(Value::String(text)) => text.truncate(text.floor_char_boundary(bytes_max)),
            Some(value) => *value = bounded(value.take(), bytes_max),
            None => {}
        }
    }

    /// Returns true if the call issued a role session.
    pub fn has_role_session(&self) -> bool {
        self.0.get("responseElements").is_some_and(|all| all.get("assumedRoleUser").is_some())
    }

    /// Of a session that was made of another account's role, the record for that account. Both then
    /// have `shared_id`. AWS: `sharedEventID`. Of who made it that account learns the account and
    /// the unique id.
    pub fn for_owner(&mut self, shared_id: &str, event_id: &str) -> Option<(AccountId, Self)> {
        self.has_role_session().then_some(())?;
        let role = self.0.get("requestParameters")?.get("roleArn")?.as_str()?;
        let owner: AccountId = role.parse::<Arn>().ok()?.account().parse().ok()?;
        if self.0.get("recipientAccountId")?.as_str()? == owner.to_string() {
            return None;
        }
        self.set("sharedEventID", shared_id);
        let mut owners = self.clone();
        owners.set("eventID", event_id);
        owners.set("recipientAccountId", owner.to_string());
        let who = |name| self.0.get("userIdentity").and_then(|identity| identity.get(name));
        let stranger = json!({
            "type": "AWSAccount",
            "principalId": who("principalId"),
            "accountId": who("accountId"),
        });
        owners.set("userIdentity", stranger);
        Some((owner, owners))
    }

    /// Something that AWS has no field for.
    pub fn add(&mut self, name: &str, value: impl Into<Value>) {
        let extra = self.0.entry("additionalEventData").or_insert_with(|| json!({}));
        if let Value::Object(extra) = extra {
            extra.insert(name.to_owned(), value.into());
        }
    }

    /// The record as it stands.
    pub fn to_json(&self) -> String {
        let mut bytes = Vec::with_capacity(USUAL_BYTES);
        serde_json::to_writer(&mut bytes, &self.0).expect("texts and numbers are JSON");
        String::from_utf8(bytes).expect("JSON is UTF-8")
    }

    fn set(&mut self, name: &str, value: impl Into<Value>) {
        self.0.insert(name.to_owned(), value.into());
    }
}

/// Whether a record tells that something was changed.
pub fn is_change(record: &str) -> bool {
    let members: BTreeMap<&str, &RawValue> = serde_json::from_str(record).unwrap_or_default();
    let reads = members.get("readOnly").is_none_or(|reads| reads.get() != "false");
    !reads && !members.contains_key("errorCode")
}

/// Counts the bytes that are written to it.
struct Counter(usize);

impl std::io::Write for Counter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// AWS records what is too long as left out.
fn bounded(value: Value, bytes_max: usize) -> Value {
    let mut counter = Counter(0);
    serde_json::to_writer(&mut counter, &value).expect("counting cannot fail");
    let Counter(length) = counter;
    if length <= bytes_max {
        return value;
    }
    json!({
        "omitted": true,
        "originalSize": length,
        "reason": format!("it is longer than {bytes_max} bytes"),
    })
}

/// Who the identity provider said that it is: the answer tells.
fn federated(elements: &Value) -> Option<Value> {
    let text = |name| elements.get(name).and_then(Value::as_str);
    if let (Some(subject), Some(qualifier)) = (text("subject"), text("nameQualifier")) {
        return Some(json!({
            "type": "SAMLUser",
            "principalId": format!("{qualifier}:{subject}"),
            "userName": subject,
            "identityProvider": text("issuer"),
        }));
    }
    let subject = text("subjectFromWebIdentityToken")?;
    let (provider, audience) = (text("provider")?, text("audience")?);
    Some(json!({
        "type": "WebIdentityUser",
        "principalId": format!("{provider}:{audience}:{subject}"),
        "userName": subject,
        "identityProvider": provider,
    }))
}

/// AWS: "CloudTrail userIdentity element".
fn who_json(who: &Who, account: AccountId, action: &str) -> Value {
    let identity = match who {
        Who::Caller(identity) => identity,
        Who::Claimed(key) => {
            return json!({
                "type": "Unknown",
                "accountId": account.to_string(),
                "accessKeyId": key,
            });
        }
        Who::Instance(instance) => {
            return json!({
                "type": "Instance",
                "principalId": instance.id.as_str(),
                "arn": instance.arn.as_str(),
                "accountId": account.to_string(),
                "userName": instance.name,
            });
        }
        Who::ClaimedInstance => return json!({ "type": "Unknown" }),
        Who::Operator => return json!({ "type": "AWSService", "invokedBy": "operator" }),
        Who::Federated if action == "AssumeRoleWithSAML" => return json!({ "type": "SAMLUser" }),
        Who::Federated => return json!({ "type": "WebIdentityUser" }),
    };
    let UserIdentity {
        kind,
        principal_id,
        arn,
        account,
        access_key,
        user_name,
        session,
        delegate: lent_by,
    } = &**identity;
    let kind = match kind {
        CallerKind::Root => "Root",
        CallerKind::User => "IAMUser",
        CallerKind::AssumedRole => "AssumedRole",
        CallerKind::FederatedUser => "FederatedUser",
    };
    let mut json = json!({
        "type": kind,
        "principalId": principal_id,
        "arn": arn.as_str(),
        "accountId": account.to_string(),
    });
    put(&mut json, "accessKeyId", access_key.map(|key| key.to_string()));
    put(&mut json, "userName", user_name.clone());
    put(&mut json, "sessionContext", session.as_ref().map(|s| session_json(s, *account)));
    let lent_by = lent_by.map(|account| json!({ "accountId": account.to_string() }));
    put(&mut json, "invokedByDelegate", lent_by);
    json
}

fn session_json(session: &SessionIdentity, account: AccountId) -> Value {
    let SessionIdentity {
        assumed_root,
        instance,
        created,
        has_second_factor,
        issuer,
        source_identity,
        federation,
    } = session;
    let mut json = json!({
        "attributes": {
            "creationDate": created.to_string(),
            "mfaAuthenticated": has_second_factor.to_string(),
        },
    });
    let issuer = issuer.as_ref().map(|issuer| {
        let SessionIssuer { principal, principal_id, arn, user_name } = issuer;
        let kind = match principal {
            Principal::Root => "Root",
            Principal::User(_) => "IAMUser",
            Principal::Role(_) => "Role",
        };
        let mut json = json!({
            "type": kind,
            "principalId": principal_id,
            "arn": arn.as_str(),
            "accountId": account.to_string(),
        });
        put(&mut json, "userName", user_name.clone());
        json
    });
    put(&mut json, "sessionIssuer", issuer);
    let said = (!source_identity.is_empty()).then(|| source_identity.clone());
    put(&mut json, "sourceIdentity", said);
    put(&mut json, "instanceId", instance.map(|id| id.to_string()));
    put(&mut json, "assumedRoot", assumed_root.then_some("true"));
    let federation = federation.as_ref().map(|federation| {
        let attributes: Map<String, Value> =
            federation.keys.iter().map(|(key, values)| (key.clone(), json!(values))).collect();
        json!({ "federatedProvider": federation.provider, "attributes": attributes })
    });
    put(&mut json, "webIdFederationData", federation);
    json
}

fn put(json: &mut Value, name: &str, value: Option<impl Into<Value>>) {
    if let (Value::Object(members), Some(value)) = (json, value) {
        members.insert(name.to_owned(), value.into());
    }
}

#[cfg(test)]
mod tests;
