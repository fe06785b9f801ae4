//! Reads catalog files, for `--catalog` and `writ service put`.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use ::policy::{
    Document, DocumentKind, Severity,
    catalog::{Catalog, FILE_BYTES_MAX, Service},
    lint_with,
};
use serde_json::json;

use crate::{Error, text_file};

/// The most files of one directory.
const FILES_MAX: usize = 2_000;

/// Returns the built-in catalog with the given files, and the `.json` files of given directories.
pub(crate) fn load(paths: &[PathBuf]) -> Result<Catalog, Error> {
    let mut catalog = Catalog::built_in();
    for path in paths {
        let files = if path.is_dir() { json_files(path)? } else { vec![path.clone()] };
        for file in files {
            catalog.add(read(&file)?);
        }
    }
    Ok(catalog)
}

pub(crate) fn read(file: &Path) -> Result<Service, Error> {
    let (text, _) = text_file::read_up_to(file, FILE_BYTES_MAX as u64)
        .map_err(|error| unreadable(file, &error))?;
    Service::parse(&text).map_err(|error| Error::Usage(format!("`{}`, {error}", file.display())))
}

/// Returns the catalog's errors about actions. A text that is no action is an `Err`.
pub(crate) fn action_faults(catalog: &Catalog, actions: &[String]) -> Result<Vec<String>, String> {
    let statement = json!({ "Effect": "Deny", "Action": actions, "Resource": "*" });
    let text = json!({ "Version": "2012-10-17", "Statement": statement }).to_string();
    let is_valid = Document::parse(&text, DocumentKind::Identity).is_ok();
    let findings = lint_with(&text, DocumentKind::Identity, catalog).into_iter();
    let grave = findings.filter(|one| one.severity <= Severity::SecurityWarning);
    let faults: Vec<String> = grave.map(|one| one.message).collect();
    if is_valid { Ok(faults) } else { Err(faults.concat()) }
}

fn json_files(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).map_err(|error| unreadable(directory, &error))? {
        let path = entry.map_err(|error| unreadable(directory, &error))?.path();
        if path.extension().is_some_and(|it| it.eq_ignore_ascii_case("json")) && !path.is_dir() {
            files.push(path);
        }
    }
    if !(1..=FILES_MAX).contains(&files.len()) {
        let (directory, count) = (directory.display(), files.len());
        return Err(Error::Usage(format!(
            "`{directory}` has {count} `.json` files; a catalog directory needs 1 to {FILES_MAX}"
        )));
    }
    files.sort();
    Ok(files)
}

fn unreadable(path: &Path, error: &io::Error) -> Error {
    Error::Usage(format!("cannot read `{}`: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_gives_its_json_files_and_an_error_names_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let paths = [directory.path().to_owned()];
        let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
        write("README.md", "not JSON");
        assert!(load(&paths).unwrap_err().to_string().contains("has 0 `.json` files"));
        write("a.json", "\u{feff}{\"Name\":\"shop\",\r\n\"Actions\":[{\"Name\":\"Buy\"}]}");
        write("b.JSON", r#"{"Name":"shop","Actions":[{"Name":"Sell"}]}"#);
        let catalog = load(&paths).unwrap();
        assert!(
            ["shop:Buy", "shop:Sell", "iam:GetUser"].iter().all(|it| catalog.action(it).is_some())
        );
        write("c.json", "{\n\"Name\": 1}");
        assert!(
            load(&paths).unwrap_err().to_string().contains("c.json`, line 2, column 9: `Name`")
        );
    }
}
