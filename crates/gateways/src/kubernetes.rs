//! The webhooks of kube-apiserver: `TokenReview` and `SubjectAccessReview`.
//!
//! An access review carries no credential, so the token review stores the principal and its
//! session's condition keys in the user's `extra` fields.
//!
//! **Invariants.** The ARN of an object always has four slashes, so a name cannot imitate another
//! namespace or resource.

use serde_json::{Value, json};

use crate::{
    Context, InvalidField, NAME_BYTES_MAX, Permission, Question, TEXT_BYTES_MAX, Verdict, entry,
    is_of_other_service,
    json::{self, Field},
    lacking,
};

const TOKEN_BYTES_MAX: usize = 32 << 10;
const CLUSTER_BYTES_MAX: usize = 100;
const VERB_BYTES_MAX: usize = 128;
const SESSION_KEYS_MAX: usize = 100;
/// The group of every user that Writ authenticates.
const AUTHENTICATED_GROUP: &str = "writ:authenticated";
const PRINCIPAL_EXTRA: &str = "writ/principal";
const SESSION_EXTRA: &str = "writ/session";
/// The attributes of an object, in the order of its ARN. Each is a condition key.
const PARTS: [&str; 5] = ["namespace", "group", "resource", "subresource", "name"];

/// The name of a Kubernetes cluster, as given to `aws eks get-token --cluster-name`.
#[derive(Clone, Copy, Debug)]
pub struct ClusterId<'a>(&'a str);

impl<'a> ClusterId<'a> {
    /// Validates a name.
    pub fn parse(text: &'a str) -> Result<Self, InvalidField> {
        let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        if is_plain && (1..=CLUSTER_BYTES_MAX).contains(&text.len()) {
            return Ok(Self(text));
        }
        let rule = format!("must have 1 to {CLUSTER_BYTES_MAX} letters, digits, `-`, `_` or `.`");
        Err(InvalidField::new("cluster", rule))
    }

    /// Returns the name.
    pub fn as_str(self) -> &'a str {
        self.0
    }
}

/// The type of a review, which its reply repeats.
struct Envelope {
    api_version: String,
    kind: &'static str,
}

impl Envelope {
    fn parse(root: &Field<'_>, group: &str, kind: &'static str) -> Result<Self, InvalidField> {
        let (version_field, kind_field) = (root.get("apiVersion")?, root.get("kind")?);
        let api_version = version_field.text(NAME_BYTES_MAX)?.to_owned();
        if !matches!(api_version.strip_prefix(group), Some("/v1" | "/v1beta1")) {
            return Err(version_field.invalid(format!("must be `{group}/v1` or `{group}/v1beta1`")));
        }
        if kind_field.text(NAME_BYTES_MAX)? != kind {
            return Err(kind_field.invalid(format!("must be `{kind}`")));
        }
        Ok(Self { api_version, kind })
    }

    fn reply(&self, status: Value) -> Value {
        json!({"apiVersion": self.api_version, "kind": self.kind, "status": status})
    }
}

/// A request to authenticate a bearer token.
pub struct TokenReview {
    envelope: Envelope,
    /// The token.
    pub token: String,
}

/// The owner of a valid token.
#[derive(Debug)]
pub struct User {
    /// The ARN, as `GetCallerIdentity` returns it.
    pub arn: String,
    /// The user id, as `GetCallerIdentity` returns it.
    pub user_id: String,
    /// The role's ARN, for a role session.
    pub role_arn: Option<String>,
    /// The unique id and the condition keys with which a check by name decides for this user.
    pub named: (String, Context),
}

impl TokenReview {
    /// Parses a request body.
    pub fn parse(body: &[u8]) -> Result<Self, InvalidField> {
        let body = json::parse(body)?;
        let root = Field::root(&body);
        let envelope = Envelope::parse(&root, "authentication.k8s.io", "TokenReview")?;
        let token = root.get("spec")?.get("token")?.text(TOKEN_BYTES_MAX)?.to_owned();
        Ok(Self { envelope, token })
    }

    /// Renders a success. It lists no audiences, so the token is valid for the API server only.
    pub fn accept(&self, User { arn, user_id, role_arn, named }: User) -> Value {
        let groups: Vec<&str> =
            [AUTHENTICATED_GROUP].into_iter().chain(role_arn.as_deref()).collect();
        let (principal, keys) = named;
        let keys: Vec<String> = keys.iter().map(|entry| json!(entry).to_string()).collect();
        let extra = json!({PRINCIPAL_EXTRA: [principal], SESSION_EXTRA: keys});
        let user = json!({"username": arn, "uid": user_id, "groups": groups, "extra": extra});
        self.envelope.reply(json!({"authenticated": true, "user": user}))
    }

    /// Renders a failure.
    pub fn reject(&self, reason: &str) -> Value {
        self.envelope.reply(json!({"authenticated": false, "error": reason}))
    }
}

/// A request to authorize one call of the Kubernetes API.
pub struct AccessReview {
    envelope: Envelope,
    /// The question; `None` if the user's name is not an ARN.
    pub question: Option<Question>,
    /// True if the question has all keys of the user's credential, from a token review.
    pub has_credential: bool,
}

/// Returns true if a review that omits a key, which is in lower case, shows that it is absent.
pub fn shows_absence(key: &str) -> bool {
    key.strip_prefix("kubernetes:").is_some_and(|name| PARTS.contains(&name))
        || is_of_other_service(key, "kubernetes")
}

impl AccessReview {
    /// Parses a request body.
    pub fn parse(body: &[u8], cluster: ClusterId<'_>) -> Result<Self, InvalidField> {
        let body = json::parse(body)?;
        let root = Field::root(&body);
        let envelope = Envelope::parse(&root, "authorization.k8s.io", "SubjectAccessReview")?;
        let spec = root.get("spec")?;
        let mut permission = permission(&spec, cluster)?;
        let (user, extra) = (spec.get("user")?.text_or_empty(TEXT_BYTES_MAX)?, spec.get("extra")?);
        let reviewed = extra.get(PRINCIPAL_EXTRA)?.items(1)?;
        let principal = match reviewed.first() {
            Some(principal) => principal.text(TEXT_BYTES_MAX)?.to_owned(),
            None => user.to_owned(),
        };
        for item in extra.get(SESSION_EXTRA)?.items(SESSION_KEYS_MAX)? {
            let key = serde_json::from_str(item.text(TOKEN_BYTES_MAX)?);
            permission.context.push(key.map_err(|_| item.invalid("is not from a token review"))?);
        }
        let question = user.starts_with("arn:").then_some(Question { principal, permission });
        Ok(Self { envelope, question, has_credential: !reviewed.is_empty() })
    }

    /// Renders a verdict. An implicit deny leaves the decision to the next authorizer.
    pub fn render(&self, verdict: Verdict, lacked_keys: &[String]) -> Value {
        let cause = match verdict {
            Verdict::Allow => "a Writ policy allows",
            Verdict::ExplicitDeny => "a Writ policy denies",
            Verdict::ImplicitDeny => "no Writ policy allows",
        };
        let reason = self.question.as_ref().map(|Question { permission, .. }| {
            let Permission { action, resource, context: _ } = permission;
            format!("{cause} {action} on {resource}{}", lacking(lacked_keys))
        });
        self.envelope.reply(json!({
            "allowed": verdict == Verdict::Allow,
            "denied": verdict == Verdict::ExplicitDeny,
            "reason": reason.unwrap_or_default(),
        }))
    }
}

/// Renders an HTTP error as a `Status` object, whose message kube-apiserver logs.
pub fn failure(code: u16, message: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code, "message": message
    })
}

fn permission(spec: &Field<'_>, cluster: ClusterId<'_>) -> Result<Permission, InvalidField> {
    let mut resource = format!("arn:aws:kubernetes:::{}", cluster.0);
    let mut context = Context::new();
    let (object, path) = (spec.get("resourceAttributes")?, spec.get("nonResourceAttributes")?);
    let attributes = match (object.present(), path.present()) {
        (Some(object), None) => {
            for name in PARTS {
                let (separator, value) =
                    match (name, object.get(name)?.text_or_empty(TEXT_BYTES_MAX)?) {
                        ("group", "") => ('/', "core"),
                        ("subresource", "") => continue,
                        ("subresource", value) => (':', value),
                        (_, value) => ('/', value),
                    };
                resource.push(separator);
                resource += &value.replace('%', "%25").replace('/', "%2F");
                if !value.is_empty() {
                    context.push(entry(format!("kubernetes:{name}"), value));
                }
            }
            object
        }
        (None, Some(path)) => {
            resource.push(':');
            resource += path.get("path")?.text_or_empty(TEXT_BYTES_MAX)?;
            path
        }
        (Some(_), Some(_)) | (None, None) => {
            return Err(
                spec.invalid("needs either `resourceAttributes` or `nonResourceAttributes`")
            );
        }
    };
    attributes.within(resource.len(), TEXT_BYTES_MAX, "bytes in the ARN")?;
    let action = format!("kubernetes:{}", attributes.get("verb")?.text(VERB_BYTES_MAX)?);
    Ok(Permission { action, resource, context })
}
