//! Suspends the principals that an update changes in more than one transaction.
//!
//! A mix of old and new policies can allow more than either set. For example, a policy gains an
//! `Allow` before the user gains the boundary that limits it.
//!
//! **Invariants.** At any moment, a user or role of the dump has its old permissions, the dump's
//! permissions, or none. An update that is known to fail for an existing one does not start.

use std::collections::{BTreeMap, BTreeSet};

use wire::v1::{ImportMode, ImportOutcome, ImportResult, ImportedEntity};

use super::{
    item::{Item, Key, Kind},
    send::{Pass, Sender},
};
use crate::{Error, Output};

/// Returns the ARNs of the existing principals that need a hold, given the results of a dry run.
pub(super) fn needed(items: &[Item], plan: &[ImportResult]) -> BTreeSet<String> {
    let planned = || items.iter().zip(plan.iter().map(ImportResult::outcome));
    let changes = [ImportOutcome::Created, ImportOutcome::Updated];
    let changes = planned().filter(|(_, outcome)| changes.contains(outcome)).count();
    // By policy or group: the updated entities that its permissions come from.
    let mut updates = BTreeMap::<Key, BTreeSet<Key>>::new();
    let (mut any_policy, mut arns) = (false, BTreeSet::new());
    for (item, outcome) in planned() {
        let inherited = item.dependencies().into_iter().filter_map(|(key, _)| updates.get(&key));
        let mut steps: BTreeSet<Key> = inherited.flatten().cloned().collect();
        if item.kind <= Kind::Group {
            if outcome == ImportOutcome::Updated {
                any_policy |= item.kind != Kind::Group;
                steps.insert(item.key());
            }
            updates.entry(item.key()).or_default().extend(steps);
            continue;
        }
        let needs_hold = match outcome {
            ImportOutcome::Created => false,
            ImportOutcome::Failed => true,
            ImportOutcome::Updated => changes > 1,
            // An updated group may be about to lose an updated policy.
            ImportOutcome::Unchanged => {
                steps.len() > 1 || (any_policy && steps.iter().any(|key| key.kind == Kind::Group))
            }
        };
        let is_principal = [":user/", ":role/"].iter().any(|word| item.entity.arn.contains(word));
        if needs_hold && is_principal {
            arns.insert(item.entity.arn.clone());
        }
    }
    arns
}

/// Refuses an update whose dry run shows that a principal would stay on hold.
pub(super) fn check_releasable(
    items: &[Item],
    plan: &[ImportResult],
    held: &BTreeSet<String>,
) -> Result<(), Error> {
    for (item, result) in items.iter().zip(plan) {
        let (arn, reason) = (&item.entity.arn, &result.reason);
        if result.outcome() == ImportOutcome::Failed && held.contains(arn) {
            let message = format!(
                "nothing was changed, because {arn} cannot be updated: {reason}; --dry-run lists \
                 all failures"
            );
            return Err(Error::Refused(tonic::Status::failed_precondition(message)));
        }
    }
    Ok(())
}

/// Places or checks the holds, and returns the ARNs of the principals that exist.
pub(super) async fn send(
    sender: &mut Sender,
    arns: BTreeSet<String>,
    pass: Pass,
    output: &mut Output<'_>,
) -> Result<BTreeSet<String>, Error> {
    let entity = |arn: &String| ImportedEntity { arn: arn.clone(), ..Default::default() };
    let entities = arns.iter().map(entity).collect();
    let pass = Pass { mode: ImportMode::Hold, ..pass };
    let results = sender.send("holds", entities, pass, output).await?;
    let mut held = BTreeSet::new();
    for (arn, result) in arns.into_iter().zip(results) {
        if result.outcome() == ImportOutcome::Failed {
            let message =
                format!("the update must put {arn} on hold, and cannot: {}", result.reason);
            return Err(Error::Refused(tonic::Status::failed_precondition(message)));
        }
        held.extend((result.outcome() == ImportOutcome::Updated).then_some(arn));
    }
    Ok(held)
}
