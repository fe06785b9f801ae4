//! A client of another account that keeps more connections busy than a node has.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use anyhow::Result;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::{
    client::{Failure, Request, sigv4::AccessKey},
    cluster::ACCOUNT,
    history::{Function, Host, Value},
    run::Run,
    system::retry,
};

/// A listener takes 4,096.
const CONNECTIONS: usize = 4_400;
const SERVED_MIN: usize = 3_900;
/// A full listener closes a connection that has been idle for 10 seconds.
const CALL_EVERY: Duration = Duration::from_secs(7);
const BYSTANDER_CHECKS: usize = 20;
const ANSWER_WITHIN: Duration = Duration::from_secs(15);

/// Dropping it closes the connections.
pub(super) struct Greedy {
    _connections: JoinSet<()>,
    served: Arc<AtomicUsize>,
}

fn check(account: &str) -> serde_json::Value {
    let principal = format!("arn:aws:iam::{account}:user/absent");
    json!({"principal": principal, "action": "s3:GetObject", "resource": "*"})
}

impl Greedy {
    pub(super) async fn start(run: &Run<'_>, host: Host) -> Result<Self> {
        let create = async || {
            let account = fastrand::u64(200_000_000_000..1_000_000_000_000).to_string();
            Ok((run.cluster.create_account(host, &account).await?, account))
        };
        let (key, account) = retry("the greedy account", create).await?;
        let address = run.cluster.network.subnet.aws(host);
        let request: Arc<str> = signed(&key, address, &check(&account).to_string()).into();
        let (mut connections, served) = (JoinSet::new(), Arc::<AtomicUsize>::default());
        for number in 0..CONNECTIONS {
            let (request, served) = (request.clone(), served.clone());
            connections.spawn(async move {
                sleep(CALL_EVERY.mul_f64(number as f64 / CONNECTIONS as f64)).await;
                loop {
                    let _closed = keep_calling(address, &request, &served).await;
                    sleep(CALL_EVERY).await;
                }
            });
        }
        Ok(Self { _connections: connections, served })
    }

    /// Whether the client has nearly all of the listener's connections.
    pub(super) fn has_filled_listener(&self) -> bool {
        self.served.load(Ordering::Relaxed) >= SERVED_MIN
    }

    /// Records checks of the first account, each on a new connection, until one fails.
    pub(super) async fn check_beside(&self, run: &Run<'_>, host: Host) {
        let request = Request::json("/v1/check", &check(ACCOUNT));
        let perform = async |value: &mut Value| {
            let reply = timeout(ANSWER_WITHIN, run.cluster.send_anew(host, &request)).await;
            value.result = Some(reply.map_err(Failure::indeterminate)??.flag("allowed")?);
            Ok(())
        };
        for _ in 0..BYSTANDER_CHECKS {
            sleep(CALL_EVERY / 14).await;
            let value = Value { key: "absent".to_owned(), ..Value::default() };
            if run.record(host, Function::Check, value, &perform).await.is_err() {
                return;
            }
        }
    }
}

fn signed(key: &AccessKey, address: SocketAddr, body: &str) -> String {
    let (host, now) = (address.to_string(), time::OffsetDateTime::now_utc());
    let mut headers = key.sign("writ", &http::Method::POST, &host, "/v1/check", body, now);
    headers.retain(|(name, _)| *name != "host");
    headers.extend([("host", host), ("content-length", body.len().to_string())]);
    let lines = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n"));
    format!("POST /v1/check HTTP/1.1\r\n{}\r\n{body}", lines.collect::<String>())
}

async fn keep_calling(address: SocketAddr, request: &str, served: &AtomicUsize) -> Option<()> {
    let (mut stream, mut reply) = (TcpStream::connect(address).await.ok()?, [0; 2048]);
    for call in 0_u64.. {
        stream.write_all(request.as_bytes()).await.ok()?;
        let length = stream.read(&mut reply).await.ok()?;
        reply[..length].starts_with(b"HTTP/1.1 200").then_some(())?;
        served.fetch_add(usize::from(call == 0), Ordering::Relaxed);
        sleep(CALL_EVERY).await;
    }
    None
}
