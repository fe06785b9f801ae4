//! What was overwritten in one slot, and by whom.
//!
//! **Invariants.** No dot is there twice. Where a great many wrote while a member was away, nobody
//! who writes looks at all of them.
//!
//! **Must not know:** who is doubted.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fmt, mem,
};

use crate::{
    Dot, Name, NodeId, Sibling, Value, VersionVector, covers, each_node, past::name, steps,
};

/// So many take little room, and are looked at one by one.
const FEW: usize = 32;

/// A sibling that was overwritten.
#[derive(Debug)]
pub struct Gone<M> {
    /// The sibling.
    pub sibling: Sibling<M>,
    /// Whoever had found it and overwrote it.
    pub by: Vec<Overwriter>,
}

impl<M> Clone for Gone<M> {
    fn clone(&self) -> Self {
        Self { sibling: self.sibling.clone(), by: self.by.clone() }
    }
}

impl<M> Gone<M> {
    /// Whether any that overwrote it is such a one.
    pub(crate) fn is_overwritten(&self, by: impl Fn(&Name) -> bool) -> bool {
        self.by.iter().any(|overwriter| by(&name(&overwriter.dot)))
    }
}

/// Who overwrote a sibling that it had found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Overwriter {
    /// Its name.
    pub dot: Dot,
    /// It wrote the same again, and had not heard of any doubt: it is worth what that was worth.
    pub relies: bool,
}

/// The overwritten siblings of one slot.
#[derive(Clone, Debug)]
pub struct Overwritten<M>(Kept<M>);

#[derive(Clone, Debug)]
enum Kept<M> {
    /// At most [`FEW`], in no order.
    Few(Vec<Gone<M>>),
    Many(BTreeMap<Name, Gone<M>>, Box<Values>, Marked),
}

/// The siblings that [`Overwritten::mark`] selected, until [`Overwritten::unmark`].
#[derive(Clone, Default)]
struct Marked(Option<Box<[Name]>>);

/// Two equal states may differ in this cache.
impl fmt::Debug for Marked {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Marked")
    }
}

/// The number of siblings with each value.
#[derive(Clone, Debug, Default)]
struct Values(BTreeMap<Option<Value>, usize>);

impl Values {
    fn add<M>(&mut self, gone: &Gone<M>) {
        *self.0.entry(gone.sibling.value.clone()).or_default() += 1;
    }

    fn remove<M>(&mut self, gone: &Gone<M>) {
        if let Entry::Occupied(mut count) = self.0.entry(gone.sibling.value.clone()) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

impl<M> Default for Overwritten<M> {
    fn default() -> Self {
        Self(Kept::Few(Vec::new()))
    }
}

impl<M> Overwritten<M> {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        match &self.0 {
            Kept::Few(few) => few.len(),
            Kept::Many(many, ..) => many.len(),
        }
    }

    /// All.
    pub fn iter(&self) -> impl Iterator<Item = &Gone<M>> {
        let (few, many) = match &self.0 {
            Kept::Few(few) => (few.as_slice(), None),
            Kept::Many(many, ..) => (&[][..], Some(many)),
        };
        few.iter().chain(many.into_iter().flat_map(BTreeMap::values).inspect(steps::visit))
    }

    /// Returns the values. Where there are many siblings, each value comes once, the least first.
    #[doc(hidden)]
    pub fn values(&self) -> impl Iterator<Item = Option<&Value>> {
        let (few, many) = match &self.0 {
            Kept::Few(few) => (few.as_slice(), None),
            Kept::Many(_, values, _) => (&[][..], Some(values.0.keys().inspect(steps::visit))),
        };
        let few = few.iter().map(|gone| &gone.sibling.value);
        few.chain(many.into_iter().flatten()).map(Option::as_ref)
    }

    /// Returns true if a sibling has this value.
    #[doc(hidden)]
    pub fn has_value(&self, value: &Option<Value>) -> bool {
        match &self.0 {
            Kept::Few(few) => few.iter().any(|gone| gone.sibling.value == *value),
            Kept::Many(_, values, _) => values.0.contains_key(value),
        }
    }

    pub(crate) fn get(&self, dot: &Name) -> Option<&Gone<M>> {
        match &self.0 {
            Kept::Few(few) => few.iter().find(|gone| name(&gone.sibling.dot) == *dot),
            Kept::Many(many, ..) => many.get(dot),
        }
    }

    pub(crate) fn get_mut(&mut self, dot: &Name) -> Option<&mut Gone<M>> {
        match &mut self.0 {
            Kept::Few(few) => few.iter_mut().find(|gone| name(&gone.sibling.dot) == *dot),
            Kept::Many(many, ..) => many.get_mut(dot),
        }
    }

    /// Adds one that is not there.
    pub fn push(&mut self, gone: Gone<M>) {
        match &mut self.0 {
            Kept::Few(few) => {
                if few.is_empty() {
                    // Nearly always it stays the only one.
                    few.reserve_exact(1);
                }
                few.push(gone);
                if few.len() > FEW {
                    let few = mem::take(few);
                    self.0 = Kept::Many(BTreeMap::new(), Box::default(), Marked::default());
                    few.into_iter().for_each(|gone| self.push(gone));
                }
            }
            Kept::Many(many, values, _) => {
                values.add(&gone);
                if let Some(replaced) = many.insert(name(&gone.sibling.dot), gone) {
                    values.remove(&replaced);
                }
            }
        }
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&Gone<M>) -> bool) {
        match &mut self.0 {
            Kept::Few(few) => few.retain(keep),
            Kept::Many(many, values, _) => {
                many.extract_if(.., |_, gone| !keep(gone))
                    .for_each(|(_, gone)| values.remove(&gone));
                if many.len() <= FEW {
                    self.0 = Kept::Few(mem::take(many).into_values().collect());
                }
            }
        }
    }

    /// Selects some of many siblings by a scan, unless a selection exists.
    pub(crate) fn mark(&mut self, selects: impl Fn(&Gone<M>) -> bool) {
        if let Kept::Many(many, _, Marked(marked @ None)) = &mut self.0 {
            let selected = many.iter().inspect(steps::visit).filter(|(_, gone)| selects(gone));
            *marked = Some(selected.map(|(dot, _)| *dot).collect());
        }
    }

    pub(crate) fn unmark(&mut self) {
        if let Kept::Many(_, _, marked) = &mut self.0 {
            *marked = Marked(None);
        }
    }

    /// Returns the selected siblings and `others`, or all siblings if there is no selection.
    pub(crate) fn marked_and<I>(&self, others: impl FnOnce() -> I) -> Vec<&Gone<M>>
    where
        I: IntoIterator<Item = Name>,
    {
        let Kept::Many(many, _, Marked(Some(marked))) = &self.0 else {
            return self.iter().collect();
        };
        let dots = marked.iter().copied().chain(others()).inspect(steps::visit);
        dots.filter_map(|dot| many.get(&dot)).collect()
    }

    /// All that can have stood for who had applied just `deps`, and maybe others of those: whoever
    /// writes a slot again has overwritten what it wrote before, or somebody had whom it had heard.
    pub(crate) fn last_heard(&self, deps: &VersionVector) -> Vec<Name> {
        match &self.0 {
            Kept::Few(few) => {
                let heard = few.iter().filter(|gone| covers(deps, &gone.sibling.dot));
                heard.map(|gone| name(&gone.sibling.dot)).collect()
            }
            Kept::Many(many, ..) => {
                let upto = |node| (node, 0)..=(node, deps.get(&node));
                let last = nodes(many).filter_map(|node| many.range(upto(node)).next_back());
                last.map(|(dot, _)| *dot).collect()
            }
        }
    }

    /// All of which nobody had heard who had applied just `deps`.
    pub(crate) fn unheard(&self, deps: &VersionVector) -> Vec<&Gone<M>> {
        match &self.0 {
            Kept::Few(few) => few.iter().filter(|gone| !covers(deps, &gone.sibling.dot)).collect(),
            Kept::Many(many, ..) => {
                let after = |node| (node, deps.get(&node) + 1)..=(node, u64::MAX);
                let after = nodes(many).flat_map(|node| many.range(after(node)));
                after.map(|(_, gone)| gone).inspect(steps::visit).collect()
            }
        }
    }
}

/// Who wrote any.
fn nodes<M>(many: &BTreeMap<Name, Gone<M>>) -> impl Iterator<Item = NodeId> {
    each_node(|from| many.range((from, 0)..).next().map(|((node, _), _)| *node))
}
