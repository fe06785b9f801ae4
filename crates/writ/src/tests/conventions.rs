//! Holds every command to the conventions at the top of `docs/reference/cli.md`.
//!
//! `tests/e2e/cli/test_json_output.py` runs the commands, and checks the output itself.

use clap::{Arg, Command, CommandFactory as _};

use crate::Arguments;

/// The commands without `-o`, each with the reason.
const WITHOUT_FORMAT: [(&str, &str); 11] = [
    ("dev", "runs until it is stopped, and writes its result to dev.json"),
    ("dev run", "leaves its output to the command, and writes JSON with --report"),
    ("server", "runs until it is stopped"),
    ("server config", "prints a TOML file"),
    ("agent", "runs until it is stopped"),
    ("recover", "always prints one JSON object, and its --output names a file"),
    ("credential-process", "prints the JSON that the AWS tools define"),
    ("service get", "prints a file in the shape of AWS's service reference"),
    ("export", "prints a file in the shape of the AWS CLI's dump"),
    ("man", "writes files and prints nothing"),
    ("completion", "prints a shell script"),
];

/// The flags that take no name in place of an ARN, each with the reason.
const WITHOUT_NAMES: [(&str, &str); 2] =
    [("resource", "takes a resource of any service"), ("map-account", "takes account ids")];

#[test]
fn every_command_with_a_result_takes_the_output_format() {
    let mut without = Vec::new();
    for (name, command) in commands() {
        let Some(flag) = format_flag(&command) else {
            without.push(name);
            continue;
        };
        assert_eq!(flag.get_long(), Some("output"), "{name}");
        assert_eq!(flag.get_default_values(), ["table"], "{name}");
        for value in ["table", "json"] {
            assert!(accepts(flag, value), "`{name}` refuses -o {value}");
        }
    }
    assert_eq!(without, WITHOUT_FORMAT.map(|(name, _reason)| name));
}

#[test]
fn every_lifetime_is_given_with_for() {
    for (name, command) in commands_without_settings() {
        let standard = command.get_arguments().find(|flag| flag.get_long() == Some("for"));
        if let Some(flag) = standard {
            assert_eq!(flag.get_value_names().unwrap(), ["DURATION"], "{name}");
            assert!(accepts(flag, "1h30m") && !accepts(flag, "5400"), "{name}");
        }
        for long in command.get_arguments().filter_map(Arg::get_long) {
            let words = ["valid", "duration", "lifetime", "expir", "ttl", "until"];
            assert!(!words.iter().any(|word| long.contains(word)), "`{name}` has --{long}");
        }
    }
}

#[test]
fn every_argument_that_takes_an_arn_takes_a_name() {
    for (name, command) in commands_without_settings() {
        for flag in command.get_arguments() {
            if WITHOUT_NAMES.iter().any(|(long, _reason)| flag.get_long() == Some(long)) {
                continue;
            }
            let help = format!("{flag} {}", flag.get_help().unwrap_or_default());
            if help.contains("ARN") {
                // An access request has an id in place of a name.
                let forms = ["name or ARN", "name, ARN", "request's id or ARN"];
                let offers_name = forms.iter().any(|form| help.contains(form));
                assert!(offers_name && accepts(flag, "reports"), "{name} {help}");
            }
        }
    }
}

/// Returns each command that can run, with its words after `writ`.
fn commands() -> Vec<(String, Command)> {
    let mut writ = Arguments::command().disable_help_subcommand(true);
    writ.build();
    let (mut found, mut pending) = (Vec::new(), vec![&writ]);
    while let Some(command) = pending.pop() {
        let name = command.get_bin_name().and_then(|name| name.strip_prefix("writ "));
        if let Some(name) = name.filter(|_| !command.is_subcommand_required_set()) {
            found.push((name.to_owned(), command.clone()));
        }
        pending.extend(command.get_subcommands().collect::<Vec<_>>().into_iter().rev());
    }
    found
}

/// The flags of `writ server` are named after the keys of the configuration file.
fn commands_without_settings() -> impl Iterator<Item = (String, Command)> {
    commands().into_iter().filter(|(name, _)| !["server", "server config"].contains(&name.as_str()))
}

fn format_flag(command: &Command) -> Option<&Arg> {
    command.get_arguments().find(|flag| flag.get_short() == Some('o'))
}

fn accepts(flag: &Arg, value: &str) -> bool {
    let alone = Arg::new("value").value_parser(flag.get_value_parser().clone());
    Command::new("writ").arg(alone).try_get_matches_from(["writ", value]).is_ok()
}
