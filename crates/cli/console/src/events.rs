//! The routes of the view Events, which answer as `get events` and `describe event` do.

mod details;
mod row;

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    Json, Router,
    extract::{Path, Query},
    routing::{get, post},
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use self::{
    details::Details,
    row::{DeliveryRow, Row, Rows},
};
use crate::{
    answer::{Action, Answer, ApiError},
    caller::{Caller, InNamespace},
    changes,
    notes::with_notes,
};
use admin::history::OBSERVATIONS;
use command::Failure;
use operate::verbs::{
    filter::{Filter, FilterJson},
    lookup::{Extent, Found},
    paging::Cursor,
};

pub(crate) fn routes() -> Router {
    Router::new()
        .route("/api/namespaces/{namespace}/events/search", post(search))
        .route("/api/namespaces/{namespace}/events/{id}", get(show))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Search {
    filter: FilterJson,
    /// [`List::older`] of the page before. Absent: the first page.
    before: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct List {
    /// The newest first.
    rows: Vec<Row<DeliveryRow>>,
    older: Option<String>,
    /// Set if the search has paused at this time, before the page was full.
    searched_back_to: Option<Timestamp>,
    /// What can be done to all events of the filter.
    actions: Vec<Action>,
    choices: Choices,
}

/// What the form can offer.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Choices {
    ingestors: BTreeSet<String>,
    destinations: BTreeSet<String>,
    searches_payloads: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Wanted {
    /// Tells events with the same id apart.
    ingestor: String,
    /// A payload doesn't change, and gateways log each reading of it. So the page asks for it once.
    payload: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Event {
    /// One for each time that a journal has accepted the event, the oldest first.
    acceptances: Vec<Details>,
    /// Why there is none. It is no error, since `missing` may be the reason.
    why_not_found: Option<String>,
    why_no_payloads: Option<String>,
}

fn read_filter(caller: &Caller, json: &FilterJson) -> Result<Filter, Failure> {
    Filter::from_json(json, Timestamp::from_millisecond(caller.clock().now().0)?)
}

async fn search(
    InNamespace { caller, namespace }: InNamespace,
    Json(request): Json<Search>,
) -> Result<Answer<List>, ApiError> {
    let filter = read_filter(&caller, &request.filter)?;
    let before = request.before.as_deref().map(str::parse::<Cursor>);
    let before = before.transpose().map_err(Failure::usage)?;
    let mut rows = Rows::open(&caller, namespace, &filter).await?;
    let clock = Arc::clone(caller.clock());
    let page = Box::pin(rows.finder.page(&filter, before, clock)).await?;
    let mut choices = Choices {
        ingestors: BTreeSet::new(),
        destinations: [OBSERVATIONS.to_owned()].into(),
        searches_payloads: rows.finder.why_no_payloads().is_none(),
    };
    for (ingestor, destinations) in rows.finder.forwarding() {
        choices.ingestors.insert(ingestor.clone());
        choices.destinations.extend(destinations.iter().cloned());
    }
    let list = List {
        rows: page.events.iter().map(|it| rows.of_list(it)).collect(),
        older: page.older.map(|it| it.to_string()),
        searched_back_to: page.searched_back_to,
        actions: changes::actions_of_list(&rows.rights, &filter),
        choices,
    };
    let notes = rows.finder.take_notes();
    Ok(with_notes(Answer::new(&caller, list), notes))
}

async fn show(
    InNamespace { caller, namespace }: InNamespace,
    Path((_, id)): Path<(String, String)>,
    Query(Wanted { ingestor, payload }): Query<Wanted>,
) -> Result<Answer<Event>, ApiError> {
    let json = FilterJson {
        id,
        ingestor,
        ..FilterJson::default()
    };
    let filter = read_filter(&caller, &json)?;
    let id = filter.ids.first();
    let id = id.ok_or_else(|| Failure::usage("the address has no id of an event"))?;
    let extent = if payload {
        Extent::Whole
    } else {
        Extent::Deliveries
    };
    let mut rows = Rows::open(&caller, namespace, &filter).await?;
    let (acceptances, why_not_found) = match Box::pin(rows.finder.describe(id, extent)).await? {
        Found::Event(acceptances) => (acceptances, None),
        Found::Nothing(why) => (Vec::new(), Some(ApiError::from(why).detail)),
    };
    let acceptances = acceptances.into_iter().map(|it| Details::new(&rows, it));
    let event = Event {
        acceptances: acceptances.collect(),
        why_not_found,
        why_no_payloads: rows.finder.why_no_payloads(),
    };
    let notes = rows.finder.take_notes();
    Ok(with_notes(Answer::new(&caller, event), notes))
}
