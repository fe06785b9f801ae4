//! Describes the access that a group gives its members, also through roles.
//!
//! **Invariants.** It ignores conditions, denies and boundaries, so it can show too much. It reads
//! the roles of one account, and no resource policy.

use model::{Timestamp, UniqueIdKind, fold};
use policy::{
    Context, Effect, Grant, Layers, Principal, Source, SourceLabel, Statement, analysis::matcher,
    facts, grants,
};
use wire::v1;

use crate::{
    Reader,
    authz::{
        effective::group_layers,
        privileged::{has_powers, role_patterns},
    },
    state::entity::Entity,
    sts::trust_policy::TrustPolicy,
};

const ROLES_MAX: usize = 20;
const ROWS_MAX: usize = 100;

pub(super) struct GroupAccess {
    /// The group, and then each role.
    pub(super) holders: Vec<(Entity, Layers)>,
    /// The user's other policies that test the membership.
    testing: Layers,
    has_more_roles: bool,
}

impl GroupAccess {
    /// Follows the roles that `user` could assume as a member, and those that they could assume.
    /// `own` has the user's policies.
    pub(super) fn of(
        identity: &dyn Reader,
        (user, own): (Entity, &Layers),
        group: Entity,
        now: Timestamp,
    ) -> Self {
        let mut holders = vec![(group, group_layers(identity, group, now))];
        for at in 0.. {
            let Some((holder, layers)) = holders.get(at).filter(|_| holders.len() <= ROLES_MAX)
            else {
                break;
            };
            let (caller, patterns) = (if at == 0 { user } else { *holder }, role_patterns(layers));
            let patterns = Vec::from_iter(patterns.iter().map(|it| matcher(it)));
            let admits = |role: &Entity| {
                let is_allowed = patterns.iter().any(|it| it(identity.face(*role).arn.as_str()));
                // A role that names the user needs no group.
                (is_allowed || at > 0) && trusts(identity, *role, caller, is_allowed)
            };
            let roles = identity.index().heads(group.account, UniqueIdKind::Role);
            let roles = roles
                .take_while(|_| at > 0 || !patterns.is_empty())
                .map(|id| Entity { id, ..group });
            let roles = roles.filter(|role| holders.iter().all(|it| it.0 != *role)).filter(admits);
            let roles = Vec::from_iter(roles.take(ROLES_MAX + 1));
            holders.extend(roles.into_iter().map(|it| (it, group_layers(identity, it, now))));
        }
        let names = [identity.face(group).name, group.id.to_string()];
        let testing = own.sources().filter(|it| statements(it).any(|it| tests_group(it, &names)));
        let testing = Layers { identity: testing.cloned().collect(), ..Layers::default() };
        Self { has_more_roles: holders.len() > ROLES_MAX, holders, testing }
    }

    /// Returns true if the end of the membership may lift a `Deny`.
    pub(super) fn limits(&self) -> bool {
        let is_deny = |it: &Statement| it.effect() == Effect::Deny;
        let own = self.holders.iter().take(1).flat_map(|(_, layers)| &layers.identity);
        let mut testing = self.testing.identity.iter().flat_map(statements);
        own.flat_map(statements).any(is_deny)
            || testing.any(|it| is_deny(it) && it.read_keys().any(facts::is_of_groups))
    }

    pub(super) fn summary(&self, identity: &dyn Reader) -> v1::RequestableGroup {
        let mut names = self.holders.iter().map(|(holder, _)| identity.face(*holder).name);
        let own = self.holders.iter().take(1).flat_map(|(_, layers)| &layers.identity);
        v1::RequestableGroup {
            name: names.next().unwrap_or_default(),
            roles: names.collect(),
            policies: own
                .chain(&self.testing.identity)
                .map(|source| name_of(&source.label))
                .collect(),
            is_privileged: self
                .holders
                .iter()
                .any(|(_, layers)| has_powers(&identity.actions().powers, layers)),
        }
    }

    /// Returns a row for each `Allow`, and whether the list is cut off.
    pub(super) fn rows(&self, identity: &dyn Reader) -> (Vec<v1::RequestedAccess>, bool) {
        let list = |all_but, patterns: &[String]| {
            format!("{}{}", if all_but { "all but " } else { "" }, patterns.join(", "))
        };
        let mut rows = Vec::new();
        let all = |layers| grants(layers, &Context::new()).into_values().flatten();
        let reads_groups =
            |it: &Grant| it.condition_keys.iter().any(|key| facts::is_of_groups(&fold(key)));
        for (at, (holder, layers)) in self.holders.iter().enumerate() {
            let role = if at > 0 { identity.face(*holder).arn.to_string() } else { String::new() };
            let tested = (at == 0).then(|| all(&self.testing).filter(reads_groups));
            for grant in all(layers).chain(tested.into_iter().flatten()) {
                let row = v1::RequestedAccess {
                    role: role.clone(),
                    policy: name_of(&grant.statement.label),
                    actions: list(grant.all_actions_but, &grant.actions),
                    resources: list(grant.all_resources_but, &grant.resources),
                    has_conditions: !grant.condition_keys.is_empty(),
                };
                if rows.len() == ROWS_MAX {
                    return (rows, true);
                }
                rows.extend((!rows.contains(&row)).then_some(row));
            }
        }
        // The membership may also lift a `Deny`, or meet a boundary.
        for policy in self.testing.identity.iter().map(|it| name_of(&it.label)) {
            if rows.iter().all(|row| row.policy != policy) {
                rows.push(v1::RequestedAccess {
                    policy,
                    has_conditions: true,
                    ..Default::default()
                });
            }
        }
        (rows, self.has_more_roles)
    }
}

fn statements(source: &Source) -> impl Iterator<Item = &Statement> {
    source.alternatives.iter().flat_map(|it| it.statements())
}

/// `names` has a group's name and its id.
fn tests_group(statement: &Statement, names: &[String]) -> bool {
    let no_keys = Context::new();
    let mut values = statement.tested_values(&no_keys).filter(|it| facts::is_of_groups(it.0));
    statement.variable_keys().any(facts::is_of_groups)
        || statement.read_keys().any(facts::is_of_groups)
            && values.any(|(_, value)| names.iter().any(|it| matcher(&fold(&value))(&fold(it))))
}

/// Returns true if an `Allow` of a role names the caller, or with `is_allowed` its account.
fn trusts(identity: &dyn Reader, role: Entity, caller: Entity, is_allowed: bool) -> bool {
    let Some(TrustPolicy { alternatives, bindings }) = TrustPolicy::of(identity, role) else {
        return false;
    };
    let open = [Principal::Anyone, Principal::Account(role.account)];
    let allows = alternatives
        .iter()
        .flat_map(|it| it.statements())
        .filter(|it| it.effect() == Effect::Allow);
    let mut named = allows.flat_map(|it| it.principals());
    named.any(|it| is_allowed && open.contains(it) || *it == Principal::UniqueId(caller.id))
        || bindings.iter().any(|(_, id)| *id == caller.id)
}

fn name_of(label: &SourceLabel) -> String {
    match label {
        SourceLabel::Managed { arn } => arn.rsplit('/').next().unwrap_or_default().to_owned(),
        SourceLabel::Inline { name, .. } | SourceLabel::Input { name } => name.clone(),
        SourceLabel::Session | SourceLabel::Trust | SourceLabel::Resource => String::new(),
    }
}
