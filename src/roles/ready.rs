//! Writes the file of the flag `--ready-file` when the process does its work. The file has the process's addresses
//! as JSON.

use std::{fs, io, path::Path};

use serde::Serialize;

use super::error::{Error, write_failed};

/// Removes the ready file that an earlier process has left, so that the file appears only when this process is
/// ready.
pub(super) fn remove(path: Option<&Path>) -> Result<(), Error> {
    let Some(path) = path else { return Ok(()) };
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(write_failed(path)(error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Writes the ready file, if one is configured, to say that the process does its work. The file is replaced as a
/// whole, so that nobody reads half of it.
pub(super) fn write(path: Option<&Path>, ready: &impl Serialize) -> Result<(), Error> {
    let Some(path) = path else { return Ok(()) };
    let text = serde_json::to_vec_pretty(ready).map_err(io::Error::from)?;
    let beside = path.with_extension("new");
    fs::write(&beside, text).map_err(write_failed(&beside))?;
    fs::rename(&beside, path).map_err(write_failed(path))
}
