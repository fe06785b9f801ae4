//! Decides whether the node may answer: its stall, its staleness bound and its serving lease.
//!
//! **Invariants.** The clock is read for each request, so a process that resumes after a pause
//! refuses before its node task has run.

use node::Node;

use super::{Core, NoAnswer, Vitals};

impl Core {
    /// Returns the staleness that a check reports, in milliseconds. Call it under the read lock.
    ///
    /// # Errors
    /// When the node is past `checks.max_staleness_ms` or has no serving lease.
    pub fn check_freshness(&self, node: &Node) -> Result<u64, NoAnswer> {
        Ok(node.check_freshness(self.now())?)
    }

    /// Checks that the node may authenticate and answer a client. Call it under the read lock.
    ///
    /// # Errors
    /// When the node is stalled, does not serve, or fails [`Node::check_fresh_to_serve`].
    pub fn check_serving(&self, node: &Node) -> Result<(), NoAnswer> {
        self.check_progress()?;
        if !node.serves() {
            node.control().check_floor()?;
            let is_unrecorded = !node.acts_as_node() && node.fenced().is_none();
            return Err(if is_unrecorded { NoAnswer::Unrecorded } else { NoAnswer::NotServing });
        }
        Ok(node.check_fresh_to_serve(self.now())?)
    }

    /// As [`Self::check_serving`]. It takes the read lock itself, unless the node is stalled.
    pub(crate) fn check_fit_for_calls(&self) -> Result<(), NoAnswer> {
        self.check_progress()?;
        self.peek(|node| self.check_serving(node))?
    }

    /// As [`Self::check_fit_for_calls`], for authorization checks.
    pub(crate) fn check_fit(&self) -> Result<(), NoAnswer> {
        self.check_fit_for_calls()?;
        self.peek(|node| self.check_freshness(node).map(drop))?
    }

    /// Records in the vitals whether the node's state lets it answer checks.
    pub(crate) fn note_fitness(&self) {
        let is_fit = self.peek(|node| node.serves() && self.check_freshness(node).is_ok());
        self.vitals().change(|rotation| rotation.is_unfit = is_fit != Ok(true));
    }

    pub(crate) fn vitals(&self) -> &Vitals {
        &self.shared.vitals
    }

    fn check_progress(&self) -> Result<(), NoAnswer> {
        self.vitals().rotation().stall.map_or(Ok(()), |stall| Err(stall.into()))
    }

    /// Holds an answer until `lsn` is durable, and returns the milliseconds that this took. It ends
    /// as soon as `may_answer` fails: a slow disk must not carry an answer past the end of a lease.
    pub(crate) async fn hold<T>(
        &self,
        lsn: u64,
        may_answer: impl Fn(&Self, &Node) -> Result<T, NoAnswer>,
    ) -> Result<u64, NoAnswer> {
        if self.is_durable(lsn) {
            return Ok(0);
        }
        // Boxed, so that the future of an answer that leaves at once stays small.
        Box::pin(async move {
            let (since, mut changes) = (self.now(), self.changes());
            let refused = async {
                loop {
                    self.peek(|node| may_answer(self, node).map(drop))??;
                    changes.changed().await?;
                }
            };
            tokio::select! {
                biased;
                refused = refused => refused,
                durable = self.durable(lsn) => Ok(durable.map(|()| self.now().since_ms(since))?),
            }
        })
        .await
    }
}
