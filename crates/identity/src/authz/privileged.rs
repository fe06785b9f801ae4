//! The condition key `writ:UserIsPrivileged`, which keeps a help desk away from administrators.
//!
//! A user is *privileged* if it, or a role that it may reach, may change access or take over
//! another principal, or has an action that amounts to that.
//!
//! **Invariants.** The test errs towards "privileged": it counts every side of a conflict, and
//! ignores conditions, denies and boundaries. It uses the actions of the search for escalations,
//! so the other users cannot escalate, even together. A concurrent gain doubts a call that relied
//! on "not privileged". The recheck reads the list of powers, so a new one needs a new [`Probe`].

pub(crate) mod derived;

use std::{collections::BTreeSet, fmt, sync::LazyLock};

use model::{AccountId, Entropy, UniqueId, UniqueIdKind, fold};
use policy::{
    Context, ContextValue, Document, Effect, Layers, Principal, Privilege, Statement,
    analysis::matcher,
};
use wire::v1;

use super::{
    access::caller_of,
    check::principal_of,
    effective::{Applies, Grants, layers, layers_with},
};
use crate::{
    Ctx, Reader,
    call::{
        decisions::{keys_of, note_unprivileged},
        rules::{CommandRules, Power},
    },
    facts::marker::Marker,
    state::{entity::Entity, field::TRUST_POLICY},
};

pub(crate) const KEY: &str = "writ:userisprivileged";
/// From this level, every node can recheck [`Probe::Control`].
const CONTROL_LEVEL: u32 = 6;
const ASSUME: &str = "sts:assumerole";

/// The actions of each [`Power`], separated by spaces.
pub struct Powers {
    pub(crate) taking: String,
    pub(crate) preparing: String,
    pub(crate) editing: String,
    /// Each action that makes its holder privileged, folded. True marks one that also counts on the
    /// holder's own user.
    all: Vec<(String, bool)>,
}

impl Powers {
    /// Adds the actions that no command has to those of the table of commands.
    pub(crate) fn of(commands: &[&CommandRules]) -> Self {
        let with = |power: Power, others: &str| {
            let rows = commands.iter().filter(|row| row.power == power);
            String::from_iter(rows.map(|row| row.policy_action() + " ")) + others
        };
        let taking = with(Power::TakesOver, "iam:PassRole");
        let preparing = with(Power::Prepares, "sts:TagSession");
        let editing =
            with(Power::Edits, "writ:CreateRootLink writ:CreateJoinToken writ:CreateBackup");
        let administering = with(
            Power::Administers,
            "sts:AssumeRoot writ:CreateAccount writ:LoadManagedPolicies writ:RemoveNode \
             writ:RotateKey writ:SetClusterProfile",
        );
        let lists =
            [(&taking, false), (&preparing, false), (&administering, false), (&editing, true)];
        let all =
            lists.into_iter().flat_map(|(list, is)| list.split(' ').map(move |it| (fold(it), is)));
        // These two count by the roles that they lead to.
        let all = all.filter(|(action, _)| ![ASSUME, "sts:tagsession"].contains(&action.as_str()));
        Self { all: all.collect(), taking, preparing, editing }
    }
}

/// Blank, because every state has the same powers.
impl fmt::Debug for Powers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Powers")
    }
}

/// The further actions of [`Probe::Control`], in the form of [`Powers::all`].
static CONTROLLING: LazyLock<Vec<(String, bool)>> =
    LazyLock::new(|| Privilege::controlling_actions().map(|it| (it.to_owned(), false)).collect());

/// A recorded decision that every policy with a power "denies". The record selects the powers, so
/// nodes of all versions recheck it alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// The powers over Writ's own entities and its cluster. Feature level 5 records this one.
    Commands,
    /// Also each action that amounts to the control of IAM. A call always tests this one.
    Control,
}

impl Probe {
    /// Returns the probe that a recorded decision with this action is.
    pub fn of(action: &str) -> Option<Self> {
        [Self::Commands, Self::Control].into_iter().find(|probe| probe.action() == action)
    }

    pub(crate) fn action(self) -> &'static str {
        match self {
            Self::Commands => "unprivileged",
            Self::Control => "uncontrolling",
        }
    }

    /// Returns true if a policy may make its holder privileged. The lines of `seen` are a user's
    /// name, and then the patterns of the roles that the holder was known to reach.
    pub fn is_exceeded_by(self, powers: &Powers, document: &Document, seen: &str) -> bool {
        let known = seen.split_once('\n').map_or("", |(_, known)| known);
        let is_new = |pattern: &String| known.lines().all(|it| it != pattern);
        let mut allows = document.statements().iter().filter(|it| it.effect() == Effect::Allow);
        self.has_power_in(powers, document, seen)
            || allows
                .any(|it| it.is_about(ASSUME) && patterns(it, &Context::new()).iter().any(is_new))
    }

    /// The same without the roles to which the policy leads, which may be harmless.
    pub(crate) fn has_power_in(self, powers: &Powers, document: &Document, seen: &str) -> bool {
        let name = seen.lines().next().filter(|name| !name.is_empty());
        let mut allows = document.statements().iter().filter(|it| it.effect() == Effect::Allow);
        allows.any(|it| self.finds_power(powers, it, name))
    }

    fn finds_power(self, powers: &Powers, statement: &Statement, user_name: Option<&str>) -> bool {
        has_power(statement, &powers.all, user_name)
            || match self {
                Self::Commands => false,
                Self::Control => {
                    has_power(statement, &CONTROLLING, user_name)
                        || statement.may_control_kubernetes()
                }
            }
    }
}

/// Returns the key of a call on an entity, if the caller's policies read it.
pub(crate) fn key(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    entity: Entity,
) -> Option<(String, ContextValue)> {
    is_guarded(identity, action).then_some(())?;
    identity.without_copying(|| {
        key_for(identity, &layers(identity, ctx.caller, ctx.now)?, action, entity)
    })
}

fn is_guarded(identity: &dyn Reader, action: &str) -> bool {
    identity.actions().guarded.iter().any(|it| it == action)
}

/// [`key`] for a caller with these policies.
pub(crate) fn key_for(
    identity: &dyn Reader,
    layers: &Layers,
    action: &str,
    entity: Entity,
) -> Option<(String, ContextValue)> {
    if !is_guarded(identity, action) || keys_of(layers.sources(), action).all(|key| key != KEY) {
        return None;
    }
    let reached = reached_unless_privileged(identity, entity, &mut |_, _| Applies::Whole);
    let value = ContextValue::Known(vec![reached.is_none().to_string()]);
    reached.into_iter().flatten().for_each(|(it, seen)| rely_on(identity, it, seen));
    Some((KEY.to_owned(), value))
}

/// Returns the resource patterns on which these policies may allow `sts:AssumeRole`.
pub(crate) fn role_patterns(layers: &Layers) -> Vec<String> {
    let assuming = allows(layers).filter(|statement| statement.is_about(ASSUME));
    assuming.flat_map(|statement| patterns(statement, &Context::new())).collect()
}

/// Returns an account's roles that match a pattern, or that need no `Allow` of the principal's.
pub(crate) fn assumable_roles(
    identity: &dyn Reader,
    account: AccountId,
    principal: Entity,
    patterns: &[String],
) -> Vec<Entity> {
    let matchers = Vec::from_iter(patterns.iter().map(|pattern| matcher(pattern)));
    let matches = |role: Entity| {
        let mut arns = identity.arns(role).into_iter();
        arns.any(|arn| matchers.iter().any(|matches| matches(arn.as_str())))
    };
    let trusts = |role: Entity| {
        let sides = identity.document(&TRUST_POLICY, role, "").iter().flatten();
        let mut ids = sides.flat_map(|it| trusted(account, &it.document, &it.message));
        ids.any(|id| id == principal.id || id == UniqueId::root(account))
    };
    let roles = identity.index().heads(account, UniqueIdKind::Role);
    roles
        .map(|id| Entity { account, id })
        .filter(|&it| {
            account == principal.account && trusts(it) || !patterns.is_empty() && matches(it)
        })
        .collect()
}

/// Returns the principals that a trust policy may admit by itself. The account's root user stands
/// for everyone.
pub fn trusted(account: AccountId, document: &Document, stored: &v1::Document) -> Vec<UniqueId> {
    let allowing = document.statements().iter().filter(|it| it.effect() == Effect::Allow);
    let id = |principal: &Principal| {
        if let Principal::UniqueId(id) = principal {
            return Some(*id);
        }
        (*principal == Principal::Anyone).then(|| UniqueId::root(account))
    };
    let bound = stored.bindings.iter().filter_map(|binding| binding.unique_id.parse().ok());
    allowing.flat_map(Statement::principals).filter_map(id).chain(bound).collect()
}

/// Makes the changes that could make a principal privileged doubt the running command.
fn rely_on(identity: &dyn Reader, entity @ Entity { account, id }: Entity, seen: String) {
    let reached = identity.doubts().reach(identity.state(), entity).into_iter();
    let gains =
        reached.chain([id, UniqueId::root(account)]).filter_map(|id| Marker::Gains(id).id());
    // Only the kind of this id matters.
    let role = UniqueId::generate(UniqueIdKind::Role, &Entropy::new([0; 32]), "any");
    for pattern in seen.lines().skip(1) {
        let name =
            pattern.rsplit_once('/').filter(|(_, name)| !name.contains(['*', '?', '$', '\\']));
        let marker = name.map(|(_, name)| Marker::Name(account, role, name));
        identity.depend_on(marker.unwrap_or(Marker::NewRoles(account)).id());
    }
    let is_known = identity.feature_level() >= CONTROL_LEVEL;
    let probe = if is_known { Probe::Control } else { Probe::Commands };
    note_unprivileged(identity, entity, (probe, seen), gains);
}

/// Returns a user and the roles that it may reach, each with its lines for
/// [`Probe::is_exceeded_by`]. Returns `None` if the user is privileged.
fn reached_unless_privileged(
    identity: &dyn Reader,
    user: Entity,
    grants: &mut Grants<'_>,
) -> Option<Vec<(Entity, String)>> {
    let (account, mut reached) = (user.account, Vec::new());
    let (mut open, mut seen) = (vec![user], BTreeSet::from([user]));
    while let Some(entity) = open.pop() {
        let (name, patterns) = own_powers(identity, entity, grants)?;
        let roles = assumable_roles(identity, account, entity, &patterns).into_iter();
        open.extend(roles.filter(|role| seen.insert(*role)));
        reached.push((entity, [vec![name.unwrap_or_default()], patterns].concat().join("\n")));
    }
    Some(reached)
}

/// Returns a user's name, and the patterns of the roles that a user or role may assume. Returns
/// `None` if its own policies make it privileged.
fn own_powers(
    identity: &dyn Reader,
    entity @ Entity { account, id }: Entity,
    grants: &mut Grants<'_>,
) -> Option<(Option<String>, Vec<String>)> {
    let layers = layers_with(identity, &caller_of(account, principal_of(id)?), grants)?;
    let name = (id.kind() == Some(UniqueIdKind::User)).then(|| identity.face(entity).name);
    let (patterns, own_account) = (role_patterns(&layers), format!("arn:aws:iam::{account}:"));
    let is_privileged = allows(&layers)
        .any(|it| Probe::Control.finds_power(&identity.actions().powers, it, name.as_deref()))
        || patterns.iter().any(|pattern| !pattern.starts_with(&own_account));
    (!is_privileged).then_some((name, patterns))
}

/// Returns true if these policies make any holder privileged by themselves.
pub(crate) fn has_powers(powers: &Powers, layers: &Layers) -> bool {
    allows(layers).any(|statement| Probe::Control.finds_power(powers, statement, Some("${holder}")))
}

fn has_power(statement: &Statement, powers: &[(String, bool)], user_name: Option<&str>) -> bool {
    let mut keys = Context::new();
    keys.insert_many("aws:username", user_name);
    let mut patterns = patterns(statement, &keys);
    // None of the powers has a device as its resource.
    patterns.retain(|pattern| {
        let kind = pattern.split_once('/').and_then(|(start, _)| start.rsplit(':').next());
        !matches!(kind, Some("mfa" | "sms-mfa" | "u2f"))
    });
    let is_own = |pattern: &String| {
        let name = pattern.rsplit_once('/').map(|(_, name)| name);
        pattern.contains(":user/") && user_name.is_some() && name == user_name
    };
    let reaches_others = !patterns.iter().all(is_own);
    let mut powers = powers.iter().filter(|(_, on_itself)| *on_itself || reaches_others);
    !patterns.is_empty() && powers.any(|(action, _)| statement.is_about(action))
}

fn allows(layers: &Layers) -> impl Iterator<Item = &Statement> {
    let documents = layers.identity.iter().flat_map(|source| &source.alternatives);
    documents.flat_map(|it| it.statements()).filter(|it| it.effect() == Effect::Allow)
}

/// Returns a statement's resource patterns, without those that belong to an application's service.
fn patterns(statement: &Statement, keys: &Context) -> Vec<String> {
    if statement.excepts_resources() {
        return vec!["*".to_owned()];
    }
    let mut patterns = statement.resource_patterns(keys);
    patterns.retain(|pattern| {
        let service = pattern.strip_prefix("arn:aws:").and_then(|rest| rest.split(':').next());
        service.is_none_or(|service| {
            service.contains(['*', '?'])
                || ["iam", "organizations", "sts", "writ"].contains(&service)
        })
    });
    patterns
}
