//! Console sign-in at a writer: runs each step on the node and records it in the audit trail.
//!
//! **Invariants.** A password attempt costs one hash and one durable write, whether or not its
//! account and user exist. A session cookie leaves only after its audit record is on disk.
//!
//! **Must not know:** HTTP, pages.

mod admission;
mod audit;
mod federated;
mod terminal;
pub(crate) mod users;

use std::sync::Arc;

use identity::{
    Command, Password, Reply, RequestContext,
    console::{
        Limits,
        link::{Link, UseSignInLink},
        login::{self, Attempt, Factor, Login, Pending, Proof},
        root::{self, Email, SetRootPassword},
        session::{self, SignedIn},
    },
};
use model::{AccountId, Secret, UniqueId};
use node::Node;
use serde_json::json;

use self::admission::Admission;
pub use self::federated::{OIDC_CALLBACK, OidcStart, SamlOutcome, SamlPost};
use super::{
    Call, Error,
    call::{Guard, Operation, Permission},
    dispatch::Dispatcher,
};
use crate::{
    audit::Audit,
    cluster::Cluster,
    config::Config,
    runtime::{clock, random},
};

/// The sign-in service.
pub struct SignIn {
    guard: Arc<Guard>,
    dispatcher: Arc<Dispatcher>,
    admission: Admission,
    pub(crate) limits: Limits,
    /// `console.url`, or this node's advertised address.
    origin: String,
    /// The setting `console.single_sign_on`.
    pub(crate) buttons: Vec<crate::config::SingleSignOn>,
}

/// The name that a user typed.
#[derive(Clone, Copy)]
pub enum LoginName<'a> {
    /// A root user's e-mail address.
    Root(&'a str),
    /// An account's id or alias, and a user name.
    User(&'a str, &'a str),
}

/// The result of a step, and the consistency token of its write.
pub type Stepped = (Attempt, String);

impl SignIn {
    /// Returns the service. `audit` is `None` if the audit trail is turned off.
    pub fn new(
        cluster: Arc<Cluster>,
        dispatcher: Arc<Dispatcher>,
        audit: Option<Arc<Audit>>,
        config: &Config,
    ) -> Self {
        let scheme = if config.serves_tls() { "https" } else { "http" };
        let origin = match &config.console.url {
            Some(url) => url.trim_end_matches('/').to_owned(),
            None => format!("{scheme}://{}", config.aws_address()),
        };
        let (admission, limits) = (Admission::default(), config.console.limits());
        Self {
            guard: Arc::new(Guard::new(cluster, audit, dispatcher.guard.service_uses.clone())),
            dispatcher,
            admission,
            limits,
            origin,
            buttons: config.console.single_sign_on.clone(),
        }
    }

    /// The origin for links to the console.
    pub(crate) fn origin(&self) -> &str {
        &self.origin
    }

    /// Opens a session cookie. Returns `None` if it is forged, timed out or revoked.
    pub(crate) async fn authenticate(&self, cookie: &str) -> Result<Option<SignedIn>, Error> {
        self.read(|node| {
            let sealing = (clock::wall(), &random::entropy(), node.keys());
            session::open(node.identity(), sealing, &self.limits, cookie)
        })
        .await
    }

    /// Returns the name of the principal that signed in and a cookie for it, if only the session's
    /// switch of role has ended.
    pub(crate) async fn before_switch(
        &self,
        cookie: &str,
    ) -> Result<Option<(String, Secret<String>)>, Error> {
        self.read(|node| {
            let sealing = (clock::wall(), &random::entropy(), node.keys());
            let restored = session::before_switch(node.identity(), sealing, &self.limits, cookie);
            restored.map(|(session, cookie)| (session.name, cookie))
        })
        .await
    }

    /// Checks a password.
    pub(crate) async fn password(
        &self,
        request: &RequestContext,
        name: LoginName<'_>,
        password: &str,
    ) -> Result<Stepped, Error> {
        self.admission.admit(request)?;
        let found = self.read(|node| find(node, name)).await?;
        let (account, owner) =
            found.ok_or_else(|| Error::unavailable("the cluster has no account"))?;
        let password =
            self.hash(request, password, owner.unwrap_or(UniqueId::root(account))).await?;
        let stepped = self.step(request, account, Proof::Password(owner, password)).await;
        self.record_login(request, (account, owner), "Password", stepped).await
    }

    /// Opens the token of a sign-in that awaits its second factor.
    pub(crate) async fn pending(&self, token: &str) -> Result<Option<Pending>, Error> {
        self.read(|node| login::pending(node.identity(), node.keys(), token, clock::wall())).await
    }

    /// Checks the second factor of the sign-in that `token` opened to.
    pub(crate) async fn second_factor(
        &self,
        request: &RequestContext,
        (token, pending): (&str, &Pending),
        factor: Factor,
    ) -> Result<Stepped, Error> {
        self.admission.admit(request)?;
        let method = match factor {
            Factor::Code(_) => "TOTP",
            Factor::Passkey(_) => "Passkey",
        };
        let (account, owner) = (pending.caller.account, pending.caller.unique_id());
        let proof = Proof::SecondFactor(Secret::new(token.to_owned()), factor);
        let stepped = self.step(request, account, proof).await;
        self.record_login(request, (account, Some(owner)), method, stepped).await
    }

    /// Uses a root link of `account`. Returns the consistency token.
    pub(crate) async fn set_root_password(
        &self,
        request: &RequestContext,
        (account, token): (AccountId, &str),
        email: Email,
        password: &str,
    ) -> Result<String, Error> {
        let password = self.hash(request, password, UniqueId::root(account)).await?;
        let set = SetRootPassword { token: Secret::new(token.to_owned()), email, password };
        self.change(request, &self.guard.cluster.as_node(account), Command::SetRootPassword(set))
            .await
    }

    /// Uses a user's link. Returns the consistency token.
    pub(crate) async fn use_link(
        &self,
        request: &RequestContext,
        link: &Link,
        password: &str,
    ) -> Result<String, Error> {
        self.admission.admit(request)?;
        let password = self.hash(request, password, link.user).await?;
        let command = Command::UseSignInLink(UseSignInLink::new(link.token.clone(), password));
        let parameters = json!({ "userName": link.name, "createdBy": link.authority.issuer() });
        let operation = Operation::new("signin", command.action(), Permission::InBody, parameters);
        let call = Call::by(&self.guard, &self.guard.cluster.as_node(link.account), request);
        Ok(call.command(operation, command).await?.1)
    }

    /// Hashes a password on a blocking thread.
    pub(crate) async fn hash(
        &self,
        request: &RequestContext,
        password: &str,
        owner: UniqueId,
    ) -> Result<Password, Error> {
        self.admission.hash(request, Password::new(Secret::new(password.to_owned())), owner).await
    }

    /// Reads durable state at a serving node.
    pub(crate) async fn read<T>(&self, read: impl FnOnce(&Node) -> T) -> Result<T, Error> {
        Ok(self.guard.cluster.core.answer(read).await?.0)
    }

    async fn step(
        &self,
        request: &RequestContext,
        account: AccountId,
        proof: Proof,
    ) -> Result<Stepped, Error> {
        let command = Command::ConsoleLogin(Login { proof, limits: self.limits });
        // The record needs the attempt's result, so `record_login` writes it afterwards.
        let call = Call::by(&self.guard, &self.guard.cluster.as_node(account), request);
        match call.execute(command).await?.map_err(|refusal| Error::for_http(&refusal, request))? {
            (Reply::ConsoleLogin(attempt), token) => Ok((attempt, token)),
            _ => unreachable!("a command has its own reply"),
        }
    }
}

/// Returns the account and principal of a name. The first account stands in for an unknown one.
fn find(node: &Node, name: LoginName<'_>) -> Option<(AccountId, Option<UniqueId>)> {
    let (identity, accounts) = (node.identity(), node.accounts());
    let found = match name {
        LoginName::Root(email) => Email::parse(email)
            .and_then(|email| root::find_account(identity, accounts, &email))
            .map(|account| (account, Some(UniqueId::root(account)))),
        LoginName::User(account, user) => login::find_account(accounts, account.trim())
            .map(|account| (account, login::find_user(identity, account, user.trim()))),
    };
    found.or_else(|| Some((node.control().first_account()?, None)))
}
