//! The grants without which a credential would not have been issued. It ends with them.
//!
//! **Invariants.** A credential expires no later than the first needed grant's end at the time of
//! the issue, and is invalid at any node that lacks such a grant. A new grant does not revive it.

use std::collections::BTreeSet;

use model::{AccountId, Timestamp};
use policy::{Request, evaluate};
use wire::v1;

use crate::{
    Ctx, Reader,
    authz::{
        authorize::{Extra, context, entity_keys},
        authorizer::Authorizer,
        effective::{Applies, layers_with},
    },
    call::decisions::note_issue,
    iam::timed::Link,
    state::{
        entity::Entity,
        read::{Read, read},
    },
};

/// A set of grants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Needs(BTreeSet<Need>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Need {
    ends: Timestamp,
    starts_ms: u64,
    link: Link,
}

impl Needs {
    /// Returns the grants that the caller's own policies need to allow a request. If either of two
    /// grants is enough, it returns the longer one.
    pub(crate) fn of(
        identity: &dyn Reader,
        ctx: &Ctx<'_>,
        (action, resource): (&str, &str),
        extra: &Extra,
    ) -> Self {
        let needs = Self::find(identity, ctx, (action, resource), extra);
        note_issue(identity, &needs);
        needs
    }

    /// [`Self::of`] for a call that issues no credential.
    pub(super) fn find(
        identity: &dyn Reader,
        ctx: &Ctx<'_>,
        (action, resource): (&str, &str),
        extra: &Extra,
    ) -> Self {
        let has_grants = || Authorizer::with(identity, ctx, |it| it.has_grants()).unwrap_or(true);
        if !identity.index().has_grants() || !has_grants() {
            return Self::default();
        }
        let mut active = BTreeSet::new();
        layers_with(identity, ctx.caller, &mut |link, tenure| {
            let (ends, starts_ms) = (Timestamp::from_ms(tenure.ends_ms), tenure.starts_ms);
            active.extend((ctx.now < ends).then_some(Need { ends, starts_ms, link }));
            Applies::Whole
        });
        let context = &context(identity, ctx, (action, resource), extra);
        let mut needed = active.clone();
        for need in active {
            needed.remove(&need);
            let layers = layers_with(identity, ctx.caller, &mut |link, _| {
                let is_kept = needed.iter().any(|other| other.link == link);
                if is_kept { Applies::Whole } else { Applies::Denies }
            });
            let request = Request { action, resource, context };
            if layers.is_some_and(|layers| !evaluate(&layers, &request).is_allowed()) {
                needed.insert(need);
            }
        }
        Self(needed)
    }

    /// [`Self::of`] for a request that needs several actions.
    pub(crate) fn of_all(
        identity: &dyn Reader,
        ctx: &Ctx<'_>,
        (actions, resource): (&[&str], &str),
        extra: &Extra,
    ) -> Self {
        let each = actions.iter().map(|action| Self::of(identity, ctx, (action, resource), extra));
        Self(each.flat_map(|needs| needs.0).collect())
    }

    /// [`Self::of`] for an action on an entity, under each ARN that it may have.
    pub(crate) fn of_entity(
        identity: &dyn Reader,
        ctx: &Ctx<'_>,
        (action, entity): (&str, Entity),
        given: Extra,
    ) -> Self {
        let (extra, arns) =
            (&entity_keys(identity, ctx, action, entity, given), identity.arns(entity));
        let each = arns.iter().map(|arn| Self::of(identity, ctx, (action, arn.as_str()), extra));
        Self(each.flat_map(|needs| needs.0).collect())
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.0.extend(&other.0);
    }

    /// Returns the first end.
    pub(crate) fn ends(&self) -> Option<Timestamp> {
        self.0.first().map(|need| need.ends)
    }

    /// Returns the entities whose fields [`Self::are_stored`] reads.
    pub(crate) fn holders(&self) -> impl Iterator<Item = Entity> {
        self.0.iter().map(|need| need.link.holder)
    }

    /// Returns the keys of the grants' slots.
    pub(crate) fn slots(&self) -> impl Iterator<Item = Box<[u8]>> {
        self.0.iter().map(|need| need.link.key())
    }

    /// Returns false if a grant is missing here, or may have been removed.
    pub(super) fn are_stored(&self, identity: &dyn Reader) -> bool {
        self.0.iter().all(|need| {
            let stored = need.link.read(identity);
            let has =
                |all: &Read<v1::Tenure>| all.may().any(|side| side.starts_ms == need.starts_ms);
            // A longer, concurrent grant hides this one.
            let hidden = || read(identity.state().get(&need.link.key()));
            !stored.may_be_absent() && (has(&stored) || has(&hidden()))
        })
    }

    pub(super) fn decode(messages: Vec<v1::NeededGrant>) -> Option<Self> {
        let need = |v1::NeededGrant { account, holder, target, starts_ms, ends_ms }| {
            let (account, id) = (AccountId::from_number(account)?, holder.parse().ok()?);
            let link = Link { holder: Entity { account, id }, target: target.parse().ok()? };
            Some(Need { ends: Timestamp::from_ms(ends_ms), starts_ms, link })
        };
        messages.into_iter().map(need).collect::<Option<_>>().map(Self)
    }

    pub(super) fn encode(&self) -> Vec<v1::NeededGrant> {
        let message = |&Need { ends, starts_ms, link: Link { holder, target } }| v1::NeededGrant {
            account: holder.account.number(),
            holder: holder.id.to_string(),
            target: target.to_string(),
            starts_ms,
            ends_ms: ends.ms(),
        };
        self.0.iter().map(message).collect()
    }
}
