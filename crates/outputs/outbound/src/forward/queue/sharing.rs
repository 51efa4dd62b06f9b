//! Hands a queue whose Destination has `subscribers` to the fan-out, and records what becomes of its events there.

use std::{sync::Arc, time::Duration};

use tracing::warn;

use super::{QueueTask, route::Route, steps::Queue};
use crate::forward::{
    EntryOrder, lookup::Lookup, no_receiver::NoReceiverCause, receiver::Receiver,
};
use base::{Event, Origin};
use delivery::attempts::AttemptLine;
use fan_out::{End, Feed, Note, Publisher, RECEIVER_NAME, Rules};
use reports::facts::ForwardProblem;

/// What a queue has last read about its Destination.
#[derive(Default)]
pub(super) enum Sharing {
    #[default]
    Unread,
    Off,
    On(Arc<Rules>),
}

impl Sharing {
    /// While the API server fails, the last reading stays.
    pub(super) fn update(&mut self, lookup: &Lookup) {
        let cause = lookup.receiver.as_ref().err().map(|it| it.cause);
        if !matches!(
            cause,
            Some(NoReceiverCause::ApiServerFails | NoReceiverCause::Forbidden)
        ) {
            *self = lookup.sharing.clone().map_or(Self::Off, Self::On);
        }
    }

    pub(super) const fn is_on(&self) -> bool {
        matches!(self, Self::On(_))
    }
}

impl QueueTask {
    pub(super) fn update_feed(&self) {
        let link = &self.queue.link;
        let feed = match &self.sharing {
            Sharing::Unread => return,
            Sharing::Off => None,
            Sharing::On(rules) => Some(Feed {
                rules: Arc::clone(rules),
                is_open: matches!(self.routes.route, Route::Open(Receiver::Subscribers)),
                publisher: Arc::<Queue>::clone(&self.queue),
            }),
        };
        if feed.is_some() {
            link.health.lock().host = Some(RECEIVER_NAME.to_owned());
        }
        let board = &self.queue.shared.gateway.fan_out;
        board.set_feed(&link.destination, &link.id, feed);
    }

    /// Returns the problem that names the teams which are behind.
    pub(super) fn sharing_problem(&self) -> Option<ForwardProblem> {
        let board = &self.queue.shared.gateway.fan_out;
        board
            .problem(&self.queue.link.destination)
            .filter(|_| self.sharing.is_on())
    }
}

impl Publisher for Queue {
    fn may_share(&self) -> bool {
        let (gateway, id) = (&self.shared.gateway, &self.link.id);
        gateway.ingestors.entry_policy(id).order != EntryOrder::Unknown
            && gateway.sharing_fault(id).is_none()
    }

    fn note(&self, note: &Note<'_>) {
        let needs_line = self.keeps_attempts() || matches!(note.end, End::DeadLetter(_));
        let line = needs_line.then(|| self.line_of(note)).flatten();
        self.record(line.as_deref().filter(|_| self.keeps_attempts()));
        match note.end {
            End::Stays => {}
            End::Sent => self.count_shared(note.copy),
            End::DeadLetter(letter) => self.report_dead_letter(letter, line.as_deref()),
            End::Dropped(loss) => self.report_loss(loss),
        }
    }
}

impl Queue {
    /// `None`: nothing has changed.
    fn line_of(&self, note: &Note<'_>) -> Option<Box<AttemptLine>> {
        let changes = (note.changes)();
        let mut line = self.begin_line(note.copy, 1);
        match note.end {
            End::Stays if changes.is_empty() => return None,
            End::Stays => line.number = 0,
            End::Sent => line.sent = true,
            End::DeadLetter(problem) | End::Dropped(problem) => {
                line.gave_up = true;
                line.error = Some(problem.message.clone());
            }
        }
        line.teams = Some(changes);
        line.judged = note.is_judged_now;
        Some(line)
    }

    fn count_shared(&self, copy: &Event) {
        let metrics = &self.shared.metrics;
        let series = self.link.series(metrics);
        metrics.count_attempt(series, true, Duration::ZERO);
        if copy.origin == Origin::Request {
            let waited = self.shared.gateway.clock.now().since(copy.accepted_at);
            series.delivery_seconds.observe(waited.as_secs_f64());
        }
    }

    fn report_loss(&self, loss: &ForwardProblem) {
        let dropped = &self.link.series(&self.shared.metrics).dropped;
        dropped.inc();
        // While a slip lasts, each new event costs an old one.
        let count = dropped.get();
        if count <= 100 || count.is_multiple_of(1_000) {
            warn!(destination = %self.link.destination, count, cause = loss.message, "a shared event was dropped");
        }
        let ingestors = &self.shared.gateway.ingestors;
        ingestors.record_forward_problem(&self.link.id, loss.clone());
    }
}
