//! Consumers that move between nodes which applied the same transactions in different orders.

use std::collections::BTreeSet;

use crdt::{Dot, NodeId, VersionVector, advance, covers, dominates};
use fastrand::Rng;
use identity::feed::{CALL, DOUBT, RESET};
use model::{AccountId, Timestamp};
use wire::v1;

use super::{Cursor, CursorError, Entry, Expired, Journal, Mark, cursor};
use crate::Tokens;

const OWN: u64 = 1;
const OTHER: u64 = 2;
const THIRD: u64 = 3;
/// Stands for every account.
const ALL: u64 = 0;
const WRITERS: usize = 3;

#[test]
fn a_consumer_that_hops_misses_nothing_and_gets_causes_first() {
    for seed in 0..300 {
        let (mut world, mut random) = (World::new(2 + WRITERS), Rng::with_seed(seed));
        let (mut cursor, mut got) = (start(), Vec::new());
        for _ in 0..120 {
            let node = random.usize(..world.journals.len());
            match random.usize(..4) {
                0 => world.write(node % WRITERS, [OWN, OWN, OTHER][random.usize(..3)], &mut random),
                1 | 2 => _ = world.receive(node, &mut random),
                _ => got.extend(world.read(node, &mut cursor, 1 + random.usize(..3))),
            }
        }
        for node in 0..world.journals.len() {
            while world.receive(node, &mut random) {}
        }
        // A load balancer sends each poll to the next node. The consumer must still finish.
        let mut rounds = 0..1000;
        loop {
            let nodes = 0..world.journals.len();
            let more: Vec<_> = nodes.flat_map(|node| world.read(node, &mut cursor, 1)).collect();
            if more.is_empty() {
                break;
            }
            assert!(rounds.next().is_some(), "seed {seed}: no progress");
            got.extend(more);
        }
        world.check(&got, seed);
    }
}

#[test]
fn a_doubt_arrives_although_the_cursor_covers_both_of_its_causes() {
    let [a, b, c] = [1, 2, 3].map(|node| Dot::new(NodeId(node), 1));
    let (mut first, mut second) = (journal(1), journal(2));
    // The doubt needs `a` and `b`. Neither node has both when the consumer reads from it.
    append(&mut first, Some(a), &[(CALL, "a", OWN)]);
    append(&mut second, Some(b), &[(CALL, "b", OWN)]);
    let mut cursor = start();
    assert_eq!(read(&first, &mut cursor, 1), Ok(vec!["a".to_owned()]));
    append(&mut second, Some(c), &[(CALL, "c", OWN)]);
    append(&mut second, Some(a), &[(CALL, "a", OWN), (DOUBT, "doubt", OWN)]);
    assert_eq!(read(&second, &mut cursor, 1), Ok(vec!["b".to_owned()]));
    append(&mut first, Some(b), &[(CALL, "b", OWN), (DOUBT, "doubt", OWN)]);
    assert_eq!(cursor.seen(), &first.head().vector);
    assert_eq!(read(&first, &mut cursor, 1), Ok(vec!["doubt".to_owned()]));
}

#[test]
fn an_event_that_a_known_change_overtook_is_marked() {
    let [change, rename] = [1, 2].map(|node| Dot::new(NodeId(node), 1));
    let (mut first, mut second, mut cursor) = (journal(1), journal(2), start());
    append(&mut second, Some(rename), &[(CALL, "rename", OWN)]);
    read(&second, &mut cursor, 9).unwrap();
    append(&mut first, Some(change), &[(CALL, "change", OWN)]);
    append(&mut first, Some(rename), &[(CALL, "rename", OWN)]);
    let page = first.read(&mut cursor, first.head(), 9, &tokens()).unwrap();
    assert_eq!(page.overtaken, [(0, "entity".to_owned())]);
    assert_eq!(tokens().open(&page.events[0].token).as_ref(), Ok(&first.head().vector));
}

#[test]
fn a_repair_is_delivered_once_although_the_vector_stays() {
    let (mut first, mut second, mut cursor) = (journal(1), journal(2), start());
    for journal in [&mut first, &mut second] {
        append(journal, Some(Dot::new(NodeId(1), 1)), &[(CALL, "a", OWN)]);
        read(journal, &mut cursor, 9).unwrap();
    }
    let before = cursor.clone();
    append(&mut first, None, &[(RESET, "repair", OWN)]);
    let all = [&first, &second, &first].map(|it| read(it, &mut cursor, 9).unwrap().len());
    assert_eq!(all, [1, 0, 0]);
    first.trim(Timestamp::from_ms(1), u64::MAX);
    assert_eq!(read(&first, &mut before.clone(), 9), Err(Expired));
}

#[test]
fn a_cursor_expires_exactly_when_an_entry_after_it_is_dropped() {
    let (mut journal, mut cursors) = (journal(1), vec![start()]);
    for seq in 1..=3 {
        append(&mut journal, Some(Dot::new(NodeId(1), seq)), &[(CALL, "a", OWN)]);
        cursors.push(Cursor::new(account(), journal.head().clone(), Timestamp::default(), 0));
    }
    journal.trim(Timestamp::default(), journal.bytes());
    assert_eq!(journal.floor().lsn, 0);
    journal.trim(Timestamp::default(), journal.bytes() - 1);
    let counts = cursors.iter_mut().map(|it| read(&journal, it, 9).map(|ids| ids.len()));
    assert_eq!(counts.collect::<Vec<_>>(), [Err(Expired), Ok(2), Ok(1), Ok(0)]);
}

#[test]
fn a_busy_account_drops_only_its_own_entries() {
    for busy in [&[(CALL, "b", OTHER)][..], &[(CALL, "b", OTHER), (RESET, "b", THIRD)]] {
        let mut journal = journal(1);
        append(&mut journal, Some(Dot::new(NodeId(1), 1)), &[(CALL, "own", OWN)]);
        append(&mut journal, Some(Dot::new(NodeId(1), 2)), &[(RESET, "all", ALL)]);
        for seq in 3..500 {
            append(&mut journal, Some(Dot::new(NodeId(1), seq)), busy);
            journal.trim(Timestamp::default(), 4096);
        }
        assert!((3800..=4096).contains(&journal.bytes()));
        assert_eq!(read(&journal, &mut start(), 9).unwrap(), ["own", "all"]);
    }
}

#[test]
fn after_any_trim_a_cursor_gets_every_event_or_expires() {
    for seed in 0..100 {
        let (mut whole, mut trimmed, mut random) = (journal(1), journal(1), Rng::with_seed(seed));
        let mut cursors = vec![start()];
        for seq in 1..60 {
            let (id, count) = (seq.to_string(), 1 + random.usize(..2));
            let event = |_| (CALL, &*id, [OWN, OTHER, OTHER, OTHER, THIRD, ALL][random.usize(..6)]);
            let events: Vec<_> = (0..count).map(event).collect();
            for journal in [&mut whole, &mut trimmed] {
                append(journal, Some(Dot::new(NodeId(1), seq)), &events);
            }
            trimmed.trim(Timestamp::default(), 80 * seed);
            assert!(trimmed.bytes() <= 80 * seed, "seed {seed}");
            cursors.push(Cursor::new(account(), whole.head().clone(), Timestamp::default(), 0));
        }
        for cursor in cursors {
            let [all, got] = [&whole, &trimmed].map(|it| read(it, &mut cursor.clone(), 999));
            assert!(got == all || got == Err(Expired) && all != Ok(Vec::new()), "seed {seed}");
        }
    }
}

#[test]
fn only_the_exact_text_of_a_cursor_opens() {
    let mut cursor = start();
    for node in 1..=20 {
        let vector = [Dot::new(NodeId(node), 1)].into_iter().collect();
        cursor.advance(Mark { node: NodeId(node), lsn: 1, vector });
    }
    let text = cursor.seal(&tokens()).unwrap();
    assert_eq!(Cursor::open(&tokens(), &text), Ok(cursor));
    for at in 0..text.len() {
        let other = if &text[at..=at] == "A" { "B" } else { "A" };
        let altered = [&text[..at], other, &text[at + 1..]].concat();
        assert!(Cursor::open(&tokens(), &altered).is_err(), "{at}");
    }
    assert_eq!(Cursor::open(&Tokens::new("other", &[7; 32]), &text), Err(CursorError::Cluster));
    assert!(tokens().open(&text).is_err());
    let token = tokens().seal(&VersionVector::new()).unwrap();
    assert_eq!(Cursor::open(&tokens(), &token), Err(CursorError::Format));
    let long = |chars| Cursor::open(&tokens(), &"A".repeat(chars));
    assert_eq!(long(cursor::CURSOR_CHARS_MAX), Err(CursorError::Malformed));
    assert_eq!(long(cursor::CURSOR_CHARS_MAX + 1), Err(CursorError::TooLong));
}

struct Write {
    dot: Dot,
    deps: VersionVector,
    account: u64,
    /// A concurrent write. The two together cause a doubt.
    races: Option<Dot>,
}

struct World {
    writes: Vec<Write>,
    journals: Vec<Journal>,
}

impl World {
    fn new(nodes: usize) -> Self {
        Self { writes: Vec::new(), journals: (1..).take(nodes).map(journal).collect() }
    }

    fn write(&mut self, node: usize, account: u64, random: &mut Rng) {
        let Mark { node: id, vector: deps, .. } = self.journals[node].head().clone();
        let mut concurrent = self.writes.iter().map(|it| it.dot).filter(|it| !covers(&deps, it));
        let races = concurrent.nth(random.usize(..3));
        self.writes.push(Write { dot: deps.inc(id), deps, account, races });
        self.apply(node, self.writes.len() - 1);
    }

    /// Applies a random write whose dependencies the node has. Returns false if there is none.
    fn receive(&mut self, node: usize, random: &mut Rng) -> bool {
        let has = &self.journals[node].head().vector;
        let is_ready = |it: &Write| !covers(has, &it.dot) && dominates(has, &it.deps);
        let ready: Vec<_> =
            (0..self.writes.len()).filter(|it| is_ready(&self.writes[*it])).collect();
        let chosen = ready.get(random.usize(..ready.len().max(1)));
        chosen.map(|index| self.apply(node, *index)).is_some()
    }

    fn apply(&mut self, node: usize, index: usize) {
        let Write { dot, account, .. } = self.writes[index];
        let mut events = vec![(CALL, id(CALL, dot), account)];
        let has = &self.journals[node].head().vector;
        for write in &self.writes {
            let Some(other) = write.races else { continue };
            if write.dot == dot && covers(has, &other) || other == dot && covers(has, &write.dot) {
                events.push((DOUBT, id(DOUBT, write.dot), write.account));
            }
        }
        let events: Vec<_> = events.iter().map(|(cause, id, to)| (*cause, &**id, *to)).collect();
        append(&mut self.journals[node], Some(dot), &events);
    }

    /// A node that lacks the cursor's writes answers nothing.
    fn read(&self, node: usize, cursor: &mut Cursor, limit: usize) -> Vec<String> {
        let journal = &self.journals[node];
        let can_serve = dominates(&journal.head().vector, cursor.seen());
        if can_serve { read(journal, cursor, limit).unwrap() } else { Vec::new() }
    }

    fn check(&self, got: &[String], seed: u64) {
        let own = || self.writes.iter().filter(|write| write.account == OWN);
        let doubts = own().filter(|it| it.races.is_some()).map(|it| id(DOUBT, it.dot));
        let expected: BTreeSet<_> = own().map(|it| id(CALL, it.dot)).chain(doubts).collect();
        assert_eq!(got.iter().cloned().collect::<BTreeSet<_>>(), expected, "seed {seed}");
        let calls = got.iter().filter(|it| it.starts_with(CALL));
        assert_eq!(calls.count(), own().count(), "seed {seed}: a call was repeated");
        let place = |cause, dot| got.iter().position(|it| *it == id(cause, dot));
        for write in own() {
            for earlier in own().filter(|it| covers(&write.deps, &it.dot)) {
                assert!(place(CALL, earlier.dot) < place(CALL, write.dot), "seed {seed}");
            }
            for cause in write.races.into_iter().flat_map(|other| [other, write.dot]) {
                assert!(place(CALL, cause) < place(DOUBT, write.dot), "seed {seed}");
            }
        }
    }
}

fn id(cause: &str, dot: Dot) -> String {
    format!("{cause} {}.{}", dot.actor, dot.counter)
}

fn account() -> AccountId {
    AccountId::from_number(OWN).unwrap()
}

fn tokens() -> Tokens {
    Tokens::new("cluster", &[7; 32])
}

fn start() -> Cursor {
    Cursor::new(account(), Mark::default(), Timestamp::default(), 0)
}

fn journal(node: u32) -> Journal {
    Journal::starting_at(Mark { node: NodeId(node), ..Mark::default() })
}

/// Appends a transaction's entry, or a repair's. An event is a cause, an id and an account.
fn append(journal: &mut Journal, dot: Option<Dot>, events: &[(&str, &str, u64)]) {
    let mut head = journal.head().clone();
    head.lsn += 1;
    dot.into_iter().for_each(|dot| advance(&mut head.vector, dot));
    let change = |&(cause, id, account): &(&str, &str, u64)| v1::AddressedChange {
        event: Some(v1::ChangeEvent { id: id.into(), cause: cause.into(), ..Default::default() }),
        account: Some(account).filter(|account| *account != ALL),
        except: None,
        entity: "entity".to_owned(),
    };
    let entry = Entry::new(&v1::ChangeEntry {
        mark: Some(head.to_message()),
        dot: dot.map(|dot| v1::Dot { node: dot.actor.0, seq: dot.counter }),
        is_repair: dot.is_none(),
        changes: events.iter().map(change).collect(),
    });
    journal.extend(vec![entry], head, Timestamp::default());
}

/// The cursor goes through its text, as it does between two polls.
fn read(journal: &Journal, cursor: &mut Cursor, limit: usize) -> Result<Vec<String>, Expired> {
    let page = journal.read(cursor, journal.head(), limit, &tokens())?;
    *cursor = Cursor::open(&tokens(), &cursor.seal(&tokens()).unwrap()).unwrap();
    Ok(page.events.into_iter().map(|event| event.id).collect())
}
