//! Claims the markers of the items that a call removes, so that it also reaches their namesakes.
//!
//! **Invariants.** Each claim names the entity that the call found. A concurrent change of that
//! entity meets the removal in a slot, so the claim spares it.

use crdt::Write;
use model::{KeyRef, Timestamp, UniqueId};

use super::{After, MEMBERS_MAX};
use crate::{
    facts::{fact::Fact, keys::fact_key},
    iam::{
        inline,
        timed::{has_ended, may_be_permanent},
    },
    merge::missed::marker::{self, Address, Item},
    state::{
        field::{self, Addressed, HEAD, MEMBERS_REPLACED, MEMBERSHIP, USER_DISABLED},
        read::read,
    },
};

impl After<'_> {
    pub(super) fn claim_all(&mut self, now: Timestamp) {
        let writes = self.writes;
        let is_member =
            |it: &&Write| it.value.is_none() && field::of(&it.key).tag == MEMBERSHIP.tag();
        let is_bulk = writes.iter().filter(is_member).count() > MEMBERS_MAX;
        self.members = 0;
        writes.iter().for_each(|write| _ = self.claim_write(write, (now, is_bulk)));
    }

    fn claim_write(
        &mut self,
        Write { key, value }: &Write,
        (now, is_bulk): (Timestamp, bool),
    ) -> Option<()> {
        let row = field::of(key);
        let disables = row.tag == USER_DISABLED.tag() && value.is_some();
        let addressed = row.addressed().filter(|_| value.is_none());
        let addressed = addressed.or(disables.then_some(Addressed::AsEntity))?;
        let KeyRef { id, tag, qualifier, .. } = KeyRef::from_bytes(key).ok()?;
        self.identity.may_exist(self.entity(id)).then_some(())?;
        match addressed {
            Addressed::AsEntity => {
                let item = if self.is_linked(id) { Item::linked_role() } else { Item::entity() };
                self.claim_by_name(id, &item);
            }
            // The claim of a deleted entity covers its parts.
            _ if self.is_deleted(id) => {}
            Addressed::AsNamed => {
                let mut sides = self.identity.slot(key).iter();
                if !sides.any(|it| inline::is_hold(key, it.value.as_deref())) {
                    self.claim_by_name(id, &Item { tag, name: qualifier.to_owned() });
                }
            }
            Addressed::AsLink => self.claim_link(key, (now, is_bulk))?,
            // No other item ever gets the id of one of these.
            Addressed::AsRename
            | Addressed::AsVersion
            | Addressed::AsCredential
            | Addressed::AsAccessKey
            | Addressed::AsDevice
            | Addressed::AsApproval => {}
        }
        Some(())
    }

    fn claim_link(&mut self, key: &[u8], (now, is_bulk): (Timestamp, bool)) -> Option<()> {
        let KeyRef { id, tag, qualifier, .. } = KeyRef::from_bytes(key).ok()?;
        let (other, is_member) = (qualifier.parse().ok()?, tag == MEMBERSHIP.tag());
        let (owner, target) = if is_member { (other, id) } else { (id, other) };
        let link = read(self.identity.slot(key));
        let can_end = field::rules(tag).can_end() && link.is_possible();
        if self.is_deleted(other) || can_end && has_ended(&link, now) {
            return None;
        }
        if is_member && is_bulk {
            // The markers of so many members would not fit into the transaction.
            if self.markers.insert(MEMBERS_REPLACED.key(self.account, owner)) {
                self.claim_by_name(owner, &Item::entity());
            }
            return Some(());
        }
        for item in self.links(tag, target) {
            let item = if can_end && !may_be_permanent(&link) { item.grant() } else { item };
            self.claim_by_name(owner, &item);
            self.claim(&Address::Id(owner), &item, target);
        }
        if is_member {
            self.claim_by_name(owner, &Item::many_members());
            self.claim(&Address::Id(owner), &Item::replaced_members(), target);
        }
        Some(())
    }

    fn claim_by_name(&mut self, owner: UniqueId, item: &Item) {
        let Some(kind) = owner.kind() else { return };
        for name in self.names(owner) {
            self.claim(&Address::Name(kind, name), item, owner);
        }
    }

    fn claim(&mut self, address: &Address, item: &Item, found: UniqueId) {
        let (account, root) = (self.account, UniqueId::root(self.account));
        let text = format!("{} {found}", marker::hash(account, address, item));
        let facts = [Fact::Misses(&text), Fact::WhileValid];
        self.markers.extend(facts.map(|fact| fact_key(account, root, fact)));
    }

    fn is_deleted(&self, id: UniqueId) -> bool {
        let key = HEAD.key(self.account, id);
        let at = self.writes.binary_search_by(|write| write.key.cmp(&key)).ok();
        at.and_then(|at| self.writes.get(at)).is_some_and(|write| write.value.is_none())
    }
}
