//! Judges a drill: computes figures of what senders saw, and compares them with limits. Does no I/O.
//!
//! It knows nothing of what was done to the fleet: whatever disturbs one is judged alike.

use std::{collections::BTreeMap, time::Duration};

use serde::Serialize;

use super::ledger::{Event, Ledger};
use operate::check::{Finding, finding};
use ops::samples::{Samples, Summary};

/// Maximum number of events that a drill's report lists for one fault; all are counted.
const MAX_LISTED: usize = 5;

/// Times that divide a drill into the phases before, during and after the disturbance, counted from its start.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timeline {
    /// Of events that were sent before this, it only matters whether they were lost or stored twice.
    pub(super) warmed_up_at: Duration,
    pub(super) disturbed_at: Duration,
    /// `None`: the fleet didn't recover in time.
    pub(super) recovered_at: Option<Duration>,
    pub(super) ended_at: Duration,
}

impl Timeline {
    pub(super) fn recovery_time(&self) -> Option<Duration> {
        Some(self.recovered_at?.saturating_sub(self.disturbed_at))
    }
}

/// Limits for what senders may notice in a drill; `None`: no limit.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Limits {
    pub(super) max_refused: Option<u64>,
    /// Longest time between two answers that accept an event.
    pub(super) max_gap: Option<Duration>,
    /// Longest time from a request until its Observation is seen.
    pub(super) max_wait: Option<Duration>,
}

/// Effects on senders in one phase of a drill. Times are in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PhaseStats {
    pub(super) sent: u64,
    pub(super) accepted: u64,
    /// Number of requests that weren't accepted, by the answer or the error.
    pub(super) refused: BTreeMap<String, u64>,
    pub(super) slowest_answer: Option<f64>,
    /// Longest time between two answers that accept an event.
    pub(super) longest_gap: Option<f64>,
    /// Time from the request until the Observation was seen.
    pub(super) to_observation: Option<Summary>,
}

/// Result of a drill: whether the fleet passed, and what was measured.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Verdict {
    pub(super) before: PhaseStats,
    pub(super) during: PhaseStats,
    /// Measurements after the fleet's recovery. `None`: the fleet hasn't recovered in time.
    pub(super) after: Option<PhaseStats>,
    pub(super) checks: Vec<Finding>,
}

impl Verdict {
    /// Returns whether the fleet has passed the drill: no event was lost or doubled, and every limit was kept.
    pub(super) fn passed(&self) -> bool {
        self.checks.iter().all(|check| check.ok)
    }

    fn phases(&self) -> impl Iterator<Item = &PhaseStats> {
        [&self.before, &self.during].into_iter().chain(&self.after)
    }
}

/// Judges how the fleet did in a drill, by the events that were recorded.
pub(super) fn judge(ledger: &Ledger, timeline: &Timeline, limits: &Limits) -> Verdict {
    let phase = |from, to| measure_phase(ledger.events(), from, to);
    let (recovered_at, ended_at) = (timeline.recovered_at, timeline.ended_at);
    let mut verdict = Verdict {
        before: phase(timeline.warmed_up_at, timeline.disturbed_at),
        during: phase(timeline.disturbed_at, recovered_at.unwrap_or(ended_at)),
        after: recovered_at.map(|from| phase(from, ended_at)),
        checks: Vec::new(),
    };
    verdict.checks = vec![
        check_none_lost(ledger.events(), timeline.warmed_up_at),
        check_none_doubled(ledger.events()),
        check_refusals(&verdict, limits.max_refused),
        check_longest_gap(&verdict, limits.max_gap),
        check_max_latency(&verdict, limits.max_wait),
    ];
    verdict
}

/// Computes the counts and latencies of the events that were sent in `from..to`, measured from the drill's start.
fn measure_phase(events: &[Event], from: Duration, to: Duration) -> PhaseStats {
    let mut figures = PhaseStats::default();
    let (mut answer_times, mut observation_times) = (Samples::default(), Samples::default());
    for event in events {
        if event.sent_at < from || event.sent_at >= to {
            continue;
        }
        figures.sent += 1;
        let answer = event.answer.as_ref();
        answer_times.extend(answer.map(|answer| millis(answer.at.saturating_sub(event.sent_at))));
        if event.accepted_at().is_some() {
            figures.accepted += 1;
            let seen_at = event.observations.values().min();
            observation_times.extend(seen_at.map(|at| millis(at.saturating_sub(event.sent_at))));
        } else {
            let why = event.refusal().unwrap_or("no answer").to_owned();
            *figures.refused.entry(why).or_default() += 1;
        }
    }
    figures.slowest_answer = answer_times.summary().map(|summary| summary.max);
    figures.longest_gap = longest_gap(events, from, to).map(millis);
    figures.to_observation = observation_times.summary();
    figures
}

/// Returns the longest time without an accepted event, of the gaps that end in `from..=to`. A gap may begin before
/// `from`, and the last one is cut off at `to`.
fn longest_gap(events: &[Event], from: Duration, to: Duration) -> Option<Duration> {
    let mut accept_times: Vec<Duration> = events.iter().filter_map(Event::accepted_at).collect();
    accept_times.sort_unstable();
    let mut longest = None;
    let mut previous = None;
    let gap_ends = accept_times.into_iter().filter(|at| *at < to).chain([to]);
    for gap_end in gap_ends {
        if let Some(previous) = previous.filter(|_| gap_end >= from) {
            longest = longest.max(Some(gap_end.saturating_sub(previous)));
        }
        previous = Some(gap_end);
    }
    longest
}

/// Checks that every accepted event has an Observation, also those of the warm-up, which no other figure counts.
fn check_none_lost(events: &[Event], warmed_up_at: Duration) -> Finding {
    let accepted = events.iter().filter(|event| event.accepted_at().is_some());
    let accepted_count = accepted.clone().count();
    if accepted_count == 0 {
        return Finding::failed("no event was accepted, so it isn't known whether any is lost");
    }
    let warm_up_events = accepted.filter(|event| event.sent_at < warmed_up_at);
    let warm_up_count = warm_up_events.count();
    let total = if warm_up_count == 0 {
        format!("{accepted_count} accepted events")
    } else {
        format!("{accepted_count} accepted events ({warm_up_count} from the warm-up)")
    };
    let (lost, list) = count_and_list(events, Event::lacks_observation);
    finding(
        lost == 0,
        format!("each of the {total} has its Observation"),
        format!("{lost} of the {total} have no Observation: {list}"),
    )
}

fn check_none_doubled(events: &[Event]) -> Finding {
    let (doubled, list) = count_and_list(events, |event| event.observations.len() > 1);
    let problem = format!("{doubled} events have more than one Observation: {list}");
    finding(doubled == 0, "no event has two Observations", problem)
}

fn check_refusals(verdict: &Verdict, limit: Option<u64>) -> Finding {
    let refusals = verdict.phases().flat_map(|phase| phase.refused.values());
    let count: u64 = refusals.sum();
    let sent: u64 = verdict.phases().map(|phase| phase.sent).sum();
    let text = if count == 0 {
        format!("all {sent} requests were accepted")
    } else {
        format!("{count} of {sent} requests were not accepted")
    };
    match limit {
        Some(max) if count > max => {
            Finding::failed(format!("{text}; at most {max} may be refused"))
        }
        _ => Finding::passed(text),
    }
}

fn check_longest_gap(verdict: &Verdict, limit: Option<Duration>) -> Finding {
    let longest = verdict.phases().filter_map(|phase| phase.longest_gap);
    let subject = "the longest gap between two accepted events was";
    check_limit(subject, longest.reduce(f64::max), limit)
}

/// Checks the highest latency from a request to its Observation, over all phases of the drill, against `limit`.
fn check_max_latency(verdict: &Verdict, limit: Option<Duration>) -> Finding {
    let latencies = verdict.phases().filter_map(|phase| phase.to_observation);
    let longest = latencies.map(|summary| summary.max).reduce(f64::max);
    check_limit("the longest way to an Observation took", longest, limit)
}

/// Compares a time in milliseconds with its limit. `subject` begins the sentence about it.
pub(super) fn check_limit(
    subject: &str,
    measured: Option<f64>,
    limit: Option<Duration>,
) -> Finding {
    let Some(measured) = measured else {
        return Finding::failed(format!("{subject} nothing that could be measured"));
    };
    let text = format!("{subject} {}", format_millis(measured));
    match limit {
        Some(max) if measured > millis(max) => Finding::failed(format!(
            "{text}; at most {} is allowed",
            format_duration(max)
        )),
        _ => Finding::passed(text),
    }
}

/// Counts the events that have a fault, and lists the first of them by their numbers.
fn count_and_list(events: &[Event], has_fault: impl Fn(&Event) -> bool) -> (usize, String) {
    let faulty = events
        .iter()
        .enumerate()
        .filter(|(_, event)| has_fault(event));
    let mut names: Vec<_> = faulty
        .map(|(number, _)| format!("event {number}"))
        .collect();
    let count = names.len();
    if count > MAX_LISTED {
        names.truncate(MAX_LISTED);
        names.push("…".to_owned());
    }
    (count, names.join(", "))
}

pub(super) fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}

pub(super) fn format_duration(duration: Duration) -> String {
    format_millis(millis(duration))
}

/// Formats a time in milliseconds for people.
pub(super) fn format_millis(millis: f64) -> String {
    if millis < 1_000.0 {
        format!("{millis:.0} ms")
    } else {
        format!("{:.1} s", millis / 1_000.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    const TIMELINE: Timeline = Timeline {
        warmed_up_at: at(1_000),
        disturbed_at: at(2_000),
        recovered_at: Some(at(3_000)),
        ended_at: at(4_000),
    };

    const STRICT: Limits = Limits {
        max_refused: Some(0),
        max_gap: Some(at(500)),
        max_wait: Some(at(300)),
    };

    /// Returns the record of a drill in which senders notice nothing. An event is sent each 100 ms, accepted 10 ms
    /// later, and has its Observation 30 ms after it was sent.
    fn quiet_drill() -> Ledger {
        let mut ledger = Ledger::default();
        for sent in (0..4_000).step_by(100) {
            let number = ledger.record_request(at(sent));
            ledger.record_answer(number, at(sent + 10), None);
            ledger.record_observation(number, &number.to_string(), at(sent + 30));
        }
        ledger
    }

    fn failures(verdict: &Verdict) -> Vec<&str> {
        let failed = verdict.checks.iter().filter(|check| !check.ok);
        failed.map(|check| check.text.as_str()).collect()
    }

    #[test]
    fn quiet_drill_passes() {
        let verdict = judge(&quiet_drill(), &TIMELINE, &STRICT);
        assert_eq!(failures(&verdict), Vec::<&str>::new());
        assert!(verdict.passed());
        let during = &verdict.during;
        assert_eq!((during.sent, during.accepted), (10, 10));
        assert_eq!(during.slowest_answer, Some(10.0));
        assert_eq!(during.longest_gap, Some(100.0));
        let waits = during.to_observation.unwrap();
        assert_eq!((waits.count, waits.p50, waits.max), (10, 30.0, 30.0));
        let none_lost = "each of the 40 accepted events (10 from the warm-up) has its Observation";
        assert_eq!(verdict.checks[0].text, none_lost);
        assert_eq!(verdict.checks[2].text, "all 30 requests were accepted");
    }

    #[test]
    fn loss_and_double_in_warm_up_are_named() {
        let mut ledger = quiet_drill();
        ledger.record_observation(3, "another", at(900));
        let number = ledger.record_request(at(3_990));
        ledger.record_answer(number, at(3_995), None);
        let verdict = judge(&ledger, &TIMELINE, &STRICT);
        assert_eq!(
            failures(&verdict),
            [
                "1 of the 41 accepted events (10 from the warm-up) have no Observation: event 40",
                "1 events have more than one Observation: event 3",
            ]
        );
        assert!(!verdict.passed());
    }

    #[test]
    fn outage_breaks_limits_without_loss() {
        let mut ledger = Ledger::default();
        for sent in (0..4_000).step_by(100) {
            let number = ledger.record_request(at(sent));
            if (2_100..2_900).contains(&sent) {
                ledger.record_answer(number, at(sent + 700), Some("503".into()));
            } else {
                ledger.record_answer(number, at(sent + 10), None);
                ledger.record_observation(number, &number.to_string(), at(sent + 400));
            }
        }
        let verdict = judge(&ledger, &TIMELINE, &STRICT);
        assert_eq!(
            failures(&verdict),
            [
                "8 of 30 requests were not accepted; at most 0 may be refused",
                "the longest gap between two accepted events was 900 ms; at most 500 ms is allowed",
                "the longest way to an Observation took 400 ms; at most 300 ms is allowed",
            ]
        );
        let refused = BTreeMap::from([("503".to_owned(), 8)]);
        assert_eq!(verdict.during.refused, refused);
        assert_eq!(verdict.during.slowest_answer, Some(700.0));
        assert!(judge(&ledger, &TIMELINE, &Limits::default()).passed());
    }

    #[test]
    fn open_gap_counts_until_the_end() {
        let mut ledger = Ledger::default();
        for sent in [1_000, 1_900, 2_500, 3_500] {
            let number = ledger.record_request(at(sent));
            if sent < 2_000 {
                ledger.record_answer(number, at(sent), None);
                ledger.record_observation(number, "one", at(sent));
            }
        }
        let timeline = Timeline {
            recovered_at: None,
            ..TIMELINE
        };
        let verdict = judge(&ledger, &timeline, &Limits::default());
        assert_eq!(verdict.during.longest_gap, Some(2_100.0));
        assert_eq!(verdict.during.refused.get("no answer"), Some(&2));
        assert_eq!(verdict.after, None);
    }

    #[test]
    fn drill_without_events_fails() {
        let verdict = judge(&Ledger::default(), &TIMELINE, &Limits::default());
        assert!(!verdict.passed());
        assert!(failures(&verdict)[0].starts_with("no event was accepted"));
    }
}
