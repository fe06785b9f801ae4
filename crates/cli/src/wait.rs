//! `writ wait`: until a change is where it should be, with live progress.
//!
//! **Invariants.** 0 only if every wait that was asked for ended with `propagated`; otherwise
//! whoever is missing is named, and why.
//!
//! **Must not know:** how progress is known.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    error::Error as _,
    fmt::Write as _,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use futures_util::future::join_all;
use rpc::json::to_value;
use rpc::v1::propagation_client::PropagationClient;
use serde_json::{Value, json};
use wire::v1::{
    NodeWait, Stage, WaitEvent, WaitOutcome, WaitRequest,
    survival::{Fate, fate::State},
    wait_event::Event,
    wait_outcome::Result as WaitResult,
};

use crate::{
    Environment, Exit, Output, arguments, duration,
    exit::{Error, cause, is_unavailable, none_answered},
    options::Format,
    session::{CALL_WITHIN, Connection, Prefer, Session, unthrottled},
};

/// The start of each line about a removed node that no lease stops.
const SERVING: &str = "may still serve";

/// The node chooses the default timeout by its profile's lease. This is that of the longest one.
const DEFAULT_WAIT_MAX: Duration = Duration::from_secs(63);
/// The most nodes at which the command waits at the same time.
const AT_ONCE_MAX: usize = 16;

/// The answers of one run, for `-o json`.
#[derive(Default)]
struct Answers {
    /// One for each writer that answered.
    outcomes: Vec<WaitOutcome>,
    /// The reason for each writer that did not.
    not_asked: Vec<String>,
}

pub(crate) async fn run(
    arguments: arguments::Wait,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let mut answers = Answers::default();
    if arguments.output == Format::Table {
        return ask(arguments, environment, &mut answers, output).await;
    }
    let mut without_text = Output { out: &mut std::io::sink(), progress: &mut *output.progress };
    let exit = ask(arguments, environment, &mut answers, &mut without_text).await?;
    let report = json!({
        "propagated": exit == Exit::Ok,
        "outcomes": Value::from_iter(answers.outcomes.iter().map(to_value)),
        "not_asked": answers.not_asked,
    });
    output.result(&format!("{report:#}\n")).map(|()| exit)
}

async fn ask(
    arguments: arguments::Wait,
    environment: &Environment,
    answers: &mut Answers,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let session = Session::new(environment)?;
    let message = WaitRequest {
        consistency_token: arguments.token.join(","),
        scope: arguments.scope.clone(),
        stage: stage(arguments.stage).into(),
        timeout_ms: arguments.timeout.map_or(0, duration::to_ms),
    };
    if !arguments.token.is_empty() {
        let connection = session.connect_any(&arguments.common, Prefer::Writers).await?;
        let outcome = wait(connection, &message, output).await?;
        answers.outcomes.push(outcome.clone());
        return conclude(&outcome, output);
    }
    let addresses = session.addresses(&arguments.common, Prefer::Writers);
    everything(&session, Unasked::new(addresses), &message, answers, output).await
}

/// Has each writer wait for what it has itself: together that is everything.
async fn everything(
    session: &Session,
    mut unasked: Unasked,
    message: &WaitRequest,
    answers: &mut Answers,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let mut uncovered = BTreeMap::new();
    let (mut failures, mut blocks) = (Vec::new(), BTreeMap::new());
    let mut message = message.clone();
    let mut replies = VecDeque::new();
    loop {
        if replies.is_empty() {
            let addresses = std::iter::from_fn(|| unasked.next()).take(AT_ONCE_MAX).collect();
            replies = wait_at_each(session, addresses, &message, output).await.into();
        }
        let Some((address, reply)) = replies.pop_front() else { break };
        // A writer that cannot be asked may have writes that no other node has.
        let reply = match reply {
            Ok(reply) => reply,
            Err(error) => {
                failures.push(error);
                continue;
            }
        };
        let outcome = match reply {
            Ok(outcome) => outcome,
            // A refusal by the first writer is the caller's fault. A status with a source is no
            // refusal: the connection broke.
            Err(Error::Refused(why))
                if is_unavailable(&why)
                    || why.source().is_some()
                    || !unasked.answered.is_empty() =>
            {
                failures.push(Error::Unreachable(format!("{address}: {}", why.message())));
                continue;
            }
            Err(Error::Unreachable(why)) => {
                failures.push(Error::Unreachable(format!("{address}: {why}")));
                continue;
            }
            Err(error) => return Err(error),
        };
        if outcome.result() == WaitResult::TimedOut {
            // The time is up, so the other writers only add the nodes that they miss.
            message.timeout_ms = 1;
        }
        unasked.hear(&outcome);
        uncovered.extend(uncovered_lines(&outcome));
        if outcome.result() != WaitResult::Propagated {
            blocks.insert(outcome.node, render(&outcome).0);
        }
        answers.outcomes.push(outcome);
    }
    output.result(&by_writer(&blocks, answers.outcomes.len()))?;
    if unasked.answered.is_empty() {
        return Err(none_answered(&failures));
    }
    let mut silent: Vec<String> = failures.iter().map(cause).collect();
    // A saved address may have outlived its node. It hides no write if every writer has answered.
    if !unasked.roster.is_empty() && unasked.writers().count() == 0 {
        silent.clear();
    }
    // Another node may have answered at a writer's address.
    if silent.is_empty() {
        silent.extend(unasked.writers().map(|(node, address)| format!("node {node} at {address}")));
    }
    for why in &silent {
        output.result(&format!("not asked what it has: {why}\n"))?;
    }
    if session.follows_roster() && !silent.is_empty() {
        output.progress("without --token, `writ wait` must reach every writer\n")?;
    }
    answers.not_asked = silent;
    if !(blocks.is_empty() && answers.not_asked.is_empty()) {
        return Ok(Exit::NotPropagated);
    }
    output.result(&format!("propagated\n{}", String::from_iter(uncovered.into_values())))?;
    Ok(Exit::Ok)
}

/// Returns each writer's result under its name, or once if all `asked` writers gave the same.
fn by_writer(blocks: &BTreeMap<u32, String>, asked: usize) -> String {
    let is_common = |text: &&String| blocks.values().filter(|it| it == text).count() == asked;
    let named =
        blocks.iter().map(|(node, text)| format!("{text}  for the writes of node {node}\n"));
    blocks.values().find(is_common).cloned().unwrap_or_else(|| named.collect())
}

/// Waits at all addresses at once, because each may need a whole lease to fence the same node. The
/// outer error of a result is a failure to connect.
async fn wait_at_each(
    session: &Session,
    addresses: Vec<String>,
    message: &WaitRequest,
    output: &mut Output<'_>,
) -> Vec<(String, Result<Result<WaitOutcome, Error>, Error>)> {
    let output = &Mutex::new(output);
    let show = |line: &str| output.lock().unwrap_or_else(PoisonError::into_inner).progress(line);
    let waits = addresses.into_iter().map(|address| async move {
        let reply = match session.connect(&address).await {
            Ok(connection) => Ok(follow(connection, message, show).await),
            Err(error) => Err(error),
        };
        (address, reply)
    });
    join_all(waits).await
}

/// Whom to ask: those that the caller named, then the writers that these know of besides. A context
/// file may be older than the roster.
#[derive(Default)]
struct Unasked {
    named: Vec<String>,
    /// The addresses of writers by their ids.
    roster: BTreeMap<u32, String>,
    tried: BTreeSet<String>,
    answered: BTreeSet<u32>,
}

impl Unasked {
    fn new(named: Vec<String>) -> Self {
        Self { named, ..Self::default() }
    }

    /// An address that was not tried.
    fn next(&mut self) -> Option<String> {
        let others = self.writers().map(|(_, address)| address);
        let is_new = |address: &&String| !self.tried.contains(*address);
        let address = self.named.iter().chain(others).find(is_new)?.clone();
        self.tried.insert(address.clone());
        Some(address)
    }

    fn hear(&mut self, outcome: &WaitOutcome) {
        self.answered.insert(outcome.node);
        let writers = outcome.writers.iter();
        self.roster.extend(writers.map(|writer| (writer.node, writer.grpc_address.clone())));
    }

    /// The writers that have not answered.
    fn writers(&self) -> impl Iterator<Item = (&u32, &String)> {
        self.roster.iter().filter(|(node, _)| !self.answered.contains(node))
    }
}

fn stage(stage: arguments::Stage) -> Stage {
    match stage {
        arguments::Stage::Received => Stage::Received,
        arguments::Stage::Durable => Stage::Durable,
        arguments::Stage::Visible => Stage::Visible,
        arguments::Stage::Confirmed => Stage::Confirmed,
        arguments::Stage::Stable => Stage::Stable,
        arguments::Stage::Archived => Stage::Archived,
    }
}

fn conclude(outcome: &WaitOutcome, output: &mut Output<'_>) -> Result<Exit, Error> {
    let (text, exit) = render(outcome);
    output.result(&text)?;
    Ok(exit)
}

/// One wait at one node.
pub(crate) async fn wait(
    connection: Connection,
    message: &WaitRequest,
    output: &mut Output<'_>,
) -> Result<WaitOutcome, Error> {
    follow(connection, message, |line| output.progress(line)).await
}

async fn follow(
    connection: Connection,
    message: &WaitRequest,
    mut show: impl FnMut(&str) -> Result<(), Error>,
) -> Result<WaitOutcome, Error> {
    let asked = Duration::from_millis(u64::from(message.timeout_ms));
    // The change that precedes a wait may have used up the caller's rate limit.
    let mut stream = unthrottled(|| {
        let mut client = PropagationClient::new(connection.clone());
        let mut request = tonic::Request::new(message.clone());
        request.set_timeout(asked + CALL_WITHIN);
        async move { client.wait_for_propagation(request).await }
    })
    .await?;
    // The node ends the wait itself; this ends it if the node does not.
    let within = if asked.is_zero() { DEFAULT_WAIT_MAX } else { asked } + CALL_WITHIN;
    let deadline = tokio::time::Instant::now() + within;
    let mut shown = Vec::new();
    loop {
        // The request's timeout covers only the start of the reply.
        let late = |_| Error::Unreachable("the node did not end the wait in time".to_owned());
        let event = tokio::time::timeout_at(deadline, stream.message()).await.map_err(late)?;
        let event = event.map_err(lost)?;
        let Some(WaitEvent { event }) = event else {
            return Err(Error::Unreachable("the node ended the wait without a result".to_owned()));
        };
        match event {
            Some(Event::Progress(progress)) if is_news(&progress.nodes, &shown) => {
                show(&progress_line(&progress.nodes))?;
                shown = progress.nodes;
            }
            Some(Event::Progress(_)) => (),
            Some(Event::Outcome(outcome)) => return Ok(outcome),
            // A newer node's event: what it means is not known, that it is not the end is.
            None => (),
        }
    }
}

fn lost(status: tonic::Status) -> Error {
    // A status with a cause is not the node's word: the connection broke.
    if is_unavailable(&status) || std::error::Error::source(&status).is_some() {
        return Error::Unreachable(format!("the wait was cut off: {}", status.message()));
    }
    Error::Refused(status)
}

/// Ignores the numbers in a reason, because a disconnection's duration grows with every event.
fn is_news(nodes: &[NodeWait], shown: &[NodeWait]) -> bool {
    let state = |it: &NodeWait| (it.node, it.reached, it.lag, it.why.replace(char::is_numeric, ""));
    nodes.iter().map(state).ne(shown.iter().map(state))
}

fn progress_line(nodes: &[NodeWait]) -> String {
    let reached = nodes.iter().filter(|node| node.reached).count();
    let missing: Vec<String> = nodes.iter().filter(|node| !node.reached).map(node_text).collect();
    format!("{reached} of {} nodes; {}\n", nodes.len(), missing.join("; "))
}

fn node_text(node: &NodeWait) -> String {
    format!("node {}: {}", node.node, node.why)
}

/// Returns a line for each fenced node, and for each removed one that may still serve.
fn uncovered_lines(outcome: &WaitOutcome) -> impl Iterator<Item = (u32, String)> {
    let kinds = [("fenced", &outcome.fenced), (SERVING, &outcome.may_still_serve)];
    kinds.into_iter().flat_map(|(kind, nodes)| {
        nodes.iter().map(move |node| (node.node, format!("{kind}: {}\n", node_text(node))))
    })
}

fn render(outcome: &WaitOutcome) -> (String, Exit) {
    let (text, exit) = render_result(outcome);
    (text + &remarks(outcome), exit)
}

/// Returns the lines about fenced and removed nodes, and about writes that are not in effect.
pub(crate) fn remarks(outcome: &WaitOutcome) -> String {
    let mut text: String = uncovered_lines(outcome).map(|(_, line)| line).collect();
    for fate in outcome.survival.iter().flat_map(|survival| &survival.fates) {
        let Fate { state: _, what, by } = fate;
        let word = match fate.state() {
            State::Contested => "contested",
            State::Superseded => "superseded",
            State::Unspecified => "not in effect",
        };
        writeln!(text, "{word}: {what}").expect("a String takes any text");
        for by in by {
            writeln!(text, "  {by}").expect("a String takes any text");
        }
    }
    text
}

fn render_result(outcome: &WaitOutcome) -> (String, Exit) {
    let heading = match outcome.result() {
        WaitResult::Propagated => return ("propagated\n".to_owned(), Exit::Ok),
        WaitResult::TimedOut if outcome.missing.is_empty() => {
            format!("timed out: {}", outcome.reason)
        }
        WaitResult::TimedOut => "timed out; missing:".to_owned(),
        WaitResult::Unsatisfiable => format!("cannot be: {}", outcome.reason),
        WaitResult::Unspecified => "the node gave no result".to_owned(),
    };
    let mut text = format!("{heading}\n");
    for node in &outcome.missing {
        writeln!(text, "  {}", node_text(node)).expect("a String takes any text");
    }
    (text, Exit::NotPropagated)
}

#[cfg(test)]
mod tests {
    use wire::v1::{Survival, wait_outcome::Writer};

    use super::*;

    #[test]
    fn each_stage_is_asked_for_by_its_own_name() {
        for asked in <arguments::Stage as clap::ValueEnum>::value_variants() {
            assert_eq!(format!("{:?}", stage(*asked)), format!("{asked:?}"));
        }
    }

    fn node(node: u32, reached: bool) -> NodeWait {
        let why = if reached { String::new() } else { "2 transactions behind".to_owned() };
        NodeWait { node, reached, lag: 0, why }
    }

    #[test]
    fn whoever_is_missing_is_named_with_the_reason() {
        let outcome = WaitOutcome {
            result: WaitResult::TimedOut.into(),
            missing: vec![node(3, false)],
            ..WaitOutcome::default()
        };
        let expected = "timed out; missing:\n  node 3: 2 transactions behind\n".to_owned();
        assert_eq!(render(&outcome), (expected, Exit::NotPropagated));
        let outcome = WaitOutcome {
            result: WaitResult::TimedOut.into(),
            missing: Vec::new(),
            reason: "names are not confirmed yet".to_owned(),
            ..WaitOutcome::default()
        };
        let expected = "timed out: names are not confirmed yet\n".to_owned();
        assert_eq!(render(&outcome), (expected, Exit::NotPropagated));
        let nodes = [node(1, true), node(3, false)];
        assert_eq!(progress_line(&nodes), "1 of 2 nodes; node 3: 2 transactions behind\n");
    }

    #[test]
    fn progress_is_not_repeated_when_only_time_passes() {
        let at = |lag, why: &str| [NodeWait { node: 3, reached: false, lag, why: why.to_owned() }];
        let shown = at(1, "not connected for 9 s");
        assert!(!is_news(&at(1, "not connected for 11 s"), &shown));
        assert!(is_news(&at(2, "not connected for 9 s"), &shown));
        assert!(is_news(&at(1, "joining"), &shown));
    }

    #[test]
    fn what_is_not_in_effect_is_told_with_who_says_otherwise() {
        let fate = Fate {
            state: State::Contested.into(),
            what: "user bob, inline policy `i`".to_owned(),
            by: vec!["DeleteUserPolicy by A at node 3: removed".to_owned()],
        };
        let outcome = WaitOutcome {
            result: WaitResult::Propagated.into(),
            survival: Some(Survival { fates: vec![fate] }),
            ..WaitOutcome::default()
        };
        let expected = "propagated\ncontested: user bob, inline policy `i`\n  DeleteUserPolicy by A \
                        at node 3: removed\n";
        assert_eq!(render(&outcome), (expected.to_owned(), Exit::Ok));
    }

    #[test]
    fn each_writer_that_anybody_knows_of_is_asked_once() {
        let writer = |node| Writer { node, grpc_address: format!("h:{node}") };
        let mut unasked = Unasked::new(vec!["proxy".to_owned()]);
        // Where it is asked, who answers there, and how many writers that one knows.
        for (address, node, known) in [("proxy", 1, 2), ("h:2", 2, 3), ("h:3", 9, 3)] {
            assert_eq!(unasked.next().as_deref(), Some(address));
            let writers = (1..=known).map(writer).collect();
            unasked.hear(&WaitOutcome { node, writers, ..WaitOutcome::default() });
        }
        assert_eq!(unasked.next(), None);
        assert!(unasked.writers().map(|(node, _)| *node).eq([3]));
    }

    #[test]
    fn only_propagated_ends_with_0() {
        let exit = |result: i32| render(&WaitOutcome { result, ..WaitOutcome::default() }).1.code();
        assert_eq!(exit(WaitResult::Propagated.into()), 0);
        for result in [0, WaitResult::TimedOut.into(), WaitResult::Unsatisfiable.into(), 99] {
            assert_eq!(exit(result), 3, "{result}");
        }
    }
}
