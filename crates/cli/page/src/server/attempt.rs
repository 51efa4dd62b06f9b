//! Handles `POST /page/try`, which tries a changed mapping on events that came.

use std::sync::Arc;

use admin::{audit::Access, history::Selection, token::PAGE_FILE, wire::LetterName};
use axum::{
    Json,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use base::Record;
use history::{KeptEvent, OFF_MESSAGE, Refusal, recent::Entry};
use serde::{Deserialize, Serialize};

use super::{MAX_MAPPING_BYTES, PageServer, json_in_background};
use crate::trial;

/// Maximum number of events on which a changed mapping is tried.
const MAX_SAMPLES: usize = 50;

/// Maximum size of a dead letter that is read from disk for a dry run. The one that the user chose may be larger.
const MAX_LETTER_BYTES: usize = 64 * 1_024;

#[derive(Deserialize)]
pub(super) struct DryRunRequest {
    /// `namespace/name` of the Ingestor.
    ingestor: String,
    /// Text of the changed mapping to try. `None`: the mapping in force.
    text: Option<String>,
    /// Id of the event for which the page shows the value of each line. `None`: the first one.
    chosen: Option<String>,
    /// Ids of the events of the history on which to try it. Empty: recent events and dead letters.
    #[serde(default)]
    kept: Vec<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DryRunResponse {
    /// Text of the Ingestor's mapping in force.
    in_force: String,
    /// Ids of the Ingestor's dead letters that nobody has processed again.
    letters: Vec<String>,
    #[serde(flatten)]
    outcome: trial::Outcome,
}

/// Answers `POST /page/try`: dry-runs the mapping that the user has edited on a sample of the Ingestor's events, and
/// compares it with the mapping in force. Only one dry run takes place at a time.
pub(super) async fn dry_run(
    State(page): State<Arc<PageServer>>,
    Json(request): Json<DryRunRequest>,
) -> Response {
    if request
        .text
        .as_ref()
        .is_some_and(|text| text.len() > MAX_MAPPING_BYTES)
    {
        let why = format!("the mapping has more than {MAX_MAPPING_BYTES} bytes\n");
        return (StatusCode::PAYLOAD_TOO_LARGE, why).into_response();
    }
    let _guard = page.state.dry_run_lock.lock().await;
    // The journal's event counters serve as the list of Ingestors.
    let mappings = page.journal.tallies().into_iter();
    let mut mappings = mappings.filter_map(|(uid, _)| page.current_mapping(&uid));
    let wanted = mappings.find(|mapping| *mapping.name == *request.ingestor);
    let Some(active) = wanted.and_then(|mapping| mapping.compiled) else {
        let name = request.ingestor;
        let why = format!("no mapping of an Ingestor {name} is in force here\n");
        return (StatusCode::NOT_FOUND, why).into_response();
    };
    drop(mappings);
    if !active.spec().makes_observations() {
        let why = format!(
            "{} only forwards events, so it has no mapping\n",
            request.ingestor
        );
        return (StatusCode::NOT_FOUND, why).into_response();
    }
    let ingestor = request.ingestor.clone();
    let mut selected_id = request.chosen.unwrap_or_default();
    let (dead_letter_ids, events) = if request.kept.is_empty() {
        selected_id = page.resolve_payload_id(&request.ingestor, selected_id);
        page.sample_events(&request.ingestor, &selected_id).await
    } else {
        match page.kept_events(request.ingestor, request.kept).await {
            Ok(events) => (Vec::new(), events),
            Err(refusal) => return refusal.into_response(),
        }
    };
    let shown = events.iter().map(|(_, it)| (&ingestor, &it.event.event_id));
    Access::answered(PAGE_FILE, "try", 200)
        .with_payloads(true)
        .log(&shown.collect());
    let current_text = trial::mapping_text(active.spec());
    let text = request.text.unwrap_or_else(|| current_text.clone());
    let clock = Arc::clone(&page.clock);
    json_in_background("try the mapping", move || DryRunResponse {
        in_force: current_text,
        letters: dead_letter_ids,
        outcome: trial::dry_run(&text, &active, &events, &selected_id, &*clock),
    })
    .await
}

impl PageServer {
    /// Reads events of the history for a dry run, as many as one answer of the history has.
    async fn kept_events(
        &self,
        ingestor: String,
        ids: Vec<String>,
    ) -> Result<Vec<(String, Record)>, Refusal> {
        let selection = Selection {
            ingestor,
            ids,
            ..Selection::default()
        };
        let history = self.history.as_ref();
        let history = history.ok_or_else(|| Refusal::NotFound(OFF_MESSAGE.to_owned()))?;
        let found = history.search(&selection, None, None).await?;
        let with_id = |KeptEvent { id, event, .. }| (id.to_string(), Record { id, event });
        Ok(found.events.into_iter().map(with_id).collect())
    }

    /// Returns the id that the selected event has in a sample. A recent event, named by its number or by its record,
    /// has its number; but if it is in memory without its payload, it has the name of its unreplayed dead letter.
    fn resolve_payload_id(&self, ingestor: &str, selected_id: String) -> String {
        let mut recent = self.recent.newest(ingestor, usize::MAX).into_iter();
        let is_selected = |entry: &Entry| {
            [entry.id.to_string(), entry.kept.record.id.to_string()].contains(&selected_id)
        };
        let Some(entry) = recent.find(is_selected) else {
            return selected_id;
        };
        let mut unreplayed = self.journal.unsettled(entry.kept.record.id).into_iter();
        let dead_letter = unreplayed.next().filter(|_| !entry.kept.has_payload);
        dead_letter.map_or_else(|| entry.id.to_string(), |id| LetterName(id).to_string())
    }

    /// Selects events of an Ingestor for a dry run of a mapping: up to half are dead letters, the rest recent events.
    /// `selected_id` is the number of a recent event or the name of a dead letter, which is preferred to all others.
    ///
    /// Returns `(names of all unreplayed dead letters, sample)`. Each sampled event comes with its id on the page.
    async fn sample_events(
        &self,
        ingestor: &str,
        selected_id: &str,
    ) -> (Vec<String>, Vec<(String, Record)>) {
        self.scan_dead_letters().await;
        let dead_letters = self
            .state
            .cache
            .lock()
            .dead_letters
            .unreplayed()
            .into_iter();
        let dead_letters: Vec<_> = dead_letters
            // No mapping helps a copy for a Destination.
            .filter(|letter| letter.ingestor.split_forward_queue().is_none())
            .filter(|letter| *letter.letter.reason != *base::letter_kind::CANCELLED)
            .filter(|letter| self.ingestor_name(&letter.ingestor) == ingestor)
            .collect();
        let mut recent = self.recent.newest(ingestor, usize::MAX);
        recent.retain(|entry| entry.kept.has_payload);
        let chosen_letter = selected_id.parse::<LetterName>().ok().map(|name| name.0);
        // This stable sort moves the chosen event to the front, so that `truncate` below keeps it.
        recent.sort_by_key(|entry| entry.id.to_string() != selected_id);
        let is_chosen = |entry: &&Entry| entry.id.to_string() == selected_id;
        let chosen_entry = recent.first().filter(is_chosen);
        let chosen_record = chosen_entry.map(|entry| entry.kept.record.id);
        let mut sample = Vec::new();
        let other_letters = dead_letters.iter().filter(|letter| {
            let is_chosen =
                Some(letter.id.record) == chosen_record || Some(letter.id) == chosen_letter;
            letter.body_bytes <= MAX_LETTER_BYTES && !is_chosen
        });
        let other_letters = other_letters.map(|letter| letter.id);
        let letter_ids = chosen_letter.into_iter().chain(other_letters);
        let mut letter_ids: Vec<_> = letter_ids.take(MAX_SAMPLES / 2).collect();
        // The list on the page keeps its order, whichever event is chosen.
        letter_ids.sort_unstable();
        for id in letter_ids {
            let letter = self.journal.letter(id).await;
            // The user may have chosen an event of another Ingestor before.
            let letter =
                letter.filter(|letter| self.ingestor_name(&letter.event.ingestor) == ingestor);
            if let Some(letter) = letter {
                let (name, event) = (LetterName(id).to_string(), letter.event);
                let id = id.record;
                sample.push((name, Record { id, event }));
            }
        }
        let sampled_records: Vec<_> = sample.iter().map(|(_, record)| record.id).collect();
        recent.retain(|entry| !sampled_records.contains(&entry.kept.record.id));
        recent.truncate(MAX_SAMPLES - sample.len());
        for entry in recent {
            sample.push((entry.id.to_string(), entry.kept.record.clone()));
        }
        let names = dead_letters
            .iter()
            .map(|letter| LetterName(letter.id).to_string());
        (names.collect(), sample)
    }
}
