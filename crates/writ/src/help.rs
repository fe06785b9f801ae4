//! The top-level help, which lists the commands in groups.

use clap::Command;

const FIRST_STEP: &str = "\
To begin, run `writ dev`, which starts a cluster on this machine.
Then, in a second terminal in the same directory, run `. writ-dev/env` and `writ status`.";

/// A command that no group names appears under "Other".
const GROUPS: [(&str, &[&str]); 5] = [
    ("Run", &["dev", "server", "agent"]),
    ("Connect", &["context", "login", "logout", "credential-process"]),
    (
        "Access",
        &["check", "check-token", "plan", "access", "policy", "service", "route", "compliance"],
    ),
    (
        "Identities",
        &[
            "account",
            "user",
            "role",
            "grant",
            "request",
            "api-key",
            "instance",
            "undelete",
            "import",
            "export",
            "diff",
            "conflicts",
            "watch",
        ],
    ),
    (
        "Cluster",
        &[
            "status", "doctor", "health", "wait", "profile", "node", "token", "keys", "secret",
            "backup", "recover",
        ],
    ),
];

pub(crate) fn grouped(command: Command) -> Command {
    let names: Vec<&str> = command.get_subcommands().map(Command::get_name).collect();
    let width = names.iter().map(|name| name.len()).max().unwrap_or_default();
    let is_other = |name: &&str| !GROUPS.iter().any(|(_, names)| names.contains(name));
    let others: Vec<&str> = names.into_iter().filter(is_other).collect();
    let styles = command.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    // Scripts read the commands up to the first empty line, so the list has none.
    let mut list = String::new();
    for (title, names) in GROUPS.into_iter().chain([("Other", others.as_slice())]) {
        list += &format!(" {header}{title}{header:#}\n");
        for listed in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = listed.get_about().map(ToString::to_string).unwrap_or_default();
            let (name, summary) = (listed.get_name(), about.split(". ").next().unwrap_or_default());
            list += &format!("  {literal}{name:width$}{literal:#}  {summary}\n");
        }
    }
    let template = format!(
        "{{about}}\n\n{FIRST_STEP}\n\n{{usage-heading}} {{usage}}\n\n\
         {header}Commands:{header:#}\n{list}\n\
         {header}Options:{header:#}\n{{options}}\n\n`writ help COMMAND` describes a command."
    );
    command.help_template(template)
}
