//! Finds the entities and the entries that a step reads, so that a preview of access can copy them.

use std::collections::BTreeSet;

use model::{AccountId, UniqueId};
use wire::{Message as _, v1};

use crate::{
    Merged,
    recycle_bin::entries::{Bin, any_member},
    state::{
        entity::Entity,
        field::TRUST_POLICY,
        index::bin_topics::{Topic, name_in},
    },
};

/// Follows the removed links, the trust and the successors of the entity with this former id.
pub(crate) fn of(identity: &dyn Merged, account: AccountId, id: UniqueId) -> Vec<Entity> {
    let (bin, mut found, mut next) = (Bin::new(identity, account), BTreeSet::new(), vec![id]);
    while let Some(id) = next.pop() {
        if !found.insert(id) {
            continue;
        }
        next.extend(bin.successor(id));
        let namesake = id.kind().and_then(|it| identity.find(account, it, name_in(&bin.arn(id))));
        next.extend(namesake.map(|entity| entity.id));
        for (other, entry) in bin.former_holders(id) {
            next.extend((!entry.is_deletion()).then_some(other));
        }
        for entry in bin.entries(Topic::Holder, id.as_str()) {
            let own = entry.stored.parts.iter().filter(|part| part.holder == id.as_str());
            next.extend(own.flat_map(named_in).filter_map(|id| id.parse::<UniqueId>().ok()));
        }
        let holders = bin.names(id).into_iter().flat_map(|it| [any_member(&it), it]);
        let markers = holders.map(|holder| Topic::Holder.marker(account, &holder));
        let markers = markers.chain([Topic::Life.marker(account, id.as_str())]);
        found.extend(markers.flat_map(|marker| identity.index().sources(account, marker)));
    }
    found.into_iter().map(|id| bin.entity(id)).chain(bin.denying_roles(id)).collect()
}

fn named_in(part: &v1::BinPart) -> impl Iterator<Item = String> {
    let trust = part.value.as_deref().filter(|_| part.tag == u32::from(TRUST_POLICY.tag()));
    let trust = trust.and_then(|value| v1::Document::decode(value).ok()).unwrap_or_default();
    trust.bindings.into_iter().map(|binding| binding.unique_id).chain([part.target.clone()])
}
