//! Says which subscribers are ready and which are behind: to each team about itself, and to the owner about all.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use prometheus::{GaugeVec, Opts, Registry};

use crate::{
    FanOut, Feed, Name, SubscriberState, Subscriptions,
    batch::first_in,
    lanes::{Lane, LaneState, Lanes},
    teams::{Admission, Sharing, Team, TeamPresence, Teams},
};
use api::{
    condition::Reason,
    destination::DestinationReason,
    ingestor::{
        FORWARD_MESSAGE,
        forward_reasons::EVENTS_DROPPED,
        subscription_reasons::{EVENTS_WITHHELD, NOT_SHARED, PUBLISHER_STOPPED, SUBSCRIBER_BEHIND},
    },
};
use base::QueueId;
use decide::text::clip;
use delivery::lanes::ORDER_BROKEN;
use journal::AppendError;
use ops::{escaped::is_terminal_control, metrics::Registrar};
use reports::facts::{ForwardProblem, SubscriptionReport};

/// Shortest time between two reports.
const PAUSE: Duration = Duration::from_millis(100);

/// Wait of a team's next event from which it is shown as behind. A burst alone makes teams wait for a moment.
const SHOWN_AFTER: Duration = Duration::from_secs(10);

const MISHAP_SHOWN_FOR: Duration = Duration::from_mins(10);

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
    /// The teams that lacked events at the last report.
    lacking: BTreeSet<Arc<str>>,
    stopped_since: Option<Instant>,
    pub(crate) journal_failure: Option<String>,
    /// The last failure of the owner's `when`.
    pub(crate) when_failure: Option<String>,
}

/// The subject of a report, beside the teams.
pub(crate) struct Situation<'a> {
    pub(crate) listed: &'a Subscriptions,
    pub(crate) sharing: Sharing<'a>,
    pub(crate) open_feeds: &'a [(QueueId, Feed)],
    pub(crate) lanes: &'a Lanes,
}

/// A team whose events have stayed at the publisher for long enough to be shown.
#[derive(Default)]
struct Arrears<'a> {
    lag: Duration,
    /// `None`: all are given up.
    awaited: Option<&'a LaneState>,
}

/// Returns the first names, sorted, and the number of the others.
pub(crate) fn enumerate(mut names: Vec<String>) -> String {
    let others = names.len().saturating_sub(NAMED_IN_STATUS);
    names.truncate(NAMED_IN_STATUS);
    names.sort();
    names.extend((others > 0).then(|| format!("and {others} more")));
    names.join(", ")
}

pub(crate) fn problem(reason: &str, message: &str) -> ForwardProblem {
    ForwardProblem {
        reason: reason.to_owned(),
        message: clip(&message.replace(is_terminal_control, " "), FORWARD_MESSAGE),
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
            lacking: BTreeSet::new(),
            stopped_since: None,
            journal_failure: None,
            when_failure: None,
        }
    }

    /// Notes drops whose teams are known, so that no other team is told of them.
    pub(crate) fn note_own_drops(&mut self, queue: &QueueId, count: usize) {
        if let Some(dropped) = self.dropped_by_queue.get_mut(queue) {
            *dropped += count as u64;
        }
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

    pub(crate) fn report(&mut self, teams: &mut Teams, situation: &Situation<'_>, now: Instant) {
        let Situation {
            listed,
            sharing,
            lanes,
            ..
        } = situation;
        let host = &self.fan_out.host;
        self.reported_at = Some(now);
        self.note_drops(teams, lanes, now);
        self.forget_retried_letters(teams);
        let is_stopped = self.is_stopped(situation, now);
        let arrears = self.arrears(lanes);

        let is_fed = !listed.publishers.is_empty() && !matches!(sharing, Sharing::Off);
        let reports = listed.subscribers.iter().map(|(name, subscriber)| {
            let is_candidate = is_fed && subscriber.state != SubscriberState::Surplus;
            let team = teams
                .0
                .get(name)
                .filter(|it| is_candidate && it.admission != Admission::Denied);
            let takes_events = |team: &Team| {
                team.admission == Admission::Admitted && host.inlet(&subscriber.uid).is_some()
            };
            let reason = match team {
                None => NOT_SHARED,
                Some(team) if takes_events(team) => Reason::AsExpected.as_str(),
                Some(_) => Reason::Pending.as_str(),
            };
            // A team that may not be admitted must not learn that events exist.
            let admitted = team.filter(|it| it.saved.namespace_uid.is_some() && !it.saved.is_gone);
            let report = SubscriptionReport {
                reason: Some(reason.to_owned()),
                problem: admitted
                    .and_then(|it| problem_of_team(it, arrears.get(name), is_stopped, now)),
            };
            (subscriber.uid.clone(), report)
        });
        host.report(&self.destination, reports.collect());

        let mut arrears = Vec::from_iter(arrears);
        arrears.sort_by_key(|(_, it)| Reverse(it.lag));
        if !lanes.0.keys().any(|it| matches!(it, Lane::GivenUp(_))) {
            self.when_failure = None;
        }
        let problem = self.problem_of_publisher(teams, &arrears);
        self.fan_out.board.set_problem(&self.destination, problem);
        self.measure(&arrears);
    }

    /// Tells the teams that lacked events of those that `DropOldest` or a command has taken.
    fn note_drops(&mut self, teams: &mut Teams, lanes: &Lanes, now: Instant) {
        let Name { namespace, name } = &self.destination;
        let counts = self
            .fan_out
            .log
            .queues_for(namespace, name)
            .into_iter()
            .collect();
        let earlier = std::mem::replace(&mut self.dropped_by_queue, counts);
        let lacking = lanes.0.keys().filter_map(Lane::team).cloned().collect();
        // A lane ends with its last event.
        let had_lacked = std::mem::replace(&mut self.lacking, lacking);
        if earlier
            .iter()
            .any(|(queue, count)| self.dropped_by_queue.get(queue) > Some(count))
        {
            for title in had_lacked.union(&self.lacking) {
                if let Some(team) = teams.0.get_mut(&Name::parse(title)) {
                    team.dropped_at = Some(now);
                }
            }
        }
    }

    fn forget_retried_letters(&self, teams: &mut Teams) {
        let has_letters = || {
            let mut counts = self.fan_out.queues.letter_counts().into_iter();
            counts
                .any(|(queue, it)| it.unreplayed > 0 && self.dropped_by_queue.contains_key(&queue))
        };
        if teams.0.values().any(|it| it.saved.has_letters) && !has_letters() {
            for team in teams.0.values_mut() {
                team.saved.has_letters = false;
            }
        }
    }

    /// Returns whether no publisher has accepted and passed on events for a while.
    fn is_stopped(&mut self, situation: &Situation<'_>, now: Instant) -> bool {
        let mut open = situation.open_feeds.iter();
        let works = self.journal_failure.is_none()
            && open.any(|(queue, _)| self.fan_out.host.is_accepting(queue));
        self.stopped_since = (!works).then(|| self.stopped_since.unwrap_or(now));
        self.stopped_since
            .is_some_and(|since| now >= since + SHOWN_AFTER)
    }

    fn arrears<'l>(&self, lanes: &'l Lanes) -> BTreeMap<Name, Arrears<'l>> {
        let mut all = BTreeMap::<_, Arrears<'l>>::new();
        for (lane, state) in &lanes.0 {
            if let Some(team) = lane.team()
                && let Some(lag) = self.lag_of(state).filter(|it| *it >= SHOWN_AFTER)
            {
                let arrears = all.entry(Name::parse(team)).or_default();
                arrears.lag = arrears.lag.max(lag);
                if matches!(lane, Lane::Owed(_)) || state.refusal.is_some() {
                    arrears.awaited.get_or_insert(state);
                }
            }
        }
        all
    }

    fn lag_of(&self, lane: &LaneState) -> Option<Duration> {
        let journal = &*self.fan_out.queues;
        let spans = lane.spans.0.iter();
        let (oldest, _) = spans
            .filter_map(|(queue, span)| first_in(journal, queue, span))
            .min_by_key(|(at, _)| *at)?;
        Some(self.fan_out.clock.now().since(oldest))
    }

    fn problem_of_publisher(
        &self,
        teams: &Teams,
        arrears: &[(Name, Arrears<'_>)],
    ) -> Option<ForwardProblem> {
        if let Some(error) = &self.journal_failure {
            let message = format!("events for subscribers wait: {error}");
            return Some(problem(DestinationReason::JournalFails.as_str(), &message));
        }
        let describe = |(name, arrears): &(Name, Arrears<'_>)| match teams.0.get(name) {
            _ if arrears.awaited.is_none() => format!("{name} (given up)"),
            Some(team) if team.uid.is_none() => format!("{name} (deleted or disabled)"),
            Some(team) if team.admission == Admission::Denied => {
                format!("{name} (no longer admitted)")
            }
            Some(team) if team.presence == TeamPresence::Unknown => {
                format!("{name} (its Namespace isn't read)")
            }
            Some(_) | None => name.to_string(),
        };
        let names = enumerate(arrears.iter().map(describe).collect());
        let failure = self
            .when_failure
            .as_ref()
            .map(|it| format!(". {it}"))
            .unwrap_or_default();
        let message = format!(
            "events wait for subscribers that are behind: {names}. When this Ingestor's share of the journal fills, teams that are away or given up can lose events, and otherwise senders get 429{failure}"
        );
        (!arrears.is_empty()).then(|| problem(SUBSCRIBER_BEHIND, &message))
    }

    fn measure(&mut self, arrears: &[(Name, Arrears<'_>)]) {
        let (gauge, Name { namespace, name }) = (&self.fan_out.behind_seconds, &self.destination);
        let earlier = std::mem::take(&mut self.measured);
        for (team, Arrears { lag, .. }) in arrears.iter().take(NAMED_IN_METRICS) {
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
fn problem_of_team(
    team: &Team,
    arrears: Option<&Arrears<'_>>,
    is_stopped: bool,
    now: Instant,
) -> Option<ForwardProblem> {
    let is_recent = |at: Option<Instant>| at.is_some_and(|at| now < at + MISHAP_SHOWN_FOR);
    if is_recent(team.dropped_at) {
        let message = "the publisher has dropped or discarded events while this subscriber lacked some: ask its owner to run `zen-fabric resend --subscriber`";
        return Some(problem(EVENTS_DROPPED, message));
    }
    let cause = arrears.and_then(|it| match &it.awaited?.refusal {
_ if team.uid.is_none() => Some("this Ingestor is disabled. They wait for up to an hour".to_owned()),
Some((AppendError::ShareFull, _)) => Some("this namespace's subscribers have used up their room in a gateway's journal. Mend or resume their Destinations that have a backlog, and retry or cancel their dead letters".to_owned()),
Some((error, _)) => Some(error.to_string()),
None => (!is_stopped).then(|| "it is still catching up".to_owned()),
});
    if let Some(cause) = cause {
        let message = format!("events wait at the publisher, and follow in order, because {cause}");
        return Some(problem(SUBSCRIBER_BEHIND, &message));
    }
    if is_stopped {
        let message = "the publisher accepts no events, or passes none on: ask its owner to run `zen-fabric check`";
        return Some(problem(PUBLISHER_STOPPED, message));
    }
    if arrears.is_some() || team.saved.has_letters {
        let message = "the publisher has given up events for this subscriber: ask its owner, whose `zen-fabric describe event` says why, and whose `retry` sends them";
        return Some(problem(EVENTS_WITHHELD, message));
    }
    let message = "events that the publisher had given up have arrived, so later ones may have overtaken them";
    is_recent(team.order_broken_at).then(|| problem(ORDER_BROKEN, message))
}
