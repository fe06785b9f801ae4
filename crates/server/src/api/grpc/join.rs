//! `Join`: a node that has a one-time token or the bootstrap secret becomes a member.
//!
//! **Invariants.** Anybody may call, so a message has a deadline, and nothing is signed, opened or
//! proposed before the token is found good in the state at hand; a bad one costs a bounded wait and
//! is refused alike, and after the same time, whatever is wrong with it. A signing request is
//! checked before the token is spent. A token admits one node, of the role it was made for; that is
//! the control plane's to decide.
//!
//! **Must not know:** what the node does next.

use std::{sync::Arc, time::Duration};

use model::Timestamp;
use node::control::{ADDRESS_BYTES_MAX, REGION_BYTES_MAX, TokenHash};
use rpc::v1::join_server::{Join, JoinServer};
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tonic::{Request, Response, Status};
use wire::v1::{self, ControlRefusal, control_command::Command};

use super::{Guard, counted, discovery::not_configured, in_time::InTime, status, too_long};
use crate::{
    cluster::{
        bootstrap::writer_proof,
        certificates,
        control::{self, CommandError, Rules},
        discovery::Discovery,
        membership::replacement,
    },
    crypto::{
        kek::Keks,
        pki::{self, CERTIFICATE_REQUEST_BYTES_MAX},
    },
    runtime::{clock, random},
    service::admin::members::{self, TOKEN_PREFIX, token_hash},
};

/// The longest join token, in bytes: prefix, secret and fingerprint are 140.
const TOKEN_BYTES_MAX: usize = 256;
/// The lifetime of the token that the node creates for a bootstrap proof.
const OWN_TOKEN_VALID_MS: u64 = 60_000;
/// The longest message: every field at its limit, and some for their tags.
const MESSAGE_BYTES_MAX: usize = 8 << 10;
/// How long a message may take to arrive.
const MESSAGE_WITHIN: Duration = Duration::from_secs(5);
/// Messages of one address that are awaited at a time.
const AWAITED_MAX: usize = 16;
/// How long this node may lag behind whoever made a token.
const LAG_MAX: Duration = Duration::from_secs(4);
/// Calls that wait for their token to become known, at most.
const WAITING_MAX: usize = 64;
/// Nodes that are admitted at a time, at most; others with a good token wait.
const ADMITTING_MAX: usize = 4;

/// The service.
pub struct Joins {
    guard: Arc<Guard>,
    kek: Option<Arc<Keks>>,
    discovery: Option<Arc<Discovery>>,
    gate: Gate,
}

impl Joins {
    /// Returns the service.
    pub fn server(
        guard: Arc<Guard>,
        kek: Option<Arc<Keks>>,
        discovery: Option<Arc<Discovery>>,
    ) -> InTime<JoinServer<Self>> {
        server(Self { guard, kek, discovery, gate: Gate::new(LAG_MAX) }, MESSAGE_WITHIN)
    }

    async fn admit(&self, request: v1::JoinRequest) -> Result<v1::JoinReply, Status> {
        let role = check_bounds(&request)?;
        let kek = self.kek.as_ref().ok_or_else(admits_nobody)?;
        let ticket = self.ticket(&request, role).await?;
        let _permit = self.gate.pass(self.guard.cluster.control.watch(), &ticket).await?;
        self.check_writer_proof(&request, role)?;
        let v1::JoinRequest {
            region,
            grpc_address,
            aws_address,
            certificate_request,
            feature_level,
            ..
        } = request;
        let now = clock::wall();
        let state = &self.guard.cluster.rules().0;
        let authority = certificates::authority(state, kek).map_err(status)?;
        let cluster_id = &self.guard.cluster.local.cluster_id;
        let fingerprint = pki::request_fingerprint(&certificate_request)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let entry = v1::RosterEntry {
            role: role.to_message().into(),
            region,
            grpc_address,
            aws_address,
            certificate: fingerprint.as_str().to_owned(),
            feature_level,
            ..v1::RosterEntry::default()
        };
        let admission = members::record_join(&self.guard, &ticket.hash).await?;
        let (token_hash, entry) = (ticket.hash.to_vec(), Some(entry));
        let add = v1::AddNode { token_hash, entry, now_ms: now.ms(), admission };
        let added = control::propose(&self.guard.cluster.control, Command::AddNode(add)).await;
        let added = added.map_err(|error| add_status(&error))?;
        let added = added.ok_or_else(|| Status::internal("the cluster gave the node no number"))?;
        let lifetime_s = self.guard.cluster.certificate_lifetime_s;
        let terms =
            pki::Terms { role, lifetime_s, replica_names: &self.guard.cluster.replica_names };
        let certificate = authority.issue(&certificate_request, added.node, cluster_id, now, terms);
        let certificate = certificate.map_err(|error| Status::internal(error.to_string()))?;
        tracing::info!(node = added.node, region = added.region, "a node joins");
        let roster = self.guard.cluster.core.peek(|node| {
            let is_needed =
                |it: &&node::RosterEntry| it.role == node::Role::Writer || it.node.0 == added.node;
            let present = node.control().present().filter(is_needed);
            present.map(node::RosterEntry::to_message).collect()
        });
        Ok(v1::JoinReply {
            cluster_id: cluster_id.clone(),
            node: added.node,
            certificate,
            ca_certificate: authority.certificate().to_vec(),
            ca_history: state.ca_history().cloned(),
            roster: roster.map_err(status)?,
        })
    }

    /// Refuses a writer that has a token but no key-encryption key. The token stays unspent.
    fn check_writer_proof(
        &self,
        request: &v1::JoinRequest,
        role: node::Role,
    ) -> Result<(), Status> {
        let is_needed = role == node::Role::Writer && request.bootstrap_proof.is_empty();
        if is_needed && !self.kek.as_ref().is_some_and(|keks| writer_proof::is_valid(request, keks))
        {
            return Err(Status::permission_denied(
                "a writer needs the cluster's key-encryption key",
            ));
        }
        Ok(())
    }

    /// Returns the caller's token. For a valid bootstrap proof, the node creates a token itself.
    async fn ticket(&self, request: &v1::JoinRequest, role: node::Role) -> Result<Ticket, Status> {
        if request.bootstrap_proof.is_empty() {
            let secret = request.token.strip_prefix(TOKEN_PREFIX).unwrap_or(&request.token);
            let secret = secret.split('.').next().unwrap_or_default();
            return Ok(Ticket { hash: token_hash(secret), role });
        }
        self.discovery.as_ref().ok_or_else(not_configured)?.verify_join(request)?;
        let cluster = &self.guard.cluster;
        cluster.rules().0.check_floor().map_err(|cause| Status::unavailable(cause.to_string()))?;
        if !cluster.serves().map_err(status)? {
            return Err(Status::unavailable("this seed is not serving yet"));
        }
        let retired = replacement::retire_predecessor(cluster, &request.grpc_address, role).await;
        retired.map_err(Status::failed_precondition)?;
        let hash: TokenHash = random::bytes();
        let expires_ms = clock::wall().plus_ms(OWN_TOKEN_VALID_MS).ms();
        let create = v1::CreateJoinToken {
            authority: Vec::new(),
            hash: hash.to_vec(),
            role: request.role,
            expires_ms,
        };
        let created = control::propose(&cluster.control, Command::CreateJoinToken(create)).await;
        created.map(|_| Ticket { hash, role }).map_err(status)
    }
}

fn server<J: Join>(join: J, message_within: Duration) -> InTime<JoinServer<J>> {
    let server = JoinServer::new(join).max_decoding_message_size(MESSAGE_BYTES_MAX);
    InTime::new(server, message_within, AWAITED_MAX)
}

fn admits_nobody() -> Status {
    Status::failed_precondition("a read replica cannot add nodes: ask a writer")
}

/// The refusal of every bad token.
fn bad_token() -> Status {
    Status::permission_denied(
        "the join token is invalid: it is unknown, was used, has expired or is for another role",
    )
}

fn add_status(error: &CommandError) -> Status {
    match error {
        CommandError::Refused(
            ControlRefusal::TokenUnknown | ControlRefusal::TokenExpired | ControlRefusal::TokenRole,
        ) => bad_token(),
        CommandError::Refused(_) | CommandError::Unanswered(_) => status(error.clone()),
    }
}

/// Refuses what is over a limit, before anything is done with it; gives the role.
fn check_bounds(request: &v1::JoinRequest) -> Result<node::Role, Status> {
    let v1::JoinRequest {
        token,
        role: _,
        region,
        grpc_address,
        aws_address,
        certificate_request,
        feature_level: _,
        bootstrap_proof: _,
        writer_proofs: _,
    } = request;
    let bounds = [
        ("token", token.len(), TOKEN_BYTES_MAX),
        ("region", region.len(), REGION_BYTES_MAX),
        ("grpc_address", grpc_address.len(), ADDRESS_BYTES_MAX),
        ("aws_address", aws_address.len(), ADDRESS_BYTES_MAX),
        ("certificate_request", certificate_request.len(), CERTIFICATE_REQUEST_BYTES_MAX),
    ];
    if let Some((field, _, max)) = bounds.into_iter().find(|(_, bytes, max)| bytes > max) {
        return Err(Status::invalid_argument(too_long(field, max)));
    }
    if grpc_address.is_empty() {
        return Err(Status::invalid_argument("`grpc_address` is empty"));
    }
    let role = node::Role::from_message(request.role());
    role.ok_or_else(|| Status::invalid_argument("a role is writer or replica"))
}

/// What a caller shows.
struct Ticket {
    hash: TokenHash,
    role: node::Role,
}

impl Ticket {
    fn is_good(&self, rules: &Rules, now: Timestamp) -> bool {
        rules.0.admits(&self.hash, self.role, now)
    }
}

/// Lets callers with a good token in, a few at a time.
struct Gate {
    lag_max: Duration,
    waiting: Semaphore,
    admitting: Semaphore,
}

impl Gate {
    fn new(lag_max: Duration) -> Self {
        Self {
            lag_max,
            waiting: Semaphore::new(WAITING_MAX),
            admitting: Semaphore::new(ADMITTING_MAX),
        }
    }

    /// Waits until the token is known to be good. Who holds a good one never queues behind others
    /// who do not.
    async fn pass(
        &self,
        mut state: watch::Receiver<Arc<Rules>>,
        ticket: &Ticket,
    ) -> Result<SemaphorePermit<'_>, Status> {
        let good = ticket.is_good(&state.borrow_and_update(), clock::wall());
        if !good {
            let _waiting = self.waiting.try_acquire().map_err(|_| {
                Status::resource_exhausted("too many callers wait for their join token, try again")
            })?;
            let arrives = async {
                state.wait_for(|rules| ticket.is_good(rules, clock::wall())).await.map(drop)
            };
            match tokio::time::timeout(self.lag_max, arrives).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Err(Status::unavailable("the node is stopping")),
                Err(_) => return Err(bad_token()),
            }
        }
        let admitting = self.admitting.acquire().await;
        admitting.map_err(|_| Status::unavailable("the node is stopping"))
    }
}

#[tonic::async_trait]
impl Join for Joins {
    async fn join(
        &self,
        request: Request<v1::JoinRequest>,
    ) -> Result<Response<v1::JoinReply>, Status> {
        counted(&self.guard, "Join", self.admit(request.into_inner())).await
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::StreamBody;
    use hyper::body::Frame;
    use node::ControlState;
    use tonic::{Code, body::Body, codegen::Service as _};

    use super::*;

    /// Long enough for what is sent to arrive, short enough to be waited out.
    const LAG: Duration = Duration::from_millis(20);

    fn request() -> v1::JoinRequest {
        v1::JoinRequest {
            bootstrap_proof: Vec::new(),
            writer_proofs: Vec::new(),
            token: "t".repeat(TOKEN_BYTES_MAX),
            role: v1::Role::Replica.into(),
            region: "r".repeat(REGION_BYTES_MAX),
            grpc_address: "g".repeat(ADDRESS_BYTES_MAX),
            aws_address: "a".repeat(ADDRESS_BYTES_MAX),
            certificate_request: vec![0x30; CERTIFICATE_REQUEST_BYTES_MAX],
            feature_level: 1,
        }
    }

    #[test]
    fn every_field_has_a_limit() {
        let refused = |edit: &dyn Fn(&mut v1::JoinRequest)| {
            let mut request = request();
            edit(&mut request);
            let status = check_bounds(&request).unwrap_err();
            assert_eq!(status.code(), Code::InvalidArgument, "{status:?}");
        };
        assert_eq!(check_bounds(&request()).unwrap(), node::Role::Replica);
        assert!(wire::Message::encoded_len(&request()) <= MESSAGE_BYTES_MAX);
        refused(&|request| request.token.push('t'));
        refused(&|request| request.region.push('r'));
        refused(&|request| request.grpc_address.push('g'));
        refused(&|request| request.aws_address.push('a'));
        refused(&|request| request.certificate_request.push(0));
        refused(&|request| request.grpc_address.clear());
        refused(&|request| request.role = 0);
        refused(&|request| request.role = 99);
    }

    /// Is never reached.
    struct Nobody;

    #[tonic::async_trait]
    impl Join for Nobody {
        async fn join(
            &self,
            _: Request<v1::JoinRequest>,
        ) -> Result<Response<v1::JoinReply>, Status> {
            Err(Status::internal("there was a message"))
        }
    }

    /// Begins a call without a message; what comes of it tells how it is refused.
    fn call_without(server: &mut InTime<JoinServer<Nobody>>) -> impl Future<Output = Code> + use<> {
        type Frames = tokio_stream::Pending<Result<Frame<bytes::Bytes>, Status>>;
        let nothing: Frames = tokio_stream::pending();
        let request = http::Request::post("/writ.v1.Join/Join");
        let answer = server.call(request.body(Body::new(StreamBody::new(nothing))).unwrap());
        async {
            let answer = tokio::time::timeout(Duration::from_secs(10), answer).await;
            let response = answer.expect("it waits for ever").unwrap();
            Status::from_header_map(response.headers()).unwrap().code()
        }
    }

    #[tokio::test]
    async fn who_sends_no_message_is_refused_after_a_while() {
        assert_eq!(call_without(&mut server(Nobody, LAG)).await, Code::DeadlineExceeded);
    }

    #[tokio::test]
    async fn an_address_has_so_many_calls_without_a_message_and_no_more() {
        let mut server = server(Nobody, Duration::from_secs(60));
        let held: Vec<_> = (0..AWAITED_MAX).map(|_| call_without(&mut server)).collect();
        assert_eq!(call_without(&mut server).await, Code::Unavailable);
        drop(held);
        let again = tokio::time::timeout(LAG, call_without(&mut server)).await;
        assert!(again.is_err(), "it is awaited");
    }

    fn ticket(byte: u8, role: node::Role) -> Ticket {
        Ticket { hash: [byte; 32], role }
    }

    /// A state with these tokens of writers, by their hash's bytes and expiry.
    fn rules(tokens: &[(u8, u64)]) -> Arc<Rules> {
        let token = |(byte, expires_ms): &(u8, u64)| v1::CreateJoinToken {
            authority: Vec::new(),
            hash: vec![*byte; 32],
            role: v1::Role::Writer.into(),
            expires_ms: *expires_ms,
        };
        let state = v1::ControlState {
            join_tokens: tokens.iter().map(token).collect(),
            ..v1::ControlState::default()
        };
        Arc::new(Rules(ControlState::from_message(&state).unwrap()))
    }

    #[tokio::test]
    async fn bad_tokens_are_refused_alike_and_after_the_same_wait() {
        let gate = Gate::new(LAG);
        let (_state, watch) = watch::channel(rules(&[(1, 1), (2, u64::MAX)]));
        let bad = [
            ticket(1, node::Role::Writer),
            ticket(2, node::Role::Replica),
            ticket(3, node::Role::Writer),
        ];
        for ticket in bad {
            let started = tokio::time::Instant::now();
            let status = gate.pass(watch.clone(), &ticket).await.unwrap_err();
            assert_eq!(status.code(), Code::PermissionDenied);
            assert_eq!(status.message(), bad_token().message());
            assert!(started.elapsed() >= LAG);
        }
        assert!(gate.pass(watch, &ticket(2, node::Role::Writer)).await.is_ok());
    }

    #[tokio::test]
    async fn a_token_that_this_node_has_not_heard_of_yet_is_waited_for() {
        let gate = Gate::new(Duration::from_secs(60));
        let (state, watch) = watch::channel(rules(&[]));
        let ticket = ticket(1, node::Role::Writer);
        let (passed, ()) = tokio::join!(gate.pass(watch, &ticket), async {
            state.send_replace(rules(&[(2, u64::MAX)]));
            tokio::task::yield_now().await;
            state.send_replace(rules(&[(1, u64::MAX)]));
        });
        assert!(passed.is_ok());
    }

    #[tokio::test]
    async fn bad_tokens_wait_in_bounded_number_and_never_before_a_good_one() {
        let gate = Gate::new(LAG);
        let (_state, watch) = watch::channel(rules(&[(1, u64::MAX)]));
        let all = gate.waiting.acquire_many(u32::try_from(WAITING_MAX).unwrap()).await.unwrap();
        let status = gate.pass(watch.clone(), &ticket(2, node::Role::Writer)).await.unwrap_err();
        assert_eq!(status.code(), Code::ResourceExhausted);
        let good = ticket(1, node::Role::Writer);
        let mut admitted = Vec::new();
        for _ in 0..ADMITTING_MAX {
            admitted.push(gate.pass(watch.clone(), &good).await.unwrap());
        }
        assert_eq!(gate.admitting.available_permits(), 0);
        drop(all);
        let status = gate.pass(watch, &ticket(2, node::Role::Writer)).await.unwrap_err();
        assert_eq!(status.code(), Code::PermissionDenied);
        assert_eq!(gate.waiting.available_permits(), WAITING_MAX);
    }

    #[test]
    fn a_token_that_is_spent_meanwhile_is_refused_like_any_bad_one() {
        let refused = |refusal| add_status(&CommandError::Refused(refusal));
        for refusal in
            [ControlRefusal::TokenUnknown, ControlRefusal::TokenExpired, ControlRefusal::TokenRole]
        {
            assert_eq!(refused(refusal).message(), bad_token().message());
        }
        assert_eq!(refused(ControlRefusal::Malformed).code(), Code::FailedPrecondition);
    }
}
