//! Adds up the event counts and the facts of an Ingestor over all gateways, for its status. Does no I/O.

use base::pace::{PACED, RATE_LIMITED, is_pacing_reason};
use journal::Tally;

use crate::facts::{
    ForwardProblem, ForwardState, HistoryState, IngestorState, JournalUsage, RefusedRequests,
    RepeatCounts, SecretState, SubscriptionReport,
};

/// Returns the sum of the event counts of several Ingestors.
#[must_use]
pub fn total(tallies: impl IntoIterator<Item = Tally>) -> Tally {
    let mut sum = Tally::default();
    for tally in tallies {
        add(&mut sum, &tally);
    }
    sum
}

/// Adds the counts of an Ingestor's events in one journal to the sum of the others.
pub fn add(sum: &mut Tally, tally: &Tally) {
    let Tally {
        requests,
        replays,
        observed,
        filtered,
        deduplicated,
        dead_lettered,
        damaged,
        items,
        backlog,
        backlog_bytes,
        last_accepted_at,
    } = tally;
    let pairs = [
        (&mut sum.requests, requests),
        (&mut sum.replays, replays),
        (&mut sum.observed, observed),
        (&mut sum.filtered, filtered),
        (&mut sum.deduplicated, deduplicated),
        (&mut sum.dead_lettered, dead_lettered),
        (&mut sum.damaged, damaged),
        (&mut sum.items.observed, &items.observed),
        (&mut sum.items.filtered, &items.filtered),
        (&mut sum.items.deduplicated, &items.deduplicated),
        (&mut sum.items.dead_lettered, &items.dead_lettered),
        (&mut sum.backlog, backlog),
        (&mut sum.backlog_bytes, backlog_bytes),
    ];
    for (total, count) in pairs {
        *total = total.saturating_add(*count);
    }
    sum.last_accepted_at = sum.last_accepted_at.max(*last_accepted_at);
}

/// Merges the states of one Ingestor at several gateways. `None`: no gateway knows the Ingestor.
///
/// The Ingestor is served if any gateway serves it, and the generation is the lowest of all. A problem at any gateway
/// is kept: the worst state of a Secret, a full storage quota (`share_full`), a refused spec (`refused`), or an event
/// that is stored in only one region (`single`). The notes on which values of Secrets are ignored (`unused`) or used
/// (`keys`) are not added up: the longest list is taken.
pub fn merge(per_gateway: impl IntoIterator<Item = IngestorState>) -> Option<IngestorState> {
    per_gateway.into_iter().reduce(|mut merged, other| {
        merged.generation = merged.generation.min(other.generation);
        merged.serving |= other.serving;
        merged.share_full |= other.share_full;
        let (usage, other_usage) = (&mut merged.journal_usage, other.journal_usage);
        usage.forgets_ids |= other_usage.forgets_ids;
        merge_letters(usage, &other_usage);
        usage.is_share_half_full |= other_usage.is_share_half_full;
        usage.evicted_dead_letters = usage
            .evicted_dead_letters
            .saturating_add(other_usage.evicted_dead_letters);
        usage.dead_letters = usage.dead_letters.saturating_add(other_usage.dead_letters);
        usage.last_evicted_at = usage.last_evicted_at.max(other_usage.last_evicted_at);
        merged.handshakes = merged.handshakes.saturating_add(other.handshakes);
        add_repeats(&mut merged.dropped_repeats, other.dropped_repeats);
        let placement = &mut merged.placement;
        keep_worse_condition(&mut placement.regions_agree, other.placement.regions_agree);
        keep_worse_condition(&mut placement.failing_over, other.placement.failing_over);
        merge_subscriptions(&mut merged.subscription, other.subscription);
        merged.single |= other.single;
        merged.endpoint = merged.endpoint.or(other.endpoint);
        merged.refused = merged.refused.or(other.refused);
        merged.history = merged.history.zip(other.history).map(merge_histories);
        if other.unused.len() > merged.unused.len() {
            merged.unused = other.unused;
        }
        if other.keys.len() > merged.keys.len() {
            merged.keys = other.keys;
        }
        if secret_severity(&other.secret) > secret_severity(&merged.secret) {
            merged.secret = other.secret;
        }
        for requests in other.refused_requests {
            add_refused_requests(&mut merged.refused_requests, requests);
        }
        for queue in other.destinations {
            add_forward_queue(&mut merged.destinations, queue);
        }
        merged
    })
}

fn merge_letters(sum: &mut JournalUsage, other: &JournalUsage) {
    sum.unhandled_mapping_letters = sum
        .unhandled_mapping_letters
        .saturating_add(other.unhandled_mapping_letters);
    sum.inherited_letters = sum
        .inherited_letters
        .saturating_add(other.inherited_letters);
    sum.has_overdue_letters |= other.has_overdue_letters;
    sum.letter_share_tenths = sum.letter_share_tenths.max(other.letter_share_tenths);
}

fn add_repeats(sum: &mut RepeatCounts, other: RepeatCounts) {
    sum.count = sum.count.saturating_add(other.count);
    sum.with_other_body = sum.with_other_body.saturating_add(other.with_other_body);
    if other.last_at > sum.last_at {
        (sum.last_at, sum.last_id) = (other.last_at, other.last_id);
    }
}

/// Merges what two gateways say of a condition of `placement`. The result doesn't depend on their order.
fn keep_worse_condition(kept: &mut Option<ForwardProblem>, other: Option<ForwardProblem>) {
    let rank = |condition: &ForwardProblem| match &*condition.reason {
        "AsExpected" => 0,
        "NotCompared" => 1,
        _ => 2,
    };
    let both = kept.take().into_iter().chain(other);
    *kept = both.max_by_key(|it| (rank(it), it.message.clone()));
}

/// A subscriber is ready only if every journal says so. Of two problems, lost events matter more.
fn merge_subscriptions(kept: &mut SubscriptionReport, other: SubscriptionReport) {
    let rank = |reason: &String| match &**reason {
        "AsExpected" => 0,
        "Pending" => 1,
        _ => 2,
    };
    let reasons = kept.reason.take().zip(other.reason);
    kept.reason = reasons.map(|(one, other)| std::cmp::max_by_key(one, other, rank));
    let problems = kept.problem.take().into_iter().chain(other.problem);
    kept.problem = problems.min_by_key(|it| (it.reason != "EventsDropped", it.message.clone()));
}

/// Merges the histories of two gateways: all events are there only from the later beginning on. The worse problem
/// is kept.
fn merge_histories((one, other): (HistoryState, HistoryState)) -> HistoryState {
    let rank = |problem: &ForwardProblem| match &*problem.reason {
        "HistoryOff" => 2,
        "HistoryFull" => 0,
        _ => 1,
    };
    HistoryState {
        since: one
            .since
            .zip(other.since)
            .map(|(one, other)| one.max(other)),
        bytes: one.bytes.saturating_add(other.bytes),
        problem: one
            .problem
            .into_iter()
            .chain(other.problem)
            .max_by_key(rank),
    }
}

/// Adds one gateway's queue for a Destination to the totals by name. The failure that has lasted longest is kept.
/// It names an event that keeps breaking connections at any gateway, since that may be why the others fail.
fn add_forward_queue(totals: &mut Vec<ForwardState>, queue: ForwardState) {
    let Some(total) = totals.iter_mut().find(|total| total.name == queue.name) else {
        return totals.push(queue);
    };
    let pairs = [
        (&mut total.queued, queue.queued),
        (&mut total.sent, queue.sent),
        (&mut total.dead_lettered, queue.dead_lettered),
        (&mut total.damaged, queue.damaged),
        (&mut total.dropped, queue.dropped),
        (&mut total.backlog, queue.backlog),
        (
            &mut total.discarded_dead_letters,
            queue.discarded_dead_letters,
        ),
    ];
    for (sum, count) in pairs {
        *sum = sum.saturating_add(count);
    }
    let generations = [total.destination_generation, queue.destination_generation];
    total.destination_generation = generations.into_iter().flatten().min();
    let is_behind_longer = queue
        .behind_since
        .is_some_and(|since| total.behind_since.is_none_or(|other| since < other));
    if is_behind_longer || urgency(&queue) > urgency(total) {
        (total.failure, total.behind_since) = (queue.failure, queue.behind_since);
        total.failing_events = queue.failing_events;
    } else if let Some(sum) = &mut total.failing_events
        && let Some(other) = queue.failing_events
        && let Some(failure) = &mut total.failure
    {
        sum.count = sum.count.saturating_add(other.count);
        failure.message = sum.message();
    }
    total.breaking_event = total.breaking_event.take().or(queue.breaking_event);
    total.waiting_since = total
        .waiting_since
        .into_iter()
        .chain(queue.waiting_since)
        .min();
    let (letters, other) = (&mut total.letters, queue.letters);
    if total.last_letter_reason.is_none() || other.last_given_up_at > letters.last_given_up_at {
        total.last_letter_reason = queue.last_letter_reason;
    }
    letters.unhandled = letters.unhandled.saturating_add(other.unhandled);
    letters.last_given_up_at = letters.last_given_up_at.max(other.last_given_up_at);
    total.host = total.host.take().or(queue.host);
    total.recent_problem = total.recent_problem.take().or(queue.recent_problem);
}

/// Ranks why events wait. A saturated service comes before the rate limit, and that before other gateways' turns.
fn urgency(queue: &ForwardState) -> u8 {
    match queue.failure.as_ref().map(|it| it.reason.as_str()) {
        None => 0,
        Some(PACED) => 3,
        Some(RATE_LIMITED) => 2,
        Some(reason) if is_pacing_reason(reason) => 1,
        Some(_) => 4,
    }
}

/// Adds the requests that one gateway refused to the totals by reason. The details of the latest request are kept.
fn add_refused_requests(totals: &mut Vec<RefusedRequests>, mut requests: RefusedRequests) {
    let Some(total) = totals
        .iter_mut()
        .find(|total| total.reason == requests.reason)
    else {
        return totals.push(requests);
    };
    let count = total.count.saturating_add(requests.count);
    let mut counters = std::mem::take(&mut total.counters);
    counters.append(&mut requests.counters);
    if requests.last_at > total.last_at {
        *total = requests;
    }
    (total.count, total.counters) = (count, counters);
}

/// Returns a number that is higher the worse the state of an Ingestor's Secret is. A missing Secret is worse than
/// one that the gateway may not read, because the unreadable one may be all right.
const fn secret_severity(secret: &SecretState) -> u8 {
    match secret {
        SecretState::Usable => 0,
        SecretState::Forbidden { .. } => 1,
        SecretState::Unfit { .. } | SecretState::NoKeys { .. } => 2,
        SecretState::Missing { .. } => 3,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{
        Millis,
        failing_events::{self, BreakingEvent, FailingEvents},
    };
    use journal::ItemTally;

    const NOTICE: &str = "the event e1 keeps breaking connections, and may crash the service. `zen-fabric cancel -n shop --destination billing e1` gives it up: ";

    fn waiting(reason: &str, message: &str) -> ForwardState {
        ForwardState {
            failure: Some(ForwardProblem {
                reason: reason.to_owned(),
                message: message.to_owned(),
            }),
            ..ForwardState::default()
        }
    }

    fn in_both_orders(one: &ForwardState, other: &ForwardState) -> [ForwardProblem; 2] {
        [(one, other), (other, one)].map(|(first, second)| {
            let mut totals = vec![first.clone()];
            add_forward_queue(&mut totals, second.clone());
            totals.remove(0).explained_failure().unwrap()
        })
    }

    #[test]
    fn only_a_failure_hides_a_saturated_service() {
        for (other, expected) in [
            (ForwardState::default(), PACED),
            (waiting("RateLimited", ""), PACED),
            (waiting("WaitingForTurn", ""), PACED),
            (waiting("Unreachable", ""), "Unreachable"),
        ] {
            for merged in in_both_orders(&waiting(PACED, ""), &other) {
                assert_eq!(merged.reason, expected);
            }
        }
    }

    #[test]
    fn no_gateway_hides_an_event_that_breaks_connections() {
        let failing = |last: &str| {
            let events = FailingEvents::new(1, last.to_owned());
            let mut queue = waiting(failing_events::REASON, &events.message());
            queue.failing_events = Some(events);
            queue
        };
        let command = "zen-fabric cancel -n shop --destination billing e1";
        let named = ForwardState {
            breaking_event: Some(BreakingEvent::new("e1".to_owned(), command.to_owned())),
            ..failing("reset")
        };
        let down = ForwardState {
            behind_since: Some(Millis(1)),
            ..waiting("Unreachable", "refused")
        };
        for (other, reason, beginning) in [
            (waiting(PACED, "slow"), failing_events::REASON, "1 event "),
            (failing("500"), failing_events::REASON, "2 events "),
            (named.clone(), failing_events::REASON, "2 events "),
            (down, "Unreachable", NOTICE),
        ] {
            for merged in in_both_orders(&named, &other) {
                assert_eq!(merged.reason, reason);
                assert!(merged.message.starts_with(beginning), "{merged:?}");
                assert_eq!(merged.message.matches(NOTICE).count(), 1, "{merged:?}");
            }
        }
    }

    #[test]
    fn failing_events_are_counted_at_all_gateways() {
        let mut totals = Vec::new();
        for (count, message) in [(1, "reworded"), (4, "503"), (2, "")] {
            let failure = Some(ForwardProblem {
                reason: failing_events::REASON.to_owned(),
                message: message.to_owned(),
            });
            add_forward_queue(
                &mut totals,
                ForwardState {
                    failure,
                    failing_events: Some(FailingEvents::new(count, "500".to_owned())),
                    ..ForwardState::default()
                },
            );
        }
        let message = totals.remove(0).failure.unwrap().message;
        assert_eq!(
            message,
            "7 events keep failing, though the receiver has accepted others since: 500"
        );
    }

    #[test]
    fn histories_begin_with_the_later_one_and_keep_the_worse_problem() {
        let history = |since, reason: &str| HistoryState {
            since: Some(Millis(since)),
            bytes: 5,
            problem: Some(ForwardProblem {
                reason: reason.to_owned(),
                message: String::new(),
            }),
        };
        let merged = merge_histories((history(9, "HistoryFull"), history(1, "HistoryFailed")));
        assert_eq!(
            merged,
            HistoryState {
                bytes: 10,
                ..history(9, "HistoryFailed")
            }
        );
    }

    #[test]
    fn tallies_are_added_field_by_field() {
        let one = Tally {
            requests: 1,
            replays: 2,
            observed: 3,
            filtered: 4,
            deduplicated: 5,
            dead_lettered: 6,
            damaged: 7,
            items: ItemTally {
                observed: 8,
                filtered: 9,
                deduplicated: 10,
                dead_lettered: 11,
            },
            backlog: 12,
            backlog_bytes: 13,
            last_accepted_at: Some(Millis(14)),
        };
        let mut sum = Tally::default();
        add(&mut sum, &one);
        assert_eq!(sum, one);
        add(&mut sum, &Tally::default());
        assert_eq!(sum, one, "the latest time stays");
        add(&mut sum, &one);
        assert_eq!((sum.requests, sum.items.dead_lettered), (2, 22));
        assert_eq!(
            (sum.backlog_bytes, sum.last_accepted_at),
            (26, Some(Millis(14)))
        );
    }

    #[test]
    fn refused_requests_add_up() {
        let refused = |reason: &'static str, count, at, id: &str| RefusedRequests {
            reason: reason.into(),
            count,
            last_at: Millis(at),
            client: String::new(),
            request_id: id.to_owned(),
            detail: String::new(),
            counters: Vec::new(),
        };
        let facts = |refused_requests| IngestorState {
            refused_requests,
            ..IngestorState::default()
        };
        let one = facts(vec![refused("stale", 2, 9, "a")]);
        let two = facts(vec![
            refused("stale", 3, 8, "b"),
            refused("other", 1, 7, "c"),
        ]);
        let sum = vec![refused("stale", 5, 9, "a"), refused("other", 1, 7, "c")];
        assert_eq!(merge([one, two]).unwrap().refused_requests, sum);
    }

    #[test]
    fn facts_merge_to_worst_state() {
        let serving = IngestorState {
            generation: Some(3),
            serving: true,
            endpoint: Some("https://one".into()),
            ..IngestorState::default()
        };
        let missing = SecretState::Missing { name: "s".into() };
        let behind = IngestorState {
            generation: Some(2),
            secret: missing.clone(),
            share_full: true,
            endpoint: Some("https://two".into()),
            ..IngestorState::default()
        };
        let merged = merge([serving.clone(), behind.clone()]).unwrap();
        assert_eq!(merged.generation, Some(2));
        assert!(merged.serving && merged.share_full);
        assert_eq!(merged.endpoint.as_deref(), Some("https://one"));
        assert_eq!(merged.secret, missing);
        let turned = merge([behind, serving]).unwrap();
        assert_eq!(
            (turned.generation, turned.secret),
            (merged.generation, missing)
        );
        assert_eq!(merge([]), None);
    }

    #[test]
    fn repeats_add_up_and_keep_the_latest_id() {
        let repeats = |count, at: i64| RepeatCounts {
            count,
            with_other_body: count / 2,
            last_id: format!("evt_{at}"),
            last_at: Some(Millis(at)),
        };
        let states = [5, 9, 7].map(|at| IngestorState {
            dropped_repeats: repeats(2, at),
            ..IngestorState::default()
        });
        assert_eq!(merge(states).unwrap().dropped_repeats, repeats(6, 9));
    }
}
