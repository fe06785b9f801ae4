//! The inputs of a page, and the calls that it can make.

use model::{Entropy, Timestamp};
use serde_json::{Value, json};

use crate::{Deletions, Failure, Fields, Question, REOPEN, Result};

/// The parameters of an IAM action.
pub type Parameters<'a> = &'a [(&'a str, &'a str)];

/// Makes calls as the signed-in principal.
pub trait Backend {
    /// Returns the members of the call's reply.
    ///
    /// # Errors
    /// When the API refuses the call.
    fn call(&self, call: Call<'_>) -> Result<Value>;
}

/// A call to one of Writ's APIs.
#[derive(Clone, Copy)]
#[expect(missing_docs, reason = "the fields are the parameters of the named API")]
pub enum Call<'a> {
    /// An IAM action.
    Iam { action: &'a str, parameters: Parameters<'a> },
    /// An IAM listing, limited to the names that contain `text`.
    Search { action: &'a str, parameters: Parameters<'a>, text: &'a str },
    /// The ids, among these, of the disabled users that the principal may list or get.
    DisabledUsers { ids: &'a [&'a str] },
    /// Disables a user.
    DisableUser { name: &'a str },
    /// Enables a user.
    EnableUser { name: &'a str },
    /// Deletes a user with its credentials, policies and memberships, and ends its sessions.
    DeleteUser { name: &'a str },
    /// Tests a new user's password against the password policy, and writes nothing.
    CheckPassword { user: &'a str, password: &'a str },
    /// CloudTrail's `LookupEvents`, with its JSON request.
    LookupEvents(&'a Value),
    /// The descriptions of the account's services, as an array of JSON texts.
    ServiceCatalog,
    /// `Cluster.GetStatus`.
    GetStatus,
    /// Each node's progress towards the browser's last write.
    Propagation,
    /// `Conflicts.ListConflicts`.
    ListConflicts { marker: &'a str },
    /// `Conflicts.ShowConflict`.
    ShowConflict { id: &'a str },
    /// `Conflicts.ResolveConflict`.
    ResolveConflict { id: &'a str, choice: &'a str },
    /// `Conflicts.ListConflictCauses`.
    ListConflictCauses,
    /// `Conflicts.PreviewConflictCause`, with the marker of a page.
    PreviewConflictCause(Decision<'a>, &'a str),
    /// `Conflicts.ResolveConflictCause`.
    ResolveConflictCause(Decision<'a>),
    /// `Authorization.Check` with an explanation.
    Explain {
        principal: &'a str,
        action: &'a str,
        resource: &'a str,
        context: Parameters<'a>,
        absent: &'a [&'a str],
    },
    /// `Access.CompareAccess` between a policy's default version and a document.
    CompareAccess { policy: &'a str, document: &'a str },
    /// `Access.CompareAccess` for any change.
    Preview(Change<'a>),
    /// An STS action.
    Sts { action: &'a str, parameters: Parameters<'a> },
    /// An Organizations action.
    Organizations { action: &'a str, parameters: Parameters<'a> },
    /// A read beyond the AWS API.
    Ask(Question<'a>),
    /// Creates, extends or ends a grant.
    Grant(Grant<'a>),
    /// Ends a role's sessions, or those of one federated subject.
    RevokeSessions { role: &'a str, subject: Option<&'a str> },
    /// Creates an account with a root access key.
    CreateAccount { id: &'a str },
    /// Encrypts a secret that a form carries between its steps.
    Seal(&'a str),
    /// Decrypts a result of [`Self::Seal`]. Returns null in any other session.
    Unseal(&'a str),
    /// `Findings.AcceptFinding`.
    AcceptFinding { id: &'a str, reason: &'a str, seconds: u64 },
    /// `Findings.ReopenFinding`.
    ReopenFinding { id: &'a str },
    /// `Deletions.Undelete`, for all steps of a previewed plan.
    Undelete(Deletions<'a>),
    /// An operation of `SignIns` or `AccessRequests`, with its JSON request.
    Operation { name: &'a str, request: &'a Value },
}

/// One decision about a group of conflicts. An empty field selects every call.
#[derive(Clone, Copy, Debug)]
pub struct Decision<'a> {
    /// The cause's id.
    pub id: &'a str,
    /// Such as `keep`, or a side's number.
    pub decision: &'a str,
    /// The author of the calls.
    pub author: &'a str,
    /// The name of the author's session.
    pub session: &'a str,
    /// The node that accepted the calls.
    pub node: &'a str,
    /// The token of the preview.
    pub preview: &'a str,
}

/// A change to a membership or attachment with an end.
#[derive(Clone, Copy)]
pub struct Grant<'a> {
    /// The change.
    pub step: GrantStep,
    /// `UserName`, `GroupName` or `RoleName`, with its value.
    pub holder: (&'a str, &'a str),
    /// `GroupName` or `PolicyArn`, with its value.
    pub access: (&'a str, &'a str),
    /// The time from now to the end.
    pub seconds: u64,
    /// May be empty.
    pub reason: &'a str,
}

/// The calls of the `Grants` service that write.
#[derive(Clone, Copy)]
#[expect(missing_docs, reason = "the names say it")]
pub enum GrantStep {
    Create,
    Extend,
    End,
}

/// A change that is not saved. An owner is an IAM parameter with its value, such as `UserName`.
#[derive(Clone, Copy)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Change<'a> {
    /// A managed policy gets a new default version.
    Document { policy: &'a str, document: &'a str },
    /// An owner gets a managed policy.
    Attach { owner: (&'a str, &'a str), policy: &'a str },
    /// An owner loses a managed policy.
    Detach { owner: (&'a str, &'a str), policy: &'a str },
    /// An owner's inline policy gets a document, or is deleted.
    Inline { owner: (&'a str, &'a str), name: &'a str, document: Option<&'a str> },
    /// A user joins or leaves a group.
    Membership { user: &'a str, group: &'a str, is_member: bool },
    /// An owner gets a permissions boundary, or loses it.
    Boundary { owner: (&'a str, &'a str), policy: Option<&'a str> },
    /// A role gets a trust policy.
    Trust { role: &'a str, document: &'a str },
    /// A conflict is resolved.
    Resolution { id: &'a str, choice: &'a str },
    /// These calls run in order.
    Calls(&'a [PlannedCall]),
    /// A grant is created, extended or ended.
    Grant(Grant<'a>),
}

/// A call that a form would make, as `Access.CompareAccess` takes it.
#[non_exhaustive]
pub struct PlannedCall {
    /// Such as `iam:TagUser`.
    pub action: String,
    /// Each has the form `NAME=VALUE`.
    pub parameters: Vec<String>,
}

/// A request from a signed-in principal.
pub struct Request<'a> {
    /// Makes the page's calls.
    pub backend: &'a dyn Backend,
    /// The URL's path.
    pub path: &'a str,
    /// True for a POST. Only a POST may write.
    pub posted: bool,
    /// The query string or form. Templates see the page's changes to it.
    pub fields: Fields,
    /// The signed-in principal, which templates also read as `me`.
    pub me: Value,
    /// The time.
    pub now: Timestamp,
    /// The source of generated passwords.
    pub entropy: Entropy,
}

impl Request<'_> {
    pub(crate) fn iam(&self, action: &str, parameters: Parameters<'_>) -> Result<Value> {
        self.backend.call(Call::Iam { action, parameters })
    }

    pub(crate) fn ask(&self, question: Question<'_>) -> Result<Value> {
        self.backend.call(Call::Ask(question))
    }

    pub(crate) fn operation(&self, name: &str, request: &Value) -> Result<Value> {
        self.backend.call(Call::Operation { name, request })
    }

    /// Returns the field `duration`, unless it is empty.
    pub(crate) fn seconds(&self) -> Result<Option<u64>> {
        let seconds = self.fields.has("duration").then(|| self.fields.get("duration").parse());
        seconds.transpose().map_err(|_| Failure::in_field("duration", "Choose one."))
    }

    /// Returns true if the fields are a user's input, and not a link's parameters.
    pub(crate) fn has_input(&self) -> bool {
        self.posted || self.fields.has(REOPEN)
    }

    /// Returns the pressed button's step. A picker's button appends `:` and the rows to skip.
    pub(crate) fn step(&self) -> (&str, usize) {
        let step = self.fields.get("step");
        step.split_once(':').map_or((step, 0), |(step, skip)| (step, skip.parse().unwrap_or(0)))
    }

    /// Returns the rows before this page of a list.
    pub(crate) fn skipped(&self) -> usize {
        self.fields.get("Marker").parse().unwrap_or(0)
    }

    /// Calls an action with the named fields as its parameters. Empty fields are left out.
    pub(crate) fn forward(&self, action: &str, names: &[&str]) -> Result<Value> {
        self.iam(action, &self.parameters(names))
    }

    /// Returns the card of the access that a change would give and take.
    pub(crate) fn preview(&self, change: Change<'_>) -> Value {
        card(self.backend.call(Call::Preview(change)))
    }

    pub(crate) fn parameters<'a>(&'a self, names: &[&'a str]) -> Vec<(&'a str, &'a str)> {
        let given = names.iter().filter(|name| self.fields.has(name));
        given.map(|name| (*name, self.fields.get(name))).collect()
    }

    /// Sets the value that a field has when its form opens.
    pub(crate) fn prefill(&mut self, name: &str, value: impl Into<Value>) {
        match value.into() {
            _ if self.has_input() => {}
            Value::Null | Value::Bool(false) | Value::Array(_) | Value::Object(_) => {}
            Value::String(text) => self.fields.set(name, &text),
            value @ (Value::Bool(true) | Value::Number(_)) => {
                self.fields.set(name, &value.to_string())
            }
        }
    }

    /// Returns the path's first segment after `/console/`.
    pub(crate) fn section(&self) -> &str {
        self.path.split('/').nth(2).unwrap_or_default()
    }
}

/// Returns a read for one card. A failure becomes the card's `error` and spares the other cards.
pub(crate) fn card(read: Result<Value>) -> Value {
    read.unwrap_or_else(|failure| json!({ "error": failure.to_json() }))
}

/// Turns `NoSuchEntity` into null.
pub(crate) fn optional(read: Result<Value>) -> Result<Value> {
    read.or_else(
        |failure| if failure.code == "NoSuchEntity" { Ok(Value::Null) } else { Err(failure) },
    )
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the name at the end of an ARN.
pub(crate) fn name_in(arn: &str) -> &str {
    arn.rsplit('/').next().unwrap_or_default()
}
