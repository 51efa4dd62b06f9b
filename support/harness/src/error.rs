//! Errors of test tools, which tell people what was attempted and why it failed.

use std::error::Error as Source;

/// Failure of the test environment, not of the program under test. The measurement then has no result.
#[derive(Debug, thiserror::Error)]
#[error("{attempt}")]
pub struct Error {
    attempt: String,
    #[source]
    source: Option<BoxError>,
}

/// Any error.
pub type BoxError = Box<dyn Source + Send + Sync>;

pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// Creates an error without a cause: no call failed, but the state is wrong.
    pub fn new(attempt: impl Into<String>) -> Self {
        Self {
            attempt: attempt.into(),
            source: None,
        }
    }

    /// Returns the error and its causes in one line.
    #[must_use]
    pub fn chain(&self) -> String {
        let mut text = self.attempt.clone();
        let mut cause = Source::source(self);
        while let Some(error) = cause {
            text = format!("{text}: {error}");
            cause = error.source();
        }
        text
    }
}

/// Adds a description of the failed attempt to an error.
pub trait Attempt<T> {
    /// Converts any error into an `Error` that says what the test tried to do. `what` is that text, such as
    /// "start region eu".
    fn attempt(self, what: impl Into<String>) -> Result<T>;
}

impl<T, E: Into<BoxError>> Attempt<T> for std::result::Result<T, E> {
    fn attempt(self, what: impl Into<String>) -> Result<T> {
        self.map_err(|source| Error {
            attempt: what.into(),
            source: Some(source.into()),
        })
    }
}
