//! Account ids: twelve decimal digits.

use std::{fmt, str::FromStr};

use crate::Constraint;

/// An AWS account id: exactly twelve decimal digits, leading zeros kept.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccountId(u64);

impl AccountId {
    /// Sorts before all others.
    pub const LEAST: Self = Self(0);
    /// One past the greatest account id.
    const END: u64 = 1_000_000_000_000;

    /// The account with this number, if it has at most twelve digits.
    pub fn from_number(number: u64) -> Option<Self> {
        (number < Self::END).then_some(Self(number))
    }

    /// The id as a number, as keys and messages carry it.
    pub fn number(self) -> u64 {
        self.0
    }

    /// Returns the twelve digits. Formatting with padding takes three times as long.
    pub(crate) fn digits(self) -> [u8; 12] {
        let (mut digits, mut rest) = ([0; 12], self.0);
        for pair in digits.as_chunks_mut().0.iter_mut().rev() {
            let number = (rest % 100) as u8;
            (*pair, rest) = ([b'0' + number / 10, b'0' + number % 10], rest / 100);
        }
        digits
    }
}

impl FromStr for AccountId {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        let digits = text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_digit());
        let number = if digits { text.parse().ok() } else { None };
        number.map(Self).ok_or(Constraint::Pattern(r"^\d{12}$"))
    }
}

impl fmt::Display for AccountId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(str::from_utf8(&self.digits()).map_err(|_| fmt::Error)?)
    }
}

impl fmt::Debug for AccountId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
