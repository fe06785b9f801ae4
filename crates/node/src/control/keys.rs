//! The steps of a key rotation.
//!
//! **Invariants.** A key encrypts only after every writer has confirmed that it has the key, unless
//! it is a session key that revokes the earlier ones. A key leaves the ring only after every writer
//! has confirmed that it uses a newer one, or once it is revoked. One key-encryption key (KEK)
//! encrypts the whole ring and the CA's key. Key ids are never reused.

use crdt::{NodeId, VersionVector, dominates};
use wire::{
    transaction::decode_vector,
    v1::{self, ControlRefusal, KeyKind, change_keys::Step},
};

use super::{Applied, ControlState, NodeState, Role, done};

/// The most old session keys that may wait for their sessions to expire.
pub const OLD_SESSION_KEYS_MAX: usize = 64;
/// How long an unused session key stays: the longest session, plus an hour for clock skew.
pub const SESSION_KEY_KEPT_MS: u64 = 37 * 3_600_000;

/// [`v1::KeyRotation`] with all its parts present.
#[derive(Clone, Debug, PartialEq)]
pub struct Rotation {
    /// The keys of stored secrets.
    pub data: v1::KeyVersions,
    /// The keys of tokens.
    pub session: v1::KeyVersions,
    /// The key-encryption keys.
    pub kek: v1::KekVersions,
    /// The highest id that the ring has held.
    pub last_id: u32,
    revision: u64,
    reports: Vec<v1::KeyReport>,
    revoke_sessions_below: u32,
}

/// Returns the ids of the keys that may decrypt, in ascending order.
pub fn key_ids(versions: &v1::KeyVersions) -> impl Iterator<Item = u32> {
    versions.old.iter().map(|old| old.id).chain([versions.current]).chain(versions.next)
}

impl ControlState {
    /// Returns the state of all rotations. Before the first, one key serves data and sessions.
    pub fn rotation(&self) -> Rotation {
        let v1::KeyRotation {
            revision,
            last_id,
            data,
            session,
            kek,
            reports,
            revoke_sessions_below,
        } = self.key_rotation.clone().unwrap_or_default();
        let first = || v1::KeyVersions { current: self.key_ring.current, ..Default::default() };
        Rotation {
            data: data.unwrap_or_else(first),
            session: session.unwrap_or_else(first),
            kek: kek.unwrap_or_default(),
            last_id: last_id.max(self.key_ring.current),
            revision,
            reports,
            revoke_sessions_below,
        }
    }

    /// Returns the revision that the writers must confirm. Removing a writer raises it, because
    /// the others may have received that writer's transactions since their last reports.
    pub fn key_revision(&self) -> u64 {
        let removed = self.roster.values().filter(|entry| entry.state == NodeState::Removed);
        let removed = removed.filter(|entry| entry.role == Role::Writer).count() as u64;
        self.key_rotation.as_ref().map_or(0, |rotation| rotation.revision + removed)
    }

    /// Returns a writer's confirmation of the current revision.
    pub fn key_report(&self, node: NodeId) -> Option<&v1::KeyReport> {
        let mut reports = self.key_rotation.as_ref()?.reports.iter();
        reports.find(|report| report.node == node.0 && report.revision == self.key_revision())
    }

    /// Returns the writers that have not confirmed the current revision.
    pub fn unconfirmed_writers(&self) -> Vec<u32> {
        self.writers_without(|_| true)
    }

    /// Returns the writers that have not confirmed that they have the next KEK.
    pub fn writers_without_next_kek(&self) -> Vec<u32> {
        self.writers_without(|report| report.has_next_kek)
    }

    /// Returns true if `applied` covers every transaction that encrypted a secret with an old key.
    pub fn covers_old_key_writes(&self, applied: &VersionVector) -> bool {
        let is_covered = |written| dominates(applied, &decode_vector(written));
        self.writers_without(|report| report.written.as_ref().is_some_and(is_covered)).is_empty()
    }

    /// Returns how often the KEK has been replaced.
    pub fn kek_generation(&self) -> u32 {
        u32::try_from(self.rotation().kek.replaced.len()).unwrap_or(u32::MAX)
    }

    /// Returns true if no earlier KEK has encrypted this CA key. The `data_key` of a CA key is the
    /// generation of the first KEK that encrypted it.
    pub fn is_under_current_kek(&self, ca_key: &v1::Sealed) -> bool {
        ca_key.data_key == self.kek_generation()
    }

    pub(super) fn change_keys(&mut self, change: &v1::ChangeKeys) -> Applied {
        require(change.revision == self.key_revision())?;
        let mut rotation = self.rotation();
        match change.step.as_ref().ok_or(ControlRefusal::Malformed)? {
            Step::Add(add) => self.add_key(&mut rotation, add)?,
            Step::AnnounceKek(id) => {
                rotation.kek.next = Some(id.clone());
                rotation.revise();
            }
            Step::Report(report) => {
                require(report.revision == change.revision)?;
                rotation.reports.retain(|other| other.node != report.node);
                rotation.reports.push(report.clone());
                if self.unconfirmed_writers().iter().all(|node| *node == report.node) {
                    rotation.advance(report.now_ms);
                }
            }
            Step::ReplaceKek(replace) => self.replace_kek(&mut rotation, replace)?,
            Step::Retire(retire) => {
                let old = &mut rotation.versions(retire.kind())?.old;
                old.retain(|old| old.unused_since_ms.is_none() || old.id > retire.up_to);
            }
        }
        self.set_rotation(rotation);
        done()
    }

    /// Cancels the wait for a next KEK, which the operator of a restored cluster may not have.
    pub(super) fn cancel_next_kek(&mut self) {
        if let Some(kek) = self.key_rotation.as_mut().and_then(|rotation| rotation.kek.as_mut()) {
            kek.next = None;
        }
    }

    fn writers_without<'a>(&'a self, is_enough: impl Fn(&'a v1::KeyReport) -> bool) -> Vec<u32> {
        let writers = self.present().filter(|entry| entry.role == Role::Writer);
        let missing = writers.filter(|entry| !self.key_report(entry.node).is_some_and(&is_enough));
        missing.map(|entry| entry.node.0).collect()
    }

    fn add_key(&mut self, rotation: &mut Rotation, add: &v1::AddKey) -> Result<(), ControlRefusal> {
        let key = add.key.as_ref().ok_or(ControlRefusal::Malformed)?;
        rotation.add(add.kind(), key.id)?;
        if add.revoke_sessions {
            rotation.drop_revoked();
            rotation.revoke_sessions_below = key.id;
            // An absent writer must not keep the sessions alive at the others. It refuses new
            // sessions until it has the key, and no stored secret depends on a session key.
            if self.revokes_promptly() {
                switch(&mut rotation.session, add.now_ms);
                // A replica renews its lease only with the writers' epoch, so one that misses this
                // entry stops serving.
                self.epoch = self.epoch.saturating_add(1);
            }
        }
        self.key_ring.data_keys.push(key.clone());
        Ok(())
    }

    /// Old copies of the ring still open with the old KEK, so this also adds two new keys.
    fn replace_kek(
        &mut self,
        rotation: &mut Rotation,
        replace: &v1::ReplaceKek,
    ) -> Result<(), ControlRefusal> {
        let v1::ReplaceKek { old_id, keys, old_ca_key, ca_key, now_ms } = replace;
        let ([kept @ .., data, session], Some(_)) = (keys.as_slice(), ca_key) else {
            return Err(ControlRefusal::Malformed);
        };
        require(rotation.kek.next.take().is_some() && self.writers_without_next_kek().is_empty())?;
        let ids = self.key_ring.data_keys.iter().map(|key| key.id);
        require(ids.eq(kept.iter().map(|key| key.id)) && *old_ca_key == self.ca_key)?;
        rotation.add(KeyKind::Data, data.id)?;
        rotation.add(KeyKind::Session, session.id)?;
        let kek = &mut rotation.kek;
        kek.replaced.push(old_id.clone());
        (kek.rotated_ms, kek.switching, kek.first_key) = (*now_ms, true, data.id);
        self.key_ring.data_keys.clone_from(keys);
        self.ca_key.clone_from(ca_key);
        Ok(())
    }

    /// Stores the rotation, and drops the keys that serve no purpose from the ring.
    fn set_rotation(&mut self, rotation: Rotation) {
        let Rotation { data, session, kek, last_id, revision, reports, revoke_sessions_below } =
            rotation;
        let is_used = |id| key_ids(&data).chain(key_ids(&session)).any(|used| used == id);
        self.key_ring.data_keys.retain(|key| is_used(key.id));
        self.key_ring.current = data.current;
        let (data, session, kek) = (Some(data), Some(session), Some(kek));
        self.key_rotation = Some(v1::KeyRotation {
            revision,
            last_id,
            data,
            session,
            kek,
            reports,
            revoke_sessions_below,
        });
    }
}

impl Rotation {
    /// Returns the ids of the keys that may decrypt tokens, in ascending order. A revocation takes
    /// effect with the new key, so a client cannot exchange an old token for a new one.
    pub fn accepted_session_keys(&self) -> Vec<u32> {
        let is_pending = self.session.current < self.revoke_sessions_below;
        key_ids(&self.session)
            .filter(|id| is_pending || *id >= self.revoke_sessions_below)
            .collect()
    }

    /// Returns the id of the session key that last revoked all sessions, or 0.
    pub fn revoking_session_key(&self) -> u32 {
        self.revoke_sessions_below
    }

    /// Returns true until every writer has confirmed the last revocation of all sessions.
    pub fn is_revoking_sessions(&self) -> bool {
        key_ids(&self.session).any(|id| id < self.revoke_sessions_below)
    }

    fn versions(&mut self, kind: KeyKind) -> Result<&mut v1::KeyVersions, ControlRefusal> {
        match kind {
            KeyKind::Data => Ok(&mut self.data),
            KeyKind::Session => Ok(&mut self.session),
            KeyKind::Kek | KeyKind::Unspecified => Err(ControlRefusal::Malformed),
        }
    }

    /// Sets the next key. An earlier next key has encrypted nothing, so it can be dropped.
    fn add(&mut self, kind: KeyKind, id: u32) -> Result<(), ControlRefusal> {
        require(self.last_id.checked_add(1) == Some(id))?;
        self.versions(kind)?.next = Some(id);
        self.last_id = id;
        self.revise();
        Ok(())
    }

    /// Takes the steps that every writer's confirmation allows.
    fn advance(&mut self, now_ms: u64) {
        self.kek.switching = false;
        self.drop_revoked();
        if self.data.next.is_some() || self.session.next.is_some() {
            self.revise();
        }
        for versions in [&mut self.data, &mut self.session] {
            for old in &mut versions.old {
                old.unused_since_ms.get_or_insert(now_ms);
            }
            switch(versions, now_ms);
        }
    }

    fn drop_revoked(&mut self) {
        let accepted = self.accepted_session_keys();
        self.session.old.retain(|old| accepted.contains(&old.id));
    }

    fn revise(&mut self) {
        self.revision += 1;
        self.reports.clear();
    }
}

/// Makes the next key, if there is one, the current key.
fn switch(versions: &mut v1::KeyVersions, now_ms: u64) {
    if let Some(next) = versions.next.take() {
        versions.old.push(v1::OldKey { id: versions.current, unused_since_ms: None });
        (versions.current, versions.rotated_ms) = (next, now_ms);
    }
}

fn require(is_current: bool) -> Result<(), ControlRefusal> {
    if is_current { Ok(()) } else { Err(ControlRefusal::KeysChanged) }
}

#[cfg(test)]
mod tests;
