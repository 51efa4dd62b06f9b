//! Reads the next waiting events or dead letters of a namespace, a bounded part at a time.

use std::{
    collections::{BTreeMap, HashMap},
    str::FromStr,
};

use super::{Candidate, TIME_SLICE, Undelivered};
use crate::{
    KeptEvent, Refusal,
    dead_letters::Events,
    filter::Filter,
    search::{MAX_BYTES, MAX_EVENTS},
};
use admin::{
    history::{Delivery, OBSERVATIONS, Outcome},
    sessions::Scope,
    undelivered::ListRequest,
    wire::LetterName,
};
use base::{Event, IngestorUid, LetterId, Millis, Position, QueueId, RecordId};
use decide::forward::{
    WEBHOOK_ID_HEADER, header,
    owed::{OWED_HEADER, debts_of},
    query_of_copy,
};

/// Number of events that one request looks up in the journal's index. For waiting ones, it doesn't yield meanwhile.
const MAX_LOOKUPS: usize = 2_048;

/// Number of dead letters that are listed at once. The journal reads each from disk.
const LETTER_BATCH: usize = 32;

/// Candidates, and the cursor if more may follow.
type Part = (Vec<Candidate>, Option<String>);

pub(super) fn destination_of(queue: &QueueId) -> &str {
    queue
        .split_forward_queue()
        .map_or(OBSERVATIONS, |(_, name)| name)
}

/// Returns `namespace/name` of a queue's Ingestor. `None`: the queue isn't asked for, or is another namespace's.
fn wanted_ingestor(
    queue: &QueueId,
    letters: &Events,
    scope: &Scope,
    request: &ListRequest,
) -> Option<String> {
    let owner = letters.owner_of(queue).filter(|it| scope.includes(it))?;
    let name = format!("{}/{}", owner.namespace, owner.name);
    let (ingestor, destination) = (&request.selection.ingestor, request.destination.as_deref());
    let is_wanted = (ingestor.is_empty() || *ingestor == name)
        && destination.is_none_or(|it| it == destination_of(queue));
    is_wanted.then_some(name)
}

fn parse_cursor<T: FromStr>(request: &ListRequest) -> Result<Option<T>, Refusal> {
    let cursor = request.cursor.as_deref().map(str::parse).transpose();
    let why = "the cursor isn't the `next` of an answer to the same selection";
    cursor.map_err(|_unreadable| Refusal::Invalid(why.to_owned()))
}

/// The place of a dead letter among those of the newest events, as `TIME@NAME`.
struct LetterCursor(Millis, LetterId);

impl FromStr for LetterCursor {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (time, name) = text.split_once('@').ok_or(())?;
        let LetterName(id) = name.parse().map_err(drop)?;
        Ok(Self(Millis(time.parse().map_err(drop)?), id))
    }
}

impl Candidate {
    fn waiting(id: RecordId, mut event: Event, ingestor: String) -> Self {
        let mut delivery = Delivery::default();
        destination_of(&event.ingestor).clone_into(&mut delivery.destination);
        delivery.outcome = Outcome::Waiting;
        delivery.id = Some(id.to_string());
        if event.ingestor.split_forward_queue().is_some() {
            delivery.webhook_id = header(&event, WEBHOOK_ID_HEADER).map(str::to_owned);
            event.query = query_of_copy(&event).into();
            let debts = debts_of(&event).into_iter().flatten().flatten();
            delivery.subscribers = debts.map(|it| (it.team.to_string(), it.state())).collect();
            event.headers = event.headers.without(OWED_HEADER);
        }
        let kept = KeptEvent {
            id,
            event,
            destinations: Vec::new(),
            withheld: Vec::new(),
            request_id: None,
        };
        Self {
            kept,
            ingestor,
            delivery,
            is_replayed: false,
            cursor: id.position.0.to_string(),
        }
    }

    fn failed(letter: journal::DeadLetter, ingestor: String) -> Self {
        let mut candidate = Self::waiting(letter.id.record, letter.event, ingestor);
        candidate.is_replayed = letter.replayed;
        candidate.cursor = LetterName(letter.id).to_string();
        let delivery = &mut candidate.delivery;
        delivery.outcome = Outcome::Failed;
        delivery.id = Some(LetterName(letter.id).to_string());
        delivery.reason = Some(letter.letter.reason.as_ref().to_owned());
        delivery.message = Some(letter.letter.message);
        candidate
    }
}

impl Undelivered<'_> {
    /// Returns when the event at a position was accepted. `None`: it doesn't wait in this queue.
    pub(super) fn accepted_at(&self, queue: &QueueId, position: Position) -> Option<Millis> {
        let queues = &self.history.gateway.queues;
        let before = position.0.checked_sub(1).map(Position);
        let accepted_at = queues.accepted_at_after(queue, before)?;
        (queues.oldest_after(queue, before)?.position == position).then_some(accepted_at)
    }

    pub(super) async fn read_waiting(
        &self,
        request: &ListRequest,
        filter: &Filter,
    ) -> Result<Part, Refusal> {
        self.history.wait_for_marks().await;
        let queues = &self.history.gateway.queues;
        let mut cursor = parse_cursor(request)?.map(Position);
        let with_ingestor = |queue| {
            let ingestor = wanted_ingestor(&queue, self.letters, self.scope, request)?;
            Some((queue, ingestor))
        };
        let filled = self.filled_queues().into_iter();
        let wanted: BTreeMap<_, _> = filled.filter_map(with_ingestor).collect();
        let newest = |queue: &QueueId, before| {
            let copy = queues.newest_before(queue, before)?;
            Some((copy.position, (queue.clone(), copy.bytes)))
        };
        // Taking the newest of all queues lets one position say where to go on in each.
        let mut unread: BTreeMap<_, _> =
            wanted.keys().filter_map(|it| newest(it, cursor)).collect();
        let mut chosen: BTreeMap<QueueId, Vec<Position>> = BTreeMap::new();
        let (mut lookups, mut count, mut bytes) = (0, 0, 0);
        // A search by content, or within a batch, drops most of what it reads.
        let is_search = request.id.is_some()
            || !filter.whole_ids.is_empty()
            || request.searches_payloads()
            || request.selection.list_range.is_some();
        while lookups < MAX_LOOKUPS
            && (is_search || count < MAX_EVENTS)
            && bytes < MAX_BYTES
            && let Some((position, (queue, size))) = unread.pop_last()
        {
            (cursor, lookups) = (Some(position), lookups + 1);
            unread.extend(newest(&queue, cursor));
            let accepted_at = self.accepted_at(&queue, position);
            if accepted_at.is_some_and(|at| filter.includes_time(at)) {
                (count, bytes) = (count + 1, bytes + size as usize);
                chosen.entry(queue).or_default().push(position);
            }
        }
        let (mut candidates, log) = (Vec::new(), filter.log);
        for (queue, ingestor) in wanted {
            let positions = chosen.remove(&queue).unwrap_or_default();
            let copies = queues.read(&queue, &positions).await.map_err(|error| {
                Refusal::Unavailable(format!(
                    "cannot read the waiting events of {ingestor}: {error}"
                ))
            })?;
            for (position, copy) in positions.into_iter().zip(copies) {
                let id = RecordId { log, position };
                candidates
                    .extend(copy.map(|it| Candidate::waiting(id, it.event, ingestor.clone())));
            }
        }
        candidates.sort_by_key(|it| std::cmp::Reverse(it.kept.id.position));
        let next = cursor.filter(|_| !unread.is_empty());
        Ok((candidates, next.map(|position| position.0.to_string())))
    }

    pub(super) async fn read_letters(
        &self,
        request: &ListRequest,
        filter: &Filter,
    ) -> Result<Part, Refusal> {
        let gateway = &self.history.gateway;
        let deadline = gateway.clock.instant() + TIME_SLICE;
        let mut after = parse_cursor::<LetterName>(request)?.map(|name| name.0);
        let is_of_letter = request
            .id
            .as_ref()
            .is_some_and(|it| it.parse::<LetterName>().is_ok());
        // The index lists no replayed ones, and finds the few of a span of time without reading the others.
        if request.selection.until.is_some() && !is_of_letter && !self.scope.is_for_erasure {
            let mut letters = self.indexed_letters(request, filter);
            letters.retain(|(_, id)| Some(*id) > after);
            return Ok(self
                .read_indexed(request, &letters, MAX_EVENTS, |_, name| name.to_string())
                .await);
        }
        let (mut candidates, mut bytes) = (Vec::new(), 0);
        loop {
            let (is_wanted, since) = (self.owner_filter(request), self.scope.namespace_created_at);
            let listing = gateway
                .queues
                .letters_of(is_wanted, since, after, LETTER_BATCH);
            let summaries = listing.await;
            if summaries.is_empty() {
                return Ok((candidates, None));
            }
            for summary in summaries {
                after = Some(summary.id);
                let name = Some(LetterName(summary.id).to_string());
                if (!summary.replayed || name == request.id || self.scope.is_for_erasure)
                    && filter.includes_time(summary.accepted_at)
                    && let Some(ingestor) =
                        wanted_ingestor(&summary.ingestor, self.letters, self.scope, request)
                    && let Some(letter) = gateway.journal.letter(summary.id).await
                {
                    let candidate = Candidate::failed(letter, ingestor);
                    bytes += candidate.kept.size();
                    candidates.push(candidate);
                }
                let is_full = candidates.len() >= MAX_EVENTS || bytes >= MAX_BYTES;
                if is_full || gateway.clock.instant() >= deadline {
                    return Ok((candidates, name));
                }
            }
        }
    }

    /// Chooses in the journal's index, and reads only what it returns.
    pub(super) async fn read_newest_letters(
        &self,
        request: &ListRequest,
        filter: &Filter,
        count: usize,
    ) -> Result<Part, Refusal> {
        let before = parse_cursor(request)?.map(|LetterCursor(at, id)| (at, id));
        let mut letters = self.indexed_letters(request, filter);
        letters.retain(|letter| before.is_none_or(|it| *letter < it));
        // They are nearly sorted, which this sort makes use of.
        letters.sort_by_key(|(at, _)| *at);
        letters.reverse();
        let cursor = |at: Millis, name| format!("{}@{name}", at.0);
        // Within a batch, most of what is read is dropped.
        let count = match request.selection.list_range {
            Some(_) => MAX_LOOKUPS,
            None => count.min(MAX_EVENTS),
        };
        Ok(self.read_indexed(request, &letters, count, cursor).await)
    }

    /// Returns the unreplayed dead letters of a request's queues and times, by their ids.
    fn indexed_letters(&self, request: &ListRequest, filter: &Filter) -> Vec<(Millis, LetterId)> {
        let queues = &self.history.gateway.queues;
        let all = queues.letter_counts().into_iter().map(|(queue, _)| queue);
        let wanted: Vec<_> = all.filter(self.owner_filter(request)).collect();
        let mut letters = queues.unreplayed_letters(&wanted);
        letters.retain(|(at, _)| filter.includes_time(*at));
        letters.sort_by_key(|(_, id)| *id);
        letters
    }

    async fn read_indexed(
        &self,
        request: &ListRequest,
        mut unread: &[(Millis, LetterId)],
        count: usize,
        cursor_of: fn(Millis, LetterName) -> String,
    ) -> Part {
        let gateway = &self.history.gateway;
        let deadline = gateway.clock.instant() + TIME_SLICE;
        let mut candidates = Vec::new();
        let mut bytes = 0;
        while let Some(&(accepted_at, id)) = unread.split_off_first() {
            let cursor = cursor_of(accepted_at, LetterName(id));
            if let Some(letter) = gateway.journal.letter(id).await
                && let Some(ingestor) =
                    wanted_ingestor(&letter.event.ingestor, self.letters, self.scope, request)
            {
                let candidate = Candidate {
                    cursor: cursor.clone(),
                    ..Candidate::failed(letter, ingestor)
                };
                bytes += candidate.kept.size();
                candidates.push(candidate);
            }
            let is_full = candidates.len() >= count || bytes >= MAX_BYTES;
            if !unread.is_empty() && (is_full || gateway.clock.instant() >= deadline) {
                return (candidates, Some(cursor));
            }
        }
        (candidates, None)
    }

    pub(super) fn owner_filter(&self, request: &ListRequest) -> journal::forward::OwnerFilter {
        let (letters, scope, request) = (self.letters.clone(), self.scope.clone(), request.clone());
        let mut known = HashMap::new();
        Box::new(move |queue: &IngestorUid| {
            let is_wanted = || wanted_ingestor(queue, &letters, &scope, &request).is_some();
            *known.entry(queue.clone()).or_insert_with(is_wanted)
        })
    }
}
