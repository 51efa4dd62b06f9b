//! Converts messages with the event counts and states of Ingestors.

use crate::pb;
use base::{
    Millis,
    failing_events::{self, BreakingEvent, FailingEvents},
    older_messages::remove_quote,
};
use journal::{ItemTally, Tally};
use reports::facts::{
    ForwardProblem, ForwardState, HistoryState, HookReport, IngestorState, JournalUsage,
    LetterReport, PlacementReport, Refusal, RefusalCounter, RefusedRequests, RepeatCounts,
    SecretState, SubscriptionReport, Unused,
};

use super::Malformed;

/// Converts an Ingestor's event counts from their protobuf form.
#[must_use]
pub fn tally(tally: &pb::Tally) -> Tally {
    let events = tally.events.unwrap_or_default();
    let items = tally.items.unwrap_or_default();
    Tally {
        requests: tally.requests,
        replays: tally.replays,
        observed: events.observed,
        filtered: events.filtered,
        deduplicated: events.deduplicated,
        dead_lettered: events.dead_lettered,
        damaged: tally.damaged,
        items: ItemTally {
            observed: items.observed,
            filtered: items.filtered,
            deduplicated: items.deduplicated,
            dead_lettered: items.dead_lettered,
        },
        backlog: tally.backlog,
        backlog_bytes: tally.backlog_bytes,
        last_accepted_at: tally.last_accepted_at.map(Millis),
    }
}

/// Encodes an Ingestor's event counts as protobuf. `items` are the parts into which events were split, `replays` are
/// retried dead letters, and `damaged` are events lost on disk.
#[must_use]
pub fn from_tally(counts: &Tally) -> pb::Tally {
    pb::Tally {
        requests: counts.requests,
        replays: counts.replays,
        events: Some(pb::Counts {
            observed: counts.observed,
            filtered: counts.filtered,
            deduplicated: counts.deduplicated,
            dead_lettered: counts.dead_lettered,
        }),
        damaged: counts.damaged,
        items: Some(pb::Counts {
            observed: counts.items.observed,
            filtered: counts.items.filtered,
            deduplicated: counts.items.deduplicated,
            dead_lettered: counts.items.dead_lettered,
        }),
        backlog: counts.backlog,
        backlog_bytes: counts.backlog_bytes,
        last_accepted_at: counts.last_accepted_at.map(|at| at.0),
    }
}

/// Parses an Ingestor's state at a gateway from protobuf. Fails, naming the broken rule, if mutually exclusive fields
/// are set. `unused` and `keys` say which values of Secrets are ignored and used. `share_full`: the Ingestor's storage
/// quota is full. `single`: its last event was stored in one region instead of two.
pub fn facts(state: pb::Facts) -> Result<IngestorState, Malformed> {
    let dropped_repeats = parse_repeats(&state);
    let journal_usage = parse_journal_usage(&state);
    let secret = match (state.secret_missing, state.secret_forbidden, state.no_keys) {
        (None, None, None) => SecretState::Usable,
        (Some(name), None, None) => match state.secret_unfit {
            Some(why) => SecretState::Unfit { name, why },
            None => SecretState::Missing { name },
        },
        (None, Some(name), None) => SecretState::Forbidden { name },
        (None, None, Some(why)) => SecretState::NoKeys { why },
        _ => return Err(Malformed("keys are unusable for one reason")),
    };
    let refused = match (state.refused_expression, state.refused_configuration) {
        (None, None) => None,
        (Some(why), None) => Some(Refusal::Expression(why)),
        (None, Some(why)) => Some(Refusal::Configuration(why)),
        (Some(_), Some(_)) => return Err(Malformed("a spec is refused for one reason")),
    };
    let to_unused = |unused: pb::Unused| {
        let values = usize::try_from(unused.values);
        let values = values.map_err(|_large| Malformed("a number that no memory holds"))?;
        let secret = unused.secret;
        Ok(Unused { secret, values })
    };
    let unused = state.unused.into_iter().map(to_unused);
    let requests = state
        .refused_requests
        .into_iter()
        .map(parse_refused_requests);
    Ok(IngestorState {
        dropped_repeats,
        subscription: SubscriptionReport {
            reason: state.subscription_reason,
            problem: state.subscription_problem.map(parse_problem),
        },
        journal_usage,
        placement: PlacementReport {
            regions_agree: state.regions_agree.map(parse_problem),
            failing_over: state.failing_over.map(parse_problem),
        },
        is_of_destination: state.is_of_destination,
        generation: state.generation,
        serving: state.serving,
        secret,
        unused: unused.collect::<Result<_, _>>()?,
        keys: state.keys,
        share_full: state.share_full,
        single: state.single,
        refused,
        endpoint: state.endpoint,
        refused_requests: requests.collect(),
        writes_held: None,
        destinations: state
            .destinations
            .into_iter()
            .map(parse_forward_queue)
            .collect(),
        handshakes: state.handshakes,
        keep_for: None,
        history: state.history.map(|history| HistoryState {
            since: history.since.map(Millis),
            bytes: history.bytes,
            problem: history.problem.map(parse_problem),
        }),
        registration: state.registration.map(|hook| HookReport {
            generation: hook.generation,
            reason: hook.reason,
            message: hook.message,
            id: hook.id,
            cursor: hook.cursor,
            pending: hook.pending,
            last_loss: hook.last_loss.map(Millis),
        }),
    })
}

fn parse_problem(pb::ForwardProblem { reason, message }: pb::ForwardProblem) -> ForwardProblem {
    ForwardProblem { reason, message }
}

fn encode_problem(ForwardProblem { reason, message }: ForwardProblem) -> pb::ForwardProblem {
    pb::ForwardProblem { reason, message }
}

fn parse_forward_queue(queue: pb::ForwardQueue) -> ForwardState {
    let mut state = ForwardState {
        letters: LetterReport {
            unhandled: queue.unhandled_dead_letters.unwrap_or(0),
            last_given_up_at: queue.last_given_up_at.map(Millis),
        },
        last_letter_reason: queue.last_letter_reason,
        breaking_event: queue
            .breaking_event
            .map(|id| BreakingEvent::new(id, queue.cancel_command)),
        waiting_since: queue.waiting_since.map(Millis),
        name: queue.name,
        is_removed: false,
        drops_oldest: false,
        is_ordered: false,
        sharing_fault: None,
        is_awaited: false,
        may_repeat: None,
        reply: None,
        queued: queue.queued,
        sent: queue.sent,
        dead_lettered: queue.dead_lettered,
        damaged: queue.damaged,
        dropped: queue.dropped,
        backlog: queue.backlog,
        discarded_dead_letters: queue.discarded_dead_letters,
        failing_events: (queue.failing_events > 0)
            .then(|| FailingEvents::new(queue.failing_events, queue.last_event_failure)),
        destination_generation: queue.destination_generation,
        host: queue.host,
        failure: queue.failure.map(parse_problem),
        behind_since: queue.behind_since.map(Millis),
        recent_problem: queue.recent_problem.map(parse_problem),
    };
    remove_quotes(&mut state);
    state
}

/// Gateways of 0.7.0 report what receivers have written.
fn remove_quotes(queue: &mut ForwardState) {
    for problem in queue.failure.iter_mut().chain(&mut queue.recent_problem) {
        remove_quote(&problem.reason, &mut problem.message);
    }
    if let Some(events) = &mut queue.failing_events {
        remove_quote(failing_events::REASON, &mut events.last_failure);
    }
}

fn encode_forward_queue(queue: &ForwardState) -> pb::ForwardQueue {
    let queue = queue.clone();
    let breaking = queue
        .breaking_event
        .map(|it| (it.webhook_id, it.cancel_command));
    let (breaking_event, cancel_command) = breaking.unzip();
    pb::ForwardQueue {
        breaking_event,
        cancel_command: cancel_command.unwrap_or_default(),
        waiting_since: queue.waiting_since.map(|at| at.0),
        unhandled_dead_letters: Some(queue.letters.unhandled),
        last_given_up_at: queue.letters.last_given_up_at.map(|at| at.0),
        last_letter_reason: queue.last_letter_reason,
        name: queue.name,
        queued: queue.queued,
        sent: queue.sent,
        dead_lettered: queue.dead_lettered,
        damaged: queue.damaged,
        dropped: queue.dropped,
        backlog: queue.backlog,
        discarded_dead_letters: queue.discarded_dead_letters,
        failing_events: queue.failing_events.as_ref().map_or(0, |it| it.count),
        last_event_failure: queue
            .failing_events
            .map(|it| it.last_failure)
            .unwrap_or_default(),
        destination_generation: queue.destination_generation,
        host: queue.host,
        failure: queue.failure.map(encode_problem),
        behind_since: queue.behind_since.map(|at| at.0),
        recent_problem: queue.recent_problem.map(encode_problem),
    }
}

fn parse_journal_usage(state: &pb::Facts) -> JournalUsage {
    JournalUsage {
        is_share_half_full: state.share_half_full,
        evicted_dead_letters: state.evicted_dead_letters,
        forgets_ids: state.forgets_ids,
        inherited_letters: state.inherited_letters,
        has_overdue_letters: state.has_overdue_letters,
        letter_share_tenths: state.letter_share_tenths,
        dead_letters: state.dead_letters,
        unhandled_mapping_letters: state.unhandled_mapping_letters.unwrap_or(0),
        last_evicted_at: state.last_evicted_at.map(Millis),
    }
}

fn parse_repeats(state: &pb::Facts) -> RepeatCounts {
    RepeatCounts {
        count: state.dropped_repeats,
        with_other_body: state.repeats_with_other_body,
        last_id: state.last_repeat_id.clone(),
        last_at: state.last_repeat_at.map(Millis),
    }
}

fn parse_refused_requests(requests: pb::RefusedRequests) -> RefusedRequests {
    RefusedRequests {
        counters: vec![RefusalCounter {
            id: requests.counter,
            count: requests.count,
        }],
        reason: requests.reason.into(),
        count: requests.count,
        last_at: Millis(requests.last_at),
        client: requests.client,
        request_id: requests.request_id,
        detail: requests.detail,
    }
}

fn encode_refused_requests(requests: &RefusedRequests) -> pb::RefusedRequests {
    let requests = requests.clone();
    pb::RefusedRequests {
        counter: requests.counters.first().map_or(0, |it| it.id),
        reason: requests.reason.into_owned(),
        count: requests.count,
        last_at: requests.last_at.0,
        client: requests.client,
        request_id: requests.request_id,
        detail: requests.detail,
    }
}

/// Encodes an Ingestor's state at a gateway as protobuf, where each enum becomes several optional fields. An unusable
/// (`Unfit`) Secret has its name in `secret_missing` too. `share_full`: the Ingestor's storage quota is full. `single`:
/// its last event was stored in one region instead of two.
#[must_use]
pub fn from_facts(state: &IngestorState) -> pb::Facts {
    let (missing, forbidden, unfit, no_keys) = match &state.secret {
        SecretState::Usable => (None, None, None, None),
        SecretState::Missing { name } => (Some(name.clone()), None, None, None),
        SecretState::Forbidden { name } => (None, Some(name.clone()), None, None),
        SecretState::Unfit { name, why } => (Some(name.clone()), None, Some(why.clone()), None),
        SecretState::NoKeys { why } => (None, None, None, Some(why.clone())),
    };
    let (expression, configuration) = match &state.refused {
        None => (None, None),
        Some(Refusal::Expression(why)) => (Some(why.clone()), None),
        Some(Refusal::Configuration(why)) => (None, Some(why.clone())),
    };
    let encode_unused = |unused: &Unused| pb::Unused {
        secret: unused.secret.clone(),
        values: u64::try_from(unused.values).unwrap_or(u64::MAX),
    };
    let requests = state.refused_requests.iter().map(encode_refused_requests);
    pb::Facts {
        generation: state.generation,
        serving: state.serving,
        secret_missing: missing,
        secret_forbidden: forbidden,
        secret_unfit: unfit,
        unused: state.unused.iter().map(encode_unused).collect(),
        keys: state.keys.clone(),
        share_full: state.share_full,
        forgets_ids: state.journal_usage.forgets_ids,
        inherited_letters: state.journal_usage.inherited_letters,
        has_overdue_letters: state.journal_usage.has_overdue_letters,
        letter_share_tenths: state.journal_usage.letter_share_tenths,
        share_half_full: state.journal_usage.is_share_half_full,
        evicted_dead_letters: state.journal_usage.evicted_dead_letters,
        dead_letters: state.journal_usage.dead_letters,
        unhandled_mapping_letters: Some(state.journal_usage.unhandled_mapping_letters),
        last_evicted_at: state.journal_usage.last_evicted_at.map(|at| at.0),
        is_of_destination: state.is_of_destination,
        refused_expression: expression,
        refused_configuration: configuration,
        endpoint: state.endpoint.clone(),
        no_keys,
        refused_requests: requests.collect(),
        single: state.single,
        destinations: state
            .destinations
            .iter()
            .map(encode_forward_queue)
            .collect(),
        // Without these three, a core of 0.7.0 takes the gateway for outdated.
        can_forward: true,
        can_shape: true,
        can_reply: true,
        regions_agree: state.placement.regions_agree.clone().map(encode_problem),
        failing_over: state.placement.failing_over.clone().map(encode_problem),
        subscription_reason: state.subscription.reason.clone(),
        subscription_problem: state.subscription.problem.clone().map(encode_problem),
        handshakes: state.handshakes,
        dropped_repeats: state.dropped_repeats.count,
        repeats_with_other_body: state.dropped_repeats.with_other_body,
        last_repeat_id: state.dropped_repeats.last_id.clone(),
        last_repeat_at: state.dropped_repeats.last_at.map(|at| at.0),
        history: state.history.clone().map(|history| pb::History {
            since: history.since.map(|at| at.0),
            bytes: history.bytes,
            problem: history.problem.map(encode_problem),
        }),
        registration: state.registration.clone().map(|hook| pb::Registration {
            generation: hook.generation,
            reason: hook.reason,
            message: hook.message,
            id: hook.id,
            cursor: hook.cursor,
            pending: hook.pending,
            last_loss: hook.last_loss.map(|at| at.0),
        }),
    }
}
