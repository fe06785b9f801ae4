//! Describes a missed removal for the bin, so that no undelete brings its item back.

use model::UniqueIdKind;
use wire::v1;

use super::{
    marker::Item,
    removal::{Owner, Part},
};
use crate::{
    Caller, Merged,
    recycle_bin::{entries::any_member, former::former_members, record::KINDS},
    state::{
        entity::Entity,
        field::{self, HEAD, MEMBERSHIP, NAME},
        index::bin_topics::by_name,
    },
};

pub(crate) fn parts(
    identity: &dyn Merged,
    caller: &Caller,
    owner: &Owner,
    parts: &[Part],
) -> Vec<v1::BinPart> {
    let (account, author) = (caller.account, caller.unique_id());
    // A name always counts, because it may also be that of a deleted namesake.
    let addresses = |kind, name: &str| {
        let found = identity.find(account, kind, name.rsplit('/').next().unwrap_or(name));
        Vec::from_iter(found.map(|it| it.id.to_string()).into_iter().chain([by_name(kind, name)]))
    };
    let owners = match owner {
        Owner::Named(kind, name) | Owner::Arn(kind, name) if KINDS.contains(kind) => {
            addresses(*kind, name)
        }
        Owner::Id(id) if id.kind().is_some_and(|it| KINDS.contains(&it)) => vec![id.to_string()],
        Owner::Named(..) | Owner::Arn(..) | Owner::Id(_) => return Vec::new(),
        Owner::Account | Owner::Caller | Owner::Scp(_) | Owner::Unnamed(_) | Owner::Requester => {
            return Vec::new();
        }
    };
    let of_part = |owner: &String, part: &Part| match part {
        Part::Slot(item) | Part::Marked(item) => of_item(owner, item, &addresses),
        Part::Sessions { .. } => of_item(owner, &Item::entity(), &addresses),
        Part::Link(target) | Part::Grant(target) => of_item(owner, &target.item(), &addresses),
        Part::MemberById(user) => vec![link(user.as_str(), MEMBERSHIP.tag(), owner)],
        Part::MembersBut(listed) => {
            let group = owner.parse().ok().map(|id| Entity { account, id });
            let known = group.and_then(|it| {
                former_members(identity, (it, author), &listed.iter().copied().collect())
            });
            let users = known.map(|all| all.iter().map(ToString::to_string).collect());
            let users = users.unwrap_or_else(|| vec![any_member(owner)]);
            users.iter().map(|user| link(user, MEMBERSHIP.tag(), owner)).collect()
        }
        Part::ScpEdge { .. } | Part::ScpLimit(_) | Part::OutboundFederation => Vec::new(),
    };
    let pairs = owners.iter().flat_map(|owner| parts.iter().map(move |part| (owner, part)));
    pairs.flat_map(|(owner, part)| of_part(owner, part)).collect()
}

fn of_item(
    owner: &str,
    &Item { tag, ref name }: &Item,
    addresses: &dyn Fn(UniqueIdKind, &str) -> Vec<String>,
) -> Vec<v1::BinPart> {
    // The name of a grant's item ends with that of its link.
    let others = |kind| addresses(kind, name.rsplit(' ').next().unwrap_or(name)).into_iter();
    if tag == MEMBERSHIP.tag() {
        others(UniqueIdKind::User).map(|user| link(&user, tag, owner)).collect()
    } else if let Some(kind) = field::rules(tag).target() {
        others(kind).map(|target| link(owner, tag, &target)).collect()
    } else if tag == HEAD.tag() {
        vec![link(owner, NAME.tag(), "")]
    } else if field::rules(tag).is_bin_part() {
        vec![v1::BinPart { qualifier: name.clone(), ..link(owner, tag, "") }]
    } else {
        Vec::new()
    }
}

fn link(holder: &str, tag: u16, target: &str) -> v1::BinPart {
    let (holder, target) = (holder.to_owned(), target.to_owned());
    v1::BinPart { holder, tag: tag.into(), target, ..Default::default() }
}
