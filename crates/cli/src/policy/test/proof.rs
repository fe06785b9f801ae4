//! Proves a claim for some principals, and for the roles that they can reach.
//!
//! **Invariants.** A proof about no principal fails, and so does one whose search has a gap.

use std::collections::BTreeMap;

use ::policy::{
    MatchedStatement,
    analysis::{Analyzer, Answer, matcher},
};
use identity::{
    analysis::{Gaps, Sandbox},
    authz::ways_in::{self, WayIn},
};
use model::Arn;

use super::{claim::Claim, subject::Subject};

/// The most counterexamples that one failed proof lists.
const FAILURES_MAX: usize = 10;

pub(super) struct Proof<'a> {
    pub(super) claim: &'a Claim,
    pub(super) subject: &'a Subject,
    pub(super) principals: &'a [Option<Arn>],
    pub(super) follows_roles: bool,
    /// Names a statement.
    pub(super) place: &'a dyn Fn(&MatchedStatement) -> String,
}

impl Proof<'_> {
    /// Returns the failures of the present, or else those after the first end of a grant
    /// that has any.
    pub(super) fn failures(&self) -> Result<Vec<String>, String> {
        let next = |subject: &Subject| match subject {
            Subject::Account(sandbox) => sandbox.after_next_grant(),
            Subject::Files(_) => None,
        };
        let (mut failures, mut later) = (self.present_failures()?, None);
        while failures.is_empty()
            && let Some((end, sandbox)) = next(later.as_ref().unwrap_or(self.subject))
        {
            let subject = &*later.insert(Subject::Account(Box::new(sandbox)));
            let found = Proof { subject, ..*self }.present_failures()?.into_iter();
            failures.extend(found.map(|text| format!("{text}\n  after a grant ends at {end}")));
        }
        Ok(failures)
    }

    fn present_failures(&self) -> Result<Vec<String>, String> {
        let can_act = |one: &Option<Arn>| {
            self.subject.requests(&Analyzer::new(), one.as_ref(), &[]).is_some()
        };
        if !self.principals.iter().any(can_act) {
            return Ok(vec![
                "no principal that can act is left, so this proves nothing".to_owned(),
            ]);
        }
        let (roles, mut failures) = (self.failing_roles()?, Vec::new());
        for principal in self.principals {
            let failure = self.failure(principal.as_ref())?.or_else(|| match self.subject {
                Subject::Account(sandbox) if !roles.is_empty() => {
                    by_chain(sandbox, principal.as_ref()?, &roles)
                }
                Subject::Account(_) | Subject::Files(_) => None,
            });
            let prefix = principal.as_ref().map(|arn| format!("{}: ", arn.resource()));
            failures.extend(failure.map(|text| prefix.unwrap_or_default() + &text));
            if failures.len() >= FAILURES_MAX {
                failures.push("the search stopped here; there may be more".to_owned());
                break;
            }
        }
        Ok(failures)
    }

    /// Returns the parts of the claim that are about nothing in the exported account.
    pub(super) fn empty_parts(&self, actions: &[String], resources: &[String]) -> Vec<String> {
        let Subject::Account(sandbox) = self.subject else { return Vec::new() };
        let (all, mut faults) = (sandbox.principals(), Vec::new());
        let is_creation =
            |it: &String| ["iam:createuser", "iam:createrole"].contains(&&*model::fold(it));
        for resource in resources.iter().filter(|_| !actions.iter().any(is_creation)) {
            let is_own = all.first().is_some_and(|arn| {
                ["user", "role"].iter().any(|kind| {
                    resource.starts_with(&format!("arn:aws:iam::{}:{kind}/", arn.account()))
                })
            });
            if is_own && !all.iter().map(Arn::as_str).any(matcher(resource)) {
                faults
                    .push(format!("no user or role matches `{resource}`, so this proves nothing"));
            }
        }
        let roles =
            all.iter().filter(|arn| self.follows_roles && arn.resource().starts_with("role/"));
        let mut callers = self.principals.iter().flatten().chain(roles);
        if !callers.any(|arn| self.claim.is_met_by(sandbox, arn)) {
            faults.push(
                "no request of these principals meets `condition`, so this proves nothing"
                    .to_owned(),
            );
        }
        faults
    }

    pub(super) fn assumptions(&self) -> Vec<String> {
        let roles = "the principal assumes no role (follow_roles = false)";
        let own = match self.subject {
            Subject::Files(_) => vec!["the principal has no other policy, and assumes no role"],
            Subject::Account(_) => {
                let fixed = "the account stays as exported, and no other account takes part";
                let roles = (!self.follows_roles).then_some(roles);
                [fixed]
                    .into_iter()
                    .chain(WayIn::assumptions(ways_in::Proof::Export))
                    .chain(roles)
                    .collect()
            }
        };
        own.into_iter().chain(["no resource policy grants access"]).map(str::to_owned).collect()
    }

    fn failure(&self, principal: Option<&Arn>) -> Result<Option<String>, String> {
        Ok(match self.claim.counterexample(self.subject, principal)? {
            Answer::No => None,
            Answer::Yes(found) => Some(format!(
                "{} is allowed\n  by {}",
                found.example,
                (self.place)(&found.statement)
            )),
            Answer::Undecided(cause) => Some(format!("undecided: {cause}")),
        })
    }

    /// Returns the failure of each role that the proof covers only at the end of a chain, by ARN.
    fn failing_roles(&self) -> Result<BTreeMap<String, String>, String> {
        let mut failing = BTreeMap::new();
        let all = if self.follows_roles { self.subject.principals(None)? } else { Vec::new() };
        for role in all.iter().flatten().filter(|arn| arn.resource().starts_with("role/")) {
            if self.principals.iter().flatten().all(|own| own != role) {
                failing.extend(self.failure(Some(role))?.map(|text| (role.to_string(), text)));
            }
        }
        Ok(failing)
    }
}

fn by_chain(
    sandbox: &Sandbox,
    principal: &Arn,
    roles: &BTreeMap<String, String>,
) -> Option<String> {
    let (chains, gaps) = sandbox.chains(&Analyzer::new(), principal);
    let found = chains.iter().find_map(|chain| {
        let failure = roles.get(&chain.last()?.resource)?;
        let steps = chain.iter().map(|step| match step.conditions.as_slice() {
            [] => format!("\n  after assuming {}", step.resource),
            all => format!("\n  after assuming {} when {}", step.resource, all.join(" and ")),
        });
        Some(failure.clone() + &String::from_iter(steps))
    });
    let gap = "undecided: the search for chains of roles is incomplete";
    found.or_else(|| (gaps != Gaps::default()).then(|| gap.to_owned()))
}
