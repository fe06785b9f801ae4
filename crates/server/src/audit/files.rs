//! Files of the trail: which there are, and what they say.
//!
//! **Invariants.** Files come in the order of their names, and no folder is read that has none of
//! those that are asked for.
//!
//! **Must not know:** who asks, how files are made.

use std::{fs, io, io::Read as _, path::Path, time::SystemTime};

use flate2::read::GzDecoder;
use model::Timestamp;

/// Stands in the names of files with records of changes, and of nothing else.
pub const CHANGES: char = 'W';
/// Stands in the names of files with all other records.
pub const OTHERS: char = 'N';

/// A file of the trail.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listed {
    /// Its name in the bucket.
    pub key: String,
    /// Its length.
    pub bytes: u64,
    /// When it was written.
    pub written: Timestamp,
}

impl Listed {
    /// Whose it is: `AWSLogs/ACCOUNT/…`.
    pub fn account(&self) -> &str {
        self.key.split('/').nth(1).unwrap_or_default()
    }

    /// Whether it is of those that are removed last: records of changes, and digests.
    pub fn is_worth_more(&self) -> bool {
        let name = self.key.rsplit('_').next().unwrap_or_default();
        name.contains(CHANGES) || !name.contains(OTHERS)
    }

    /// `2026/03/01`, which stands before the file's own name.
    pub fn day(&self) -> &str {
        let folder = self.key.rsplit_once('/').map_or("", |(folder, _)| folder);
        folder.get(folder.len().saturating_sub(10)..).unwrap_or_default()
    }
}

/// All files in a folder and those in it.
///
/// # Errors
/// When the operating system says no.
pub fn list(directory: &Path, folder: &str) -> io::Result<Vec<Listed>> {
    Files::of(directory, folder, "", "").looked_at().collect()
}

/// Looks at one file.
///
/// # Errors
/// When there is none, or the operating system says no.
pub fn look(directory: &Path, key: &str) -> io::Result<Listed> {
    let data = fs::metadata(directory.join(key))?;
    let since = data.modified()?.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let written = Timestamp::from_secs(since.as_secs());
    Ok(Listed { key: key.to_owned(), bytes: data.len(), written })
}

/// The names of files, as they are looked for.
pub struct Files<'a> {
    directory: &'a Path,
    prefix: &'a str,
    after: &'a str,
    /// What is yet to be looked at, the first last. Folders end in a slash, as they do in the names
    /// of what is in them.
    left: Vec<String>,
}

impl<'a> Files<'a> {
    /// Those in a folder whose names begin with `prefix` and come after `after`.
    pub fn of(directory: &'a Path, folder: &str, prefix: &'a str, after: &'a str) -> Self {
        Self { directory, prefix, after, left: vec![format!("{folder}/")] }
    }

    /// The files themselves, but those that are pruned meanwhile.
    pub fn looked_at(self) -> impl Iterator<Item = io::Result<Listed>> {
        let directory = self.directory;
        let files = self.map(|name| look(directory, &name?));
        files.filter(|file| !matches!(file, Err(error) if error.kind() == io::ErrorKind::NotFound))
    }

    /// Skips the remaining names that start with `prefix`, without reading their folders.
    pub fn skip_prefix(&mut self, prefix: &str) {
        self.left.retain(|name| !name.starts_with(prefix));
    }

    /// Puts what is in a folder before all else that is left.
    fn open(&mut self, folder: &str) -> io::Result<()> {
        let mut inside = Vec::new();
        for file in fs::read_dir(self.directory.join(folder))? {
            let file = file?;
            let name = format!("{folder}{}", file.file_name().to_string_lossy());
            if file.file_type()?.is_dir() {
                inside.push(format!("{name}/"));
            } else if name.ends_with(".json.gz") {
                inside.push(name);
            }
        }
        inside.sort_unstable_by(|one, other| other.cmp(one));
        self.left.append(&mut inside);
        Ok(())
    }
}

impl Iterator for Files<'_> {
    type Item = io::Result<String>;

    fn next(&mut self) -> Option<Self::Item> {
        while let Some(name) = self.left.pop() {
            let found = if name.ends_with('/') {
                let may_be = name.starts_with(self.prefix) || self.prefix.starts_with(&name);
                let is_before = name.as_str() < self.after && !self.after.starts_with(&name);
                if is_before || !may_be { Ok(None) } else { self.open(&name).map(|()| None) }
            } else if name.starts_with(self.prefix) && name.as_str() > self.after {
                Ok(Some(name))
            } else {
                Ok(None)
            };
            match found {
                Ok(None) => {}
                Ok(Some(name)) => return Some(Ok(name)),
                // Pruned meanwhile, or nothing was ever recorded.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Some(Err(error)),
            }
        }
        None
    }
}

/// What a file says, and the signature that it brings.
///
/// # Errors
/// When it cannot be read, or is over `bytes_max`.
pub fn unpack(bytes: &[u8], bytes_max: u64) -> io::Result<(String, Option<String>)> {
    let archive = GzDecoder::new(bytes);
    let comment = archive.header().and_then(|header| header.comment());
    let signature = comment.map(|comment| String::from_utf8_lossy(comment).into_owned());
    let mut body = String::new();
    archive.take(bytes_max).read_to_string(&mut body)?;
    Ok((body, signature.filter(|signature| !signature.is_empty())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_come_by_name_wherever_one_begins() {
        let directory = tempfile::tempdir().unwrap();
        // Where a folder's name begins as another's, the slash decides.
        let all = ["a-/x", "a/b-/x", "a/b/x", "a/b/y", "a/b/z/x", "a/x", "b/x"]
            .map(|name| format!("t/{name}.json.gz"));
        for key in &all {
            let path = directory.path().join(key);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "x").unwrap();
        }
        fs::write(directory.path().join("t/a/b/x.json.gz.new"), "x").unwrap();
        let find = |prefix: &str, after: &str| -> Vec<String> {
            let files = Files::of(directory.path(), "t", prefix, after);
            files.map(Result::unwrap).collect()
        };
        assert!(all.is_sorted());
        let ends = ["", "t", "t/a", "t/a/", "t/a/b/", "t/a/b/y", "t/a/b/y.json.gz", "t/c", "u"];
        for prefix in ends {
            for after in ends {
                let expected =
                    all.iter().filter(|key| key.starts_with(prefix) && key.as_str() > after);
                assert!(find(prefix, after).iter().eq(expected), "{prefix} {after}");
            }
        }
        assert!(list(directory.path(), "none").unwrap().is_empty());
    }
}
