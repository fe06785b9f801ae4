//! Finds the authors of an account's changes while the archive is replayed.
//!
//! **Invariants.** A call that changes the account is the author of an exported part, or is counted
//! among the other calls. No name comes from an entity that an export lacks.

use std::collections::{BTreeMap, BTreeSet};

use cli_common::dump::{self, Parts};
use identity::{
    Identity, Reply,
    feed::{CALL, Touched},
    iam::{
        account,
        stated::{self, Part},
    },
};
use model::{AccountId, Credential, Key, Timestamp, UniqueId, UniqueIdKind};
use wire::{transaction::Transaction, v1};

use super::ACTION;
use crate::service::{iam, transfer};

/// The calls of one period.
pub(super) struct Authors {
    account: AccountId,
    /// Each author's last call of each action on each part.
    found: BTreeMap<(UniqueId, [String; 4]), v1::PartAuthor>,
    /// The parts that have changed so far. The group's id stands for a membership.
    changed: BTreeSet<(UniqueId, String)>,
    /// By entity, author and action.
    other_calls: BTreeMap<[String; 3], v1::OtherCalls>,
}

impl Authors {
    pub(super) fn new(account: AccountId) -> Self {
        let (found, changed, other_calls) = Default::default();
        Self { account, found, changed, other_calls }
    }

    pub(super) fn apply(&mut self, identity: &mut Identity, transaction: &Transaction) {
        let Transaction { meta, writes, .. } = transaction;
        let (account, at) = (self.account, Timestamp::from_ms(meta.hlc.ms()));
        let touched = Touched::before(identity, transaction);
        let before: Vec<_> =
            touched.entities(account).map(|id| (id, parts(identity, account, id, at))).collect();
        let is_own = writes.first().and_then(|write| Key::account_of(&write.key)) == Some(account);
        if identity.apply(transaction).is_err() || (before.is_empty() && !is_own) {
            return;
        }
        let identity = &*identity;
        let events = touched.after(identity, transaction).into_iter().filter_map(|it| it.event);
        let Some(event) = events.into_iter().find(|event| event.cause == CALL) else { return };
        let author_id = (!event.author.is_empty()).then_some(meta.call.author.principal);
        let call = v1::PartAuthor {
            author: event.author,
            action: event.action,
            at_ms: at.ms(),
            author_id: text(author_id),
            ..Default::default()
        };
        let stated = stated::parts(identity, transaction);
        let (mut is_shown, mut entity) = (false, None);
        for (id, before) in before {
            let call = v1::PartAuthor { entity_id: id.to_string(), ..call.clone() };
            let (changed, repeated) = match (before, parts(identity, account, id, at)) {
                (Some(before), Some(after)) => {
                    let arn = after.get("Arn").and_then(|arn| arn.as_str()).unwrap_or_default();
                    entity.get_or_insert_with(|| (id, arn.to_owned()));
                    let own = stated.iter().filter(|(of, _)| *of == id);
                    let own = own.map(|(_, part)| name(id, part));
                    let repeated = Vec::from_iter(own.filter(|part| after.contains_key(part)));
                    (dump::changed(&before, &after), repeated)
                }
                (None, None) => continue,
                (Some(_), None) | (None, Some(_)) => (vec![String::new()], Vec::new()),
            };
            is_shown |= !changed.is_empty() || !repeated.is_empty();
            self.record(identity, (id, &call), changed, repeated);
        }
        let is_of_node = matches!(meta.call.author.credential, Credential::Node(_));
        if !is_shown && !is_of_node && !stated::is_removal(transaction) {
            self.count(call, entity);
        }
    }

    /// Returns the authors of the parts, and the other calls in the order of their times.
    pub(super) fn finish(self) -> (Vec<v1::PartAuthor>, Vec<v1::OtherCalls>) {
        let mut other_calls = Vec::from_iter(self.other_calls.into_values());
        other_calls.sort_by_key(|calls| calls.at_ms);
        (self.found.into_values().collect(), other_calls)
    }

    /// A call that writes a changed value again wants that value, and so is one of its authors.
    fn record(
        &mut self,
        identity: &Identity,
        (id, call): (UniqueId, &v1::PartAuthor),
        mut changed: Vec<String>,
        repeated: Vec<String>,
    ) {
        let account = self.account;
        let locate = |part: String| {
            let group = part
                .strip_prefix(dump::GROUPS)
                .and_then(|name| identity.id_of_name(account, UniqueIdKind::Group, name));
            let key = (id, group.map_or_else(|| part.clone(), |group| group.to_string()));
            (key, v1::PartAuthor { part, group_id: text(group), ..call.clone() })
        };
        changed.extend(changed.is_empty().then(|| dump::REPEATED.to_owned()));
        self.changed.extend(changed.iter().cloned().map(|part| locate(part).0));
        for (key, author) in changed.into_iter().chain(repeated).map(locate) {
            if self.changed.contains(&key) {
                let key = [&author.part, &author.group_id, &author.author_id, &author.action];
                self.found.insert((id, key.map(String::clone)), author);
            }
        }
    }

    fn count(&mut self, call: v1::PartAuthor, entity: Option<(UniqueId, String)>) {
        let v1::PartAuthor { author, action, at_ms, author_id, .. } = call;
        let (entity_id, entity_arn) =
            entity.map(|(id, arn)| (id.to_string(), arn)).unwrap_or_default();
        let key = [&entity_id, &author_id, &action].map(String::clone);
        let calls = self.other_calls.entry(key).or_default();
        let (count, at_ms) = (calls.count.saturating_add(1), at_ms.max(calls.at_ms));
        *calls = v1::OtherCalls { action, author, author_id, entity_id, entity_arn, count, at_ms };
    }
}

/// Returns `None` for an entity that an export does not list.
fn parts(identity: &Identity, account: AccountId, id: UniqueId, at: Timestamp) -> Option<Parts> {
    let details = account::details_of(identity, account, id, at);
    let mut page = iam::render(ACTION, &Reply::GetAccountAuthorizationDetails(details));
    transfer::mark_disabled_users(identity, account, &mut page);
    dump::entities(&page).next().map(|(_, entity)| dump::parts(entity))
}

/// Returns the name that [`dump::parts`] gives to a part of this entity.
fn name(entity: UniqueId, part: &Part) -> String {
    match part {
        Part::TrustPolicy => "AssumeRolePolicyDocument".to_owned(),
        Part::Boundary => "PermissionsBoundary".to_owned(),
        Part::DefaultVersion => "DefaultVersionId".to_owned(),
        Part::Group(name) => format!("{}{name}", dump::GROUPS),
        Part::AttachedPolicy(arn) => format!("AttachedManagedPolicies/{arn}"),
        Part::InlinePolicy(name) => match entity.kind() {
            Some(UniqueIdKind::User) => format!("UserPolicyList/{name}"),
            Some(UniqueIdKind::Group) => format!("GroupPolicyList/{name}"),
            Some(_) | None => format!("RolePolicyList/{name}"),
        },
        Part::Version(id) => format!("PolicyVersionList/{id}"),
        Part::Tag(key) => format!("Tags/{key}"),
    }
}

fn text(id: Option<UniqueId>) -> String {
    id.map(|id| id.to_string()).unwrap_or_default()
}
