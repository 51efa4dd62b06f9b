//! Defines the form of all answers: how fresh and how complete each is, or why there is none.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use axum::{
    Json,
    extract::Request,
    http::StatusCode,
    middleware::Next,
    response::{IntoResponse, Response},
};
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::json;

use crate::{
    caller::{Asking, Caller},
    guards::is_json,
};
use base::Millis;
use command::{Exit, Failure};
use locate::following;
use operate::verbs::lookup::AmbiguousId;
use ops::kube::failure::Failure as ApiFailure;

/// Shortest pause before a view asks again.
const MIN_PAUSE: Duration = Duration::from_secs(5);

/// A view pauses this many times as long as its answer took, since a gateway runs one search of a namespace at a time.
const PAUSE_FACTOR: u32 = 4;

/// Longest text with which axum refuses a request that it can't parse.
const MAX_REJECTION_BYTES: usize = 4_096;

/// Maximum number of paths whose last duration a caller keeps, each of at most [`MAX_PATH_CHARS`]. Beyond it, all are
/// forgotten.
const MAX_PATHS: usize = 256;

/// Two longest names of Kubernetes, and the rest of a route.
const MAX_PATH_CHARS: usize = 600;

tokio::task_local! {
    static TIMING: Timing;
}

#[derive(Clone, Copy)]
struct Timing {
    start: Instant,
    /// How long the last request with the same path took.
    previous: Duration,
}

#[derive(Default)]
struct LastDurations(Mutex<HashMap<String, Duration>>);

impl LastDurations {
    fn record(&self, path: String, duration: Duration) {
        let mut durations = self.0.lock();
        if durations.len() >= MAX_PATHS {
            durations.clear();
        }
        durations.insert(path, duration);
    }
}

impl Timing {
    /// Only work that is slow twice in a row makes the pause longer. One slow answer may have waited for a stalled API
    /// server, after which the view must not rest for minutes.
    fn pause(self, now: Instant) -> Duration {
        let work = now.saturating_duration_since(self.start).min(self.previous);
        (work * PAUSE_FACTOR).max(MIN_PAUSE)
    }
}

/// What a view shows. `T` is a struct or a map, whose fields stand beside the others.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[must_use]
pub struct Answer<T> {
    #[serde(flatten)]
    value: T,
    as_of: Millis,
    missing: Vec<Missing>,
    notes: Vec<String>,
    /// In milliseconds.
    poll_after: u128,
}

/// A gateway, a journal or a list whose part an answer lacks.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Missing {
    source: String,
    reason: String,
}

impl<T> Answer<T> {
    /// Call it when the work is done: the time until then sets the view's pause.
    pub fn new(caller: &Caller, value: T) -> Self {
        let clock = caller.clock();
        let pause = TIMING.try_with(|timing| timing.pause(clock.instant()));
        Self {
            value,
            as_of: clock.now(),
            missing: Vec::new(),
            notes: Vec::new(),
            poll_after: pause.unwrap_or(MIN_PAUSE).as_millis(),
        }
    }

    /// Names a source that hasn't answered. The view then asks again soon, since the time went into waiting.
    pub fn missing(mut self, source: impl Into<String>, reason: impl Into<String>) -> Self {
        let (source, reason) = (source.into(), reason.into());
        let missing = Missing { source, reason };
        if !self.missing.contains(&missing) {
            self.missing.push(missing);
        }
        self.poll_after = self.poll_after.min(MIN_PAUSE.as_millis());
        self
    }

    pub fn note(mut self, text: impl Into<String>) -> Self {
        self.notes.push(text.into());
        self
    }

    /// Sets the time of data that was read before this request.
    #[expect(clippy::wrong_self_convention, reason = "it has its field's name")]
    pub fn as_of(self, as_of: Millis) -> Self {
        Self { as_of, ..self }
    }

    /// Sets the view's pause, such as a short one while a list is still loading.
    pub fn poll_after(self, pause: Duration) -> Self {
        let poll_after = pause.as_millis();
        Self { poll_after, ..self }
    }
}

impl<T: Serialize> IntoResponse for Answer<T> {
    fn into_response(self) -> Response {
        Json(self).into_response()
    }
}

/// A button of a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Action {
    pub verb: &'static str,
    /// Why this caller can't use it here.
    pub unavailable: Option<String>,
}

/// Why there is no answer.
#[derive(Clone, Debug)]
pub struct ApiError {
    pub status: StatusCode,
    pub detail: String,
}

impl ApiError {
    pub fn new(status: StatusCode, detail: impl Into<String>) -> Self {
        let detail = detail.into();
        Self { status, detail }
    }
}

/// It never becomes 401, which the page would take for a refusal of its own token.
impl From<Failure> for ApiError {
    fn from(failure: Failure) -> Self {
        let of_api_server = failure.find::<ApiFailure>().and_then(|it| it.cause.code());
        let status = match (failure.find(), of_api_server) {
            _ if failure.exit() == Exit::Usage => StatusCode::BAD_REQUEST,
            (Some(following::Error::Forbidden(_)), _) | (_, Some(403)) => StatusCode::FORBIDDEN,
            (Some(following::Error::NoNamespace(_)), _) | (_, Some(404)) => StatusCode::NOT_FOUND,
            (_, Some(409)) => StatusCode::CONFLICT,
            (Some(following::Error::Unreachable(_)) | None, _) => StatusCode::BAD_GATEWAY,
        };
        let detail = match failure.find() {
            Some(AmbiguousId { id, .. }) => {
                format!("several events have the id {id}: choose an Ingestor, or one of their rows")
            }
            None => failure.in_one_line(),
        };
        Self::new(status, detail)
    }
}

impl From<ApiFailure> for ApiError {
    fn from(failure: ApiFailure) -> Self {
        Failure::from(failure).into()
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        (self.status, Json(json!({ "detail": self.detail }))).into_response()
    }
}

/// Times a request for [`Answer::new`], and gives axum's own refusals the form of an [`ApiError`].
pub(crate) async fn complete(Asking(caller): Asking, request: Request, next: Next) -> Response {
    let path: String = request.uri().path().chars().take(MAX_PATH_CHARS).collect();
    let (durations, start) = (caller.state::<LastDurations>(), caller.clock().instant());
    let previous = durations.0.lock().get(&path).copied().unwrap_or_default();
    let response = TIMING
        .scope(Timing { start, previous }, next.run(request))
        .await;
    durations.record(
        path,
        caller.clock().instant().saturating_duration_since(start),
    );
    let status = response.status();
    if status.is_success() || is_json(response.headers()) {
        return response;
    }
    let text = axum::body::to_bytes(response.into_body(), MAX_REJECTION_BYTES).await;
    let detail = match text {
        Ok(text) if !text.is_empty() => String::from_utf8_lossy(&text).trim().to_owned(),
        Ok(_) | Err(_) => format!("the server has refused the request: {status}"),
    };
    ApiError::new(status, detail).into_response()
}
