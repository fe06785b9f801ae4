//! The client's settings and calls.

use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};

use rustls::{ClientConfig, RootCertStore};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::{
    AccessKey, Caller, ChangeBatch, Changes, Check, Decision, Error, InvalidSetting, Operation,
    Plan, PlanRequest, Subject, TypedCheck, TypedPlanRequest, Wait, WaitOutcome, Watch,
    credential::{Credential, is_plain},
    nodes::{Attempt, Input, Nodes, root_cause},
    tokens::Tokens,
    warnings::Warnings,
};

/// A node that is behind gets this part of its time to catch up, and the rest to report its lag.
const WAIT_PART: f64 = 0.8;
/// A node's limit for a wait.
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);
const CHANGES: &str = "/v1/changes";

/// A client for a Tokio service. Its clones share connections and consistency tokens.
///
/// Each call returns an [`Error`] if Writ gives no answer.
#[derive(Clone)]
pub struct Client {
    nodes: Arc<Nodes>,
    tokens: Arc<Tokens>,
    warnings: Arc<Warnings>,
    timeout: Duration,
}

/// The settings of a [`Client`].
#[must_use]
pub struct Builder {
    endpoints: Vec<String>,
    credential: Credential,
    timeout: Duration,
    failback: Duration,
    tls: Option<ClientConfig>,
}

/// A request with the fields that make a node wait for tokens.
#[derive(Serialize)]
struct Waiting<'a, T> {
    #[serde(flatten)]
    request: &'a T,
    consistency_token: &'a str,
    wait_ms: u64,
}

#[derive(Deserialize)]
struct Batch {
    results: Vec<Decision>,
    consistency_token: String,
    staleness_ms: u64,
}

impl Client {
    /// Returns a client with the default settings.
    ///
    /// # Errors
    /// When an endpoint or the key is malformed.
    pub fn new(
        endpoints: impl IntoIterator<Item: AsRef<str>>,
        api_key: &str,
    ) -> Result<Self, InvalidSetting> {
        Self::builder(endpoints, api_key).build()
    }

    /// Takes the URLs of the nodes, nearest first, and the service's own key.
    pub fn builder(endpoints: impl IntoIterator<Item: AsRef<str>>, api_key: &str) -> Builder {
        Self::with_credential(endpoints, Credential::ApiKey(api_key.trim().to_owned()))
    }

    /// As [`Self::builder`], for a client that signs each call with an access key.
    pub fn signing(endpoints: impl IntoIterator<Item: AsRef<str>>, key: AccessKey) -> Builder {
        Self::with_credential(endpoints, Credential::AccessKey(key))
    }

    fn with_credential(
        endpoints: impl IntoIterator<Item: AsRef<str>>,
        credential: Credential,
    ) -> Builder {
        Builder {
            endpoints: endpoints.into_iter().map(|one| one.as_ref().to_owned()).collect(),
            credential,
            timeout: Duration::from_secs(5),
            failback: Duration::from_secs(30),
            tls: None,
        }
    }

    /// Decides one check.
    pub async fn check(&self, check: &Check) -> Result<Decision, Error> {
        self.decide("/v1/check", check, check, &[]).await
    }

    /// Verifies a client's request or bearer token, and decides for that client.
    pub async fn authorize(&self, check: &Check) -> Result<Decision, Error> {
        self.decide("/v1/authorize", check, check, &[]).await
    }

    /// Allows any valid caller of your account, unless a policy denies it every action. `service`
    /// is the prefix of your actions.
    pub async fn authenticate(&self, caller: &Caller, service: &str) -> Result<Decision, Error> {
        let mut body = json!(caller.subject);
        (body["service"], body["context"]) = (service.into(), json!(caller.context));
        let decision = self.one("/v1/authenticate", &body, &caller.consistency_token).await?;
        self.warnings.decided(service, &caller.unknown, &decision);
        Ok(decision.with_claims(&caller.subject))
    }

    /// Decides up to 1,000 checks, in order. Each answer covers the tokens of all checks.
    pub async fn batch(&self, checks: &[Check]) -> Result<Vec<Decision>, Error> {
        let given = checks.iter().filter_map(|check| check.consistency_token.clone()).collect();
        let decisions = self.many(json!({}), checks, given).await?;
        for (check, decision) in checks.iter().zip(&decisions) {
            self.warnings.decided(&check.action, &[], decision);
        }
        Ok(decisions)
    }

    /// Decides one check with absent and unknown keys, for any subject.
    pub async fn check_typed(&self, typed: &TypedCheck) -> Result<Decision, Error> {
        let path = match typed.check.subject {
            Subject::Principal(_) => "/v1/check",
            Subject::Request(_) | Subject::BearerToken(_) => "/v1/authorize",
        };
        self.decide(path, typed, &typed.check, &typed.unknown).await
    }

    /// As [`Self::batch`]. The request carries the first check's subject only once.
    pub async fn batch_typed(&self, checks: &[TypedCheck]) -> Result<Vec<Decision>, Error> {
        let shared = json!(checks.first().map(|first| &first.check.subject));
        let mut items: Vec<_> = checks.iter().map(|typed| json!(typed)).collect();
        for fields in items.iter_mut().filter_map(Value::as_object_mut) {
            fields.retain(|name, value| shared.get(name) != Some(value));
        }
        let given = checks.iter().filter_map(|it| it.check.consistency_token.clone()).collect();
        let decisions = self.many(shared, &items, given).await?;
        for (typed, decision) in checks.iter().zip(&decisions) {
            self.warnings.decided(&typed.check.action, &typed.unknown, decision);
        }
        Ok(decisions)
    }

    /// Returns a filter for the rows that a check would allow.
    pub async fn plan(&self, request: &PlanRequest) -> Result<Plan, Error> {
        let plan: Plan = self.one("/v1/plan", request, &request.consistency_token).await?;
        self.warnings.lacked(&request.action, &plan.undeclared_keys);
        Ok(plan)
    }

    /// As [`Self::plan`], with every column type and with relations.
    pub async fn plan_typed(&self, typed: &TypedPlanRequest) -> Result<Plan, Error> {
        let plan: Plan =
            self.one("/v1/plan", &typed.body(), &typed.request.consistency_token).await?;
        self.warnings.lacked(&typed.request.action, &plan.undeclared_keys);
        Ok(plan)
    }

    /// Waits for a token's writes to propagate.
    pub async fn wait(&self, wait: &Wait) -> Result<WaitOutcome, Error> {
        if wait.consistency_token.is_empty() {
            let message = "a wait needs a consistency token".to_owned();
            return Err(Error::TokenRefused { message });
        }
        let (timeout, share) = (wait.timeout.min(TIMEOUT_MAX), self.share());
        let end = Instant::now() + timeout;
        let attempt = || {
            let left = end.saturating_duration_since(Instant::now()).max(timeout.min(share / 2));
            let mut body = json!(wait);
            body["timeout_ms"] = milliseconds(left).into();
            Attempt { input: Input::Body(body), limit: left + share }
        };
        self.nodes.ask("/v1/wait", attempt, from_reply, end + self.timeout).await
    }

    /// Calls an operation and returns its reply, a JSON object. A failover may repeat a change.
    ///
    /// ```no_run
    /// # async fn example(writ: writ_client::Client) -> Result<(), writ_client::Error> {
    /// let fields = serde_json::json!({"user": "bob"});
    /// let disable = writ_client::Operation::new("DisableUser", fields);
    /// let token = &writ.call(&disable).await?["consistency_token"];
    /// # Ok(()) }
    /// ```
    pub async fn call(&self, operation: &Operation) -> Result<Value, Error> {
        let Operation { name, fields, consistency_token, timeout } = operation;
        let is_word = name.bytes().all(|byte| byte.is_ascii_alphabetic());
        if !is_word || !name.starts_with(char::is_uppercase) {
            let message = "an operation's name is a word such as ListGrants".to_owned();
            return Err(Error::Refused { status: 404, code: "NotFound".to_owned(), message });
        }
        let token = consistency_token.as_ref().filter(|token| !token.is_empty());
        if token.is_some_and(|token| !is_plain(token)) {
            let message = "the consistency token has an invalid character".to_owned();
            return Err(Error::TokenRefused { message });
        }
        let timeout = timeout.unwrap_or(self.timeout).min(TIMEOUT_MAX);
        let attempt = || Attempt {
            input: Input::Operation { body: fields.clone(), token: token.cloned() },
            limit: self.share_of(timeout),
        };
        let parse = |reply: Value| reply.is_object().then_some(reply);
        self.nodes.ask(&format!("/v1/{name}"), attempt, parse, Instant::now() + timeout).await
    }

    /// Returns the change feed's cursor for the current state.
    pub async fn cursor(&self) -> Result<String, Error> {
        let attempt = || Attempt { input: Input::Query(Vec::new()), limit: self.share() };
        let deadline = Instant::now() + self.timeout;
        let batch: ChangeBatch = self.nodes.ask(CHANGES, attempt, from_reply, deadline).await?;
        Ok(batch.cursor)
    }

    /// Returns one batch of changes. Later checks and plans of this client see them.
    pub async fn changes(&self, request: &Changes) -> Result<ChangeBatch, Error> {
        let Changes { after, wait, limit } = request;
        let (end, share) = (Instant::now() + TIMEOUT_MAX.min(*wait), self.share());
        let attempt = || {
            let left = end.saturating_duration_since(Instant::now());
            let mut query =
                vec![("after", after.clone()), ("wait_ms", left.as_millis().to_string())];
            query.extend(limit.map(|limit| ("limit", limit.to_string())));
            Attempt { input: Input::Query(query), limit: left + share }
        };
        let batch = self.nodes.ask(CHANGES, attempt, from_reply, end + self.timeout).await?;
        self.tokens.follow(after, &batch);
        Ok(batch)
    }

    /// Follows the changes after a cursor. Without one, the first batch has the current cursor.
    ///
    /// ```no_run
    /// # async fn example(writ: writ_client::Client) -> Result<(), writ_client::Error> {
    /// let mut watch = writ.watch(None);
    /// loop {
    ///     for event in watch.next().await?.events {
    ///         println!("{} changed", event.arn);
    ///     }
    /// }
    /// # }
    /// ```
    pub fn watch(&self, after: Option<String>) -> Watch {
        Watch::new(self.clone(), after)
    }

    async fn decide(
        &self,
        path: &str,
        request: &impl Serialize,
        check: &Check,
        unknown: &[String],
    ) -> Result<Decision, Error> {
        let decision: Decision = self.one(path, request, &check.consistency_token).await?;
        self.warnings.decided(&check.action, unknown, &decision);
        Ok(decision.with_claims(&check.subject))
    }

    async fn one<T: DeserializeOwned>(
        &self,
        path: &str,
        request: &impl Serialize,
        token: &Option<String>,
    ) -> Result<T, Error> {
        let given = token.iter().cloned().collect();
        self.read(path, given, |tokens| self.waiting(request, tokens), from_reply).await
    }

    async fn many(
        &self,
        shared: Value,
        checks: &[impl Serialize],
        given: BTreeSet<String>,
    ) -> Result<Vec<Decision>, Error> {
        // A node ignores the token of an empty batch, so its reply could be older.
        let Some((first, rest)) = checks.split_first() else { return Ok(Vec::new()) };
        let body = |tokens: &str| {
            let rest = rest.iter().map(|check| json!(check));
            let mut body = shared.clone();
            body["checks"] = [self.waiting(first, tokens)].into_iter().chain(rest).collect();
            body
        };
        let parse = |reply| {
            let Batch { results, consistency_token, staleness_ms } = from_reply(reply)?;
            let complete = |one| Decision {
                consistency_token: consistency_token.clone(),
                staleness_ms,
                ..one
            };
            (results.len() == checks.len()).then(|| results.into_iter().map(complete).collect())
        };
        self.read("/v1/check/batch", given, body, parse).await
    }

    async fn read<T>(
        &self,
        path: &str,
        mut given: BTreeSet<String>,
        body: impl Fn(&str) -> Value,
        parse: impl Fn(Value) -> Option<T>,
    ) -> Result<T, Error> {
        let (deadline, body) = (Instant::now() + self.timeout, &body);
        let parse = &|reply: Value| {
            let token = reply.get("consistency_token")?.as_str()?.to_owned();
            Some((parse(reply)?, token))
        };
        let send = |tokens: String| {
            let attempt =
                move || Attempt { input: Input::Body(body(&tokens)), limit: self.share() };
            self.nodes.ask(path, attempt, parse, deadline)
        };
        given.remove("");
        self.tokens.carry(given, send).await
    }

    fn waiting(&self, request: &impl Serialize, consistency_token: &str) -> Value {
        let wait_ms = milliseconds(self.share().mul_f64(WAIT_PART));
        json!(Waiting { request, consistency_token, wait_ms })
    }

    /// Returns the time that one node gets.
    fn share(&self) -> Duration {
        self.share_of(self.timeout)
    }

    fn share_of(&self, timeout: Duration) -> Duration {
        timeout / u32::try_from(self.nodes.endpoints.len()).unwrap_or(u32::MAX)
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("endpoints", &self.nodes.endpoints).finish_non_exhaustive()
    }
}

impl Builder {
    /// Sets the time that a call may take. Each node gets an equal share. The default is 5 s.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets the time between two tries of the first node after a failover. The default is 30 s.
    pub fn failback(self, failback: Duration) -> Self {
        Self { failback, ..self }
    }

    /// Sets the TLS settings. The default trusts the system's CAs.
    pub fn tls(self, tls: ClientConfig) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// Returns the client. It connects on its first call.
    ///
    /// # Errors
    /// When a setting is invalid.
    pub fn build(self) -> Result<Client, InvalidSetting> {
        let Self { endpoints, credential, timeout, failback, tls } = self;
        if timeout.is_zero() || timeout > TIMEOUT_MAX {
            return Err(InvalidSetting::Timeout);
        }
        // Neither a proxy from the environment nor the target of a redirect may see the API key.
        let http = reqwest::Client::builder()
            .tls_backend_preconfigured(tls.unwrap_or_else(system_tls))
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .build()
            .map_err(|error| InvalidSetting::Tls { cause: root_cause(&error) })?;
        let nodes = Arc::new(Nodes::new(http, &endpoints, credential, failback)?);
        Ok(Client { nodes, tokens: Arc::default(), warnings: Arc::default(), timeout })
    }
}

/// Names its provider, so that the application need not install a default one.
fn system_tls() -> ClientConfig {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("the provider supports the default versions")
        .with_root_certificates(roots)
        .with_no_client_auth()
}

fn from_reply<T: DeserializeOwned>(reply: Value) -> Option<T> {
    serde_json::from_value(reply).ok()
}

/// A node reads 0 as its default.
fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX).max(1)
}
