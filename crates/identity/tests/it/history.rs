//! Runs a history, one step a line, and says what came of each.
//!
//! `[a:|b:] CALLER Action arguments…` is a call at a node (a, if none is named); `sync` exchanges
//! all transactions; `[b:] may PRINCIPAL action resource key=value…` asks for a decision, `[b:]
//! auth keyN` whether the Nth key that was made authenticates. `conflicts` shows the open ones,
//! `events` what was told of them since; `CALLER Resolve KIND CHOICE`, with an id for the kind or
//! the first of that kind, settles one. `decide` has the control plane decide what the node
//! proposes about names, and tells every node; `settle` has it forget what it need not keep.
//! `verdict` says what is decided about all names. `collect` exchanges all and forgets what is stable; it says how many slots are left. `quiet`
//! before a step leaves it out of what is said. `open NAME [b:] CALLER Action…` keeps the session that a
//! call gives, for `NAME` to call with.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    sync::Arc,
};

use crdt::{Barrier, Dot, Hlc, NodeId, covers};
use data_encoding::HEXLOWER;
use identity::{
    AccountInfo, Accounts, Caller, CheckRequest, ClaimScope, Command, Conflict, ConflictEvent,
    ConflictId, Ctx, Error, Identity, KeyRing, LostName, NameProposal, NameVerdict, Names, NamesOf,
    Organization, Outcome, Page, Prepared, Principal, Query, Reply, RequestContext, Session,
    authenticate_key, check,
    credentials::access_key::{AccessKey, Status},
    execute, query,
    resolution::{Choice, ConflictEntity, ResolutionOption, Resolve, Review, ReviewedWrite, Side},
    sts::session_tags::SessionTags,
    verdict,
};
use model::{AccountId, Credential, Entropy, Timestamp, UniqueId, UniqueIdKind};
use wire::{
    Message,
    snapshot::Restored,
    transaction::{Meta, Transaction},
    v1::Doubts,
};

use crate::{
    cached_calls::{attach, compared},
    parse::{Call, parse},
    parse_mfa::SEED,
    profiles::Profiles,
};

pub(crate) const ACCOUNT: &str = "123456789012";
/// The time at which histories begin.
pub(crate) const BEGIN_SECS: u64 = 1_700_000_000;

/// One replica.
#[derive(Clone, Default)]
pub(crate) struct Replica {
    pub(crate) identity: Identity,
    pub(crate) log: Vec<Arc<Transaction>>,
    /// What was told of conflicts and not asked for yet.
    events: Vec<ConflictEvent>,
    names: Arc<Names>,
    /// Policies of whoever was asked about: while they stand they say what the state says.
    prepared: BTreeMap<UniqueId, Arc<Prepared>>,
    profiles: Profiles,
}

impl Replica {
    /// What it keeps of the transactions that are not stable.
    pub(crate) fn kept(&self) -> Doubts {
        Doubts::decode(&*self.identity.keep().to_bytes()).unwrap()
    }
}

/// Two replicas and what clients know.
#[derive(Clone)]
pub(crate) struct History {
    pub(crate) replicas: [Replica; 2],
    /// Gives each new transaction, with this action, the writes that an earlier release made.
    pub(crate) as_earlier: Option<Rewrite>,
    pub(crate) accounts: Accounts,
    pub(crate) keys: KeyRing,
    pub(crate) request: RequestContext,
    pub(crate) made_keys: Vec<String>,
    /// Sessions that were kept, by name.
    pub(crate) opened: BTreeMap<String, Caller>,
    /// The error of the clock of the node that takes the next step.
    pub(crate) clock_error_secs: i64,
    /// True in a history whose state is too large to compare with a snapshot after each step.
    pub(crate) is_large: bool,
    steps: u64,
}

impl History {
    /// The last transaction that the first node has, in words.
    pub(crate) fn review(&self) -> String {
        let [Replica { identity, log, .. }, _] = &self.replicas;
        let Some(last) = log.last() else { return String::new() };
        let Review { author: _, author_arn, credential, at: _, action, writes } =
            identity.review(last);
        let author = author_arn.unwrap_or_default();
        let mut text = format!("{action} by {author}, {credential}\n");
        for ReviewedWrite { entity, field, value, document } in writes {
            let ConflictEntity { noun, name, arn, id: _ } = entity;
            let key = if noun == "access key" { "…" } else { &name };
            writeln!(text, "  {noun} {key} ({arn}), {field}: {value}").unwrap();
            document.into_iter().for_each(|text_of| writeln!(text, "    {text_of}").unwrap());
        }
        text
    }

    pub(crate) fn new() -> Self {
        let info = AccountInfo { created: Timestamp::from_secs(1_000_000_000), alias: None };
        let accounts = [ACCOUNT, "222222222222"].map(|text| (text.parse().unwrap(), info.clone()));
        let mut replicas: [Replica; 2] = Default::default();
        let organization = organization(accounts.iter().map(|(account, _)| *account).collect());
        for replica in &mut replicas {
            replica.identity.set_organization(Some(organization.clone()));
            attach(&mut replica.identity);
        }
        Self {
            as_earlier: None,
            replicas,
            accounts: Accounts(BTreeMap::from(accounts)),
            keys: KeyRing::new(vec![(1, [9; 32])], 1),
            request: RequestContext {
                source_ip: Some("192.0.2.1".parse().unwrap()),
                secure_transport: true,
                region: "us-east-1".to_owned(),
                user_agent: String::new(),
                ..RequestContext::default()
            },
            made_keys: Vec::new(),
            opened: BTreeMap::new(),
            clock_error_secs: 0,
            is_large: false,
            steps: 0,
        }
    }

    /// Like `new`, but the replicas record each issue in a transaction, as nodes do.
    pub(crate) fn recording() -> Self {
        let mut history = Self::new();
        for (replica, node) in history.replicas.iter_mut().zip(1..) {
            replica.identity.set_node(NodeId(node));
        }
        history
    }

    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::from_secs((BEGIN_SECS + self.steps).saturating_add_signed(self.clock_error_secs))
    }

    /// Lets time pass.
    pub(crate) fn skip(&mut self, secs: u64) {
        self.steps += secs;
    }

    fn entropy(&self) -> Entropy {
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&self.steps.to_be_bytes());
        Entropy::new(seed)
    }

    /// Runs steps; gives a line for each that is not quiet.
    pub(crate) fn run(&mut self, steps: &str) -> String {
        let mut said = String::new();
        for line in steps.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (quiet, step) = match line.strip_prefix("quiet ") {
                Some(step) => (true, step),
                None => (false, line),
            };
            let outcome = self.step(step);
            if !quiet && step != "sync" {
                writeln!(said, "{step}\n    {outcome}").unwrap();
            }
        }
        said
    }

    /// Of the rules below the floor, the history imitates only that for tags.
    fn set_level(&mut self, level: u32) -> String {
        self.as_earlier = (level < 4).then_some(reassert_tagged);
        self.replicas.iter_mut().for_each(|replica| replica.identity.set_feature_level(level));
        String::new()
    }

    fn step(&mut self, step: &str) -> String {
        self.steps += 1;
        let (node, step) = match step.split_at_checked(2) {
            Some(("a:", rest)) => (0, rest.trim()),
            Some(("b:", rest)) => (1, rest.trim()),
            _ => (0, step),
        };
        let words: Vec<&str> = step.split(' ').collect();
        match words.as_slice() {
            ["sync"] => {
                self.sync();
                String::new()
            }
            ["collect"] => self.collect(),
            ["level", level] => self.set_level(level.parse().unwrap()),
            ["may", principal, action, resource, context @ ..] => {
                let context = context.iter().map(|entry| {
                    let (key, value) = entry.split_once('=').unwrap();
                    let values = (!value.is_empty()).then(|| value.to_owned());
                    (key.to_owned(), values.into_iter().collect())
                });
                self.may(node, (principal, action, resource), context.collect())
            }
            ["auth", key] => {
                let id =
                    &self.made_keys[key.strip_prefix("key").unwrap().parse::<usize>().unwrap() - 1];
                let replica = &self.replicas[node];
                match authenticate_key(&replica.identity, &self.keys, id) {
                    Some((caller, secret)) => {
                        assert_eq!(secret.expose().len(), 40);
                        format!("yes, {}", caller.arn(&replica.identity))
                    }
                    None => "no".to_owned(),
                }
            }
            ["open", name, call @ ..] => self.open(name, call),
            ["decide"] => self.decide(node),
            ["settle"] => self.settle(node),
            ["verdict"] => {
                let identity = &self.replicas[node].identity;
                let upto = identity.state().vector().clone();
                let asked = NamesOf::Account { account: ACCOUNT.parse().ok(), upto };
                match identity.name_verdict(&asked) {
                    NameVerdict::Lost(lost) => {
                        let told =
                            |name: &LostName| (name.name.fold.clone(), name.holder.is_some());
                        format!("lost {:?}", lost.iter().map(told).collect::<Vec<_>>())
                    }
                    other => format!("{other:?}"),
                }
            }
            ["conflicts"] => self.conflicts(node),
            ["events"] => {
                let events = std::mem::take(&mut self.replicas[node].events);
                let said =
                    events.iter().map(|event| format!("{} {:?}", event.kind.word(), event.change));
                said.collect::<Vec<_>>().join(", ")
            }
            [caller, "Resolve", which, choice] => match self.resolve(node, caller, which, choice) {
                Ok(reply) => show(&reply),
                Err(error) => format!("{error:?}"),
            },
            [caller, action, arguments @ ..] => {
                let call = parse(action, arguments, &self.made_keys);
                match self.call(node, caller, &call) {
                    Ok(reply) => show(&reply),
                    Err(error) => format!("{error:?}"),
                }
            }
            _ => panic!("no step: {step}"),
        }
    }

    fn may(
        &mut self,
        node: usize,
        (principal, action, resource): (&str, &str, &str),
        context: Vec<(String, Vec<String>)>,
    ) -> String {
        let request = CheckRequest {
            principal: principal.to_owned(),
            action: action.to_owned(),
            resource: resource.to_owned(),
            context,
        };
        let now = self.now();
        let Replica { identity, prepared, profiles, .. } = &mut self.replicas[node];
        profiles.compare(identity, &self.accounts, now, &request);
        let of = |caller: &Caller| {
            let id = caller.unique_id();
            if !prepared.get(&id).is_some_and(|prepared| prepared.stands(identity)) {
                prepared.insert(id, Arc::new(Prepared::new(identity, caller)?));
            }
            prepared.get(&id).cloned()
        };
        let verdict = verdict(identity, &self.accounts, now, &request, of);
        let decided = check(identity, &self.accounts, now, &request);
        assert_eq!(verdict, decided.map(|decision| decision.verdict), "{request:?}");
        match verdict {
            Ok(verdict) => format!("{verdict:?}"),
            Err(error) => format!("{error:?}"),
        }
    }

    /// The first that is listed has a name, if nobody has it; `node::control` has the rules.
    fn decide(&mut self, node: usize) -> String {
        let replica = &self.replicas[node];
        let safe = replica.identity.state().vector();
        let proposal = replica.identity.propose_names(ClaimScope::Anybodys, safe);
        let Some(NameProposal { claims, released, .. }) = proposal else {
            return "nothing".to_owned();
        };
        let mut names = (*replica.names).clone();
        let seen = replica.identity.state().vector();
        for (name, claim) in &released {
            let decision = names.decisions.get_mut(name).unwrap();
            decision.holder.take_if(|holder| holder == claim);
            decision.lost.retain(|lost| lost != claim);
        }
        names.decisions.retain(|_, d| d.holder.is_some() || !d.lost.is_empty());
        for (name, claim) in &claims {
            let settled = covers(&names.settled, &claim.dot);
            let mut known = names.decisions.get(name).map_or(Vec::new(), |d| d.lost.clone());
            known.extend(names.decisions.get(name).and_then(|d| d.holder));
            let live = claims.iter().filter(|(of, _)| of == name);
            let live: Vec<UniqueId> = live.map(|(_, claim)| claim.id).collect();
            let decision = names.decisions.entry(name.clone()).or_default();
            decision.holder.take_if(|h| covers(seen, &h.dot) && !live.contains(&h.id));
            match decision.holder {
                _ if known.contains(claim) => {}
                None => decision.holder = Some(*claim),
                Some(holder) if settled && !known.contains(&holder) => unreachable!("{name:?}"),
                Some(holder) if holder.id != claim.id => decision.lost.push(*claim),
                Some(_) => decision.holder = Some(*claim),
            }
        }
        self.tell(names);
        format!("{} claimed, {} released", claims.len(), released.len())
    }

    fn settle(&mut self, node: usize) -> String {
        let replica = &self.replicas[node];
        let mut names = (*replica.names).clone();
        names.settled = replica.identity.state().vector().clone();
        let before = names.decisions.len();
        names.decisions.retain(|_, decision| !decision.lost.is_empty());
        let said = format!("{} of {before} kept", names.decisions.len());
        self.tell(names);
        said
    }

    fn tell(&mut self, names: Names) {
        let names = Arc::new(names);
        for replica in &mut self.replicas {
            replica.names = Arc::clone(&names);
            replica.events.extend(replica.identity.set_names(Arc::clone(&names)));
        }
        self.check_indexes();
    }

    /// All open conflicts of the account, as they are shown.
    fn conflicts(&self, node: usize) -> String {
        let account = ACCOUNT.parse().unwrap();
        let identity = &self.replicas[node].identity;
        let mut said = String::new();
        for brief in identity.conflicts(account, &Page::default()).items {
            let whole = identity.conflict(account, brief.id).unwrap();
            let Conflict { id: _, cause: _, kind, entity, field, sides, withheld, ways_out } =
                &whole;
            let ConflictEntity { noun, name, arn: _, id: _ } = entity;
            let name = if name.starts_with("AKIA") { "AKIA…" } else { name };
            write!(said, "\n    {}: {noun} {name}, {field}", kind.word()).unwrap();
            for side in sides {
                let Side { node, seq: _, author: _, author_arn, action, .. } = side;
                let author = author_arn.as_ref().map_or("nobody", |arn| &arn[13..]);
                let value = hide(&side.label());
                write!(said, "\n      node {}, {author}, {action}: {value}", node.0).unwrap();
            }
            write!(said, "\n      withheld: {withheld}").unwrap();
            for ResolutionOption { choice, actions } in ways_out {
                let choice = choice.map_or("by a call".to_owned(), |choice| choice.to_string());
                write!(said, "\n      {choice}: {}", actions.join(" ")).unwrap();
            }
        }
        if said.is_empty() { "none".to_owned() } else { said.trim_start().to_owned() }
    }

    /// The id of an open conflict of a kind.
    pub(crate) fn conflict_id(&self, node: usize, kind: &str) -> ConflictId {
        let account = ACCOUNT.parse().unwrap();
        let open = self.replicas[node].identity.conflicts(account, &Page::default()).items;
        open.iter().find(|conflict| conflict.kind.word() == kind).unwrap().id
    }

    fn resolve(
        &mut self,
        node: usize,
        caller: &str,
        which: &str,
        choice: &str,
    ) -> Result<Reply, Error> {
        let choice = match choice.parse() {
            Ok(number) => Choice::Side(number),
            Err(_) => Choice::Remove,
        };
        let id = which.parse().unwrap_or_else(|_| self.conflict_id(node, which));
        let caller = self.caller(node, caller);
        self.execute(node, &caller, &Command::ResolveConflict(Resolve { id, choice }))
    }

    /// The caller named `root`, `root@ACCOUNT`, a user's name, `role:NAME`, or `session:` and one
    /// of the first three for a session of `GetSessionToken`.
    pub(crate) fn caller(&self, node: usize, text: &str) -> Caller {
        if let Some(opened) = self.opened.get(text) {
            return opened.clone();
        }
        let (name, account) = text.split_once('@').unwrap_or((text, ACCOUNT));
        let account: AccountId = account.parse().unwrap();
        let find = |kind, name: &str| self.find(node, account, kind, name);
        if let Some(owner) = text.strip_prefix("session:") {
            return self.session(node, owner);
        }
        let (principal, session) = match name.split_once(':') {
            _ if name == "root" => (Principal::Root, None),
            Some(("role", role)) => {
                let session = Session {
                    name: "sess".to_owned(),
                    policies: Vec::new(),
                    policy_ids: Vec::new(),
                    scope_policies: Vec::new(),
                    origin: Default::default(),
                    claims: model::Secret::new(Vec::new()),
                    parent_key: None,
                    tags: SessionTags::default(),
                    assumers: Vec::new(),
                    issued: self.now(),
                    expires: self.now().plus_ms(1),
                    source_identity: String::new(),
                    second_factor: None,
                    console: None,
                    federation: None,
                    delegation: None,
                    task: None,
                    authority: None,
                };
                (Principal::Role(find(UniqueIdKind::Role, role)), Some(session))
            }
            _ => (Principal::User(find(UniqueIdKind::User, name)), None),
        };
        let credential = match principal {
            Principal::Root => self.key(node, account, &[]),
            Principal::User(_) => self.key(node, account, &[name]),
            Principal::Role(_) => None,
        };
        let credential = credential.map_or(Credential::Node(0), Credential::AccessKey);
        Caller { account, principal, credential, session }
    }

    /// Makes a call that gives a session, and keeps that.
    fn open(&mut self, name: &str, call: &[&str]) -> String {
        let (node, call) = match call {
            ["b:", call @ ..] => (1, call),
            _ => (0, call),
        };
        let [caller, action, arguments @ ..] = call else { panic!("a call") };
        let made = match self.call(node, caller, &parse(action, arguments, &self.made_keys)) {
            Ok(Reply::GetSessionToken(credentials)) => credentials,
            Ok(Reply::AssumeRole(assumed)) => assumed.credentials,
            Ok(Reply::GetFederationToken(user)) => user.credentials,
            Ok(Reply::GetDelegatedAccessToken(access)) => access.credentials,
            Ok(Reply::AssumeRoot(assumed)) => assumed.credentials,
            Ok(Reply::GetScopedCredentials(scoped)) => scoped.credentials,
            Ok(other) => panic!("{other:?} is no session"),
            Err(error) => return format!("{error:?}"),
        };
        let caller = self.who(node, &made).unwrap();
        self.opened.insert(name.to_owned(), caller);
        "opened".to_owned()
    }

    /// A session of a caller with an access key.
    fn session(&self, node: usize, owner: &str) -> Caller {
        let Call::Query(get) = parse("GetSessionToken", &[], &[]) else { panic!("a query") };
        let Reply::GetSessionToken(made) =
            self.query(node, &self.caller(node, owner), &get).unwrap()
        else {
            panic!("credentials")
        };
        self.who(node, &made).unwrap()
    }

    /// An active access key of a user, or of root.
    fn key(&self, node: usize, account: AccountId, owner: &[&str]) -> Option<UniqueId> {
        let Call::Query(list) = parse("ListAccessKeys", owner, &[]) else { panic!("a query") };
        match self.query(node, &root(account), &list) {
            Ok(Reply::ListAccessKeys(listing)) => {
                let active = |key: &&AccessKey| key.status == Status::Active;
                listing.items.iter().find(active).map(|key| key.id)
            }
            other => panic!("{owner:?}: {other:?}"),
        }
    }

    /// The unique id behind a name, as `root` sees it.
    pub(crate) fn find(
        &self,
        node: usize,
        account: AccountId,
        kind: UniqueIdKind,
        name: &str,
    ) -> UniqueId {
        let action = if kind == UniqueIdKind::User { "GetUser" } else { "GetRole" };
        let Call::Query(get) = parse(action, &[name], &[]) else { panic!("a query") };
        match self.query(node, &root(account), &get) {
            Ok(Reply::GetUser(identity::iam::user::GotUser::User(user))) => user.id,
            Ok(Reply::GetRole(role)) => role.id,
            other => panic!("{name}: {other:?}"),
        }
    }

    /// The unique ids of all users.
    pub(crate) fn ids_of_users(&self, node: usize) -> Vec<UniqueId> {
        let Call::Query(list) = parse("ListUsers", &[], &[]) else { panic!("a query") };
        match self.query(node, &root(ACCOUNT.parse().unwrap()), &list) {
            Ok(Reply::ListUsers(users)) => users.items.into_iter().map(|user| user.id).collect(),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn query(
        &self,
        node: usize,
        caller: &Caller,
        asked: &Query,
    ) -> Result<Reply, Error> {
        let entropy = self.entropy();
        let Self { request, keys, accounts, .. } = self;
        let ctx = Ctx { now: self.now(), entropy: &entropy, caller, request, keys, accounts };
        compared(|| query(&self.replicas[node].identity, &ctx, asked))
    }

    pub(crate) fn call(&mut self, node: usize, caller: &str, call: &Call) -> Result<Reply, Error> {
        let caller = self.caller(node, caller);
        match call {
            Call::Query(asked)
                if asked.issues() && self.replicas[node].identity.node().is_some() =>
            {
                let issue = identity::Issue::Signed(Box::new(asked.clone()));
                self.execute(node, &caller, &Command::Issue(Box::new(issue)))
            }
            Call::Query(asked) => self.query(node, &caller, asked),
            Call::Command(command) => self.execute(node, &caller, command),
        }
    }

    pub(crate) fn execute(
        &mut self,
        node: usize,
        caller: &Caller,
        command: &Command,
    ) -> Result<Reply, Error> {
        let entropy = self.entropy();
        let now = self.now();
        let Self { request, keys, accounts, .. } = &*self;
        let ctx = Ctx { now, entropy: &entropy, caller, request, keys, accounts };
        let identity = &self.replicas[node].identity;
        let is_hashed = command.password_owner(identity, &ctx).is_some();
        let outcome = compared(|| execute(identity, &ctx, command));
        let needs_hash = match &outcome {
            Ok(_) => !command.clone().passwords().is_empty(),
            Err(Error::WrongPassword | Error::PasswordPolicyViolation { .. }) => is_hashed,
            Err(_) => false,
        };
        assert_eq!(is_hashed, needs_hash, "{}: {outcome:?}", command.action());
        if let Err(error) = &outcome {
            let writes = identity::missed_removal(identity, &ctx, command, error);
            if !writes.is_empty() {
                self.commit(node, caller, &command.missed_action(), writes);
            }
            return Err(error.clone());
        }
        let outcome = outcome?;
        // Equal state and context give equal writes.
        assert_eq!(execute(identity, &ctx, command), Ok(outcome.clone()));
        match outcome {
            Outcome::Control { change, reply } => {
                assert_eq!(reply, Reply::Done);
                self.control(change);
                Ok(reply)
            }
            Outcome::Write { writes, reply } => {
                self.made_keys.extend(made_key(&reply));
                // These calls write nothing for an entity that already matches.
                let may_match = matches!(
                    reply,
                    Reply::AcquireRole(_) | Reply::ImportEntity(_) | Reply::ResolveConflicts(_)
                );
                if writes.is_empty() && (may_match || matches!(command, Command::UnlockUser(_))) {
                    return Ok(reply);
                }
                assert!(!writes.is_empty(), "{} wrote nothing", command.action());
                self.commit(node, caller, command.action(), writes);
                Ok(reply)
            }
        }
    }

    fn control(&mut self, change: identity::ControlChange) {
        let (account, alias) = match change {
            identity::ControlChange::SetAlias { account, alias } => (account, Some(alias)),
            identity::ControlChange::RemoveAlias { account, alias: _ } => (account, None),
        };
        self.accounts.0.get_mut(&account).unwrap().alias = alias;
    }

    pub(crate) fn commit(
        &mut self,
        node: usize,
        caller: &Caller,
        action: &str,
        mut writes: Vec<crdt::Write>,
    ) {
        let replica = &mut self.replicas[node];
        if let Some(rewrite) = self.as_earlier {
            rewrite(&replica.identity, action, &mut writes);
            writes.sort_by(|one, other| one.key.cmp(&other.key));
        }
        let deps = replica.identity.state().vector().clone();
        let origin = NodeId(u32::try_from(node).unwrap() + 1);
        let dot = Dot::new(origin, deps.get(&origin) + 1);
        let meta = Meta::new(Hlc::default().tick(self.steps), caller.author(), action);
        let transaction = Arc::new(Transaction { dot, deps, meta: Arc::new(meta), writes });
        replica.events.extend(replica.identity.apply(&transaction).unwrap());
        replica.log.push(transaction);
        self.check_indexes();
    }

    /// Gives each replica what it lacks.
    pub(crate) fn exchange(&mut self) {
        for (from, to) in [(0, 1), (1, 0)] {
            let log = self.replicas[from].log.clone();
            for transaction in log {
                let replica = &mut self.replicas[to];
                if let Ok(events) = replica.identity.apply(&transaction) {
                    replica.log.push(transaction);
                    replica.events.extend(events);
                }
            }
        }
    }

    /// Exchanges what the replicas lack. Both then hold the same bytes, and the model's doubts.
    pub(crate) fn sync(&mut self) {
        self.exchange();
        let [a, b] = &self.replicas;
        assert_eq!(a.identity.state().canonical_bytes(), b.identity.state().canonical_bytes());
        let nodes = [&a.identity, &b.identity];
        crate::doubt_model::assert_agrees(&Identity::default(), &a.log, &nodes, &"a script");
        for account in self.accounts.0.keys() {
            let all = |replica: &Replica| replica.identity.conflicts(*account, &Page::default());
            assert_eq!(all(a), all(b), "conflicts are the same at every node");
        }

        self.check_indexes();
    }

    /// Exchanges everything, after which nothing is concurrent with what will come.
    fn collect(&mut self) -> String {
        self.sync();
        for replica in &mut self.replicas {
            let all = replica.identity.state().vector().clone();
            let barrier = Barrier { number: self.steps, stable: all.clone(), cut: all };
            replica.events.extend(replica.identity.collect(&barrier).unwrap());
            let Doubts { slots, unsettled, .. } = replica.kept();
            assert!(
                slots.iter().all(|slot| !slot.doubted.is_empty()),
                "only what is viewed is kept"
            );
            assert_eq!(unsettled, []);
        }
        self.check_indexes();
        let [a, b] = &self.replicas;
        assert_eq!(a.identity.state().digest(), b.identity.state().digest());
        // The bin's entries have a lifetime of their own.
        let slots =
            a.identity.state().range(&[]).filter(|(key, _)| !crate::undelete::is_entry(key));
        format!("{} slots", slots.count())
    }

    /// State and indexes are the same whether kept up or restored from a snapshot.
    fn check_indexes(&self) {
        for Replica { identity, names, .. } in self.replicas.iter().filter(|_| !self.is_large) {
            let snapshot = wire::snapshot::encode(identity.state(), &identity.keep().to_bytes());
            let Restored { state, doubts, newest: _ } = wire::snapshot::decode(&snapshot).unwrap();
            assert!(state.range(&[]).eq(identity.state().range(&[])));
            let mut anew = Identity::restore(state, doubts).unwrap();
            anew.set_names(Arc::clone(names));
            anew.set_organization(identity.organization().cloned());
            anew.set_quotas(identity.quotas().clone());
            identity.node().into_iter().for_each(|node| anew.set_node(node));
            anew.set_feature_level(identity.feature_level());
            assert_eq!(format!("{anew:?}"), format!("{identity:?}"));
        }
    }
}

/// The id of the access key, other credential of a user or delegation request that a reply tells of.
pub(crate) fn made_key(reply: &Reply) -> Option<String> {
    match reply {
        Reply::CreateAccessKey(key) => Some(key.id.to_string()),
        Reply::DescribeGuardRail(rail) => Some(rail.id.clone()),
        Reply::UploadSSHPublicKey(key) => Some(key.metadata.id.clone()),
        Reply::CreateServiceSpecificCredential(new) => Some(new.credential.id.clone()),
        Reply::UploadSigningCertificate(certificate) => Some(certificate.id.clone()),
        Reply::CreateDelegationRequest(id) => Some(id.to_string()),
        Reply::CreateSAMLProvider(made) => made.private_keys.first().map(|key| key.id.clone()),
        Reply::CreateVirtualMFADevice(new) => {
            let hex = HEXLOWER.encode(new.seed.expose());
            Some(format!("{SEED}{hex}"))
        }
        _ => None,
    }
}

/// That of some accounts: the first there is manages it.
pub(crate) fn organization(accounts: BTreeSet<AccountId>) -> Organization {
    Organization::new("cluster", ACCOUNT.parse().unwrap(), accounts)
}

/// An account's root user.
pub(crate) fn root(account: AccountId) -> Caller {
    let credential = Credential::Node(0);
    Caller { account, principal: Principal::Root, credential, session: None }
}

/// A reply without what differs for no reason of the test's: unique ids and dates.
pub(crate) fn show(reply: &Reply) -> String {
    let text = match reply {
        Reply::Done => "done".to_owned(),
        other => format!("{other:?}"),
    };
    let mut shown = String::new();
    for word in text.split_inclusive([' ', ':', '"', ',', '(']) {
        let bare = word.trim_end_matches([' ', ':', '"', ',', '(']);
        let is_id = bare.len() > 19 && bare.parse::<UniqueId>().is_ok();
        match bare.get(..4).filter(|_| is_id) {
            Some(prefix) => write!(shown, "{prefix}…{}", &word[bare.len()..]).unwrap(),
            None => shown.push_str(word),
        }
    }
    while let Some(at) = shown.find("Timestamp(") {
        let end = shown[at..].find(')').unwrap() + at;
        shown.replace_range(at..=end, "T");
    }
    shown
}

/// Without what differs for no reason of the test's.
fn hide(value: &str) -> String {
    let dated = value.split_once(" at ").map(|(what, _)| format!("{what} at T"));
    let value = dated.unwrap_or_else(|| value.to_owned());
    let is_id = |word: &str| word.trim_matches(['(', ')']).parse::<UniqueId>().is_ok();
    let word = |word: &str| if is_id(word) { "ID".to_owned() } else { word.to_owned() };
    value.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

/// Runs a history and compares what it says.
pub(crate) fn check_history(steps: &str, expected: expect_test::Expect) {
    expected.assert_eq(&History::new().run(steps));
}

pub(crate) type Rewrite = fn(&Identity, &str, &mut Vec<crdt::Write>);

/// Below feature level 4, a new tag also re-asserted that its entity exists.
fn reassert_tagged(identity: &Identity, action: &str, writes: &mut Vec<crdt::Write>) {
    const HEAD: u16 = 1;
    let Some(tag) = writes.iter().find(|it| action.starts_with("Tag") && it.value.is_some()) else {
        return;
    };
    let tag = model::Key::from_bytes(&tag.key).unwrap();
    let key = model::Key::new(tag.account, tag.id, HEAD, "").to_bytes();
    let value = identity.state().get(&key)[0].value.clone();
    writes.push(crdt::Write { key, value });
}
