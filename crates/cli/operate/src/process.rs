//! Client for the admin port of a running process, which is found by its data directory or by its Pod, and for
//! a gateway's port for teams.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use http::{Method, Request, StatusCode, header};
use http_body_util::Full;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;

use crate::{
    http::{self as client, TrustError},
    relay::PodRelay,
    session::missing_right,
    teams_port::TeamsPort,
};
use api::session::Level;
use command::cluster::escape_query;
use ops::admin::{
    history::{
        LiveAnswer, LiveRequest, ResendAnswer, ResendRequest, SearchAnswer, SearchRequest,
        Selection,
    },
    retire::Retirement,
    token::{FileError, Token},
    wire::{
        BatchReplay, BatchReplayed, Detail, Discard, Discarded, Page, Problem, Replay, Replayed,
        ReplayedOne, Skip, Skipped, Tallies,
    },
};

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
}

impl Error {
    /// Returns whether the process lacks the route, as one of an earlier release does.
    pub(crate) const fn is_unknown_route(&self) -> bool {
        matches!(
            self,
            Self::Unexpected {
                status: StatusCode::NOT_FOUND,
                ..
            }
        )
    }
}

#[derive(Debug)]
pub struct Client {
    transport: Transport,
    /// The only namespace whose events are asked for. `None`: those of all.
    namespace: Option<String>,
}

/// The token and the URL of an admin port.
type Access = (Token, String);

#[derive(Debug)]
enum Transport {
    Http {
        http: Box<client::Client>,
        access: parking_lot::Mutex<Access>,
        /// The data directory, if it has named the URL.
        data_dir: Option<PathBuf>,
    },
    Pod(Box<PodRelay>),
    Teams(TeamsPort),
}

impl Client {
    /// Creates a client with the admin token in `data_dir`. `url` must lead to the admin port that is named there.
    pub fn new(data_dir: &Path, url: Option<&str>) -> Result<Self, Error> {
        let access = match url {
            Some(url) => (Token::read_for(data_dir, url)?, url.to_owned()),
            None => Token::read(data_dir)?,
        };
        let transport = Transport::Http {
            http: Box::new(client::Client::for_admin_ports()?),
            access: access.into(),
            data_dir: url.is_none().then(|| data_dir.to_owned()),
        };
        Ok(Self {
            transport,
            namespace: None,
        })
    }

    pub(crate) fn in_pod(relay: PodRelay) -> Self {
        Self {
            transport: Transport::Pod(Box::new(relay)),
            namespace: None,
        }
    }

    pub(crate) fn for_team(port: TeamsPort) -> Self {
        Self {
            namespace: Some(port.session.namespace.clone()),
            transport: Transport::Teams(port),
        }
    }

    /// Returns a client that asks only for the events of `namespace`.
    pub(crate) fn within(self, namespace: &str) -> Self {
        let namespace = Some(namespace.to_owned());
        Self { namespace, ..self }
    }

    pub(crate) fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Keeps the client usable for a long command: it notices if its gateway is silent, or back with a new token.
    pub(crate) async fn refresh(&self) {
        match &self.transport {
            Transport::Teams(port) => port.check().await,
            Transport::Http {
                access, data_dir, ..
            } => {
                if let Some(Ok(current)) = data_dir.as_deref().map(Token::read) {
                    *access.lock() = current;
                }
            }
            Transport::Pod(_) => {}
        }
    }

    pub(crate) const fn teams_port(&self) -> Option<&TeamsPort> {
        match &self.transport {
            Transport::Teams(port) => Some(port),
            Transport::Http { .. } | Transport::Pod(_) => None,
        }
    }

    /// Says which right the user lacks to see payloads. `None`: they may.
    pub(crate) fn why_no_payloads(&self) -> Option<String> {
        let session = &self.teams_port()?.session;
        let why = || missing_right(&session.spec.user, &session.namespace, Level::Payloads);
        (session.spec.level < Level::Payloads).then(why)
    }

    /// Returns the name of the process's Pod. `None`: it is reached directly.
    pub(crate) fn pod(&self) -> Option<&str> {
        match &self.transport {
            Transport::Http { .. } => None,
            Transport::Pod(relay) => Some(&relay.pod),
            Transport::Teams(port) => Some(&port.pod),
        }
    }

    /// Asks how many events each Ingestor has had, and what became of them.
    pub async fn tallies(&self) -> Result<Tallies, Error> {
        self.request(Method::GET, "/tallies", None).await
    }

    /// Returns the id of the gateway's journal, with which those of its dead letters begin. `None`: it has no dead
    /// letter that this client may see.
    pub(crate) async fn journal_id(&self) -> Result<Option<String>, Error> {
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

    /// Has a dead letter processed again; with `force`, also if it was replayed before.
    pub async fn replay(&self, id: &str, force: bool) -> Result<Replayed, Error> {
        let path = format!("/events/{id}/replay");
        self.post(&path, &Replay { force }).await
    }

    /// Replays the first dead letters of a request. A team's route takes one at a time.
    pub(crate) async fn replay_batch(&self, request: &BatchReplay) -> Result<BatchReplayed, Error> {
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

    pub(crate) async fn discard(&self, request: &Discard) -> Result<Discarded, Error> {
        self.post("/events/discard", request).await
    }

    pub(crate) async fn skip(&self, request: &Skip) -> Result<Skipped, Error> {
        self.post("/events/skip", request).await
    }

    pub(crate) async fn search_history(
        &self,
        request: &SearchRequest,
    ) -> Result<SearchAnswer, Error> {
        let route = match self.why_no_payloads() {
            None => "payloads",
            Some(_) => "search",
        };
        let path = self.ingestor_path(&request.selection, route);
        self.post(path.as_deref().unwrap_or("/history/search"), request)
            .await
    }

    pub(crate) async fn resend_history(
        &self,
        request: &ResendRequest,
    ) -> Result<ResendAnswer, Error> {
        let path = self.ingestor_path(&request.selection, "resend");
        self.post(path.as_deref().unwrap_or("/history/resend"), request)
            .await
    }

    /// Erases the histories that no Ingestor keeps any more, and returns their size in bytes.
    pub(crate) async fn erase_removed_history(&self) -> Result<u64, Error> {
        self.post("/history/erase", &()).await
    }

    /// Waits for the next events of an Ingestor in this client's namespace.
    pub(crate) async fn live(
        &self,
        name: &str,
        request: &LiveRequest,
    ) -> Result<LiveAnswer, Error> {
        let path = self.team_path(&format!("ingestors/{}/live", escape_query(name)));
        self.post(&path.unwrap_or_default(), request).await
    }

    /// Returns the path of a route for teams. `None`: this client asks for the events of all namespaces.
    fn team_path(&self, route: &str) -> Option<String> {
        Some(format!(
            "/v1/namespaces/{}/{route}",
            self.namespace.as_ref()?
        ))
    }

    fn ingestor_path(&self, selection: &Selection, route: &str) -> Option<String> {
        let (_, name) = selection.ingestor.split_once('/').unwrap_or_default();
        self.team_path(&format!("ingestors/{}/{route}", escape_query(name)))
    }

    /// Returns how far a gateway has retired: whether it still accepts events, and how many wait in it.
    pub async fn retirement(&self) -> Result<Retirement, Error> {
        self.request(Method::GET, "/retire", None).await
    }

    pub async fn gateway_status(&self) -> Result<ops::admin::gateway::Status, Error> {
        self.request(Method::GET, "/gateway", None).await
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

    async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Error> {
        let body = serde_json::to_string(body).ok();
        self.request(Method::POST, path, body).await
    }

    /// Sends a request with the admin token or a session, and returns the answer's status and body.
    pub(crate) async fn exchange(
        &self,
        method: Method,
        path: &str,
        json: String,
    ) -> Result<(StatusCode, Bytes), Error> {
        let (http, (token, base)) = match &self.transport {
            Transport::Http { http, access, .. } => (http, access.lock().clone()),
            Transport::Pod(relay) => {
                return relay
                    .exchange(&method, path, &json)
                    .await
                    .map_err(Error::Relay);
            }
            Transport::Teams(port) => {
                let answer = port.exchange(&method, path, &json).await;
                return answer.map_err(Error::Silent);
            }
        };
        let url = format!("{}{path}", base.trim_end_matches('/'));
        let request = Request::builder()
            .method(method)
            .uri(&url)
            .header(header::AUTHORIZATION, token.bearer())
            .header(header::CONTENT_TYPE, "application/json")
            .body(Full::from(json))
            .map_err(|source| Error::Request { url, source })?;
        let answer = http.send(request).await?;
        Ok((answer.status(), answer.into_body()))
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
        if status.is_success()
            && let Ok(value) = serde_json::from_slice(&body)
        {
            return Ok(value);
        }
        if let Ok(Problem { detail, .. }) = serde_json::from_slice(&body) {
            return Err(Error::Refused { status, detail });
        }
        let text = client::excerpt(&body);
        Err(Error::Unexpected { status, text })
    }
}
