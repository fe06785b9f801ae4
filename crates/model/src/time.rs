//! Times and durations as people type them. Every command and route reads them here.
//!
//! **Invariants.** A time of day needs its offset, so no text means two instants on two machines.
//!
//! **Must not know:** the dates of policy conditions and of signatures, which follow AWS's rules.

use jiff::{civil::Time, fmt::temporal::Pieces};

use crate::{Timestamp, timestamp::EPOCH};

const UNITS_MS: [(&str, u64); 5] =
    [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];
const INSTANT: &str = "2026-03-01T09:00:00Z or 2026-03-01T11:00:00+02:00, or a date, from 1970 on";

/// Parses an instant, `now`, or a duration that counts back from `now`.
///
/// ```
/// use model::{Timestamp, time::parse};
///
/// let now = Timestamp::from_secs(86_400);
/// assert_eq!(parse("2h", now), parse("1970-01-02T00:00:00+02:00", now));
/// ```
///
/// # Errors
/// A text that names the accepted forms.
pub fn parse(text: &str, now: Timestamp) -> Result<Timestamp, String> {
    match parse_duration_ms(text) {
        Ok(ms) => Ok(Timestamp::from_ms(now.ms().saturating_sub(ms))),
        Err(_) if text == "now" => Ok(now),
        Err(_) if text.get(4..5) == Some("-") => parse_instant(text),
        Err(_) => parse_instant(text)
            .map_err(|_| format!("expected a duration such as 2h, a time such as {INSTANT}")),
    }
}

/// Parses an RFC 3339 time, or a date, which means its start in UTC. It also takes the forms of
/// `date -Iminutes` and `date -Ins`, and ISO 8601's basic form.
///
/// # Errors
/// A text that names the accepted forms.
pub fn parse_instant(text: &str) -> Result<Timestamp, String> {
    let unknown = || format!("expected a time such as {INSTANT}");
    let pieces = Pieces::parse(text).map_err(|_| unknown())?;
    let local = pieces.date().to_datetime(pieces.time().unwrap_or(Time::MIN));
    let east_secs = match (pieces.time(), pieces.to_numeric_offset()) {
        // Digits alone may be seconds since the epoch, and a zone's name needs a database.
        _ if !text.contains(['-', 'T', 't']) || pieces.time_zone_annotation().is_some() => {
            return Err(unknown());
        }
        (_, Some(offset)) => offset.seconds(),
        (None, None) => 0,
        (Some(_), None) => {
            return Err("the time needs an offset: add Z for UTC, or one such as +02:00".to_owned());
        }
    };
    let local_ms = u64::try_from(local.duration_since(EPOCH).as_millis()).map_err(|_| unknown())?;
    Ok(Timestamp::from_ms(local_ms.saturating_sub_signed(i64::from(east_secs) * 1000)))
}

/// Parses a duration, such as `500ms`, `90s`, `7d` or `1h30m`, into milliseconds.
///
/// # Errors
/// A text that names the fault.
pub fn parse_duration_ms(text: &str) -> Result<u64, String> {
    let (mut rest, mut total) = (text, 0_u64);
    loop {
        let (number, after) = split_digits(rest);
        let unit = UNITS_MS.iter().find_map(|(unit, ms)| Some((after.strip_prefix(unit)?, *ms)));
        let Some((after, unit_ms)) = unit.filter(|_| !number.is_empty()) else {
            return Err(
                "expected whole numbers with the units ms, s, m, h or d, as in 1h30m".into()
            );
        };
        let ms = number.parse::<u64>().ok().and_then(|number| number.checked_mul(unit_ms));
        total = ms.and_then(|ms| total.checked_add(ms)).ok_or("the duration is too long")?;
        if after.is_empty() {
            return Ok(total);
        }
        rest = after;
    }
}

/// Writes a time with its milliseconds, so that [`parse`] reads the same instant.
pub fn precise(time: Timestamp) -> String {
    format!("{}.{:03}Z", time.to_string().trim_end_matches('Z'), time.ms() % 1000)
}

fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_gives_its_instant() {
        let now = parse_instant("2027-01-02T12:00:00Z").unwrap();
        for (text, expected) in [
            ("2027-01-02T08:35:58+02:00", "2027-01-02T06:35:58.000Z"),
            ("2027-01-02t08:35:58.5z", "2027-01-02T08:35:58.500Z"),
            ("2027-01-02 08:35:58.123456789-00:30", "2027-01-02T09:05:58.123Z"),
            ("2027-01-02T00:35:58,25+0200", "2027-01-01T22:35:58.250Z"),
            ("2027-01-02T08:35-05", "2027-01-02T13:35:00.000Z"),
            ("2016-12-31T23:59:60Z", "2016-12-31T23:59:59.000Z"),
            ("20270102T083558Z", "2027-01-02T08:35:58.000Z"),
            ("2027-01-02", "2027-01-02T00:00:00.000Z"),
            ("1d1h30m5ms", "2027-01-01T10:29:59.995Z"),
            ("99999d", "1970-01-01T00:00:00.000Z"),
            ("now", "2027-01-02T12:00:00.000Z"),
        ] {
            assert_eq!(parse(text, now).map(precise).as_deref(), Ok(expected), "{text}");
            assert_eq!(parse(expected, now), parse(text, now));
        }
    }

    #[test]
    fn a_fault_is_named() {
        for (text, cause) in [
            ("2027-01-02T08:35:58", "needs an offset"),
            ("2027-01-02 08:35", "needs an offset"),
            ("2027-02-30", "expected a time"),
            ("2027-01-02T24:00:00Z", "expected a time"),
            ("2027-01-02T08:35:58.Z", "expected a time"),
            ("2027-01-02T08:35:58+26:00", "expected a time"),
            ("2027-01-02T08:35:58+02:", "expected a time"),
            ("2027-01-02T08:35:58Z1", "expected a time"),
            ("2027-01-0\u{e9}T08:35:58Z", "expected a time"),
            ("2027-01-02[Asia/Tokyo]", "expected a time"),
            ("1969-12-31", "expected a time"),
            ("20270102", "expected a duration"),
            ("1798878958", "expected a duration"),
            ("-2h", "expected a duration"),
            ("", "expected a duration"),
        ] {
            let error = parse(text, Timestamp::default()).unwrap_err();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }
}
