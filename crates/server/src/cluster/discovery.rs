//! Finds the cluster through its seeds, or decides that this node founds it.
//!
//! **Invariants.** Only the first seed in sorted order founds a cluster, and only after every seed
//! has proved that it is empty and has the same seed list. An unreachable seed may be a member, so
//! it blocks founding, as does a seed that the members of some cluster call. A node that has begun
//! to join never reports itself as empty again. A writer's proofs also need the key-encryption
//! key, so a replica's secret cannot add a writer.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use aws_lc_rs::hmac;
use model::Secret;
use rpc::{
    client::{ServerName, Target, Trust, connect},
    v1::discovery_client::DiscoveryClient,
};
use tokio::task::JoinSet;
use tonic::Status;
use wire::{Message as _, v1};

use crate::{crypto::kek::Keks, runtime::random};

/// The time limit for asking one seed, including DNS and the handshake.
const ASK_WITHIN: Duration = Duration::from_secs(6);

/// A running cluster calls the address of a missing member more often than this.
const CALLED_WITHIN: Duration = Duration::from_secs(15);
/// The cluster id in the certificate of an empty node.
pub(crate) const NO_CLUSTER: &str = "empty";

const WRONG_SECRET: &str = "the bootstrap secret or the key-encryption key differs";

/// This node's side of the discovery protocol.
pub struct Discovery {
    seeds: Vec<String>,
    instance: String,
    replica_key: hmac::Key,
    secret: Secret<Vec<u8>>,
    keks: Option<Arc<Keks>>,
    /// A writer with several KEKs cannot know which one the seeds have. It tries one per round.
    failed_rounds: AtomicUsize,
    state: Mutex<State>,
    /// The clusters whose calls do not block founding.
    pub(super) ignored_clusters: Vec<String>,
}

enum State {
    Empty,
    /// Empty, and a member of this cluster has called at this time.
    Called {
        cluster_id: String,
        at: Instant,
    },
    Joining,
    Member {
        ca_fingerprint: String,
    },
}

/// The next step of an empty node.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Found,
    Join {
        members: Vec<String>,
        ca_fingerprint: String,
    },
    /// Ask again, for this reason.
    Wait(String),
}

/// A seed's address, and its verified reply or the reason that there is none.
type Answer = (String, Result<v1::DiscoverReply, String>);

impl Discovery {
    pub(super) fn new(seeds: &[String], secret: &[u8], keks: Option<Arc<Keks>>) -> Self {
        let seeds: BTreeSet<_> = seeds.iter().map(|seed| seed.trim().to_lowercase()).collect();
        Self {
            seeds: seeds.into_iter().collect(),
            instance: random::uuid(),
            replica_key: hmac::Key::new(hmac::HMAC_SHA256, secret),
            secret: Secret::new(secret.to_vec()),
            keks,
            failed_rounds: AtomicUsize::new(0),
            state: Mutex::new(State::Empty),
            ignored_clusters: Vec::new(),
        }
    }

    /// Records that this node belongs to the cluster with this CA certificate (DER).
    pub fn set_member(&self, ca_certificate: &[u8]) {
        *self.state() =
            State::Member { ca_fingerprint: rpc::tls::certificate_hash(ca_certificate) };
    }

    /// Records that a caller has asked this node's address for a member of this cluster. The call
    /// is not authenticated, so it can only delay a founding.
    pub(crate) fn note_call(&self, cluster_id: &str) {
        let mut state = self.state();
        if matches!(*state, State::Empty | State::Called { .. })
            && !self.ignored_clusters.iter().any(|ignored| ignored == cluster_id)
        {
            *state = State::Called { cluster_id: cluster_id.to_owned(), at: Instant::now() };
        }
    }

    /// Answers another node's question.
    ///
    /// # Errors
    /// When the caller's proof is wrong, or this node cannot act as a seed.
    pub fn answer(&self, request: &v1::DiscoverRequest) -> Result<v1::DiscoverReply, Status> {
        let key =
            &self.callers_key(request.role(), &question_text(&request.nonce), &request.proof)?;
        let ca_fingerprint = match &*self.state() {
            State::Called { cluster_id, at } if at.elapsed() < CALLED_WITHIN => {
                return Err(Status::failed_precondition(format!(
                    "members of cluster {cluster_id} call it. To join them, add their writers to \
                     `bootstrap.seeds`. If their writers are lost, use `writ backup rebuild`. To \
                     found a new cluster, stop them or add that id to `bootstrap.ignore_clusters`"
                )));
            }
            State::Empty | State::Called { .. } => String::new(),
            State::Joining => return Err(Status::unavailable("the seed is joining a cluster")),
            State::Member { ca_fingerprint } => ca_fingerprint.clone(),
        };
        let (instance, seeds) = (self.instance.clone(), self.seeds.clone());
        let reply = v1::DiscoverReply { instance, ca_fingerprint, seeds, proof: Vec::new() };
        Ok(v1::DiscoverReply { proof: sign(key, &reply_text(request, &reply)), ..reply })
    }

    /// Verifies the proof of a node that joins without a token.
    ///
    /// # Errors
    /// When the proof is wrong for the requested role.
    pub fn verify_join(&self, request: &v1::JoinRequest) -> Result<(), Status> {
        self.callers_key(request.role(), &join_text(request), &request.bootstrap_proof).map(drop)
    }

    pub(super) fn sign_join(&self, request: &mut v1::JoinRequest) {
        request.bootstrap_proof = sign(&self.own_key().1, &join_text(request));
    }

    /// Asks every seed once, this node included.
    pub(super) async fn next_step(self: &Arc<Self>) -> Step {
        let mut asked = JoinSet::new();
        for seed in self.seeds.clone() {
            let this = Arc::clone(self);
            asked.spawn(async move {
                let reply = tokio::time::timeout(ASK_WITHIN, this.ask(&seed)).await;
                (seed, reply.unwrap_or_else(|_| Err("no answer in time".to_owned())))
            });
        }
        let mut answers = asked.join_all().await;
        answers.sort_by(|one, other| one.0.cmp(&other.0));
        let step = self.decide(&answers);
        match step {
            Step::Wait(_) => _ = self.failed_rounds.fetch_add(1, Ordering::Relaxed),
            Step::Join { .. } => *self.state() = State::Joining,
            // The caller may still find a reason against it.
            Step::Found => {}
        }
        step
    }

    async fn ask(&self, seed: &str) -> Result<v1::DiscoverReply, String> {
        let (trust, name) = (Trust::Unverified, ServerName::AnyNode);
        let target = Target { address: seed.to_owned(), trust, name, identity: None };
        let channel = connect(&target).await.map_err(|error| error.to_string())?;
        let request = self.question();
        let reply = DiscoveryClient::new(channel).discover(request.clone()).await;
        let reply = reply.and_then(|reply| self.verified(&request, reply.into_inner()));
        reply.map_err(|status| super::writer_client::reason(&status))
    }

    fn question(&self) -> v1::DiscoverRequest {
        let ((role, key), nonce) = (self.own_key(), random::bytes::<32>().to_vec());
        v1::DiscoverRequest { proof: sign(&key, &question_text(&nonce)), nonce, role: role.into() }
    }

    fn verified(
        &self,
        request: &v1::DiscoverRequest,
        reply: v1::DiscoverReply,
    ) -> Result<v1::DiscoverReply, Status> {
        verify(&self.own_key().1, &reply_text(request, &reply), &reply.proof).map(|()| reply)
    }

    fn decide(&self, answers: &[Answer]) -> Step {
        let (mut members, mut clusters) = (Vec::new(), BTreeSet::new());
        let (mut empty, mut obstacles) = (Vec::new(), Vec::new());
        for (seed, reply) in answers {
            match reply {
                Ok(reply) if !reply.ca_fingerprint.is_empty() => {
                    members.push(seed.clone());
                    clusters.insert(reply.ca_fingerprint.clone());
                }
                Ok(reply) if reply.seeds != self.seeds => {
                    obstacles.push(format!("{seed}: it has a different list of seeds"));
                }
                Ok(reply) if empty.contains(&&reply.instance) => {
                    obstacles.push(format!("{seed}: it is the same node as another seed"));
                }
                Ok(reply) => empty.push(&reply.instance),
                Err(why) => obstacles.push(format!("{seed}: {why}")),
            }
        }
        match clusters.pop_first() {
            Some(ca_fingerprint) if clusters.is_empty() => Step::Join { members, ca_fingerprint },
            Some(_) => Step::Wait(format!("{} belong to different clusters", members.join(", "))),
            None if !obstacles.is_empty() => Step::Wait(obstacles.join("; ")),
            None if empty.first() == Some(&&self.instance) => Step::Found,
            None => Step::Wait("the first seed has not founded the cluster yet".to_owned()),
        }
    }

    /// Returns this node's key-encryption keys, or `None` at a read replica.
    pub(crate) fn keks(&self) -> Option<Arc<Keks>> {
        self.keks.clone()
    }

    fn writer_keys(&self) -> Vec<hmac::Key> {
        let keks = self.keks.iter().flat_map(|keks| keks.for_joining());
        keks.map(|kek| kek.bootstrap_key(self.secret.expose())).collect()
    }

    fn own_key(&self) -> (v1::Role, hmac::Key) {
        let mut keys = self.writer_keys();
        match self.failed_rounds.load(Ordering::Relaxed).checked_rem(keys.len()) {
            Some(index) => (v1::Role::Writer, keys.swap_remove(index)),
            None => (v1::Role::Replica, self.replica_key.clone()),
        }
    }

    /// Verifies a caller's proof, and returns the key that made it.
    fn callers_key(&self, role: v1::Role, text: &[u8], proof: &[u8]) -> Result<hmac::Key, Status> {
        if self.keks.is_none() {
            return Err(Status::failed_precondition("a read replica cannot be a seed"));
        }
        let keys = if role == v1::Role::Replica {
            vec![self.replica_key.clone()]
        } else {
            self.writer_keys()
        };
        let key = keys.into_iter().find(|key| verify(key, text, proof).is_ok());
        key.ok_or_else(|| Status::permission_denied(WRONG_SECRET))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn question_text(nonce: &[u8]) -> Vec<u8> {
    [b"question", nonce].concat()
}

/// The request's proof has a fixed length and stands for its nonce.
fn reply_text(request: &v1::DiscoverRequest, reply: &v1::DiscoverReply) -> Vec<u8> {
    let reply = v1::DiscoverReply { proof: Vec::new(), ..reply.clone() };
    [b"reply".as_slice(), &request.proof, &reply.encode_to_vec()].concat()
}

/// INVARIANT: a field added later must be cleared here and in [`reply_text`], because an older
/// node drops it before it verifies the proof.
fn join_text(request: &v1::JoinRequest) -> Vec<u8> {
    let request = v1::JoinRequest { bootstrap_proof: Vec::new(), ..request.clone() };
    [b"join".as_slice(), &request.encode_to_vec()].concat()
}

fn sign(key: &hmac::Key, text: &[u8]) -> Vec<u8> {
    hmac::sign(key, text).as_ref().to_vec()
}

fn verify(key: &hmac::Key, text: &[u8], proof: &[u8]) -> Result<(), Status> {
    hmac::verify(key, text, proof).map_err(|_| Status::permission_denied(WRONG_SECRET))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crypto::{kek::Source, pki::KeyEncryptionKey};

    #[test]
    fn only_the_first_seed_founds_and_only_when_every_seed_is_empty() {
        let (a, b) = (writer(["a", "b"]), writer(["b", "a"]));
        assert_eq!(step(&a, [Some(&a), Some(&b)]), Step::Found);
        assert!(matches!(step(&b, [Some(&a), Some(&b)]), Step::Wait(_)));
        for second in [None, Some(&a), Some(&writer(["b", "c"]))] {
            assert!(matches!(step(&a, [Some(&a), second]), Step::Wait(_)));
        }
    }

    #[test]
    fn empty_node_joins_a_member_unless_the_seeds_disagree() {
        let [a, b, c] = [["a", "b"]; 3].map(writer);
        b.set_member(b"one");
        assert!(matches!(step(&a, [Some(&a), Some(&b)]), Step::Join { .. }));
        assert!(matches!(step(&c, [None, Some(&b)]), Step::Join { .. }));
        a.set_member(b"two");
        assert!(matches!(step(&c, [Some(&a), Some(&b)]), Step::Wait(_)));
    }

    #[test]
    fn replayed_or_changed_reply_is_refused() {
        let a = writer(["a", "b"]);
        let question = a.question();
        let reply = a.answer(&question).unwrap();
        assert!(a.verified(&a.question(), reply.clone()).is_err());
        let changed = v1::DiscoverReply { ca_fingerprint: "other".to_owned(), ..reply };
        assert!(a.verified(&question, changed).is_err());
    }

    #[test]
    fn secret_without_the_key_encryption_key_admits_replicas_only() {
        let admits = |secret: &[u8], role: v1::Role| {
            let mut request = v1::JoinRequest { role: role.into(), ..Default::default() };
            Discovery::new(&[], secret, None).sign_join(&mut request);
            writer(["a", "b"]).verify_join(&request).is_ok()
        };
        assert!(admits(b"secret", v1::Role::Replica));
        assert!(!admits(b"secret", v1::Role::Writer));
        assert!(!admits(b"other", v1::Role::Replica));
    }

    fn writer(seeds: [&str; 2]) -> Discovery {
        let keks = Keks::new(vec![KeyEncryptionKey::new([1; 32])], Source::File("kek".into()));
        Discovery::new(&seeds.map(str::to_owned), b"secret", Some(keks))
    }

    fn step(node: &Discovery, seeds: [Option<&Discovery>; 2]) -> Step {
        let question = node.question();
        let reply =
            |seed: &Discovery| node.verified(&question, seed.answer(&question).unwrap()).unwrap();
        node.decide(&seeds.map(|seed| (String::new(), seed.map(reply).ok_or_else(String::new))))
    }
}
