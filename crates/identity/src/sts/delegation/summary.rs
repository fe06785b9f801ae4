//! What a delegation request would delegate, in a few sentences, and whether the caller has it.
//! AWS: `GetHumanReadableSummary`, `DelegationPermissionCheck`.
//!
//! **Invariants.** What is told is what the policy engine makes of the request's policy. What is
//! left out for its length is said to be left out.
//!
//! **Must not know:** how a request is answered.

use std::{fmt::Write as _, sync::Arc};

use model::{AccountId, Arn};
use policy::{
    Context, Document, DocumentKind, Grant, Layers, Severity, Source, SourceLabel,
    analysis::{Analyzer, Answer, Policies, Requests, may_allow},
    grants, lint,
};

use super::{By, DelegationRequest, Found, PermissionCheck, admit, missing};
use crate::{
    Ctx, DelegationFault, Error, Reader,
    authz::{
        authorize::{Extra, context, demand},
        effective::layers,
    },
};

/// AWS: `summaryContentType`, in characters.
const SUMMARY_CHARS_MAX: usize = 10_000;
/// The most texts of one list that a line names.
const NAMED_MAX: usize = 12;
/// The node compares under its read lock, so the search must be short.
const CHECK_STEPS_MAX: u64 = 1 << 22;

/// AWS: `GetHumanReadableSummary`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetSummary {
    /// The ARN of a delegation request.
    pub entity: String,
    /// The language, such as `en_US`; English if `None`.
    pub locale: Option<String>,
}

/// A summary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The text; `None` in a language that is not spoken here.
    pub text: Option<String>,
    /// The language that was asked for.
    pub locale: String,
}

/// AWS: whoever may call this on a request may have its summary.
const ACTION: &str = "iam:GetDelegationRequest";

pub(crate) fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetSummary { entity, locale }: &GetSummary,
) -> Result<Summary, Error> {
    let arn: Option<Arn> = entity.parse().ok().filter(|arn: &Arn| arn.service() == "iam");
    let id = arn.as_ref().and_then(|arn| arn.resource().strip_prefix("delegation-request/"));
    let Some((arn, id)) = arn.as_ref().zip(id) else {
        demand(identity, ctx, ACTION, "*", &Extra::new())?;
        return Err(Error::Delegation(DelegationFault::Entity { arn: entity.clone() }));
    };
    let found = admit(identity, ctx, (ACTION, id), By::Owner)?;
    let account: Option<AccountId> = arn.account().parse().ok();
    if !account.is_some_and(|account| found.is_known_to(account)) {
        return Err(missing(id));
    }
    let locale = locale.clone().unwrap_or_else(|| "en".to_owned());
    let language = locale.split(['-', '_']).next().unwrap_or_default();
    let text = language
        .eq_ignore_ascii_case("en")
        .then(|| summarize(&identity.actions().lasting, &found.show(ctx)));
    Ok(Summary { text, locale })
}

fn summarize(lasting: &[String], request: &DelegationRequest) -> String {
    let DelegationRequest { policy, requestor, requestor_name, session_secs, .. } = request;
    let mut text = String::new();
    let owner = request.owner_account.map(|account| format!(" to account {account}"));
    let account = requestor.to_string();
    let who = match *requestor_name == account {
        true => format!("Account {account}"),
        false => format!("{requestor_name} (account {account})"),
    };
    let (owner, time) = (owner.unwrap_or_default(), duration(*session_secs));
    let _ = writeln!(text, "{who} asks for access{owner} for {time}.");
    let Ok(document) = Document::parse(policy, DocumentKind::Session) else {
        text.push_str("What it asks for cannot be read, and allows nothing.\n");
        return text;
    };
    let lasting = Vec::from_iter(lasting.iter().filter(|action| may_allow(&document, action)));
    let all = grants(&of(Arc::new(document)), &Context::new());
    text.push_str(if all.is_empty() { "It could do nothing.\n" } else { "It could:\n" });
    let lines = all
        .iter()
        .flat_map(|(service, grants)| grants.iter().map(move |grant| line(service, grant)));
    let mut warnings: Vec<String> = Vec::new();
    if !lasting.is_empty() {
        let list = list(&lasting);
        warnings.push(format!("What it makes with these stays when its access ends: {list}."));
    }
    let found = lint(policy, DocumentKind::Session).into_iter();
    let found = found.filter(|finding| finding.severity == Severity::SecurityWarning);
    warnings.extend(found.map(|finding| format!("{}.", finding.message)));
    let end = "It can do nothing that whoever accepts the request cannot do, and its access ends \
               when the request is rejected, even after it was accepted.\n";
    let warnings = match warnings.is_empty() {
        true => String::new(),
        false => format!("Take care:\n- {}\n", warnings.join("\n- ")),
    };
    let room = SUMMARY_CHARS_MAX - 100 - text.chars().count() - end.chars().count();
    let warnings: String = warnings.chars().take(room / 2).collect();
    let mut room = room - warnings.chars().count();
    for line in lines {
        let Some(left) = room.checked_sub(line.chars().count()) else {
            text.push_str("- and more: read the policy.\n");
            break;
        };
        room = left;
        text.push_str(&line);
    }
    text + &warnings + end
}

/// A policy alone.
fn of(document: Arc<Document>) -> Layers {
    let alternatives = vec![document];
    let source = Source { label: SourceLabel::Session, certain: true, alternatives };
    Layers { identity: vec![source], ..Layers::default() }
}

fn duration(secs: u32) -> String {
    match (secs / 3600, secs % 3600 / 60) {
        (0, minutes) => format!("{minutes} minutes"),
        (1, 0) => "an hour".to_owned(),
        (hours, 0) => format!("{hours} hours"),
        (hours, minutes) => format!("{hours} h {minutes} min"),
    }
}

fn line(service: &str, grant: &Grant) -> String {
    let actions = match (grant.all_actions_but, service) {
        (true, _) => format!("do everything but {}", list(&grant.actions)),
        (false, "*") => "do everything".to_owned(),
        (false, _) if grant.actions.iter().any(|action| action.ends_with(":*")) => {
            format!("do everything of {service}")
        }
        (false, _) => list(&grant.actions),
    };
    let resources = match (grant.all_resources_but, grant.resources.as_slice()) {
        (true, but) => format!(" on everything but {}", list(but)),
        (false, [all]) if all == "*" => " on everything".to_owned(),
        (false, some) => format!(" on {}", list(some)),
    };
    let conditions = match grant.condition_keys.as_slice() {
        [] => String::new(),
        keys => format!(", on conditions of {}", list(keys)),
    };
    let denials = if grant.denials.is_empty() { "" } else { ", but for what the policy denies" };
    format!("- {actions}{resources}{conditions}{denials}\n")
}

fn list<T: AsRef<str>>(texts: &[T]) -> String {
    let mut named: Vec<&str> = texts.iter().take(NAMED_MAX).map(AsRef::as_ref).collect();
    let more = format!("{} more", texts.len().saturating_sub(NAMED_MAX));
    if texts.len() > NAMED_MAX {
        named.push(&more);
    }
    named.join(", ")
}

/// Compares the requested permissions with the caller's own.
pub(super) fn check(identity: &dyn Reader, ctx: &Ctx<'_>, found: &Found<'_>) -> PermissionCheck {
    let Some(own) = layers(identity, ctx.caller, ctx.now) else { return PermissionCheck::Allowed };
    let Ok(document) = Document::parse(&found.policy(), DocumentKind::Session) else {
        return PermissionCheck::Allowed;
    };
    let fixed = context(identity, ctx, ("*", "*"), &Extra::new());
    let (asked, requests) = (Arc::new(document), Requests { fixed, ..Requests::default() });
    // The delegate's calls have other keys than this one, such as their time and address.
    if !asked.context_keys().is_empty() {
        return PermissionCheck::Unsure;
    }
    let documents = own.sources().flat_map(|source| &source.alternatives);
    let has_conditions = documents.flat_map(|it| it.context_keys()).next().is_some();
    let analyzer = Analyzer::new().with_steps_max(CHECK_STEPS_MAX);
    match analyzer.allows_more(&Policies::of(asked), &Policies::Principal(own), &requests) {
        Answer::No => PermissionCheck::Allowed,
        Answer::Yes(_) if !has_conditions => PermissionCheck::Denied,
        Answer::Yes(_) | Answer::Undecided(_) => PermissionCheck::Unsure,
    }
}
