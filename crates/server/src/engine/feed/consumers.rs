//! Counts the consumers of the change feed, and wakes those of one account.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use identity::feed::NameDecisions;
use model::AccountId;
use thiserror::Error;
use tokio::sync::watch;

use crate::observability::metrics::Count;

/// The consumers at one node.
pub(crate) struct Consumers {
    consumers_max: usize,
    registry: Mutex<Registry>,
    gauge: Count,
}

#[derive(Default)]
struct Registry {
    accounts: BTreeMap<AccountId, Account>,
    count: usize,
    is_closed: bool,
}

#[derive(Default)]
struct Account {
    count: usize,
    /// Holds true once the node shuts down.
    signal: watch::Sender<bool>,
    names: Arc<Mutex<NameDecisions>>,
}

/// One consumer's place. Dropping it frees the place.
pub(crate) struct Subscription {
    consumers: Arc<Consumers>,
    account: AccountId,
    signal: watch::Receiver<bool>,
    names: Arc<Mutex<NameDecisions>>,
}

/// The reason that a node takes no further consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum NoPlace {
    #[error("this node has its limit of {0} consumers of changes (changes.consumers_max)")]
    Node(usize),
    #[error(
        "this account has its limit of {0} consumers at this node (half of changes.consumers_max)"
    )]
    Account(usize),
    #[error("the node is stopping")]
    Closed,
}

impl Consumers {
    pub(super) fn new(consumers_max: usize, gauge: Count) -> Arc<Self> {
        Arc::new(Self { consumers_max, registry: Mutex::default(), gauge })
    }

    pub(crate) fn subscribe(self: &Arc<Self>, account: AccountId) -> Result<Subscription, NoPlace> {
        let (mut registry, share) = (self.registry(), self.consumers_max.div_ceil(2));
        if registry.is_closed {
            return Err(NoPlace::Closed);
        }
        if registry.accounts.get(&account).is_some_and(|own| own.count >= share) {
            return Err(NoPlace::Account(share));
        }
        if registry.count >= self.consumers_max {
            return Err(NoPlace::Node(self.consumers_max));
        }
        registry.count += 1;
        self.gauge.inc();
        let own = registry.accounts.entry(account).or_default();
        own.count += 1;
        let (signal, names) = (own.signal.subscribe(), Arc::clone(&own.names));
        Ok(Subscription { consumers: Arc::clone(self), account, signal, names })
    }

    /// Ends every subscription, and refuses new ones.
    pub(crate) fn close(&self) {
        let mut registry = self.registry();
        registry.is_closed = true;
        registry.accounts.values().for_each(|own| _ = own.signal.send_replace(true));
    }

    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.gauge.get() == 0
    }

    /// Wakes the consumers of one account, or of all accounts.
    pub(in crate::engine) fn wake(&self, account: Option<AccountId>) {
        let (registry, wake) = (self.registry(), |own: &Account| own.signal.send_modify(|_| ()));
        match account {
            Some(account) => registry.accounts.get(&account).into_iter().for_each(wake),
            None => registry.accounts.values().for_each(wake),
        }
    }

    fn registry(&self) -> MutexGuard<'_, Registry> {
        self.registry.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Subscription {
    /// Returns when the account may have had a change since the last call, or the node stops.
    pub(crate) async fn changed(&mut self) {
        // The registry keeps the sender as long as this subscription exists.
        let _never_fails = self.signal.changed().await;
    }

    pub(crate) fn is_closed(&self) -> bool {
        *self.signal.borrow()
    }

    /// Returns the cache that the consumers of this account share.
    pub(crate) fn names(&self) -> MutexGuard<'_, NameDecisions> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut registry = self.consumers.registry();
        registry.count -= 1;
        self.consumers.gauge.dec();
        let own = registry.accounts.entry(self.account).or_default();
        own.count -= 1;
        if own.count == 0 {
            registry.accounts.remove(&self.account);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_gets_half_of_the_places() {
        let consumers = Consumers::new(4, Count::default());
        let subscribe = |number| consumers.subscribe(AccountId::from_number(number).unwrap());
        let mut open = vec![subscribe(1).unwrap(), subscribe(1).unwrap()];
        assert_eq!(subscribe(1).err(), Some(NoPlace::Account(2)));
        open.extend([subscribe(2).unwrap(), subscribe(3).unwrap()]);
        assert_eq!(subscribe(4).err(), Some(NoPlace::Node(4)));
        open.remove(0);
        open.push(subscribe(1).unwrap());
        consumers.close();
        assert!(open.iter().all(Subscription::is_closed));
        open.clear();
        assert!(consumers.is_empty());
        assert_eq!(subscribe(1).err(), Some(NoPlace::Closed));
    }
}
