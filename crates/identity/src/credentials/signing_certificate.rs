//! Signing certificates of users and of the root user. AWS: `UploadSigningCertificate`,
//! `ListSigningCertificates`, `UpdateSigningCertificate`, `DeleteSigningCertificate`.
//!
//! **Invariants.** A certificate was valid when it was uploaded. Within an account nobody else has
//! it. If two nodes accept it concurrently, both uploads are doubted.
//!
//! **Must not know:** who signs with a certificate.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use model::{Timestamp, UniqueId, UniqueIdKind, UserName};
use wire::v1;

use super::{
    access_key::Status,
    certificate::Certificate,
    user_credential::{self, UserCredential, owner_name},
};
use crate::{
    Ctx, EntityType, Error, KeyRefusal, Listing, Outcome, Page, Quota, Reader, Reply,
    call::writes::Writes,
    facts::fact::Fact,
    state::{entity::Entity, field::SIGNING_CERTIFICATE},
};

/// AWS: `UploadSigningCertificate`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadSigningCertificate {
    /// Whose; `None` for the caller's.
    pub user: Option<UserName>,
    /// The certificate, in PEM.
    pub body: String,
}

/// AWS: `ListSigningCertificates`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListSigningCertificates {
    /// Whose; `None` for the caller's.
    pub user: Option<UserName>,
    /// Which part.
    pub page: Page,
}

/// AWS: `UpdateSigningCertificate`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateSigningCertificate {
    /// Whose; `None` for the caller's.
    pub user: Option<UserName>,
    /// The certificate's id.
    pub id: String,
    /// What it shall be.
    pub status: Status,
}

/// AWS: `DeleteSigningCertificate`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteSigningCertificate {
    /// Whose; `None` for the caller's.
    pub user: Option<UserName>,
    /// The certificate's id.
    pub id: String,
}

/// A certificate as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SigningCertificate {
    /// The user's name; `None` for the root user's certificate.
    pub user: Option<UserName>,
    /// Its id.
    pub id: String,
    /// The certificate, in PEM.
    pub body: String,
    /// Whether it may be used; a contested one is shown as inactive.
    pub status: Status,
    /// When it was uploaded.
    pub uploaded: Timestamp,
}

fn certificate(owner: Entity, id: &str) -> UserCredential<'_, v1::SigningCertificate> {
    UserCredential { field: &SIGNING_CERTIFICATE, noun: EntityType::SigningCertificate, owner, id }
}

/// How many certificates an owner may have.
pub(crate) fn count(identity: &dyn Reader, owner: Entity) -> usize {
    user_credential::all(identity, &SIGNING_CERTIFICATE, owner).len()
}

/// Whether a certificate of an owner may be used.
pub(crate) fn status(identity: &dyn Reader, owner: Entity, id: &str) -> Status {
    certificate(owner, id).status(identity)
}

/// Whether anybody in the owner's account may have the certificate.
fn is_taken(identity: &dyn Reader, (owner, own): (Entity, &str), sha256: &[u8]) -> bool {
    let account = owner.account;
    let users = identity.index().heads(account, UniqueIdKind::User);
    users.chain([UniqueId::root(account)]).any(|id| {
        let all = user_credential::all(identity, &SIGNING_CERTIFICATE, Entity { account, id });
        let mut others = all.iter().filter(|(id, _)| **id != *own).flat_map(|(_, it)| it.may());
        others.any(|other| other.sha256 == sha256)
    })
}

/// Declares that the call claims or releases a certificate within the account.
fn declare(writes: &mut Writes, owner: Entity, fact: Fact<'_>) {
    writes.declare(UniqueId::root(owner.account), fact);
}

/// Claims a doubted certificate that a resolution keeps, as its upload did.
pub(crate) fn claim(
    identity: &dyn Reader,
    writes: &mut Writes,
    own @ (owner, _): (Entity, &str),
    v1::SigningCertificate { sha256, .. }: &v1::SigningCertificate,
) -> Result<(), Error> {
    if is_taken(identity, own, sha256) {
        return Err(Error::Key(KeyRefusal::DuplicateCertificate));
    }
    declare(writes, owner, Fact::Claims(&STANDARD.encode(sha256)));
    Ok(())
}

pub(crate) fn upload(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    UploadSigningCertificate { user, body }: &UploadSigningCertificate,
) -> Result<Outcome, Error> {
    let action = "iam:UploadSigningCertificate";
    let owner = user_credential::owner(identity, ctx, action, user.as_ref())?;
    user_credential::check_owner(identity, owner)?;
    let parsed = Certificate::parse(body).ok_or(Error::Key(KeyRefusal::MalformedCertificate))?;
    if !parsed.is_valid_at(ctx.now) {
        return Err(Error::Key(KeyRefusal::InvalidCertificate));
    }
    let sha256 = parsed.fingerprint().ok_or(Error::Key(KeyRefusal::MalformedCertificate))?;
    if is_taken(identity, (owner, ""), &sha256) {
        return Err(Error::Key(KeyRefusal::DuplicateCertificate));
    }
    Quota::SigningCertificatesPerUser.allow(count(identity, owner) + 1)?;
    let id = user_credential::fresh_id("", 32, ctx.entropy, "signing-certificate-id");
    let body = body.trim().to_owned();
    let record = v1::SigningCertificate { uploaded_ms: ctx.now.ms(), body, sha256 };
    let mut writes = Writes::new(owner.account);
    certificate(owner, &id).put(identity, &mut writes, &record);
    declare(&mut writes, owner, Fact::Claims(&STANDARD.encode(&record.sha256)));
    let shown =
        SigningCertificate { status: Status::Active, ..show(identity, owner, &id, Some(&record)) };
    Ok(Outcome::written(writes, Reply::UploadSigningCertificate(shown)))
}

fn show(
    identity: &dyn Reader,
    owner: Entity,
    id: &str,
    record: Option<&v1::SigningCertificate>,
) -> SigningCertificate {
    SigningCertificate {
        user: owner_name(identity, owner),
        id: id.to_owned(),
        body: record.map(|record| record.body.clone()).unwrap_or_default(),
        status: certificate(owner, id).status(identity),
        uploaded: Timestamp::from_ms(record.map_or(0, |record| record.uploaded_ms)),
    }
}

pub(crate) fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListSigningCertificates { user, page }: &ListSigningCertificates,
) -> Result<Listing<SigningCertificate>, Error> {
    let action = "iam:ListSigningCertificates";
    let owner = user_credential::owner(identity, ctx, action, user.as_ref())?;
    let all = user_credential::all(identity, &SIGNING_CERTIFICATE, owner).into_iter();
    Ok(page.cut(all.map(|(id, record)| {
        let shown = show(identity, owner, &id, record.shown());
        (id.into_string(), shown)
    })))
}

pub(crate) fn update(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    UpdateSigningCertificate { user, id, status }: &UpdateSigningCertificate,
) -> Result<Outcome, Error> {
    let action = "iam:UpdateSigningCertificate";
    let owner = user_credential::owner(identity, ctx, action, user.as_ref())?;
    Ok(Outcome::written(certificate(owner, id).switch(identity, *status)?, Reply::Done))
}

pub(crate) fn delete(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    DeleteSigningCertificate { user, id }: &DeleteSigningCertificate,
) -> Result<Outcome, Error> {
    let action = "iam:DeleteSigningCertificate";
    let owner = user_credential::owner(identity, ctx, action, user.as_ref())?;
    let mut writes = certificate(owner, id).delete(identity)?;
    for record in identity.read_of(&SIGNING_CERTIFICATE, owner, id).may() {
        declare(&mut writes, owner, Fact::Releases(&STANDARD.encode(&record.sha256)));
    }
    Ok(Outcome::written(writes, Reply::Done))
}
