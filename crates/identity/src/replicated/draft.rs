//! A private copy of some entities, on which real commands run and can be undone.
//!
//! **Invariants.** A copied entity reads as it does in the original, conflicts and doubts included.
//! A draft has a data key of its own, so its credentials are valid nowhere else.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crdt::{Dot, Hlc, NodeId, Sibling, State, Value, Write};
use model::{AccountId, Entropy, Key, KeyRef, Timestamp, UniqueId, UniqueIdKind};
use sha2::{Digest as _, Sha256};
use wire::transaction::Meta;

use super::Renamed;
use crate::{
    AccountInfo, Accounts, Caller, Command, Ctx, Error, Identity, KeyRing, Merged, NameKey,
    Outcome, Principal, Reply, RequestContext, authenticate_key,
    authz::{access::caller_of, principal::OPERATOR},
    credentials::api_key::PresentedKey,
    iam::{
        boundary,
        policy::aws::AwsPolicy,
        timed::{self, may_be_lost},
    },
    merge::doubt::Doubts,
    state::{
        entity::Entity,
        field::{self, Preview, Rules},
    },
    sts::trust_policy::TrustPolicy,
};

type Slots = BTreeMap<Box<[u8]>, Vec<Sibling<Meta>>>;

#[derive(Clone, Debug)]
pub(crate) struct Draft {
    pub(crate) identity: Identity,
    pub(crate) now: Timestamp,
    /// The account's root user, which no service control policy limits here.
    pub(crate) operator: Caller,
    accounts: Accounts,
    keys: KeyRing,
    copied: BTreeSet<Entity>,
    /// The copied slots that wait for [`Self::load`].
    pending: Slots,
    /// The slots that each change replaced.
    journal: Vec<Slots>,
}

impl Draft {
    /// Starts a copy with the settings that apply to an account.
    pub(crate) fn of(original: &dyn Merged, (account, now): (AccountId, Timestamp)) -> Self {
        let mut identity =
            Identity::of(State::empty_at(original.state().vector().clone()), Doubts::default());
        let (own, theirs) = (&mut identity.contents, original.contents());
        (own.names, own.organization) = (Arc::clone(&theirs.names), theirs.organization.clone());
        (own.quotas, own.feature_level) = (theirs.quotas.clone(), theirs.feature_level);
        let members = original.organization().into_iter().flat_map(|all| all.accounts());
        let info = |id: &AccountId| (*id, AccountInfo { created: now, alias: None });
        let accounts = Accounts(members.chain([&account]).map(info).collect());
        let operator = Caller { credential: OPERATOR, ..caller_of(account, Principal::Root) };
        let keys = KeyRing::new(vec![(1, [0; 32])], 1);
        let (copied, pending, journal) = Default::default();
        let mut draft = Self { identity, now, operator, accounts, keys, copied, pending, journal };
        let root = Entity { account, id: UniqueId::root(account) };
        draft.copy_fields(original, root, |row| row.tag == field::ACCOUNT_PROPERTY.tag());
        if let Some(all) = original.organization() {
            let is_seen = |id: &&AccountId| [all.management(), **id].contains(&account);
            let places = all.accounts().iter().filter(is_seen).map(|id| UniqueId::root(*id));
            for id in places.chain([all.entity().id]) {
                draft.copy_fields(original, Entity { id, ..all.entity() }, |row| {
                    row.preview == Preview::Bounds
                });
            }
        }
        draft
    }

    /// Copies entities with their groups, policies, credentials and the rivals for their names.
    pub(crate) fn copy(
        &mut self,
        original: &dyn Merged,
        entities: impl IntoIterator<Item = Entity>,
    ) {
        let (mut next, index) = (Vec::from_iter(entities), original.index());
        while let Some(mut entity) = next.pop() {
            if !self.copied.insert(entity) {
                continue;
            }
            if let Some(all) = AwsPolicy::of(entity.id).and(original.organization()) {
                let Entity { account, id } = all.entity();
                let details = field::AWS_POLICY_DETAILS.key_of(account, id, entity.id.as_str());
                self.copy_slots(original, &details);
                entity.account = account;
            }
            let Entity { account, id } = entity;
            self.copy_slots(original, &Key::entity_prefix(account, id));
            let Some(kind) = id.kind() else { continue };
            let links = field::tenures().flat_map(|edge| original.qualifiers_ever(edge, entity));
            let mut linked: Vec<UniqueId> = links.filter_map(|id| id.parse().ok()).collect();
            if matches!(kind, UniqueIdKind::User | UniqueIdKind::Role) {
                let limits = boundary::may_limit(original, entity).into_iter().flatten();
                linked.extend(limits.map(|policy| policy.id()));
                linked.extend(index.sources(account, id).chain(index.devices(account, id)));
            }
            for name in original.read(&field::NAME, entity).may() {
                linked.extend(index.named(&NameKey::new(account, kind, &name.text)));
            }
            linked.extend(crate::recycle_bin::twins::with_entries(original, entity));
            next.extend(linked.into_iter().map(|id| Entity { account, id }));
            let trust = original.document(&field::TRUST_POLICY, entity, "").iter().flatten();
            for (_, id) in TrustPolicy::of_sides(&Vec::from_iter(trust)).bindings {
                let account = index.account_of(id).unwrap_or(account);
                self.copy_name(original, Entity { account, id });
            }
        }
    }

    /// Copies only the name of an entity, which can be in another account.
    pub(crate) fn copy_name(&mut self, original: &dyn Merged, entity: Entity) {
        if !self.copied.contains(&entity) {
            self.copy_fields(original, entity, Rules::identifies);
        }
    }

    /// Undoes all changes, and makes the copied entities readable. This needs no original.
    pub(crate) fn load(&mut self) {
        self.undo(0);
        let pending = std::mem::take(&mut self.pending);
        self.overwrite(pending);
    }

    /// Runs a function in the context of a call. Equal seeds give equal unique ids.
    pub(crate) fn call<T>(
        &self,
        (caller, request, now): (&Caller, &RequestContext, Timestamp),
        seed: &str,
        body: impl FnOnce(&Identity, &Ctx<'_>) -> T,
    ) -> T {
        let (entropy, Self { identity, keys, accounts, .. }) =
            (&Entropy::new(Sha256::digest(seed).into()), self);
        body(identity, &Ctx { now, entropy, caller, request, keys, accounts })
    }

    /// Executes a command, and returns the keys of [`Self::write`] and the reply.
    pub(crate) fn execute(
        &mut self,
        origin: (&Caller, &RequestContext, Timestamp),
        seed: &str,
        command: &Command,
    ) -> Result<(Vec<Key>, Reply), Error> {
        match self.call(origin, seed, |identity, ctx| crate::execute(identity, ctx, command))? {
            Outcome::Write { mut writes, reply } => {
                // The next step of an undelete needs this one's entry. No other entry is read.
                if !matches!(command, Command::Undelete(_)) {
                    writes.retain(|write| Key::tag_of(&write.key) != Some(field::BIN_ENTRY.tag()));
                }
                Ok((self.write(writes), reply))
            }
            Outcome::Control { .. } => Ok((Vec::new(), Reply::Done)),
        }
    }

    /// Moves to a later time, and removes the grants that have ended for good, as a node does.
    pub(crate) fn advance(&mut self, now: Timestamp) {
        self.load();
        self.now = now;
        let origin = (&self.operator.clone(), &RequestContext::default(), now);
        for grant in Vec::from_iter(timed::ended(&self.identity, now)) {
            drop(self.execute(origin, "", &Command::ExpireGrant(grant)));
        }
        self.journal.clear();
    }

    /// Authenticates with the key in a reply, as a node would.
    pub(crate) fn sign_in(&self, reply: &Reply) -> Option<Caller> {
        if let Reply::CreateAccessKey(key) = reply {
            return Some(authenticate_key(&self.identity, &self.keys, key.id.as_str())?.0);
        }
        let (Reply::CreateServiceSpecificCredential(key)
        | Reply::ResetServiceSpecificCredential(key)) = reply
        else {
            return None;
        };
        let valid = PresentedKey::parse(key.secret.expose())?.verify(&self.identity, self.now)?;
        Some(valid.caller().clone())
    }

    /// Applies writes. Returns their keys, except for names and heads that stay as they are.
    pub(crate) fn write(&mut self, mut writes: Vec<Write>) -> Vec<Key> {
        writes.retain(|Write { key, value }| {
            let (row, sides) = (field::of(key), self.identity.contents.state.get(key));
            let is_same = matches!(sides, [only] if only.value == *value);
            !(row.preview == Preview::Omitted || row.identifies() && is_same)
        });
        let keys = writes.iter().filter_map(|write| Key::from_bytes(&write.key).ok()).collect();
        let dot = Dot::new(NodeId(u32::MAX), self.journal.len() as u64 + 1);
        let meta = Arc::new(Meta::new(Hlc::default(), self.operator.author(), ""));
        let slot =
            |Write { key, value }| (key, vec![Sibling { dot, meta: Arc::clone(&meta), value }]);
        let old = |it: &Write| (it.key.clone(), self.identity.contents.state.get(&it.key).to_vec());
        self.journal.push(writes.iter().map(old).collect());
        self.overwrite(writes.into_iter().map(slot).collect());
        keys
    }

    /// Returns the number of changes so far.
    pub(crate) fn position(&self) -> usize {
        self.journal.len()
    }

    /// Undoes the changes after a position.
    pub(crate) fn undo(&mut self, position: usize) {
        let mut oldest = Slots::new();
        oldest.extend(self.journal.drain(position.min(self.position())..).rev().flatten());
        self.overwrite(oldest);
    }

    /// Returns the values that differ from those at a position.
    pub(crate) fn changes_since(&self, position: usize) -> Vec<(KeyRef<'_>, Option<&Value>)> {
        let mut oldest = BTreeMap::new();
        oldest.extend(self.journal.iter().skip(position).rev().flatten());
        let changed = oldest.into_iter().filter_map(|(key, old)| {
            let value = self.identity.contents.state.get(key).first()?.value.as_ref();
            let is_same = old.len() < 2 && old.first().and_then(|it| it.value.as_ref()) == value;
            Some((KeyRef::from_bytes(key).ok().filter(|_| !is_same)?, value))
        });
        changed.collect()
    }

    fn copy_fields(
        &mut self,
        original: &dyn Merged,
        Entity { account, id }: Entity,
        counts: impl Fn(&Rules) -> bool,
    ) {
        for tag in field::tags(counts) {
            self.copy_slots(original, &Key::field_prefix(account, id, tag));
        }
    }

    fn copy_slots(&mut self, original: &dyn Merged, prefix: &[u8]) {
        for (key, sides) in original.slots(prefix) {
            let Ok(KeyRef { account, id, tag, .. }) = KeyRef::from_bytes(&key) else { continue };
            // A draft has no doubts, so a removal that only they record becomes a side.
            let may_be_removed = tag == field::HEAD.tag()
                && (**original).doubts().is_removed_by_name(&**original, Entity { account, id })
                || sides.len() > 1 && may_be_lost(original, &key);
            let removal = sides.last().filter(|_| may_be_removed);
            let removal = removal.map(|last| Sibling { value: None, ..last.clone() });
            if field::rules(tag).preview != Preview::Omitted {
                self.pending.insert(key, sides.iter().cloned().chain(removal).collect());
            }
        }
    }

    fn overwrite(&mut self, slots: Slots) {
        let (identity, mut renamed) = (&mut self.identity, Renamed::default());
        for (key, sides) in slots {
            identity.leave_out([&key], &mut renamed);
            identity.contents.state.replace(&key, sides, &mut |_, _, _| {});
            identity.view_again([key], &mut renamed);
        }
        identity.keep_up_names(renamed);
        // A draft has no conflict inbox.
        while identity.contents.index.next_uncounted().is_some() {}
        identity.contents.index.take_touched();
    }
}
