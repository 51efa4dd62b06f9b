//! Says which subscribers are ready and which are behind: to each team about itself, and to the owner about all.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use prometheus::{GaugeVec, Opts, Registry};

use crate::{
    FanOut, Name, Subscriptions,
    teams::{Sharing, Team, Teams},
};
use api::{
    condition::Reason,
    destination::DestinationReason,
    ingestor::{
        FORWARD_MESSAGE,
        forward_reasons::EVENTS_DROPPED,
        subscription_reasons::{NOT_SHARED, SUBSCRIBER_BEHIND},
    },
};
use base::QueueId;
use decide::text::clip;
use journal::{
    AppendError,
    facts::{ForwardProblem, SubscriptionReport},
};
use ops::metrics::Registrar;

/// Shortest time between two reports.
const PAUSE: Duration = Duration::from_millis(100);

/// Wait of a team's next event from which it is shown as behind. A burst alone makes teams wait for a moment.
const SHOWN_AFTER: Duration = Duration::from_secs(10);

const DROP_SHOWN_FOR: Duration = Duration::from_mins(10);

/// Number of the teams that are furthest behind which the publisher's status names, and which have a series.
const NAMED_IN_STATUS: usize = 5;
const NAMED_IN_METRICS: usize = 100;

pub(crate) fn register_gauge(registry: &Registry) -> prometheus::Result<GaugeVec> {
    let help =
        "How long the next event of a subscriber that is behind has waited at its publisher.";
    let labels = ["namespace", "destination", "subscriber"];
    Registrar(registry).put(GaugeVec::new(
        Opts::new("subscriber_behind_seconds", help),
        &labels,
    )?)
}

pub(crate) struct Reporter<'a> {
    fan_out: &'a FanOut,
    destination: Name,
    reported_at: Option<Instant>,
    /// True if a report was left out since the last one.
    is_overdue: bool,
    dropped_by_queue: BTreeMap<QueueId, u64>,
    /// The subscribers that have a series.
    measured: BTreeSet<String>,
    journal_failure: Option<String>,
}

fn problem(reason: &str, message: &str) -> ForwardProblem {
    ForwardProblem {
        reason: reason.to_owned(),
        message: clip(message, FORWARD_MESSAGE),
    }
}

impl<'a> Reporter<'a> {
    pub(crate) const fn new(fan_out: &'a FanOut, destination: Name) -> Self {
        Self {
            fan_out,
            destination,
            reported_at: None,
            is_overdue: false,
            dropped_by_queue: BTreeMap::new(),
            measured: BTreeSet::new(),
            journal_failure: None,
        }
    }

    pub(crate) fn note_failure(&mut self, failure: Option<String>) {
        self.journal_failure = failure;
    }

    pub(crate) fn is_due(&mut self, now: Instant) -> bool {
        self.is_overdue = self.reported_at.is_some_and(|at| now < at + PAUSE);
        !self.is_overdue
    }

    pub(crate) fn due_at(&self) -> Option<Instant> {
        self.reported_at
            .filter(|_| self.is_overdue)
            .map(|at| at + PAUSE)
    }

    pub(crate) fn report(
        &mut self,
        teams: &mut Teams,
        listed: &Subscriptions,
        sharing: Sharing<'_>,
        now: Instant,
    ) {
        self.reported_at = Some(now);
        self.note_drops(teams, now);
        let lags = teams
            .0
            .iter()
            .filter_map(|(name, team)| Some((name, self.lag_of(team)?)));
        let lags: BTreeMap<_, _> = lags.filter(|(_, lag)| *lag >= SHOWN_AFTER).collect();
        let is_fed = !listed.publishers.is_empty() && !matches!(sharing, Sharing::Off);
        let reports = listed.subscribers.iter().map(|(name, subscriber)| {
            let team = teams.0.get(name).filter(|_| is_fed);
            let takes_events = |team: &Team| {
                team.namespace.is_some() && self.fan_out.host.inlet(&subscriber.uid).is_some()
            };
            let reason = match team {
                None => NOT_SHARED,
                Some(team) if takes_events(team) => Reason::AsExpected.as_str(),
                Some(_) => Reason::Pending.as_str(),
            };
            let mut report = SubscriptionReport::default();
            report.reason = Some(reason.to_owned());
            // A team that may not be admitted must not learn that events exist.
            let admitted = team.filter(|it| it.progress.namespace_uid.is_some());
            report.problem =
                admitted.and_then(|it| problem_of_team(it, lags.contains_key(name), now));
            (subscriber.uid.clone(), report)
        });
        self.fan_out
            .host
            .report(&self.destination, reports.collect());
        let mut lags: Vec<_> = lags.into_iter().collect();
        lags.sort_by_key(|(_, lag)| Reverse(*lag));
        let problem = self.problem_of_publisher(teams, &lags);
        self.fan_out.board.set_problem(&self.destination, problem);
        self.measure(&lags);
    }

    fn note_drops(&mut self, teams: &mut Teams, now: Instant) {
        let Name { namespace, name } = &self.destination;
        let counts = self
            .fan_out
            .log
            .queues_for(namespace, name)
            .into_iter()
            .collect();
        let earlier = std::mem::replace(&mut self.dropped_by_queue, counts);
        if earlier
            .iter()
            .any(|(queue, count)| self.dropped_by_queue.get(queue) > Some(count))
        {
            let behind = teams
                .0
                .values_mut()
                .filter(|it| it.progress.cursors.is_some());
            behind.for_each(|team| team.dropped_at = Some(now));
        }
    }

    fn lag_of(&self, team: &Team) -> Option<Duration> {
        let (Name { namespace, name }, cursors) =
            (&self.destination, team.progress.cursors.as_ref()?);
        // Only resent events wait, whose own times say nothing.
        let first = self.fan_out.log.first_new_after(namespace, name, cursors);
        Some(first.map_or(SHOWN_AFTER, |at| self.fan_out.clock.now().since(at)))
    }

    fn problem_of_publisher(
        &self,
        teams: &Teams,
        lags: &[(&Name, Duration)],
    ) -> Option<ForwardProblem> {
        if let Some(error) = &self.journal_failure {
            let message = format!("events for subscribers wait: {error}");
            return Some(problem(DestinationReason::JournalFails.as_str(), &message));
        }
        let describe = |(name, _): &(&Name, Duration)| match teams.0.get(*name) {
            Some(team) if team.uid.is_none() => format!("{name} (deleted or disabled)"),
            Some(_) | None => name.to_string(),
        };
        let mut names: Vec<_> = lags.iter().take(NAMED_IN_STATUS).map(describe).collect();
        names.sort();
        if let more @ 1.. = lags.len().saturating_sub(NAMED_IN_STATUS) {
            names.push(format!("and {more} more"));
        }
        let message = format!(
            "events wait for subscribers that are behind: {}. Other teams get theirs, but senders get 429 once this Ingestor's share of the journal is full",
            names.join(", ")
        );
        (!lags.is_empty()).then(|| problem(SUBSCRIBER_BEHIND, &message))
    }

    fn measure(&mut self, lags: &[(&Name, Duration)]) {
        let (gauge, Name { namespace, name }) = (&self.fan_out.behind_seconds, &self.destination);
        let earlier = std::mem::take(&mut self.measured);
        for (team, lag) in lags.iter().take(NAMED_IN_METRICS) {
            let team = team.to_string();
            gauge
                .with_label_values(&[namespace, name, &team])
                .set(lag.as_secs_f64());
            self.measured.insert(team);
        }
        for team in earlier.difference(&self.measured) {
            // The only error is that the series doesn't exist.
            gauge.remove_label_values(&[namespace, name, team]).ok();
        }
    }
}

impl Drop for Reporter<'_> {
    fn drop(&mut self) {
        self.measure(&[]);
    }
}

/// It says nothing about other teams, nor about the owner's `when`.
fn problem_of_team(team: &Team, is_behind: bool, now: Instant) -> Option<ForwardProblem> {
    let cause = match &team.refusal {
        Some((AppendError::ShareFull, _)) => {
            "this namespace's subscribers have used up their room in a gateway's journal. Mend or resume their Destinations that have a backlog".to_owned()
        }
        Some((error, _)) => error.to_string(),
        None if team.uid.is_none() => "this Ingestor is disabled. They wait for an hour".to_owned(),
        None => "it is still catching up".to_owned(),
    };
    if team.dropped_at.is_some_and(|at| now < at + DROP_SHOWN_FOR) {
        let message = "the publisher has dropped or discarded events while this subscriber was behind: ask its owner for a resend";
        return Some(problem(EVENTS_DROPPED, message));
    }
    let message = format!("events wait at the publisher, and follow in order, because {cause}");
    is_behind.then(|| problem(SUBSCRIBER_BEHIND, &message))
}
