//! Asks a writer which items of an undo file were revoked by a call that the file does not undo.
//!
//! **Invariants.** Only the node decides that. A node that cannot is refused, because its silence
//! would read as "nothing was revoked".

use std::{collections::BTreeMap, io::sink};

use tonic::Status;
use wire::v1::{ImportMode, ImportOutcome, ImportResult, RevokedItem};

use super::{
    dump,
    item::Item,
    send::{Pass, Sender},
};
use crate::{
    Error, Output,
    session::Connection,
    table::{plain, without_account},
};

/// The result of a dry run of an undo file.
#[derive(Debug, Default)]
pub(crate) struct Answer {
    /// Stands for the calls that the node had received.
    pub(crate) position: String,
    /// By the ARN of their entity.
    pub(crate) revoked: BTreeMap<String, Vec<RevokedItem>>,
}

/// Makes a dry run of a file that is not saved yet.
pub(crate) async fn preview(connection: Connection, file: &str) -> Result<Answer, Error> {
    let items = dump::parse(file).map_err(Error::Usage)?.items;
    ask(&mut Sender::open(connection).await?, &items).await
}

/// Refuses a file that would give back a revoked item.
pub(super) async fn check(sender: &mut Sender, items: &[Item]) -> Result<(), Error> {
    let Answer { revoked, .. } = ask(sender, items).await?;
    let mut all = revoked.iter().flat_map(|(arn, items)| items.iter().map(move |it| (arn, it)));
    let Some((arn, RevokedItem { kind, name, reason })) = all.next() else { return Ok(()) };
    Err(refusal(&format!(
        "{} must not get the {kind} {name} again: {reason}; run `writ diff --undo` again",
        without_account(arn)
    )))
}

/// An undoing creates no dependency, so its entities need no order.
async fn ask(sender: &mut Sender, items: &[Item]) -> Result<Answer, Error> {
    let asked = items.iter().filter(|item| item.fault.is_none() && item.entity.undoing.is_some());
    let (arns, entities): (Vec<_>, Vec<_>) =
        asked.map(|item| (item.entity.arn.clone(), item.entity.clone())).unzip();
    let pass = Pass { mode: ImportMode::Update, dry_run: true };
    let (mut out, mut progress) = (sink(), sink());
    let silent = &mut Output { out: &mut out, progress: &mut progress };
    answer(arns, sender.send("entities", entities, pass, silent).await?)
}

fn answer(arns: Vec<String>, results: Vec<ImportResult>) -> Result<Answer, Error> {
    // The earliest position undoes the fewest calls. An entity that IAM refuses has none.
    let position = results.iter().map(|result| &result.position).find(|it| !it.is_empty());
    let position = position.cloned().unwrap_or_default();
    let lacks = |it: &ImportResult| it.position.is_empty() && it.outcome() != ImportOutcome::Failed;
    if results.iter().any(lacks) {
        return Err(refusal(
            "this writer is too old to keep the revocations of other authors in an undoing: \
             upgrade it, or choose another with --endpoint",
        ));
    }
    if let Some((arn, result)) = arns.iter().zip(&results).next().filter(|_| position.is_empty()) {
        let (name, reason) = (without_account(arn), &result.reason);
        return Err(refusal(&format!("the dry run of the undoing fails for {name}: {reason}")));
    }
    let revoked = arns.into_iter().zip(results).map(|(arn, result)| (arn, result.revoked));
    Ok(Answer { position, revoked: revoked.filter(|(_, items)| !items.is_empty()).collect() })
}

fn refusal(cause: &str) -> Error {
    let message = format!("nothing was changed, because {}", plain(cause));
    Error::Refused(Status::failed_precondition(message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_needs_a_position() {
        let ask = |results: &[&ImportResult]| {
            let arns = vec!["user/ada".to_owned(); results.len()];
            let answer = answer(arns, results.iter().copied().cloned().collect());
            answer.map_or_else(|error| error.to_string(), |answer| answer.position)
        };
        let old = ImportResult { outcome: ImportOutcome::Updated.into(), ..Default::default() };
        let new = ImportResult { position: "v1".to_owned(), ..old.clone() };
        let denied = ImportResult { reason: "denied".to_owned(), ..Default::default() };
        assert!(ask(&[&denied, &old]).contains("too old"));
        assert!(ask(&[&denied]).contains("fails for user/ada: denied"));
        assert_eq!(ask(&[&denied, &new]), "v1");
    }
}
