//! Decides when people are told that deliveries to a Destination fail, and that this is over. It does no I/O.
//!
//! ```text
//!  behind ──▶ Pending ──failingAfter──▶ Opening ──notice──▶ Open ──healthy for failingAfter──▶ Ending ──notice──▶ gone
//!  dead letter ────────────────────────────▲
//! ```
//!
//! An entry is behind while nothing reaches its receiver, or while its oldest event waits.
//!
//! A notice follows only from a stored phase, and writes of the status are fenced. So a former owner decides nothing,
//! and a core that dies after a notice leaves an incident that the next one ends.

mod notices;

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;

pub(crate) use self::notices::notifications;
use super::{silence::overdue_at, to_timestamp};
use api::{
    Ingestor, IngestorStatus,
    condition::Reason,
    destination::DestinationReason,
    duration,
    ingestor::{
        DESTINATIONS_IN_STATUS, ForwardStatus, Incident, IncidentPhase,
        forward_reasons::DESTINATION_BEHIND,
    },
};
use base::{LogId, Millis};
use reports::facts::{ForwardState, IngestorState};

/// Time between two looks at an Ingestor with an incident: a twelfth of the shortest `failingAfter`.
const RECHECK_AFTER: Duration = Duration::from_secs(5);

/// Reason of an incident whose dead letters' own reason isn't known.
const DEAD_LETTERS: &str = Reason::DeadLetters.as_str();

/// What this core knows beside the statuses.
#[derive(Debug)]
pub(crate) struct Evidence<'a> {
    pub(crate) facts: Option<&'a IngestorState>,
    /// The attached journals, each with whether it answers.
    pub(crate) journals: Vec<(LogId, bool)>,
    /// False if a gateway may have events that this core hasn't heard of.
    pub(crate) is_complete: bool,
    /// False while notifications wait, as at the limit of Observations.
    pub(crate) can_notify: bool,
    pub(crate) now: Millis,
}

/// Sets `status.incidents`. Returns how soon to look again, since time alone opens and ends them.
pub(crate) fn update(
    ingestor: &Ingestor,
    status: &mut IngestorStatus,
    evidence: &Evidence<'_>,
) -> Option<Duration> {
    let stored = stored(ingestor);
    let next = |name: &str, incident: Option<&Incident>| {
        Entry::of(name, ingestor, status, evidence).next(incident)
    };
    let continued = stored.iter().filter_map(|it| next(&it.name, Some(it)));
    let entries = ingestor.spec.output.destinations.iter();
    let others = entries.filter(|entry| stored.iter().all(|it| it.name != entry.name));
    let all = continued.chain(others.filter_map(|entry| next(&entry.name, None)));
    let incidents: Vec<_> = all.take(DESTINATIONS_IN_STATUS).collect();
    status.incidents = incidents;
    (!status.incidents.is_empty()).then_some(RECHECK_AFTER)
}

pub(super) fn stored(ingestor: &Ingestor) -> &[Incident] {
    let status = ingestor.status.as_ref();
    status.map_or(&[][..], |status| status.incidents.as_slice())
}

/// Returns whether a status has an incident whose end has to be reported.
pub(crate) fn has_open(status: &IngestorStatus) -> bool {
    opened(status).next().is_some()
}

/// Returns whether no notice becomes due or is created between two statuses.
pub(super) fn have_same_phases(before: &IngestorStatus, after: &IngestorStatus) -> bool {
    opened(before).eq(opened(after))
}

fn opened(status: &IngestorStatus) -> impl Iterator<Item = (&str, IncidentPhase)> {
    let all = status
        .incidents
        .iter()
        .map(|it| (it.name.as_str(), it.phase));
    all.filter(|(_, phase)| *phase != IncidentPhase::Pending)
}

/// All that is known of the deliveries to one Destination.
struct Entry<'a> {
    name: &'a str,
    /// `None`: the field or the entry isn't in the spec.
    failing_after: Option<Duration>,
    stored: ForwardStatus,
    current: ForwardStatus,
    report: Option<&'a ForwardState>,
    has_absent_journal: bool,
    evidence: &'a Evidence<'a>,
}

fn is_rate_limited(entry: &ForwardStatus) -> bool {
    entry.reason.as_deref() == Some(DestinationReason::RateLimited.as_str())
}

impl<'a> Entry<'a> {
    fn of(
        name: &'a str,
        ingestor: &Ingestor,
        status: &IngestorStatus,
        evidence: &'a Evidence<'a>,
    ) -> Self {
        let find = |status: &IngestorStatus| {
            let mut entries = status.destinations.iter();
            entries.find(|it| it.name == name).cloned()
        };
        let spec = &ingestor.spec;
        let is_named = spec.output.destinations.iter().any(|it| it.name == name);
        let failing_after = spec.failing_after.as_deref().filter(|_| is_named);
        let mut reports = evidence.facts.into_iter().flat_map(|it| &it.destinations);
        Self {
            name,
            failing_after: failing_after.and_then(|text| duration::parse(text).ok()),
            stored: ingestor.status.as_ref().and_then(find).unwrap_or_default(),
            current: find(status).unwrap_or_default(),
            report: reports.find(|it| it.name == name),
            has_absent_journal: has_absent_journal(name, status, &evidence.journals),
            evidence,
        }
    }

    /// Returns the incident that follows the `stored` one.
    fn next(&self, stored: Option<&Incident>) -> Option<Incident> {
        let Some(incident) = stored.filter(|it| it.phase != IncidentPhase::Pending) else {
            return self.begin(stored, self.new_dead_letters());
        };
        let mut incident = incident.clone();
        if incident.phase == IncidentPhase::Open {
            self.end_if_over(&mut incident);
        } else if self.evidence.can_notify {
            if incident.phase == IncidentPhase::Ending {
                let before = (incident.dead_lettered, incident.healthy_since.as_deref());
                return self.begin(None, self.dead_letters_since(before));
            }
            incident.phase = IncidentPhase::Open;
        }
        Some(incident)
    }

    /// Returns the incident of an entry that has no open one.
    fn begin(&self, pending: Option<&Incident>, dead_letters: i64) -> Option<Incident> {
        self.failing_after?;
        let earlier = pending.and_then(|it| it.behind_since.clone());
        // A gateway that restarts may count an outage anew, so only a recovery lets the earlier time go.
        let earlier = earlier.filter(|_| !self.is_moving() && !self.is_suspended());
        let down_since = earlier.into_iter().chain(self.down_since()).min();
        // A gateway whose events have waited for their turn doesn't know that a rate limit held the earlier ones.
        let counted_from = match pending {
            _ if is_rate_limited(&self.stored) => Some(self.now()),
            Some(it) => it.behind_since.clone(),
            None => None,
        };
        let waiting_since = self
            .waiting_since()
            .and_then(|it| Some(it).max(counted_from));
        let is_overdue = self.down_since().is_some() && self.has_lasted(down_since.as_deref())
            || self.has_lasted(waiting_since.as_deref());
        let since = down_since.into_iter().chain(waiting_since).min();
        let mut incident = Incident::default();
        self.name.clone_into(&mut incident.name);
        let (reason, count) = if is_overdue {
            incident.behind_since = since;
            let failure = self.report.and_then(|it| it.failure.as_ref());
            let reason = failure.map_or(DESTINATION_BEHIND, |it| it.reason.as_str());
            (reason, self.current.backlog)
        } else if dead_letters > 0 {
            let reason = self.report.and_then(dead_letter_reason);
            (reason.unwrap_or(DEAD_LETTERS), dead_letters)
        } else {
            incident.behind_since = Some(since?);
            return Some(incident);
        };
        incident.phase = IncidentPhase::Opening;
        incident.opened_at = Some(self.now());
        reason.clone_into(&mut incident.reason);
        incident.count = count;
        Some(incident)
    }

    fn end_if_over(&self, incident: &mut Incident) {
        let is_watched = self.failing_after.is_some();
        // A suspension mends nothing, and only hides whether the receiver works.
        let is_failing = self.down_since().is_some()
            || self.has_lasted(self.waiting_since().as_deref())
            || self.is_suspended() && self.current.backlog > 0
            || self.new_dead_letters() > 0;
        if !is_watched || is_failing || !self.is_known() {
            incident.healthy_since = None;
        } else if incident.healthy_since.is_none() && self.is_moving() {
            incident.healthy_since = Some(self.now());
        }
        let has_recovered =
            self.evidence.is_complete && self.has_lasted(incident.healthy_since.as_deref());
        if has_recovered || !is_watched {
            incident.phase = IncidentPhase::Ending;
            incident.dead_lettered = self.current.dead_lettered;
        }
    }

    fn down_since(&self) -> Option<String> {
        Some(to_timestamp(self.report?.behind_since?).to_string())
    }

    fn waiting_since(&self) -> Option<String> {
        let since = self
            .report?
            .waiting_since
            .filter(|_| !is_rate_limited(&self.current))?;
        Some(to_timestamp(since).to_string())
    }

    fn is_suspended(&self) -> bool {
        self.current.reason.as_deref() == Some(DestinationReason::Disabled.as_str())
    }

    const fn is_known(&self) -> bool {
        self.report.is_some() && !self.has_absent_journal
    }

    /// Returns whether events arrive, or none waits. That an entry isn't behind proves less: a gateway that has just
    /// started doesn't know yet.
    const fn is_moving(&self) -> bool {
        self.is_known() && (self.current.backlog == 0 || self.current.sent > self.stored.sent)
    }

    fn new_dead_letters(&self) -> i64 {
        // An entry that was removed and is added again brings the count of dead letters that are long gone.
        let are_old = self.stored.queued == 0
            && self.report.is_none_or(|it| it.recent_problem.is_none())
            && self
                .evidence
                .facts
                .is_none_or(|it| it.journal_usage.dead_letters == 0);
        if are_old {
            return 0;
        }
        self.dead_letters_since((
            self.stored.dead_lettered,
            self.stored.last_dead_letter_time.as_deref(),
        ))
    }

    /// Returns the number of dead letters beyond an earlier count. It is 0 if all since that time were cancelled.
    fn dead_letters_since(&self, (count, time): (i64, Option<&str>)) -> i64 {
        let added = self.current.dead_lettered.saturating_sub(count);
        if self.report.is_none() {
            return added;
        }
        let last_time = self.current.last_dead_letter_time.as_deref();
        // A stored status may have no time, and a gateway may report a count one round before or after it.
        if last_time > time && (added > 0 || !self.has_lasted(last_time)) {
            return added.max(1);
        }
        0
    }

    /// Returns whether `failingAfter` has passed since a time in the status.
    fn has_lasted(&self, since: Option<&str>) -> bool {
        let since: Option<Timestamp> = since.and_then(|text| text.parse().ok());
        let both = since.zip(self.failing_after);
        both.is_some_and(|(since, interval)| overdue_at(since, interval) <= self.evidence.now)
    }

    fn now(&self) -> String {
        to_timestamp(self.evidence.now).to_string()
    }
}

/// Returns whether deliveries to a Destination may fail in a journal that can't be asked. One that has left without
/// events doesn't count, or no incident would end after a scale-down.
fn has_absent_journal(name: &str, status: &IngestorStatus, attached: &[(LogId, bool)]) -> bool {
    status.journals.iter().any(|journal| {
        let Some(log) = base::parse_journal_id(&journal.log) else {
            return false;
        };
        let is_absent = match attached.iter().find(|(id, _)| *id == log) {
            Some((_, answers)) => !answers,
            None => journal.missing || journal.backlog_for(name) > 0,
        };
        is_absent && !journal.abandoned && journal.destinations.iter().any(|it| it.name == name)
    })
}

/// The result is one of our own words, whatever a gateway reports.
fn dead_letter_reason(report: &ForwardState) -> Option<&'static str> {
    let known = DestinationReason::ALL.map(DestinationReason::as_str);
    known
        .into_iter()
        .find(|it| Some(*it) == report.last_letter_reason.as_deref())
}

#[cfg(test)]
mod tests;
