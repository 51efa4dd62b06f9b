//! Serves the page and its data over HTTP. The caller of [`routes`] protects the data with a token.

mod attempt;
mod copies;
mod details;
mod kept;
mod objects;
mod outcome;

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    ops::ControlFlow,
    sync::Arc,
    time::Duration,
};

use api::{DecisionSpec, session::Level};
use axum::{
    Json, Router,
    extract::{DefaultBodyLimit, Query, State},
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use base::{IngestorUid, Millis, SpecDigest, time::Clock};
use decide::pipeline::Compiled;
use journal::{Journal, LetterSummary, Tally, facts::FactSource, outgoing::StoredObservations};
use ops::{
    admin::{
        journals::{StoreSource, StoreStatus},
        wire::LetterName,
    },
    recent::{Entry, Kind, Recent, Row},
};
use parking_lot::Mutex;
use resources::health::HealthReport;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::{
    fleet::Fleet,
    forwards::{self, NOT_FORWARDED},
    health::HealthReader,
    letters::{self, DeadLetterScan, DeadLetters},
    needs::{self, IngestorHealth},
    ui::{self, Context},
};

/// Maximum number of events in one response, and of dead letters.
const MAX_ROWS: usize = 200;

/// Maximum number of cached mappings. Beyond it, all are forgotten and read again.
const MAX_MAPPINGS: usize = 4_096;

const MAX_MAPPING_BYTES: usize = 64 * 1_024;

/// Content security policy of the page: scripts and styles come only from the server, and no text becomes markup.
const CSP: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
    frame-ancestors 'none'; base-uri 'none'; form-action 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

/// Lists the path and the text of each script.
macro_rules! scripts {
    ($($name:literal),*) => {
        &[$((concat!("/", $name, ".js"), include_str!(concat!("web/", $name, ".js")))),*]
    };
}

#[rustfmt::skip]
const SCRIPTS: &[(&str, &str)] = scripts![
    "actions", "address", "chart", "dom", "event", "events", "filters", "fleet", "format", "listing",
    "mapping", "objects", "observations", "overview", "page", "payload", "problems", "refused",
    "remediations", "retry", "rules", "search", "server", "start", "token", "unsent"
];

/// Everything that the page shows about one gateway.
pub struct PageServer {
    pub journal: Arc<dyn Journal>,
    pub fact_source: Arc<dyn FactSource>,
    pub recent: Arc<Recent>,
    pub history: Option<Arc<history::History>>,
    pub purging: Arc<dyn ops::erasure::Purging>,
    pub fleet: Arc<Fleet>,
    pub health: Arc<HealthReader>,
    pub stored_observations: watch::Receiver<StoredObservations>,
    pub clock: Arc<dyn Clock>,
    /// Name of the gateway's Pod, or of this machine.
    pub gateway_name: String,
    /// Time for which the journal keeps dead letters.
    pub dead_letter_ttl: Duration,
    pub started_at: Millis,
    pub state: ServerState,
    /// Lists the stored journals, whose events the page shows too. `None`: there is no store, or this is one of them.
    pub store: Option<StoreSource>,
}

impl std::fmt::Debug for PageServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PageServer").finish_non_exhaustive()
    }
}

/// Data that the page's server keeps from one request to the next.
#[derive(Debug, Default)]
pub struct ServerState {
    cache: Mutex<Cache>,
    /// Locked while a request reads dead letters.
    letter_scan: tokio::sync::Mutex<DeadLetterScan>,
    /// Lets only one changed mapping be tried at a time.
    dry_run_lock: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Cache {
    mappings: HashMap<IngestorUid, Mapping>,
    /// For each Ingestor with a backlog: a time, and the processed count at which the events that waited then are done.
    /// Once the Ingestor reaches this count, both are set again for the events that wait then.
    backlogs: HashMap<IngestorUid, (Millis, u64)>,
    dead_letters: DeadLetters,
}

/// Mapping that is in force for an Ingestor: the rules that turn its events into Observations.
#[derive(Clone, Debug)]
struct Mapping {
    digest: SpecDigest,
    /// `namespace/name` of the Ingestor.
    name: Arc<str>,
    compiled: Option<Compiled>,
}

/// Row of the page's list of events, in the form in which the browser receives it.
#[derive(Serialize)]
struct ListRow {
    id: String,
    at: i64,
    ingestor: String,
    #[serde(flatten)]
    row: Row,
    /// Names and values that the page shows when a user selects the event.
    facts: Vec<(&'static str, String)>,
}

/// Serves the page's HTML, script and styles, which contain no data.
pub fn static_files() -> Router {
    let file = |content_type: &'static str, text: &'static str| {
        get(move || async move { ([(header::CONTENT_TYPE, content_type)], text) })
    };
    let mut router = Router::new()
        .route(
            "/",
            file("text/html; charset=utf-8", include_str!("web/page.html")),
        )
        .route(
            "/page.css",
            file("text/css; charset=utf-8", include_str!("web/page.css")),
        );
    for (path, text) in SCRIPTS {
        router = router.route(path, file("text/javascript; charset=utf-8", text));
    }
    router
}

/// Serves the data that the page shows, such as the list of events.
pub fn routes(page: Arc<PageServer>) -> Router {
    Router::new()
        .route("/page/events", get(events))
        .route("/page/events/{id}", get(details::of_recent_event))
        .route("/page/history", post(kept::list))
        .route("/page/history/event", post(kept::details))
        .route("/page/objects", get(objects::list))
        .route("/page/try", post(attempt::dry_run))
        .route("/page/fleet", get(fleet))
        .layer(DefaultBodyLimit::max(MAX_MAPPING_BYTES + 4_096))
        .with_state(page)
}

/// Adds the HTTP headers by which browsers protect the page, such as its content security policy.
pub async fn add_security_headers(mut response: Response) -> Response {
    let headers = response.headers_mut();
    // A new tab may get the token from another, so a site that opens it must not keep a handle on it.
    let same_origin = HeaderValue::from_static("same-origin");
    headers.insert("cross-origin-opener-policy", same_origin);
    for (name, value) in [
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CONTENT_SECURITY_POLICY, CSP),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Answers `GET /page/fleet` with the cores, their shards, the last takeovers and the store.
async fn fleet(State(page): State<Arc<PageServer>>) -> Json<Value> {
    let store = page.store.as_ref().map(|status| status());
    Json(page.fleet.to_json(page.clock.now(), store.as_ref()))
}

#[derive(Deserialize)]
struct EventsQuery {
    /// Name of the Ingestor whose events the response lists. Empty: all Ingestors.
    #[serde(default)]
    ingestor: String,
    /// Id of the event that the user has opened. Empty: none.
    #[serde(default)]
    event: String,
    /// Text that the user searches for, also in payloads and request ids. Empty: none.
    #[serde(default)]
    search: String,
}

/// Answers `GET /page/events`, which the web page polls. Refreshes the cached dead letters first, if that is due.
async fn events(State(page): State<Arc<PageServer>>, Query(query): Query<EventsQuery>) -> Response {
    page.scan_dead_letters().await;
    let objects = page.health.report().await;
    let list = move || page.events_json(&query, objects.as_deref());
    json_in_background("list events", list).await
}

/// Answers with the result of `work` as JSON. It gets a thread of its own, since an expression may take long.
pub(crate) async fn json_in_background<T: Serialize + Send + 'static>(
    action: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Response {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => Json(result).into_response(),
        Err(error) => {
            let why = format!("{action}: {error}\n");
            (StatusCode::INTERNAL_SERVER_ERROR, why).into_response()
        }
    }
}

impl PageServer {
    /// Returns who looks at an admin port's page, and the namespaces in which the gateway has Ingestors.
    #[must_use]
    pub fn context(&self) -> Context {
        let ingestors = self.journal.tallies().into_iter();
        let names = ingestors.map(|(uid, _)| self.ingestor_name(&uid));
        let namespaces = names.filter_map(|name| Some(name.split_once('/')?.0.to_owned()));
        let store = self.store.as_ref().map(|status| status());
        let StoreStatus {
            available,
            problem,
            journals,
            ..
        } = store.unwrap_or_default();
        let stored_journals = ui::journals_to_ask(journals);
        Context {
            user: "Administrator".to_owned(),
            namespaces: namespaces.collect::<BTreeSet<_>>().into_iter().collect(),
            level: Level::Resend,
            levels: std::collections::BTreeMap::new(),
            may_suspend_in: Vec::new(),
            gateways: [
                &stored_journals[..],
                std::slice::from_ref(&self.gateway_name),
            ]
            .concat(),
            stored_journals,
            store_problem: problem.filter(|_| !available),
            gateway_problem: None,
            is_admin_port: true,
        }
    }

    /// Returns the page's data: a headline, problems that need a person (`needs`), the number of stored Observations,
    /// and rows for recent events, refused requests and dead letters. `isNew` says that there is nothing to show.
    fn events_json(&self, query: &EventsQuery, objects: Option<&HealthReport>) -> Value {
        let ingestor = query.ingestor.as_str();
        let mut endpoint_infos = self.fact_source.all();
        endpoint_infos.retain(|(_, state)| !state.is_of_destination);
        let ingestors = self.ingestor_states();
        let is_wanted = |name: &str| ingestor.is_empty() || name == ingestor;
        let dead_letters = self.state.cache.lock().dead_letters.unreplayed();
        let dead_ids: HashSet<_> = dead_letters.iter().map(|letter| letter.id.record).collect();
        let (mut recent_events, found_ids) = self.recent_events(ingestor, &query.search);
        // A failed event whose payload was too large for memory is listed as a dead letter instead, because that row
        // can load the payload from the journal.
        recent_events.retain(|Entry { kept: event, .. }| {
            event.has_payload || event.is_repeat || !dead_ids.contains(&event.record.id)
        });
        // A dead letter gets a row unless its event has one already. The row of a repeated delivery doesn't count,
        // because it doesn't show the failure.
        let originals = recent_events.iter().filter(|entry| !entry.kept.is_repeat);
        let listed_ids: HashSet<_> = originals
            .flat_map(|entry| forwards::copy_ids(&entry.kept).chain([entry.kept.record.id]))
            .collect();
        let mut rows: Vec<_> = recent_events
            .iter()
            .map(|entry| self.list_row(entry))
            .collect();
        let wanted = ingestors
            .iter()
            .filter(|endpoint| is_wanted(&endpoint.name));
        rows.extend(wanted.flat_map(refusal_rows));
        let letter_rows = dead_letters.into_iter().rev().filter_map(|letter| {
            let name = self.ingestor_name(&letter.ingestor);
            let is_listed = listed_ids.contains(&letter.id.record);
            (is_wanted(&name) && !is_listed).then(|| dead_letter_row(name, letter))
        });
        rows.extend(letter_rows.take(MAX_ROWS));
        let mut needs = needs::headline_and_problems(&ingestors, objects, self.clock.now());
        if self.purging.is_overdue() {
            needs::add_overdue_purge(&mut needs, &self.gateway_name);
        }
        let (headline, problems) = needs;
        let urls = endpoint_infos
            .iter()
            .map(|(uid, info)| (self.ingestor_name(uid), &info.endpoint));
        let with_history = endpoint_infos
            .iter()
            .filter(|(_, info)| info.keep_for.is_some());
        json!({
            "gateway": self.gateway_name,
            "since": self.started_at.0,
            "isRecording": self.recent.is_on(),
            "isNew": problems.is_empty() && ingestors.iter().all(|endpoint| endpoint.tally.last_accepted_at.is_none() && endpoint.refused.is_empty()),
            "headline": headline,
            "needs": problems,
            "omissions": needs::omissions(objects),
            "forwarded": objects.and_then(|report| report.forwarded),
            "stored": *self.stored_observations.borrow(),
            "endpoints": urls.collect::<Vec<_>>(),
            "rows": rows,
            "found": found_ids,
            "histories": with_history.map(|(uid, _)| self.ingestor_name(uid)).collect::<BTreeSet<_>>(),
            "opened": self.opened_row(&query.event),
        })
    }

    /// Returns the row of the event that the user has opened, which the list may lack if it shows another Ingestor or
    /// only newer events. `id` is the number of a recent event, or the name of a dead letter.
    fn opened_row(&self, id: &str) -> Option<ListRow> {
        if let Ok(number) = id.parse::<u64>() {
            return self.recent.get(number).map(|entry| self.list_row(&entry));
        }
        let LetterName(letter_id) = id.parse::<LetterName>().ok()?;
        let dead_letters = self.state.cache.lock().dead_letters.unreplayed();
        let letter = dead_letters
            .into_iter()
            .find(|letter| letter.id == letter_id)?;
        let ingestor = self.ingestor_name(&letter.ingestor);
        Some(dead_letter_row(ingestor, letter))
    }

    /// Returns an Ingestor's current mapping: the rules that turn its events into Observations. The compiled form is
    /// cached until the spec's digest changes.
    fn current_mapping(&self, uid: &IngestorUid) -> Option<Mapping> {
        let spec = self.journal.spec_in_force(uid)?;
        let mut cache = self.state.cache.lock();
        let cached = cache.mappings.get(uid);
        if let Some(current) = cached.filter(|mapping| mapping.digest == spec.digest) {
            return Some(current.clone());
        }
        let parsed: DecisionSpec = serde_json::from_str(&spec.text).ok()?;
        if cache.mappings.len() >= MAX_MAPPINGS {
            cache.mappings.clear();
        }
        let mapping = Mapping {
            digest: spec.digest,
            name: format!("{}/{}", parsed.ingestor.namespace, parsed.ingestor.name).into(),
            compiled: Compiled::new(parsed).ok(),
        };
        cache.mappings.insert(uid.clone(), mapping.clone());
        Some(mapping)
    }

    /// Returns `namespace/name` of an Ingestor or of a forward queue's Ingestor, or its UID if the journal has no spec.
    fn ingestor_name(&self, id: &IngestorUid) -> String {
        let uid = &letters::ingestor_of(id);
        let mapping = self.current_mapping(uid);
        mapping.map_or_else(|| uid.to_string(), |mapping| mapping.name.to_string())
    }

    /// Refreshes the cache of dead letters from the journal, unless a scan has finished a short time ago. A long scan
    /// is spread over several HTTP requests. Returns at once if another request is scanning.
    async fn scan_dead_letters(&self) {
        let Ok(mut scan) = self.state.letter_scan.try_lock() else {
            return;
        };
        let request_start = self.clock.instant();
        if !scan.is_due(request_start) {
            return;
        }
        let dead_letters = loop {
            let batch = self.journal.letters(scan.cursor, letters::BATCH_SIZE).await;
            let now = self.clock.instant();
            if let ControlFlow::Break(dead_letters) = scan.add_batch(batch, request_start, now) {
                break dead_letters;
            }
        };
        if let Some(dead_letters) = dead_letters {
            self.state.cache.lock().dead_letters = dead_letters;
        }
    }

    /// Returns the state of each Ingestor that this gateway knows, and remembers since when it has a backlog.
    fn ingestor_states(&self) -> Vec<IngestorHealth> {
        let now = self.clock.now();
        let counters: HashMap<_, _> = self.journal.tallies().into_iter().collect();
        let facts = self.fact_source.all().into_iter();
        let facts: HashMap<_, _> = facts
            .filter(|(_, state)| !state.is_of_destination)
            .collect();
        let uids: HashSet<&IngestorUid> = counters.keys().chain(facts.keys()).collect();
        let mut states = Vec::new();
        let mut backlogs = HashMap::new();
        for uid in uids {
            let name = self.ingestor_name(uid);
            let tally = counters.get(uid).copied().unwrap_or_default();
            let cache = self.state.cache.lock();
            if tally.backlog > 0 {
                // The cache has `(since, done_at_count)`. The events that waited at the time `since` are done when the
                // processed count reaches `done_at_count`. The pair then starts anew for the events that wait now.
                let previous = cache.backlogs.get(uid).copied();
                let processed = processed_count(&tally);
                let ongoing = previous.filter(|(_, done_at_count)| processed < *done_at_count);
                let backlog = ongoing.unwrap_or((now, processed + tally.backlog));
                backlogs.insert(uid.clone(), backlog);
            }
            let dead_letters = cache.dead_letters.count_and_oldest(uid);
            let facts = facts.get(uid);
            states.push(IngestorHealth {
                name,
                tally,
                refused: facts.map_or_else(Vec::new, |facts| facts.refused_requests.clone()),
                backlog_since: backlogs.get(uid).map(|(since, _)| *since),
                blocked_reason: facts.and_then(|facts| facts.writes_held.clone()),
                dead_letter_count: dead_letters.map_or(0, |(count, _)| *count),
                oldest_dead_letter: dead_letters
                    .map(|(_, oldest)| (oldest.at, oldest.letter.message.clone())),
            });
        }
        self.state.cache.lock().backlogs = backlogs;
        states
    }
}

/// Returns the number of an Ingestor's processed events, whatever the result.
const fn processed_count(tally: &Tally) -> u64 {
    tally.observed + tally.filtered + tally.deduplicated + tally.dead_lettered + tally.damaged
}

/// Returns one row of the web page for each reason for which an Ingestor's endpoint has refused requests. `word` is the
/// result's label, and `rest` its detail. `facts` are the fields that appear when the user expands the row.
fn refusal_rows(ingestor: &IngestorHealth) -> impl Iterator<Item = ListRow> {
    ingestor.refused.iter().map(|refused| ListRow {
        id: format!("refused/{}/{}", ingestor.name, refused.reason),
        at: refused.last_at.0,
        ingestor: ingestor.name.clone(),
        row: Row {
            event: "–".to_owned(),
            kind: Kind::Bad,
            word: "Refused",
            rest: refused.detail.clone(),
        },
        facts: vec![
            ("Requests", refused.count.to_string()),
            ("Last from", refused.client.clone()),
            ("Reason", refused.reason.to_string()),
            ("Last request id", refused.request_id.clone()),
        ],
    })
}

/// Returns the web page's row for a dead letter whose event is too old or too large to be among the recent events.
/// `word` is the result's label, and `rest` its detail. `facts` are the fields that appear when the user expands it.
fn dead_letter_row(ingestor: String, dead_letter: LetterSummary) -> ListRow {
    let (id, failure) = (LetterName(dead_letter.id).to_string(), dead_letter.letter);
    let mut facts = vec![("Event id", dead_letter.event_id.to_string())];
    let (word, rest) = match dead_letter.ingestor.split_forward_queue() {
        Some((_, name)) => {
            let (namespace, _) = ingestor.split_once('/').unwrap_or(("NAMESPACE", ""));
            let command = format!("zen-fabric retry {id} -n {namespace}");
            facts.push(("Send again", command));
            (NOT_FORWARDED, format!("to {name}: {}", failure.message))
        }
        None => ("Not processed", failure.message),
    };
    ListRow {
        id,
        at: dead_letter.accepted_at.0,
        ingestor,
        row: Row {
            event: String::new(),
            kind: Kind::Bad,
            word,
            rest,
        },
        facts,
    }
}
