//! Consistency tokens: version vectors that clients carry and cannot forge.
//!
//! Base64url without padding of: version (1 byte), cluster tag (4), in version 2 the node and seq
//! of the write that was answered, pairs of node and seq as varints, nodes ascending, then
//! HMAC-SHA256 of all that, truncated to 16 bytes. Version 1 is of an answer to a read. Versions 3
//! and 4 are versions 1 and 2 with the vector's stamp (8 bytes) after the tag. A stamp reveals a
//! rollback, and is 0 in the other versions.
//!
//! Several tokens, with commas between them, are taken wherever one is. They stand for all that any
//! of them covers: who made changes through several connections merges their tokens so.
//!
//! **Invariants.** A token has one text; any other text is refused. The vector of a token that
//! opens was put in by a node of this cluster.
//!
//! **Must not know:** what the token is waited for.

use std::cmp::Ordering;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use crdt::{Dot, NodeId, VersionVector, advance, dominates};
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

use crate::History;

const READ: u8 = 1;
const WRITE: u8 = 2;
const STAMPED_READ: u8 = 3;
const STAMPED_WRITE: u8 = 4;
const TAG_BYTES: usize = 4;
const MAC_BYTES: usize = 16;
/// The most characters of tokens that are looked at together: many proxies pass on no header over
/// that. It is room for one token of hundreds of nodes, or for a hundred tokens of a few.
pub const TOKENS_CHARS_MAX: usize = 8_192;

/// Why a token is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum TokenError {
    /// Not a token, or changed, or of another cluster's key.
    #[error(
        "a consistency token is not valid: it was modified or truncated, or predates a restore"
    )]
    Invalid,
    /// Of a later version of tokens.
    #[error("a consistency token is of version {0}, which this node does not know")]
    Version(u8),
    /// Of another cluster.
    #[error("a consistency token is from another cluster")]
    Cluster,
    /// Too many, or too long.
    #[error("the consistency tokens have more than {TOKENS_CHARS_MAX} characters in all")]
    TooLong,
    /// This node has not got the cluster's keys yet.
    #[error("this node has not received the cluster's token key yet")]
    NoKey,
    /// The token covers writes that were lost with this removed writer.
    #[error(
        "a consistency token covers writes that were lost with the removed node {0}: drop the token"
    )]
    Lost(u32),
    /// The token covers writes that a rollback of the writers' volumes has lost.
    #[error(
        "a consistency token covers writes that were lost in a rollback of the cluster's data: \
         repeat those writes, and drop the token"
    )]
    RolledBack,
}

/// The content of one token.
struct Opened {
    write: Option<Dot>,
    vector: VersionVector,
    stamp: u64,
}

/// Makes and opens the tokens of one cluster.
#[derive(Clone, Default)]
pub struct Tokens {
    tag: [u8; TAG_BYTES],
    key: Option<Hmac<Sha256>>,
    pub(crate) history: History,
}

impl Tokens {
    /// For a cluster and the key ring's MAC key; an empty key makes and opens nothing.
    pub fn new(cluster_id: &str, mac_key: &[u8]) -> Self {
        let hash = Sha256::digest(cluster_id.as_bytes());
        let tag = hash.first_chunk().copied().unwrap_or_default();
        let key = (!mac_key.is_empty())
            .then(|| Hmac::new_from_slice(mac_key).expect("HMAC takes keys of any length"));
        Self { tag, key, history: History::default() }
    }

    /// Returns the token of a version vector that this node's state covers; `None` without a key.
    pub fn seal(&self, vector: &VersionVector) -> Option<String> {
        self.seal_answer(None, vector, self.history.stamp(vector))
    }

    /// The token of the answer to a write, which the vector covers; `None` without a key.
    pub fn seal_write(&self, write: Dot, vector: &VersionVector) -> Option<String> {
        self.seal_answer(Some(write), vector, self.history.stamp(vector))
    }

    pub(crate) fn seal_answer(
        &self,
        write: Option<Dot>,
        vector: &VersionVector,
        stamp: u64,
    ) -> Option<String> {
        let (mut bytes, of_read, of_write) = match stamp {
            0 => (Vec::new(), READ, WRITE),
            _ => (stamp.to_be_bytes().to_vec(), STAMPED_READ, STAMPED_WRITE),
        };
        if let Some(Dot { actor: NodeId(node), counter }) = write {
            put_varint(&mut bytes, node.into());
            put_varint(&mut bytes, counter);
        }
        for dot in vector.iter() {
            put_varint(&mut bytes, u64::from(dot.actor.0));
            put_varint(&mut bytes, dot.counter);
        }
        self.seal_bytes(if write.is_some() { of_write } else { of_read }, &bytes)
    }

    /// Signs `content`. The version byte keeps the kinds of signed text apart.
    pub(crate) fn seal_bytes(&self, version: u8, content: &[u8]) -> Option<String> {
        let mut bytes = Vec::with_capacity(1 + TAG_BYTES + content.len() + MAC_BYTES);
        bytes.push(version);
        bytes.extend(self.tag);
        bytes.extend(content);
        let mac = self.key.clone()?.chain_update(&bytes).finalize().into_bytes();
        bytes.extend(mac.into_iter().take(MAC_BYTES));
        Some(URL_SAFE_NO_PAD.encode(bytes))
    }

    /// The version vector that tokens cover together.
    ///
    /// # Errors
    /// When one of them is not a token of this cluster, to the bit.
    pub fn open(&self, texts: &str) -> Result<VersionVector, TokenError> {
        self.open_at(texts, &VersionVector::new())
    }

    /// As [`Self::open`], at a node whose state is `applied`.
    pub(crate) fn open_at(
        &self,
        texts: &str,
        applied: &VersionVector,
    ) -> Result<VersionVector, TokenError> {
        let mut all = VersionVector::new();
        for Opened { write: _, vector, stamp } in self.open_answers(texts)? {
            if self.history.excludes(&vector, stamp, applied) {
                return Err(TokenError::RolledBack);
            }
            vector.into_iter().for_each(|dot| advance(&mut all, dot));
        }
        Ok(all)
    }

    /// The writes whose answers carried the tokens; none for tokens of reads.
    ///
    /// # Errors
    /// When one of them is not a token of this cluster, to the bit.
    pub fn writes_of(&self, texts: &str) -> Result<Vec<Dot>, TokenError> {
        let mut writes = Vec::new();
        for write in self.open_answers(texts)?.into_iter().filter_map(|token| token.write) {
            if !writes.contains(&write) {
                writes.push(write);
            }
        }
        Ok(writes)
    }

    fn open_answers(&self, texts: &str) -> Result<Vec<Opened>, TokenError> {
        if texts.len() > TOKENS_CHARS_MAX {
            return Err(TokenError::TooLong);
        }
        texts.split(',').map(|text| self.open_answer(text)).collect()
    }

    /// Verifies a text of [`Self::seal_bytes`], and lets `read` parse its version and content.
    pub(crate) fn open_bytes<T>(
        &self,
        versions: &[u8],
        text: &str,
        read: impl FnOnce(u8, &[u8]) -> Result<T, TokenError>,
    ) -> Result<T, TokenError> {
        let key = self.key.clone().ok_or(TokenError::NoKey)?;
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| TokenError::Invalid)?;
        let (signed, mac) = bytes.split_last_chunk::<MAC_BYTES>().ok_or(TokenError::Invalid)?;
        let (version, rest) = signed.split_first().ok_or(TokenError::Invalid)?;
        if !versions.contains(version) {
            return Err(TokenError::Version(*version));
        }
        let (tag, rest) = rest.split_first_chunk().ok_or(TokenError::Invalid)?;
        if *tag != self.tag {
            return Err(TokenError::Cluster);
        }
        key.chain_update(signed).verify_truncated_left(mac).map_err(|_| TokenError::Invalid)?;
        read(*version, rest)
    }

    fn open_answer(&self, text: &str) -> Result<Opened, TokenError> {
        self.open_bytes(&[READ, WRITE, STAMPED_READ, STAMPED_WRITE], text, |version, mut rest| {
            let mut stamp = &[0; 8];
            if version >= STAMPED_READ {
                (stamp, rest) = rest.split_first_chunk().ok_or(TokenError::Invalid)?;
            }
            let write = match version {
                WRITE | STAMPED_WRITE => Some(take_dot(&mut rest)?),
                _ => None,
            };
            let mut vector = VersionVector::new();
            while !rest.is_empty() {
                advance(&mut vector, take_dot(&mut rest)?);
            }
            Ok(Opened { write, vector, stamp: u64::from_be_bytes(*stamp) })
        })
    }

    /// How two tokens, or lists of them, relate: `Less` if the second covers all of the first and
    /// more; `None` if each covers something that the other does not.
    ///
    /// # Errors
    /// When one of them is not a token of this cluster.
    pub fn compare(&self, one: &str, other: &str) -> Result<Option<Ordering>, TokenError> {
        let (one, other) = (self.open(one)?, self.open(other)?);
        Ok(match (dominates(&one, &other), dominates(&other, &one)) {
            (true, true) => Some(Ordering::Equal),
            (true, false) => Some(Ordering::Greater),
            (false, true) => Some(Ordering::Less),
            (false, false) => None,
        })
    }
}

impl std::fmt::Debug for Tokens {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Tokens(..)")
    }
}

/// LEB128.
fn put_varint(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push((number & 0x7f) as u8 | 0x80);
        number >>= 7;
    }
    bytes.push((number & 0x7f) as u8);
}

fn take_dot(bytes: &mut &[u8]) -> Result<Dot, TokenError> {
    let node = take_varint(bytes).and_then(|node| u32::try_from(node).ok());
    let (Some(node), Some(seq)) = (node, take_varint(bytes)) else {
        return Err(TokenError::Invalid);
    };
    Ok(Dot::new(NodeId(node), seq))
}

fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0_u64;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        let bits = u64::from(byte & 0x7f);
        let shifted = bits << shift;
        if shifted >> shift != bits {
            return None;
        }
        number |= shifted;
        if byte & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tokens() -> Tokens {
        Tokens::new("c", &[7; 32])
    }

    fn vector(dots: &[(u32, u64)]) -> VersionVector {
        dots.iter().map(|(node, seq)| Dot::new(NodeId(*node), *seq)).collect()
    }

    #[test]
    fn a_token_opens_to_what_was_sealed() {
        for dots in [&[][..], &[(1, 1)], &[(1, 127), (2, 128), (300, u64::MAX), (u32::MAX, 1)]] {
            let token = tokens().seal(&vector(dots)).unwrap();
            assert_eq!(tokens().open(&token), Ok(vector(dots)));
            assert_eq!(tokens().writes_of(&token), Ok(Vec::new()));
            let write = Dot::new(NodeId(7), 300);
            let token = tokens().seal_write(write, &vector(dots)).unwrap();
            assert_eq!(tokens().open(&token), Ok(vector(dots)));
            assert_eq!(tokens().writes_of(&token), Ok(vec![write]));
        }
    }

    #[test]
    fn every_flipped_bit_every_prefix_and_every_suffix_is_refused() {
        let tokens = tokens();
        let token = tokens.seal(&vector(&[(1, 5), (2, 300)])).unwrap();
        let bytes = URL_SAFE_NO_PAD.decode(&token).unwrap();
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(tokens.open(&URL_SAFE_NO_PAD.encode(flipped)).is_err(), "bit {bit}");
        }
        for bit in 0..token.len() * 8 {
            let mut flipped = token.clone().into_bytes();
            flipped[bit / 8] ^= 1 << (bit % 8);
            if let Ok(flipped) = String::from_utf8(flipped) {
                assert!(tokens.open(&flipped).is_err(), "{flipped}");
            }
        }
        for cut in 0..token.len() {
            assert!(tokens.open(&token[..cut]).is_err());
        }
        for suffix in ["A", "=", "AA", "AAAA", "\n", " ", ","] {
            assert!(tokens.open(&format!("{token}{suffix}")).is_err());
            assert!(tokens.open(&format!("{suffix}{token}")).is_err());
        }
    }

    #[test]
    fn other_clusters_keys_and_versions_are_told_apart() {
        let token = tokens().seal(&vector(&[(1, 1)])).unwrap();
        assert_eq!(Tokens::new("d", &[7; 32]).open(&token), Err(TokenError::Cluster));
        assert_eq!(Tokens::new("c", &[8; 32]).open(&token), Err(TokenError::Invalid));
        assert_eq!(Tokens::new("c", &[]).open(&token), Err(TokenError::NoKey));
        assert_eq!(Tokens::new("c", &[]).seal(&vector(&[])), None);
        assert_eq!(tokens().open(&URL_SAFE_NO_PAD.encode([9; 40])), Err(TokenError::Version(9)));
    }

    #[test]
    fn several_tokens_cover_what_any_of_them_covers() {
        let tokens = tokens();
        let write = Dot::new(NodeId(1), 2);
        let one = tokens.seal_write(write, &vector(&[(1, 2)])).unwrap();
        let two = tokens.seal(&vector(&[(1, 1), (2, 1)])).unwrap();
        let both = format!("{one},{two}");
        assert_eq!(tokens.open(&both), Ok(vector(&[(1, 2), (2, 1)])));
        assert_eq!(tokens.writes_of(&format!("{both},{one}")), Ok(vec![write]));
        let foreign = Tokens::new("d", &[7; 32]).seal(&vector(&[])).unwrap();
        assert_eq!(tokens.open(&format!("{both},{foreign}")), Err(TokenError::Cluster));
        assert_eq!(tokens.open(&format!("{one},{}", &two[1..])), Err(TokenError::Invalid));
    }

    #[test]
    fn tokens_are_looked_at_up_to_a_length() {
        let token = tokens().seal(&vector(&[(1, 1)])).unwrap();
        let list = |count| vec![token.as_str(); count].join(",");
        let most = (TOKENS_CHARS_MAX + 1) / (token.len() + 1);
        assert_eq!(tokens().open(&list(most)), Ok(vector(&[(1, 1)])));
        assert_eq!(tokens().open(&list(most + 1)), Err(TokenError::TooLong));
    }

    #[test]
    fn tokens_compare() {
        let tokens = tokens();
        let seal = |dots| tokens.seal(&vector(dots)).unwrap();
        let (one, two) = (seal(&[(1, 2)]), seal(&[(1, 1), (2, 1)]));
        let both = format!("{one},{two}");
        assert_eq!(tokens.compare(&one, &two), Ok(None));
        assert_eq!(tokens.compare(&one, &both), Ok(Some(Ordering::Less)));
        assert_eq!(tokens.compare(&both, &two), Ok(Some(Ordering::Greater)));
        assert_eq!(tokens.compare(&both, &seal(&[(1, 2), (2, 1)])), Ok(Some(Ordering::Equal)));
    }
}
