//! Writes `results.json` and `report.html`.

mod page;
mod statistics;
mod timeline;

use std::{fs, path::Path};

use anyhow::{Context as _, Result};
use serde_json::{Map, Value, json};

use self::{page::Page, statistics::Statistics};
use crate::{
    checkers::{self, Validity, Verdict, Verdicts},
    history::{History, Op},
};

pub(crate) fn write(directory: &Path, history: &History, verdicts: &Verdicts<'_>) -> Result<()> {
    let statistics = &Statistics::of(history);
    let checkers =
        verdicts.iter().map(|(checker, verdict)| (checker.name.into(), to_json(verdict)));
    let results = json!({
        "valid": valid(checkers::overall(verdicts)),
        "plan": history.plan,
        "statistics": statistics,
        "checkers": checkers.collect::<Map<_, _>>(),
    });
    let page = Page { history, verdicts, statistics };
    for (name, text) in
        [("results.json", format!("{results:#}\n")), ("report.html", page.to_string())]
    {
        let path = directory.join(name);
        fs::write(&path, text).with_context(|| format!("cannot write {path:?}"))?;
    }
    Ok(())
}

fn to_json(verdict: &Verdict<'_>) -> Value {
    let op = |op: &&Op| json!({"index": op.index, "node": op.node, "call": page::describe(op)});
    let examples = verdict.examples.iter().map(|anomaly| {
        let operations: Value = anomaly.ops.iter().map(op).collect();
        json!({"message": anomaly.message, "operations": operations})
    });
    json!({
        "valid": valid(verdict.validity()),
        "summary": verdict.summary(),
        "examined": verdict.examined,
        "excused": verdict.excuses.values().sum::<usize>(),
        "excuses": verdict.excuses,
        "anomalies": verdict.anomalies,
        "examples": examples.collect::<Value>(),
    })
}

/// An inconclusive result is `null`, which a script cannot mistake for true.
fn valid(validity: Validity) -> Option<bool> {
    (validity != Validity::Unknown).then_some(validity == Validity::Valid)
}

/// Escapes the text of an element.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}
