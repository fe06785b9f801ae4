//! Passes the peers' frames to replication, and carries out its effects.

use crdt::{Hlc, NodeId};
use model::Timestamp;
use replication::{Frame, Item};
use wire::transaction::Transaction;

use crate::{Effect, Fence, Node, Received, frame};

impl Node {
    pub(crate) fn peer_frame(
        &mut self,
        now: Timestamp,
        (peer, session): (NodeId, u64),
        received: Received,
    ) -> Vec<Effect> {
        let mut out = received.position.map_or_default(|it| self.take_position(peer, *it));
        let is_proven_behind = self.lacks_proven_writes() && !self.is_writer(peer);
        let effects = match received.frame {
            // Such a writer must not tell the replica that the replica is the one to stop.
            _ if self.fence == Some(Fence::RolledBack) || is_proven_behind => {
                self.replication.hang_up(now.ms(), peer, "this writer went back in time")
            }
            Ok(Some(frame)) => {
                if let Frame::Heartbeat(heartbeat) = &frame
                    && self.is_writer(peer)
                {
                    self.hlc = self.hlc.observe(Hlc::from_bits(heartbeat.hlc), now.ms());
                }
                self.replication.set_hlc(self.hlc.to_bits());
                self.replication.set_echoes(self.echoes(now));
                if let Some(news) = received.news {
                    self.replication.hear_fleet_news(now.ms(), peer, session, news);
                }
                self.replication.frame(now.ms(), peer, session, frame)
            }
            Ok(None) => Vec::new(),
            Err(error) => self.replication.refuse(now.ms(), peer, session, &error.to_string()),
        };
        if out.is_empty() {
            return self.conclude(now, effects);
        }
        out.extend(self.conclude(now, effects));
        out
    }

    fn take_assembled(
        &mut self,
        now: Timestamp,
        (peer, session): (NodeId, u64),
        bytes: Vec<u8>,
    ) -> Vec<Effect> {
        let effects = match frame::item(bytes) {
            Ok(item) => self.replication.frame(now.ms(), peer, session, Frame::Batch(vec![item])),
            Err(error) => self.replication.refuse(now.ms(), peer, session, &error.to_string()),
        };
        self.perform(now, effects)
    }

    pub(crate) fn perform(
        &mut self,
        now: Timestamp,
        effects: Vec<replication::Effect<Transaction>>,
    ) -> Vec<Effect> {
        use replication::Effect as R;
        let (mut out, news) = (Vec::with_capacity(effects.len()), self.replication.fleet_news());
        for effect in effects {
            let effect = match effect {
                R::Apply { lsn, item: Item { bytes, payload, .. } } => {
                    self.hlc = self.hlc.observe(payload.meta.hlc, now.ms());
                    // This fails only if the two version vectors differ, which no input can cause.
                    if let Err(error) = self.apply(lsn, payload) {
                        out.push(Effect::Alarm { what: error.to_string() });
                    }
                    Effect::Persist { lsn, bytes }
                }
                R::Send { peer, session, frame } => {
                    let mut frame = frame::to_message(frame, self.features, news);
                    self.add_position((peer, session), &mut frame);
                    Effect::Send { peer, session, frame }
                }
                R::Decode { peer, session, bytes } => {
                    out.extend(self.take_assembled(now, (peer, session), bytes));
                    continue;
                }
                R::ReadLog { peer, session, from_lsn, max_bytes } => {
                    Effect::ReadLog { peer, session, from_lsn, max_bytes }
                }
                R::ReadSnapshot { peer, session, hash, offset, length } => {
                    Effect::ReadSnapshot { peer, session, hash, offset, length }
                }
                R::WriteSnapshot { snapshot, offset, bytes } => {
                    Effect::WriteSnapshot { snapshot, offset, bytes }
                }
                R::FinishSnapshot { snapshot } => Effect::FinishSnapshot { snapshot },
                R::Compare { peer, session, after } => self.compare(peer, session, after),
                R::Answer { peer, session, compare } => {
                    out.extend(self.answer_comparison(now, peer, session, compare));
                    continue;
                }
                R::Mend { peer, after, part } => {
                    out.extend(self.mend(now, peer, after.as_deref(), part));
                    continue;
                }
                R::CopyKept { peer, session, ask } => {
                    self.copy_kept(peer, session, ask);
                    continue;
                }
                R::TakeKept { of, bytes, .. } => {
                    out.extend(self.take_kept(now, &of, &bytes));
                    continue;
                }
                R::CloseStream { peer, session, why } => Effect::CloseStream { peer, session, why },
                R::WaitProgress { ticket, nodes } => Effect::WaitProgress { ticket, nodes },
                R::WaitOutcome { ticket, outcome } => Effect::WaitOutcome { ticket, outcome },
                R::Alarm { what } => Effect::Alarm { what },
            };
            out.push(effect);
        }
        self.replication.set_hlc(self.hlc.to_bits());
        out
    }
}
