//! Defines the test cases that the journal must pass on every disk, and over the network.
//!
//! A case opens a journal on the given storage, may cut the power and reopen it, and panics where the journal breaks
//! what `port` promises.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a suite of tests; it is only compiled for them"
)]

/// Asserts that a value matches a pattern, and shows the value if it doesn't.
macro_rules! assert_matches {
    ($value:expr, $pattern:pat $(if $guard:expr)?) => {{
        let value = &$value;
        assert!(matches!(value, $pattern $(if $guard)?), "{value:?}");
    }};
}

mod batches;
mod bench;
mod claims;
mod ends;
mod keys;
mod letters;
mod limits;
mod lists;
mod order;

use std::{fmt, num::NonZeroU32, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use sha2::{Digest as _, Sha256};

use self::bench::Bench;
use super::{
    AppendError, Appended, Claim, EventOutcome, FetchLimit, ItemCounts, Journal, OutcomeKind,
    Subscription, port::Intake,
};
use base::{
    Epoch, Event, Holder, IngestorUid, Key, KeyHash, Record, RecordId, SpecDigest,
    testing::clock::ManualClock, with_defaults,
};

with_defaults! {
    /// Limits of a journal under test, which a case may lower to reach them quickly.
    #[derive(Clone, Copy, Debug)]
    pub struct Limits {
        /// Maximum size of the whole journal on disk, in bytes.
        pub total_bytes: u64 = 64 << 20,
        /// Maximum size of one Ingestor's events that no core has finished yet, in bytes.
        pub share_bytes: u64 = 16 << 20,
        /// Maximum size of one stored event, in bytes.
        pub record_bytes: usize = 1 << 20,
        /// Maximum number of idempotency keys that the journal remembers, over all Ingestors.
        pub keys: usize = 1000,
        pub keys_per_ingestor: usize = 250,
        /// Maximum size of all dead letters together, in bytes.
        pub letter_bytes: u64 = 1 << 20,
    }
}

/// Storage of a journal under test: opens the journal and cuts its power.
pub trait Storage: Send + Sync + fmt::Debug {
    /// Opens the storage's journal, or an empty one. The journal opened before must have been dropped.
    fn open(&self, limits: Limits) -> Arc<dyn Journal>;
    /// Cuts the power: nothing reaches the storage any more, and what was not durable is lost at the next `open`.
    fn cut_power(&self);
    /// Returns the clock of the journals that this storage opens.
    fn clock(&self) -> &ManualClock;

    /// Returns the way by which cores reach the open journal. [`direct`] is the one within a process.
    fn access(&self, journal: Arc<dyn Journal>) -> BoxFuture<'_, Access>;
}

/// The calls of a core that may cross a network.
#[derive(Debug)]
pub struct Access {
    pub subscriptions: Box<dyn Subscriptions>,
    pub intake: Arc<dyn Intake>,
    /// Over a network, cores can't tell a closed journal from one that is unreachable for a while, and the cases
    /// expect the error `Unreachable` instead of `Closing`.
    pub is_remote: bool,
}

/// The methods of [`Log`](crate::port::Log) for cores, as calls that may wait.
pub trait Subscriptions: Send + Sync + fmt::Debug {
    fn open(&self, holder: Holder) -> BoxFuture<'_, Arc<dyn Subscription>>;
    fn highest_epoch(&self) -> BoxFuture<'_, Epoch>;
}

#[derive(Debug)]
struct Direct(Arc<dyn Journal>);

impl Subscriptions for Direct {
    fn open(&self, holder: Holder) -> BoxFuture<'_, Arc<dyn Subscription>> {
        Box::pin(async { self.0.subscribe(holder).unwrap() })
    }

    fn highest_epoch(&self) -> BoxFuture<'_, Epoch> {
        Box::pin(async { self.0.highest_epoch() })
    }
}

/// Returns the access of a core in the journal's own process.
#[must_use]
pub fn direct(journal: Arc<dyn Journal>) -> BoxFuture<'static, Access> {
    Box::pin(async {
        Access {
            subscriptions: Box::new(Direct(Arc::clone(&journal))),
            intake: journal,
            is_remote: false,
        }
    })
}

pub type Case = for<'a> fn(&'a dyn Storage) -> BoxFuture<'a, ()>;

/// Builds a table of named test cases.
macro_rules! cases {
    ($($module:ident: $($case:ident)*;)*) => {
        &[$($((stringify!($case), |storage| Box::pin($module::$case(storage))),)*)*]
    };
}

pub const CASES: &[(&str, Case)] = cases! {
    order:
        an_append_survives_a_power_cut
        records_come_in_order_also_again
        a_stalled_queue_delays_no_other
        a_fetch_is_bounded
        ready_names_each_queue_with_news_once
        specs_are_kept_as_long_as_a_record_needs_them;
    ends:
        an_end_is_counted_once
        a_second_subscriber_fences_the_first
        epochs_never_fall
        who_waits_hears_of_the_end
        a_deleted_ingestors_backlog_is_finished;
    claims:
        a_claim_may_be_refused_in_part
        a_bucket_is_released_and_claimed_again
        an_epoch_rises_while_commits_are_in_flight
        one_bucket_is_fenced_and_the_others_flow
        claims_survive_a_restart
        another_claims_after_a_crash;
    keys:
        a_repeated_delivery_is_a_replay
        of_two_at_the_same_moment_one_is_written
        a_key_is_forgotten_after_its_window
        the_oldest_keys_of_the_largest_holder_leave;
    limits:
        a_full_share_closes_one_ingestor
        a_full_journal_refuses_and_recovers
        a_record_too_large_is_refused
        a_closed_journal_refuses;
    lists:
        a_list_adds_what_is_missing_in_its_order
        a_list_ends_at_its_first_refusal;
    batches:
        events_of_a_source_are_known_when_they_come_again
        a_core_that_was_replaced_appends_nothing
        what_no_record_can_hold_is_left_out_of_a_batch;
    letters:
        a_dead_letter_holds_the_event_whole
        a_dead_letter_is_replayed_once
        what_is_open_of_a_record_is_told_through_all_replays
        failed_events_outlast_time_and_the_room_for_others;
};

type AppendResult = Result<Appended, AppendError>;

const DAY: Duration = Duration::from_hours(24);

fn uid(name: &str) -> IngestorUid {
    IngestorUid(name.into())
}

fn spec_text(ingestor: &IngestorUid) -> String {
    format!("{{\"ingestor\":\"{ingestor}\"}}")
}

fn spec_digest(ingestor: &IngestorUid) -> SpecDigest {
    SpecDigest::of(&spec_text(ingestor))
}

fn idempotency_key(name: &str, window: Duration) -> Key {
    Key {
        hash: KeyHash(Sha256::digest(name).first_chunk().copied().unwrap()),
        window,
        named: false,
    }
}

fn keyed(event: Event, key: &str, window: Duration) -> Event {
    Event {
        event_id: key.into(),
        key: Some(idempotency_key(key, window)),
        ..event
    }
}

fn accepted(appended: AppendResult) -> RecordId {
    let Ok(Appended::Accepted(id)) = appended else {
        unreachable!("{appended:?}")
    };
    id
}

/// Claims buckets, none of which may be refused.
async fn claim_all(subscription: &dyn Subscription, claims: Vec<Claim>) {
    assert_eq!(subscription.claim(claims).await, Ok(Vec::new()));
}

/// Asserts that the subscription names this Ingestor, and no other, as having new events.
async fn assert_ready(subscription: &dyn Subscription, ingestor: &IngestorUid) {
    assert_eq!(subscription.ready().await, Ok(vec![ingestor.clone()]));
}

fn ended(record: RecordId, end: OutcomeKind) -> EventOutcome {
    let mut items = ItemCounts::default();
    match end {
        OutcomeKind::Filtered => items.filtered = 1,
        OutcomeKind::Deduplicated => items.deduplicated = 1,
        OutcomeKind::Observed => items.observed = 1,
        OutcomeKind::DeadLettered => items.dead_lettered = 1,
    }
    EventOutcome {
        position: record.position,
        end,
        items,
        letters: Vec::new(),
        observation: None,
    }
}

fn limit(records: u32) -> FetchLimit {
    FetchLimit {
        records: NonZeroU32::new(records).unwrap(),
        bytes: 1 << 20,
    }
}

async fn commit(
    subscription: &dyn Subscription,
    ingestor: &IngestorUid,
    id: RecordId,
    end: OutcomeKind,
) {
    let ends = vec![ended(id, end)];
    subscription.commit(ingestor, ends).await.unwrap();
}

async fn fetch_all(subscription: &dyn Subscription, ingestor: &IngestorUid) -> Vec<Record> {
    let mut records: Vec<Record> = Vec::new();
    loop {
        let after = records.last().map(|record| record.id.position);
        let fetched = subscription.fetch(ingestor, after, limit(7)).await;
        let more = fetched.unwrap().records;
        if more.is_empty() {
            return records;
        }
        records.extend(more);
    }
}

fn bodies(records: &[Record]) -> Vec<String> {
    records
        .iter()
        .map(|record| String::from_utf8(record.event.body.to_vec()).unwrap())
        .collect()
}
