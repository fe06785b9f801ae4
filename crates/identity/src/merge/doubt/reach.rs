//! The groups, policies and documents that can apply to a principal, in any order of the calls.
//!
//! **Invariants.** The results may list too much. They only decide whether a recheck runs.

use std::{collections::BTreeSet, sync::Arc};

use crdt::{State, Value};
use model::{Key, KeyRef, UniqueId, UniqueIdKind};
use wire::{Message as _, transaction::Meta, v1};

use super::{Doubts, Unsettled, documents::Documents, watch::Watch};
use crate::{
    authz::summary::Summary,
    iam::{policy::aws::AwsPolicy, timed::is_grant_write},
    organizations::organization::whole,
    state::{
        entity::Entity,
        field::{
            self, ATTACHMENT, AWS_POLICY, BOUNDARY, GUARD_RAIL, GUARD_RAIL_EDGE, INLINE_POLICY,
            Kind, POLICY_VERSION,
        },
    },
};

impl Doubts {
    /// Returns the groups and policies that a holder's links lead to, or have lately led to.
    pub(crate) fn reach(&self, state: &State<Meta>, holder: Entity) -> BTreeSet<UniqueId> {
        let links = field::tenures().map(|link| link.tag()).chain([BOUNDARY.tag()]);
        let links = links.flat_map(|tag| slots(state, holder, tag));
        let mut all: BTreeSet<_> = links.flat_map(|key| self.targets(state, &key)).collect();
        let groups = all.iter().filter(|id| id.kind() == Some(UniqueIdKind::Group));
        let attached =
            groups.flat_map(|&id| slots(state, Entity { id, ..holder }, ATTACHMENT.tag()));
        let attached: Vec<_> = attached.flat_map(|key| self.targets(state, &key)).collect();
        all.extend(attached);
        all
    }

    /// Returns the entities that a slot can link to.
    pub(super) fn targets(&self, state: &State<Meta>, key: &[u8]) -> Vec<UniqueId> {
        let Ok(KeyRef { tag, qualifier, .. }) = KeyRef::from_bytes(key) else { return Vec::new() };
        if tag == BOUNDARY.tag() {
            let id = |value: &Value| v1::Text::decode(&**value).ok()?.text.parse().ok();
            self.all_values(state, key).filter_map(id).collect()
        } else if field::rules(tag).can_end() {
            qualifier.parse().into_iter().collect()
        } else {
            Vec::new()
        }
    }

    /// Returns false if a change of a slot cannot refuse any of a principal's recent actions. `new`
    /// is the transaction that wrote the slot, unless an earlier write became doubted.
    pub(super) fn can_sway(
        &self,
        (state, documents): (&State<Meta>, &Documents<'_>),
        watch: &Watch,
        key: &[u8],
        new: Option<&Unsettled>,
    ) -> bool {
        let Ok(KeyRef { account, id, tag, qualifier }) = KeyRef::from_bytes(key) else {
            return true;
        };
        let of_entity = |id: UniqueId| {
            let inline = slots(state, Entity { account: watch.account, id }, INLINE_POLICY.tag());
            let managed =
                [POLICY_VERSION.key(watch.account, id), AWS_POLICY.key(watch.management, id)];
            inline.into_iter().chain(managed)
        };
        let is_contested = |id: &UniqueId| self.watches.rivalled.of(*id).next().is_some();
        let row = field::rules(tag);
        let is_link = row.can_end() || row.kind == Kind::ScpEdge;
        let (mut behind, mut entities) = (Vec::new(), Vec::new());
        if tag == GUARD_RAIL_EDGE.tag() {
            behind.push(GUARD_RAIL.key_of(account, whole(), qualifier));
        } else if is_link {
            let reach = |id| self.reach(state, Entity { account, id }).into_iter().chain([id]);
            entities.extend(self.targets(state, key).into_iter().flat_map(reach));
        } else if row.kind == Kind::Version {
            entities.push(id);
        } else if row.document().is_some() {
            behind.push(key.into());
        } else {
            return true;
        }
        if entities.iter().chain([&id]).any(is_contested) {
            return true;
        }
        behind.extend(entities.iter().copied().flat_map(of_entity));
        let own = state
            .get(key)
            .iter()
            .find(|it| new.is_some_and(|new| Arc::ptr_eq(&new.meta, &it.meta)));
        let written = own.and_then(|sibling| sibling.value.as_ref());
        watch.actions.iter().any(|action| {
            let built_in = entities.iter().filter_map(|id| AwsPolicy::of(*id)?.built_in());
            let built_in =
                built_in.map(|policy| Summary::of(documents.powers, &policy.parsed, action));
            let stored = behind.iter().map(|key| documents.summary((self, state), key, action));
            let all = stored.chain(built_in).fold(Summary::default(), Summary::and);
            // A permanent link takes no `Allow` away, nor does a document that allows everything.
            let keeps =
                written.is_some_and(|it| if is_link { it.is_empty() } else { !all.may_omit });
            all.may_deny || all.may_allow && !keeps
        })
    }

    /// Returns true if a slot holds a grant, or has lately held one.
    pub(crate) fn had_grant(&self, state: &State<Meta>, key: &[u8]) -> bool {
        field::of(key).can_end()
            && self.all_values(state, key).any(|value| is_grant_write(key, Some(value)))
    }

    /// Returns the present and the overwritten values of a slot. They may repeat.
    pub(crate) fn all_values<'a>(
        &'a self,
        state: &'a State<Meta>,
        key: &[u8],
    ) -> impl Iterator<Item = &'a Value> + use<'a> {
        let present = state.get(key).iter().filter_map(|sibling| sibling.value.as_ref());
        present.chain(self.gone_values(key))
    }
}

/// Returns the keys of an entity's slots with one tag.
pub(super) fn slots(
    state: &State<Meta>,
    Entity { account, id }: Entity,
    tag: u16,
) -> Vec<Box<[u8]>> {
    state.range(&Key::field_prefix(account, id, tag)).map(|(key, _)| key).collect()
}
