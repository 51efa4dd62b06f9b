//! Keeps the folders of `zen-fabric dev` out of Git. They have Secrets, payloads and an administrator's kubeconfig.

use std::{
    fs::{self, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

use crate::roles::error::{Error, write_failed};
use base::disk::make_dir;
use config::Config;

pub(super) const IGNORE_FILE: &str = ".gitignore";

/// Creates the data directory, and the journal's if it has its own, each with a `.gitignore`.
pub(super) fn create_all(config: &Config) -> Result<(), Error> {
    for folder in std::iter::once(&config.data_dir).chain(&config.journal.dir) {
        create_ignored(folder).map_err(write_failed(folder))?;
    }
    Ok(())
}

/// A folder that exists may be the user's own, such as a repository. So only the default one gets the file then.
fn create_ignored(folder: &Path) -> io::Result<()> {
    let was_missing = !folder.exists();
    make_dir(folder)?;
    // `missing/..` didn't exist either, and is no new folder.
    let is_new = was_missing && fs::read_dir(folder)?.next().is_none();
    if !is_new && !folder.ends_with(Config::default().data_dir) {
        return Ok(());
    }
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(0o600);
    match options.open(folder.join(IGNORE_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        opened => opened?.write_all(b"*\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules_after_start(folder: &Path) -> Option<String> {
        create_ignored(folder).unwrap();
        fs::read_to_string(folder.join(IGNORE_FILE)).ok()
    }

    #[test]
    fn only_a_new_folder_and_the_default_one_are_hidden() {
        let home = tempfile::tempdir().unwrap();
        for existing in ["own", ".zen-fabric/dev/api"] {
            fs::create_dir_all(home.path().join(existing)).unwrap();
        }
        for (folder, expected) in [
            ("new/data", Some("*\n")),
            (".zen-fabric/dev/", Some("*\n")),
            ("own", None),
            (".", None),
            ("missing/..", None),
        ] {
            let rules = rules_after_start(&home.path().join(folder));
            assert_eq!(rules.as_deref(), expected, "{folder}");
        }
    }

    #[test]
    fn the_users_own_rules_stay() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join(Config::default().data_dir);
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(IGNORE_FILE), "api/").unwrap();
        assert_eq!(rules_after_start(&folder).unwrap(), "api/");
    }
}
