//! Records which principals use which services. A read replica forwards its events to a writer.
//!
//! **Invariants.** A repeated use costs one hash and reads one cache line of a fixed-size table. A
//! use that finds the queue full is not marked as seen, so its next occurrence is queued.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher as _, RandomState},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use identity::{
    Caller, Command, Identity,
    usage::service_access::{NoteServiceUses, ServiceUse, USES_MAX, is_due},
};
use model::{AccountId, Timestamp, UniqueId};
use wire::v1;

use crate::{
    cluster::Cluster,
    engine::handle::Stopping,
    runtime::{clock, shutdown::Stop},
    usage::{
        queue::{UsageQueue, forward, record},
        region::is_region,
    },
};

/// How many uses wait to be written down.
const WAITING_MAX: usize = 32_768;
/// The table of seen uses has this many sets of [`WAYS`] entries: 2 MiB.
const SETS: usize = 1 << 15;
const WAYS: usize = 8;
/// The bits of an entry that hold the period in which the use was seen. The others are its hash.
const PERIOD_MASK: u64 = 0xffff;
/// Longer actions are never recorded, and would only take up memory in the queue.
const ACTION_BYTES_MAX: usize = 256;
/// For how long a use is remembered.
const REMEMBERED_MS: u64 = 30 * 60_000;

/// A use, and the account of whose it is.
pub type UseIn = (AccountId, ServiceUse);

/// Takes uses.
#[derive(Debug)]
pub struct ServiceUses {
    queue: UsageQueue<UseIn>,
    seen: Box<[Set]>,
    hasher: RandomState,
}

/// One cache line of the table.
#[derive(Debug, Default)]
#[repr(align(64))]
struct Set([AtomicU64; WAYS]);

impl Default for ServiceUses {
    fn default() -> Self {
        Self {
            queue: UsageQueue::new(WAITING_MAX),
            seen: (0..SETS).map(|_| Set::default()).collect(),
            hasher: RandomState::new(),
        }
    }
}

impl ServiceUses {
    /// Returns true about once in half an hour for each principal and action. The caller must then
    /// pass the use to [`Self::saw`].
    pub fn is_news(&self, principal: &str, action: &str, now: Timestamp) -> bool {
        if self.queue.is_full() {
            return false;
        }
        let hash = self.hasher.hash_one((principal, action));
        // Never 0, which marks an empty entry.
        let period = now.ms() / REMEMBERED_MS % PERIOD_MASK + 1;
        let entry = hash & !PERIOD_MASK | period;
        let Set(ways) = &self.seen[hash as usize % SETS];
        if ways.iter().any(|way| way.load(Ordering::Relaxed) == entry) {
            return false;
        }
        let free = ways.iter().find(|way| way.load(Ordering::Relaxed) & PERIOD_MASK != period);
        free.unwrap_or(&ways[now.ms() as usize % WAYS]).store(entry, Ordering::Relaxed);
        true
    }

    /// Queues a use for recording.
    pub fn saw(&self, used: UseIn) {
        // A writer would reject the whole batch of an invalid region, at every retry.
        if used.1.action.len() <= ACTION_BYTES_MAX && is_region(&used.1.region) {
            self.queue.saw(used);
        }
    }

    /// Queues the uses that a replica forwarded. Returns false if they do not fit.
    pub fn offer_all(&self, uses: Vec<UseIn>) -> bool {
        self.queue.offer_all(uses)
    }

    /// Records that a caller used one of Writ's own services.
    pub fn called(&self, caller: &Caller, action: &str, region: &str) {
        self.called_at(caller, action, region, clock::wall());
    }

    /// As [`Self::called`], without reading the clock.
    pub(crate) fn called_at(&self, caller: &Caller, action: &str, region: &str, at: Timestamp) {
        let principal = caller.unique_id();
        if self.is_news(principal.as_str(), action, at) {
            let (action, region) = (action.to_owned(), region.to_owned());
            self.saw((caller.account, ServiceUse { principal, action, region, at }));
        }
    }
}

/// Records queued uses until shutdown.
pub async fn note(cluster: Arc<Cluster>, uses: Arc<ServiceUses>, stop: Stop) {
    uses.queue.keep(stop, |uses| note_all(&cluster, uses)).await;
}

async fn note_all(cluster: &Cluster, uses: Vec<UseIn>) -> Result<(), Stopping> {
    for (account, uses) in cluster.core.peek(|node| due(node.identity(), uses))? {
        for uses in uses.chunks(USES_MAX) {
            match cluster.local.role {
                crate::config::Role::Writer => {
                    let command = NoteServiceUses { uses: uses.to_vec() };
                    record(cluster, account, Command::NoteServiceUses(command)).await?;
                }
                crate::config::Role::Replica => pass_on(cluster, &message(account, uses)).await?,
            }
        }
    }
    Ok(())
}

fn due(identity: &Identity, uses: Vec<UseIn>) -> BTreeMap<AccountId, Vec<ServiceUse>> {
    let mut due: BTreeMap<AccountId, Vec<ServiceUse>> = BTreeMap::new();
    for (account, used) in uses {
        if is_due(identity, account, &used) {
            due.entry(account).or_default().push(used);
        }
    }
    due
}

/// Gives uses to the first writer that takes them.
async fn pass_on(cluster: &Cluster, uses: &v1::NoteServiceUsesRequest) -> Result<(), Stopping> {
    forward(
        cluster,
        uses,
        |mut writer, request| async move { writer.note_service_uses(request).await },
    )
    .await
}

fn message(account: AccountId, uses: &[ServiceUse]) -> v1::NoteServiceUsesRequest {
    let one = |ServiceUse { principal, action, region, at }: &ServiceUse| v1::ServiceUse {
        principal: principal.to_string(),
        action: action.clone(),
        region: region.clone(),
        used_ms: at.ms(),
    };
    v1::NoteServiceUsesRequest { account: account.number(), uses: uses.iter().map(one).collect() }
}

/// The uses of a message, if they are some. What is no action is never due.
pub fn from_message(message: &v1::NoteServiceUsesRequest) -> Option<Vec<UseIn>> {
    let account = AccountId::from_number(message.account)?;
    let one = |used: &v1::ServiceUse| {
        let principal: UniqueId = used.principal.parse().ok()?;
        let (action, region) = (used.action.clone(), used.region.clone());
        let at = Timestamp::from_ms(used.used_ms);
        is_region(&region).then_some((account, ServiceUse { principal, action, region, at }))
    };
    (message.uses.len() <= USES_MAX).then_some(())?;
    message.uses.iter().map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_thousand_principals_do_not_evict_each_other() {
        let (uses, now) = (ServiceUses::default(), Timestamp::from_ms(1));
        let news = || (0..10_000).filter(|n| uses.is_news(&n.to_string(), "s3:Get", now)).count();
        assert_eq!(news(), 10_000);
        // The hash is seeded at random, so a set overflows on rare runs.
        assert!(news() < 10);
    }

    #[test]
    fn a_use_is_news_once_in_half_an_hour() {
        let uses = ServiceUses::default();
        let news = |who, action, ms| uses.is_news(who, action, Timestamp::from_ms(ms));
        assert!(news("bob", "s3:GetObject", 1));
        assert!(!news("bob", "s3:GetObject", REMEMBERED_MS - 1));
        assert!(news("bob", "s3:GetObject", REMEMBERED_MS));
        assert!(news("eve", "s3:GetObject", REMEMBERED_MS));
        assert!(news("bob", "s3:PutObject", REMEMBERED_MS));
    }

    #[test]
    fn what_a_replica_passes_on_is_what_it_saw() {
        let account = AccountId::from_number(42).unwrap();
        let used = ServiceUse {
            principal: "AIDAQ3EGRIM6LD2W5YX7A".parse().unwrap(),
            action: "s3:GetObject".to_owned(),
            region: "us-east-1".to_owned(),
            at: Timestamp::from_ms(7),
        };
        let told = message(account, std::slice::from_ref(&used));
        assert_eq!(from_message(&told), Some(vec![(account, used.clone())]));
        let formula = ServiceUse { region: "=1".to_owned(), ..used.clone() };
        assert_eq!(from_message(&message(account, &[formula])), None);
        assert_eq!(from_message(&message(account, &vec![used; USES_MAX + 1])), None);
    }
}
