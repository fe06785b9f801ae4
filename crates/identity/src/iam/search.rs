//! Lists the users, groups, roles or policies whose name contains a text. AWS has no such call.
//!
//! **Invariants.** A search needs the permission of its listing, and returns a subset of it.

use model::{UniqueIdKind, fold};

use super::{group, policy, role, user};
use crate::{Ctx, Error, ListByPath, Listing, Query, Reader, Reply, state::entity::Entity};

/// Answers a listing with only the names that contain `text`, ignoring case. Other queries are
/// answered unchanged.
///
/// # Errors
/// When the query itself fails.
pub fn search(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    query: &Query,
    text: &str,
) -> Result<Reply, Error> {
    let text = fold(text);
    if let Query::ListPolicies(list) = query {
        return policy::search(identity, ctx, list, &text).map(Reply::ListPolicies);
    }
    let authorized = crate::query(identity, ctx, query)?;
    Ok(if let Query::ListUsers(list) = query {
        Reply::ListUsers(matches(identity, ctx, UniqueIdKind::User, list, &text, user::show))
    } else if let Query::ListGroups(list) = query {
        Reply::ListGroups(matches(identity, ctx, UniqueIdKind::Group, list, &text, group::show))
    } else if let Query::ListRoles(list) = query {
        Reply::ListRoles(matches(identity, ctx, UniqueIdKind::Role, list, &text, role::show))
    } else {
        authorized
    })
}

fn matches<T>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    kind: UniqueIdKind,
    ListByPath { path_prefix, page }: &ListByPath,
    text: &str,
    show: fn(&dyn Reader, Entity) -> T,
) -> Listing<T> {
    // The scan reads only the name index. Entities are read for matching names alone.
    let account = ctx.caller.account;
    let names = identity.index().names_from(account, kind, page.first_word());
    let names = names.filter(|(name, _)| name.contains(text));
    page.walk(
        names.filter_map(|(name, id)| identity.listed(name, Entity { account, id })),
        |entity| path_prefix.covers(&identity.face(entity).path).then(|| show(identity, entity)),
    )
}
