//! Keys of the replicated map: `(AccountId, UniqueId, Field)`.

use std::fmt;

use thiserror::Error;

use crate::{AccountId, UniqueId};

/// A field of an entity: a number that `identity` gives a meaning, and for fields of which an
/// entity has many (tags, edges, inline policies) which one. Unknown numbers are kept and
/// replicated.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Field {
    /// What it is. Numbers are for ever; see `identity::field`.
    pub tag: u16,
    /// Which one: a folded name or a unique id, empty for single fields.
    pub qualifier: Box<str>,
}

/// A key of the replicated map. Its encoded form sorts as the struct does, so all fields of an
/// entity, and all entities of a kind within an account, are neighbours.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// The account.
    pub account: AccountId,
    /// The entity.
    pub id: UniqueId,
    /// The field.
    pub field: Field,
}

/// A key as its encoded form tells it, of which it is a part. Whoever looks at every slot that
/// changes takes this, which needs no memory of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyRef<'a> {
    /// The account.
    pub account: AccountId,
    /// The entity.
    pub id: UniqueId,
    /// What the field is.
    pub tag: u16,
    /// Which one it is.
    pub qualifier: &'a str,
}

/// Bytes that are not a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum KeyError {
    /// Shorter than the fixed part.
    #[error("a key of {0} bytes is shorter than its fixed part")]
    Short(usize),
    /// The account number has more than twelve digits.
    #[error("a key with an impossible account number")]
    Account,
    /// The unique id is not one.
    #[error("a key with a malformed unique id")]
    UniqueId,
    /// The qualifier is not UTF-8.
    #[error("a key whose qualifier is not text")]
    Qualifier,
}

impl Key {
    const ID_AT: usize = 8;
    const TAG_AT: usize = Self::ID_AT + UniqueId::LENGTH_MAX;
    /// The length of an encoded key without a qualifier.
    pub const QUALIFIER_AT: usize = Self::TAG_AT + 2;

    /// The key of one field.
    pub fn new(account: AccountId, id: UniqueId, tag: u16, qualifier: &str) -> Self {
        Self { account, id, field: Field { tag, qualifier: qualifier.into() } }
    }

    /// The encoded form: account (8 bytes, big endian), unique id (21, zero padded), tag (2, big
    /// endian), qualifier.
    pub fn to_bytes(&self) -> Box<[u8]> {
        let Self { account, id, field: Field { tag, qualifier } } = self;
        KeyRef { account: *account, id: *id, tag: *tag, qualifier }.to_bytes()
    }

    /// Returns the encoded form up to the qualifier.
    #[inline]
    pub fn fixed_part(account: AccountId, id: UniqueId, tag: u16) -> [u8; Self::QUALIFIER_AT] {
        let mut bytes = [0; Self::QUALIFIER_AT];
        bytes[..Self::ID_AT].copy_from_slice(&Self::account_prefix(account));
        bytes[Self::ID_AT..Self::TAG_AT].copy_from_slice(&id.to_bytes());
        bytes[Self::TAG_AT..].copy_from_slice(&tag.to_be_bytes());
        bytes
    }

    /// What all keys of an entity begin with.
    pub fn entity_prefix(account: AccountId, id: UniqueId) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(Self::QUALIFIER_AT + 24);
        bytes.extend(Self::account_prefix(account));
        bytes.extend(id.to_bytes());
        bytes
    }

    /// What the encoded form of a key tells of its entity, if it is long enough to be one.
    pub fn entity_part(bytes: &[u8]) -> Option<&[u8]> {
        bytes.get(..Self::TAG_AT)
    }

    /// Whose the encoded form of a key is, if it is long enough to be one.
    pub fn account_of(bytes: &[u8]) -> Option<AccountId> {
        AccountId::from_number(u64::from_be_bytes(*bytes.first_chunk()?))
    }

    /// The number of the field that the encoded form of a key is of, if it is long enough to be
    /// one. Whoever looks for some fields among many need not parse all keys.
    pub fn tag_of(bytes: &[u8]) -> Option<u16> {
        let tag = bytes.get(Self::TAG_AT..)?.first_chunk()?;
        Some(u16::from_be_bytes(*tag))
    }

    /// What all keys of an account begin with.
    pub fn account_prefix(account: AccountId) -> [u8; Self::ID_AT] {
        account.number().to_be_bytes()
    }

    /// What all keys of an entity's fields with this tag begin with.
    pub fn field_prefix(account: AccountId, id: UniqueId, tag: u16) -> Vec<u8> {
        let mut bytes = Self::entity_prefix(account, id);
        bytes.extend(tag.to_be_bytes());
        bytes
    }

    /// Parses the encoded form.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KeyError> {
        KeyRef::from_bytes(bytes).map(Into::into)
    }
}

impl From<KeyRef<'_>> for Key {
    fn from(KeyRef { account, id, tag, qualifier }: KeyRef<'_>) -> Self {
        Self::new(account, id, tag, qualifier)
    }
}

impl<'a> KeyRef<'a> {
    /// The encoded form, as [`Key::to_bytes`] has it.
    pub fn to_bytes(&self) -> Box<[u8]> {
        let Self { account, id, tag, qualifier } = self;
        let mut bytes = Vec::with_capacity(Key::QUALIFIER_AT + qualifier.len());
        bytes.extend_from_slice(&Key::fixed_part(*account, *id, *tag));
        bytes.extend(qualifier.as_bytes());
        bytes.into()
    }

    /// Parses the encoded form.
    pub fn from_bytes(bytes: &'a [u8]) -> Result<Self, KeyError> {
        let short = KeyError::Short(bytes.len());
        let (account, rest) = bytes.split_first_chunk::<{ Key::ID_AT }>().ok_or(short)?;
        let (id, rest) = rest.split_first_chunk::<{ UniqueId::LENGTH_MAX }>().ok_or(short)?;
        let (tag, qualifier) = rest.split_first_chunk::<2>().ok_or(short)?;
        let account =
            AccountId::from_number(u64::from_be_bytes(*account)).ok_or(KeyError::Account)?;
        let id = UniqueId::from_bytes(*id).ok_or(KeyError::UniqueId)?;
        let qualifier = match qualifier {
            [] => "",
            bytes => str::from_utf8(bytes).map_err(|_| KeyError::Qualifier)?,
        };
        Ok(Self { account, id, tag: u16::from_be_bytes(*tag), qualifier })
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Field { tag, qualifier } = &self.field;
        write!(f, "{}/{}/{tag}:{qualifier}", self.account, self.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Entropy, UniqueIdKind};

    #[test]
    fn keys_parse_back_and_malformed_ones_are_refused() {
        let account = "000000000042".parse().unwrap();
        for kind in [UniqueIdKind::User, UniqueIdKind::AccessKey] {
            let id = UniqueId::generate(kind, &Entropy::new([1; 32]), "");
            let key = Key::new(account, id, 7, "größe");
            assert_eq!(Key::from_bytes(&key.to_bytes()), Ok(key.clone()));
            assert!(key.to_bytes().starts_with(&Key::field_prefix(account, id, 7)));
            let entity = Key::entity_prefix(account, id);
            assert_eq!(Key::entity_part(&key.to_bytes()), Some(&*entity));
            assert_eq!(Key::account_of(&key.to_bytes()), Some(account));
            assert_eq!((Key::tag_of(&key.to_bytes()), Key::tag_of(&entity)), (Some(7), None));
        }
        assert_eq!(Key::from_bytes(&[0; 30]), Err(KeyError::Short(30)));
        assert_eq!(Key::from_bytes(&[0xff; 40]), Err(KeyError::Account));
        assert_eq!(Key::from_bytes(&[0; 40]), Err(KeyError::UniqueId));
        let good = Key::new(account, UniqueId::root(account), 7, "x").to_bytes();
        for (at, byte) in [(10, b'a'), (10, 0), (Key::TAG_AT - 1, b'7'), (Key::QUALIFIER_AT, 0xff)]
        {
            let mut bad = good.clone();
            bad[at] = byte;
            assert_eq!(Key::from_bytes(&bad).is_ok(), at == Key::TAG_AT - 1, "{at}");
        }
    }
}
