//! Decides a route that needs only a valid caller.
//!
//! **Invariants.** A quarantine or a revocation of sessions refuses the caller. A `Deny` that
//! leaves it any action of the service, on any row, does not.

use policy::{
    Context, Layer, Layers, Verdict,
    analysis::{Analyzer, Answer, Policies, Requests, Texts},
    facts::{is_claim, is_of_resource},
};

use super::Question;
use crate::{
    Identity, Profile,
    authz::{
        check::{Asked, implicit},
        effective::{everything, layers},
        profile::Needed,
    },
};

/// The search runs under the state's lock.
const STEPS_MAX: u64 = 1 << 18;

impl Question<'_> {
    /// Allows a principal that can act, unless it is denied an action of no service, and every
    /// request to the service of the question's action.
    pub fn admission(&self, identity: &Identity, profile: &Profile) -> Verdict {
        let asked = profile.asked();
        if !profile.can_act {
            return implicit(Layer::Identity).verdict;
        }
        if let Some(decision) = self.precluded(identity, &asked, &Context::new()) {
            return decision.verdict;
        }
        let verdicts = [self.action, "no-service:Authenticate"]
            .map(|action| Question { action, ..*self }.verdict(identity, profile));
        let is_denied = verdicts.iter().all(|it| matches!(it, Verdict::ExplicitDeny { .. }));
        if is_denied && !self.escapes_denies(identity, &asked) {
            verdicts[0]
        } else {
            Verdict::Allow
        }
    }

    /// Returns true if no `Deny` covers some action of the service on some row.
    fn escapes_denies(&self, identity: &Identity, asked: &Asked) -> bool {
        let Some(own) = layers(identity, &asked.caller, self.now) else { return false };
        let service = self.action.split(':').next().unwrap_or_default();
        let statements =
            own.sources().flat_map(|it| &it.alternatives).flat_map(|it| it.statements());
        let of_caller = statements.flat_map(|it| it.read_keys());
        let of_caller = of_caller.filter(|key| is_claim(key) || !is_of_resource(key));
        let requests = Requests {
            actions: Texts::Matching(vec![format!("{service}:*")]),
            fixed: self.context(identity, asked, Needed::ALL),
            closed_prefixes: of_caller.map(str::to_owned).collect(),
            ..Requests::default()
        };
        let identity = own.sources().cloned().chain([everything()]).collect();
        let all = Policies::Principal(Layers { identity, ..Layers::default() });
        let analyzer = Analyzer::new().with_steps_max(STEPS_MAX);
        matches!(analyzer.allows_any(&all, &requests), Answer::Yes(_))
    }
}
