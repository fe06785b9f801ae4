//! A node's cache of profiles for other tests, and the comparison of a call with and without it.

use std::{
    cell::Cell,
    collections::BTreeMap,
    fmt::Debug,
    sync::{Arc, Mutex},
};

use identity::{Accounts, Identity, PolicySetInterner, Profile, ProfileCache, Reader};

thread_local! {
    static IS_OFF: Cell<bool> = const { Cell::new(false) };
    /// The number of profiles that this thread's caches have returned.
    pub(crate) static SERVED: Cell<u64> = const { Cell::new(0) };
}

#[derive(Default)]
struct Cache(Mutex<BTreeMap<String, Arc<Profile>>>, Mutex<PolicySetInterner>);

impl ProfileCache for Cache {
    fn profile(
        &self,
        identity: &dyn Reader,
        accounts: &Accounts,
        name: &str,
    ) -> Option<Arc<Profile>> {
        if IS_OFF.get() {
            return None;
        }
        let mut all = self.0.lock().unwrap();
        if !all.get(name).is_some_and(|profile| profile.is_current(identity)) {
            let read = Profile::new(identity, accounts, name, || self.1.lock().unwrap())?;
            all.insert(name.to_owned(), Arc::new(read));
        }
        SERVED.set(SERVED.get() + 1);
        all.get(name).cloned()
    }
}

pub(crate) fn attach(identity: &mut Identity) {
    identity.set_profile_cache(Arc::new(Cache::default()));
}

pub(crate) fn interpreted<T>(call: impl FnOnce() -> T) -> T {
    IS_OFF.set(true);
    let result = call();
    IS_OFF.set(false);
    result
}

/// Makes a call. If that used a cache, the interpreter must give the same result.
pub(crate) fn compared<T: PartialEq + Debug>(call: impl Fn() -> T) -> T {
    let (before, result) = (SERVED.get(), call());
    if SERVED.get() > before {
        assert_eq!(result, interpreted(call), "the authorizer differs from the interpreter");
    }
    result
}
