//! `writ policy`: the commands on policy files. None of them calls a node.

mod diff;
mod lint;
mod test;

use std::path::Path;

use ::policy::ParseError;

use crate::{
    Exit, Output,
    arguments::Policy,
    exit::Error,
    text_file::{self, Encoding},
};

/// More bytes than any document has that is read.
const FILE_BYTES_MAX: u64 = 4 * model::limits::POLICY_DOCUMENT_CHARS_MAX as u64;

pub(crate) fn run(command: Policy, output: &mut Output<'_>) -> Result<Exit, Error> {
    match command {
        Policy::Lint(arguments) => lint::run(arguments, output),
        Policy::Diff(arguments) => diff::run(&arguments, output),
        Policy::Test(arguments) => test::run(&arguments, output),
    }
}

/// Reads a policy file in any supported encoding.
pub(crate) fn read(file: &Path) -> Result<String, Error> {
    decode(file).map(|(text, _)| text)
}

fn decode(file: &Path) -> Result<(String, Encoding), Error> {
    text_file::read_up_to(file, FILE_BYTES_MAX)
        .map_err(|error| Error::Usage(format!("cannot read `{}`: {error}", file.display())))
}

fn malformed(file: &Path, error: &ParseError) -> Error {
    Error::Usage(format!("{}: {}", file.display(), error.detail()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_up_to_its_limit() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("p.json");
        let max = usize::try_from(FILE_BYTES_MAX).unwrap();
        std::fs::write(&file, " ".repeat(max)).unwrap();
        assert_eq!(read(&file).unwrap().len(), max);
        std::fs::write(&file, " ".repeat(max + 1)).unwrap();
        assert!(read(&file).unwrap_err().to_string().contains("is over the limit of 524288 bytes"));
        assert!(read(directory.path()).is_err());
    }
}
