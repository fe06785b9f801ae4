//! Pages of listings.
//!
//! **Invariants.** A listing that nobody changes is given whole, each item once, whatever the page
//! size.
//!
//! **Must not know:** what is listed, how a marker looks to a client.

use std::iter;

/// Which part of a listing is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The last key that was seen, as `next` gave it. Any text is accepted.
    pub marker: Option<String>,
    /// At most this many items.
    pub max_items: usize,
}

/// After so many items that are looked at and not wanted a page ends, whatever it holds: else one
/// call could keep everybody waiting. AWS lets a page end early too ("IAM might return fewer than
/// the `MaxItems` number of results, even when there are more results available").
pub(crate) const LOOKED_AT_MAX: usize = 5_000;

impl Default for Page {
    fn default() -> Self {
        Self { marker: None, max_items: model::limits::MAX_ITEMS_DEFAULT }
    }
}

/// A part of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing<T> {
    /// The items, sorted by key.
    pub items: Vec<T>,
    /// The marker of the next page, if there is one.
    pub next: Option<String>,
}

impl Page {
    /// Cuts the page out of `(key, item)` pairs; keys differ. `max_items` of 0 counts as 1, since a
    /// page without items could not name the next.
    pub(crate) fn cut<T>(&self, items: impl IntoIterator<Item = (String, T)>) -> Listing<T> {
        let mut items: Vec<(String, T)> = items
            .into_iter()
            .filter(|(key, _)| self.marker.as_ref().is_none_or(|marker| key > marker))
            .collect();
        items.sort_by(|(left, _), (right, _)| left.cmp(right));
        let max = self.max_items.max(1);
        let more = items.len() > max;
        items.truncate(max);
        let next = if more { items.last().map(|(key, _)| key.clone()) } else { None };
        Listing { items: items.into_iter().map(|(_, item)| item).collect(), next }
    }

    /// Takes the page from `(key, item)` pairs that come in the order of their keys, and only as
    /// many of them as it needs. `show` leaves out what is not wanted.
    pub(crate) fn walk<T, U>(
        &self,
        items: impl IntoIterator<Item = (String, T)>,
        mut show: impl FnMut(T) -> Option<U>,
    ) -> Listing<U> {
        let is_new =
            |(key, _): &(String, T)| self.marker.as_ref().is_none_or(|marker| key > marker);
        let (max, mut last) = (self.max_items.max(1), None);
        let (mut found, mut unwanted) = (Vec::new(), 0);
        for (key, item) in items.into_iter().filter(is_new) {
            match show(item) {
                Some(_) if found.len() == max => return Listing { items: found, next: last },
                Some(shown) => found.push(shown),
                None => unwanted += 1,
            }
            last = Some(key);
            if unwanted == LOOKED_AT_MAX {
                return Listing { items: found, next: last };
            }
        }
        Listing { items: found, next: None }
    }

    /// No key of the page has a first word that sorts before this one.
    pub(crate) fn first_word(&self) -> &str {
        first_word(self.marker.as_deref().unwrap_or_default())
    }

    /// The same of what stands behind `part `, in a listing of several parts: `None` if the page
    /// begins after that part.
    pub(crate) fn first_word_in(&self, part: &str) -> Option<&str> {
        let marker = self.marker.as_deref().unwrap_or_default();
        let rest = marker.strip_prefix(part).and_then(|rest| rest.strip_prefix(' '));
        rest.map(first_word).or_else(|| (marker <= part).then_some(""))
    }
}

/// A word ends before whatever sorts before all that names are made of.
pub(crate) fn first_word(text: &str) -> &str {
    text.split(|letter: char| letter <= ' ').next().unwrap_or_default()
}

/// Two listings that are in the order of their keys, as one.
pub(crate) fn merged<T>(
    left: impl IntoIterator<Item = (String, T)>,
    right: impl IntoIterator<Item = (String, T)>,
) -> impl Iterator<Item = (String, T)> {
    let (mut left, mut right) = (left.into_iter().peekable(), right.into_iter().peekable());
    iter::from_fn(move || match (left.peek(), right.peek()) {
        (Some((first, _)), Some((second, _))) if second < first => right.next(),
        (Some(_), _) => left.next(),
        (None, _) => right.next(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_page_size_gives_each_item_once_in_order() {
        for max_items in 0..=6 {
            let mut page = Page { marker: None, max_items };
            let mut seen = Vec::new();
            loop {
                let listing = page.cut([3, 1, 4, 0, 2].map(|n| (format!("k{n}"), n)));
                assert!(listing.items.len() <= max_items.max(1));
                seen.extend(listing.items);
                page.marker = listing.next;
                if page.marker.is_none() {
                    break;
                }
            }
            assert_eq!(seen, [0, 1, 2, 3, 4]);
        }
    }

    #[test]
    fn a_walk_gives_the_pages_that_a_cut_gives() {
        let keyed = || [0, 1, 2, 3, 4, 5].map(|n| (format!("k{n}"), n));
        for wanted in 0..0b100_0000 {
            let is_wanted = |n: &i32| wanted >> n & 1 == 1;
            for max_items in 1..=6 {
                let mut page = Page { marker: None, max_items };
                loop {
                    let cut = page.cut(keyed().into_iter().filter(|(_, n)| is_wanted(n)));
                    let walked = page.walk(keyed(), |n| is_wanted(&n).then_some(n));
                    assert_eq!(walked.items, cut.items);
                    assert_eq!(walked.next.is_some(), cut.next.is_some());
                    page.marker = walked.next;
                    if page.marker.is_none() {
                        break;
                    }
                }
            }
        }
    }

    #[test]
    fn a_walk_past_much_that_is_not_wanted_ends_and_goes_on() {
        let last = LOOKED_AT_MAX + 1;
        let keyed = || (0..=last).map(|n| (format!("k{n:08}"), n));
        let mut page = Page::default();
        let Listing { items, next } = page.walk(keyed(), |n| (n == last).then_some(n));
        assert!(items.is_empty());
        page.marker = next;
        let Listing { items, next } = page.walk(keyed(), |n| (n == last).then_some(n));
        assert_eq!((items, next), (vec![last], None));
    }
}
