//! Policies embedded in a user, group or role. AWS: `PutUserPolicy` and its kin.
//!
//! **Invariants.** Names are unique without case within their owner. Two concurrent puts are two
//! sides: every side must allow, any may deny.
//!
//! **Must not know:** what a document says.

use model::KeyRef;
use model::PolicyName;
use policy::{Document, DocumentKind};
use wire::{Message as _, v1};

use super::{boundary, service_linked_role::check_modifiable};
use crate::{
    Ctx, Error, Listing, Outcome, Page, PolicyOwner, Reader, Reply,
    authz::authorize::demand_named,
    call::writes::Writes,
    state::{entity::Entity, field::INLINE_POLICY},
};

/// Denies everything to a user or role while an import updates it.
pub(crate) const IMPORT_HOLD: &str = "WritImportHold";
/// The same, while the console deletes a principal's parts.
const HOLDS: [&str; 2] = [IMPORT_HOLD, "WritDeletionInProgress"];

/// Creates or replaces an inline policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Put<N> {
    /// Whose.
    pub owner: N,
    /// Its name.
    pub name: PolicyName,
    /// Its text.
    pub document: String,
}

/// One inline policy, to get or to delete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneOf<N> {
    /// Whose.
    pub owner: N,
    /// Its name.
    pub name: PolicyName,
}

/// Lists the names of inline policies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct List<N> {
    /// Whose.
    pub owner: N,
    /// Which part.
    pub page: Page,
}

/// An inline policy as it is shown; of a contested one the side with the least dot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InlinePolicy<N> {
    /// Whose.
    pub owner: N,
    /// Its name, as it was given when it was put.
    pub name: String,
    /// Its text.
    pub document: String,
}

fn missing<N: PolicyOwner>(name: &PolicyName) -> Error {
    Error::NoSuchEntity { noun: N::INLINE_NOUN, name: name.to_string() }
}

/// Returns the stored form of a policy. It has no time, so that equal calls write equal values.
pub(crate) fn message(identity: &dyn Reader, name: &PolicyName, document: &str) -> v1::Document {
    let is_hold = identity.merges_by_name() && HOLDS.contains(&name.as_str());
    let (text, name) = (document.to_owned(), name.to_string());
    v1::Document { text, name, is_hold, ..Default::default() }
}

/// Returns true for the value of an inline policy that a command puts while it works.
pub(crate) fn is_hold(key: &[u8], value: Option<&[u8]>) -> bool {
    let is_named = |key: KeyRef<'_>| {
        key.tag == INLINE_POLICY.tag()
            && HOLDS.iter().any(|name| name.eq_ignore_ascii_case(key.qualifier))
    };
    KeyRef::from_bytes(key).is_ok_and(is_named)
        && value.and_then(|it| v1::Document::decode(it).ok()).is_some_and(|it| it.is_hold)
}

pub(crate) fn put<N: PolicyOwner>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Put { owner, name, document }: &Put<N>,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    let limit = boundary::of_owner(identity, account, owner);
    demand_named(identity, ctx, &format!("iam:Put{}Policy", N::WORD), owner, limit)?;
    let parsed = Document::parse(document, DocumentKind::Identity)?;
    let entity = identity.must_find(account, owner)?;
    check_modifiable(identity, entity)?;
    let fold = name.fold();
    // Of a contested policy the longest side counts.
    let others: usize = identity
        .without_copying(|| identity.documents(&INLINE_POLICY, entity))
        .into_iter()
        .filter(|(other, _)| **other != *fold)
        .filter_map(|(_, sides)| sides.iter().flatten().map(|s| s.document.chars()).max())
        .sum();
    identity.allow(N::INLINE_QUOTA, others + parsed.chars())?;
    let mut writes = Writes::new(account);
    writes.put_of(&INLINE_POLICY, entity.id, &fold, &message(identity, name, document));
    writes.reassert_head(identity, entity.id);
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn get<N: PolicyOwner>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneOf { owner, name }: &OneOf<N>,
) -> Result<InlinePolicy<N>, Error> {
    demand_named(identity, ctx, &format!("iam:Get{}Policy", N::WORD), owner, Vec::new())?;
    let entity = identity.may_find(ctx.caller.account, owner)?;
    let read = identity.read_of(&INLINE_POLICY, entity, &name.fold());
    let shown = read.shown().ok_or_else(|| missing::<N>(name))?;
    Ok(InlinePolicy {
        owner: identity.face(entity).typed_name(),
        name: shown.name.clone(),
        document: shown.text.clone(),
    })
}

/// All inline policies of an entity that may exist, by folded name: name and text.
pub(crate) fn all(identity: &dyn Reader, entity: Entity) -> Vec<(String, (String, String))> {
    let shown = |(fold, read): (Box<str>, crate::Read<v1::Document>)| {
        let shown = read.shown().cloned().unwrap_or_default();
        let name = if shown.name.is_empty() { fold.to_string() } else { shown.name };
        (fold.into(), (name, shown.text))
    };
    identity.read_all(&INLINE_POLICY, entity).into_iter().map(shown).collect()
}

pub(crate) fn list<N: PolicyOwner>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    List { owner, page }: &List<N>,
) -> Result<Listing<String>, Error> {
    demand_named(identity, ctx, &format!("iam:List{}Policies", N::WORD), owner, Vec::new())?;
    let entity = identity.may_find(ctx.caller.account, owner)?;
    Ok(page.cut(all(identity, entity).into_iter().map(|(fold, (name, _))| (fold, name))))
}

pub(crate) fn delete<N: PolicyOwner>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneOf { owner, name }: &OneOf<N>,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    let limit = boundary::of_owner(identity, account, owner);
    demand_named(identity, ctx, &format!("iam:Delete{}Policy", N::WORD), owner, limit)?;
    let entity = identity.may_find(account, owner)?;
    check_modifiable(identity, entity)?;
    let fold = name.fold();
    if !identity.read_of(&INLINE_POLICY, entity, &fold).is_possible() {
        return Err(missing::<N>(name));
    }
    let mut writes = Writes::new(account);
    writes.remove_of(&INLINE_POLICY, entity.id, &fold);
    Ok(Outcome::written(writes, Reply::Done))
}
