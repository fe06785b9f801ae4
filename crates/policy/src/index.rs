//! The statements of a set of documents by what a request says (DESIGN §7): those about one service
//! beside each other, each a row that says where it lies and of which actions and resources it can
//! be. That rules nearly all of them out. A row is eight bytes, since there are as many sets as
//! principals, and most of what a decision takes is waiting for memory. What is compared in full is
//! each document's own, and shared by all sets that it is in.
//!
//! **Invariants.** Services that share a number are one section: actions are compared whole.
//!
//! **Must not know:** layers, who is asking.

use std::sync::Arc;

use crate::{
    Effect, Request,
    block::{Block, Entry, Verbs, count, first_bytes},
    budget::{Budget, Scope},
    fingerprint::{Mark, Marked},
    name::{hash, mix},
    truth::Truth,
};

/// Longer runs are several.
const RUN_MAX: usize = u16::MAX as usize;
/// Set in the verbs of a row that denies.
const DENIES: u16 = 1 << 15;

/// A request as it is looked up.
pub(crate) struct Asked<'a> {
    pub(crate) request: &'a Request<'a>,
    /// Folded.
    pub(crate) action: &'a [u8],
    pub(crate) number: u32,
    service: Option<u32>,
    /// The first bytes of the action's name.
    pub(crate) first: u32,
    verb: u16,
    marked: Marked<'a>,
    pub(crate) scope: Scope<'a>,
}

impl<'a> Asked<'a> {
    /// `action` is the request's, folded.
    // Every decision comes through here once, and through both `scan`s.
    #[inline(always)]
    pub(crate) fn new(action: &'a [u8], request: &'a Request<'a>, budget: &'a Budget) -> Self {
        let colon = action.iter().position(|byte| *byte == b':');
        let (service, name) = match colon.and_then(|colon| action.split_at_checked(colon)) {
            Some((service, name)) => (Some(service), name.get(1..).unwrap_or_default()),
            None => (None, &[][..]),
        };
        let first = first_bytes(name);
        Self {
            request,
            action,
            number: hash(action),
            service: service.map(hash),
            first,
            verb: Verbs::of(first).0,
            marked: Marked::new(request.resource.as_bytes()),
            scope: Scope { context: request.context, budget },
        }
    }
}

/// What a set is asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wanted {
    /// Whether it denies, else whether it allows.
    All,
    /// Whether it denies.
    Denials,
}

/// What a set comes to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Found {
    Deny,
    Allow,
    Nothing,
}

/// The statements of one set.
#[derive(Clone, Debug)]
pub(crate) struct Index {
    /// In order of their services, after what is for any; the last one is empty and says where the
    /// one before it ends.
    sections: Box<[Section]>,
    /// Of each section first its runs: the place of their marks, and how many they are. Then the
    /// marks' numbers, in order within each run.
    marks: Box<[u16]>,
    /// In the order of the marks.
    rows: Box<[Row]>,
    blocks: Box<[Arc<Block>]>,
    /// How many bits of a row's place are its own; those above are its document's.
    row_bits: u32,
    /// Whether any row denies.
    denies: bool,
    /// Whether a row allows all that there is, as most guard rails and boundaries do.
    allows_all: bool,
}

/// Of the same rows of the same documents, not of some that say the same.
impl PartialEq for Index {
    fn eq(&self, other: &Self) -> bool {
        let same = |(one, other): (&Arc<Block>, &Arc<Block>)| Arc::ptr_eq(one, other);
        self.blocks.len() == other.blocks.len()
            && self.blocks.iter().zip(&other.blocks).all(same)
            && (self.row_bits, &self.rows) == (other.row_bits, &other.rows)
    }
}

/// The rows of one service.
#[derive(Clone, Copy, Debug)]
struct Section {
    service: u32,
    /// Where its runs and marks begin.
    marks: u32,
    /// Its first row.
    first: u32,
    /// Whether any of its rows denies.
    denies: bool,
}

/// A statement as far as it is about one service and one resource pattern, or all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Row {
    /// What its actions begin with, and whether it denies.
    verbs: u16,
    /// Where it is, in halves: so a row takes six bytes, not eight.
    place: [u16; 2],
}

impl Row {
    fn place(self) -> u32 {
        let [high, low] = self.place;
        u32::from(high) << 16 | u32::from(low)
    }
}

impl Index {
    /// What the statements come to: a `Deny` that may apply, else, if that is asked for, an `Allow`
    /// that does.
    #[inline(always)]
    pub(crate) fn scan(&self, asked: &Asked<'_>, allows: Wanted) -> Found {
        let mut wanted = if self.allows_all { Wanted::Denials } else { allows };
        let denies = (wanted == Wanted::All || self.denies)
            && (self.section_of(asked).is_some_and(|at| self.denies_in(at, asked, &mut wanted))
                || self.denies_in(0, asked, &mut wanted));
        match (denies, wanted == allows) {
            (true, _) => Found::Deny,
            (false, true) => Found::Nothing,
            (false, false) => Found::Allow,
        }
    }

    /// The section of the request's service.
    fn section_of(&self, asked: &Asked<'_>) -> Option<usize> {
        let service = asked.service?;
        let named = self.sections.get(1..self.sections.len().checked_sub(1)?)?;
        let at = named.partition_point(|section| section.service < service);
        (named.get(at)?.service == service).then_some(at + 1)
    }

    /// Whether a row of a section denies. Once one allows, only denials are wanted.
    #[inline]
    fn denies_in(&self, at: usize, asked: &Asked<'_>, wanted: &mut Wanted) -> bool {
        let Some([section, after]) = self.sections.get(at..at + 2) else { return false };
        let open = after.first > section.first && (*wanted == Wanted::All || section.denies);
        let denies = |row, wanted: &mut Wanted| self.denies_at(row, asked, wanted);
        open && self.any_candidate(section, after, asked, wanted, denies)
    }

    /// Calls `found` with the document and position of each statement of `effect` that applies.
    /// A statement with several rows can be reported several times.
    pub(crate) fn matches(
        &self,
        asked: &Asked<'_>,
        effect: Effect,
        mut found: impl FnMut(&Block, u32),
    ) {
        let (denies, least) = match effect {
            Effect::Allow => (0, Truth::True),
            Effect::Deny => (DENIES, Truth::Unknown),
        };
        let mut visit = |row: usize, _: &mut Wanted| {
            if let Some(row) = self.rows.get(row)
                && row.verbs & DENIES == denies
                && row.verbs & asked.verb != 0
                && let Some((block, row)) = self.locate(*row)
                && block.applies(row, asked, least)
                && let Some(statement) = block.statement_of(row)
            {
                found(block, statement);
            }
            false
        };
        for at in self.section_of(asked).into_iter().chain([0]) {
            if let Some([section, after]) = self.sections.get(at..at + 2) {
                self.any_candidate(section, after, asked, &mut Wanted::All, &mut visit);
            }
        }
    }

    /// Returns a row's document, and its position there.
    fn locate(&self, row: Row) -> Option<(&Block, u32)> {
        let place = row.place();
        let block = self.blocks.get((place >> self.row_bits) as usize)?;
        Some((block, place & ((1 << self.row_bits) - 1)))
    }

    /// Visits the rows of a section that the resource does not rule out, until `visit` is true.
    fn any_candidate(
        &self,
        section: &Section,
        after: &Section,
        asked: &Asked<'_>,
        wanted: &mut Wanted,
        mut visit: impl FnMut(usize, &mut Wanted) -> bool,
    ) -> bool {
        let marks = self.marks.get(section.marks as usize..after.marks as usize);
        let marks = marks.unwrap_or_default();
        // What is not looked at for want of steps allows nothing, and may deny.
        if !asked.scope.budget.spend(marks.len()) {
            return section.denies;
        }
        let mut first = section.first as usize;
        let runs = marks.len().saturating_sub(after.first as usize - first);
        let (runs, mut numbers) = marks.split_at(runs);
        // Rows without a mark come last, so that the first run tells whether any has one.
        let marked = runs.first().is_some_and(|place| *place != Mark::NONE.place);
        let colons = if marked { asked.marked.colons() } else { None };
        for [place, count] in runs.as_chunks::<2>().0 {
            let (own, others) = numbers.split_at(usize::from(*count).min(numbers.len()));
            numbers = others;
            let denies = match colons.filter(|_| *place != Mark::NONE.place) {
                None => (first..first + own.len()).any(|row| visit(row, wanted)),
                Some(colons) => colons.iter().any(|colon| {
                    let number = asked.marked.number_at(*colon, *place);
                    number.is_some_and(|number| {
                        let from = own.partition_point(|other| *other < number);
                        let mut marked = (from..).take_while(|at| own.get(*at) == Some(&number));
                        marked.any(|at| visit(first + at, wanted))
                    })
                }),
            };
            if denies {
                return true;
            }
            if *wanted == Wanted::Denials && !section.denies {
                return false;
            }
            first += own.len();
        }
        false
    }

    /// Whether a row denies; if it allows and that is wanted, only denials are from then on.
    // Few rows come to this: the search for them is faster without it inside.
    #[inline(never)]
    fn denies_at(&self, row: usize, asked: &Asked<'_>, wanted: &mut Wanted) -> bool {
        let Some(row) = self.rows.get(row) else { return false };
        let denies = row.verbs & DENIES != 0;
        if row.verbs & asked.verb == 0 || (*wanted == Wanted::Denials && !denies) {
            return false;
        }
        let Some((block, row)) = self.locate(*row) else { return denies };
        let least = if denies { Truth::Unknown } else { Truth::True };
        let applies = block.applies(row, asked, least);
        if applies && !denies {
            *wanted = Wanted::Denials;
        }
        applies && denies
    }

    /// Adds what tells it from others to a number.
    pub(crate) fn number(&self, number: u64) -> u64 {
        let documents = self.blocks.iter().map(|block| Arc::as_ptr(block).addr() as u64);
        documents.fold(number, mix)
    }

    /// The bytes it takes beside the documents' own.
    pub(crate) fn bytes(&self) -> usize {
        let Self { blocks, sections, marks, rows, row_bits: _, denies: _, allows_all: _ } = self;
        size_of_val(&**blocks)
            + size_of_val(&**sections)
            + size_of_val(&**marks)
            + size_of_val(&**rows)
    }
}

/// An index in the making.
#[derive(Default)]
pub(crate) struct Builder {
    blocks: Vec<Arc<Block>>,
    rows: Vec<Placed>,
    allows_all: bool,
}

/// A row on its way to its place.
#[derive(Clone, Copy)]
struct Placed {
    service: Option<u32>,
    mark: Mark,
    verbs: u16,
    block: u32,
    row: u32,
}

impl Builder {
    /// Adds those entries of a document that are wanted.
    pub(crate) fn add(&mut self, block: &Arc<Block>, wanted: impl Fn(&Entry) -> bool) {
        let place = count(self.blocks.len());
        let before = self.rows.len();
        for entry in block.entries().iter().filter(|entry| wanted(entry)) {
            let denies = if entry.effect == Effect::Deny { DENIES } else { 0 };
            let (service, verbs) = (entry.service, entry.verbs.0 | denies);
            let rows = block.rows(entry);
            self.allows_all |= entry.effect == Effect::Allow
                && rows.clone().any(|(row, _)| block.is_everything(row));
            self.rows.extend(rows.map(|(row, mark)| Placed {
                service,
                mark,
                verbs,
                block: place,
                row,
            }));
        }
        if self.rows.len() > before {
            self.blocks.push(Arc::clone(block));
        }
    }

    pub(crate) fn build(self) -> Index {
        let Self { blocks, mut rows, allows_all } = self;
        rows.sort_unstable_by_key(|placed| {
            let Placed { service, mark, verbs: _, block, row } = placed;
            (*service, *mark, *block, *row)
        });
        let (mut sections, mut marks, mut first) = (Vec::new(), Vec::new(), 0);
        if rows.first().is_some_and(|first| first.service.is_some()) {
            sections.push(Section { service: 0, marks: 0, first: 0, denies: false });
        }
        for section in rows.chunk_by(|one, other| one.service == other.service) {
            let service = section.first().and_then(|first| first.service).unwrap_or_default();
            let denies = section.iter().any(|placed| placed.verbs & DENIES != 0);
            sections.push(Section { service, marks: count(marks.len()), first, denies });
            first += count(section.len());
            let runs = section.chunk_by(|one, other| one.mark.place == other.mark.place);
            for run in runs.flat_map(|run| run.chunks(RUN_MAX)) {
                marks.extend(run.first().map(|placed| placed.mark.place));
                marks.push(run.len() as u16);
            }
            marks.extend(section.iter().map(|placed| placed.mark.number));
        }
        if !rows.is_empty() {
            sections.push(Section { service: 0, marks: count(marks.len()), first, denies: false });
        }
        let row_bits = rows.iter().map(|placed| u32::BITS - placed.row.leading_zeros()).max();
        let row_bits = row_bits.unwrap_or_default();
        let row = |Placed { block, row, verbs, .. }: &Placed| {
            let place = u64::from(*block) << row_bits | u64::from(*row);
            let place = u32::try_from(place);
            let place = place.expect("nobody has so many policies as long as policies may be");
            Row { verbs: *verbs, place: [(place >> 16) as u16, place as u16] }
        };
        Index {
            denies: sections.iter().any(|section| section.denies),
            blocks: blocks.into(),
            sections: sections.into(),
            marks: marks.into(),
            rows: rows.iter().map(row).collect(),
            row_bits,
            allows_all,
        }
    }
}
