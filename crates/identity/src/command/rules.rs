//! The columns of the table of commands. `P` is the type of a command's parameters.
//!
//! **Invariants.** No column has a default, and no other module classifies commands.

use model::UserName;

use super::operands::Operand;
use crate::{
    Password,
    call::rules::{Bin, CommandRules, Demands, Effect, Mark, Parameters, Power, Values},
    iam::timed::Subject,
    merge::missed::removal::Removal,
};

/// The secret in a call of the AWS API, which the shell hashes ahead or throttles.
#[derive(Debug)]
#[expect(clippy::enum_variant_names, reason = "the table names the variants without their type")]
pub(crate) enum Secret<P> {
    NoSecret,
    /// The password of a user, or else of the caller.
    NewPassword(fn(&mut P) -> (Option<&UserName>, Option<&mut Password>)),
    /// The caller's old and new password. The old one can be a guess.
    OwnPasswords(fn(&mut P) -> [&mut Password; 2]),
    /// One code, which can be a guess. Two codes in a row cannot.
    MfaCode,
}

/// The permanent membership or attachment that a command changes. A grant can do the same.
#[derive(Debug)]
#[expect(clippy::enum_variant_names, reason = "the table names the variants without their type")]
pub(crate) enum Link<P> {
    NoLink,
    Links(fn(&P) -> Subject),
    Unlinks(fn(&P) -> Subject),
}

/// The entities that a preview copies before it runs the command.
#[derive(Debug)]
pub(crate) enum Operands<P> {
    NoPreview,
    Preview(fn(&P) -> Vec<Operand<'_>>),
    /// It also copies entities that link to them, because any link refuses the command.
    PreviewWithLinks(fn(&P) -> Vec<Operand<'_>>),
}

/// The items that a command takes away, even [if it finds none](crate::merge::missed).
#[derive(Debug)]
pub(crate) enum Removing<P> {
    NoRemoval,
    /// The function returns `None` for parameters that remove nothing.
    Removes(fn(&P) -> Option<Removal>),
    /// It replaces a secret. If a doubted call deleted that, the old secret must not return.
    Replaces(fn(&P) -> Option<Removal>),
}

/// The command's part in the search for escalations, or the reason why it has none.
#[derive(Debug)]
pub(crate) enum Search<P> {
    /// The search runs it.
    Move,
    /// The search also takes these parameters from the policies' conditions.
    MoveWith(&'static Parameters, fn(&mut P, &policy::Context)),
    /// It needs the permissions of the single calls that make the same change.
    SameAsMoves,
    /// It only takes a credential or a way in away.
    ClosesWay,
    /// It uses or renews a credential that the search counts from its creation.
    UsesCredential,
    /// The search assumes that each caller has a second factor, or can get one.
    SecondFactor,
    /// It reveals no secret.
    RevealsNothing,
    /// No IAM call accepts this kind of credential.
    OtherCredential,
    /// It changes only the duration of access that exists.
    OnlyDuration,
    /// Only a node makes this call.
    OnlyNodes,
    /// Only its service can assume such a role, and no call changes its trust policy.
    OnlyServices,
    /// No policy decision reads the value.
    Unread,
    /// The search misses its paths, which lead through a second account.
    MissesAccount,
    /// The search misses its paths, which also need a token or the address of a trusted issuer.
    MissesIssuer,
    /// The search misses policies that select instance profiles or SAML providers by their tags.
    MissesTags,
    /// The search misses a creation for which it frees the one name or the last place.
    MissesRoom,
    /// The search misses policies that allow its single calls for a template alone.
    MissesTemplate,
}

/// The answers that read a command's parameters.
pub(super) struct Readers<P>(
    pub(super) Secret<P>,
    pub(super) Link<P>,
    pub(super) Operands<P>,
    pub(super) Removing<P>,
    pub(super) Search<P>,
);

pub(super) const fn of_row<P>(
    name: &'static str,
    marks: &'static [Mark],
    (demands, power, effect, values, bin): (Demands, Power, Effect, Values, Bin),
    Readers(secret, link, operands, _, search): &Readers<P>,
) -> CommandRules {
    assert!(
        !matches!(demands, Demands::Others) || matches!(power, Power::NoPower),
        "a power belongs to the command's own action"
    );
    CommandRules {
        name,
        marks,
        demands,
        power,
        effect,
        values,
        bin,
        is_move: matches!(search, Search::Move | Search::MoveWith(..)),
        parameters: if let Search::MoveWith(it, _) = search { Some(*it) } else { None },
        has_link: !matches!(link, Link::NoLink),
        has_preview: !matches!(operands, Operands::NoPreview),
        previews_links: matches!(operands, Operands::PreviewWithLinks(_)),
        guesses_password: matches!(secret, Secret::OwnPasswords(_)),
        guesses_code: matches!(secret, Secret::MfaCode),
        has_passwords: matches!(secret, Secret::NewPassword(_) | Secret::OwnPasswords(_)),
        adds_link: matches!(link, Link::Links(_)),
    }
}

macro_rules! commands {
    ($(
        $name:ident($parameters:ty) => $run:path, $demands:expr, $power:expr,
        $marks:expr, $effect:expr, $values:expr, $bin:expr, $secret:expr, $link:expr,
        $operands:expr, $removal:expr, $search:expr;
    )*) => {
        /// A writing action of IAM, one of STS that uses up a code, or one of Writ's own.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Command {
            $(
                #[doc = concat!("The action `", stringify!($name), "`.")]
                $name($parameters),
            )*
        }

        /// The row of each command.
        pub static COMMANDS: &[&CommandRules] = &[$(&row::$name::RULES),*];

        #[expect(non_snake_case, reason = "each module has its variant's name")]
        mod row {$(
            pub(super) mod $name {
                use $crate::command::table::*;

                pub(in super::super) const READERS: Readers<$parameters> =
                    Readers($secret, $link, $operands, $removal, $search);
                pub(in super::super) static RULES: CommandRules = of_row(
                    stringify!($name), &$marks, ($demands, $power, $effect, $values, $bin),
                    &READERS,
                );
            }
        )*}

        impl Command {
            /// Returns its row in the table of commands.
            #[doc(hidden)]
            pub fn rules(&self) -> &'static CommandRules {
                match self { $(Self::$name(_) => &row::$name::RULES,)* }
            }

            pub(super) fn run(
                &self,
                identity: &dyn $crate::Merged,
                ctx: &$crate::Ctx<'_>,
            ) -> Result<$crate::Outcome, $crate::Error> {
                match self { $(Self::$name(it) => $run(identity, ctx, it),)* }
            }

            /// Returns its passwords, and their user unless that is the caller.
            pub(crate) fn secrets(&mut self) -> (Option<&UserName>, Vec<&mut $crate::Password>) {
                let (user, passwords) = match self {$(
                    Self::$name(it) => match row::$name::READERS.0 {
                        NoSecret | MfaCode => (None, [None, None]),
                        NewPassword(read) => {
                            let (user, password) = read(it);
                            (user, [password, None])
                        }
                        OwnPasswords(read) => (None, read(it).map(Some)),
                    },
                )*};
                (user, passwords.into_iter().flatten().collect())
            }

            pub(crate) fn link(&self) -> Option<Subject> {
                match self {$(
                    Self::$name(it) => match row::$name::READERS.1 {
                        NoLink => None,
                        Links(read) | Unlinks(read) => Some(read(it)),
                    },
                )*}
            }

            /// Returns `None` for a command that has no preview.
            pub(crate) fn operands(&self) -> Option<Vec<Operand<'_>>> {
                match self {$(
                    Self::$name(it) => match row::$name::READERS.2 {
                        NoPreview => None,
                        Preview(read) | PreviewWithLinks(read) => Some(read(it)),
                    },
                )*}
            }

            /// Sets the [`CommandRules::parameters`] to the values of their condition keys.
            pub(crate) fn choose(&mut self, keys: &policy::Context) {
                match self {$(
                    Self::$name(it) => if let MoveWith(_, set) = row::$name::READERS.4 {
                        set(it, keys);
                    },
                )*}
            }

            pub(crate) fn removal(&self) -> Option<Removal> {
                match self {$(
                    Self::$name(it) => match row::$name::READERS.3 {
                        NoRemoval | Replaces(_) => None,
                        Removes(read) => read(it),
                    },
                )*}
            }

            pub(crate) fn replaced(&self) -> Option<Removal> {
                match self {$(
                    Self::$name(it) => match row::$name::READERS.3 {
                        NoRemoval | Removes(_) => None,
                        Replaces(read) => read(it),
                    },
                )*}
            }
        }

        /// Returns each row's answers, without their functions.
        #[cfg(test)]
        pub(super) fn answers() -> Vec<String> {
            vec![$(row::$name::RULES.in_words(&row::$name::READERS)),*]
        }
    };
}

pub(super) use commands;

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use super::*;

    /// `UPDATE_EXPECT` does not rewrite the file. A new command needs no line in it.
    #[test]
    fn released_commands_keep_their_answers() {
        let answers = crate::command::table::answers();
        for frozen in include_str!("../../testdata/command_answers.txt").lines() {
            assert!(answers.iter().any(|row| row == frozen), "{frozen}");
        }
    }

    impl CommandRules {
        pub(in crate::command) fn in_words<P: Debug>(&self, readers: &Readers<P>) -> String {
            self.line([&readers.0, &readers.1, &readers.2, &readers.3])
        }

        fn line(&self, readers: [&dyn Debug; 4]) -> String {
            let Self { name, demands, power, effect, values, bin, .. } = self;
            let rest = readers.map(|it| format!("{it:?}").split('(').next().unwrap().to_owned());
            format!("{name} {demands:?} {power:?} {effect:?} {values:?} {bin:?} {}", rest.join(" "))
        }
    }
}
