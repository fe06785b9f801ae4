//! Creates the users and policies that the checks ask about.

use std::ops::Range;

use tokio::task::JoinSet;

use crate::{aws::Aws, cluster::Cluster, error::Error, grpc::Grpc};

pub(super) const GROUPS: u64 = 5;
/// The policies of each group. AWS allows ten.
const POLICIES: usize = 10;
const STATEMENTS: usize = 10;
const CLIENTS: usize = 128;
const MAY_CHECK: &str = r#"{"Statement":{"Effect":"Allow","Action":"writ:Check","Resource":"*"}}"#;

/// Creates the groups with their policies. Returns the API key of a user with `writ:Check`.
pub(super) async fn create_policies(cluster: &Cluster) -> Result<String, Error> {
    let mut aws = Aws::connect(cluster.first(), &cluster.key).await?;
    for policy in 0..POLICIES {
        let made = format!("PolicyName=p{policy}&PolicyDocument={}", escape(&document(policy)));
        aws.call("CreatePolicy", &made).await?;
    }
    for number in 0..GROUPS {
        aws.call("CreateGroup", &format!("GroupName=group-{number}")).await?;
        for policy in 0..POLICIES {
            let arn = format!("arn:aws:iam::{}:policy/p{policy}", cluster.account_id);
            let attached = format!("GroupName=group-{number}&PolicyArn={}", escape(&arn));
            aws.call("AttachGroupPolicy", &attached).await?;
        }
    }
    aws.call("CreateUser", "UserName=service").await?;
    let policy = format!("UserName=service&PolicyName=check&PolicyDocument={}", escape(MAY_CHECK));
    aws.call("PutUserPolicy", &policy).await?;
    propagate(cluster).await?;
    Ok(cluster.operate(&["api-key", "create", "--user", "service"]).await?.trim().to_owned())
}

/// Creates users, each in one group, and waits until all nodes have them.
pub(super) async fn create_users(cluster: &Cluster, numbers: Range<u64>) -> Result<(), Error> {
    let mut tasks = JoinSet::new();
    for client in 0..CLIENTS {
        let mut aws = Aws::connect(cluster.first(), &cluster.key).await?;
        let own = numbers.clone().skip(client).step_by(CLIENTS);
        tasks.spawn(async move {
            for number in own {
                aws.call("CreateUser", &format!("UserName=user-{number}")).await?;
                let member = format!("GroupName=group-{}&UserName=user-{number}", number % GROUPS);
                aws.call("AddUserToGroup", &member).await?;
            }
            Ok(())
        });
    }
    tasks.join_all().await.into_iter().collect::<Result<(), Error>>()?;
    propagate(cluster).await
}

async fn propagate(cluster: &Cluster) -> Result<(), Error> {
    let mut grpc = Grpc::connect(cluster.first().grpc(), &cluster.ca_pem, &cluster.key).await?;
    grpc.wait(String::new()).await
}

/// Returns the bucket of each statement. The checks ask about the first.
pub(super) fn buckets() -> impl Iterator<Item = String> {
    let others = (1..POLICIES * STATEMENTS).map(|number| format!("other-{number}"));
    ["bucket".to_owned()].into_iter().chain(others)
}

fn document(policy: usize) -> String {
    let statement = |bucket| {
        format!(
            r#"{{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::{bucket}/*"}}"#
        )
    };
    let statements: Vec<_> =
        buckets().skip(policy * STATEMENTS).take(STATEMENTS).map(statement).collect();
    format!(r#"{{"Version":"2012-10-17","Statement":[{}]}}"#, statements.join(","))
}

/// As a form's value.
fn escape(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}
