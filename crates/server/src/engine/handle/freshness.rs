//! Applies the staleness bound and the serving lease to a read.
//!
//! **Invariants.** The clock is read for each request, so a process that resumes after a pause
//! refuses before its node task has run.

use node::Node;

use super::{Core, NoAnswer};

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
    /// When the node does not serve, or is a read replica that fails [`Self::check_freshness`].
    pub fn check_serving(&self, node: &Node) -> Result<(), NoAnswer> {
        if !node.serves() {
            return Err(NoAnswer::NotServing);
        }
        if node.needs_freshness_to_serve() {
            self.check_freshness(node)?;
        }
        Ok(())
    }
}
