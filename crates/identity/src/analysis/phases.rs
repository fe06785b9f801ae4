//! A principal's layers before and after a change: now, and after the end of each of its grants.
//!
//! A grant can hide a change. For example, an administrator for one hour gains nothing from a new
//! permanent policy until that hour is over.

use std::collections::BTreeSet;

use model::Timestamp;
use policy::Layers;

use super::preview::Effect;
use crate::authz::effective::{Applies, Grants};

pub(super) const GRANT_ENDED: &str = "a grant has ended";

/// Reads the layers of one side of a change.
type Reader<'a, S> = dyn Fn(&S, &mut Grants<'_>) -> Option<Layers> + 'a;

#[derive(Debug)]
pub(super) struct Phases {
    pub(super) now: [Layers; 2],
    start: Timestamp,
    /// The layers from each end on, once a node has removed the ended grants.
    later: Vec<(Timestamp, [Layers; 2])>,
}

impl Phases {
    pub(super) fn read<S: ?Sized>(
        now: Timestamp,
        sides: [&S; 2],
        read: &Reader<'_, S>,
    ) -> Option<Self> {
        let both =
            |grants: &mut Grants<'_>| Some([read(sides[0], grants)?, read(sides[1], grants)?]);
        let mut ends = BTreeSet::new();
        let current = both(&mut |_, tenure| {
            ends.insert(Timestamp::from_ms(tenure.ends_ms).max(now));
            Applies::at(now, tenure)
        })?;
        let phase = |from: Timestamp| {
            let layers = both(&mut |_, tenure| {
                if from.ms() < tenure.ends_ms { Applies::Whole } else { Applies::Nothing }
            });
            Some((from, layers?))
        };
        let later = ends.into_iter().map(phase).collect::<Option<_>>()?;
        Some(Self { now: current, start: now, later })
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (Timestamp, &[Layers; 2])> {
        let later = self.later.iter().map(|(from, layers)| (*from, layers));
        [(self.start, &self.now)].into_iter().chain(later)
    }

    /// Joins the effects that `compare` finds in each phase.
    pub(super) fn effect(
        &self,
        max: usize,
        compare: impl Fn(Timestamp, &[Layers; 2]) -> Effect,
    ) -> Effect {
        let mut effect = compare(self.start, &self.now);
        for (from, layers) in &self.later {
            effect
                .add(compare(*from, layers), max, |one| one.example.assumptions.push(GRANT_ENDED));
        }
        effect
    }
}
