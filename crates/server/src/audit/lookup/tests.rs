//! Pages through the files of several nodes.

use std::{fs, io::Write as _, path::PathBuf};

use flate2::{Compression, write::GzEncoder};
use model::Timestamp;
use tempfile::TempDir;

use super::*;
use crate::audit::search::Searcher;

const ACCOUNT: &str = "123456789012";
const START: u64 = 1_772_366_400;

#[test]
fn pages_of_any_size_return_each_event_once_and_in_order() {
    let (root, mut times) = (TempDir::new().unwrap(), Vec::new());
    for node in 1..=3 {
        for segment in 0..6 {
            // Files overlap, share seconds, and hold their records out of order.
            let seconds = [3, 0, 7, 7].map(|n| (segment * 40 + n * u64::from(node) * 10) % 300);
            write(&root, node, segment, &seconds);
            times.extend(seconds);
        }
    }
    times.sort_by(|a, b| b.cmp(a));
    for max in [1, 2, 7, 50] {
        assert_eq!(pages(&root, all(max)).concat(), times);
    }
    let (start, end) = (Some((START + 70) as f64), Some((START + 200) as f64));
    times.retain(|time| (70..=200).contains(time));
    assert_eq!(pages(&root, Lookup { start, end, ..all(5) }).concat(), times);
}

#[test]
fn a_node_with_more_files_than_one_search_reads_holds_back_older_events() {
    let root = TempDir::new().unwrap();
    (0..600).for_each(|segment| drop(write(&root, 1, segment, &[segment / 20])));
    write(&root, 2, 0, &[0]);
    let found = pages(&root, all(50));
    assert!(found[0].is_empty());
    assert!(found.concat().iter().rev().is_sorted());
    assert_eq!(found.concat().len(), 601);
    let later = Lookup { start: Some((START + 60) as f64), ..all(50) };
    assert_eq!(pages(&root, later).len(), 1, "the names rule out every file");
}

#[test]
fn a_damaged_file_hides_no_other_file() {
    let root = TempDir::new().unwrap();
    let files = [1, 2, 3, 4].map(|n| write(&root, 1, n, &[n * 60, n * 60 + 1]));
    fs::write(&files[2], "damaged").unwrap();
    assert_eq!(pages(&root, all(3)), [[241, 240, 121], [120, 61, 60]]);
}

#[test]
fn a_node_cannot_pass_its_events_off_as_those_of_another_node() {
    let answer = |node| {
        let position = Some(Position { secs: START, node, file: 0, index: 0 }.into());
        let json = record(0, "x").to_string().replace(r#""node":1"#, r#""node":1,"node":2"#);
        let records = vec![v1::TrailRecord { position, json }];
        let replies = vec![(4, Ok(v1::SearchTrailReply { records, next: None }))];
        merge(&all(9), Cursor::of(&all(9)).unwrap(), replies)["Events"].clone()
    };
    let events = answer(4);
    assert!(events[0]["CloudTrailEvent"].as_str().unwrap().contains(r#"{"node":4}"#));
    let events = answer(1);
    assert_eq!(events[0]["Resources"][0]["ResourceName"], "node-4");
    assert!(events[1].is_null());
}

#[test]
fn a_replica_that_creeps_through_its_trail_is_named_and_dropped() {
    let mut lookup = all(1);
    for count in 0..=SHORT_PAGES_MAX {
        let cursor = Cursor::of(&lookup).unwrap();
        let next = Some(Position { secs: cursor.from.secs - 1, ..cursor.from }.into());
        let reply = v1::SearchTrailReply { records: Vec::new(), next };
        assert_eq!(cursor.admit(4, node::Role::Writer), Ok(()));
        let reply = cursor.admit(4, node::Role::Replica).map(|()| reply);
        let page = merge(&lookup, cursor, vec![(4, reply)]);
        assert_eq!(page["Events"][0]["EventName"] == NOTICE, count == SHORT_PAGES_MAX);
        lookup.next = page["NextToken"].as_str().map(str::to_owned);
    }
    assert_eq!(lookup.next, None);
}

fn all(max: usize) -> Lookup {
    Lookup { attribute: None, start: None, end: None, max, next: None }
}

fn record(second: u64, id: &str) -> Value {
    json!({
        "eventID": id, "eventName": "GetUser", "eventSource": "iam.amazonaws.com",
        "readOnly": true, "userIdentity": { "type": "Root" }, "additionalEventData": { "node": 1 },
        "eventTime": Timestamp::from_secs(START + second).to_string(),
    })
}

fn write(root: &TempDir, node: u32, segment: u64, seconds: &[u64]) -> PathBuf {
    let records: Value = seconds.iter().map(|second| record(*second, &random::uuid())).collect();
    let mut archive = GzEncoder::new(Vec::new(), Compression::fast());
    archive.write_all(json!({ "Records": records }).to_string().as_bytes()).unwrap();
    let folder = root.path().join(format!("{node}/AWSLogs/{ACCOUNT}/CloudTrail"));
    fs::create_dir_all(&folder).unwrap();
    let minute = seconds.iter().max().unwrap() / 60;
    let path = folder.join(format!("a_20260301T12{minute:02}Z_{node}N{segment:X}.json.gz"));
    fs::write(&path, archive.finish().unwrap()).unwrap();
    path
}

/// Returns the seconds of each page's events, and checks that no event or token repeats.
fn pages(root: &TempDir, mut lookup: Lookup) -> Vec<Vec<u64>> {
    let nodes = [1, 2, 3].map(|id| (id, Searcher::new(root.path().join(id.to_string()), id)));
    let (mut pages, mut seen) = (Vec::new(), std::collections::BTreeSet::new());
    loop {
        let cursor = Cursor::of(&lookup).unwrap();
        let scan = |node: &Searcher| node.scan(ACCOUNT.parse().unwrap(), &lookup, cursor.from);
        let replies = nodes.iter().map(|(id, node)| (*id, Ok(scan(node).unwrap()))).collect();
        let page = merge(&lookup, cursor, replies);
        let events = page["Events"].as_array().unwrap();
        assert!(events.iter().all(|event| seen.insert(event["EventId"].to_string())));
        pages.push(events.iter().map(|it| it["EventTime"].as_u64().unwrap() - START).collect());
        let Some(token) = page["NextToken"].as_str() else { return pages };
        assert!(seen.insert(token.to_owned()));
        lookup.next = Some(token.to_owned());
    }
}
