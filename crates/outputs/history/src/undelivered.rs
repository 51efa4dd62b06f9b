//! Lists, retries and cancels the events of one namespace that are still in the journal: those that wait for a
//! Destination, and dead letters. It reads no file of the history, so it works without `keepFor`.

mod arrived;
mod change;
mod erase;
mod read;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;

use crate::{
    History, KeptEvent, Refusal,
    attempts::key_of,
    dead_letters::Events,
    event::to_timestamp,
    filter::{Filter, Resent},
    without_payloads,
};
use admin::{
    history::{Delivery, EventListPosition, Outcome, Progress},
    queue_requests::QueueAction,
    sessions::Scope,
    undelivered::{ListAnswer, ListRequest, is_event_id},
};
use base::{Millis, QueueId, time::Clock};

/// Time after which a request answers with what it has done, and lets another one run. The ports allow 10 s.
const TIME_SLICE: Duration = Duration::from_secs(1);

/// One namespace's view of a journal.
#[derive(Debug)]
pub struct Undelivered<'a> {
    history: &'a History,
    letters: &'a Events,
    scope: &'a Scope,
}

/// A waiting event or a dead letter that was read from the journal.
struct Candidate {
    kept: KeptEvent,
    /// `namespace/name` of its Ingestor.
    ingestor: String,
    delivery: Delivery,
    is_replayed: bool,
    /// Lets a list go on behind it.
    cursor: String,
}

impl Candidate {
    fn ingestor_name(&self) -> &str {
        self.ingestor.split_once('/').unwrap_or_default().1
    }

    fn list_position(&self) -> EventListPosition {
        let event = &self.kept.event;
        EventListPosition::of(
            to_timestamp(event.accepted_at),
            self.ingestor_name(),
            &event.event_id,
        )
    }

    fn matches_id(&self, id: Option<&str>, with_replayed: bool) -> bool {
        let is_of_event = |id| {
            is_event_id(&self.kept.event.event_id, id)
                || self.delivery.webhook_id.as_deref() == Some(id)
                || self.kept.id.to_string() == id
        };
        self.delivery.id.as_deref() == id
            || (with_replayed || !self.is_replayed) && id.is_none_or(is_of_event)
    }
}

impl<'a> Undelivered<'a> {
    #[must_use]
    pub const fn new(history: &'a History, letters: &'a Events, scope: &'a Scope) -> Self {
        Self {
            history,
            letters,
            scope,
        }
    }

    /// Returns the next events of a request. Their number may be 0 although more follow.
    pub async fn list(&self, request: &ListRequest) -> Result<ListAnswer, Refusal> {
        let (selection, has_payloads) = (&request.selection, self.scope.has_payloads());
        if !has_payloads && (request.payloads || selection.condition.is_some()) {
            let why = "`where` and `payloads: true` need the right to use ingestors/payloads";
            return Err(Refusal::Invalid(why.to_owned()));
        }
        if selection.event_type.is_some()
            || selection.types.is_some()
            || selection.destination.is_some()
        {
            let why = "only histories select by `type` and `destination`: use this request's own `destination`";
            return Err(Refusal::Invalid(why.to_owned()));
        }
        let filter = Filter::new(selection, self.history.gateway.journal.log(), Millis(0))?;
        let filter = filter.within(Some(self.scope));
        let (mut candidates, next) = match (selection.outcome, selection.ids.as_slice()) {
            (Some(Outcome::Waiting), []) => self.read_waiting(request, &filter).await?,
            (Some(Outcome::Failed), []) if let Some(count) = request.newest => {
                self.read_newest_letters(request, &filter, count).await?
            }
            (Some(Outcome::Failed), []) => self.read_letters(request, &filter).await?,
            _ => {
                let why = "the selection needs the outcome `waiting` or `failed`, and no `ids`";
                return Err(Refusal::Invalid(why.to_owned()));
            }
        };
        let is_for_erasure = self.scope.is_for_erasure;
        candidates.retain(|it| it.matches_id(request.id.as_deref(), is_for_erasure));
        let count = candidates.len();
        candidates.retain(|it| {
            let event = &it.kept.event;
            filter.is_in_list_range(it.ingestor_name(), event.accepted_at, &event.event_id)
        });
        let has_passed_over = candidates.len() < count;
        let floor = (selection.list_range.as_ref()).and_then(|it| it.from.as_ref());
        // A caller that names a floor has enough already, and only looks for newer ones to replace them.
        if let Some(newest) = request.newest.filter(|_| floor.is_some()) {
            keep_newest(&mut candidates, newest);
        }
        if selection.outcome == Some(Outcome::Failed) {
            self.mark_arrived(&mut candidates).await;
        } else if !is_for_erasure {
            self.add_retry_states(&mut candidates).await;
        }
        let gateway = self.history.options.gateway_name.clone();
        let (with_payloads, clock) = (request.payloads, Arc::clone(&self.history.gateway.clock));
        let turn = self.history.options.search_turns.wait().await;
        // An expression may parse megabytes.
        let filtering = base::blocking::run(move || {
            let _turn = turn;
            answer_with_matches(candidates, filter, &gateway, with_payloads, &*clock)
        });
        let answer = filtering.await;
        let mut answer = answer.map_err(|error| Refusal::Unavailable(error.to_string()))?;
        if !has_payloads {
            answer.events.iter_mut().for_each(without_payloads::strip);
        }
        answer.next = answer.next.or(next);
        answer.has_passed_over = has_passed_over;
        Ok(answer)
    }

    /// Returns the namespace's queues in which events wait for a Destination, and for an erasure also for a core.
    fn filled_queues(&self) -> Vec<QueueId> {
        let gateway = &self.history.gateway;
        let mut all = gateway.queues.tallies();
        if self.scope.is_for_erasure {
            all.extend(gateway.journal.tallies());
        }
        let filled = all.into_iter().filter(|(_, tally)| tally.backlog > 0);
        let filled = filled.map(|(queue, _)| queue);
        filled
            .filter(|queue| queue.history_owner().is_none() && self.is_own(queue))
            .collect()
    }

    fn is_own(&self, queue: &QueueId) -> bool {
        let owner = self.letters.owner_of(queue);
        owner.is_some_and(|it| self.scope.includes(&it))
    }

    async fn mark_arrived(&self, letters: &mut [Candidate]) {
        let events = letters.iter().map(|it| {
            (
                &it.kept.event,
                it.delivery.reason.as_deref().unwrap_or_default(),
            )
        });
        let events = events.collect::<Vec<_>>();
        for index in self.history.arrived(&events).await {
            if let Some(letter) = letters.get_mut(index) {
                letter.delivery.outcome = Outcome::Sent;
            }
        }
    }

    /// Adds what only the tasks of the queues know about waiting events.
    async fn add_retry_states(&self, candidates: &mut [Candidate]) {
        let mut by_queue: BTreeMap<QueueId, Vec<&mut Candidate>> = BTreeMap::new();
        for candidate in candidates {
            let queue = candidate.kept.event.ingestor.clone();
            by_queue.entry(queue).or_default().push(candidate);
        }
        let (requests, mut asking) = (&self.history.queue_requests, Vec::new());
        for (queue, candidates) in &by_queue {
            let positions = candidates.iter().map(|it| it.kept.id.position).collect();
            asking.push(requests.ask(queue, QueueAction::Inspect, positions));
        }
        let answers = join_all(asking).await;
        for (candidates, answer) in by_queue.into_values().zip(answers) {
            let answer = answer.unwrap_or_default();
            let problem = answer.hold.as_ref().or(answer.last_failure.as_ref());
            for Candidate { kept, delivery, .. } in candidates {
                let retry = answer.retries.get(&kept.id.position);
                let retry = retry.copied().unwrap_or_default();
                let due_at = retry.due_at.filter(|_| answer.hold.is_none());
                delivery.failures = retry.failures;
                delivery.next_attempt_at = due_at.map(to_timestamp);
                delivery.reason = answer.hold.as_ref().map(|it| it.reason.clone());
                delivery.message = problem.map(|it| it.message.clone());
                if let Some(response) = answer.responses.get(&kept.id.position) {
                    let quote = response.quote.as_ref();
                    delivery.last_status = response.status;
                    delivery.last_response = quote.map(|it| it.expose().to_owned());
                }
            }
        }
    }
}

/// Leaves the candidates of the `count` events that come last in the list of events.
fn keep_newest(candidates: &mut Vec<Candidate>, count: usize) {
    let positions: BTreeSet<_> = candidates.iter().map(Candidate::list_position).collect();
    if let Some(first_surplus) = positions.iter().nth_back(count) {
        candidates.retain(|it| it.list_position() > *first_surplus);
    }
}

/// The answer has a cursor if time has run out before the last candidate.
fn answer_with_matches(
    candidates: Vec<Candidate>,
    mut filter: Filter,
    gateway: &str,
    with_payloads: bool,
    clock: &dyn Clock,
) -> ListAnswer {
    let (mut events, mut progress) = (Vec::new(), Progress::default());
    let (deadline, mut next) = (clock.instant() + TIME_SLICE, None);
    for candidate in candidates {
        let (kept, delivery) = (candidate.kept, candidate.delivery);
        filter.set_ingestor(&candidate.ingestor);
        let own = delivery
            .webhook_id
            .iter()
            .map(|id| (key_of(&kept.event), BTreeSet::from([id.clone()])));
        let resent = Resent {
            with_text: own.clone().collect(),
            with_whole_id: own.collect(),
        };
        if filter.matches(&kept, &resent, &mut progress) {
            let id = delivery.id.clone().unwrap_or_default();
            let deliveries = Vec::from_iter((!candidate.is_replayed).then_some(delivery));
            let mut event = kept.to_wire(&candidate.ingestor, gateway, deliveries, with_payloads);
            event.id = id;
            events.push(event);
        }
        if clock.instant() >= deadline {
            next = Some(candidate.cursor);
            break;
        }
    }
    ListAnswer {
        events,
        next,
        failures: progress.failures,
        searched: progress.searched,
        has_passed_over: false,
        first_failure: progress.first_failure,
    }
}
