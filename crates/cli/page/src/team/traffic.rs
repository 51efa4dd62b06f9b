//! Samples the gateway's counters, and does the work of the route `traffic`.

use std::{collections::HashMap, time::Duration};

use axum::extract::Query;
use serde::Deserialize;

use super::{
    TeamServer, bad_request,
    route::{Call, Done},
};
use crate::traffic::{Range, Sample};
use base::IngestorUid;
use ops::admin_port::ErrorResponse;

const SAMPLE_EVERY: Duration = Duration::from_secs(10);

/// Age from which a request takes a sample first, so that the page shows an event at once.
const FRESH_FOR: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
struct TrafficQuery {
    #[serde(default)]
    range: Range,
}

impl TeamServer {
    /// Samples the counters, and closes the taps that nobody reads.
    pub(super) async fn sample_forever(&self) -> ! {
        loop {
            tokio::time::sleep(SAMPLE_EVERY).await;
            self.sample();
            self.parts.taps.close_unread(self.parts.clock.now());
        }
    }

    pub(super) fn sample(&self) {
        let (mut traffic, now) = (self.traffic.lock(), self.parts.clock.now());
        let sampled_at = traffic.sampled_at().filter(|at| *at <= now);
        if sampled_at.is_none_or(|at| now.since(at) >= FRESH_FOR) {
            let owner_of = |id: &IngestorUid| self.parts.dead_letters.owner_of(id);
            traffic.add(self.read_counters(), owner_of, now);
        }
    }

    fn read_counters(&self) -> Vec<(IngestorUid, Sample)> {
        let events = &self.parts.dead_letters;
        let queues = events.journal.forward_queues();
        let letters = queues.letter_counts().into_iter();
        let letters: HashMap<_, _> = letters.map(|(id, it)| (id, it.unreplayed)).collect();
        let failures = self.parts.failed_attempts.take();
        let of_ingestors = events.journal.tallies().into_iter().map(|(id, tally)| {
            let refusals = events.facts.facts(&id).unwrap_or_default().refused_requests;
            let refused = refusals.iter().map(|it| it.count).sum();
            let totals = [tally.requests, refused, tally.observed, tally.dead_lettered];
            (id, totals, tally.backlog)
        });
        let of_queues = queues.tallies().into_iter();
        let of_queues = of_queues
            .filter(|(id, _)| id.history_owner().is_none())
            .map(|(id, tally)| (id, [0, 0, tally.observed, 0], tally.backlog));
        let to_sample = |(id, totals, waiting)| {
            let sample = Sample {
                totals,
                new_failures: failures.get(&id).copied().unwrap_or_default(),
                waiting,
                dead_letters: letters.get(&id).copied().unwrap_or_default(),
            };
            (id, sample)
        };
        of_ingestors.chain(of_queues).map(to_sample).collect()
    }
}

impl Call {
    pub(super) fn traffic(&self, server: &TeamServer) -> Result<Done, ErrorResponse> {
        let query = Query::try_from_uri(&self.uri);
        let Query(TrafficQuery { range }) =
            query.map_err(|error| bad_request(error.body_text()))?;
        server.sample();
        let (traffic, now) = (server.traffic.lock(), server.parts.clock.now());
        let answer = traffic.answer(|owner| self.scope.includes(owner), range, now);
        drop(traffic);
        Done::new(&answer, 0)
    }
}
