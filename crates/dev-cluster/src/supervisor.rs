//! Owns a development cluster's processes, and carries out the orders of `writ dev`'s subcommands.
//!
//! **Invariants.** Changes run one at a time. A node that starts or resumes has the current faults
//! before it takes a transaction.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use model::AccountId;
use rustix::process::Signal;
use serde_json::{Value, json};
use server::{
    commands::dev_support::{
        Faults,
        orders::{self, Change, ClusterOrder},
        socket::{self, Reply, reply},
    },
    config::Role,
    runtime::random,
};
use tokio::{
    net::{TcpStream, UnixListener},
    sync::{Mutex, watch},
};

use super::{
    Account, ClusterArguments, DevError, Place, READY_WITHIN,
    child::{self, Child},
    cluster_calls,
    control::Error,
    demo,
    endpoint::Endpoints,
    layout::{Layout, account_json},
    nodes::{Nodes, State},
    operator_commands::Dump,
    stale::Observer,
};

const NO_OBSERVER: &str = "only `writ dev run` compares answers";

/// A result as text and as JSON.
pub(super) type Shown = (String, String);

pub(super) struct Supervisor {
    pub(super) nodes: Arc<Nodes>,
    /// Only a temporary cluster has one, because it needs the whole log.
    pub(super) observer: Option<Arc<Observer>>,
    processes: Mutex<Processes>,
    listener: UnixListener,
    endpoints: Endpoints,
}

#[derive(Default)]
struct Processes {
    /// In the order of the places.
    children: Vec<Child>,
    /// After `writ dev kill`, the cluster may have no process until `writ dev start`.
    awaits_start: bool,
}

impl Supervisor {
    /// Binds the socket and the endpoints. Their clients wait until [`Self::serve`].
    pub(super) async fn bind(
        layout: Layout,
        arguments: &ClusterArguments,
    ) -> Result<Self, DevError> {
        let listener =
            socket::bind(&socket::name(layout.directory())).map_err(DevError::Process)?;
        let nodes = Arc::new(Nodes { layout, state: watch::Sender::default() });
        let observer = nodes.layout.is_temporary().then(|| Observer::start(nodes.clone()));
        let route = arguments.route.unwrap_or_default();
        let endpoints = Endpoints::bind(&nodes, route, observer.as_ref()).await?;
        Ok(Self { nodes, observer, processes: Mutex::default(), listener, endpoints })
    }

    /// Starts the nodes, and then the lag.
    pub(super) async fn start(
        &self,
        arguments: &ClusterArguments,
        dumps: Vec<Dump>,
    ) -> Result<Account, DevError> {
        let (layout, mut processes) = (&self.nodes.layout, self.processes.lock().await);
        let account = super::start(layout, arguments, dumps, &mut processes.children).await?;
        let ids = layout.places().iter().map(|place| Ok(layout.home(place)?.node));
        let ids = ids.collect::<Result<_, DevError>>()?;
        let lag_ms = arguments.lag.unwrap_or_default().as_millis().try_into().unwrap_or(u64::MAX);
        let applied = async {
            self.nodes.ask_all::<()>(layout.places(), &orders::Order::AwaitStatic).await?;
            let set_lag = self.nodes.apply(|state| {
                (state.ids, state.faults.lag_ms) = (ids, lag_ms);
                state.faults.is_endless = arguments.has_endless_lag;
            });
            set_lag.await
        };
        let doing = "cannot set the lag";
        applied.await.map_err(|error| DevError::Refused { doing, why: error.to_string() })?;
        Ok(account)
    }

    /// Writes `dev.json`, and returns the text to show.
    pub(super) async fn publish(&self, account: &Account) -> Result<String, DevError> {
        let layout = &self.nodes.layout;
        let root_link = cluster_calls::root_link(layout, account).await?;
        layout.publish(account, &self.with_pids(<[u32]>::to_vec).await, root_link.as_deref())?;
        Ok(layout.greeting(account, root_link.as_deref()) + &demo::greeting(layout)?)
    }

    /// Passes the nodes' process ids to `read`. No node starts meanwhile.
    pub(super) async fn with_pids<T>(&self, read: impl FnOnce(&[u32]) -> T) -> T {
        let processes = self.processes.lock().await;
        read(&processes.children.iter().filter_map(Child::pid).collect::<Vec<_>>())
    }

    /// Serves orders and calls. Returns once all nodes have ended by themselves.
    pub(super) async fn serve(&self) {
        let watch = async {
            while self.note_ends(&mut *self.processes.lock().await) {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        };
        tokio::select! {
            () = watch => {}
            () = socket::serve(&self.listener, |order| self.obey(order)) => {}
            () = self.endpoints.serve() => {}
        }
    }

    pub(super) async fn stop(&self) {
        let mut children = std::mem::take(&mut self.processes.lock().await.children);
        if let Some(observer) = &self.observer {
            // The data is about to be deleted.
            futures_util::future::join_all(children.iter_mut().map(Child::kill)).await;
            observer.stop().await;
        }
        child::stop(children).await;
        self.nodes.layout.withdraw();
    }

    /// Records the nodes that are down. Returns false if the cluster is over.
    fn note_ends(&self, Processes { children, awaits_start }: &mut Processes) -> bool {
        let ended = (1..).zip(&mut *children).filter_map(|(n, child)| (!child.runs()).then_some(n));
        let down: BTreeSet<u32> = ended.collect();
        let goes_on = *awaits_start || down.len() < children.len() || self.observer.is_some();
        self.nodes.state.send_modify(|state| {
            state.paused.retain(|number| !down.contains(number));
            state.down = down;
        });
        goes_on
    }

    async fn obey(&self, order: ClusterOrder) -> Reply {
        let result = match order {
            ClusterOrder::Expedite(ids, target) => {
                let places = self.nodes.select(|state, place| ids.contains(&state.id(place)));
                let order = orders::Order::Expedite(target);
                return reply(self.nodes.ask_all::<()>(&places, &order).await.map(drop));
            }
            ClusterOrder::StartTiming => {
                self.nodes.start_timing(self.nodes.layout.places()).await;
                return Ok(Vec::new());
            }
            ClusterOrder::Mark(name) => {
                self.observer.as_ref().ok_or(NO_OBSERVER)?.mark(&name).await;
                Ok((String::new(), json!({ "status": "marked" })))
            }
            ClusterOrder::Change(change) => self.change(change).await,
            ClusterOrder::Report(account) => {
                let mut report = self.observer.as_ref().ok_or(NO_OBSERVER)?.report().await?;
                account.iter().for_each(|account| report.keep_account(account));
                Ok((report.to_string(), json!(report)))
            }
        };
        reply(result.map(|(text, json)| (text, json.to_string())))
    }

    async fn change(&self, change: Change) -> Result<(String, Value), Error> {
        let (nodes, mut processes) = (&self.nodes, self.processes.lock().await);
        self.note_ends(&mut processes);
        let of_node = |node: u32, status: &str, text: &str| {
            (format!("node {node} {text}\n"), json!({ "node": node, "status": status }))
        };
        // Without a hold, a release only delivers the delayed changes.
        let is_fault = !matches!(change, Change::Release) || nodes.faults().is_held;
        let shown = match change {
            Change::NewAccount => return self.new_account().await,
            Change::Cut(node) => {
                let place = nodes.place(node)?;
                self.require_managed(nodes.layout.places()).await?;
                nodes.apply(|state| state.faults.cut.extend([state.id(&place)])).await?;
                of_node(node, "cut", "is cut off from the other nodes")
            }
            Change::Heal => {
                nodes.apply(|state| state.faults.cut.clear()).await?;
                ("no node is cut off\n".to_owned(), json!({ "status": "healed" }))
            }
            Change::Hold => {
                self.require_managed(nodes.layout.places()).await?;
                nodes.apply(|state| state.faults.is_held = true).await?;
                ("changes stay at their node\n".to_owned(), json!({ "status": "held" }))
            }
            Change::Release => self.release().await?,
            Change::Kill(node) => {
                self.prepare(&mut processes, node).await?.1.kill().await;
                processes.awaits_start = true;
                of_node(node, "killed", "is down")
            }
            Change::Pause(node) => {
                let (place, child) = self.prepare(&mut processes, node).await?;
                self.pause(&place, child).await?;
                of_node(node, "paused", "is paused")
            }
            Change::Start(node) => {
                let (place, child) = self.prepare(&mut processes, node).await?;
                match self.start_node(&place, child).await? {
                    true => of_node(node, "running", "runs"),
                    false => {
                        nodes.state.send_if_modified(|state| state.starting.insert(node));
                        of_node(node, "starting", "runs, and serves once it can catch up")
                    }
                }
            }
        };
        self.note_ends(&mut processes);
        if let Some(observer) = &self.observer {
            observer.note_command(shown.0.trim_end(), is_fault);
        }
        Ok(shown)
    }

    /// Fails if a process that takes no orders has replaced one of these nodes.
    async fn require_managed(&self, places: &[Place]) -> Result<(), Error> {
        let is_down =
            |state: &State, it: &Place| state.down.contains(&it.number) && places.contains(it);
        for place in self.nodes.select(is_down) {
            if TcpStream::connect(self.nodes.layout.address(&place, 1)).await.is_ok() {
                return Err(Error::Unmanaged(place.number));
            }
        }
        Ok(())
    }

    /// Returns a node's process, once the observer has the transactions that only it may have.
    async fn prepare<'a>(
        &self,
        processes: &'a mut Processes,
        node: u32,
    ) -> Result<(Place, &'a mut Child), Error> {
        let place = self.nodes.place(node)?;
        self.require_managed(&[place]).await?;
        if let Some(observer) = &self.observer {
            observer.collect().await;
        }
        Ok((place, &mut processes.children[node as usize - 1]))
    }

    async fn pause(&self, place: &Place, child: &mut Child) -> Result<(), Error> {
        if !child.runs() {
            return Err(Error::Failed(format!("node {} is down: start it first", place.number)));
        }
        // After SIGCONT, the node reads its streams before it learns of a new hold or cut.
        let held = orders::Order::Apply(Faults { is_held: true, ..self.nodes.faults() });
        self.nodes.ask::<()>(place, &held).await?;
        self.nodes.state.send_modify(|state| state.paused.extend([place.number]));
        child.signal(Signal::STOP);
        Ok(())
    }

    /// Starts or resumes a node. Returns true if it serves.
    async fn start_node(&self, place: &Place, child: &mut Child) -> Result<bool, Error> {
        let (nodes, layout) = (&self.nodes, &self.nodes.layout);
        if child.runs() {
            child.signal(Signal::CONT);
        } else {
            *child = child::spawn(layout, place, None, nodes.faults())?;
            layout.publish_pid(place, child.pid())?;
            child.listens(layout, READY_WITHIN).await?;
        }
        nodes.apply(|state| state.paused.retain(|number| *number != place.number)).await?;
        let faults = nodes.faults();
        let others = nodes.select(|state, other| other != place && !state.is_linked(other));
        if faults.is_held || !faults.cut.is_empty() || !others.is_empty() {
            // The remaining faults may keep the node from serving.
            return Ok(child.ready(Duration::from_secs(5)).await.is_ok());
        }
        child.ready(READY_WITHIN).await?;
        Ok(true)
    }

    async fn release(&self) -> Result<(String, Value), Error> {
        let nodes = &self.nodes;
        nodes.apply(|state| state.faults.is_held = false).await?;
        nodes.catch_up(&nodes.select(State::is_linked), &self.linked_writers()).await?;
        let skipped = nodes.select(|state, place| !state.is_linked(place));
        let skipped: Vec<u32> = skipped.iter().map(|place| place.number).collect();
        let text = match skipped.is_empty() {
            true => "every node has caught up\n".to_owned(),
            false => {
                format!("the nodes have caught up, except {skipped:?}: cut off, paused or down\n")
            }
        };
        Ok((text, json!({ "status": "released", "skipped": skipped })))
    }

    async fn new_account(&self) -> Result<(String, Value), Error> {
        let (nodes, writers) = (&self.nodes, self.linked_writers());
        let Some(writer) = writers.first().filter(|_| !nodes.faults().is_held) else {
            return Err(Error::Failed(
                "a new account needs connected writers, and no hold".to_owned(),
            ));
        };
        let number = 100_000_000_000 + u64::from_le_bytes(random::bytes()) % 900_000_000_000;
        let id = AccountId::from_number(number).expect("it has twelve digits");
        let account = cluster_calls::create_account(&nodes.layout, writer, id).await?;
        let linked = nodes.select(State::is_linked);
        nodes.catch_up(&linked, &[*writer]).await?;
        nodes.ask_all::<()>(&linked, &orders::Order::AwaitAccount(number)).await?;
        Ok((format!("# account {id}\n{}", nodes.layout.exports(&account)), account_json(&account)))
    }

    fn linked_writers(&self) -> Vec<Place> {
        self.nodes.select(|state, place| place.role == Role::Writer && state.is_linked(place))
    }
}
