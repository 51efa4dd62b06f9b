//! Tells the dead letters that somebody has to deal with from those that a user has asked for.

use crate::Letter;

/// The reasons of such dead letters, as `api` has them too.
pub const CANCELLED: &str = "Skipped";
pub const EXPIRED: &str = "Expired";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LetterKind {
    Failed,
    /// By the Destination's `expireAfter`.
    Expired,
    Cancelled,
}

impl LetterKind {
    /// All dead letters of one event have the same kind. `None` stands for an erased one.
    #[must_use]
    pub fn of(letter: Option<&Letter>) -> Self {
        match letter.map(|it| &*it.reason) {
            Some(CANCELLED) | None => Self::Cancelled,
            Some(EXPIRED) => Self::Expired,
            Some(_) => Self::Failed,
        }
    }
}
