//! The dates that a condition accepts, and their values.
//!
//! **Invariants.** These answers decide verdicts, also when a node replays its log. A change of one
//! needs a feature level, even for a form that no standard has.

use model::Timestamp;

use super::parse_date;

const NEW_YEAR_MS: u64 = 1_767_225_600_000;
const ACCEPTED: [(&str, u64); 22] = [
    ("0", 0),
    ("0001767225600", NEW_YEAR_MS),
    ("2026", 2_026_000),
    ("20260101", 20_260_101_000),
    ("1099511627775", 1_099_511_627_775_000),
    ("2026-01", NEW_YEAR_MS),
    ("2026-01-01", NEW_YEAR_MS),
    ("2026-01-01T00:00Z", NEW_YEAR_MS),
    ("2026-01-01T00:00:00Z", NEW_YEAR_MS),
    ("2026-01-01T00:00:00.5Z", NEW_YEAR_MS + 500),
    ("2026-01-01T00:00:00.999999999Z", NEW_YEAR_MS + 999),
    ("2026-01-01T01:30+01:30", NEW_YEAR_MS),
    ("2026-01-01T23:59:00+23:59", NEW_YEAR_MS),
    ("2025-12-31T23:59:00-00:01", NEW_YEAR_MS),
    ("2025-12-31T16:00:00.0004-08:00", NEW_YEAR_MS),
    ("1970-01-01T00:00:00-00:00", 0),
    ("2000-02-29", 951_782_400_000),
    ("9999-12-31T23:59:59.999-23:59", 253_402_387_139_999),
    // Only the number of hyphens and colons counts, not their places.
    ("2026:01", NEW_YEAR_MS),
    ("--20260101", NEW_YEAR_MS),
    ("2026:01:01T00-00-00Z", NEW_YEAR_MS),
    ("20260101T000000Z::::", NEW_YEAR_MS),
];
const REFUSED: [&str; 27] = [
    "",
    "yesterday",
    "-5",
    "+5",
    "1099511627776",
    "1969-12-31",
    "1969-12-31T23:59:00-00:01",
    "1970-01-01T00:00+00:01",
    "2026-13-01",
    "2100-02-29",
    "10000-01-01",
    "20260101T000000Z",
    "2026-01-01T00Z",
    "2026-01-01T00:00",
    "2026-01-01T00:00.5Z",
    "2026-01-01 00:00:00Z",
    "2026-01-01t00:00:00z",
    "2026-01-01T24:00:00Z",
    "2016-12-31T23:59:60Z",
    "2026-01-01T00:00:00.Z",
    "2026-01-01T00:00:00,5Z",
    "2026-01-01T00:00:00.0000000000Z",
    "2026-01-01T00:00:00+01",
    "2026-01-01T00:00:00+0100",
    "2026-01-01T00:00:00+24:00",
    "2026-01-01T00:00:00+00:60",
    "2026-01-01T00:00:00Z[UTC]",
];

#[test]
fn each_form_keeps_its_value() {
    for (text, ms) in ACCEPTED {
        assert_eq!(parse_date(text), Some(Timestamp::from_ms(ms)), "{text}");
    }
    for text in REFUSED {
        assert_eq!(parse_date(text), None, "{text}");
    }
}

#[test]
fn each_text_with_one_wrong_character_keeps_its_answer() {
    let mut texts = Vec::new();
    for text in ACCEPTED.map(|(text, _)| text).into_iter().chain(REFUSED) {
        for at in 0..=text.len() {
            let (before, after) = text.split_at(at);
            for new in "0123456789+-:., \tTZtz/é\u{2212}".split("") {
                texts.push(format!("{before}{new}{after}"));
                texts.push(format!("{before}{new}{}", after.get(1..).unwrap_or_default()));
            }
        }
    }
    assert_eq!(summary(texts), (3_942, 10_851_016_495_695_185_692));
}

#[test]
fn each_day_and_offset_keeps_its_answer() {
    let mut texts = Vec::new();
    for year in (1968..2106).chain([2400, 9999]) {
        for month in 0..=13 {
            texts.extend((0..=32).map(|day| format!("{year}-{month:02}-{day:02}")));
        }
    }
    for (hours, minutes) in (0..30).flat_map(|hours| (0..62).map(move |it| (hours, it))) {
        for start in ["1970-01-01T12:00+", "2026-01-01T00:00:00-"] {
            texts.push(format!("{start}{hours:02}:{minutes:02}"));
        }
        texts.push(format!("2026-01-01T{hours:02}:{minutes:02}:{minutes:02}Z"));
    }
    assert_eq!(summary(texts), (54_005, 7_874_229_617_619_219_859));
}

/// Returns the number of accepted texts, and a checksum of all answers in their order.
fn summary(texts: Vec<String>) -> (usize, u64) {
    let answers = texts.iter().map(|text| parse_date(text));
    let add = |sum: u64, answer: Option<Timestamp>| {
        sum.wrapping_mul(1_000_003).wrapping_add(answer.map_or(0, |time| time.ms() + 1))
    };
    (answers.clone().flatten().count(), answers.fold(0, add))
}
