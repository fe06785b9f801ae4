//! Runs operator commands for `--import` and `--demo`, each as a process of this binary.
//!
//! **Invariants.** A command acts as the development cluster's root user, whatever credentials the
//! user has set. The import reads the file that was checked, even if its path was a pipe.

use std::{
    fs::File,
    io::{self, Read as _, Seek as _},
    path::{Path, PathBuf},
    process::Stdio,
};

use cli_common::{Error, Exit, text_file::DUMP_BYTES_MAX};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::Command,
};

use super::{DevError, layout::Layout};

/// The start of the message with which the binary fails.
const ERROR_PREFIX: &str = "writ: ";
/// The variables that lead to other credentials than the context's.
const CREDENTIAL_VARIABLES: [&str; 4] =
    ["AWS_ACCESS_KEY_ID", "AWS_PROFILE", "HOME", "XDG_CONFIG_HOME"];

/// A file of `--import` that parses.
pub(super) struct Dump {
    path: PathBuf,
    file: File,
}

impl Dump {
    /// Opens and checks a file. It needs no cluster.
    pub(super) async fn check(path: &Path) -> Result<Self, DevError> {
        let file = open(path).map_err(|cause| Error::Usage(cannot_import(path, cause)))?;
        let dump = Self { path: path.to_owned(), file };
        let mut command = writ(&["import", "-", "--parse-only"])?;
        dump.feed(command.stdout(Stdio::null())).await.map(|()| dump)
    }

    /// Imports the file. The report lists failed entities, and the cluster still starts.
    pub(super) async fn import(self, layout: &Layout) -> Result<(), DevError> {
        let mut command = writ(&["import", "-"])?;
        self.feed(command.env("WRIT_CONTEXT_FILE", layout.context_file()).stdout(io::stderr()))
            .await
    }

    async fn feed(&self, command: &mut Command) -> Result<(), DevError> {
        let mut file = self.file.try_clone().map_err(cannot_run)?;
        file.rewind().map_err(cannot_run)?;
        let Some(message) = finish(command.stdin(file), io::stderr()).await? else { return Ok(()) };
        let message = match message.strip_prefix(&cannot_import(Path::new("-"), "")) {
            Some(cause) => cannot_import(&self.path, cause),
            None => message,
        };
        Err(Error::Usage(message).into())
    }
}

/// Runs a command, and discards its output.
pub(super) async fn run(layout: &Layout, words: &[&str]) -> Result<(), DevError> {
    let mut command = writ(words)?;
    command.env("WRIT_CONTEXT_FILE", layout.context_file());
    let failure = finish(command.stdin(Stdio::null()).stdout(Stdio::null()), io::sink()).await?;
    failure.map_or(Ok(()), |message| Err(cannot_run(message)))
}

/// Returns a file that can be read twice. A pipe is copied, up to one byte past the limit.
fn open(path: &Path) -> io::Result<File> {
    let file = File::open(if path == Path::new("-") { Path::new("/dev/stdin") } else { path })?;
    if file.metadata()?.is_file() {
        return Ok(file);
    }
    let mut copy = tempfile::tempfile()?;
    io::copy(&mut file.take(DUMP_BYTES_MAX + 1), &mut copy).map(|_| copy)
}

fn writ(words: &[&str]) -> Result<Command, DevError> {
    let mut command = Command::new(std::env::current_exe().map_err(cannot_run)?);
    for name in CREDENTIAL_VARIABLES {
        command.env_remove(name);
    }
    // In its own group, the process does not get the terminal's Ctrl-C and so report a failure.
    command.args(words).stderr(Stdio::piped()).process_group(0).kill_on_drop(true);
    Ok(command)
}

/// Passes on the command's progress until it ends. Returns its error message, if it has one. An
/// exit code without a message is a result, such as an entity that was not imported.
async fn finish(
    command: &mut Command,
    mut progress: impl io::Write,
) -> Result<Option<String>, DevError> {
    let mut process = command.spawn().map_err(cannot_run)?;
    let mut lines = BufReader::new(process.stderr.take().expect("it is piped")).lines();
    let mut failure = None::<String>;
    while let Some(line) = lines.next_line().await.map_err(cannot_run)? {
        match (&mut failure, line.strip_prefix(ERROR_PREFIX)) {
            (Some(message), _) => *message += &format!("\n{line}"),
            (None, Some(message)) => failure = Some(message.to_owned()),
            (None, None) => drop(writeln!(progress, "{line}")),
        }
    }
    let status = process.wait().await.map_err(cannot_run)?;
    let results = [Exit::Ok, Exit::Error, Exit::NotPropagated].map(|it| Some(it.code().into()));
    if failure.is_none() && !results.contains(&status.code()) {
        return Err(cannot_run(status));
    }
    Ok(failure)
}

fn cannot_import(path: &Path, cause: impl std::fmt::Display) -> String {
    format!("cannot import `{}`: {cause}", path.display())
}

fn cannot_run(why: impl ToString) -> DevError {
    DevError::Refused { doing: "cannot run a command", why: why.to_string() }
}
