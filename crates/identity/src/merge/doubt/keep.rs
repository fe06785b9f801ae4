//! Doubts as a snapshot keeps them, and how those of two states join.
//!
//! **Invariants.** What is restored reads as it did. Two states that have applied different
//! transactions join into what one has that applied all of them.
//!
//! **Must not know:** where snapshots are kept.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crdt::{
    Cause as _, Dot, Doubter, Gone, Name, NodeId, Overwriter, PastSlotWith, Sibling, State,
    VersionVector, advance, covers,
};
use model::{Key, UniqueId};
use thiserror::Error;
use wire::{
    Calls, Message,
    snapshot::{doubts_in, meta_message, meta_of},
    transaction::{Meta, decode_vector, encode_dot, encode_vector},
    v1,
};

use super::{Change, Doubts, Keys, Unsettled, name, note_owners, standing, when::Cause};
use crate::facts::marker;

type Slot = PastSlotWith<Meta, Cause>;

/// A message that cannot be what a node kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("metadata of unstable transactions: `{0}` is malformed")]
pub struct UnstableSnapshotError(&'static str);

/// Entries of one message of [`UnstableSnapshot::messages`].
const ENTRIES_MAX: usize = 256;

/// What was kept of the transactions that are not stable at one moment, whatever is applied since.
///
/// While a member is away there may be millions. It shares them with the state that it is of, and
/// is encoded piece by piece: as one message it would take more than that whole state.
#[derive(Debug)]
pub struct UnstableSnapshot {
    slots: Vec<(Box<[u8]>, Slot)>,
    unsettled: Vec<(Name, Arc<Unsettled>)>,
    stable: VersionVector,
    settled: VersionVector,
    brief_issues: Vec<v1::BriefIssues>,
    binned: Vec<v1::BinnedDoubt>,
    authorized: Vec<v1::Dot>,
    revoked: Vec<v1::Dot>,
    uncertain: Vec<v1::Dot>,
}

impl UnstableSnapshot {
    /// The bytes of a `v1::Doubts`, in small pieces.
    pub fn pieces(&self) -> impl Iterator<Item = Vec<u8>> {
        self.messages().map(|message| message.encode_to_vec())
    }

    /// All [pieces](Self::pieces) at once.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.pieces().for_each(|piece| bytes.extend(piece));
        bytes
    }

    /// Messages that, merged, are the whole; metas come before whatever names them.
    fn messages(&self) -> impl Iterator<Item = v1::Doubts> {
        let Self {
            slots,
            unsettled,
            stable,
            settled,
            brief_issues,
            binned,
            authorized,
            revoked,
            uncertain,
        } = self;
        let blank = v1::Doubts::default;
        let known = |(dot, meta): (Name, &Meta)| v1::KnownMeta {
            dot: Some(dot_of(&dot)),
            meta: Some(meta_message(meta)),
        };
        let metas = few_at_a_time(self.metas().into_iter().map(known));
        let slots = few_at_a_time(slots.iter().map(|(key, slot)| slot_message(key, slot)));
        let unsettled = few_at_a_time(unsettled.iter().map(|(dot, one)| one.to_message(dot)));
        let stable = (stable != settled).then(|| encode_vector(stable));
        let settled = (!settled.is_empty()).then(|| encode_vector(settled));
        (metas.map(move |metas| v1::Doubts { metas, ..blank() }))
            .chain(slots.map(move |slots| v1::Doubts { slots, ..blank() }))
            .chain(unsettled.map(move |unsettled| v1::Doubts { unsettled, ..blank() }))
            .chain([v1::Doubts { settled, stable, brief_issues: brief_issues.clone(), ..blank() }])
            .chain(
                binned
                    .chunks(ENTRIES_MAX)
                    .map(move |it| v1::Doubts { binned: it.into(), ..blank() }),
            )
            .chain(
                authorized
                    .chunks(ENTRIES_MAX)
                    .map(move |it| v1::Doubts { authorized: it.into(), ..blank() }),
            )
            .chain(
                revoked
                    .chunks(ENTRIES_MAX)
                    .map(move |it| v1::Doubts { revoked: it.into(), ..blank() }),
            )
            .chain(
                uncertain
                    .chunks(ENTRIES_MAX)
                    .map(move |it| v1::Doubts { uncertain: it.into(), ..blank() }),
            )
    }

    /// Of all transactions that are named, by ascending dot.
    fn metas(&self) -> Vec<(Name, &Meta)> {
        let slots = || self.slots.iter().map(|(_, slot)| slot);
        let gone = slots().flat_map(|slot| slot.gone.iter());
        let gone = gone.map(|Gone { sibling, .. }| (name(&sibling.dot), &*sibling.meta));
        let doubters = slots().flat_map(|slot| slot.doubted.values().flatten());
        let unsettled = || self.unsettled.iter();
        let more = unsettled().flat_map(|(_, one)| one.doubters.iter().chain(&one.rivals));
        let doubters =
            doubters.chain(more).flat_map(Cause::parts).map(|by| (name(&by.dot), &*by.meta));
        let own = unsettled().map(|(dot, one)| (*dot, &*one.meta));
        let mut metas: Vec<_> = own.chain(gone).chain(doubters).collect();
        metas.sort_unstable_by_key(|(dot, _)| *dot);
        metas.dedup_by_key(|(dot, _)| *dot);
        metas
    }
}

fn few_at_a_time<T>(mut all: impl Iterator<Item = T>) -> impl Iterator<Item = Vec<T>> {
    std::iter::from_fn(move || {
        let few: Vec<T> = all.by_ref().take(ENTRIES_MAX).collect();
        (!few.is_empty()).then_some(few)
    })
}

fn slot_message(key: &[u8], PastSlotWith { gone, doubted }: &Slot) -> v1::PastSlot {
    let gone = gone.iter().map(|Gone { sibling: Sibling { dot, meta: _, value }, by }| {
        let by = by.iter().map(|Overwriter { dot, relies }| v1::Overwriter {
            dot: Some(encode_dot(*dot)),
            relies: *relies,
        });
        v1::Overwritten {
            dot: Some(encode_dot(*dot)),
            value: value.as_ref().map(|value| value.to_vec()),
            by: by.collect(),
        }
    });
    let doubted = doubted.iter().map(|(dot, by)| v1::Doubted {
        dot: Some(dot_of(dot)),
        by: dots_of(by),
        joint_causes: joint_of(by),
    });
    v1::PastSlot { key: key.into(), gone: gone.collect(), doubted: doubted.collect() }
}

impl Unsettled {
    fn to_message(&self, dot: &Name) -> v1::Unsettled {
        let Self { keys, rests, changes, leads, doubters, rivals, deps, meta: _ } = self;
        let changes = changes.iter().map(|(id, change)| v1::unsettled::Change {
            id: id.to_string(),
            may_take: *change == Change::MayTake,
        });
        v1::Unsettled {
            dot: Some(dot_of(dot)),
            keys: keys.iter().map(<[u8]>::to_vec).collect(),
            rests: rests.iter().map(ToString::to_string).collect(),
            changes: changes.collect(),
            leads: leads.iter().map(dot_of).collect(),
            doubters: dots_of(doubters),
            rivals: dots_of(rivals),
            joint_causes: joint_of(doubters),
            deps: deps.iter().map(dot_of).collect(),
        }
    }
}

/// The metas that were read, by whose they are.
#[derive(Default)]
struct Known {
    metas: BTreeMap<Name, Arc<Meta>>,
    calls: Calls,
}

impl Known {
    fn read(
        &mut self,
        v1::KnownMeta { dot, meta }: v1::KnownMeta,
    ) -> Result<(), UnstableSnapshotError> {
        let Meta { hlc, call } = meta.and_then(meta_of).ok_or(UnstableSnapshotError("metas"))?;
        self.metas.insert(read_name(dot)?, Arc::new(Meta { hlc, call: self.calls.shared(&call) }));
        Ok(())
    }

    fn meta(&self, dot: &Name) -> Result<Arc<Meta>, UnstableSnapshotError> {
        self.metas.get(dot).cloned().ok_or(UnstableSnapshotError("metas"))
    }

    fn doubter(&self, dot: v1::Dot) -> Result<Doubter<Meta>, UnstableSnapshotError> {
        let dot = read_dot(Some(dot))?;
        Ok(Doubter { dot, meta: self.meta(&name(&dot))? })
    }

    fn rivals(&self, dots: Vec<v1::Dot>) -> Result<Vec<Cause>, UnstableSnapshotError> {
        dots.into_iter().map(|dot| self.doubter(dot).map(Cause::One)).collect()
    }

    fn causes(
        &self,
        single: Vec<v1::Dot>,
        joint: Vec<v1::VersionVector>,
    ) -> Result<Vec<Cause>, UnstableSnapshotError> {
        let mut causes = self.rivals(single)?;
        for v1::VersionVector { dots } in joint {
            let parts: Result<Vec<_>, _> = dots.into_iter().map(|dot| self.doubter(dot)).collect();
            let parts = Some(parts?).filter(|parts| parts.len() > 1);
            Cause::of_all(parts.ok_or(UnstableSnapshotError("causes"))?.into_iter())
                .add_to(&mut causes);
        }
        Ok(causes)
    }
}

impl Doubts {
    /// As they are now.
    pub(crate) fn keep(&self) -> UnstableSnapshot {
        let Self { past, unsettled, stable, settled, .. } = self;
        UnstableSnapshot {
            slots: past.slots().map(|(key, slot)| (key, slot.clone())).collect(),
            unsettled: unsettled.iter().map(|(dot, one)| (*dot, Arc::clone(one))).collect(),
            stable: stable.clone(),
            settled: settled.clone(),
            brief_issues: self.brief.to_messages(),
            binned: self.binned.to_messages(),
            authorized: self.authorized.iter().map(dot_of).collect(),
            revoked: self.revoked.iter().map(dot_of).collect(),
            uncertain: self.uncertain.iter().map(dot_of).collect(),
        }
    }

    /// From the bytes of what was kept, without views.
    ///
    /// # Errors
    /// When they are malformed.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, UnstableSnapshotError> {
        let (mut doubts, mut known) = (Self::default(), Known::default());
        for message in doubts_in(bytes) {
            let v1::Doubts {
                metas,
                slots,
                unsettled,
                settled,
                stable,
                brief_issues,
                binned,
                authorized,
                revoked,
                uncertain,
            } = message.map_err(|_| UnstableSnapshotError("doubts"))?;
            metas.into_iter().try_for_each(|meta| known.read(meta))?;
            slots.into_iter().try_for_each(|slot| doubts.restore_slot(&known, slot))?;
            unsettled.into_iter().try_for_each(|one| doubts.restore(&known, one))?;
            for runs in brief_issues {
                doubts.brief.restore(runs).ok_or(UnstableSnapshotError("brief_issues"))?;
            }
            for doubt in binned {
                doubts.binned.restore(doubt).ok_or(UnstableSnapshotError("binned"))?;
            }
            let sets = [&mut doubts.authorized, &mut doubts.revoked, &mut doubts.uncertain];
            for (set, dots) in sets.into_iter().zip([authorized, revoked, uncertain]) {
                for dot in dots {
                    set.insert(read_name(Some(dot))?);
                }
            }
            if let Some(settled) = settled {
                doubts.settled = decode_vector(&settled);
            }
            if let Some(stable) = stable {
                doubts.stable = decode_vector(&stable);
            }
        }
        doubts.settled.clone().into_iter().for_each(|dot| advance(&mut doubts.stable, dot));
        Ok(doubts)
    }

    fn restore_slot(
        &mut self,
        known: &Known,
        message: v1::PastSlot,
    ) -> Result<(), UnstableSnapshotError> {
        let v1::PastSlot { key, gone, doubted } = message;
        Key::from_bytes(&key).map_err(|_| UnstableSnapshotError("key"))?;
        let mut slot = PastSlotWith::default();
        for v1::Overwritten { dot, value, by } in gone {
            let dot = read_dot(dot)?;
            let by = by.into_iter().map(|v1::Overwriter { dot, relies }| {
                Ok(Overwriter { dot: read_dot(dot)?, relies })
            });
            let meta = known.meta(&name(&dot))?;
            let sibling = Sibling { dot, meta, value: value.map(Into::into) };
            slot.gone.push(Gone { sibling, by: by.collect::<Result<_, UnstableSnapshotError>>()? });
        }
        for v1::Doubted { dot, by, joint_causes } in doubted {
            slot.doubted.insert(read_name(dot)?, known.causes(by, joint_causes)?);
        }
        self.past.join_slot(&key, slot);
        note_owners(&mut self.had, &key, self.past.gone(&key));
        Ok(())
    }

    fn restore(
        &mut self,
        known: &Known,
        message: v1::Unsettled,
    ) -> Result<(), UnstableSnapshotError> {
        let v1::Unsettled {
            dot,
            keys,
            rests,
            changes,
            leads,
            doubters,
            rivals,
            joint_causes,
            deps,
        } = message;
        let dot = read_name(dot)?;
        let id = |text: &str| text.parse::<UniqueId>().map_err(|_| UnstableSnapshotError("rests"));
        let rests = rests.iter().map(|text| id(text)).collect::<Result<Vec<_>, _>>()?;
        let changes = changes.into_iter().map(|v1::unsettled::Change { id: text, may_take }| {
            Ok((id(&text)?, if may_take { Change::MayTake } else { Change::Gives }))
        });
        let mut changes = changes.collect::<Result<Vec<_>, UnstableSnapshotError>>()?;
        // A snapshot of feature level 1 lacks this marker, and all nodes must doubt alike.
        if let Some(id) = changes.iter().find_map(|(id, _)| marker::sessions_of(*id))
            && let Err(at) = changes.binary_search_by_key(&id, |(id, _)| *id)
        {
            changes.insert(at, (id, Change::MayTake));
        }
        standing::add(keys.iter().map(Vec::as_slice), &mut changes);
        let deps: Result<Vec<_>, _> = deps.into_iter().map(|dot| read_name(Some(dot))).collect();
        let deps = deps?.into_iter().map(|(node, seq)| Dot::new(node, seq)).collect();
        let transaction = Unsettled {
            keys: Keys::new(keys.iter().map(Vec::as_slice)),
            rests: rests.into(),
            changes: changes.into(),
            leads: leads
                .into_iter()
                .map(|dot| read_name(Some(dot)))
                .collect::<Result<_, UnstableSnapshotError>>()?,
            doubters: known.causes(doubters, joint_causes)?,
            rivals: known.rivals(rivals)?,
            deps: self.shared_deps(dot, &deps),
            meta: known.meta(&dot)?,
        };
        self.put(dot, transaction);
        Ok(())
    }

    /// Settles whatever was settled in either of two that were joined, now that the state has all
    /// of both; `joined` are the slots that [`Self::join`] gave. Views have to be made anew.
    pub(crate) fn settle_joined(&mut self, state: &State<Meta>, joined: &BTreeSet<Box<[u8]>>) {
        let settled = std::mem::take(&mut self.settled);
        let _views_are_made_anew = self.settle_besides(state, &settled, joined);
    }

    /// Takes what another state knows as well, before the two join: what only one of them has
    /// applied is concurrent with all that only the other has.
    pub(crate) fn join(&mut self, other: &Self, states: [&State<Meta>; 2]) -> BTreeSet<Box<[u8]>> {
        let [ours, theirs] = states.map(State::vector);
        self.join_brief_issues(other, [ours, theirs]);
        self.binned.join(&other.binned);
        self.authorized.extend(&other.authorized);
        self.revoked.extend(&other.revoked);
        self.uncertain.extend(&other.uncertain);
        for (node, seq) in &other.settled.dots {
            advance(&mut self.settled, Dot::new(*node, *seq));
        }
        other.stable.clone().into_iter().for_each(|dot| advance(&mut self.stable, dot));
        let mut stale: BTreeSet<Box<[u8]>> = BTreeSet::new();
        for (key, slot) in other.past.slots() {
            self.past.join_slot(&key, slot.clone());
            note_owners(&mut self.had, &key, self.past.gone(&key));
            stale.insert(key);
        }
        let mine: Vec<Name> = self.unsettled.keys().copied().collect();
        for (dot, transaction) in &other.unsettled {
            match self.unsettled.get_mut(dot).map(Arc::make_mut) {
                Some(known) => {
                    let leads = known.leads.drain(..).chain(transaction.leads.iter().copied());
                    known.leads = leads.collect::<BTreeSet<_>>().into_iter().collect();
                    let is_news = |rival: &&Cause| {
                        !known
                            .rivals
                            .iter()
                            .any(|known| known.implies(rival) && rival.implies(known))
                    };
                    let news: Vec<_> = transaction.rivals.iter().filter(is_news).cloned().collect();
                    known.rivals.extend(news);
                }
                None => {
                    let transaction = Unsettled { doubters: Vec::new(), ..(**transaction).clone() };
                    self.put(*dot, transaction);
                }
            }
        }
        for (dot, transaction) in &other.unsettled {
            for doubter in &transaction.doubters {
                self.doubt(*dot, doubter, &mut stale);
            }
        }
        let is_of =
            |(node, seq): &Name, vector: &VersionVector| covers(vector, &Dot::new(*node, *seq));
        let only_ours = mine.iter().filter(|dot| !is_of(dot, theirs));
        let only_theirs = other.unsettled.keys().filter(|dot| !is_of(dot, ours));
        let (only_ours, only_theirs): (BTreeSet<Name>, BTreeSet<Name>) =
            (only_ours.copied().collect(), only_theirs.copied().collect());
        for (some, rest) in [(&only_ours, &only_theirs), (&only_theirs, &only_ours)] {
            for (doubted, doubter) in self.unheard(some, rest) {
                self.doubt(doubted, &doubter, &mut stale);
            }
        }
        for dot in &only_ours {
            self.doubt_additions(*dot, |_| 0, |other| only_theirs.contains(other), &mut stale);
        }
        self.meet_all(states, [&only_ours, &only_theirs], &mut stale);
        // Whoever was found to be doubted before it was known who relied on it.
        let doubted: Vec<_> = self
            .unsettled
            .values()
            .flat_map(|t| {
                t.leads.iter().flat_map(|lead| t.doubters.iter().map(|d| (*lead, d.clone())))
            })
            .collect();
        for (lead, doubter) in doubted {
            self.doubt(lead, &doubter, &mut stale);
        }
        stale
    }

    /// Who of `some` is doubted by whom of `rest`, none of whom has heard of the other.
    fn unheard(&self, some: &BTreeSet<Name>, rest: &BTreeSet<Name>) -> Vec<(Name, Cause)> {
        let mut found = Vec::new();
        for dot in some {
            let Some(transaction) = self.unsettled.get(dot) else { continue };
            let rests = transaction.rests.iter();
            let changes = rests.flat_map(|id| self.changing.of(*id).map(move |by| (*id, by)));
            for (id, by) in changes.filter(|(_, by)| rest.contains(by)) {
                if let Some(other) = self.unsettled.get(&by)
                    && other.may_take(id)
                    && transaction.is_bound(id, other.account())
                    && !other.spares(id, transaction.keys.iter())
                {
                    found.push((*dot, Cause::of(by, &other.meta)));
                }
            }
        }
        found
    }
}

fn dot_of((NodeId(node), seq): &Name) -> v1::Dot {
    v1::Dot { node: *node, seq: *seq }
}

/// Returns the causes that consist of one transaction.
fn dots_of(causes: &[Cause]) -> Vec<v1::Dot> {
    let single = causes.iter().map(Cause::parts).filter(|parts| parts.len() == 1);
    single.flatten().map(|part| encode_dot(part.dot)).collect()
}

/// Returns the other causes.
fn joint_of(causes: &[Cause]) -> Vec<v1::VersionVector> {
    let joint = causes.iter().map(Cause::parts).filter(|parts| parts.len() > 1);
    let dots = |parts: &[Doubter<Meta>]| parts.iter().map(|part| encode_dot(part.dot)).collect();
    joint.map(|parts| v1::VersionVector { dots: dots(parts) }).collect()
}

fn read_dot(dot: Option<v1::Dot>) -> Result<Dot, UnstableSnapshotError> {
    let dot = dot.filter(|dot| dot.seq > 0).ok_or(UnstableSnapshotError("dot"))?;
    Ok(Dot::new(NodeId(dot.node), dot.seq))
}

fn read_name(dot: Option<v1::Dot>) -> Result<Name, UnstableSnapshotError> {
    read_dot(dot).map(|dot| name(&dot))
}

#[cfg(test)]
mod tests {
    use crdt::Hlc;
    use model::{Author, Credential};

    use super::*;

    #[test]
    fn a_great_many_are_kept_in_small_pieces_and_share_their_call_when_restored() {
        let principal = UniqueId::root("123456789012".parse().unwrap());
        let author = Author { principal, credential: Credential::Node(1) };
        let mut doubts = Doubts::default();
        for seq in 1..=5_000 {
            let transaction = Unsettled {
                keys: Keys::new([&[7; 40][..]].into_iter()),
                rests: [principal].into(),
                changes: Box::default(),
                leads: Vec::new(),
                doubters: Vec::new(),
                rivals: Vec::new(),
                deps: Arc::new([]),
                meta: Arc::new(Meta::new(Hlc::from_bits(seq), author.clone(), "CreateUser")),
            };
            doubts.put((NodeId(1), seq), transaction);
        }
        let kept = doubts.keep();
        let bytes = kept.to_bytes();
        assert!(kept.pieces().all(|piece| piece.len() < bytes.len() / 10));
        let whole = v1::Doubts::decode(&*bytes).unwrap();
        assert!(whole.encode_to_vec() == bytes, "they are the bytes of one message");

        let restored = Doubts::from_bytes(&bytes).unwrap();
        assert!(restored.keep().to_bytes() == bytes);
        let calls = restored.unsettled.values().map(|one| Arc::as_ptr(&one.meta.call));
        assert_eq!(calls.collect::<BTreeSet<_>>().len(), 1);
    }
}
