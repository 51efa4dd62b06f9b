//! Describes the events of a queue that keep failing while its receiver accepts others, and words that for a status.

/// Reason of such a message in a status.
pub const REASON: &str = "EventsFailing";

/// Maximum length of a message in a status, which a longer number must not exceed.
const MAX_CHARS: usize = 1_024;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailingEvents {
    pub count: u64,
    pub last_failure: String,
}

/// An event that keeps breaking connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BreakingEvent {
    pub webhook_id: String,
    pub cancel_command: String,
}

impl FailingEvents {
    #[must_use]
    pub const fn new(count: u64, last_failure: String) -> Self {
        Self {
            count,
            last_failure,
        }
    }

    #[must_use]
    pub fn message(&self) -> String {
        let (count, last_failure) = (self.count, &self.last_failure);
        let events = if count == 1 {
            "event keeps"
        } else {
            "events keep"
        };
        let message = format!(
            "{count} {events} failing, though the receiver has accepted others since: {last_failure}"
        );
        message.chars().take(MAX_CHARS).collect()
    }
}

impl BreakingEvent {
    #[must_use]
    pub const fn new(webhook_id: String, cancel_command: String) -> Self {
        Self {
            webhook_id,
            cancel_command,
        }
    }

    /// Names the event before a failure, whose end is cut if it doesn't fit into a status.
    #[must_use]
    pub fn message(&self, failure: &str) -> String {
        let (id, command) = (&self.webhook_id, &self.cancel_command);
        let message = format!(
            "the event {id} keeps breaking connections, and may crash the service. `{command}` gives it up: {failure}"
        );
        message.chars().take(MAX_CHARS).collect()
    }
}
