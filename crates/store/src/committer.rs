//! The thread that owns all writing.
//!
//! A commit goes into the journal, and once enough has gathered there, all of it into sled: what
//! sled fails to take whole is still in the journal then. The commit that fills the journal is
//! acknowledged before that; the next one waits.
//!
//! **Invariants.** A `Done` hears of success only after its batch is applied, synced and marked.
//! Every `Done` is called once, in the order of submission. After the first failure nothing is
//! acknowledged and nothing written, not even a high-water mark.
//!
//! **Must not know:** where the directory's files are, other than through its parts.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    sync::Arc,
    time::Instant,
};

use crate::{
    Committed, Done, Error,
    chores::{Chore, Chores},
    engine::{guarded, restrict},
    frame::State,
    journal::Journal,
    layers::Layers,
    manifest::{HighWater, Manifest, MarkFile, StoreIdentity},
    plan::Plan,
    queue::{Next, Submission},
    store::Shared,
};

/// What the thread owns.
pub(crate) struct Committer {
    shared: Arc<Shared>,
    dir: PathBuf,
    identity: StoreIdentity,
    journal: Journal,
    mark_file: MarkFile,
    state: State,
    chores: Chores,
}

impl Committer {
    pub(crate) fn new(
        shared: Arc<Shared>,
        dir: PathBuf,
        identity: StoreIdentity,
        journal: Journal,
        mark_file: MarkFile,
        state: State,
    ) -> Self {
        Self { shared, dir, identity, journal, mark_file, state, chores: Chores::default() }
    }

    /// Commits until the queue is closed and empty, or something fails, even by a bug here: nobody
    /// may wait for a thread that is gone.
    pub(crate) fn run(self) -> Result<(), Error> {
        let shared = Arc::clone(&self.shared);
        guarded("committing", || self.run_unguarded()).inspect_err(|error| {
            tracing::error!(
                error = error.with_causes(),
                "the store failed and accepts no more writes"
            );
            poison(&shared, error, Vec::new());
        })
    }

    fn run_unguarded(mut self) -> Result<(), Error> {
        loop {
            let idle_after =
                self.chores.due().map(|at| at.saturating_duration_since(Instant::now()));
            match self.shared.queue.next(idle_after) {
                Next::Closed => return self.close(),
                Next::Idle => {}
                Next::Commit(submissions) => self.commit_all(submissions)?,
            }
            if self.shared.with_layers(|layers| Ok(layers.are_full()))? {
                self.settle()?;
            }
            match self.chores.take(Instant::now()) {
                None => {}
                Some(Chore::SyncMark) => self.sync_mark()?,
                Some(Chore::Checkpoint) => self.write_checkpoint()?,
            }
        }
    }

    fn commit_all(&mut self, submissions: Vec<Submission>) -> Result<(), Error> {
        let (batches, dones): (Vec<_>, Vec<_>) =
            submissions.into_iter().map(|Submission { batch, done, .. }| (batch, done)).unzip();
        let committed = match self.commit(&batches) {
            Ok(committed) => committed,
            Err(error) => {
                poison(&self.shared, &error, dones);
                return Err(error);
            }
        };
        dones.into_iter().for_each(|done| call(done, Ok(committed)));
        Ok(())
    }

    fn commit(&mut self, batches: &[crate::Batch]) -> Result<Committed, Error> {
        let trim_upto_max = self.shared.with_snapshots(|snapshots| snapshots.in_all());
        let (entry, state) = self.shared.with_layers_changing(|layers| {
            let mut plan = Plan::new(&*layers, self.state.clone(), trim_upto_max);
            batches.iter().try_for_each(|batch| plan.add(batch))?;
            let (changes, state) = plan.finish()?;
            let entry = changes.to_bytes();
            layers.add(changes);
            Ok((entry, state))
        })?;
        self.journal.append(state.commit, &entry)?;
        self.mark_file.write(&HighWater::of(&state))?;
        self.state = state;
        self.chores.committed(Instant::now());
        self.shared.publish(&self.state);
        Ok(Committed { commit: self.state.commit, last_lsn: self.state.last_lsn })
    }

    /// Brings everything into sled, after which the journal begins again.
    fn settle(&mut self) -> Result<(), Error> {
        self.shared.with_layers(Layers::settle)?;
        self.shared.with_layers_changing(|layers| {
            layers.settled();
            Ok(())
        })?;
        self.journal.begin_again();
        Ok(())
    }

    fn sync_mark(&self) -> Result<(), Error> {
        self.mark_file.sync()?;
        // sled creates files at any time.
        restrict(&self.dir)
    }

    fn write_checkpoint(&mut self) -> Result<(), Error> {
        if !self.shared.with_layers(|layers| Ok(layers.are_settled()))? {
            self.settle()?;
        }
        let high_water = HighWater::of(&self.state);
        self.sync_mark()?;
        Manifest { identity: self.identity.clone(), high_water }.write(&self.dir)
    }

    fn close(mut self) -> Result<(), Error> {
        if self.chores.due().is_some() { self.write_checkpoint() } else { Ok(()) }
    }
}

/// Poisons the queue before anyone hears of it: whoever asks then sees it.
fn poison(shared: &Shared, error: &Error, dones: Vec<Done>) {
    let cause = Arc::new(error.clone());
    let waiting = shared.queue.poison(Arc::clone(&cause));
    let waiting = waiting.into_iter().map(|submission| submission.done);
    for done in dones.into_iter().chain(waiting) {
        call(done, Err(Error::Poisoned(Arc::clone(&cause))));
    }
}

/// A caller's panic must not keep the others from hearing what became of their writes.
fn call(done: Done, result: Result<Committed, Error>) {
    if catch_unwind(AssertUnwindSafe(|| done(result))).is_err() {
        tracing::error!("the receiver of a commit's outcome panicked");
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;
    use crate::{Op, Store, engine::Engine, layers::BYTES_MAX, records::Records as _};

    fn append(store: &Store, lsn: u64, bytes: usize) {
        let record = Op::Append(vec![(lsn, vec![lsn as u8; bytes].into())]);
        store.submit_and_wait(record).unwrap();
    }

    fn copy(from: &Path, to: &Path, names: impl Fn(&str) -> bool) {
        for entry in fs::read_dir(from).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            if names(&name) && from.join(&name).is_file() {
                fs::copy(from.join(&name), to.join(&name)).unwrap();
            }
        }
    }

    /// sled has what a commit changes up to some record when it fails, and the process ends.
    #[test]
    fn what_sled_took_half_of_is_made_whole() {
        for last_bytes in [10, BYTES_MAX + 1] {
            let (dir, before) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
            let identity = StoreIdentity { cluster_id: "test".into(), node_id: 1 };
            let store = Store::create(dir.path(), identity).unwrap();
            append(&store, 1, 10);
            store.close().unwrap();
            copy(dir.path(), before.path(), |_| true);
            let store = Store::open(dir.path()).unwrap();
            append(&store, 2, 10);
            store.submit_and_wait(Op::RaftMeta { name: "vote".into(), value: vec![7] }).unwrap();
            append(&store, 3, last_bytes);
            for steps in 0.. {
                let failed = tempfile::tempdir().unwrap();
                copy(before.path(), failed.path(), |_| true);
                copy(dir.path(), failed.path(), |name| ["JOURNAL", "MARK"].contains(&name));
                let engine = Engine::open(failed.path()).unwrap();
                let commit = engine.state().unwrap().unwrap().commit;
                let changes = Journal::read(failed.path(), commit).unwrap();
                let written = changes.steps().concat();
                if steps > written.len() {
                    break;
                }
                engine.write(&written[..steps]).unwrap();
                drop(engine);
                let store = Store::open(failed.path()).unwrap();
                let mut found = Vec::new();
                store.replay(|lsn, bytes| found.push((lsn, bytes.len()))).unwrap();
                assert_eq!(found, [(1, 10), (2, 10), (3, last_bytes)], "{steps}");
            }
        }
    }
}
