//! The macro that declares a table of the configuration.
//!
//! One declaration gives a setting its key, default, flag, variable and description:
//!
//! ```text
//! settings! {
//!     /// Scheduled backups.
//!     pub struct BackupSettings {
//!         /// The interval between scheduled backups, in seconds.
//!         pub every_s: u64 = 3_600,
//!     }
//! }
//! ```
//!
//! `Config` lists this table as `backup`. The setting is therefore `backup.every_s` in the file,
//! `--backup-every-s` as a flag, and `WRIT_BACKUP_EVERY_S` as a variable. `--help`,
//! `writ server config` and `docs/reference/configuration.md` all show its doc comment.
//!
//! A declaration can also have these parts, in this order:
//!
//! | Part | Effect |
//! |---|---|
//! | `#[key = "static"]` | Replaces the field's name in the key. |
//! | `#[serde(…)]` | Goes to serde. |
//! | `#[arg(long = "role")]` | Calls methods of [`clap::Arg`], to replace or add a name. |
//! | `as Switch`, after the type | Chooses a [syntax](super::syntax) other than the type's own. |
//!
//! **Invariants.** A flag's id is the key of its setting. Flags have the order of the declarations.

use clap::Arg;

/// Defines a table's struct, with its `Default`, its serde traits, `flags` and `overlay`.
macro_rules! settings {
    (
        $(#[$attribute:meta])*
        pub struct $name:ident {$(
            $(#[doc = $doc:literal])+
            $(#[key = $key:literal])?
            $(#[serde $serde:tt])?
            $(#[arg($($method:ident = $argument:expr),+)])?
            $visibility:vis $field:ident: $type:ty $(as $syntax:ident)? = $default:expr,
        )+}
        $(tables {$(
            #[doc = $table_doc:literal]
            $table:ident: $table_type:ty,
        )+})?
    ) => {
        $(#[$attribute])*
        #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(default, deny_unknown_fields)]
        pub struct $name {
            $(
                $(#[doc = $doc])+
                $(#[serde(rename = $key)])?
                $(#[serde $serde])?
                $visibility $field: $type,
            )+
            $($(#[doc = $table_doc] pub $table: $table_type,)+)?
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $default,)+ $($($table: Default::default(),)+)? }
            }
        }

        const _: () = {
            use $crate::config::{declare, flags::Overrides, syntax};

            impl $name {
                /// Returns the flags of the table whose keys begin with `prefix`.
                pub(in crate::config) fn flags(prefix: &str) -> Vec<clap::Arg> {
                    let mut flags = Vec::new();
                    $(
                        let key = format!("{prefix}{}", [$($key,)? stringify!($field)][0]);
                        let flag = declare::flag(key, concat!($($doc),+));
                        let flag = declare::with_value_name(flag $($(.$method($argument))+)?);
                        flags.extend(<$type as syntax::Value<$(syntax::$syntax)?>>::flag(flag));
                    )+
                    $($(flags.extend(<$table_type>::flags(concat!(stringify!($table), ".")));)+)?
                    flags
                }

                /// Replaces each setting for which a flag or a variable has a value.
                pub(in crate::config) fn overlay(&mut self, prefix: &str, overrides: &Overrides) {
                    $(
                        let key = format!("{prefix}{}", [$($key,)? stringify!($field)][0]);
                        let given = <$type as syntax::Value<$(syntax::$syntax)?>>::given;
                        if let Some(value) = given(overrides, &key) {
                            self.$field = value;
                        }
                    )+
                    $($(self.$table.overlay(concat!(stringify!($table), "."), overrides);)+)?
                }
            }
        };
    };
}
pub(super) use settings;

/// Returns the flag and the variable for a key. As clap's derive does, it drops the final period.
pub(super) fn flag(key: String, doc_comment: &'static str) -> Arg {
    let name = key.replace('.', "_");
    Arg::new(key)
        .long(name.replace('_', "-"))
        .env(format!("WRIT_{}", name.to_ascii_uppercase()))
        .help(doc_comment.trim().trim_end_matches('.'))
}

/// Names the value after the flag, such as `--listen-aws <LISTEN_AWS>`.
pub(super) fn with_value_name(flag: Arg) -> Arg {
    let name = flag.get_long().unwrap_or_default().replace('-', "_").to_ascii_uppercase();
    flag.value_name(name)
}
