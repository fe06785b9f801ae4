//! Reads the text files that users give to Writ, as Unix and Windows tools save them.
//!
//! **Invariants.** The returned text has no byte order mark, and its lines end with LF. An error
//! names the cause without quoting the file, which may hold a secret.

use std::{
    borrow::Cow,
    fs::File,
    io::{self, Read as _},
    path::Path,
};

use encoding_rs::UTF_8;
use model::Secret;

/// The largest file that [`read`] accepts.
pub const FILE_BYTES_MAX: u64 = 16 << 20;

/// The largest file that `writ import` accepts.
///
/// Dumps hold every version of each AWS managed policy in use, and PowerShell doubles their size.
pub const DUMP_BYTES_MAX: u64 = 512 << 20;

/// The encoding in which a file was saved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8 without a byte order mark.
    Utf8,
    /// UTF-8 with a byte order mark.
    Utf8WithBom,
    /// UTF-16 with a byte order mark, in either order.
    Utf16,
}

/// Reads UTF-8, or UTF-16 with a byte order mark, and converts line ends to LF.
///
/// # Errors
/// When the file is unreadable, larger than [`FILE_BYTES_MAX`] or in another encoding. The caller
/// adds the path to the message.
pub fn read(path: &Path) -> io::Result<String> {
    read_up_to(path, FILE_BYTES_MAX).map(|(text, _)| text)
}

/// As [`read`], with the caller's size limit. Also returns the file's encoding.
pub fn read_up_to(path: &Path, bytes_max: u64) -> io::Result<(String, Encoding)> {
    let check_size = |length: u64| {
        if length <= bytes_max {
            return Ok(());
        }
        let message = format!("the file is over the limit of {bytes_max} bytes");
        Err(io::Error::new(io::ErrorKind::FileTooLarge, message))
    };
    let file = File::open(path)?;
    let size = file.metadata()?.len();
    check_size(size)?;
    let mut bytes = Vec::new();
    bytes.try_reserve_exact(size as usize)?;
    // A pipe has no size, and a file can grow.
    check_size(file.take(bytes_max + 1).read_to_end(&mut bytes)? as u64)?;
    decode(bytes)
}

/// As [`read`], for bytes that a program has printed. Also returns their encoding.
pub fn decode(bytes: Vec<u8>) -> io::Result<(String, Encoding)> {
    let bytes = Secret::new(bytes);
    let (text, encoding, is_malformed) = UTF_8.decode(bytes.expose());
    let invalid = |cause: String| {
        io::Error::new(io::ErrorKind::InvalidData, format!("{cause}; save it as UTF-8 text"))
    };
    if text.contains('\0') {
        let cause =
            "it has NUL bytes, so it is binary, UTF-32, or UTF-16 without a byte order mark";
        return Err(invalid(cause.to_owned()));
    }
    if is_malformed {
        let offset = text.find(char::REPLACEMENT_CHARACTER).unwrap_or_default();
        let (line, name) = (line_at(text.as_bytes(), offset), encoding.name());
        return Err(invalid(format!(
            "line {line} is not valid {name}, so it is binary or in an encoding such as \
             Windows-1252"
        )));
    }
    let encoding = match text.len() {
        _ if encoding != UTF_8 => Encoding::Utf16,
        length if length < bytes.expose().len() => Encoding::Utf8WithBom,
        _ => Encoding::Utf8,
    };
    Ok((with_line_feeds(text), encoding))
}

fn with_line_feeds(text: Cow<'_, str>) -> String {
    // A large dump usually has no other line ends, and then needs no further copies.
    if !text.contains('\r') {
        return text.into_owned();
    }
    let text = Secret::new(text.into_owned());
    Secret::new(text.expose().replace("\r\n", "\n")).expose().replace('\r', "\n")
}

/// Returns the number, from 1, of the line that holds the byte at `offset`.
pub fn line_at(bytes: &[u8], offset: usize) -> usize {
    bytes.iter().take(offset).filter(|byte| **byte == b'\n').count() + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_supported_encoding_and_line_end_gives_the_same_text() {
        let clean = "a = 'é経😀'\n\nb\n";
        for end in ["\n", "\r\n", "\r"] {
            let plain = clean.replace('\n', end);
            let marked = format!("\u{feff}{plain}");
            for (bytes, encoding) in [
                (marked.encode_utf16().flat_map(u16::to_le_bytes).collect(), Encoding::Utf16),
                (marked.encode_utf16().flat_map(u16::to_be_bytes).collect(), Encoding::Utf16),
                (marked.clone().into_bytes(), Encoding::Utf8WithBom),
                (plain.into_bytes(), Encoding::Utf8),
            ] {
                assert_eq!(decode(bytes).unwrap(), (clean.to_owned(), encoding), "{end:?}");
            }
        }
        assert_eq!(decode(Vec::new()).unwrap().0, "");
    }

    #[test]
    fn other_encodings_are_refused_with_the_cause() {
        for (bytes, cause) in [
            (b"a\ncaf\xe9".as_slice(), "line 2 is not valid UTF-8"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"\0\0\0a", "UTF-32"),
            (b"\xff\xfea\0\n", "line 1 is not valid UTF-16LE"),
            (b"\xff\xfe\0\xd8", "line 1 is not valid UTF-16LE"),
            (b"a\0b\0", "UTF-16 without a byte order mark"),
            (b"ab\nc\0d\0", "NUL bytes"),
        ] {
            assert!(decode(bytes.to_vec()).unwrap_err().to_string().contains(cause), "{bytes:?}");
        }
    }
}
