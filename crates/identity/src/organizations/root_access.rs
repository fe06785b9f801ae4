//! What the management account may do for the root users of the others. AWS:
//! `EnableOrganizationsRootCredentialsManagement`, `EnableOrganizationsRootSessions` and their kin.
//!
//! **Invariants.** A feature is on only beyond doubt: one that somebody switched off while another
//! switched it on is off, until it is switched anew.
//!
//! **Must not know:** what a feature lets a session do.

use model::UniqueId;
use wire::v1;

use crate::{
    Ctx, Error, Organization, OrganizationRefusal, Outcome, Reader, Reply,
    authz::authorize::demand,
    call::writes::Writes,
    state::{entity::Entity, field::ROOT_FEATURE},
};

/// A feature of central root access. AWS: `FeatureType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RootFeature {
    /// Seeing and deleting what root users sign in with.
    CredentialsManagement,
    /// Doing what only a root user can do to resources.
    Sessions,
}

impl RootFeature {
    const ALL: [Self; 2] = [Self::CredentialsManagement, Self::Sessions];

    /// AWS's word.
    pub fn word(self) -> &'static str {
        match self {
            Self::CredentialsManagement => "RootCredentialsManagement",
            Self::Sessions => "RootSessions",
        }
    }

    /// That of a word.
    pub(crate) fn of(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|feature| feature.word() == word)
    }

    /// Whether it is on.
    pub(crate) fn is_on(self, identity: &dyn Reader) -> bool {
        let organization = identity.organization();
        let on = |of: &Organization| {
            identity.narrow_of(&ROOT_FEATURE, manager(of), self.word()).is_some()
        };
        organization.is_some_and(on)
    }
}

/// AWS: the four actions that switch a feature, and `ListOrganizationsFeatures`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RootFeatures;

/// The features that are on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnabledFeatures {
    /// The organization's id.
    pub organization: String,
    /// They.
    pub features: Vec<RootFeature>,
}

/// What a call does to a feature.
enum Switch {
    On(RootFeature),
    Off(RootFeature),
}

/// Whose field the features are.
fn manager(organization: &Organization) -> Entity {
    let account = organization.management();
    Entity { account, id: UniqueId::root(account) }
}

/// The organization, if the caller's account manages it.
pub(crate) fn managed<'a>(
    identity: &'a dyn Reader,
    ctx: &Ctx<'_>,
) -> Result<&'a Organization, Error> {
    let organization =
        identity.organization().ok_or(Error::Organization(OrganizationRefusal::NotFound))?;
    let manages = organization.management() == ctx.caller.account;
    if manages {
        Ok(organization)
    } else {
        Err(Error::Organization(OrganizationRefusal::NotManagement))
    }
}

fn enabled(identity: &dyn Reader, organization: &Organization) -> EnabledFeatures {
    let features = RootFeature::ALL.into_iter().filter(|feature| feature.is_on(identity));
    EnabledFeatures { organization: organization.id().to_owned(), features: features.collect() }
}

fn switch(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    switch: &Switch,
) -> Result<Outcome, Error> {
    demand(identity, ctx, action, "*", &Vec::new())?;
    let organization = managed(identity, ctx)?;
    let Entity { account, id } = manager(organization);
    let mut writes = Writes::new(account);
    let mut after = enabled(identity, organization);
    match switch {
        Switch::On(feature) => {
            writes.put_of(&ROOT_FEATURE, id, feature.word(), &v1::Edge {});
            after.features.push(*feature);
            after.features.sort_unstable();
            after.features.dedup();
        }
        Switch::Off(feature) => {
            writes.remove_of(&ROOT_FEATURE, id, feature.word());
            after.features.retain(|on| on != feature);
        }
    }
    Ok(Outcome::written(writes, Reply::ListOrganizationsFeatures(after)))
}

pub(crate) fn enable_credentials_management(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    RootFeatures: &RootFeatures,
) -> Result<Outcome, Error> {
    let action = "iam:EnableOrganizationsRootCredentialsManagement";
    switch(identity, ctx, action, &Switch::On(RootFeature::CredentialsManagement))
}

pub(crate) fn disable_credentials_management(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    RootFeatures: &RootFeatures,
) -> Result<Outcome, Error> {
    let action = "iam:DisableOrganizationsRootCredentialsManagement";
    switch(identity, ctx, action, &Switch::Off(RootFeature::CredentialsManagement))
}

pub(crate) fn enable_sessions(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    RootFeatures: &RootFeatures,
) -> Result<Outcome, Error> {
    let action = "iam:EnableOrganizationsRootSessions";
    switch(identity, ctx, action, &Switch::On(RootFeature::Sessions))
}

pub(crate) fn disable_sessions(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    RootFeatures: &RootFeatures,
) -> Result<Outcome, Error> {
    let action = "iam:DisableOrganizationsRootSessions";
    switch(identity, ctx, action, &Switch::Off(RootFeature::Sessions))
}

pub(crate) fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    RootFeatures: &RootFeatures,
) -> Result<EnabledFeatures, Error> {
    demand(identity, ctx, "iam:ListOrganizationsFeatures", "*", &Vec::new())?;
    Ok(enabled(identity, managed(identity, ctx)?))
}
