//! Unique ids: how entities are known for ever, whatever they are called.
//! AWS: "IAM identifiers", unique ID prefixes.

use std::{cmp::Ordering, fmt, str::FromStr};

use crate::{AccountId, Constraint, Entropy};

/// What kind of thing a unique id names, told by its first four characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum UniqueIdKind {
    /// The account's root user.
    Root,
    /// An IAM user, `AIDA`.
    User,
    /// A group, `AGPA`.
    Group,
    /// A role, `AROA`.
    Role,
    /// A managed policy, `ANPA`.
    Policy,
    /// An instance profile, `AIPA`.
    InstanceProfile,
    /// A server certificate, `ASCA`.
    ServerCertificate,
    /// An OpenID Connect provider, `AOPA`. AWS has no ids of providers.
    OidcProvider,
    /// A SAML provider, `ASPA`.
    SamlProvider,
    /// A virtual MFA device, `AMFA`. AWS has no such ids, and Writ shows them in conflicts only.
    MfaDevice,
    /// A delegation request, `ADRQ`. AWS has no such prefix.
    DelegationRequest,
    /// A long-term access key, `AKIA`.
    AccessKey,
    /// A temporary access key, `ASIA`.
    SessionKey,
    /// A registered machine, `AINS`. AWS has no such prefix.
    Instance,
}

impl UniqueIdKind {
    /// The four characters.
    pub fn prefix(self) -> &'static str {
        match self {
            Self::Root => "ROOT",
            Self::User => "AIDA",
            Self::Group => "AGPA",
            Self::Role => "AROA",
            Self::Policy => "ANPA",
            Self::InstanceProfile => "AIPA",
            Self::Instance => "AINS",
            Self::ServerCertificate => "ASCA",
            Self::OidcProvider => "AOPA",
            Self::SamlProvider => "ASPA",
            Self::MfaDevice => "AMFA",
            Self::DelegationRequest => "ADRQ",
            Self::AccessKey => "AKIA",
            Self::SessionKey => "ASIA",
        }
    }

    /// Keys have 16 characters after the prefix, everything else 17, as AWS's have.
    fn body_length(self) -> usize {
        match self {
            Self::AccessKey | Self::SessionKey => 16,
            Self::Root
            | Self::User
            | Self::Group
            | Self::Role
            | Self::Policy
            | Self::InstanceProfile
            | Self::Instance
            | Self::ServerCertificate
            | Self::OidcProvider
            | Self::SamlProvider
            | Self::MfaDevice
            | Self::DelegationRequest => 17,
        }
    }
}

/// A unique id such as `AIDAQ3EGRIM6LD2W5YX7A`: 16 to 21 upper-case letters and digits, never
/// reused. Ids of a kind that this version does not know are kept as they are ([`UniqueId::kind`]
/// is `None`).
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct UniqueId {
    /// ASCII, padded with zeros.
    text: [u8; Self::LENGTH_MAX],
}

impl UniqueId {
    /// The greatest length in characters.
    pub const LENGTH_MAX: usize = 21;
    /// The least length in characters.
    pub const LENGTH_MIN: usize = 16;
    /// The characters that ids are drawn from, five bits each.
    pub const BASE32: &'static [u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

    /// A fresh id: 80 or 85 random bits, so that nodes need not talk to avoid a collision.
    /// `label` keeps several ids of one request apart.
    pub fn generate(kind: UniqueIdKind, entropy: &Entropy, label: &str) -> Self {
        let body = entropy.text(label, Self::BASE32, kind.body_length());
        Self::from_parts(kind, &body)
    }

    /// A fresh id of a temporary access key. It tells its account, as AWS's do, so that whose it is
    /// can be said without a record of it: of the 80 bits after the prefix the first 48 hold a
    /// random bit, the account's number in 40 bits, and seven random ones.
    pub fn session_key(account: AccountId, entropy: &Entropy, label: &str) -> Self {
        let mut random = [0; 5];
        entropy.fill(label, &mut random);
        let random = random.iter().fold(0_u128, |bits, byte| (bits << 8) | u128::from(*byte));
        let (first, last) = (random >> 39, random & ((1 << 39) - 1));
        let bits = (first << 79) | (u128::from(account.number()) << 39) | last;
        let digit = |at: u32| Self::BASE32.get((bits >> (75 - 5 * at)) as usize % 32);
        let body: String = (0..16).filter_map(digit).copied().map(char::from).collect();
        Self::from_parts(UniqueIdKind::SessionKey, &body)
    }

    /// The account that the id of a temporary access key tells.
    pub fn session_account(&self) -> Option<AccountId> {
        if self.kind() != Some(UniqueIdKind::SessionKey) {
            return None;
        }
        let body = self.as_str().strip_prefix(UniqueIdKind::SessionKey.prefix())?;
        if body.len() != 16 {
            return None;
        }
        let bits = body.bytes().try_fold(0_u128, |bits, byte| {
            let digit = Self::BASE32.iter().position(|digit| *digit == byte)?;
            Some((bits << 5) | u128::try_from(digit).ok()?)
        })?;
        AccountId::from_number(u64::try_from((bits >> 39) & ((1 << 40) - 1)).ok()?)
    }

    /// The id of an account's root user. AWS shows the account id in its place.
    pub fn root(account: AccountId) -> Self {
        let mut text = *b"ROOTAAAAA000000000000";
        text["ROOTAAAAA".len()..].copy_from_slice(&account.digits());
        Self { text }
    }

    fn from_parts(kind: UniqueIdKind, body: &str) -> Self {
        let mut text = [0; Self::LENGTH_MAX];
        for (to, from) in text.iter_mut().zip(kind.prefix().bytes().chain(body.bytes())) {
            *to = from;
        }
        Self { text }
    }

    /// The kind, or `None` for one that this version does not know.
    pub fn kind(&self) -> Option<UniqueIdKind> {
        use UniqueIdKind::{
            AccessKey, DelegationRequest, Group, Instance, InstanceProfile, MfaDevice,
            OidcProvider, Policy, Role, Root, SamlProvider, ServerCertificate, SessionKey, User,
        };
        // By how many there are: each slot that changes is asked.
        let kinds = [
            User,
            AccessKey,
            Role,
            Policy,
            Group,
            Root,
            InstanceProfile,
            MfaDevice,
            ServerCertificate,
            SessionKey,
            OidcProvider,
            SamlProvider,
            DelegationRequest,
            Instance,
        ];
        kinds.into_iter().find(|kind| self.text.starts_with(kind.prefix().as_bytes()))
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        let end = Self::LENGTH_MAX - self.words().1.trailing_zeros() as usize / 8;
        let bytes = self.text.get(..end).unwrap_or_default();
        std::str::from_utf8(bytes).expect("only ASCII is ever put in")
    }

    /// The fixed-width form that keys contain.
    pub fn to_bytes(self) -> [u8; Self::LENGTH_MAX] {
        self.text
    }

    /// Numbers that sort as the text does. They overlap: what both hold is equal if the first are.
    #[inline]
    fn words(&self) -> (u128, u64) {
        let first = self.text.first_chunk().map_or(0, |first| u128::from_be_bytes(*first));
        let last = self.text.last_chunk().map_or(0, |last| u64::from_be_bytes(*last));
        (first, last)
    }

    /// Reads that form. Returns `None` for bytes that are no id.
    #[inline]
    pub fn from_bytes(text: [u8; Self::LENGTH_MAX]) -> Option<Self> {
        // Every slot that changes comes here, so it tests sixteen bytes at once.
        let first = u128::from_be_bytes(*text.first_chunk()?);
        let last = u128::from_be_bytes(*text.last_chunk()?);
        let without_padding = u128::MAX.checked_shl(last.trailing_zeros() / 8 * 8)?;
        let is_id = foreign_bytes(first) | foreign_bytes(last) & without_padding == 0;
        is_id.then_some(Self { text })
    }
}

/// Returns zero only if each byte is a capital or a digit. If all are ASCII, it sets the top bit of
/// each other byte.
#[inline]
fn foreign_bytes(bytes: u128) -> u128 {
    const EACH: u128 = u128::MAX / 0xff;
    let at_least = |byte: u8| bytes.wrapping_add(EACH * u128::from(0x80 - byte));
    let within = |low: u8, high: u8| at_least(low) & !at_least(high + 1);
    (bytes | !(within(b'0', b'9') | within(b'A', b'Z'))) & (EACH * 0x80)
}

// Most of what a node does with ids is to find them in sorted maps.
impl Ord for UniqueId {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.words().cmp(&other.words())
    }
}

impl PartialOrd for UniqueId {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl FromStr for UniqueId {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        if text.len() < Self::LENGTH_MIN {
            return Err(Constraint::MinLength(Self::LENGTH_MIN));
        }
        if text.len() > Self::LENGTH_MAX {
            return Err(Constraint::MaxLength(Self::LENGTH_MAX));
        }
        let mut bytes = [0; Self::LENGTH_MAX];
        bytes.split_at_mut(text.len()).0.copy_from_slice(text.as_bytes());
        // Zeros at the end of the text would pass as padding.
        let id = Self::from_bytes(bytes).filter(|_| !text.ends_with('\0'));
        id.ok_or(Constraint::Pattern(r"[\w]+"))
    }
}

impl fmt::Display for UniqueId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for UniqueId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_byte_in_each_place_is_accepted_only_as_a_letter_or_as_final_padding() {
        let is_letter = |byte: &u8| byte.is_ascii_uppercase() || byte.is_ascii_digit();
        for (length, filler) in (0..=21).flat_map(|length| [(length, b'0'), (length, b'Z')]) {
            for (place, byte) in (0..21).flat_map(|place| (0..=255).map(move |it| (place, it))) {
                let mut text = [0; 21];
                text[..length].fill(filler);
                text[place] = byte;
                let letters = text.iter().take_while(|it| is_letter(it)).count();
                let is_id = letters >= 16 && text[letters..].iter().all(|it| *it == 0);
                let read = UniqueId::from_bytes(text).map(|id| id.as_str().len());
                assert_eq!(read, is_id.then_some(letters), "{text:?}");
            }
        }
    }

    #[test]
    fn a_text_has_no_padding() {
        for end in ["\0", "\0A", "A\0\0", "a", "é"] {
            assert!(format!("AIDAQ3EGRIM6LD2W{end}").parse::<UniqueId>().is_err(), "{end:?}");
        }
    }

    #[test]
    fn a_temporary_key_tells_its_account_as_awss_do() {
        for number in [0, 1, 123_456_789_012, 999_999_999_999] {
            let account = AccountId::from_number(number).unwrap();
            for seed in [0, 7, 255] {
                let entropy = Entropy::new([seed; 32]);
                let id = UniqueId::session_key(account, &entropy, "x");
                assert_eq!(id.kind(), Some(UniqueIdKind::SessionKey));
                assert_eq!(id.as_str().parse(), Ok(id));
                assert_eq!(id.session_account(), Some(account), "{id}");
                assert_ne!(id, UniqueId::session_key(account, &entropy, "y"));
            }
        }
        // The example of AWS's pages.
        let example: UniqueId = "ASIAIOSFODNN7EXAMPLE".parse().unwrap();
        assert_eq!(example.session_account(), AccountId::from_number(581_039_954_779));
        for none in ["AKIAIOSFODNN7EXAMPLE", "ASIAIOSFODNN1EXAMPLE", "ASIAIOSFODNN7EXAMP"] {
            assert_eq!(none.parse::<UniqueId>().unwrap().session_account(), None, "{none}");
        }
    }

    #[test]
    fn ids_sort_as_their_text_does() {
        // They differ at each place in turn, and in length.
        let text = "AAAAAAAAAAAAAAAAAAAAA";
        let mut texts: Vec<String> = (UniqueId::LENGTH_MIN..=text.len())
            .map(|length| text[..length].to_owned())
            .chain((0..text.len()).map(|at| format!("{}B{}", &text[..at], &text[at + 1..])))
            .collect();
        texts.sort();
        let ids: Vec<UniqueId> = texts.iter().map(|text| text.parse().unwrap()).collect();
        assert!(ids.is_sorted_by(|a, b| a < b), "{ids:?}");
        assert!(ids.iter().is_sorted_by_key(|id| id.to_bytes()));
    }

    #[test]
    fn generated_ids_have_awss_shape_and_parse_back() {
        let entropy = Entropy::new([7; 32]);
        for (kind, length) in [(UniqueIdKind::User, 21), (UniqueIdKind::AccessKey, 20)] {
            let id = UniqueId::generate(kind, &entropy, "x");
            assert_eq!(id.as_str().len(), length);
            assert_eq!(id.kind(), Some(kind));
            assert_eq!(id.as_str().parse(), Ok(id));
            assert_ne!(id, UniqueId::generate(kind, &entropy, "y"));
        }
        let root = UniqueId::root("123456789012".parse().unwrap());
        assert_eq!((root.as_str().len(), root.kind()), (21, Some(UniqueIdKind::Root)));
    }
}
