//! Reads files of the repository, and compares texts with its golden files. Relative paths begin at its root.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use crate::common::root;

#[track_caller]
pub(crate) fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the files with this extension in a folder and its subfolders, sorted, relative to the root.
pub(crate) fn files(folder: impl AsRef<Path>, extension: &str) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(root().join(&folder)).unwrap() {
        let path = folder.as_ref().join(entry.unwrap().file_name());
        if root().join(&path).is_dir() {
            paths.extend(files(path, extension));
        } else if path.extension().is_some_and(|end| end == extension) {
            paths.push(path);
        }
    }
    paths.sort();
    paths
}

/// Asserts that a golden file has this text. With `UPDATE_GOLDEN=1`, writes the file first.
#[track_caller]
pub(crate) fn assert_golden(path: impl AsRef<Path>, text: &str) {
    let path = root().join(path);
    if env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&path, text).unwrap();
    }
    let golden = read(&path);
    let mut lines = text.lines().zip(golden.lines());
    let difference = lines.find(|(new, old)| new != old);
    let advice = "UPDATE_GOLDEN=1 writes it anew";
    assert!(text == golden, "{path:?} differs: {difference:?}; {advice}");
}
