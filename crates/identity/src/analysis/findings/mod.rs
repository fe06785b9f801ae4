//! The access in an account that an administrator should look at.
//!
//! **Invariants.** Findings are computed on request and never stored. Equal states give equal
//! findings with equal ids at every node.

mod outsiders;
mod unused;

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use model::{Arn, Timestamp};
use policy::analysis::{Analyzer, Callers};
use sha2::{Digest as _, Sha256};

pub use self::unused::UNUSED_DAYS_MAX;
pub(super) use self::unused::Usage;
use super::{
    Account, Gaps, Step,
    escalation::{Judge, Search},
    phases::GRANT_ENDED,
    probe::Probe,
};
use crate::authz::ways_in::WayIn;

/// The kind of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingKind {
    /// A stranger can assume a role.
    PublicRole,
    /// A principal that is no administrator can become one.
    Escalation,
    /// A principal of another account, or a user of an identity provider, can assume a role.
    ExternalAccess,
    /// A password, access key or API key has not been used.
    UnusedCredential,
    /// A role has not been used.
    UnusedRole,
    /// A principal has not used some of the services that its policies allow.
    UnusedPermission,
}

/// The urgency of a finding. The most urgent sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Severity {
    High,
    Medium,
    Low,
}

/// One finding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Its urgency.
    pub severity: Severity,
    /// Its kind.
    pub kind: FindingKind,
    /// The ARN of the user, role or root user.
    pub principal: String,
    /// 16 hexadecimal digits. The id changes when the finding's cause does.
    pub id: String,
    /// The finding in one sentence.
    pub summary: String,
    /// The calls that show it.
    pub steps: Vec<Step>,
    /// The change that ends it.
    pub remedy: &'static str,
}

/// An account's findings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Findings {
    /// The most urgent first.
    pub found: Vec<Finding>,
    /// The number of users and roles that can act.
    pub principals: usize,
    /// With [`FindingKind::Escalation`]: one call of each administrator, with its conditions.
    pub administrators: Vec<Step>,
    /// The parts that are missing.
    pub gaps: Gaps,
}

impl FindingKind {
    /// All kinds.
    pub const ALL: [Self; 6] = [
        Self::PublicRole,
        Self::Escalation,
        Self::ExternalAccess,
        Self::UnusedCredential,
        Self::UnusedRole,
        Self::UnusedPermission,
    ];

    /// Returns its name in the API and the CLI.
    pub fn word(self) -> &'static str {
        match self {
            Self::PublicRole => "public-role",
            Self::Escalation => "escalation",
            Self::ExternalAccess => "external-access",
            Self::UnusedCredential => "unused-credential",
            Self::UnusedRole => "unused-role",
            Self::UnusedPermission => "unused-permission",
        }
    }

    /// Returns true if it needs the account's usage data.
    pub fn is_about_usage(self) -> bool {
        self >= Self::UnusedCredential
    }

    fn remedy(self) -> &'static str {
        match self {
            Self::PublicRole => {
                "Name the accounts in the trust policy, or add a condition on the organization or \
                 on the provider's subject."
            }
            Self::Escalation => {
                "Remove the first step's permission, or limit its resources. To delegate IAM, \
                 require a permissions boundary."
            }
            Self::ExternalAccess => {
                "Remove the principal from the trust policy unless you expect it."
            }
            Self::UnusedCredential => "Deactivate the credential, and delete it if nothing fails.",
            Self::UnusedRole => "Delete the role if no job needs it.",
            Self::UnusedPermission => "Remove these services from the principal's policies.",
        }
    }
}

impl Severity {
    /// Returns its name in the API and the CLI.
    pub fn word(self) -> &'static str {
        match self {
            Self::High => "high",
            Self::Medium => "medium",
            Self::Low => "low",
        }
    }
}

impl Finding {
    /// `cause` tells it from the principal's other findings of this kind.
    fn new(kind: FindingKind, severity: Severity, principal: &Arn, cause: &str) -> Self {
        let hash = Sha256::digest(format!("{}\n{principal}\n{cause}", kind.word()));
        let id = format!("{:.16}", HEXLOWER.encode(&hash));
        let (principal, summary, remedy) = (principal.to_string(), String::new(), kind.remedy());
        Self { severity, kind, principal, id, summary, steps: Vec::new(), remedy }
    }
}

impl Account {
    /// Returns the findings of these kinds. Those about usage need a copy that has the usage.
    pub fn findings(&self, analyzer: &Analyzer, kinds: &[FindingKind]) -> Findings {
        let (probe, mut found) = (Probe::new(analyzer, &self.calls), Vec::new());
        let (judge, mut administrators) = (Judge::new(&probe), Vec::new());
        if kinds.contains(&FindingKind::PublicRole) || kinds.contains(&FindingKind::ExternalAccess)
        {
            found.extend(outsiders::find(self, &judge));
        }
        if kinds.contains(&FindingKind::Escalation) {
            // A grant's `Deny` hides a path only until the grant ends.
            let later = lifted_denies(self, &judge).into_iter().filter_map(|at| self.at(at));
            self.escalations(&judge, None, (&mut found, &mut administrators));
            for account in later {
                account.escalations(&judge, Some(GRANT_ENDED), (&mut found, &mut administrators));
            }
            administrators.sort_by(|one, other| one.principal.cmp(&other.principal));
        }
        found.extend(self.usage.iter().flat_map(|usage| usage.findings(&self.principals)));
        found.retain(|finding| kinds.contains(&finding.kind));
        found.sort_by(|a, b| {
            (a.severity, a.kind, &a.principal).cmp(&(b.severity, b.kind, &b.principal))
        });
        Findings {
            found,
            administrators,
            principals: self.principals.len(),
            gaps: probe.into_gaps(),
        }
    }

    /// Adds the escalations and the administrators that the lists lack, each under a condition.
    fn escalations(
        &self,
        judge: &Judge<'_>,
        condition: Option<&str>,
        (found, administrators): (&mut Vec<Finding>, &mut Vec<Step>),
    ) {
        let (search, probe) = (Search::new(self, judge), judge.probe);
        let [calling, checking] =
            [true, false].map(|is| WayIn::trust_actions(|it| it.runs("") == is));
        let earlier = found.iter().filter(|it| it.kind == FindingKind::Escalation);
        let earlier = BTreeSet::from_iter(earlier.map(|it| it.principal.clone()));
        for (mut cause, subject, mut steps) in search.paths() {
            let admits = |actions| !probe.entries(subject, Callers::All, actions).is_empty();
            // A role that admits only tokens has no session that could make a call.
            if earlier.contains(subject.arn.as_str()) || admits(&checking) && !admits(&calling) {
                continue;
            }
            steps.iter_mut().take(1).for_each(|it| it.conditions.extend(condition.map(Into::into)));
            let outside = probe.entries(subject, Callers::Outside(self.id), &calling);
            let actor = if outside.is_empty() { "it" } else { "a caller from outside the account" };
            cause.extend(outside.first().map(|_| outsiders::cause(subject)));
            steps.splice(0..0, outside.into_iter().take(1));
            let is_limited = search.administrators.contains_key(&subject.entity);
            let goal = if is_limited { "an unlimited" } else { "an" };
            let (count, plural) = (steps.len(), if steps.len() == 1 { "" } else { "s" });
            let summary =
                format!("{actor} can make itself {goal} administrator in {count} step{plural}");
            let finding =
                Finding::new(FindingKind::Escalation, Severity::High, &subject.arn, &cause);
            found.push(Finding { summary, steps, ..finding });
        }
        for subject in self.principals.iter().filter(|_| condition.is_none()) {
            let known = search.administrators.get(&subject.entity).cloned();
            let timed = || subject.over_time(|it| judge.administers(it));
            administrators.extend(if subject.later.is_empty() { known } else { timed() });
        }
    }
}

/// Returns the first and the last time at which a `Deny` ends with its grant.
fn lifted_denies(account: &Account, judge: &Judge<'_>) -> BTreeSet<Timestamp> {
    let mut all = BTreeSet::new();
    for subject in &account.principals {
        let later = subject.later.iter().map(|(_, layers)| layers);
        let pairs = subject.later.iter().zip([&subject.layers].into_iter().chain(later));
        let lifting = pairs.filter(|((_, new), old)| judge.denies(new) < judge.denies(old));
        all.extend(lifting.map(|((at, _), _)| *at));
    }
    all.first().into_iter().chain(all.last()).copied().collect()
}
