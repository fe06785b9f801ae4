//! Runs a command with a footprint, and adds the dependencies in that footprint to its writes.

use super::{copies, doubt::is_brief_issue, revocations, seal::seal, view::Borrowed};
use crate::{
    Ctx, Error, Merged, Outcome,
    call::{reliance::descriptions, rules::CommandRules},
    facts::{
        fact::Fact,
        footprint::Trace,
        keys::{add, said},
    },
    reader::Parts,
    state::entity::Entity,
};

/// Runs a command, and adds the dependencies in its footprint to its writes. A command that another
/// one runs shares that one's footprint.
pub(crate) fn follow(
    identity: &dyn Merged,
    (ctx, rules, is_removal): (&Ctx<'_>, &CommandRules, impl Fn() -> bool),
    run: impl FnOnce(&dyn Merged) -> Result<Outcome, Error>,
) -> Result<Outcome, Error> {
    if identity.has_footprint() {
        return run(identity);
    }
    let trace = Trace::default();
    let parts = Parts { trace: Some(&trace), ..identity.parts() };
    let outcome = run(&Borrowed(parts, identity.bookkeeping()));
    let mut footprint = trace.finish();
    let mut outcome = outcome?;
    if let Outcome::Write { writes, reply: _ } = &mut outcome {
        if writes.iter().any(is_brief_issue) {
            writes.retain(is_brief_issue);
            return Ok(outcome);
        }
        revocations::sent::declare(identity, (ctx.caller, rules, is_removal), &footprint, writes);
        if footprint.needs_no_change && !writes.is_empty() {
            let author = Entity { account: ctx.caller.account, id: ctx.caller.unique_id() };
            add(writes, vec![said(author, Fact::NoChange)]);
        }
        if !writes.is_empty() {
            let needed = |&id| said(Entity { account: ctx.caller.account, id }, Fact::Whole);
            add(writes, footprint.preconditions.iter().map(needed).collect());
        }
        let has_record = seal(identity, ctx, &mut footprint, writes);
        if !writes.is_empty() {
            let fact = if has_record { Fact::Untrusted } else { Fact::Whole };
            let needed = |&id| said(Entity { account: ctx.caller.account, id }, fact);
            add(writes, footprint.gains.iter().map(needed).collect());
        }
        if !has_record {
            let actions: Vec<&str> = footprint.actions.iter().map(String::as_str).collect();
            let described = descriptions(identity, ctx, &actions, writes, |_| true)?;
            add(writes, described);
        }
        copies::declare(identity, &footprint, writes);
    }
    Ok(outcome)
}
