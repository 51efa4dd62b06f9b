//! Lists the routes for teams, with the level that each needs, and does the work of those for the history.

use std::{collections::HashMap, sync::Arc};

use axum::{
    body::Bytes,
    extract::Query,
    http::{StatusCode, Uri},
    routing::MethodFilter,
};
use serde::{Serialize, de::DeserializeOwned};

use super::{TeamServer, bad_request};
use admin::{
    audit::Refs,
    histories::FirstPage,
    history::{KeptRequest, ResendRequest, SearchRequest},
    last_refusals::RefusalList,
    sessions::Scope,
    wire::LetterName,
};
use api::{names::is_subdomain, session::Level};
use base::with_names;
use history::{History, recent::Recent};
use ops::admin_port::ErrorResponse;

with_names! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(super) enum Route: name {
        Traffic = "traffic",
        Letters = "letters",
        LetterPayload = "payload",
        Replay = "replay",
        Search = "search",
        Payloads = "payloads",
        Live = "live",
        Resend = "resend",
        Undelivered = "undelivered",
        Retry = "retry",
        Cancel = "cancel",
        Histories = "histories",
        HistoryPayloads = "history-payloads",
        Refusals = "refusals",
        Erase = "erase",
        Purge = "purge",
        Coverage = "coverage",
    }
}

impl Route {
    /// Returns the pattern of the route's path.
    pub(super) fn path(self) -> String {
        let object = match self {
            Self::Traffic
            | Self::Letters
            | Self::Undelivered
            | Self::Retry
            | Self::Cancel
            | Self::Histories
            | Self::HistoryPayloads
            | Self::Refusals
            | Self::Erase
            | Self::Purge
            | Self::Coverage => "",
            Self::LetterPayload | Self::Replay => "letters/{log}/{position}/{index}/",
            Self::Search | Self::Payloads | Self::Live | Self::Resend => "ingestors/{ingestor}/",
        };
        format!("/v1/namespaces/{{namespace}}/{object}{}", self.name())
    }

    pub(super) const fn method(self) -> MethodFilter {
        match self {
            Self::Traffic | Self::Letters | Self::LetterPayload | Self::Refusals => {
                MethodFilter::GET
            }
            Self::Replay
            | Self::Search
            | Self::Payloads
            | Self::Live
            | Self::Resend
            | Self::Undelivered
            | Self::Retry
            | Self::Cancel
            | Self::Histories
            | Self::HistoryPayloads
            | Self::Erase
            | Self::Purge
            | Self::Coverage => MethodFilter::POST,
        }
    }

    pub(super) const fn level(self) -> Level {
        match self {
            Self::Traffic | Self::Letters | Self::Search | Self::Undelivered | Self::Histories => {
                Level::Events
            }
            Self::LetterPayload
            | Self::Payloads
            | Self::Live
            | Self::HistoryPayloads
            | Self::Refusals => Level::Payloads,
            Self::Replay | Self::Resend | Self::Retry | Self::Cancel => Level::Resend,
            Self::Erase | Self::Purge | Self::Coverage => Level::Erase,
        }
    }

    /// Returns whether the route writes to the journal, and so waits for a commit.
    pub(super) const fn is_change(self) -> bool {
        matches!(self.level(), Level::Resend) || matches!(self, Self::Erase)
    }

    /// Returns whether the route reads from disk, so that a namespace has only one such request at work.
    pub(super) const fn takes_turns(self) -> bool {
        !matches!(
            self,
            Self::Traffic | Self::Live | Self::Refusals | Self::Purge
        )
    }
}

/// The object that a path names within its namespace.
#[derive(Debug)]
pub(super) enum Object {
    Namespace,
    Ingestor(String),
    Letter(LetterName),
}

/// Returns the namespace and the object in the decoded parameters of a path.
pub(super) fn parse_path(path: &HashMap<String, String>) -> Result<(&str, Object), ErrorResponse> {
    let part = |key: &str| path.get(key).map(String::as_str).unwrap_or_default();
    let valid_name = |key: &str| {
        let invalid = || bad_request(format!("the {key} in the path is no valid Kubernetes name"));
        Some(part(key))
            .filter(|it| is_subdomain(it))
            .ok_or_else(invalid)
    };
    let object = if path.contains_key("ingestor") {
        Object::Ingestor(valid_name("ingestor")?.to_owned())
    } else if path.contains_key("log") {
        Object::Letter(["log", "position", "index"].map(part).join("/").parse()?)
    } else {
        Object::Namespace
    };
    Ok((valid_name("namespace")?, object))
}

pub(super) fn parameter(uri: &Uri, name: &str) -> Option<String> {
    Query::<HashMap<String, String>>::try_from_uri(uri)
        .ok()?
        .0
        .remove(name)
}

/// A request whose caller is known.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) route: Route,
    pub(super) scope: Scope,
    /// Name of the `EventSession`. `None`: the caller has a token of the admin port.
    pub(super) session: Option<String>,
    pub(super) object: Object,
    pub(super) uri: Uri,
    pub(super) body: Bytes,
}

/// An answer, and what the audit says about it.
#[derive(Debug)]
pub(super) struct Done {
    pub(super) status: StatusCode,
    pub(super) json: Vec<u8>,
    /// Number of events that were shown or queued.
    pub(super) events: usize,
    /// The events that were shown. A change logs its own, before it begins.
    pub(super) shown: Refs,
    pub(super) has_payloads: bool,
    /// The last segment of a purge, by which its polls are told from another purge.
    pub(super) purged_up_to: Option<u32>,
    /// Name of a dead letter's Ingestor.
    pub(super) owner: Option<String>,
}

impl Done {
    pub(super) fn new(answer: &impl Serialize, events: usize) -> Result<Self, ErrorResponse> {
        let json = serde_json::to_vec(answer).map_err(|error| {
            let detail = format!("write the answer: {error}");
            ErrorResponse(StatusCode::INTERNAL_SERVER_ERROR, detail)
        })?;
        Ok(Self {
            status: StatusCode::OK,
            json,
            events,
            shown: Refs::default(),
            has_payloads: false,
            purged_up_to: None,
            owner: None,
        })
    }

    pub(super) fn showing(
        answer: &impl Serialize,
        events: &[KeptRequest],
    ) -> Result<Self, ErrorResponse> {
        let shown = Refs::of_requests(events);
        Ok(Self {
            shown,
            has_payloads: events.iter().any(|it| it.payload.is_some()),
            ..Self::new(answer, events.len())?
        })
    }
}

impl Call {
    pub(super) async fn run(&self, server: &TeamServer) -> Result<Done, ErrorResponse> {
        match &self.object {
            Object::Ingestor(name) => {
                let history = server.history()?;
                let ingestor = format!("{}/{name}", self.scope.namespace);
                if self.route == Route::Resend {
                    self.resend(history, ingestor).await
                } else if self.route == Route::Live {
                    self.live(server, history, &ingestor).await
                } else {
                    self.search(history, &server.parts.recent, ingestor).await
                }
            }
            Object::Namespace if self.route == Route::Traffic => self.traffic(server),
            Object::Namespace if self.route == Route::Refusals => {
                let (refusals, now) = (&server.parts.last_refusals, server.parts.clock.now());
                let items = refusals.expose(&self.scope.namespace_uid, now);
                let answer = RefusalList { items };
                Done::new(&answer, answer.items.len())
            }
            Object::Namespace if self.route == Route::Purge => {
                // An erasure ends with a purge even if it has found no event, and a refusal may quote a delivered one.
                server.parts.last_refusals.forget(&self.scope.namespace_uid);
                let (purging, request) = (Arc::clone(&server.parts.purging), self.json()?);
                // It looks at the caches on the disk.
                let answer = base::blocking::run(move || purging.poll(request)).await;
                let stopping =
                    |_| history::Refusal::Unavailable("the gateway is stopping".to_owned());
                let answer = answer.map_err(stopping)?;
                Ok(Done {
                    purged_up_to: Some(answer.up_to),
                    ..Done::new(&answer, 0)?
                })
            }
            Object::Namespace if self.route == Route::Coverage => self.coverage(server).await,
            Object::Namespace if self.route == Route::Letters => self.list_letters(server).await,
            Object::Namespace
                if matches!(self.route, Route::Histories | Route::HistoryPayloads) =>
            {
                self.search_all(server.history()?, &server.parts.recent)
                    .await
            }
            Object::Namespace => self.undelivered(server).await,
            Object::Letter(name) => self.show_or_replay(server, *name).await,
        }
    }

    async fn search(
        &self,
        history: &History,
        recent: &Recent,
        ingestor: String,
    ) -> Result<Done, ErrorResponse> {
        let mut request: SearchRequest = self.json()?;
        request.selection.ingestor = ingestor;
        let answer = history
            .answer_search(Some(&self.scope_of_route()), Some(recent), &request)
            .await?;
        Done::showing(&answer, &answer.events)
    }

    async fn search_all(&self, history: &History, recent: &Recent) -> Result<Done, ErrorResponse> {
        let (scope, request) = (self.scope_of_route(), self.json()?);
        let answer = history.answer_searches(&scope, recent, &request).await?;
        let found = answer.results.iter().flat_map(|page| match page {
            FirstPage::Found(found) => found.events.as_slice(),
            FirstPage::NotFound(_) => &[],
        });
        Ok(Done {
            shown: Refs::of_requests(found.clone()),
            has_payloads: request.search.payloads,
            ..Done::new(&answer, found.count())?
        })
    }

    /// A search at the level `events` isn't audited, so it shows no more to a higher level.
    fn scope_of_route(&self) -> Scope {
        let mut scope = self.scope.clone();
        scope.level = self.route.level();
        scope
    }

    async fn resend(&self, history: &History, ingestor: String) -> Result<Done, ErrorResponse> {
        let mut request: ResendRequest = self.json()?;
        request.selection.ingestor = ingestor;
        let answer = history.resend(Some(&self.scope), &request).await?;
        let queued = if request.dry_run {
            0
        } else {
            answer.queued.len()
        };
        Done::new(&answer, queued)
    }

    /// Reads the request's body. An empty one asks for the defaults.
    pub(super) fn json<T: DeserializeOwned + Default>(&self) -> Result<T, ErrorResponse> {
        if self.body.is_empty() {
            return Ok(T::default());
        }
        let parsed = serde_json::from_slice(&self.body);
        parsed.map_err(|error| bad_request(format!("read the request: {error}")))
    }
}
