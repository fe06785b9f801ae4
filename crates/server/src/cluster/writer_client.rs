//! What nodes ask of writers.
//!
//! **Invariants.** A connection that failed is made anew, and one to who is no writer any more is
//! dropped.
//!
//! **Must not know:** what is asked.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use crdt::NodeId;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use node::NodeState;
use rpc::{client, v1::peer_client::PeerClient};
use tokio::{task::JoinSet, time::timeout};
use tonic::{Response, Status, transport::Channel};

use crate::{cluster::Cluster, engine::handle::Stopping};

/// Longer than a round trip between most regions.
const HEDGE_AFTER: Duration = Duration::from_millis(250);

/// A node and its address.
pub type Writer = (NodeId, String);

/// Connections to writers.
#[derive(Debug, Default)]
pub struct WriterClient(Mutex<BTreeMap<Writer, Channel>>);

impl WriterClient {
    /// The answer of the first that gives one, the connected ones first; else what each of them
    /// said.
    ///
    /// # Errors
    /// When the node is stopping.
    pub async fn ask<T, F>(
        &self,
        cluster: &Cluster,
        question: impl Fn(PeerClient<Channel>) -> F,
    ) -> Result<Result<T, String>, Stopping>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let (_epoch, writers) = self.others(cluster)?;
        let mut failures = Vec::new();
        for (writer, _) in writers.into_iter().filter(|(_, state)| *state == NodeState::Active) {
            match self.ask_one(cluster, &writer, &question).await {
                Ok(answer) => return Ok(Ok(answer)),
                Err(failure) => failures.push(format!("node {}: {failure}", writer.0)),
            }
        }
        Ok(Err(failures.join("; ")))
    }

    /// Like [`Self::ask`], but a silent writer delays the next one only briefly. The question must
    /// be safe to ask of several writers at once.
    pub(crate) async fn ask_hedged<T, F>(
        &self,
        cluster: &Cluster,
        question: impl Fn(PeerClient<Channel>) -> F,
    ) -> Result<Result<T, String>, Stopping>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let ((_epoch, mut writers), question) = (self.others(cluster)?, &question);
        writers.retain(|(_, state)| *state == NodeState::Active);
        let mut attempts = Vec::new();
        for (writer, _) in writers {
            attempts.push(async move {
                let answer = self.ask_one(cluster, &writer, question).await;
                answer.map_err(|failure| format!("node {}: {failure}", writer.0))
            });
        }
        Ok(first_success(attempts).await.map_err(|failures| failures.join("; ")))
    }

    /// The answer of this one.
    ///
    /// # Errors
    /// Why it gives none.
    pub async fn ask_one<T, F>(
        &self,
        cluster: &Cluster,
        writer: &Writer,
        question: impl FnOnce(PeerClient<Channel>) -> F,
    ) -> Result<T, String>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let channel = self.channel(cluster, writer).map_err(|error| error.to_string())?;
        let answer = question(PeerClient::new(channel)).await;
        answer.map(Response::into_inner).map_err(|status| {
            self.channels().remove(writer);
            reason(&status)
        })
    }

    /// Returns a lazy connection to each other active writer, the connected writers first.
    pub(crate) fn active_channels(&self, cluster: &Cluster) -> Vec<(Writer, Channel)> {
        let (_epoch, writers) = self.others(cluster).unwrap_or_default();
        let active = writers.into_iter().filter(|(_, state)| *state == NodeState::Active);
        active
            .filter_map(|(writer, _)| Some((writer.clone(), self.channel(cluster, &writer).ok()?)))
            .collect()
    }

    /// Drops the connections to all others.
    pub fn keep(&self, is_kept: impl Fn(&Writer) -> bool) {
        self.channels().retain(|known, _| is_kept(known));
    }

    /// What each of the other writers answers, joining ones included, and the epoch of the roster
    /// that names them; else who gives no answer, and why.
    ///
    /// # Errors
    /// When the node is stopping.
    pub async fn ask_all<T, F>(
        &self,
        cluster: &Cluster,
        question: impl Fn(PeerClient<Channel>) -> F,
    ) -> Result<Result<(u64, Vec<T>), String>, Stopping>
    where
        T: Send + 'static,
        F: Future<Output = Result<Response<T>, Status>> + Send + 'static,
    {
        let (epoch, answers, failures) = self.ask_each(cluster, question).await?;
        Ok(if failures.is_empty() { Ok((epoch, answers)) } else { Err(failures.join("; ")) })
    }

    /// The same, with the answers that there are beside who gives none.
    ///
    /// # Errors
    /// When the node is stopping.
    pub async fn ask_each<T, F>(
        &self,
        cluster: &Cluster,
        question: impl Fn(PeerClient<Channel>) -> F,
    ) -> Result<(u64, Vec<T>, Vec<String>), Stopping>
    where
        T: Send + 'static,
        F: Future<Output = Result<Response<T>, Status>> + Send + 'static,
    {
        let (epoch, writers) = self.others(cluster)?;
        let mut asked = JoinSet::new();
        for (writer, _) in writers {
            let answer =
                self.channel(cluster, &writer).map(|channel| question(PeerClient::new(channel)));
            asked.spawn(async move {
                let answer = match answer {
                    Ok(answer) => answer.await.map_err(|status| reason(&status)),
                    Err(error) => Err(error.to_string()),
                };
                answer.map(Response::into_inner).map_err(|failure| (writer, failure))
            });
        }
        let (mut answers, mut failures) = (Vec::new(), Vec::new());
        for answer in asked.join_all().await {
            match answer {
                Ok(answer) => answers.push(answer),
                Err((writer, failure)) => {
                    self.channels().remove(&writer);
                    failures.push(format!("node {}: {failure}", writer.0));
                }
            }
        }
        Ok((epoch, answers, failures))
    }

    /// The other writers, connected ones first, and the epoch of the roster that names them.
    pub(super) fn others(
        &self,
        cluster: &Cluster,
    ) -> Result<(u64, Vec<(Writer, NodeState)>), Stopping> {
        let (epoch, writers) = cluster.core.peek(|node| {
            let others = node.other_writers().into_iter();
            let others =
                others.map(|entry| ((entry.node, entry.grpc_address.clone()), entry.state));
            (node.control().epoch(), others.collect::<Vec<_>>())
        })?;
        self.keep(|known| writers.iter().any(|(writer, _)| writer == known));
        Ok((epoch, writers))
    }

    fn channel(&self, cluster: &Cluster, writer: &Writer) -> Result<Channel, client::ConnectError> {
        if let Some(channel) = self.channels().get(writer) {
            return Ok(channel.clone());
        }
        let channel = client::connect_lazy(&cluster.target(writer.0, writer.1.clone()))?;
        self.channels().insert(writer.clone(), channel.clone());
        Ok(channel)
    }

    fn channels(&self) -> MutexGuard<'_, BTreeMap<Writer, Channel>> {
        // A panic under the lock leaves connections, at worst without one.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Starts the attempts in order, each when an earlier one has failed or [`HEDGE_AFTER`] has passed.
pub(crate) async fn first_success<T, E>(
    attempts: Vec<impl Future<Output = Result<T, E>>>,
) -> Result<T, Vec<E>> {
    let (mut waiting, mut running) = (attempts.into_iter(), FuturesUnordered::new());
    let mut failures = Vec::new();
    loop {
        running.extend(waiting.next());
        match timeout(HEDGE_AFTER, running.next()).await {
            Ok(Some(Ok(answer))) => return Ok(answer),
            Ok(Some(Err(failure))) => failures.push(failure),
            Ok(None) => return Err(failures),
            Err(_elapsed) => {}
        }
    }
}

/// Why there is no answer. A status can lack a message.
pub(super) fn reason(status: &Status) -> String {
    let message = status.message();
    if message.is_empty() { status.code().to_string() } else { message.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_silent_writer_does_not_hold_up_the_answer_of_the_next() {
        let attempt = |result: Option<Result<u8, u8>>| async move {
            let Some(result) = result else { return std::future::pending().await };
            result
        };
        let all = |results: &[_]| first_success(results.iter().copied().map(attempt).collect());
        assert_eq!(all(&[None, Some(Err(2)), Some(Ok(3)), Some(Ok(4))]).await, Ok(3));
        assert_eq!(all(&[Some(Err(1)), Some(Err(2))]).await, Err(vec![1, 2]));
    }
}
