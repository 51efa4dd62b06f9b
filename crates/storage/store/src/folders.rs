//! Knows all folders in which a gateway has copies of stored journals, and finds the copies that no purge reaches.

use std::{
    fmt, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::{
    SetAsideCache,
    cache::{CacheDir, Caches},
    context::Sizes,
};

/// The caches on one gateway's volume. Clones share them, and all calls block.
#[derive(Clone)]
pub struct CacheFolders {
    /// Of this cluster's journals, with those that are set aside.
    pub(crate) own_cluster: Arc<dyn Caches>,
    /// Of another cluster's journals, during a recovery.
    pub(crate) external: Arc<dyn Caches>,
    /// A simulation lowers them.
    pub(crate) sizes: Sizes,
}

/// A place that may have payloads, although the gateway serves no journal from it.
#[derive(Debug)]
pub enum Leftover {
    SetAside,
    OfRecovery,
    /// The cache of the journal with this name.
    Unserved(String),
    Unreadable(io::Error),
}

/// Teams read this, so it names no path.
impl fmt::Display for Leftover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SetAside => f.write_str("its volume has a cache that was set aside: `zen-fabric check` says what to do"),
            Self::OfRecovery => f.write_str("it has the cache of a recovery: run the command again after that"),
            Self::Unserved(name) => write!(f, "its volume has a cache of the journal {name}, which it doesn't serve: run the command again when that has moved. If the store was turned off, an administrator must delete its prefix and this cache: see \"Turn it off\" in docs/store.md"),
            Self::Unreadable(_) => f.write_str("a folder of caches on its volume can't be read: repair the one that the gateway's log names, and run the command again"),
        }
    }
}

impl fmt::Debug for CacheFolders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CacheFolders").finish_non_exhaustive()
    }
}

impl CacheFolders {
    /// The cache of a journal is the folder of its name in `dir`. The other folders lie beside `dir`.
    #[must_use]
    pub fn at(dir: &Path) -> Self {
        Self {
            own_cluster: Arc::new(CacheDir(dir.to_owned())),
            external: Arc::new(CacheDir(dir.with_file_name("external"))),
            sizes: Sizes::default(),
        }
    }

    pub fn leftovers(&self, is_served: impl Fn(&str) -> bool) -> Vec<Leftover> {
        let mut found = Vec::new();
        let mut add = |bytes, leftover| match bytes {
            Ok(0) => {}
            Ok(_) => found.push(leftover),
            Err(error) => found.push(Leftover::Unreadable(error)),
        };
        add(self.own_cluster.set_aside_bytes(), Leftover::SetAside);
        add(self.external_bytes(), Leftover::OfRecovery);
        match self.own_cluster.folders() {
            Ok(names) => {
                for name in names.into_iter().filter(|it| !is_served(it)) {
                    add(self.own_cluster.bytes(&name), Leftover::Unserved(name));
                }
            }
            Err(error) => found.push(Leftover::Unreadable(error)),
        }
        found
    }

    /// Describes the first folder that can't be read, as a cache that must be kept.
    pub(crate) fn unreadable(&self, served: &[String]) -> Option<SetAsideCache> {
        let leftovers = self.leftovers(|name| served.iter().any(|it| it == name));
        leftovers.into_iter().find_map(|leftover| match leftover {
            Leftover::Unreadable(error) => Some(SetAsideCache {
                name: "(unknown)".to_owned(),
                bytes: 0,
                reason: error.to_string(),
            }),
            Leftover::SetAside | Leftover::OfRecovery | Leftover::Unserved(_) => None,
        })
    }

    fn external_bytes(&self) -> io::Result<u64> {
        let names = self.external.folders()?;
        names.iter().map(|it| self.external.bytes(it)).sum()
    }

    /// Returns the folder with the journal's files of a cache that was set aside. `None`: no cache has this name.
    pub fn set_aside_journal(&self, name: &str) -> io::Result<Option<PathBuf>> {
        let exists = self
            .own_cluster
            .list_set_aside()?
            .iter()
            .any(|it| it.name == name);
        Ok(exists.then(|| self.own_cluster.set_aside_journal(name)))
    }

    /// Deletes the caches of a recovery. None may be running.
    pub fn remove_external(&self) -> io::Result<()> {
        self.external.remove_all()
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::symlink};

    use super::*;

    /// Creates one path on a volume whose gateway serves `g0`, and returns the leftovers.
    fn leftovers_with(path: &str, create: impl Fn(&Path) -> io::Result<()>) -> Vec<Leftover> {
        let volume = tempfile::tempdir().unwrap();
        let path = volume.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        create(&path).unwrap();
        CacheFolders::at(&volume.path().join("store")).leftovers(|it| it == "g0")
    }

    #[test]
    fn each_copy_outside_a_served_cache_is_a_leftover() {
        for (path, content, expected) in [
            ("journal/1.wal", "event", "[]"),
            ("store/g0/journal/1.wal", "event", "[]"),
            ("store/g1/journal/lock", "", "[]"),
            ("store/g1/history/1", "event", r#"[Unserved("g1")]"#),
            (
                "store/g0 copy/history/1",
                "event",
                r#"[Unserved("g0 copy")]"#,
            ),
            ("set-aside/g0.17/journal/1.wal", "event", "[SetAside]"),
            ("set-aside/g0.17.tar", "event", "[SetAside]"),
            ("external/g0/journal/1.wal", "event", "[OfRecovery]"),
        ] {
            let found = leftovers_with(path, |it| fs::write(it, content));
            assert_eq!(format!("{found:?}"), expected, "{path}");
        }
    }

    #[test]
    fn an_unreadable_cache_is_reported_and_hides_no_other() {
        for path in ["store/g1", "external", "set-aside/g1.5"] {
            let volume = tempfile::tempdir().unwrap();
            for folder in ["store", "set-aside/g0.17"] {
                fs::create_dir_all(volume.path().join(folder)).unwrap();
            }
            let link = volume.path().join(path);
            symlink(&link, &link).unwrap();
            let folders = CacheFolders::at(&volume.path().join("store"));
            assert!(folders.unreadable(&[]).unwrap().reason.contains(path));
            assert!(folders.set_aside_journal("g0.17").unwrap().is_some());
        }
    }

    #[test]
    fn a_folder_that_cannot_be_read_is_never_taken_for_empty() {
        for path in [
            "store",
            "store/g1",
            "store/g1/journal",
            "set-aside",
            "external/g0",
        ] {
            // Permissions wouldn't stop root, but a link to itself does.
            let found = leftovers_with(path, |it| symlink(it, it));
            assert!(
                matches!(&found[..], [Leftover::Unreadable(why)] if why.to_string().contains(path)),
                "{path}: {found:?}"
            );
        }
    }
}
