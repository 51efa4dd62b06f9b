//! Runs the two watches of one Ingestor, and makes the reads and writes that its ledger asks for.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use kube::{Client, ResourceExt as _};
use tokio::time::MissedTickBehavior;

use super::{
    board::{MAX_HASHES, Place},
    counts::OpenCounts,
    full_watch::{FullWatch, Update},
    ledger::{JUDGED_AFTER, Ledger, View},
    missing::{MissingFindings, Situation},
    stored::Head,
    workload::Workload,
    workloads::Answer,
};
use crate::{retention::Backlog as _, shared::Shared};
use api::{Ingestor, duration};
use base::{
    IngestorUid, LogId, Millis, PackedHeaders, PayloadDigest, Position, Record, RecordId,
    SpecDigest,
};
use controllers::{Context, watched};
use decide::pipeline::Compiled;
use feed::{Object, SourceError};
use ops::kube::failure::Failure;

const TICK: Duration = Duration::from_secs(1);

/// Corrections that are written at once. Each takes a place of the writer's limiter, which events need too.
const MAX_WRITES: usize = 8;

/// Workloads that are read at once. They take places of the limiter too.
const MAX_READS: usize = 4;

/// Pause of all writes after one has failed.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(5);

/// Time after which a task that had too many hashes tries again.
const RETRY_TOO_LARGE_AFTER: Duration = Duration::from_mins(10);

struct Task<'a> {
    shared: &'a Shared,
    uid: &'a IngestorUid,
    namespace: &'a str,
    place: &'a Place<'a>,
    /// `None` for a webhook, and while the spec doesn't compile.
    reports: Option<(FullWatch, Arc<Compiled>)>,
    is_watched: bool,
    /// `dedup.untilAbsentFor`.
    period: Duration,
    mapping_mark: &'a str,
    /// The client for workloads, and the users as whom it reads them.
    reader: (&'a Client, &'a [String]),
    reads: FuturesUnordered<BoxFuture<'a, (Workload, Millis, Answer)>>,
    findings: FullWatch,
    ledger: Ledger,
    writes: FuturesUnordered<BoxFuture<'a, Result<(), Failure>>>,
    /// The last write's failure, and how many have failed in a row.
    write_failure: Option<(Millis, Failure, u32)>,
    round_interval_ms: u64,
    round: u64,
    missing: MissingFindings,
    has_counted: bool,
    first_assessed_at: Option<Millis>,
}

pub(super) async fn run(
    shared: &Shared,
    context: &Context,
    (uid, ingestor): (&IngestorUid, &Ingestor),
    spec_text: &str,
) -> ! {
    // The CRD refuses a period that can't be read.
    let round_interval_ms = watched::round_interval_ms(ingestor).unwrap_or(u64::MAX);
    let period = ingestor.spec.dedup.until_absent_for.as_deref();
    let period = period.and_then(|it| duration::parse(it).ok());
    let period = period.unwrap_or_default();
    let namespace = ingestor.namespace().unwrap_or_default();
    let place = shared
        .presence
        .enter(uid, namespace.clone(), ingestor.name_any());
    // The condition `Accepted` reports a spec that doesn't compile.
    let decider = shared
        .spec_cache
        .get(SpecDigest::of(spec_text), || Some(spec_text.into()));
    let compiled = decider.ok().flatten().map(|it| it.compiled);
    let is_watched = ingestor.spec.source.informer.is_some();
    let spec = compiled.as_deref().map(Compiled::spec);
    let mapping_mark = spec.map(decide::findings::mapping_mark);
    let view = match spec.and_then(|it| it.dedup.scope.as_ref()) {
        _ if !is_watched => View::Webhook,
        Some(_) => View::Scoped,
        None => View::Unscoped,
    };
    let users = watched::object_users(context, ingestor);
    let mut is_too_large = false;
    loop {
        let task = Task {
            shared,
            uid,
            namespace: &namespace,
            place: &place,
            reports: watched::objects(context, ingestor)
                .map(FullWatch::new)
                .zip(compiled.clone()),
            is_watched,
            period,
            mapping_mark: mapping_mark.as_deref().unwrap_or_default(),
            reader: (&context.client, &users),
            reads: FuturesUnordered::new(),
            findings: FullWatch::new(watched::observations(context, &namespace)),
            ledger: Ledger::new(view, period),
            writes: FuturesUnordered::new(),
            write_failure: None,
            round_interval_ms,
            round: shared.clock.now().0.unsigned_abs() / round_interval_ms,
            missing: MissingFindings::default(),
            has_counted: false,
            first_assessed_at: None,
        };
        task.run_while_it_fits(is_too_large).await;
        is_too_large = true;
        place.hold(0);
        let problem = format!(
            "findings aren't ended, reopened or counted, since this core's Ingestors have more than {MAX_HASHES} findings and mentions of them in reports. Add a filter, or split the Ingestor by a labelSelector and add cores"
        );
        place.publish(&OpenCounts::default(), false, Some(problem));
        place.publish_unscanned(None);
        tokio::time::sleep(RETRY_TOO_LARGE_AFTER).await;
    }
}

impl Task<'_> {
    /// If it `was_too_large`, that stays the Ingestor's problem until both lists have fitted.
    async fn run_while_it_fits(mut self, mut was_too_large: bool) {
        let clock = &*self.shared.clock;
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while self.place.hold(self.ledger.hashes()) {
            let reports = async {
                match &mut self.reports {
                    Some((watch, _)) => watch.next(clock).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                update = reports => self.on_reports(update).await,
                update = self.findings.next(clock) => self.on_observations(update),
                Some(result) = self.writes.next() => {
                    self.on_written(result);
                    self.start_writes();
                }
                Some((workload, asked_at, answer)) = self.reads.next() => {
                    self.ledger.workloads.answered(&workload, asked_at, answer);
                    self.start_reads();
                }
                _ = tick.tick() => {
                    self.begin_round_if_due();
                    self.assess();
                    self.start_reads();
                    self.start_writes();
                    was_too_large &= !self.is_current();
                    if !was_too_large {
                        self.publish();
                    }
                }
            }
        }
    }

    /// A filter may depend on the time, so each round decides all reports again.
    fn begin_round_if_due(&mut self) {
        let round = self.shared.clock.now().0.unsigned_abs() / self.round_interval_ms;
        if round != self.round && self.is_current() {
            self.round = round;
            self.ledger.workloads.retry_first_reads();
            self.reports
                .iter_mut()
                .for_each(|(watch, _)| watch.list_again());
        }
    }

    async fn on_reports(&mut self, update: Update) {
        let reports = match update {
            Update::ListBegins => return self.ledger.begin_list_of_reports(),
            Update::ListEnds => return self.ledger.end_list_of_reports(self.shared.clock.now()),
            Update::Objects(reports) => reports,
        };
        for report in reports {
            let now = self.shared.clock.now();
            if report.gone {
                self.ledger.delete_report(&report.uid, now);
            } else if let Some((_, compiled)) = &self.reports {
                let survey = compiled.survey(record_of(self.uid, &report, now));
                self.ledger.put_report(&report.uid, &survey, now);
                tokio::task::yield_now().await;
            }
        }
    }

    fn on_observations(&mut self, update: Update) {
        let now = self.shared.clock.now();
        let observations = match update {
            Update::ListBegins => return self.ledger.begin_list_of_findings(),
            Update::ListEnds => {
                self.has_counted = true;
                return self.ledger.end_list_of_findings(now);
            }
            Update::Objects(observations) => observations,
        };
        for object in observations {
            let Ok(head) = serde_json::from_slice::<Head>(&object.body) else {
                continue;
            };
            match head.finding_of(self.uid, self.mapping_mark) {
                Some(stored) if !object.gone => self.ledger.put_finding(head.name(), stored, now),
                Some(_) | None => self.ledger.delete_finding(head.name(), now),
            }
        }
    }

    fn assess(&mut self) {
        if !self.is_current() {
            return;
        }
        let now = self.shared.clock.now();
        let unscanned = self.ledger.assess(now);
        // A new task needs time to find what the last one has reported.
        let first_at = *self.first_assessed_at.get_or_insert(now);
        if unscanned.is_some() || now.since(first_at) >= JUDGED_AFTER * 2 {
            self.place.publish_unscanned(unscanned);
        }
        if self.write_failure.is_some() && !self.ledger.has_corrections(now) {
            self.write_failure = None;
        }
    }

    fn start_reads(&mut self) {
        let (shared, (client, users)) = (self.shared, self.reader);
        while self.reads.len() < MAX_READS
            && let Some(workload) = self.ledger.workloads.next_read()
        {
            let read = async move {
                let _permit = Arc::clone(&shared.limiter).acquire().await;
                let asked_at = shared.clock.now();
                let answer = workload.read(client, users).await;
                (workload, asked_at, answer)
            };
            self.reads.push(read.boxed());
        }
    }

    fn is_current(&self) -> bool {
        let has_reports = self
            .reports
            .as_ref()
            .is_some_and(|(watch, _)| watch.is_current());
        self.findings.is_current() && (has_reports || !self.is_watched)
    }

    fn start_writes(&mut self) {
        let (shared, uid, namespace) = (self.shared, self.uid, self.namespace);
        let now = shared.clock.now();
        let is_paused = self
            .write_failure
            .as_ref()
            .is_some_and(|(at, ..)| now.since(*at) < PAUSE_AFTER_FAILURE);
        if is_paused || !self.is_current() || !shared.is_ours(uid) {
            return;
        }
        let period = self.period;
        while self.writes.len() < MAX_WRITES
            && let Some((name, correction)) = self.ledger.next_correction(now)
        {
            let write = async move {
                let _permit = Arc::clone(&shared.limiter).acquire().await;
                let is_ours = || shared.is_ours(uid);
                let writer = &shared.writer;
                writer
                    .correct_finding((namespace, &name), (correction, period), is_ours)
                    .await
            };
            self.writes.push(write.boxed());
        }
    }

    fn on_written(&mut self, result: Result<(), Failure>) {
        let failures = self.write_failure.take().map_or(0, |(.., count)| count);
        // A renewal or the sweep came first. The ledger asks again if the state is still wrong.
        let failure = result
            .err()
            .filter(|it| !matches!(it.cause.code(), Some(404 | 409)));
        self.write_failure =
            failure.map(|it| (self.shared.clock.now(), it, failures.saturating_add(1)));
    }

    fn situation(&self, lacks_room: bool) -> Situation {
        if lacks_room {
            Situation::NoRoom
        } else if !self.is_current() {
            Situation::Unsettled
        } else if !self.ledger.lacks_findings() {
            Situation::Complete
        } else if self
            .shared
            .journals
            .backlog(self.uid, self.shared.clock.instant())
            > 0
        {
            Situation::Unsettled
        } else {
            Situation::Missing
        }
    }

    fn publish(&mut self) {
        let quota = &self.shared.quota;
        let lacks_room = quota.lacks_room_for_findings(self.namespace);
        if self
            .missing
            .review(self.situation(lacks_room), self.shared.clock.now())
        {
            self.shared.sources.request_round(self.uid);
        }
        let problem = if lacks_room {
            let fate = if self.is_watched {
                "are skipped"
            } else {
                "become dead letters"
            };
            Some(format!(
                "new findings {fate}: {}",
                quota.explain_lack_of_room(self.namespace)
            ))
        } else if self.missing.are_skipped {
            Some("findings were skipped at the limit of Observations. There is room again, and the reports will be read again".to_owned())
        } else if let Some((_, failure, 2..)) = &self.write_failure {
            Some(format!(
                "the state of a finding can't be written, and is tried again: {failure}"
            ))
        } else if let Some(SourceError::Lost(why) | SourceError::Refused(why)) =
            self.findings.error()
        {
            Some(format!(
                "findings aren't ended or reopened, since Observations can't be watched: {why}"
            ))
        } else {
            None
        };
        // The counts of half a list would look like a drop.
        let none = OpenCounts::default();
        let open = if self.has_counted {
            self.ledger.open()
        } else {
            &none
        };
        self.place.publish(open, self.missing.are_skipped, problem);
    }
}

/// Returns the event that a report becomes in a journal. The names of findings depend on neither its id nor its place.
fn record_of(uid: &IngestorUid, report: &Object, now: Millis) -> Record {
    let mut event = base::new_event(
        uid.clone(),
        report.id().into(),
        None,
        PayloadDigest([0; 32]),
        report.body.clone(),
    );
    event.headers = PackedHeaders::new(&[("content-type", "application/json")]);
    event.accepted_at = now;
    let id = RecordId {
        log: LogId(0),
        position: Position(0),
    };
    Record { id, event }
}
