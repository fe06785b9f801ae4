//! Heartbeats: who has what, and when to say so.
//!
//! **Invariants.** A node ignores reports about itself. A connected peer's own report counts, even
//! if it is lower than before. Only a writer may report on another node, and that report counts
//! only while there is no stream to that node.
//! A node reports a change at once and coalesces later ones, for a shorter time if a caller waits
//! at the peer. It reports at once the first flush after a wait began there, and a writer reports
//! every flush to a writer with a wait. An idle heartbeat repeats all progress that the peer wants.
//!
//! **Must not know:** what a digest is made of.

use std::collections::{BTreeMap, BTreeSet};

use crdt::{dominates, lag};

use crate::{
    Effect, Frame, Heartbeat, NodeId, Progress, Replication, lapse::Silences,
    quiet::HEARTBEAT_QUIET_MS,
};

/// The least time between two heartbeats on a stream: where every write changes what everybody has,
/// heartbeats would cost more than writes.
pub const HEARTBEAT_COALESCE_MS: u64 = 40;
/// The same for one that goes along with a batch, and so costs no packet and wakes nobody.
pub const HEARTBEAT_ALONG_MS: u64 = 15;
/// The same while somebody waits at the peer.
pub const HEARTBEAT_AWAITED_MS: u64 = 3;
/// The time after which a node sends a heartbeat without news, unless it is quiet.
pub const HEARTBEAT_IDLE_MS: u64 = 200;

impl<P> Replication<P> {
    pub(crate) fn heartbeat(&mut self, peer: NodeId, heartbeat: Heartbeat) {
        let Heartbeat {
            progress,
            silent_ms,
            age_ms,
            digest,
            hlc: _,
            waits,
            newcomer,
            probe_ms,
            echo_ms,
            mut wanted,
            checkpoints,
            prefixes,
            unprobed_ms,
        } = heartbeat;
        self.note_probe(peer);
        let echoes = self.echoes_to(peer);
        let Some(stream) = self.streams.get_mut(&peer) else { return };
        let lsn = self.log.applied_lsn();
        if waits && !stream.is_awaited && lsn > self.log.durable_lsn() {
            stream.awaited_lsn = Some(lsn);
        }
        stream.is_awaited = waits;
        stream.sender.prefixes = prefixes;
        let own = progress.iter().find(|(node, _)| *node == peer && !unprobed_ms.is_empty());
        stream.silences = own.map(|(_, own)| Silences(unprobed_ms, own.durable.clone()));
        stream.is_newcomer = Some(newcomer);
        wanted.retain(|node| self.roster.has(*node));
        let wants_more = wanted.iter().any(|node| !stream.wants(*node));
        stream.wanted = wanted;
        self.index.heard(peer, stream);
        let is_probed = echoes && std::mem::replace(&mut stream.probe_ms, probe_ms) < probe_ms;
        let is_echo = std::mem::replace(&mut stream.echo_ms, echo_ms) < echo_ms;
        let is_reply = is_echo && echo_ms <= stream.asked_ms;
        for (_, progress) in progress.iter().filter(|(node, _)| *node == peer) {
            if self.exceeds_own_log(progress) {
                return self.cut_off_by(peer);
            }
            if is_echo && !newcomer {
                self.echoed(peer, echo_ms, progress);
            }
        }
        if is_reply {
            self.note_reply((peer, echo_ms), &progress, &age_ms);
        }
        let changed = self.note_progress(peer, progress, &silent_ms);
        if waits || newcomer || !changed.is_empty() {
            self.note_activity(self.now_ms);
        }
        self.check_stranded();
        self.peer_digests(peer, checkpoints, digest);
        self.pump(peer);
        if is_probed || wants_more {
            self.send_heartbeat(peer);
            if let Some(stream) = self.streams.get_mut(&peer) {
                stream.has_answered = is_probed;
                self.index.update(peer, stream);
            }
        }
        if changed.is_empty() {
            return;
        }
        if self.roster.is_origin(self.me) {
            self.relay_later(&changed);
        }
        self.send_due_heartbeats();
        self.check_waits_for(&changed);
    }

    /// Schedules a heartbeat for each peer that needs the progress of these nodes by relay.
    fn relay_later(&mut self, changed: &[NodeId]) {
        let has_writer = changed.iter().any(|node| self.roster.is_origin(*node));
        let peers: Vec<NodeId> = if has_writer {
            self.streams.keys().copied().collect()
        } else {
            self.index.asking.iter().copied().collect()
        };
        for peer in peers {
            let Some(stream) = self.streams.get_mut(&peer).filter(|it| !it.dirty) else { continue };
            stream.dirty = changed.iter().any(|node| {
                *node != peer
                    && (stream.wants(*node) || self.roster.is_origin(*node))
                    && !stream.sender.peer_hears(*node)
            });
            self.index.update(peer, stream);
        }
    }

    fn exceeds_own_log(&self, progress: &Progress) -> bool {
        progress.durable.get(&self.me) > self.log.applied().get(&self.me)
    }

    /// Records the progress that `peer` reports, and returns the nodes whose progress changed.
    fn note_progress(
        &mut self,
        peer: NodeId,
        progress: Vec<(NodeId, Progress)>,
        silent_ms: &BTreeMap<NodeId, u64>,
    ) -> Vec<NodeId> {
        let mut changed = Vec::new();
        for (node, mut progress) in progress {
            if node != peer && !self.roster.is_origin(peer) {
                continue;
            }
            // What cannot be is not held against who passes it on.
            if node != peer && (self.is_open(node) || self.exceeds_own_log(&progress)) {
                continue;
            }
            progress.keep_of(|origin| self.roster.is_origin(origin));
            if node == peer {
                if let Some(stream) = self.streams.get_mut(&peer) {
                    // Not before it is durable there: what waits for its disk is in its memory.
                    stream.sender.acknowledge(&progress, self.now_ms);
                }
                self.check_congestion(peer, &progress);
                self.peer_went_back(peer, &progress);
            }
            if node != self.me && self.roster.members.contains_key(&node) {
                let heard_ms = silent_ms.get(&node).map(|ms| self.now_ms.saturating_sub(*ms));
                let is_tracked = self.tracks(node) && self.progress.contains_key(&node);
                let link = self.links.entry(node).or_default();
                link.heard_ms = link.heard_ms.max(heard_ms);
                let known = self.progress.entry(node).or_default();
                let is_news = if node == peer {
                    // It may have less than others said, or have lost what was in its memory only.
                    std::mem::replace(known, progress) != *known
                } else {
                    known.merge(&progress)
                };
                if is_news {
                    // The first report after a start may be old, and so may one that arrives only
                    // on request. Neither is a sign of life.
                    if is_tracked {
                        link.heard_ms = Some(self.now_ms);
                    }
                    changed.push(node);
                }
            }
        }
        changed
    }

    /// Slows the heartbeats to a peer behind a narrow link, so that its backlog gets the link.
    fn check_congestion(&mut self, peer: NodeId, progress: &Progress) {
        // A replica sends no records, so its window shows nothing.
        let is_behind = self.is_replica(self.me) && self.has_backlog(progress);
        // Probes must still leave often enough for this node's freshness bound.
        let pause_ms = self.freshness.every_ms.unwrap_or(u64::MAX).min(HEARTBEAT_QUIET_MS);
        let Some(stream) = self.streams.get_mut(&peer) else { return };
        let is_congested = is_behind || stream.sender.window.is_slow(self.now_ms);
        stream.pause_ms = is_congested.then_some(pause_ms);
        self.index.update(peer, stream);
    }

    /// A peer that has less on its disk than it said before has lost data: it is believed, so that
    /// no wait counts on what is gone, and someone must look.
    fn peer_went_back(&mut self, peer: NodeId, progress: &Progress) {
        let link = self.links.entry(peer).or_default();
        let before = link.told_durable.replace((progress.incarnation, progress.durable.clone()));
        // A replica from a machine image starts with the writes that the image has.
        let is_same = |told| told == progress.incarnation || self.roster.is_origin(peer);
        let lacks = |(told, before): &_| is_same(*told) && !dominates(&progress.durable, before);
        let Some((_, before)) = before.filter(lacks) else { return };
        let lost = lag(&before, &progress.durable);
        self.alarm(format!(
            "node {peer} has lost {lost} transactions that it had reported as durable"
        ));
    }

    /// Transactions were taken in that are not durable yet.
    pub(crate) fn own_reception_changed(&mut self) {
        for (peer, stream) in &mut self.streams {
            stream.taken_in_ms.get_or_insert(self.now_ms);
            self.index.update(*peer, stream);
        }
        self.send_due_heartbeats();
    }

    pub(crate) fn own_progress_changed(&mut self) {
        self.note_activity(self.now_ms);
        let (durable_lsn, mut awaiting) = (self.log.durable_lsn(), Vec::new());
        let is_writer = self.roster.is_origin(self.me);
        for (peer, stream) in &mut self.streams {
            stream.dirty = true;
            self.index.update(*peer, stream);
            let began = stream.awaited_lsn.take_if(|lsn| *lsn <= durable_lsn).is_some();
            // A quorum counts writers alone, and they are few.
            let is_urgent = stream.is_awaited && is_writer && self.origins.contains(peer);
            awaiting.extend((began || is_urgent).then_some(*peer));
        }
        for peer in awaiting {
            self.send_heartbeat(peer);
        }
        let batches = self.out.iter().filter_map(Effect::batch_to);
        for peer in batches.collect::<BTreeSet<_>>() {
            self.send_heartbeat_along(peer);
        }
        self.send_due_heartbeats();
    }

    /// Somebody waits here: peers that do not know that anybody does are told.
    pub(crate) fn hurry_peers(&mut self) {
        let unaware = self.streams.iter().filter(|(_, stream)| !stream.told_waits);
        for peer in unaware.map(|(peer, _)| *peer).collect::<Vec<_>>() {
            self.send_heartbeat(peer);
        }
    }

    /// A batch has just been sent to a peer.
    fn send_heartbeat_along(&mut self, peer: NodeId) {
        let Some(stream) = self.streams.get(&peer) else { return };
        if stream.beat_ms.saturating_add(stream.paced_ms(HEARTBEAT_ALONG_MS)) <= self.now_ms {
            self.send_heartbeat(peer);
        }
    }

    pub(crate) fn send_due_heartbeats(&mut self) {
        for peer in self.index.due(self.now_ms) {
            self.send_heartbeat(peer);
        }
    }

    pub(crate) fn send_heartbeat(&mut self, peer: NodeId) {
        let is_too_soon =
            |it: &crate::stream::Stream| it.pause_ms.is_some() && self.now_ms < it.due_ms();
        if self.streams.get(&peer).is_some_and(is_too_soon) {
            return;
        }
        let (is_open, is_replica) = (self.is_open(peer), self.is_replica(peer));
        let probe_ms = if is_open { self.probe_for(peer) } else { 0 };
        let (relayed, wanted) = (self.relayed_to(peer), self.wanted_from(peer));
        let Some(stream) = self.streams.get_mut(&peer) else { return };
        (stream.beat_ms, stream.has_answered) = (self.now_ms, false);
        if is_replica {
            // The replica's own probes measure its age, so a busy writer need not be faster.
            (stream.pace_ms, stream.is_slowed) = (self.fleet.pace_ms, true);
        }
        let taken_in = stream.taken_in_ms.take().is_some();
        let is_news = std::mem::take(&mut stream.dirty) || taken_in;
        self.index.update(peer, stream);
        if !is_open {
            // The `Hello` or the roster that opens it is followed by a heartbeat.
            return;
        }
        stream.told_waits = !self.waits.is_empty();
        let waits = stream.told_waits;
        let (echo_ms, may_wait) = (stream.probe_ms, !is_replica || stream.is_awaited);
        // A digest could start a repair at a replica before its subscription shows a fork.
        let (digest, checkpoints) = if is_replica && !stream.sender.is_subscribed() {
            (None, Vec::new())
        } else {
            let checkpoints = self.digests.unsent_checkpoints(&mut stream.checkpoints_sent);
            (self.digests.newest().cloned(), checkpoints)
        };
        let knows = |node: NodeId| node == peer || stream.sender.peer_hears(node);
        let others = relayed.into_iter().filter(|node| !is_news || !knows(*node));
        let mut progress: Vec<(NodeId, Progress)> =
            others.filter_map(|node| Some((node, self.progress.get(&node)?.clone()))).collect();
        progress.push((self.me, self.own_progress()));
        let silence_ms = |node| {
            let stream = self.streams.get(node)?;
            Some((*node, self.now_ms.saturating_sub(stream.heard_ms)))
        };
        let silent_ms = progress.iter().filter_map(|(node, _)| silence_ms(node)).collect();
        let age_ms = self.ages_of(progress.iter().map(|(node, _)| *node));
        let (hlc, newcomer) = (self.hlc, self.is_newcomer);
        let heartbeat = Heartbeat {
            progress,
            silent_ms,
            age_ms,
            digest,
            hlc,
            waits,
            newcomer,
            probe_ms,
            echo_ms,
            wanted,
            checkpoints,
            prefixes: self.parts.prefixes(),
            unprobed_ms: if may_wait { self.unprobed_ms() } else { BTreeMap::new() },
        };
        self.send(peer, Frame::Heartbeat(heartbeat));
    }
}
