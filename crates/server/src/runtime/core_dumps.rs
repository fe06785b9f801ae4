//! Keeps the process's memory, which holds keys, out of core dumps.

use std::{env, io};

use rustix::process::{DumpableBehavior, set_dumpable_behavior};

/// With the value `true`, the process can dump its core, and a debugger can attach to it.
const DEBUGGABLE: &str = "WRIT_DEBUGGABLE";

/// Turns core dumps off for this process, but not for the programs that it runs.
///
/// A limit of 0 on a core's size would not stop a dump to a pipe or a socket. The flag also closes
/// the memory and most of `/proc/PID` to the user's other processes.
///
/// # Errors
/// When a sandbox forbids the system call.
pub fn turn_off() -> io::Result<()> {
    if env::var_os(DEBUGGABLE).is_some_and(|value| value == "true") {
        return Ok(());
    }
    Ok(set_dumpable_behavior(DumpableBehavior::NotDumpable)?)
}
