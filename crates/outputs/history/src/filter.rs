//! Decides which events a selection chooses, as far as the events themselves tell. It does no I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use crate::{
    KeptEvent, Refusal,
    attempts::{WebhookIds, key_of},
    event::to_timestamp,
    store::FileView,
    without_payloads,
};
use admin::{
    history::{Delivery, EventListPosition, EventListRange, Outcome, Progress, Selection},
    search_terms::{TypeFilter, text_term},
    sessions::Scope,
    undelivered::senders_id,
    wire::parse_record_id,
};
use base::{LogId, Millis, Position};
use decide::{
    forward::{Condition, webhook_id},
    text::clip,
};

/// Maximum length of an expression's failure in an answer, in characters.
const MAX_FAILURE_CHARS: usize = 300;

/// A selection, checked and compiled.
#[derive(Debug)]
pub(crate) struct Filter {
    pub(crate) log: LogId,
    namespace: String,
    source: String,
    pub(crate) times: Range<Millis>,
    list_range: Option<Box<EventListRange>>,
    condition: Option<Condition>,
    /// In lower case.
    text: Option<String>,
    /// False: `text` is looked for only in ids.
    searches_payloads: bool,
    pub(crate) is_for_erasure: bool,
    pub(crate) types: Option<TypeFilter>,
    /// Each form of an id, with the one that was asked for. Empty: any.
    pub(crate) whole_ids: BTreeMap<String, String>,
    asked_ids: usize,
    /// True if one of those may be a `webhook-id`.
    pub(crate) has_uuid: bool,
    /// Sorted. `None`: any.
    pub(crate) positions: Option<Vec<Position>>,
}

/// The events of which an attempt has a wanted `webhook-id`.
#[derive(Default)]
pub(crate) struct Resent {
    pub(crate) with_text: WebhookIds,
    pub(crate) with_whole_id: WebhookIds,
}

fn is_uuid(text: &str) -> bool {
    text.len() == 36 && text.chars().all(|it| it.is_ascii_hexdigit() || it == '-')
}

/// Returns whether an event has the Destination and the outcome that are wanted.
pub(crate) fn has_delivery(
    deliveries: &[Delivery],
    destination: Option<&str>,
    outcome: Option<Outcome>,
) -> bool {
    let is_wanted = |it: &Delivery| {
        destination.is_none_or(|name| name == it.destination)
            && outcome.is_none_or(|wanted| wanted == it.outcome)
    };
    destination.is_none() && outcome.is_none() || deliveries.iter().any(is_wanted)
}

pub(crate) fn overlap<T: Ord>(one: &Range<T>, other: &Range<T>) -> bool {
    one.start < other.end && other.start < one.end
}

/// Counts the failure of an expression on an event, and keeps the first message.
pub(crate) fn count_failure(progress: &mut Progress, event: &KeptEvent, message: &str) {
    progress.failures += 1;
    let first = || clip(&format!("{}: {message}", event.id), MAX_FAILURE_CHARS);
    progress.first_failure.get_or_insert_with(first);
}

impl Filter {
    /// Compiles a selection for the journal `log`. Events before `oldest_shown` are hidden: their time is over.
    pub(crate) fn new(
        selection: &Selection,
        log: LogId,
        oldest_shown: Millis,
    ) -> Result<Self, Refusal> {
        let condition = selection
            .condition
            .as_deref()
            .map(Condition::new)
            .transpose();
        let condition = condition.map_err(|why| Refusal::Invalid(format!("where: {why}")))?;
        let types = selection
            .types
            .as_deref()
            .map(TypeFilter::parse)
            .transpose();
        let types = types.map_err(|why| Refusal::Invalid(format!("types: {why}")))?;
        let mut positions = Vec::new();
        for id in &selection.ids {
            let invalid = || {
                Refusal::Invalid(format!(
                    "`{id}` is not the id of an event: write log/position, such as 7f3a0c11/4711"
                ))
            };
            let record = parse_record_id(id).ok_or_else(invalid)?;
            positions.extend((record.log == log).then_some(record.position));
        }
        positions.sort_unstable();
        let uuids = selection.any_id.iter().filter(|it| is_uuid(it));
        let other_cases = uuids.flat_map(|id| {
            [
                (id.to_lowercase(), id.clone()),
                (id.to_uppercase(), id.clone()),
            ]
        });
        let as_asked = selection.any_id.iter().map(|id| (id.clone(), id.clone()));
        let millis = |time: jiff::Timestamp| Millis(time.as_millisecond());
        let since = selection
            .since
            .map_or(oldest_shown, millis)
            .max(oldest_shown);
        let (namespace, name) = selection.ingestor.split_once('/').unwrap_or_default();
        Ok(Self {
            log,
            namespace: namespace.to_owned(),
            source: name.to_owned(),
            times: since..selection.until.map_or(Millis(i64::MAX), millis),
            list_range: selection.list_range.clone(),
            condition,
            text: selection.contains.as_deref().map(text_term),
            searches_payloads: true,
            is_for_erasure: false,
            types: types.or_else(|| selection.event_type.as_deref().map(TypeFilter::exactly)),
            has_uuid: selection.any_id.iter().any(|it| is_uuid(it)),
            whole_ids: other_cases.chain(as_asked).collect(),
            asked_ids: selection.any_id.len(),
            positions: (!selection.ids.is_empty()).then_some(positions),
        })
    }

    /// Leaves out what `scope` may not see or search.
    pub(crate) fn within(mut self, scope: Option<&Scope>) -> Self {
        if let Some(scope) = scope {
            self.times.start = self.times.start.max(scope.namespace_created_at);
            self.searches_payloads = scope.has_payloads();
            self.is_for_erasure = scope.is_for_erasure;
        }
        self
    }

    /// Applies the selection to the events of the Ingestor `namespace/name` from now on.
    pub(crate) fn set_ingestor(&mut self, ingestor: &str) {
        let (namespace, name) = ingestor.split_once('/').unwrap_or_default();
        namespace.clone_into(&mut self.namespace);
        name.clone_into(&mut self.source);
    }

    pub(crate) fn includes_time(&self, accepted_at: Millis) -> bool {
        self.times.contains(&accepted_at)
    }

    /// `ingestor` is a name without its namespace.
    pub(crate) fn is_in_list_range(&self, ingestor: &str, accepted_at: Millis, id: &str) -> bool {
        let position = || EventListPosition::of(to_timestamp(accepted_at), ingestor, id);
        self.list_range
            .as_ref()
            .is_none_or(|it| it.contains(&position()))
    }

    /// Returns whether an event with this time and id lies within the selection's times and its part of the list.
    pub(crate) fn spans(&self, accepted_at: Millis, id: &str) -> bool {
        self.includes_time(accepted_at) && self.is_in_list_range(&self.source, accepted_at, id)
    }

    /// Returns the text to look for, if it could be a `webhook-id`. A part of one would match by chance.
    pub(crate) fn webhook_id_text(&self) -> Option<&str> {
        self.text.as_deref().filter(|it| is_uuid(it))
    }

    /// Returns whether it has a text or an expression, for which no summary can rule a file out.
    pub(crate) const fn scans_text(&self) -> bool {
        self.text.is_some() || self.condition.is_some()
    }

    pub(crate) fn may_match_in(&self, file: &FileView) -> bool {
        let has_wanted = |wanted: &Vec<_>| wanted.iter().any(|it| file.positions.contains(it));
        let latest = if self.is_for_erasure {
            file.latest_by_name
        } else {
            file.latest
        };
        let file_times = file.earliest..Millis(latest.0.saturating_add(1));
        overlap(&file_times, &self.times) && self.positions.as_ref().is_none_or(has_wanted)
    }

    pub(crate) fn may_match_at(&self, position: Position) -> bool {
        let positions = self.positions.as_ref();
        positions.is_none_or(|wanted| wanted.binary_search(&position).is_ok())
    }

    fn webhook_ids(&self, kept: &KeptEvent, resent: &WebhookIds) -> Vec<String> {
        let first_id = |destination: &String| {
            webhook_id(&kept.event, &self.namespace, &self.source, destination)
        };
        let later = (!resent.is_empty())
            .then(|| resent.get(&key_of(&kept.event)))
            .flatten();
        kept.destinations
            .iter()
            .map(first_id)
            .chain(later.into_iter().flatten().cloned())
            .collect()
    }

    fn has_whole_id(&self, kept: &KeptEvent, resent: &Resent, progress: &mut Progress) -> bool {
        if self.whole_ids.is_empty() {
            return true;
        }
        let event_id = &*kept.event.event_id;
        let webhook_ids = self
            .has_uuid
            .then(|| self.webhook_ids(kept, &resent.with_whole_id));
        let others = webhook_ids
            .iter()
            .flatten()
            .map(String::as_str)
            .chain(kept.request_id.as_deref());
        let matched: BTreeSet<_> = others
            .chain([event_id, senders_id(event_id)])
            .filter_map(|it| self.whole_ids.get(it))
            .collect();
        if self.asked_ids > 1 {
            progress
                .matched_ids
                .extend(matched.iter().map(|&id| (kept.id.to_string(), id.clone())));
        }
        !matched.is_empty()
    }

    pub(crate) fn matches(
        &self,
        kept: &KeptEvent,
        resent: &Resent,
        progress: &mut Progress,
    ) -> bool {
        let (event, request_id) = (&kept.event, kept.request_id.as_deref());
        let has_text = |text: &String| {
            if is_uuid(text) && self.webhook_ids(kept, &resent.with_text).contains(text) {
                return true;
            }
            if !self.searches_payloads {
                return without_payloads::mentions(kept, text);
            }
            crate::recent::mentions(event, request_id, text)
        };
        if !self.spans(event.accepted_at, &event.event_id) {
            return false;
        }
        progress.searched += u64::from(self.is_for_erasure);
        let has_type = |types: &TypeFilter| types.matches(kept.event_type().as_deref());
        if !(self.has_whole_id(kept, resent, progress)
            && self.types.as_ref().is_none_or(has_type)
            && self.text.as_ref().is_none_or(has_text))
        {
            return false;
        }
        let verdict = self
            .condition
            .as_ref()
            .map(|it| it.matches(event, &self.source));
        verdict.unwrap_or(Ok(true)).unwrap_or_else(|why| {
            count_failure(
                progress,
                kept,
                &format!("`where` failed, so the event doesn't match: {why}"),
            );
            false
        })
    }
}
