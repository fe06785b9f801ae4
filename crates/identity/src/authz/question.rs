//! Decides an authorization check, for a named principal or for a verified credential.
//!
//! **Invariants.** The compiled path and the interpreter get the same layers, and the same value
//! for every condition key that a policy mentions. The question cannot set a key that derives from
//! the principal or from its credential. A key that it omits is unknown, unless `omitted` finds
//! proof of its absence.

mod admission;
mod omitted;
mod plan;
mod trust;

use std::sync::Arc;

use model::{AccountId, Arn, Credential, Timestamp, fold};
use policy::{
    CallerSession, Context, Decision, Document, Explanation, Extended, Layer, Layers, Request,
    RequestLayers, ResourceLayer, Shown, Source, SourceLabel, TrustCaller, Verdict, evaluate,
    needs_no_permission, needs_resource_policy,
};

pub(crate) use self::omitted::is_open;
pub use self::omitted::{is_of_credential, is_of_principal};
use super::{
    authorize::allowed,
    check::{
        Asked, assume_claims_unknown, explain_own, has_issue_time, implicit, insert_named,
        precluded_for_session,
    },
    effective::{everything, layers, session_layer},
    node_keys::NodeKeys,
    profile::Needed,
};
pub use crate::authz::node_keys::account_in;
use crate::{
    Caller, Principal, Profile, Reader, RequestContext, ValidCaller, iam::boundary,
    sts::federation::possible_keys,
};

const DISABLED: &str = "This user is disabled.";
const IN_CONFLICT: &str = "This principal cannot act until an open conflict about it is resolved.";

/// One check, apart from the principal's [`Profile`].
#[derive(Clone, Copy, Debug)]
pub struct Question<'a> {
    /// The verified credential of the profile's principal. Without it, [`crate::check`] describes
    /// the assumptions about the session.
    pub credential: Option<&'a ValidCaller>,
    /// The connection, if the credential signed a call to this node.
    pub connection: Option<&'a RequestContext>,
    /// `service:Action`.
    pub action: &'a str,
    /// The resource's ARN.
    pub resource: &'a str,
    /// Condition keys.
    pub context: &'a [(String, Vec<String>)],
    /// With a credential: the prefixes of keys whose values the caller cannot determine.
    pub unknown_keys: &'a [&'a str],
    /// The keys whose values the request has but cannot pass on. The keys below one, such as
    /// `KEY/part`, are unknown too.
    pub unreadable_keys: &'a [String],
    /// The keys that are absent if `context` omits them, because the node has read the request.
    pub shown: Shown,
    /// The keys that the caller declares absent, or prefixes with a final `*`. For a principal by
    /// name, only an entry that begins with a provider's host covers that provider's claims.
    pub absent_keys: &'a [String],
    /// The name under which the credential's role session acts, in place of its own.
    pub session_name: Option<&'a str>,
    /// The resource's account. With it, the simulator's rules apply: another account's resource, a
    /// KMS key and a role need a resource policy, and `sts:GetCallerIdentity` needs no permission.
    pub owner: Option<AccountId>,
    /// The resource's policy. Without an `owner`, the resource is in the principal's account.
    pub resource_policy: Option<&'a Arc<Document>>,
    /// The wall-clock time.
    pub now: Timestamp,
}

impl<'a> Question<'a> {
    /// Returns a question without a credential, condition keys or a resource policy.
    pub fn new(action: &'a str, resource: &'a str, now: Timestamp) -> Self {
        Self {
            credential: None,
            connection: None,
            action,
            resource,
            context: &[],
            unknown_keys: &[],
            unreadable_keys: &[],
            shown: Shown::NOTHING,
            absent_keys: &[],
            session_name: None,
            owner: None,
            resource_policy: None,
            now,
        }
    }

    /// Returns the verdict of the compiled policies.
    pub fn verdict(&self, identity: &dyn Reader, profile: &Profile) -> Verdict {
        let decision = self.compiled(identity, profile, |policies, _, request| Decision {
            verdict: policies.verdict(request),
            statements: Vec::new(),
            grant: None,
        });
        decision.verdict
    }

    /// Returns the verdict of the compiled policies, with the deciding statements.
    pub fn decision(&self, identity: &dyn Reader, profile: &Profile) -> Decision {
        self.compiled(identity, profile, |policies, base, request| policies.decision(base, request))
    }

    /// Runs the interpreter on the current state, and explains its decision.
    pub fn explain(&self, identity: &dyn Reader, profile: &Profile) -> Explanation {
        let asked = profile.asked();
        if profile.can_act {
            return self.interpret(identity, &asked, trust::explained, explain_own);
        }
        let is_disabled = asked.caller.entity().is_some_and(|user| identity.is_disabled(user));
        let cause = if is_disabled { DISABLED } else { IN_CONFLICT };
        Explanation { preclusion: Some(cause), ..Explanation::bare(implicit(Layer::Identity)) }
    }

    fn compiled(
        &self,
        identity: &dyn Reader,
        profile: &Profile,
        decide: impl FnOnce(&Extended<'_>, &Layers, &Request<'_>) -> Decision,
    ) -> Decision {
        if !profile.can_act {
            return implicit(Layer::Identity);
        }
        let asked = profile.asked();
        let policies = profile.policies(self.now).filter(|_| !self.reads_trust_policy());
        let Some((prepared, sources)) = policies else {
            return self.interpret(identity, &asked, |decision| decision, evaluate);
        };
        let session = self.session_layer(identity, &asked);
        let needed = match (&session, self.resource_policy) {
            (None, None) => Needed { groups: sources.groups, principal: Some(&profile.keys) },
            (Some(_), _) | (_, Some(_)) => Needed::ALL,
        };
        let context = &self.context(identity, &asked, needed);
        if let Some(decision) = self.without_policies(identity, &asked, context) {
            return decision;
        }
        let added =
            RequestLayers { session, resource: self.resource_layer(identity, &asked, context) };
        let request = Request { action: self.action, resource: self.resource, context };
        decide(&prepared.compiled.extended(&added), &sources.layers, &request)
    }

    /// Reads all layers and passes them to `decide`. `bare` wraps a decision that needs no policy.
    pub(crate) fn interpret<T>(
        &self,
        identity: &dyn Reader,
        asked: &Asked,
        bare: fn(Decision) -> T,
        decide: fn(&Layers, &Request<'_>) -> T,
    ) -> T {
        if !asked.can_act(identity) {
            return bare(implicit(Layer::Identity));
        }
        let context = &self.context(identity, asked, Needed::ALL);
        if let Some(decision) = self.without_policies(identity, asked, context) {
            return bare(decision);
        }
        let session = self.session_layer(identity, asked);
        let request = Request { action: self.action, resource: self.resource, context };
        if self.reads_trust_policy() {
            let own = layers(identity, &asked.caller, self.now).unwrap_or_default();
            let own = &Layers { session, ..own };
            let by_trust = self.decide_by_trust(identity, asked, own, &request);
            return by_trust.map_or_else(|| decide(own, &request), bare);
        }
        let resource = self.resource_layer(identity, asked, context);
        let base = match layers(identity, &asked.caller, self.now) {
            Some(base) => base,
            None if session.is_none() && resource.is_none() => return bare(allowed()),
            None => Layers { identity: vec![everything()], ..Layers::default() },
        };
        decide(&Layers { session, resource, ..base }, &request)
    }

    fn caller(&self) -> Option<&Caller> {
        self.credential.map(ValidCaller::caller)
    }

    pub(crate) fn context(
        &self,
        identity: &dyn Reader,
        asked: &Asked,
        needed: Needed<'_>,
    ) -> Context {
        let Asked { caller, session, .. } = asked;
        let mut context = match needed.groups.any {
            true => self.empty_context(identity, caller.account, needed),
            false => Context::new(),
        };
        match self.caller() {
            None => {
                let named = (caller, session.as_ref());
                insert_named(&mut context, identity, self.now, named, self.context, needed);
            }
            Some(caller) if needed.groups.any => {
                self.insert_credential(&mut context, identity, caller, needed);
            }
            Some(_) => {}
        }
        if needed.groups.providers {
            self.declare_provider_keys(&mut context);
        }
        if needed.groups.any && self.reads_trust_policy() {
            self.insert_role_tags(&mut context, identity);
        }
        if let Some(name) = self.session_name {
            context.insert("aws:userid", format!("{}:{name}", caller.unique_id()));
        }
        for key in self.unreadable_keys {
            context.insert_unknown(key);
            context.insert_unknown_under(&format!("{key}/"));
        }
        let owner = self.owner.unwrap_or(caller.account);
        let node = NodeKeys { now: self.now, resource: self.resource, owner };
        node.insert(&mut context, identity, needed.groups);
        context
    }

    /// Returns the ARN under which the credential acts.
    pub fn principal_arn(&self, identity: &dyn Reader) -> Option<String> {
        let own = self.credential?.arn(identity);
        Some(match self.session_name.zip(own.rsplit_once('/')) {
            Some((name, (role, _))) => format!("{role}/{name}"),
            None => own,
        })
    }

    fn insert_credential(
        &self,
        context: &mut Context,
        identity: &dyn Reader,
        caller: &Caller,
        needed: Needed<'_>,
    ) {
        for (key, values) in self.context {
            let key = fold(key);
            if !is_of_principal(&key) && !is_of_credential(&key) {
                context.insert_many(&key, values);
            }
        }
        if needed.groups.providers && !self.context.is_empty() {
            // Only the session's identity provider can set these.
            possible_keys(identity, caller.account)
                .for_each(|key| context.insert_many(&key, None::<String>));
        }
        if is_vouched_by_name(caller) {
            assume_claims_unknown(context, identity, caller, needed);
        }
        self.unknown_keys.iter().for_each(|prefix| context.insert_unknown_under(prefix));
        needed.insert_principal(context, identity, caller, self.now);
    }

    /// Returns the decision if no policy can change it.
    fn without_policies(
        &self,
        identity: &dyn Reader,
        asked: &Asked,
        context: &Context,
    ) -> Option<Decision> {
        self.precluded(identity, asked, context)
            .or_else(|| (self.owner.is_some() && needs_no_permission(self.action)).then(allowed))
    }

    /// Denies a credential that is not current, and an action that its session can never call.
    fn precluded(
        &self,
        identity: &dyn Reader,
        asked: &Asked,
        context: &Context,
    ) -> Option<Decision> {
        let Some(credential) = self.credential else {
            return precluded_for_session(&asked.caller, context, self.action);
        };
        if !credential.is_current(identity, self.now) {
            return Some(implicit(Layer::Identity));
        }
        credential
            .caller()
            .check_may_call(identity, self.action)
            .is_err()
            .then(|| implicit(Layer::Session))
    }

    fn session_layer(&self, identity: &dyn Reader, asked: &Asked) -> Option<Vec<Source>> {
        match self.caller() {
            Some(caller) => session_layer(identity, caller, caller.session.as_ref()?),
            // The policies of a named session are unknown. An empty layer allows nothing.
            None => asked.session.is_some().then(Vec::new),
        }
    }

    fn resource_layer(
        &self,
        identity: &dyn Reader,
        asked: &Asked,
        context: &Context,
    ) -> Option<ResourceLayer> {
        let caller = self.caller().unwrap_or(&asked.caller);
        let is_needed = self.resource_policy.is_some()
            || self.owner.is_some_and(|owner| {
                owner != caller.account || needs_resource_policy(self.action, self.resource)
            });
        is_needed.then(|| self.resource_side(identity, asked, context))
    }

    /// Returns the resource's layer, even if it cannot change the decision.
    fn resource_side(
        &self,
        identity: &dyn Reader,
        asked: &Asked,
        context: &Context,
    ) -> ResourceLayer {
        let caller = self.caller().unwrap_or(&asked.caller);
        let (account, unique_id) = (caller.account, caller.unique_id());
        let owner = self.owner.unwrap_or(account);
        let own = caller.entity().map(|entity| identity.arns(entity)).unwrap_or_default();
        let mut arns: Vec<String> = own.iter().map(Arn::to_string).collect();
        arns.push(self.principal_arn(identity).unwrap_or_else(|| caller.arn(identity).to_string()));
        // An ARN without a binding can match a `Deny` but never an `Allow`.
        let certain = if own.len() <= 1 { arns.as_slice() } else { &[] };
        let bindings = certain.iter().map(|arn| (arn.clone(), unique_id)).collect();
        arns.extend(self.possible_sessions(asked, &own));
        let is_temporary = matches!(caller.principal, Principal::Role(_))
            || caller.session.is_some()
            || has_issue_time(context);
        let session = match &caller.session {
            Some(session) if !session.scope_policies.is_empty() => CallerSession::Scoped,
            // A session that is known only by name may have any policies.
            None if asked.session.is_some() => CallerSession::Scoped,
            _ if is_temporary => CallerSession::Temporary,
            _ => CallerSession::None,
        };
        let source = |document: &Arc<Document>| Source {
            label: SourceLabel::Resource,
            certain: true,
            alternatives: vec![Arc::clone(document)],
        };
        ResourceLayer {
            sources: self.resource_policy.map(source).into_iter().collect(),
            bindings,
            caller: TrustCaller { account, arns, unique_id },
            session,
            owner,
            has_boundary: caller
                .entity()
                .is_some_and(|entity| !boundary::may_limit(identity, entity).is_empty()),
        }
    }

    /// Returns the session ARNs in the resource policy that could be the principal's.
    fn possible_sessions(&self, asked: &Asked, role_arns: &[Arn]) -> Vec<String> {
        let (Principal::Role(_), Some(document)) = (asked.caller.principal, self.resource_policy)
        else {
            return Vec::new();
        };
        let session = match self.caller() {
            Some(caller) => caller.session.as_ref().map(|session| session.name.as_str()),
            None => asked.session.as_ref().map(|name| name.as_str()),
        };
        named_sessions(document, role_arns, session)
    }
}

/// Returns true for a user that a proxy names.
fn is_vouched_by_name(caller: &Caller) -> bool {
    matches!(caller.credential, Credential::Node(_))
}

/// Returns the ARNs in `document` of a role's sessions: all of them, or those named `session`.
pub(crate) fn named_sessions(
    document: &Document,
    role_arns: &[Arn],
    session: Option<&str>,
) -> Vec<String> {
    let mut found = Vec::new();
    for role in role_arns {
        let name = role.resource().rsplit('/').next().unwrap_or_default();
        let prefix = format!("arn:aws:sts::{}:assumed-role/{name}/", role.account());
        let matches = |arn: &&str| {
            arn.strip_prefix(&prefix).is_some_and(|name| session.is_none_or(|own| own == name))
        };
        let named = document.principals().filter_map(policy::Principal::bindable_arn);
        found.extend(named.filter(matches).map(str::to_owned));
    }
    found
}
