//! Who last tried to use which service, and for what. A use is an attempt, allowed or denied: a
//! call of Writ's own API, or a check that an enforcement point asked for.
//!
//! **Invariants.** A node notes uses by its own right, and seldom: what is known of an action may
//! be as old as `NOTED_EVERY_MS`. Nothing is merged but by taking the last of each action; that a
//! principal was deleted meanwhile stands. Of a principal at most `SERVICES_MAX` services and
//! `KNOWN_ACTIONS_MAX` actions are known, of a service at most `ACTIONS_MAX`: the last ones.
//!
//! **Must not know:** who sees uses, what a report tells of them.

use std::collections::BTreeMap;

use model::{AccountId, Credential, Timestamp, UniqueId, UniqueIdKind, fold};
use wire::v1;

use crate::{
    Ctx, Error, Outcome, Reader, Reply,
    call::writes::Writes,
    state::{
        entity::Entity,
        field::{ACCOUNT_ACCESS, HEAD, SERVICE_ACCESS},
    },
};

/// How old the use that is known of an action has to be before the next is noted: four hours. AWS
/// tells of a use within as much.
const NOTED_EVERY_MS: u64 = 4 * 3_600_000;
/// AWS: uses are told for 400 days.
const TRACKED_MS: u64 = 400 * 86_400_000;
/// Services of a principal, and of an account.
pub const SERVICES_MAX: usize = 100;
/// Actions of a service that a principal used.
pub const ACTIONS_MAX: usize = 60;
/// Actions of all services that a principal used: whoever asks for checks names them.
pub const KNOWN_ACTIONS_MAX: usize = 400;
/// Uses in one transaction.
pub const USES_MAX: usize = 32;
/// The longest namespace. AWS: `serviceNamespaceType`.
const NAMESPACE_BYTES_MAX: usize = 64;
/// The longest name of an action.
const NAME_BYTES_MAX: usize = 128;

/// An attempt to use a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceUse {
    /// Who: a user, a role or the root user.
    pub principal: UniqueId,
    /// `service:Action`.
    pub action: String,
    /// The region; empty if it is not known.
    pub region: String,
    /// When.
    pub at: Timestamp,
}

/// Writ's own: a node notes uses by principals of the caller's account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoteServiceUses {
    /// The uses, at most [`USES_MAX`].
    pub uses: Vec<ServiceUse>,
}

/// When and where something was last used.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LastUse {
    /// When.
    pub at: Timestamp,
    /// In which region; empty if it is not known.
    pub region: String,
}

/// The last use of each action of a service, by its folded name, with the name as it was given.
pub(crate) type Actions = BTreeMap<String, (String, LastUse)>;

/// The namespace, in lower case, and the name of an action, if it is one that may be noted.
fn split(action: &str) -> Option<(String, &str)> {
    let (namespace, name) = action.split_once(':')?;
    let word = |text: &str, max: usize| {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        (1..=max).contains(&text.len()) && text.bytes().all(fits)
    };
    let fits = word(namespace, NAMESPACE_BYTES_MAX) && word(name, NAME_BYTES_MAX);
    fits.then(|| (fold(namespace), name))
}

fn actions(all: &[v1::ServiceUses]) -> Actions {
    let mut actions = Actions::new();
    for used in all.iter().flat_map(|access| &access.actions) {
        let v1::ActionUse { name, used_ms, region } = used.clone();
        let last = LastUse { at: Timestamp::from_ms(used_ms), region };
        add(&mut actions, name, last);
    }
    actions
}

fn add(actions: &mut Actions, name: String, last: LastUse) {
    let known = actions.entry(fold(&name)).or_insert_with(|| (name.clone(), last.clone()));
    if known.1 < last {
        *known = (name, last);
    }
}

/// What is known of a principal's uses, by namespace.
pub(crate) fn of(identity: &dyn Reader, principal: Entity) -> BTreeMap<String, Actions> {
    let all = identity.narrow_all(&SERVICE_ACCESS, principal).into_iter();
    all.map(|(namespace, read)| (namespace.into(), actions(&read))).collect()
}

/// A principal's last use of a service, within the time that is told of.
pub(crate) fn last(actions: &Actions, now: Timestamp) -> Option<&LastUse> {
    let all = actions.values().map(|(_, last)| last);
    all.filter(|last| is_tracked(last, now)).max()
}

/// Whether a use is told of.
pub(crate) fn is_tracked(last: &LastUse, now: Timestamp) -> bool {
    now.ms().saturating_sub(last.at.ms()) <= TRACKED_MS
}

/// A principal's last use of any service.
pub(crate) fn last_of(identity: &dyn Reader, principal: Entity, now: Timestamp) -> Option<LastUse> {
    of(identity, principal).values().filter_map(|actions| last(actions, now)).max().cloned()
}

/// Whether a use is to be noted. One that a wrong clock has put far ahead is no reason not to.
fn is_due_after(actions: &Actions, name: &str, at: Timestamp) -> bool {
    let known = actions.get(&fold(name));
    known.is_none_or(|(_, last)| last.at.ms().abs_diff(at.ms()) >= NOTED_EVERY_MS)
}

/// Whether a use is to be noted.
pub fn is_due(identity: &dyn Reader, account: AccountId, used: &ServiceUse) -> bool {
    let Some((namespace, name)) = split(&used.action) else { return false };
    let principal = Entity { account, id: used.principal };
    let known = identity.narrow_of(&SERVICE_ACCESS, principal, &namespace);
    exists(identity, principal) && is_due_after(&actions(&known), name, used.at)
}

/// Whether there is somebody to note uses of. A root user has no head.
fn exists(identity: &dyn Reader, principal: Entity) -> bool {
    match principal.id.kind() {
        Some(UniqueIdKind::Root) => principal.id == UniqueId::root(principal.account),
        Some(UniqueIdKind::User | UniqueIdKind::Role) => {
            identity.narrow(&HEAD, principal).is_some()
        }
        Some(_) | None => false,
    }
}

pub(crate) fn note(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    NoteServiceUses { uses }: &NoteServiceUses,
) -> Result<Outcome, Error> {
    let Credential::Node(_) = ctx.caller.credential else {
        let message = "Only nodes record service usage".to_owned();
        return Err(Error::AccessDenied { message: message.into() });
    };
    let account = ctx.caller.account;
    let mut noted: BTreeMap<UniqueId, BTreeMap<String, Actions>> = BTreeMap::new();
    for used in uses.iter().take(USES_MAX).filter(|used| is_due(identity, account, used)) {
        let Some((namespace, name)) = split(&used.action) else { continue };
        let principal = Entity { account, id: used.principal };
        let services = noted.entry(used.principal).or_default();
        let known = services.entry(namespace).or_insert_with_key(|namespace| {
            actions(&identity.narrow_of(&SERVICE_ACCESS, principal, namespace))
        });
        let last = LastUse { at: used.at.min(ctx.now), region: used.region.clone() };
        known.insert(fold(name), (name.to_owned(), last));
    }
    let mut writes = Writes::new(account);
    note_for_account(identity, &mut writes, account, noted.values());
    for (id, services) in noted {
        let known = of(identity, Entity { account, id });
        let others = known.iter().filter(|(namespace, _)| !services.contains_key(*namespace));
        let others = others.map(|(name, actions)| (last_ever(actions), name, actions.len()));
        let actions = services.values().map(|actions| actions.len().min(ACTIONS_MAX)).sum();
        for namespace in too_many(others, services.len(), actions) {
            writes.remove_of(&SERVICE_ACCESS, id, namespace);
        }
        for (namespace, actions) in services {
            writes.put_of(&SERVICE_ACCESS, id, &namespace, &message(actions));
        }
    }
    Ok(Outcome::written(writes, Reply::Done))
}

/// Notes that somebody of an account used services, so that a report on accounts need not go
/// through all their users.
fn note_for_account<'a>(
    identity: &dyn Reader,
    writes: &mut Writes,
    account: AccountId,
    noted: impl Iterator<Item = &'a BTreeMap<String, Actions>>,
) {
    let known = of_account(identity, account);
    let mut due: BTreeMap<&String, &LastUse> = BTreeMap::new();
    for (namespace, actions) in noted.flatten() {
        let Some(last) = last_ever(actions) else { continue };
        let is_old = |known: &LastUse| known.at.ms().abs_diff(last.at.ms()) >= NOTED_EVERY_MS;
        if known.get(namespace).is_none_or(is_old) {
            let due = due.entry(namespace).or_insert(last);
            *due = last.max(*due);
        }
    }
    let root = UniqueId::root(account);
    let others = known.iter().filter(|(namespace, _)| !due.contains_key(namespace));
    for namespace in too_many(others.map(|(name, last)| (Some(last), name, 0)), due.len(), 0) {
        writes.remove_of(&ACCOUNT_ACCESS, root, namespace);
    }
    for (namespace, LastUse { at, region }) in due {
        let used = v1::ActionUse { name: String::new(), used_ms: at.ms(), region: region.clone() };
        writes.put_of(&ACCOUNT_ACCESS, root, namespace, &used);
    }
}

/// The last use of each service by anybody of an account.
pub(crate) fn of_account(identity: &dyn Reader, account: AccountId) -> BTreeMap<String, LastUse> {
    let root = Entity { account, id: UniqueId::root(account) };
    let last =
        |used: v1::ActionUse| LastUse { at: Timestamp::from_ms(used.used_ms), region: used.region };
    let all = identity.narrow_all(&ACCOUNT_ACCESS, root).into_iter();
    all.filter_map(|(namespace, used)| Some((namespace.into(), last(used?)))).collect()
}

fn last_ever(actions: &Actions) -> Option<&LastUse> {
    actions.values().map(|(_, last)| last).max()
}

/// Which of `others` have to go for so many services and actions to come: those that were not used
/// for longest. Each has its last use, its namespace and how many actions are known of it.
fn too_many<'a>(
    others: impl Iterator<Item = (Option<&'a LastUse>, &'a String, usize)>,
    mut services: usize,
    mut actions: usize,
) -> Vec<&'a String> {
    let mut others: Vec<_> = others.collect();
    others.sort();
    let is_over = |(_, namespace, known): (_, &'a String, usize)| {
        (services, actions) = (services + 1, actions + known);
        (services > SERVICES_MAX || actions > KNOWN_ACTIONS_MAX).then_some(namespace)
    };
    others.into_iter().rev().filter_map(is_over).collect()
}

/// The last actions that there is room for.
fn message(actions: Actions) -> v1::ServiceUses {
    let mut actions: Vec<(String, LastUse)> = actions.into_values().collect();
    actions.sort_by(|(_, one), (_, other)| other.cmp(one));
    actions.truncate(ACTIONS_MAX);
    let one = |(name, LastUse { at, region })| v1::ActionUse { name, used_ms: at.ms(), region };
    v1::ServiceUses { actions: actions.into_iter().map(one).collect() }
}
