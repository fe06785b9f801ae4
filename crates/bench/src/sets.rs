//! What the policies of many principals take when all are kept prepared, and what the change of one
//! policy costs that all of them have.
//!
//! **Invariants.** One thread, in this process. Memory is what this process grows by.
//!
//! **Must not know:** how policies are prepared.

use std::{collections::BTreeMap, fmt, sync::Arc, time::Instant};

use ::policy::{Compiled, Document, DocumentKind, Layers, Verdict};
use identity::{
    Caller, CheckRequest, Identity, PolicySetInterner, Prepared,
    iam::policy::{CreatePolicyVersion, NewVersion},
    verdict,
};
use model::{Timestamp, UniqueId};
use serde::Serialize;

use crate::{
    error::Error,
    history::Shared,
    policy::{parse, quantile, source},
    replay::resident_bytes,
    workload::{self, Workload},
};

/// Policies of each principal; they have 100 statements.
const POLICIES: u64 = 20;
/// Principals who have the policy that changes.
const ATTACHED: u64 = 10_000;

/// A whole run.
#[derive(Debug, Serialize)]
pub(crate) struct SetsReport {
    benchmark: &'static str,
    principals: u64,
    policies: u64,
    /// All of them, prepared once.
    documents_bytes: usize,
    /// Of principals no two of whom have the same policies, each beside the documents.
    different_bytes: u64,
    /// Of members of the same groups, each with what tells when its policies change.
    alike_bytes: u64,
    attached: u64,
    /// To make another version of a policy that so many principals have.
    change_us: f64,
    /// To check a principal before it, after it for the first time, and again.
    before_us: Times,
    first_us: Times,
    again_us: Times,
}

#[derive(Debug, Serialize)]
struct Times {
    p50: f64,
    p99: f64,
    max: f64,
}

impl Times {
    fn new(mut nanoseconds: Vec<u64>) -> Self {
        nanoseconds.sort_unstable();
        let us = |ns: u64| ns as f64 / 1e3;
        let last = nanoseconds.last().copied().unwrap_or_default();
        let of = |percent| us(quantile(&nanoseconds, percent));
        Self { p50: of(50), p99: of(99), max: us(last) }
    }
}

/// Measures with so many principals.
pub(crate) fn measure(principals: u64) -> Result<SetsReport, Error> {
    measure_with(principals, ATTACHED)
}

fn measure_with(principals: u64, attached: u64) -> Result<SetsReport, Error> {
    let (documents_bytes, different_bytes) = different(principals)?;
    let mut shared = Shared::new(attached, &policy_texts())?;
    let mut kept = Kept::default();
    let before = resident_bytes()?;
    kept.check_all(&shared)?;
    let alike_bytes = resident_bytes()?.saturating_sub(before) / attached;
    let before_us = kept.check_all(&shared)?;
    let change = CreatePolicyVersion {
        arn: shared.policy.clone(),
        document: workload::document(&Workload::new(POLICIES * 5, true, 0).policies[0]),
        effect: NewVersion::Default,
    };
    let start = Instant::now();
    shared.change(change)?;
    let change_us = start.elapsed().as_secs_f64() * 1e6;
    let (first_us, again_us) = (kept.check_all(&shared)?, kept.check_all(&shared)?);
    Ok(SetsReport {
        benchmark: "policy-sets",
        principals,
        policies: POLICIES,
        documents_bytes,
        different_bytes,
        alike_bytes,
        attached,
        change_us,
        before_us,
        first_us,
        again_us,
    })
}

fn policy_texts() -> Vec<String> {
    let workload = Workload::new(POLICIES * workload::POLICY_STATEMENTS, false, 0);
    let texts = workload.policies.iter().take(POLICIES as usize);
    texts.map(|policy| workload::document(policy)).collect()
}

/// What documents take, and each principal beside them.
fn different(principals: u64) -> Result<(usize, u64), Error> {
    // As many policies as there are at 1,000 statements, of which each principal has 20.
    let workload = Workload::new(1_000, false, 0);
    let read = |policy: &Vec<_>| parse(&workload::document(policy), DocumentKind::Identity);
    let documents: Vec<Arc<Document>> =
        workload.policies.iter().map(read).collect::<Result<_, _>>()?;
    let documents_bytes = documents.iter().map(|document| document.compiled_bytes()).sum();
    let mut sets = Vec::with_capacity(principals as usize);
    let before = resident_bytes()?;
    for number in 0..principals {
        let of = |place: u64| {
            // Steps without a common factor reach every policy, each from elsewhere.
            let step = 2 * (number / 400 % 200) + 1;
            let place = (number + place * step) as usize % documents.len();
            source(place, Arc::clone(&documents[place]))
        };
        let identity = (0..POLICIES).map(of).collect();
        sets.push(Arc::new(Compiled::new(&Layers { identity, ..Layers::default() })));
    }
    let bytes = resident_bytes()?.saturating_sub(before) / principals.max(1);
    Ok((documents_bytes, bytes))
}

/// What is kept of each principal, as a server keeps it.
#[derive(Default)]
struct Kept {
    sets: BTreeMap<UniqueId, Arc<Prepared>>,
    alike: PolicySetInterner,
}

impl Kept {
    /// How long a check of each principal takes.
    fn check_all(&mut self, shared: &Shared) -> Result<Times, Error> {
        let mut times = Vec::with_capacity(shared.users.len());
        for user in &shared.users {
            let request = CheckRequest {
                principal: user.clone(),
                action: "s3:GetObject".to_owned(),
                resource: "arn:aws:s3:::bucket/object".to_owned(),
                context: Vec::new(),
            };
            let start = Instant::now();
            let verdict = self.check(&shared.identity, shared, &request)?;
            times.push(u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX));
            if verdict == Verdict::Allow {
                return Err(Error::History("nothing allows that".to_owned()));
            }
        }
        Ok(Times::new(times))
    }

    fn check(
        &mut self,
        identity: &Identity,
        shared: &Shared,
        request: &CheckRequest,
    ) -> Result<Verdict, Error> {
        let Self { sets, alike } = self;
        let of = |caller: &Caller| {
            let kept = sets.get(&caller.unique_id()).filter(|kept| kept.stands(identity));
            if let Some(kept) = kept {
                return Some(Arc::clone(kept));
            }
            let made = Prepared::among(identity, caller, |made| alike.same(made))?;
            let made = Arc::new(made);
            sets.insert(caller.unique_id(), Arc::clone(&made));
            Some(made)
        };
        let now = Timestamp::from_secs(1_800_000_000);
        let verdict = verdict(identity, shared.accounts(), now, request, of);
        verdict.map_err(|error| Error::History(error.to_string()))
    }
}

impl fmt::Display for SetsReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { benchmark: _, principals, policies, documents_bytes, .. } = self;
        let Self { different_bytes, alike_bytes, attached, change_us, .. } = self;
        writeln!(
            f,
            "policy-sets: {principals} principals with {policies} policies each, no two with the \
             same: {different_bytes} bytes a principal\n  beside {documents_bytes} bytes of \
             policies that all share; {alike_bytes} bytes a principal whose groups are the same\n"
        )?;
        writeln!(f, "a policy of {attached} principals is changed in {change_us:.0} us\n")?;
        writeln!(
            f,
            "{:<34}{:>11}{:>11}{:>11}",
            "check of a principal", "p50 us", "p99 us", "max us"
        )?;
        let Self { before_us, first_us, again_us, .. } = self;
        let rows = [("before", before_us), ("the first after it", first_us), ("again", again_us)];
        rows.iter().try_for_each(|(what, Times { p50, p99, max })| {
            writeln!(f, "{what:<34}{p50:>11.1}{p99:>11.1}{max:>11.1}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_principal_takes_little_beside_the_policies_that_it_shares() {
        let report = measure_with(2_000, 20).unwrap();
        assert!(report.different_bytes < 3_000, "{report:?}");
        assert!(report.to_string().contains("2000 principals"));
    }
}
