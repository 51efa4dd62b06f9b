//! Client for the admin port of a running process, which is found by its data directory or by its Pod, and for
//! a gateway's port for teams.

mod transport;

use std::{path::Path, sync::Arc};

use bytes::Bytes;
use http::{Method, StatusCode};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;

pub use self::transport::Transport;
use crate::{
    http::{self as client, TrustError},
    journals::StoredJournal,
    session::missing_right,
};
use admin::{
    erasure::{
        CoverageAnswer, CoverageRequest, DELETED_UID_QUERY, ERASABLE_QUERY, EraseAnswer,
        EraseRequest, PurgeAnswer, PurgeRequest,
    },
    histories,
    history::{
        LiveAnswer, LiveRequest, ResendAnswer, ResendRequest, SearchAnswer, SearchRequest,
        Selection,
    },
    last_refusals::RefusalList,
    recovery,
    regions::Region,
    retire::Retirement,
    token::FileError,
    undelivered::{ChangeAnswer, ChangeRequest, ListAnswer, ListRequest},
    wire::{BatchReplay, BatchReplayed, Detail, Discard, Discarded, Page, ReplayedOne, Tallies},
};
use api::session::Level;
use command::cluster::escape_query;
use ops::admin_port::Problem;

/// Refusals of a replay after which that of another dead letter may work.
const ABOUT_ONE_LETTER: [StatusCode; 3] = [
    StatusCode::NOT_FOUND,
    StatusCode::CONFLICT,
    StatusCode::PAYLOAD_TOO_LARGE,
];

/// Reason why a running process didn't do what a command asked: it can't be reached, or it refused.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot find the running process by its data directory; name it with --data-dir")]
    DataDir(#[from] FileError),
    #[error(transparent)]
    Trust(#[from] TrustError),
    #[error("cannot ask the running process; is it still running?")]
    Http(#[from] client::Error),
    #[error("cannot build a request to {url}")]
    Request {
        url: String,
        #[source]
        source: http::Error,
    },
    #[error("{detail}")]
    Refused { status: StatusCode, detail: String },
    #[error("the admin server answered {status}: {text}")]
    Unexpected { status: StatusCode, text: String },
    #[error("kubectl exec has failed: {0}")]
    Relay(String),
    /// A gateway's port for teams has given no answer.
    #[error("{0}")]
    Silent(String),
    /// A journal can't be reached. No gateway has acted on the request.
    #[error("{0}")]
    Missing(String),
}

impl Error {
    /// Adds advice if the process doesn't know a field or the route of the request: it may run the release before.
    pub(crate) fn with_upgrade_advice(self) -> Self {
        let is_unknown_field = matches!(&self, Self::Refused { status: StatusCode::BAD_REQUEST, detail } if detail.starts_with("read the request: unknown field"));
        if !is_unknown_field && !self.is_unknown_route() {
            return self;
        }
        Self::Missing(format!(
            "the gateway doesn't know this request: if it runs an earlier release than this command, upgrade it ({self})"
        ))
    }

    /// Returns whether the admin port lacks the route.
    pub const fn is_unknown_route(&self) -> bool {
        matches!(
            self,
            Self::Unexpected {
                status: StatusCode::NOT_FOUND,
                ..
            }
        )
    }
}

/// Asks about one journal.
#[derive(Clone, Debug)]
pub struct Client {
    /// The way to the gateway of a local journal. For another journal, it only tells how gateways are reached.
    transport: Arc<Transport>,
    /// The only namespace whose events are asked for. `None`: those of all.
    namespace: Option<String>,
    /// `None`: there is no store, so the gateway has only one journal.
    journal_name: Option<String>,
    journal: Journal,
    /// True if lists have all that is still in a file, which takes the level `erase`.
    pub lists_erasable: bool,
    /// Set if an erasure means the deleted namespace with this UID. Only admin ports know those.
    pub deleted_namespace_uid: Option<String>,
}

/// Where a client's requests go.
#[derive(Clone, Debug)]
pub enum Journal {
    Local,
    Stored(StoredJournal),
    /// Nowhere, for this reason.
    Missing(String),
}

impl Client {
    /// Creates a client with the admin token in `data_dir`. `url` must lead to the admin port that is named there.
    pub fn new(data_dir: &Path, url: Option<&str>) -> Result<Self, Error> {
        let transport = Arc::new(Transport::of_data_dir(data_dir, url)?);
        Ok(Self::of_journal(transport, None, None, Journal::Local))
    }

    pub const fn of_journal(
        transport: Arc<Transport>,
        namespace: Option<String>,
        journal_name: Option<String>,
        journal: Journal,
    ) -> Self {
        Self {
            transport,
            namespace,
            journal_name,
            journal,
            lists_erasable: false,
            deleted_namespace_uid: None,
        }
    }

    pub fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Says which right the user lacks to see payloads. `None`: they may.
    pub fn why_no_payloads(&self) -> Option<String> {
        let session = &self.transport.teams_port()?.session;
        let why = || missing_right(&session.spec.user, &session.namespace, Level::Payloads);
        (session.spec.level < Level::Payloads).then(why)
    }

    /// Returns the name of the journal, or without a store that of the gateway's Pod. `None`: the command asks only
    /// the one journal of a data directory.
    pub fn name(&self) -> Option<&str> {
        let journal_name = self.journal_name.as_deref();
        journal_name.or_else(|| self.transport.pod())
    }

    /// Returns what [`Self::name`] names, for messages.
    pub const fn noun(&self) -> &'static str {
        match self.journal_name {
            Some(_) => "journal",
            None => "gateway",
        }
    }

    pub const fn has_store(&self) -> bool {
        self.journal_name.is_some()
    }

    pub const fn is_stored(&self) -> bool {
        matches!(self.journal, Journal::Stored(_))
    }

    /// Returns whether the command asks all gateways of a cluster.
    pub fn is_in_cluster(&self) -> bool {
        self.transport.pod().is_some()
    }

    /// Asks how many events each Ingestor has had, and what became of them.
    pub async fn tallies(&self) -> Result<Tallies, Error> {
        self.request(Method::GET, "/tallies", None).await
    }

    /// Returns the id of the gateway's journal, with which those of its dead letters begin. `None`: it has no dead
    /// letter that this client may see.
    pub async fn journal_id(&self) -> Result<Option<String>, Error> {
        if self.namespace.is_none() {
            return Ok(Some(self.tallies().await?.log));
        }
        let oldest = self.list(None, 1).await?.items.pop();
        Ok(oldest.and_then(|letter| Some(letter.id.split_once('/')?.0.to_owned())))
    }

    /// Lists at most `limit` dead letters. `after` is the cursor `next` of the previous page.
    pub async fn list(&self, after: Option<&str>, limit: usize) -> Result<Page, Error> {
        let after = after.map(|after| format!("&after={after}"));
        let route = self
            .team_path("letters")
            .unwrap_or_else(|| "/events".to_owned());
        let path = format!("{route}?limit={limit}{}", after.unwrap_or_default());
        self.request(Method::GET, &path, None).await
    }

    /// Returns a dead letter with its event.
    pub async fn show(&self, id: &str) -> Result<Detail, Error> {
        let path = self.team_path(&format!("letters/{id}/payload"));
        let path = path.unwrap_or_else(|| format!("/events/{id}"));
        self.request(Method::GET, &path, None).await
    }

    /// Replays the first dead letters of a request. A team's route takes one at a time.
    pub async fn replay_batch(&self, request: &BatchReplay) -> Result<BatchReplayed, Error> {
        let first = request.ids.first();
        let Some(path) = first.and_then(|id| self.team_path(&format!("letters/{id}/replay")))
        else {
            return self.post("/events/replay", request).await;
        };
        let body = json!({ "force": request.force, "to": request.to });
        let mut answer = BatchReplayed::default();
        match self.post::<ReplayedOne>(&path, &body).await {
            Ok(one) => {
                answer.results.push(Ok(one.replayed));
                answer.warnings.extend(one.warning);
            }
            Err(Error::Refused { status, detail }) if ABOUT_ONE_LETTER.contains(&status) => {
                answer.results.push(Err(detail));
            }
            Err(error) => return Err(error),
        }
        Ok(answer)
    }

    pub async fn discard(&self, request: &Discard) -> Result<Discarded, Error> {
        self.post("/events/discard", request).await
    }

    pub async fn search_history(&self, request: &SearchRequest) -> Result<SearchAnswer, Error> {
        let route = match self.why_no_payloads() {
            None => "payloads",
            Some(_) => "search",
        };
        let path = self.ingestor_path(&request.selection, route);
        self.post(path.as_deref().unwrap_or("/history/search"), request)
            .await
    }

    /// Searches a history of this client's namespace, where `contains` looks only at ids.
    pub async fn search_history_ids(&self, request: &SearchRequest) -> Result<SearchAnswer, Error> {
        let path = self.ingestor_path(&request.selection, "search");
        self.post(&path.unwrap_or_default(), request).await
    }

    /// Searches several histories of this client's namespace. With `only_ids`, `contains` looks at nothing else.
    pub async fn search_histories(
        &self,
        request: &histories::Request,
        only_ids: bool,
    ) -> Result<histories::Answer, Error> {
        let has_payloads = !only_ids && self.why_no_payloads().is_none();
        let path = self.team_path(if has_payloads {
            "history-payloads"
        } else {
            "histories"
        });
        self.post(&path.unwrap_or_default(), request).await
    }

    /// Lists waiting events or dead letters of this client's namespace.
    pub async fn undelivered(&self, request: &ListRequest) -> Result<ListAnswer, Error> {
        let path = self.team_path("undelivered");
        self.post(&path.unwrap_or_default(), request).await
    }

    /// Calls the route `retry` or `cancel` of this client's namespace.
    pub async fn change(
        &self,
        route: &str,
        request: &ChangeRequest,
    ) -> Result<ChangeAnswer, Error> {
        let path = self.team_path(route);
        self.post(&path.unwrap_or_default(), request).await
    }

    pub async fn erase(&self, request: &EraseRequest) -> Result<EraseAnswer, Error> {
        let path = self.team_path("erase");
        self.post(&path.unwrap_or_default(), request).await
    }

    pub async fn coverage(&self, request: &CoverageRequest) -> Result<CoverageAnswer, Error> {
        let path = self.team_path("coverage");
        self.post(&path.unwrap_or_default(), request).await
    }

    pub async fn purge(&self, request: &PurgeRequest) -> Result<PurgeAnswer, Error> {
        let path = self.team_path("purge");
        self.post(&path.unwrap_or_default(), request).await
    }

    pub async fn resend_history(&self, request: &ResendRequest) -> Result<ResendAnswer, Error> {
        let path = self.ingestor_path(&request.selection, "resend");
        self.post(path.as_deref().unwrap_or("/history/resend"), request)
            .await
    }

    /// Erases the histories that no Ingestor keeps any more, and returns their size in bytes.
    pub async fn erase_removed_history(&self) -> Result<u64, Error> {
        self.post("/history/erase", &()).await
    }

    /// Returns the last refusal of each Destination in this client's namespace.
    pub async fn last_refusals(&self) -> Result<RefusalList, Error> {
        let path = self.team_path("refusals").unwrap_or_default();
        self.request(Method::GET, &path, None).await
    }

    /// Asks for the traffic of this client's namespace. `range` is `1h` or `24h`.
    pub async fn traffic<T: DeserializeOwned>(&self, range: &str) -> Result<T, Error> {
        let path = self.team_path(&format!("traffic?range={range}"));
        self.request(Method::GET, &path.unwrap_or_default(), None)
            .await
    }

    /// Waits for the next events of an Ingestor in this client's namespace.
    pub async fn live(&self, name: &str, request: &LiveRequest) -> Result<LiveAnswer, Error> {
        let path = self.team_path(&format!("ingestors/{}/live", escape_query(name)));
        self.post(&path.unwrap_or_default(), request).await
    }

    /// Returns the path of a route for teams. `None`: this client asks for the events of all namespaces.
    fn team_path(&self, route: &str) -> Option<String> {
        let path = format!("/v1/namespaces/{}/{route}", self.namespace.as_ref()?);
        Some(if let Some(uid) = &self.deleted_namespace_uid {
            format!(
                "{path}?{ERASABLE_QUERY}&{DELETED_UID_QUERY}={}",
                escape_query(uid)
            )
        } else if self.lists_erasable {
            format!("{path}?{ERASABLE_QUERY}")
        } else {
            path
        })
    }

    fn ingestor_path(&self, selection: &Selection, route: &str) -> Option<String> {
        let (_, name) = selection.ingestor.split_once('/').unwrap_or_default();
        self.team_path(&format!("ingestors/{}/{route}", escape_query(name)))
    }

    /// Returns how far a gateway has retired: whether it still accepts events, and how many wait in it.
    pub async fn retirement(&self) -> Result<Retirement, Error> {
        self.request(Method::GET, "/retire", None).await
    }

    pub async fn gateway_status(&self) -> Result<admin::gateway::Status, Error> {
        self.request(Method::GET, "/gateway", None).await
    }

    /// Returns the regions that a gateway knows. One without `--regions` lacks the route.
    pub async fn regions(&self) -> Result<Vec<Region>, Error> {
        self.request(Method::GET, "/regions", None).await
    }

    /// Returns the Destinations for which events wait in a gateway because of a failure.
    pub async fn failing_destinations(&self) -> Result<Vec<String>, Error> {
        Ok(self.gateway_status().await?.failing_destinations)
    }

    /// Asks a gateway to accept no more events; with `end`, also to end when its journal is empty.
    pub async fn retire(&self, end: bool) -> Result<Retirement, Error> {
        let path = format!("/retire?end={end}");
        self.request(Method::POST, &path, None).await
    }

    /// Takes a gateway's retirement back, so that it accepts events again, and returns its state before.
    pub async fn undo_retirement(&self) -> Result<Retirement, Error> {
        self.request(Method::POST, "/retire?undo=true", None).await
    }

    pub async fn recovery(&self, request: &recovery::Request) -> Result<recovery::Progress, Error> {
        self.post(recovery::PATH, request).await
    }

    async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Error> {
        let body = serde_json::to_string(body).ok();
        self.request(Method::POST, path, body).await
    }

    /// Sends a request with the admin token or a session, and returns the answer's status and body.
    pub async fn exchange(
        &self,
        method: Method,
        path: &str,
        json: String,
    ) -> Result<(StatusCode, Bytes), Error> {
        match &self.journal {
            Journal::Local => self.transport.exchange(method, path, json).await,
            Journal::Stored(journal) => journal.exchange(method, path, json).await,
            Journal::Missing(why) => Err(Error::Missing(why.clone())),
        }
    }

    /// Sends a request, and parses the JSON response.
    async fn request<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        json: Option<String>,
    ) -> Result<T, Error> {
        let (status, body) = self
            .exchange(method, path, json.unwrap_or_default())
            .await?;
        parse_answer(status, &body)
    }
}

fn parse_answer<T: DeserializeOwned>(status: StatusCode, body: &[u8]) -> Result<T, Error> {
    if status.is_success()
        && let Ok(value) = serde_json::from_slice(body)
    {
        return Ok(value);
    }
    if let Ok(Problem { detail, .. }) = serde_json::from_slice(body) {
        return Err(Error::Refused { status, detail });
    }
    let text = client::excerpt(body);
    Err(Error::Unexpected { status, text })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_field_or_route_suggests_an_upgrade() {
        let message = |status, body: &str| {
            let error = parse_answer::<()>(status, body.as_bytes()).unwrap_err();
            error.with_upgrade_advice().to_string()
        };
        let field = r#"{"status":400,"detail":"read the request: unknown field `ignoreWhen`"}"#;
        let refused = message(StatusCode::BAD_REQUEST, field);
        assert!(refused.contains("upgrade it") && refused.contains("ignoreWhen"));
        assert!(message(StatusCode::NOT_FOUND, "").contains("upgrade it"));
        let missing = r#"{"status":404,"detail":"there is no dead letter"}"#;
        assert_eq!(
            message(StatusCode::NOT_FOUND, missing),
            "there is no dead letter"
        );
    }
}
