//! Finds one value for tests that read it as a number, a date or an address.
//!
//! **Invariants.** The tests of one family change their result only at their bounds, so each bound
//! and its two neighbours stand for all readable values.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use model::Timestamp;

use super::{Glob, Set, Solution, text::Wanted};
use crate::{
    budget::Budget,
    condition::Comparison,
    operand::{Binary, Decimal, Network, ONE, parse_date},
};

/// The most texts that the globs propose for the typed tests.
const PROPOSALS_MAX: usize = 12;
/// A [`Decimal`] is smaller than this.
const DECIMAL_END: i128 = 1_000_000_000_000_000_000 * ONE;

/// A way to read a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Family {
    Number,
    Date,
    Address,
    Binary,
}

/// A test of a text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Typed {
    Number(Comparison, Decimal),
    Date(Comparison, Timestamp),
    Address(Network),
    Unreadable(Family),
}

/// A text as one family reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Point {
    Number(Decimal),
    Date(Timestamp),
    Address(IpAddr),
    Binary,
}

impl Family {
    fn read(self, text: &str) -> Option<Point> {
        match self {
            Self::Number => Decimal::read(text).map(Point::Number),
            Self::Date => parse_date(text).map(Point::Date),
            Self::Address => text.parse().ok().map(Point::Address),
            Self::Binary => Binary::parse(text).map(|_| Point::Binary),
        }
    }

    /// Returns values that stand for all that no bound is near.
    fn points(self) -> Vec<Point> {
        match self {
            Self::Number => vec![Point::Number(Decimal(0))],
            Self::Date => vec![Point::Date(Timestamp::from_secs(0))],
            Self::Address => {
                let mapped = [Ipv4Addr::UNSPECIFIED, Ipv4Addr::BROADCAST];
                let [first, last] = mapped.map(|address| address.to_ipv6_mapped().into());
                let usual = [[203, 0, 113, 7].into(), [0x2001, 0xdb8, 0, 0, 0, 0, 0, 7_u16].into()];
                // The IPv4-mapped addresses are a gap among the IPv6 addresses.
                usual.into_iter().chain(outside(first, last)).map(Point::Address).collect()
            }
            Self::Binary => vec![Point::Binary],
        }
    }
}

impl Typed {
    pub(super) fn holds(&self, text: &str) -> bool {
        match self.family().read(text) {
            Some(point) => self.holds_at(point) == Some(true),
            None => matches!(self, Self::Unreadable(_)),
        }
    }

    fn family(&self) -> Family {
        match self {
            Self::Number(..) => Family::Number,
            Self::Date(..) => Family::Date,
            Self::Address(_) => Family::Address,
            Self::Unreadable(family) => *family,
        }
    }

    /// Returns `None` for a point of another family.
    fn holds_at(&self, point: Point) -> Option<bool> {
        match (self, point) {
            (Self::Number(test, bound), Point::Number(own)) => Some(test.accepts(own.cmp(bound))),
            (Self::Date(test, bound), Point::Date(own)) => Some(test.accepts(own.cmp(bound))),
            (Self::Address(network), Point::Address(own)) => Some(network.contains(own)),
            (Self::Unreadable(family), _) => (*family == point.family()).then_some(false),
            (Self::Number(..) | Self::Date(..) | Self::Address(_), _) => None,
        }
    }

    /// Returns the values around its bounds, the most readable first.
    fn points(&self) -> Vec<Point> {
        match self {
            Self::Number(_, bound) => [0, ONE, -ONE, 1, -1]
                .map(|step| bound.0 + step)
                .into_iter()
                .filter(|number| number.abs() < DECIMAL_END)
                .map(|number| Point::Number(Decimal(number)))
                .collect(),
            Self::Date(_, bound) => [0, 1_000, -1_000, 1, -1]
                .into_iter()
                .filter_map(|step| bound.ms().checked_add_signed(step))
                .map(|ms| Point::Date(Timestamp::from_ms(ms)))
                .collect(),
            Self::Address(network) => {
                let (first, last) = network.bounds();
                [first, last].into_iter().chain(outside(first, last)).map(Point::Address).collect()
            }
            Self::Unreadable(_) => Vec::new(),
        }
    }
}

impl Point {
    fn family(self) -> Family {
        match self {
            Self::Number(_) => Family::Number,
            Self::Date(_) => Family::Date,
            Self::Address(_) => Family::Address,
            Self::Binary => Family::Binary,
        }
    }

    /// Returns ways to write it. The later ones can avoid a glob that matches the first.
    fn spellings(self) -> Vec<String> {
        match self {
            Self::Number(number) => {
                let text = number.to_string();
                vec![text.clone(), format!("+{text}"), format!("{text}.0")]
            }
            Self::Date(time) => {
                let seconds = time.to_string();
                let exact = format!("{}.{:03}Z", seconds.trim_end_matches('Z'), time.ms() % 1_000);
                let whole = time.ms().is_multiple_of(1_000);
                let others = whole.then(|| [seconds, time.secs().to_string()]);
                others.into_iter().flatten().chain([exact]).collect()
            }
            Self::Address(IpAddr::V4(own)) => vec![own.to_string(), format!("::ffff:{own}")],
            Self::Address(IpAddr::V6(own)) => vec![own.to_string()],
            Self::Binary => vec!["ZXhhbXBsZQ==".to_owned(), "b3RoZXI=".to_owned()],
        }
    }
}

/// Returns the addresses next to a range.
fn outside(first: IpAddr, last: IpAddr) -> impl Iterator<Item = IpAddr> {
    [(first, -1_i8), (last, 1)].into_iter().filter_map(|(address, step)| match address {
        IpAddr::V4(own) => {
            own.to_bits().checked_add_signed(step.into()).map(Ipv4Addr::from).map(Into::into)
        }
        IpAddr::V6(own) => {
            own.to_bits().checked_add_signed(step.into()).map(Ipv6Addr::from).map(Into::into)
        }
    })
}

impl Wanted<'_> {
    /// Searches by all members of the sets. With variables, a value is only a hint.
    pub(super) fn find(&self, budget: &Budget) -> Solution<String> {
        let tests = || self.sets().flat_map(|set| &set.typed);
        let families: BTreeSet<Family> = tests().map(Typed::family).collect();
        if families.is_empty() {
            return self.find_text(budget).map_or(Solution::Impossible, Solution::Found);
        }
        let mut readable = Solution::Impossible;
        let points = families.into_iter().flat_map(Family::points);
        for point in points.chain(tests().flat_map(Typed::points)) {
            if !budget.spend(self.sets().map(|set| 1 + set.typed.len()).sum()) {
                return Solution::Open;
            }
            if !self.rules_out(point) {
                readable = Solution::Open;
                let mut spellings = point.spellings().into_iter();
                if let Some(text) = spellings.find(|text| self.accepts(text, budget)) {
                    return Solution::Found(text);
                }
            }
        }
        if readable == Solution::Open {
            readable = self.propose(|set| set.typed.is_empty(), budget);
        }
        let reads = |set: &Set| set.typed.iter().any(|one| matches!(one, Typed::Unreadable(_)));
        let must_be_readable = self.outside.iter().any(|set| reads(set));
        if must_be_readable {
            return readable;
        }
        readable.or(|| self.propose(|set| !reads(set), budget))
    }

    /// Returns true if no way to write the point can succeed.
    fn rules_out(&self, point: Point) -> bool {
        let results = |set: &Set, result| {
            set.typed.iter().filter(|one| one.holds_at(point) == result).count()
        };
        self.inside.iter().any(|set| results(set, Some(false)) == set.len())
            || self.outside.iter().any(|set| results(set, Some(true)) > 0)
    }

    fn accepts(&self, text: &str, budget: &Budget) -> bool {
        self.inside.iter().all(|set| set.has_variables() || set.contains(text, budget))
            && !self.outside.iter().any(|set| set.contains(text, budget))
    }

    /// Tries the texts that the globs allow. Only the required sets that `counts` take part.
    fn propose(&self, counts: impl Fn(&Set) -> bool, budget: &Budget) -> Solution<String> {
        let inside: Vec<&Set> = self.inside.iter().copied().filter(|set| counts(set)).collect();
        let mut tried = Vec::new();
        while tried.len() < PROPOSALS_MAX {
            let refused = Set::of(tried.iter().cloned());
            let outside = self.outside.iter().copied().chain([&refused]).collect();
            match (Wanted { inside: inside.clone(), outside }).find_text(budget) {
                None => return Solution::Impossible,
                Some(text) if self.accepts(&text, budget) => return Solution::Found(text),
                Some(text) => tried.push(Glob::literal(&text)),
            }
        }
        Solution::Open
    }
}
