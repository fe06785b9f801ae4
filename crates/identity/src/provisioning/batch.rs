//! Collects the writes of a directory's call, which takes several IAM steps.

use model::Key;

use crate::{
    Ctx, Error, Merged, Outcome, Reply,
    call::{reliance, writes::Writes},
    directory::Subject,
    state::entity::Entity,
};

/// Collects the writes of several authorized steps into one transaction.
pub(super) struct Batch<'a> {
    pub(super) identity: &'a dyn Merged,
    pub(super) ctx: &'a Ctx<'a>,
    pub(super) writes: Writes,
    /// The actions that the caller needed.
    actions: Vec<&'static str>,
}

impl<'a> Batch<'a> {
    pub(super) fn new(identity: &'a dyn Merged, ctx: &'a Ctx<'a>) -> Self {
        Self { identity, ctx, writes: Writes::new(ctx.caller.account), actions: Vec::new() }
    }

    pub(super) fn demand(
        &mut self,
        action: &'static str,
        subject: Subject,
    ) -> Result<Entity, Error> {
        self.actions.push(action);
        subject.demand(self.identity, self.ctx, action)
    }

    /// Adds the outcome of an IAM command, and returns its reply.
    pub(super) fn add(&mut self, outcome: Outcome) -> Reply {
        let Outcome::Write { writes, reply } = outcome else {
            unreachable!("users and groups are in the data plane")
        };
        self.include(writes);
        reply
    }

    pub(super) fn include(&mut self, writes: Vec<crdt::Write>) {
        for crdt::Write { key, value } in writes {
            self.writes.put_bytes(&Key::from_bytes(&key).expect("a command encoded it"), value);
        }
    }

    pub(super) fn finish(self, reply: Reply) -> Result<Outcome, Error> {
        let mut writes = self.writes.finish();
        reliance::tell(self.identity, self.ctx, &self.actions, &mut writes)?;
        Ok(Outcome::Write { writes, reply })
    }
}
