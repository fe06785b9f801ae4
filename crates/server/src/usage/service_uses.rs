//! Who uses which service: noticed where a call is answered or a check decided; a read replica
//! passes its own on to a writer.
//!
//! **Invariants.** A use that was dropped is noticed again after half an hour. Until then one that
//! was noticed costs one look at a table that does not grow.
//!
//! **Must not know:** how uses are kept, what reports tell of them.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher as _, RandomState},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use identity::{
    Caller, Command, Identity,
    reports::service_access::{NoteServiceUses, ServiceUse, USES_MAX, is_due},
};
use model::{AccountId, Timestamp, UniqueId};
use wire::v1;

use crate::{
    cluster::Cluster,
    engine::handle::Stopping,
    runtime::{clock, shutdown::Stop},
    usage::{
        queue::{UsageQueue, record},
        region::is_region,
    },
};

/// How many uses wait to be written down.
const WAITING_MAX: usize = 1024;
/// How many uses are remembered as noticed. Two that share a place are noticed more often.
const PLACES: usize = 1 << 16;
/// For how long a use is remembered.
const REMEMBERED_MS: u64 = 30 * 60_000;
/// How long a writer may take to take uses.
const PASS_ON_WITHIN: Duration = Duration::from_secs(3);

/// A use, and the account of whose it is.
pub type UseIn = (AccountId, ServiceUse);

/// Takes uses.
#[derive(Debug)]
pub struct ServiceUses {
    queue: UsageQueue<UseIn>,
    /// The upper bits of a use's hash, and in the lower 16 when it was noticed.
    noticed: Box<[AtomicU64]>,
    hasher: RandomState,
}

impl Default for ServiceUses {
    fn default() -> Self {
        Self {
            queue: UsageQueue::new(WAITING_MAX),
            noticed: (0..PLACES).map(|_| AtomicU64::new(0)).collect(),
            hasher: RandomState::new(),
        }
    }
}

impl ServiceUses {
    /// Whether this node has not noticed for a while that somebody did something.
    pub fn is_news(&self, who: &str, action: &str, now: Timestamp) -> bool {
        let hash = self.hasher.hash_one((who, action));
        // Never 0, which a place begins with.
        let period = now.ms() / REMEMBERED_MS % 0xffff + 1;
        let noticed = hash & !0xffff | period;
        let place = usize::try_from(hash % PLACES as u64).ok().and_then(|at| self.noticed.get(at));
        place.is_some_and(|place| place.swap(noticed, Ordering::Relaxed) != noticed)
    }

    /// Somebody used a service, which should be written down.
    pub fn saw(&self, used: UseIn) {
        self.queue.saw(used);
    }

    /// A caller used a service of Writ's own.
    pub fn called(&self, caller: &Caller, action: &str, region: &str) {
        let (principal, at) = (caller.unique_id(), clock::wall());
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
    let asked = cluster.writers.ask(cluster, |mut writer| async move {
        let mut request = tonic::Request::new(uses.clone());
        request.set_timeout(PASS_ON_WITHIN);
        writer.note_service_uses(request).await
    });
    if let Err(failures) = asked.await? {
        tracing::debug!(failures, "no writer accepted the usage events");
    }
    Ok(())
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
