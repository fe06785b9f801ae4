//! A preview lists each real gain of its change, and fails exactly when the change does.
//!
//! `WRIT_PREVIEWS=N` applies N changes. Each account takes a series of them, with races and new
//! sessions in between.

use crdt::NodeId;
use identity::{
    Caller, Command, Error, Page,
    analysis::{Edit, Preview, PrincipalEffect},
    resolution::Resolve,
    usage::service_access::{NoteServiceUses, ServiceUse},
};
use model::AccountId;
use policy::analysis::{Analyzer, Difference, Rest, matcher};

use super::{
    Tally, coverage, doors,
    gains::{self, Gain},
    grammar::{Grammar, Rules},
    setting,
    store::{MANAGEMENT, Store, account_of, root},
    sweep,
};
use crate::{
    history::ACCOUNT,
    parse::{Call, name},
    undelete,
};

const CHANGES: u64 = 1_000;
const CHANGES_PER_ACCOUNT: usize = 25;
const ENTRIES_MAX: usize = 100;

/// `&` separates the calls of one change.
pub(super) const RULES: Rules = &[
    ("user", "a|a|b|b|d"),
    ("group", "g|g|h|k"),
    ("role", "r|r|s|t"),
    ("own", "P|P|Q|R|S"),
    ("policy", "<own>|<own>|<own>|<own>|<own>|aws/AdministratorAccess"),
    ("path", "/|/ops/"),
    ("key", "team|team|team|site"),
    ("value", "x|y"),
    ("tag", "<key>=<value>"),
    ("extras", "|<tag>|<tag>|limit:<own> <tag>"),
    ("secs", "600|1200|3000"),
    ("rail", "key1|key1|key2|p-FullAWSAccess"),
    ("place", "123456789012|ROOT"),
    ("document", "@<statement>|@<statement>;<statement>|@Allow,<access>;<statement>"),
    ("statement", "Allow,<access>|Allow,<access>,<if>|Allow,<access>,<if>|<denial>"),
    ("denial", "Deny,<access>|Deny,<access>,<if>|Deny,<access>,<if>"),
    ("ceiling", "@<denial>|@Allow,s3:*+sts:*,*|@Allow,*,*;<denial>"),
    ("access", "<s3>,<object>|<s3>,<object>|<iam>,<entity>|<iam>,<entity>|<wide>,*"),
    ("wide", "*|!iam:*|!s3:Put*|sts:*|sts:AssumeRole|sts:GetFederationToken+shop:*"),
    ("s3", "s3:*|s3:Get*|s3:PutObject"),
    ("iam", "iam:*|iam:Get*|iam:Delete*Policy|iam:GetUser+sts:*"),
    (
        "object",
        "*|arn:aws:s3:::<value>/*|!arn:aws:s3:::x/*|arn:aws:s3:::${aws:username}/*
        |arn:aws:s3:::${aws:PrincipalTag/team}/*",
    ),
    (
        "entity",
        "*|*|*|%user/<user>|%user/ops/*+%group/ops/*|!%user/ops/*|%group/<group>|%role/<role>
        |%user/${aws:username}",
    ),
    ("is", "StringEquals|StringEquals|StringNotEquals|StringEqualsIfExists"),
    (
        "if",
        "<label>|<label>|<label>|<label>|<label>|<label>|IpAddress,aws:SourceIp,10.0.0.0/8
        |<is>,iam:PermissionsBoundary,%policy/<own>|<is>,aws:PrincipalType,User
        |ForAnyValue:StringEquals,writ:PrincipalGroups,<group>|Null,aws:TokenIssueTime,false",
    ),
    (
        "label",
        "<is>,aws:PrincipalTag/<key>,<value>|<is>,aws:PrincipalTag/<key>,<value>
        |Null,aws:PrincipalTag/team,true|<is>,aws:ResourceTag/<key>,<value>
        |<is>,iam:ResourceTag/team,<value>|<is>,aws:ResourceTag/team,${aws:PrincipalTag/team}
        |<is>,aws:username,<user>|ArnLike,aws:PrincipalArn,%user/ops/*",
    ),
    ("trust", "@Allow,<entry>|@Allow,<entry>,<label>|@Allow,<entry>;Deny,<entry>,<label>"),
    ("entry", "sts:AssumeRole,=<party>|sts:AssumeRole+sts:TagSession,=<party>"),
    ("exchange", "sts:UseBearerToken|sts:AssumeRoleWithWebIdentity"),
    ("gate", "<exchange>,=%oidc-provider/idp"),
    ("door", "@Allow,<gate>|@Allow,<gate><sub>|@Allow,<gate>;Deny,<gate><sub>"),
    ("sub", ",<is>,idp:sub,<user>"),
    ("party", "%root|%root|%user/<user>|%root+%user/<user>|%role/<role>|*"),
    (
        "link",
        "Membership <group> <user>|UserAttachment <user> <policy>|RoleAttachment <role> <policy>
        |GroupAttachment <group> <policy>",
    ),
    (
        "addition",
        "PutUserPolicy <user> i <document>|PutGroupPolicy <group> i <document>
        |PutRolePolicy <role> i <document>|AttachUserPolicy <user> <policy>
        |AttachGroupPolicy <group> <policy>|AttachRolePolicy <role> <policy>
        |AddUserToGroup <group> <user>|Grant<link> <secs>|UpdateAssumeRolePolicy <role> <trust>
        |CreatePolicyVersion <own> <document> default",
    ),
    (
        "removal",
        "DeleteUserPolicy <user> i|DeleteGroupPolicy <group> i|DeleteRolePolicy <role> i
        |DetachUserPolicy <user> <policy>|DetachGroupPolicy <group> <policy>|End<link>
        |DetachRolePolicy <role> <policy>|RemoveUserFromGroup <group> <user>
        |DeleteUserPermissionsBoundary <user>|DeleteRolePermissionsBoundary <role>
        |DeletePolicyVersion <own> v1|RemoveRoleFromInstanceProfile box s",
    ),
    (
        "relabeling",
        "TagUser <user> <tag>|TagUser <user> team=<value> site=<value>|TagRole <role> <tag>
        |UntagUser <user> <key>|UntagRole <role> <key>|TagPolicy <own> <tag>|UntagPolicy <own> <key>
        |TagInstanceProfile box <tag>|UntagInstanceProfile box <key>|UpdateUser <user> <user> <path>
        |UpdateGroup <group> <group> <path>|PutUserPermissionsBoundary <user> <policy>
        |PutRolePermissionsBoundary <role> <policy>",
    ),
    (
        "life",
        "CreateUser <user> <path> <extras>|CreateGroup <group>|CreateRole <role> <trust> <extras>
        |CreatePolicy <own> <document>|DeleteUser <user>|DeleteGroup <group>|DeleteRole <role>
        |DeletePolicy <own>|Deprovision <user>|Deprovision <group>|DisableUser <user>
        |EnableUser <user>|EnableUser <user>|Extend<link> 3300|SetDefaultPolicyVersion <own> v1",
    ),
    (
        "guard",
        "AttachGuardRail <rail> <place>|DetachGuardRail <rail> <place>|DeleteGuardRail key2
        |UpdateGuardRail <rail> <ceiling>
        |AttachGuardRail <rail> <place> & DetachGuardRail <rail> <place>",
    ),
    ("any", "<addition>|<removal>|<relabeling>|<life>"),
    (
        "several",
        "<any> & <any>|<any> & <any> & <any>|<relabeling> & <relabeling>|<addition> & <relabeling>
        |CreateUser d & AddUserToGroup <group> d|CreateRole t <trust> & AttachRolePolicy t <policy>
        |CreatePolicy S <document> & AttachGroupPolicy <group> S|CreateUser d & DeleteUser d
        |UpdateUser a d & UpdateUser b a|Deprovision b & CreateUser b & AttachUserPolicy b <policy>
        |RemoveUserFromGroup h b & DeleteGroup h|DetachGroupPolicy g P & DeletePolicy P
        |DeleteRolePolicy r i & DeleteRole r & CreateRole r <trust> & AttachRolePolicy r <policy>",
    ),
    ("focus", "<any>"),
    ("family", "addition|removal|removal|relabeling|life|life|guard|several|focus|focus|focus"),
    (
        "race",
        "PutUserPolicy a i <document> & PutUserPolicy a i <document>
        |PutRolePolicy r i <document> & DeleteRolePolicy r i
        |AttachGroupPolicy g P & DetachGroupPolicy g P|AddUserToGroup g a & RemoveUserFromGroup g a
        |PutUserPermissionsBoundary b <own> & PutUserPermissionsBoundary b <own>
        |UpdateAssumeRolePolicy s <trust> & UpdateAssumeRolePolicy s trust:123456789012
        |UpdateAssumeRolePolicy r <trust> & UpdateAssumeRolePolicy r <trust>
        |CreatePolicyVersion P <document> default & CreatePolicyVersion P <document> default
        |SetDefaultPolicyVersion P v1 & CreatePolicyVersion P <document> default
        |TagUser a team=x & TagUser a team=y|TagRole r team=<value> & UntagRole r team
        |GrantMembership h b <secs> & GrantMembership h b <secs>|<addition> & <removal>
        |<addition> & <life>|<relabeling> & <life>|<addition> & DeleteUserPolicy chief all
        |<any> & DeleteUserPolicy chief all",
    ),
    (
        "session",
        "AssumeRole <role>|AssumeRole <role> 3600 - <tag>|GetSessionToken
        |AssumeRole <role> 3600 allow:s3:*|GetFederationToken guest allow:*
        |GetFederationToken guest allow:* <tag>",
    ),
];

const THEMES: &[Rules] = &[
    &[],
    &[
        ("statement", "Allow,iam:*+sts:*,*,<is>,aws:ResourceTag/team,<value>"),
        ("focus", "TagUser <user> <tag>|TagRole <role> <tag>|TagPolicy <own> <tag>"),
    ],
    &[
        ("document", "@Allow,<s3>,*,StringEquals,aws:PrincipalTag/team,<value>"),
        ("entry", "sts:AssumeRole,=<party>"),
        ("focus", "PutRolePolicy r i <document>|PutUserPolicy a i <document>|TagRole r <tag>"),
    ],
    &[
        ("statement", "Allow,<iam>,<entity>|Allow,<s3>,*,<is>,aws:username,<user>"),
        ("entity", "%user/<user>|%user/ops/*+%group/ops/*|!%user/ops/*|%group/<group>"),
        ("focus", "UpdateUser <user> <user> <path>|UpdateGroup <group> <group> <path>"),
    ],
    &[
        ("statement", "Allow,sts:*,*"),
        ("trust", "@Allow,<entry>,<label>"),
        ("focus", "TagUser <user> <tag>|TagRole r <tag>|UpdateAssumeRolePolicy <role> <trust>"),
    ],
    &[
        ("statement", "Allow,iam:*,*,<is>,iam:PermissionsBoundary,%policy/<own>|<denial>"),
        ("focus", "PutUserPermissionsBoundary <user> <own>|PutRolePermissionsBoundary r <own>"),
    ],
    &[
        ("if", "ForAnyValue:StringEquals,writ:PrincipalGroups,<group>"),
        ("focus", "AddUserToGroup <group> <user>|UpdateGroup <group> <group>|Grant<link> <secs>"),
    ],
    &[
        ("statement", "Allow,wiki:*+shop:*,*|Allow,<s3>,<object>"),
        ("trust", "<door>"),
        ("focus", "UpdateAssumeRolePolicy r <door>|PutRolePolicy <role> i <document>"),
    ],
    &[
        ("statement", "Allow,shop:*,*|Allow,<s3>,<object>|Deny,shop:*,*"),
        ("trust", "@Allow,<gate>"),
        ("focus", "UpdateUser <user> <user>|Deprovision <user>|CreateUser <user>|<addition>"),
    ],
    &[
        (
            "document",
            "@Allow,iam:UpdateLoginProfile,*,Bool,writ:UserIsPrivileged,false
            |@Allow,iam:AddUserToGroup,*|@Allow,sts:AssumeRole,*",
        ),
        ("focus", "<removal>|PutUserPolicy <user> i <document>|<addition>"),
    ],
];

/// The first sessions start after these calls.
pub(super) const OPENING: &str = "CreatePolicy P <document> <tag>
    CreatePolicy Q <document>
    CreatePolicy R @Allow,*,*;<denial> <tag>
    CreateUser a / <tag>
    CreateUser b <path> <extras>
    PutUserPolicy a i allow:sts:*
    CreateRole r trust:123456789012 <tag>
    CreateRole s @Allow,sts:AssumeRole,=%root <extras>";
/// These calls take away the permissions with which those sessions started.
pub(super) const FURNISHING: &str = "PutUserPolicy a i <document>
    PutUserPolicy b i <document>
    PutRolePolicy r i <document>
    UpdateAssumeRolePolicy r <trust>
    AttachRolePolicy s <own>
    CreateGroup g
    CreateGroup h
    AddUserToGroup g a
    AttachGroupPolicy g P
    CreateInstanceProfile box <tag>
    AddRoleToInstanceProfile box s
    CreateGuardRail one <ceiling>
    CreateGuardRail two <ceiling>
    AttachGuardRail <rail> <place>
    GrantMembership h b <secs>
    <addition>
    <addition>
    <addition>";

#[test]
fn a_preview_proves_nothing_about_groups_that_differ_only_after_a_grant_ends() {
    for mut run in [41, 552].map(|seed| Run::new(seed, &THEMES[..7])) {
        (0..CHANGES_PER_ACCOUNT).try_for_each(|_| run.step(&mut Tally::default())).unwrap();
    }
}

#[test]
fn a_preview_lists_the_gains_from_a_former_name_and_from_a_deleted_namesake() {
    for seed in [307, 2_918, 3_667] {
        run(seed, &mut Tally::default()).unwrap();
    }
}

#[test]
fn a_preview_lists_every_real_gain() {
    let tally = sweep(setting("WRIT_PREVIEWS", CHANGES), "changes", run);
    let gains = "name|access key|role session|tagged session|user session|federated session|check|\
        public resource|shared resource|call|assumption|API key|token|role token|proxy|visitor|\
        admission|redirect|reset";
    let conflicts = "inline_policy attachment membership permissions_boundary trust_policy \
        default_version tag";
    let wanted = (coverage::previewed().map(str::to_owned))
        .chain(gains.split('|').map(|it| format!("gain by {it}")))
        .chain(conflicts.split(' ').map(|it| format!("resolved {it}")));
    let missing = Vec::from_iter(wanted.filter(|label| tally.of(label) == 0));
    assert!(missing.is_empty(), "these never occurred: {missing:?}");
    let percent = |label| 100 * tally.of(label) / tally.of("changes");
    assert!(percent("with a real gain") >= 10 && percent("proved") >= 30);
    assert!(percent("refused") >= 10 && percent("undecided") < 3);
}

fn run(seed: u64, tally: &mut Tally) -> Result<(), String> {
    let mut run = Run::new(seed, THEMES);
    for call in ["a writ", "b writ-operations"] {
        let call = format!("CreateServiceSpecificCredential {call}");
        run.credentials.extend(run.store.obtain(&root(name(ACCOUNT)), &call));
    }
    (0..CHANGES_PER_ACCOUNT).try_for_each(|_| run.step(tally))?;
    run.undelete(tally)
}

struct Run {
    grammar: Grammar,
    store: Store,
    credentials: Vec<Caller>,
}

impl Run {
    fn new(seed: u64, themes: &[Rules]) -> Self {
        let grammar = Grammar::new(seed, RULES, themes);
        let mut run = Self { grammar, store: Store::new(), credentials: Vec::new() };
        run.store.run(doors::PROVIDER).unwrap();
        run.set_up(OPENING);
        run.add_key("a");
        run.add_key("b");
        for call in ["AssumeRole r 3600 - <tag>", "AssumeRole s", "<session>", "<session>"] {
            run.open_session(0, call);
        }
        run.set_up(FURNISHING);
        run
    }

    /// Makes those of the calls that succeed.
    fn set_up(&mut self, calls: &str) {
        for call in self.grammar.expand(calls).lines() {
            let result = self.store.run(call);
            assert!(result.is_ok() || !call.contains("CreateGuardRail"), "{call}: {result:?}");
        }
    }

    fn add_key(&mut self, user: &str) {
        let made = self.store.obtain(&root(name(ACCOUNT)), &format!("CreateAccessKey {user}"));
        self.credentials.extend(made);
    }

    fn open_session(&mut self, holder: usize, call: &str) {
        let Some(holder) = self.credentials.get(holder) else { return };
        let call = self.grammar.expand(call);
        let Some(session) = self.store.obtain(holder, &call) else { return };
        if call.starts_with("GetFederationToken") {
            // A node records each such call, and a preview assumes that record.
            let (action, region) = ("sts:GetFederationToken".to_owned(), "eu".to_owned());
            let (principal, at) = (holder.unique_id(), self.store.now);
            let uses = vec![ServiceUse { principal, action, region, at }];
            let note = Call::Command(Command::NoteServiceUses(NoteServiceUses { uses }));
            self.store.call(&root(name(ACCOUNT)), &note).unwrap();
        }
        self.credentials.push(session);
    }

    fn step(&mut self, tally: &mut Tally) -> Result<(), String> {
        self.store.now = self.store.now.plus_ms(30_000);
        match self.grammar.rng.below(16) {
            0 | 1 => self.race(),
            2..=4 => {
                let holder = self.grammar.rng.below(self.credentials.len() as u64);
                self.open_session(holder as usize, "<session>");
            }
            5 => self.add_key("d"),
            _ => {}
        }
        if self.grammar.one_in(3)
            && let Some((kind, resolve)) = self.resolution()
        {
            tally.add(&format!("resolved {kind}"));
            let text = format!("Resolve {kind} {}", resolve.choice);
            return self.change(&text, &Edit::Resolution(resolve), tally);
        }
        let family = self.grammar.pick("family");
        let pattern = self.grammar.deal(family);
        // Most random removals name nothing, so the later tries skip the calls that fail at once.
        for tries in 0..20 {
            let (text, applied) = (self.grammar.expand(pattern), tally.of("changes"));
            let commands = Vec::from_iter(text.split('&').map(|it| self.store.command(it)));
            let first = Call::Command(commands[0].clone());
            if tries == 0 || self.store.ask(&root(account_of(&text)), &first).is_ok() {
                self.change(&text, &Edit::Commands(commands), tally)?;
                if tries > 2 || tally.of("changes") > applied {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Deletes a group and a role, and brings back all that the run has deleted.
    fn undelete(&mut self, tally: &mut Tally) -> Result<(), String> {
        const ALL: &str = "user/a user/b user/d group/g group/h role/r role/s policy/P policy/Q";
        self.set_up("Deprovision <group>\nDeleteRolePolicy r i\nDeleteRole r");
        let store = &self.store;
        let steps =
            store.with_ctx(&root(name(ACCOUNT)), |it| undelete::plan(&store.identity, it, ALL));
        let due = steps.iter().filter(|step| undelete::is_due(step));
        let commands = due.map(|step| undelete::command(step, false)).collect();
        self.change(&format!("Undelete {ALL}"), &Edit::Commands(commands), tally)
    }

    /// Makes two calls at two nodes at once. If the second one revokes `chief`, then that user
    /// makes the first one, which the merge doubts.
    fn race(&mut self) {
        let pattern = self.grammar.deal("race");
        let (text, store) = (self.grammar.expand(pattern), &mut self.store);
        let (root, chief) =
            (root(name(ACCOUNT)), text.contains("chief").then(|| store.add_chief(ACCOUNT)));
        let attempt = |(call, node)| {
            let caller = chief.as_ref().filter(|_| node == 1).unwrap_or(&root);
            store.attempt(NodeId(node), caller, &store.parse(call)).ok()?.1
        };
        if let Some(both) = text.split('&').zip(1..).map(attempt).collect::<Option<Vec<_>>>() {
            both.iter().for_each(|it| store.apply(it));
            store.log.push(format!("race: {text}").into());
        }
        if chief.is_some() {
            store.run("Deprovision chief").unwrap();
        }
    }

    fn resolution(&mut self) -> Option<(&'static str, Resolve)> {
        let open = self.store.identity.conflicts(name(ACCOUNT), &Page::default()).items;
        let mut all =
            Vec::from_iter(open.iter().filter(|it| it.kind.has_preview()).flat_map(|it| {
                let choices = it.ways_out.iter().filter_map(|way| way.choice);
                choices.map(|choice| (it.kind.word(), Resolve { id: it.id, choice }))
            }));
        let count = all.len() as u64;
        (count > 0).then(|| all.swap_remove(self.grammar.rng.below(count) as usize))
    }

    /// Previews a change, applies it, and compares.
    fn change(&mut self, text: &str, edit: &Edit, tally: &mut Tally) -> Result<(), String> {
        let commands = match edit.clone() {
            Edit::Commands(commands) => commands,
            Edit::Resolution(resolve) => vec![Command::ResolveConflict(resolve)],
            other => panic!("{other:?}"),
        };
        let (account, mut after) = (account_of(text), self.store.clone());
        let listed = self.preview(account, edit);
        let mut calls = commands.iter().cloned().map(Call::Command);
        let real = calls.find_map(|call| after.call(&root(account), &call).err());
        after.log.push(text.into());
        if real.as_ref() != listed.as_ref().err() {
            let previewed = listed.err();
            return Err(after.blame(&format!("the call has {real:?}, the preview {previewed:?}")));
        }
        let Ok(listed) = listed else {
            tally.add("refused");
            return Ok(());
        };
        // A preview also covers the time after a grant's end.
        let (now, wait_ms) = (after.now, if self.grammar.one_in(4) { 1_300_000 } else { 0 });
        (self.store.now, after.now) = (now.plus_ms(wait_ms), now.plus_ms(wait_ms));
        let gains = gains::between([&self.store, &after], &self.credentials, &mut self.grammar);
        (self.store, self.store.now) = (after, now);
        commands.iter().for_each(|command| tally.add(command.action()));
        tally.add(if commands.len() > 1 { "several" } else { "single" });
        count(tally, &listed, &gains);
        let is_guard = account == name(MANAGEMENT);
        gains.iter().find(|gain| !is_listed(gain, &listed, is_guard)).map_or(Ok(()), |gain| {
            Err(self
                .store
                .blame(&format!("after {wait_ms} ms, {gain:?} is not in {}", show(&listed))))
        })
    }

    fn preview(&mut self, account: AccountId, edit: &Edit) -> Result<Vec<PrincipalEffect>, Error> {
        let max_items = if self.grammar.one_in(8) { 1 } else { 100 };
        let (mut page, mut listed) = (Page { marker: None, max_items }, Vec::new());
        loop {
            let Store { identity, now, .. } = &self.store;
            let (asked, openings) = ((edit, &[][..], &page), doors::openings());
            let preview = Preview::read_with(identity, (account, *now), asked, &openings)?;
            let effects = preview.answer(&Analyzer::new(), ENTRIES_MAX);
            listed.extend(effects.principals);
            page.marker = effects.next;
            if page.marker.is_none() {
                return Ok(listed);
            }
        }
    }
}

fn count(tally: &mut Tally, listed: &[PrincipalEffect], gains: &[Gain]) {
    let facts = [
        ("changes", true),
        ("with a real gain", !gains.is_empty()),
        ("proved", listed.iter().all(|it| it.effect.gained.is_proved_empty())),
        ("undecided", listed.iter().any(|it| it.effect.gained.rest != Rest::Nothing)),
    ];
    facts.iter().filter(|it| it.1).for_each(|it| tally.add(it.0));
    for label in gains.iter().flat_map(|gain| [gain.credential, gain.way]) {
        tally.add(&format!("gain by {label}"));
    }
}

/// Returns true if an entry matches the gain, or if its list says that it is not complete.
fn is_listed(gain: &Gain, listed: &[PrincipalEffect], is_guard: bool) -> bool {
    let matches = |entry: &Difference| {
        if gain.way == "admission" && entry.example.caller.is_some() {
            return true;
        }
        let action = matcher(&entry.actions.to_lowercase());
        let variables = ["${aws:username}", "${aws:PrincipalTag/team}"].iter();
        let resources = variables.fold(entry.resources.clone(), |text, it| text.replace(it, "*"));
        gain.actions.iter().any(|it| action(&it.to_lowercase()))
            && matcher(&resources)(&gain.resource)
    };
    listed.iter().any(|PrincipalEffect { principal, effect }| {
        let is_own = *principal == gain.principal
            || is_guard && *principal == model::Arn::iam(ACCOUNT, "root");
        let is_trust = gain.way == "assumption" && principal.as_str() == gain.resource;
        let mut entries =
            effect.gained.found.iter().filter(|it| is_own || it.example.caller.is_some());
        (is_own || is_trust) && (effect.gained.rest != Rest::Nothing || entries.any(matches))
    })
}

fn show(listed: &[PrincipalEffect]) -> String {
    let entries = listed.iter().flat_map(|PrincipalEffect { principal, effect }| {
        effect.gained.found.iter().map(|it| (principal.resource(), &it.actions, &it.resources))
    });
    format!("{:?}", Vec::from_iter(entries))
}
