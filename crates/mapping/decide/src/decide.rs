//! Decides which Observations an event becomes, in four steps: explode, normalize, filter and dedup.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use api::{DecisionSpec, annotations, ingestor::Strategy, limits, observation::Applied};
use base::{Event, Letter, Origin, Record};

use super::{
    compiler::Compiler,
    dedup, explode,
    field::Evaluation,
    filter,
    findings::{FindingRule, Survey},
    inputs::request_inputs,
    names,
    normalize::{self, timestamp, whole_seconds},
    pipeline::{
        CompileError, Decision, DedupKind, ExpressionError, Item, MAX_DECISION_BYTES, Verdict,
        WHOLE,
    },
    spec_limits::check_size_limits,
    text::clip,
};
use cel::{Budget, Fault, Inputs, Scope, Value, Variable};

/// Maximum length of the annotation `zen.io/event-id`; the rest is cut off. Ids that senders choose have at most 255
/// characters, and those of providers any length. The label `zen.io/event` covers the whole id.
const MAX_EVENT_ID_CHARS: usize = 512;

/// A dead letter with the item index `REST + n` stands for the items from `n` on. No event has so many items.
const REST: u32 = 1_000_000_000;

#[derive(Debug)]
pub(super) struct CompiledSpec {
    spec: DecisionSpec,
    explode: Option<explode::CompiledExplode>,
    normalize: normalize::Normalizer,
    filters: Vec<filter::CompiledFilter>,
    dedup: dedup::DedupRule,
    /// `None` without `dedup.untilAbsentFor`.
    findings: Option<FindingRule>,
    /// Variables that at least one CEL expression of the spec uses. The others are not computed.
    used_variables: Scope,
    /// Approximate memory of the compiled expressions.
    memory_bytes: usize,
}

/// What a decision finds out beside its verdicts.
#[derive(Default)]
struct Notes<'a> {
    errors: Vec<ExpressionError>,
    /// The hash of the event's scope, if it is a report of findings.
    scope: Option<String>,
    /// Takes the names of filtered items, which cost a fingerprint each.
    survey: Option<&'a mut Survey>,
}

impl CompiledSpec {
    /// Compiles an Ingestor's `explode` (which splits events), `normalize`, filters and `dedup`, and collects all
    /// errors. A `Scope` is a set of CEL variables.
    pub(super) fn new(spec: DecisionSpec) -> Result<Self, Vec<CompileError>> {
        let mut compiler = Compiler::default();
        let variables = match spec.explode {
            Some(_) => Scope::REQUEST.with(Variable::Item),
            None => Scope::REQUEST,
        };
        let text = spec.explode.as_deref();
        let explode = text.and_then(|text| explode::CompiledExplode::new(text, &mut compiler));
        let normalize = normalize::Normalizer::new(&spec.normalize, variables, &mut compiler);
        let numbered = spec.filters.iter().enumerate();
        let filters: Vec<_> = numbered
            .filter_map(|(index, f)| {
                filter::CompiledFilter::new(index, f, variables, &mut compiler)
            })
            .collect();
        let dedup = dedup::DedupRule::new(&spec.dedup, variables, &mut compiler);
        let findings = FindingRule::new(&spec, &mut compiler);
        let Compiler {
            mut errors,
            memory_bytes,
        } = compiler;
        check_size_limits(&spec, &mut errors);
        if spec.normalize.ended.is_some() && spec.dedup.strategy == Strategy::Aggregate {
            errors.push(CompileError::at(
                "normalize.ended",
                "the strategy aggregate would count an end as another beginning: set dedup.strategy to fingerprint",
            ));
        }
        if spec.dedup.require_beginning && spec.normalize.ended.is_none() {
            errors.push(CompileError::at(
                "dedup.requireBeginning",
                "no event begins or ends anything: set normalize.ended, or remove this field",
            ));
        }
        if !errors.is_empty() {
            return Err(errors);
        }
        let used_variables = [
            explode
                .as_ref()
                .map(explode::CompiledExplode::used_variables),
            Some(normalize.used_variables()),
            Some(dedup.used_variables()),
            findings.as_ref().map(FindingRule::used_variables),
        ]
        .into_iter()
        .flatten()
        .chain(filters.iter().map(filter::CompiledFilter::used_variables))
        .fold(Scope::default(), Scope::union);
        Ok(Self {
            spec,
            explode,
            normalize,
            filters,
            dedup,
            findings,
            used_variables,
            memory_bytes,
        })
    }

    pub(super) const fn spec(&self) -> &DecisionSpec {
        &self.spec
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    pub(super) fn decide(&self, record: &Record) -> Decision {
        let mut notes = Notes::default();
        Decision {
            items: self.verdicts(record, &mut notes),
            errors: notes.errors,
        }
    }

    pub(super) fn survey(&self, mut record: Record) -> Survey {
        let mut survey = Survey {
            is_complete: true,
            ..Survey::default()
        };
        loop {
            let mut rest = None;
            let mut notes = Notes {
                survey: Some(&mut survey),
                ..Notes::default()
            };
            let verdicts = self.verdicts(&record, &mut notes);
            survey.scope = notes.scope;
            for verdict in verdicts {
                match verdict {
                    Verdict::Write(item) => survey.kept.push(item.name),
                    Verdict::Dead(letter) if letter.index >= REST && letter.index != WHOLE => {
                        rest = Some(letter.index);
                    }
                    Verdict::Dead(_) => survey.is_complete = false,
                    Verdict::Filtered { .. } => {}
                }
            }
            let Some(index) = rest else {
                return survey;
            };
            let letter = base::LetterId {
                record: record.id,
                index,
            };
            record.event.origin = Origin::Replay { letter };
        }
    }

    fn verdicts(&self, record: &Record, notes: &mut Notes<'_>) -> Vec<Verdict> {
        let mut budget = Budget::default();
        let verdicts = self.inputs(&record.event).and_then(|mut inputs| {
            if let Some(findings) = &self.findings {
                let mut evaluation = self.evaluation(&mut inputs, &mut budget, &mut notes.errors);
                notes.scope = findings.scope(&mut evaluation);
            }
            self.decide_items(inputs, record, &mut budget, notes)
        });
        let mut verdicts = verdicts.unwrap_or_else(|letter| vec![Verdict::Dead(letter)]);
        if let Some(findings) = &self.findings {
            findings.follow_first_items(&mut verdicts);
        }
        verdicts
    }

    const fn evaluation<'r>(
        &self,
        inputs: &'r mut Inputs,
        budget: &'r mut Budget,
        errors: &'r mut Vec<ExpressionError>,
    ) -> Evaluation<'r> {
        Evaluation {
            inputs,
            budget,
            errors,
            absence_reasons: Vec::new(),
            max_details_bytes: limits::DETAILS_BYTES,
            dialect: self.spec.dialect,
        }
    }

    /// Builds those CEL variables of a request that an expression uses. An unreadable body gives a dead letter with the
    /// item index [`WHOLE`], which stands for the whole event.
    fn inputs(&self, event: &Event) -> Result<Inputs, Letter> {
        request_inputs(event, &self.spec.ingestor.name, self.used_variables).map_err(|error| {
            let message = format!("the body of {} can't be read: {error}", event.event_id);
            dead_letter(WHOLE, "BodyUnreadable", message)
        })
    }

    /// Splits an event into items by `explode`, and decides on each. At most `EXPLODED_ITEMS` (a batch) are processed
    /// at once, within [`MAX_DECISION_BYTES`]: the rest become one dead letter, whose replay continues with them. `Err`
    /// replaces all items.
    fn decide_items(
        &self,
        mut inputs: Inputs,
        record: &Record,
        budget: &mut Budget,
        notes: &mut Notes<'_>,
    ) -> Result<Vec<Verdict>, Letter> {
        let items = match &self.explode {
            None => None,
            Some(explode) => Some(
                explode
                    .items(&inputs, budget)
                    .map_err(|error| dead_letter(WHOLE, "ExplodeFailed", error.to_string()))?,
            ),
        };
        let count = items.as_ref().map_or(1, |items| items.len());
        // The limit on a body's values keeps the count far below `u32::MAX`.
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        let indices = indices_to_process(&record.event.origin, count)?;
        let batch_size = usize::try_from(indices.end - indices.start).unwrap_or(usize::MAX);
        let details_bytes_each = limits::EXPLODED_DETAILS_BYTES / batch_size.max(1);
        let mut verdicts = Vec::with_capacity(batch_size);
        let mut bytes = 0;
        for index in indices.clone() {
            budget.begin_item();
            let at = usize::try_from(index).unwrap_or(usize::MAX);
            if let Some(item) = items.as_ref().and_then(|items| items.get(at)) {
                inputs.set(Variable::Item, item.clone());
            }
            let mut evaluation = Evaluation {
                max_details_bytes: details_bytes_each.min(limits::DETAILS_BYTES),
                ..self.evaluation(&mut inputs, budget, &mut notes.errors)
            };
            let mut verdict = self.decide_item(record, index, &mut evaluation);
            match (&mut verdict, &self.findings, &mut notes.survey) {
                (Verdict::Write(item), Some(findings), _) => {
                    findings.mark(item, notes.scope.as_deref(), record.event.accepted_at);
                }
                (Verdict::Filtered { filter }, _, Some(survey)) => {
                    match self.identity(&record.event, index, &mut evaluation) {
                        Ok((name, _)) => survey.dropped.push((name, Arc::clone(filter))),
                        Err(_) => survey.is_complete = false,
                    }
                }
                _ => {}
            }
            if self.used_variables.has(Variable::Event) {
                inputs.set(Variable::Event, Value::Null);
            }
            // A single item is far below the limit, so each replay makes progress.
            bytes += if batch_size > 1 {
                verdict.memory_bytes()
            } else {
                0
            };
            if bytes > MAX_DECISION_BYTES {
                verdicts.push(Verdict::Dead(too_large(index, count)));
                return Ok(verdicts);
            }
            verdicts.push(verdict);
        }
        // A replay of a single item leaves the later items alone.
        if batch_size > 1 && indices.end < count {
            let message = format!(
                "`explode` gave {count} items, and {most} of one event are processed together: those \
                 from {next} on wait here. Replay this letter for the next {most}, and let the sender \
                 send less at once",
                most = limits::EXPLODED_ITEMS,
                next = indices.end,
            );
            verdicts.push(Verdict::Dead(dead_letter(
                index_for_rest(indices.end),
                "TooManyItems",
                message,
            )));
        }
        Ok(verdicts)
    }

    /// Decides what one item of an event becomes: normalizes and filters it, and derives its Observation's name.
    fn decide_item(&self, record: &Record, index: u32, evaluation: &mut Evaluation<'_>) -> Verdict {
        let event = &record.event;
        let ingestor = &self.spec.ingestor;
        let draft = self
            .normalize
            .draft(&ingestor.name, event.accepted_at, evaluation);
        if self.used_variables.has(Variable::Event) {
            evaluation.inputs.set(Variable::Event, draft.value());
        }
        // Filters come first, so that a dropped item never becomes a dead letter for a missing field.
        if let Some(filter) = filter::dropped_by(&self.filters, evaluation) {
            return Verdict::Filtered { filter };
        }
        let ttl = self.spec.ttl_seconds_after_creation;
        let mut spec = match self.normalize.finish(draft, ttl, evaluation) {
            Ok(spec) => spec,
            Err(missing) => {
                return Verdict::Dead(dead_letter(index, "RequiredFieldAbsent", missing.message));
            }
        };
        let (name, dedup) = match self.identity(event, index, evaluation) {
            Ok(identity) => identity,
            Err(fault) => {
                let message = format!("the fingerprint can't be made: {fault}");
                return Verdict::Dead(dead_letter(index, "FingerprintFailed", message));
            }
        };
        if let DedupKind::Aggregate { .. } = dedup {
            let seen = Time(whole_seconds(timestamp(event.accepted_at)));
            spec.first_seen = Some(seen.clone());
            spec.last_seen = Some(seen);
            spec.applied = vec![Applied {
                log: record.id.log.to_string(),
                // Positions stay below 2^52.
                position: i64::try_from(record.id.position.0).unwrap_or(i64::MAX),
                index: i64::from(index),
            }];
        }
        Verdict::Write(Box::new(Item {
            index,
            name,
            labels: self.labels(event, &spec),
            annotations: self.annotations(record, index, dedup),
            spec,
            dedup,
            update_on: None,
        }))
    }

    fn identity(
        &self,
        event: &Event,
        index: u32,
        evaluation: &mut Evaluation<'_>,
    ) -> Result<(String, DedupKind), Fault> {
        let (ingestor, id) = (&self.spec.ingestor, &event.event_id);
        self.dedup
            .observation_name(ingestor, id, index, event.accepted_at, evaluation)
    }

    fn labels(&self, event: &Event, spec: &api::ObservationSpec) -> BTreeMap<String, String> {
        let mut labels = self.spec.labels.clone();
        let event_label = names::event_label(&self.spec.ingestor, &event.event_id);
        labels.insert(annotations::SOURCE_LABEL.to_owned(), spec.source.clone());
        labels.insert(annotations::EVENT_LABEL.to_owned(), event_label);
        if spec.ended.is_some() {
            let alert = names::alert_label(&self.spec.ingestor, spec);
            if self.spec.dedup.require_beginning {
                labels.insert(annotations::ALERT_LABEL.to_owned(), alert.clone());
            }
            labels.insert(annotations::ALERT_ID_LABEL.to_owned(), alert);
        }
        labels
    }

    /// Builds the annotations of an item's Observation. `HOPS` counts the Destinations that the event has passed.
    fn annotations(
        &self,
        record: &Record,
        item_index: u32,
        dedup: DedupKind,
    ) -> BTreeMap<String, String> {
        let event = &record.event;
        let payload_hex = base::text::hex(&event.payload.0);
        let mut entries = BTreeMap::from([
            (
                annotations::RECEIVED_AT,
                timestamp(event.accepted_at).to_string(),
            ),
            (
                annotations::EVENT_ID,
                clip(&event.event_id, MAX_EVENT_ID_CHARS),
            ),
            (annotations::RECORD, format!("{}/{item_index}", record.id)),
            (annotations::PAYLOAD, payload_hex),
            (annotations::INGESTOR_UID, self.spec.ingestor.uid.clone()),
        ]);
        if let Some(traceparent) = &event.traceparent {
            entries.insert(
                annotations::TRACEPARENT,
                clip(traceparent, MAX_EVENT_ID_CHARS),
            );
        }
        let hops = event.headers.value(annotations::HOPS_HEADER);
        if let Some(hops) = hops.and_then(|hops| hops.parse::<u32>().ok()) {
            entries.insert(annotations::HOPS, hops.to_string());
        }
        if let Some(period) = &self.spec.dedup.until_absent_for {
            entries.insert(annotations::UNTIL_ABSENT_FOR, period.clone());
        }
        match dedup {
            DedupKind::Event => {}
            DedupKind::Fingerprint { window_end } | DedupKind::Aggregate { window_end } => {
                entries.insert(annotations::WINDOW_END, timestamp(window_end).to_string());
            }
        }
        entries
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect()
    }
}

/// Returns which of an event's `count` items to process now, or a dead letter if the replayed item is gone. A new
/// event, or a replay of a [`WHOLE`] event, gets the first batch. A dead letter with an index of [`index_for_rest`]
/// gets the next batch. Any other dead letter stands for its own item.
fn indices_to_process(origin: &Origin, count: u32) -> Result<Range<u32>, Letter> {
    let letter_index = match origin {
        Origin::Replay { letter } if letter.index != WHOLE => letter.index,
        Origin::Replay { .. } | Origin::Request => return Ok(0..count.min(max_batch())),
    };
    let index = letter_index % REST;
    if index >= count {
        let message = format!(
            "item {index} is to be replayed, and today's spec makes {count} items of this event"
        );
        return Err(dead_letter(index, "ItemGone", message));
    }
    let batch_size = if index > 0 && letter_index == index_for_rest(index) {
        max_batch()
    } else {
        1
    };
    Ok(index..count.min(index.saturating_add(batch_size)))
}

fn max_batch() -> u32 {
    u32::try_from(limits::EXPLODED_ITEMS).unwrap_or(u32::MAX)
}

/// Returns the item index of the dead letter that stands for all items from `first` on. Stored letters have the first
/// index of a batch without [`REST`].
fn index_for_rest(first: u32) -> u32 {
    if first.is_multiple_of(max_batch()) {
        first
    } else {
        REST + first
    }
}

/// Builds the dead letter for the items from `first` on, which don't fit into memory with the earlier ones.
fn too_large(first: u32, count: u32) -> Letter {
    let message = format!(
        "`explode` gave {count} items, and those of one event may take {mib} MiB of memory: those from {first} on \
         wait here. Replay this letter for the next ones, and map less into `details`",
        mib = MAX_DECISION_BYTES / (1_024 * 1_024),
    );
    dead_letter(index_for_rest(first), "TooManyItems", message)
}

/// Builds the dead letter for one item of an event, or with the index [`WHOLE`] for all of the event.
fn dead_letter(item_index: u32, reason: &str, message: String) -> Letter {
    Letter {
        index: item_index,
        reason: reason.into(),
        message,
    }
}
