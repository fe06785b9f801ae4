//! The cached authorizer gives the interpreter's replies, errors and writes, byte for byte. The
//! writes hold the authorization record and all other dependencies.
//!
//! `WRIT_AUTHORIZED=N` compares N calls. Each account keeps its cache through changes and races.

use crdt::NodeId;
use identity::{Caller, Command, Error, Issue, Outcome, Reply, RequestContext, execute, query};

use super::{
    Tally,
    grammar::{Grammar, Rules},
    previews::{FURNISHING, OPENING, RULES},
    setting,
    store::{Store, root},
    sweep,
};
use crate::{
    cached_calls::{SERVED, attach, interpreted},
    history::ACCOUNT,
    parse::{Call, name},
};

const CALLS: u64 = 20_000;
const ROUNDS: usize = 10;
const CALLS_PER_ROUND: usize = 12;

/// One condition for each source of a condition key.
const CONDITIONS: &str = "<label>|<label>|<label>|<label>|IpAddress,aws:SourceIp,10.0.0.0/8
    |Bool,aws:SecureTransport,true|<is>,aws:UserAgent,cli|<is>,aws:RequestedRegion,us-east-1
    |<is>,aws:RequestTag/team,<value>|ForAllValues:StringEquals,aws:TagKeys,team
    |<is>,iam:PermissionsBoundary,%policy/<own>|ArnEquals,iam:PolicyARN,%policy/<own>
    |DateLessThan,aws:CurrentTime,2023-11-14T22:30:00Z|NumericLessThan,aws:EpochTime,1700001000
    |<is>,aws:ResourceAccount,${aws:PrincipalAccount}|<is>,aws:ResourceOrgID,${aws:PrincipalOrgID}
    |Null,aws:ResourceOrgPaths,false|Bool,aws:ViaAWSService,false|<is>,aws:PrincipalType,User
    |StringLike,aws:userid,*:sess|Null,aws:TokenIssueTime,false|<is>,sts:RoleSessionName,sess
    |BoolIfExists,aws:MultiFactorAuthPresent,false|Null,writ:PrincipalGroups,true
    |Bool,writ:UserIsPrivileged,false|BoolIfExists,writ:UserIsPrivileged,true
    |NumericLessThan,writ:GrantDurationSeconds,1000";
const DOCUMENTS: &str = "@Allow,*,*;<denial>|@Allow,*,*;<denial>|@Allow,iam:*+sts:*,*,<if>
    |@<statement>;<statement>|@Allow,*,*,<if>;<statement>";
const THEMES: &[Rules] = &[&[
    ("if", CONDITIONS),
    ("document", DOCUMENTS),
    ("ceiling", DOCUMENTS),
    ("access", "<iam>,<entity>|iam:Tag*+iam:Attach*,<entity>|iam:*,*|<wide>,*"),
]];
const CALL_KINDS: [&str; 10] = [
    "<any>",
    "<relabeling>",
    "TagUser <user> <tag>",
    "GetUser <user>",
    "GetRole <role>",
    "<session>",
    "writ:CreateJoinToken",
    "writ:PutService",
    SELF_SERVICE,
    SELF_SERVICE,
];
/// Stands for one of [`SELF_SERVICE_CALLS`].
const SELF_SERVICE: &str = "self-service";
/// The race histories compare `UseSignInLink`, because they hash each password only once.
const SELF_SERVICE_CALLS: [&str; 7] = [
    "CreateSignInLink <user>",
    "UnlockUser <user>",
    "SetMfaRequirement true",
    "RequestAccess <group> <secs>",
    "ApproveAccessRequest REQUEST <secs>",
    "DenyAccessRequest REQUEST",
    "CancelAccessRequest REQUEST",
];
const SESSIONS: [&str; 4] = [
    "<session>",
    "AssumeRole r",
    "AssumeRole s 3600 <document>",
    "GetFederationToken guest <document> <tag>",
];

#[test]
fn the_authorizer_gives_the_interpreters_verdicts_and_dependencies() {
    let tally = sweep(setting("WRIT_AUTHORIZED", CALLS), "calls", |seed, tally| {
        let mut run = Run::new(seed);
        (0..ROUNDS).try_for_each(|_| {
            run.change();
            (0..CALLS_PER_ROUND).try_for_each(|_| run.compare(tally))
        })
    });
    for call in SELF_SERVICE_CALLS {
        assert!(tally.of(call.split(' ').next().unwrap()) > 0, "no caller could make {call}");
    }
    for result in ["denied", "answered", "recorded"] {
        for caller in ["key", "session"] {
            let count = tally.of(&format!("{result} with a {caller}"));
            assert!(count >= tally.of("calls") / 100, "{result} with a {caller}: {count}");
        }
    }
}

struct Run {
    grammar: Grammar,
    store: Store,
    chief: Caller,
    callers: Vec<Caller>,
    /// The id of a pending access request.
    request: String,
}

impl Run {
    fn new(seed: u64) -> Self {
        let (grammar, mut store) = (Grammar::new(seed, RULES, THEMES), Store::new());
        attach(&mut store.identity);
        store.identity.set_node(NodeId(1));
        let chief = store.add_chief(ACCOUNT);
        let mut run = Self { grammar, store, chief, callers: Vec::new(), request: String::new() };
        OPENING.lines().chain(["CreateUser b"]).for_each(|text| run.administer(text));
        for call in ["CreateAccessKey a", "CreateAccessKey b"] {
            let key = run.store.obtain(&root(name(ACCOUNT)), call).unwrap();
            run.callers.extend([key.clone(), key]);
        }
        for text in SESSIONS {
            let (_, call) = run.call(text);
            let reply = run.store.call(&run.callers[0], &call).ok();
            run.callers.extend(reply.and_then(|reply| run.store.sign_in(&reply)));
        }
        run.administer("CreateGroup asked&AttachUserPolicy a aws/WritSelfService");
        let asked = run.store.run_as(&run.callers[0], "RequestAccess asked 1200");
        run.request = if let Ok(Reply::AccessRequest(it)) = asked { it.id } else { "none".into() };
        run.administer("DetachUserPolicy a aws/WritSelfService");
        FURNISHING.lines().for_each(|text| run.administer(text));
        run
    }

    fn administer(&mut self, text: &str) {
        self.grammar.expand(text).split('&').for_each(|call| drop(self.store.run(call)));
    }

    /// Expands a call. As at a node, the issue of a credential is a command.
    fn call(&mut self, text: &str) -> (String, Call) {
        let text =
            if text == SELF_SERVICE { self.grammar.rng.of(&SELF_SERVICE_CALLS) } else { text };
        let text = self.grammar.expand(text).replace("REQUEST", &self.request);
        let issue = match text.starts_with("writ:") {
            true => Issue::Permission { action: text.clone(), resource: "*".to_owned() },
            false => match self.store.parse(&text) {
                Call::Query(asked) if asked.issues() => Issue::Signed(Box::new(asked)),
                other => return (text, other),
            },
        };
        (text, Call::Command(Command::Issue(Box::new(issue))))
    }

    fn change(&mut self) {
        self.store.now = self.store.now.plus_ms(self.grammar.rng.below(400_000));
        if !self.grammar.one_in(4) {
            let text = self.grammar.rng.of(&["<any>", "<addition>", "<relabeling>", "<guard>"]);
            return self.administer(text);
        }
        let race = self.grammar.expand("<race>");
        let sides = race.split('&').zip([2, 3]).filter_map(|(text, node)| {
            self.store.attempt(NodeId(node), &self.chief, &self.store.parse(text)).ok()?.1
        });
        Vec::from_iter(sides).iter().for_each(|transaction| self.store.apply(transaction));
        self.store.log.push(race.into());
        self.administer("PutUserPolicy chief all allow:*");
    }

    fn compare(&mut self, tally: &mut Tally) -> Result<(), String> {
        let kind = self.grammar.rng.of(&CALL_KINDS);
        let ((text, call), rng) = (self.call(kind), &mut self.grammar.rng);
        self.store.request = RequestContext {
            source_ip: rng.of(&["10.0.0.1", "192.0.2.1", "unknown"]).parse().ok(),
            secure_transport: rng.below(2) == 0,
            region: rng.of(&["us-east-1", "eu-west-1"]).to_owned(),
            user_agent: rng.of(&["", "cli"]).to_owned(),
            ..RequestContext::default()
        };
        let caller = &self.callers[rng.below(self.callers.len() as u64) as usize];
        let (store, before) = (&self.store, SERVED.get());
        let make = || {
            store.with_ctx(caller, |ctx| match &call {
                Call::Command(command) => execute(&store.identity, ctx, command),
                Call::Query(asked) => query(&store.identity, ctx, asked)
                    .map(|reply| Outcome::Write { writes: Vec::new(), reply }),
            })
        };
        let (cached, reference) = (make(), interpreted(make));
        if cached != reference {
            return Err(store.blame(&format!("{text} by {caller:?}:\n{cached:?}\n{reference:?}")));
        }
        tally.add("calls");
        if kind == SELF_SERVICE && cached.is_ok() {
            tally.add(text.split(' ').next().unwrap());
        }
        if SERVED.get() > before {
            let credential = if caller.session.is_some() { "session" } else { "key" };
            tally.add(&format!("{} with a {credential}", label(&cached)));
        }
        Ok(())
    }
}

fn label(result: &Result<Outcome, Error>) -> &'static str {
    let is_record = |write: &crdt::Write| {
        model::KeyRef::from_bytes(&write.key).unwrap().qualifier.starts_with("authorized ")
    };
    match result {
        Ok(Outcome::Write { writes, .. }) if writes.iter().any(is_record) => "recorded",
        Ok(_) => "answered",
        Err(Error::AccessDenied { .. }) => "denied",
        Err(_) => "failed",
    }
}
