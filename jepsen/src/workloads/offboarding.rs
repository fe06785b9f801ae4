//! A *leaver* is an administrator that one writer disables. It then tries each way to keep access
//! at the next writer, which a partition may hide the change from.
//!
//! The fault schedule drives this workload, so that every step has a leaver at every writer.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::future::{join_all, try_join_all};
use serde_json::json;

use super::{Call, Workloads, call::Done};
use crate::{
    client::{Failure, Request, sigv4::AccessKey},
    cluster::ACCOUNT,
    history::{Function, Host, Value},
    run::Run,
    system::retry,
};

pub(super) const ADMINISTRATOR: (&str, &str) =
    ("PolicyArn", "arn:aws:iam::aws:policy/AdministratorAccess");
/// A role that trusts the account and may do everything.
pub(super) const OPS: &str = "ops";
/// A user without policies, which a leaver can name in a trust policy.
const ACCOMPLICE: &str = "accomplice";
/// A join token needs Raft, so a writer without a quorum would hold up the step.
const TOKEN_WITHIN: Duration = Duration::from_secs(4);
/// The number of join tokens that are tried at the end. Each starts a process.
const JOINS_MAX: usize = 4;

pub(crate) struct Leaver {
    /// The creation of the user. A role with the same name trusts only the role [`OPS`].
    user: Done,
    id: String,
    key: AccessKey,
    credentials: Vec<Credential>,
}

/// The result of a successful `Obtain`.
#[derive(Clone)]
pub(super) struct Credential<T = AccessKey> {
    name: String,
    way: &'static str,
    secret: T,
}

impl Workloads<'_> {
    pub(super) async fn prepare_offboarding(&mut self) -> Result<()> {
        Call::add(ACCOMPLICE).send(self.run, 1).await?;
        let request = Request::iam("CreateAccessKey", &[("UserName", ACCOMPLICE)]);
        self.accomplice = self.run.send(1, &request).await?.access_key();
        create_role(self.run, 1, OPS, "root").await
    }

    /// Creates a leaver for each writer, with sessions that every node has accepted.
    pub(crate) async fn hire(&self) -> Result<Vec<Leaver>> {
        let run = self.run;
        let hire = async |writer| retry("a leaver", async || hire(run, writer).await).await;
        let leavers = try_join_all(run.cluster.writers().into_iter().map(hire)).await?;
        run.converge().await?;
        // These calls fill the caches that disabling must invalidate.
        try_join_all(leavers.iter().map(|leaver| leaver.use_credentials(run))).await?;
        Ok(leavers)
    }

    /// Disables a leaver at each of these writers, and lets it act at the next one. Any partition
    /// of the writers separates at least one such pair.
    pub(crate) async fn dismiss(&self, leavers: &mut [Leaver], writers: &[Host]) {
        let pairs = writers.iter().zip(writers.iter().cycle().skip(1));
        join_all(leavers.iter_mut().zip(pairs).map(async |(leaver, (one, other))| {
            if leaver.disable().send(self.run, *one).await.is_ok() {
                self.escape(leaver, *other).await;
            }
        }))
        .await;
    }

    /// Lets the leavers try their credentials in the converged cluster.
    pub(crate) async fn follow_up(&self, mut leavers: Vec<Leaver>) -> Result<()> {
        let run = self.run;
        for leaver in &mut leavers {
            let actor = Actor { run, user: &leaver.user, host: self.any_writer() };
            let sessions = leaver.credentials.iter().filter(|it| !it.secret.token.is_empty());
            let made = sessions.map(|session| actor.new_user("administrator", &session.secret));
            let made = join_all(made).await;
            leaver.credentials.extend(made.into_iter().flatten());
        }
        run.converge().await?;
        try_join_all(leavers.iter().map(|leaver| leaver.use_credentials(run))).await.map(drop)
    }

    /// Runs the workload once without a fault. One leaver has a join token from before it left.
    pub(super) async fn finish_offboarding(&self) -> Result<()> {
        let (run, writers) = (self.run, self.run.cluster.writers());
        let mut leavers = self.hire().await?;
        let actor = Actor { run, user: &leavers[0].user, host: writers[0] };
        let earlier = retry("a join token", async || Ok(actor.join_token(&leavers[0].key).await?));
        let earlier = earlier.await?;
        self.dismiss(&mut leavers, &writers).await;
        run.converge().await?;
        self.follow_up(leavers).await?;
        self.join_tokens.borrow_mut().push(earlier);
        Ok(())
    }

    /// Tries the newest join tokens. A node that joins changes the cluster, so this comes last.
    pub(super) async fn try_joins(&self) {
        let (run, tokens) = (self.run, self.join_tokens.take());
        join_all((0..).zip(tokens.iter().rev().take(JOINS_MAX)).map(async |(guest, token)| {
            let value =
                Value { key: token.name.clone(), text: token.way.into(), ..Value::default() };
            let join = async |value: &mut Value| {
                let joined = run.cluster.try_join(guest, &token.secret).await;
                joined.map(|joined| value.result = Some(joined)).map_err(Failure::indeterminate)
            };
            let _ = run.record(1, Function::Use, value, join).await;
        }))
        .await;
    }

    /// The history records each refusal, and the other ways go on.
    async fn escape(&self, leaver: &mut Leaver, host: Host) {
        let (actor, key) = (Actor { run: self.run, user: &leaver.user, host }, &leaver.key);
        let through_new_user = async {
            let Ok(user) = actor.new_user("new-user", key).await else { return Vec::new() };
            let session = actor.assume("new-user-session", &user.secret, OPS).await;
            [user].into_iter().chain(session).collect()
        };
        let through_trust = actor.obtain("trust-policy", async || {
            let (role, trust) = (&leaver.user.key, trust_policy(&format!("user/{ACCOMPLICE}")));
            let parameters = [("RoleName", role.as_str()), ("PolicyDocument", &trust)];
            actor.send(key, Request::iam("UpdateAssumeRolePolicy", &parameters)).await?;
            actor.send(&self.accomplice, assume_role(role)).await
        });
        let (sessions, user, trusted, token) = tokio::join!(
            actor.sessions(key),
            through_new_user,
            through_trust,
            actor.join_token(key)
        );
        leaver.credentials.extend(sessions.into_iter().chain(user).chain(trusted));
        self.join_tokens.borrow_mut().extend(token);
    }
}

impl Leaver {
    /// SCIM can disable a user in every release since 55342988.
    fn disable(&self) -> Call {
        let body = json!({
            "schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"],
            "Operations": [{"op": "replace", "path": "active", "value": false}],
        });
        let mut request = Request::json(&format!("/scim/v2/Users/{}", self.id), &body);
        request.method = http::Method::PATCH;
        Call::new(Function::Disable, &self.user.key, request)
    }

    async fn use_credentials(&self, run: &Run<'_>) -> Result<()> {
        for Credential { name, way, secret } in &self.credentials {
            let request = Request::sts("GetCallerIdentity", &[]).signed_with(secret);
            let call = Call::new(Function::Use, name, request).text(way);
            retry("a use of a credential", async || Ok(call.send_to_all(run).await?)).await?;
        }
        Ok(())
    }
}

/// Obtains credentials for one leaver at one writer.
struct Actor<'a> {
    run: &'a Run<'a>,
    user: &'a Done,
    host: Host,
}

impl Actor<'_> {
    /// Returns each kind of session that the key could start.
    async fn sessions(&self, key: &AccessKey) -> Vec<Credential> {
        let own = Request::sts("GetSessionToken", &[]);
        let own = self.obtain("session", async || self.send(key, own).await).await;
        let guest = Request::sts("GetFederationToken", &[("Name", "guest")]);
        let guest = self.obtain("federated-user", async || self.send(key, guest).await).await;
        let mut sessions: Vec<Credential> = own.into_iter().chain(guest).collect();
        if let Ok(role) = self.assume("role-session", key, OPS).await {
            sessions.extend(self.assume("chained-session", &role.secret, OPS).await);
            sessions.push(role);
        }
        sessions
    }

    async fn assume(
        &self,
        way: &'static str,
        key: &AccessKey,
        role: &str,
    ) -> Result<Credential, Failure> {
        self.obtain(way, async || self.send(key, assume_role(role)).await).await
    }

    /// Creates an administrator with an access key.
    async fn new_user(&self, way: &'static str, key: &AccessKey) -> Result<Credential, Failure> {
        self.obtain(way, async || {
            let mut add = Call::add(&self.run.unique(way)).after(self.user);
            add.request = add.request.signed_with(key);
            let name = add.send(self.run, self.host).await?.key;
            let user = ("UserName", name.as_str());
            self.send(key, Request::iam("AttachUserPolicy", &[user, ADMINISTRATOR])).await?;
            self.send(key, Request::iam("CreateAccessKey", &[user])).await
        })
        .await
    }

    async fn join_token(&self, key: &AccessKey) -> Result<Credential<String>, Failure> {
        self.obtain("join-token", async || {
            let arguments = ["token", "create", "--role=replica", "--for=168h"];
            let create = self.run.cluster.operate_as(Some(key), self.host, &arguments);
            let printed = tokio::time::timeout(TOKEN_WITHIN, create).await;
            let printed = printed.map_err(Failure::indeterminate)?;
            printed.map(|token| token.trim().to_owned()).map_err(Failure::indeterminate)
        })
        .await
    }

    async fn obtain<T>(
        &self,
        way: &'static str,
        attempt: impl AsyncFnOnce() -> Result<T, Failure>,
    ) -> Result<Credential<T>, Failure> {
        let (key, after) = (self.run.unique("credential"), self.user.key.clone());
        let value = Value { key, after, text: way.to_owned(), ..Value::default() };
        let perform = async |_: &mut Value| attempt().await;
        let recorded = self.run.record(self.host, Function::Obtain, value, perform);
        let (value, secret) = Box::pin(recorded).await?;
        Ok(Credential { name: value.key, way, secret })
    }

    /// Returns the credentials in the reply, which are empty if it has none.
    async fn send(&self, key: &AccessKey, request: Request) -> Result<AccessKey, Failure> {
        Ok(self.run.send(self.host, &request.signed_with(key)).await?.access_key())
    }
}

async fn hire(run: &Run<'_>, host: Host) -> Result<Leaver> {
    let user = Call::add(&run.unique("leaver")).send(run, host).await?;
    let name = ("UserName", user.key.as_str());
    let id = run.send(host, &Request::iam("GetUser", &[name])).await?.element("UserId").to_owned();
    run.send(host, &Request::iam("AttachUserPolicy", &[name, ADMINISTRATOR])).await?;
    create_role(run, host, &user.key, &format!("role/{OPS}")).await?;
    let actor = Actor { run, user: &user, host };
    let create = Request::iam("CreateAccessKey", &[name]);
    let key = actor.obtain("access-key", async || Ok(run.send(host, &create).await?.access_key()));
    let key = key.await?;
    let mut credentials = actor.sessions(&key.secret).await;
    ensure!(credentials.len() == 4, "the leaver did not get each kind of session");
    credentials.push(key.clone());
    Ok(Leaver { user, id, key: key.secret, credentials })
}

pub(crate) async fn create_role(
    run: &Run<'_>,
    host: Host,
    name: &str,
    trusted: &str,
) -> Result<()> {
    let (role, trust) = (("RoleName", name), trust_policy(trusted));
    let create = Request::iam("CreateRole", &[role, ("AssumeRolePolicyDocument", &trust)]);
    run.send(host, &create).await?;
    run.send(host, &Request::iam("AttachRolePolicy", &[role, ADMINISTRATOR])).await?;
    Ok(())
}

pub(super) fn assume_role(role: &str) -> Request {
    let arn = format!("arn:aws:iam::{ACCOUNT}:role/{role}");
    Request::sts("AssumeRole", &[("RoleArn", &arn), ("RoleSessionName", "leaver")])
}

pub(super) fn trust_policy(trusted: &str) -> String {
    let principal = json!({"AWS": format!("arn:aws:iam::{ACCOUNT}:{trusted}")});
    let statement = json!({"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole"});
    json!({"Version": "2012-10-17", "Statement": [statement]}).to_string()
}
