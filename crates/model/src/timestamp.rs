//! Wall-clock time as a value, and its ISO 8601 form.

use std::fmt;

use jiff::{SignedDuration, civil::DateTime};

pub(crate) const EPOCH: DateTime = jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0);
/// The calendar repeats after 400 years.
const CYCLE_SECS: u64 = 146_097 * 86_400;

/// Milliseconds since 1970-01-01T00:00:00Z. Shown to people and compared with request dates; it
/// never decides between concurrent writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(u64);

impl Timestamp {
    /// From milliseconds since the epoch.
    pub fn from_ms(ms: u64) -> Self {
        Self(ms)
    }

    /// From whole seconds since the epoch.
    pub fn from_secs(secs: u64) -> Self {
        Self(secs.saturating_mul(1000))
    }

    /// Milliseconds since the epoch.
    pub fn ms(self) -> u64 {
        self.0
    }

    /// Whole seconds since the epoch.
    pub fn secs(self) -> u64 {
        self.0 / 1000
    }

    /// Milliseconds from `earlier` to `self`, 0 if `earlier` is later.
    pub fn since_ms(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// This many milliseconds later.
    pub fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// Parses ISO 8601 UTC in the two forms AWS uses: `2026-01-02T03:04:05Z` and the basic
    /// `20260102T030405Z` of SigV4.
    ///
    /// INVARIANT: policy conditions read dates here, so the accepted texts decide verdicts.
    pub fn parse_iso8601(text: &str) -> Option<Self> {
        let mut bytes = text.bytes().filter(|byte| !matches!(byte, b'-' | b':'));
        let mut plain = [0; 16];
        for byte in &mut plain {
            *byte = bytes.next()?;
        }
        if bytes.next().is_some() || !matches!(text.len(), 16 | 20) {
            return None;
        }
        let [c1, c2, y1, y2, m1, m2, d1, d2, b'T', h1, h2, n1, n2, s1, s2, b'Z'] = plain else {
            return None;
        };
        let digit = |byte: u8| byte.is_ascii_digit().then(|| (byte - b'0').cast_signed());
        let pair = |tens, ones| Some(digit(tens)? * 10 + digit(ones)?);
        let year = i16::from(pair(c1, c2)?) * 100 + i16::from(pair(y1, y2)?);
        let (month, day) = (pair(m1, m2)?, pair(d1, d2)?);
        let time = DateTime::new(year, month, day, pair(h1, h2)?, pair(n1, n2)?, pair(s1, s2)?, 0);
        time.ok()?.duration_since(EPOCH).as_secs().try_into().ok().map(Self::from_secs)
    }

    /// SigV4's basic form, `20260102T030405Z`.
    pub fn to_basic(self) -> String {
        let mut text = String::with_capacity(16);
        let written = self.write(*b"00000000T000000Z", [0, 2, 4, 6, 9, 11, 13], &mut text);
        written.expect("a string takes any text");
        text
    }

    /// Writes `layout` with a pair of digits at each of `places`, from the century to the second.
    #[inline]
    fn write<const N: usize>(
        self,
        mut layout: [u8; N],
        places: [usize; 7],
        out: &mut impl fmt::Write,
    ) -> fmt::Result {
        // The library's calendar ends with the year 9999, and a condition's date may be later.
        let time = EPOCH + SignedDuration::from_secs((self.secs() % CYCLE_SECS).cast_signed());
        let year = self.secs() / CYCLE_SECS * 400 + u64::from(time.year().cast_unsigned());
        let (century, of_century) = ((year / 100 % 100) as i8, (year % 100) as i8);
        let pairs = [
            century,
            of_century,
            time.month(),
            time.day(),
            time.hour(),
            time.minute(),
            time.second(),
        ];
        for (place, pair) in places.into_iter().zip(pairs) {
            if let Some([tens, ones]) = layout.get_mut(place..place + 2) {
                (*tens, *ones) = (b'0' + (pair / 10) as u8, b'0' + (pair % 10) as u8);
            }
        }
        if year >= 10_000 {
            write!(out, "{}", year / 10_000)?;
        }
        out.write_str(str::from_utf8(&layout).expect("the layout is ASCII"))
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(*b"0000-00-00T00:00:00Z", [0, 2, 5, 8, 11, 14, 17], f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_year_can_have_more_than_four_digits() {
        assert_eq!(Timestamp::from_secs(253_402_300_799).to_string(), "9999-12-31T23:59:59Z");
        assert_eq!(Timestamp::from_secs(253_402_300_800).to_string(), "10000-01-01T00:00:00Z");
        assert_eq!(Timestamp::from_secs(253_402_300_800).to_basic(), "100000101T000000Z");
        assert_eq!(Timestamp::from_ms(u64::MAX).to_string(), "584556019-04-03T14:25:51Z");
    }

    #[test]
    fn both_forms_parse_and_print_back() {
        for text in ["1970-01-01T00:00:00Z", "2000-02-29T23:59:59Z", "2026-11-23T22:18:33Z"] {
            let time = Timestamp::parse_iso8601(text).unwrap();
            assert_eq!(time.to_string(), text);
            assert_eq!(Timestamp::parse_iso8601(&time.to_basic()), Some(time));
        }
        assert_eq!(Timestamp::from_secs(1_767_225_600).to_string(), "2026-01-01T00:00:00Z");
    }

    #[test]
    fn dates_that_are_none_are_refused() {
        for text in [
            "",
            "2026-02-30T00:00:00Z",
            "20260101T240000Z",
            "20260101T0000001",
            "1969-12-31T00:00:00Z",
            "+0260101T000000Z",
        ] {
            assert_eq!(Timestamp::parse_iso8601(text), None, "{text}");
        }
    }
}
