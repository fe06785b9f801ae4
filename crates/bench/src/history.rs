//! A history of many users, as the bytes that nodes keep and send.
//!
//! **Invariants.** Each user is made by real calls: created with a path and two tags, given an
//! access key, added to its account's group. The calls are made at one node, or at [`NODES`] nodes
//! in turn, each of which has seen everything before, so that every transaction carries a full
//! version vector.
//!
//! **Must not know:** what is measured.

#[cfg(test)]
mod memory;

use std::{sync::Arc, time::Instant};

use crdt::{Dot, Hlc, NodeId, VersionVector, Write, advance};
use identity::{
    AccountInfo, Accounts, Caller, Command, Ctx, Identity, KeyRing, ListByPath, Outcome, Page,
    PathPrefix, Principal, Query, RequestContext,
    credentials::access_key,
    iam::{
        attachment::Edge,
        group,
        policy::{CreatePolicy, CreatePolicyVersion, PolicyArn},
        tag::{AddTags, Tag},
        user,
    },
};
use model::{
    AccountId, Credential, Entropy, GroupName, Path, Timestamp, UserName,
    limits::ATTACHED_POLICIES_MAX,
};
use wire::transaction::{self, Meta, Transaction};

use crate::{error::Error, replay};

/// Nodes that take part.
pub(crate) const NODES: u32 = 16;
/// Of an account; AWS's quota is 5,000.
const USERS_PER_ACCOUNT: u64 = 4_000;
const ACCOUNT: u64 = 123_456_789_012;
const GROUP: &str = "engineers";
pub(crate) const USER_PATH: &str = "/engineering/";
/// The transactions of [`Author::member`].
pub(crate) const CALLS_PER_USER: u64 = 3;
/// The users that [`members`] creates in one copy of the state.
const USERS_PER_COPY: u64 = 16;

/// Makes transactions, each after all before.
struct Author {
    caller: Caller,
    request: RequestContext,
    keys: KeyRing,
    accounts: Accounts,
    vector: VersionVector,
    /// Where the calls are made; without, at all nodes in turn.
    node: Option<NodeId>,
    made: u64,
}

/// How many accounts so many users need.
pub(crate) fn accounts_for(users: u64) -> u64 {
    users.div_ceil(USERS_PER_ACCOUNT)
}

/// The administrators' access key, which no state needs to have.
fn credential() -> Credential {
    Credential::AccessKey("AKIAIOSFODNN7EXAMPLE".parse().expect("AWS's own example"))
}

/// The account of a history that needs but one.
fn account() -> Result<AccountId, Error> {
    AccountId::from_number(ACCOUNT).ok_or_else(|| Error::History("the account".to_owned()))
}

/// The encoded transactions of one group and `users` members, in causal order.
pub(crate) fn of_users(users: u64) -> Result<Vec<Arc<[u8]>>, Error> {
    let mut log = Vec::new();
    of(&mut Author::new(account()?, VersionVector::new(), None), users, 0, &mut log)?;
    Ok(log)
}

/// The same, and as many changes of each user's tags, made at one node that has seen `vector`. The
/// users are spread over the accounts.
pub(crate) fn at_node(
    node: NodeId,
    mut vector: VersionVector,
    accounts: &[AccountId],
    users: u64,
    changes: u64,
) -> Result<Vec<Arc<[u8]>>, Error> {
    let (mut log, mut left, mut made) = (Vec::new(), users, 0);
    for (account, rest) in accounts.iter().zip((1..=accounts.len() as u64).rev()) {
        let here = left.div_ceil(rest);
        left -= here;
        let mut author = Author::new(*account, vector, Some(node));
        author.made = made;
        of(&mut author, here, changes, &mut log)?;
        (vector, made) = (author.vector, author.made);
    }
    Ok(log)
}

/// Passes the transactions of `users` new users, made at `node` after `base`, to `each`. `names`
/// returns the name of a user, and of its group in the only account of `base`.
pub(crate) fn members(
    base: &Identity,
    node: NodeId,
    users: u64,
    names: impl Fn(u64) -> (String, String),
    mut each: impl FnMut(Transaction) -> Result<(), Error>,
) -> Result<(), Error> {
    let first = base.state().range(&[]).next().map(|(key, _)| key).unwrap_or_default();
    let account = model::KeyRef::from_bytes(&first).map_err(name_refused)?.account;
    let mut author = Author::new(account, base.state().vector().clone(), Some(node));
    let mut state = base.clone();
    for number in 0..users {
        if number % USERS_PER_COPY == 0 {
            state.clone_from(base);
        }
        let (user, group) = names(number);
        let (user, group) =
            (user.parse().map_err(name_refused)?, group.parse().map_err(name_refused)?);
        author.member(&mut state, &user, &group, number)?.into_iter().try_for_each(&mut each)?;
    }
    Ok(())
}

/// How long the administrator waits for a page of `ListUsers` after so many users: the median of
/// many, in microseconds.
pub(crate) fn list_page(state: &Identity, after: u64) -> Result<u64, Error> {
    const PAGES: usize = 101;
    let author = Author::new(account()?, VersionVector::new(), None);
    let entropy = Entropy::new([0; 32]);
    let ctx = author.ctx(&entropy, Timestamp::from_ms(1_800_000_000_000));
    let page = Page { marker: Some(format!("user-{after:08}")), ..Page::default() };
    let query = Query::ListUsers(ListByPath { path_prefix: PathPrefix::default(), page });
    let mut took = Vec::new();
    for _ in 0..PAGES {
        let start = Instant::now();
        let reply = identity::query(state, &ctx, &query);
        took.push(start.elapsed());
        reply.map_err(|error| Error::History(format!("ListUsers: {error}")))?;
    }
    took.sort_unstable();
    Ok(u64::try_from(took[PAGES / 2].as_micros()).unwrap_or(u64::MAX))
}

fn of(
    author: &mut Author,
    users: u64,
    changes: u64,
    log: &mut Vec<Arc<[u8]>>,
) -> Result<(), Error> {
    let mut base = Identity::default();
    let name: GroupName = GROUP.parse().map_err(name_refused)?;
    let group = group::CreateGroup { name: name.clone(), path: path("/")? };
    log.push(author.call(&mut base, Command::CreateGroup(group))?);
    for number in 0..users {
        // No other user bears on these calls, and a state of one user is cheap to copy.
        let mut state = base.clone();
        let user: UserName = format!("user-{number:08}").parse().map_err(name_refused)?;
        let first = author.made + 1;
        let made = author.member(&mut state, &user, &name, number)?;
        log.extend(made.iter().zip(first..).map(|(one, number)| encode(one, number)));
        for change in 0..changes {
            let tags = vec![tag("cost-center", &format!("cc-{change}"))?];
            let change = AddTags { owner: user.clone(), tags };
            log.push(author.call(&mut state, Command::TagUser(change))?);
        }
    }
    Ok(())
}

/// Users of one account who all have the same policies: the first is attached to each, the others
/// to groups that all are in.
pub(crate) struct Shared {
    author: Author,
    pub(crate) identity: Identity,
    /// Their ARNs.
    pub(crate) users: Vec<String>,
    /// The first policy.
    pub(crate) policy: PolicyArn,
}

impl Shared {
    pub(crate) fn new(users: u64, documents: &[String]) -> Result<Self, Error> {
        let mut author = Author::new(account()?, VersionVector::new(), Some(NodeId(1)));
        let (mut log, mut base, mut policies) = (Vec::new(), Identity::default(), Vec::new());
        for (number, document) in documents.iter().enumerate() {
            let create = CreatePolicy {
                name: format!("policy-{number}").parse().map_err(name_refused)?,
                path: "/".parse().map_err(name_refused)?,
                document: document.clone(),
                description: None,
                tags: Vec::new(),
            };
            log.push(author.call(&mut base, Command::CreatePolicy(create))?);
            let arn = format!("arn:aws:iam::{ACCOUNT}:policy/policy-{number}");
            policies.push(arn.parse::<PolicyArn>().map_err(name_refused)?);
        }
        let Some((own, others)) = policies.split_first() else {
            return Err(Error::History("there is no policy".to_owned()));
        };
        let mut groups = Vec::new();
        for (number, policies) in others.chunks(ATTACHED_POLICIES_MAX).enumerate() {
            let name: GroupName = format!("{GROUP}-{number}").parse().map_err(name_refused)?;
            let group = group::CreateGroup { name: name.clone(), path: path("/")? };
            log.push(author.call(&mut base, Command::CreateGroup(group))?);
            for policy in policies {
                let edge = Edge { owner: name.clone(), policy: policy.clone() };
                log.push(author.call(&mut base, Command::AttachGroupPolicy(edge))?);
            }
            groups.push(name);
        }
        let mut arns = Vec::new();
        for number in 0..users {
            // As above; and an account's quota of users is that of one node.
            let mut state = base.clone();
            let name: UserName = format!("user-{number:08}").parse().map_err(name_refused)?;
            let create = user::CreateUser {
                name: name.clone(),
                path: path("/")?,
                boundary: None,
                tags: vec![],
            };
            log.push(author.call(&mut state, Command::CreateUser(create))?);
            for group in &groups {
                let add = group::Membership { group: group.clone(), user: name.clone() };
                log.push(author.call(&mut state, Command::AddUserToGroup(add))?);
            }
            let edge = Edge { owner: name.clone(), policy: own.clone() };
            log.push(author.call(&mut state, Command::AttachUserPolicy(edge))?);
            arns.push(format!("arn:aws:iam::{ACCOUNT}:user/{name}"));
        }
        let identity = replay::settled(&log)?;
        Ok(Self { author, identity, users: arns, policy: own.clone() })
    }

    /// Changes a policy.
    pub(crate) fn change(&mut self, change: CreatePolicyVersion) -> Result<(), Error> {
        self.author.call(&mut self.identity, Command::CreatePolicyVersion(change)).map(drop)
    }

    pub(crate) fn accounts(&self) -> &Accounts {
        &self.author.accounts
    }
}

fn path(text: &str) -> Result<Path, Error> {
    text.parse().map_err(name_refused)
}

fn tag(key: &str, value: &str) -> Result<Tag, Error> {
    let key = key.parse().map_err(name_refused)?;
    Ok(Tag { key, value: value.parse().map_err(name_refused)? })
}

fn name_refused(error: impl std::fmt::Display) -> Error {
    Error::History(error.to_string())
}

impl Author {
    fn new(account: AccountId, vector: VersionVector, node: Option<NodeId>) -> Self {
        let info = AccountInfo { created: Timestamp::from_ms(1), alias: None };
        Self {
            caller: Caller {
                account,
                principal: Principal::Root,
                credential: Credential::Node(1),
                session: None,
            },
            request: RequestContext::default(),
            keys: KeyRing::new(vec![(1, [3; 32])], 1),
            accounts: Accounts([(account, info)].into_iter().collect()),
            vector,
            node,
            made: 0,
        }
    }

    fn ctx<'a>(&'a self, entropy: &'a Entropy, now: Timestamp) -> Ctx<'a> {
        let Self { caller, request, keys, accounts, .. } = self;
        Ctx { now, entropy, caller, request, keys, accounts }
    }

    /// Calls, applies what the call writes to `state`, and gives the transaction of the history.
    fn call(&mut self, state: &mut Identity, command: Command) -> Result<Arc<[u8]>, Error> {
        Ok(encode(&self.make(state, command)?, self.made))
    }

    /// Creates a user with two tags, an access key and a group.
    fn member(
        &mut self,
        state: &mut Identity,
        user: &UserName,
        group: &GroupName,
        number: u64,
    ) -> Result<[Transaction; 3], Error> {
        let create = user::CreateUser {
            name: user.clone(),
            path: path(USER_PATH)?,
            boundary: None,
            tags: vec![tag("team", "platform")?, tag("cost-center", &format!("cc-{number}"))?],
        };
        let key = access_key::CreateAccessKey { user: Some(user.clone()) };
        let add = group::Membership { group: group.clone(), user: user.clone() };
        Ok([
            self.make(state, Command::CreateUser(create))?,
            self.make(state, Command::CreateAccessKey(key))?,
            self.make(state, Command::AddUserToGroup(add))?,
        ])
    }

    fn make(&mut self, state: &mut Identity, command: Command) -> Result<Transaction, Error> {
        self.made += 1;
        let now = Timestamp::from_ms(1_700_000_000_000 + self.made);
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&self.made.to_be_bytes());
        let entropy = Entropy::new(seed);
        let ctx = self.ctx(&entropy, now);
        let outcome = identity::execute(state, &ctx, &command);
        let Ok(Outcome::Write { writes, .. }) = outcome else {
            return Err(Error::History(format!("{} was refused", command.action())));
        };
        let meta = Arc::new(Meta::new(
            Hlc::default().tick(now.ms()),
            model::Author { principal: self.caller.unique_id(), credential: credential() },
            command.action(),
        ));
        let local = next(state.state().vector().clone(), NodeId(1), &meta, writes.clone());
        let applied = state.apply(&local);
        applied.map_err(|error| Error::History(error.to_string()))?;
        let in_turn = u32::try_from(self.made % u64::from(NODES)).unwrap_or_default() + 1;
        let node = self.node.unwrap_or(NodeId(in_turn));
        let transaction = next(self.vector.clone(), node, &meta, writes);
        advance(&mut self.vector, transaction.dot);
        Ok(transaction)
    }
}

fn encode(transaction: &Transaction, number: u64) -> Arc<[u8]> {
    transaction::encode(transaction, &format!("00000000-0000-4000-8000-{number:012x}"))
}

fn next(deps: VersionVector, node: NodeId, meta: &Arc<Meta>, writes: Vec<Write>) -> Transaction {
    let dot: Dot = deps.inc(node);
    Transaction { dot, deps, meta: Arc::clone(meta), writes }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_replays_at_a_node_and_holds_its_users() {
        let log = of_users(20).unwrap();
        assert_eq!(log.len() as u64, 1 + 20 * 3);
        let mut node = node::Node::new(NodeId(99), "c".to_owned(), node::Role::Replica);
        for bytes in &log {
            node.replay(Arc::clone(bytes)).unwrap();
        }
        node.started(log.len() as u64).unwrap();
        assert_eq!(node.vector().iter().count(), NODES as usize);
    }

    #[test]
    fn a_history_goes_on_at_one_node_from_what_it_has_seen() {
        let before = of_users(2).unwrap();
        let mut node = node::Node::new(NodeId(99), "c".to_owned(), node::Role::Replica);
        for bytes in &before {
            node.replay(Arc::clone(bytes)).unwrap();
        }
        let accounts = [1, 2].map(|number| AccountId::from_number(number).unwrap());
        let log = at_node(NodeId(3), node.vector().clone(), &accounts, 3, 5).unwrap();
        assert_eq!(log.len(), 2 + 3 * (3 + 5));
        let had = node.vector().get(&NodeId(3));
        for bytes in &log {
            node.replay(Arc::clone(bytes)).unwrap();
        }
        node.started((before.len() + log.len()) as u64).unwrap();
        assert_eq!(node.vector().get(&NodeId(3)), had + log.len() as u64);
    }
}
