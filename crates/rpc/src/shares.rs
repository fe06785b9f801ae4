//! What each may have at a time of something that others need, too: an address of connections, of
//! room for bodies and of requests that nobody signed, an account of questions to identity
//! providers.
//!
//! **Invariants.** Only who has something is remembered, so that what there is bounds the table.
//! Whoever has a network of IPv6 addresses counts as one.
//!
//! **Must not know:** of what.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv6Addr},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Who has how many.
#[derive(Debug)]
pub struct Shares<K = IpAddr> {
    each_max: usize,
    taken: Mutex<BTreeMap<K, usize>>,
}

/// What somebody has, until it is dropped.
#[derive(Debug)]
pub struct Share<K: Ord = IpAddr> {
    shares: Arc<Shares<K>>,
    whose: K,
    count: usize,
}

impl Shares {
    /// Lets an address have one more, unless it has its share.
    pub fn take(self: &Arc<Self>, address: IpAddr) -> Option<Share> {
        self.take_for(network(address))
    }

    /// What an address has before it takes any.
    pub fn none(self: &Arc<Self>, address: IpAddr) -> Share {
        self.none_for(network(address))
    }
}

impl<K: Ord + Copy> Shares<K> {
    /// Lets somebody have one more, unless they have their share.
    pub fn take_for(self: &Arc<Self>, whose: K) -> Option<Share<K>> {
        let mut share = self.none_for(whose);
        share.grow(1).then_some(share)
    }

    /// What somebody has before they take any.
    pub fn none_for(self: &Arc<Self>, whose: K) -> Share<K> {
        Share { shares: Arc::clone(self), whose, count: 0 }
    }
}

impl<K: Ord + Copy> Share<K> {
    /// Takes `more`. Returns false, and takes nothing, if the holder would exceed its limit.
    pub fn grow(&mut self, more: usize) -> bool {
        if more == 0 {
            return true;
        }
        let mut taken = self.shares.taken();
        let fits = more <= self.shares.each_max - taken.get(&self.whose).unwrap_or(&0);
        if fits {
            *taken.entry(self.whose).or_default() += more;
            self.count += more;
        }
        fits
    }
}

impl<K> Shares<K> {
    /// Of which each may have so many.
    pub fn new(each_max: usize) -> Arc<Self> {
        Arc::new(Self { each_max, taken: Mutex::default() })
    }

    fn taken(&self) -> MutexGuard<'_, BTreeMap<K, usize>> {
        // Nothing panics while it is held.
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Ord> Drop for Share<K> {
    fn drop(&mut self) {
        if self.count == 0 {
            return;
        }
        let mut taken = self.shares.taken();
        if let Some(count) = taken.get_mut(&self.whose) {
            *count -= self.count;
            if *count == 0 {
                taken.remove(&self.whose);
            }
        }
    }
}

/// The address itself, or the /64 that it is in.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => Ipv6Addr::from(u128::from(address) >> 64 << 64).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_grows_as_long_as_there_is_something_left() {
        let shares = Shares::new(3);
        let (mut one, mut other) = (shares.none_for(1), shares.none_for(1));
        assert!(one.grow(2) && !other.grow(2) && other.grow(1) && !one.grow(1));
        assert!(shares.none_for(2).grow(3));
        drop(one);
        assert!(other.grow(2));
        drop(other);
        assert!(shares.taken().is_empty());
    }

    #[test]
    fn an_address_has_its_share_and_no_more() {
        let shares = Shares::new(3);
        let take = |text: &str| shares.take(text.parse().unwrap());
        let mut held: Vec<Share> = (0..3).filter_map(|_| take("2001:db8::1")).collect();
        assert_eq!(held.len(), 3);
        assert!(take("2001:db8::ffff:1").is_none());
        assert!(take("2001:db8:0:1::1").is_some() && take("192.0.2.1").is_some());
        held.pop();
        assert!(take("2001:db8::2").is_some());
        held.clear();
        assert!(shares.taken().is_empty());
        let one = take("::ffff:192.0.2.1");
        assert!(shares.taken().contains_key(&"192.0.2.1".parse::<IpAddr>().unwrap()));
        drop(one);
    }
}
