//! Calls the gateways' port for teams through the API server (`pods/proxy`), with the secret of a session.

mod added;

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::join_all;
use http::{HeaderValue, Method, Request, StatusCode, header};
use kube::{Client, client::Body};
use parking_lot::Mutex;
use secrecy::ExposeSecret as _;
use tokio::time::timeout;

use crate::{
    fleet::FleetClient,
    http::{ANSWER_LIMIT, TIMEOUT},
    session::{Levels, Secret, Session},
};
use admin::sessions;
use api::names::is_subdomain;
use base::time::{Clock as _, SystemClock};
use command::{
    Failure,
    cluster::{self, text_at},
};
use ops::{
    admin_port::Problem,
    kube::{call, failure::Cause},
};
use wire::FleetNames;

/// Longest wait for a gateway's first answer. Behind a firewall, the API server would try for half a minute.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Age up to which a gateway may not know a session yet, because its watch lags.
const WATCH_LAG: Duration = Duration::from_secs(2);

/// For how long a request is repeated that a gateway refuses with 429.
const BUSY_PATIENCE: Duration = Duration::from_secs(5);

/// Pause before a refused request is repeated. A watch mostly lags by less.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Longest wait for a followed gateway's sign of life.
const PATIENCE: Duration = Duration::from_secs(2);

/// Time after which a followed gateway that hasn't answered a request is asked for a sign of life, again and again.
const PROBE_AFTER: Duration = Duration::from_millis(250);

/// Age below which a refused session isn't replaced. A gateway whose watch lags wouldn't know the next one either.
const REPLACE_AFTER: Duration = Duration::from_secs(5);

/// The ends of the routes that a follower may call and that change a journal.
const CHANGES: [&str; 4] = ["/resend", "/replay", "/retry", "/cancel"];

/// The fleet has no port for teams, or none for this user.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot find the gateways: {0}. Name another release with --fleet-namespace and ZEN_FABRIC_FLEET"
)]
pub(crate) struct NoPort(String);

/// The port for teams of one gateway.
pub struct TeamsPort {
    pub pod: String,
    pub session: Arc<Session>,
    fleet: FleetNames,
    port: u16,
    /// Why the gateway didn't answer its last check. It gets no request until it passes another.
    silence: Arc<Mutex<Option<String>>>,
    /// True for a server that asks again and again: it gives a silent gateway up soon, and replaces a refused session.
    is_followed: bool,
}

impl fmt::Debug for TeamsPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TeamsPort({})", self.pod)
    }
}

/// Opens a session in `namespace`, and returns the ports of all gateways of the fleet.
pub async fn connect(
    fleet: &FleetClient,
    namespace: &str,
    levels: Levels,
) -> Result<Vec<TeamsPort>, Failure> {
    let preparing = Session::prepare(fleet.client.clone(), namespace, levels);
    let (gateways, session) = tokio::join!(read_gateways(&fleet.client, &fleet.names), preparing);
    let ((pods, port), session) = (gateways?, Arc::new(session?));
    let probe = async |pod: String| {
        let gateway = TeamsPort {
            pod,
            session: Arc::clone(&session),
            fleet: fleet.names.clone(),
            port,
            silence: Arc::default(),
            is_followed: false,
        };
        gateway.check().await;
        gateway
    };
    // All are asked at once, so that silent gateways cost the time limit only once.
    let (secret, ports) = tokio::join!(session.secret(), join_all(pods.into_iter().map(probe)));
    secret?;
    Ok(ports)
}

/// Returns the ports of what [`read_gateways`] has found, for one lookup of a follower.
pub(crate) fn followed(
    (pods, port): (Vec<String>, u16),
    fleet: &FleetNames,
    session: &Arc<Session>,
) -> impl Iterator<Item = TeamsPort> {
    pods.into_iter().map(move |pod| TeamsPort {
        pod,
        session: Arc::clone(session),
        fleet: fleet.clone(),
        port,
        silence: Arc::default(),
        is_followed: true,
    })
}

/// Returns the names of the gateways' Pods, which teams may not list, and the number of their port.
pub(crate) async fn read_gateways(
    client: &Client,
    fleet: &FleetNames,
) -> Result<(Vec<String>, u16), Failure> {
    let (namespace, name) = (&fleet.namespace, format!("{}-gateways", fleet.release));
    let object = format!("ConfigMap {namespace}/{name}");
    let uri = format!("/api/v1/namespaces/{namespace}/configmaps/{name}");
    let config_map = match cluster::get(client, object.clone(), uri).await {
        Err(failure) if matches!(failure.cause.code(), Some(403 | 404)) => {
            let why = if failure.cause.code() == Some(403) {
                format!(
                    "you may not get the {object}. The chart needs teams.enabled, and you or your group in teams.subjects"
                )
            } else {
                format!("there is no {object}. The chart needs teams.enabled")
            };
            return Err(NoPort(why).into());
        }
        result => result?,
    };
    let names_at = |pointer| -> Vec<String> {
        let names = text_at(&config_map, pointer).split_terminator(',');
        names.map(|pod| pod.trim().to_owned()).collect()
    };
    let (mut pods, further_pods) = (names_at("/data/pods"), names_at("/data/furtherPods"));
    let are_valid = !pods.is_empty()
        && pods
            .iter()
            .chain(&further_pods)
            .all(|pod| is_subdomain(pod));
    match text_at(&config_map, "/data/port").parse() {
        Ok(port) if are_valid => {
            pods.extend(added::find(client, namespace, further_pods, port).await?);
            Ok((pods, port))
        }
        Ok(_) | Err(_) => Err(format!(
            "cannot find the gateways: the {object} must have `pods`, their names with commas between them, and `port`"
        )
        .into()),
    }
}

impl TeamsPort {
    /// Returns the same port with the session of another namespace.
    #[must_use]
    pub fn with_session(&self, session: Arc<Session>) -> Self {
        Self {
            pod: self.pod.clone(),
            session,
            fleet: self.fleet.clone(),
            port: self.port,
            silence: Arc::clone(&self.silence),
            is_followed: self.is_followed,
        }
    }

    /// Finds out whether the gateway answers.
    pub async fn check(&self) {
        let answer = self.probe(PROBE_TIMEOUT).await;
        *self.silence.lock() = answer.err();
    }

    /// Asks for a sign of life. That the gateway refuses the request is proof enough.
    async fn probe(&self, limit: Duration) -> Result<(), String> {
        let probing = timeout(limit, self.send(&Method::GET, "/v1", "", None));
        let answer = probing.await.unwrap_or_else(|_elapsed| {
            Err(format!(
                "it doesn't answer within {limit:?}. If its Pod runs, a firewall, a NetworkPolicy or a service mesh may keep the API server from its port {}: see the chart's teams.port and networkPolicy.apiServerPeers",
                self.port
            ))
        });
        answer.map(drop)
    }

    /// Waits until the gateway gives no sign of life, and returns why. One that works on a long search gives them.
    async fn until_silent(&self) -> String {
        let mut pause = PROBE_AFTER;
        loop {
            tokio::time::sleep(pause).await;
            if let Err(why) = self.probe(PATIENCE).await {
                return self.silence.lock().insert(why).clone();
            }
            pause = PATIENCE;
        }
    }

    /// Returns whether the API server says that the gateway's Pod doesn't exist.
    pub async fn has_no_pod(&self) -> bool {
        let (client, namespace) = (&self.session.client, &self.fleet.namespace);
        let limit = if self.is_followed {
            PROBE_AFTER
        } else {
            PROBE_TIMEOUT
        };
        let exists = timeout(
            limit,
            added::exists(client, namespace, &self.pod, self.port),
        );
        exists.await == Ok(Ok(false))
    }

    /// Returns the names that the gateways of this one's fleet have now.
    pub async fn read_pod_names(&self) -> Result<Vec<String>, Failure> {
        Ok(read_gateways(&self.session.client, &self.fleet).await?.0)
    }

    /// Sends a request, and returns the gateway's answer, or why there is none. The request is
    /// repeated only after a refusal, which proves that nothing was done.
    pub async fn exchange(
        &self,
        method: &Method,
        path: &str,
        json: &str,
    ) -> Result<(StatusCode, Bytes), String> {
        let silence = self.silence.lock().clone();
        if let Some(why) = silence {
            return Err(why);
        }
        let route = path.split('?').next().unwrap_or_default();
        let is_change = CHANGES.iter().any(|it| route.ends_with(it));
        // A change is worth waiting for, since only its answer says what was done.
        let gives_up_early = self.is_followed && !is_change;
        let mut may_replace_session = self.is_followed;
        let sends_events = route.ends_with("/resend") || route.ends_with("/replay");
        let gives_up_at = SystemClock.instant() + BUSY_PATIENCE;
        loop {
            let secret = self.session.secret().await;
            let secret = secret.map_err(|error| Failure::from(error).in_one_line())?;
            let is_new = secret.age() < WATCH_LAG;
            let sending = timeout(TIMEOUT, self.send(method, path, json, Some(&secret)));
            let answer = tokio::select! {
                biased;
                answer = sending => answer,
                why = Box::pin(self.until_silent()), if gives_up_early => return Err(why),
            };
            let answer =
                answer.unwrap_or_else(|_| Err(format!("it doesn't answer within {TIMEOUT:?}")));
            let (status, body) = match answer {
                Err(why) if sends_events => {
                    return Err(format!(
                        "{why}. It may have queued events all the same: look before you repeat this"
                    ));
                }
                answer => answer?,
            };
            let is_stale = status == StatusCode::UNAUTHORIZED && secret.age() >= REPLACE_AFTER;
            if is_stale && std::mem::take(&mut may_replace_session) {
                self.session.discard(&secret).await;
                continue;
            }
            let is_early = status == StatusCode::UNAUTHORIZED && is_new;
            let is_busy =
                status == StatusCode::TOO_MANY_REQUESTS && SystemClock.instant() < gives_up_at;
            if !is_early && !is_busy {
                return Ok((status, body));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Sends one request. An error of the API server itself is no answer of the gateway.
    async fn send(
        &self,
        method: &Method,
        path: &str,
        json: &str,
        secret: Option<&Secret>,
    ) -> Result<(StatusCode, Bytes), String> {
        let (namespace, pod, port) = (&self.fleet.namespace, &self.pod, self.port);
        let proxy = format!("/api/v1/namespaces/{namespace}/pods/https:{pod}:{port}/proxy");
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{proxy}{path}"))
            .header(header::CONTENT_TYPE, call::JSON);
        if let Some(Ok(mut value)) = secret.map(|it| HeaderValue::from_str(it.text.expose_secret()))
        {
            value.set_sensitive(true);
            request = request.header(sessions::HEADER, value);
        }
        let request = request.body(Body::from(json.as_bytes().to_vec()));
        let request =
            request.map_err(|error| format!("cannot build a request to {path}: {error}"))?;
        let answer = self.session.client.send(request).await;
        let answer = answer.map_err(|error| Failure::from(error).in_one_line())?;
        let status = answer.status();
        let body = call::read_within(answer.into_body(), ANSWER_LIMIT).await;
        let body = body.map_err(|cause| cause.to_string())?;
        let body = body.ok_or_else(|| format!("its answer has more than {ANSWER_LIMIT} bytes"))?;
        if status.is_success() || serde_json::from_slice::<Problem>(&body).is_ok() {
            return Ok((status, body));
        }
        if status == StatusCode::FORBIDDEN {
            let user = &self.session.spec.user;
            return Err(format!(
                "{user} may not use pods/proxy for its port: the chart needs you or your group in teams.subjects"
            ));
        }
        let cause = Cause::from_answer(status.as_u16(), None, &body);
        if status == StatusCode::UNAUTHORIZED {
            return Err(format!("your login to the cluster was refused: {cause}"));
        }
        Err(format!(
            "the API server doesn't reach it, so it may not be running: {cause}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::VecDeque, sync::Mutex};

    use http::Response;
    use serde_json::json;

    use super::*;
    use api::session::Level;

    /// Sends a resend to a gateway that gives these statuses in turn; for 502 the API server has lost its answer.
    /// Returns the outcome, and how many of them were used.
    async fn resend(statuses: &[u16]) -> (Result<StatusCode, String>, usize) {
        let left = Arc::new(Mutex::new(VecDeque::from(statuses.to_vec())));
        let script = Arc::clone(&left);
        let server = tower::service_fn(move |request: Request<Body>| {
            let is_for_gateway = request.headers().contains_key(sessions::HEADER);
            let status = is_for_gateway.then(|| script.lock().unwrap().pop_front().unwrap());
            let body = match status {
                None => json!({ "status": { "allowed": true } }),
                Some(502) => json!({ "status": "Failure", "message": "EOF" }),
                Some(status) => json!({ "status": status, "detail": "why" }),
            };
            let response = Response::builder().status(status.unwrap_or(200));
            std::future::ready(response.body(Body::from(body.to_string().into_bytes())))
        });
        let client = Client::new(server, "default");
        let session = Session::prepare(client, "shop", Levels::exactly(Level::Resend));
        let port = TeamsPort {
            pod: "gateway-0".to_owned(),
            session: Arc::new(session.await.unwrap()),
            fleet: FleetNames {
                namespace: "zen-system".into(),
                release: "zen-fabric".into(),
                owned: false,
            },
            port: 8087,
            silence: Default::default(),
            is_followed: false,
        };
        let answer = port.exchange(&Method::POST, "/resend", "{}").await;
        let used = statuses.len() - left.lock().unwrap().len();
        (answer.map(|(status, _)| status), used)
    }

    #[tokio::test]
    async fn a_request_is_repeated_only_if_it_was_refused() {
        assert_eq!(resend(&[401, 429, 200]).await, (Ok(StatusCode::OK), 3));
        let timed_out = Ok(StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(resend(&[503, 200]).await, (timed_out, 1));
        let (lost, used) = resend(&[502, 200]).await;
        assert!(used == 1 && lost.unwrap_err().contains("may have queued"));
    }
}
