//! Reads and writes PEM.

pub use pem::Pem;
use pem::{EncodeConfig, LineEnding};
use thiserror::Error;

const BEGIN: &str = "-----BEGIN ";

/// A block that does not parse. The library's own errors can quote a private key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a PEM block is incomplete, encrypted or not base64")]
pub struct Damaged;

/// Parses each block of a text, in any layout. It ignores comments, and text between blocks.
///
/// ```
/// use model::pem::{Damaged, Pem, blocks};
///
/// let text = "\u{feff} -----BEGIN X-----\r\n  AQ \r\n\r\nID\r\n-----END X-----\n";
/// assert_eq!(blocks("# -----BEGIN X-----"), []);
/// assert_eq!(blocks(text), [Ok(Pem::new("X", [1, 2, 3]))]);
/// assert_eq!(blocks("-----BEGIN X-----\nAQID"), [Err(Damaged)]);
/// ```
pub fn blocks(text: &str) -> Vec<Result<Pem, Damaged>> {
    // Given the whole text, the library would skip a block without an end, and would take the
    // lines before a blank one for headers.
    let lines = text.split(['\r', '\n']).filter(|line| !line.trim_start().starts_with('#'));
    let line = lines.collect::<Vec<_>>().join(" ");
    let parse = |rest| pem::parse([BEGIN, rest].concat()).map_err(|_| Damaged);
    line.split(BEGIN).skip(1).map(parse).collect()
}

/// Parses a text that has exactly one block.
pub fn single(text: &str) -> Option<Pem> {
    let [block] = <[_; 1]>::try_from(blocks(text)).ok()?;
    block.ok()
}

/// Writes a block in RFC 7468's strict layout, with a line feed after each line.
pub fn encode(block: &Pem) -> String {
    pem::encode_config(block, EncodeConfig::new().set_line_ending(LineEnding::LF))
}
