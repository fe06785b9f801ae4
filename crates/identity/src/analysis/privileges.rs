//! The users whose `writ:UserIsPrivileged` a change alters, and the principals that test it.

use std::collections::BTreeSet;

use model::{AccountId, UniqueId, UniqueIdKind};
use policy::ContextValue;

use super::{
    impact::{Relabeled, readers},
    subject::resource_keys,
};
use crate::{
    Reader,
    authz::privileged::{KEY, derived},
    state::entity::Entity,
};

/// The most entities that one page copies for the key.
const COPIED_MAX: usize = 5_000;
/// The most pairs of a user and a role that it tests.
const PAIRS_MAX: usize = 1_000_000;

/// The entities that a comparison of the key needs.
#[derive(Debug, Default)]
pub(super) struct Privileges {
    users: Vec<Entity>,
    roles: Vec<Entity>,
    pub(super) readers: Vec<Entity>,
    /// The account is over a limit, and the lists are empty.
    pub(super) is_undecided: bool,
}

impl Privileges {
    /// `states` have the `principals`. Returns `None` if their change matters to no policy.
    pub(super) fn of(
        original: &dyn Reader,
        states: [&dyn Reader; 2],
        (account, principals): (AccountId, &BTreeSet<UniqueId>),
    ) -> Option<Self> {
        let own = |id| Entity { account, id };
        let all = |kind| Vec::from_iter(original.index().heads(account, kind).map(own));
        let changed = principals.iter().copied().map(own);
        let mut users = Vec::from_iter(changed.filter(|it| derived::may_differ(states, *it)));
        users.first()?;
        let readers = readers(original, account, &derived::is_read_by);
        let readers = Vec::from_iter(readers.into_iter().map(own));
        readers.first()?;
        if users.iter().any(|it| it.id.kind() == Some(UniqueIdKind::Role)) {
            users = all(UniqueIdKind::User);
        }
        let copy = Self { users, roles: all(UniqueIdKind::Role), readers, is_undecided: false };
        let fits = copy.entities().count() <= COPIED_MAX
            && copy.users.len() * copy.roles.len() <= PAIRS_MAX;
        Some(if fits { copy } else { Self { is_undecided: true, ..Self::default() } })
    }

    pub(super) fn entities(&self) -> impl Iterator<Item = Entity> {
        [&self.users, &self.roles, &self.readers].into_iter().flatten().copied()
    }

    /// `states` have the [`Self::entities`].
    pub(super) fn changes(&self, states: [&dyn Reader; 2]) -> impl Iterator<Item = Relabeled> {
        let users =
            self.users.iter().filter(move |user| states.iter().all(|it| it.may_exist(**user)));
        users.flat_map(move |&entity| {
            derived::changes(states, entity).into_iter().map(move |(values, is_later)| {
                let ([before, after], [old, new]) = (states, values);
                let sides = [(before, old), (after, new)].map(|(state, value)| {
                    let mut keys = resource_keys(state, entity);
                    keys.push((KEY.to_owned(), ContextValue::Known(vec![value.to_string()])));
                    (state.face(entity).arn, keys)
                });
                Relabeled { entity, sides, keys: BTreeSet::from([KEY.to_owned()]), is_later }
            })
        })
    }
}
