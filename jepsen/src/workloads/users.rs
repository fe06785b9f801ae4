//! Workloads that create and read users. A user is an element of a replicated set.

use anyhow::{Result, ensure};
use futures_util::future::join_all;

use super::{Call, Workloads};
use crate::{
    cluster::Role,
    history::{Function, Host},
};

impl Workloads<'_> {
    /// Makes calls that need only one node, so that load continues during any partition.
    pub(super) async fn local_round(&self, host: Host) -> Result<()> {
        let run = self.run;
        if run.cluster.node(host).role == Role::Writer {
            let user = run.unique("local");
            Call::add(&user).send(run, host).await?;
            if fastrand::bool() {
                Call::on_user(Function::Remove, "DeleteUser", &user).send(run, host).await?;
            } else {
                self.last_added.replace(user);
            }
        }
        let read = Call::read(&self.last_added.borrow());
        read.send(run, host).await?;
        self.recheck(host).await
    }

    /// Creates a user with one of the waits, then looks for the user on every node.
    pub(super) async fn wait_round(&self) -> Result<()> {
        let (run, user) = (self.run, self.run.unique("wait"));
        let (writer, region) = (self.any_writer(), format!("region:n{}", self.any_host()));
        let prefixes = ["all", "all", "serving", "quorum", &region, "propagated", "latest"];
        let (add, mut read) = (Call::add(&user), Call::read(&user));
        match prefixes[fastrand::usize(..prefixes.len())] {
            "latest" => {
                add.send(run, writer).await?;
                read = read.prefix("latest");
            }
            "propagated" => {
                add.send(run, writer).await?;
                let found = read.clone().prefix("propagated").send(run, writer).await?;
                ensure!(found.is_true, "the user has not propagated");
            }
            scope if self.has_check_api && fastrand::u8(..3) == 0 => {
                let stage =
                    if scope == "quorum" && fastrand::bool() { "stable" } else { "visible" };
                let wait = Call::wait(&add.send(run, writer).await?, scope, stage);
                ensure!(wait.send(run, self.any_host()).await?.is_true, "the wait timed out");
            }
            scope => drop(add.prefix(scope).send(run, writer).await?),
        }
        let previous = self.last_awaited.replace(user);
        read.send_to_all(run).await?;
        Call::read(&previous).send(run, self.any_host()).await?;
        Ok(())
    }

    /// Moves a session from each writer to each other one. An effect overtakes its cause only on a
    /// few paths through a partial partition, and rounds with random writers often miss them.
    pub(super) async fn session_rounds_on_every_path(&self) {
        let writers = self.run.cluster.writers();
        let paths = writers.iter().flat_map(|from| writers.iter().map(move |to| (*from, *to)));
        let moves = paths.filter(|(from, to)| from != to);
        join_all(moves.map(|(from, to)| self.session_round(from, to))).await;
    }

    /// Moves a session between nodes. Readers without a token look for an effect without its cause.
    pub(super) async fn session_round(&self, from: Host, to: Host) -> Result<()> {
        let run = self.run;
        let cause = Call::add(&run.unique("cause")).send(run, from).await?;
        let effect = Call::add(&run.unique("effect")).after(&cause).send(run, to).await?;
        let observe = async |host| {
            if Call::read(&effect.key).send(run, host).await?.is_true {
                Call::read(&cause.key).send(run, host).await?;
            }
            anyhow::Ok(())
        };
        let migrate = async {
            let seen = Call::read(&effect.key).after(&effect).send(run, self.any_host()).await?;
            if seen.is_true {
                Call::read(&effect.key).after(&seen).send(run, self.any_host()).await?;
            }
            anyhow::Ok(())
        };
        let observers = join_all(run.cluster.hosts().into_iter().map(observe));
        let (observed, migrated) = tokio::join!(observers, migrate);
        observed.into_iter().chain([migrated]).collect()
    }

    /// Claims one name at two writers at once.
    pub(super) async fn name_round(&self) -> Result<()> {
        let name = self.run.unique("name");
        let claim = Call::on_user(Function::Claim, "CreateUser", &name).prefix("confirmed");
        let (one, other) = self.two_writers();
        let (one, other) = tokio::join!(claim.send(self.run, one), claim.send(self.run, other));
        one.or(other)?;
        self.final_calls.borrow_mut().push(Call::on_user(Function::FinalOwner, "GetUser", &name));
        Ok(())
    }
}
