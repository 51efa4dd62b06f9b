//! Serves the admin port's routes that need a token: event counts, and reading, replaying and discarding dead letters.

mod discard;
mod replay;
mod scoped;
mod withheld;

use std::{collections::BTreeMap, str::FromStr as _, sync::Arc, time::Duration};

use admin::{
    audit::{Access, Refs},
    token::{self, Token, TokenUser},
    wire,
};
use axum::{
    Extension, Json, Router,
    extract::{Path, Query, State},
    http::StatusCode,
    middleware,
    routing::{get, post},
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde::{Deserialize, de::DeserializeOwned};

pub(crate) use self::replay::ReplayTargets;
pub use self::{
    replay::ReplayOptions,
    withheld::{Judge, event_to_retry},
};
use api::decision::Identity;
use base::{Event, IngestorUid, LetterId, Origin, SpecDigest};
use decide::names;
use journal::{DeadLetter, Journal, LetterSummary};
use ops::admin_port::ErrorResponse;
use reports::{facts::FactSource, totals::total};

/// Number of dead letters on a page, unless the caller asks for another.
const DEFAULT_PAGE_SIZE: usize = 100;
const MAX_PAGE_SIZE: usize = 500;

const LARGE_BODY_BYTES: usize = 1_024 * 1_024;

/// Time after which a request that works on many events answers with what it has done. The admin port ends it at 10 s.
const TIME_PER_REQUEST: Duration = Duration::from_secs(4);

/// Reason of a dead letter whose event id the sender has used before, for another payload.
pub const KEY_REUSED: &str = "KeyReused";

/// Data of the admin port's routes for event counts and dead letters.
#[derive(Clone, Debug)]
pub struct Events {
    /// The journal that has the dead letters, and to which replayed events are appended.
    pub journal: Arc<dyn Journal>,
    /// Tells whether an Ingestor exists and is enabled.
    pub facts: Arc<dyn FactSource>,
}

/// Returns the admin port's routes for event counts and dead letters. All of them need `token`. Its alternative, the
/// web page's token, doesn't open the one that discards events.
pub fn routes(events: Events, token: Token) -> Router {
    let admin_only = middleware::from_fn_with_state(token.without_alternative(), token::guard);
    let discarding = Router::new()
        .route("/events/discard", post(discard::discard))
        .layer(admin_only);
    Router::new()
        .route("/tallies", get(event_counts))
        .route("/events", get(list_dead_letters))
        .route("/events/{log}/{position}/{index}", get(show_dead_letter))
        .route("/events/replay", post(replay::many))
        .layer(middleware::from_fn_with_state(token, token::guard))
        .merge(discarding)
        .with_state(events)
}

/// Returns the event that is appended to the journal to replay a dead letter. It is a copy of the failed event, to be
/// processed by the version of the Ingestor's spec that has the given digest.
///
/// If the event failed because its sender reused an event id for another payload, it gets a new id. Otherwise its
/// Observation would have the same name as that of the first payload. A withheld copy stays so, and no queue sends it:
/// [`event_to_retry`] releases it.
#[must_use]
pub fn replay_event(dead_letter: &DeadLetter, spec_digest: SpecDigest) -> Event {
    let event = &dead_letter.event;
    let failure = &dead_letter.letter;
    let event_id = if &*failure.reason == KEY_REUSED {
        names::with_payload_suffix(&event.event_id, &event.payload.0).into()
    } else {
        Arc::clone(&event.event_id)
    };
    Event {
        spec: spec_digest,
        event_id,
        // A replay is deliberate. Without an idempotency key, the journal can't refuse it as a repeated delivery.
        key: None,
        origin: Origin::Replay {
            letter: dead_letter.id,
        },
        ..event.clone()
    }
}

// === answers ===

fn parse_request<T: DeserializeOwned>(body: &[u8]) -> Result<T, ErrorResponse> {
    serde_json::from_slice(body).map_err(|error| {
        ErrorResponse(
            StatusCode::BAD_REQUEST,
            format!("read the request: {error}"),
        )
    })
}

impl Events {
    /// Returns the Ingestor that an id names, or that has this forward queue, even if it is deleted.
    #[must_use]
    pub fn owner_of(&self, id: &IngestorUid) -> Option<Identity> {
        let in_force = self.journal.spec_in_force(id).map(|spec| spec.text);
        let text = in_force.or_else(|| self.journal.forward_queues().spec(id))?;
        Identity::in_spec(&text)
    }

    /// Returns the refs of events that were read from this journal.
    pub fn refs_of<'a>(&self, events: impl IntoIterator<Item = &'a Event>) -> Refs {
        let mut names = BTreeMap::new();
        let with_name = |event: &'a Event| {
            let name = names.entry(&event.ingestor);
            let name = name.or_insert_with_key(|id| self.name_for_audit(id));
            (name.clone(), &*event.event_id)
        };
        events.into_iter().map(with_name).collect()
    }

    /// Returns `namespace/name` of an Ingestor or of a queue's Ingestor, or else its UID.
    #[must_use]
    pub fn name_for_audit(&self, id: &IngestorUid) -> String {
        let whose = self.identify_ingestor(id);
        whose.name.unwrap_or(whose.uid)
    }

    /// Returns the UID of an Ingestor or of a forward queue's Ingestor, with its `namespace/name` if the journal still
    /// has its spec.
    fn identify_ingestor(&self, id: &IngestorUid) -> wire::Whose {
        let queue_owner = id.split_forward_queue().map(|(owner, _)| owner);
        let uid = queue_owner.as_ref().unwrap_or(id);
        let name = self
            .owner_of(id)
            .map(|it| format!("{}/{}", it.namespace, it.name));
        wire::Whose {
            uid: uid.to_string(),
            name,
        }
    }

    /// Reads the dead letter with the name `log/position/index` from the journal. Fails with 400 or 404.
    async fn find_dead_letter(&self, name: &str) -> Result<DeadLetter, ErrorResponse> {
        let wire::LetterName(id) = name.parse::<wire::LetterName>()?;
        let letter = self.journal.letter(id).await;
        letter.ok_or_else(|| no_such_letter(name))
    }

    fn page_of(&self, dead_letters: Vec<LetterSummary>, limit: usize) -> wire::Page {
        // Each Ingestor is looked up once for a page.
        let mut ingestors = BTreeMap::new();
        let items: Vec<wire::Summary> = dead_letters
            .into_iter()
            .map(|letter| {
                let ingestor = ingestors
                    .entry(letter.ingestor.clone())
                    .or_insert_with_key(|uid| self.identify_ingestor(uid));
                wire::Summary::new(letter, ingestor.clone())
            })
            .collect();
        let last_of_full_page = items.last().filter(|_| items.len() == limit);
        let next = last_of_full_page.map(|last| last.id.clone());
        wire::Page { items, next }
    }

    /// Returns a dead letter with its request. A body that isn't UTF-8 is given as base64, and so is a large one with
    /// control characters, for each of which JSON takes six bytes.
    #[must_use]
    pub fn detail_of(&self, dead_letter: &DeadLetter) -> wire::Detail {
        let event = &dead_letter.event;
        let is_control = |byte: &u8| *byte < b' ' && !byte.is_ascii_whitespace();
        let would_swell = event.body.len() > LARGE_BODY_BYTES && event.body.iter().any(is_control);
        let text = std::str::from_utf8(&event.body)
            .ok()
            .filter(|_| !would_swell)
            .map(str::to_owned);
        let body_base64 = text.is_none().then(|| BASE64_STANDARD.encode(&event.body));
        let headers = event.headers.pairs();
        wire::Detail {
            summary: wire::Summary::new(
                dead_letter.summary(),
                self.identify_ingestor(&event.ingestor),
            ),
            headers: headers
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            query: event.query.to_string(),
            body: text,
            body_base64,
        }
    }
}

fn no_such_letter(name: &str) -> ErrorResponse {
    let hint = "its time may be over; `zen-fabric events list` shows all";
    let detail = format!("there is no dead letter {name}: {hint}");
    ErrorResponse(StatusCode::NOT_FOUND, detail)
}

/// Answers `GET /tallies` with each Ingestor's event counters (`tally`), and the bytes used of its journal quota.
async fn event_counts(State(events): State<Events>) -> Json<wire::Tallies> {
    let tallies = events.journal.tallies();
    let total = total(tallies.iter().map(|(_, tally)| *tally));
    let items = tallies
        .into_iter()
        .map(|(uid, tally)| {
            let quota = events.journal.share(&uid);
            wire::IngestorTally {
                ingestor: events.identify_ingestor(&uid),
                tally,
                share_used: quota.used,
                share_limit: quota.limit,
            }
        })
        .collect();
    let journal_id = events.journal.log();
    Json(wire::Tallies {
        log: journal_id.to_string(),
        items,
        total,
    })
}

/// The query of a request for a page of dead letters.
#[derive(Debug, Deserialize)]
pub struct ListQuery {
    limit: Option<usize>,
    after: Option<String>,
}

impl ListQuery {
    /// Returns the dead letter after which the page begins, and the page's size.
    fn parse(&self) -> Result<(Option<LetterId>, usize), ErrorResponse> {
        let after = self.after.as_deref().map(wire::LetterName::from_str);
        let limit = self.limit.unwrap_or(DEFAULT_PAGE_SIZE);
        Ok((
            after.transpose()?.map(|name| name.0),
            limit.clamp(1, MAX_PAGE_SIZE),
        ))
    }
}

/// Answers `GET /events` with one page of dead letters.
async fn list_dead_letters(
    State(events): State<Events>,
    Extension(TokenUser(user)): Extension<TokenUser>,
    Query(query): Query<ListQuery>,
) -> Result<Json<wire::Page>, ErrorResponse> {
    let (after, limit) = query.parse()?;
    let dead_letters = events.journal.letters(after, limit).await;
    let page = events.page_of(dead_letters, limit);
    // A message can quote the event.
    Access::answered(user, "letters", 200).log(&Refs::of_letters(&page));
    Ok(Json(page))
}

type DeadLetterPath = Path<(String, String, String)>;

async fn show_dead_letter(
    State(events): State<Events>,
    Extension(TokenUser(user)): Extension<TokenUser>,
    Path((log, position, index)): DeadLetterPath,
) -> Result<Json<wire::Detail>, ErrorResponse> {
    let dead_letter = events
        .find_dead_letter(&format!("{log}/{position}/{index}"))
        .await?;
    Access::answered(user, "payload", 200)
        .with_payloads(true)
        .log(&events.refs_of([&dead_letter.event]));
    Ok(Json(events.detail_of(&dead_letter)))
}
