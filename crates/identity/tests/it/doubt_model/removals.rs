//! Decides whether the caller of a missed removal may remove the item after its giver.

use crdt::Value;
use identity::observe;
use model::{Credential, Key};
use wire::v1::{self, authorization_record::Decision};

use super::{
    Model, Set, Tx,
    compare::{decode, entity, field, slot, text},
    fact::Fact,
    marker::Marker,
    recheck::Outlook,
};

/// Returns true if the removal may be allowed after `giver` and any of `by`, for the entity's real
/// ARN and tags. Without both records, a node cannot tell. Level 4 ignores `by`.
pub(super) fn may_follow(model: &Model, by: Set, (tx, giver): (&Tx, &Tx), owner: &Key) -> bool {
    let Some(record) = tx.record.as_ref().filter(|_| giver.record.is_some()) else { return true };
    let before = tx.past | giver.past | giver.bit;
    let outlook = Outlook { model, tx, before, maybe: 0, is_mirrored: false };
    // A successful removal can have needed permissions on other kinds of entity.
    let is_alike = |it: &Decision| {
        it.target.as_ref().is_some_and(|it| entity(it.account, &it.id).1.kind() == owner.id.kind())
    };
    let requests = record.decisions.iter().filter(|it| observe::Probe::of(&it.action).is_none());
    let mut requests = requests.filter(|it| tx.is_missed_removal || is_alike(it));
    if !tx.declares(Fact::WhileValid) {
        return !requests
            .any(|it| outlook.is_locked_out(it) || outlook.denies(&outlook.about(it, owner)));
    }
    let outlook = Outlook { maybe: by & tx.concurrent, ..outlook };
    !outlook.ends_credential()
        && requests.all(|it| outlook.forms(it, owner).iter().any(|it| outlook.may_allow(it)))
}

impl Outlook<'_> {
    /// Returns true if each possible value of a slot ends a credential behind the call.
    fn ends_credential(self) -> bool {
        let Self { model, tx, before, .. } = self;
        let is_old = !tx.facts().any(|(_, it)| matches!(it, Fact::IssuedAs(_) | Fact::NoChange));
        let ended = |key: &Key, value: &Option<Value>| match (field(key), value.is_some()) {
            _ if text(value).as_deref() == Some("Active") => None,
            ("ACCESS_KEY_STATUS", _) => Some(key.id),
            ("CREDENTIAL_STATUS", _) => key.field.qualifier.parse().ok(),
            ("HEAD", false) => Marker::Existence(key.id).id(),
            ("USER_DISABLED", true) => Marker::Standing(key.id).id(),
            ("SESSIONS_REVOKED", true) if is_old => Marker::Revocation(&key.field.qualifier).id(),
            ("SIGN_OUT", true) if is_old => Marker::SignOut(key.id, &key.field.qualifier).id(),
            _ => None,
        };
        model.each(before & !tx.past).any(|change| {
            let counts = |it| tx.needs.contains(&it) && change.changes.contains_key(&it);
            let ends = |key| self.values(key).iter().all(|it| ended(key, it).is_some_and(counts));
            change.writes.keys().any(ends)
        })
    }

    /// The shorter test of level 4.
    fn is_locked_out(self, asked: &Decision) -> bool {
        let (account, caller) = entity(asked.account, &asked.principal);
        let of_key = |id, field| self.least(&slot(account, id, field, ""));
        matches!(self.tx.author.as_ref().unwrap().credential, Credential::AccessKey(id)
            if of_key(id, "ACCESS_KEY").is_none()
                || text(&of_key(id, "ACCESS_KEY_STATUS")) == Some("Inactive".into()))
            || self.model.slots(account, caller, "USER_DISABLED").any(|it| self.least(it).is_some())
    }

    /// Returns the request for each possible ARN. The tags are unknown if one may have changed.
    fn forms(self, asked: &Decision, owner: &Key) -> Vec<Decision> {
        let of_owner = |field, qualifier: &str| slot(owner.account, owner.id, field, qualifier);
        let mut all = vec![self.about(asked, owner)];
        let mut tags = asked.keys.iter().filter_map(|it| tag_in(&it.name));
        let varies = |key: Key| self.values(&key).iter().any(|it| *it != self.least(&key));
        if tags.any(|tag| varies(of_owner("TAG", tag))) {
            all.push(all[0].clone());
            all[1].keys.retain(|it| tag_in(&it.name).is_none());
        }
        for form in all.clone() {
            for path in self.values(&of_owner("PATH", "")) {
                let names = self.values(&of_owner("NAME", ""));
                let arns = names.iter().filter_map(|name| arn(owner, &path, name));
                all.extend(arns.map(|resource| Decision { resource, ..form.clone() }));
            }
        }
        all
    }

    fn about(self, asked: &Decision, owner: &Key) -> Decision {
        let of_owner = |field, tag: &str| self.least(&slot(owner.account, owner.id, field, tag));
        let mut real = Decision { target: None, ..asked.clone() };
        let own = arn(owner, &of_owner("PATH", ""), &of_owner("NAME", ""));
        real.resource = own.unwrap_or(real.resource);
        for key in &mut real.keys {
            let Some(tag) = tag_in(&key.name) else { continue };
            key.values = Vec::from_iter(decode(&of_owner("TAG", tag)).map(|it: v1::Tag| it.value));
        }
        real
    }

    fn least(self, key: &Key) -> Option<Value> {
        self.certain(key).into_iter().flatten().min_by_key(|it| it.to_vec())
    }
}

fn arn(owner: &Key, path: &Option<Value>, name: &Option<Value>) -> Option<String> {
    observe::arn(owner.account, owner.id, &text(path)?, &text(name)?)
}

fn tag_in(key: &str) -> Option<&str> {
    Some(key.split_once(":resourcetag/")?.1)
}
