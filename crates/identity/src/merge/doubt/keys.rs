//! The keys of an unsettled transaction.

/// The keys that a transaction wrote, in one piece: there are as many as unsettled writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Keys(pub(super) Box<[u8]>);

impl Keys {
    /// The bytes of a length.
    const LENGTH: usize = 4;

    pub(super) fn new<'a>(keys: impl Iterator<Item = &'a [u8]> + Clone) -> Self {
        let length = keys.clone().map(|key| Self::LENGTH + key.len()).sum();
        let mut all = Vec::with_capacity(length);
        for key in keys {
            let length = u32::try_from(key.len()).expect("a transaction is shorter than 4 GiB");
            all.extend(length.to_be_bytes());
            all.extend(key);
        }
        Self(all.into())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &*self.0;
        std::iter::from_fn(move || {
            let (length, keys) = rest.split_first_chunk::<{ Self::LENGTH }>()?;
            let (key, keys) = keys.split_at_checked(u32::from_be_bytes(*length) as usize)?;
            rest = keys;
            Some(key)
        })
    }
}
