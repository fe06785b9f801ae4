//! The columns of the table of commands that hold for all parameters, and which the merge reads.
//!
//! **Invariants.** No column has a default, and no other module classifies commands.

use wire::v1::BinCause;

/// The actions that the command's function demands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Demands {
    /// The IAM action of the same name.
    Iam,
    IamAndPassRole,
    /// Also `iam:CreateAccessKey`, if it writes an API key for operations.
    IamAndAccessKey,
    Sts,
    Organizations(&'static str),
    /// The actions of other commands, a `writ:` action, or none.
    Others,
}

/// The part that the command's action plays in an escalation. Any power makes its holder
/// [privileged](crate::authz::privileged).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::enum_variant_names, reason = "the table names the variants without their type")]
pub(crate) enum Power {
    NoPower,
    /// It takes over a principal.
    TakesOver,
    /// It only prepares a takeover or an edit.
    Prepares,
    /// It changes access, or controls the cluster.
    Edits,
    /// It administers sign-ins, other accounts or the cluster. The search does not try it.
    Administers,
}

/// A list of [`super::actions::Actions`] that has the command's action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    /// Its caller knows the secret of the credential that it writes.
    KnowsSecret,
    /// It has the condition key that says whether its user is privileged.
    Guarded,
    /// It gives access that outlasts its caller's.
    Lasts,
    /// It changes an SCP or its attachments, so the SCP's tags are condition keys.
    ChangesScp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// It usually takes access away. Such writes of a removed node are listed first.
    Revokes,
    Changes,
}

/// The origin of the values that a command writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::enum_variant_names, reason = "the table names the variants without their type")]
pub(crate) enum Values {
    /// The caller sends each one, so an equal stored value does not make it a copy.
    SendsValues,
    /// It may write a stored value again without the permission to set it. A call that is a removal
    /// still restates.
    MayCopy,
    /// An administrator chooses them among the sides of a conflict.
    Resolves,
    /// They mean the same as the stored ones.
    Reencrypts,
}

/// The label of the command's removals in the bin. The table calls `Revocation` `Final`, because no
/// undelete brings such a part back.
pub(crate) type Bin = BinCause;

/// The answers of one row that hold for all parameters.
#[derive(Debug)]
#[non_exhaustive]
pub struct CommandRules {
    /// The name of the variant.
    pub name: &'static str,
    /// True if a preview of access covers it.
    pub has_preview: bool,
    /// True if it tries a password.
    pub guesses_password: bool,
    /// True if it tries an MFA code.
    pub guesses_code: bool,
    /// True if the search for escalations runs it.
    pub is_move: bool,
    pub(crate) parameters: Option<&'static Parameters>,
    pub(crate) has_link: bool,
    pub(crate) demands: Demands,
    pub(crate) power: Power,
    pub(crate) marks: &'static [Mark],
    pub(crate) values: Values,
    pub(crate) bin: Bin,
    pub(crate) effect: Effect,
    pub(crate) has_passwords: bool,
    pub(crate) adds_link: bool,
    pub(crate) previews_links: bool,
}

impl CommandRules {
    /// Returns true if it usually takes access away.
    pub fn revokes(&self) -> bool {
        self.effect == Effect::Revokes
    }

    /// Returns the action by which policies know it.
    pub(crate) fn policy_action(&self) -> String {
        match self.demands {
            Demands::Organizations(name) => format!("organizations:{name}"),
            Demands::Sts => format!("sts:{}", self.name),
            Demands::Iam | Demands::IamAndPassRole | Demands::IamAndAccessKey | Demands::Others => {
                format!("iam:{}", self.name)
            }
        }
    }
}

/// The condition keys of some parameters.
#[derive(Debug)]
pub(crate) struct Parameters {
    /// Their prefixes, in lower case.
    pub(crate) keys: &'static [&'static str],
    /// A `Condition` element that holds for the values which a call can have.
    pub(crate) bounds: &'static str,
}

impl Parameters {
    pub(crate) fn has(&self, key: &str) -> bool {
        self.keys.iter().any(|prefix| key.starts_with(prefix))
    }
}
