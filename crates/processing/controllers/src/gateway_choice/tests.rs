use futures::future::BoxFuture;

use super::*;
use base::time::{Clock, SystemClock};
use reports::{
    facts::IngestorState,
    outgoing::{Answer, NotSent, SendRequest},
    pace::{PaceAnswer, PaceRequest},
};

const LOCAL: LogId = LogId(1);
const STORED: LogId = LogId(2);
const EXITED: LogId = LogId(99);

/// A journal that is only chosen, and never called.
struct Candidate(LogId, JournalRole);

impl Gateway for Candidate {
    fn log(&self) -> LogId {
        self.0
    }

    fn role(&self) -> JournalRole {
        self.1
    }

    fn is_connected(&self) -> bool {
        self.0 != EXITED
    }

    fn facts(&self, _: &IngestorUid) -> Option<IngestorState> {
        None
    }

    fn append<'a>(
        &'a self,
        _: Batch,
        _: &'a dyn Clock,
    ) -> BoxFuture<'a, Result<BatchCounts, BatchError>> {
        unreachable!()
    }

    fn send(&self, _: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>> {
        unreachable!()
    }

    fn pace(&self, _: PaceRequest) -> BoxFuture<'_, Result<PaceAnswer, NotSent>> {
        unreachable!()
    }
}

/// Returns both journals of a gateway with a store, of which the one with the id `accepting` takes events.
fn with_store(accepting: LogId) -> Vec<Arc<dyn Gateway>> {
    let local = JournalRole::Local {
        is_accepting: accepting == LOCAL,
        is_idle: false,
    };
    let stored = JournalRole::Stored {
        is_accepting: accepting == STORED,
        is_withdrawn: false,
    };
    vec![
        Arc::new(Candidate(LOCAL, local)),
        Arc::new(Candidate(STORED, stored)),
    ]
}

fn selector(purpose: Purpose, chosen: Option<LogId>) -> GatewaySelector {
    GatewaySelector::new(IngestorUid("i".into()), purpose, chosen)
}

fn choice(
    selector: &mut GatewaySelector,
    gateways: Vec<Arc<dyn Gateway>>,
    now: Instant,
) -> Option<LogId> {
    let chosen = selector.choose_among(gateways, now, || true);
    chosen.ok().map(|it| it.log())
}

#[test]
fn a_source_follows_the_accepting_journal_as_soon_as_its_cursor_is_stored() {
    let (mut source, now) = (selector(Purpose::Append, None), SystemClock.instant());
    for accepting in [STORED, LOCAL, STORED] {
        assert_eq!(
            choice(&mut source, with_store(accepting), now),
            Some(accepting)
        );
    }
    let without_cursor = source.choose_among(with_store(LOCAL), now, || false);
    assert!(without_cursor.is_err());
}

#[test]
fn a_source_waits_for_a_journal_that_is_away() {
    let (mut source, now) = (
        selector(Purpose::Append, Some(LogId(9))),
        SystemClock.instant(),
    );
    assert_eq!(choice(&mut source, with_store(STORED), now), None);
    let later = now + FAILOVER_AFTER;
    assert_eq!(choice(&mut source, with_store(STORED), later), Some(STORED));
}

#[test]
fn only_a_journal_with_a_store_is_tried_again_soon_after_its_refusal() {
    let (mut source, now) = (
        selector(Purpose::Append, Some(STORED)),
        SystemClock.instant(),
    );
    source.on_rejection(now, STORED, &BatchError::Closing);
    assert_eq!(choice(&mut source, with_store(STORED), now), None);
    let soon = now + AVOID_BRIEFLY_FOR;
    assert_eq!(choice(&mut source, with_store(STORED), soon), Some(STORED));
    let stopping = || vec![Arc::new(Candidate(STORED, JournalRole::Only)) as _];
    assert_eq!(choice(&mut source, stopping(), soon), None);
    assert_eq!(
        choice(&mut source, stopping(), now + AVOID_FOR),
        Some(STORED)
    );
}

#[test]
fn messages_go_by_way_of_a_local_journal_even_if_it_accepts_nothing() {
    for chosen in [None, Some(STORED)] {
        let mut destination = selector(Purpose::Send, chosen);
        let chosen = choice(&mut destination, with_store(STORED), SystemClock.instant());
        assert_eq!(chosen, Some(LOCAL));
    }
}

fn without_store(logs: &[u32]) -> Vec<Arc<dyn Gateway>> {
    let gateway = |log: &u32| Arc::new(Candidate(LogId(*log), JournalRole::Only)) as _;
    logs.iter().map(gateway).collect()
}

#[test]
fn a_destination_waits_only_for_a_gateway_that_may_know_a_repeat() {
    let (mut destination, now) = (
        selector(Purpose::Send, Some(LogId(1))),
        SystemClock.instant(),
    );
    let chosen = |destination: &mut GatewaySelector, log, now| {
        choice(destination, without_store(&[log]), now) == Some(LogId(log))
    };
    assert!(!chosen(&mut destination, 2, now));
    destination.unpin();
    assert!(chosen(&mut destination, 2, now));
    assert!(chosen(&mut destination, 3, now));
    destination.pin();
    assert!(!chosen(&mut destination, 4, now));
    assert!(chosen(&mut destination, 4, now + FAILOVER_AFTER));
    assert!(!destination.is_pinned());
}

#[test]
fn a_destination_leaves_a_closing_gateway_at_once_and_finds_it_after_its_restart() {
    let (mut destination, now) = (
        selector(Purpose::Send, Some(LogId(1))),
        SystemClock.instant(),
    );
    let mut after_closing = |log, now| {
        destination.on_closing(now, LogId(log));
        choice(&mut destination, without_store(&[1, 2]), now)
    };
    assert_eq!(after_closing(1, now), Some(LogId(2)));
    assert_eq!(after_closing(2, now), None);
    assert_eq!(after_closing(2, now + AVOID_BRIEFLY_FOR), Some(LogId(1)));
}

#[test]
fn a_source_waits_also_for_the_journal_that_it_has_chosen_itself() {
    let (mut source, now) = (selector(Purpose::Append, None), SystemClock.instant());
    let first = choice(&mut source, without_store(&[1]), now);
    assert_eq!(first, Some(LogId(1)));
    assert_eq!(choice(&mut source, without_store(&[2]), now), None);
}

#[test]
fn a_quiet_destination_sends_nothing_to_its_gateway_that_has_just_exited() {
    let both = [EXITED, LOCAL].map(|log| Arc::new(Candidate(log, JournalRole::Only)) as _);
    let mut destination = selector(Purpose::Send, Some(EXITED));
    destination.unpin();
    let chosen = choice(&mut destination, both.into(), SystemClock.instant());
    assert_eq!(chosen, Some(LOCAL));
}
