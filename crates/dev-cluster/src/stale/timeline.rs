//! Draws a report as one HTML page: a lane for each node, and a line from each missed write to its
//! stale answer.
//!
//! **Invariants.** The page loads nothing, and escapes every text from a call.

use std::collections::BTreeMap;

use quick_xml::escape::escape;

use super::{Class, Report, report::Event};

const PAGE: &str = include_str!("timeline.html");
const LEFT: u64 = 130;
const WIDTH: u64 = 840;
const LANE: u32 = 48;
/// The least distance between two times on the axis.
const TICK: u64 = 120;
/// The least distance of a dot, and of a label or a number, from its neighbours.
const DOT_ROOM: u64 = 10;
const LABEL_ROOM: u64 = 24;
/// The room above and beside the lanes for slanted labels.
const TOP: u32 = 130;
const RIGHT: u64 = 220;
const LABEL_CHARS_MAX: usize = 36;

impl Report {
    pub(crate) fn to_html(&self) -> String {
        let mut body = String::new();
        for (index, line) in self.summary().iter().enumerate() {
            let tag = if index == 0 { "h1" } else { "p" };
            body += &format!("<{tag}>{}</{tag}>\n", escape(line));
        }
        body += &self.drawing();
        for (number, finding) in (1..).zip(&self.stale_answers) {
            let (kind, call) = (finding.kind.name(), escape(finding.call.to_string()));
            body += &format!("<section id='f{number}'><h2>{number}. <b>{kind}</b> {call}</h2><dl>");
            for (label, text) in finding.details() {
                body += &format!("<dt>{label}</dt><dd>{}</dd>", escape(text));
            }
            if !finding.is_poll() {
                body += &format!("<dt>on AWS</dt><dd>{}</dd>", escape(&finding.remedy.on_aws));
            }
            body += "</dl></section>\n";
        }
        for fault in &self.faults {
            body += &format!("<p>{}: {}</p>\n", seconds(fault.at_ms), escape(&fault.text));
        }
        PAGE.replace("<!-- report -->", &body)
    }

    /// Returns the place of each moment. The axis stretches where marks would overlap.
    fn positions(&self) -> BTreeMap<u64, u64> {
        let dots = self.marks.iter().map(|(_, event)| event);
        let dots = dots.chain(self.stale_answers.iter().map(|it| &it.missed_write));
        let mut rooms = BTreeMap::from_iter(dots.map(|event| (event.at_ms, DOT_ROOM)));
        let labels = self.faults.iter().chain(&self.tests).map(|it| it.at_ms);
        let labels = labels.chain(self.stale_answers.iter().map(|it| it.call.at_ms));
        rooms.extend(labels.map(|at_ms| (at_ms, LABEL_ROOM)));
        let first = rooms.keys().next().copied().unwrap_or_default();
        let span = (rooms.keys().next_back().copied().unwrap_or_default() - first).max(50);
        let (mut x, mut last_room) = (LEFT, 0);
        let place = |(at_ms, room): (u64, u64)| {
            x = (x + room.max(last_room)).max(LEFT + (at_ms - first) * WIDTH / span);
            last_room = room;
            (at_ms, x)
        };
        rooms.into_iter().map(place).collect()
    }

    fn drawing(&self) -> String {
        let positions = self.positions();
        let x = |at_ms: u64| positions.get(&at_ms).copied().unwrap_or(LEFT);
        let point = |event: &Event| (x(event.at_ms), event.node * LANE - LANE / 2);
        let bottom = self.places.last().map_or(0, |place| place.number) * LANE;
        let right = positions.values().next_back().copied().unwrap_or_default().max(LEFT + WIDTH);
        let top = if self.faults.is_empty() && self.tests.is_empty() { 0 } else { TOP };
        let (width, height) = (right + if top > 0 { RIGHT } else { 30 }, top + bottom + 24);
        let mut svg =
            format!("<figure><svg width='{width}' viewBox='0 -{top} {width} {height}'>\n");
        for place in &self.places {
            let (number, role, y) =
                (place.number, place.role.as_str(), place.number * LANE - LANE / 2);
            svg += &format!("<path class='lane' d='M{LEFT} {y}H{right}'/>");
            svg += &format!("<text x='54' y='{y}'>node {number}, {role}</text>\n");
        }
        let mut free = 0;
        for (at_ms, x) in &positions {
            if *x >= free {
                svg += &format!("<text x='{x}' y='{}'>{}</text>", bottom + 12, seconds(*at_ms));
                free = x + TICK;
            }
        }
        let commands =
            self.faults.iter().map(|it| (if it.is_fault { "fault" } else { "release" }, it));
        for (class, line) in commands.chain(self.tests.iter().map(|it| ("test", it))) {
            let (x, title, name) = (x(line.at_ms), escape(&line.text), label(&line.text));
            svg += &format!("<g class='{class}'><title>{title}</title><path d='M{x} 0v{bottom}'/>");
            svg += &format!(
                "<text transform='translate({x} -6) rotate(-30)'>{}</text></g>",
                escape(name)
            );
        }
        for (class, event) in &self.marks {
            let test = event.test.as_ref().map(|name| format!(", in {name}")).unwrap_or_default();
            let ((x, y), title) = (point(event), escape(format!("{event}{test}")));
            let class = if *class == Class::Write { "write" } else { "call" };
            svg += &format!("<circle class='{class}' cx='{x}' cy='{y}' r='4'>");
            svg += &format!("<title>{title}</title></circle>\n");
        }
        for (number, finding) in (1..).zip(&self.stale_answers) {
            let ((from_x, from_y), (x, y)) = (point(&finding.missed_write), point(&finding.call));
            svg += &format!("<a class='stale' href='#f{number}'>");
            svg += &format!(
                "<path d='M{from_x} {from_y}L{x} {y}'/><circle cx='{x}' cy='{y}' r='10'/>"
            );
            svg += &format!("<text x='{x}' y='{y}'>{number}</text></a>\n");
        }
        svg + "</svg></figure><p>Blue dots are writes, and grey dots other calls. A red line leads \
               from a missed write to its stale answer. A solid line begins a test, a dashed line \
               is a fault, and a dotted line delivers the delayed changes.</p>\n"
    }
}

/// Shortens a text. Of a test's id, it keeps the name after the file.
fn label(text: &str) -> String {
    let mut chars = text.rsplit("::").next().unwrap_or(text).chars();
    let start: String = chars.by_ref().take(LABEL_CHARS_MAX).collect();
    start + chars.next().map_or("", |_| "…")
}

fn seconds(ms: u64) -> String {
    format!("{}.{:02} s", ms / 1000, ms % 1000 / 10)
}
