//! Finds out that the node's task or a disk has stalled.
//!
//! **Invariants.** The watchdog has its own thread, and neither logs nor waits for the node. It
//! counts its own rounds instead of time, so a pause of the whole process or machine is no stall.

use std::{
    fs::File,
    io,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::{Path, PathBuf},
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    time::Duration,
};

use futures_util::future::{OptionFuture, join};

use super::{
    handle::Core,
    vitals::{Part, Pulse, Stall},
};
use crate::observability::metrics::StalledPart;

/// The rounds in which one operation must be seen again to count as a stall.
const ROUNDS: u64 = 10;
/// The test writes in one `health.stall_ms`. They find a hung disk before a client's write does.
const PROBES: u64 = 4;

/// Follows one [`Pulse`].
#[derive(Default)]
struct Watched {
    running: Option<u64>,
    rounds: u64,
}

/// Watches the node until the future is dropped. The watchdog's thread calls `on_hang` when the
/// node's task stalls, because no other task may be running then.
pub(crate) async fn watch(
    core: Core,
    data_dir: PathBuf,
    limit_ms: u64,
    on_hang: impl Fn(Stall) + Send + 'static,
) -> io::Result<()> {
    let probes = Arc::new([Pulse::default(), Pulse::default()]);
    let ((_alive, dropped), pulses) = (mpsc::channel::<()>(), probes.clone());
    std::thread::Builder::new().name("watchdog".to_owned()).spawn(move || {
        let (vitals, [disk, audit]) = (core.vitals(), &*pulses);
        let gauge = |part: Part| {
            let label = StalledPart { part: part.name() };
            (part, core.metrics().signals.stalled.get_or_create_owned(&label))
        };
        let gauges = [Part::Task, Part::Disk, Part::Audit].map(gauge);
        let mut watched = [
            (Part::Task, &vitals.turn),
            (Part::Disk, &vitals.append),
            (Part::Disk, disk),
            (Part::Audit, audit),
        ]
        .map(|(part, pulse)| (part, pulse, Watched::default()));
        let round = Duration::from_millis(limit_ms / ROUNDS);
        while dropped.recv_timeout(round) == Err(RecvTimeoutError::Timeout) {
            let stalled =
                watched.each_mut().map(|(part, pulse, it)| it.look(pulse).then_some(*part));
            for (part, gauge) in &gauges {
                gauge.set(stalled.contains(&Some(*part)).into());
            }
            let stall = stalled.into_iter().flatten().next().map(|part| Stall { part, limit_ms });
            let is_news = vitals.rotation().stall != stall;
            vitals.change(|rotation| rotation.stall = stall);
            stall.filter(|it| is_news && it.part == Part::Task).into_iter().for_each(&on_hang);
        }
    })?;
    let (every, audit_dir) = (Duration::from_millis(limit_ms / PROBES), data_dir.join("audit"));
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    let is_apart = audit_dir.exists() && device(&audit_dir) != device(&data_dir);
    let audit = is_apart.then(|| probe(audit_dir, &probes[1], every));
    join(probe(data_dir, &probes[0], every), OptionFuture::from(audit)).await;
    Ok(())
}

/// Syncs one byte of a file without a name, again and again. An error is an answer, and no stall.
async fn probe(directory: PathBuf, pulse: &Pulse, every: Duration) {
    let mut file = None::<File>;
    loop {
        tokio::time::sleep(every).await;
        let (directory, open) = (directory.clone(), file.take());
        let write = move || {
            let file = open.map_or_else(|| tempfile::tempfile_in(directory), Ok)?;
            file.write_all_at(&[0], 0).and_then(|()| file.sync_data()).map(|()| file)
        };
        pulse.begin();
        file = tokio::task::spawn_blocking(write).await.ok().and_then(Result::ok);
        pulse.end();
    }
}

impl Watched {
    /// Returns true if the same operation has been running for [`ROUNDS`] rounds.
    fn look(&mut self, pulse: &Pulse) -> bool {
        let running = pulse.running();
        let is_same = std::mem::replace(&mut self.running, running) == running;
        self.rounds = if is_same && running.is_some() { self.rounds + 1 } else { 0 };
        self.rounds >= ROUNDS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_operation_that_outlasts_all_rounds_is_a_stall() {
        let (pulse, mut watched) = (Pulse::default(), Watched::default());
        let mut stalls_in = |rounds| (0..rounds).filter(|_| watched.look(&pulse)).count();
        assert_eq!(stalls_in(30), 0, "no operation runs");
        for _ in 0..3 {
            pulse.begin();
            assert_eq!(stalls_in(ROUNDS), 0, "a slow disk still makes progress");
        }
        assert_eq!(stalls_in(2), 2);
        pulse.end();
        assert_eq!(stalls_in(30), 0);
    }
}
