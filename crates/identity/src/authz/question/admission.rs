//! Decides a route that needs only a valid caller.
//!
//! **Invariants.** A quarantine or a revocation of sessions refuses the caller. A `Deny` that
//! leaves it any action of the service, on any row, does not.

use std::collections::BTreeSet;

use policy::{
    Context, Layer, Layers, Shown, Verdict,
    analysis::{Analyzer, Answer, Policies, Requests, Texts},
    facts::{is_claim, is_of_resource},
};

use super::{Question, is_of_credential};
use crate::{
    Profile, Reader,
    authz::{
        check::{Asked, implicit},
        effective::{everything, layers},
        profile::Needed,
    },
};

/// The search runs under the state's lock.
const STEPS_MAX: u64 = 1 << 18;

impl Question<'_> {
    /// Allows a principal that can act, unless it is denied every request to the service of the
    /// question's action.
    pub fn admission(&self, identity: &dyn Reader, profile: &Profile) -> Verdict {
        let asked = profile.asked();
        if !profile.can_act {
            return implicit(Layer::Identity).verdict;
        }
        if let Some(decision) = self.precluded(identity, &asked, &Context::new()) {
            return decision.verdict;
        }
        let question = Self { shown: Shown(is_of_request), ..*self };
        match self.verdict(identity, profile) {
            denied @ Verdict::ExplicitDeny { .. } if !question.escapes_denies(identity, &asked) => {
                denied
            }
            Verdict::Allow | Verdict::ExplicitDeny { .. } | Verdict::ImplicitDeny { .. } => {
                Verdict::Allow
            }
        }
    }

    /// As [`Self::lacked_keys`], without the keys that only a later check of the caller can give.
    pub fn keys_lacked_for_admission(
        &self,
        identity: &dyn Reader,
        profile: &Profile,
    ) -> BTreeSet<String> {
        let mut keys = self.lacked_keys(identity, profile);
        keys.retain(|key| !is_of_request(key));
        keys
    }

    /// Returns true if no `Deny` covers some action of the service on some row.
    fn escapes_denies(&self, identity: &dyn Reader, asked: &Asked) -> bool {
        let Some(own) = layers(identity, &asked.caller, self.now) else { return false };
        let service = self.action.split(':').next().unwrap_or_default();
        let statements =
            own.sources().flat_map(|it| &it.alternatives).flat_map(|it| it.statements());
        let of_caller = statements.flat_map(|it| it.read_keys());
        let of_caller = of_caller.filter(|key| !is_of_request(key));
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

/// Returns true for a key that differs between the requests of one caller on one connection.
fn is_of_request(key: &str) -> bool {
    let is_own = is_of_resource(key) && !is_claim(key) && !is_of_credential(key);
    is_own || key.starts_with("aws:requesttag/") || key == "aws:tagkeys"
}
