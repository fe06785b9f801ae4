//! OpenID AuthZEN Authorization API 1.0: evaluations, searches and metadata.
//!
//! **Invariants.** Unknown fields are ignored, as the standard requires. A batch is limited by its
//! size after the defaults are copied into each item.

mod entities;
mod search;

use serde_json::{Map, Value, json};

use self::entities::Entities;
pub use self::{
    entities::{Alias, Evaluation},
    search::{Names, Page, PermissionSearch, SubjectSearch},
};
use crate::{
    InvalidField, NAME_BYTES_MAX, Verdict,
    json::{self, Field},
};

/// The path of the metadata document.
pub const METADATA_PATH: &str = "/.well-known/authzen-configuration";

const UNKNOWN_SUBJECT: &str = "no subject of this account has that type and id; the types are \
    `user`, `identity`, `external_id`, `role`, `session` and `principal`";
const EVALUATIONS_MAX: usize = 1000;
const BATCH_CONTEXT_BYTES_MAX: usize = 1 << 20;

/// An operation of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Endpoint {
    /// One decision.
    Evaluation,
    /// A batch of decisions.
    Evaluations,
    /// Lists the subjects that have a permission.
    SearchSubject,
    /// Lists the resources on which a subject may perform an action.
    SearchResource,
    /// Lists the actions that a subject may perform on a resource.
    SearchAction,
}

/// Each endpoint with its path and its key in the metadata.
const ENDPOINTS: [(Endpoint, &str, &str); 5] = [
    (Endpoint::Evaluation, "/access/v1/evaluation", "access_evaluation_endpoint"),
    (Endpoint::Evaluations, "/access/v1/evaluations", "access_evaluations_endpoint"),
    (Endpoint::SearchSubject, "/access/v1/search/subject", "search_subject_endpoint"),
    (Endpoint::SearchResource, "/access/v1/search/resource", "search_resource_endpoint"),
    (Endpoint::SearchAction, "/access/v1/search/action", "search_action_endpoint"),
];

impl Endpoint {
    /// Returns the endpoint at a path.
    pub fn at(path: &str) -> Option<Self> {
        ENDPOINTS.iter().find(|(_, known, _)| *known == path).map(|(endpoint, ..)| *endpoint)
    }
}

/// Returns the metadata document of the decision point at `base_url`.
pub fn metadata(base_url: &str) -> Value {
    let paths = ENDPOINTS.iter().map(|(_, path, key)| (*key, *path));
    let paths = paths.chain([("policy_decision_point", "")]);
    paths.map(|(key, path)| (key, format!("{base_url}{path}"))).collect()
}

/// The state of the node from which an answer was read.
#[derive(Clone, Debug, Default, serde::Serialize)]
pub struct Freshness {
    /// The token of that state.
    pub consistency_token: String,
    /// The age of that state.
    pub staleness_ms: u64,
}

/// A request for one decision or for a batch.
#[derive(Debug)]
pub struct Batch {
    /// The items, in order. There is at least one. An invalid item is denied by itself.
    pub items: Vec<Result<Evaluation, InvalidField>>,
    /// The form of the reply.
    pub form: ReplyForm,
}

/// The result of one item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The policies decided. A denial has the omitted keys that could change it.
    Decided(Verdict, Vec<String>),
    /// A deny, because no principal has the subject's type and id.
    UnknownSubject,
    /// A deny, because the item is malformed.
    Invalid(InvalidField),
}

/// The decisions that a reply contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplyForm {
    /// One decision, without a list.
    Single,
    /// All decisions.
    ExecuteAll,
    /// The decisions up to the first denial.
    DenyOnFirstDeny,
    /// The decisions up to the first permit.
    PermitOnFirstPermit,
}

impl Batch {
    /// Parses a single evaluation. Subject names refer to `account`.
    pub fn parse_single(body: &[u8], account: &str) -> Result<Self, InvalidField> {
        Self::single(&Field::root(&json::parse(body)?), account)
    }

    /// Parses a batch. The standard treats a batch without items as a single evaluation.
    pub fn parse_batch(body: &[u8], account: &str) -> Result<Self, InvalidField> {
        let body = json::parse(body)?;
        let root = Field::root(&body);
        let semantic = root.get("options")?.get("evaluations_semantic")?;
        let form = match semantic.text_or_empty(NAME_BYTES_MAX)? {
            "" | "execute_all" => ReplyForm::ExecuteAll,
            "deny_on_first_deny" => ReplyForm::DenyOnFirstDeny,
            "permit_on_first_permit" => ReplyForm::PermitOnFirstPermit,
            _ => {
                let known = "`execute_all`, `deny_on_first_deny` or `permit_on_first_permit`";
                return Err(semantic.invalid(format!("must be {known}")));
            }
        };
        let list = root.get("evaluations")?;
        let (mut items, mut bytes) = (Vec::new(), 0);
        for item in list.items(EVALUATIONS_MAX)? {
            let item = Entities::with_defaults(&item, &root).and_then(|it| it.evaluation(account));
            if let Ok(Evaluation { question, unknown_keys, alias: _ }) = &item {
                let length = |texts: &[String]| texts.iter().map(String::len).sum::<usize>();
                let context = question.permission.context.iter();
                bytes += context.map(|(key, values)| key.len() + length(values)).sum::<usize>();
                bytes += length(unknown_keys);
            }
            list.within(bytes, BATCH_CONTEXT_BYTES_MAX, "bytes of context and properties")?;
            items.push(item);
        }
        if items.is_empty() { Self::single(&root, account) } else { Ok(Self { items, form }) }
    }

    fn single(root: &Field<'_>, account: &str) -> Result<Self, InvalidField> {
        let items = vec![Ok(Entities::of(root)?.evaluation(account)?)];
        Ok(Self { items, form: ReplyForm::Single })
    }
}

impl ReplyForm {
    /// Renders the outcomes of a request's items.
    pub fn reply(self, outcomes: &[Outcome], freshness: &Freshness) -> Value {
        let mut decisions = Vec::new();
        for outcome in outcomes {
            let mut context = Map::new();
            let (verdict, error) = match outcome {
                Outcome::Decided(verdict, keys) => {
                    context.extend(
                        (!keys.is_empty()).then(|| ("undeclared_keys".into(), json!(keys))),
                    );
                    (*verdict, None)
                }
                Outcome::UnknownSubject => {
                    (Verdict::ImplicitDeny, Some((404, UNKNOWN_SUBJECT.into())))
                }
                Outcome::Invalid(field) => (Verdict::ImplicitDeny, Some((400, field.to_string()))),
            };
            let allowed = verdict == Verdict::Allow;
            context.extend([
                ("verdict".into(), json!(verdict)),
                ("metadata".into(), json!(freshness)),
            ]);
            context.extend(error.map(|(status, message): (u16, String)| {
                ("error".into(), json!({"status": status, "message": message}))
            }));
            let decision = json!({"decision": allowed, "context": context});
            let is_last = match self {
                Self::Single => return decision,
                Self::ExecuteAll => false,
                Self::DenyOnFirstDeny => !allowed,
                Self::PermitOnFirstPermit => allowed,
            };
            decisions.push(decision);
            if is_last {
                break;
            }
        }
        Value::from_iter([("evaluations", decisions)])
    }
}
