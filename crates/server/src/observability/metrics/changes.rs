//! Metrics of the change feed.

use prometheus_client::{metrics::counter::Counter, registry::Registry};

use super::{Count, add};

/// `docs/reference/metrics.md` describes each field.
#[derive(Clone, Default)]
pub(crate) struct ChangeMetrics {
    pub(crate) consumers: Count,
    pub(crate) events_sent: Counter,
    pub(crate) journal_bytes: Count,
    pub(crate) journal_failing: Count,
}

impl ChangeMetrics {
    pub(super) fn register(&self, r: &mut Registry) {
        add(r, "change_consumers", "Open streams and long polls of changes", &self.consumers);
        add(r, "change_events_sent", "Events sent to consumers", &self.events_sent);
        add(r, "change_journal_bytes", "The size of the journal of changes", &self.journal_bytes);
        let help = "1: the journal of changes cannot be saved";
        add(r, "change_journal_failing", help, &self.journal_failing);
    }
}
