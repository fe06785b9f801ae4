//! The condition keys that the node itself supplies: the time, the resource's account and its
//! organization, and the default of `aws:ViaAWSService`.
//!
//! **Invariants.** Every decision gets these keys from [`NodeKeys::insert`], after the keys of its
//! request. So a request cannot set the time, and all protocols see the same values.

use model::{AccountId, Timestamp};
use policy::Context;

use super::profile::KeyGroups;
use crate::{Reader, organizations::organization};

pub(crate) const VIA_SERVICE: &str = "aws:viaawsservice";
const RESOURCE_ACCOUNT: &str = "aws:resourceaccount";
pub(crate) const RESOURCE_KEYS: [&str; 3] =
    [RESOURCE_ACCOUNT, "aws:resourceorgid", "aws:resourceorgpaths"];

/// The facts behind the node's keys.
#[derive(Clone, Copy)]
pub(crate) struct NodeKeys<'a> {
    pub(crate) now: Timestamp,
    pub(crate) resource: &'a str,
    /// The resource's account, unless its ARN names one.
    pub(crate) owner: AccountId,
}

impl NodeKeys<'_> {
    /// Adds the keys of `groups` to `context`.
    pub(crate) fn insert(self, context: &mut Context, identity: &dyn Reader, groups: KeyGroups) {
        if groups.time {
            insert_time(context, self.now);
        }
        // AWS sets this key on every request, and its usual deny by source address depends on it.
        if groups.via_service && context.get_folded(VIA_SERVICE).is_none() {
            context.insert(VIA_SERVICE, "false");
        }
        if groups.resource {
            let claimed = context.get_folded(RESOURCE_ACCOUNT).cloned();
            let named = account_in(self.resource);
            let account = named.unwrap_or(self.owner);
            if groups.organization {
                organization::insert_resource(context, identity, account);
            } else {
                context.insert(RESOURCE_ACCOUNT, account.to_string());
            }
            // A request that names another account may know better than the node's default.
            let is_disputed =
                claimed.is_some_and(|own| Some(&own) != context.get(RESOURCE_ACCOUNT));
            if is_disputed && named.is_none() {
                RESOURCE_KEYS.into_iter().for_each(|key| context.insert_unknown(key));
            }
        }
    }
}

/// Returns true if the node sets the key, which is in lower case, or gives it a default.
pub(crate) fn is_node_key(key: &str) -> bool {
    matches!(key, "aws:currenttime" | "aws:epochtime" | VIA_SERVICE) || RESOURCE_KEYS.contains(&key)
}

pub(crate) fn insert_time(context: &mut Context, now: Timestamp) {
    context.insert("aws:CurrentTime", now.to_string());
    context.insert("aws:EpochTime", now.secs().to_string());
}

/// Returns the account that a resource's ARN names.
pub fn account_in(resource: &str) -> Option<AccountId> {
    let account = resource.strip_prefix("arn:")?.as_bytes().split(|byte| *byte == b':').nth(3)?;
    str::from_utf8(account).ok()?.parse().ok()
}
