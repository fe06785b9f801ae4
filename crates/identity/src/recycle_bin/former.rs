//! Answers the questions that revocations ask of the bin.

use std::collections::{BTreeMap, BTreeSet};

use crdt::Dot;
use model::{AccountId, UniqueId};
use policy::Effect;

use super::entries::Bin;
use crate::{
    Merged,
    state::{
        entity::Entity,
        field::{MEMBERSHIP, NAME},
        index::bin_topics::{Topic, by_name},
    },
};

/// Returns true unless a group or policy, deleted or not, has no statement with the effect.
pub(crate) fn may_have(
    identity: &dyn Merged,
    (account, id): (AccountId, UniqueId),
    effect: Effect,
) -> bool {
    Bin::new(identity, account).target_may_have(id, effect)
}

/// Returns an entity's ids before and after each undelete, newest first.
pub(crate) fn all_ids(identity: &dyn Merged, Entity { account, id }: Entity) -> Vec<UniqueId> {
    let bin = Bin::new(identity, account);
    bin.ancestry(bin.latest(id)).collect()
}

/// Returns the bin's entries that delete an entity with this one's name.
pub(crate) fn deletions_of_name(
    identity: &dyn Merged,
    entity @ Entity { account, id }: Entity,
) -> impl Iterator<Item = UniqueId> {
    let name = id.kind().map(|kind| by_name(kind, &identity.face(entity).name));
    let topic = name.map(|name| Topic::Life.marker(account, &name));
    topic.into_iter().flat_map(move |topic| identity.index().sources(account, topic))
}

/// Returns true if a missed removal named this entity as a whole.
pub(crate) fn names_entity(
    identity: &dyn Merged,
    removal: &Dot,
    Entity { account, id }: Entity,
) -> bool {
    let bin = Bin::new(identity, account);
    let mut entries = bin.addresses(id).into_iter().flat_map(|it| bin.entries(Topic::Holder, &it));
    entries.any(|entry| {
        entry.dot == *removal && entry.stored.parts.iter().any(|it| it.tag == u32::from(NAME.tag()))
    })
}

/// Returns the unlisted users that an undelete, or an undo of another author's calls, could make
/// permanent members of a group again.
/// Returns `None` for a group that the node has never had.
pub(crate) fn former_members(
    identity: &dyn Merged,
    (group, author): (Entity, UniqueId),
    listed: &BTreeSet<UniqueId>,
) -> Option<Vec<UniqueId>> {
    let bin = Bin::new(identity, group.account);
    let is_known = identity.may_exist(group) || bin.deletion(group.id).is_some();
    is_known.then_some(())?;
    let mut entries = Vec::from_iter(bin.ancestry(group.id).flat_map(|id| {
        bin.entries(Topic::Target, id.as_str()).into_iter().map(move |entry| (id, entry))
    }));
    entries.sort_by_key(|(_, entry)| entry.rank());
    let mut open = BTreeMap::new();
    for (id, entry) in &entries {
        let parts = entry.stored.parts.iter().filter(|part| part.target == id.as_str());
        for (user, part) in parts.filter_map(|it| Some((it.holder.parse::<UniqueId>().ok()?, it))) {
            if part.value.as_ref().is_some_and(Vec::is_empty) {
                open.insert(user, (*id, entry.author));
                continue;
            }
            let deletions =
                Vec::from_iter([user, *id].into_iter().filter_map(|it| bin.deletion(it)));
            // An undo covers all calls of one author.
            let is_repeated =
                deletions.is_empty() && open.get(&user).is_some_and(|it| it.1 == entry.author);
            if part.value.is_some() || !is_repeated && deletions.iter().all(|it| entry.follows(it))
            {
                // It became a grant, has returned, or was revoked after the deletion.
                open.remove(&user);
            }
        }
    }
    open.retain(|user, (former, remover)| {
        (*remover != author
            || [*user, *former].iter().any(|id| !identity.may_exist(bin.entity(*id))))
            && bin.lineage(*user).all(|id| !listed.contains(&id))
            && !identity.read_of(&MEMBERSHIP, bin.entity(*user), group.id.as_str()).is_possible()
    });
    Some(open.into_keys().collect())
}
