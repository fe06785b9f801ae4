//! The ways in which a flag or a variable spells the value of a setting.

use std::{convert::Infallible, net::SocketAddr, path::PathBuf};

use clap::{Arg, ArgAction, value_parser};
use cli_common::{Deadline, StaticFor};
use gateways::proxy::S3Host;
use model::Secret;
use serde::de::DeserializeOwned;

use super::{Cidr, HostName, LogFormat, Role, flags::Overrides};

/// The type's own text. A list has commas between its items, or repeats the flag.
pub(super) struct Plain;
/// A flag without a value. Neither it nor its variable can turn off a setting of the file.
pub(super) struct Switch;
/// A flag that takes `true` or `false`, and means `true` without a value.
pub(super) struct Toggle;
/// A TOML value, such as an array of tables.
pub(super) struct Toml;
/// The field has no flag and no variable.
pub(super) struct NoFlag;

/// The type of a setting that a flag can give in this syntax.
pub(super) trait Value<Syntax = Plain>: Sized {
    /// Adds the parser to the setting's flag.
    fn flag(flag: Arg) -> Option<Arg>;

    /// Returns the value that replaces the file's, if there is one.
    fn given(overrides: &Overrides, key: &str) -> Option<Self>;
}

/// Implements [`Value`] for types of which a flag gives one, by default with clap's parser.
macro_rules! single {
    ($($type:ty),+) => {$(single!($type => value_parser!($type));)+};
    ($type:ty => $parser:expr) => {
        impl Value for $type {
            fn flag(flag: Arg) -> Option<Arg> {
                Some(flag.action(ArgAction::Set).value_parser($parser))
            }

            fn given(overrides: &Overrides, key: &str) -> Option<Self> {
                overrides.values(key)?.pop()
            }
        }
    };
}

single!(bool, u16, u32, u64, usize, String, PathBuf, SocketAddr);
single!(Cidr, Deadline, HostName, LogFormat, Role, S3Host, StaticFor);
single!(Secret<String> => |text: &str| Ok::<_, Infallible>(Secret::new(text.to_owned())));

impl<T: Value> Value for Option<T> {
    fn flag(flag: Arg) -> Option<Arg> {
        T::flag(flag)
    }

    fn given(overrides: &Overrides, key: &str) -> Option<Self> {
        T::given(overrides, key).map(Some)
    }
}

impl<T: Value + Clone + Send + Sync + 'static> Value for Vec<T> {
    fn flag(flag: Arg) -> Option<Arg> {
        Some(T::flag(flag)?.action(ArgAction::Append).value_delimiter(','))
    }

    fn given(overrides: &Overrides, key: &str) -> Option<Self> {
        overrides.values(key)
    }
}

impl Value<Switch> for bool {
    fn flag(flag: Arg) -> Option<Arg> {
        Some(<Self as Value>::flag(flag)?.action(ArgAction::SetTrue))
    }

    fn given(overrides: &Overrides, key: &str) -> Option<Self> {
        <Self as Value>::given(overrides, key).filter(|is_on| *is_on)
    }
}

impl Value<Toggle> for bool {
    fn flag(flag: Arg) -> Option<Arg> {
        Some(<Self as Value>::flag(flag)?.num_args(0..=1).default_missing_value("true"))
    }

    fn given(overrides: &Overrides, key: &str) -> Option<Self> {
        <Self as Value>::given(overrides, key)
    }
}

impl<T: DeserializeOwned + Clone + Send + Sync + 'static> Value<Toml> for T {
    fn flag(flag: Arg) -> Option<Arg> {
        let parse = |text: &str| text.trim().parse::<toml::Value>()?.try_into::<T>();
        Some(flag.action(ArgAction::Set).value_parser(parse))
    }

    fn given(overrides: &Overrides, key: &str) -> Option<Self> {
        overrides.values(key)?.pop()
    }
}

impl<T> Value<NoFlag> for T {
    fn flag(_: Arg) -> Option<Arg> {
        None
    }

    fn given(_: &Overrides, _: &str) -> Option<Self> {
        None
    }
}
