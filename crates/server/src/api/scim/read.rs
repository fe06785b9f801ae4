//! SCIM's reads: one resource, or a filtered page.
//!
//! **Invariants.** A listing holds the node's lock for one batch at a time, and evaluates its
//! filter outside the lock.

use identity::directory::{Lookup, Memberships};
use model::UniqueId;
use scim::{Error, Filter, ResourceType};
use serde_json::Value;

use super::{
    Exchange, refusal,
    resource::{entity_kind, render, subject},
};

/// The users that one read takes. Groups are read one at a time, because of their members.
const BATCH_MAX: usize = 32;
/// A page ends early once it lists this many memberships.
const MEMBERSHIPS_MAX: usize = 50_000;

impl Exchange<'_> {
    pub(super) async fn get(&self, kind: ResourceType, id: &str) -> Result<Value, Error> {
        let entry = self.calls.get(subject(kind, id)?, self.returned_memberships(kind)).await;
        Ok(self.query.select(kind, render(&self.base, kind, &entry.map_err(refusal)?)))
    }

    pub(super) async fn list(&self, kinds: &[ResourceType]) -> Result<Value, Error> {
        let (mut total, mut page, mut memberships) = (0, Vec::new(), 0);
        for (kind, filter) in self.query.filters(kinds)? {
            let mut ids = self.matching(kind, filter.as_ref()).await?;
            let skipped = (self.query.start_index - 1).saturating_sub(total).min(ids.len());
            total += ids.len();
            ids.drain(..skipped);
            ids.truncate(self.query.count - page.len());
            for batch in ids.chunks(batch_size(kind)) {
                if memberships >= MEMBERSHIPS_MAX {
                    break;
                }
                let entries =
                    self.calls.list(entity_kind(kind), batch, self.returned_memberships(kind));
                for entry in entries.await.map_err(refusal)? {
                    memberships += entry.memberships.len();
                    page.push(self.query.select(kind, render(&self.base, kind, &entry)));
                }
                tokio::task::yield_now().await;
            }
        }
        Ok(scim::list_response(total, self.query.start_index, page))
    }

    pub(super) fn returned_memberships(&self, kind: ResourceType) -> Memberships {
        match self.query.returns(kind, kind.membership_attribute()) {
            true => Memberships::Read,
            false => Memberships::Skip,
        }
    }

    async fn matching(
        &self,
        kind: ResourceType,
        filter: Option<&Filter>,
    ) -> Result<Vec<UniqueId>, Error> {
        let lookup = filter.and_then(|filter| lookup(kind, filter)).unwrap_or(Lookup::All);
        let candidates = self.calls.find(entity_kind(kind), &lookup).await.map_err(refusal)?;
        let Some(filter) = filter else { return Ok(candidates) };
        let memberships = match filter.reads(kind.membership_attribute()) {
            true => Memberships::Read,
            false => Memberships::Skip,
        };
        let mut matches = Vec::new();
        for batch in candidates.chunks(batch_size(kind)) {
            let entries = self.calls.list(entity_kind(kind), batch, memberships).await;
            for entry in entries.map_err(refusal)? {
                if filter.matches(&render(&self.base, kind, &entry)) {
                    matches.push(entry.id);
                }
            }
            tokio::task::yield_now().await;
        }
        Ok(matches)
    }
}

/// Chooses an index that covers every match of the filter.
fn lookup(kind: ResourceType, filter: &Filter) -> Option<Lookup<'_>> {
    let by_name = || filter.candidates(kind.name_attribute()).map(Lookup::Names);
    let by_external_id = || filter.candidates("externalId").map(Lookup::ExternalIds);
    filter.candidates("id").map(Lookup::Ids).or_else(by_name).or_else(by_external_id)
}

fn batch_size(kind: ResourceType) -> usize {
    match kind {
        ResourceType::User => BATCH_MAX,
        ResourceType::Group => 1,
    }
}
