//! Reads the text files that users give to Writ, as Unix and Windows tools save them.
//!
//! **Invariants.** The returned text has no byte order mark, and its lines end with LF. An error
//! names the cause without quoting the file, which may hold a secret.

use std::{
    fs::File,
    io::{self, Read as _},
    path::Path,
};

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
    /// UTF-16 in either byte order.
    Utf16,
}

/// Reads UTF-8 or UTF-16, with or without a byte order mark, and converts line ends to LF.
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
    // A large dump usually needs no conversion, and then no copy.
    let bytes = Secret::new(match String::from_utf8(bytes) {
        Ok(text) if !text.contains(['\0', '\r', '\u{feff}']) => return Ok((text, Encoding::Utf8)),
        Ok(text) => text.into_bytes(),
        Err(error) => error.into_bytes(),
    });
    decode(bytes.expose()).map_err(|cause| {
        io::Error::new(io::ErrorKind::InvalidData, format!("{cause}; save it as UTF-8 text"))
    })
}

fn decode(bytes: &[u8]) -> Result<(String, Encoding), String> {
    // Without a byte order mark, the zero bytes of the first character show the encoding: all of
    // Writ's file formats start with an ASCII character.
    let (text, encoding) = match bytes {
        [0xff, 0xfe, 0, 0, ..]
        | [0, 0, 0xfe, 0xff, ..]
        | [1..=0x7f, 0, 0, 0, ..]
        | [0, 0, 0, 1..=0x7f, ..] => {
            return Err("the file is encoded as UTF-32".to_owned());
        }
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => {
            (utf16(bytes, u16::from_le_bytes)?, Encoding::Utf16)
        }
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => {
            (utf16(bytes, u16::from_be_bytes)?, Encoding::Utf16)
        }
        [0xef, 0xbb, 0xbf, ..] => (utf8(bytes)?, Encoding::Utf8WithBom),
        _ => (utf8(bytes)?, Encoding::Utf8),
    };
    let text = Secret::new(text);
    if text.expose().contains('\0') {
        return Err("the file has NUL bytes, so it is binary or mixes encodings".to_owned());
    }
    let text = Secret::new(text.expose().trim_start_matches('\u{feff}').replace("\r\n", "\n"));
    Ok((text.expose().replace('\r', "\n"), encoding))
}

fn utf8(bytes: &[u8]) -> Result<String, String> {
    str::from_utf8(bytes).map(str::to_owned).map_err(|error| {
        let line = line_at(bytes, error.valid_up_to());
        format!(
            "line {line} is not valid UTF-8, so the file is binary or in an encoding such as \
             Windows-1252"
        )
    })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, String> {
    let (pairs, []) = bytes.as_chunks::<2>() else {
        return Err("the file starts as UTF-16 but has an odd number of bytes".to_owned());
    };
    char::decode_utf16(pairs.iter().copied().map(unit))
        .collect::<Result<_, _>>()
        .map_err(|_| "the file starts as UTF-16 but has an unpaired surrogate".to_owned())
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
        for mark in ["", "\u{feff}"] {
            for end in ["\n", "\r\n", "\r"] {
                let text = format!("{mark}{}", clean.replace('\n', end));
                let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
                let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
                for bytes in [little, big, text.into_bytes()] {
                    assert_eq!(decode(&bytes).unwrap().0, clean, "{bytes:?}");
                }
            }
        }
        assert_eq!(decode(b"").unwrap().0, "");
    }

    #[test]
    fn other_encodings_are_refused_with_the_cause() {
        for (bytes, cause) in [
            (b"a\ncaf\xe9".as_slice(), "line 2 is not valid UTF-8"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"\0\0\0a", "UTF-32"),
            (b"\xff\xfea\0\n", "odd number of bytes"),
            (b"\xff\xfe\0\xd8", "unpaired surrogate"),
            (b"ab\nc\0d\0", "NUL bytes"),
        ] {
            assert!(decode(bytes).unwrap_err().contains(cause), "{bytes:?}");
        }
    }
}
