//! The states that a list shows beside a user: disabled, locked, invited or about to lose access.
//!
//! **Invariants.** Each fact needs the permission of a call that shows it, and is absent without.

use model::{Timestamp, UniqueId, UniqueIdKind};
use wire::v1;

use crate::{
    Ctx, Reader,
    authz::authorize::{Extra, demand, demand_entity},
    console::{Limits, status},
    state::{
        entity::{Entity, arn},
        field::{self, SERVICE_CREDENTIAL},
    },
};

/// The state of one user.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct UserState {
    /// True if Writ refuses all of its credentials.
    pub is_disabled: bool,
    /// The state of its password.
    pub sign_in: Option<v1::SignInStatus>,
    /// The next end of one of its grants.
    pub grant_ends: Option<Timestamp>,
    /// The next expiry of one of its API keys, or else the last one.
    pub api_key_ends: Option<Timestamp>,
}

/// Describes users, each by its unique id or else its name. A user that is gone, or that the caller
/// may neither list nor get, has no state.
pub fn of(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    limits: &Limits,
    users: &[(&str, Option<UniqueId>)],
) -> Vec<Option<UserState>> {
    let (account, kind) = (ctx.caller.account, UniqueIdKind::User);
    let may =
        |action, resource: &str| demand(identity, ctx, action, resource, &Extra::new()).is_ok();
    let may_list = may("iam:ListUsers", arn(account, kind, "/", "").as_str());
    let [has_report, has_grants] =
        ["iam:GetCredentialReport", "writ:ListGrants"].map(|action| may(action, "*"));
    let next = |ends: &[u64]| ends.iter().copied().filter(|ms| *ms > ctx.now.ms()).min();
    let describe = |&(name, id): &(&str, Option<UniqueId>)| {
        let user =
            id.map(|id| Entity { account, id }).or_else(|| identity.find(account, kind, name));
        let user = user.filter(|it| it.id.kind() == Some(kind) && identity.may_exist(*it))?;
        let may = |action| demand_entity(identity, ctx, action, user, Extra::new()).is_ok();
        let edges = field::tenures().flat_map(|it| identity.read_all(it, user));
        let grants = Vec::from_iter(edges.filter_map(|(_, it)| Some(it.shown()?.ends_ms)));
        let keys = identity.read_all(&SERVICE_CREDENTIAL, user).into_iter();
        let keys = Vec::from_iter(keys.filter_map(|(_, it)| Some(it.shown()?.expires_ms)));
        let key = next(&keys).or(keys.iter().copied().max());
        let key = key.filter(|ms| *ms > 0 && may("iam:ListServiceSpecificCredentials"));
        (may_list || may("iam:GetUser")).then(|| UserState {
            is_disabled: identity.is_disabled(user),
            sign_in: (has_report || may("iam:GetLoginProfile"))
                .then(|| status::of(identity, (account, user.id), limits, ctx.now)),
            grant_ends: next(&grants).filter(|_| has_grants).map(Timestamp::from_ms),
            api_key_ends: key.map(Timestamp::from_ms),
        })
    };
    users.iter().map(describe).collect()
}
