//! Writes the statuses of the Ingestors whose buckets (shards) this core owns, at most a fixed number a second.
//! Conditions are written first, counters when there is room, and unchanged statuses never.
//!
//! A status that another owner has written under a higher epoch is not ours to write. That is told
//! once, and the Ingestor left alone until its bucket is owned under an epoch above it.
//!
//! A look is at those Ingestors alone of which something has changed: `view` says which they are,
//! `turns` in which order they are written.

mod counts;
mod notify;
mod recent;
mod schedule;
mod view;

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::select_all;
use tokio::sync::watch;
use tracing::warn;

use self::{
    recent::Recent,
    schedule::{Schedule, Turns},
    view::View,
};
use api::{Ingestor, IngestorStatus, Owner};
use base::{Bucket, Epoch, Holder, IngestorUid};
use ops::kube::failure::{Failure, Verb};
use resources::status::{self as wire, Target};

use super::{
    events::Events,
    exhausted_epochs::{Exhausted, is_exhausted},
    metrics::set_gauge,
    shared::Shared,
    status::{StatusChange, StatusInputs, change, fades, project, silence_lasts},
    verdict::{Verdict, verdict},
};
use controllers::Context;
use journal::totals;
use pacing::hold::backoff;

/// Shortest time between two checks of the Ingestors' statuses: changes that come together become one write.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Added to the message about failed writes in an Ingestor's status, if so many events wait for these writes that
/// the core reads no more. The Ingestor's other Observations then have to wait, too.
const CROWDED: &str = "; because of them, all further events of the Ingestor wait";

/// About the longest time between two checks of the Ingestors' statuses. They are checked even without a notice,
/// since nothing announces new event counts and failed writes of Observations.
const LOOK_AT_LEAST_EVERY: Duration = Duration::from_secs(1);
/// Shortest time between two writes of one Ingestor's status that only update counters or refused requests.
const COUNTERS_EVERY: Duration = Duration::from_secs(5);
/// Of the status writes a second, about a quarter may be for Ingestors of which only the refused requests have
/// changed. So somebody who sends bad requests to many endpoints doesn't delay other statuses.
const REFUSALS: usize = 4;
/// Longest wait before a failed status write is tried again, unless this kind of failure has another limit.
const LONGEST_WAIT: Duration = Duration::from_secs(30);

/// History of the status writes for one Ingestor.
#[derive(Debug, Default)]
struct Past {
    /// When the Ingestor's status was last written, or the last attempt was made to write it.
    tried: Option<Instant>,
    counters_not_before: Option<Instant>,
    not_before: Option<Instant>,
    failures: u32,
    /// Longest wait between two tries to write the status, which depends on why the last one failed. If the next
    /// one fails for a reason with another limit, the waits begin again with the shortest.
    longest: Duration,
}

/// Returns the longest wait before another try to write a status. For causes that end by themselves it is short, so
/// that the status follows within moments of the recovery.
fn longest_wait(failure: &Failure) -> Duration {
    match verdict(failure) {
        Verdict::HoldName(reason) | Verdict::HoldIngestor(reason) => reason.longest_wait(),
        Verdict::Look
        | Verdict::ReadAgain
        | Verdict::BeginAnew
        | Verdict::Dead(_)
        | Verdict::AskPlain => LONGEST_WAIT,
    }
}

struct Reporter {
    shared: Arc<Shared>,
    context: Arc<Context>,
    per_second: u32,
    past: HashMap<IngestorUid, Past>,
    view: View,
    turns: Turns,
    exhausted: Exhausted,
    events: Events,
    /// Ingestors whose status no core can write any more, since it names an owner with an epoch (number of the
    /// ownership) that no core can exceed. [`Exhausted`] reports them.
    stuck: BTreeSet<IngestorUid>,
    /// Last time at which this core wasn't allowed to write statuses; `None`: it always was.
    shut: Option<Instant>,
    /// Whether the API server drops the fields about missing gateways and refused requests, since its CRDs are of
    /// an earlier release.
    prunes: bool,
    /// Names of the gateways that the metric of missing gateways shows, and when it was last updated.
    missing: (BTreeSet<String>, Option<Instant>),
}

/// Decision whether an Ingestor's status is written now.
enum Outlook {
    /// The status isn't written, unless something changes.
    Rest,
    /// The status is checked again at this time.
    Later(Instant),
    /// The status is to be written.
    Write(Box<Due>),
}

/// An Ingestor's status that is to be written.
struct Due {
    change: StatusChange,
    uid: IngestorUid,
    ingestor: Arc<Ingestor>,
    owner: Owner,
    status: IngestorStatus,
}

/// Writes the statuses of the owned Ingestors until the engine stops.
pub(super) async fn run(shared: Arc<Shared>, context: Arc<Context>, per_second: u32) -> ! {
    let mut specs = shared.ingestors.changes();
    let mut reporter = Reporter {
        shared,
        exhausted: Exhausted::default(),
        events: Events::new(context.client.clone(), context.pod_uid.clone()),
        context,
        per_second: per_second.max(1),
        past: HashMap::new(),
        view: View::default(),
        turns: Turns::default(),
        stuck: BTreeSet::new(),
        shut: None,
        prunes: false,
        missing: (BTreeSet::new(), None),
    };
    loop {
        let mut known = reporter.facts();
        reporter.look().await;
        tokio::time::sleep(LOOK_EVERY).await;
        tokio::select! {
            () = tokio::time::sleep(LOOK_AT_LEAST_EVERY) => {}
            Ok(()) = specs.changed() => {}
            () = any_changed(&mut known) => {}
        }
    }
}

/// Waits until one of the receivers reports a change; for ever if there is no receiver.
async fn any_changed(all: &mut [watch::Receiver<u64>]) {
    if all.is_empty() {
        return std::future::pending().await;
    }
    select_all(all.iter_mut().map(|one| Box::pin(one.changed())))
        .await
        .0
        .ok();
}

impl Reporter {
    /// Returns a receiver for each gateway that shows when the gateway reports something new about endpoints.
    fn facts(&self) -> Vec<watch::Receiver<u64>> {
        let logs = self.shared.logs.all();
        logs.iter().map(|log| log.standing.changes()).collect()
    }

    /// Checks the owned Ingestors that have changed, and writes the statuses that are due: the most urgent first,
    /// and at most as many as are allowed in a second.
    async fn look(&mut self) {
        if !self.shared.ingestors.is_complete() {
            return;
        }
        let now = self.shared.clock.instant();
        let known = self.past.keys().chain(&self.stuck);
        for uid in self.view.learn(&self.shared, now, known) {
            self.turns.touch(uid);
        }
        if self.view.holder().is_none() {
            return;
        }
        self.gauge(now);
        self.gauge_missing(now);
        for uid in self.turns.take_stale(now) {
            self.place(&uid, now);
        }
        if !self.shared.may_start() {
            self.shut = Some(now);
            return;
        }
        self.tell_exhausted(now).await;
        let budget = usize::try_from(self.per_second).unwrap_or(usize::MAX);
        let pace = Duration::from_secs(1) / self.per_second;
        let (mut tried, mut refusals) = (0, 0);
        while tried < budget
            && let Some(uid) = self.turns.next()
        {
            // Looked at again, since writing the others took time.
            match self.outlook(&uid, self.shared.clock.instant()) {
                // They come by urgency, so all that are left are about refused requests, too.
                Outlook::Write(due)
                    if due.change == StatusChange::Refusals && refusals > budget / REFUSALS =>
                {
                    self.turns.touch(uid);
                    break;
                }
                Outlook::Write(due) => {
                    tried += 1;
                    refusals += usize::from(due.change == StatusChange::Refusals);
                    if self.write(*due).await {
                        tokio::time::sleep(pace).await;
                    }
                    self.turns.touch(uid);
                }
                Outlook::Rest | Outlook::Later(_) => self.turns.touch(uid),
            }
        }
    }

    /// Decides when the status of a changed Ingestor is written, and schedules that.
    fn place(&mut self, uid: &IngestorUid, now: Instant) {
        let Some(ingestor) = self.shared.ingestors.get(uid) else {
            self.past.remove(uid);
            self.stuck.remove(uid);
            self.turns.put(uid, None);
            return;
        };
        let exhausted = self.view.holder().zip(self.view.epoch(Bucket::of(uid)));
        if exhausted.is_some_and(|(holder, epoch)| is_exhausted(&ingestor, &holder.0, epoch)) {
            self.stuck.insert(uid.clone());
        } else {
            self.stuck.remove(uid);
        }
        let place = match self.outlook(uid, now) {
            Outlook::Rest => None,
            Outlook::Later(at) => Some(Schedule::Later(at)),
            Outlook::Write(due) => {
                let past = self.past.get(uid);
                Some(Schedule::Due(due.change, past.and_then(|past| past.tried)))
            }
        };
        self.turns.put(uid, place);
    }

    async fn tell_exhausted(&mut self, now: Instant) {
        let stuck = self.stuck.iter();
        let stuck = stuck.filter_map(|uid| Some((uid, self.shared.ingestors.get(uid)?)));
        let stuck: Vec<_> = stuck.collect();
        self.exhausted.look(&self.events, now, stuck).await;
    }

    fn gauge(&self, now: Instant) {
        let metrics = &self.shared.metrics;
        // An Ingestor with events that wait has a queue that runs, also while it is paused or held.
        let standing = self.shared.accounts.standing(self.view.working(), now);
        let backlog = self.view.backlog();
        let idle = standing.idle.iter().map(|uid| self.view.backlog_of(uid));
        set_gauge(&metrics.backlog, backlog);
        set_gauge(&metrics.due, backlog.saturating_sub(idle.sum()));
        let wall = self.shared.clock.now();
        metrics.late(standing.front.map_or(Duration::ZERO, |at| wall.since(at)));
        set_gauge(&metrics.held, standing.held);
        set_gauge(&metrics.active, self.shared.slots.len());
        set_gauge(&metrics.width, self.shared.limiter.width());
        set_gauge(&metrics.in_flight, self.shared.limiter.in_use());
    }

    fn outlook(&self, uid: &IngestorUid, now: Instant) -> Outlook {
        let bucket = Bucket::of(uid);
        let (Some(ingestor), Some(holder), Some(epoch)) = (
            self.shared.ingestors.get(uid),
            self.view.holder(),
            self.view.epoch(bucket),
        ) else {
            return Outlook::Rest;
        };
        let past = self.past.get(uid);
        if let Some(at) = past.and_then(|past| past.not_before)
            && at > now
        {
            return Outlook::Later(at);
        }
        if self.is_anothers(bucket, &ingestor) {
            return Outlook::Rest;
        }
        let (status, until) = self.status(uid, &ingestor, now);
        let change = change(ingestor.status.as_ref(), &status);
        let not_before = past
            .and_then(|past| past.counters_not_before)
            .filter(|at| change <= StatusChange::Counters && *at > now);
        if change == StatusChange::Nothing || not_before.is_some() {
            let at = not_before.into_iter().chain(until).min();
            return at.map_or(Outlook::Rest, Outlook::Later);
        }
        Outlook::Write(Box::new(Due {
            change,
            owner: Owner {
                holder: holder.0.to_string(),
                pod_uid: self.context.pod_uid.clone(),
                epoch: i64::try_from(epoch.0).unwrap_or(i64::MAX),
            },
            uid: uid.clone(),
            ingestor,
            status,
        }))
    }

    /// Returns whether an Ingestor's status names a newer owner than this core. If so, reports that owner.
    fn is_anothers(&self, bucket: Bucket, ingestor: &Ingestor) -> bool {
        let status = ingestor.status.as_ref();
        let Some(owner) = status.and_then(|status| status.owner.as_ref()) else {
            return false;
        };
        let epoch = Epoch(u64::try_from(owner.epoch).unwrap_or_default());
        let holder = Holder(owner.holder.as_str().into());
        self.shared.stored(bucket, epoch, &holder)
    }

    /// Returns the status that an Ingestor should have, and until when it stays correct if nothing changes.
    fn status(
        &self,
        uid: &IngestorUid,
        ingestor: &Ingestor,
        now: Instant,
    ) -> (IngestorStatus, Option<Instant>) {
        let logs = self.view.logs();
        let facts = totals::merge(logs.filter_map(|log| log.standing.facts(uid)));
        let wall = self.shared.clock.now();
        let (tally, waiting) = self.counted(uid, ingestor, now, wall);
        let account = self.shared.accounts.find(uid);
        let ledger = account.as_ref().map(|account| account.lock());
        let held = ledger.as_ref().and_then(|ledger| {
            let hold = ledger.holds.worst()?;
            let told = hold.is_worth_telling().then(|| hold.message.clone())?;
            Some(if ledger.crowded.is_empty() {
                told
            } else {
                told + CROWDED
            })
        });
        let source = self.shared.sources.state(uid);
        let recent = ledger
            .as_ref()
            .map(|ledger| Recent::of(ledger, &self.shared, ingestor, facts.as_ref(), wall));
        let recent = recent.unwrap_or_default();
        let mut status = project(&StatusInputs {
            ingestor,
            tally,
            whole: self.view.is_whole(),
            waiting: &waiting,
            facts: facts.as_ref(),
            unserved: self.shared.logs.is_unserved(now),
            served_for: self.view.served_for(&self.shared, now),
            conflict: self.shared.ingestors.conflict(ingestor).as_ref(),
            held: held.as_deref(),
            source: source.as_deref(),
            letter: recent.letter.as_ref(),
            expression: recent.expression.as_ref(),
            core: self.context.core_account(),
            now: wall,
        });
        if self.prunes {
            status.waiting.clear();
            status.refused_requests.clear();
        }
        let fades = fades(ingestor, source.as_deref(), wall);
        let fades = fades
            .into_iter()
            .chain(silence_lasts(ingestor, &status, wall));
        let lasts = fades.chain(recent.lasts).min();
        (status, lasts.map(|left| now + left))
    }

    /// Writes one Ingestor's status, if this core still owns the Ingestor's bucket and may write now. Returns
    /// whether a call was made.
    async fn write(&mut self, due: Due) -> bool {
        let bucket = Bucket::of(&due.uid);
        let ours = self.shared.epoch(bucket).map(|epoch| epoch.0);
        if ours != u64::try_from(due.owner.epoch).ok() || !self.shared.may_start() {
            return false;
        }
        if let Err(failure) = self.tell_silence(&due).await {
            self.note(due.uid, Err(failure), false);
            return true;
        }
        let target = Target::of(&due.ingestor.metadata);
        let written = wire::write(&self.context.client, &target, &due.owner, &due.status);
        let outcome = self.shared.writer.call(Verb::Patch, written).await;
        let anothers = match &outcome {
            Err(failure) if matches!(failure.cause.code(), Some(403 | 409 | 422)) => {
                self.read_again(bucket, &target).await
            }
            Ok(_) | Err(_) => false,
        };
        if let Ok(stored) = &outcome {
            self.compare(&due.status, stored);
            self.tell_refused(&due).await;
        }
        self.note(due.uid, outcome, anothers);
        true
    }

    /// Reads an Ingestor again after the API server has refused a write of its status. Returns whether the status
    /// names a newer owner than this core; the reason can also be the admission policy or an outdated version.
    async fn read_again(&self, bucket: Bucket, target: &Target) -> bool {
        let observations = self.shared.writer.observations();
        let read = observations.ingestor(&target.namespace, &target.name);
        let read = self.shared.writer.call(Verb::Get, read).await;
        let anothers = read.is_ok_and(|stored| self.is_anothers(bucket, &stored));
        if anothers {
            self.shared.metrics.fenced.inc();
        }
        anothers
    }

    /// Records the result of writing an Ingestor's status. `anothers`: another core owns the Ingestor by now.
    fn note(&mut self, uid: IngestorUid, outcome: Result<Ingestor, Failure>, anothers: bool) {
        let now = self.shared.clock.instant();
        let jitter = self.shared.jitter();
        let past = self.past.entry(uid).or_default();
        past.tried = Some(now);
        match outcome {
            Ok(_) => {
                self.shared.metrics.status_writes.inc();
                past.failures = 0;
                past.counters_not_before = Some(now + COUNTERS_EVERY);
                // The watch shows it within moments; writing again before would only conflict.
                past.not_before = Some(now + LOOK_EVERY);
            }
            // Changed or gone meanwhile, or another's: the watch brings what is true.
            Err(failure) if anothers || matches!(failure.cause.code(), Some(404 | 409)) => {
                past.not_before = Some(now + LOOK_EVERY);
            }
            Err(failure) => {
                let longest = longest_wait(&failure);
                // As with the holds of writes, a refusal after an outage counts as the first
                // failure.
                if past.longest != longest {
                    past.failures = 0;
                }
                past.longest = longest;
                past.failures = past.failures.saturating_add(1);
                if past.failures == 1 {
                    warn!(%failure, "can't write the status; will retry");
                }
                past.not_before = Some(now + backoff(past.failures, longest, jitter));
            }
        }
    }
}
