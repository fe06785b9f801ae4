//! Decides a call by the caller's cached, compiled policies.
//!
//! **Invariants.** The verdict, the statements of a denial and the authorization record equal the
//! interpreter's. Every condition key that a policy reads or the record stores has the value that
//! [`context`] gives it.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, PoisonError, RwLock},
};

use model::Timestamp;
use policy::{
    Bearing, Context, Decision, Document, Layers, Privilege, Request, RequestLayers, Verdict,
    bearing,
};

use super::{
    authorize::{Extra, allowed, call_context, context},
    effective::session_layer,
    principal::{OPERATOR, insert_cached_principal, insert_principal},
    privileged::Powers,
    profile::{KeyGroups, Policies},
    summary::depends_on_request,
};
use crate::{
    Ctx, Principal, Profile, Reader, ValidCaller,
    authority::grant::mentions_user_agent,
    call::decisions::{Grounds, keys_of, note_decision},
    facts::record::{KeyList, RecordedKeys, resource_tag},
};

/// The most actions for which one set of policies keeps an [`ActionSummary`].
const ACTIONS_MAX: usize = 64;

/// The cached policies of one call's caller.
pub(crate) struct Authorizer<'a> {
    identity: &'a dyn Reader,
    ctx: &'a Ctx<'a>,
    profile: &'a Profile,
    policies: &'a Policies,
}

/// The facts about a principal that only its own calls need.
#[derive(Debug)]
pub(super) struct CallerSummary {
    /// All of its condition keys outside a session.
    keys: Context,
    /// True if no conflict, doubt or grant touches its policies.
    is_plain: bool,
    /// Its last valid long-term credential.
    key: RwLock<Option<ValidCaller>>,
}

/// The facts about a set of policies that only calls need.
#[derive(Debug, Default)]
pub(super) struct Summaries {
    actions: RwLock<BTreeMap<Box<str>, Arc<ActionSummary>>>,
    mentions_user_agent: OnceLock<bool>,
}

/// The part of a set of policies that concerns one action.
#[derive(Debug)]
struct ActionSummary {
    /// False if statements about other actions can affect this one, and so read any key.
    is_ordinary: bool,
    /// The folded condition keys that its statements read.
    read: Vec<String>,
    recorded: KeyList,
    /// The groups of `read`, and those of `recorded`.
    groups: [KeyGroups; 2],
    /// The documents whose effect depends on the resource or the keys.
    varying: Vec<Arc<Document>>,
}

impl Authorizer<'_> {
    /// Returns `None` for a root user, for a grant that has just ended, and without a cache.
    pub(crate) fn with<T>(
        identity: &dyn Reader,
        ctx: &Ctx<'_>,
        ask: impl FnOnce(Authorizer<'_>) -> T,
    ) -> Option<T> {
        // No SCP binds the operator, but the profile includes them.
        let entity = ctx.caller.entity().filter(|_| ctx.caller.credential != OPERATOR)?;
        let cache = identity.contents().profiles.get()?;
        identity.without_copying(|| {
            let profile = &*cache.profile(identity, ctx.accounts, entity.id.as_str())?;
            let policies =
                profile.policies(ctx.now).filter(|_| profile.account() == entity.account)?;
            Some(ask(Authorizer { identity, ctx, profile, policies }))
        })
    }

    /// Decides a request, and notes an `Allow` for the record. Only a denial has statements.
    pub(super) fn decide(
        &self,
        (action, resource): (&str, &str),
        extra: &Extra,
        is_granted: bool,
    ) -> Decision {
        let Self { identity, ctx, policies: (prepared, sources), .. } = *self;
        let (summary, added) = (self.summary(action), self.request_layers());
        let context = &if summary.is_ordinary && added.session.is_none() {
            self.needed_keys(&summary, (action, resource), extra)
        } else {
            context(identity, ctx, (action, resource), extra)
        };
        let request = &Request { action, resource, context };
        let policies = prepared.compiled.extended(&added);
        let policies = if is_granted { policies.granted() } else { policies };
        if policies.verdict(request) != Verdict::Allow {
            return policies.decision(&sources.layers, request);
        }
        let grounds = Grounds {
            keys: &summary.recorded,
            has_conflict: sources.layers.sources().any(|source| !source.certain),
            session: added.session.as_deref(),
            confirms: &|keys| self.caller().is_plain && summary.confirms(keys, request),
        };
        note_decision(identity, ctx.caller, &grounds, request, is_granted);
        allowed()
    }

    /// Returns true if no tag of the resource can affect the action.
    pub(super) fn ignores_resource_tags(&self, action: &str) -> bool {
        let summary = self.summary(action);
        summary.is_ordinary
            && summary.read.iter().all(|key| resource_tag(key).is_none())
            && self.request_layers().session.is_none()
    }

    /// Returns true only for a valid credential outside a session. The validation of a session
    /// adds to the command's footprint, so it runs for each call.
    pub(super) fn has_valid_key(&self) -> bool {
        let Self { identity, ctx: Ctx { caller, now, .. }, .. } = *self;
        if caller.session.is_some() {
            return false;
        }
        let last = &self.caller().key;
        let is_valid = |it: &ValidCaller| it.caller() == *caller && it.is_current(identity, *now);
        if last.read().unwrap_or_else(PoisonError::into_inner).as_ref().is_some_and(is_valid) {
            return true;
        }
        let Some(valid) = ValidCaller::new(identity, (*caller).clone(), *now) else { return false };
        *last.write().unwrap_or_else(PoisonError::into_inner) = Some(valid);
        true
    }

    pub(crate) fn has_grants(&self) -> bool {
        self.policies.0.ends.is_some()
    }

    pub(crate) fn mentions_user_agent(&self) -> bool {
        let (sources, session) = (&self.policies.1, self.request_layers().session);
        let own = || mentions_user_agent(documents(&sources.layers));
        *sources.summaries.mentions_user_agent.get_or_init(own)
            || mentions_user_agent(session.iter().flatten().flat_map(|it| &it.alternatives))
    }

    fn request_layers(&self) -> RequestLayers {
        let caller = self.ctx.caller;
        let session = caller.session.as_ref();
        let session = session.and_then(|session| session_layer(self.identity, caller, session));
        RequestLayers { session, resource: None }
    }

    /// Builds the keys that the policies read, and for a write those that its record stores.
    fn needed_keys(&self, summary: &ActionSummary, asked: (&str, &str), extra: &Extra) -> Context {
        let (&Self { identity, ctx, .. }, [read, recorded]) = (self, summary.groups);
        let groups = if identity.has_footprint() { recorded } else { read };
        if !groups.any {
            return Context::new();
        }
        let mut context = call_context(identity, ctx, asked, extra, groups);
        if let Principal::User(_) = ctx.caller.principal {
            context.assume_groups_unknown();
        }
        let own = self.caller().keys.iter();
        let own = own.filter(|(key, _)| summary.recorded.names().any(|name| name == *key));
        insert_cached_principal(&mut context, identity, (ctx.caller, ctx.now), own);
        context
    }

    fn caller(&self) -> &CallerSummary {
        let Self { identity, profile, policies: (_, sources), .. } = *self;
        profile.as_caller.get_or_init(|| {
            let (caller, mut keys) = (profile.asked().caller, Context::new());
            // Only a session's keys depend on the time.
            insert_principal(&mut keys, identity, &caller, Timestamp::from_ms(0));
            let is_followed = |entity| identity.doubts().follows_policies(identity, entity);
            let is_plain = !self.has_grants()
                && sources.layers.sources().all(|it| it.certain && it.alternatives.len() == 1)
                && caller.entity().is_some_and(is_followed);
            Box::new(CallerSummary { keys, is_plain, key: RwLock::default() })
        })
    }

    fn summary(&self, action: &str) -> Arc<ActionSummary> {
        let (layers, all) = (&self.policies.1.layers, &self.policies.1.summaries.actions);
        if let Some(known) = all.read().unwrap_or_else(PoisonError::into_inner).get(action) {
            return Arc::clone(known);
        }
        let summary = Arc::new(ActionSummary::new(&self.identity.actions().powers, layers, action));
        let mut all = all.write().unwrap_or_else(PoisonError::into_inner);
        if all.len() == ACTIONS_MAX {
            all.clear();
        }
        all.insert(action.into(), Arc::clone(&summary));
        summary
    }
}

impl ActionSummary {
    fn new(powers: &Powers, layers: &Layers, action: &str) -> Self {
        let mut read = Vec::from_iter(keys_of(layers.sources(), action));
        read.sort_unstable();
        read.dedup();
        let recorded = KeyList::new(read.iter().copied());
        // For Kubernetes, the resource and the other verbs count too.
        let is_ordinary = Privilege::of(action, "*") == Privilege::Ordinary
            && !model::fold(action).starts_with("kubernetes:");
        let groups = [KeyGroups::of(&read.iter().copied()), KeyGroups::of(&recorded.names())];
        let varying =
            documents(layers).filter(|document| depends_on_request(powers, document, action));
        Self {
            is_ordinary,
            groups,
            read: read.into_iter().map(str::to_owned).collect(),
            varying: varying.cloned().collect(),
            recorded,
        }
    }

    /// Returns true if a recheck of plain policies would allow a request that they allow.
    ///
    /// The recheck interprets each document alone. It can run out of steps in one that the
    /// compiled policies skipped, and then counts that document as a denial.
    fn confirms(&self, keys: &RecordedKeys, request: &Request<'_>) -> bool {
        self.is_ordinary
            && self.read.iter().all(|key| keys.get(key).is_some())
            && self.varying.iter().all(|document| bearing(document, request) != Bearing::Denies)
    }
}

fn documents(layers: &Layers) -> impl Iterator<Item = &Arc<Document>> {
    layers.sources().flat_map(|source| &source.alternatives)
}
