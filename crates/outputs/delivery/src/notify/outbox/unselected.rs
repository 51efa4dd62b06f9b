//! Keeps the ends that only the audience brings from blocking a Destination.
//!
//! No `when` could exclude them, and a receiver may fail on every message without `details`. A scan's fixes are too many
//! to be set aside. So a refusal skips such an end at once. Another error may be an outage, and counts as a refusal only
//! once the receiver has proved that. Until then, other Observations overtake these ends.

use std::{collections::BTreeSet, slice, time::Instant};

use super::{Attempt, Entry, Outbox, Rejection, Round};
use crate::notify::{
    Item,
    answer::{Reply, Verdict},
};

/// Number of ends that are skipped as any Observation is, before their status counts as a refusal. Each needs a success
/// of its own, so that one success within an outage costs only one end.
const SKIPS_AS_PROOF: u32 = 2;

/// The status for which the last ends were skipped, and how many in a row.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SkippedEnds {
    status: Option<u16>,
    count: u32,
}

impl SkippedEnds {
    /// Notes an Observation on which the receiver has failed before and after it accepted a later one.
    pub(super) fn note(&mut self, item: &Item, reply: &Reply<'_>) {
        if item.is_unselected_end() {
            let (status, is_same) = (reply.status, reply.status == self.status);
            let count = if is_same { self.count + 1 } else { 1 };
            *self = Self { status, count };
        }
    }
}

impl<P: Clone> Outbox<P> {
    fn items_of<'a>(&'a self, attempt: &'a Attempt<P>) -> &'a [Item] {
        match attempt {
            Attempt::Queued(message) => &message.content.items,
            Attempt::SetAside(index) => {
                let item = self.set_aside.items().nth(*index);
                item.map(slice::from_ref).unwrap_or_default()
            }
        }
    }

    /// Returns the reply, or a refusal if it has the status by which this receiver refuses these ends.
    pub(super) fn judge<'a>(&mut self, attempt: &Attempt<P>, reply: &Reply<'a>) -> Reply<'a> {
        let has_end = self.items_of(attempt).iter().any(Item::is_unselected_end);
        let is_same = reply.status == self.skipped_ends.status;
        if has_end && is_same && self.skipped_ends.count >= SKIPS_AS_PROOF {
            return Reply {
                status: Some(400),
                ..*reply
            };
        }
        let is_disproved = if has_end {
            reply.verdict() == Verdict::Accepted
        } else {
            is_same
        };
        if is_disproved {
            self.skipped_ends = SkippedEnds::default();
        }
        *reply
    }

    pub(super) fn is_refused_end(&self, attempt: &Attempt<P>, reply: &Reply<'_>) -> bool {
        matches!(self.items_of(attempt), [item] if item.is_unselected_end())
            && reply.verdict() == Verdict::Refused
            && self.strikes(reply) > 0
    }

    pub(super) fn skip_at_once(
        &mut self,
        now: Instant,
        attempt: Attempt<P>,
        reply: &Reply<'_>,
    ) -> Option<Rejection> {
        let observation = self.items_of(&attempt).first()?.namespaced_name();
        match attempt {
            Attempt::Queued(message) => {
                (self.retry_batch_size, self.front_strikes) = (None, 0);
                self.left_to_send_singly = self.left_to_send_singly.saturating_sub(1);
                self.commit_after_set_aside(message.checkpoint);
            }
            Attempt::SetAside(index) => self.remove_set_aside(index),
        }
        // It was the later Observation of a round, which has no other to try.
        if matches!(self.round, Round::TriesLater { .. }) && self.has_no_items() {
            self.back_off(now, None);
        }
        Some(Rejection {
            observation,
            answer: reply.text.to_owned(),
        })
    }

    /// While such an end is set aside, moves the first other Observation to the front of the queue. None overtakes an
    /// end with its own `lifecycle.id`: the receiver would take what has opened again for ended.
    pub(super) fn overtake_ends(&mut self) {
        if !self.set_aside.items().any(Item::is_unselected_end) {
            return;
        }
        let mut ended = BTreeSet::new();
        let index = self.queue.iter().position(|entry| {
            let Entry::Item(item) = entry else {
                return false;
            };
            let id = item.lifecycle().map(|it| it.id.as_str());
            if item.is_unselected_end() {
                ended.extend(id);
                return false;
            }
            id.is_none_or(|id| !ended.contains(id))
        });
        if let Some(entry) = index.and_then(|index| self.queue.remove(index)) {
            self.queue.push_front(entry);
        }
    }
}
