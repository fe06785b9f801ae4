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
    Dot, Doubter, Gone, Name, NodeId, Overwriter, PastSlot, Sibling, State, VersionVector, advance,
    covers,
};
use model::{Key, UniqueId};
use thiserror::Error;
use wire::{
    snapshot::{meta_message, meta_of},
    transaction::{Meta, decode_vector, encode_dot, encode_vector},
    v1,
};

use super::{Change, Doubts, Keys, Unsettled, name, note_owners};

/// A message that cannot be what a node kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("what is kept of transactions that are not stable: `{0}` is malformed")]
pub struct KeptError(&'static str);

impl Doubts {
    /// As a message.
    pub(crate) fn to_message(&self) -> v1::Doubts {
        let Self { past, views: _, unsettled, resting: _, changing: _, had: _, settled } = self;
        let mut metas: BTreeMap<Name, Arc<Meta>> = BTreeMap::new();
        let mut keep = |dot: &Dot, meta: &Arc<Meta>| {
            metas.entry(name(dot)).or_insert_with(|| Arc::clone(meta));
            encode_dot(*dot)
        };
        let slots = past.slots().map(|(key, PastSlot { gone, doubted })| {
            let gone = gone.iter().map(|Gone { sibling: Sibling { dot, meta, value }, by }| {
                let by = by.iter().map(|Overwriter { dot, relies }| v1::Overwriter {
                    dot: Some(encode_dot(*dot)),
                    relies: *relies,
                });
                v1::Overwritten {
                    dot: Some(keep(dot, meta)),
                    value: value.as_ref().map(|value| value.to_vec()),
                    by: by.collect(),
                }
            });
            let gone = gone.collect();
            let doubted = doubted.iter().map(|(dot, by)| v1::Doubted {
                dot: Some(dot_of(dot)),
                by: by.iter().map(|Doubter { dot, meta }| keep(dot, meta)).collect(),
            });
            v1::PastSlot { key: key.into(), gone, doubted: doubted.collect() }
        });
        let slots = slots.collect();
        let unsettled = unsettled.iter().map(|(dot, transaction)| {
            let Unsettled { keys, rests, changes, leads, doubters, rivals, meta } = &**transaction;
            let changes = changes.iter().map(|(id, change)| v1::unsettled::Change {
                id: id.to_string(),
                may_take: *change == Change::MayTake,
            });
            let (node, seq) = dot;
            v1::Unsettled {
                dot: Some(keep(&Dot::new(*node, *seq), meta)),
                keys: keys.iter().map(<[u8]>::to_vec).collect(),
                rests: rests.iter().map(ToString::to_string).collect(),
                changes: changes.collect(),
                leads: leads.iter().map(dot_of).collect(),
                doubters: doubters.iter().map(|d| keep(&d.dot, &d.meta)).collect(),
                rivals: rivals.iter().map(|r| keep(&r.dot, &r.meta)).collect(),
            }
        });
        let unsettled = unsettled.collect();
        let known = |(dot, meta): (&Name, &Arc<Meta>)| v1::KnownMeta {
            dot: Some(dot_of(dot)),
            meta: Some(meta_message(meta)),
        };
        let settled = (!settled.is_empty()).then(|| encode_vector(settled));
        v1::Doubts { metas: metas.iter().map(known).collect(), slots, unsettled, settled }
    }

    /// From a message, without views.
    ///
    /// # Errors
    /// When it is malformed.
    pub(crate) fn from_message(message: v1::Doubts) -> Result<Self, KeptError> {
        let v1::Doubts { metas, slots, unsettled, settled } = message;
        let mut known: BTreeMap<Name, Arc<Meta>> = BTreeMap::new();
        for v1::KnownMeta { dot, meta } in metas {
            let meta = meta.and_then(meta_of).ok_or(KeptError("metas"))?;
            known.insert(read_name(dot)?, Arc::new(meta));
        }
        let doubter = |dot: v1::Dot| {
            let dot = read_dot(Some(dot))?;
            let meta = known.get(&name(&dot)).ok_or(KeptError("metas"))?;
            Ok(Doubter { dot, meta: Arc::clone(meta) })
        };
        let settled = settled.as_ref().map(decode_vector).unwrap_or_default();
        let mut doubts = Self { settled, ..Self::default() };
        for v1::PastSlot { key, gone, doubted } in slots {
            Key::from_bytes(&key).map_err(|_| KeptError("key"))?;
            let mut slot = PastSlot::default();
            for v1::Overwritten { dot, value, by } in gone {
                let Doubter { dot, meta } = doubter(dot.ok_or(KeptError("dot"))?)?;
                let by = by.into_iter().map(|v1::Overwriter { dot, relies }| {
                    Ok(Overwriter { dot: read_dot(dot)?, relies })
                });
                let sibling = Sibling { dot, meta, value: value.map(Into::into) };
                slot.gone.push(Gone { sibling, by: by.collect::<Result<_, KeptError>>()? });
            }
            for v1::Doubted { dot, by } in doubted {
                let by = by.into_iter().map(doubter).collect::<Result<_, KeptError>>()?;
                slot.doubted.insert(read_name(dot)?, by);
            }
            doubts.past.join_slot(&key, slot);
            note_owners(&mut doubts.had, &key, doubts.past.gone(&key));
        }
        for message in unsettled {
            doubts.restore(&known, message)?;
        }
        Ok(doubts)
    }

    fn restore(
        &mut self,
        known: &BTreeMap<Name, Arc<Meta>>,
        message: v1::Unsettled,
    ) -> Result<(), KeptError> {
        let v1::Unsettled { dot, keys, rests, changes, leads, doubters, rivals } = message;
        let dot = read_name(dot)?;
        let id = |text: &str| text.parse::<UniqueId>().map_err(|_| KeptError("rests"));
        let meta = |dot: &Name| known.get(dot).cloned().ok_or(KeptError("metas"));
        let rests = rests.iter().map(|text| id(text)).collect::<Result<Vec<_>, _>>()?;
        let changes = changes.into_iter().map(|v1::unsettled::Change { id: text, may_take }| {
            Ok((id(&text)?, if may_take { Change::MayTake } else { Change::Gives }))
        });
        let doubter = |dot| {
            let dot = read_dot(Some(dot))?;
            Ok(Doubter { dot, meta: meta(&name(&dot))? })
        };
        let read = |dots: Vec<_>| dots.into_iter().map(doubter).collect::<Result<_, KeptError>>();
        let transaction = Unsettled {
            keys: Keys::new(keys.iter().map(Vec::as_slice)),
            rests,
            changes: changes.collect::<Result<_, KeptError>>()?,
            leads: leads
                .into_iter()
                .map(|dot| read_name(Some(dot)))
                .collect::<Result<_, KeptError>>()?,
            doubters: read(doubters)?,
            rivals: read(rivals)?,
            meta: meta(&dot)?,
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
        for (node, seq) in &other.settled.dots {
            advance(&mut self.settled, Dot::new(*node, *seq));
        }
        let mut stale: BTreeSet<Box<[u8]>> = BTreeSet::new();
        for (key, slot) in other.past.slots() {
            self.past.join_slot(&key, slot.clone());
            note_owners(&mut self.had, &key, self.past.gone(&key));
            stale.insert(key);
        }
        let mine: Vec<Name> = self.unsettled.keys().copied().collect();
        for (dot, transaction) in &other.unsettled {
            match self.unsettled.get_mut(dot) {
                Some(known) => {
                    let leads = known.leads.drain(..).chain(transaction.leads.iter().copied());
                    known.leads = leads.collect::<BTreeSet<_>>().into_iter().collect();
                    let is_news = |rival: &&Doubter<_>| {
                        !known.rivals.iter().any(|known| known.dot == rival.dot)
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
    fn unheard(&self, some: &BTreeSet<Name>, rest: &BTreeSet<Name>) -> Vec<(Name, Doubter<Meta>)> {
        let mut found = Vec::new();
        for dot in some {
            let Some(transaction) = self.unsettled.get(dot) else { continue };
            let rests = transaction.rests.iter();
            let changes = rests.flat_map(|id| self.changing.of(*id).map(move |by| (*id, by)));
            for (id, by) in changes.filter(|(_, by)| rest.contains(by)) {
                if let Some(other) = self.unsettled.get(&by)
                    && other.may_take(id)
                    && transaction.is_bound(id, other.account())
                {
                    let by = Dot::new(by.0, by.1);
                    found.push((*dot, Doubter { dot: by, meta: Arc::clone(&other.meta) }));
                }
            }
        }
        found
    }
}

fn dot_of((NodeId(node), seq): &Name) -> v1::Dot {
    v1::Dot { node: *node, seq: *seq }
}

fn read_dot(dot: Option<v1::Dot>) -> Result<Dot, KeptError> {
    let dot = dot.filter(|dot| dot.seq > 0).ok_or(KeptError("dot"))?;
    Ok(Dot::new(NodeId(dot.node), dot.seq))
}

fn read_name(dot: Option<v1::Dot>) -> Result<Name, KeptError> {
    read_dot(dot).map(|dot| name(&dot))
}
