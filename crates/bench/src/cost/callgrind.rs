//! Runs one node under Callgrind, and controls its counters.

use std::path::PathBuf;

use crate::{cluster::Cluster, error::Error, process::run_tool};

const COMMAND: [&str; 7] = [
    "valgrind",
    "--tool=callgrind",
    "--fair-sched=yes",
    // The warm-up runs ten times faster without the counters.
    "--instr-atstart=no",
    // Valgrind hides the CPU's SHA instructions, so the node falls back to far longer code.
    // Counting stops inside that code, which also keeps it out of the callers' inclusive costs.
    "--toggle-collect=sha2::sha256::compress256",
    "--toggle-collect=ring_core_*_sha256_block_data_order_*",
    // INVARIANT: this follows the toggles, because each of them turns it off.
    "--collect-atstart=yes",
];
/// The same on every machine, because idle workers cost instructions.
const THREADS: usize = 2;

pub(super) struct Callgrind {
    /// The start of the names of its dumps and pipes.
    prefix: PathBuf,
}

impl Callgrind {
    /// Restarts a node under Callgrind.
    pub(super) async fn attach(cluster: &mut Cluster, node: usize) -> Result<Self, Error> {
        run_tool("valgrind", &["--version"]).await?;
        let this = Self { prefix: cluster.directory().join("callgrind") };
        let (file, pipes) = (this.flag("--callgrind-out-file"), this.flag("--vgdb-prefix"));
        cluster.restart_under(node, &[&COMMAND[..], &[&file, &pipes]].concat(), THREADS).await?;
        Ok(this)
    }

    pub(super) async fn instrument(&self) -> Result<(), Error> {
        self.send("instrumentation on").await
    }

    pub(super) async fn zero(&self) -> Result<(), Error> {
        self.send("zero").await
    }

    /// Returns the counters, in Callgrind's format.
    pub(super) async fn dump(self) -> Result<String, Error> {
        self.send("dump").await?;
        let text = std::fs::read_to_string(self.prefix.with_extension("1"));
        text.map_err(|error| Error::Io("read Callgrind's dump", error))
    }

    async fn send(&self, command: &str) -> Result<(), Error> {
        // The node's timers wake it, so `vgdb` needs no permission to interrupt it with ptrace.
        run_tool("vgdb", &[&self.flag("--vgdb-prefix"), "--max-invoke-ms=0", command]).await
    }

    fn flag(&self, name: &str) -> String {
        format!("{name}={}", self.prefix.display())
    }
}
