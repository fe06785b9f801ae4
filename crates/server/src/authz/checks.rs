//! The one decision path. Every protocol passes its checks to [`Checks::decide`].
//!
//! **Invariants.** Under the same read lock as each decision, the node confirms that it is serving
//! and fresh and that the requester is authorized. No answer or refusal leaves before the data
//! behind it is durable; `basis` tells when a check can ignore the writes that are not.

mod authenticate;
pub(crate) mod plan;
mod subjects;

use std::{
    slice,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use aws_api::{ApiError, sigv4::ClientRequest};
use identity::Caller;
use node::Node;
use policy::{Document, NearMiss, Verdict};
use prometheus_client::metrics::counter::Counter;

use self::subjects::Resolved;
pub use super::check::{Answer, Check, Decided, Detail, Refusal, Requester, Served, Subject};
use super::{
    basis::Basis,
    checker::{Call, Checker},
    limits,
};
use crate::{
    authn::{oidc::bearer::BearerTokens, sigv4::Authenticator},
    cluster::Cluster,
    engine::handle::Core,
    observability::metrics::Outcome,
    runtime::clock,
    runtime::opaque::Opaque,
    usage::decision_log::{DecisionLog, Entry},
};

/// The action that a requester needs.
pub const CHECK: &str = "writ:Check";
/// An explanation quotes policies and tags, so it needs this action too.
const EXPLAIN: &str = "writ:GetExplanation";
/// The default time to wait for a consistency token.
const WAIT: Duration = Duration::from_secs(5);
const WAIT_MAX: Duration = Duration::from_secs(60);
/// A batch releases the read lock after about this long, so that writes can be applied.
const SLICE: Duration = Duration::from_micros(500);

/// Answers authorization checks.
pub struct Checks {
    core: Core,
    cluster_arn: String,
    authenticator: Arc<Authenticator>,
    checker: Opaque<Checker>,
    log: Option<DecisionLog>,
    tokens: Option<Arc<BearerTokens>>,
    /// The counter of each verdict. Finding it in its family would hash the label under a lock.
    decisions: [OnceLock<Counter>; 3],
}

/// A check with the results of the slow steps, which run outside the read lock.
struct Ready<'a> {
    check: &'a Check,
    subject: Resolved<'a>,
    resource_policy: Option<Arc<Document>>,
}

impl Checks {
    /// Returns the decision path of a node.
    pub fn new(
        cluster: &Cluster,
        authenticator: Arc<Authenticator>,
        checker: Checker,
        log: Option<DecisionLog>,
    ) -> Self {
        Self {
            core: cluster.core.clone(),
            cluster_arn: cluster.cluster_arn(),
            authenticator,
            checker: Opaque::new(checker),
            log,
            tokens: None,
            decisions: Default::default(),
        }
    }

    /// Lets checks take the JWTs of clients.
    pub(crate) fn with_tokens(self, tokens: Arc<BearerTokens>) -> Self {
        Self { tokens: Some(tokens), ..self }
    }

    /// Returns one answer for each check, in order. The token covers every state that they read.
    ///
    /// # Errors
    /// When any check is invalid, the requester lacks permission, or the node must not answer.
    pub async fn decide(
        &self,
        requester: &Requester,
        checks: &[Check],
    ) -> Result<Served<Vec<Answer>>, Refusal> {
        self.decide_for(requester, None, checks).await
    }

    /// As [`Self::decide`]. `shared` takes the place of each [`Subject::shared`].
    pub(crate) async fn decide_for(
        &self,
        requester: &Requester,
        shared: Option<&Subject>,
        checks: &[Check],
    ) -> Result<Served<Vec<Answer>>, Refusal> {
        limits::check_all(checks)?;
        self.admit(requester, checks.len())?;
        if checks.iter().any(|check| !check.consistency_token.is_empty()) {
            Box::pin(self.reach(checks)).await?;
        }
        let mut pending = self.prepare(requester, CHECK, checks, shared).await?.into_iter();
        let explains = checks.iter().any(|check| check.detail == Detail::Explanation);
        let actions: &[&str] = if explains { &[CHECK, EXPLAIN] } else { &[CHECK] };
        let (mut answers, mut awaited_lsn) = (Vec::with_capacity(checks.len()), 0);
        let served = loop {
            let slice = |call: Call<'_>| {
                // The last slice's token must cover the earlier slices too.
                if awaited_lsn > 0 {
                    call.basis.is_unknown();
                }
                self.decide_slice(call, &mut pending, &mut answers);
            };
            let (served, lsn) = self.look_at_basis(requester, actions, slice)?;
            awaited_lsn = lsn;
            if served.is_err() || pending.len() == 0 {
                break served;
            }
            tokio::task::yield_now().await;
        };
        let Served { value: (), consistency_token, staleness_ms } =
            self.release(served, awaited_lsn).await?;
        for equal in answers.chunk_by(|one, next| one.verdict() == next.verdict()) {
            self.counter(&equal[0]).inc_by(equal.len() as u64);
        }
        if let Some(log) = &self.log {
            let decided = checks.iter().zip(&answers);
            for (check, answer) in decided.filter(|(check, _)| check.detail != Detail::Probe) {
                log.record(answer.is_allowed(), || {
                    log_entry(requester, check, answer, staleness_ms)
                });
            }
        }
        Ok(Served { value: answers, consistency_token, staleness_ms })
    }

    /// Verifies a client's signed request. The inner error is for that client. The signer can be a
    /// principal of any account.
    ///
    /// # Errors
    /// As [`Self::decide`].
    pub async fn verify(
        &self,
        requester: &Requester,
        request: &ClientRequest,
    ) -> Result<Result<Caller, ApiError>, Refusal> {
        limits::check_request(request)?;
        self.admit(requester, 1)?;
        self.read(requester, CHECK, |_| ()).await?;
        self.signer(request).await
    }

    /// Reads the state for a requester with permission for `action`.
    ///
    /// # Errors
    /// When the requester lacks the permission, or the node must not answer.
    pub async fn read<T>(
        &self,
        requester: &Requester,
        action: &str,
        read: impl FnOnce(&Node) -> T,
    ) -> Result<Served<T>, Refusal> {
        let (served, lsn) = self.look(requester, &[action], |call| read(call.node))?;
        self.release(served, lsn).await
    }

    /// Returns a result once the data behind it is durable, unless the node gets too stale first.
    async fn release<T>(
        &self,
        served: Result<Served<T>, Refusal>,
        lsn: u64,
    ) -> Result<Served<T>, Refusal> {
        let may_answer = |core: &Core, node: &Node| {
            core.check_serving(node).and_then(|()| core.check_freshness(node))
        };
        let held_ms = self.core.hold(lsn, may_answer).await?;
        served.map(|it| Served { staleness_ms: it.staleness_ms.saturating_add(held_ms), ..it })
    }

    /// Returns the values of condition keys with which a denied check would be allowed. They
    /// reveal policies, so they must not leave the node.
    pub(crate) async fn near_misses(
        &self,
        requester: &Requester,
        check: &Check,
    ) -> Result<Vec<NearMiss>, Refusal> {
        let explained = [Check { detail: Detail::Explanation, ..check.clone() }];
        let (pending, mut answers) =
            (self.prepare(requester, CHECK, &explained, None).await?, Vec::new());
        let decide = |call: Call<'_>| self.decide_slice(call, pending.into_iter(), &mut answers);
        self.look(requester, &[CHECK], decide)?.0?;
        Ok(match answers.pop().map(|answer| answer.decided) {
            Some(Decided::Explanation(explanation)) => explanation.near_misses,
            Some(Decided::Verdict(_) | Decided::Statements(_) | Decided::Unidentified(_))
            | None => Vec::new(),
        })
    }

    fn counter(&self, answer: &Answer) -> &Counter {
        let [allows, explicit, implicit] = &self.decisions;
        let counter = match answer.verdict() {
            Verdict::Allow => allows,
            Verdict::ExplicitDeny { .. } => explicit,
            Verdict::ImplicitDeny { .. } => implicit,
        };
        let outcome = || Outcome { result: answer.verdict_name() };
        counter.get_or_init(|| self.core.metrics().decisions.get_or_create_owned(&outcome()))
    }

    /// Counts checks against the requester's rate limit.
    fn admit(&self, requester: &Requester, count: usize) -> Result<(), Refusal> {
        let Requester::Caller(caller, _) = requester else { return Ok(()) };
        Ok(self.authenticator.rate_limits.admit_checks(caller, count)?)
    }

    /// Waits until the checks' tokens are durable here. They may cover the requester's permission.
    async fn reach(&self, checks: &[Check]) -> Result<(), Refusal> {
        let mut reached = "";
        for Check { consistency_token, wait_ms, .. } in checks {
            if !consistency_token.is_empty() && consistency_token != reached {
                let limit = match wait_ms {
                    0 => WAIT,
                    ms => Duration::from_millis(u64::from(*ms)).min(WAIT_MAX),
                };
                self.core.reached_on_disk(consistency_token, limit).await?;
                reached = consistency_token;
            }
        }
        Ok(())
    }

    async fn prepare_one<'a>(
        &self,
        requester: &Requester,
        permission: &str,
        check: &'a Check,
        shared: Option<&'a Subject>,
    ) -> Result<Ready<'a>, Refusal> {
        let ready =
            self.prepare(requester, permission, slice::from_ref(check), shared).await?.pop();
        Ok(ready.expect("`prepare` returns one result for each check"))
    }

    async fn prepare<'a>(
        &self,
        requester: &Requester,
        permission: &str,
        checks: &'a [Check],
        shared: Option<&'a Subject>,
    ) -> Result<Vec<Ready<'a>>, Refusal> {
        let (mut ready, mut is_authorized) = (Vec::with_capacity(checks.len()), false);
        for (at, check) in checks.iter().enumerate() {
            let given = shared.filter(|_| check.subject.is_shared()).unwrap_or(&check.subject);
            let known = self.known_subject(requester, given, &check.action);
            if known.is_none() || check.resource_policy.is_some() {
                // Only an authorized requester may cause the slow steps.
                if !std::mem::replace(&mut is_authorized, true) {
                    let (served, lsn) = self.look_at_basis(requester, &[permission], |_| ())?;
                    if served.is_err() {
                        self.release(served, lsn).await?;
                    }
                }
                tokio::task::consume_budget().await;
            }
            let resource_policy =
                self.checker.resource_policy(check).map_err(|bad| bad.at(at, checks.len()))?;
            let subject = match known {
                Some(subject) => subject,
                None => Box::pin(self.verify_subject(requester, given, &check.action)).await?,
            };
            ready.push(Ready { check, subject, resource_policy });
        }
        Ok(ready)
    }

    /// Reads under one lock. The caller must hold the result until the returned lsn is durable.
    fn look<T>(
        &self,
        requester: &Requester,
        actions: &[&str],
        read: impl FnOnce(Call<'_>) -> T,
    ) -> Result<(Result<Served<T>, Refusal>, u64), Refusal> {
        self.look_at_basis(requester, actions, |call| {
            call.basis.is_unknown();
            read(call)
        })
    }

    /// As [`Self::look`], for a `read` that reports its inputs to the call's [`Basis`].
    fn look_at_basis<T>(
        &self,
        requester: &Requester,
        actions: &[&str],
        read: impl FnOnce(Call<'_>) -> T,
    ) -> Result<(Result<Served<T>, Refusal>, u64), Refusal> {
        self.core.peek(|node| {
            self.core.check_serving(node)?;
            let basis = &Basis::new(node);
            let served = || {
                let staleness_ms = self.core.check_freshness(node)?;
                let tokens = self.tokens.as_deref();
                let call = Call { node, requester, now: clock::wall(), basis, tokens };
                for action in actions {
                    self.checker.authorize(call, action, &self.cluster_arn)?;
                }
                let value = read(call);
                let consistency_token =
                    if basis.is_durable() { node.durable_token() } else { node.token() };
                Ok(Served { value, consistency_token, staleness_ms })
            };
            let served = served();
            let lsn = if served.is_ok() && basis.is_durable() { 0 } else { node.applied_lsn() };
            Ok((served, lsn))
        })?
    }

    fn decide_slice<'a>(
        &self,
        call: Call<'_>,
        pending: impl Iterator<Item = Ready<'a>>,
        answers: &mut Vec<Answer>,
    ) {
        let mut end = None;
        for Ready { check, subject, resource_policy } in pending {
            let token = subject.token_reading(call, check);
            let answer = subject.identify(call, check, |subject| {
                self.checker.decide(call, subject, check, resource_policy.as_ref())
            });
            let answer = Answer { token, ..answer.unwrap_or_else(Answer::unidentified) };
            if matches!(answer.decided, Decided::Unidentified(_) | Decided::Explanation(_)) {
                call.basis.is_unknown();
            }
            answers.push(answer);
            // Reading the clock costs a tenth of a cached decision, so a single check never does.
            if answers.len().is_multiple_of(4) {
                let now = Instant::now();
                if now >= *end.get_or_insert(now + SLICE) {
                    break;
                }
            }
        }
    }
}

fn log_entry(requester: &Requester, check: &Check, answer: &Answer, staleness_ms: u64) -> Entry {
    Entry {
        time_ms: clock::wall().ms(),
        requester: match requester {
            Requester::Caller(caller, _) => Some(caller.user_id()),
            Requester::Own => None,
        },
        principal: check.subject.name().map(str::to_owned).or_else(|| answer.principal.clone()),
        action: check.action.clone(),
        resource: check.resource.clone(),
        verdict: answer.verdict_name(),
        error: match &answer.decided {
            Decided::Unidentified(error) => Some(error.code),
            Decided::Verdict(_) | Decided::Statements(_) | Decided::Explanation(_) => None,
        },
        staleness_ms,
    }
}
