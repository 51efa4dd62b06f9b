//! Tries a changed mapping on an Ingestor's real events, which it fetches from the gateways. Nothing changes.

mod trial;

use std::{sync::Arc, time::Duration};

use axum::{
    Json, Router,
    extract::Path,
    http::StatusCode,
    routing::{get, post},
};
use jiff::Timestamp;
use kube::Resource as _;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::{Mutex, OwnedMutexGuard};

use self::trial::{FAILS, Outcome, Sample};
use crate::{
    answer::{Action, Answer, ApiError},
    caller::{Caller, InNamespace},
    changes::{Rights, make_plan},
    notes::with_notes,
};
use admin::{
    history::{self, KeptRequest, OBSERVATIONS},
    wire::{LetterName, parse_record_id},
};
use api::{DecisionSpec, Ingestor, names::is_subdomain, session::Level};
use base::Record;
use command::{
    Failure,
    cluster::{self, text_at},
};
use locate::namespace::Namespace;
use operate::verbs::{
    change::{Request, Verb},
    filter::{Filter, FilterJson},
    find::Finder,
    samples::Samples,
};

const MAX_MAPPING_BYTES: usize = 64 << 10;

/// Pause of a view that nobody edits. Each trial fetches payloads, which the gateways record as an access.
const IDLE_PAUSE: Duration = Duration::from_mins(1);

/// Time for which a trial waits for the others.
const WAIT_FOR_TURN: Duration = Duration::from_secs(5);

/// One trial runs at a time in a process, which limits the samples' memory and the processor time.
#[derive(Default)]
struct Turn(Arc<Mutex<()>>);

#[derive(Serialize)]
struct Mappings {
    /// Names of the Ingestors that make Observations.
    ingestors: Vec<String>,
}

#[derive(Deserialize)]
struct IngestorPath {
    name: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Attempt {
    /// `None`: the Ingestor's own mapping.
    text: Option<String>,
    /// Any id of the event for which each line's value is shown. `None`: the first event.
    chosen: Option<String>,
    /// Narrows the Ingestor's events by their type, time and content.
    filter: FilterJson,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Tried {
    /// Text of the Ingestor's own mapping.
    in_force: String,
    #[serde(flatten)]
    outcome: Outcome,
    /// Set if the mapping in force processes events that are dead letters.
    retry: Option<Retry>,
}

#[derive(Serialize)]
struct Retry {
    count: usize,
    filter: FilterJson,
    action: Action,
}

pub(crate) fn routes() -> Router {
    let attempt_path = "/api/namespaces/{namespace}/ingestors/{name}/try";
    Router::new()
        .route("/api/namespaces/{namespace}/mappings", get(list))
        .route(attempt_path, post(attempt))
}

async fn list(
    InNamespace { caller, namespace }: InNamespace,
) -> Result<Answer<Mappings>, ApiError> {
    let name_if_mapped = |object: &Value| {
        let mut fields = ["/spec/normalize", "/spec/mapping"].into_iter();
        let has_mapping = fields.any(|it| object.pointer(it).is_some());
        // Kubernetes objects and their changes don't pass through a gateway.
        let mut sources = ["/spec/source/webhook", "/spec/source/subscription"].into_iter();
        let takes_requests = sources.any(|it| object.pointer(it).is_some());
        (has_mapping && takes_requests).then(|| text_at(object, "/metadata/name").to_owned())
    };
    let path = Ingestor::url_path(&(), Some(&namespace.name));
    let what = format!("ingestors in {}", namespace.name);
    let listed = cluster::list(&namespace.api, &what, &path, name_if_mapped).await;
    let ingestors = listed.map_err(Failure::from)?;
    Ok(Answer::new(&caller, Mappings { ingestors }))
}

async fn attempt(
    InNamespace { caller, namespace }: InNamespace,
    Path(IngestorPath { name }): Path<IngestorPath>,
    Json(attempt): Json<Attempt>,
) -> Result<Answer<Tried>, ApiError> {
    if attempt.text.as_ref().map_or(0, String::len) > MAX_MAPPING_BYTES {
        let why = format!("the mapping has more than {MAX_MAPPING_BYTES} bytes");
        return Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, why));
    }
    let journals = caller.journals(&namespace.name).await?;
    if caller.level(&namespace.name).await < Some(Level::Payloads) {
        let why = format!(
            "trying a mapping needs the access level `payloads`: ask for the ClusterRole zen-fabric-payloads in {}",
            namespace.name
        );
        return Err(ApiError::new(StatusCode::FORBIDDEN, why));
    }
    let turn = take_turn(&caller.shared::<Turn>()).await?;
    let ingestor = read_ingestor(&namespace, &name).await?;
    let applied = DecisionSpec::of(&ingestor, "");
    if !applied.makes_observations() {
        let why = format!("the Ingestor {name} only forwards events, so it has no mapping");
        return Err(ApiError::new(StatusCode::NOT_FOUND, why));
    }
    let of_samples = FilterJson {
        ingestor: name,
        ..attempt.filter
    };
    let filter = read_filter(&caller, &of_samples)?;
    let mut finder = Finder::open(copy_of(&namespace), journals, &filter).await?;
    let found = Box::pin(finder.samples(&filter, attempt.chosen.as_deref())).await?;
    let Samples {
        events,
        letters,
        chosen,
    } = found;
    let samples: Vec<_> = events.into_iter().filter_map(|it| sample_of(&it)).collect();
    let in_force = trial::mapping_text(&applied);
    let text = attempt.text.unwrap_or_else(|| in_force.clone());
    let owner = Arc::clone(&caller);
    // It goes on if the caller hangs up, so it holds the turn.
    let trying = base::blocking::run(move || {
        let _turn = turn;
        let chosen = chosen.unwrap_or_default();
        trial::dry_run(&text, &applied, &samples, &chosen, &**owner.clock())
    });
    let outcome = trying.await.map_err(|error| {
        let why = format!("cannot try the mapping: {error}");
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, why)
    })?;
    let mut cured = outcome.cases.iter().filter(|it| it.after != FAILS);
    let retry = if outcome.is_in_force && cured.any(|it| letters.contains(&it.id)) {
        Some(offer_retry(&caller, namespace, &ingestor, of_samples).await?)
    } else {
        None
    };
    // A draft, and a button that is on offer, are about to be applied or used.
    let is_idle = outcome.is_in_force && retry.is_none();
    let tried = Tried {
        in_force,
        outcome,
        retry,
    };
    let mut answer = Answer::new(&caller, tried);
    if is_idle {
        answer = answer.poll_after(IDLE_PAUSE);
    }
    Ok(with_notes(answer, finder.take_notes()))
}

async fn take_turn(turn: &Turn) -> Result<OwnedMutexGuard<()>, ApiError> {
    let turn = Arc::clone(&turn.0).lock_owned();
    let waited = tokio::time::timeout(WAIT_FOR_TURN, turn).await;
    waited.map_err(|_elapsed| {
        let why = "another trial of a mapping is still running: try again in a moment";
        ApiError::new(StatusCode::TOO_MANY_REQUESTS, why)
    })
}

fn copy_of(namespace: &Namespace) -> Namespace {
    Namespace {
        name: namespace.name.clone(),
        api: namespace.api.clone(),
    }
}

fn read_filter(caller: &Caller, json: &FilterJson) -> Result<Filter, Failure> {
    Filter::from_json(json, Timestamp::from_millisecond(caller.clock().now().0)?)
}

async fn read_ingestor(namespace: &Namespace, name: &str) -> Result<Ingestor, Failure> {
    if !is_subdomain(name) {
        let why = format!("{name:?} is not the name of an Ingestor");
        return Err(Failure::usage(why));
    }
    let path = format!("{}/{name}", Ingestor::url_path(&(), Some(&namespace.name)));
    let what = format!("ingestor {}/{name}", namespace.name);
    let object = cluster::get(&namespace.api, what.clone(), path).await?;
    serde_json::from_value(object)
        .map_err(|error| format!("cannot read the {what}: {error}").into())
}

/// `None`: the event has no payload.
fn sample_of(event: &KeptRequest) -> Option<Sample> {
    let of_letter = || event.id.parse().ok().map(|LetterName(id)| id.record);
    let record = Record {
        id: parse_record_id(&event.id).or_else(of_letter)?,
        event: event.to_event().ok()?,
    };
    let id = event.id.clone();
    Some(Sample { id, record })
}

/// Counts the dead letters as `retry --failed --destination observations` does.
async fn offer_retry(
    caller: &Caller,
    namespace: Namespace,
    ingestor: &Ingestor,
    of_samples: FilterJson,
) -> Result<Retry, ApiError> {
    let filter = FilterJson {
        destination: OBSERVATIONS.to_owned(),
        outcomes: vec![history::Outcome::Failed],
        ..of_samples
    };
    let observed = ingestor
        .status
        .as_ref()
        .and_then(|it| it.observed_generation);
    let is_updating = observed < ingestor.metadata.generation;
    let updating = "the Ingestor's status doesn't confirm this mapping yet";
    let rights = Rights::of(caller, &namespace.name).await;
    let action = rights.action(Verb::Retry, is_updating.then(|| updating.to_owned()));
    let request = Request::new(Verb::Retry, read_filter(caller, &filter)?)?;
    let (change, ..) = make_plan(caller, namespace, request).await?;
    Ok(Retry {
        count: change.count(),
        filter,
        action,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_trial_runs_at_a_time() {
        let turn = Turn::default();
        let first = take_turn(&turn).await.unwrap();
        assert_eq!(take_turn(&turn).await.unwrap_err().status, 429);
        drop(first);
        assert!(take_turn(&turn).await.is_ok());
    }
}
