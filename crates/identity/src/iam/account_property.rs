//! Settings of an account as a whole. AWS: `GetAccountProperties`, `PutAccountProperties`.
//!
//! **Invariants.** A property holds only beyond doubt: one that was set to different values at once
//! has its default, which gives nothing, until it is set anew.
//!
//! **Must not know:** who heeds a property.

use std::collections::BTreeSet;

use model::{AccountId, UniqueId};
use policy::ContextValue;
use thiserror::Error as ThisError;
use wire::v1;

use super::timed::Reason;
use crate::{
    Ctx, Error, Outcome, Reader, Reply, SelfServiceFault,
    authz::authorize::demand,
    call::writes::Writes,
    state::{entity::Entity, field::ACCOUNT_PROPERTY},
};

/// What can be set: whether consoles may make a role with `AcquireRole` for whoever needs one
/// there. It is `true` or `false`, and `false` if nobody set it.
const ROLE_MANAGER: &str = "RoleManager/Enabled";

/// A line for the sign-in pages that names the people to ask. The value `-` removes it.
pub(crate) const HELP: &str = "SignIn/Help";

/// AWS: `GetAccountProperties`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetProperties;

/// AWS: `PutAccountProperties`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutProperties {
    /// Keys and values.
    pub properties: Vec<(String, String)>,
}

/// Why a property cannot be set.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
pub enum PropertyFault {
    /// Its key is not a namespace, a slash and a name.
    #[error("`{key}` is no key of a property")]
    Form {
        /// The key.
        key: String,
    },
    /// There is no such namespace.
    #[error("there is no namespace `{name}`")]
    Namespace {
        /// The namespace.
        name: String,
    },
    /// The namespace has no such property.
    #[error("the namespace has no such property")]
    Property,
    /// Properties of one call are of one namespace.
    #[error("the properties are of several namespaces")]
    Namespaces,
    /// The value is not one that the property can have.
    #[error("the value is neither `true` nor `false`")]
    Value,
}

/// Authorizes a call on properties, of which policies see the namespaces.
fn demand_of<'a>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    keys: impl Iterator<Item = &'a str>,
) -> Result<(), Error> {
    let namespaces: BTreeSet<&str> = keys.map(|key| parts(key).0).collect();
    let namespaces = namespaces.into_iter().map(str::to_owned).collect();
    let condition = ContextValue::Known(namespaces);
    let extra = vec![("iam:AccountPropertyNamespaces".to_owned(), condition)];
    demand(identity, ctx, action, "*", &extra)
}

/// The namespace and the name.
fn parts(key: &str) -> (&str, &str) {
    key.split_once('/').unwrap_or((key, ""))
}

/// The properties are fields of the root user.
fn root(ctx: &Ctx<'_>) -> Entity {
    let account = ctx.caller.account;
    Entity { account, id: UniqueId::root(account) }
}

pub(crate) fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetProperties: &GetProperties,
) -> Result<Vec<(String, String)>, Error> {
    demand_of(identity, ctx, "iam:GetAccountProperties", [ROLE_MANAGER].into_iter())?;
    let read = identity.narrow_of(&ACCOUNT_PROPERTY, root(ctx), ROLE_MANAGER).ok().flatten();
    let value = read.as_ref().map_or("false", |text| text.text.as_str());
    let help = help(identity, ctx.caller.account).map(|text| (HELP.to_owned(), text));
    Ok([(ROLE_MANAGER.to_owned(), value.to_owned())].into_iter().chain(help).collect())
}

/// Returns the account's line for the sign-in pages, which anyone may read.
pub fn help(identity: &dyn Reader, account: AccountId) -> Option<String> {
    let root = Entity { account, id: UniqueId::root(account) };
    Some(identity.narrow_of(&ACCOUNT_PROPERTY, root, HELP).ok()??.text)
}

pub(crate) fn put(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    PutProperties { properties }: &PutProperties,
) -> Result<Outcome, Error> {
    let keys = || properties.iter().map(|(key, _)| key.as_str());
    demand_of(identity, ctx, "iam:PutAccountProperties", keys())?;
    if keys().any(|key| Some(parts(key).0) != keys().next().map(|first| parts(first).0)) {
        return Err(Error::AccountProperty(PropertyFault::Namespaces));
    }
    let Entity { account, id } = root(ctx);
    let mut writes = Writes::new(account);
    for (key, value) in properties {
        if key != HELP {
            check(key, value).map_err(Error::AccountProperty)?;
        } else if value == "-" {
            writes.remove_of(&ACCOUNT_PROPERTY, id, key);
            continue;
        } else if value.parse::<Reason>().is_err() {
            return Err(SelfServiceFault::HelpText.into());
        }
        writes.put_of(&ACCOUNT_PROPERTY, id, key, &v1::Text { text: value.clone() });
    }
    Ok(Outcome::written(writes, Reply::Done))
}

fn check(key: &str, value: &str) -> Result<(), PropertyFault> {
    let (namespace, name) = parts(key);
    if namespace.is_empty() || name.is_empty() {
        return Err(PropertyFault::Form { key: key.to_owned() });
    }
    if namespace != parts(ROLE_MANAGER).0 {
        return Err(PropertyFault::Namespace { name: namespace.to_owned() });
    }
    if key != ROLE_MANAGER {
        return Err(PropertyFault::Property);
    }
    if ["true", "false"].contains(&value) { Ok(()) } else { Err(PropertyFault::Value) }
}
