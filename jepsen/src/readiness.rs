//! Probes each node's `/readyz` as a load balancer does, and records each change of the answer.

use std::{convert::Infallible, time::Duration};

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    history::{Function, Host, READY, SILENT, Value},
    run::Run,
};

const PAUSE: Duration = Duration::from_millis(500);
const REPLY_WITHIN: Duration = Duration::from_secs(2);

pub(crate) async fn record(run: &Run<'_>) -> Infallible {
    join_all(run.plan.hosts().map(|host| watch(run, host))).await.remove(0)
}

async fn watch(run: &Run<'_>, host: Host) -> Infallible {
    let (mut known, mut confirmed) = (String::new(), Instant::now());
    loop {
        let sent = Instant::now();
        let text = probe(run, host).await;
        if text != known {
            known.clone_from(&text);
            let duration_ms = confirmed.elapsed().as_millis() as u64;
            let value = Value { nodes: vec![host], text, duration_ms, ..Value::default() };
            run.recorder.borrow_mut().nemesis(Function::Readiness, value);
        }
        confirmed = sent;
        sleep(PAUSE).await;
    }
}

async fn probe(run: &Run<'_>, host: Host) -> String {
    let Ok(Ok(reply)) = timeout(REPLY_WITHIN, run.cluster.ops(host, "/readyz")).await else {
        return SILENT.to_owned();
    };
    if reply.status.is_success() {
        return READY.to_owned();
    }
    let failed = reply.body.lines().filter_map(|line| line.strip_prefix("[-]")?.split(' ').next());
    failed.collect::<Vec<_>>().join(",")
}
