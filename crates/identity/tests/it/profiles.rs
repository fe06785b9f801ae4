//! A cache of profiles for other tests, which compares each cached decision with the interpreter's.

use std::{cell::RefCell, collections::BTreeMap, sync::Arc};

use identity::{
    Accounts, CheckRequest, Identity, PolicySetInterner, Profile, authz::question::Question, check,
};
use model::Timestamp;

#[derive(Clone, Default)]
pub(crate) struct Profiles(BTreeMap<String, Arc<Profile>>);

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
        let question = Question { context, ..Question::new(action, resource, now) };
        let decided = profile.as_ref().map(|profile| question.decision(identity, profile));
        assert_eq!(decided, check(identity, accounts, now, request).ok(), "{request:?}");
        self.0.extend(profile.map(|profile| (principal.clone(), profile)));
    }
}
