//! Runs a program that prints secrets: the key-encryption keys, or a bucket's credentials.
//!
//! **Invariants.** Its time and output are bounded. Nothing that it prints reaches a log or an
//! error.

use std::{
    io::{self, Read as _},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use cli_common::text_file;
use model::Secret;

pub(super) const FINISH_WITHIN: Duration = Duration::from_secs(10);
const OUTPUT_BYTES_MAX: usize = 16 << 10;
/// A background process can keep the output open after the command has exited. It may also be a
/// filter that still prints keys, so the output counts as complete only after this much silence.
const QUIET_FOR: Duration = Duration::from_millis(500);
const POLL_EVERY: Duration = Duration::from_millis(5);

/// Runs `line` without a shell, and returns its standard output.
pub(super) fn output(line: &str, limit: Duration) -> io::Result<Secret<String>> {
    output_of(line.split_whitespace(), limit)
}

/// As [`output`], for a program and its arguments.
pub(crate) fn output_of<'a>(
    mut words: impl Iterator<Item = &'a str>,
    limit: Duration,
) -> io::Result<Secret<String>> {
    let program = words.next().ok_or_else(|| io::Error::other("the command is empty"))?;
    let mut command = Command::new(program);
    command.args(words).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let failed = |error: io::Error| io::Error::other(format!("`{program}` failed: {error}"));
    let mut child = command.spawn().map_err(failed)?;
    let text = collect(&mut child, limit);
    let _already_ended = child.kill().and_then(|()| child.wait());
    text.map_err(failed)
}

fn collect(child: &mut Child, limit: Duration) -> io::Result<Secret<String>> {
    // The buffer never moves, so wiping it wipes the only copy.
    let mut bytes = Vec::with_capacity(2 * OUTPUT_BYTES_MAX);
    let result = read_until_exit(child, limit, &mut bytes);
    let text = text_file::decode(bytes).map(|(text, _)| Secret::new(text));
    result?;
    text.map_err(|error| io::Error::other(format!("in its output, {error}")))
}

fn read_until_exit(child: &mut Child, limit: Duration, bytes: &mut Vec<u8>) -> io::Result<()> {
    let stdout = child.stdout.take().expect("the caller piped it");
    rustix::io::ioctl_fionbio(&stdout, true)?;
    let mut stdout = stdout.take(OUTPUT_BYTES_MAX as u64 + 1);
    let (started, mut active) = (Instant::now(), Instant::now());
    loop {
        // The status comes first, so the read sees all output of a command that has exited.
        let (status, length) = (child.try_wait()?, bytes.len());
        let is_closed = match stdout.read_to_end(bytes) {
            Ok(_) => true,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => false,
            Err(error) => return Err(error),
        };
        if bytes.len() > OUTPUT_BYTES_MAX {
            return Err(io::Error::other(format!("it printed more than {OUTPUT_BYTES_MAX} bytes")));
        }
        if status.is_none() || bytes.len() > length || bytes.is_empty() {
            active = Instant::now();
        }
        match status {
            Some(status) if !status.success() => return Err(io::Error::other(status.to_string())),
            Some(_) if is_closed || active.elapsed() > QUIET_FOR => return Ok(()),
            _ if active.duration_since(started) > limit => {
                return Err(io::Error::other(format!("it did not finish within {limit:?}")));
            }
            _ => thread::sleep(POLL_EVERY),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_command_names_the_cause_but_not_its_arguments() {
        let error = |line, limit| output(line, limit).unwrap_err().to_string();
        assert_eq!(output("echo a  b", FINISH_WITHIN).unwrap().expose(), "a b\n");
        assert_eq!(error("false token", FINISH_WITHIN), "`false` failed: exit status: 1");
        assert_eq!(error("yes", FINISH_WITHIN), "`yes` failed: it printed more than 16384 bytes");
        assert_eq!(error("sleep 60", POLL_EVERY), "`sleep` failed: it did not finish within 5ms");
    }
}
