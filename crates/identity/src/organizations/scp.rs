//! Guard rails: what nobody in an account can do, its root user included, whatever else allows it.
//! AWS Organizations: service control policies.
//!
//! **Invariants.** The management account makes them, and none binds it, nor roles of services.
//! They are attached at two levels, to the organization's root and to an account. Full access is
//! attached to each until somebody detaches it. Who attaches a guard rail relies on it, and
//! re-asserts it.
//!
//! **Must not know:** who is bound by one, what is asked.

mod limits;
pub(crate) mod tags;

use std::iter;

use model::{AccountId, UniqueId};
use policy::{ContextValue, Document, DocumentKind};
use wire::{Message as _, v1};

pub(crate) use self::{
    limits::{binds, levels, limits, reach, rest_on},
    tags::{add as add_tags, list as list_tags, remove as remove_tags, tag_qualifier},
};
use super::root_access::managed;
use crate::{
    Ctx, EntityType, Error, Listing, Organization, OrganizationRefusal, Outcome, Page, Quota, Read,
    Reader, Reply,
    authz::{
        authorize::{Extra, demand, request_tags},
        effective::everything,
    },
    call::writes::Writes,
    facts::fact::Fact,
    iam::tag::{self, Tag},
    state::{
        entity::Entity,
        field::{DESCRIPTION, FULL_ACCESS_DETACHED, GUARD_RAIL, GUARD_RAIL_EDGE},
    },
};

/// The id of the guard rail that allows everything, which nobody has to make.
pub(crate) const FULL_ACCESS: &str = "p-FullAWSAccess";

/// A guard rail as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scp {
    /// Its id, `p-…`.
    pub id: String,
    /// Its ARN.
    pub arn: String,
    /// Its name.
    pub name: String,
    /// What it is for.
    pub description: String,
    /// What it says.
    pub document: String,
    /// Whether nobody can change it.
    pub managed: bool,
}

/// AWS Organizations: `CreatePolicy`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateScp {
    /// Its name.
    pub name: String,
    /// What it is for.
    pub description: String,
    /// What it says.
    pub document: String,
    /// Its tags.
    pub tags: Vec<Tag>,
}

/// AWS Organizations: `UpdatePolicy`; what is `None` stays.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateScp {
    /// Its id.
    pub id: String,
    /// Its name.
    pub name: Option<String>,
    /// What it is for.
    pub description: Option<String>,
    /// What it says.
    pub document: Option<String>,
}

/// AWS Organizations: `DescribePolicy`, `DeletePolicy`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneScp {
    /// Its id.
    pub id: String,
}

/// AWS Organizations: `AttachPolicy`, `DetachPolicy`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScpEdge {
    /// Its id.
    pub id: String,
    /// The organization's root, `r-…`, or an account.
    pub target: String,
}

/// AWS Organizations: `ListPolicies`, `ListPoliciesForTarget`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListScps {
    /// Only those that are attached there.
    pub target: Option<String>,
    /// Which part.
    pub page: Page,
}

/// AWS Organizations: `ListTargetsForPolicy`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListScpTargets {
    /// Its id.
    pub id: String,
    /// Which part.
    pub page: Page,
}

/// Where a guard rail is attached, as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScpTarget {
    /// Its id.
    pub id: String,
    /// Its ARN.
    pub arn: String,
    /// Whether it is the organization's root, and no account.
    pub root: bool,
}

/// Where a guard rail is attached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Root,
    Account(AccountId),
}

impl Target {
    pub(crate) fn parse(organization: &Organization, text: &str) -> Result<Self, Error> {
        if text == organization.root_id() {
            return Ok(Self::Root);
        }
        let account = text.parse().ok().filter(|one| organization.accounts().contains(one));
        account.map(Self::Account).ok_or(Error::Organization(OrganizationRefusal::NoTarget))
    }

    fn id(self, organization: &Organization) -> String {
        match self {
            Self::Root => organization.root_id().to_owned(),
            Self::Account(account) => account.to_string(),
        }
    }

    fn arn(self, organization: &Organization) -> String {
        let kind = match self {
            Self::Root => "root",
            Self::Account(_) => "account",
        };
        let id = self.id(organization);
        arn(organization, format_args!("{kind}/{}/{id}", organization.id()))
    }

    /// Whose fields say what is attached to it.
    pub(crate) fn place(self, organization: &Organization) -> Entity {
        match self {
            Self::Root => organization.entity(),
            Self::Account(account) => {
                Entity { account: organization.management(), id: UniqueId::root(account) }
            }
        }
    }

    fn all(organization: &Organization) -> impl Iterator<Item = Self> {
        [Self::Root].into_iter().chain(organization.accounts().iter().copied().map(Self::Account))
    }
}

fn arn(organization: &Organization, resource: std::fmt::Arguments<'_>) -> String {
    format!("arn:aws:organizations::{}:{resource}", organization.management())
}

/// The ARN of a guard rail.
pub(crate) fn arn_of(organization: &Organization, id: &str) -> String {
    if id == FULL_ACCESS {
        return format!("arn:aws:organizations::aws:policy/service_control_policy/{id}");
    }
    arn(organization, format_args!("policy/{}/service_control_policy/{id}", organization.id()))
}

/// The ids of all guard rails that may exist, full access among them.
pub(crate) fn all(identity: &dyn Reader) -> Vec<String> {
    let made = identity.organization().map(|organization| ids(identity, organization));
    made.into_iter().flatten().chain([FULL_ACCESS.to_owned()]).collect()
}

/// The condition key that policies tell guard rails by.
fn kind() -> Extra {
    let kind = ContextValue::Known(vec!["SERVICE_CONTROL_POLICY".to_owned()]);
    vec![("organizations:PolicyType".to_owned(), kind)]
}

fn missing() -> Error {
    Error::Organization(OrganizationRefusal::NoPolicy)
}

fn contested(id: &str) -> Error {
    Error::ConcurrentModification { noun: EntityType::Policy, name: id.to_owned() }
}

/// A guard rail that may exist.
fn find(
    identity: &dyn Reader,
    organization: &Organization,
    id: &str,
) -> Result<Read<v1::Document>, Error> {
    let read = identity.read_of(&GUARD_RAIL, organization.entity(), id);
    if read.is_possible() { Ok(read) } else { Err(missing()) }
}

fn show(identity: &dyn Reader, organization: &Organization, id: &str) -> Result<Scp, Error> {
    let arn = arn_of(organization, id);
    if id == FULL_ACCESS {
        let all = everything().alternatives;
        return Ok(Scp {
            id: id.to_owned(),
            arn,
            name: "FullAWSAccess".to_owned(),
            description: "Allows access to every operation".to_owned(),
            document: all.first().map(|all| all.text().to_owned()).unwrap_or_default(),
            managed: true,
        });
    }
    let read = find(identity, organization, id)?;
    let v1::Document { text, name, .. } = read.shown().cloned().unwrap_or_default();
    let description = identity.read_of(&DESCRIPTION, organization.entity(), id);
    let description = description.shown().map(|text| text.text.clone()).unwrap_or_default();
    Ok(Scp { id: id.to_owned(), arn, name, description, document: text, managed: false })
}

fn ids(identity: &dyn Reader, organization: &Organization) -> Vec<String> {
    let made = identity.read_all(&GUARD_RAIL, organization.entity());
    made.into_iter().map(|(id, _)| id.into_string()).collect()
}

/// Refuses a name that another has.
fn name_is_free(
    identity: &dyn Reader,
    organization: &Organization,
    name: &str,
    except: Option<&str>,
) -> Result<(), Error> {
    let made = identity.read_all(&GUARD_RAIL, organization.entity());
    let mut others = made.iter().filter(|(id, _)| Some(&**id) != except);
    if others.any(|(_, read)| read.may().any(|document| document.name == name)) {
        return Err(Error::Organization(OrganizationRefusal::DuplicatePolicy));
    }
    Ok(())
}

/// What else brings a deleted guard rail back, as a side of its slot has it: whoever may make such
/// a one may.
pub(crate) fn bring_back(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    writes: &mut Writes,
    id: &str,
    document: &[u8],
) -> Result<(), Error> {
    let organization = identity.organization().ok_or_else(|| contested(id))?;
    may_create(identity, ctx, &tags::shown(identity, organization, id))?;
    let v1::Document { name, .. } = v1::Document::decode(document).map_err(|_| contested(id))?;
    name_is_free(identity, organization, &name, Some(id))?;
    writes.declare(organization.entity().id, Fact::NameFree(&name));
    Ok(())
}

fn may_create(identity: &dyn Reader, ctx: &Ctx<'_>, tags: &[Tag]) -> Result<(), Error> {
    let mut extra = request_tags(tags);
    extra.extend(kind());
    demand(identity, ctx, "organizations:CreatePolicy", "*", &extra)
}

fn check_document(identity: &dyn Reader, text: &str) -> Result<(), Error> {
    identity.allow(Quota::GuardRailSize, text.chars().count())?;
    Document::parse(text, DocumentKind::Identity)?;
    Ok(())
}

pub(crate) fn create(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    CreateScp { name, description, document, tags }: &CreateScp,
) -> Result<Outcome, Error> {
    may_create(identity, ctx, tags)?;
    let organization = managed(identity, ctx)?;
    tag::check(tags)?;
    check_document(identity, document)?;
    name_is_free(identity, organization, name, None)?;
    identity.allow(Quota::GuardRails, ids(identity, organization).len() + 1)?;
    let alphabet = b"abcdefghijklmnopqrstuvwxyz234567";
    let id = format!("p-{}", ctx.entropy.text("guard-rail-id", alphabet, 12));
    let Entity { account, id: place } = organization.entity();
    let mut writes = Writes::new(account);
    let (text, name) = (document.clone(), name.clone());
    let made = v1::Document { text, name, ..Default::default() };
    writes.put_of(&GUARD_RAIL, place, &id, &made);
    writes.declare(place, Fact::NameFree(&made.name));
    writes.put_of(&DESCRIPTION, place, &id, &v1::Text { text: description.clone() });
    tags::put(&mut writes, organization, &id, tags);
    let shown = Scp {
        arn: arn_of(organization, &id),
        id,
        name: made.name,
        description: description.clone(),
        document: made.text,
        managed: false,
    };
    Ok(Outcome::written(writes, Reply::DescribeGuardRail(shown)))
}

/// Authorizes the caller for an action on a guard rail, then finds it to change it.
fn find_own<'a>(
    identity: &'a dyn Reader,
    ctx: &Ctx<'_>,
    asked: (&str, Extra),
    id: &str,
) -> Result<(&'a Organization, Read<v1::Document>), Error> {
    let organization = permit(identity, ctx, asked, id)?;
    if id == FULL_ACCESS {
        return Err(Error::Organization(OrganizationRefusal::ManagedPolicy));
    }
    Ok((organization, find(identity, organization, id)?))
}

/// Authorizes the caller for an action on a guard rail, with condition keys of its own.
fn permit<'a>(
    identity: &'a dyn Reader,
    ctx: &Ctx<'_>,
    (action, mut extra): (&str, Extra),
    id: &str,
) -> Result<&'a Organization, Error> {
    let arn = identity.organization().map(|organization| arn_of(organization, id));
    extra.extend(kind());
    extra.extend(tags::resource_tags(identity, id));
    demand(identity, ctx, action, arn.as_deref().unwrap_or("*"), &extra)?;
    managed(identity, ctx)
}

pub(crate) fn update(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    UpdateScp { id, name, description, document }: &UpdateScp,
) -> Result<Outcome, Error> {
    let (organization, read) =
        find_own(identity, ctx, ("organizations:UpdatePolicy", Extra::new()), id)?;
    // Who says anew what it says settles a contest, but does not bring back what may be deleted.
    let settles = document.is_some() && !read.may_be_absent();
    let before = if settles { read.shown() } else { read.must() };
    let mut after = before.cloned().ok_or_else(|| contested(id))?;
    // Nobody takes a name from it without saying so.
    if name.is_none() && read.may().any(|side| side.name != after.name) {
        return Err(contested(id));
    }
    if let Some(text) = document {
        check_document(identity, text)?;
        after.text.clone_from(text);
    }
    let Entity { account, id: place } = organization.entity();
    let mut writes = Writes::new(account);
    // It says its name again, whoever gave it that, and had one before, whoever brought it back.
    writes.declare(place, Fact::NameFree(&after.name));
    if let Some(name) = name {
        name_is_free(identity, organization, name, Some(id))?;
        after.name.clone_from(name);
    }
    writes.declare(place, Fact::NameFree(&after.name));
    let mut shown = show(identity, organization, id)?;
    if let Some(text) = description {
        writes.put_of(&DESCRIPTION, place, id, &v1::Text { text: text.clone() });
        shown.description.clone_from(text);
    }
    writes.put_of(&GUARD_RAIL, place, id, &after);
    let relied = if document.is_some() { Fact::Made } else { Fact::ScpText };
    writes.declare(place, relied(id));
    (shown.name, shown.document) = (after.name, after.text);
    Ok(Outcome::written(writes, Reply::DescribeGuardRail(shown)))
}

pub(crate) fn delete(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneScp { id }: &OneScp,
) -> Result<Outcome, Error> {
    let (organization, _) =
        find_own(identity, ctx, ("organizations:DeletePolicy", Extra::new()), id)?;
    if targets(identity, organization, id).next().is_some() {
        return Err(Error::Organization(OrganizationRefusal::PolicyInUse));
    }
    let Entity { account, id: place } = organization.entity();
    let mut writes = Writes::new(account);
    writes.remove_of(&GUARD_RAIL, place, id);
    writes.remove_of(&DESCRIPTION, place, id);
    // Who attaches or changes it meanwhile may not have heard what it forbids: had the first come
    // before, this is refused, and so what it said last stands, and its tags.
    writes.declare(place, Fact::ScpUnused(id));
    tags::remove_all(&mut writes, identity, organization, id);
    Ok(Outcome::written(writes, Reply::Done))
}

/// Whether a guard rail may be attached to a place, and whether it must.
fn attached(identity: &dyn Reader, place: Entity, id: &str) -> (bool, bool) {
    if id == FULL_ACCESS {
        let may_be_attached = identity.read(&FULL_ACCESS_DETACHED, place).must().is_none();
        return (may_be_attached, !identity.narrow(&FULL_ACCESS_DETACHED, place));
    }
    let edge = identity.narrow_of(&GUARD_RAIL_EDGE, place, id);
    (edge != Ok(None), matches!(edge, Ok(Some(_))))
}

fn targets<'a>(
    identity: &'a dyn Reader,
    organization: &'a Organization,
    id: &'a str,
) -> impl Iterator<Item = Target> + 'a {
    let is_attached = move |target: &Target| attached(identity, target.place(organization), id).0;
    Target::all(organization).filter(is_attached)
}

/// How many guard rails may be attached to a place.
fn count(identity: &dyn Reader, place: Entity) -> usize {
    let full = usize::from(attached(identity, place, FULL_ACCESS).0);
    identity.read_all(&GUARD_RAIL_EDGE, place).len() + full
}

/// Authorizes the caller for an action on a guard rail and a target, then finds the target.
fn permit_edge<'a>(
    identity: &'a dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    ScpEdge { id, target }: &ScpEdge,
) -> Result<(&'a Organization, Entity), Error> {
    let organization = permit(identity, ctx, (action, Extra::new()), id)?;
    let target = Target::parse(organization, target)?;
    demand(identity, ctx, action, &target.arn(organization), &kind())?;
    Ok((organization, target.place(organization)))
}

pub(crate) fn attach(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    edge: &ScpEdge,
) -> Result<Outcome, Error> {
    let (organization, place) = permit_edge(identity, ctx, "organizations:AttachPolicy", edge)?;
    let id = &edge.id;
    if id != FULL_ACCESS && find(identity, organization, id)?.must().is_none() {
        return Err(contested(id));
    }
    let (may, must) = attached(identity, place, id);
    if must {
        return Err(Error::Organization(OrganizationRefusal::Attached));
    }
    identity.allow(Quota::GuardRailsPerTarget, count(identity, place) + usize::from(!may))?;
    let mut writes = Writes::new(place.account);
    if id == FULL_ACCESS {
        writes.remove_of(&FULL_ACCESS_DETACHED, place.id, "");
    } else {
        writes.put_of(&GUARD_RAIL_EDGE, place.id, id, &v1::Edge {});
        let whole = organization.entity().id;
        // A copy of the document would conflict with a concurrent edit.
        writes.declare(whole, Fact::ScpExists(id));
    }
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn detach(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    edge: &ScpEdge,
) -> Result<Outcome, Error> {
    let (organization, place) = permit_edge(identity, ctx, "organizations:DetachPolicy", edge)?;
    let id = &edge.id;
    if !attached(identity, place, id).0 {
        find(identity, organization, id)?;
        return Err(Error::Organization(OrganizationRefusal::NotAttached));
    }
    // AWS: one policy at least stays attached. Without any nothing would be allowed.
    if count(identity, place) < 2 {
        return Err(Error::Organization(OrganizationRefusal::LastPolicy));
    }
    let whole = organization.entity();
    let mut writes = Writes::new(place.account);
    if id == FULL_ACCESS {
        writes.put(&FULL_ACCESS_DETACHED, place.id, &v1::Edge {});
    } else {
        writes.remove_of(&GUARD_RAIL_EDGE, place.id, id);
    }
    // Whoever detaches those at once finds them said again: else all could go, and what they deny.
    // What only may be attached would become certain by it.
    let others = ids(identity, organization);
    let others = iter::once(FULL_ACCESS).chain(others.iter().map(String::as_str));
    let stay = others.filter(|other| other != id && attached(identity, place, other).1);
    let stay: Vec<&str> = stay.collect();
    let exists =
        |id: &&str| *id == FULL_ACCESS || !identity.read_of(&GUARD_RAIL, whole, id).may_be_absent();
    // This one was not the last because of who attached another, and of who made that.
    match stay.iter().copied().find(exists) {
        None => return Err(contested(id)),
        Some(FULL_ACCESS) => writes.declare(place.id, Fact::ScpAttached("")),
        Some(other) => {
            writes.declare(place.id, Fact::ScpAttached(other));
            writes.declare(whole.id, Fact::ScpExists(other));
        }
    }
    for other in stay {
        if other == FULL_ACCESS {
            writes.remove_of(&FULL_ACCESS_DETACHED, place.id, "");
        } else {
            writes.put_of(&GUARD_RAIL_EDGE, place.id, other, &v1::Edge {});
        }
    }
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn describe(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneScp { id }: &OneScp,
) -> Result<Scp, Error> {
    let organization = permit(identity, ctx, ("organizations:DescribePolicy", Extra::new()), id)?;
    show(identity, organization, id)
}

pub(crate) fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListScps { target, page }: &ListScps,
) -> Result<Listing<Scp>, Error> {
    let action = match target {
        None => "organizations:ListPolicies",
        Some(_) => "organizations:ListPoliciesForTarget",
    };
    demand(identity, ctx, action, "*", &kind())?;
    let organization = managed(identity, ctx)?;
    let mut ids = all(identity);
    if let Some(target) = target {
        let place = Target::parse(organization, target)?.place(organization);
        ids.retain(|id| attached(identity, place, id).0);
    }
    let Listing { items, next } = page.cut(ids.into_iter().map(|id| (id.clone(), id)));
    let items = items.iter().map(|id| show(identity, organization, id));
    Ok(Listing { items: items.collect::<Result<_, Error>>()?, next })
}

pub(crate) fn list_targets(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListScpTargets { id, page }: &ListScpTargets,
) -> Result<Listing<ScpTarget>, Error> {
    let organization =
        permit(identity, ctx, ("organizations:ListTargetsForPolicy", Extra::new()), id)?;
    if id != FULL_ACCESS {
        find(identity, organization, id)?;
    }
    let show = |target: Target| {
        let (id, arn) = (target.id(organization), target.arn(organization));
        let shown = ScpTarget { arn, root: target == Target::Root, id };
        (shown.id.clone(), shown)
    };
    Ok(page.cut(targets(identity, organization, id).map(show)))
}

/// The root or the account that a place is, as calls name it.
pub(crate) fn target_at(identity: &dyn Reader, place: Entity) -> Option<String> {
    let organization = identity.organization()?;
    let found = Target::all(organization).find(|target| target.place(organization) == place)?;
    Some(found.id(organization))
}
