//! A member account and its management account, on which real calls run.
//!
//! Unlike a `History`, it checks no invariant after a call, so a sweep can make millions.

use std::{rc::Rc, sync::Arc};

use crdt::{Dot, Hlc, NodeId};
use identity::{
    AccountInfo, Accounts, Caller, Command, Ctx, Error, Identity, KeyRing, Organization, Outcome,
    Reply, RequestContext,
    analysis::{Account, FindingKind, Findings},
    authenticate_key,
    credentials::api_key::PresentedKey,
    directory::{Kind, Subject},
    execute, open_session, query,
};
use model::{AccountId, Arn, Credential, Entropy, Timestamp, UniqueId};
use policy::analysis::Analyzer;
use wire::transaction::{Meta, Transaction};

use super::{doors, grammar::spell};
use crate::{
    history::{ACCOUNT, BEGIN_SECS},
    parse::{Call, name, parse},
};

pub(super) const MANAGEMENT: &str = "999999999999";

#[derive(Clone)]
pub(super) struct Store {
    pub(super) identity: Identity,
    pub(super) accounts: Accounts,
    pub(super) now: Timestamp,
    /// The calls so far, for the text of a failure.
    pub(super) log: Vec<Rc<str>>,
    /// The ids of the service control policies and API keys, which calls name as `key1` and so on.
    made: Vec<String>,
    keys: KeyRing,
    pub(super) request: RequestContext,
    transactions: u64,
}

/// An entity of the member account.
#[derive(Clone, Debug)]
pub(super) struct Entity {
    /// Its type, as the names of actions spell it.
    pub(super) kind: &'static str,
    pub(super) id: UniqueId,
    pub(super) arn: Arn,
}

impl Entity {
    pub(super) fn name(&self) -> &str {
        self.arn.as_str().rsplit('/').next().unwrap()
    }

    pub(super) fn is_principal(&self) -> bool {
        ["User", "Role"].contains(&self.kind)
    }
}

impl Store {
    pub(super) fn new() -> Self {
        let (now, ids) = (Timestamp::from_secs(BEGIN_SECS), [ACCOUNT, MANAGEMENT].map(name));
        let mut identity = Identity::default();
        identity.set_organization(Some(Organization::new("one", ids[1], ids.into())));
        let accounts = ids.map(|id| (id, AccountInfo { created: now, alias: None }));
        let (keys, accounts) = (KeyRing::new(vec![(1, [9; 32])], 1), Accounts(accounts.into()));
        let (log, made, request, transactions) = Default::default();
        Self { identity, accounts, now, log, made, keys, request, transactions }
    }

    /// Reads a call. `ROOT` is the organization's root, and `Deprovision` takes a name.
    pub(super) fn parse(&self, text: &str) -> Call {
        let text = text.replace("ROOT", self.identity.organization().unwrap().root_id());
        let words = Vec::from_iter(text.split_whitespace().map(spell));
        let words = Vec::from_iter(words.iter().map(String::as_str));
        let ["Deprovision", wanted] = words[..] else {
            return parse(words[0], &words[1..], &self.made);
        };
        let found = self.entities().into_iter().find(|it| it.name() == wanted);
        let is_group = found.as_ref().is_some_and(|it| it.kind == "Group");
        let id = found.map_or_else(|| name("AIDAAAAAAAAAAAAAAAAAA"), |it| it.id);
        let kind = if is_group { Kind::Group } else { Kind::User };
        Call::Command(Command::Deprovision(Subject { kind, id }))
    }

    pub(super) fn command(&self, text: &str) -> Command {
        let Call::Command(command) = self.parse(text) else { panic!("{text} is a query") };
        command
    }

    /// Makes a call as the root user of the account that it belongs to.
    pub(super) fn run(&mut self, text: &str) -> Result<Reply, Error> {
        self.run_as(&root(account_of(text)), text)
    }

    pub(super) fn run_as(&mut self, caller: &Caller, text: &str) -> Result<Reply, Error> {
        let reply = self.call(caller, &self.parse(text))?;
        self.log.push(text.trim().into());
        match &reply {
            Reply::DescribeGuardRail(made) => self.made.push(made.id.clone()),
            Reply::CreateServiceSpecificCredential(it) => self.made.push(it.credential.id.clone()),
            _ => {}
        }
        Ok(reply)
    }

    pub(super) fn call(&mut self, caller: &Caller, call: &Call) -> Result<Reply, Error> {
        let (reply, transaction) = self.attempt(NodeId(1), caller, call)?;
        transaction.iter().for_each(|it| self.apply(it));
        Ok(reply)
    }

    /// Returns the reply to a call at a node, and the transaction that the node would write.
    pub(super) fn attempt(
        &self,
        node: NodeId,
        caller: &Caller,
        call: &Call,
    ) -> Result<(Reply, Option<Transaction>), Error> {
        let identity = &self.identity;
        self.with_ctx(caller, |ctx| match call {
            Call::Query(asked) => Ok((query(identity, ctx, asked)?, None)),
            Call::Command(command) => {
                let Outcome::Write { writes, reply } = execute(identity, ctx, command)? else {
                    panic!("{} is for the control plane", command.action())
                };
                let deps = identity.state().vector().clone();
                let (dot, hlc) = (Dot::new(node, deps.get(&node) + 1), Hlc::default());
                let meta = Meta::new(hlc.tick(self.now.ms()), caller.author(), command.action());
                Ok((reply, Some(Transaction { dot, deps, meta: Arc::new(meta), writes })))
            }
        })
    }

    /// Returns the reply to a call, and saves nothing.
    pub(super) fn ask(&self, caller: &Caller, call: &Call) -> Result<Reply, Error> {
        self.attempt(NodeId(1), caller, call).map(|(reply, _)| reply)
    }

    pub(super) fn apply(&mut self, transaction: &Transaction) {
        self.transactions += 1;
        self.identity.apply(transaction).unwrap();
    }

    pub(super) fn with_ctx<T>(&self, caller: &Caller, body: impl FnOnce(&Ctx<'_>) -> T) -> T {
        let (Self { request, keys, accounts, .. }, mut seed) = (self, [0; 32]);
        seed[..8].copy_from_slice(&self.transactions.to_be_bytes());
        body(&Ctx { now: self.now, entropy: &Entropy::new(seed), caller, request, keys, accounts })
    }

    /// Returns true if a call fails for lack of permission or of a valid credential. Without keys,
    /// a refusal skips the slow sealing of its reasons.
    pub(super) fn refuses(&self, caller: &Caller, call: &Call) -> bool {
        let error = self.with_ctx(caller, |ctx| {
            let ctx = &Ctx { keys: &KeyRing::default(), ..*ctx };
            match call {
                Call::Query(asked) => query(&self.identity, ctx, asked).err(),
                Call::Command(command) => execute(&self.identity, ctx, command).err(),
            }
        });
        matches!(error, Some(Error::AccessDenied { .. } | Error::InvalidClientTokenId))
    }

    /// Authenticates with the credential in a reply.
    pub(super) fn sign_in(&self, reply: &Reply) -> Option<Caller> {
        let made = match reply {
            Reply::CreateAccessKey(key) => {
                return Some(authenticate_key(&self.identity, &self.keys, key.id.as_str())?.0);
            }
            Reply::CreateServiceSpecificCredential(key)
            | Reply::ResetServiceSpecificCredential(key) => {
                let key = PresentedKey::parse(key.secret.expose())?;
                return Some(key.verify(&self.identity, self.now)?.caller().clone());
            }
            Reply::AssumeRole(role) => &role.credentials,
            Reply::GetFederationToken(user) => &user.credentials,
            Reply::GetSessionToken(credentials) => credentials,
            _ => return None,
        };
        let (token, id) = (made.session_token.expose(), made.access_key_id.as_str());
        Some(open_session(&self.identity, &self.keys, token, id, self.now).ok()?.0)
    }

    /// Makes a call that gives a credential, and authenticates with that.
    pub(super) fn obtain(&mut self, caller: &Caller, text: &str) -> Option<Caller> {
        let reply = self.run_as(caller, text).ok()?;
        self.sign_in(&reply)
    }

    /// Creates a user that may do everything.
    pub(super) fn add_chief(&mut self, account: &str) -> Caller {
        let root = &root(name(account));
        self.run_as(root, "CreateUser chief").unwrap();
        self.run_as(root, "PutUserPolicy chief all allow:*").unwrap();
        self.obtain(root, "CreateAccessKey chief").unwrap()
    }

    pub(super) fn entities(&self) -> Vec<Entity> {
        macro_rules! list {
            ($kind:literal, $action:ident) => {{
                let listed = self.ask(&root(name(ACCOUNT)), &parse(stringify!($action), &[], &[]));
                let Ok(Reply::$action(listed)) = listed else { panic!("{listed:?}") };
                let all = listed.items.into_iter();
                all.map(|it| Entity { kind: $kind, id: it.id, arn: name(it.arn.as_str()) })
            }};
        }
        let principals = list!("User", ListUsers).chain(list!("Role", ListRoles));
        let others = list!("Group", ListGroups).chain(list!("Policy", ListPolicies));
        principals.chain(others).chain(list!("InstanceProfile", ListInstanceProfiles)).collect()
    }

    pub(super) fn findings(&self, kinds: &[FindingKind]) -> Findings {
        let mut account = Account::start(&self.identity, (name(ACCOUNT), self.now), None).unwrap();
        account.open(&self.identity, &doors::openings());
        while account.has_more() {
            account.read_page(&self.identity);
        }
        account.findings(&Analyzer::new(), kinds)
    }

    /// Returns the text of a failure.
    pub(super) fn blame(&self, fault: &str) -> String {
        format!("{fault}\n    {}", self.log.join("\n    "))
    }
}

/// Returns a root user with the operator's credential, which no service control policy limits.
pub(super) fn root(account: AccountId) -> Caller {
    Caller { credential: Credential::Node(u32::MAX), ..crate::history::root(account) }
}

/// Returns the account whose root user makes a call.
pub(super) fn account_of(call: &str) -> AccountId {
    name(if call.contains("GuardRail") { MANAGEMENT } else { ACCOUNT })
}
