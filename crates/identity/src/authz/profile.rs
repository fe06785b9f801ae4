//! All facts about one principal that a decision needs, read once for the node's cache.
//!
//! **Invariants.** While [`Profile::is_current`] holds, a new profile for the same name would give
//! the same decisions. A profile holds nothing of a credential or a session token.

use std::{
    collections::BTreeSet,
    ops::DerefMut,
    sync::{Arc, OnceLock},
};

use model::{AccountId, Credential, SessionName, Timestamp, UniqueId};
use policy::{Context, Layers, Source, facts};

use super::{
    authorizer::{CallerSummary, Summaries},
    check::{Asked, resolve},
    effective::{insert_groups, layers_until},
    node_keys::VIA_SERVICE,
    principal::{FEDERATED_PROVIDER, insert_cached_principal, insert_principal},
    question::is_open,
};
use crate::{
    Accounts, Caller, PolicySetInterner, Prepared, Principal, Reader,
    state::changes::{Bucket, ChangePosition, of_name},
    sts::{origin, web_identity::SUBJECT_KEYS},
};

/// An estimate of the heap memory of one condition key, and of one policy's label.
const ENTRY_BYTES: usize = 192;

pub(super) type Policies = (Prepared, Arc<Sources>);

/// A resolved principal with its compiled policies and its own condition keys.
#[derive(Debug)]
pub struct Profile {
    account: AccountId,
    principal: Principal,
    session: Option<SessionName>,
    pub(crate) can_act: bool,
    /// `None` for a root user that no policy limits, and for a principal with a grant.
    policies: Option<Policies>,
    /// The policies of a principal with a grant. They are apart, so that no other principal's check
    /// compares a time.
    timed_policies: Option<Box<Policies>>,
    /// The principal's own condition keys that its policies mention.
    pub(crate) keys: Context,
    /// Set by the principal's first call.
    pub(super) as_caller: OnceLock<Box<CallerSummary>>,
    read_at: u64,
    /// The buckets of the principal's names; `None` if another entity claims one of the names.
    names: Option<Box<[Bucket]>>,
    bytes: usize,
}

impl Profile {
    /// Reads the principal with this ARN or unique id. `interner` is called only for short uses,
    /// so it may take a lock.
    pub fn new<I: DerefMut<Target = PolicySetInterner>>(
        identity: &dyn Reader,
        accounts: &Accounts,
        name: &str,
        interner: impl Fn() -> I,
    ) -> Option<Self> {
        let asked = resolve(identity, accounts, name)?;
        let can_act = asked.can_act(identity);
        let Asked { caller, session, .. } = asked;
        let (mut keys, mut bytes) = (Context::new(), size_of::<Self>());
        let policies = layers_until(identity, &caller).map(|(layers, ends)| {
            let same = |made| interner().same(made);
            let prepared = Prepared::of_layers(identity, &caller, (&layers, ends), same);
            let hash = prepared.compiled.number();
            let known = interner().sources.get(hash).filter(|known| known.is_of(&layers));
            let sources = known.unwrap_or_else(|| {
                bytes += layers.sources().count() * (size_of::<Source>() + ENTRY_BYTES);
                let sources = Sources::new(layers);
                interner().sources.insert(hash, sources)
            });
            keys = sources.principal_keys(identity, &caller);
            bytes += prepared.bytes() + keys.iter().count() * ENTRY_BYTES;
            (prepared, sources)
        });
        let (policies, timed_policies) = match policies {
            Some(timed) if timed.0.ends.is_some() => (None, Some(Box::new(timed))),
            other => (other, None),
        };
        let names = caller.entity().map_or(Some(Vec::new()), |entity| identity.own_names(entity));
        Some(Self {
            account: caller.account,
            principal: caller.principal,
            session,
            can_act,
            policies,
            timed_policies,
            keys,
            as_caller: OnceLock::new(),
            read_at: identity.changes().now(),
            names: names.map(|names| names.iter().map(of_name).collect()),
            bytes,
        })
    }

    /// Returns true if the profile still describes `identity`. It can be false too often, and it is
    /// never true during a conflict about a name that the profile depends on.
    pub fn is_current(&self, identity: &dyn Reader) -> bool {
        self.is_unchanged(identity, ChangePosition(self.read_at))
    }

    /// Returns true if nothing that a current profile was read from has changed after `position`.
    pub fn is_unchanged(
        &self,
        identity: &dyn Reader,
        ChangePosition(since): ChangePosition,
    ) -> bool {
        let changes = identity.changes();
        let policies = match self.policies.as_ref().or(self.timed_policies.as_deref()) {
            Some((prepared, _)) => prepared.is_unchanged(identity, since),
            // Any change could attach a service control policy.
            None => changes.now() == since,
        };
        policies && self.names.as_ref().is_some_and(|names| !changes.any_after(since, names))
    }

    /// Returns the principal's account.
    pub fn account(&self) -> AccountId {
        self.account
    }

    /// Returns the principal's unique id.
    pub fn unique_id(&self) -> UniqueId {
        self.asked().caller.unique_id()
    }

    /// Estimates its memory. Shared parts count for the first profile that uses them.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the compiled policies. Without them, the interpreter must read the state.
    pub(crate) fn policies(&self, now: Timestamp) -> Option<&Policies> {
        let is_active = |(prepared, _): &&Policies| prepared.ends.is_some_and(|ends| now < ends);
        self.policies.as_ref().or_else(|| self.timed_policies.as_deref().filter(is_active))
    }

    pub(crate) fn asked(&self) -> Asked {
        let Self { account, principal, .. } = *self;
        let caller = Caller { account, principal, credential: Credential::Node(0), session: None };
        Asked { caller, session: self.session.clone(), is_arn_contested: false }
    }
}

/// The documents and labels behind compiled policies. Principals with equal policies share them.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) layers: Layers,
    pub(crate) groups: KeyGroups,
    /// The condition keys that a decision on the documents reads, in lower case.
    keys: BTreeSet<String>,
    /// Those that the node cannot supply from its state.
    pub(crate) open_keys: Vec<String>,
    pub(super) summaries: Summaries,
}

impl Sources {
    fn new(layers: Layers) -> Self {
        let documents = layers.sources().flat_map(|source| &source.alternatives);
        let mut keys: BTreeSet<_> =
            documents.flat_map(|one| one.context_keys().into_keys()).collect();
        for (resource, principal) in policy::Privilege::ACCOUNT_KEYS {
            if keys.contains(resource) {
                keys.insert(principal.to_owned());
            }
        }
        let groups = KeyGroups::of(&keys.iter().map(String::as_str));
        let open_keys = keys.iter().filter(|key| is_open(key)).cloned().collect();
        Self { layers, groups, keys, open_keys, summaries: Summaries::default() }
    }

    /// Compares documents by address, because compiled policies refer to them by address.
    fn is_of(&self, layers: &Layers) -> bool {
        let [own, other] = [&self.layers, layers].map(|layers| {
            layers.sources().flat_map(|source| &source.alternatives).map(Arc::as_ptr)
        });
        own.eq(other) && self.layers == *layers
    }

    fn principal_keys(&self, identity: &dyn Reader, caller: &Caller) -> Context {
        let (mut all, mut mentioned) = (Context::new(), Context::new());
        if self.groups.any {
            // Only a session's keys depend on the time.
            insert_principal(&mut all, identity, caller, Timestamp::from_ms(0));
        }
        for (key, value) in all.iter().filter(|(key, _)| self.keys.contains(*key)) {
            mentioned.insert_value(key, value.clone());
        }
        mentioned
    }
}

/// Returns true if an identity provider could set the key. A provider's keys begin with its host
/// name, which could even be `aws`.
fn is_of_provider(key: &str) -> bool {
    key.strip_prefix("aws:").is_none_or(|name| SUBJECT_KEYS.iter().any(|end| name.ends_with(end)))
        || key.eq_ignore_ascii_case(FEDERATED_PROVIDER)
        || origin::KEY_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

/// Returns true if the key ends like one of a token's subject. A provider's host may have no dot.
fn is_of_subject(key: &str) -> bool {
    key.rsplit_once(':').is_some_and(|(_, name)| SUBJECT_KEYS.contains(&name))
}

/// The groups of condition keys that policies mention. A decision skips the other groups.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyGroups {
    pub(crate) any: bool,
    pub(crate) time: bool,
    pub(crate) resource: bool,
    /// The resource's organization. It implies `resource`.
    pub(crate) organization: bool,
    pub(crate) providers: bool,
    pub(crate) claims: bool,
    pub(crate) memberships: bool,
    pub(crate) via_service: bool,
}

impl KeyGroups {
    pub(crate) const ALL: Self = Self {
        any: true,
        time: true,
        resource: true,
        organization: true,
        providers: true,
        claims: true,
        memberships: true,
        via_service: true,
    };

    /// Returns the groups of some folded keys.
    pub(super) fn of<'a>(keys: &(impl Iterator<Item = &'a str> + Clone)) -> Self {
        let any = |test: fn(&str) -> bool| keys.clone().any(test);
        let organization = any(|key| key.starts_with("aws:resourceorg"));
        Self {
            any: any(|_| true),
            time: any(|key| matches!(key, "aws:currenttime" | "aws:epochtime")),
            resource: organization || any(|key| key == "aws:resourceaccount"),
            organization,
            providers: any(is_of_provider),
            claims: any(|key| facts::is_claim(key) || is_of_subject(key)),
            memberships: any(facts::is_of_groups),
            via_service: any(|key| key == VIA_SERVICE),
        }
    }
}

/// The condition keys that one check must compute.
#[derive(Clone, Copy)]
pub(crate) struct Needed<'a> {
    pub(crate) groups: KeyGroups,
    /// The principal's own keys, if they are cached.
    pub(crate) principal: Option<&'a Context>,
}

impl Needed<'_> {
    pub(crate) const ALL: Self = Self { groups: KeyGroups::ALL, principal: None };

    pub(crate) fn insert_principal(
        self,
        context: &mut Context,
        identity: &dyn Reader,
        caller: &Caller,
        now: Timestamp,
    ) {
        match self.principal {
            Some(keys) => insert_cached_principal(context, identity, (caller, now), keys.iter()),
            None => insert_principal(context, identity, caller, now),
        }
        if self.groups.memberships {
            insert_groups(context, identity, caller, now);
        }
    }
}
