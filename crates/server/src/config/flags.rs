//! The flags and variables of `writ server`, as clap has parsed them.
//!
//! **Invariants.** `Debug` shows no value, because one of them is the join token.

use std::{fmt, path::PathBuf};

use clap::{ArgMatches, Args, Command, FromArgMatches};

use super::{Config, removed::RemovedFlags};

/// The configuration file, and the flags and variables that override it.
#[derive(Clone, Debug, Default, Args)]
#[command(args = Config::flags(""))]
pub struct Flags {
    /// The configuration file (TOML).
    #[arg(long, env = "WRIT_CONFIG")]
    pub config: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) removed: RemovedFlags,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
}

impl Flags {
    /// Returns flags that name this file, and override nothing.
    pub fn for_file(config: Option<PathBuf>) -> Self {
        Self { config, ..Self::default() }
    }
}

/// The values of flags and variables, by the keys of their settings. It defines no flag itself:
/// the struct that flattens it adds the flags of a table.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Overrides(ArgMatches);

impl Overrides {
    /// Returns `None` if the setting has no value, or the command has no flag for it.
    pub(super) fn values<T: Clone + Send + Sync + 'static>(&self, key: &str) -> Option<Vec<T>> {
        Some(self.0.try_get_many(key).ok()??.cloned().collect())
    }
}

impl fmt::Debug for Overrides {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Overrides").finish_non_exhaustive()
    }
}

impl Args for Overrides {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

impl FromArgMatches for Overrides {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self(matches.clone()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.clone_from(matches);
        Ok(())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    #[test]
    fn each_syntax_overrides_the_file() {
        let file = "init = true\nquotas = ['a']\ntls.allow_plaintext = true\n\
            gateways.s3_buckets = { logs = '123456789012' }";
        let flags = parse(
            "--quotas b,c --quotas d --tls-allow-plaintext=false --checks-static \
             --audit-enabled false --cluster-leave-on-stop --seeds a:1 --gateways-s3-buckets {}",
        );
        let config = Config::effective(flags, file).unwrap();
        assert_eq!(config.quotas, ["b", "c", "d"]);
        assert_eq!(config.bootstrap.seeds, ["a:1"]);
        assert!(config.init && config.checks.is_static && config.cluster.leave_on_stop);
        assert!(!config.tls.allow_plaintext && !config.audit.enabled);
        assert!(config.gateways.s3_buckets.is_empty());
    }

    #[test]
    fn an_empty_url_turns_the_archive_off() {
        for (flags, file) in [("--archive-url=", "archive.url = '/a'"), ("", "archive.url = ''")] {
            assert_eq!(Config::effective(parse(flags), file).unwrap().archive.url, None);
        }
    }

    #[test]
    fn debug_hides_the_join_token() {
        assert!(!format!("{:?}", parse("--join-token hush-hush")).contains("hush-hush"));
    }

    pub(in crate::config) fn parse(words: &str) -> Flags {
        let command = Flags::augment_args(Command::new("server").no_binary_name(true));
        let matches = command.try_get_matches_from(words.split_whitespace()).unwrap();
        Flags::from_arg_matches(&matches).unwrap()
    }
}
