//! Writes the items of one or more events to an Observation in the API server, and returns the result of each item.
//! It remembers no earlier writes, and recognises duplicates by the Observations that exist.

mod object;
mod transitions;

use std::{collections::BTreeMap, future::Future, sync::Arc, time::Duration};

use tracing::Instrument as _;

use api::{
    Observation, ObservationSpec,
    annotations::{PAYLOAD, RECORD, TRACEPARENT},
};
use base::{Letter, time::Clock};
use ops::{
    kube::failure::{Cause, Failure, Verb},
    telemetry::context,
};
use resources::observations::{Observations, Stored};

use super::{
    metrics::Metrics,
    queue::{Batch, ItemEnd, Work},
    storage::Storage,
    verdict::{DeadReason, Verdict, after_plain, verdict},
};
use decide::{aggregate, pipeline::DedupKind};
use pacing::{hold::HoldReason, limiter::Limiter, pace::Signal};

#[derive(Clone, Debug)]
pub struct Writer {
    observations: Observations,
    limiter: Arc<Limiter>,
    metrics: Metrics,
    clock: Arc<dyn Clock>,
    storage: Arc<Storage>,
    /// True if the result of each call may change how many writes this core makes at once.
    adapts_limiter: bool,
}

/// Result of writing an Observation for a batch of events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// Results of the batch's first events, in order; the others are to be tried again.
    pub ends: Vec<ItemEnd>,
    /// Why the batch's other events, those without a result in `ends`, were not written.
    pub trouble: Option<Trouble>,
    /// True if the batch was refused as a whole, so that its items are to be tried one by one.
    pub singly: bool,
}

/// Failed write to the API server, after which further writes wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    pub reason: HoldReason,
    /// The failed call with its object, and the API server's message.
    pub message: String,
    pub scope: Scope,
    /// How long the API server asks to wait.
    pub retry_after: Option<Duration>,
}

/// Which writes have to wait after a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Only the Observation whose write failed has to wait. If several fail, all writes of the Ingestor wait.
    Name,
    Ingestor,
}

/// Maximum number of rounds in one attempt to write an Observation. Another round begins if somebody has changed
/// the object, or deleted it and created it again, between two calls. After the last round, the write is tried
/// again later, since such changes probably go on.
const MAX_ROUNDS: usize = 4;

/// Longest pause of all writes after the API server answered 429. Priority and fairness asks for a second or so.
/// Longer waits apply to single Ingestors, so that one mistaken answer can't stop everything.
const MAX_PAUSE: Duration = Duration::from_secs(10);

impl Writer {
    /// Creates a writer of Observations. Its calls go through `observations`, and each tells `limiter` how the API
    /// server responds.
    #[must_use]
    pub(crate) const fn new(
        observations: Observations,
        limiter: Arc<Limiter>,
        metrics: Metrics,
        clock: Arc<dyn Clock>,
        storage: Arc<Storage>,
    ) -> Self {
        Self {
            observations,
            limiter,
            metrics,
            clock,
            storage,
            adapts_limiter: true,
        }
    }

    /// Returns a writer for Ingestors whose writes have failed. If its calls fail, too, that says nothing new about
    /// the API server, so they don't change how many writes this core makes at once.
    #[must_use]
    pub(super) fn probing(&self) -> Self {
        Self {
            adapts_limiter: false,
            ..self.clone()
        }
    }

    /// Returns the client for reading and deleting Observations, and for other calls besides writing events.
    #[must_use]
    pub(crate) const fn observations(&self) -> &Observations {
        &self.observations
    }

    pub async fn write(&self, batch: &Batch) -> Written {
        let items = batch.items.iter();
        let traceparents = items.map(|work| work.item.annotations.get(TRACEPARENT));
        let span = context::write_span(&batch.name, traceparents.map(|text| Some(text?.as_str())));
        let written = self
            .write_with_retries(batch)
            .instrument(span.clone())
            .await;
        if let Some(trouble) = &written.trouble {
            context::failed(&span, trouble.reason.as_str(), &trouble.message);
        }
        written
    }

    async fn write_with_retries(&self, batch: &Batch) -> Written {
        let Some((first, rest)) = batch.items.split_first() else {
            return Written::default();
        };
        let mut last_conflict = None;
        for _ in 0..MAX_ROUNDS {
            let attempt = match first.item.dedup {
                DedupKind::Fingerprint { .. } if batch.items.iter().any(is_transition_event) => {
                    if !rest.is_empty() {
                        return Written::one_by_one();
                    }
                    self.write_transition(first).await.map(|end| vec![end])
                }
                DedupKind::Event | DedupKind::Fingerprint { .. } => {
                    self.create_with_unique_ids(first, rest).await
                }
                DedupKind::Aggregate { .. } => self.aggregate(batch, first, rest).await,
            };
            let failure = match attempt {
                Ok(ends) => return Written::finished(ends),
                Err(failure) => failure,
            };
            match verdict(&failure) {
                Verdict::Look | Verdict::ReadAgain | Verdict::BeginAnew => {
                    last_conflict = Some(failure)
                }
                Verdict::AskPlain if is_aggregate(first) && !rest.is_empty() => {
                    return Written::one_by_one();
                }
                Verdict::AskPlain => return self.diagnose_refusal(first, &failure).await,
                Verdict::Dead(reason) => return Written::dead(&batch.items, reason, &failure),
                Verdict::HoldName(reason) => {
                    return Written::on_hold(reason, Scope::Name, &failure);
                }
                Verdict::HoldIngestor(reason) => {
                    return Written::on_hold(reason, Scope::Ingestor, &failure);
                }
            }
        }
        last_conflict.map_or_else(Written::default, |failure| {
            Written::on_hold(HoldReason::Conflict, Scope::Name, &failure)
        })
    }

    /// Writes events with [`Self::create_or_deduplicate`], which creates the first one's Observation and drops the others as
    /// duplicates. An event whose id belongs to an earlier one with another body gets a new id: two webhooks of a
    /// provider may send the same id. If one gateway gets both, it has already changed the second id.
    async fn create_with_unique_ids(
        &self,
        first: &Work,
        rest: &[Work],
    ) -> Result<Vec<ItemEnd>, Failure> {
        let mut ends = self.create_or_deduplicate(first, rest).await?;
        for (work, end) in std::iter::once(first).chain(rest).zip(&mut ends) {
            let is_reused = matches!(end, ItemEnd::Dead(letter) if *letter.reason == *DeadReason::KeyReused.as_str());
            if let Some(renamed) = is_reused.then(|| object::with_own_id(work)).flatten() {
                let retried = self.create_or_deduplicate(&renamed, &[]).await?;
                *end = retried.into_iter().next().unwrap_or(ItemEnd::Deduplicated);
            }
        }
        Ok(ends)
    }

    /// Writes items (parts of events) with the deduplication strategy `event` or `fingerprint`: the first one
    /// creates the Observation, and the others are duplicates of it.
    async fn create_or_deduplicate(
        &self,
        first: &Work,
        rest: &[Work],
    ) -> Result<Vec<ItemEnd>, Failure> {
        let (namespace, name) = (&*first.home.namespace, first.item.name.as_str());
        match self.create(first, first.item.spec.clone()).await {
            Ok(stored) => Ok(outcomes_against(first, rest, &stored.metadata.annotations)),
            Err(failure) if verdict(&failure) == Verdict::Look => {
                let read = self.observations.look(namespace, name);
                let stored = self.call(Verb::Get, read).await?;
                Ok(outcomes_against(first, rest, &stored.metadata.annotations))
            }
            Err(failure) => Err(failure),
        }
    }

    /// Creates the Observation of an event.
    async fn create(&self, work: &Work, spec: ObservationSpec) -> Result<Stored, Failure> {
        let (namespace, name) = (&*work.home.namespace, work.item.name.as_str());
        let created = self
            .observations
            .create(namespace, name, object::to_create(work, spec));
        let stored = self.call(Verb::Create, created).await?;
        self.storage.record_created(namespace);
        self.record_latency(work);
        Ok(stored)
    }

    /// Writes events with the deduplication strategy `aggregate`: creates the Observation that counts them, or adds
    /// to an existing one those events that it doesn't count yet.
    async fn aggregate(
        &self,
        batch: &Batch,
        first: &Work,
        rest: &[Work],
    ) -> Result<Vec<ItemEnd>, Failure> {
        let (namespace, name) = (&*first.home.namespace, first.item.name.as_str());
        let read = self.observations.get(namespace, name);
        match self.call(Verb::Get, read).await {
            Ok(object) => self.add_to_aggregate(batch, object).await,
            Err(failure) if verdict(&failure) == Verdict::BeginAnew => {
                let further = rest.iter().map(|work| (work.id, &work.item.spec));
                let spec = aggregate::add(first.item.spec.clone(), further);
                let stored = self.create(first, spec).await?;
                Ok(outcomes_against(first, rest, &stored.metadata.annotations))
            }
            Err(failure) => Err(failure),
        }
    }

    async fn add_to_aggregate(
        &self,
        batch: &Batch,
        object: Observation,
    ) -> Result<Vec<ItemEnd>, Failure> {
        let none = BTreeMap::new();
        let annotations = object.metadata.annotations.as_ref().unwrap_or(&none);
        let ends = batch
            .items
            .iter()
            .map(|work| outcome_against(work, annotations))
            .collect();
        let uncounted: Vec<&Work> = batch
            .items
            .iter()
            .filter(|work| !aggregate::covers(&object.spec.applied, work.id))
            .collect();
        let Some(first) = uncounted.first() else {
            return Ok(ends);
        };
        let (namespace, name) = (&*first.home.namespace, first.item.name.as_str());
        let body = object::with_sum(
            object,
            uncounted.iter().map(|work| (work.id, &work.item.spec)),
        );
        let updated = self.observations.update(namespace, name, body);
        self.call(Verb::Update, updated).await?;
        for work in uncounted {
            self.record_latency(work);
        }
        Ok(ends)
    }

    /// Handles the API server's refusal of the Observation of `work`. A dry run with a plain Observation in its
    /// place shows whether the refusal is about this one or about all.
    async fn diagnose_refusal(&self, work: &Work, failure: &Failure) -> Written {
        let (name, body) = object::plain_probe(work);
        let dry_run = self.observations.dry_run(&work.home.namespace, &name, body);
        let dry_run = self.call(Verb::DryRun, dry_run).await;
        let cause = dry_run.as_ref().err().unwrap_or(failure);
        match after_plain(dry_run.as_ref().copied()) {
            Verdict::Dead(DeadReason::Refused) => {
                Written::dead(std::slice::from_ref(work), DeadReason::Refused, failure)
            }
            Verdict::Dead(reason) => Written::dead(std::slice::from_ref(work), reason, cause),
            Verdict::HoldName(reason) => Written::on_hold(reason, Scope::Name, cause),
            Verdict::HoldIngestor(reason) => Written::on_hold(reason, Scope::Ingestor, cause),
            Verdict::Look | Verdict::ReadAgain | Verdict::BeginAnew | Verdict::AskPlain => {
                Written::on_hold(HoldReason::Policy, Scope::Ingestor, cause)
            }
        }
    }

    fn record_latency(&self, work: &Work) {
        let latency = self.clock.now().since(work.accepted_at);
        self.metrics.visible(latency);
    }

    /// Makes a call to the API server, and counts it. Its result affects how many writes may run at once.
    pub(crate) async fn call<T>(
        &self,
        verb: Verb,
        call: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let start = self.clock.instant();
        let outcome = call.await;
        let now = self.clock.instant();
        self.metrics.called(verb, &outcome);
        let took = now.saturating_duration_since(start);
        if let Some(signal) = load_signal(verb, &outcome, took).filter(|_| self.adapts_limiter) {
            self.limiter.learn(signal);
        }
        if let Err(failure) = &outcome
            && failure.cause.code() == Some(429)
        {
            let retry_after = failure.cause.retry_after().unwrap_or_default();
            let pause = retry_after.clamp(Duration::from_millis(100), MAX_PAUSE);
            self.limiter.pause(now + pause);
        }
        outcome
    }
}

/// Returns what the result of a call says about the API server's load; `None`: nothing. Only calls that write
/// events as Observations count, since lists take long on an idle server, too. A plain 500 says nothing either: a
/// webhook may have failed for one object.
fn load_signal<T>(verb: Verb, outcome: &Result<T, Failure>, took: Duration) -> Option<Signal> {
    match verb {
        Verb::Create | Verb::Update | Verb::Get => {}
        Verb::DryRun | Verb::List | Verb::Patch | Verb::Delete => return None,
    }
    let Err(failure) = outcome else {
        return Some(Signal::Answered(took));
    };
    match &failure.cause {
        Cause::TimedOut(_) | Cause::Unreachable(_) => Some(Signal::Overloaded),
        Cause::Garbled(_) => None,
        Cause::Refused { code, .. } => match code {
            429 | 503 | 504 => Some(Signal::Overloaded),
            500..=599 => None,
            _ => Some(Signal::Answered(took)),
        },
    }
}

/// Returns whether an event says that something has begun or ended.
fn is_transition_event(work: &Work) -> bool {
    work.item.spec.ended.is_some()
}

fn is_aggregate(work: &Work) -> bool {
    matches!(work.item.dedup, DedupKind::Aggregate { .. })
}

fn outcomes_against(
    first: &Work,
    rest: &[Work],
    annotations: &BTreeMap<String, String>,
) -> Vec<ItemEnd> {
    let items = std::iter::once(first).chain(rest);
    items
        .map(|work| outcome_against(work, annotations))
        .collect()
}

/// Returns an event's result if its Observation exists already. The annotations there say which event created it.
/// Another payload means another event with the same id, unless the provider changes the payload of a repeated one.
fn outcome_against(work: &Work, annotations: &BTreeMap<String, String>) -> ItemEnd {
    let annotation = |name: &str| annotations.get(name).map(String::as_str);
    if annotation(RECORD) == Some(work.id.to_string().as_str()) {
        return ItemEnd::Observed;
    }
    let payload = format!("{:?}", work.payload);
    if is_aggregate(work)
        && annotation(RECORD).is_some_and(|made_by| aggregate::behind(work.id, made_by))
    {
        let message = "it was refused before another item of its record made the observation";
        return dead_letter(work, DeadReason::Refused, message.to_owned());
    }
    let differs = |stored_payload: &str| stored_payload != payload && !work.is_rewritten;
    if work.item.dedup == DedupKind::Event && annotation(PAYLOAD).is_none_or(differs) {
        let made_by = annotation(RECORD).unwrap_or("something else");
        return dead_letter(
            work,
            DeadReason::KeyReused,
            format!(
                "observation {}/{} was made by {made_by} from another payload with the same event id; replay it to give it an id of its own",
                work.home.namespace, work.item.name
            ),
        );
    }
    ItemEnd::Deduplicated
}

/// Returns the result for an event, or a part of a split event, that becomes a dead letter, as retries can't help.
pub(super) fn dead_letter(work: &Work, reason: DeadReason, message: String) -> ItemEnd {
    ItemEnd::Dead(Letter {
        index: work.id.index,
        reason: Arc::from(reason.as_str()),
        message,
    })
}

impl Written {
    const fn finished(ends: Vec<ItemEnd>) -> Self {
        Self {
            ends,
            trouble: None,
            singly: false,
        }
    }

    const fn one_by_one() -> Self {
        Self {
            ends: Vec::new(),
            trouble: None,
            singly: true,
        }
    }

    fn dead(items: &[Work], reason: DeadReason, failure: &Failure) -> Self {
        Self::dead_letters(items, reason, &failure.to_string())
    }

    /// Returns the result for a batch of events that all become dead letters, since retries can't help.
    pub(super) fn dead_letters(items: &[Work], reason: DeadReason, message: &str) -> Self {
        let ends = items.iter();
        Self::finished(
            ends.map(|work| dead_letter(work, reason, message.to_owned()))
                .collect(),
        )
    }

    /// Returns the result for a batch of events that was not written. All of them are tried again.
    pub(super) const fn not_written(trouble: Trouble) -> Self {
        Self {
            ends: Vec::new(),
            trouble: Some(trouble),
            singly: false,
        }
    }

    fn on_hold(reason: HoldReason, scope: Scope, failure: &Failure) -> Self {
        Self::not_written(Trouble::from_failure(reason, scope, failure))
    }
}

impl Trouble {
    pub(super) fn from_failure(reason: HoldReason, scope: Scope, failure: &Failure) -> Self {
        Self {
            reason,
            message: failure.to_string(),
            scope,
            retry_after: failure.cause.retry_after(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::queue::Home;
    use base::{LogId, Millis, PayloadDigest, Position, RecordId};
    use decide::pipeline::Item;

    #[test]
    fn rewritten_redelivery_is_a_duplicate() {
        let spec = json!({
            "source": "s", "category": "security", "severity": "low", "eventType": "x",
            "detectedAt": "2026-01-01T00:00:00Z",
        });
        let record = |position| RecordId {
            log: LogId(7),
            position: Position(position),
        };
        let work = |is_rewritten| Work {
            id: aggregate::ItemId {
                record: record(2),
                index: 0,
            },
            accepted_at: Millis(0),
            payload: PayloadDigest([2; 32]),
            is_rewritten,
            home: Arc::new(Home {
                namespace: "team".into(),
                uid: "n".into(),
            }),
            item: Arc::new(Item {
                index: 0,
                name: "o".to_owned(),
                labels: BTreeMap::new(),
                annotations: BTreeMap::new(),
                spec: serde_json::from_value(spec.clone()).unwrap(),
                dedup: DedupKind::Event,
            }),
        };
        let first = format!("{}/0", record(1));
        let first = BTreeMap::from([
            (RECORD.to_owned(), first),
            (PAYLOAD.to_owned(), format!("{:?}", PayloadDigest([1; 32]))),
        ]);
        assert_eq!(outcome_against(&work(true), &first), ItemEnd::Deduplicated);
        assert!(matches!(
            outcome_against(&work(false), &first),
            ItemEnd::Dead(_)
        ));
    }

    #[test]
    fn only_event_writes_signal_load() {
        let slow = Duration::from_secs(2);
        let has_signal = |verb| load_signal(verb, &Ok(()), slow).is_some();
        let with_signal: Vec<Verb> = Verb::ALL
            .into_iter()
            .filter(|verb| has_signal(*verb))
            .collect();
        assert_eq!(with_signal, [Verb::Create, Verb::Get, Verb::Update]);
        let refused = Err::<(), _>(Failure {
            verb: Verb::List,
            object: "observations".into(),
            cause: Cause::from_answer(503, None, b""),
        });
        assert!(load_signal(Verb::List, &refused, slow).is_none());
        assert!(load_signal(Verb::Create, &refused, slow).is_some());
    }
}
