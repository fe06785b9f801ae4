//! Frames: messages of `wire::v1` ⇄ replication's own.
//!
//! **Invariants.** A batch decodes whole or not at all. A frame of a kind that this version does
//! not know is ignored, as a newer node may send it.
//!
//! **Must not know:** what is done with a frame.

use std::sync::Arc;

use crdt::{Dot, NodeId};
use identity::Features;
use replication::{
    AskKept, Compare, Digest, Fetch, FleetNews, Frame, Heartbeat, Hello, Incarnation, Item, Kept,
    Part, Piece, Prefix, Progress, Slice, Snapshot, Subscribe,
};
use thiserror::Error;
use wire::{
    Message as _,
    transaction::{self, DecodeError, Transaction, decode_vector, encode_vector},
    v1::{self, frame::Frame as F},
};

/// A frame that cannot be followed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum FrameError {
    #[error("a batch with {0}")]
    Transaction(DecodeError),
    #[error("a frame whose `{0}` is missing or malformed")]
    Field(&'static str),
}

/// A frame that a peer sent, decoded. That needs nothing of the node, which handles one input after
/// the other, and takes a good part of what a transaction costs a receiver: whoever carries the
/// stream does it.
pub struct Received {
    pub(crate) frame: Result<Option<Frame<Item<Transaction>>>, FrameError>,
    bytes: usize,
    /// The part of a heartbeat that only replicas read.
    pub(crate) news: Option<FleetNews>,
    pub(crate) position: Option<Box<v1::SignedPosition>>,
}

impl From<v1::Frame> for Received {
    fn from(mut frame: v1::Frame) -> Self {
        let bytes = frame.encoded_len();
        let position = match &mut frame.frame {
            Some(
                F::Hello(v1::Hello { position, .. }) | F::Heartbeat(v1::Heartbeat { position, .. }),
            ) => position.take().map(Box::new),
            Some(_) | None => None,
        };
        Self { news: fleet_news(&frame), frame: from_message(frame), bytes, position }
    }
}

fn fleet_news(frame: &v1::Frame) -> Option<FleetNews> {
    let Some(F::Heartbeat(heartbeat)) = &frame.frame else { return None };
    let mut news = FleetNews::default();
    // The sender's own progress is the last.
    news.epoch = heartbeat.progress.last().filter(|_| heartbeat.shared_epoch > 0)?.epoch;
    (news.shared_epoch, news.pace_ms) = (heartbeat.shared_epoch, heartbeat.pace_ms);
    Some(news)
}

impl Received {
    /// How long the message was.
    pub fn encoded_len(&self) -> usize {
        self.bytes
    }
}

pub(crate) fn to_message(
    frame: Frame<Arc<[u8]>>,
    features: Features,
    news: FleetNews,
) -> v1::Frame {
    let frame = match frame {
        Frame::Hello(Hello { cluster_id, node, epoch, incarnation, takes_slices }) => {
            F::Hello(v1::Hello {
                cluster_id,
                node: node.0,
                epoch,
                feature_level: features.level,
                incarnation: incarnation.0,
                takes_slices,
                position: None,
            })
        }
        Frame::Subscribe(subscribe) => F::Subscribe(subscribe_message(subscribe)),
        Frame::Slice(Slice { after, length, bytes }) => {
            F::Slice(v1::Slice { after: Some(prefix_message(after)), length, bytes })
        }
        Frame::Forked { is_confirmed } => F::Forked(v1::Forked { is_confirmed }),
        Frame::Batch(batch) => F::Batch(v1::Batch {
            transactions: batch.into_iter().map(|bytes| bytes.to_vec()).collect(),
        }),
        Frame::Heartbeat(heartbeat) => F::Heartbeat(heartbeat_message(heartbeat, news)),
        Frame::Offer(Snapshot { hash, bytes }) => {
            F::Offer(v1::Snapshot { hash: hash.to_vec(), bytes })
        }
        Frame::Fetch(Fetch { hash, offset, length }) => {
            F::Fetch(v1::Fetch { hash: hash.to_vec(), offset, length })
        }
        Frame::Piece(Piece { hash, offset, bytes }) => {
            F::Piece(v1::Piece { hash: hash.to_vec(), offset, bytes: bytes.to_vec() })
        }
        Frame::Compare(Compare { sums, after }) => {
            F::Compare(v1::Compare { sums: sums.to_vec(), after: after.map(|key| key.to_vec()) })
        }
        Frame::Part(Part { at, bytes }) => {
            F::Part(v1::Part { at: Some(encode_vector(&at)), slots: bytes.to_vec() })
        }
        Frame::AskKept(AskKept { at, offset }) => {
            F::AskKept(v1::AskKept { at: Some(encode_vector(&at)), offset })
        }
        Frame::Kept(Kept { of, length, offset, bytes }) => F::Kept(v1::Kept {
            of: Some(digest_message(of)),
            length,
            offset,
            piece: bytes.to_vec(),
        }),
    };
    v1::Frame { frame: Some(frame) }
}

fn subscribe_message(subscribe: Subscribe) -> v1::Subscribe {
    let Subscribe { have, exclude, generation, newest_hash, other_hashes, prefixes } = subscribe;
    v1::Subscribe {
        have: Some(encode_vector(&have)),
        exclude: exclude.into_iter().map(|node| node.0).collect(),
        generation,
        newest_hash,
        other_hashes: other_hashes.into_iter().map(|(node, hash)| (node.0, hash)).collect(),
        prefixes: prefixes.into_iter().map(prefix_message).collect(),
    }
}

fn prefix_message(Prefix { dot, hash, bytes }: Prefix) -> v1::Prefix {
    v1::Prefix { origin: dot.actor.0, seq: dot.counter, hash, bytes }
}

fn prefix_of(v1::Prefix { origin, seq, hash, bytes }: v1::Prefix) -> Prefix {
    Prefix { dot: Dot::new(NodeId(origin), seq), hash, bytes }
}

fn heartbeat_message(heartbeat: Heartbeat, news: FleetNews) -> v1::Heartbeat {
    let Heartbeat {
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
        prefixes,
        unprobed_ms,
    } = heartbeat;
    let message = |(node, progress): (NodeId, Progress)| {
        let message = progress_message(node, &progress, silent_ms.get(&node).copied());
        v1::NodeProgress { age_ms: age_ms.get(&node).copied(), ..message }
    };
    v1::Heartbeat {
        progress: progress.into_iter().map(message).collect(),
        digest: digest.map(digest_message),
        checkpoints: checkpoints.into_iter().map(digest_message).collect(),
        hlc,
        waits,
        newcomer,
        probe_ms,
        echo_ms,
        wanted: Some(v1::NodeSet { nodes: wanted.iter().map(|id| id.0).collect() }),
        shared_epoch: news.shared_epoch,
        pace_ms: news.pace_ms,
        prefixes: prefixes.into_iter().map(prefix_message).collect(),
        position: None,
        unprobed_ms: unprobed_ms.into_iter().map(|(node, ms)| (node.0, ms)).collect(),
    }
}

fn progress_message(node: NodeId, progress: &Progress, silent_ms: Option<u64>) -> v1::NodeProgress {
    let Progress { received, durable, visible, epoch, incarnation } = progress;
    v1::NodeProgress {
        node: node.0,
        received: Some(encode_vector(received)),
        durable: Some(encode_vector(durable)),
        visible: Some(encode_vector(visible)),
        epoch: *epoch,
        silent_ms,
        age_ms: None,
        incarnation: incarnation.0,
    }
}

fn digest_message(Digest { at, collected, total }: Digest) -> v1::Digest {
    v1::Digest { at: Some(encode_vector(&at)), total: total.to_vec(), collected }
}

/// `None` for a frame of an unknown kind.
fn from_message(frame: v1::Frame) -> Result<Option<Frame<Item<Transaction>>>, FrameError> {
    let Some(frame) = frame.frame else { return Ok(None) };
    Ok(Some(match frame {
        F::Hello(v1::Hello { cluster_id, node, epoch, incarnation, takes_slices, .. }) => {
            let (node, incarnation) = (NodeId(node), Incarnation(incarnation));
            Frame::Hello(Hello { cluster_id, node, epoch, incarnation, takes_slices })
        }
        F::Slice(v1::Slice { after, length, bytes }) => {
            let after = prefix_of(after.ok_or(FrameError::Field("after"))?);
            Frame::Slice(Slice { after, length, bytes })
        }
        F::Subscribe(v1::Subscribe {
            have,
            exclude,
            generation,
            newest_hash,
            other_hashes,
            prefixes,
        }) => Frame::Subscribe(Subscribe {
            have: decode_vector(&have.ok_or(FrameError::Field("have"))?),
            exclude: exclude.into_iter().map(NodeId).collect(),
            generation,
            newest_hash,
            other_hashes: other_hashes.into_iter().map(|(id, it)| (NodeId(id), it)).collect(),
            prefixes: prefixes.into_iter().map(prefix_of).collect(),
        }),
        F::Forked(v1::Forked { is_confirmed }) => Frame::Forked { is_confirmed },
        F::Batch(v1::Batch { transactions }) => {
            Frame::Batch(transactions.into_iter().map(item).collect::<Result<_, _>>()?)
        }
        F::Heartbeat(heartbeat) => Frame::Heartbeat(heartbeat_of(heartbeat)?),
        F::Offer(v1::Snapshot { hash, bytes }) => {
            Frame::Offer(Snapshot { hash: hash_of(hash)?, bytes })
        }
        F::Fetch(v1::Fetch { hash, offset, length }) => {
            Frame::Fetch(Fetch { hash: hash_of(hash)?, offset, length })
        }
        F::Piece(v1::Piece { hash, offset, bytes }) => {
            Frame::Piece(Piece { hash: hash_of(hash)?, offset, bytes: bytes.into() })
        }
        F::Compare(v1::Compare { sums, after }) => {
            Frame::Compare(Compare { sums: sums.into(), after: after.map(Into::into) })
        }
        F::Part(v1::Part { at, slots }) => {
            let at = decode_vector(&at.ok_or(FrameError::Field("at"))?);
            Frame::Part(Part { at, bytes: slots.into() })
        }
        F::AskKept(v1::AskKept { at, offset }) => {
            let at = decode_vector(&at.ok_or(FrameError::Field("at"))?);
            Frame::AskKept(AskKept { at, offset })
        }
        F::Kept(v1::Kept { of, length, offset, piece }) => {
            let of = digest_of(of.ok_or(FrameError::Field("of"))?)?;
            Frame::Kept(Kept { of, length, offset, bytes: piece.into() })
        }
    }))
}

/// A transaction with its bytes, ready to be judged.
pub(crate) fn item(bytes: Vec<u8>) -> Result<Item<Transaction>, FrameError> {
    let payload = transaction::decode(&bytes).map_err(FrameError::Transaction)?;
    Ok(Item { dot: payload.dot, deps: payload.deps.clone(), bytes: bytes.into(), payload })
}

fn hash_of(hash: Vec<u8>) -> Result<[u8; 32], FrameError> {
    hash.try_into().map_err(|_| FrameError::Field("hash"))
}

fn heartbeat_of(message: v1::Heartbeat) -> Result<Heartbeat, FrameError> {
    let v1::Heartbeat {
        progress,
        digest,
        hlc,
        waits,
        newcomer,
        probe_ms,
        echo_ms,
        wanted,
        checkpoints,
        shared_epoch: _,
        pace_ms: _,
        prefixes,
        position: _,
        unprobed_ms,
    } = message;
    let silent_ms = progress.iter().filter_map(|p| Some((NodeId(p.node), p.silent_ms?)));
    let age_ms = progress.iter().filter_map(|p| Some((NodeId(p.node), p.age_ms?)));
    Ok(Heartbeat {
        silent_ms: silent_ms.collect(),
        age_ms: age_ms.collect(),
        progress: progress.iter().map(progress_of).collect(),
        digest: digest.map(digest_of).transpose()?,
        checkpoints: checkpoints.into_iter().map(digest_of).collect::<Result<_, _>>()?,
        hlc,
        waits,
        newcomer,
        probe_ms,
        echo_ms,
        wanted: wanted.unwrap_or_default().nodes.into_iter().map(NodeId).collect(),
        prefixes: prefixes.into_iter().map(prefix_of).collect(),
        unprobed_ms: unprobed_ms.into_iter().map(|(node, ms)| (NodeId(node), ms)).collect(),
    })
}

fn progress_of(message: &v1::NodeProgress) -> (NodeId, Progress) {
    let vector =
        |vector: &Option<v1::VersionVector>| vector.as_ref().map(decode_vector).unwrap_or_default();
    let v1::NodeProgress { node, received, durable, visible, epoch, incarnation, .. } = message;
    let progress = Progress {
        received: vector(received),
        durable: vector(durable),
        visible: vector(visible),
        epoch: *epoch,
        incarnation: Incarnation(*incarnation),
    };
    (NodeId(*node), progress)
}

fn digest_of(v1::Digest { at, total, collected }: v1::Digest) -> Result<Digest, FrameError> {
    let total = total.try_into().map_err(|_| FrameError::Field("digest"))?;
    let at = decode_vector(&at.ok_or(FrameError::Field("digest"))?);
    Ok(Digest { at, collected, total })
}
