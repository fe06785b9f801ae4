//! Values that must never be shown.

use std::fmt;

use subtle::ConstantTimeEq;
use zeroize::Zeroize;

/// A secret: no `Display`, a blank `Debug`, equality in constant time, wiped when dropped.
#[derive(Clone)]
pub struct Secret<T: Zeroize>(T);

impl<T: Zeroize> Secret<T> {
    /// Wraps a secret.
    pub fn new(value: T) -> Self {
        Self(value)
    }

    /// The secret itself, for the one place that must use or hand it out.
    pub fn expose(&self) -> &T {
        &self.0
    }
}

impl<T: Zeroize + AsRef<[u8]>> PartialEq for Secret<T> {
    fn eq(&self, other: &Self) -> bool {
        // `subtle` takes ten instructions for each item, so it gets words.
        let [(own, own_rest), (others, others_rest)] =
            [self, other].map(|it| it.0.as_ref().as_chunks::<8>());
        let word = |bytes: &[u8; 8]| u64::from_ne_bytes(*bytes);
        let words = own.iter().zip(others).map(|(one, other)| word(one).ct_eq(&word(other)));
        let rests = own.len().ct_eq(&others.len()) & own_rest.ct_eq(others_rest);
        words.fold(rests, |all, one| all & one).into()
    }
}

impl<T: Zeroize + AsRef<[u8]>> Eq for Secret<T> {}

impl<T: Zeroize> Drop for Secret<T> {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl<T: Zeroize> fmt::Debug for Secret<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}
