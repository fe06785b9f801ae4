//! The transaction that a removal leaves although it did not find its item.

use crdt::Write;

use crate::{
    Command, Ctx, Error, Merged, Outcome, Reply,
    call::reliance,
    merge::{
        missed::{
            Missed, binned,
            removal::{Owner, Part, Removal},
        },
        tracing,
    },
    state::{field, index::call_kind::NOT_FOUND},
};

impl Command {
    /// Returns true if the command takes an item away, so that [`missed_removal`] applies to it.
    pub fn is_removal(&self) -> bool {
        self.removal().is_some()
    }

    /// Returns the action under which a node commits the writes of [`missed_removal`].
    pub fn missed_action(&self) -> String {
        [self.action(), NOT_FOUND].concat()
    }
}

/// Returns the writes that a node commits although [`crate::execute`] refused `command` with
/// `error`. There are none unless the command is an authorized removal that found nothing.
pub fn missed_removal(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    command: &Command,
    error: &Error,
) -> Vec<Write> {
    // INVARIANT: a command that names the owner authorizes its caller before it reports an absence.
    let removal = error.is_not_found().then(|| command.removal()).flatten();
    let repeated = || repeated(command).filter(|_| error.is_already_there());
    let replaced = error.is_not_found().then(|| command.replaced()).flatten();
    let only_repeats = replaced.is_some();
    let Some(removal) = removal.or_else(repeated).or(replaced) else { return Vec::new() };
    let Removal { owner, parts, .. } = &removal;
    let outcome =
        tracing::follow(identity, (ctx, command.rules(), || command.is_removal()), |identity| {
            // The refused run adds its decisions to the footprint.
            let _refused = crate::execute(identity, ctx, command);
            let mut missed = Missed::new(identity, ctx, command.rules(), &removal);
            let found = missed.find(owner).ok_or_else(|| error.clone())?;
            parts.iter().filter(|_| !only_repeats).for_each(|part| missed.remove(&found, part));
            missed.remove_returning(&removal, found.entity);
            missed.repeat_renames(&removal);
            let mut writes = missed.writes.finish();
            identity.with_footprint(|footprint| {
                let sent = writes
                    .iter()
                    .filter(|it| !field::of(&it.key).holds_name() || it.value.is_none());
                footprint.sent.extend(sent.map(|it| it.key.clone()))
            });
            reliance::tell(identity, ctx, &[&missed.action], &mut writes)?;
            Ok(Outcome::Write { writes, reply: Reply::Done })
        });
    match outcome {
        Ok(Outcome::Write { mut writes, reply: _ }) => {
            if !writes.is_empty() {
                let missed = binned::parts(identity, ctx.caller, owner, parts);
                crate::recycle_bin::record::add(
                    (identity, ctx),
                    command.rules(),
                    (missed, &[]),
                    &mut writes,
                );
            }
            writes
        }
        Ok(Outcome::Control { .. }) | Err(_) => Vec::new(),
    }
}

/// Returns the revocation in a command that a node refuses because it is already in force.
pub(crate) fn repeated(command: &Command) -> Option<Removal> {
    let Command::AttachGuardRail(edge) = command else { return None };
    Removal::of(Owner::Scp(edge.id.clone()), [Part::ScpLimit(edge.clone())])
}
