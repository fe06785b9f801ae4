//! Recognizes the writes that can only add permissions. Such a write doubts no concurrent call.
//!
//! **Invariants.** A write that is not listed here counts as one that may remove a permission.
//!
//! **Must not know:** which calls are doubted.

use crdt::Found;
use policy::{Document, DocumentKind, Effect};
use wire::{Message, v1};

use crate::{
    credentials::access_key::Status,
    state::field::{
        ACCESS_KEY, ACCESS_KEY_STATUS, DELEGATION_TOKEN, GUARD_RAIL, HEAD, INLINE_POLICY,
        INSTANCE_KEY, MFA_OWNER, OIDC_CLIENT_ID, POLICY_VERSION, SAML_PRIVATE_KEY, TRUST_POLICY,
    },
};

/// Whether a value only gives: whoever had a right before has it after.
pub(super) fn gives(tag: u16, value: &[u8], found: Found) -> bool {
    let is_new = found == Found::Nothing;
    if [HEAD.tag(), ACCESS_KEY.tag(), MFA_OWNER.tag(), TRUST_POLICY.tag()].contains(&tag) {
        // Calls say again all the time that what they are about is there.
        return is_new || found == Found::Doubted;
    }
    if tag == INSTANCE_KEY.tag() {
        // Two nodes may accept the same key. Different keys doubt each other as rivals.
        return is_new;
    }
    // Who takes a request on or decides on it does so in the place of whoever else would have, but
    // a token that was sent was sent.
    if tag == DELEGATION_TOKEN.tag() {
        return true;
    }
    // Whom a provider speaks to besides, and by what it can be understood.
    if [OIDC_CLIENT_ID.tag(), SAML_PRIVATE_KEY.tag()].contains(&tag) {
        return true;
    }
    if tag == ACCESS_KEY_STATUS.tag() {
        let status = v1::Text::decode(value).ok().and_then(|text| text.text.parse().ok());
        return status == Some(Status::Active);
    }
    if tag == POLICY_VERSION.tag() || tag == GUARD_RAIL.tag() {
        // It says nothing before it is the default, or attached.
        return is_new;
    }
    tag == INLINE_POLICY.tag() && is_new && denies_nothing(value)
}

fn denies_nothing(value: &[u8]) -> bool {
    let text = v1::Document::decode(value).unwrap_or_default().text;
    let document = Document::parse(&text, DocumentKind::Identity);
    document.is_ok_and(|document| {
        document.statements().iter().all(|statement| statement.effect() == Effect::Allow)
    })
}
