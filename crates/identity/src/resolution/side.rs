//! Describes one side of a conflict: its call, its value, and any doubt about it.

use crdt::{Doubter, Sibling};
use model::{Credential, Key, Timestamp};
use wire::{Call, transaction::Meta};

use super::{
    Side, caller,
    show::{cut, known_arn, value},
    ways::Slot,
};
use crate::{
    ConflictKind, Merged, console::link, credentials::reencrypt::holds_secret,
    state::index::call_kind::NOT_FOUND,
};

impl Side {
    /// Returns the value, followed by any doubt about it.
    pub fn label(&self) -> String {
        match &self.doubt {
            Some(doubt) => format!("{}; doubted: {doubt}", self.value),
            None => self.value.clone(),
        }
    }
}

pub(super) fn side(identity: &dyn Merged, key: &Key, sibling: &Sibling<Meta>) -> Side {
    let Meta { hlc, call } = &*sibling.meta;
    let Call { author, action } = &**call;
    let (value, document) = value(identity, &Slot::of(key), sibling.value.as_deref());
    let principal = caller::locate(identity, key.account, author.principal);
    Side {
        node: sibling.dot.actor,
        seq: sibling.dot.counter,
        author: author.principal,
        author_arn: link::holder(action).or_else(|| known_arn(identity, principal)),
        person: caller::person(identity, key.account, &sibling.meta),
        credential: credential(&author.credential),
        at: Timestamp::from_ms(hlc.ms()),
        action: cut(action),
        call: caller::call(&sibling.meta),
        value,
        document,
        doubt: doubt(identity, key, sibling),
        is_removal: sibling.value.is_none(),
        is_before: is_before(identity, key, sibling),
        is_secret_known: is_secret_known(identity, key, sibling),
    }
}

pub(super) fn credential(credential: &Credential) -> String {
    match credential {
        Credential::AccessKey(key) => format!("access key {key}"),
        Credential::ApiKey { key, .. } => format!("API key {key}"),
        Credential::Session { key, issued, holder: _ } => format!("session {key} of {issued}"),
        Credential::Certificate(_) => "a certificate".to_owned(),
        Credential::Node(node) => format!("node {node}"),
    }
}

/// Returns true if only doubted calls wrote this credential, so their author may hold its secret.
pub(super) fn is_secret_known(identity: &dyn Merged, key: &Key, side: &Sibling<Meta>) -> bool {
    let bytes = key.to_bytes();
    let mut equal = identity.slot(&bytes).iter().filter(|it| it.value == side.value);
    side.value.is_some()
        && is_credential(key)
        && equal.all(|it| identity.doubts().doubter(&bytes, &it.dot).is_some())
}

/// Returns true if the author of a write to this slot may hold a secret that it accepts.
pub(super) fn is_credential(key: &Key) -> bool {
    let public = [
        ConflictKind::ServiceCredential,
        ConflictKind::LoginProfile,
        ConflictKind::SshPublicKey,
        ConflictKind::SigningCertificate,
        ConflictKind::InstanceRegistration,
        ConflictKind::InstanceKey,
    ];
    let kind = ConflictKind::of(key.field.tag);
    // The node generates a token key, and shows it to no caller.
    public.contains(&kind) || holds_secret(&key.to_bytes()) && kind != ConflictKind::TokenKey
}

/// Returns true for the removal that a view adds, in a doubter's name, if every write is doubted.
fn is_before(identity: &dyn Merged, key: &Key, side: &Sibling<Meta>) -> bool {
    let (bytes, doubts) = (key.to_bytes(), identity.doubts());
    let mut doubters = identity.slot(&bytes).iter().flat_map(|it| doubts.doubters(&bytes, &it.dot));
    side.value.is_none()
        && identity.state().get(&bytes).iter().all(|stored| stored.dot != side.dot)
        && doubts.doubter(&bytes, &side.dot).is_none()
        && doubters.any(|doubter| doubter.dot == side.dot)
}

fn doubt(identity: &dyn Merged, key: &Key, side: &Sibling<Meta>) -> Option<String> {
    let Doubter { dot, meta } = identity.doubts().doubter(&key.to_bytes(), &side.dot)?;
    let change = format!("{}, node {}", caller::call(meta), dot.actor);
    Some(if meta.call.action.ends_with(NOT_FOUND) {
        format!("a concurrent removal named the item: {change}")
    } else if identity.doubts().is_authorized(identity.contents(), &side.dot) {
        format!("its author is valid, but the call or one that it needed raced {change}")
    } else {
        let subject = if &*side.meta.call.action == "Undelete" { "the entity or " } else { "" };
        format!("{subject}its author's right was changed by {change}")
    })
}
