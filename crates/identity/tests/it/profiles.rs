//! A cache of profiles for other tests, which compares each cached decision with the interpreter's.
//! It also repeats an earlier question whenever the profile says that its answer is unchanged.

use std::{cell::RefCell, collections::BTreeMap, sync::Arc};

use identity::{
    Accounts, ChangePosition, CheckRequest, Identity, PolicySetInterner, Profile,
    authz::question::Question, check,
};
use model::Timestamp;
use policy::Decision;

#[derive(Clone, Default)]
pub(crate) struct Profiles(BTreeMap<String, Arc<Profile>>, BTreeMap<String, Answered>);

/// The last answer to a request, with the time and the state's position.
type Answered = (Option<Decision>, Timestamp, ChangePosition);

impl Profiles {
    pub(crate) fn compare(
        &mut self,
        identity: &Identity,
        accounts: &Accounts,
        now: Timestamp,
        request: &CheckRequest,
    ) {
        let CheckRequest { principal, action, resource, context } = request;
        let interner = RefCell::new(PolicySetInterner::default());
        let read = || Profile::new(identity, accounts, principal, || interner.borrow_mut());
        let cached = self.0.remove(principal).filter(|profile| profile.is_current(identity));
        let profile = cached.or_else(|| read().map(Arc::new));
        let strict = Question { context, ..Question::new(action, resource, now) };
        let question = Question { shown: policy::Shown::ALL, ..strict };
        let decided = profile.as_ref().map(|profile| question.decision(identity, profile));
        assert_eq!(decided, check(identity, accounts, now, request).ok(), "{request:?}");

        if let Some((profile, closed)) = profile.as_ref().zip(decided.as_ref()) {
            let open = strict.decision(identity, profile);
            assert_eq!(open, strict.explain(identity, profile).decision, "{request:?}");
            assert!(
                closed.is_allowed() || !open.is_allowed(),
                "an unknown key allows: {request:?}"
            );
        }
        let answered = (decided, now, identity.change_position());
        if let Some((earlier, then, position)) = self.1.insert(format!("{request:?}"), answered)
            && let Some(profile) = &profile
            && identity.only_principals_changed(position)
            && profile.is_unchanged(identity, position)
        {
            let again = Question { now: then, ..question }.decision(identity, profile);
            assert_eq!(Some(again), earlier, "a change went unnoticed: {request:?}");
        }
        self.0.extend(profile.map(|profile| (principal.clone(), profile)));
    }
}
