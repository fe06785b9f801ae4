//! Renders `report.html`, which has no scripts and loads no other file.

use std::fmt::{self, Display, Formatter};

use super::{
    escape,
    statistics::{Statistics, convergence_ms},
    timeline,
};
use crate::{
    checkers::{self, Anomaly, Verdicts},
    history::{History, NEVER, Op, name},
};

pub(super) struct Page<'a> {
    pub(super) history: &'a History,
    pub(super) verdicts: &'a Verdicts<'a>,
    pub(super) statistics: &'a Statistics,
}

impl Display for Page<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let plan = &self.history.plan;
        let (scenario, validity) = (escape(&plan.scenario), checkers::overall(self.verdicts));
        writeln!(f, "<!doctype html><html lang='en'><meta charset='utf-8'>")?;
        writeln!(f, "<meta name='viewport' content='width=device-width'>")?;
        writeln!(f, "<title>{scenario}: {validity}</title>")?;
        writeln!(f, "<style>{}</style>", include_str!("style.css"))?;
        writeln!(f, "<h1>Writ consistency test: {scenario} {}</h1>", badge(validity))?;
        writeln!(f, "<p>{}</p>", escape(&plan.to_string()))?;
        self.totals(f)?;
        writeln!(f, "{}", timeline::draw(self.history, self.verdicts)?)?;
        self.checkers(f)?;
        for (checker, verdict) in self.verdicts.iter().filter(|(_, verdict)| verdict.anomalies > 0)
        {
            let (name, shown, all) = (checker.name, verdict.examples.len(), verdict.anomalies);
            writeln!(f, "<h2 id='{name}'>Anomalies: {name} ({shown} of {all})</h2>")?;
            for (number, anomaly) in verdict.examples.iter().enumerate() {
                writeln!(f, "<details{}>", if number == 0 { " open" } else { "" })?;
                self.anomaly(f, anomaly)?;
                writeln!(f, "</details>")?;
            }
        }
        self.operations(f)?;
        self.faults(f)
    }
}

impl Page<'_> {
    fn totals(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let statistics = self.statistics;
        writeln!(f, "<ul>")?;
        for (count, label) in [
            (statistics.duration_s as usize, "seconds"),
            (statistics.operations, "operations"),
            (statistics.acknowledged_writes, "acknowledged writes"),
            (statistics.waits, "waits"),
            (statistics.checks, "checks"),
            (statistics.refused_checks, "refused checks"),
            (statistics.faults.values().sum(), "faults"),
        ] {
            writeln!(f, "<li><strong>{count}</strong>{label}")?;
        }
        writeln!(f, "</ul>")
    }

    fn checkers(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let rows = self.verdicts.iter().map(|(checker, verdict)| {
            let mut summary = escape(&verdict.summary());
            if verdict.anomalies > 0 {
                summary = format!("<a href='#{}'>{summary}</a>", checker.name);
            }
            [
                checker.name.to_owned(),
                checker.promise.to_owned(),
                badge(verdict.validity()),
                summary,
            ]
        });
        writeln!(f, "<h2>Checkers</h2>")?;
        table(f, ["Checker", "Promise", "Verdict", "Cases"], rows)
    }

    fn anomaly(&self, f: &mut Formatter<'_>, anomaly: &Anomaly<'_>) -> fmt::Result {
        let time = anomaly.ops.first().map_or(self.history.end, |op| op.start);
        writeln!(f, "<summary>{}: {}</summary>", seconds(time), escape(&anomaly.message))?;
        if anomaly.ops.is_empty() {
            return writeln!(f, "<p>See the nodes' logs in this report's directory.</p>");
        }
        let rows = anomaly.ops.iter().map(|op| {
            let windows =
                self.history.windows.iter().filter(|window| window.overlaps(op.start, op.end));
            let faults: Vec<String> = windows.map(|window| name(window.fault)).collect();
            let (node, call) =
                (format!("n{}", op.node), format!("<code>{}</code>", escape(&describe(op))));
            [
                op.index.to_string(),
                seconds(op.start),
                seconds(op.end),
                node,
                call,
                faults.join(", "),
            ]
        });
        table(f, ["Index", "Invoked", "Completed", "Node", "Operation", "Faults"], rows)
    }

    fn operations(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let rows = self.statistics.outcomes.iter().map(|(function, counts)| {
            [
                name(function),
                counts.ok.to_string(),
                counts.fail.to_string(),
                counts.info.to_string(),
            ]
        });
        writeln!(f, "<h2>Operations</h2>")?;
        table(f, ["Function", "Succeeded (ok)", "Failed (fail)", "Indeterminate (info)"], rows)
    }

    fn faults(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let rows = self.history.windows.iter().map(|window| {
            [
                name(window.fault),
                seconds(window.injected),
                seconds(window.heal),
                window.nodes.iter().map(|host| format!("n{host} ")).collect(),
                escape(&window.detail),
                if window.took_effect { "yes" } else { "no" }.to_owned(),
                convergence_ms(self.history, window)
                    .map_or("never".to_owned(), |ms| format!("{ms} ms")),
            ]
        });
        writeln!(f, "<h2>Faults</h2>")?;
        table(f, ["Fault", "From", "To", "Nodes", "Detail", "Took effect", "Converged in"], rows)
    }
}

/// Describes an operation and its outcome in one line.
pub(super) fn describe(op: &Op) -> String {
    let value = &op.value;
    let mut words = vec![name(op.f), value.key.clone(), format!("{:.24}", value.text)];
    words.extend((!value.prefix.is_empty()).then(|| format!("through /~{}/", value.prefix)));
    words.extend((!value.after.is_empty()).then(|| format!("with the token of {}", value.after)));
    words.push(format!("→ {}", name(op.status)));
    words.extend(value.result.map(|result| result.to_string()));
    words.extend((!value.keys.is_empty()).then(|| format!("{} users", value.keys.len())));
    words.extend(value.staleness_ms.map(|age_ms| format!("(staleness {age_ms} ms)")));
    words.extend(value.fenced.iter().map(|host| format!("(n{host} is fenced)")));
    words.extend(value.may_still_serve.iter().map(|host| format!("(n{host} may still serve)")));
    words.extend(op.error.clone());
    words.retain(|word| !word.is_empty());
    words.join(" ")
}

/// The cells are HTML.
fn table<const N: usize>(
    f: &mut Formatter<'_>,
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> fmt::Result {
    writeln!(f, "<table><tr><th>{}", header.join("<th>"))?;
    for row in rows {
        writeln!(f, "<tr><td>{}", row.join("<td>"))?;
    }
    writeln!(f, "</table>")
}

fn badge(validity: checkers::Validity) -> String {
    format!("<span class='badge {validity}'>{validity}</span>")
}

fn seconds(time: u64) -> String {
    if time == NEVER { "never".to_owned() } else { format!("{:.4}&nbsp;s", time as f64 / 1e9) }
}
