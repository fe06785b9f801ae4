//! `writ policy lint`: finds the faults of a policy file before it is uploaded.
//!
//! **Invariants.** Nothing is asked of a node. An error or a security warning ends with 1.
//!
//! **Must not know:** what the linter looks for.

use std::{fmt::Write as _, path::Path};

use ::policy::{Finding, Position, Severity, Upload, lint_upload_with};

use crate::{
    Exit, Output,
    arguments::{Lint, Policy, PolicyKind},
    exit::Error,
    text_file::{self, Encoding},
};

/// More bytes than any document has that is read.
const FILE_BYTES_MAX: u64 = 4 * model::limits::POLICY_DOCUMENT_CHARS_MAX as u64;

pub(crate) fn run(command: Policy, output: &mut Output<'_>) -> Result<Exit, Error> {
    let Policy::Lint(Lint { file, kind, trust, catalog }) = command;
    let (text, encoding) = decode(&file)?;
    let mut findings = Vec::from_iter(encoding_error(encoding));
    let upload = if trust { Upload::Trust } else { upload(kind) };
    findings.extend(lint_upload_with(&text, upload, &crate::catalog::load(&catalog)?));
    let (text, exit) = render(&file, &findings);
    output.result(&text)?;
    Ok(exit)
}

/// Reads a policy file in any supported encoding.
pub(crate) fn read(file: &Path) -> Result<String, Error> {
    decode(file).map(|(text, _)| text)
}

fn decode(file: &Path) -> Result<(String, Encoding), Error> {
    text_file::read_up_to(file, FILE_BYTES_MAX)
        .map_err(|error| Error::Usage(format!("cannot read `{}`: {error}", file.display())))
}

/// AWS clients do not convert a file's encoding, so an upload of such a file fails.
fn encoding_error(encoding: Encoding) -> Option<Finding> {
    let fault = match encoding {
        Encoding::Utf8 => return None,
        Encoding::Utf8WithBom => "starts with a byte order mark",
        Encoding::Utf16 => "is encoded as UTF-16",
    };
    Some(Finding {
        severity: Severity::Error,
        code: "invalid-encoding",
        message: format!("the file {fault}, which the API refuses; save it as UTF-8 without BOM"),
        position: Some(Position { line: 1, column: 1 }),
    })
}

fn upload(kind: PolicyKind) -> Upload {
    match kind {
        PolicyKind::Managed => Upload::Managed,
        PolicyKind::User => Upload::UserInline,
        PolicyKind::Group => Upload::GroupInline,
        PolicyKind::Role => Upload::RoleInline,
        PolicyKind::Trust => Upload::Trust,
        PolicyKind::Session => Upload::Session,
        PolicyKind::Scp => Upload::ServiceControl,
        PolicyKind::Resource => Upload::Resource,
    }
}

/// A line for each finding, as compilers write them.
fn render(file: &Path, findings: &[Finding]) -> (String, Exit) {
    let mut text = String::new();
    let mut exit = Exit::Ok;
    for Finding { severity, code, message, position } in findings {
        let at = position.map(|at| format!(":{}:{}", at.line, at.column)).unwrap_or_default();
        writeln!(text, "{}{at}: {severity}: {message} [{code}]", file.display())
            .expect("a String takes any text");
        if *severity <= Severity::SecurityWarning {
            exit = Exit::Error;
        }
    }
    (text, exit)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn linted(text: &str) -> (String, Exit) {
        render(Path::new("p.json"), &::policy::lint_upload(text, Upload::Managed))
    }

    #[test]
    fn findings_are_lines_and_only_the_grave_ones_fail() {
        let pass = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"iam:*",
"Resource":"*"}}"#;
        let (text, exit) = linted(pass);
        assert!(text.starts_with("p.json:2:1: security warning: iam:PassRole on every role "));
        assert!(text.contains(" [pass-role-with-star-in-resource]\n"), "{text}");
        assert_eq!(exit, Exit::Error);
        let twice = pass.replace(r#""iam:*""#, r#"["s3:*","s3:Get*"]"#);
        let (text, exit) = linted(&twice);
        assert_eq!(
            text,
            "p.json:1:72: suggestion: `s3:Get*` is part of `s3:*` [redundant-action]\n"
        );
        assert_eq!(exit, Exit::Ok);
        assert_eq!(linted("{").1, Exit::Error);
    }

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
