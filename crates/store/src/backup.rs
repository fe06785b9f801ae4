//! The backup file: a cluster's control state and replicated state, encrypted and checksummed.
//!
//! ```text
//! file    header | control frame* | state frame* | end frame | checksum
//! header  "writ backup\n" | version u8 = 1 | created_ms u64 | node u32 | length u8 | cluster id
//!         | salt [32] | key check [32] | checksum
//! salt    "key id: " | key id u64 | random [16], or random [32]
//! frame   kind u8 (1 control, 2 state, 0 end) | length u32 | ciphertext with its tag
//! ```
//!
//! Integers are big endian. A checksum is the SHA-256 of all bytes before it.
//! `docs/design/backup.md` describes the keys.
//!
//! **Invariants.** A reader detects damage without the key, and deliberate changes with it. Every
//! released version stays readable.
//!
//! **Must not know:** the meaning of either state.

use std::io::{self, Read};

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    hmac,
};
use thiserror::Error;

use crate::hash::Sha256;

/// The format version that this release writes.
pub const VERSION: u8 = 1;
/// The most plaintext bytes in one frame.
pub const FRAME_BYTES_MAX: usize = 1 << 20;

const MAGIC: &[u8] = b"writ backup\n";
const KEY_ID_MARK: &[u8; 8] = b"key id: ";
const TAG_BYTES: usize = 16;
const END: u8 = 0;
const CONTROL: u8 = 1;
const STATE: u8 = 2;

/// Why a backup cannot be written or read.
#[derive(Debug, Error)]
pub enum BackupError {
    /// The file does not start like a backup.
    #[error("the file is not a Writ backup")]
    NotABackup,
    /// A later release wrote the file.
    #[error("the backup has format version {0}, but this release reads version {VERSION}")]
    Version(u8),
    /// The file ends early.
    #[error("the backup is truncated: it ends after {0} bytes")]
    Truncated(u64),
    /// The file was changed.
    #[error("the backup is damaged: {0}")]
    Damaged(&'static str),
    /// The header is intact, but belongs to another key.
    #[error("wrong key: the backup was made with a different key-encryption key")]
    WrongKey,
    /// The cluster id does not fit in the header.
    #[error("the cluster id is longer than 255 bytes")]
    ClusterId,
    /// The operating system reported an error.
    #[error("cannot read the backup: {0}")]
    Io(#[from] io::Error),
}

/// The unencrypted description of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// When the backup started, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// The node that made the backup.
    pub node: u32,
    /// That node's cluster.
    pub cluster_id: String,
}

/// Returns a salt that names the key, if `key_id` is 16 hexadecimal digits. The id is part of the
/// salt so that earlier releases can read the file.
pub fn salt_naming(key_id: &str, mut random: [u8; 32]) -> [u8; 32] {
    if let Ok(id) = u64::from_str_radix(key_id, 16) {
        random[..8].copy_from_slice(KEY_ID_MARK);
        random[8..16].copy_from_slice(&id.to_be_bytes());
    }
    random
}

/// Encodes a backup incrementally. Each method appends the next bytes of the file to `out`.
pub struct Encoder {
    cipher: Cipher,
    checksum: Sha256,
}

impl Encoder {
    /// Encodes the header and the control state. `salt` must be random for each file.
    pub fn new(
        header: &Header,
        key: &[u8; 32],
        salt: &[u8; 32],
        control: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Self, BackupError> {
        let Header { created_ms, node, cluster_id } = header;
        let length = u8::try_from(cluster_id.len()).map_err(|_| BackupError::ClusterId)?;
        let (created_ms, node) = (created_ms.to_be_bytes(), node.to_be_bytes());
        let fields =
            [MAGIC, &[VERSION], &created_ms, &node, &[length], cluster_id.as_bytes(), salt];
        let (cipher, key_check) = Cipher::derive(key, &Sha256::of(&fields));
        let mut encoder = Self { cipher, checksum: Sha256::new() };
        encoder.put(&fields.concat(), out);
        encoder.put(key_check.as_ref(), out);
        encoder.put(&encoder.checksum.clone().finish(), out);
        control.chunks(FRAME_BYTES_MAX).for_each(|chunk| encoder.frame(CONTROL, chunk, out));
        Ok(encoder)
    }

    /// Encodes the next bytes of the replicated state.
    pub fn state(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        bytes.chunks(FRAME_BYTES_MAX).for_each(|chunk| self.frame(STATE, chunk, out));
    }

    /// Ends the file.
    pub fn finish(mut self, out: &mut Vec<u8>) {
        self.frame(END, &[], out);
        out.extend(self.checksum.finish());
    }

    fn frame(&mut self, kind: u8, plaintext: &[u8], out: &mut Vec<u8>) {
        let (nonce, mut bytes) = (self.cipher.next_nonce(), plaintext.to_vec());
        let sealed = self.cipher.key.seal_in_place_append_tag(nonce, Aad::from([kind]), &mut bytes);
        sealed.expect("a frame is far below AES-GCM's limit of 64 GiB");
        self.put(&[kind], out);
        self.put(&(bytes.len() as u32).to_be_bytes(), out);
        self.put(&bytes, out);
    }

    fn put(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        self.checksum.update(bytes);
        out.extend(bytes);
    }
}

/// Reads a backup whose header is intact.
pub struct Reader<R> {
    input: Input<R>,
    header: Header,
    salt: [u8; 32],
    header_hash: [u8; 32],
    key_check: [u8; 32],
}

impl<R: Read> Reader<R> {
    /// Reads and checks the header.
    pub fn open(source: R) -> Result<Self, BackupError> {
        let mut input = Input { source, offset: 0, checksum: Sha256::new() };
        if !MAGIC.starts_with(&input.at_most(MAGIC.len())?) {
            return Err(BackupError::NotABackup);
        }
        let [version] = input.array()?;
        if version != VERSION {
            return Err(BackupError::Version(version));
        }
        let created_ms = u64::from_be_bytes(input.array()?);
        let node = u32::from_be_bytes(input.array()?);
        let [length] = input.array()?;
        let cluster_id = String::from_utf8_lossy(&input.exactly(length.into())?).into_owned();
        let salt = input.array()?;
        let header_hash = input.checksum.clone().finish();
        let key_check = input.array()?;
        input.expect_checksum()?;
        let header = Header { created_ms, node, cluster_id };
        Ok(Self { input, header, salt, header_hash, key_check })
    }

    /// Returns the header.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Returns the id that [`salt_naming`] recorded. Backups of release 55342988 have none.
    pub fn key_id(&self) -> Option<String> {
        let id = self.salt.strip_prefix(KEY_ID_MARK)?.first_chunk()?;
        Some(format!("{:016x}", u64::from_be_bytes(*id)))
    }

    /// Checks the framing and the checksum, which needs no key.
    pub fn verify(mut self) -> Result<(), BackupError> {
        while self.input.frame()?.0 != END {}
        self.input.expect_end()
    }

    /// Returns true if `key` encrypted this backup.
    pub fn uses_key(&self, key: &[u8; 32]) -> bool {
        Cipher::derive(key, &self.header_hash).1.as_ref() == self.key_check
    }

    /// Passes the replicated state to `state` in order, and returns the control state. The caller
    /// must discard the bytes that it received if this fails.
    pub fn decrypt<E: From<BackupError>>(
        mut self,
        key: &[u8; 32],
        mut state: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<Vec<u8>, E> {
        let (mut cipher, key_check) = Cipher::derive(key, &self.header_hash);
        if key_check.as_ref() != self.key_check {
            return Err(BackupError::WrongKey.into());
        }
        let mut control = Vec::new();
        loop {
            let (kind, mut bytes) = self.input.frame()?;
            let nonce = cipher.next_nonce();
            let opened = cipher.key.open_in_place(nonce, Aad::from([kind]), &mut bytes);
            let opened =
                opened.map_err(|_| BackupError::Damaged("a frame fails authentication"))?;
            match kind {
                CONTROL => control.extend_from_slice(opened),
                STATE => state(opened)?,
                _ => break,
            }
        }
        self.input.expect_end()?;
        Ok(control)
    }
}

/// The key of one file, and the number of its next frame.
struct Cipher {
    key: LessSafeKey,
    frames: u64,
}

impl Cipher {
    /// Returns the cipher and the key check. Both depend on every field of the header.
    fn derive(key: &[u8; 32], header_hash: &[u8; 32]) -> (Self, hmac::Tag) {
        let key = hmac::Key::new(hmac::HMAC_SHA256, key);
        let derive = |label: &[u8]| hmac::sign(&key, &[label, header_hash].concat());
        let file_key = UnboundKey::new(&AES_256_GCM, derive(b"encrypt").as_ref());
        let file_key = file_key.expect("HMAC-SHA256 yields 32 bytes");
        (Self { key: LessSafeKey::new(file_key), frames: 0 }, derive(b"check"))
    }

    fn next_nonce(&mut self) -> Nonce {
        let mut nonce = [0; 12];
        nonce[4..].copy_from_slice(&self.frames.to_be_bytes());
        self.frames += 1;
        Nonce::assume_unique_for_key(nonce)
    }
}

/// Counts and hashes the bytes that it reads.
struct Input<R> {
    source: R,
    offset: u64,
    checksum: Sha256,
}

impl<R: Read> Input<R> {
    fn frame(&mut self) -> Result<(u8, Vec<u8>), BackupError> {
        let [kind] = self.array()?;
        let length = u32::from_be_bytes(self.array()?) as usize;
        if ![END, CONTROL, STATE].contains(&kind) || length > FRAME_BYTES_MAX + TAG_BYTES {
            return Err(BackupError::Damaged("a frame has an invalid kind or length"));
        }
        Ok((kind, self.exactly(length)?))
    }

    fn expect_end(&mut self) -> Result<(), BackupError> {
        self.expect_checksum()?;
        if !self.at_most(1)?.is_empty() {
            return Err(BackupError::Damaged("it has trailing bytes"));
        }
        Ok(())
    }

    fn expect_checksum(&mut self) -> Result<(), BackupError> {
        if self.checksum.clone().finish() != self.array::<32>()? {
            return Err(BackupError::Damaged("a checksum does not match"));
        }
        Ok(())
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], BackupError> {
        self.at_most(N)?.try_into().map_err(|_| BackupError::Truncated(self.offset))
    }

    fn exactly(&mut self, length: usize) -> Result<Vec<u8>, BackupError> {
        let bytes = self.at_most(length)?;
        if bytes.len() == length { Ok(bytes) } else { Err(BackupError::Truncated(self.offset)) }
    }

    fn at_most(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(length);
        self.offset += self.source.by_ref().take(length as u64).read_to_end(&mut bytes)? as u64;
        self.checksum.update(&bytes);
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    const KEY: [u8; 32] = [7; 32];

    #[test]
    fn version_1_keeps_its_bytes() {
        let hash = Sha256::of(&[&encode(b"state")]).map(|byte| format!("{byte:02x}")).concat();
        expect!["4c6153692d8efc070a2082d9fcdd5abf159f5168ed1eb155337187b37980b7cd"]
            .assert_eq(&hash);
    }

    #[test]
    fn states_around_the_frame_limit_round_trip() {
        for length in [0, 1, FRAME_BYTES_MAX, FRAME_BYTES_MAX + 1] {
            let state = vec![9; length];
            let file = encode(&state);
            verify(&file).unwrap();
            assert_eq!(decrypt(&file, &KEY).unwrap(), state);
        }
    }

    #[test]
    fn every_truncation_is_reported_as_one() {
        let file = encode(b"state");
        for length in 0..file.len() {
            for result in [verify(&file[..length]), decrypt(&file[..length], &KEY).map(drop)] {
                assert!(matches!(result, Err(BackupError::Truncated(at)) if at == length as u64));
            }
        }
    }

    #[test]
    fn every_changed_byte_is_detected_and_not_blamed_on_the_key() {
        let file = encode(b"state");
        for at in 0..file.len() {
            let mut file = file.clone();
            file[at] ^= 1;
            assert!(verify(&file).is_err(), "{at}");
            assert!(!matches!(decrypt(&file, &KEY), Ok(_) | Err(BackupError::WrongKey)), "{at}");
        }
        assert!(verify(&[file.as_slice(), &[0]].concat()).is_err());
        assert!(matches!(decrypt(&file, &[8; 32]), Err(BackupError::WrongKey)));
    }

    #[test]
    fn the_key_detects_a_dropped_frame_under_a_correct_checksum() {
        let mut file = encode(b"state");
        file.truncate(file.len() - 32);
        let end_frame = file.len() - (5 + TAG_BYTES);
        file.drain(end_frame - (5 + b"state".len() + TAG_BYTES)..end_frame);
        file.extend(Sha256::of(&[&file]));
        verify(&file).unwrap();
        assert!(matches!(decrypt(&file, &KEY), Err(BackupError::Damaged(_))));
    }

    fn encode(state: &[u8]) -> Vec<u8> {
        let (header, mut file) =
            (Header { created_ms: 5, node: 2, cluster_id: "c".into() }, vec![]);
        let mut encoder = Encoder::new(&header, &KEY, &[3; 32], b"control", &mut file).unwrap();
        encoder.state(state, &mut file);
        encoder.finish(&mut file);
        file
    }

    fn verify(file: &[u8]) -> Result<(), BackupError> {
        Reader::open(file)?.verify()
    }

    fn decrypt(file: &[u8], key: &[u8; 32]) -> Result<Vec<u8>, BackupError> {
        let mut state = Vec::new();
        let control = Reader::open(file)?.decrypt(key, |bytes| {
            state.extend(bytes);
            Ok::<_, BackupError>(())
        })?;
        assert_eq!(control, b"control");
        Ok(state)
    }
}
