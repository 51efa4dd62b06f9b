//! Serves the page and its data over HTTP.

use std::{
    collections::{BTreeSet, HashMap},
    ops::ControlFlow,
    sync::Arc,
};

use admin::journals::{StoreSource, StoreStatus};
use api::{DecisionSpec, session::Level};
use axum::{
    Json, Router,
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use base::{IngestorUid, SpecDigest, time::Clock};
use decide::pipeline::Compiled;
use history::recent::Recent;
use journal::Journal;
use parking_lot::Mutex;
use serde::Serialize;

use crate::{
    letters::{self, DeadLetterScan, DeadLetters},
    ui::{self, Context},
};

/// Maximum number of cached mappings. Beyond it, all are forgotten and read again.
const MAX_MAPPINGS: usize = 4_096;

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
    "address", "dom", "event", "events", "filters", "format", "listing",
    "observations", "page", "payload",
    "remediations", "rules", "search", "server", "token", "unsent"
];

/// Serves what only a gateway's own page has: mappings to try, the objects of all namespaces, and the fleet.
pub struct PageServer {
    pub journal: Arc<dyn Journal>,
    pub recent: Arc<Recent>,
    pub history: Option<Arc<history::History>>,
    pub clock: Arc<dyn Clock>,
    /// Name of the gateway's Pod, or of this machine.
    pub gateway_name: String,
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
}
