//! Replaces a file so that a crash leaves either its old or its new content.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

/// Writes and syncs `staged` with the permissions `mode`, renames it to `path`, and syncs their
/// directory. No other writer may use `staged` meanwhile.
pub fn replace(path: &Path, staged: &Path, mode: u32, bytes: &[u8]) -> io::Result<()> {
    let _usually_absent = fs::remove_file(staged);
    let mut file = File::options().write(true).create_new(true).mode(mode).open(staged)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(staged, path)?;
    match File::open(path.with_file_name(".")) {
        // A user who may not read the directory cannot sync it, but the file is replaced.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        directory => directory?.sync_all(),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn a_leftover_link_gets_no_content() {
        let directory = tempfile::tempdir().unwrap();
        let [path, staged, other] = ["a", "a.new", "b"].map(|name| directory.path().join(name));
        symlink(&other, &staged).unwrap();
        replace(&path, &staged, 0o600, b"secret").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"secret");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!other.exists() && !staged.exists());
    }
}
