//! Runs the program that prints the key-encryption keys.
//!
//! **Invariants.** Its time and output are bounded. Nothing that it prints reaches a log or an
//! error.

use std::{
    io::{self, Read as _},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use model::Secret;

pub(super) const FINISH_WITHIN: Duration = Duration::from_secs(10);
const OUTPUT_BYTES_MAX: usize = 16 << 10;
const POLL_EVERY: Duration = Duration::from_millis(5);

/// Runs `line` without a shell, and returns its standard output.
pub(super) fn output(line: &str, limit: Duration) -> io::Result<Secret<String>> {
    let mut words = line.split_whitespace();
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
    let started = Instant::now();
    let pause = || {
        if started.elapsed() > limit {
            return Err(io::Error::other(format!("it did not finish within {limit:?}")));
        }
        thread::sleep(POLL_EVERY);
        Ok(())
    };
    let stdout = child.stdout.take().expect("the caller piped it");
    let reader = thread::Builder::new().spawn(move || {
        let mut text = String::with_capacity(OUTPUT_BYTES_MAX);
        stdout
            .take(OUTPUT_BYTES_MAX as u64 + 1)
            .read_to_string(&mut text)
            .map(|_| Secret::new(text))
    })?;
    while !reader.is_finished() {
        pause()?;
    }
    let text = reader.join().expect("reading does not panic")?;
    if text.expose().len() > OUTPUT_BYTES_MAX {
        return Err(io::Error::other(format!("it printed more than {OUTPUT_BYTES_MAX} bytes")));
    }
    loop {
        match child.try_wait()? {
            Some(status) if status.success() => return Ok(text),
            Some(status) => return Err(io::Error::other(status.to_string())),
            None => pause()?,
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
