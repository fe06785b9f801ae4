//! Decides whether the caller of a missed removal may remove the item that another call gave.
//!
//! The removal's node lacked the entity, and authorized the call for a guessed ARN without tags.
//! So each node evaluates the removal's record again, for the entity as the other call left it.
//!
//! **Invariants.** From level 5, the result also grows with the transactions that are concurrent
//! with the removal. At level 4 it depends only on the two transactions and their past.

use crdt::{State, Value};
use wire::{Message, transaction::Meta, v1};

use super::{Doubts, Race};
use crate::{
    authz::privileged::Probe,
    earlier_levels::is_locked_out,
    facts::record::{Decision, Record, arn_slots},
    merge::doubt::{
        documents::Documents,
        possible::Outlook,
        recheck::{is_refused, may_allow, text},
        when::When,
    },
    state::{
        entity::{Entity, arn},
        field::TAG,
    },
};

impl Doubts {
    /// Returns the condition on which the removal may be allowed after the other transaction.
    /// Without both records, the node cannot tell, and the removal counts.
    pub(super) fn may_remove(
        &self,
        (state, documents): (&State<Meta>, &Documents<'_>),
        race: Race,
        owner: Entity,
    ) -> When {
        let evaluate = || {
            let (claims, follows) = self.sides(race)?;
            let record = Record::among(claims.keys.iter()).filter(|_| follows.has_record())?;
            // A successful call can have needed further permissions, on other kinds of entity.
            let is_found = claims.found().next().is_some();
            let counts = |it: &&Decision| {
                Probe::of(&it.action).is_none()
                    && (!is_found
                        || it.target.is_some_and(|it| it.entity.id.kind() == owner.id.kind()))
            };
            let mut requests = record.decisions.iter().filter(counts);
            self.after_giver(state, race, |outlook| {
                if claims.counts_while_valid() {
                    return requests.fold(outlook.spares_credential(&claims), |all, request| {
                        let forms = possible_forms(outlook, request, owner).into_iter();
                        let allowed = |it| may_allow(outlook, documents, &record, &it);
                        all.and(&When::any(forms.map(|(form, when)| allowed(form).and(&when))))
                    });
                }
                let credential = &claims.meta.call.author.credential;
                let mut callers = record.decisions.iter().map(|it| (it.principal, credential));
                let refuses =
                    |it| is_refused(outlook, documents, &record, &about(outlook, it, owner));
                let is_out_of_reach = callers
                    .any(|it| is_locked_out(state, it, |key| least_bytes(outlook, key)))
                    || requests.any(refuses);
                When::always_if(!is_out_of_reach)
            })
        };
        evaluate().unwrap_or_else(When::always)
    }
}

/// Returns a decision for each ARN that the entity can have. If a tag that it reads can have
/// another value, a further one has unknown tags.
fn possible_forms(outlook: Outlook<'_>, asked: &Decision, owner: Entity) -> Vec<(Decision, When)> {
    let real = about(outlook, asked, owner);
    let mut blind = real.clone();
    let retagged = When::any(blind.keys.take_resource_tags().iter().flat_map(|tag| {
        let key = TAG.key_of(owner.account, owner.id, tag);
        let least = least_bytes(outlook, &key);
        outlook.values(&key).into_iter().filter(move |it| it.0 != least).map(|(_, when)| when)
    }));
    let mut resources = vec![(real.resource.clone(), When::always())];
    let [names, paths] = arn_slots(owner).map(|key| outlook.values(&key));
    for (name, named) in &names {
        for (path, moved) in &paths {
            let other = arn_of(owner, *name, *path).filter(|it| *it != real.resource);
            resources.extend(other.map(|it| (it, named.and(moved))));
        }
    }
    let forms = resources.into_iter().flat_map(|(resource, when)| {
        let with =
            |decision: &Decision| Decision { resource: resource.clone(), ..decision.clone() };
        [(with(&blind), when.and(&retagged)), (with(&real), when)]
    });
    forms.filter(|(_, when)| !when.is_never()).collect()
}

/// Returns a decision with the entity's own ARN and tags.
fn about(outlook: Outlook<'_>, decision: &Decision, owner: Entity) -> Decision {
    let [name, path] = arn_slots(owner).map(|key| least_bytes(outlook, &key));
    let mut decision = Decision { target: None, ..decision.clone() };
    decision.resource = arn_of(owner, name, path).unwrap_or(decision.resource);
    decision.keys.replace_resource_tags(|tag| {
        let value = least_bytes(outlook, &TAG.key_of(owner.account, owner.id, tag));
        Vec::from_iter(value.and_then(|it| v1::Tag::decode(&**it).ok()).map(|tag| tag.value))
    });
    decision
}

fn arn_of(owner: Entity, name: Option<&Value>, path: Option<&Value>) -> Option<String> {
    Some(arn(owner.account, owner.id.kind()?, &text(path)?, &text(name)?).to_string())
}

/// Returns the least of the values that the preceding transactions left in a slot.
fn least_bytes<'a>(outlook: Outlook<'a>, key: &[u8]) -> Option<&'a Value> {
    let values = outlook.earlier(key).into_iter().filter(|(_, when)| when.is_always());
    values.filter_map(|(value, _)| value).min_by_key(|value| &***value)
}
