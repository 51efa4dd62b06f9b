//! Reads and writes the small JSON files that a gateway leaves for its next start. No event depends on one, so a
//! full volume must not keep the gateway from starting and delivering.

use std::{fs, io, path::Path};

use serde::{Serialize, de::DeserializeOwned};

use base::disk::write_private;

pub(super) fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

pub(super) fn write(path: &Path, note: &impl Serialize) {
    let json = serde_json::to_vec(note).map_err(io::Error::other);
    if let Err(error) = json.and_then(|json| write_private(path, &json)) {
        tracing::warn!(path = %path.display(), %error, "can't write a file for the next start");
        // An outdated note would be believed.
        fs::remove_file(path).ok();
    }
}
