//! Finds the account of an access key. AWS STS: `GetAccessKeyInfo`.

use model::{AccountId, UniqueId};

use crate::{
    Ctx, EntityType, Error, Reader,
    authz::authorize::{Extra, demand},
    credentials::credential::find_key,
};

/// AWS: `GetAccessKeyInfo`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetAccessKeyInfo {
    /// The id of a long-term or temporary access key. It may be malformed.
    pub key_id: String,
}

/// The state has the long-term keys. A session is not stored, so its key's id holds the account.
pub(crate) fn access_key_info(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetAccessKeyInfo { key_id }: &GetAccessKeyInfo,
) -> Result<AccountId, Error> {
    demand(identity, ctx, "sts:GetAccessKeyInfo", "*", &Extra::new())?;
    let known = || {
        let id: UniqueId = key_id.parse().ok()?;
        if let Some(account) = id.session_account() {
            return ctx.accounts.0.contains_key(&account).then_some(account);
        }
        find_key(identity, key_id).map(|key| key.account)
    };
    let missing = || Error::NoSuchEntity { noun: EntityType::AccessKey, name: key_id.clone() };
    known().ok_or_else(missing)
}
