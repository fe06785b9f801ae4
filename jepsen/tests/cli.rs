//! Tests the commands that need no cluster. `tests/e2e/replication/test_jepsen.py` runs real scenarios.
#![cfg(test)]

use std::{fs, process::Command};

const PLAN: &str = r#"{"scenario": "steady", "version": "writ", "writers": 3, "replicas": 2,
    "time_s": 1, "rate": 20, "seed": 1, "namespaces": false, "faults": [],
    "freshness": {"profile_lease_ms": 5000}}"#;
const REFUSED_WRITE: &str = r#"{"index":0,"type":"invoke","process":0,"f":"add","value":{},"time":1,"node":1}
{"index":1,"type":"fail","process":0,"f":"add","value":{},"time":2,"node":1,"error":"<script>"}"#;
const LATE_WRITE: &str = r#"{"index":0,"type":"invoke","process":0,"f":"add","value":{},"time":1,"node":1}
{"index":1,"type":"info","process":"nemesis","f":"stall","value":{"duration_ms":11000},"time":11000000000}
{"index":2,"type":"info","process":0,"f":"add","value":{},"time":12000000000,"node":1,"error":"Broken pipe"}"#;

#[test]
fn an_anomaly_exits_with_1_and_is_escaped_in_the_report() {
    let (code, _, report) = check(REFUSED_WRITE);
    assert_eq!(code, 1);
    assert!(report.contains("Anomalies: availability") && report.contains("&lt;script>"));
}

#[test]
fn the_report_counts_an_excused_write() {
    let (_, _, report) = check(LATE_WRITE);
    assert!(report.contains("1 excused by stalls of the harness"), "{report}");
}

#[test]
fn an_empty_history_is_inconclusive() {
    assert_eq!(check("").0, 3);
}

#[test]
fn a_damaged_history_is_refused_with_its_line() {
    for (from, to) in [(r#""index":1"#, r#""index":2"#), ("fail", "invoke"), (">\"}", "")] {
        let (code, error, _) = check(&REFUSED_WRITE.replace(from, to));
        assert_eq!(code, 2);
        assert!(error.contains("line 2 of history.jsonl"), "{error}");
    }
}

/// Returns the exit status, the error output and the report.
fn check(history: &str) -> (i32, String, String) {
    let out = tempfile::tempdir().unwrap();
    fs::write(out.path().join("plan.json"), PLAN).unwrap();
    fs::write(out.path().join("history.jsonl"), history).unwrap();
    let done =
        Command::new(env!("CARGO_BIN_EXE_jepsen")).arg("check").arg(out.path()).output().unwrap();
    let report = fs::read_to_string(out.path().join("report.html")).unwrap_or_default();
    (done.status.code().unwrap(), String::from_utf8(done.stderr).unwrap(), report)
}
