//! Holds the parts that all subcommands of `zen-fabric` use.
//!
//! A subcommand gets the environment and streams, and returns an [`Exit`] or a [`Failure`]. It never exits by itself.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod cluster;
pub mod connection;
pub mod dev_cluster;
pub mod output;
pub mod request;
pub mod user;

use std::process::ExitCode;

pub use output::{Failure, Streams};

/// Outcome of a subcommand, as an exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// 0: the subcommand did what was asked.
    Success,
    /// 1: the subcommand could not do what was asked, or found something wrong in what it checked.
    Failure,
    /// 2: the command line or the configuration is wrong, a file to check can't be read, a drill could not
    /// be held, or a captured request could not be judged.
    Usage,
}

impl Exit {
    /// Returns the outcome of a subcommand that can find something wrong.
    #[must_use]
    pub const fn from_success(is_ok: bool) -> Self {
        if is_ok { Self::Success } else { Self::Failure }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        match exit {
            Exit::Success => Self::SUCCESS,
            Exit::Failure => Self::FAILURE,
            Exit::Usage => Self::from(2),
        }
    }
}

/// The environment variables of the process, as names and values; what is not UTF-8 is left out.
pub type Environment = Vec<(String, String)>;

/// Returns the value of an environment variable, also if it is empty.
pub fn variable<'e>(environment: &'e Environment, name: &str) -> Option<&'e str> {
    let entry = environment.iter().find(|(key, _)| key == name);
    entry.map(|(_, value)| value.as_str())
}
