//! Counts the events of a queue that keep failing while its receiver accepts others, and words that for a status.

/// Reason of such a message in a status.
pub const REASON: &str = "EventsFailing";

/// Maximum length of a message in a status, which a longer number must not exceed.
const MAX_CHARS: usize = 1_024;

/// Gateways before 0.5.0 send only a message, with these words between the count and the last failure. Cores before
/// 0.5.0 look for them too.
const MIDDLE: &str = " failing, though the receiver has accepted others since: ";

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailingEvents {
    pub count: u64,
    pub last_failure: String,
}

impl FailingEvents {
    #[must_use]
    pub const fn new(count: u64, last_failure: String) -> Self {
        Self {
            count,
            last_failure,
        }
    }

    /// Reads the message of a gateway before 0.5.0. `None`: it is about something else.
    #[must_use]
    pub fn from_older_gateway(message: &str) -> Option<Self> {
        let (beginning, last_failure) = message.split_once(MIDDLE)?;
        let (count, _) = beginning.split_once(' ')?;
        Some(Self::new(count.parse().ok()?, last_failure.to_owned()))
    }

    #[must_use]
    pub fn message(&self) -> String {
        let events = if self.count == 1 {
            "event keeps"
        } else {
            "events keep"
        };
        let message = format!("{} {events}{MIDDLE}{}", self.count, self.last_failure);
        message.chars().take(MAX_CHARS).collect()
    }
}
