//! Finds the copies of journals on a gateway's volume that no purge reaches.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

/// The folders beside the caches, each with what to do about it. Teams read this, so it names nothing.
const OTHER_FOLDERS: [(&str, &str); 2] = [
    (
        "set-aside",
        "its volume has a cache that was set aside: `zen-fabric check` says what to do",
    ),
    (
        "external",
        "it has the cache of a recovery: run the command again after that",
    ),
];

#[derive(Debug)]
pub(super) struct Leftovers {
    cache_dir: PathBuf,
    /// The stored journals that were opened, each with a token that is cancelled when it closes.
    served: Mutex<BTreeMap<String, CancellationToken>>,
}

fn entries(folder: &Path) -> impl Iterator<Item = fs::DirEntry> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten()
}

fn has_content(folder: &Path) -> bool {
    entries(folder).any(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => has_content(&entry.path()),
        Ok(metadata) => metadata.len() > 0,
        Err(_) => false,
    })
}

impl Leftovers {
    pub(super) fn new(cache_dir: PathBuf) -> Self {
        Self {
            cache_dir,
            served: Mutex::default(),
        }
    }

    pub(super) fn note_served(&self, journal: &str, closed: CancellationToken) {
        self.served.lock().insert(journal.to_owned(), closed);
    }

    /// Returns a sentence for each. It blocks.
    pub(super) fn describe(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for (folder, sentence) in OTHER_FOLDERS {
            if has_content(&self.cache_dir.with_file_name(folder)) {
                sentences.push(sentence.to_owned());
            }
        }
        for cache in entries(&self.cache_dir) {
            let name = cache.file_name().to_string_lossy().into_owned();
            let closed = self.served.lock().get(&name).cloned();
            if closed.is_none_or(|it| it.is_cancelled()) && has_content(&cache.path()) {
                sentences.push(format!(
                    "its volume has a cache of the journal {name}, which it doesn't serve: run the command again when that has moved"
                ));
            }
        }
        sentences
    }
}
