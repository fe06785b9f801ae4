//! The settings that are gone. Each is an error that names its upgrade step, as a key in the file,
//! as a flag and as a variable.

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

struct Removed {
    key: &'static str,
    flag: &'static str,
    variable: &'static str,
    /// The value that still passes, because it names today's behaviour.
    passes: Option<&'static str>,
    step: &'static str,
}

const REMOVED: [Removed; 5] = [
    Removed {
        key: "profile.name",
        flag: "profile-name",
        variable: "WRIT_PROFILE_NAME",
        passes: Some("production"),
        step: "every cluster has the profile `production`; for replicas that serve without a \
               writer, see `writ profile set --static-for`",
    },
    Removed {
        key: "checks.resource_ownership",
        flag: "checks-resource-ownership",
        variable: "WRIT_CHECKS_RESOURCE_OWNERSHIP",
        passes: None,
        step: "every check applies resource ownership",
    },
    Removed {
        key: "signing_keys.services",
        flag: "signing-keys-services",
        variable: "WRIT_SIGNING_KEYS_SERVICES",
        passes: None,
        step: "list the services with `writ profile set production --services`",
    },
    Removed {
        key: "signing_keys.regions",
        flag: "signing-keys-regions",
        variable: "WRIT_SIGNING_KEYS_REGIONS",
        passes: None,
        step: "list the regions with `writ profile set production --regions`",
    },
    Removed {
        key: "signing_keys.trusted_replicas",
        flag: "signing-keys-trusted-replicas",
        variable: "WRIT_SIGNING_KEYS_TRUSTED_REPLICAS",
        passes: None,
        step: "no replica is exempt from the profile; send the console's traffic to writers",
    },
];

/// The value that a flag or a variable gives each removed setting.
#[derive(Clone, Debug, Default)]
pub(crate) struct RemovedFlags([Option<String>; REMOVED.len()]);

impl RemovedFlags {
    /// Returns the upgrade step of every removed setting in these flags or in the settings file.
    pub(super) fn steps(&self, file: &toml::Table) -> Vec<String> {
        let refused = REMOVED.iter().zip(&self.0).filter(|(row, flag)| {
            let in_file =
                row.key.split_once('.').and_then(|(table, key)| file.get(table)?.get(key));
            // A flag does not hide the file's value, because a reload reads the file alone.
            let values = [flag.as_deref(), in_file.map(|value| value.as_str().unwrap_or_default())];
            values.into_iter().any(|value| value.is_some() && value != row.passes)
        });
        let step = |Removed { key, flag, variable, step, .. }: &Removed| {
            format!("remove `{key}` (--{flag}, {variable}): {step}")
        };
        refused.map(|(row, _)| step(row)).collect()
    }
}

impl Args for RemovedFlags {
    fn augment_args(command: Command) -> Command {
        command.args(REMOVED.iter().map(|row| {
            let flag = Arg::new(row.key).long(row.flag).env(row.variable).hide(true);
            flag.num_args(0..=1).default_missing_value("true")
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for RemovedFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |row: &Removed| matches.get_one::<String>(row.key).filter(|it| !it.is_empty());
        Ok(Self(REMOVED.each_ref().map(|row| given(row).cloned())))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
