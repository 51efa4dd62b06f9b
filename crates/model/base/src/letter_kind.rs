//! Sorts dead letters by what may become of them: which wait for a person, which expire, and which give way.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Letter;

/// The reasons of such dead letters, as `api` has them too.
pub const CANCELLED: &str = "Skipped";
pub const EXPIRED: &str = "Expired";
pub const WHEN_FAILED: &str = "WhenFailed";
pub const WHEN_INVALID: &str = "WhenInvalid";
pub const SUBSCRIBERS_WHEN_FAILED: &str = "SubscribersWhenFailed";
pub const NOT_SHARED: &str = "NotShared";
pub const NO_ROOM_FOR_FINDING: &str = "NoRoomForFinding";

/// Time for which a dead letter stays that needs no decision, and after which one that does is overdue.
pub const WEEK: Duration = Duration::from_hours(7 * 24);

/// The journal stores these names. The kinds that are kept best come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum LetterKind {
    /// Stays until somebody handles it, and counts towards its Ingestor's share.
    Failed,
    /// No version of its entry's `when` has compiled. It gives way only when the share is full.
    WhenInvalid,
    /// `subscribers.when` has failed on it.
    SubscribersWhenFailed,
    /// Its subscriber was removed.
    NotShared,
    /// An entry's `when` has failed on it, or it is a finding that had no room. Such letters can come in floods.
    Surplus,
    /// By the Destination's `expireAfter`.
    Expired,
    Cancelled,
}

impl LetterKind {
    /// Returns the kind of all dead letters of one event. An erased event has none.
    #[must_use]
    pub fn of<'a>(letters: impl IntoIterator<Item = &'a Letter>) -> Self {
        let kinds = letters.into_iter().map(|it| Self::of_reason(&it.reason));
        kinds.min().unwrap_or(Self::Cancelled)
    }

    #[must_use]
    pub fn of_reason(reason: &str) -> Self {
        match reason {
            CANCELLED => Self::Cancelled,
            EXPIRED => Self::Expired,
            WHEN_FAILED | NO_ROOM_FOR_FINDING => Self::Surplus,
            WHEN_INVALID => Self::WhenInvalid,
            SUBSCRIBERS_WHEN_FAILED => Self::SubscribersWhenFailed,
            NOT_SHARED => Self::NotShared,
            _ => Self::Failed,
        }
    }

    /// Returns whether somebody has yet to retry or cancel it.
    #[must_use]
    pub const fn is_unhandled(self) -> bool {
        !matches!(self, Self::Expired | Self::Cancelled)
    }

    /// Returns whether it goes after a [`WEEK`].
    #[must_use]
    pub const fn lasts_a_week(self) -> bool {
        matches!(self, Self::NotShared | Self::Expired | Self::Cancelled)
    }

    /// Returns whether it takes room of its Ingestor's share. All others share the room of `--journal-letter-bytes`.
    #[must_use]
    pub const fn is_in_share(self) -> bool {
        matches!(self, Self::Failed | Self::WhenInvalid)
    }

    /// Returns whether it is owed to subscribers. It is never evicted: without room, the fan-out drops the event
    /// itself, and tells the teams that lack it.
    #[must_use]
    pub const fn is_owed(self) -> bool {
        matches!(self, Self::SubscribersWhenFailed | Self::NotShared)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_kept_as_well_as_its_best_kept_item() {
        let kind = |reasons: &[&str]| {
            let letter = |reason: &&str| Letter {
                index: 0,
                reason: (*reason).into(),
                message: String::new(),
            };
            LetterKind::of(&reasons.iter().map(letter).collect::<Vec<_>>())
        };
        assert_eq!(kind(&[NO_ROOM_FOR_FINDING]), LetterKind::Surplus);
        assert_eq!(kind(&[NO_ROOM_FOR_FINDING, "Refused"]), LetterKind::Failed);
        assert_eq!(kind(&[]), LetterKind::Cancelled);
    }
}
