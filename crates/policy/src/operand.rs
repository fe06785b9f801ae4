//! The typed values of conditions: numbers, dates and networks.
//!
//! **Invariants.** Parsing is exact: a number is compared as the decimal it was written as.
//!
//! **Must not know:** operators.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use jiff::fmt::strtime;
use model::Timestamp;

/// Bytes, given as base64 in a policy as in a request. Text that encodes no bytes, or not in the
/// one canonical way, is none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Binary(Box<[u8]>);

impl Binary {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        STANDARD.decode(text).ok().map(|bytes| Self(bytes.into()))
    }
}

impl fmt::Display for Binary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&STANDARD.encode(&self.0))
    }
}

/// One, as a [`Decimal`] holds it.
pub(crate) const ONE: i128 = 10_000_000_000;
/// The decimal places of a number in a policy.
const PLACES_MAX: usize = 9;

/// A decimal number as a multiple of 10⁻¹⁰, with up to 18 digits before the point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Decimal(pub(crate) i128);

impl Decimal {
    /// Reads a number in a policy.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let places = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
        Self::read(text).filter(|_| places <= PLACES_MAX)
    }

    /// Reads a number in a request. Any digits other than 0 after the ninth place become one 5,
    /// which keeps the order with every number in a policy.
    pub(crate) fn read(text: &str) -> Option<Self> {
        let (sign, digits) = match text.strip_prefix('-') {
            Some(digits) => (-1, digits),
            None => (1, text.strip_prefix('+').unwrap_or(text)),
        };
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
        let decimal = |part: &str, max: usize| {
            (1..=max).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit())
        };
        if !decimal(whole, 18) || !decimal(fraction, usize::MAX) {
            return None;
        }
        let (fraction, rest) = fraction.split_at(fraction.len().min(PLACES_MAX));
        let last = if rest.bytes().all(|digit| digit == b'0') { 0 } else { 5 };
        let padding = fraction.len()..=PLACES_MAX;
        let fraction = padding.fold(fraction.parse::<i128>().ok()?, |value, _| value * 10);
        let scaled = whole.parse::<i128>().ok()? * ONE + fraction + last;
        Some(Self(sign * scaled))
    }

    /// The number, the one below it and the one above it.
    pub(crate) fn around(&self) -> [String; 3] {
        [0, -ONE, ONE].map(|step| Self(self.0 + step).to_string())
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.0 < 0 { "-" } else { "" };
        let (whole, fraction) = (self.0.abs() / ONE, self.0.abs() % ONE);
        let text = format!("{sign}{whole}.{fraction:010}");
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}

/// A point in time: seconds since the epoch, or ISO 8601 as W3C has it: `2026-01`, `2026-01-02`, or
/// with a time that ends in `Z` or its distance from UTC, such as `2026-01-02T03:04+01:00`. Seconds
/// may have a fraction of up to 9 digits, of which milliseconds are kept.
pub(crate) fn parse_date(text: &str) -> Option<Timestamp> {
    if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        return text.parse::<u64>().ok().filter(|secs| *secs < 1 << 40).map(Timestamp::from_secs);
    }
    match text.len() {
        7 => return Timestamp::parse_iso8601(&format!("{text}-01T00:00:00Z")),
        10 => return Timestamp::parse_iso8601(&format!("{text}T00:00:00Z")),
        20 => return Timestamp::parse_iso8601(text),
        _ => {}
    }
    let (local, east_ms) = zone(text)?;
    let (time, ms) = match (local.len(), local.split_once('.')) {
        (16, None) => (format!("{local}:00Z"), 0),
        (19, None) => (format!("{local}Z"), 0),
        (_, Some((whole, fraction))) if whole.len() == 19 => {
            let digits = fraction.bytes().all(|byte| byte.is_ascii_digit());
            let fraction = (digits && (1..=9).contains(&fraction.len())).then_some(fraction)?;
            (format!("{whole}Z"), format!("{fraction:0<3}").get(..3)?.parse().ok()?)
        }
        (_, None | Some(_)) => return None,
    };
    let local = Timestamp::parse_iso8601(&time)?.plus_ms(ms);
    local.ms().checked_sub_signed(east_ms).map(Timestamp::from_ms)
}

/// Splits off a time's zone, as its milliseconds ahead of UTC.
fn zone(text: &str) -> Option<(&str, i64)> {
    if let Some(local) = text.strip_suffix('Z') {
        return Some((local, 0));
    }
    let (local, zone) = text.split_at_checked(text.len().checked_sub(6)?)?;
    let east_secs = strtime::parse("%:z", zone).ok()?.offset()?.seconds();
    (east_secs.abs() < 86_400).then_some((local, i64::from(east_secs) * 1000))
}

/// An address range in CIDR notation; a lone address is a range of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Network {
    address: IpAddr,
    prefix: u32,
}

impl Network {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (address, prefix): (IpAddr, Option<u32>) = match text.split_once('/') {
            None => (text.parse().ok()?, None),
            Some((address, prefix)) => {
                let digits = !prefix.is_empty() && prefix.bytes().all(|b| b.is_ascii_digit());
                (address.parse().ok()?, Some(digits.then(|| prefix.parse().ok())??))
            }
        };
        let bits = if address.is_ipv4() { 32 } else { 128 };
        let prefix = prefix.unwrap_or(bits);
        if prefix > bits {
            return None;
        }
        // A range of IPv4-mapped addresses is one of IPv4.
        Some(match (address.to_canonical(), prefix.checked_sub(96)) {
            (address @ IpAddr::V4(_), Some(prefix)) => Self { address, prefix },
            (IpAddr::V4(_) | IpAddr::V6(_), _) => Self { address, prefix },
        })
    }

    /// An address in the range.
    pub(crate) fn first(&self) -> IpAddr {
        self.address
    }

    /// Where the range begins, if that is not the address it was given by.
    pub(crate) fn other_base(&self) -> Option<IpAddr> {
        Some(self.bounds().0).filter(|base| *base != self.address)
    }

    /// Returns the first and the last address of the range.
    pub(crate) fn bounds(&self) -> (IpAddr, IpAddr) {
        match self.address {
            IpAddr::V4(own) => {
                let free = Ipv4Addr::from_bits(u32::MAX.checked_shr(self.prefix).unwrap_or(0));
                ((own & !free).into(), (own | free).into())
            }
            IpAddr::V6(own) => {
                let free = Ipv6Addr::from_bits(u128::MAX.checked_shr(self.prefix).unwrap_or(0));
                ((own & !free).into(), (own | free).into())
            }
        }
    }

    /// Returns true if the range is too large to belong to one organization. AWS: broader than `/8`
    /// for IPv4, and than `/32` for IPv6.
    pub(crate) fn is_vast(&self) -> bool {
        self.prefix < if self.address.is_ipv4() { 8 } else { 32 }
    }

    /// Whether the address is in the range. An IPv4-mapped IPv6 address is the IPv4 one.
    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        let (own, other, bits) = match (self.address, address.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                (u128::from(own.to_bits()), u128::from(other.to_bits()), 32)
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits(), other.to_bits(), 128),
            (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => return false,
        };
        // A shift by all 128 bits overflows: the empty prefix then contains every address.
        (own ^ other).checked_shr(bits - self.prefix).unwrap_or(0) == 0
    }
}

#[cfg(test)]
mod frozen_dates;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_compare_as_written() {
        let parse = Decimal::parse;
        assert!(parse("9007199254740993") > parse("9007199254740992"));
        assert_eq!(parse("1.50"), parse("+1.5"));
        assert!(parse("-2") < parse("-1.999999999"));
        assert!(parse(&"9".repeat(18)).is_some());
        for text in ["", "-", "1.", ".5", "1e3", "0x1", " 1", "1.0000000000", &"9".repeat(19)] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn networks_contain_their_addresses_and_no_others() {
        for (network, inside, outside) in [
            ("10.0.0.0/8", "10.255.255.255", "11.0.0.0"),
            ("10.1.2.3", "10.1.2.3", "10.1.2.4"),
            ("10.1.2.3/24", "::ffff:10.1.2.200", "10.1.3.0"),
            ("0.0.0.0/0", "255.255.255.255", "::1"),
            ("::ffff:10.1.2.3/120", "10.1.2.200", "10.1.3.0"),
            ("2001:db8::/33", "2001:db8:7fff::", "2001:db8:8000::"),
            ("::/0", "::1", "1.2.3.4"),
        ] {
            let network = Network::parse(network).unwrap();
            assert!(network.contains(inside.parse().unwrap()), "{network:?} {inside}");
            assert!(!network.contains(outside.parse().unwrap()), "{network:?} {outside}");
        }
        for text in ["", "10.0.0.0/33", "::/129", "10.0.0/8", "10.0.0.0/", "10.0.0.0/+8", "a"] {
            assert_eq!(Network::parse(text), None, "{text}");
        }
    }
}
