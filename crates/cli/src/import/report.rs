//! Prints the results of an import.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use wire::v1::{ImportOutcome, ImportResult};

use super::item::{Item, Kind};
use crate::table;

const OUTCOMES: [(ImportOutcome, &str); 4] = [
    (ImportOutcome::Created, "created"),
    (ImportOutcome::Updated, "updated"),
    (ImportOutcome::Unchanged, "unchanged"),
    (ImportOutcome::Failed, "failed"),
];

pub(super) fn to_table(items: &[Item], results: &[ImportResult]) -> String {
    let mut counts = BTreeMap::<Kind, [usize; 4]>::new();
    let (mut warned, mut entities) = (BTreeMap::<String, Vec<&str>>::new(), Vec::new());
    for (item, result) in items.iter().zip(results) {
        let arn = &item.entity.arn;
        counts.entry(item.kind).or_default()[column(result)] += 1;
        for warning in warnings(item, result) {
            warned.entry(warning).or_default().push(arn);
        }
        match result.outcome() {
            ImportOutcome::Failed => {
                entities.push(format!("not imported: {arn}: {}", result.reason))
            }
            ImportOutcome::Updated => entities.push(format!("updated: {arn}")),
            ImportOutcome::Created | ImportOutcome::Unchanged => {}
        }
    }
    let warned = warned.iter().map(|(warning, arns)| match arns.len() - 1 {
        0 => format!("warning: {}: {warning}", arns[0]),
        more => format!("warning: {} and {more} more: {warning}", arns[0]),
    });
    // Names come from the file, and must not control the terminal.
    let lines = warned.chain(entities).map(|line| line.replace(char::is_control, " ") + "\n");
    let mut rows = vec![["TYPE", "CREATED", "UPDATED", "UNCHANGED", "FAILED"].map(str::to_owned)];
    for (kind, counts) in counts {
        let [created, updated, unchanged, failed] = counts.map(|count| count.to_string());
        rows.push([kind.plural().to_owned(), created, updated, unchanged, failed]);
    }
    lines.chain([table::render(&rows)]).collect()
}

pub(super) fn to_json(items: &[Item], results: &[ImportResult]) -> Value {
    let entity = |(item, result): (&Item, &ImportResult)| {
        json!({
            "arn": item.entity.arn,
            "outcome": OUTCOMES[column(result)].1,
            "reason": Some(&result.reason).filter(|reason| !reason.is_empty()),
            "warnings": warnings(item, result),
        })
    };
    items.iter().zip(results).map(entity).collect()
}

fn column(result: &ImportResult) -> usize {
    OUTCOMES.iter().take_while(|(outcome, _)| *outcome != result.outcome()).count()
}

fn warnings(item: &Item, result: &ImportResult) -> BTreeSet<String> {
    if result.outcome() == ImportOutcome::Failed {
        return BTreeSet::new();
    }
    let unbound = result.unbound_arns.iter().map(|arn| {
        format!("the trust policy names {arn}, which is missing; import again after creating it")
    });
    item.warnings.iter().chain(&result.warnings).cloned().chain(unbound).collect()
}
