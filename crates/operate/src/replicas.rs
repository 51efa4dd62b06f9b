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
use command::{Environment, Failure};
use config::Value as _;
use ops::admin::{
    fleet::Status,
    gateway,
    token::{FileError, Token, URL_FILE},
};

/// Longest time for a core's answer to a question about its state, which it has in memory.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Flags that say how the command reaches the running gateways and cores: by the files in their data
/// directory, or by the URLs of their admin ports.
#[derive(clap::Args, Debug)]
pub(super) struct ReplicaFlags {
    /// Data directory of `dev` or of one core, with admin tokens and URLs [default: .zen-fabric/dev] [env:
    /// `ZEN_FABRIC_DATA_DIR`]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Admin URL of a core, if it differs from that in the data directory; may be given several times
    #[arg(long, value_name = "URL")]
    admin_url: Vec<String>,
}

/// Reason why no core gave a usable answer.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(
        "no core was started on {}: name its data directory with --data-dir, or its admin port with --admin-url",
        .0.display()
    )]
    None(PathBuf),
    #[error("no core answers; the last one asked was {url}")]
    Unreachable {
        url: String,
        #[source]
        source: Box<client::Error>,
    },
    #[error("the core at {url} does not answer within {STATUS_TIMEOUT:?}")]
    Timeout { url: String },
    #[error("the core at {url} answered {status}: {text}")]
    Refused {
        url: String,
        status: http::StatusCode,
        text: String,
    },
    #[error("{url} is no core: only cores and `zen-fabric dev --replicas 1` have /fleet")]
    NoReplica { url: String },
    #[error("find the token of the replica")]
    Token(#[from] FileError),
    #[error("build a request to {url}")]
    Request {
        url: String,
        #[source]
        source: http::Error,
    },
}

/// Client for the admin port of one core.
#[derive(Debug)]
pub(super) struct Replica {
    url: String,
    /// Data directory that holds the core's admin token.
    dir: PathBuf,
    http: client::Client,
}

impl ReplicaFlags {
    /// Returns the data directories of the cores that run on this machine.
    pub(super) fn dirs(&self, environment: &Environment) -> Result<Vec<PathBuf>, Failure> {
        let dir = data_dir(self.data_dir.as_deref(), environment)?;
        let entries = fs::read_dir(dir.join(config::CORES_DIR))
            .into_iter()
            .flatten();
        let mut dirs: Vec<PathBuf> = entries
            .filter_map(|entry| Some(entry.ok()?.path()))
            .filter(|path| path.join(URL_FILE).exists())
            .collect();
        dirs.sort();
        if dirs.is_empty() {
            dirs.push(dir);
        }
        Ok(dirs)
    }
}

/// Returns the data directory that the flag `--data-dir` names, else the environment variable, else the default, as
/// a process itself finds it.
pub fn data_dir(flag: Option<&Path>, environment: &Environment) -> Result<PathBuf, Failure> {
    if let Some(dir) = flag {
        return Ok(dir.to_owned());
    }
    let mut config = config::Config::default();
    if let Some(text) = command::variable(environment, "ZEN_FABRIC_DATA_DIR") {
        config
            .data_dir
            .set(text)
            .map_err(|message| Failure::usage(format!("ZEN_FABRIC_DATA_DIR: {message}")))?;
    }
    Ok(config.data_dir)
}

/// Reads a duration from the command line, such as `60s`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let mut duration = Duration::ZERO;
    duration.set(text)?;
    Ok(duration)
}

/// Asks all cores for their status, and returns those that answer: at least one.
pub(super) async fn core_statuses(
    flags: &ReplicaFlags,
    dirs: &[PathBuf],
) -> Result<Vec<(Replica, Status)>, Failure> {
    let mut replicas = Vec::new();
    if flags.admin_url.is_empty() {
        for dir in dirs {
            if let Ok(url) = fs::read_to_string(dir.join(URL_FILE)) {
                replicas.push(Replica::new(url.trim(), dir)?);
            }
        }
    } else {
        let dir = dirs.first().cloned().unwrap_or_default();
        for url in &flags.admin_url {
            replicas.push(Replica::new(url, &dir)?);
        }
    }
    // All are asked at once, so that a stopped replica holds up no other.
    let requests = replicas.into_iter().map(|replica| async {
        let status = tokio::time::timeout(STATUS_TIMEOUT, replica.status()).await;
        let url = replica.url.clone();
        let status = status.unwrap_or_else(|_elapsed| Err(Error::Timeout { url }));
        (replica, status)
    });
    let mut answers = Vec::new();
    let mut last_error = None;
    for (replica, status) in join_all(requests).await {
        match status {
            Ok(status) => answers.push((replica, status)),
            Err(error) => last_error = Some(error),
        }
    }
    match (answers.is_empty(), last_error) {
        (false, _) => Ok(answers),
        (true, Some(error)) => Err(error.into()),
        (true, None) => Err(Error::None(dirs.first().cloned().unwrap_or_default()).into()),
    }
}

/// Returns the status of the first gateway that answers; `None`: none does. The URLs come from the flag
/// `--admin-url` or, without it, from the data directories `dirs`, where running cores store them.
pub(super) async fn gateway_status(
    flags: &ReplicaFlags,
    dirs: &[PathBuf],
) -> Option<gateway::Status> {
    let found = dirs.iter().filter_map(|dir| {
        let url = fs::read_to_string(dir.join(URL_FILE)).ok()?;
        Some(url.trim().to_owned())
    });
    let urls: Vec<String> = if flags.admin_url.is_empty() {
        found.collect()
    } else {
        flags.admin_url.clone()
    };
    for url in urls {
        let replica = Replica::new(&url, Path::new("")).ok()?;
        let asked = replica.request(Method::GET, "/gateway", None);
        if let Ok(Ok(body)) = tokio::time::timeout(STATUS_TIMEOUT, asked).await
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
            dir: dir.to_owned(),
            http: client::Client::new(None)?,
        })
    }

    /// Returns the status of the fleet as this core sees it. The names of Ingestors are in it only if the
    /// request has the core's admin token. The token in the data directory is sent only to the URL that is
    /// stored beside it.
    pub(super) async fn status(&self) -> Result<Status, Error> {
        let token = Token::read(&self.dir).ok();
        let token = token.filter(|(_, url)| *url == self.url);
        let bearer = token.map(|(token, _)| token.bearer());
        let body = self.request(Method::GET, "/fleet", bearer).await?;
        serde_json::from_slice(&body).map_err(|_no_json| Error::NoReplica {
            url: self.url.clone(),
        })
    }

    /// Sends a `POST` request for `path` to the core, with its admin token.
    pub(super) async fn post(&self, path: &str) -> Result<(), Error> {
        let (token, _) = Token::read(&self.dir)?;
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
        let request = request
            .body(Full::new(Bytes::new()))
            .map_err(|source| Error::Request {
                url: url.clone(),
                source,
            })?;
        let sent = self.http.send(request).await;
        let answer = sent.map_err(|source| Error::Unreachable {
            url: url.clone(),
            source: Box::new(source),
        })?;
        let status = answer.status();
        if status == http::StatusCode::NOT_FOUND {
            return Err(Error::NoReplica { url });
        }
        let body = answer.into_body();
        if status.is_success() {
            return Ok(body);
        }
        let text = String::from_utf8_lossy(&body);
        let text = text.trim().chars().take(500).collect();
        Err(Error::Refused { url, status, text })
    }
}
