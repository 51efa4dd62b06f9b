//! Hands a queue whose Destination has `subscribers` to the fan-out, and records what becomes of its events there.

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;

use super::{
    QueueTask,
    route::Route,
    steps::{Queue, to_letter},
};
use crate::forward::{
    EntryOrder, health::problem, lookup::Lookup, no_receiver::NoReceiverCause, receiver::Receiver,
};
use api::destination::DestinationReason;
use base::{Origin, PackedEvent, Position};
use fan_out::{Feed, Publisher, RECEIVER_NAME, Rules};
use journal::facts::ForwardProblem;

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

    fn note_sent(&self, copy: &PackedEvent) {
        let (metrics, now) = (&self.shared.metrics, self.shared.gateway.clock.now());
        let series = self.link.series(metrics);
        metrics.count_attempt(series, true, Duration::ZERO);
        if copy.origin == Origin::Request {
            series
                .delivery_seconds
                .observe(now.since(copy.accepted_at).as_secs_f64());
        }
        if self.keeps_attempts() {
            let mut line = self.begin_line(copy, 1);
            line.sent = true;
            self.record(Some(&line));
        }
    }

    fn store_dead_letter<'a>(
        &'a self,
        position: Position,
        copy: &'a PackedEvent,
        why: &'a str,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let (gateway, id) = (&self.shared.gateway, &self.link.id);
            let letter = problem(DestinationReason::ExpressionErrors, why);
            if gateway
                .queues
                .give_up(id, position, to_letter(&letter))
                .await
                == Ok(true)
            {
                let mut line = self.begin_line(copy, 1);
                (line.gave_up, line.error) = (true, Some(letter.message.clone()));
                self.record(Some(&*line).filter(|_| self.keeps_attempts()));
                self.report_dead_letter(&letter, Some(&line));
                return true;
            }
            let stays = self.has(position);
            if stays {
                let message =
                    format!("events stay queued, since their dead letters find no room: {why}");
                let stuck = problem(DestinationReason::ExpressionErrors, &message);
                gateway.ingestors.record_forward_problem(id, stuck);
            }
            !stays
        })
    }
}
