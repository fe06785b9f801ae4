//! Runs the examples and proofs of test files, and records the statements that decide them.

use std::{
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use ::policy::{
    ContextValue, Document, DocumentKind, Explanation, Layers, MatchedStatement, Shown, Source,
    SourceLabel, Verdict, analysis::Analyzer, catalog::Catalog, review_claim,
};
use identity::authz::question::Question;
use model::Timestamp;
use toml::Spanned;

use super::{
    claim::Claim,
    file::{self, Expect, Never, Test, TestFile},
    proof::Proof,
    report::{Case, Report, Statement},
    subject::{self, Subject},
};
use crate::{Error, catalog::action_faults, numbering::Numbering};

pub(super) struct Runner {
    catalog: Catalog,
    now: Timestamp,
    report: Report,
}

impl Runner {
    pub(super) fn new(catalog: Catalog, numbering: Numbering) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let report = Report { numbering, ..Report::default() };
        Self { catalog, now: Timestamp::from_secs(now.as_secs()), report }
    }

    pub(super) fn into_report(self) -> Report {
        self.report
    }

    pub(super) fn run(&mut self, file: &TestFile) -> Result<(), Error> {
        let subject = Subject::load(file, self.now)?;
        if let Subject::Files(layers) = &subject {
            self.register(layers);
        }
        for test in &file.content.test {
            let policy = test.get_ref().resource_policy.as_ref();
            let policy = policy
                .map(|path| subject::document(file, path, DocumentKind::Resource))
                .transpose()?;
            self.test(file, &subject, test, policy.as_ref())
                .map_err(|cause| file.fault(&test.span(), cause))?;
        }
        for never in &file.content.never {
            self.prove(file, &subject, never).map_err(|cause| file.fault(&never.span(), cause))?;
        }
        Ok(())
    }

    fn test(
        &mut self,
        file: &TestFile,
        subject: &Subject,
        spanned: &Spanned<Test>,
        resource_policy: Option<&Arc<Document>>,
    ) -> Result<(), String> {
        let Test { name, principal, action, resource, context, expect, .. } = spanned.get_ref();
        let principal = principal.as_ref().or(file.content.principal.as_ref());
        let principal = principal.map(|name| subject.principals(Some(name))).transpose()?;
        let principal = principal.into_iter().flatten().flatten().next();
        let (actions, resources) =
            (file::names("action", Some(action))?, file::names("resource", resource.as_ref())?);
        let context = &file::context(&[&file.content.context, context])?;
        let name = name
            .clone()
            .unwrap_or_else(|| format!("{} on {}", actions.join(", "), resources.join(", ")));
        let mut case = Case::new(file, &spanned.span(), name);
        if actions.iter().any(|action| action.contains(['*', '?'])) {
            return Err(
                "a test's `action` cannot have a wildcard; `[[never]]` takes patterns".to_owned()
            );
        }
        for fault in action_faults(&self.catalog, &actions)? {
            self.report
                .warnings
                .push(format!("{}: line {}: warning: {fault}", case.file, case.line));
        }
        if let Some((layers, _)) = subject.requests(&Analyzer::new(), principal.as_ref(), &[]) {
            self.register(&layers);
        }
        for (action, resource) in
            actions.iter().flat_map(|one| resources.iter().map(move |other| (one, other)))
        {
            let question = Question {
                context,
                resource_policy,
                shown: if spanned.get_ref().strict == Some(false) {
                    Shown::ALL
                } else {
                    Shown::NOTHING
                },
                absent_keys: &[&file.content.absent[..], &spanned.get_ref().absent].concat(),
                ..Question::new(action, resource, self.now)
            };
            let explanation = subject.explain(principal.as_ref(), question)?;
            for MatchedStatement { label, index, .. } in &explanation.decision.statements {
                self.report
                    .statements
                    .entry((policy_name(label), *index))
                    .and_modify(|one| one.is_covered = true);
            }
            if !expect.admits(explanation.decision.verdict) {
                case.failures.push(format!(
                    "{action} on {resource}: expected {}, got {}",
                    expect.word(),
                    self.why(&explanation)
                ));
            }
        }
        self.report.cases.push(case);
        Ok(())
    }

    fn prove(
        &mut self,
        file: &TestFile,
        subject: &Subject,
        spanned: &Spanned<Never>,
    ) -> Result<(), String> {
        let Never { name, principal, except, action, resource, context, condition, follow_roles } =
            spanned.get_ref();
        let mut principals = subject.principals(
            principal.as_ref().or(file.content.principal.as_ref()).map(String::as_str),
        )?;
        if !except.is_empty() && matches!(subject, Subject::Files(_)) {
            return Err("`except` needs `account`".to_owned());
        }
        if *follow_roles == Some(true) && matches!(subject, Subject::Files(_)) {
            return Err("`follow_roles` needs `account`".to_owned());
        }
        for name in except {
            let exempt = subject.principals(Some(name))?;
            principals.retain(|one| !exempt.contains(one));
        }
        let (actions, resources) =
            (file::names("action", Some(action))?, file::names("resource", resource.as_ref())?);
        let (context, condition) =
            (file::context(&[context])?, condition.clone().unwrap_or_default());
        let is_limited = !context.is_empty() || !condition.is_empty();
        let claim = Claim::new([&actions, &resources], context, condition)?;
        let name = name
            .clone()
            .unwrap_or_else(|| format!("never {} on {}", actions.join(", "), resources.join(", ")));
        let mut case = Case::new(file, &spanned.span(), name);
        // A text that is no action makes the file malformed.
        action_faults(&self.catalog, &actions)?;
        let review = review_claim(&actions, &resources, &self.catalog);
        case.failures = review.faults;
        if claim.is_empty() {
            case.failures.push("no request meets `condition`, so this proves nothing".to_owned());
        }
        let proof = Proof {
            claim: &claim,
            subject,
            principals: &principals,
            follows_roles: follow_roles.unwrap_or(true),
            place: &|statement| self.place(statement),
        };
        case.failures.extend(proof.failures()?);
        if case.failures.is_empty() {
            case.failures = proof.empty_parts(&actions, &resources);
        }
        let mut assumed = proof.assumptions();
        assumed.extend(is_limited.then(|| "requests meet `context` and `condition`".to_owned()));
        assumed.extend(review.assumption);
        case.assumptions = case.failures.is_empty().then(|| assumed.join("; "));
        self.report.cases.push(case);
        Ok(())
    }

    /// Adds the statements of the user's own policies to those that tests should cover.
    fn register(&mut self, layers: &Layers) {
        for Source { label, alternatives, .. } in layers.sources() {
            let policy = policy_name(label);
            if policy.starts_with("arn:aws:iam::aws:")
                || self.report.statements.contains_key(&(policy.clone(), 0))
            {
                continue;
            }
            for document in alternatives {
                let positions = document.statement_positions();
                for (index, (statement, (start, _))) in
                    document.statements().iter().zip(positions).enumerate()
                {
                    let line = matches!(label, SourceLabel::Input { .. }).then_some(start.line);
                    let sid = statement.sid().map(str::to_owned);
                    self.report.statements.insert(
                        (policy.clone(), index),
                        Statement { sid, line, is_covered: false },
                    );
                }
            }
        }
    }

    fn place(&self, MatchedStatement { label, index, sid, .. }: &MatchedStatement) -> String {
        let key = (policy_name(label), *index);
        let line = self.report.statements.get(&key).and_then(|known| known.line);
        Statement { sid: sid.clone(), line, is_covered: false }.place(&key, self.report.numbering)
    }

    /// Returns the verdict with its statements, or with the changes that would allow the request.
    fn why(&self, explanation: &Explanation) -> String {
        let Explanation { decision, near_misses, contested_keys, preclusion, .. } = explanation;
        let mut text = match decision.verdict {
            Verdict::Allow => "allow".to_owned(),
            Verdict::ExplicitDeny { .. } => "explicit-deny".to_owned(),
            Verdict::ImplicitDeny { layer } => match preclusion {
                Some(cause) => format!("implicit-deny\n  {cause}"),
                None => format!("implicit-deny\n  no {} allows it", layer_name(layer)),
            },
        };
        text.extend(decision.statements.iter().map(|one| format!("\n  by {}", self.place(one))));
        if !decision.is_allowed() && !contested_keys.is_empty() {
            let keys = contested_keys.join(", ");
            text += &format!("\n  unknown: {keys} (add each to `context` or to `absent`)");
        }
        for miss in near_misses {
            let changes = miss.changes.iter().map(|change| {
                let found = match &change.found {
                    None => "absent".to_owned(),
                    Some(ContextValue::Unknown) => "unknown".to_owned(),
                    Some(ContextValue::Known(values)) => values.join(", "),
                };
                format!(
                    "{} were {} (it is {found})",
                    change.key,
                    change.wanted.as_deref().unwrap_or("absent")
                )
            });
            text +=
                &format!("\n  it would be allowed if {}", Vec::from_iter(changes).join(" and "));
            text.extend(miss.statements.iter().map(|one| format!(", see {}", self.place(one))));
        }
        text
    }
}

impl Expect {
    fn admits(self, verdict: Verdict) -> bool {
        match verdict {
            Verdict::Allow => self == Self::Allow,
            Verdict::ExplicitDeny { .. } => matches!(self, Self::Deny | Self::ExplicitDeny),
            Verdict::ImplicitDeny { .. } => matches!(self, Self::Deny | Self::ImplicitDeny),
        }
    }

    fn word(self) -> &'static str {
        match self {
            Self::Allow => "allow",
            Self::Deny => "deny",
            Self::ExplicitDeny => "explicit-deny",
            Self::ImplicitDeny => "implicit-deny",
        }
    }
}

fn policy_name(label: &SourceLabel) -> String {
    match label {
        SourceLabel::Managed { arn: name } | SourceLabel::Input { name } => name.clone(),
        SourceLabel::Inline { owner_arn, name } => format!("{owner_arn}/inline/{name}"),
        SourceLabel::Session => "the condition".to_owned(),
        SourceLabel::Trust => "the trust policy".to_owned(),
        SourceLabel::Resource => "the resource policy".to_owned(),
    }
}

fn layer_name(layer: ::policy::Layer) -> &'static str {
    use ::policy::Layer;
    match layer {
        Layer::GuardRail => "service control policy",
        Layer::Identity => "identity policy",
        Layer::Boundary => "permissions boundary",
        Layer::Session => "session policy",
        Layer::Resource => "resource policy",
        Layer::Trust => "trust policy",
    }
}
