//! Finds the test data and the programs of other projects, which `make tools tools-long data` provides.

use std::{path::PathBuf, process::Command};

/// Returns the path of another project's program, such as `etcd`, or of the folder with its test data.
///
/// # Errors
/// It is not on this machine. The error says how to get it.
pub fn find(name: &str) -> Result<PathBuf, String> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tools/provide.sh");
    let mut command = Command::new(script);
    let output = command
        .args(["--find", name])
        .output()
        .map_err(|error| format!("run {script}: {error}"))?;
    // The output is one line with a name and a path.
    let line = String::from_utf8_lossy(&output.stdout);
    match line.trim_end().split_once(' ') {
        Some((_, path)) => Ok(PathBuf::from(path)),
        None => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
    }
}
