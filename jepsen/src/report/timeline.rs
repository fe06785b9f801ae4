//! Draws the faults and the cluster's responses to them on one time axis, as SVG.

use std::{
    collections::BTreeSet,
    fmt::{self, Write as _},
};

use super::escape;
use crate::{
    checkers::{Excuse, Verdicts, judge_checks},
    history::{Function, History, Host, MS, Op, Resources, name},
};

const LEFT: f64 = 120.0;
const WIDTH: f64 = 960.0;
const ROW: f64 = 16.0;
const PLOT: f64 = 100.0;
const BUCKETS_MAX: u64 = 240;
const OPS_PER_BUCKET: u64 = 100;
/// The labels of the logarithmic axis, from the bottom.
const DECADES: [&str; 7] = ["0.1 ms", "1 ms", "10 ms", "100 ms", "1 s", "10 s", "100 s"];
/// The CSS classes of the nodes' lines.
const COLORS: [&str; 7] = ["network", "membership", "keys", "first", "second", "process", "disk"];

/// A line's label and CSS class, and its height from 0 to 1 for a bucket of operations.
type Series<'a> = (&'a str, &'a str, &'a dyn Fn(&[Op]) -> Option<f64>);

pub(super) fn draw(history: &History, verdicts: &Verdicts<'_>) -> Result<String, fmt::Error> {
    let seconds = history.end / (1000 * MS);
    let count = (history.ops.len() as u64 / OPS_PER_BUCKET).max(seconds).clamp(20, BUCKETS_MAX);
    let bucket_ns = history.end.div_ceil(count).max(1);
    let starts = (0..history.end.div_ceil(bucket_ns).max(1)).map(|bucket| bucket * bucket_ns);
    let buckets =
        starts.map(|start| history.between(start, start.saturating_add(bucket_ns))).collect();
    let mut chart = Chart { history, buckets, bucket_ns, svg: String::new(), y: 0.0 };
    chart.anomalies(verdicts)?;
    chart.faults()?;
    chart.availability()?;
    if history.plan.has_standing_checks {
        chart.refusals()?;
        chart.staleness()?;
    }
    chart.throughput()?;
    let write = |op: &Op| op.is_local() && op.f == Function::Add;
    let check = |op: &Op| op.f == Function::Check;
    let wait = |op: &Op| op.waits_for_every_node() && op.value.result != Some(false);
    chart.plot(
        "Latency",
        &DECADES,
        &[
            ("write median", "first", &|ops| latency(ops, write, 50)),
            ("write p99", "first faint", &|ops| latency(ops, write, 99)),
            ("check median", "second", &|ops| latency(ops, check, 50)),
            ("check p99", "second faint", &|ops| latency(ops, check, 99)),
        ],
    )?;
    chart.plot(
        "Propagation delay (successful waits for all nodes)",
        &DECADES,
        &[
            ("median", "first", &|ops| latency(ops, wait, 50)),
            ("maximum", "first faint", &|ops| latency(ops, wait, 100)),
        ],
    )?;
    if !history.resources.is_empty() {
        chart.resource("Resident memory", " MiB", |it| it.memory_kib as f64 / 1024.0)?;
        chart.resource("Data directory", " MiB", |it| it.disk_kib as f64 / 1024.0)?;
        chart.resource("File descriptors", "", |it| it.descriptors as f64)?;
    }
    chart.time_axis()?;
    let (width, height, svg) = (LEFT + WIDTH + 20.0, chart.y + 26.0, chart.svg);
    Ok(format!("<svg role='img' aria-label='Timeline' viewBox='0 0 {width} {height}'>{svg}</svg>"))
}

/// A percentile of the latency of the selected operations, as a height on the logarithmic axis.
fn latency(ops: &[Op], select: fn(&Op) -> bool, percentile: usize) -> Option<f64> {
    let selected = ops.iter().filter(|op| op.is_ok() && select(op));
    let mut latencies: Vec<u64> = selected.map(|op| op.end - op.start).collect();
    latencies.sort_unstable();
    let ns = latencies[(latencies.len() * percentile).div_ceil(100).checked_sub(1)?];
    Some((ns as f64 / 1e5).log10() / (DECADES.len() - 1) as f64)
}

/// Gives each node's line its color.
fn colored(lines: &[(String, impl Fn(&[Op]) -> Option<f64>)]) -> Vec<Series<'_>> {
    let pairs = lines.iter().zip(COLORS.iter().cycle());
    pairs.map(|((label, line), class)| -> Series<'_> { (label, class, line) }).collect()
}

/// The smallest of 1, 2, 5, 10, 20 and so on that is at least `value`.
fn round_up(value: f64) -> f64 {
    let power = 10_f64.powf(value.max(1.0).log10().floor());
    [1.0, 2.0, 5.0].into_iter().find(|step| step * power >= value).unwrap_or(10.0) * power
}

struct Chart<'h> {
    history: &'h History,
    /// The operations, by time of invocation.
    buckets: Vec<&'h [Op]>,
    bucket_ns: u64,
    svg: String,
    /// The top of the next element.
    y: f64,
}

impl Chart<'_> {
    fn anomalies(&mut self, verdicts: &Verdicts<'_>) -> fmt::Result {
        let failed = verdicts.iter().filter(|(_, verdict)| verdict.anomalies > 0);
        for (row, (checker, verdict)) in failed.enumerate() {
            if row == 0 {
                self.heading("Anomalies", &[])?;
            }
            self.label(checker.name, self.y + ROW / 2.0)?;
            for anomaly in &verdict.examples {
                let time = anomaly.ops.first().map_or(self.history.end, |op| op.start);
                self.bar((time, time), ROW - 2.0, "invalid", &anomaly.message)?;
            }
            self.y += ROW;
        }
        Ok(())
    }

    fn faults(&mut self) -> fmt::Result {
        let windows = &self.history.windows;
        if !windows.is_empty() {
            self.heading("Faults", &[("in force", "network"), ("in transition", "network faint")])?;
        }
        for fault in windows.iter().map(|window| window.fault).collect::<BTreeSet<_>>() {
            self.label(&name(fault), self.y + ROW / 2.0)?;
            self.bar((0, self.history.end), ROW - 2.0, "band", "")?;
            for window in windows.iter().filter(|window| window.fault == fault) {
                let (class, tip) =
                    (name(fault.layer()), format!("nodes {:?} {}", window.nodes, window.detail));
                self.bar(
                    (window.inject, window.healed),
                    ROW - 2.0,
                    &format!("{class} faint"),
                    &tip,
                )?;
                self.bar((window.injected, window.heal), ROW - 2.0, &class, &tip)?;
            }
            self.y += ROW;
        }
        Ok(())
    }

    fn availability(&mut self) -> fmt::Result {
        let legend = [
            ("all succeeded", "up"),
            ("some failed", "unknown"),
            ("all failed", "invalid"),
            ("no calls", "band"),
        ];
        self.heading("Availability (calls that need one node)", &legend)?;
        for host in self.history.plan.hosts() {
            self.label_host(host)?;
            for (bucket, ops) in (0_u64..).zip(self.buckets.clone()) {
                let calls = ops.iter().filter(|op| op.node == host && op.is_local());
                let (all, ok) = (calls.clone().count(), calls.filter(|op| op.is_ok()).count());
                let class = match (all, ok) {
                    (0, _) => "band",
                    (_, 0) => "invalid",
                    _ if ok < all => "unknown",
                    _ => "up",
                };
                let start = bucket * self.bucket_ns;
                self.bar(
                    (start, start.saturating_add(self.bucket_ns)),
                    ROW - 2.0,
                    class,
                    &format!("{ok} of {all}"),
                )?;
            }
            self.y += ROW;
        }
        Ok(())
    }

    fn refusals(&mut self) -> fmt::Result {
        let legend @ [answered, stopped, by_rule, overloaded, wrong] = [
            ("answered", "up"),
            ("node stopped", "down"),
            ("refused by the rule", "network"),
            ("refused under overload", "unknown"),
            ("refused wrongly", "invalid"),
        ];
        self.heading("Refused checks", &legend)?;
        let outcome = |(check, excuse): &(&Op, Option<Excuse>)| match excuse {
            None if check.is_ok() => answered,
            None => wrong,
            Some(Excuse::TooFewWriters | Excuse::ClockJump) => by_rule,
            Some(Excuse::OverloadedMachine | Excuse::StalledHarness) => overloaded,
            Some(_) => stopped,
        };
        let checks = judge_checks(self.history);
        for host in self.history.plan.hosts() {
            self.label_host(host)?;
            self.bar((0, self.history.end), ROW - 2.0, "band", "")?;
            let own: Vec<_> = checks.iter().filter(|(check, _)| check.node == host).collect();
            let mut series: Vec<_> = own.chunk_by(|a, b| outcome(a) == outcome(b)).collect();
            // In a long run, a short refusal must not vanish under its neighbours.
            series.sort_by_key(|equal| legend.iter().position(|it| *it == outcome(equal[0])));
            for equal in series {
                let ((label, class), count) = (outcome(equal[0]), equal.len());
                let span = (equal[0].0.start, equal[count - 1].0.end);
                self.bar(span, ROW - 2.0, class, &format!("{count} checks: {label}"))?;
            }
            self.y += ROW;
        }
        Ok(())
    }

    fn staleness(&mut self) -> fmt::Result {
        let (plan, labels) = (&self.history.plan, &DECADES[2..]);
        let height = |age_ms: u64| (age_ms as f64 / 10.0).log10() / (labels.len() - 1) as f64;
        let line = |host: Host| {
            move |ops: &[Op]| {
                let own = ops.iter().filter(|op| op.node == host);
                own.filter_map(|op| op.value.staleness_ms).max().map(height)
            }
        };
        let lines: Vec<_> = plan.hosts().map(|host| (format!("n{host}"), line(host))).collect();
        let limit = |_: &[Op]| Some(height(plan.freshness.limit_ms()));
        let mut series = colored(&lines);
        series.push(("lease or limit", "invalid limit", &limit));
        self.plot("Staleness in answered checks", labels, &series)
    }

    /// Plots each node's greatest measurement in each bucket, or else its previous one.
    fn resource(&mut self, title: &str, unit: &str, read: fn(&Resources) -> f64) -> fmt::Result {
        let (history, all) = (self.history, &self.history.resources);
        let top = 2.0 * round_up(all.iter().map(|(.., it)| read(it)).fold(0.0, f64::max) / 2.0);
        let line = |host: Host| {
            move |ops: &[Op]| {
                let times = ops.first()?.start.saturating_sub(3000 * MS)..=ops.last()?.start;
                let own = all.iter().filter(|(at, time, _)| *at == host && times.contains(time));
                own.map(|(.., it)| read(it) / top).reduce(f64::max)
            }
        };
        let lines: Vec<_> =
            history.plan.hosts().map(|host| (format!("n{host}"), line(host))).collect();
        let labels = [0.0, top / 2.0, top].map(|value| format!("{value}{unit}"));
        self.plot(title, &labels.each_ref().map(String::as_str), &colored(&lines))
    }

    fn throughput(&mut self) -> fmt::Result {
        let seconds = self.bucket_ns as f64 / 1e9;
        let mut sizes: Vec<usize> = self.buckets.iter().map(|ops| ops.len()).collect();
        sizes.sort_unstable();
        // The scale ignores the bursts of setup and final reads.
        let top = 2.0 * round_up(sizes[sizes.len() * 9 / 10] as f64 / seconds * 0.6);
        let labels = [0.0, top / 2.0, top].map(|rate| format!("{rate}/s"));
        let rate = |ops: &[Op], select: fn(&&Op) -> bool| {
            Some(ops.iter().filter(select).count() as f64 / seconds / top)
        };
        self.plot(
            "Throughput",
            &labels.each_ref().map(String::as_str),
            &[
                ("ok", "first", &|ops| rate(ops, |op| op.is_ok())),
                ("fail or info", "invalid", &|ops| rate(ops, |op| !op.is_ok())),
            ],
        )
    }

    fn plot(&mut self, title: &str, labels: &[&str], series: &[Series<'_>]) -> fmt::Result {
        let legend: Vec<_> = series.iter().map(|(label, class, _)| (*label, *class)).collect();
        self.heading(title, &legend)?;
        for window in &self.history.windows {
            self.bar((window.injected, window.heal), PLOT, "band", &name(window.fault))?;
        }
        self.y += PLOT;
        for (step, label) in labels.iter().enumerate() {
            let y = self.y - PLOT * step as f64 / (labels.len() - 1) as f64;
            self.label(label, y)?;
            write!(self.svg, "<path class='grid' d='M{LEFT} {y:.1}h{WIDTH}'/>")?;
        }
        for (_, class, height) in series {
            let (mut path, mut pen) = (String::new(), 'M');
            for (bucket, ops) in (0_u64..).zip(&self.buckets) {
                let Some(height) = height(ops) else {
                    pen = 'M';
                    continue;
                };
                let x = self.x(bucket * self.bucket_ns + self.bucket_ns / 2);
                write!(path, "{pen}{x:.1} {:.1}h0", self.y - PLOT * height.clamp(0.0, 1.0))?;
                pen = 'L';
            }
            write!(self.svg, "<path class='{class}' d='{path}'/>")?;
        }
        Ok(())
    }

    fn time_axis(&mut self) -> fmt::Result {
        let seconds = self.history.end / 1_000_000_000;
        for second in (0..=seconds).step_by(round_up(seconds as f64 / 14.0) as usize) {
            let (x, y) = (self.x(second * 1_000_000_000), self.y);
            write!(self.svg, "<path class='grid' d='M{x:.1} {y}v5'/>")?;
            write!(self.svg, "<text x='{x:.1}' y='{y}' dy='18' class='tick'>{second} s</text>")?;
        }
        Ok(())
    }

    fn heading(&mut self, title: &str, legend: &[(&str, &str)]) -> fmt::Result {
        let (right, y) = (LEFT + WIDTH, self.y + 26.0);
        write!(self.svg, "<text x='{LEFT}' y='{y}' class='title'>{title}</text>")?;
        write!(self.svg, "<text x='{right}' y='{y}' class='label'>")?;
        for (label, class) in legend {
            write!(self.svg, "<tspan dx='14' class='{class}'>■</tspan> {label}")?;
        }
        self.y = y + 9.0;
        write!(self.svg, "</text>")
    }

    fn label_host(&mut self, host: Host) -> fmt::Result {
        let plan = &self.history.plan;
        let kind = if plan.is_static(host) { "static " } else { "" };
        let role = if plan.is_writer(host) { "writer" } else { "replica" };
        self.label(&format!("{kind}{role} n{host}"), self.y + ROW / 2.0)
    }

    fn label(&mut self, text: &str, y: f64) -> fmt::Result {
        write!(self.svg, "<text x='{LEFT}' y='{y:.1}' dx='-8' dy='3' class='label'>{text}</text>")
    }

    fn bar(
        &mut self,
        (start, end): (u64, u64),
        height: f64,
        class: &str,
        tip: &str,
    ) -> fmt::Result {
        let (x, y, width) = (self.x(start), self.y, (self.x(end) - self.x(start)).max(2.0));
        write!(self.svg, "<rect x='{x:.2}' y='{y}' width='{width:.2}' height='{height}' ")?;
        write!(self.svg, "class='{class}'><title>{}</title></rect>", escape(tip))
    }

    fn x(&self, time: u64) -> f64 {
        LEFT + WIDTH * (time as f64 / self.history.end.max(1) as f64).min(1.0)
    }
}
