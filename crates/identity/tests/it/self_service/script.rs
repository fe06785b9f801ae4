//! Runs a file of cases on two nodes.
//!
//! The lines before the first `# TITLE` set up every case. A line has steps, which `; ` separates.
//! A step is one of `history.rs` or of [`Script::step`], and must succeed unless `=> RESULT`
//! follows. Adjacent lines that start with `| ` are a table: the case continues once for each row.
//! `link1` and `request1` are the first of their kind. Documents may use `generated/grammar.rs`.

use std::collections::BTreeMap;

use identity::{
    Command, Ctx, Error, Identity, Page, Reply,
    console::{
        link,
        login::{Attempt, Proof, find_user},
        passkey::RegisterPasskey,
        status, terminal,
    },
    iam::{access_request, own_access},
};
use model::{Entropy, Secret, UniqueId};
use wire::v1;

use crate::{
    console::{self, LIMITS, password},
    generated::grammar::spell,
    history::{ACCOUNT, History},
    parse::{Call, name, parse},
};

const OK: &str = "ok";
/// `key2` is adm's, `key3` ann's and `key4` the help desk's.
const SETUP: &str = "root CreateAccessKey; root CreateGroup g; root CreateGroup admins
    root AttachGroupPolicy admins aws/AdministratorAccess; root PutGroupPolicy g i allow:s3:*
    root CreateUser adm; root CreateAccessKey adm; root AddUserToGroup admins adm
    root CreateUser ann; root CreateAccessKey ann; root CreateLoginProfile ann Correct1horse
    root CreateUser desk; root CreateAccessKey desk; root AttachUserPolicy desk aws/WritHelpDesk
    root CreateRole ops trust:123456789012; root PutRolePolicy ops all allow:*; collect";

#[derive(Clone)]
pub(super) struct Script {
    pub(super) history: History,
    /// The tokens of links and the ids of requests, by their words.
    made: BTreeMap<String, String>,
    /// The cookie of each browser tab.
    tabs: BTreeMap<String, Secret<String>>,
}

pub(super) fn check(file: &str) {
    let path = format!("{}/testdata/self-service/{file}.txt", env!("CARGO_MANIFEST_DIR"));
    let (text, mut script) = (std::fs::read_to_string(path).unwrap(), Script::new());
    let (setup, cases) = text.split_once("\n# ").unwrap();
    setup.lines().for_each(|line| script.must(line));
    let failures = Vec::from_iter(cases.split("\n# ").flat_map(|case| {
        let lines = Vec::from_iter(case.lines());
        failures(script.clone(), lines[0], &lines[1..])
    }));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn failures(script: Script, title: &str, lines: &[&str]) -> Vec<String> {
    let go = |mut script: Script, title: &str, line, rest| match script.run(line) {
        Ok(()) => failures(script, title, rest),
        Err(failure) => vec![format!("{title}\n    {failure}")],
    };
    match lines.split_at(lines.iter().take_while(|line| line.starts_with("| ")).count()) {
        ([], []) => Vec::new(),
        ([], [line, rest @ ..]) => go(script, title, *line, rest),
        (rows, rest) => Vec::from_iter(
            rows.iter().flat_map(|it| go(script.clone(), &format!("{title} {it}"), &it[2..], rest)),
        ),
    }
}

impl Script {
    pub(super) fn new() -> Self {
        let (made, tabs) = Default::default();
        let mut script = Self { history: History::recording(), made, tabs };
        SETUP.lines().for_each(|line| script.must(line));
        script
    }

    pub(super) fn must(&mut self, line: &str) {
        self.run(line).unwrap();
    }

    fn run(&mut self, line: &str) -> Result<(), String> {
        for step in line.trim().split("; ").filter(|step| !step.is_empty()) {
            let (text, expected) = step.split_once(" => ").unwrap_or((step, OK));
            let (node, text) = text.strip_prefix("b: ").map_or((0, text), |text| (1, text));
            let word = |word: &str| self.made.get(word).cloned().unwrap_or_else(|| spell(word));
            let words = Vec::from_iter(text.split(' ').map(word));
            let result = self.step(node, &Vec::from_iter(words.iter().map(String::as_str)));
            if result.clone().unwrap_or_else(|error| variant(&error)) != expected {
                return Err(format!("{step}, but: {:?}", result.map_err(|it| it.to_string())));
            }
        }
        Ok(())
    }

    fn step(&mut self, node: usize, words: &[&str]) -> Result<String, Error> {
        if let Some(answer) = self.ask(node, words) {
            return Ok(answer);
        }
        match *words {
            ["sync" | "collect" | "level", ..] => drop(self.history.run(&words.join(" "))),
            ["skip", secs] => self.history.skip(name(secs)),
            ["open", ..] => assert!(self.history.run(&words.join(" ")).ends_with("opened\n")),
            ["may", user, action] => {
                let said = self.history.run(&format!("may {} {action} *", self.user(0, user)));
                return Ok(said.contains("Allow").to_string());
            }
            ["sign-in", tab, user, text] => {
                let proof = Proof::Password(Some(self.user(node, user)), password(text));
                match console::step(&mut self.history, node, proof) {
                    Attempt::SignedIn(cookie) => self.tabs.insert(tab.to_owned(), cookie),
                    other => return Ok(variant(&other)),
                };
                return self.step(node, &["session", tab]);
            }
            [caller, action, ref arguments @ ..] => self.call(node, caller, action, arguments)?,
            _ => panic!("no step: {words:?}"),
        }
        Ok(OK.to_owned())
    }

    /// Answers a step that only reads.
    fn ask(&self, node: usize, words: &[&str]) -> Option<String> {
        let (history, identity) = (&self.history, self.identity(node));
        let (account, now) = (name(ACCOUNT), history.now());
        let list = |all: Vec<String>| if all.is_empty() { "none".into() } else { all.join(", ") };
        let requests = |caller, id: &str| {
            let filter = v1::ListAccessRequestsRequest { id: id.to_owned(), ..Default::default() };
            let all = self.with_ctx(node, caller, |it| access_request::list(identity, it, &filter));
            list(all.unwrap().into_iter().map(|it| it.status).collect())
        };
        Some(match *words {
            ["opens", token] => {
                link::open(identity, &history.keys, token, now).is_some().to_string()
            }
            ["status", it] => {
                status::of(identity, (account, self.user(node, it)), &LIMITS, now).state
            }
            ["requests", caller] => requests(caller, ""),
            ["state", id] => requests("root", id),
            ["session", tab] => String::from(match console::open(history, node, &self.tabs[tab]) {
                None => "ended",
                Some(session) if session.must_change_password => "must change",
                Some(session) if session.must_add_mfa() => "must enrol",
                Some(_) => OK,
            }),
            // The failures before each recent sign-in.
            ["sign-ins", caller] => {
                let own = self.with_ctx(node, caller, |ctx| own_access::get(identity, ctx));
                list(own.unwrap().sign_ins.iter().map(|it| it.failures.to_string()).collect())
            }
            ["conflicts"] => {
                let all = identity.conflicts(account, &Page::default()).items;
                list(all.iter().map(|it| it.kind.word().to_owned()).collect())
            }
            _ => return None,
        })
    }

    fn call(&mut self, node: usize, by: &str, action: &str, words: &[&str]) -> Result<(), Error> {
        self.history.skip(1);
        if self.tabs.contains_key(by) {
            return self.browse(node, by, action, words);
        }
        let reply = match parse(action, words, &self.history.made_keys) {
            Call::Command(it) if by == "node" => console::by_node(&mut self.history, node, &it),
            call => self.history.call(node, by, &call),
        };
        reply.map(|reply| self.remember(reply))
    }

    /// Makes a call in a tab, and replaces its cookie where the console does.
    fn browse(
        &mut self,
        node: usize,
        tab: &str,
        action: &str,
        words: &[&str],
    ) -> Result<(), Error> {
        let session = console::open(&self.history, node, &self.tabs[tab]);
        let session = session.ok_or(Error::InvalidClientTokenId)?;
        let (keys, entropy) = (&self.history.keys.clone(), &Entropy::new([0; 32]));
        let sealing = (self.history.now(), entropy, keys);
        let call = match action {
            "TerminalLogin" => return terminal::approve(&session, sealing, "challenge").map(drop),
            "RegisterPasskey" => Call::Command(Command::RegisterPasskey(RegisterPasskey {
                label: name(tab),
                credential: v1::Passkey { id: tab.into(), ..Default::default() },
                sign_count: 0,
            })),
            _ => parse(action, words, &self.history.made_keys),
        };
        self.history.opened.insert(tab.to_owned(), session.caller.clone());
        let (reply, identity) = (self.history.call(node, tab, &call)?, self.identity(node));
        let cookie = match (action, &reply) {
            ("RegisterPasskey" | "EnableMFADevice", _) => {
                session.with_first_device(identity, sealing)
            }
            ("ChangePassword", _) => {
                session.with_password(identity, (keys, entropy), &password(words[1]))
            }
            (_, Reply::AssumeRole(role)) => {
                let (token, key) =
                    (&role.credentials.session_token, role.credentials.access_key_id);
                Some(session.switch_role(sealing, token.expose(), key.as_str())?)
            }
            _ => None,
        };
        self.tabs.extend(cookie.map(|cookie| (tab.to_owned(), cookie)));
        self.remember(reply);
        Ok(())
    }

    fn remember(&mut self, reply: Reply) {
        let (kind, value) = match reply {
            Reply::SignInLink(link) => ("link", link.token.expose().clone()),
            Reply::AccessRequest(request) if request.status == "pending" => ("request", request.id),
            _ => return,
        };
        let number = 1 + self.made.keys().filter(|word| word.starts_with(kind)).count();
        self.made.insert(format!("{kind}{number}"), value);
    }

    fn identity(&self, node: usize) -> &Identity {
        &self.history.replicas[node].identity
    }

    fn user(&self, node: usize, user: &str) -> UniqueId {
        find_user(self.identity(node), name(ACCOUNT), user).unwrap()
    }

    fn with_ctx<T>(&self, node: usize, caller: &str, body: impl FnOnce(&Ctx<'_>) -> T) -> T {
        let history @ History { request, keys, accounts, .. } = &self.history;
        let (caller, entropy) = (&history.caller(node, caller), &Entropy::new([0; 32]));
        body(&Ctx { now: history.now(), entropy, caller, request, keys, accounts })
    }
}

/// Returns the name of a value's variant, or that of the fault inside it.
fn variant(value: &impl std::fmt::Debug) -> String {
    let text = format!("{value:?}").replace("SelfService(", "").replace("Grant(", "");
    text.chars().take_while(char::is_ascii_alphabetic).collect()
}
