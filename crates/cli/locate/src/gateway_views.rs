//! Reads a list from an open route of each gateway's admin port: directly, or in a cluster through its API server.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use bytes::Bytes;
use futures::future::join_all;
use http::Request;
use http_body_util::Full;
use kube::Client;
use serde::de::DeserializeOwned;

use crate::{
    admin_pods::{self, AdminPod},
    fleet::FleetClient,
    http as web, replicas,
};
use admin::token::URL_FILE;
use command::{Environment, Failure};
use ops::kube::failure::{Cause, Failure as ApiFailure, Verb};

/// Time for a gateway's answer, which comes from its memory. People ask when a gateway hangs.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Each gateway's list, by its name or URL. It is empty if the gateway lacks the route.
pub type Views<T> = BTreeMap<String, Vec<T>>;

#[derive(clap::Args, Debug)]
pub struct AdminPorts {
    /// Ask the gateway with this data directory, such as that of `dev`, instead of a cluster's gateways
    #[arg(long, value_name = "DIR", conflicts_with_all = ["kubeconfig", "context", "namespace", "fleet"])]
    data_dir: Option<PathBuf>,
    /// Ask the gateway at this admin URL; may be given several times
    #[arg(long, value_name = "URL", conflicts_with_all = ["kubeconfig", "context", "namespace", "fleet", "data_dir"])]
    admin_url: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Failed(#[from] ApiFailure),
    #[error(
        "no gateway runs in namespace {0}: they are found by the labels app.kubernetes.io/name=zen-fabric and app.kubernetes.io/component=gateway. --data-dir asks the one of `dev`, and --admin-url any other"
    )]
    NoGateway(String),
    #[error(
        "no gateway can be asked through the API server, which needs the right to get pods/proxy. Use `kubectl port-forward` and --admin-url instead"
    )]
    NoProxy(#[source] ApiFailure),
    #[error("--admin-url {0} is no URL: write it like http://127.0.0.1:8081")]
    InvalidUrl(String, #[source] http::Error),
    #[error("the gateway {0} answered {1}")]
    Status(String, http::StatusCode),
    #[error("cannot read {}: does the gateway run?", .0.display())]
    Url(PathBuf, #[source] std::io::Error),
}

impl AdminPorts {
    pub const fn is_empty(&self) -> bool {
        self.admin_url.is_empty() && self.data_dir.is_none()
    }

    /// Asks the gateways of `--admin-url`, or else the one of the data directory. Returns what [`ask_pods`] does.
    pub async fn ask<T: DeserializeOwned>(
        &self,
        route: &str,
        environment: &Environment,
    ) -> Result<(Views<T>, Vec<Failure>), Failure> {
        let mut urls = self.admin_url.clone();
        if urls.is_empty() {
            let path = replicas::data_dir(self.data_dir.as_deref(), environment)?.join(URL_FILE);
            let url = std::fs::read_to_string(&path);
            urls.push(url.map_err(|source| Error::Url(path, source))?);
        }
        let client = web::Client::for_admin_ports()?.waiting_for(TIMEOUT);
        let urls = urls.iter().map(|url| url.trim().trim_end_matches('/'));
        let answers = join_all(urls.clone().map(|url| fetch_url(&client, url, route))).await;
        let (views, mut failures) = sort_answers(urls.map(str::to_owned).zip(answers));
        match failures.pop_if(|_| views.is_empty()) {
            Some(failure) => Err(failure),
            None => Ok((views, failures)),
        }
    }
}

async fn fetch_url<T: DeserializeOwned>(
    client: &web::Client,
    url: &str,
    route: &str,
) -> Result<Vec<T>, Failure> {
    let request = Request::get(format!("{url}{route}")).body(Full::new(Bytes::new()));
    let request = request.map_err(|source| Error::InvalidUrl(url.to_owned(), source))?;
    let answer = client.send(request).await?;
    match answer.status() {
        http::StatusCode::OK => Ok(serde_json::from_slice(answer.body())?),
        // `dev` asks for its token at every path that it doesn't know.
        http::StatusCode::NOT_FOUND | http::StatusCode::UNAUTHORIZED => Ok(Vec::new()),
        status => Err(Error::Status(url.to_owned(), status).into()),
    }
}

fn sort_answers<T, E>(
    answers: impl Iterator<Item = (String, Result<Vec<T>, E>)>,
) -> (Views<T>, Vec<E>) {
    let (mut views, mut failures) = (Views::new(), Vec::new());
    for (gateway, answer) in answers {
        match answer {
            Ok(view) => {
                views.insert(gateway, view);
            }
            Err(failure) => failures.push(failure),
        }
    }
    (views, failures)
}

/// Asks the fleet's gateways. Returns the answers, at least one, and the others' failures.
pub async fn ask_pods<T: DeserializeOwned>(
    fleet: &FleetClient,
    route: &str,
) -> Result<(Views<T>, Vec<Failure>), Error> {
    let gateways = match admin_pods::list_running(fleet, "gateway").await {
        // The API of `dev` has no Pods.
        Err(failure) if failure.cause.code() == Some(404) => Vec::new(),
        listed => listed?,
    };
    // The requests run concurrently, because each silent gateway costs a timeout of seconds.
    let answers = join_all(gateways.iter().map(|it| fetch(&fleet.client, it, route))).await;
    let (views, mut failures) = sort_answers(gateways.into_iter().map(|it| it.name).zip(answers));
    if views.is_empty() {
        let no_gateway = || Error::NoGateway(fleet.namespace().to_owned());
        return Err(failures.pop().map_or_else(no_gateway, Error::NoProxy));
    }
    Ok((views, failures.into_iter().map(Failure::from).collect()))
}

pub async fn fetch<T: DeserializeOwned>(
    client: &Client,
    gateway: &AdminPod,
    route: &str,
) -> Result<Vec<T>, ApiFailure> {
    let text = match gateway.get_via_proxy(client, route).await {
        Err(failure) if lacks_route(&failure) => return Ok(Vec::new()),
        answer => answer?,
    };
    serde_json::from_slice(&text).map_err(|error| ApiFailure {
        verb: Verb::Get,
        object: format!("{route} of {}", gateway.name),
        cause: Cause::Garbled(error.to_string()),
    })
}

/// Returns whether a 404 comes from the gateway. That of the API server, for a missing Pod, has a `reason`.
pub fn lacks_route(failure: &ApiFailure) -> bool {
    matches!(&failure.cause, Cause::Refused { code: 404, reason, .. } if reason.is_empty())
}
