//! Runs a program that measures: `chaos` or `loadtest`.

use std::{io::Write as _, path::Path, process::ExitCode};

use crate::error::{Attempt as _, Error, Result};

/// Runs the measurements on two threads. The exit code is 0 if they return that all goals are met.
pub fn main(measure: impl Future<Output = Result<bool>>) -> ExitCode {
    install_crypto();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .attempt("start a runtime");
    match runtime.and_then(|runtime| runtime.block_on(measure)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            // Where this can't be written, the exit code is all that is left.
            drop(writeln!(std::io::stderr(), "error: {}", error.chain()));
            ExitCode::FAILURE
        }
    }
}

/// Chooses the cryptography of TLS for this process. Only the first call has an effect.
pub fn install_crypto() {
    drop(rustls::crypto::aws_lc_rs::default_provider().install_default());
}

/// Checks that the program under test exists. `flags` are those with which a user names another one.
pub fn require_binary(binary: &Path, flags: &str) -> Result<()> {
    if binary.is_file() {
        return Ok(());
    }
    Err(Error::new(format!(
        "find {}: `make chaos` and `make load` build it; or name it with {flags}",
        binary.display()
    )))
}

/// Prints a line of the results.
pub fn print(text: &str) -> Result<()> {
    writeln!(std::io::stdout(), "{text}").attempt("print what was measured")
}
