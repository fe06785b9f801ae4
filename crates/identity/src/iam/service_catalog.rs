//! The descriptions of an account's own services: one field of the root user for each prefix.
//!
//! **Invariants.** No decision reads a description. So concurrent versions are no conflict: readers
//! take their union, and a version outlasts a concurrent deletion. Reads return texts, which the
//! caller parses outside the state's lock.

use model::{AccountId, UniqueId, fold};
use policy::catalog::Service;
use thiserror::Error as ThisError;
use wire::v1;

use crate::{
    Ctx, Error, Outcome, Reader, Reply,
    authz::authorize::demand,
    call::writes::Writes,
    state::{entity::Entity, field::SERVICE_DESCRIPTION},
};

/// The most services of one account.
pub const SERVICES_MAX: usize = 100;
/// The size limit of one service, as compact JSON. It must fit into a transaction.
pub const SERVICE_BYTES_MAX: usize = 768 << 10;
/// The size limit of an account's services together. Each lint reads them all.
pub const CATALOG_BYTES_MAX: usize = 2 << 20;

/// Adds or replaces a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutService {
    name: String,
    text: String,
}

/// Removes a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteService {
    /// The service's prefix.
    pub name: String,
}

/// The reason for refusing a call on the catalog.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
pub enum CatalogFault {
    /// The account has no service with this prefix.
    #[error("the account's catalog has no service `{0}`")]
    NoSuchService(String),
    /// The service is over [`SERVICE_BYTES_MAX`].
    #[error("the service is over the limit of {SERVICE_BYTES_MAX} bytes of compact JSON")]
    ServiceSize,
    /// The account would be over [`SERVICES_MAX`].
    #[error("the account is at its limit of {SERVICES_MAX} services")]
    Services,
    /// The account would be over [`CATALOG_BYTES_MAX`].
    #[error("the account's services would be over their limit of {CATALOG_BYTES_MAX} bytes")]
    CatalogSize,
}

impl PutService {
    /// Returns the command that stores `service`.
    pub fn new(service: &Service) -> Self {
        Self { name: service.name().to_owned(), text: service.to_json() }
    }
}

/// Returns every version of every service of an account, without authorizing a caller.
pub fn texts(identity: &dyn Reader, account: AccountId) -> Vec<String> {
    let all = identity.narrow_all(&SERVICE_DESCRIPTION, root(account));
    all.iter().flat_map(|(_, versions)| versions).map(|it| it.text.clone()).collect()
}

/// Authorizes the caller, and returns the same as [`texts`].
///
/// # Errors
/// When the caller lacks `writ:ListServices`.
pub fn list(identity: &dyn Reader, ctx: &Ctx<'_>) -> Result<Vec<String>, Error> {
    demand(identity, ctx, "writ:ListServices", "*", &Vec::new())?;
    Ok(texts(identity, ctx.caller.account))
}

/// Returns the concurrent versions of one service. There is at least one.
///
/// # Errors
/// When the caller lacks `writ:GetService`, or the service does not exist.
pub fn get(identity: &dyn Reader, ctx: &Ctx<'_>, name: &str) -> Result<Vec<String>, Error> {
    let name = fold(name);
    permit(identity, ctx, "writ:GetService", &name)?;
    let versions = identity.read_of(&SERVICE_DESCRIPTION, root(ctx.caller.account), &name);
    let texts: Vec<String> = versions.may().map(|version| version.text.clone()).collect();
    if texts.is_empty() {
        return Err(Error::Catalog(CatalogFault::NoSuchService(name)));
    }
    Ok(texts)
}

pub(crate) fn put(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    PutService { name, text }: &PutService,
) -> Result<Outcome, Error> {
    permit(identity, ctx, "writ:PutService", name)?;
    let root = root(ctx.caller.account);
    let mut others = identity.narrow_all(&SERVICE_DESCRIPTION, root);
    others.retain(|(other, _)| **other != **name);
    let versions = others.iter().flat_map(|(_, versions)| versions);
    let bytes = text.len() + versions.map(|version| version.text.len()).sum::<usize>();
    let limits = [
        (text.len() > SERVICE_BYTES_MAX, CatalogFault::ServiceSize),
        (others.len() >= SERVICES_MAX, CatalogFault::Services),
        (bytes > CATALOG_BYTES_MAX, CatalogFault::CatalogSize),
    ];
    if let Some((_, fault)) = limits.into_iter().find(|(is_over, _)| *is_over) {
        return Err(Error::Catalog(fault));
    }
    let mut writes = Writes::new(root.account);
    writes.put_of(&SERVICE_DESCRIPTION, root.id, name, &v1::Text { text: text.clone() });
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn delete(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    DeleteService { name }: &DeleteService,
) -> Result<Outcome, Error> {
    let (name, root) = (fold(name), root(ctx.caller.account));
    permit(identity, ctx, "writ:DeleteService", &name)?;
    if !identity.read_of(&SERVICE_DESCRIPTION, root, &name).is_possible() {
        return Err(Error::Catalog(CatalogFault::NoSuchService(name)));
    }
    let mut writes = Writes::new(root.account);
    writes.remove_of(&SERVICE_DESCRIPTION, root.id, &name);
    Ok(Outcome::written(writes, Reply::Done))
}

fn permit(identity: &dyn Reader, ctx: &Ctx<'_>, action: &str, name: &str) -> Result<(), Error> {
    let arn = format!("arn:aws:writ::{}:service/{name}", ctx.caller.account);
    demand(identity, ctx, action, &arn, &Vec::new())
}

fn root(account: AccountId) -> Entity {
    Entity { account, id: UniqueId::root(account) }
}
