//! Lists grants, and the moments at which grants and API keys end.

use model::{AccountId, Timestamp};
use wire::v1;

use super::{Link, has_ended};
use crate::{
    Ctx, Error, Listing, Page, Read, Reader,
    authz::{authorize::demand, effective::PolicyRef},
    state::{entity::Entity, field::readings::first_to_end},
};

pub(super) const ENDED: &str = "ended";

/// An entity whose access changes at a known time, without a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ending {
    /// The end of the grant or API key.
    pub at: Timestamp,
    /// The entity's account.
    pub account: AccountId,
    /// The entity's ARN.
    pub arn: String,
    /// Identifies the ending and the entity at every node.
    pub id: String,
}

/// Lists the grants of the caller's account, by their ends.
///
/// # Errors
/// When the caller lacks `writ:ListGrants`.
pub fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    page: &Page,
) -> Result<Listing<v1::TimedGrant>, Error> {
    demand(identity, ctx, "writ:ListGrants", "*", &Vec::new())?;
    let first_ms = page.marker.as_ref().and_then(|marker| marker.split(' ').next()?.parse().ok());
    let all = identity.grant_ends(Timestamp::from_ms(first_ms.unwrap_or(0)));
    let keyed = all.filter(|(_, link)| link.holder.account == ctx.caller.account).map(|entry| {
        let (at, Link { holder, target }) = entry;
        (format!("{:016} {} {target}", at.ms(), holder.id), entry)
    });
    Ok(page.walk(keyed, |(at, link)| {
        // The index has an entry for each concurrent value.
        show(identity, link, &link.read(identity), ctx.now).filter(|it| it.ends_ms == at.ms())
    }))
}

/// Returns the endings after `after`, up to and including `upto`, in the order of time. The end of
/// a membership names both the user and the group.
pub fn endings_between(identity: &dyn Reader, after: Timestamp, upto: Timestamp) -> Vec<Ending> {
    let first = after.plus_ms(1);
    let is_due = |(at, _): &(Timestamp, Link)| *at <= upto;
    let due = identity.grant_ends(first).take_while(is_due);
    let due = due.chain(identity.api_key_ends(first).take_while(is_due));
    let mut endings = Vec::new();
    for (at, link @ Link { holder, target }) in due {
        let group = link.is_membership().then_some(Entity { id: target, ..holder });
        for (index, entity) in [holder].into_iter().chain(group).enumerate() {
            let id = format!("expiry-{}-{}-{target}-{index}", at.ms(), holder.id);
            let arn = identity.face(entity).arn.to_string();
            endings.push(Ending { at, account: holder.account, arn, id });
        }
    }
    endings.sort_by_key(|ending| ending.at);
    endings
}

/// Returns the first end of a grant or an API key after `after`.
pub fn next_ending(identity: &dyn Reader, after: Timestamp) -> Option<Timestamp> {
    let first = after.plus_ms(1);
    let next = [identity.grant_ends(first).next(), identity.api_key_ends(first).next()];
    next.into_iter().flatten().map(|(at, _)| at).min()
}

/// Returns `None` unless `edge` is a grant.
pub(crate) fn show(
    identity: &dyn Reader,
    link: Link,
    edge: &Read<v1::Tenure>,
    now: Timestamp,
) -> Option<v1::TimedGrant> {
    let v1::Tenure { ends_ms, starts_ms: _, reason, granted_by, .. } = first_to_end(edge)?.clone();
    let target = Entity { id: link.target, ..link.holder };
    let access = if link.is_membership() {
        identity.face(target).arn.to_string()
    } else {
        PolicyRef::of(target).arn(identity)
    };
    let status = if has_ended(edge, now) {
        ENDED
    } else if edge.may_be_absent() || ends_ms <= now.ms() {
        "conflict"
    } else {
        "active"
    };
    let (holder, status) = (identity.face(link.holder).arn.to_string(), status.to_owned());
    Some(v1::TimedGrant { holder, access, ends_ms, reason, granted_by, status })
}
