//! Notes each accepted copy with its requests and its outcome, and keeps the first promise that is broken.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;

use super::cluster::{
    DROPPING, DestinationName, DestinationSettings, EXPIRE_AFTER, ORDERED, REPLYING,
};
use crate::forward::PendingReply;
use base::{LogId, Millis, QueueId, RecordId, testing::clock::RuntimeClock, time::Clock as _};

/// Time in which gateways apply a changed Destination.
const CHANGE_TAKES: Duration = Duration::from_secs(2);

const RATE_WINDOW_SECONDS: u32 = 3;

/// Requests beyond the rate in one window: one for each gateway, one for a restart, and one for the 2 %.
const RATE_SLACK: u32 = 4;

/// Number of replays that may be tried while a new event waits for its first request: those of one run in a lane.
const MAX_REPLAYS_AHEAD: u32 = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Promise {
    /// Each event has exactly one outcome, for a reason that the manual names.
    Accounting,
    Order,
    Rate,
    Pause,
    NewEventsFirst,
    SendersAreAccepted,
    NoWaitForOthers,
    Recovery,
    /// A waiting sender has the response to its own event by the time that the outcome is stored.
    OwnReply,
    Expiry,
    /// A sorted event waits for at most one event of each other key.
    Turns,
    /// A changed URL gets its first request within 5 s, and the old one none after that.
    NewUrl,
}

#[derive(Debug)]
pub(super) struct Violation {
    pub(super) promise: Promise,
    #[expect(dead_code, reason = "a failed test prints it")]
    detail: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Sent,
    GivenUp,
    Dropped,
    /// Skipped or discarded by an operator.
    Removed,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct EventSpec {
    pub(super) destination: DestinationName,
    pub(super) ingestor: usize,
    pub(super) key: u64,
    /// The status with which a healthy service refuses it.
    pub(super) poison: Option<u16>,
}

#[derive(Debug)]
struct StoredCopy {
    event: EventSpec,
    queue: QueueId,
    record: RecordId,
    is_replay: bool,
    accepted_at: Millis,
    sender: Option<PendingReply>,
    requests: u32,
    /// Each open request holds a clone.
    open_requests: Arc<()>,
    replays_ahead: u32,
    is_delivered: bool,
    outcome: Option<Outcome>,
}

impl StoredCopy {
    fn shares_order_with(&self, other: &EventSpec) -> bool {
        let own = &self.event;
        (own.key, own.ingestor, own.destination) == (other.key, other.ingestor, other.destination)
    }

    fn has_expired(&self, now: Millis) -> bool {
        self.event.destination == REPLYING
            && !self.is_replay
            && now.since(self.accepted_at) > EXPIRE_AFTER
    }

    fn is_new_and_waiting(&self) -> bool {
        !self.is_replay && self.outcome.is_none()
    }
}

#[derive(Debug)]
pub(super) struct Ledger {
    pub(super) clock: RuntimeClock,
    /// In the order of acceptance. A copy's number is its index.
    copies: Mutex<Vec<StoredCopy>>,
    numbers: Mutex<HashMap<RecordId, usize>>,
    /// Each Destination's settings, and the time from which they must hold.
    settings: Mutex<BTreeMap<DestinationName, (DestinationSettings, Millis)>>,
    pub(super) requests: Mutex<Vec<(usize, Millis)>>,
    violation: Mutex<Option<Violation>>,
}

impl Ledger {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            clock: RuntimeClock::at(Millis(1_000_000_000)),
            copies: Mutex::default(),
            numbers: Mutex::default(),
            settings: Mutex::default(),
            requests: Mutex::default(),
            violation: Mutex::default(),
        })
    }

    pub(super) fn report(&self, promise: Promise, detail: String) {
        let detail = format!("at {}: {detail}", self.clock.now().0);
        self.violation
            .lock()
            .get_or_insert(Violation { promise, detail });
    }

    pub(super) fn verdict(&self) -> Result<(), Violation> {
        self.violation.lock().take().map_or(Ok(()), Err)
    }

    pub(super) fn note_settings(&self, name: DestinationName, settings: DestinationSettings) {
        self.settings
            .lock()
            .insert(name, (settings, self.clock.now().plus(CHANGE_TAKES)));
    }

    pub(super) fn next_number(&self) -> usize {
        self.copies.lock().len()
    }

    pub(super) fn note_copy(
        &self,
        event: EventSpec,
        queue: QueueId,
        record: RecordId,
        is_replay: bool,
        sender: Option<PendingReply>,
    ) {
        self.numbers.lock().insert(record, self.next_number());
        self.copies.lock().push(StoredCopy {
            event,
            queue,
            record,
            is_replay,
            accepted_at: self.clock.now(),
            sender,
            requests: 0,
            open_requests: Arc::default(),
            replays_ahead: 0,
            is_delivered: false,
            outcome: None,
        });
    }

    /// Ends the waits at a gateway that stops, or whose Ingestors may be gone.
    pub(super) fn hang_up(&self, log: LogId) {
        for copy in self
            .copies
            .lock()
            .iter_mut()
            .filter(|it| it.record.log == log)
        {
            copy.sender = None;
        }
    }

    pub(super) fn event_at(&self, record: RecordId) -> EventSpec {
        self.copies.lock()[self.numbers.lock()[&record]].event
    }

    /// Checks a request, which counts as open until the second result is dropped.
    pub(super) fn begin_request(&self, number: usize) -> (EventSpec, Arc<()>) {
        let mut copies = self.copies.lock();
        self.requests.lock().push((number, self.clock.now()));
        self.check_order(&copies, number);
        self.check_settings(&copies, copies[number].event.destination);
        if copies[number].is_replay && copies[number].requests == 0 {
            self.check_new_events_first(&mut copies, number);
        }
        let copy = &mut copies[number];
        if matches!(copy.outcome, Some(Outcome::Sent | Outcome::GivenUp)) {
            self.report(Promise::Accounting, format!("another request for {copy:?}"));
        }
        if copy.has_expired(self.clock.now()) {
            self.report(Promise::Expiry, format!("a request for {copy:?}"));
        }
        copy.requests += 1;
        (copy.event, Arc::clone(&copy.open_requests))
    }

    fn check_order(&self, copies: &[StoredCopy], number: usize) {
        let copy = &copies[number];
        if copy.event.destination.1 != ORDERED {
            return;
        }
        for (other_number, other) in copies.iter().enumerate() {
            if !other.shares_order_with(&copy.event) {
                continue;
            }
            let must_come_first = if copy.is_replay {
                other.outcome.is_none()
                    && (&other.queue, other.record.log) == (&copy.queue, copy.record.log)
            } else {
                other.is_new_and_waiting()
            };
            if other_number < number && must_come_first {
                self.report(Promise::Order, format!("{copy:?} overtakes {other:?}"));
            }
            if Arc::strong_count(&other.open_requests) > 1 {
                self.report(Promise::Order, format!("{copy:?} overlaps with {other:?}"));
            }
        }
    }

    fn check_settings(&self, copies: &[StoredCopy], destination: DestinationName) {
        let ((settings, since), now) = (&self.settings.lock()[&destination], self.clock.now());
        if settings.is_paused && now > *since {
            self.report(Promise::Pause, format!("a request to {destination:?}"));
        }
        let Some(rate) = settings.rate else { return };
        let from = now
            .minus(Duration::from_secs(RATE_WINDOW_SECONDS.into()))
            .max(*since);
        let requests = self.requests.lock();
        let recent = requests.iter().rev().take_while(|(_, at)| *at > from);
        let count = recent
            .filter(|(number, _)| copies[*number].event.destination == destination)
            .count();
        if count as u32 > rate * RATE_WINDOW_SECONDS + RATE_SLACK {
            self.report(
                Promise::Rate,
                format!("{count} requests to {destination:?} with the rate {rate}"),
            );
        }
    }

    fn check_new_events_first(&self, copies: &mut [StoredCopy], replay: usize) {
        let (event, queue, log) = (
            copies[replay].event,
            copies[replay].queue.clone(),
            copies[replay].record.log,
        );
        // An expired event never gets a request.
        let now = self.clock.now();
        for new in copies
            .iter_mut()
            .filter(|it| it.requests == 0 && it.is_new_and_waiting() && !it.has_expired(now))
        {
            // An ordered event of another key may have to wait for an earlier one.
            let competes = match event.destination.1 {
                ORDERED => new.shares_order_with(&event),
                _ => (&new.queue, new.record.log) == (&queue, log),
            };
            new.replays_ahead += u32::from(competes);
            if new.replays_ahead > MAX_REPLAYS_AHEAD {
                self.report(Promise::NewEventsFirst, format!("{new:?}"));
            }
        }
    }

    pub(super) fn note_delivery(&self, number: usize) {
        self.copies.lock()[number].is_delivered = true;
    }

    /// Takes an outcome that the journal has stored. As there, the first one counts.
    pub(super) fn settle(&self, record: RecordId, outcome: Outcome) {
        let mut copies = self.copies.lock();
        let number = self.numbers.lock()[&record];
        let copy = &mut copies[number];
        if let (Some(sender), Outcome::Sent) = (copy.sender.take(), outcome) {
            let reply = sender.finish().and_then(Result::ok).map(|it| it.body);
            if reply != Some(number.to_string().into()) {
                self.report(Promise::OwnReply, format!("{reply:?} for {copy:?}"));
            }
        }
        let has_reason = match outcome {
            Outcome::Sent => copy.is_delivered,
            Outcome::GivenUp if copy.has_expired(self.clock.now()) => true,
            // It must have failed before and after the success of another event.
            Outcome::GivenUp => copy.event.poison == Some(422) || copy.requests >= 3,
            Outcome::Dropped => copy.event.destination.1 == DROPPING,
            Outcome::Removed => true,
        };
        if !has_reason {
            self.report(Promise::Accounting, format!("{outcome:?}: {copy:?}"));
        }
        copy.outcome.get_or_insert(outcome);
    }

    /// Reports the first copy that has had no request, or several.
    pub(super) fn expect_each_tried_once(&self) {
        if let Some(copy) = self.copies.lock().iter().find(|it| it.requests != 1) {
            self.report(Promise::Accounting, format!("not tried once: {copy:?}"));
        }
    }

    /// Reports the first copy that has no outcome.
    pub(super) fn expect_all_settled(&self, promise: Promise) {
        if let Some(copy) = self.copies.lock().iter().find(|it| it.outcome.is_none()) {
            self.report(promise, format!("no outcome for {copy:?}"));
        }
    }
}
