//! Lets a read replica prove to a writer that the writer's data went back in time.
//!
//! A writer signs each durable state that it reports to a replica. The replica shows the newest one
//! in its `Hello`.
//!
//! **Invariants.** Only the writer itself has the key, so a faulty replica cannot stop it.
//!
//! **Must not know:** where the key comes from, how a replica stores the positions.

use std::collections::BTreeMap;

use crdt::{NodeId, VersionVector};
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;
use wire::{
    Message as _,
    transaction::{decode_vector, encode_vector},
    v1::{self, frame::Frame},
};

use crate::{Effect, Fence, Node, Role};

const MAC_BYTES: usize = 16;

#[derive(Default)]
pub(crate) struct Positions {
    key: Option<Hmac<Sha256>>,
    /// This writer's newest position, with its lsn.
    signed: Option<(u64, v1::SignedPosition)>,
    /// For each replica, the session and the lsn of the last position that it was sent.
    sent: BTreeMap<NodeId, (u64, u64)>,
    /// The writes of other writers that this writer provably had.
    proven: VersionVector,
    /// At a replica: the newest position of each writer.
    held: v1::SignedPositions,
}

impl Positions {
    fn mac(&self, position: &v1::SignedPosition) -> Option<Hmac<Sha256>> {
        let unsigned = v1::SignedPosition { mac: Vec::new(), ..position.clone() };
        Some(self.key.clone()?.chain_update(unsigned.encode_to_vec()))
    }
}

impl Node {
    /// Gives a writer a secret that outlives its restarts, and that no other node has.
    pub fn set_position_key(&mut self, secret: &[u8]) {
        self.positions.key = Hmac::new_from_slice(secret).ok();
    }

    /// Gives a replica the positions that an earlier process held.
    pub fn set_positions(&mut self, positions: v1::SignedPositions) {
        self.positions.held = positions;
    }

    /// Returns the positions that this replica holds.
    pub fn positions(&self) -> &v1::SignedPositions {
        &self.positions.held
    }

    /// Whether this writer provably had writes of a member that it now lacks.
    pub(crate) fn lacks_proven_writes(&self) -> bool {
        let mut proven = self.positions.proven.dots.iter();
        proven.any(|(origin, seq)| self.durable().get(origin) < *seq && self.is_writer(*origin))
    }

    /// Adds a position to a replica's `Hello`, or to a writer's heartbeat for a replica.
    pub(crate) fn add_position(&mut self, (peer, session): (NodeId, u64), frame: &mut v1::Frame) {
        if let Some(Frame::Hello(hello)) = &mut frame.frame {
            hello.position = self.positions.held.positions.get(&peer.0).cloned();
        } else if let Some(Frame::Heartbeat(heartbeat)) = &mut frame.frame
            && self.control.node(peer).is_some_and(|entry| entry.role == Role::Replica)
            && self.fence.is_none()
            && !self.lacks_proven_writes()
        {
            let now = (session, self.durable_lsn());
            if self.positions.sent.insert(peer, now) != Some(now) {
                heartbeat.position = self.sign();
            }
        }
    }

    pub(crate) fn forget_position_sent_to(&mut self, peer: NodeId) {
        self.positions.sent.remove(&peer);
    }

    fn sign(&mut self) -> Option<v1::SignedPosition> {
        let lsn = self.durable_lsn();
        if self.positions.signed.as_ref().is_none_or(|(signed, _)| *signed != lsn) {
            let durable = Some(encode_vector(self.durable()));
            let stamp = self.history().stamp(self.durable());
            let mut position = v1::SignedPosition { durable, stamp, mac: Vec::new() };
            let mac = self.positions.mac(&position)?.finalize().into_bytes();
            position.mac = mac.into_iter().take(MAC_BYTES).collect();
            self.positions.signed = Some((lsn, position));
        }
        self.positions.signed.as_ref().map(|(_, position)| position.clone())
    }

    /// Keeps a writer's position at a replica, and judges a replica's at a writer.
    pub(crate) fn take_position(
        &mut self,
        peer: NodeId,
        position: v1::SignedPosition,
    ) -> Vec<Effect> {
        if self.role == Role::Replica {
            self.positions.held.positions.insert(peer.0, position);
            return Vec::new();
        }
        let mac = self.positions.mac(&position).filter(|_| position.mac.len() == MAC_BYTES);
        if mac.is_none_or(|mac| mac.verify_truncated_left(&position.mac).is_err()) {
            return Vec::new();
        }
        let (had, lacked) = (
            position.durable.as_ref().map(decode_vector).unwrap_or_default(),
            self.lacks_proven_writes(),
        );
        let is_lost = had.get(&self.me) > self.vector().get(&self.me)
            || self.history().excludes(&had, position.stamp, self.vector());
        had.iter().for_each(|dot| crdt::advance(&mut self.positions.proven, had.dot(*dot.actor)));
        let mut effects = if is_lost { self.fence(Fence::RolledBack) } else { Vec::new() };
        if !effects.is_empty() || self.fence.is_none() && !lacked && self.lacks_proven_writes() {
            let what = format!("node {peer} has proved that this writer's data went back in time");
            effects.push(Effect::Alarm { what });
        }
        effects
    }
}
