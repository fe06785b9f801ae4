//! The shapes of network faults.

use crate::{
    cluster::network::{Damage, Links},
    history::Host,
};

#[derive(Clone, Copy)]
pub(super) enum Shape {
    /// The first host has no links.
    One,
    /// The first two hosts reach only each other.
    Pair,
    /// Hosts at even positions cannot reach those at odd positions.
    Halves,
    /// Like `Halves`, but the last host reaches both sides.
    Bridge,
    /// Each host reaches only its two neighbours.
    Ring,
    /// The first host can send, but receives nothing.
    OneWay,
    /// Every link is affected.
    All,
}

impl Shape {
    pub(super) fn links(self, hosts: &[Host], damage: Damage) -> Links {
        let last = hosts.len() - 1;
        let pairs = (0..=last).flat_map(|from| (0..=last).map(move |to| (from, to)));
        let affected = pairs.filter(|(from, to)| from != to).filter(|&(from, to)| match self {
            Self::One => from == 0 || to == 0,
            Self::Pair => (from < 2) != (to < 2),
            Self::Halves => from % 2 != to % 2,
            Self::Bridge => from % 2 != to % 2 && from != last && to != last,
            Self::Ring => from.abs_diff(to) != 1 && from.abs_diff(to) != last,
            Self::OneWay => to == 0,
            Self::All => true,
        });
        affected.map(|(from, to)| ((hosts[from], hosts[to]), damage)).collect()
    }
}

/// Lists the links as `1-2` for both directions, and `1>2` for one.
pub(super) fn describe(links: &Links) -> String {
    let names = links.keys().filter_map(|&(from, to)| {
        if links.contains_key(&(to, from)) {
            (from < to).then(|| format!("{from}-{to}"))
        } else {
            Some(format!("{from}>{to}"))
        }
    });
    names.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_shape_cuts_its_links() {
        let cut = |shape: Shape| describe(&shape.links(&[1, 2, 3, 4, 5], Damage::Drop));
        assert_eq!(cut(Shape::One), "1-2 1-3 1-4 1-5");
        assert_eq!(cut(Shape::Pair), "1-3 1-4 1-5 2-3 2-4 2-5");
        assert_eq!(cut(Shape::Halves), "1-2 1-4 2-3 2-5 3-4 4-5");
        assert_eq!(cut(Shape::Bridge), "1-2 1-4 2-3 3-4");
        assert_eq!(cut(Shape::Ring), "1-3 1-4 2-4 2-5 3-5");
        assert_eq!(cut(Shape::OneWay), "2>1 3>1 4>1 5>1");
    }
}
