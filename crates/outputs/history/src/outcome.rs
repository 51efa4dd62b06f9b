//! Decides the outcome of a delivery from what is known of it. It does no I/O.

use admin::history::Outcome;
use journal::Tally;

/// Holds the facts that the attempts and the journal give about one event at one Destination.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub(crate) struct Evidence {
    pub(crate) has_succeeded: bool,
    /// True if it was meant for none of the Destination's subscribers.
    pub(crate) is_for_nobody: bool,
    pub(crate) is_queued: bool,
    /// True if it has a dead letter that nobody has replayed, or an attempt that gave up.
    pub(crate) was_given_up: bool,
    pub(crate) was_never_queued: bool,
    /// True if it can't have left its queue in another way than by being sent.
    pub(crate) must_be_sent: bool,
}

impl Evidence {
    pub(crate) fn outcome(self) -> Outcome {
        let by_precedence = [
            (self.has_succeeded && self.is_for_nobody, Outcome::Skipped),
            (self.has_succeeded, Outcome::Sent),
            (self.is_queued, Outcome::Waiting),
            (self.was_given_up, Outcome::Failed),
            (self.was_never_queued, Outcome::Skipped),
            (self.must_be_sent, Outcome::Sent),
        ];
        let first = by_precedence.into_iter().find(|(applies, _)| *applies);
        first.map_or(Outcome::Unknown, |(_, outcome)| outcome)
    }
}

/// Returns whether a forward queue has sent all events that have left it. It counts discarded ones as `filtered`, and
/// moved ones as `deduplicated`.
pub(crate) const fn has_sent_all(queue: &Tally) -> bool {
    queue.observed > 0
        && queue.dead_lettered + queue.filtered + queue.deduplicated + queue.damaged == 0
}
