//! Runs an operator's commands, such as `zen-fabric retire`.

use std::{ffi::OsString, path::Path};

use harness::error::{Attempt as _, Result};
use tokio::process::Command;

/// Runs `binary` with `words`, which are separated by spaces, and `flags`. Returns its standard output, and fails
/// unless it exits with 0.
pub async fn run(binary: &Path, words: &str, flags: &[OsString]) -> Result<String> {
    let attempt = format!("run `zen-fabric {words}`");
    let mut command = Command::new(binary);
    command
        .args(words.split(' '))
        .args(flags)
        .kill_on_drop(true);
    let output = command.output().await.attempt(&attempt)?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        return Ok(printed);
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    Err(format!("{}: {errors}{printed}", output.status)).attempt(attempt)
}
