//! The checks of a creation and of an update.
//!
//! **Invariants.** After an update, a value from another table counts only if it cannot be that of
//! an earlier parent.

use super::{Caller, Field, Resource};
use crate::{Client, Decision, Error, TypedCheck};

impl<R> Resource<R> {
    /// Decides on a new row. Its id, the last variable of the ARN, may be absent.
    pub async fn check_create(
        &self,
        client: &Client,
        caller: &Caller,
        action: &str,
        row: &R,
    ) -> Result<Decision, Error> {
        let id = self.0.arn.rsplit('{').next().and_then(|rest| rest.split('}').next());
        let check = caller.check(action, self.arn_without(id, row)?);
        decide(client, &[self.with_facts(check, |field| field.read(row))]).await
    }

    /// Allows a change if it allows the row both before and after it.
    pub async fn check_update(
        &self,
        client: &Client,
        caller: &Caller,
        action: &str,
        before: &R,
        after: &R,
    ) -> Result<Decision, Error> {
        let read = |it: &Field<R>| it.read(after).filter(|_| self.is_verified(it, before, after));
        let changed = self.with_facts(caller.check(action, self.arn(after)?), read);
        decide(client, &[self.to_check(caller, action, before)?, changed]).await
    }

    fn is_verified(&self, field: &Field<R>, before: &R, after: &R) -> bool {
        let Some(relation) = self.0.relations.get(&field.name) else {
            let variables = self.0.variables.iter().flat_map(|it| &it.column);
            let tables = Vec::from_iter(variables.filter_map(|column| table(column)));
            let own = field.column.as_deref().and_then(table);
            return own.is_none_or(|own| tables.is_empty() || tables.contains(&own));
        };
        let references = relation.references();
        let is_kept = |(key, column): (&Field<R>, &String)| {
            (column == references || references.rsplit('.').next() == Some(column))
                && key.read(before).is_some_and(|value| key.read(after) == Some(value))
        };
        field.compares_keys || self.0.columns().any(is_kept)
    }
}

fn table(column: &str) -> Option<&str> {
    column.rsplit_once('.').map(|(table, _)| table)
}

/// Returns the first deny, or else the last allow.
async fn decide(client: &Client, checks: &[TypedCheck]) -> Result<Decision, Error> {
    let mut decisions = client.batch_typed(checks).await?;
    let at = decisions.iter().position(|one| !one.allowed).unwrap_or(checks.len() - 1);
    let (TypedCheck { check, unknown, .. }, decision) = (&checks[at], decisions.swap_remove(at));
    if !decision.allowed && decision.error.is_none() {
        client.warnings.unknown(&check.action, unknown);
    }
    Ok(decision.with_claims(&check.subject))
}
