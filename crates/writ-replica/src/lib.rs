//! A Writ read replica inside a Rust service, for checks without a network call.
//!
//! The replica is an ordinary member of its cluster, so waits and leases cover it. It runs on its
//! own threads, and its futures work on any executor. `docs/integrate/embedded.md` describes its
//! settings and its costs.
//!
//! ```no_run
//! use writ_replica::{Check, Replica};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let settings = std::fs::read_to_string("replica.toml")?;
//! let replica = Replica::start("123456789012", &settings).await?;
//! let check = Check::of("arn:aws:iam::123456789012:user/ada", "shop:Refund", "*")
//!     .context("aws:SourceIp", ["192.0.2.7"]);
//! if replica.check(check).await?.is_allowed() {
//!     // Refund the order.
//! }
//! replica.stop().await?;
//! # Ok(())
//! # }
//! ```

use server::commands::serve::embedded::Embedded;
pub use server::commands::serve::embedded::Error;
use wire::v1;

/// A running read replica. Share it with an `Arc`. Dropping it begins a shutdown.
pub struct Replica(Embedded);

/// One question. It has no `Debug`, because it can hold a client's token.
#[derive(Clone)]
pub struct Check(v1::CheckRequest);

/// The answer to a [`Check`].
#[derive(Clone, Debug)]
#[must_use = "test `is_allowed`"]
pub struct Decision(v1::CheckReply);

impl Replica {
    /// Joins the cluster, or opens the data directory, and waits until the replica answers checks.
    /// Dropping the future stops the replica.
    ///
    /// `account` owns the service's resources. `settings` is the text of a node's configuration
    /// file; the replica reads no `WRIT_` variable in its place.
    ///
    /// # Errors
    /// When the settings are invalid, or the replica cannot start.
    pub async fn start(account: &str, settings: &str) -> Result<Self, Error> {
        Embedded::start(account, settings).await.map(Self)
    }

    /// Decides as `/v1/check` does for a service of the account.
    ///
    /// # Errors
    /// When the check is invalid, or the replica must not answer. Deny the request then.
    pub async fn check(&self, check: Check) -> Result<Decision, Error> {
        self.0.check(check.0).await.map(Decision)
    }

    /// Waits until the replica has ended.
    ///
    /// # Errors
    /// When it ended by itself, for example because the cluster removed it or its disk failed.
    pub async fn stopped(&self) -> Result<(), Error> {
        self.0.stopped().await
    }

    /// Stops the replica, and waits until it has released its port and its data directory.
    ///
    /// # Errors
    /// As [`Self::stopped`].
    pub async fn stop(&self) -> Result<(), Error> {
        self.0.stop();
        self.stopped().await
    }
}

impl Check {
    /// Asks about the user, role or root user with this ARN or unique id.
    pub fn of(
        principal: impl Into<String>,
        action: impl Into<String>,
        resource: impl Into<String>,
    ) -> Self {
        let (principal, action, resource) = (principal.into(), action.into(), resource.into());
        Self(v1::CheckRequest {
            principal,
            action,
            resource,
            verdict_only: true,
            ..Default::default()
        })
    }

    /// Asks about the holder of a client's JWT or API key.
    pub fn of_bearer(
        token: impl Into<String>,
        action: impl Into<String>,
        resource: impl Into<String>,
    ) -> Self {
        Self(v1::CheckRequest { bearer_token: token.into(), ..Self::of("", action, resource).0 })
    }

    /// Adds a condition key with its values.
    #[must_use]
    pub fn context(
        mut self,
        key: impl Into<String>,
        values: impl IntoIterator<Item = impl Into<String>>,
    ) -> Self {
        let values = values.into_iter().map(Into::into).collect();
        self.0.context.push(v1::ContextEntry { key: key.into(), values });
        self
    }

    /// Lists the keys that the request lacks. A final `*` covers a prefix. Any other key without a
    /// value is unknown, so a `Deny` on it applies.
    #[must_use]
    pub fn strict(self, absent: &[&str]) -> Self {
        let absent = absent.iter().map(|key| (*key).to_owned()).collect();
        Self(v1::CheckRequest { absent, ..self.0 })
    }

    /// Adds the resource's policy, as JSON.
    #[must_use]
    pub fn resource_policy(self, policy: impl Into<String>) -> Self {
        Self(v1::CheckRequest { resource_policy: policy.into(), ..self.0 })
    }

    /// Names the account that owns the resource.
    #[must_use]
    pub fn resource_account(self, account: impl Into<String>) -> Self {
        Self(v1::CheckRequest { resource_account: account.into(), ..self.0 })
    }

    /// Makes the replica first wait up to five seconds for the writes of a consistency token.
    #[must_use]
    pub fn after(self, consistency_token: impl Into<String>) -> Self {
        Self(v1::CheckRequest { consistency_token: consistency_token.into(), ..self.0 })
    }
}

impl Decision {
    /// Returns true if the service may grant access.
    pub fn is_allowed(&self) -> bool {
        self.0.verdict() == v1::Verdict::Allow
    }

    /// Returns the ARN of a bearer token's holder.
    pub fn principal(&self) -> Option<&str> {
        Some(self.0.principal.as_str()).filter(|arn| !arn.is_empty())
    }

    /// Returns the code and the message of a deny for an unknown principal or an invalid token.
    pub fn error(&self) -> Option<(&str, &str)> {
        (!self.0.error_code.is_empty()).then_some((&self.0.error_code, &self.0.error_message))
    }

    /// Returns the keys that a denied check omitted, and that could change its verdict.
    pub fn undeclared_keys(&self) -> &[String] {
        &self.0.undeclared_keys
    }

    /// Returns the token of the state that decided.
    pub fn consistency_token(&self) -> &str {
        &self.0.consistency_token
    }

    /// Returns the replica's staleness at the time of the decision.
    pub fn staleness_ms(&self) -> u64 {
        self.0.staleness_ms
    }
}
