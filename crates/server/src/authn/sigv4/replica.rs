//! Finds signing keys at a read replica, which cannot decrypt secrets or session tokens.
//!
//! **Invariants.** The replica's own state decides whether a credential is usable. It calls a
//! writer only if it has no day key for the request.

use std::{sync::Arc, time::Duration};

use aws_api::sigv4::{AuthError, DayKeys, SignedRequest, SigningKey};
use identity::Caller;
use model::Secret;
use quick_cache::{Weighter, sync::Cache};
use tokio::{sync::Semaphore, time::timeout};
use tonic::{Request, Status};
use wire::{
    Message as _,
    transaction::encode_vector,
    v1::{self, derive_signing_key_reply::Verification},
};

use super::{
    CacheKey, Unauthenticated, credential_hash,
    day_keys::{self, DayKeyStore},
    refused_session, session_token,
};
use crate::{cluster::Cluster, runtime::clock};

/// The most concurrent calls to writers. Any client can cause one, with a forged session token.
const CALLS_MAX: usize = 64;
/// How long a writer may take to derive keys.
pub(super) const DERIVE_WITHIN: Duration = Duration::from_secs(3);
/// The memory for sessions.
const SESSION_BYTES_MAX: usize = 64 << 20;
/// The estimated size of a session, apart from its encoded claims.
const SESSION_BYTES: usize = 1024;
/// The estimated size of a session's keys for one scope.
const SCOPE_BYTES: usize = 200;

/// A session whose token a writer decrypted.
struct Session {
    claims: v1::SessionClaims,
    day_keys: DayKeys,
}

#[derive(Clone)]
struct SessionBytes;

impl Weighter<CacheKey, Arc<Session>> for SessionBytes {
    fn weight(&self, _: &CacheKey, session: &Arc<Session>) -> u64 {
        let scopes = SCOPE_BYTES * session.day_keys.scopes.len();
        (SESSION_BYTES + scopes + session.claims.encoded_len()) as u64
    }
}

/// Without a stored profile the default terms grant no key, but a writer of the previous release
/// sends every key.
pub(super) fn may_keep_keys(cluster: &Cluster) -> bool {
    cluster.rules().0.profile().is_some()
}

/// The key material that a replica has received from writers.
pub(super) struct ReplicaKeys {
    pub(super) day_keys: DayKeyStore,
    cluster: Arc<Cluster>,
    sessions: Cache<CacheKey, Arc<Session>, SessionBytes>,
    calls: Semaphore,
}

impl ReplicaKeys {
    pub(super) fn new(cluster: Arc<Cluster>) -> Self {
        let count = SESSION_BYTES_MAX / SESSION_BYTES;
        let sessions = Cache::with_weighter(count, SESSION_BYTES_MAX as u64, SessionBytes);
        Self {
            day_keys: DayKeyStore::default(),
            cluster,
            sessions,
            calls: Semaphore::new(CALLS_MAX),
        }
    }

    pub(super) fn forget_sessions(&self) {
        self.sessions.clear();
    }

    /// Returns the caller that the request claims to be, and the key that must have signed it.
    /// Without a key, a writer has verified the signature.
    pub(super) async fn find(
        &self,
        signed: &SignedRequest,
    ) -> Result<(Caller, Option<SigningKey>), Unauthenticated> {
        if signed.session_token().is_some() {
            return self.find_session(signed).await;
        }
        let key_id = signed.access_key_id();
        let found = self.cluster.core.peek(|node| identity::find_key(node.identity(), key_id))?;
        let caller = found.and_then(|found| found.caller()).ok_or(Unauthenticated::InvalidKey)?;
        match self.day_keys.signing_key(signed) {
            Some(key) => Ok((caller, Some(key))),
            None => Ok((caller, self.ask_writers(signed).await?.0)),
        }
    }

    async fn find_session(
        &self,
        signed: &SignedRequest,
    ) -> Result<(Caller, Option<SigningKey>), Unauthenticated> {
        let cache_key = credential_hash(signed, &[]);
        if let Some(session) = self.sessions.get(&cache_key) {
            let caller = self.session_caller(&session.claims)?;
            if let Some(key) = session.day_keys.signing_key(signed) {
                return Ok((caller, Some(key)));
            }
        }
        let (key, reply) = self.ask_writers(signed).await?;
        let claims = v1::SessionClaims::decode(reply.session.as_slice()).ok();
        let claims = claims.filter(|claims| claims.access_key_id == signed.access_key_id());
        let claims = claims.ok_or(Unauthenticated::InvalidKey)?;
        let caller = self.session_caller(&claims)?;
        if let Some(day_keys) = reply.day_keys.filter(|_| !reply.scopes.is_empty()) {
            let day_keys = day_keys::from_message(day_keys, day_keys::decode_scopes(reply.scopes));
            self.sessions.insert(cache_key, Arc::new(Session { claims, day_keys }));
        }
        Ok((caller, key))
    }

    fn session_caller(&self, claims: &v1::SessionClaims) -> Result<Caller, Unauthenticated> {
        let (core, now) = (&self.cluster.core, clock::wall());
        core.peek(|node| identity::session_caller(node.identity(), claims, now))?
            .map_err(refused_session)
    }

    /// Returns the signing key unless the writer verified the signature, and the rest of its reply.
    async fn ask_writers(
        &self,
        signed: &SignedRequest,
    ) -> Result<(Option<SigningKey>, v1::DeriveSigningKeyReply), Unauthenticated> {
        signed.check_time(clock::wall())?;
        let turn = timeout(DERIVE_WITHIN, self.calls.acquire()).await;
        let _turn = turn.map_err(|_| Unauthenticated::NoWriter("too many requests".to_owned()))?;
        let message = &v1::DeriveSigningKeyRequest {
            access_key_id: signed.access_key_id().to_owned(),
            session_token: session_token(signed).to_owned(),
            date: signed.day(),
            region: signed.scope().region.to_owned(),
            service: signed.scope().service.to_owned(),
            string_to_sign: signed.string_to_sign().to_owned(),
            signature: signed.signature().expose().clone(),
            seen: Some(self.cluster.core.peek(|node| encode_vector(node.vector()))?),
        };
        let reply = self.cluster.writers.ask_hedged(&self.cluster, |mut writer| async move {
            let mut request = Request::new(message.clone());
            let within = DERIVE_WITHIN.max(self.cluster.control.call_timeout());
            request.set_timeout(within);
            // The request's timeout starts only after the connection. Until then, a call waits
            // for one failed attempt to connect for each earlier call.
            let reply = timeout(2 * within, writer.derive_signing_key(request)).await;
            reply.map_err(|_| Status::deadline_exceeded("no connection or reply in time"))?
        });
        let mut reply = reply.await?.map_err(Unauthenticated::NoWriter)?;
        self.cluster.note_s3_keys(reply.s3_keys_shared);
        if let Some(key) = reply.signing_key.take().and_then(|key| key.try_into().ok()) {
            let key = SigningKey::from_bytes(Secret::new(key));
            if may_keep_keys(&self.cluster) {
                return Ok((Some(key), reply));
            }
            if !key.verifies(&message.string_to_sign, &message.signature) {
                return Err(AuthError::SignatureDoesNotMatch.into());
            }
            return Ok((None, v1::DeriveSigningKeyReply { day_keys: None, ..reply }));
        }
        Err(match reply.verification() {
            Verification::Valid => return Ok((None, reply)),
            Verification::WrongSignature => AuthError::SignatureDoesNotMatch.into(),
            _ if reply.expired => Unauthenticated::Expired,
            Verification::Unspecified | Verification::NoCredential => Unauthenticated::InvalidKey,
        })
    }
}
