//! Reads stored requests, and derives their status.
//!
//! **Invariants.** Of concurrent decisions, a denial or a cancellation counts. A doubted request,
//! or one with a doubted decision, is not pending.

use model::UniqueId;
use wire::v1;

use super::{Decision, arn};
use crate::{
    Authority, Caller, Ctx, Error, Reader, SelfServiceFault,
    authority::{federated_names, revocation::subject_of},
    directory::profile,
    iam::group,
    state::{
        entity::Entity,
        field::{
            ACCESS_REQUEST,
            readings::{Term, Versions},
        },
    },
};

pub(crate) const PENDING: &str = "pending";
pub(crate) const APPROVED: &str = "approved";
pub(super) const DENIED: &str = "denied";
pub(super) const CANCELLED: &str = "cancelled";

pub(crate) struct Request {
    pub(crate) user: Entity,
    pub(crate) group: Entity,
    pub(crate) authority: Vec<u8>,
    pub(crate) shown: v1::AccessRequest,
}

/// Returns the requests of the caller's account, the oldest first, before [`Request::current`].
pub(super) fn all(identity: &dyn Reader, ctx: &Ctx<'_>) -> Vec<Request> {
    let slots = identity.narrow_all(&ACCESS_REQUEST, root(ctx));
    let mut all = Vec::from_iter(slots.iter().filter_map(|(id, it)| read(ctx, id, it)));
    all.sort_by_key(|request| request.shown.created_ms);
    all
}

/// Finds a request by its id or ARN.
pub(crate) fn find(identity: &dyn Reader, ctx: &Ctx<'_>, id: &str) -> Result<Request, Error> {
    let id = id.strip_prefix(&arn(ctx.caller.account, "")).unwrap_or(id);
    let sides = identity.narrow_of(&ACCESS_REQUEST, root(ctx), id);
    Ok(read(ctx, id, &sides).ok_or(SelfServiceFault::NoSuchRequest)?.current(identity))
}

impl Request {
    /// Applies the later changes of the user and the group. An approver must see their new names.
    pub(super) fn current(mut self, identity: &dyn Reader) -> Self {
        for (entity, arn) in
            [(self.user, &mut self.shown.user), (self.group, &mut self.shown.group)]
        {
            if identity.may_exist(entity) {
                *arn = identity.face(entity).arn.to_string();
            }
        }
        // After a reset, another person may control the user, and would get the access.
        let is_valid = |own: Authority| {
            own.stands(identity)
                && !own.precedes_password(identity, self.user, self.shown.created_ms)
        };
        let stands = || {
            identity.may_exist(self.group)
                && Authority::decode(&self.authority).is_some_and(is_valid)
        };
        if self.is_pending() && !stands() {
            "void".clone_into(&mut self.shown.status);
        }
        let term = Term::of(&group::link(self.user, self.group).read(identity));
        if !matches!(term, Term::Until(it) if it.ends_ms == self.shown.grant_ends_ms) {
            self.shown.grant_ends_ms = 0;
        }
        self
    }

    pub(super) fn is_pending(&self) -> bool {
        self.shown.status == PENDING
    }

    /// Returns true if the caller may be the requester: the user, a session that the user started,
    /// or a chain of roles that began with a sign-on under one of the user's names.
    pub(super) fn is_by(&self, identity: &dyn Reader, caller: &Caller) -> bool {
        if caller.users().any(|user| user == self.user) {
            return true;
        }
        let hashes = federated_names::of(caller).unwrap_or_default();
        let Some(session) = caller.session.as_ref().filter(|_| !subject_of(caller).is_empty())
        else {
            return false;
        };
        let (face, directory) = (identity.face(self.user), profile::shown(identity, self.user));
        let names =
            [face.name, face.arn.to_string(), directory.display_name, directory.external_id];
        names.iter().filter(|name| !name.is_empty()).any(|name| {
            hashes.contains(&federated_names::hash(name))
                || name.eq_ignore_ascii_case(&session.name)
                || name.eq_ignore_ascii_case(&session.source_identity)
        })
    }

    /// Records the caller's decision on a pending request.
    pub(crate) fn close(
        &mut self,
        identity: &dyn Reader,
        ctx: &Ctx<'_>,
        status: &str,
        decision: &Decision,
    ) -> Result<(), Error> {
        if !self.is_pending() {
            return Err(SelfServiceFault::NotPending(self.shown.status.clone()).into());
        }
        status.clone_into(&mut self.shown.status);
        self.shown.comment.clone_from(&decision.comment.0);
        self.shown.decided_by = ctx.caller.arn(identity).to_string();
        self.shown.decided_ms = ctx.now.ms();
        self.authority.clear();
        Ok(())
    }

    pub(super) fn to_stored(&self) -> v1::StoredAccessRequest {
        let (id, arn, is_own) = Default::default();
        v1::StoredAccessRequest {
            user_id: self.user.id.to_string(),
            group_id: self.group.id.to_string(),
            request: Some(v1::AccessRequest { id, arn, is_own, ..self.shown.clone() }),
            authority: self.authority.clone(),
        }
    }
}

fn read(ctx: &Ctx<'_>, id: &str, sides: &Versions<v1::StoredAccessRequest>) -> Option<Request> {
    let with =
        |status| sides.values.iter().find(|side| side.request.iter().any(|it| it.status == status));
    let refused = with(DENIED).or(with(CANCELLED));
    let side = refused.or(with(APPROVED)).or(sides.values.first())?;
    let entity = |id: &str| Some(Entity { id: id.parse().ok()?, ..root(ctx) });
    let (user, group) = (entity(&side.user_id)?, entity(&side.group_id)?);
    let (id, arn) = (id.to_owned(), arn(user.account, id));
    let mut shown = v1::AccessRequest { id, arn, ..side.request.clone()? };
    let is_doubted = !sides.is_certain || shown.status == APPROVED && with(PENDING).is_some();
    if is_doubted && refused.is_none() {
        "conflict".clone_into(&mut shown.status);
    } else if shown.status == PENDING && shown.expires_ms <= ctx.now.ms() {
        "expired".clone_into(&mut shown.status);
    }
    Some(Request { user, group, authority: side.authority.clone(), shown })
}

fn root(ctx: &Ctx<'_>) -> Entity {
    Entity { account: ctx.caller.account, id: UniqueId::root(ctx.caller.account) }
}
