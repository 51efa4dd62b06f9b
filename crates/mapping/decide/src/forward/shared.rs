//! Turns a publisher's copy back into the sender's request, decides which teams get it, and makes their copies.

use std::{cell::OnceCell, collections::BTreeMap, time::Duration};

use super::{
    CompiledQueue, Copies, OPERATIONS_PER_EVENT, copies_with,
    headers::{
        INGESTOR_HEADER, METHOD_HEADER, RECEIVED_AT_HEADER, RESEND_HEADER, WEBHOOK_ID_HEADER,
        header, hops, is_removed, mark_resent, received_at,
    },
    owed::HANDOVER_HEADER,
    query_of_copy, refuse_upper_case, to_bool,
    unsplit::{self, UNSPLIT_HEADER},
};
use crate::{
    inputs::{inputs_with_body, parse_body},
    names,
    pipeline::WHOLE,
};
use api::annotations::HOPS_HEADER;
use base::{Event, Key, KeyHash, LetterId, Millis, Origin, PackedHeaders, Position, RecordId};
use cel::{Budget, Inputs, Program, Scope, Value};

/// Time from the fan-out for which a subscriber recognises an event that is offered again.
const KEY_WINDOW: Duration = Duration::from_hours(24);

/// The compiled `subscribers.when` of a Destination.
#[derive(Clone, Debug)]
pub struct SharingCondition(Program);

/// The value of the variable `subscriber` for one namespace.
#[derive(Clone, Debug)]
pub struct TeamVariable(Value);

/// The owner's `when` with the variables of one event.
#[derive(Debug)]
pub struct SharingFilter<'a> {
    program: &'a Program,
    inputs: Result<Inputs, String>,
}

/// An event on its way from a publisher's queue to subscribers. Its body is parsed once for all of them.
#[derive(Debug)]
pub struct SharedEvent<'a> {
    copy: &'a Event,
    request: Event,
    body: OnceCell<Result<Value, String>>,
}

impl SharingCondition {
    /// Compiles the expression, or says what is wrong with it.
    pub fn new(text: &str) -> Result<Self, String> {
        let program = Program::compile_with(text, Scope::REQUEST, vec!["subscriber".into()]);
        refuse_upper_case(program.map_err(|error| error.to_string())?).map(Self)
    }

    #[must_use]
    pub fn for_event(&self, event: &SharedEvent<'_>) -> SharingFilter<'_> {
        let publisher = header(event.copy, INGESTOR_HEADER).and_then(|it| it.split_once('/'));
        let source = publisher.map_or("", |(_namespace, name)| name);
        let checked = unsplit::check_when(&self.0, &event.request);
        SharingFilter {
            program: &self.0,
            inputs: checked.and_then(|()| event.inputs(&event.request, source, self.0.uses())),
        }
    }
}

impl SharingFilter<'_> {
    /// Returns whether a team gets the event. The error may quote the payload, so only the owner may see it.
    pub fn passes(&self, team: &TeamVariable) -> Result<bool, String> {
        let inputs = self.inputs.as_ref().map_err(Clone::clone)?;
        let mut budget = Budget::new(OPERATIONS_PER_EVENT);
        let value = (self.program).evaluate_with(inputs, vec![team.0.clone()], &mut budget);
        to_bool(value.map_err(|fault| fault.to_string())?)
    }
}

impl TeamVariable {
    #[must_use]
    pub fn new(namespace: &str, labels: &BTreeMap<String, String>) -> Self {
        let labels = labels
            .iter()
            .map(|(key, value)| (&**key, Value::text(value)));
        Self(Value::record(vec![
            ("namespace", Value::text(namespace)),
            ("labels", Value::record(labels.collect())),
        ]))
    }
}

/// Returns the origin of a replay in the journal of `record` that settles no dead letter.
const fn replay_in(record: RecordId) -> Origin {
    let record = RecordId {
        position: Position::NO_DEAD_LETTER,
        ..record
    };
    Origin::Replay {
        letter: LetterId {
            record,
            index: WHOLE,
        },
    }
}

impl<'a> SharedEvent<'a> {
    /// `record` is the copy's place in the journal.
    #[must_use]
    pub fn new(copy: &'a Event, record: RecordId) -> Self {
        let forwarded = copy.headers.pairs().filter(|(name, _)| !is_removed(name));
        let mut headers: Vec<_> = forwarded.collect();
        let method = header(copy, METHOD_HEADER).filter(|it| *it != "POST");
        headers.extend(method.map(|it| (METHOD_HEADER, it)));
        headers.extend(header(copy, UNSPLIT_HEADER).map(|it| (UNSPLIT_HEADER, it)));
        // The fan-out is no hop, since it can't be part of a loop.
        let earlier_hops = hops(copy).saturating_sub(1);
        let earlier_hops = (earlier_hops > 0).then(|| earlier_hops.to_string());
        headers.extend(earlier_hops.as_deref().map(|it| (HOPS_HEADER, it)));
        let origin = match copy.origin {
            Origin::Request => Origin::Request,
            Origin::Replay { .. } => replay_in(record),
        };
        let request = Event {
            origin,
            traceparent: header(copy, "traceparent").map(Box::from),
            query: query_of_copy(copy).into(),
            ..copy.with_headers(PackedHeaders::new(&headers))
        };
        Self {
            copy,
            request,
            body: OnceCell::new(),
        }
    }

    /// Returns the sender's request, which still names the publisher's queue and spec.
    #[must_use]
    pub const fn request(&self) -> &Event {
        &self.request
    }

    /// Makes it arrive as a replay, with a time that keeps a subscriber's history in order.
    pub const fn replay_at(&mut self, at: Millis, record: RecordId) {
        self.request.origin = replay_in(record);
        self.request.accepted_at = at;
    }

    /// Returns the idempotency key under which subscribers store the event.
    #[must_use]
    pub fn key(&self, now: Millis) -> Key {
        let id = header(self.copy, WEBHOOK_ID_HEADER).unwrap_or(&self.copy.event_id);
        // After the publisher's `idempotency.window`, a new event can have the same `webhook-id`.
        let time = self.copy.accepted_at.0.to_be_bytes();
        let digest = match header(self.copy, HANDOVER_HEADER) {
            Some(handover) => names::digest(&[id.as_bytes(), &time, handover.as_bytes()]),
            None => names::digest(&[id.as_bytes(), &time]),
        };
        Key {
            hash: KeyHash(digest.first_chunk().copied().unwrap_or_default()),
            window: now.since(self.request.accepted_at) + KEY_WINDOW,
            named: false,
        }
    }

    /// Returns one subscriber's copies. `event` is the request as that subscriber stores it.
    #[must_use]
    pub(super) fn copies(&self, queues: &[CompiledQueue], event: &Event) -> Copies {
        let inputs = |source: &str, used| self.inputs(event, source, used);
        let mut copies = copies_with(queues, event, inputs);
        let run = header(self.copy, RESEND_HEADER);
        let has_other_time = received_at(self.copy) != event.accepted_at;
        let withheld = copies.withheld.iter_mut().map(|(copy, _)| copy);
        for copy in copies.events.iter_mut().chain(withheld) {
            if copy.ingestor.history_owner().is_some() {
                // A history counts only new events.
                copy.origin = Origin::Request;
            } else if run.is_some() || has_other_time {
                *copy = self.with_publishers_marks(copy, run);
            }
        }
        copies
    }

    fn with_publishers_marks(&self, copy: &Event, run: Option<&str>) -> Event {
        let mut headers: Vec<_> = copy.headers.pairs().collect();
        let own = headers
            .iter_mut()
            .find(|(name, _)| *name == RECEIVED_AT_HEADER);
        if let Some(((_, own), stated)) = own.zip(header(self.copy, RECEIVED_AT_HEADER)) {
            *own = stated;
        }
        let mut copy = copy.with_headers(PackedHeaders::new(&headers));
        if let Some(run) = run {
            mark_resent(&mut copy, run);
        }
        copy
    }

    fn inputs(&self, event: &Event, source: &str, used: Scope) -> Result<Inputs, String> {
        let parse = || parse_body(&self.request).map_err(|error| error.to_string());
        let body = || self.body.get_or_init(parse).clone();
        inputs_with_body(event, (&event.query, source), used, body)
    }
}
