//! Words the message about events that keep failing, and adds up those of several gateways. It begins with their number.

/// Reason of such a message in a status.
pub const REASON: &str = "EventsFailing";

/// Maximum length of a message in a status, which a longer number must not exceed.
const MAX_CHARS: usize = 1_024;

const MIDDLE: &str = " failing, though the receiver has accepted others since: ";

#[must_use]
pub fn message(count: usize, last_failure: &str) -> String {
    let events = if count == 1 {
        "event keeps"
    } else {
        "events keep"
    };
    format!("{count} {events}{MIDDLE}{last_failure}")
}

/// Returns the first message with the sum of both counts. `None`: one of them is another message.
#[must_use]
pub fn sum(one: &str, other: &str) -> Option<String> {
    let count = |message: &str| message.split_once(' ')?.0.parse::<usize>().ok();
    let (_, last_failure) = one.split_once(MIDDLE)?;
    let sum = message(count(one)?.checked_add(count(other)?)?, last_failure);
    Some(sum.chars().take(MAX_CHARS).collect())
}
