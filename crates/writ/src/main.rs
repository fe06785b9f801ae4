//! The binary `writ`: a node, a development cluster, and the operator's commands.

mod help;
mod removed;
mod server_exit;
#[cfg(test)]
mod tests;

use std::{
    io::{Write as _, stderr, stdout},
    path::{Path, PathBuf},
    process::ExitCode,
};

use clap::{ArgMatches, Args as _, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;
use cli_common::options::Format;
use dev_cluster::{DevArguments, control, temporary};
use mimalloc::MiMalloc;
use serde_json::json;
use server::{
    commands::{health, history::Offline, reload, route, secret},
    config::{Config, Flags, Log, LogFormat, Otlp},
    observability::telemetry,
};

use self::server_exit::Supervision;

/// Transactions, records and replies are many small pieces that one thread makes and another lets
/// go of, which the system's allocator is slow at.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The commands that can read an archive in place of a writer.
const READ_ARCHIVES: [&str; 2] = ["export", "diff"];

/// Writ: a distributed identity store that speaks the AWS IAM and STS APIs.
#[derive(Parser)]
#[command(name = "writ", version, mut_subcommands = with_offline_flags)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run a whole cluster on this machine, for development.
    ///
    /// The nodes inherit `WRIT_` variables. The command warns about those that nodes cannot share,
    /// such as addresses. It refuses a directory or a port that is in use.
    #[command(args_conflicts_with_subcommands = true)]
    Dev {
        #[command(flatten)]
        arguments: DevArguments,
        #[command(subcommand)]
        command: Option<DevCommand>,
    },
    /// Run a node.
    ///
    /// With `--detailed-exit-status`, it exits with 2 if its settings are wrong, and with 8 if its
    /// data directory can never start. A supervisor should not restart it after those.
    #[command(args_conflicts_with_subcommands = true)]
    Server {
        #[command(flatten)]
        supervision: Supervision,
        #[command(flatten)]
        flags: Box<Flags>,
        #[command(subcommand)]
        command: Option<ServerCommand>,
    },
    /// Serve an instance's role credentials to the AWS SDKs on this machine.
    Agent(Box<agent::Arguments>),
    /// Back up and restore a cluster, or rebuild one that lost its quorum.
    #[command(subcommand)]
    Backup(server::commands::backup::Command),
    /// Export the writes that only a removed node had; to restore a cluster, use `writ backup`.
    ///
    /// Prints JSON with the author, time and writes of each transaction that the members lack.
    /// The command restores nothing: repeat the changes that you want with ordinary API calls.
    Recover(server::commands::recover::Arguments),
    /// Test the route rules for reverse proxies.
    #[command(subcommand)]
    Route(route::Command),
    #[command(flatten)]
    Operator(cli::Command),
    /// Print a SQL filter for the rows that a principal may act on. Requires writ:Plan.
    ///
    /// The three lines are the kind (all, none or conditional), the SQL and its parameters.
    Plan(Box<cli::PlanArguments>),
    /// Exit with 0 if a node is ready, else print the reason.
    Health {
        /// The node's `--listen-ops` address.
        #[arg(long, default_value = "127.0.0.1:7402")]
        address: String,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
    },
    /// Create a random key-encryption key or bootstrap secret, unless the file exists.
    Secret {
        /// The file to create. Only its owner can read it.
        file: PathBuf,
        /// Add a key to an existing KEK file, for `writ keys rotate kek`.
        #[arg(long)]
        append: bool,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
    },
    /// Write the man pages.
    Man {
        /// The directory for the pages.
        directory: PathBuf,
    },
    /// Print a shell completion script.
    ///
    /// For example, add `source <(writ completion bash)` to `~/.bashrc`.
    Completion {
        /// The shell.
        shell: Shell,
    },
    /// Print the version, the commit and the highest supported feature level.
    Version {
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
    },
}

#[derive(Subcommand)]
enum DevCommand {
    /// Run a command against a temporary cluster with lag, and report its stale answers.
    ///
    /// The command gets the cluster's endpoint and root credentials in the usual `AWS_` variables.
    /// The report goes to standard error. The exit status is the command's.
    Run(Box<temporary::Arguments>),
    #[command(flatten)]
    Control(control::Command),
}

#[derive(Subcommand)]
enum ServerCommand {
    /// Print the effective configuration, with a comment on every setting.
    Config {
        #[command(flatten)]
        flags: Box<Flags>,
    },
}

fn main() -> ExitCode {
    // Parsing the arguments would already touch several huge pages.
    if std::env::args_os().nth(1).is_some_and(|command| command == "agent" || command == "server") {
        agent::use_small_pages();
    }
    if let Err(error) = server::runtime::core_dumps::turn_off() {
        return fail(&format!("cannot turn core dumps off: {error}"));
    }
    let matches = help::grouped(Arguments::command()).try_get_matches();
    let matches = matches.unwrap_or_else(|error| removed::explain(error).exit());
    let Arguments { command } =
        Arguments::from_arg_matches(&matches).unwrap_or_else(|it| it.exit());
    let mut builder = if matches!(command, Command::Agent(_)) {
        // A worker thread for each core would only add to the agent's memory.
        tokio::runtime::Builder::new_current_thread()
    } else {
        tokio::runtime::Builder::new_multi_thread()
    };
    let runtime = match builder.enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&format!("cannot start: {error}")),
    };
    match command {
        Command::Version { output } => show(&version(output)),
        Command::Server { command: Some(ServerCommand::Config { flags }), .. } => {
            match Config::load(*flags) {
                Ok(config) => show_config(config),
                Err(error) => fail(&error.to_string()),
            }
        }
        Command::Server { supervision, flags, command: None } => {
            let exit = runtime.block_on(serve(*flags, supervision));
            // After a signal during start-up, a thread may still be replaying the log.
            runtime.shutdown_background();
            exit
        }
        Command::Completion { shell } => show(&completion(shell)),
        Command::Health { address, output } => match runtime.block_on(health::run(&address)) {
            Ok(()) => show(&output.render("ok\n", || json!({ "ready": true }))),
            Err(reason) => fail(&reason),
        },
        Command::Secret { file, append: true, output } => append_key(&file, output),
        Command::Secret { file, append: false, output } => create_secret(&file, output),
        Command::Man { directory } => match std::fs::create_dir_all(&directory)
            .and_then(|()| clap_mangen::generate_to(Arguments::command(), &directory))
        {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(&format!("cannot write to `{}`: {error}", directory.display())),
        },
        Command::Agent(arguments) => runtime.block_on(agent(*arguments)),
        Command::Dev { arguments, command: None } => runtime.block_on(dev(arguments)),
        Command::Dev { arguments: _, command: Some(DevCommand::Run(arguments)) } => {
            runtime.block_on(dev_run(*arguments))
        }
        Command::Dev { arguments: _, command: Some(DevCommand::Control(command)) } => runtime
            .block_on(control::run(command))
            .map_or_else(|error| fail(&error.to_string()), |text| show(&text)),
        Command::Backup(command) => runtime.block_on(backup(command)),
        Command::Recover(arguments) => runtime.block_on(recover(&arguments)),
        Command::Route(command) => {
            route::run(command).map_or_else(|error| fail(&error.to_string()), |text| show(&text))
        }
        Command::Operator(command) => runtime.block_on(operate(command, offline(&matches))),
        Command::Plan(arguments) => runtime.block_on(plan(*arguments)),
    }
}

/// Adds the flags that `cli` cannot define, because only `server` reads an archive.
fn with_offline_flags(command: clap::Command) -> clap::Command {
    if !READ_ARCHIVES.contains(&command.get_name()) {
        return command;
    }
    // The description of the flags would replace that of the command.
    let (about, long_about) = (command.get_about().cloned(), command.get_long_about().cloned());
    let command = Offline::augment_args(command).about(about.unwrap_or_default());
    long_about.into_iter().fold(command, clap::Command::long_about)
}

fn offline(matches: &ArgMatches) -> Option<Offline> {
    let (_, flags) = matches.subcommand().filter(|(name, _)| READ_ARCHIVES.contains(name))?;
    Some(Offline::from_arg_matches(flags).unwrap_or_else(|it| it.exit())).filter(Offline::is_given)
}

/// Also prints incomplete settings, because the output is a template for a new file.
fn show_config(config: Config) -> ExitCode {
    let exit = show(&config.documented());
    if let Err(error) = config.checked() {
        let _closed = writeln!(stderr().lock(), "# warning: a node would not start: {error}");
    }
    exit
}

fn create_secret(file: &Path, format: Format) -> ExitCode {
    let name = file.display().to_string();
    let (text, created) = match secret::create(file) {
        Ok(true) => (format!("created {name}\n"), true),
        Ok(false) => (format!("kept the existing {name}\n"), false),
        Err(error) => return fail(&format!("cannot create `{name}`: {error}")),
    };
    show(&format.render(text, || json!({ "file": name, "created": created })))
}

fn append_key(file: &Path, format: Format) -> ExitCode {
    let name = file.display().to_string();
    match secret::append(file) {
        Ok(id) => {
            let text = format!("added key {id} to {name}\n");
            show(&format.render(text, || json!({ "file": name, "key_id": id })))
        }
        Err(error) => fail(&format!("cannot add a key to `{name}`: {error}")),
    }
}

fn version(format: Format) -> String {
    let (version, commit) = (env!("CARGO_PKG_VERSION"), env!("BUILD_COMMIT"));
    let level = server::FEATURE_LEVEL;
    let text = format!("writ {version} (commit {commit}, feature level {level})\n");
    format.render(text, || json!({ "version": version, "commit": commit, "feature_level": level }))
}

fn completion(shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Arguments::command(), "writ", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

fn show(text: &str) -> ExitCode {
    let mut out = stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

fn fail(text: &str) -> ExitCode {
    fail_with(1, text)
}

fn fail_with(status: u8, text: &str) -> ExitCode {
    // If standard error is closed there is nobody to tell.
    let _closed = writeln!(stderr().lock(), "writ: {text}");
    status.into()
}

/// mimalloc returns freed memory to the system only while the process allocates, so an idle node
/// would keep the buffers of its start, of a snapshot or of a burst of calls.
async fn return_freed_memory() {
    loop {
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
        mimalloc::collect(false);
    }
}

async fn serve(flags: Flags, supervision: Supervision) -> ExitCode {
    let config = match Config::load(flags.clone()).and_then(Config::checked) {
        Ok(config) => config,
        Err(error) => return supervision.fail(&error),
    };
    let telemetry = match telemetry::install(&config.log, &config.otlp) {
        Ok(telemetry) => telemetry,
        Err(error) => return supervision.fail(&error),
    };
    let reloads = match reload::on_hangup(flags, &config, &telemetry) {
        Ok(reloads) => tokio::spawn(reloads),
        Err(error) => return fail(&format!("cannot handle SIGHUP: {error}")),
    };
    tokio::spawn(return_freed_memory());
    let result = server::commands::serve::run_boxed(config).await;
    reloads.abort();
    if let Err(error) = &result {
        tracing::error!(%error, "the node ends");
    }
    // Exporting blocks; it must not hold up the runtime that carries it.
    let flushed = tokio::task::spawn_blocking(move || telemetry.shutdown()).await;
    match (result, flushed) {
        (Ok(()), Ok(())) => ExitCode::SUCCESS,
        (Ok(()), Err(error)) => fail(&error.to_string()),
        (Err(error), _) => supervision.fail(&error),
    }
}

async fn agent(arguments: agent::Arguments) -> ExitCode {
    if let Some(error) = removed::agent_variable() {
        return fail_with(2, error);
    }
    let log = Log { format: LogFormat::Human, filter: "info".to_owned() };
    if let Err(error) = telemetry::install(&log, &Otlp::default()) {
        return fail(&error.to_string());
    }
    agent::run(arguments)
        .await
        .map_or_else(|error| fail(&error.to_string()), |()| ExitCode::SUCCESS)
}

async fn dev(arguments: DevArguments) -> ExitCode {
    let log = Log { format: LogFormat::Human, filter: "warn".to_owned() };
    if let Err(error) = telemetry::install(&log, &Otlp::default()) {
        return fail(&error.to_string());
    }
    let greet = |text: &str| {
        let _ = show(text);
    };
    match dev_cluster::run(arguments, greet).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&error.to_string()),
    }
}

async fn dev_run(arguments: temporary::Arguments) -> ExitCode {
    temporary::run(arguments)
        .await
        .map_or_else(|error| fail_with(error.status(), &error.to_string()), ExitCode::from)
}

async fn backup(command: server::commands::backup::Command) -> ExitCode {
    match server::commands::backup::run(command, &cli::Environment::of_process()).await {
        Ok(text) => show(&text),
        Err(error) => fail_with(error.exit().code(), &error.to_string()),
    }
}

async fn recover(arguments: &server::commands::recover::Arguments) -> ExitCode {
    match server::commands::recover::run(arguments, &cli::Environment::of_process()).await {
        Ok(text) => show(&text),
        Err(error) => fail(&error.to_string()),
    }
}

async fn operate(command: cli::Command, offline: Option<Offline>) -> ExitCode {
    let environment = cli::Environment::of_process();
    let (mut out, mut progress) = (stdout(), stderr());
    let mut output = cli::Output { out: &mut out, progress: &mut progress };
    let read = offline.as_ref().map(|offline| move |request| offline.read(request));
    let archive = read.as_ref().map(|read| read as cli::ArchiveReader<'_>);
    exit_code(cli::run(command, archive, &environment, &mut output).await)
}

async fn plan(arguments: cli::PlanArguments) -> ExitCode {
    let (mut out, mut progress) = (stdout(), stderr());
    let mut output = cli::Output { out: &mut out, progress: &mut progress };
    exit_code(cli::plan(arguments, &cli::Environment::of_process(), &mut output).await)
}

fn exit_code(result: Result<cli::Exit, cli::Error>) -> ExitCode {
    match result {
        Ok(exit) => exit.code().into(),
        Err(error) => fail_with(error.exit().code(), &error.to_string()),
    }
}
