//! Runs a read replica inside an application. The crate `writ-replica` is its public interface.
//!
//! **Invariants.** A check takes the path of every other protocol, [`Checks::decide`]. The replica
//! has its own threads, so an application that blocks its runtime does not stall replication.

use std::{slice, sync::Arc, thread};

use futures_util::future::BoxFuture;
use model::AccountId;
use thiserror::Error;
use tokio::{
    runtime::{Builder, Handle},
    sync::{oneshot, watch},
};
use wire::v1;

use super::{Host, run_until};
use crate::{
    api::edge::check_messages,
    authz::checks::{Check, Checks, Refusal, Requester, Served},
    config::{Config, Flags, Role},
    engine::handle::Core,
    runtime::shutdown::{self, Stopper},
};

const THREAD: &str = "writ-replica";
const NO_HTTP: &str = "an embedded replica has no HTTP listener: remove `listen.aws` and \
                       `listen.unix`, or run `writ server`";

/// The reason that an embedded replica gave no answer.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Error {
    /// The account or the settings are invalid.
    #[error("{0}")]
    Settings(String),
    /// A field of the check is malformed or over its limit.
    #[error("{0}")]
    Invalid(String),
    /// The replica has no lease, is stale, or is behind the consistency token. It may recover.
    #[error("{0}")]
    Unavailable(String),
    /// The replica could not start, or has ended.
    #[error("the replica is not running: {0}")]
    Stopped(String),
}

/// The result of the replica's thread; `None` while it runs.
type Ended = watch::Receiver<Option<Result<(), Error>>>;

/// A running replica. Dropping it begins a shutdown.
pub struct Embedded {
    checks: Arc<Checks>,
    runtime: Handle,
    stopper: Stopper,
    ended: Ended,
}

impl Embedded {
    /// Starts a replica with the text of a configuration file, and waits until it answers checks.
    pub fn start(account: &str, settings: &str) -> BoxFuture<'static, Result<Self, Error>> {
        let configured = configure(account, settings);
        Box::pin(async move {
            let (config, host, account) = configured?;
            let (stopper, mut stop) = shutdown::pair();
            let ((end, ended), (serves, serving)) = (watch::channel(None), oneshot::channel());
            let run = move || {
                let mut builder = Builder::new_multi_thread();
                let runtime = builder.worker_threads(2).thread_name(THREAD).enable_all().build();
                let runtime = runtime.map_err(stopped)?;
                let started =
                    move |core, checks| drop(tokio::spawn(announce(core, checks, serves)));
                runtime
                    .block_on(run_until(config, host, Box::pin(stop.stopped()), Box::new(started)))
                    .map_err(stopped)
            };
            let thread = thread::Builder::new().name(THREAD.to_owned());
            thread.spawn(move || end.send_replace(Some(run()))).map_err(stopped)?;
            match serving.await {
                Ok((core, checks, runtime)) => {
                    Self { checks, runtime, stopper, ended }.for_account(&core, account).await
                }
                Err(_) => Err(outcome(ended).await.err().unwrap_or_else(|| stopped("at start-up"))),
            }
        })
    }

    /// Stops the replica if `account` does not exist, because it would deny every check.
    async fn for_account(self, core: &Core, account: AccountId) -> Result<Self, Error> {
        if core.peek(|node| node.control().accounts().contains_key(&account)).unwrap_or(true) {
            return Ok(self);
        }
        self.stop();
        self.stopped().await?;
        Err(Error::Settings(format!("the cluster has no account {account}")))
    }

    /// Decides one check.
    pub fn check(&self, request: v1::CheckRequest) -> BoxFuture<'_, Result<v1::CheckReply, Error>> {
        Box::pin(async move {
            let check = check_messages::check(request).map_err(|bad| self.refused(bad.into()))?;
            if !check.may_need_io() {
                return decide(&self.checks, check).await.map_err(|refusal| self.refused(refusal));
            }
            // Timers and connections belong to the replica's runtime, so the caller needs none.
            let checks = Arc::clone(&self.checks);
            let decided = self.runtime.spawn(async move { decide(&checks, check).await }).await;
            decided
                .map_err(|_| self.refused(Refusal::Unavailable("it stops".to_owned())))?
                .map_err(|refusal| self.refused(refusal))
        })
    }

    /// Waits until the replica has ended and released its data directory.
    pub fn stopped(&self) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(outcome(self.ended.clone()))
    }

    /// Begins a shutdown.
    pub fn stop(&self) {
        self.stopper.stop();
    }

    fn refused(&self, refusal: Refusal) -> Error {
        match (refusal, &*self.ended.borrow()) {
            (Refusal::Invalid(message), _) => Error::Invalid(message),
            (refusal, None) => Error::Unavailable(refusal.to_string()),
            (_, Some(Ok(()))) => stopped("the application stopped it"),
            (_, Some(Err(error))) => error.clone(),
        }
    }
}

async fn decide(checks: &Checks, check: Check) -> Result<v1::CheckReply, Refusal> {
    let Served { mut value, consistency_token, staleness_ms } =
        checks.decide(&Requester::Own, slice::from_ref(&check)).await?;
    let answer = value.pop().expect("`decide` returns one answer for each check");
    Ok(v1::CheckReply { consistency_token, staleness_ms, ..check_messages::reply(&check, answer) })
}

/// Hands the decision path to the application once the replica answers, and waits know its lease.
async fn announce(
    core: Core,
    checks: Arc<Checks>,
    to: oneshot::Sender<(Core, Arc<Checks>, Handle)>,
) {
    let answers = core.until(|node| {
        node.serves() && !node.is_lease_unrecorded() && core.check_freshness(node).is_ok()
    });
    if answers.await.is_ok() {
        let _cancelled = to.send((core, checks, Handle::current()));
    }
}

async fn outcome(mut ended: Ended) -> Result<(), Error> {
    let result = ended.wait_for(Option::is_some).await.ok().and_then(|result| result.clone());
    result.unwrap_or_else(|| Err(stopped("its thread panicked")))
}

fn stopped(cause: impl std::fmt::Display) -> Error {
    Error::Stopped(cause.to_string())
}

fn configure(account: &str, settings: &str) -> Result<(Config, Host, AccountId), Error> {
    let wrong = |cause: &dyn std::fmt::Display| Error::Settings(cause.to_string());
    let account: AccountId =
        account.parse().map_err(|_| wrong(&"the account must be 12 digits"))?;
    let mut config =
        Config::effective(Flags::default(), settings).map_err(|error| wrong(&error))?;
    let given: toml::Table =
        cli_common::toml_file::parse(settings).map_err(|error| wrong(&error))?;
    let is_set = |table: &str, key: &str| given.get(table).is_some_and(|it| it.get(key).is_some());
    if is_set("node", "role") && config.node.role != Role::Replica {
        return Err(wrong(&"an embedded node is a read replica: remove `node.role`"));
    }
    if is_set("listen", "aws") || is_set("listen", "unix") {
        return Err(wrong(&NO_HTTP));
    }
    (config.node.role, config.advertise.aws) = (Role::Replica, Some(String::new()));
    // With day keys, the application could sign for the profile's services as any access key.
    if !is_set("signing_keys", "keys_max") {
        config.signing_keys.keys_max = 0;
    }
    let host = Host::Application { account, has_ops: is_set("listen", "ops") };
    Ok((config.checked().map_err(|error| wrong(&error))?, host, account))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACCOUNT: &str = "123456789012";

    #[test]
    fn an_embedded_replica_fetches_no_day_keys_unless_its_settings_ask() {
        let keys_max = |text| configure(ACCOUNT, text).unwrap().0.signing_keys.keys_max;
        assert_eq!(keys_max(""), 0);
        assert_eq!(keys_max("signing_keys.keys_max = 7"), 7);
    }

    #[test]
    fn settings_that_do_not_fit_are_refused_by_name() {
        for (account, settings, named) in [
            ("12", "", "12 digits"),
            (ACCOUNT, "node.role = 'writer'", "node.role"),
            (ACCOUNT, "listen.aws = '127.0.0.1:1'", "listen.aws"),
            (ACCOUNT, "kek_file = 'kek'", "kek_file"),
            (ACCOUNT, "lease = 1", "lease"),
        ] {
            let error = configure(account, settings).err().unwrap().to_string();
            assert!(error.contains(named), "{error}");
        }
    }
}
