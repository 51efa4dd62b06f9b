//! Keeps where a queue's events go, and decides when its Destination is read again. It does no I/O.

use std::{sync::Arc, time::Duration};

use crate::{
    forward::{
        EntryState,
        health::problem,
        limiter::Limiter,
        no_receiver::{NoReceiver, NoReceiverCause},
        receiver::Receiver,
        window::SharedWindow,
    },
    target::RELOAD_EVERY,
};
use api::destination::DestinationReason;
use reports::facts::ForwardProblem;

/// Shortest wait before an unusable Destination is read again. It is often created a moment after its Ingestor.
const FIRST_REREAD: Duration = Duration::from_millis(500);

/// Interval at which a queue without events looks up its Destination, if no watch reports a change.
const IDLE_RELOAD_EVERY: Duration = Duration::from_mins(5);

/// Time for which reads must be refused until the right counts as revoked, as for the keys of endpoints.
const REVOKED_AFTER: Duration = Duration::from_mins(1);

/// Time for which the Destination must be gone, and its Ingestor not name it, until events are given up. Somebody has
/// removed the entry on purpose, and applying files anew takes less.
const GONE_AFTER: Duration = Duration::from_secs(5);

/// Time until events are given up if the Ingestor is gone too, as after a prune by Argo CD or Flux.
const PRUNED_GONE_AFTER: Duration = Duration::from_hours(1);

#[derive(Clone, Default)]
pub(super) enum Route {
    #[default]
    Unread,
    Open(Receiver),
    /// Events wait, and none has failed.
    Held(ForwardProblem),
    /// Events become dead letters.
    Gone(ForwardProblem),
}

/// A queue's route, and its age. Times are measured from the start of the queue's task.
#[derive(Default)]
pub(super) struct RouteCache {
    pub(super) route: Route,
    /// Time since which the queue has no receiver.
    pub(super) closed_since: Option<Duration>,
    forbidden_since: Option<Duration>,
    /// Time since which both the Destination and its entry are missing.
    gone_since: Option<Duration>,
    read_at: Duration,
    /// Versions of the objects from which the last receiver was made.
    pub(super) versions: Vec<String>,
    /// Generation of the Destination at the last reading.
    pub(super) destination_generation: Option<i64>,
    /// True if the last reading has failed for a cause that no watch may report, such as a broker that is down.
    is_unusable: bool,
}

impl RouteCache {
    /// Returns the limiter of an open route whose Destination has `rateLimit`.
    pub(super) fn limiter(&self) -> Option<&Arc<Limiter>> {
        match &self.route {
            Route::Open(receiver) => receiver.limiter(),
            Route::Unread | Route::Held(_) | Route::Gone(_) => None,
        }
    }

    /// Returns the window of an open route to an HTTP service.
    pub(super) fn window(&self) -> Option<&Arc<SharedWindow>> {
        match &self.route {
            Route::Open(Receiver::Http(http)) => Some(&http.window),
            Route::Open(_) | Route::Unread | Route::Held(_) | Route::Gone(_) => None,
        }
    }

    /// Returns when the Destination is to be read again.
    pub(super) fn reload_at(&self, is_idle: bool) -> Duration {
        let longest = if is_idle && !self.is_unusable {
            IDLE_RELOAD_EVERY
        } else {
            RELOAD_EVERY
        };
        let interval = match (&self.route, self.closed_since) {
            (Route::Unread, _) => Duration::ZERO,
            // Waiting as long as it has been closed doubles the wait.
            (_, Some(since)) => self
                .read_at
                .saturating_sub(since)
                .clamp(FIRST_REREAD, longest),
            (_, None) => longest,
        };
        self.read_at + interval
    }

    /// Returns whether events must wait for the next reading. A busy queue goes on while it reads.
    pub(super) fn is_stale(&self, now: Duration, is_busy: bool) -> bool {
        !is_busy && now > self.read_at + RELOAD_EVERY
    }

    /// Takes the result of a reading.
    pub(super) fn update(
        &mut self,
        read: Result<Receiver, NoReceiver>,
        entry: EntryState,
        now: Duration,
    ) {
        self.read_at = now;
        let cause = read.as_ref().err().map(|error| error.cause);
        let is_forbidden = cause == Some(NoReceiverCause::Forbidden);
        self.forbidden_since = is_forbidden.then(|| self.forbidden_since.unwrap_or(now));
        self.is_unusable = cause == Some(NoReceiverCause::Unusable);
        let gone_after = match entry {
            EntryState::Present => None,
            EntryState::Removed => Some(GONE_AFTER),
            EntryState::IngestorDeleted => Some(PRUNED_GONE_AFTER),
        };
        let is_gone = gone_after.is_some() && cause == Some(NoReceiverCause::DestinationMissing);
        self.gone_since = is_gone.then(|| self.gone_since.unwrap_or(now));
        let error = match read {
            Ok(receiver) => {
                (self.route, self.closed_since) = (Route::Open(receiver), None);
                return;
            }
            Err(error) => error,
        };
        let has_lasted =
            |since: Option<Duration>, time| since.is_some_and(|since| now >= since + time);
        let is_open = matches!(self.route, Route::Open(_));
        self.route = match error.cause {
            NoReceiverCause::ApiServerFails if is_open => return,
            NoReceiverCause::Forbidden
                if is_open && !has_lasted(self.forbidden_since, REVOKED_AFTER) =>
            {
                return;
            }
            NoReceiverCause::NamespaceReplaced => Route::Gone(error.problem),
            NoReceiverCause::DestinationMissing
                if gone_after.is_some_and(|time| has_lasted(self.gone_since, time)) =>
            {
                let message = "the Destination and its entry in the Ingestor were both removed while the event waited";
                Route::Gone(problem(DestinationReason::DestinationGone, message))
            }
            NoReceiverCause::ApiServerFails
            | NoReceiverCause::Forbidden
            | NoReceiverCause::SecretForbidden
            | NoReceiverCause::DestinationMissing
            | NoReceiverCause::Unusable => Route::Held(error.problem),
        };
        self.closed_since.get_or_insert(now);
    }

    /// Stops sending until the next reading, because a request couldn't be made.
    pub(super) fn hold(&mut self, problem: ForwardProblem) {
        self.route = Route::Held(problem);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forward::http::HttpReceiver;

    fn open() -> RouteCache {
        let receiver = HttpReceiver::for_test();
        let mut cache = RouteCache::default();
        cache.update(
            Ok(Receiver::Http(Arc::new(receiver))),
            EntryState::Present,
            Duration::ZERO,
        );
        cache
    }

    /// Returns the route's state after each of these seconds, at which a reading fails.
    fn after_failures(
        cause: NoReceiverCause,
        entry: EntryState,
        seconds: &[u64],
    ) -> Vec<&'static str> {
        let mut cache = open();
        let fail = |second: &u64| {
            let problem = problem(DestinationReason::ReadFailed, "");
            cache.update(
                Err(NoReceiver { cause, problem }),
                entry,
                Duration::from_secs(*second),
            );
            match cache.route {
                Route::Unread => "unread",
                Route::Open(_) => "open",
                Route::Held(_) => "held",
                Route::Gone(_) => "gone",
            }
        };
        seconds.iter().map(fail).collect()
    }

    #[test]
    fn only_a_lasting_answer_of_the_api_server_ends_a_route() {
        use EntryState::*;
        use NoReceiverCause::*;
        for (cause, entry, routes) in [
            (ApiServerFails, Removed, "open open open open open"),
            (Forbidden, Removed, "open open held held held"),
            (SecretForbidden, Present, "held held held held held"),
            (Unusable, Removed, "held held held held held"),
            (DestinationMissing, Present, "held held held held held"),
            (DestinationMissing, Removed, "held gone gone gone gone"),
            (
                DestinationMissing,
                IngestorDeleted,
                "held held held held gone",
            ),
            (NamespaceReplaced, Present, "gone gone gone gone gone"),
        ] {
            let seconds = [10, 20, 70, 3_609, 3_610];
            assert_eq!(after_failures(cause, entry, &seconds).join(" "), routes);
        }
    }

    #[test]
    fn an_earlier_problem_does_not_shorten_the_grace_of_a_removed_destination() {
        let mut cache = open();
        for (cause, second) in [
            (NoReceiverCause::Unusable, 10),
            (NoReceiverCause::DestinationMissing, 60),
        ] {
            let problem = problem(DestinationReason::ReadFailed, "");
            let now = Duration::from_secs(second);
            cache.update(Err(NoReceiver { cause, problem }), EntryState::Removed, now);
        }
        assert!(matches!(cache.route, Route::Held(_)));
    }

    #[test]
    fn an_idle_queue_reads_its_destination_before_it_sends() {
        let cache = open();
        assert_eq!(cache.reload_at(false), RELOAD_EVERY);
        assert_eq!(cache.reload_at(true), IDLE_RELOAD_EVERY);
        assert!(cache.is_stale(2 * RELOAD_EVERY, false));
        assert!(!cache.is_stale(2 * RELOAD_EVERY, true));
        assert!(!cache.is_stale(RELOAD_EVERY, false));
    }
}
