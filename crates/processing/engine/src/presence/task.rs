//! Runs the two watches of one Ingestor, and writes the labels that its ledger asks for.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use kube::ResourceExt as _;
use serde::Deserialize;
use tokio::time::MissedTickBehavior;

use super::{
    board::{MAX_HASHES, Place},
    full_watch::{FullWatch, Update},
    ledger::{Ledger, OpenCounts},
    missing::{MissingFindings, Situation},
};
use crate::{retention::Backlog as _, shared::Shared};
use api::{
    Ingestor,
    annotations::{ABSENT_LABEL, INGESTOR_UID, UNTIL_ABSENT_FOR},
    observation::{Resource, Severity},
};
use base::{
    IngestorUid, LogId, Millis, PackedHeaders, PayloadDigest, Position, Record, RecordId,
    SpecDigest,
};
use controllers::{Context, conditions::parse_time, watched};
use decide::pipeline::Compiled;
use feed::{Object, SourceError};
use ops::kube::failure::Failure;

const TICK: Duration = Duration::from_secs(1);

/// Labels that are written at once. Each takes a place of the writer's limiter, which events need too.
const MAX_WRITES: usize = 8;

/// Pause of all writes after one has failed.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(5);

/// Time after which a task that had too many hashes tries again.
const RETRY_TOO_LARGE_AFTER: Duration = Duration::from_mins(10);

/// The fields of a report or an Observation that the task reads.
#[derive(Deserialize)]
struct Head<Spec> {
    metadata: Metadata,
    spec: Option<Spec>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    name: String,
    creation_timestamp: Option<String>,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct FindingSpec {
    severity: Severity,
    resource: Option<Resource>,
}

struct Task<'a> {
    shared: &'a Shared,
    uid: &'a IngestorUid,
    namespace: &'a str,
    place: &'a Place<'a>,
    /// `None` for a webhook, and while the spec doesn't compile.
    reports: Option<(FullWatch, Arc<Compiled>)>,
    is_watched: bool,
    findings: FullWatch,
    ledger: Ledger,
    writes: FuturesUnordered<BoxFuture<'a, Result<(), Failure>>>,
    /// The last write's failure, and how many have failed in a row.
    write_failure: Option<(Millis, Failure, u32)>,
    round_interval_ms: u64,
    round: u64,
    missing: MissingFindings,
    has_counted: bool,
}

pub(super) async fn run(
    shared: &Shared,
    context: &Context,
    (uid, ingestor): (&IngestorUid, &Ingestor),
    spec_text: &str,
) -> ! {
    // The CRD refuses a period that can't be read.
    let round_interval_ms = watched::round_interval_ms(ingestor).unwrap_or(u64::MAX);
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
            findings: FullWatch::new(watched::observations(context, &namespace)),
            ledger: Ledger::new(is_watched),
            writes: FuturesUnordered::new(),
            write_failure: None,
            round_interval_ms,
            round: shared.clock.now().0.unsigned_abs() / round_interval_ms,
            missing: MissingFindings::default(),
            has_counted: false,
        };
        task.run_while_it_fits(is_too_large).await;
        is_too_large = true;
        place.hold(0);
        let problem = format!(
            "fixed findings aren't marked or counted, since this core's Ingestors have more than {MAX_HASHES} findings and mentions of them in reports. Add a filter, or split the Ingestor by a labelSelector and add cores"
        );
        place.publish(&OpenCounts::new(), false, Some(problem));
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
                _ = tick.tick() => {
                    self.begin_round_if_due();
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
            self.reports
                .iter_mut()
                .for_each(|(watch, _)| watch.list_again());
        }
    }

    async fn on_reports(&mut self, update: Update) {
        let (reports, is_change) = match update {
            Update::ListBegins => return self.ledger.begin_list_of_reports(),
            Update::ListEnds => return self.ledger.end_list_of_reports(self.shared.clock.now()),
            Update::Listed(reports) => (reports, false),
            Update::Changed(reports) => (reports, true),
        };
        for report in reports {
            let now = self.shared.clock.now();
            if report.gone {
                self.ledger.delete_report(&report.uid, now);
            } else if let Some((_, compiled)) = &self.reports {
                let written_at = if is_change {
                    now
                } else {
                    created_at(&report).min(now)
                };
                let (names, is_complete) =
                    compiled.observation_names(record_of(self.uid, &report, now));
                self.ledger
                    .put_report(&report.uid, (&names, is_complete), written_at, now);
                tokio::task::yield_now().await;
            }
        }
    }

    fn on_observations(&mut self, update: Update) {
        let observations = match update {
            Update::ListBegins => return self.ledger.begin_list_of_findings(),
            Update::ListEnds => {
                self.has_counted = true;
                return self.ledger.end_list_of_findings();
            }
            Update::Listed(observations) | Update::Changed(observations) => observations,
        };
        let now = self.shared.clock.now();
        for object in observations {
            let Ok(Head::<FindingSpec> {
                metadata,
                spec: Some(spec),
            }) = serde_json::from_slice(&object.body)
            else {
                continue;
            };
            let is_own_finding = metadata.annotations.contains_key(UNTIL_ABSENT_FOR)
                && metadata
                    .annotations
                    .get(INGESTOR_UID)
                    .is_some_and(|it| **it == *self.uid.0);
            if object.gone || !is_own_finding {
                self.ledger.delete_finding(&metadata.name);
                continue;
            }
            let namespace = spec
                .resource
                .and_then(|it| it.namespace)
                .unwrap_or_default();
            let open = (!metadata.labels.contains_key(ABSENT_LABEL))
                .then_some((&*namespace, spec.severity));
            self.ledger.put_finding(&metadata.name, open, now);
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
        for (name, is_absent) in self
            .ledger
            .take_corrections(MAX_WRITES - self.writes.len(), now)
        {
            let write = async move {
                let _permit = Arc::clone(&shared.limiter).acquire().await;
                shared
                    .writer
                    .mark_finding((namespace, &name), is_absent, || shared.is_ours(uid))
                    .await
            };
            self.writes.push(write.boxed());
        }
    }

    fn on_written(&mut self, result: Result<(), Failure>) {
        let failures = self.write_failure.take().map_or(0, |(.., count)| count);
        // A renewal or the sweep came first. The ledger asks again if the label is still wrong.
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
        if !self.ledger.has_wrong_labels() {
            self.write_failure = None;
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
                "the label {ABSENT_LABEL} can't be written, and is tried again: {failure}"
            ))
        } else if let Some(SourceError::Lost(why) | SourceError::Refused(why)) =
            self.findings.error()
        {
            Some(format!(
                "fixed findings aren't marked, since Observations can't be watched: {why}"
            ))
        } else {
            None
        };
        // The counts of half a list would look like a drop.
        let none = OpenCounts::new();
        let open = if self.has_counted {
            self.ledger.open()
        } else {
            &none
        };
        self.place.publish(open, self.missing.are_skipped, problem);
    }
}

fn created_at(report: &Object) -> Millis {
    let head = serde_json::from_slice::<Head<serde::de::IgnoredAny>>(&report.body).ok();
    head.and_then(|it| parse_time(&it.metadata.creation_timestamp?))
        .unwrap_or_default()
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
