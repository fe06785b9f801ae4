//! Sends a dump's entities to one writer, in dependency order.
//!
//! **Invariants.** An entity is sent only after each of its dependencies in the dump matches the
//! dump. A stored policy or group with the same name never stands in for one that failed.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use policy::{Document, DocumentKind, Principal};
use rpc::{IMPORT_ENTITIES_MAX, v1::transfer_client::TransferClient};
use wire::{
    Message as _,
    transaction::TRANSACTION_BYTES_MAX,
    v1::{self, ImportMode, ImportOutcome, ImportResult, ImportedEntity},
};

use super::item::{Item, Key, Kind};
use crate::{
    Error, Output,
    session::{Connection, unthrottled},
};

/// A batch ends at this size, so that it delays other writes only briefly.
const BATCH_BYTES: usize = 256 << 10;
const BATCH_WITHIN: Duration = Duration::from_secs(60);
const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// The dump's entities, each with its ARN once it is imported.
type Done<'a> = BTreeMap<Key, Option<&'a String>>;

/// One traversal of the dump.
#[derive(Clone, Copy)]
pub(super) struct Pass {
    pub(super) mode: ImportMode,
    pub(super) dry_run: bool,
}

pub(super) struct Sender {
    client: TransferClient<Connection>,
    /// The caller's account.
    pub(super) account: String,
    /// The ids of the cluster's organization and its root, as `o-…/r-…/`.
    pub(super) organization_path: String,
    /// Covers all writes so far.
    pub(super) token: String,
}

impl Sender {
    /// Checks that the caller may import.
    pub(super) async fn open(connection: Connection) -> Result<Self, Error> {
        let client = TransferClient::new(connection);
        let (account, organization_path, token) = Default::default();
        let mut sender = Self { client, account, organization_path, token };
        sender.call(v1::ImportEntitiesRequest::default()).await?;
        Ok(sender)
    }

    /// Returns one result for each item.
    pub(super) async fn import(
        &mut self,
        items: &[Item],
        pass: Pass,
        output: &mut Output<'_>,
    ) -> Result<Vec<ImportResult>, Error> {
        let mut results = Vec::new();
        let mut done: Done<'_> = items.iter().map(|item| (item.key(), None)).collect();
        let stages: Vec<_> = items.chunk_by(|one, other| one.kind == other.kind).collect();
        for stage in stages {
            let ready: Vec<_> = stage.iter().map(|item| self.prepare(item, &done, pass)).collect();
            let entities = ready.iter().flatten().cloned().collect();
            let mut sent =
                self.send(stage[0].kind.plural(), entities, pass, output).await?.into_iter();
            for (item, ready) in stage.iter().zip(ready) {
                let result = match ready {
                    Ok(_) => sent.next().unwrap_or_default(),
                    Err(reason) => ImportResult { reason, ..Default::default() },
                };
                let arn = (result.outcome() != ImportOutcome::Failed).then_some(&item.entity.arn);
                let known = done.entry(item.key()).or_insert(arn);
                *known = known.or(arn);
                results.push(result);
            }
        }
        // Roles can trust each other, so a role is sent again once all roles exist.
        let (mut roles, mut again) = (Vec::new(), Vec::new());
        for (item, result) in items.iter().zip(&mut results) {
            let count = result.unbound_arns.len();
            result.unbound_arns.retain(|arn| self.is_imported(arn, &done) != Some(true));
            if result.unbound_arns.len() < count && !pass.dry_run {
                let withheld_arns = self.withheld(item, &done, pass);
                roles.push(ImportedEntity { withheld_arns, ..item.entity.clone() });
                again.push(result);
            }
        }
        let completed = self.send("trust policies", roles, pass, output).await?;
        for (first, second) in again.into_iter().zip(completed) {
            if first.outcome() == ImportOutcome::Unchanged
                || second.outcome() == ImportOutcome::Failed
            {
                *first = second;
            }
        }
        Ok(results)
    }

    /// Returns the message for an item, or the reason to skip it.
    fn prepare(&self, item: &Item, done: &Done<'_>, pass: Pass) -> Result<ImportedEntity, String> {
        let (planned, withheld_arns) = (check(item, done)?, self.withheld(item, done, pass));
        Ok(ImportedEntity { planned, withheld_arns, ..item.entity.clone() })
    }

    /// Returns the principals of the dump that a role trusts and that are not imported. A stored
    /// namesake may lack their restrictions. An update puts such a namesake on hold instead.
    fn withheld(&self, item: &Item, done: &Done<'_>, pass: Pass) -> Vec<String> {
        if item.kind != Kind::Role || pass.mode == ImportMode::Update {
            return Vec::new();
        }
        let trust = Document::parse(&item.entity.trust_policy, DocumentKind::Trust);
        let arns = trust.iter().flat_map(Document::principals).filter_map(Principal::bindable_arn);
        arns.filter(|arn| self.is_imported(arn, done) == Some(false)).map(str::to_owned).collect()
    }

    /// Returns `None` for a principal that is not in the dump.
    fn is_imported(&self, principal: &str, done: &Done<'_>) -> Option<bool> {
        let (_, resource) = principal.split_once(&format!("::{}:", self.account))?;
        let (kind, name) = match resource.split_once('/')? {
            ("assumed-role", session) => {
                return done
                    .get(&Key::new(Kind::Role, session.split('/').next()?))
                    .map(Option::is_some);
            }
            ("user", name) => (Kind::User, name),
            (_, name) => (Kind::Role, name),
        };
        Some(done.get(&Key::new(kind, name))?.is_some_and(|arn| arn == principal))
    }

    /// Sends independent entities in batches, and returns one result for each.
    pub(super) async fn send(
        &mut self,
        label: &str,
        entities: Vec<ImportedEntity>,
        Pass { mode, dry_run }: Pass,
        output: &mut Output<'_>,
    ) -> Result<Vec<ImportResult>, Error> {
        let (total, mut rest) = (entities.len(), entities.into_iter());
        let (mut results, mut planned_count, mut shown) = (Vec::new(), 0, Instant::now());
        while results.len() < total {
            let (mut entities, mut bytes) = (Vec::new(), 0);
            while entities.len() < IMPORT_ENTITIES_MAX
                && bytes < BATCH_BYTES
                && let Some(entity) = rest.next()
            {
                bytes += entity.encoded_len();
                entities.push(entity);
            }
            let mode = mode.into();
            let request = v1::ImportEntitiesRequest { entities, mode, dry_run, planned_count };
            for result in self.call(request).await? {
                planned_count += u32::from(result.outcome() == ImportOutcome::Created);
                results.push(result);
            }
            if results.len() == total || shown.elapsed() >= PROGRESS_EVERY {
                let verb = if dry_run { "checked" } else { "sent" };
                output.progress(&format!("{verb} {} of {total} {label}\n", results.len()))?;
                shown = Instant::now();
            }
        }
        Ok(results)
    }

    async fn call(
        &mut self,
        message: v1::ImportEntitiesRequest,
    ) -> Result<Vec<ImportResult>, Error> {
        let count = message.entities.len();
        let client = self.client.clone();
        let reply = unthrottled(move || {
            let (mut client, mut request) = (client.clone(), tonic::Request::new(message.clone()));
            request.set_timeout(BATCH_WITHIN);
            async move { client.import_entities(request).await }
        })
        .await?;
        if reply.results.len() != count {
            return Err(Error::Refused(tonic::Status::internal("the reply is incomplete")));
        }
        (self.account, self.token) = (reply.account_id, reply.consistency_token);
        self.organization_path = reply.organization_path;
        Ok(reply.results)
    }
}

/// Returns the item's imported dependencies, or the reason to skip it.
fn check(item: &Item, done: &Done<'_>) -> Result<Vec<String>, String> {
    if let Some(fault) = &item.fault {
        return Err(fault.clone());
    }
    if item.entity.encoded_len() > TRANSACTION_BYTES_MAX {
        return Err(format!("it is over the limit of {TRANSACTION_BYTES_MAX} bytes"));
    }
    let mut planned = Vec::new();
    for (key, name) in item.dependencies() {
        match done.get(&key) {
            Some(None) => {
                return Err(format!("its {} {name} was not imported", key.kind.arn_word()));
            }
            Some(Some(arn)) if *arn == name || key.kind >= Kind::Group => {
                planned.push(name.clone());
            }
            Some(Some(_)) | None => {}
        }
    }
    Ok(planned)
}
