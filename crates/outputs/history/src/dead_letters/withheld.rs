//! Decides whether a dead letter is queued again. A withheld copy is only if the present `when` selects it.

use decide::forward::{self, CompiledQueue};
use journal::{DeadLetter, forward::ForwardQueues};

use super::replay_event;
use admin::wire::NotSelected;
use base::{Event, SpecDigest};

/// The entry whose `when` decides about a withheld copy.
#[derive(Clone, Copy, Debug)]
pub enum Judge<'a> {
    /// Has the text of its queue's spec.
    Entry(&'a str),
    /// A person has named the event, and passed `--ignore-when`.
    Nobody,
}

/// Returns the event that retries a dead letter of `queues` by the spec with this digest. One for which its own
/// Destination's `when` is false is cancelled.
pub async fn event_to_retry(
    queues: &dyn ForwardQueues,
    letter: &DeadLetter,
    spec: SpecDigest,
    judge: Judge<'_>,
) -> Result<Event, NotSelected> {
    let mut event = replay_event(letter, spec);
    if let Judge::Entry(text) = judge
        && forward::is_withheld(&event)
    {
        let unreadable = || NotSelected::NoAnswer("the entry's spec can't be read".to_owned());
        let entry = CompiledQueue::from_stored(text).ok_or_else(unreadable)?;
        let is_slow = event.body.len() > forward::LARGE_BODY;
        let answer = base::blocking::run_blocking_if(is_slow, || entry.reconsider(&event));
        if !answer.map_err(NotSelected::NoAnswer)? {
            let (own, other) = (
                letter.event.ingestor.split_forward_queue(),
                entry.destination(),
            );
            // Its own Destination may still want it.
            if own.is_none_or(|(_, name)| name != other) {
                return Err(NotSelected::NoAnswer(format!(
                    "`when` of {other} is false for it"
                )));
            }
            // A batch's dead letters wait for the commit together, and a compiled `when` can take megabytes.
            drop(entry);
            let position = letter.id.record.position;
            let cancelled = queues
                .cancel_letter(position, "`when` is false for it now")
                .await;
            cancelled.map_err(|error| NotSelected::NoAnswer(error.to_string()))?;
            return Err(NotSelected::False);
        }
    }
    forward::release(&mut event);
    Ok(event)
}
