//! The requests of each row. A refused call or a denied check ends the run.

use std::{ops::Range, time::Duration};

use clap::ValueEnum;
use futures_util::future::try_join_all;

use super::{Options, callgrind::Callgrind};
use crate::{
    Setting,
    aws::Aws,
    callers::{Caller, Callers, session_of},
    checks::{
        client::{Client, Load, Protocol, Target},
        data, realistic,
    },
    cluster::{Cluster, Shape},
    error::Error,
    grpc::Grpc,
    ops,
};

pub(super) const CONNECTIONS: u32 = 32;
const USERS: u64 = 64;
const WRITERS: usize = 3;
/// The node records the first use of a key or a service in the background.
const FIRST_USES_WITHIN: Duration = Duration::from_secs(2);
const SINGLE: Load = Load { protocol: Protocol::Http, clients: CONNECTIONS, batch: 1 };
const BATCH: Load = Load { protocol: Protocol::HttpBatch, batch: 64, ..SINGLE };

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Call {
    /// An HTTP check of a user with 100 statements.
    Check,
    /// An HTTP check of a request that a role session signed.
    CheckSession,
    /// One check in an HTTP batch of 64.
    CheckBatch,
    /// `GetUser`, by a user with one statement.
    GetUser,
    /// `TagUser`, by that user.
    TagUser,
    /// `TagUser`, by a user that also has nine managed policies.
    TagUserNine,
    /// `AssumeRole`, by a user with one statement.
    AssumeRole,
    /// A read replica receives and applies one `TagUser`.
    ReplicaApply,
    /// Another writer receives and applies one `TagUser`.
    WriterApply,
}

pub(super) struct Counted {
    /// In Callgrind's format.
    pub(super) dump: String,
    /// For one request, without Callgrind.
    pub(super) cpu_seconds: f64,
}

/// One connection, and the request that it repeats.
enum Sender {
    Check(Box<Client>),
    GetUser(Aws),
    TagUser(Aws),
    AssumeRole(Aws),
}

impl Call {
    pub(super) fn name(self) -> String {
        self.to_possible_value().expect("no variant is skipped").get_name().to_owned()
    }

    /// The calls in one request.
    pub(super) fn batch(self) -> u32 {
        if self == Self::CheckBatch { BATCH.batch } else { 1 }
    }

    /// Returns the cluster of the row, and the measured node's place in it.
    pub(super) fn shape(self) -> (Shape, usize) {
        let replicas = usize::from(self == Self::ReplicaApply);
        let last = WRITERS + replicas - 1;
        let shape = Shape { writers: WRITERS, replicas, ..Shape::ONE };
        (shape, if self.is_apply() { last } else { 0 })
    }

    fn is_apply(self) -> bool {
        matches!(self, Self::ReplicaApply | Self::WriterApply)
    }

    fn writes(self) -> bool {
        !matches!(self, Self::Check | Self::CheckSession | Self::CheckBatch | Self::GetUser)
    }

    /// Measures the warm cluster as it is, and then with one node under Callgrind.
    pub(super) async fn count(
        self,
        cluster: &mut Cluster,
        setting: &Setting,
        options: &Options,
    ) -> Result<Counted, Error> {
        let api_key = data::create_policies(cluster).await?;
        data::create_users(cluster, 0..USERS).await?;
        let callers =
            Callers::create(cluster, CONNECTIONS as usize, setting.policies.as_deref()).await?;
        let (mut sent, (_, measured)) = (0, self.shape());
        let mut send = async |cluster: &Cluster, senders: &mut [Sender], requests: u64| {
            sent += requests;
            send_all(senders, &cluster.account_id, sent - requests..sent).await?;
            if self.writes() { collected(cluster, measured).await } else { Ok(()) }
        };
        let connect = async |cluster: &Cluster| {
            self.connect(cluster, &callers, &Target::of(cluster, cluster.first(), &api_key)).await
        };
        let cpu = |cluster: &Cluster| {
            let nodes = cluster.nodes.iter().enumerate();
            let counted = nodes.filter(|(at, _)| !self.is_apply() || *at == measured);
            counted.map(|(_, node)| node.cpu_seconds()).sum::<Result<f64, Error>>()
        };
        let warm_up = options.warm_up.div_ceil(u64::from(self.batch()));

        send(cluster, &mut connect(cluster).await?, warm_up).await?;
        let before = cpu(cluster)?;
        send(cluster, &mut connect(cluster).await?, options.warm_up).await?;
        let cpu_seconds = (cpu(cluster)? - before) / options.warm_up as f64;

        let callgrind = Callgrind::attach(cluster, measured).await?;
        // After more calls, the node could compress a full audit file among the counted ones.
        send(cluster, &mut connect(cluster).await?, warm_up.div_ceil(4)).await?;
        tokio::time::sleep(FIRST_USES_WITHIN).await;
        collected(cluster, measured).await?;
        callgrind.instrument().await?;
        // Callgrind is slow while it translates the code, and the node may close idle connections.
        send(cluster, &mut connect(cluster).await?, u64::from(CONNECTIONS)).await?;
        let mut senders = connect(cluster).await?;
        send(cluster, &mut senders, u64::from(CONNECTIONS)).await?;
        callgrind.zero().await?;
        send(cluster, &mut senders, options.calls).await?;
        Ok(Counted { dump: callgrind.dump().await?, cpu_seconds })
    }

    async fn connect(
        self,
        cluster: &Cluster,
        callers: &Callers,
        target: &Target,
    ) -> Result<Vec<Sender>, Error> {
        let checks = async |load: Load, checks: Vec<_>| {
            let clients = load.prepare(target, &checks).clients().await?;
            Ok(clients.into_iter().map(Box::new).map(Sender::Check).collect())
        };
        let calls = async |caller, sender: fn(Aws) -> Sender| {
            let clients = (0..CONNECTIONS as usize).map(|at| callers.connect(cluster, caller, at));
            Ok(try_join_all(clients).await?.into_iter().map(sender).collect())
        };
        match self {
            Self::Check => checks(SINGLE, data::checks(&cluster.account_id, USERS)).await,
            Self::CheckBatch => checks(BATCH, data::checks(&cluster.account_id, USERS)).await,
            Self::CheckSession => {
                let sessions = callers.sessions.iter().enumerate();
                let signed = sessions.map(|(at, session)| realistic::by_session(at, 0, session));
                checks(SINGLE, signed.collect::<Result<_, _>>()?).await
            }
            Self::GetUser => calls(Caller::User, Sender::GetUser).await,
            Self::TagUser | Self::ReplicaApply | Self::WriterApply => {
                calls(Caller::User, Sender::TagUser).await
            }
            Self::TagUserNine => calls(Caller::Policies, Sender::TagUser).await,
            Self::AssumeRole => calls(Caller::User, Sender::AssumeRole).await,
        }
    }
}

async fn send_all(senders: &mut [Sender], account: &str, numbers: Range<u64>) -> Result<(), Error> {
    let (step, numbers) = (senders.len(), &numbers);
    let each = senders.iter_mut().enumerate().map(|(place, sender)| async move {
        for number in numbers.clone().skip(place).step_by(step) {
            sender.send(account, number).await?;
        }
        Ok(())
    });
    try_join_all(each).await.map(drop)
}

impl Sender {
    async fn send(&mut self, account: &str, number: u64) -> Result<(), Error> {
        let user = format!("UserName={}", data::names(number % USERS).0);
        match self {
            Self::Check(client) => client.call().await,
            Self::GetUser(iam) => iam.call("GetUser", &user).await.map(drop),
            Self::TagUser(iam) => {
                let tag = format!("{user}&Tags.member.1.Key=bench&Tags.member.1.Value={number}");
                iam.call("TagUser", &tag).await.map(drop)
            }
            Self::AssumeRole(sts) => {
                sts.assume_role(&session_of(account, "one", number)).await.map(drop)
            }
        }
    }
}

/// Waits until every node has applied and collected every write, because a write causes that work.
async fn collected(cluster: &Cluster, measured: usize) -> Result<(), Error> {
    // Each request to the measured node counts. It is never the second one, and is asked last.
    let mut second = Grpc::connect(cluster.nodes[1].grpc(), &cluster.ca_pem, &cluster.key).await?;
    second.wait(String::new()).await?;
    let (before, after) = cluster.nodes.split_at(measured + 1);
    for node in after.iter().chain(before) {
        ops::until(&node.ops(), "writ_transactions_unstable", |count| count < 1.0).await?;
    }
    Ok(())
}
