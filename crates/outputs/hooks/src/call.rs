//! Builds the calls that all providers have, and judges their answers.

use std::collections::BTreeSet;

use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response, StatusCode, header};
use secrecy::ExposeSecret as _;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{Failure, Wanted, gitea, github, gitlab};
use api::ingestor::HookProvider;

/// Maximum length of a redirect's target in a message, in characters.
const MAX_LOCATION: usize = 300;

/// A request to a provider's API.
#[derive(Clone)]
#[expect(missing_debug_implementations, reason = "the body has the secret")]
pub struct Call {
    pub method: Method,
    /// What follows the URL of the list of hooks, such as `/12/deliveries`.
    pub(crate) path: String,
    pub(crate) body: Option<Value>,
}

/// A hook as its provider shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hook {
    pub id: u64,
    pub url: String,
    pub events: BTreeSet<String>,
    /// True if it is active, sends JSON, and checks the endpoint's certificate.
    pub has_wanted_settings: bool,
    /// True if GitLab has disabled it after failures.
    pub is_disabled: bool,
    pub manual_settings: gitea::ManualSettings,
}

impl Call {
    pub(crate) const fn new(method: Method, path: String) -> Self {
        let body = None;
        Self { method, path, body }
    }

    pub(crate) fn with(self, body: Value) -> Self {
        let body = Some(body);
        Self { body, ..self }
    }

    /// Lists the hooks. Pages are counted from 1.
    #[must_use]
    pub fn list(provider: HookProvider, page: usize) -> Self {
        let size = match provider {
            HookProvider::Github | HookProvider::Gitlab => "per_page=100",
            HookProvider::Gitea => "limit=50",
        };
        Self::new(Method::GET, format!("?{size}&page={page}"))
    }

    /// Creates a hook beside the Ingestor's `present` ones.
    #[must_use]
    pub fn create(wanted: &Wanted, present: &[Hook]) -> Self {
        let newest = present.iter().max_by_key(|hook| hook.id);
        Self::new(Method::POST, String::new()).with(match wanted.provider {
            HookProvider::Github => github::new_hook(wanted),
            HookProvider::Gitlab => gitlab::settings(wanted, &BTreeSet::new()),
            HookProvider::Gitea => gitea::new_hook(wanted, newest),
        })
    }

    /// Gives a hook all settings and the secret: providers reset what an edit leaves out.
    #[must_use]
    pub fn update(wanted: &Wanted, hook: &Hook) -> Self {
        let (method, body) = match wanted.provider {
            HookProvider::Github => (Method::PATCH, github::settings(wanted)),
            HookProvider::Gitlab => (Method::PUT, gitlab::settings(wanted, &hook.events)),
            HookProvider::Gitea => (Method::PATCH, gitea::settings(wanted, hook)),
        };
        Self::new(method, format!("/{}", hook.id)).with(body)
    }

    /// Takes all events from a hook at Gitea. It still sends those that it has queued.
    #[must_use]
    pub fn mute(hook: &Hook) -> Self {
        Self::new(Method::PATCH, format!("/{}", hook.id)).with(gitea::no_events(hook))
    }

    #[must_use]
    pub fn delete(hook: &Hook) -> Self {
        Self::new(Method::DELETE, format!("/{}", hook.id))
    }

    pub fn request(&self, wanted: &Wanted) -> Result<Request<Bytes>, Failure> {
        let token = wanted.credentials.token.expose_secret();
        let mut request = Request::builder()
            .method(&self.method)
            .uri(format!("{}{}", wanted.hooks_url(), self.path))
            .header(header::AUTHORIZATION, format!("Bearer {token}"))
            .header(header::ACCEPT, "application/json");
        if self.body.is_some() {
            request = request.header(header::CONTENT_TYPE, "application/json");
        }
        let body = self.body.as_ref().map(Value::to_string).unwrap_or_default();
        let request = request.body(body.into());
        request.map_err(|error| Failure::Refused(format!("url can't be used: {error}")))
    }
}

/// Returns the answer if it is a success, or else what it means. No text of its body is passed on: a status shows the
/// failure to everybody who may read the Ingestor.
pub fn succeeded(wanted: &Wanted, answer: Response<Bytes>) -> Result<Response<Bytes>, Failure> {
    let (status, rights) = (answer.status(), wanted.needed_rights());
    if status.is_success() {
        return Ok(answer);
    }
    let said = format!("{} answers {status}", wanted.place());
    Err(match status.as_u16() {
        300..=399 => {
            let location = header_text(answer.headers(), "location").unwrap_or_default();
            let without_query = location.chars().take_while(|char| *char != '?');
            let location: String = without_query.take(MAX_LOCATION).collect();
            Failure::Refused(format!(
                "{said}, and points to {location}: if it was renamed or moved, write its new name into register"
            ))
        }
        401 => Failure::Refused(format!("{said}: put a valid token into hook-token")),
        403 => Failure::Refused(format!("{said}: hook-token needs {rights}")),
        404 => Failure::Refused(format!(
            "{said}: check the name and the url in register, and that hook-token has {rights}"
        )),
        422 if wanted.provider == HookProvider::Gitlab && is_invalid_url(&answer) => {
            Failure::Refused(format!(
                "{said} (Invalid url): if the endpoint has a private address, an administrator of GitLab must set \"Allow requests to the local network\""
            ))
        }
        408 | 429 | 500.. => Failure::Unavailable(said),
        _ => Failure::Refused(format!("{said}: check the settings in register")),
    })
}

fn is_invalid_url(answer: &Response<Bytes>) -> bool {
    String::from_utf8_lossy(answer.body()).contains("Invalid url")
}

/// Reads the JSON of a successful answer.
pub(crate) fn json<T: DeserializeOwned>(
    wanted: &Wanted,
    answer: &Response<Bytes>,
) -> Result<T, Failure> {
    // The parser's error could quote the body.
    serde_json::from_slice(answer.body()).map_err(|_quoting| not_an_api(wanted))
}

pub(crate) fn not_an_api(wanted: &Wanted) -> Failure {
    let host = wanted.host();
    Failure::Unavailable(format!(
        "{host} doesn't answer with the JSON of its API: check url in register, and any proxy on the way"
    ))
}

/// Reads a page of the list of hooks.
pub fn parse_hooks(wanted: &Wanted, answer: &Response<Bytes>) -> Result<Vec<Hook>, Failure> {
    let hooks: Vec<Value> = json(wanted, answer)?;
    hooks.iter().map(|hook| to_hook(wanted, hook)).collect()
}

/// Returns whether the list of hooks has another page, after `count` hooks in all.
#[must_use]
pub fn has_more_hooks(headers: &HeaderMap, count: usize) -> bool {
    let total = header_text(headers, "x-total-count").and_then(|total| total.parse().ok());
    next_link(headers).is_some() || total.is_some_and(|total: usize| total > count)
}

/// Checks the answer to a write of a hook. Gitea and GitLab drop unknown events without a word.
pub fn check_written(wanted: &Wanted, answer: &Response<Bytes>) -> Result<(), Failure> {
    let hook = to_hook(wanted, &json(wanted, answer)?)?;
    let is_sent = |event: &&String| match wanted.provider {
        HookProvider::Github => hook.events.contains(*event) || hook.events.contains("*"),
        HookProvider::Gitlab => hook.events.contains(*event),
        HookProvider::Gitea => gitea::sends(&hook, event),
    };
    match wanted.events.iter().find(|event| !is_sent(event)) {
        None => Ok(()),
        Some(event) => Err(Failure::Refused(format!(
            "{} doesn't know the event {event}: correct register.events",
            wanted.place()
        ))),
    }
}

/// Returns whether an answer says that the hook is gone, for example because another gateway was faster.
#[must_use]
pub fn is_gone(answer: &Response<Bytes>) -> bool {
    answer.status() == StatusCode::NOT_FOUND
}

fn to_hook(wanted: &Wanted, hook: &Value) -> Result<Hook, Failure> {
    let parsed = match wanted.provider {
        HookProvider::Github => github::to_hook(hook),
        HookProvider::Gitea => gitea::to_hook(hook),
        HookProvider::Gitlab => gitlab::to_hook(hook),
    };
    parsed.ok_or_else(|| not_an_api(wanted))
}

/// Returns the URL of the next page. It is never requested as it is, since the token would go with it.
pub(crate) fn next_link(headers: &HeaderMap) -> Option<&str> {
    let mut links = header_text(headers, "link")?.split(',');
    let next = links.find(|link| link.contains("rel=\"next\""))?;
    Some(next.split_once('<')?.1.split_once('>')?.0)
}

pub(crate) fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
