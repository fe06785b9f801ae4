//! Runs commands. [`table`] lists them.
//!
//! **Invariants.** Each AWS action that writes has one variant under its name, as has each of
//! Writ's own.
//!
//! **Must not know:** the effect of an action.

pub(crate) mod access_approval;
pub(crate) mod build;
pub(crate) mod choices;
pub(crate) mod first_key;
pub(crate) mod issue;
pub(crate) mod missed_removal;
pub(crate) mod operands;
pub(crate) mod passwords;
pub(crate) mod repeated_grant;
pub(crate) mod rules;
pub(crate) mod sign_in_link;
pub(crate) mod table;

pub use self::table::Command;

use crate::{
    Ctx, Error, Merged, Outcome,
    call::{reliance, rules::Demands},
    credentials::creator,
    directory,
    facts::keys,
    merge::{
        missed::{self, removal::Removal},
        tracing,
    },
    provisioning::removal::in_provision,
    recycle_bin::record,
};

impl Command {
    /// The action's name, such as `CreateUser`.
    pub fn action(&self) -> &'static str {
        self.rules().name
    }

    /// Returns true if [`crate::analysis::Preview`] covers the command.
    pub fn has_preview(&self) -> bool {
        self.rules().has_preview
    }
}

/// Runs a command on a state: authorizes the caller, checks preconditions, and returns the
/// writes. Equal state and context give equal writes.
///
/// # Errors
/// Each [`Error`].
pub fn execute(identity: &dyn Merged, ctx: &Ctx<'_>, command: &Command) -> Result<Outcome, Error> {
    let (rules, is_nested) = (command.rules(), identity.has_footprint());
    let mut repeated = Vec::new();
    let mut outcome =
        tracing::follow(identity, (ctx, rules, || command.is_removal()), |identity| {
            let mut outcome = command.run(identity, ctx)?;
            if let Outcome::Write { writes, reply: _ } = &mut outcome {
                if !is_nested {
                    missed::check_rename(identity, rules, writes)?;
                    repeated_grant::check(identity, command, writes)?;
                    repeated = missed::reach_namesakes(identity, ctx, (rules, removal_of(command)));
                    repeated
                        .retain(|it| writes.binary_search_by(|own| own.key.cmp(&it.key)).is_err());
                    keys::add(writes, repeated.clone());
                }
                let action = ["iam:", command.action()].concat();
                let actions = [Some(action.as_str()), second_action(command, writes)];
                let actions: Vec<&str> = actions.into_iter().flatten().collect();
                reliance::tell(identity, ctx, &actions, writes)?;
            }
            Ok(outcome)
        })?;
    if let Outcome::Write { writes, reply: _ } = &mut outcome {
        creator::record(identity, ctx, writes);
        directory::released::record(identity, ctx.now, writes);
        missed::follow(identity, (rules, ctx.now), writes);
        if !is_nested {
            record::add((identity, ctx), rules, (Vec::new(), &repeated), writes);
        }
    }
    Ok(outcome)
}

/// Returns the items that a command takes away, also if that is only a part of its work.
fn removal_of(command: &Command) -> Option<Removal> {
    if let Command::Provision(it) = command {
        return in_provision(it);
    }
    command.removal().or_else(|| command.replaced())
}

/// Returns the action that a command demands besides its own.
fn second_action(command: &Command, writes: &[crdt::Write]) -> Option<&'static str> {
    let is_key = |write: &crdt::Write| {
        crate::credentials::api_key::is_operations_record(&write.key, write.value.as_deref())
    };
    match command.rules().demands {
        Demands::IamAndPassRole => Some("iam:PassRole"),
        Demands::IamAndAccessKey => writes.iter().any(is_key).then_some("iam:CreateAccessKey"),
        Demands::Iam | Demands::Sts | Demands::Organizations(_) | Demands::Others => None,
    }
}
