//! Counts the events of a queue that keep failing while its receiver accepts others, and words that for a status.

/// Reason of such a message in a status.
pub const REASON: &str = "EventsFailing";

/// Maximum length of a message in a status, which a longer number must not exceed.
const MAX_CHARS: usize = 1_024;

/// Gateways before 0.5.0 send only a message, with these words between the count and the last failure. Cores before
/// 0.5.0 look for them too.
const MIDDLE: &str = " failing, though the receiver has accepted others since: ";

/// Words that follow the id of an event that may crash its service. Cores and the web UI look for them.
pub const BREAKS_CONNECTIONS: &str = "keeps breaking connections";

/// Words between the command that cancels such an event and the last failure.
const AFTER_COMMAND: &str = "` gives it up: ";

/// Returns the sentences with which a gateway names an event that keeps breaking connections, and its `cancel` command.
/// They count only at the start of the last failure, since a service's response may follow.
#[must_use]
pub fn breaking_event_notice(message: &str) -> Option<&str> {
    let last_failure = match message.split_once(MIDDLE) {
        Some((count, last_failure)) if !count.contains(':') => last_failure,
        _ => message,
    };
    let notice = last_failure.get(..last_failure.find(AFTER_COMMAND)? + AFTER_COMMAND.len())?;
    (notice.starts_with("the event ") && notice.contains(BREAKS_CONNECTIONS)).then_some(notice)
}

/// Puts a result of [`breaking_event_notice`] before another failure, whose end is cut if it doesn't fit into a status.
#[must_use]
pub fn with_notice(notice: &str, failure: &str) -> String {
    notice
        .chars()
        .chain(failure.chars())
        .take(MAX_CHARS)
        .collect()
}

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

#[cfg(test)]
mod tests {
    use super::*;

    const NOTICE: &str = "the event e1 keeps breaking connections, and may crash the service. `zen-fabric cancel -n shop --destination billing e1` gives it up: ";

    #[test]
    fn a_notice_counts_only_at_the_start_of_the_last_failure() {
        let alone = with_notice(NOTICE, &"ä".repeat(MAX_CHARS));
        assert_eq!(alone.chars().count(), MAX_CHARS);
        let counted = FailingEvents::new(2, alone.clone()).message();
        for message in [alone, counted] {
            assert_eq!(breaking_event_notice(&message), Some(NOTICE));
            let quoted = format!("400 Bad Request: {message}");
            assert_eq!(breaking_event_notice(&quoted), None);
        }
    }
}
