//! Lets only the requests of people who have logged in reach the console's routes.

use std::sync::Arc;

use axum::{
    Extension, Router,
    extract::{Request, State},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    middleware::{self, Next},
    response::{IntoResponse as _, Response},
    routing::get,
};

use super::{
    callers::Callers,
    keys::Keys,
    person::Person,
    policy,
    refusal::{Refusal, Refusals},
    settings::Settings,
};
use crate::{answer::ApiError, files};
use base::time::Clock;
use ops::ready::Readiness;

pub(super) struct Guard {
    pub(super) settings: Settings,
    pub(super) keys: Arc<Keys>,
    pub(super) callers: Arc<Callers>,
    pub(super) readiness: Readiness,
    pub(super) refusals: Refusals,
    pub(super) clock: Arc<dyn Clock>,
}

/// Returns all routes of the port that the proxy reaches.
pub(super) fn routes(guard: Guard) -> Router {
    let guard = Arc::new(guard);
    let health = get(health).with_state(Arc::clone(&guard));
    // Scripts don't count against a person's requests: a browser loads dozens at once.
    crate::routes::api()
        .route_layer(middleware::from_fn_with_state(Arc::clone(&guard), admit))
        .merge(files::routes())
        .layer(middleware::from_fn_with_state(guard, authenticate))
        .route("/healthz", health)
        .layer(middleware::map_response(page::add_security_headers))
}

/// Answers load balancers. Anybody may ask, so it gives no reason.
async fn health(State(guard): State<Arc<Guard>>) -> (StatusCode, &'static str) {
    if guard.readiness.failing_checks().is_empty() {
        (StatusCode::OK, "ok\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not ready\n")
    }
}

async fn authenticate(
    State(guard): State<Arc<Guard>>,
    mut request: Request,
    next: Next,
) -> Response {
    let is_safe = request.method().is_safe();
    let person = guard.identify(request.headers()).await.and_then(|person| {
        guard.require_policy()?;
        if !is_safe {
            guard.require_own_origin(request.headers())?;
        }
        Ok(person)
    });
    match person {
        Ok(person) => {
            request.extensions_mut().insert(person);
            next.run(request).await
        }
        Err(refusal) => guard.refuse(&refusal, &request),
    }
}

async fn admit(
    State(guard): State<Arc<Guard>>,
    Extension(person): Extension<Person>,
    mut request: Request,
    next: Next,
) -> Response {
    match guard.callers.admit(&person) {
        Ok((caller, _running)) => {
            request.extensions_mut().insert(caller);
            next.run(request).await
        }
        Err(refusal) => guard.refuse(&refusal, &request),
    }
}

impl Guard {
    async fn identify(&self, headers: &HeaderMap) -> Result<Person, Refusal> {
        let header = &self.settings.login.header;
        let token = token_in(headers, header).ok_or_else(|| Refusal::NoToken(header.clone()))?;
        let claims = self.keys.claims(token, self.clock.now().0 / 1_000).await?;
        Person::of(&claims, &self.settings)
    }

    fn require_policy(&self) -> Result<(), Refusal> {
        let problem = self.readiness.why(policy::GATE);
        problem.map(Refusal::NoPolicy).map_or(Ok(()), Err)
    }

    /// A proxy adds the token to whatever comes with its cookie, also to a request that another site has caused.
    fn require_own_origin(&self, headers: &HeaderMap) -> Result<(), Refusal> {
        let url = &self.settings.url;
        if only_value(headers, header::ORIGIN.as_str()) == Some(url) {
            return Ok(());
        }
        Err(Refusal::Origin(url.clone()))
    }

    fn refuse(&self, refusal: &Refusal, request: &Request) -> Response {
        self.refusals.record(refusal, self.clock.instant());
        let status = refusal.status();
        let mut response = if request.uri().path().starts_with("/api/") {
            ApiError::new(status, refusal.to_string()).into_response()
        } else {
            // No script runs yet, so the browser shows this as it is.
            (status, format!("Zen Fabric: {refusal}.\n")).into_response()
        };
        if status == StatusCode::UNAUTHORIZED {
            let (name, scheme) = (header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
            response.headers_mut().insert(name, scheme);
        }
        response
    }
}

/// Returns the token in a header, with or without the scheme `Bearer`.
fn token_in<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let value = only_value(headers, name)?;
    match value.split_once(' ') {
        Some((scheme, token)) => scheme.eq_ignore_ascii_case("bearer").then_some(token),
        None => Some(value),
    }
}

/// Returns the value of a header that occurs exactly once. Of two, one may be the client's and one the proxy's.
fn only_value<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let mut values = headers.get_all(name).iter();
    match (values.next(), values.next()) {
        (Some(value), None) => value.to_str().ok(),
        _ => None,
    }
}
