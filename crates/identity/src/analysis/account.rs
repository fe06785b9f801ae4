//! A copy of an account's principals, read a page at a time.
//!
//! **Invariants.** Each page sees the state of its own moment, so the copy is not one snapshot.

use model::{AccountId, Timestamp, UniqueId, UniqueIdKind};
use policy::analysis::Requests;

use super::{
    findings::Usage,
    subject::{Subject, fix_resource_keys, scope},
};
use crate::{
    Identity, PRINCIPALS_PER_PAGE_MAX, Reader, authz::ways_in::Opening,
    credentials::login_profile::implied_permission, iam::policy::aws::AwsPolicy, replicated::Draft,
    state::entity::Entity,
};

/// The most users, roles, groups and policies that one copy holds.
pub const PRINCIPALS_MAX: usize = 200_000;

/// The copy.
#[derive(Debug)]
pub struct Account {
    pub(super) id: AccountId,
    pub(super) now: Timestamp,
    /// The IAM and STS calls within the account.
    pub(super) calls: Requests,
    /// True if its principals can be given the actions that control the cluster.
    pub(super) is_first: bool,
    pub(super) principals: Vec<Subject>,
    /// The entities themselves, on which the search for escalations runs commands.
    pub(super) draft: Option<Draft>,
    pub(super) usage: Option<Usage>,
    /// The principal of each rule for visitors, with the rule's services.
    pub(super) visitors: Vec<(Subject, Vec<String>)>,
    /// The principals also get the permissions that their passwords imply.
    pub(super) with_passwords: bool,
    /// The entities that remain, the next one last.
    unread: Vec<UniqueId>,
}

impl Account {
    /// Starts a copy of all principals, groups and policies. `unused_days` adds the usage.
    /// Returns `None` if there are more than [`PRINCIPALS_MAX`].
    pub fn start(
        identity: &Identity,
        (account, now): (AccountId, Timestamp),
        unused_days: Option<u32>,
    ) -> Option<Self> {
        let kinds = [
            UniqueIdKind::User,
            UniqueIdKind::Role,
            UniqueIdKind::Group,
            UniqueIdKind::Policy,
            UniqueIdKind::InstanceProfile,
            UniqueIdKind::SamlProvider,
        ];
        let ids = kinds.into_iter().flat_map(|kind| identity.index().heads(account, kind));
        let shared = AwsPolicy::all(identity).into_iter().filter(|one| one.exists(identity));
        let ids = ids.chain(shared.map(AwsPolicy::id));
        let usage = unused_days.map(|days| Usage::new(identity, (account, now), days));
        let draft = Some(Draft::of(identity, (account, now)));
        Some(Self { usage, draft, ..Self::of(identity, (account, now), ids)? })
    }

    pub(super) fn of(
        identity: &Identity,
        (id, now): (AccountId, Timestamp),
        ids: impl Iterator<Item = UniqueId>,
    ) -> Option<Self> {
        let mut unread: Vec<UniqueId> = ids.take(PRINCIPALS_MAX + 1).collect();
        unread.reverse();
        let mut calls = scope(identity, (id, now), &[], None);
        fix_resource_keys(&mut calls);
        let is_first = identity.organization().is_some_and(|all| all.management() == id);
        let (principals, draft, usage, visitors, with_passwords) = Default::default();
        let copy = Self {
            id,
            now,
            calls,
            is_first,
            principals,
            draft,
            usage,
            visitors,
            with_passwords,
            unread,
        };
        (copy.unread.len() <= PRINCIPALS_MAX).then_some(copy)
    }

    /// Adds the ways in that the node's settings open.
    pub fn open(&mut self, identity: &Identity, openings: &[Opening]) {
        self.visitors = visitors(identity, (self.id, self.now), openings);
    }

    /// Returns the account once the grants that end by this time are gone.
    pub(super) fn at(&self, now: Timestamp) -> Option<Self> {
        let mut draft = self.draft.clone()?;
        draft.advance(now);
        let read = |it: &Subject| Subject::read(&draft.identity, it.entity, now);
        let principals = self.principals.iter().filter_map(read).collect();
        let empty = Self::of(&draft.identity, (self.id, now), std::iter::empty())?;
        Some(Self { principals, draft: Some(draft), ..empty })
    }

    /// Returns true until [`Self::read_page`] has read every entity.
    pub fn has_more(&self) -> bool {
        !self.unread.is_empty()
    }

    /// Copies the next entities.
    pub fn read_page(&mut self, identity: &Identity) {
        let start = self.unread.len().saturating_sub(PRINCIPALS_PER_PAGE_MAX);
        for id in self.unread.split_off(start).into_iter().rev() {
            let entity = Entity { account: self.id, id };
            self.draft.iter_mut().for_each(|draft| draft.copy(identity, [entity]));
            if let Some(mut subject) = Subject::read(identity, entity, self.now) {
                let implied = self.with_passwords.then(|| implied_permission(identity, entity));
                let later = subject.later.iter_mut().map(|(_, layers)| layers);
                for layers in later.chain([&mut subject.layers]) {
                    layers.identity.extend(implied.clone().flatten());
                }
                if let Some(usage) = &mut self.usage {
                    usage.read(identity, &subject);
                }
                self.principals.push(subject);
            }
        }
    }
}

/// Returns the principal of each rule for visitors, with the rule's services.
pub(super) fn visitors(
    identity: &dyn Reader,
    asked @ (_, now): (AccountId, Timestamp),
    openings: &[Opening],
) -> Vec<(Subject, Vec<String>)> {
    let read = |opening: &Opening| {
        let caller = opening.stranger(identity, asked)?;
        Some((Subject::of_caller(identity, &caller, now)?, opening.services.clone()))
    };
    openings.iter().filter_map(read).filter(|it| identity.can_act(it.0.entity)).collect()
}
