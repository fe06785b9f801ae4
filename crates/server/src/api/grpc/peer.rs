//! `Peer`: what other nodes ask of a writer.
//!
//! **Invariants.** Only members get an answer. No secret access key leaves: a replica gets keys
//! derived for a limited range of days and services, and a session's claims without their secret.
//!
//! **Must not know:** who signed what.

use std::{ops::Range, sync::Arc, time::Duration};

use aws_api::sigv4::{Scope, SigningKey, is_service};
use crdt::NodeId;
use identity::{SessionError, credentials::key_feed};
use model::{AccountId, Secret};
use node::{Node, NodeState, Role, RosterEntry};
use rpc::{peer, v1::peer_server::Peer};
use tonic::{Request, Response, Status};
use wire::{
    Message as _, transaction,
    v1::{self, derive_signing_key_reply::Verification},
};

use super::{Guard, counted, status};
use crate::{
    authn::sigv4::{day_keys, is_near, key_limit::KeyLimit},
    cluster::{
        membership::{claim, drain},
        read_barrier,
    },
    engine::handle::Core,
    runtime::clock,
    usage::{
        key_uses::{self, KeyUses},
        region::is_region,
        service_uses,
    },
};

/// How long this node waits for what a replica has that asks for a signing key; less than that one
/// waits for the answer.
const CATCH_UP_WITHIN: Duration = Duration::from_secs(1);

/// The greatest recorded age of a use that a replica reports. Reports replace and evict earlier
/// ones, so an older date could make an active principal look unused.
const USE_AGE_MS_MAX: u64 = 86_400_000;

/// The service.
pub struct Peers {
    guard: Arc<Guard>,
    key_uses: Arc<KeyUses>,
    offline_hours: u64,
}

impl Peers {
    /// Returns the service. Replicas get day keys for `offline_hours` ahead.
    pub fn new(guard: Arc<Guard>, key_uses: Arc<KeyUses>, offline_hours: u64) -> Self {
        Self { guard, key_uses, offline_hours }
    }

    /// Whoever has a certificate of this cluster's CA may ask: it learns only of itself.
    async fn standing(
        &self,
        request: &Request<v1::StandingRequest>,
    ) -> Result<v1::StandingReply, Status> {
        let fingerprint = peer::fingerprint(request);
        let fingerprint = fingerprint
            .ok_or_else(|| Status::unauthenticated("this call needs a node's certificate"))?;
        let removed = self.guard.cluster.core.peek(|node| {
            // A node that is itself cut off from the others is not to be believed.
            let is_pruned = |id| node.control().is_removed(NodeId(id));
            node.serves()
                && (node.control().removed(fingerprint.as_str()).is_some()
                    || peer::certified_node(request).is_some_and(is_pruned))
        });
        let cluster = &self.guard.cluster;
        let mut reply = v1::StandingReply { removed: removed.map_err(status)?, has_rival: false };
        if let Some(member) = cluster.member(&fingerprint).map_err(status)? {
            let address = request.remote_addr().map_or_default(|it| it.ip().to_string());
            let found = claim::finds_rival(cluster, (member.node, address), *request.get_ref());
            reply.has_rival = found.await.map_err(status)?;
        }
        Ok(reply)
    }

    async fn derive(
        &self,
        request: &Request<v1::DeriveSigningKeyRequest>,
    ) -> Result<v1::DeriveSigningKeyReply, Status> {
        let limit = self.key_limit(request)?;
        let request = request.get_ref();
        let now = clock::wall();
        if !is_near(&request.date, now) && !day_keys::is_recent(&request.date, now) {
            return Err(Status::invalid_argument("`date` must be within the last 7 days"));
        }
        if !is_region(&request.region) {
            return Err(Status::invalid_argument("`region` is not a valid region"));
        }
        if !is_service(&request.service) {
            return Err(Status::invalid_argument("`service` is not a valid signing name"));
        }
        let cluster = &self.guard.cluster;
        let mut reply = derive_as_seen(&cluster.core, request, &limit, CATCH_UP_WITHIN).await?;
        reply.day_keys.take_if(|_| self.offline_hours == 0);
        reply.s3_keys_shared = cluster.shares_s3_keys();
        Ok(reply)
    }

    async fn day_keys(
        &self,
        request: &Request<v1::DeriveDayKeysRequest>,
    ) -> Result<v1::DeriveDayKeysReply, Status> {
        let v1::DeriveDayKeysRequest { access_key_ids: ids, first_day, seen, profile_epoch } =
            request.get_ref();
        let epoch = self.guard.cluster.rules().0.epoch();
        let limit = self.key_limit(request)?;
        if epoch < *profile_epoch {
            return Err(Status::unavailable("this writer has not received the profile yet"));
        }
        let Some(scopes) = limit.scopes() else {
            return Ok(v1::DeriveDayKeysReply::default());
        };
        if ids.len() > day_keys::BATCH_MAX {
            let limit = day_keys::BATCH_MAX;
            return Err(Status::invalid_argument(format!("at most {limit} `access_key_ids`")));
        }
        let core = &self.guard.cluster.core;
        let decrypt = |node: &Node| -> Vec<_> {
            let secret = |id: &str| key_feed::secret(node.identity(), node.keys(), id);
            let is_granted = |id: &&String| {
                let found = identity::find_key(node.identity(), id);
                found.is_some_and(|key| limit.grants_account(key.account))
            };
            ids.iter().filter(is_granted).filter_map(|id| Some((id, secret(id)?))).collect()
        };
        let (mut secrets, _token) = core.answer(decrypt).await.map_err(status)?;
        if secrets.len() < ids.len() {
            // Another writer may have created a key that has not arrived here yet.
            let seen = seen.as_ref().map(transaction::decode_vector).unwrap_or_default();
            core.covers(&seen, CATCH_UP_WITHIN).await.map_err(status)?;
            (secrets, _) = core.answer(decrypt).await.map_err(status)?;
        }
        let Range { start, end } = day_keys::granted_days(clock::wall(), self.offline_hours);
        let first_day = start.max(*first_day);
        let keys = secrets
            .iter()
            .map(|(id, secret)| day_keys::derive(id, secret, first_day..end, &scopes));
        Ok(v1::DeriveDayKeysReply {
            granted: Some(v1::Days { start, end }),
            keys: keys.collect(),
            s3_keys_shared: self.guard.cluster.shares_s3_keys(),
            scopes: day_keys::encode_scopes(&scopes),
        })
    }

    fn note_keys(
        &self,
        request: &Request<v1::NoteKeyUsesRequest>,
    ) -> Result<v1::NoteKeyUsesReply, Status> {
        self.check_member(request)?;
        let uses = key_uses::from_message(request.get_ref());
        let uses = uses.ok_or_else(|| Status::invalid_argument("the usage events are invalid"))?;
        self.key_uses.offer_all(uses).then_some(v1::NoteKeyUsesReply {}).ok_or_else(queue_full)
    }

    /// Takes what a read replica noticed. It is written down as what this node noticed itself.
    fn note(
        &self,
        request: &Request<v1::NoteServiceUsesRequest>,
    ) -> Result<v1::NoteServiceUsesReply, Status> {
        self.check_member(request)?;
        let uses = service_uses::from_message(request.get_ref());
        let mut uses =
            uses.ok_or_else(|| Status::invalid_argument("the usage events are invalid"))?;
        let oldest = model::Timestamp::from_ms(clock::wall().ms().saturating_sub(USE_AGE_MS_MAX));
        for (_, used) in &mut uses {
            used.at = used.at.max(oldest);
        }
        let is_queued = self.guard.service_uses.offer_all(uses);
        is_queued.then_some(v1::NoteServiceUsesReply {}).ok_or_else(queue_full)
    }

    fn latest(&self, request: &Request<v1::LatestRequest>) -> Result<v1::LatestReply, Status> {
        let (cluster, caller) = (&self.guard.cluster, self.check_member(request)?);
        // A restarted writer asks this first, and then waits for this node to dial it.
        let is_connected = || cluster.core.peek(|node| node.is_connected(caller.node));
        if caller.role == Role::Writer && is_connected() == Ok(false) {
            cluster.redial.notify_waiters();
        }
        cluster.core.peek(read_barrier::latest).map_err(status)?.map_err(Status::unavailable)
    }

    fn members(&self, request: &Request<v1::MembersRequest>) -> Result<v1::MembersReply, Status> {
        self.check_member(request)?;
        let members = self.guard.cluster.core.peek(|node| {
            // As in `standing`.
            node.serves().then(|| node.control().present().map(RosterEntry::to_message).collect())
        });
        let members = members.map_err(status)?;
        let members = members.ok_or_else(|| Status::unavailable("this node does not serve"))?;
        Ok(v1::MembersReply { members })
    }

    async fn leave(&self, request: &Request<v1::LeaveRequest>) -> Result<v1::LeaveReply, Status> {
        match self.check_member(request)?.role {
            Role::Writer => {}
            // What it is worth to who has stolen it is what it may read.
            Role::Replica => return Err(Status::permission_denied("only writers may ask this")),
        }
        let v1::LeaveRequest { epoch } = *request.get_ref();
        let durable = drain::leave(&self.guard.cluster, epoch).await.map_err(status)?;
        let durable = durable.map_err(Status::unavailable)?;
        Ok(v1::LeaveReply { durable: Some(transaction::encode_vector(&durable)) })
    }

    /// Returns the limit on the calling member's signing keys.
    fn key_limit<T>(&self, request: &Request<T>) -> Result<KeyLimit, Status> {
        self.check_member(request)?;
        let (cluster, rules) = (&self.guard.cluster, self.guard.cluster.rules());
        // A new writer replays Raft's log from the start, and may have reached an earlier profile.
        if rules.0.node(NodeId(cluster.local.node)).is_none() {
            return Err(Status::unavailable("this node has not received the membership yet"));
        }
        Ok(KeyLimit::of(&rules.0))
    }

    /// The member that asks.
    fn check_member<T>(&self, request: &Request<T>) -> Result<RosterEntry, Status> {
        member(&self.guard, request)
    }
}

/// Returns the calling node, if it is a member.
pub(super) fn member<T>(guard: &Guard, request: &Request<T>) -> Result<RosterEntry, Status> {
    let no_member = || Status::unauthenticated("this call needs a node's certificate");
    let fingerprint = peer::fingerprint(request).ok_or_else(no_member)?;
    let member = guard.cluster.member(&fingerprint).map_err(status)?;
    member.filter(|entry| entry.state != NodeState::Removed).ok_or_else(no_member)
}

fn queue_full() -> Status {
    Status::resource_exhausted("the usage queue is full")
}

/// Derives a signing key. That there is none is said only from a state that has all the asker has:
/// another writer may have made the credential a moment ago. Else the asker goes on to the next.
async fn derive_as_seen(
    core: &Core,
    request: &v1::DeriveSigningKeyRequest,
    limit: &KeyLimit,
    within: Duration,
) -> Result<v1::DeriveSigningKeyReply, Status> {
    let first = core.answer(|node| (derive(node, request, limit), is_hopeless(node, request)));
    let ((reply, is_hopeless), _token) = first.await.map_err(status)?;
    if reply.verification() != Verification::NoCredential || is_hopeless {
        return Ok(reply);
    }
    let seen = request.seen.as_ref().map(transaction::decode_vector).unwrap_or_default();
    core.covers(&seen, within).await.map_err(status)?;
    let (reply, _token) = core.answer(|node| derive(node, request, limit)).await.map_err(status)?;
    Ok(reply)
}

/// Whether a session token is forged or has expired: anybody can bring such a one to a replica, and
/// must not make it wait.
fn is_hopeless(node: &Node, request: &v1::DeriveSigningKeyRequest) -> bool {
    let (token, key_id) = (&request.session_token, &request.access_key_id);
    !token.is_empty() && identity::open_claims(node.keys(), token, key_id, clock::wall()).is_err()
}

/// Returns the signing key, or only a verdict on the signature if `limit` withholds the key.
fn derive(
    node: &Node,
    request: &v1::DeriveSigningKeyRequest,
    limit: &KeyLimit,
) -> v1::DeriveSigningKeyReply {
    let v1::DeriveSigningKeyRequest { access_key_id, date, region, service, .. } = request;
    let mut reply = v1::DeriveSigningKeyReply {
        service_refused: !limit.grants_scope(region, service),
        ..Default::default()
    };
    let Opened { account, secret, claims } = match open(node, request) {
        Ok(opened) => opened,
        Err(error) => {
            reply.set_verification(Verification::NoCredential);
            return v1::DeriveSigningKeyReply { expired: error == SessionError::Expired, ..reply };
        }
    };
    let key = SigningKey::derive(&secret, date, Scope { region, service });
    reply.service_refused |= !limit.grants_account(account);
    if !reply.service_refused {
        reply.signing_key = Some(key.bytes().expose().to_vec());
        if let Some((claims, scopes)) = claims.as_ref().zip(limit.scopes()) {
            let days = day_keys::session_days(claims);
            reply.day_keys = Some(day_keys::derive(access_key_id, &secret, days, &scopes));
            reply.scopes = day_keys::encode_scopes(&scopes);
        }
    } else if key.verifies(&request.string_to_sign, &request.signature) {
        reply.set_verification(Verification::Valid);
    } else {
        reply.set_verification(Verification::WrongSignature);
        return reply;
    }
    reply.session = claims.map(|claims| claims.encode_to_vec()).unwrap_or_default();
    reply
}

/// A usable credential.
struct Opened {
    account: AccountId,
    secret: Secret<String>,
    /// A session's claims, without its secret.
    claims: Option<v1::SessionClaims>,
}

fn open(node: &Node, request: &v1::DeriveSigningKeyRequest) -> Result<Opened, SessionError> {
    let (token, key_id) = (request.session_token.as_str(), request.access_key_id.as_str());
    let (identity, keys, now) = (node.identity(), node.keys(), clock::wall());
    if token.is_empty() {
        let found = identity::authenticate_key(identity, keys, key_id);
        let (caller, secret) = found.ok_or(SessionError::KeyGone)?;
        return Ok(Opened { account: caller.account, secret, claims: None });
    }
    let (caller, secret) = identity::open_session(identity, keys, token, key_id, now)?;
    let mut claims = identity::open_claims(keys, token, key_id, now)?;
    claims.secret_access_key = Vec::new();
    Ok(Opened { account: caller.account, secret, claims: Some(claims) })
}

#[tonic::async_trait]
impl Peer for Peers {
    async fn derive_signing_key(
        &self,
        request: Request<v1::DeriveSigningKeyRequest>,
    ) -> Result<Response<v1::DeriveSigningKeyReply>, Status> {
        counted(&self.guard, "DeriveSigningKey", self.derive(&request)).await
    }

    async fn derive_day_keys(
        &self,
        request: Request<v1::DeriveDayKeysRequest>,
    ) -> Result<Response<v1::DeriveDayKeysReply>, Status> {
        counted(&self.guard, "DeriveDayKeys", self.day_keys(&request)).await
    }

    async fn note_key_uses(
        &self,
        request: Request<v1::NoteKeyUsesRequest>,
    ) -> Result<Response<v1::NoteKeyUsesReply>, Status> {
        counted(&self.guard, "NoteKeyUses", async { self.note_keys(&request) }).await
    }

    async fn standing(
        &self,
        request: Request<v1::StandingRequest>,
    ) -> Result<Response<v1::StandingReply>, Status> {
        counted(&self.guard, "Standing", self.standing(&request)).await
    }

    async fn members(
        &self,
        request: Request<v1::MembersRequest>,
    ) -> Result<Response<v1::MembersReply>, Status> {
        counted(&self.guard, "Members", async { self.members(&request) }).await
    }

    async fn note_service_uses(
        &self,
        request: Request<v1::NoteServiceUsesRequest>,
    ) -> Result<Response<v1::NoteServiceUsesReply>, Status> {
        counted(&self.guard, "NoteServiceUses", async { self.note(&request) }).await
    }

    async fn latest(
        &self,
        request: Request<v1::LatestRequest>,
    ) -> Result<Response<v1::LatestReply>, Status> {
        counted(&self.guard, "Latest", async { self.latest(&request) }).await
    }

    async fn leave(
        &self,
        request: Request<v1::LeaveRequest>,
    ) -> Result<Response<v1::LeaveReply>, Status> {
        counted(&self.guard, "Leave", self.leave(&request)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster::read_barrier::latest,
        engine::handle::tests::{account, start},
    };

    #[tokio::test]
    async fn only_who_has_all_that_a_replica_has_tells_it_that_a_key_is_none() {
        let running = start().await;
        let made = running.core.root_key(account(), String::new()).await.unwrap().unwrap().reply;
        let check = async |key: &str, token: &str, seq| {
            let seen = [crdt::Dot::new(NodeId(1), seq)].into_iter().collect();
            let request = v1::DeriveSigningKeyRequest {
                access_key_id: key.to_owned(),
                session_token: token.to_owned(),
                seen: Some(transaction::encode_vector(&seen)),
                ..Default::default()
            };
            let limit = KeyLimit::of(&node::ControlState::default());
            let reply = derive_as_seen(&running.core, &request, &limit, Duration::ZERO).await;
            let has_key = |reply: v1::DeriveSigningKeyReply| {
                reply.verification() != Verification::NoCredential
            };
            reply.map(has_key).map_err(|status| status.code())
        };
        assert_eq!(check(made.id.as_str(), "", 2).await, Ok(true));
        assert_eq!(check("AKIAIOSFODNN7EXAMPLE", "", 1).await, Ok(false));
        assert_eq!(check("AKIAIOSFODNN7EXAMPLE", "", 2).await, Err(tonic::Code::Unavailable));
        assert_eq!(check("ASIAIOSFODNN7EXAMPLE", "forged", 2).await, Ok(false));
    }

    #[tokio::test]
    async fn a_writer_tells_the_latest_once_it_knows_the_roster() {
        let started = Node::new(NodeId(1), "c".to_owned(), Role::Writer);
        let why = "it has just started, and does not know the members yet";
        assert_eq!(latest(&started), Err(why));
        let running = start().await;
        running.core.until(|node| node.control().epoch() > 0).await.unwrap();
        assert_eq!(running.core.peek(|node| latest(node).unwrap().epoch).unwrap(), 1);
    }
}
