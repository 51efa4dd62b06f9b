//! Finds the running cores for the command line, by data directory or by admin URL.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use bytes::Bytes;
use futures::future::join_all;
use http::{Method, Request, header};
use http_body_util::Full;

use super::http as client;
use admin::{
    fleet::Status,
    gateway,
    token::{FileError, Token, URL_FILE},
};
use command::{Environment, Failure};
use config::Value as _;

/// Longest time for a core's answer to a question about its state, which it has in memory.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Flags that say how the command reaches the running gateways and cores: by the files in their data
/// directory, or by the URLs of their admin ports.
#[derive(clap::Args, Debug)]
pub struct ReplicaFlags {
    /// Data directory of `dev` or of one core, with admin tokens and URLs [default: .zen-fabric/dev] [env:
    /// `ZEN_FABRIC_DATA_DIR`]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Admin URL of a core; may be given several times. It gets the admin token only if the data directory names it
    #[arg(long, value_name = "URL")]
    admin_url: Vec<String>,
}

/// Reason why no core gave a usable answer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "no core was started on {}: name its data directory with --data-dir, or its admin port with --admin-url",
        .0.display()
    )]
    NeverStarted(PathBuf),
    #[error("no core answers; the last one asked was {0}")]
    Unreachable(String, #[source] Box<client::Error>),
    #[error("the core at {0} does not answer within {STATUS_TIMEOUT:?}")]
    Timeout(String),
    #[error("the core at {url} answered {status}: {text}")]
    Refused {
        url: String,
        status: http::StatusCode,
        text: String,
    },
    #[error("{0} is no core: only cores and `zen-fabric dev --replicas 1` have /fleet")]
    NoReplica(String),
    #[error("cannot find the token of the replica")]
    Token(#[from] FileError),
    #[error("cannot build a request to {0}")]
    Request(String, #[source] http::Error),
}

#[derive(Debug)]
pub struct Replica {
    url: String,
    data_dir: PathBuf,
    http: client::Client,
}

impl ReplicaFlags {
    pub const fn names_process(&self) -> bool {
        self.data_dir.is_some() || !self.admin_url.is_empty()
    }

    /// Returns the data directory that the flags mean. `None`: they name admin URLs instead.
    pub fn asked_dir(&self, environment: &Environment) -> Result<Option<PathBuf>, Failure> {
        let dir = data_dir(self.data_dir.as_deref(), environment)?;
        Ok(self.admin_url.is_empty().then_some(dir))
    }

    /// Returns the admin URL and the status of each of the named processes that answers as a gateway.
    pub async fn gateway_statuses(
        &self,
        environment: &Environment,
    ) -> Result<Vec<(String, gateway::Status)>, Failure> {
        let dir = data_dir(self.data_dir.as_deref(), environment)?;
        let mut urls = self.admin_url.clone();
        if urls.is_empty() {
            urls.extend(fs::read_to_string(dir.join(URL_FILE)).ok());
        }
        let mut statuses = Vec::new();
        for url in &urls {
            let process = [Replica::new(url.trim(), &dir)?];
            if let Some(status) = gateway_status(&process).await {
                statuses.push((url.trim().to_owned(), status));
            }
        }
        Ok(statuses)
    }

    /// Returns clients for the processes that the flags name: at least one.
    pub fn replicas(&self, environment: &Environment) -> Result<Vec<Replica>, Failure> {
        let dirs = core_dirs(data_dir(self.data_dir.as_deref(), environment)?);
        let first_dir = dirs.first().cloned().unwrap_or_default();
        if !self.admin_url.is_empty() {
            let replica = |url: &String| {
                let own_dir = dirs.iter().find(|dir| Token::read_for(dir, url).is_ok());
                Replica::new(url, own_dir.unwrap_or(&first_dir))
            };
            return self.admin_url.iter().map(replica).collect();
        }
        let mut replicas = Vec::new();
        for dir in &dirs {
            if let Ok(url) = fs::read_to_string(dir.join(URL_FILE)) {
                replicas.push(Replica::new(url.trim(), dir)?);
            }
        }
        if replicas.is_empty() {
            return Err(Error::NeverStarted(first_dir).into());
        }
        Ok(replicas)
    }
}

/// Returns the data directories of the cores of `dev` below `dir`, or else `dir` itself.
fn core_dirs(dir: PathBuf) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir.join(config::CORES_DIR)).into_iter();
    let paths = entries.flatten().flatten().map(|entry| entry.path());
    let mut dirs: Vec<PathBuf> = paths.filter(|path| path.join(URL_FILE).exists()).collect();
    dirs.sort();
    if dirs.is_empty() { vec![dir] } else { dirs }
}

/// Returns the data directory as a process finds it: by the flag, else by the variable, else the default.
pub fn data_dir(flag: Option<&Path>, environment: &Environment) -> Result<PathBuf, Failure> {
    if let Some(dir) = flag {
        return Ok(dir.to_owned());
    }
    let mut config = config::Config::default();
    if let Some(text) = command::variable(environment, "ZEN_FABRIC_DATA_DIR") {
        let invalid = |message| Failure::usage(format!("ZEN_FABRIC_DATA_DIR: {message}"));
        config.data_dir.set(text).map_err(invalid)?;
    }
    Ok(config.data_dir)
}

/// Reads a duration from the command line, such as `60s`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let mut duration = Duration::ZERO;
    duration.set(text)?;
    Ok(duration)
}

/// Asks all cores for their status, and returns those that answer. If none does, fails with the last error.
pub async fn core_statuses(replicas: &[Replica]) -> Result<Vec<(&Replica, Status)>, Error> {
    // All are asked at once, so that a stopped replica holds up no other.
    let ask = |replica| tokio::time::timeout(STATUS_TIMEOUT, Replica::status(replica));
    let results = join_all(replicas.iter().map(ask)).await;
    let (mut answers, mut last_error) = (Vec::new(), None);
    for (replica, result) in replicas.iter().zip(results) {
        match result {
            Ok(Ok(status)) => answers.push((replica, status)),
            Ok(Err(error)) => last_error = Some(error),
            Err(_elapsed) => last_error = Some(Error::Timeout(replica.url.clone())),
        }
    }
    match last_error {
        Some(error) if answers.is_empty() => Err(error),
        _ => Ok(answers),
    }
}

/// Returns the status of the first process that answers as a gateway.
pub async fn gateway_status(replicas: &[Replica]) -> Option<gateway::Status> {
    for replica in replicas {
        let request = replica.request(Method::GET, "/gateway", None);
        if let Ok(Ok(body)) = tokio::time::timeout(STATUS_TIMEOUT, request).await
            && let Ok(status) = serde_json::from_slice(&body)
        {
            return Some(status);
        }
    }
    None
}

impl Replica {
    fn new(url: &str, dir: &Path) -> Result<Self, Failure> {
        Ok(Self {
            url: url.trim_end_matches('/').to_owned(),
            data_dir: dir.to_owned(),
            http: client::Client::for_admin_ports()?,
        })
    }

    /// Returns the fleet's status as this core sees it; with the names of Ingestors only if the request has the admin
    /// token. The token in the data directory is sent only to the URL that is stored beside it.
    pub async fn status(&self) -> Result<Status, Error> {
        let token = Token::read_for(&self.data_dir, &self.url).ok();
        let bearer = token.as_ref().map(Token::bearer);
        let body = self.request(Method::GET, "/fleet", bearer).await?;
        serde_json::from_slice(&body).map_err(|_no_json| Error::NoReplica(self.url.clone()))
    }

    /// Sends a `POST` request for `path` to the core, with its admin token.
    pub async fn post(&self, path: &str) -> Result<(), Error> {
        let token = Token::read_for(&self.data_dir, &self.url)?;
        self.request(Method::POST, path, Some(token.bearer()))
            .await?;
        Ok(())
    }

    async fn request(
        &self,
        method: Method,
        path: &str,
        bearer: Option<String>,
    ) -> Result<Bytes, Error> {
        let url = format!("{}{path}", self.url);
        let mut request = Request::builder().method(method).uri(&url);
        if let Some(bearer) = bearer {
            request = request.header(header::AUTHORIZATION, bearer);
        }
        let request = request.body(Full::new(Bytes::new()));
        let request = request.map_err(|source| Error::Request(url.clone(), source))?;
        let answer = self.http.send(request).await;
        let answer = answer.map_err(|source| Error::Unreachable(url.clone(), source.into()))?;
        let status = answer.status();
        if status == http::StatusCode::NOT_FOUND {
            return Err(Error::NoReplica(url));
        }
        if status.is_success() {
            return Ok(answer.into_body());
        }
        let text = client::excerpt(answer.body());
        Err(Error::Refused { url, status, text })
    }
}
