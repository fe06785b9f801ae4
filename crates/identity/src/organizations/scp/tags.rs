//! Tags of guard rails. AWS Organizations: `TagResource`, `UntagResource`, `ListTagsForResource`.
//!
//! **Invariants.** A tag does not rely on its guard rail, whose document would else be contested
//! by who tags it while somebody changes it. What is left of one that is deleted meanwhile says
//! nothing.
//!
//! **Must not know:** what a guard rail does.

use std::collections::BTreeSet;

use policy::ContextValue;
use wire::v1;

use super::{find, find_own, permit};
use crate::{
    Ctx, Error, Listing, Organization, Outcome, Quota, Read, Reader, Reply,
    authz::authorize::{Extra, request_tags, tag_keys},
    call::writes::Writes,
    iam::tag::{AddTags, ListTags, RemoveTags, Tag, check},
    state::{entity::Entity, field::GUARD_RAIL_TAG},
};

/// The tag's place among those of all guard rails.
pub(crate) fn tag_qualifier(id: &str, fold: &str) -> String {
    format!("{id} {fold}")
}

/// The tags that a guard rail may have, by folded key.
fn of(
    identity: &dyn Reader,
    organization: &Organization,
    id: &str,
) -> Vec<(String, Read<v1::Tag>)> {
    own(id, identity.read_all(&GUARD_RAIL_TAG, organization.entity())).collect()
}

/// Selects the tags of one SCP, by their folded keys.
fn own<T>(id: &str, all: Vec<(Box<str>, T)>) -> impl Iterator<Item = (String, T)> {
    let fold = move |place: &str| Some(place.strip_prefix(id)?.strip_prefix(' ')?.to_owned());
    all.into_iter().filter_map(move |(place, tag)| Some((fold(&place)?, tag)))
}

/// The condition keys of a guard rail's tags.
pub(super) fn resource_tags(identity: &dyn Reader, id: &str) -> Extra {
    let Some(organization) = identity.organization() else { return Extra::new() };
    let condition = |(fold, tag): (String, Option<v1::Tag>)| match tag {
        Some(v1::Tag { key, value }) => {
            (format!("aws:ResourceTag/{key}"), ContextValue::Known(vec![value]))
        }
        None => (format!("aws:ResourceTag/{fold}"), ContextValue::Unknown),
    };
    own(id, identity.narrow_all(&GUARD_RAIL_TAG, organization.entity())).map(condition).collect()
}

/// Writes tags of a guard rail.
pub(super) fn put(writes: &mut Writes, organization: &Organization, id: &str, tags: &[Tag]) {
    for Tag { key, value } in tags {
        let tag = v1::Tag { key: key.to_string(), value: value.to_string() };
        let place = tag_qualifier(id, &key.fold());
        writes.put_of(&GUARD_RAIL_TAG, organization.entity().id, &place, &tag);
    }
}

/// Removes all tags of a guard rail that is deleted.
pub(super) fn remove_all(
    writes: &mut Writes,
    identity: &dyn Reader,
    organization: &Organization,
    id: &str,
) {
    for (fold, _) in of(identity, organization, id) {
        writes.remove_of(&GUARD_RAIL_TAG, organization.entity().id, &tag_qualifier(id, &fold));
    }
}

/// The tags that a guard rail is shown to have.
pub(super) fn shown(identity: &dyn Reader, organization: &Organization, id: &str) -> Vec<Tag> {
    of(identity, organization, id).iter().filter_map(|(_, tag)| show(tag)).collect()
}

fn show(tag: &Read<v1::Tag>) -> Option<Tag> {
    let v1::Tag { key, value } = tag.shown()?;
    Some(Tag { key: key.parse().ok()?, value: value.parse().ok()? })
}

pub(crate) fn add(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    AddTags { owner: id, tags }: &AddTags<String>,
) -> Result<Outcome, Error> {
    let asked = ("organizations:TagResource", request_tags(tags));
    let (organization, _) = find_own(identity, ctx, asked, id)?;
    check(tags)?;
    let known = of(identity, organization, id).into_iter().map(|(fold, _)| fold);
    let keys: BTreeSet<String> = known.chain(tags.iter().map(|tag| tag.key.fold())).collect();
    Quota::TagsPerEntity.allow(keys.len())?;
    let mut writes = Writes::new(organization.management());
    put(&mut writes, organization, id, tags);
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn remove(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    RemoveTags { owner: id, keys }: &RemoveTags<String>,
) -> Result<Outcome, Error> {
    let extra = tag_keys(keys.iter().map(ToString::to_string));
    let asked = ("organizations:UntagResource", extra);
    let (organization, _) = find_own(identity, ctx, asked, id)?;
    let Entity { account, id: place } = organization.entity();
    let mut writes = Writes::new(account);
    for key in keys {
        writes.remove_of(&GUARD_RAIL_TAG, place, &tag_qualifier(id, &key.fold()));
    }
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListTags { owner: id, page }: &ListTags<String>,
) -> Result<Listing<Tag>, Error> {
    let asked = ("organizations:ListTagsForResource", Extra::new());
    let organization = permit(identity, ctx, asked, id)?;
    if id != super::FULL_ACCESS {
        find(identity, organization, id)?;
    }
    let shown = |(fold, tag): (String, Read<v1::Tag>)| Some((fold, show(&tag)?));
    Ok(page.cut(of(identity, organization, id).into_iter().filter_map(shown)))
}
