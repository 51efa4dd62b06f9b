//! Removes Observations whose TTL has expired, and counts those that are open.
//!
//! Each core lists all Observations, and removes those in its buckets. The bucket follows from the UID of the
//! Observation's Ingestor, or else from its own. An Observation outlives its TTL in these cases:
//! - Its record isn't committed yet. The record may be delivered again, and would create the
//!   Observation anew.
//! - It stands for a window that hasn't ended, or whose Ingestor still has an uncommitted record
//!   from before the window's end. A late item would begin the window anew.
//! - It counts events of a log that went away less than an hour ago. The log may come back and
//!   still have these events.
//! - It is an open finding (`dedup.untilAbsentFor`). That becomes `Unreported` at the end of its window, but only
//!   once its Ingestor has had a later event: a broken scanner must not make the cluster look clean.
//! - It is an open proposal or alarm of Zen Fabric itself, which will end it.
//!
//! Lists are expensive where there are many Observations, and every replica makes them. So a replica that owns a third
//! of the buckets lists a third as often, and after a long list the pause is long, too. An Observation may therefore
//! outlive its time by about as many intervals as there are replicas.
//!
//! A sweep also adds up the sizes of the Observations that stay, for their limit. That may ask for a sweep out of turn.

pub mod due;
mod refused;
mod removal;
mod shared_census;
mod states;
mod tally;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::{metrics::Metrics, writer::Writer};
use api::annotations::INGESTOR_UID;
use base::{BUCKETS, IngestorUid, LogId, Millis, RecordId, backoff::doubled, time::Clock};
use controllers::{Context, conditions::parse_time};
use ops::kube::failure::{Cause, Failure, Verb};
use pacing::{limiter::Limiter, storage::Census};
use resources::observations::Aging;

use self::{
    due::Due,
    tally::{OpenCounts, UnsettledSeries},
};
pub(crate) use self::{refused::RefusedStates, shared_census::SharedCensus};

/// Maximum number of Observations in one page of a list. A page of small ones has about 1 MiB. For each page, the
/// API server also copies a pointer to every Observation that follows.
const PAGE_SIZE: u32 = 500;

/// Tells whether journals still need an expired Observation. What is unknown is asked again in the next sweep.
pub trait Backlog: Send + Sync + std::fmt::Debug {
    /// Returns whether this core owns the Ingestor, so that it may delete the Ingestor's expired Observations.
    fn is_ours(&self, ingestor: &IngestorUid) -> bool;

    /// Returns how many buckets this core owns.
    fn buckets(&self) -> usize;

    /// Returns when the oldest unfinished event of an Ingestor was accepted; `Some(None)`: all are finished.
    /// `None`: not known, as a journal doesn't answer, or one of the journals `logs` is missing but may come back.
    #[expect(clippy::option_option, reason = "unknown; no event waits; the oldest")]
    fn oldest<'a>(
        &'a self,
        ingestor: &'a IngestorUid,
        logs: &'a [LogId],
    ) -> BoxFuture<'a, Option<Option<Millis>>>;

    /// Returns whether this event is finished. Those of a journal that is gone for good count as finished.
    fn is_committed(&self, ingestor: &IngestorUid, record: RecordId) -> BoxFuture<'_, bool>;
}

/// Finds Observations whose TTL has expired, and removes them.
#[derive(Debug)]
pub struct Sweeper {
    writer: Writer,
    backlog: Arc<dyn Backlog>,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    limiter: Arc<Limiter>,
    shared_census: Option<SharedCensus>,
    context: Arc<Context>,
    refused_states: Arc<RefusedStates>,
}

/// The pause after a sweep is this many times as long as its list, so that listing takes a twentieth of the time.
const PAUSE_FACTOR: u32 = 19;

/// Longest pause between two sweeps for expired Observations, as a multiple of the usual pause.
const MAX_PAUSE_FACTOR: u32 = 10;

/// Shortest pause before a sweep out of turn, and its factor on the last list's duration: a tenth of the time at most.
const MIN_EARLY_PAUSE: Duration = Duration::from_secs(5);
const EARLY_PAUSE_FACTOR: u32 = 9;

/// Returns the pause after a sweep: [`PAUSE_FACTOR`] times its `overhead`, within bounds set by the usual `interval`.
fn pause_after(interval: Duration, overhead: Duration) -> Duration {
    let max_pause = interval.saturating_mul(MAX_PAUSE_FACTOR);
    overhead
        .saturating_mul(PAUSE_FACTOR)
        .clamp(interval, max_pause)
}

/// Decides when it is this core's turn to sweep: with a quarter of all buckets, at every fourth check.
#[derive(Debug, Default)]
struct SweepSchedule {
    credit: usize,
}

impl SweepSchedule {
    /// Advances the schedule by one interval, and returns whether this core now sweeps (deletes expired Observations).
    /// An interval earns a credit per owned bucket, and a sweep costs [`BUCKETS`]: one sweep over all cores.
    fn take_turn(&mut self, owned_buckets: usize) -> bool {
        self.credit += owned_buckets;
        let is_due_now = self.credit >= usize::from(BUCKETS);
        if is_due_now {
            self.credit -= usize::from(BUCKETS);
        }
        is_due_now
    }
}

/// Removes expired Observations again and again until it is stopped. The pause between two searches is `every`. It
/// is longer if other cores take turns with this one, or if the list takes long.
pub async fn run(sweeper: Sweeper, every: Duration, stop: CancellationToken) {
    stop.run_until_cancelled(sweep_for_ever(sweeper, every))
        .await;
}

/// Deletes expired Observations periodically. A core with a quarter of the buckets does so every fourth `interval`.
async fn sweep_for_ever(sweeper: Sweeper, interval: Duration) -> ! {
    let (mut wait, mut schedule) = (interval, SweepSchedule::default());
    let (mut early_pause, mut failure_pause) = (Duration::ZERO, Duration::ZERO);
    if let Some(shared) = &sweeper.shared_census
        && let Some(census) = shared.read(sweeper.clock.now()).await
    {
        sweeper.writer.quota().adopt(census);
    }
    loop {
        let needed_early = async {
            tokio::time::sleep(early_pause).await;
            sweeper.writer.quota().sweep_needed().await;
        };
        let is_needed = tokio::time::timeout(wait, needed_early).await.is_ok();
        if sweeper.backlog.buckets() == 0 {
            // It never gets a turn, so its counts would stay for ever.
            sweeper.metrics.open.reset();
            sweeper.metrics.refused_states.set(0);
        }
        if !is_needed && !schedule.take_turn(sweeper.backlog.buckets()) {
            early_pause = early_pause.saturating_sub(wait);
            wait = interval;
            continue;
        }
        let started_at = sweeper.clock.instant();
        let swept = Box::pin(sweeper.sweep()).await;
        let took = sweeper
            .clock
            .instant()
            .saturating_duration_since(started_at);
        let overhead = swept.as_ref().map_or(took, |swept| swept.overhead(took));
        wait = pause_after(interval, overhead);
        early_pause = overhead
            .saturating_mul(EARLY_PAUSE_FACTOR)
            .max(MIN_EARLY_PAUSE);
        match swept {
            Ok(swept) => {
                failure_pause = Duration::ZERO;
                swept.log_failures();
            }
            Err(failure) => {
                // A lasting failure is retried, and logged, at growing intervals.
                early_pause = early_pause.max(failure_pause).min(wait);
                failure_pause = doubled(early_pause, 1, Duration::MAX);
                warn!(%failure, "the sweep of expired observations ends early; the next one begins anew");
            }
        }
    }
}

/// Result of one sweep, which removes expired Observations.
#[derive(Debug, Default)]
pub struct Swept {
    pub removed: u64,
    /// Number of Observations that couldn't be deleted, or given their state.
    pub failed: u64,
    /// Why the first of them failed.
    pub first: Option<Failure>,
    /// The first refused update of each Ingestor's Observations.
    refusals: BTreeMap<IngestorUid, String>,
    /// Number of refused updates that no Ingestor's status can show.
    refused_without_ingestor: i64,
    /// Time spent on listing Observations.
    listing: Duration,
}

impl Swept {
    /// Returns the part of the sweep's duration `took` that the next sweep would spend again. Each Observation is
    /// deleted once, however often sweeps come, but the list and the writes that fail are repeated.
    const fn overhead(&self, took: Duration) -> Duration {
        if self.failed > self.removed {
            took
        } else {
            self.listing
        }
    }

    fn note(&mut self, failure: Failure) {
        self.failed += 1;
        self.first.get_or_insert(failure);
    }

    fn log_failures(&self) {
        if let Some(failure) = &self.first {
            warn!(
                %failure, failed = self.failed, removed = self.removed,
                "observations whose time is over could not be removed, or states could not be written; the next sweep tries again"
            );
        }
    }
}

impl Sweeper {
    /// Creates a sweeper that writes through `writer`, each time with a permit of `limiter`.
    pub(crate) fn new(
        writer: Writer,
        backlog: Arc<dyn Backlog>,
        context: Arc<Context>,
        metrics: Metrics,
        limiter: Arc<Limiter>,
        refused_states: Arc<RefusedStates>,
    ) -> Self {
        Self {
            writer,
            backlog,
            clock: Arc::clone(&context.clock),
            metrics,
            limiter,
            shared_census: None,
            context,
            refused_states,
        }
    }

    pub(crate) fn sharing(self, shared_census: Option<SharedCensus>) -> Self {
        Self {
            shared_census,
            ..self
        }
    }

    /// Removes all Observations whose TTL has expired. One that can't be removed doesn't keep the others from it.
    ///
    /// # Errors
    /// A page can't be listed, or the API server takes no deletions at all. The sweep ends there.
    pub async fn sweep(&self) -> Result<Swept, Failure> {
        let mut swept = Swept::default();
        let mut continue_token: Option<String> = None;
        let mut census = Census::default();
        let (mut open, mut unsettled) = (OpenCounts::default(), UnsettledSeries::default());
        self.writer.quota().begin_sweep();
        loop {
            let list = self
                .writer
                .observations()
                .page(PAGE_SIZE, continue_token.as_deref());
            let asked_at = self.clock.instant();
            let page = self.writer.call(Verb::List, list).await?;
            swept.listing += self.clock.instant().saturating_duration_since(asked_at);
            continue_token = page.next().map(str::to_owned);
            let now = earlier_clock(self.clock.now(), page.date());
            let (listed, sizes): (Vec<_>, Vec<_>) = page.into_sized_items().unzip();
            let removed = self.remove_expired(&listed, now, &mut swept).await?;
            let mut staying = Vec::new();
            for (index, (object, bytes)) in listed.into_iter().zip(sizes).enumerate() {
                if !removed.contains(&index) {
                    let namespace = object.metadata.namespace.as_deref();
                    census.add(namespace.unwrap_or_default(), bytes);
                    staying.push(object);
                }
            }
            self.write_states(&mut staying, now, &mut swept).await?;
            for object in &staying {
                open.add(object);
                unsettled.add(object, |uid| self.backlog.is_ours(uid));
            }
            if continue_token.is_none() {
                break;
            }
        }
        self.writer.quota().finish_sweep(census.clone());
        if let Some(shared) = &self.shared_census {
            shared.store(&census, self.clock.now()).await;
        }
        open.publish(&self.metrics.open);
        self.settle(unsettled, &mut swept).await?;
        let refusals = std::mem::take(&mut swept.refusals);
        self.refused_states.replace(refusals);
        let gauge = &self.metrics.refused_states;
        gauge.set(swept.refused_without_ingestor);
        Ok(swept)
    }

    /// Returns whether this core may do now what is `due`: it owns the Observation's bucket. With `Due::Unless`, the
    /// event that created it must be finished too, as must all events from its deduplication window.
    async fn is_cleared(&self, object: &Aging, due: Due) -> bool {
        match due {
            Due::No => false,
            Due::Yes => self.backlog.is_ours(&sharding_uid(object)),
            Due::Unless {
                ingestor,
                record: creating_event,
                logs: journals,
                before: window_end,
            } => {
                let uid = IngestorUid(ingestor.into());
                if !self.backlog.is_ours(&uid) {
                    return false;
                }
                let lifecycle = object.spec.lifecycle.as_ref();
                let has_end = lifecycle.is_some_and(|it| !it.is_open());
                if object.is_finding() && !has_end && self.awaits_report(&uid, window_end) {
                    return false;
                }
                let oldest_pending = match self.backlog.oldest(&uid, &journals).await {
                    None => return false,      // A journal can't be asked.
                    Some(None) => return true, // All events are finished.
                    Some(Some(accepted_at)) => accepted_at,
                };
                let is_window_done = window_end.is_none_or(|end| oldest_pending >= end);
                is_window_done && self.backlog.is_committed(&uid, creating_event).await
            }
        }
    }

    /// Returns whether a finding may be absent only because its Ingestor has had no event since `window_end`.
    fn awaits_report(&self, uid: &IngestorUid, window_end: Option<Millis>) -> bool {
        let ingestors = &self.context.ingestors;
        if !ingestors.is_complete() {
            return true;
        }
        let Some(ingestor) = ingestors.get(uid) else {
            return false;
        };
        let status = ingestor.status.as_ref();
        let last_event = status.and_then(|it| parse_time(it.last_event_time.as_deref()?));
        ingestor.spec.dedup.until_absent_for.is_some() && last_event <= window_end
    }
}

/// Returns the earlier time of two clocks, the API server's and this process's, to compare with an Observation's
/// TTL. One of several API servers may be ahead of the others, and an Observation must not be removed too early.
fn earlier_clock(local: Millis, server: Option<Millis>) -> Millis {
    // The server's date and the creation time are whole seconds, so an age may seem up to a second too high.
    let server = server.map(|date| Millis(date.0.saturating_sub(1_000)));
    server.map_or(local, |server| server.min(local))
}

/// Returns the UID that determines an Observation's bucket: that of its Ingestor, or without one its own.
fn sharding_uid(object: &Aging) -> IngestorUid {
    let uid = object.annotation(INGESTOR_UID);
    let uid = uid.or(object.metadata.uid.as_deref());
    IngestorUid(uid.unwrap_or_default().into())
}

/// Returns whether every other write would fail too: the API server is unreachable, rejects the credentials, or
/// throttles. Other failures, such as a webhook's refusal, may concern one object alone.
fn affects_all_writes(failure: &Failure) -> bool {
    match &failure.cause {
        Cause::Unreachable(_) => true,
        Cause::Refused { code, .. } => matches!(code, 401 | 429),
        Cause::TimedOut(_) | Cause::Garbled(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_long_sweep_comes_a_long_pause() {
        let secs = Duration::from_secs;
        let every = secs(60);
        assert_eq!(pause_after(every, Duration::ZERO), every);
        assert_eq!(pause_after(every, secs(3)), every, "5 % of the time");
        assert_eq!(pause_after(every, secs(10)), secs(190));
        assert_eq!(pause_after(every, secs(100)), secs(600));
        assert_eq!(pause_after(Duration::ZERO, secs(1)), Duration::ZERO);
        assert_eq!(pause_after(Duration::MAX, Duration::MAX), Duration::MAX);
    }

    #[test]
    fn deletions_lengthen_the_pause_only_if_most_fail() {
        let (listing, took) = (Duration::from_secs(1), Duration::from_secs(20));
        let overhead = |removed, failed| {
            let swept = Swept {
                removed,
                failed,
                listing,
                ..Swept::default()
            };
            swept.overhead(took)
        };
        assert_eq!(overhead(0, 0), listing);
        assert_eq!(overhead(10_000, 3), listing);
        assert_eq!(overhead(3, 10_000), took);
    }

    #[test]
    fn the_earlier_clock_counts() {
        let hours = |hours: i64| Millis(hours * 3_600_000);
        let earlier_clock = |own, server| earlier_clock(own, server).0;
        assert_eq!(earlier_clock(hours(3), None), hours(3).0);
        assert_eq!(earlier_clock(hours(5), Some(hours(3))), hours(3).0 - 1_000);
        assert_eq!(earlier_clock(hours(3), Some(hours(5))), hours(3).0);
    }

    #[test]
    fn replicas_that_share_the_work_sweep_in_turns() {
        let all = usize::from(BUCKETS);
        let sweeps = |owned: &[usize]| {
            let mut turn = SweepSchedule::default();
            let turns = owned.iter().filter(|owned| turn.take_turn(**owned));
            turns.count()
        };
        assert_eq!(sweeps(&[all; 12]), 12);
        assert_eq!(sweeps(&[all / 4; 12]), 3);
        assert_eq!(sweeps(&[0; 12]), 0);
        assert_eq!(sweeps(&[0, 0, 0, all]), 1, "a takeover counts at once");
    }
}
