//! Writes the items of one or more events to an Observation in the API server, and returns the result of each item.
//! It remembers no earlier writes, and recognises duplicates by the Observations that exist.

mod alerts;
mod calls;
pub(crate) mod finding_state;
mod findings;
mod object;
mod transitions;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tracing::Instrument as _;

use api::{
    Observation, ObservationSpec,
    annotations::{PAYLOAD, RECORD, SOURCE_LABEL, TRACEPARENT},
    drill,
};
use base::{Letter, time::Clock};
use controllers::destinations::Audience;
use ops::{
    kube::failure::{Failure, Verb},
    telemetry::context,
};
use resources::observations::{Observations, Stored};

pub(crate) use self::alerts::is_refused_update;
use super::{
    metrics::Metrics,
    queue::{Batch, ItemOutcome, PendingItem},
    storage::ObservationQuota,
    verdict::{DeadReason, Verdict, verdict, verdict_after_dry_run},
};
use decide::{aggregate, pipeline::DedupKind};
use pacing::{hold::HoldReason, limiter::Limiter};

#[derive(Clone, Debug)]
pub struct Writer {
    observations: Observations,
    limiter: Arc<Limiter>,
    metrics: Metrics,
    clock: Arc<dyn Clock>,
    quota: Arc<ObservationQuota>,
    audience: Arc<Audience>,
    turns: alerts::Turns,
    /// True if the result of each call may change how many writes this core makes at once.
    adapts_limiter: bool,
}

/// Result of writing an Observation for a batch of events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteResult {
    /// Results of the batch's first events, in order; the others are to be tried again.
    pub ends: Vec<ItemOutcome>,
    /// Why the batch's other events, those without a result in `ends`, were not written.
    pub trouble: Option<WriteError>,
    /// True if the batch was refused as a whole, so that its items are to be tried one by one.
    pub singly: bool,
}

/// Failed write to the API server, after which further writes wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteError {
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

/// Maximum number of rounds in one write. Another round begins if somebody has changed or replaced the object between
/// two calls. After the last one the write is held, since such changes probably go on.
const MAX_ROUNDS: usize = 4;

impl Writer {
    pub(crate) fn new(
        observations: Observations,
        limiter: Arc<Limiter>,
        metrics: Metrics,
        clock: Arc<dyn Clock>,
        quota: Arc<ObservationQuota>,
        audience: Arc<Audience>,
    ) -> Self {
        Self {
            observations,
            limiter,
            metrics,
            clock,
            quota,
            audience,
            turns: alerts::Turns::default(),
            adapts_limiter: true,
        }
    }

    /// Returns a writer for Ingestors whose writes have failed. If its calls fail, too, that says nothing new about
    /// the API server, so they don't change how many writes this core makes at once.
    pub(super) fn for_trial_writes(&self) -> Self {
        Self {
            adapts_limiter: false,
            ..self.clone()
        }
    }

    pub(crate) const fn observations(&self) -> &Observations {
        &self.observations
    }

    pub(crate) fn quota(&self) -> &ObservationQuota {
        &self.quota
    }

    pub async fn write(&self, batch: &Batch) -> WriteResult {
        let items = batch.items.iter();
        let traceparents = items.map(|pending| pending.item.annotations.get(TRACEPARENT));
        let span = context::write_span(&batch.name, traceparents.map(|text| Some(text?.as_str())));
        let result = self
            .write_with_retries(batch)
            .instrument(span.clone())
            .await;
        if let Some(error) = &result.trouble {
            context::record_failure(&span, error.reason.as_str(), &error.message);
        }
        result
    }

    /// Writes a batch by its deduplication strategy. Events that begin or end an alert (transitions) are written
    /// singly. A failure gives another round, dead letters, a backoff (hold), or a retry of the items one by one.
    async fn write_with_retries(&self, batch: &Batch) -> WriteResult {
        let items = batch.items.as_slice();
        let Some((first, rest)) = items.split_first() else {
            return WriteResult::default();
        };
        let mut conflict = None;
        for _ in 0..MAX_ROUNDS {
            let attempt = match first.item.dedup {
                _ if first.item.alert().is_some() => {
                    if !rest.is_empty() {
                        return WriteResult::retry_one_by_one();
                    }
                    self.write_unless_unmatched(first).await
                }
                DedupKind::Fingerprint { .. } if first.finding_period().is_some() => {
                    match self.write_finding(first, items).await {
                        Ok(result) => return result,
                        Err(failure) => Err(failure),
                    }
                }
                DedupKind::Fingerprint { .. } if items.iter().any(is_transition_event) => {
                    if !rest.is_empty() {
                        return WriteResult::retry_one_by_one();
                    }
                    self.write_transition(first)
                        .await
                        .map(|outcome| vec![outcome])
                }
                DedupKind::Event | DedupKind::Fingerprint { .. } => {
                    self.create_with_unique_ids(first, items).await
                }
                DedupKind::Aggregate { .. } => self.write_aggregate(first, items).await,
            };
            let failure = match attempt {
                Ok(outcomes) => return WriteResult::completed(outcomes),
                Err(failure) => failure,
            };
            match verdict(&failure) {
                // The Observation was created, changed or deleted meanwhile: try again at once.
                Verdict::Look | Verdict::ReadAgain | Verdict::BeginAnew => conflict = Some(failure),
                // The API server finds the Observation invalid. Any item of an aggregate may be the cause.
                Verdict::AskPlain if first.is_aggregate() && !rest.is_empty() => {
                    return WriteResult::retry_one_by_one();
                }
                Verdict::AskPlain => return self.diagnose_refusal(first, &failure).await,
                Verdict::Dead(reason) => return WriteResult::dead(&batch.items, reason, &failure),
                Verdict::HoldName(reason) => {
                    return WriteResult::back_off(reason, Scope::Name, &failure);
                }
                Verdict::HoldIngestor(reason) => {
                    return WriteResult::back_off(reason, Scope::Ingestor, &failure);
                }
            }
        }
        conflict.map_or_else(WriteResult::default, |failure| {
            WriteResult::back_off(HoldReason::Conflict, Scope::Name, &failure)
        })
    }

    /// Creates the Observation of `first`, which is `items[0]`; the others are duplicates. An item whose id was used
    /// with another body (`KeyReused`) gets a new id and Observation: two webhooks of a provider may send one id.
    async fn create_with_unique_ids(
        &self,
        first: &PendingItem,
        items: &[PendingItem],
    ) -> Result<Vec<ItemOutcome>, Failure> {
        let stored = self.create_or_read(first).await?;
        let mut outcomes = item_outcomes(items, &stored.metadata.annotations);
        for (pending, outcome) in items.iter().zip(&mut outcomes) {
            let is_id_reused = matches!(outcome, ItemOutcome::Dead(letter) if *letter.reason == *DeadReason::KeyReused.as_str());
            if let Some(renamed) = is_id_reused
                .then(|| object::with_unique_id(pending))
                .flatten()
            {
                let stored = self.create_or_read(&renamed).await?;
                *outcome = item_outcome(&renamed, &stored.metadata.annotations);
            }
        }
        Ok(outcomes)
    }

    /// Creates the Observation of an item. If its name is taken, returns the existing one.
    async fn create_or_read(&self, pending: &PendingItem) -> Result<Stored, Failure> {
        match self.create(pending, pending.item.spec.clone()).await {
            Err(failure) if verdict(&failure) == Verdict::Look => {
                let read = self
                    .observations
                    .look(&pending.home.namespace, &pending.item.name);
                self.call(Verb::Get, read).await
            }
            created => created,
        }
    }

    /// Creates an item's Observation with `spec` in its namespace (`home`).
    async fn create(
        &self,
        pending: &PendingItem,
        spec: ObservationSpec,
    ) -> Result<Stored, Failure> {
        let new = object::observation(pending, spec);
        match pending.alert_id() {
            Some(id) => self.create_alert(pending, id, new).await,
            None => self.store(pending, new).await,
        }
    }

    /// Adds `items`, starting with `first`, to their aggregated Observation. A 404 (`BeginAnew`) creates it instead.
    async fn write_aggregate(
        &self,
        first: &PendingItem,
        items: &[PendingItem],
    ) -> Result<Vec<ItemOutcome>, Failure> {
        let (namespace, name) = (&*first.home.namespace, first.item.name.as_str());
        let read = self.observations.get(namespace, name);
        match self.call(Verb::Get, read).await {
            Ok(object) => self.add_to_aggregate(items, object).await,
            Err(failure) if verdict(&failure) == Verdict::BeginAnew => {
                let other_items = items
                    .iter()
                    .skip(1)
                    .map(|pending| (pending.id, &pending.item.spec));
                let spec = aggregate::add(first.item.spec.clone(), other_items);
                let stored = self.create(first, spec).await?;
                Ok(item_outcomes(items, &stored.metadata.annotations))
            }
            Err(failure) => Err(failure),
        }
    }

    /// Updates an aggregated Observation with the `items` that it doesn't count yet, and returns the outcomes of all.
    async fn add_to_aggregate(
        &self,
        items: &[PendingItem],
        mut object: Observation,
    ) -> Result<Vec<ItemOutcome>, Failure> {
        let no_annotations = BTreeMap::new();
        let annotations = object
            .metadata
            .annotations
            .as_ref()
            .unwrap_or(&no_annotations);
        let outcomes = item_outcomes(items, annotations);
        let is_counted =
            |pending: &PendingItem| aggregate::covers(&object.spec.applied, pending.id);
        let uncounted: Vec<_> = items
            .iter()
            .filter(|pending| !is_counted(pending))
            .collect();
        if uncounted.is_empty() {
            return Ok(outcomes);
        }
        let additions = uncounted
            .iter()
            .map(|pending| (pending.id, &pending.item.spec));
        object.spec = aggregate::add(object.spec, additions);
        self.update(object).await?;
        for pending in uncounted {
            self.record_latency(pending);
        }
        Ok(outcomes)
    }

    /// Finds out why the API server refused an Observation, by a dry run with a minimal valid one in the same
    /// namespace. If that is accepted, the item is at fault and becomes a dead letter. If it is invalid too, a policy
    /// refuses all, and the Ingestor backs off (a hold). Other failures are treated as those of a real write.
    async fn diagnose_refusal(&self, pending: &PendingItem, failure: &Failure) -> WriteResult {
        let (name, body) = object::dry_run_observation(pending);
        let dry_run = self
            .observations
            .dry_run(&pending.home.namespace, &name, body);
        let dry_run = self.call(Verb::DryRun, dry_run).await;
        let cause = dry_run.as_ref().err().unwrap_or(failure);
        match verdict_after_dry_run(dry_run.as_ref().copied()) {
            Verdict::Dead(DeadReason::Refused) => {
                WriteResult::dead(std::slice::from_ref(pending), DeadReason::Refused, failure)
            }
            Verdict::Dead(reason) => {
                WriteResult::dead(std::slice::from_ref(pending), reason, cause)
            }
            Verdict::HoldName(reason) => WriteResult::back_off(reason, Scope::Name, cause),
            Verdict::HoldIngestor(reason) => WriteResult::back_off(reason, Scope::Ingestor, cause),
            Verdict::Look | Verdict::ReadAgain | Verdict::BeginAnew | Verdict::AskPlain => {
                WriteResult::back_off(HoldReason::Policy, Scope::Ingestor, cause)
            }
        }
    }

    fn record_latency(&self, pending: &PendingItem) {
        // A drill delays its events on purpose, and the histogram has no label by which alerts could leave them out.
        if is_drill_event(pending) {
            return;
        }
        let latency = self.clock.now().since(pending.accepted_at);
        self.metrics.visible(latency);
    }
}

/// Returns whether an event sets `ended`, and so reports the beginning or end of something, such as an alert.
fn is_transition_event(pending: &PendingItem) -> bool {
    pending.item.spec.ended.is_some()
}

fn is_drill_event(pending: &PendingItem) -> bool {
    let source = pending.item.labels.get(SOURCE_LABEL).map(String::as_str);
    matches!(source, Some(drill::NAME | drill::SINK))
}

fn item_outcomes(
    items: &[PendingItem],
    annotations: &BTreeMap<String, String>,
) -> Vec<ItemOutcome> {
    let outcome = |pending| item_outcome(pending, annotations);
    items.iter().map(outcome).collect()
}

/// Returns an item's outcome from the annotations of the Observation with its name: `RECORD` is the id of the creating
/// item, and `PAYLOAD` its body's digest. The creator is observed, and other items are duplicates. The same event id
/// with another body gives a dead letter, unless the provider changes bodies in redeliveries (`is_rewritten`).
fn item_outcome(pending: &PendingItem, annotations: &BTreeMap<String, String>) -> ItemOutcome {
    let annotation = |name: &str| annotations.get(name).map(String::as_str);
    if annotation(RECORD) == Some(pending.id.to_string().as_str()) {
        return ItemOutcome::Observed;
    }
    let body_digest = format!("{:?}", pending.payload);
    // Items are written in order. If a later item of this event created the aggregate, this one was refused.
    if pending.is_aggregate()
        && annotation(RECORD)
            .is_some_and(|made_by| aggregate::precedes_creator(pending.id, made_by))
    {
        let message = "it was refused before another item of its record made the observation";
        return dead_letter(pending, DeadReason::Refused, message.to_owned());
    }
    let differs = |stored_payload: &str| stored_payload != body_digest && !pending.is_rewritten;
    if pending.item.dedup == DedupKind::Event && annotation(PAYLOAD).is_none_or(differs) {
        let made_by = annotation(RECORD).unwrap_or("something else");
        let message = format!(
            "observation {}/{} was made by {made_by} from another payload with the same event id; replay it to give it an id of its own",
            pending.home.namespace, pending.item.name
        );
        return dead_letter(pending, DeadReason::KeyReused, message);
    }
    ItemOutcome::Deduplicated
}

/// Returns the outcome for an item that becomes a dead letter. `index` is the item's index in its event.
fn dead_letter(pending: &PendingItem, reason: DeadReason, message: String) -> ItemOutcome {
    ItemOutcome::Dead(Letter {
        index: pending.id.index,
        reason: Arc::from(reason.as_str()),
        message,
    })
}

impl WriteResult {
    /// Returns the result of a write that gave its items final `outcomes`, so that they need no retry.
    fn completed(outcomes: Vec<ItemOutcome>) -> Self {
        Self {
            ends: outcomes,
            ..Self::default()
        }
    }

    /// Returns a result without outcomes, which asks the caller to retry the batch's items one at a time.
    fn retry_one_by_one() -> Self {
        Self {
            singly: true,
            ..Self::default()
        }
    }

    fn dead(items: &[PendingItem], reason: DeadReason, failure: &Failure) -> Self {
        Self::dead_letters(items, reason, &failure.to_string())
    }

    pub(super) fn dead_letters(items: &[PendingItem], reason: DeadReason, message: &str) -> Self {
        let outcome = |pending| dead_letter(pending, reason, message.to_owned());
        Self::completed(items.iter().map(outcome).collect())
    }

    /// Returns the result of a failed write: no item has an outcome, and all are retried after a backoff.
    pub(super) fn failed(error: WriteError) -> Self {
        Self {
            trouble: Some(error),
            ..Self::default()
        }
    }

    fn back_off(reason: HoldReason, scope: Scope, failure: &Failure) -> Self {
        Self::failed(WriteError::from_failure(reason, scope, failure))
    }
}

impl WriteError {
    /// Creates an error after which all writes of the Ingestor back off (are held).
    pub(super) const fn for_ingestor(reason: HoldReason, message: String) -> Self {
        Self {
            reason,
            message,
            scope: Scope::Ingestor,
            retry_after: None,
        }
    }

    /// Converts a failed API call to an error after which writes back off: of one Observation or all, by `scope`.
    pub(super) fn from_failure(reason: HoldReason, scope: Scope, failure: &Failure) -> Self {
        let mut message = failure.to_string();
        if failure.verb == Verb::List && failure.cause.code() == Some(400) {
            message.push_str("; apply the CRDs of this release");
        }
        Self {
            reason,
            message,
            scope,
            retry_after: failure.cause.retry_after(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::tests::work;
    use base::PayloadDigest;

    #[test]
    fn rewritten_redelivery_is_a_duplicate() {
        let (first, mut second) = (work(1), work(2));
        let annotations = BTreeMap::from([
            (RECORD.to_owned(), first.id.to_string()),
            (PAYLOAD.to_owned(), format!("{:?}", PayloadDigest([1; 32]))),
        ]);
        let outcome = |pending: &PendingItem| item_outcome(pending, &annotations);
        assert!(matches!(outcome(&second), ItemOutcome::Dead(_)));
        second.is_rewritten = true;
        assert_eq!(outcome(&second), ItemOutcome::Deduplicated);
    }

    #[test]
    fn drill_events_are_known_by_their_source() {
        for (source, expected) in [(drill::NAME, true), (drill::SINK, true), ("github", false)] {
            let mut pending = work(1);
            let labels = &mut Arc::make_mut(&mut pending.item).labels;
            labels.insert(SOURCE_LABEL.to_owned(), source.to_owned());
            assert_eq!(is_drill_event(&pending), expected, "{source}");
        }
    }
}
