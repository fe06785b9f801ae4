//! The three searches and their pages.
//!
//! Writ stores no resources. The searches for resources and actions test the names that the
//! subject's policies spell out, and the actions in the account's catalog that they may match.
//!
//! **Invariants.** A page token works only for the search that returned it. A reply says that it
//! is complete only if no pattern of those policies can match a further result.

use std::collections::BTreeSet;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::entities::{
    Alias, Entities, action_prefix, check_all_known, entity_type, resource_prefix, subject_prefix,
};
use crate::{
    Context, InvalidField, NAME_BYTES_MAX, Permission, Question, TEXT_BYTES_MAX, Verdict,
    json::{self, Field},
};

/// The most results on a page.
const RESULTS_MAX: usize = 1000;
/// The most resources or actions that one page tests. Each test copies the context.
const CANDIDATES_MAX: usize = 100;
const TOKEN_BYTES_MAX: usize = 4096;
const INCOMPLETE: &str = "a policy allows a pattern, whose matches Writ cannot list; \
    `POST /v1/plan` returns a filter for resources";

/// The actions or the resources of a statement.
#[derive(Debug)]
pub struct Names {
    /// Names and patterns.
    pub listed: Vec<String>,
    /// True for `NotAction` and `NotResource`.
    pub all_but: bool,
}

impl Names {
    fn has_pattern_under(&self, prefix: &str) -> bool {
        let overlaps = |start: &str| start.starts_with(prefix) || prefix.starts_with(start);
        self.all_but || self.listed.iter().filter_map(|name| pattern_start(name)).any(overlaps)
    }

    /// Returns false only if `name` certainly does not match.
    fn may_match(&self, name: &str) -> bool {
        let name = name.to_lowercase();
        let matches = |listed: &String| {
            let listed = listed.to_lowercase();
            pattern_start(&listed).map_or(listed == name, |start| name.starts_with(start))
        };
        self.all_but || self.listed.iter().any(matches)
    }
}

/// Returns the literal start of a pattern, or `None` for a plain name. The missing fields of a
/// short ARN match anything.
fn pattern_start(name: &str) -> Option<&str> {
    let is_short = name.starts_with("arn:") && name.matches(':').count() < 5;
    let wildcard = [name.find(['*', '?']), name.find("${")].into_iter().flatten().min();
    name.get(..wildcard.or(is_short.then_some(name.len()))?)
}

/// The position and size of a page.
#[derive(Debug)]
pub struct Page {
    /// The marker after which the page starts.
    pub after: Option<String>,
    limit: usize,
    /// A hash of the search's parameters.
    fingerprint: Vec<u8>,
}

impl Page {
    fn parse(root: &Field<'_>) -> Result<Self, InvalidField> {
        let Entities { subject, action, resource, context } = Entities::of(root)?;
        let mut parameters = json!([subject.value, action.value, resource.value, context.value]);
        parameters.sort_all_objects();
        let fingerprint: Vec<u8> =
            Sha256::digest(parameters.to_string()).into_iter().take(9).collect();
        let page = root.get("page")?;
        let limit = page.get("limit")?.count()?.and_then(|limit| usize::try_from(limit).ok());
        let limit = limit.filter(|limit| (1..RESULTS_MAX).contains(limit)).unwrap_or(RESULTS_MAX);
        let marker = |token| {
            let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
            String::from_utf8(bytes.strip_prefix(fingerprint.as_slice())?.to_vec()).ok()
        };
        let token = page.get("token")?;
        let after = match token.text_or_empty(TOKEN_BYTES_MAX)? {
            "" => None,
            text => Some(marker(text).ok_or_else(|| token.invalid("is not from this search"))?),
        };
        Ok(Self { after, limit, fingerprint })
    }

    /// Renders results, each with its marker. `next` is the marker at which the scan stopped early.
    /// `gap` is the reason why the search as a whole may miss results.
    fn render(
        &self,
        mut found: Vec<(String, Value)>,
        mut next: Option<String>,
        gap: Option<&str>,
    ) -> Value {
        if found.len() > self.limit {
            found.truncate(self.limit);
            next = found.last().map(|(marker, _)| marker.clone());
        }
        let token = next.map(|marker| [self.fingerprint.as_slice(), marker.as_bytes()].concat());
        let token = URL_SAFE_NO_PAD.encode(token.unwrap_or_default());
        let results: Vec<Value> = found.into_iter().map(|(_, result)| result).collect();
        let context = match gap {
            None => json!({"complete": true}),
            Some(reason) => json!({"complete": false, "reason": reason}),
        };
        let page = json!({"next_token": token, "count": results.len()});
        json!({"page": page, "context": context, "results": results})
    }
}

/// A search for the principals that have a permission.
#[derive(Debug)]
pub struct SubjectSearch {
    /// The permission.
    pub permission: Permission,
    /// The requested page.
    pub page: Page,
    kind: String,
    /// The start of the ARNs of that type.
    prefix: String,
}

impl SubjectSearch {
    /// Parses a search in `account`.
    pub fn parse(body: &[u8], account: &str) -> Result<Self, InvalidField> {
        let body = json::parse(body)?;
        let root = Field::root(&body);
        let entities = Entities::of(&root)?;
        let kind = entity_type(&entities.subject)?.to_owned();
        let prefix =
            if kind == "principal" { String::new() } else { subject_prefix(account, &kind) };
        if kind == "external_id" {
            return Err(entities.subject.get("type")?.invalid("cannot be searched: use `user`"));
        }
        let (permission, unknown_keys) = entities.permission()?;
        check_all_known(&unknown_keys)?;
        Ok(Self { permission, page: Page::parse(&root)?, kind, prefix })
    }

    /// Renders the principals of the requested type. Each comes as its marker and its ARN.
    pub fn render(&self, principals: Vec<(String, String)>, next: Option<String>) -> Value {
        let result = |(marker, arn): (String, String)| {
            Some((marker, json!({"type": self.kind, "id": arn.strip_prefix(&self.prefix)?})))
        };
        self.page.render(principals.into_iter().filter_map(result).collect(), next, None)
    }
}

/// A search for the resources or the actions of one principal.
#[derive(Debug)]
pub struct PermissionSearch {
    /// An ARN or a unique id.
    pub principal: String,
    /// Another name of the subject.
    pub alias: Option<Alias>,
    /// True if a pattern may allow results that are not among the candidates.
    is_open: bool,
    sought: Sought,
    context: Context,
    page: Page,
    /// The names after the page's start.
    candidates: BTreeSet<String>,
}

#[derive(Debug)]
enum Sought {
    Resources { action: String, kind: String },
    Actions { resource: String },
}

impl PermissionSearch {
    /// Parses a resource search. Subject names refer to `account`.
    pub fn parse_resources(body: &[u8], account: &str) -> Result<Self, InvalidField> {
        Self::parse(body, account, |entities| {
            let kind = entity_type(&entities.resource)?.to_owned();
            Ok(Sought::Resources { action: entities.action_name()?, kind })
        })
    }

    /// Parses an action search. Subject names refer to `account`.
    pub fn parse_actions(body: &[u8], account: &str) -> Result<Self, InvalidField> {
        Self::parse(body, account, |entities| {
            Ok(Sought::Actions { resource: entities.resource_arn()? })
        })
    }

    /// Returns true for a search for actions.
    pub fn seeks_actions(&self) -> bool {
        matches!(self.sought, Sought::Actions { .. })
    }

    /// Adds the `known` actions that one of the `allowed` lists may match, but none spells out.
    pub fn consider_known(&mut self, allowed: &[Names], mut known: Vec<String>) {
        let listed = allowed.iter().flat_map(|names| &names.listed);
        let listed: BTreeSet<String> = listed.map(|name| name.to_lowercase()).collect();
        let starts: BTreeSet<&str> = listed.iter().filter_map(|it| pattern_start(it)).collect();
        let allows_any = allowed.iter().any(|names| names.all_but);
        known.retain(|name| {
            let name = name.to_lowercase();
            let mut own_starts = (0..=name.len()).filter_map(|end| name.get(..end));
            !listed.contains(&name) && (allows_any || own_starts.any(|it| starts.contains(it)))
        });
        self.consider(known, Vec::new());
    }

    /// Takes the candidates from an `Allow`, and notes whether it may allow further results.
    pub fn consider_statement(&mut self, actions: Names, resources: Names) {
        self.is_open |= match &self.sought {
            Sought::Resources { action, kind } => {
                actions.may_match(action) && resources.has_pattern_under(&resource_prefix(kind))
            }
            Sought::Actions { resource } => {
                resources.may_match(resource) && actions.has_pattern_under("")
            }
        };
        self.consider(actions.listed, resources.listed);
    }

    /// Adds the actions or the resources of a statement to the candidates, except for patterns.
    pub fn consider(&mut self, actions: Vec<String>, resources: Vec<String>) {
        let (names, prefix, bytes_max) = match &self.sought {
            Sought::Resources { kind, .. } => (resources, resource_prefix(kind), TEXT_BYTES_MAX),
            Sought::Actions { .. } => (actions, String::new(), NAME_BYTES_MAX),
        };
        self.candidates.extend(names.into_iter().filter(|name| {
            let is_pattern = pattern_start(name).is_some();
            let is_ahead = Some(name) > self.page.after.as_ref();
            !is_pattern && is_ahead && name.starts_with(&prefix) && name.len() <= bytes_max
        }));
    }

    /// Returns one question for each candidate of this page.
    pub fn questions(&self) -> Vec<Question> {
        let question = |name: &String| {
            let (action, resource) = match &self.sought {
                Sought::Resources { action, .. } => (action.clone(), name.clone()),
                Sought::Actions { resource } => (name.clone(), resource.clone()),
            };
            let permission = Permission { action, resource, context: self.context.clone() };
            Question { principal: self.principal.clone(), permission }
        };
        self.candidates.iter().take(CANDIDATES_MAX).map(question).collect()
    }

    /// Renders the allowed candidates, given the verdicts of [`Self::questions`].
    pub fn render(&self, verdicts: &[Verdict]) -> Value {
        let result = |name: &str| match &self.sought {
            Sought::Resources { kind, .. } => {
                json!({"type": kind, "id": name.strip_prefix(&resource_prefix(kind))})
            }
            Sought::Actions { .. } => {
                json!({"name": name.strip_prefix(&action_prefix()).unwrap_or(name)})
            }
        };
        let tested = self.candidates.iter().zip(verdicts);
        let allowed = tested.filter(|(_, verdict)| **verdict == Verdict::Allow);
        let last = self.candidates.iter().nth(CANDIDATES_MAX - 1);
        let next = last.filter(|_| self.candidates.len() > CANDIDATES_MAX).cloned();
        let found = allowed.map(|(name, _)| (name.clone(), result(name))).collect();
        self.page.render(found, next, self.is_open.then_some(INCOMPLETE))
    }

    fn parse(
        body: &[u8],
        account: &str,
        sought: fn(&Entities<'_>) -> Result<Sought, InvalidField>,
    ) -> Result<Self, InvalidField> {
        let body = json::parse(body)?;
        let root = Field::root(&body);
        let entities = Entities::of(&root)?;
        let (principal, sought) = (entities.principal(account)?, sought(&entities)?);
        let (context, unknown_keys) = entities.condition_keys()?;
        check_all_known(&unknown_keys)?;
        Ok(Self {
            principal,
            alias: entities.alias()?,
            is_open: false,
            sought,
            context,
            page: Page::parse(&root)?,
            candidates: BTreeSet::new(),
        })
    }
}
