//! The three ways to a gateway: its admin port directly, the same through `kubectl exec`, and its port for teams.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use http::{Method, Request, StatusCode, header};
use http_body_util::Full;

use super::{Error, parse_answer};
use crate::{http as client, relay::PodRelay, teams_port::TeamsPort};
use admin::{
    journals::{self, StoreStatus},
    token::Token,
};

/// The token and the URL of an admin port.
type Access = (Token, String);

#[derive(Debug)]
pub enum Transport {
    Http {
        http: Box<client::Client>,
        access: parking_lot::Mutex<Access>,
        /// The data directory, if it has named the URL.
        data_dir: Option<PathBuf>,
    },
    Pod(Box<PodRelay>),
    Teams(TeamsPort),
}

impl Transport {
    /// Reads the admin token in `data_dir`. `url` must lead to the admin port that is named there.
    pub fn of_data_dir(data_dir: &Path, url: Option<&str>) -> Result<Self, Error> {
        let access = match url {
            Some(url) => (Token::read_for(data_dir, url)?, url.to_owned()),
            None => Token::read(data_dir)?,
        };
        Ok(Self::Http {
            http: Box::new(client::Client::for_admin_ports()?),
            access: access.into(),
            data_dir: url.is_none().then(|| data_dir.to_owned()),
        })
    }

    pub fn of_admin_port(token: Token, url: String) -> Result<Self, client::TrustError> {
        Ok(Self::Http {
            http: Box::new(client::Client::for_admin_ports()?),
            access: (token, url).into(),
            data_dir: None,
        })
    }

    /// Keeps it usable for a long command: it notices if its gateway is silent, or back with a new token.
    pub async fn refresh(&self) {
        match self {
            Self::Teams(port) => port.check().await,
            Self::Http {
                access, data_dir, ..
            } => {
                if let Some(Ok(current)) = data_dir.as_deref().map(Token::read) {
                    *access.lock() = current;
                }
            }
            Self::Pod(_) => {}
        }
    }

    pub const fn teams_port(&self) -> Option<&TeamsPort> {
        match self {
            Self::Teams(port) => Some(port),
            Self::Http { .. } | Self::Pod(_) => None,
        }
    }

    /// Returns the name of the process's Pod. `None`: it is reached directly.
    pub fn pod(&self) -> Option<&str> {
        match self {
            Self::Http { .. } => None,
            Self::Pod(relay) => Some(&relay.pod),
            Self::Teams(port) => Some(&port.pod),
        }
    }

    /// Asks for the journals in the store. `None`: the gateway has no store.
    pub async fn list_journals(&self) -> Result<Option<StoreStatus>, Error> {
        let path = match self.teams_port() {
            Some(port) => format!("{}?namespace={}", journals::PATH, port.session.namespace),
            None => journals::PATH.to_owned(),
        };
        match self.exchange(Method::GET, &path, String::new()).await? {
            (StatusCode::NOT_FOUND, _) => Ok(None),
            (status, body) => parse_answer(status, &body).map(Some),
        }
    }

    /// Sends a request with the admin token or a session, and returns the answer's status and body.
    pub async fn exchange(
        &self,
        method: Method,
        path: &str,
        json: String,
    ) -> Result<(StatusCode, Bytes), Error> {
        let (http, (token, base)) = match self {
            Self::Http { http, access, .. } => (http, access.lock().clone()),
            Self::Pod(relay) => {
                let answer = relay.exchange(&method, path, &json).await;
                return answer.map_err(Error::Relay);
            }
            Self::Teams(port) => {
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
}
