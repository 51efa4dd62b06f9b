//! Retries and cancels deliveries by their ids. A repeated request queues nothing twice: a waiting event is never
//! copied, and the journal replays a dead letter only once.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures::future::join_all;

use super::{TIME_SLICE, Undelivered};
use crate::{
    Refusal,
    changes::{Action, Remark},
    dead_letters::{ReplayOptions, ReplayTargets},
    search::MAX_BYTES,
};
use admin::{
    audit::Access,
    queue_requests::QueueAction,
    undelivered::{ChangeAnswer, ChangeRequest, ChangeResult, MAX_IDS, TWIN_RETRIED},
    wire::{LetterName, parse_record_id},
};
use api::destination::DestinationReason;
use base::{Letter, Position, QueueId, RecordId};
use journal::{DeadLetter, SubscriptionError};
use ops::admin_port::ErrorResponse;

/// Number of dead letters that are replayed together, and so share a sync.
const LETTER_GROUP: usize = 128;

const ARRIVED: &str = "it was delivered after all. A resend delivers it again";

const STILL_WAITS: &str = "it is being written: try again";

/// An event that is about to be retried or cancelled, without its body.
struct WaitingCopy<'q> {
    queue: &'q QueueId,
    position: Position,
    event_id: Arc<str>,
    body_bytes: usize,
    remark: Remark,
}

/// Returns the first ids of a request, as far as they are those of waiting events.
fn leading_records(request: &ChangeRequest) -> Result<Vec<RecordId>, Refusal> {
    let ids = request.ids.iter().take(MAX_IDS);
    let records: Vec<_> = ids.map_while(|id| parse_record_id(id)).collect();
    match request.ids.first() {
        Some(id) if records.is_empty() => Err(Refusal::Invalid(format!(
            "`{id}` is not the id of a waiting event: take one from the route `undelivered`"
        ))),
        Some(_) | None => Ok(records),
    }
}

/// Returns the first ids of a request, as far as they are those of dead letters.
fn leading_letters(request: &ChangeRequest) -> Vec<LetterName> {
    let ids = request.ids.iter().take(LETTER_GROUP);
    ids.map_while(|id| id.parse().ok()).collect()
}

impl Undelivered<'_> {
    /// Retries the first deliveries of a request now, with the `webhook-id` that they have.
    pub async fn retry(&self, request: &ChangeRequest) -> Result<ChangeAnswer, Refusal> {
        let letters = leading_letters(request);
        if letters.is_empty() {
            let (mut records, queues) = (leading_records(request)?, self.filled_queues());
            let copies = self.read_and_audit(&records, &queues, "retry").await;
            records.truncate(copies.len());
            let answer = self.retry_waiting(&records, &queues).await;
            for (copy, result) in copies.into_iter().zip(&answer.results) {
                if let (Ok(Some(copy)), ChangeResult::Done) = (copy, result) {
                    let remark = copy.remark.by(Action::Retried, &self.scope.user);
                    self.history.keep(&self.scope.namespace, &remark);
                }
            }
            return Ok(answer);
        }
        let options = ReplayOptions {
            to: request.to.as_deref(),
            force: false,
            ignores_when: request.ignores_when,
        };
        Ok(self.replay_letters(letters, options).await)
    }

    /// Makes cancelled dead letters of the first waiting events or dead letters of a request.
    pub async fn cancel(&self, request: &ChangeRequest) -> Result<ChangeAnswer, Refusal> {
        let letters = leading_letters(request);
        if !letters.is_empty() {
            return Ok(self.cancel_letters(letters, request.as_twins).await);
        }
        let (records, queues) = (leading_records(request)?, self.filled_queues());
        let mut cancellations = Vec::new();
        for waiting in self.read_and_audit(&records, &queues, "cancel").await {
            cancellations.push(async move {
                let result = match waiting {
                    Ok(Some(waiting)) => self.give_up(waiting).await,
                    Ok(None) => Ok(ChangeResult::Gone),
                    Err(error) => Err(error),
                };
                result.unwrap_or_else(|error| ChangeResult::Refused(error.to_string()))
            });
        }
        Ok(ChangeAnswer {
            // Side by side, so that they share a commit.
            results: join_all(cancellations).await,
            ..ChangeAnswer::default()
        })
    }

    /// Reads as many of the first `records` as one request may, and logs that the user is about to change them.
    async fn read_and_audit<'q>(
        &self,
        records: &[RecordId],
        queues: &'q [QueueId],
        route: &str,
    ) -> Vec<Result<Option<WaitingCopy<'q>>, SubscriptionError>> {
        let clock = &self.history.gateway.clock;
        let deadline = clock.instant() + TIME_SLICE;
        let (mut read, mut bytes) = (Vec::new(), 0);
        for record in records {
            let waiting = self.read_waiting_copy(*record, queues).await;
            bytes += waiting
                .iter()
                .flatten()
                .map(|it| it.body_bytes)
                .sum::<usize>();
            read.push(waiting);
            if bytes >= MAX_BYTES || clock.instant() >= deadline {
                break;
            }
        }
        let found = read.iter().flatten().flatten();
        let events = found.map(|it| (self.letters.name_for_audit(it.queue), &it.event_id));
        Access::before_change(&self.scope.user, route).log(&events.collect());
        read
    }

    /// Returns the one of `queues` in which an event waits that the namespace may see.
    fn queue_of<'q>(&self, record: RecordId, queues: &'q [QueueId]) -> Option<&'q QueueId> {
        let since = Some(self.scope.namespace_created_at);
        let has_it = |queue: &&QueueId| self.accepted_at(queue, record.position) >= since;
        let is_here = record.log == self.history.gateway.journal.log();
        queues.iter().find(has_it).filter(|_| is_here)
    }

    async fn retry_waiting(&self, records: &[RecordId], queues: &[QueueId]) -> ChangeAnswer {
        let mut answer = ChangeAnswer {
            results: vec![ChangeResult::Gone; records.len()],
            ..ChangeAnswer::default()
        };
        let mut by_queue: BTreeMap<_, (BTreeSet<_>, Vec<_>)> = BTreeMap::new();
        for (record, result) in records.iter().zip(&mut answer.results) {
            if let Some(queue) = self.queue_of(*record, queues) {
                let (positions, results) = by_queue.entry(queue).or_default();
                positions.insert(record.position);
                results.push(result);
            }
        }
        let (requests, mut asking) = (&self.history.queue_requests, Vec::new());
        for (queue, (positions, _)) in &by_queue {
            asking.push(requests.ask(queue, QueueAction::RetryNow, positions.clone()));
        }
        let states = join_all(asking).await;
        for ((_, results), state) in by_queue.into_values().zip(states) {
            let outcome = match state.map(|state| state.hold) {
                Some(None) => ChangeResult::Done,
                Some(Some(hold)) => ChangeResult::Refused(hold.message),
                None => ChangeResult::Refused("its queue is restarting: try again".to_owned()),
            };
            for result in results {
                result.clone_from(&outcome);
            }
        }
        answer
    }

    /// Reads as many of the first dead letters as one request may, and logs that the user is about to change them.
    async fn read_and_audit_letters(
        &self,
        names: Vec<LetterName>,
        route: &str,
    ) -> Vec<Option<DeadLetter>> {
        let (mut letters, mut bytes) = (Vec::new(), 0);
        for name in names {
            let letter = self.letters.find_within(self.scope, name).await.ok();
            bytes += letter.as_ref().map_or(0, |it| it.event.body.len());
            letters.push(letter.filter(|it| !it.replayed));
            if bytes >= MAX_BYTES {
                break;
            }
        }
        let refs = self
            .letters
            .refs_of(letters.iter().flatten().map(|it| &it.event));
        Access::before_change(&self.scope.user, route).log(&refs);
        letters
    }

    async fn cancel_letters(&self, names: Vec<LetterName>, as_twins: bool) -> ChangeAnswer {
        let letters = self.read_and_audit_letters(names, "cancel").await;
        let position_of = |letter: &DeadLetter| letter.id.record.position;
        let what = if as_twins { TWIN_RETRIED } else { "cancelled" };
        let remark = format!("{what} by {}", self.scope.user);
        // The items of one event share an entry.
        let positions: BTreeSet<_> = letters.iter().flatten().map(position_of).collect();
        let queues = &self.history.gateway.queues;
        let cancelling = positions
            .iter()
            .map(|it| queues.cancel_letter(*it, &remark));
        let results: BTreeMap<_, _> = positions.iter().zip(join_all(cancelling).await).collect();
        let result_of = |letter: &Option<DeadLetter>| match letter
            .as_ref()
            .and_then(|it| results.get(&position_of(it)))
        {
            Some(Ok(true)) => ChangeResult::Done,
            Some(Ok(false)) | None => ChangeResult::Gone,
            Some(Err(error)) => ChangeResult::Refused(error.to_string()),
        };
        ChangeAnswer {
            results: letters.iter().map(result_of).collect(),
            ..ChangeAnswer::default()
        }
    }

    async fn replay_letters(
        &self,
        names: Vec<LetterName>,
        options: ReplayOptions<'_>,
    ) -> ChangeAnswer {
        let letters = self.read_and_audit_letters(names, "retry").await;
        let events = letters
            .iter()
            .flatten()
            .map(|it| (&it.event, it.letter.reason.as_ref()))
            .collect::<Vec<_>>();
        let (arrived, mut indexes) = (self.history.arrived(&events).await, 0..);
        let targets = ReplayTargets::default();
        let mut replays = Vec::new();
        for letter in letters {
            let has_arrived =
                letter.is_some() && indexes.next().is_some_and(|it| arrived.contains(&it));
            replays.push(self.replay(&targets, letter, has_arrived, options));
        }
        let mut answer = ChangeAnswer::default();
        for (result, warning) in join_all(replays).await {
            answer.results.push(result);
            answer.warnings.extend(warning);
        }
        answer
    }

    /// Returns the result, and a warning if the event may fail again.
    async fn replay(
        &self,
        targets: &ReplayTargets,
        letter: Option<DeadLetter>,
        has_arrived: bool,
        options: ReplayOptions<'_>,
    ) -> (ChangeResult, Option<String>) {
        let Some(letter) = letter else {
            return (ChangeResult::Gone, None);
        };
        if has_arrived {
            return (ChangeResult::Refused(ARRIVED.to_owned()), None);
        }
        match self.letters.replay_among(targets, &letter, options).await {
            Ok(None) => (ChangeResult::NotSelected, None),
            Ok(Some(replayed)) => {
                self.history.note_retry(self.scope, &letter.event);
                (ChangeResult::Done, replayed.warning)
            }
            Err(ErrorResponse(_, why)) => (ChangeResult::Refused(why), None),
        }
    }

    /// `None`: the event doesn't wait in one of `queues`.
    async fn read_waiting_copy<'q>(
        &self,
        record: RecordId,
        queues: &'q [QueueId],
    ) -> Result<Option<WaitingCopy<'q>>, SubscriptionError> {
        let (gateway, position) = (&self.history.gateway, record.position);
        let Some(queue) = self.queue_of(record, queues) else {
            return Ok(None);
        };
        let copy = gateway
            .queues
            .read(queue, &[position])
            .await?
            .pop()
            .flatten();
        Ok(copy.map(|it| it.event).and_then(|copy| {
            Some(WaitingCopy {
                queue,
                position,
                remark: self.history.remark_on(&copy)?,
                body_bytes: copy.body.len(),
                event_id: copy.event_id,
            })
        }))
    }

    async fn give_up(&self, copy: WaitingCopy<'_>) -> Result<ChangeResult, SubscriptionError> {
        let (history, queues) = (self.history, &self.history.gateway.queues);
        let message = format!("cancelled by {}", self.scope.user);
        let letter = Letter {
            index: 0,
            reason: DestinationReason::Skipped.as_str().into(),
            message: message.clone(),
        };
        queues.give_up(copy.queue, copy.position, letter).await?;
        if self.accepted_at(copy.queue, copy.position).is_some() {
            return Ok(ChangeResult::Refused(STILL_WAITS.to_owned()));
        }
        // Without a dead letter, it was sent at the same moment.
        if queues.is_replayed(copy.position).is_none() {
            return Ok(ChangeResult::Gone);
        }
        // The outcome must outlast the dead letter.
        let mut remark = copy.remark;
        remark.line.error = Some(message);
        remark.line.gave_up = true;
        history.keep(&self.scope.namespace, &remark);
        Ok(ChangeResult::Done)
    }
}
