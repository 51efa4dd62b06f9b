//! Simulates an API server with Pods and their logs, including log rotation. The embedded API has neither.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    sync::{Arc, Mutex},
    time::Duration,
};

use base::Millis;
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use http::{Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt as _, Full, StreamBody, combinators::UnsyncBoxBody};
use jiff::Timestamp;
use kube::{Client, client::Body};
use serde_json::{Value, json};
use tokio::{
    sync::mpsc::{UnboundedSender, unbounded_channel},
    time::sleep,
};

/// Body of the simulated API server's answer: complete, or a stream of lines.
type Content = UnsyncBoxBody<Bytes, tower::BoxError>;

/// Interval at which a streamed answer of the simulated API server looks for new content, in simulated time.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Time after which the simulated API server ends a watch.
const WATCH: Duration = Duration::from_secs(55);

#[derive(Clone, Debug, Default)]
pub(super) struct Pods(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    version: u64,
    pods: BTreeMap<String, Pod>,
    denied: bool,
}

#[derive(Debug, Default)]
struct Pod {
    version: u64,
    is_running: bool,
    /// Log lines of the simulated Pod with their times: one list for each start of its container.
    starts: Vec<Vec<(Timestamp, String)>>,
    /// Number of lines at the beginning of the container's current log that log rotation has removed.
    rotated: usize,
}

impl Pod {
    fn object(&self, name: &str) -> Value {
        let ended = json!({ "terminated": { "exitCode": 1 } });
        let (running, none) = (json!({ "running": {} }), json!({}));
        let state = if self.is_running { &running } else { &ended };
        let last = if self.starts.len() > 1 { &ended } else { &none };
        json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {
                "name": name, "namespace": "team", "uid": format!("uid-of-{name}"),
                "resourceVersion": self.version.to_string(),
            },
            "status": { "containerStatuses": [{
                "name": "main", "restartCount": self.starts.len() - 1, "state": state, "lastState": last,
            }] },
        })
    }
}

fn answer<B>(status: u16, body: B) -> Response<Content>
where
    B: http_body::Body<Data = Bytes, Error: Into<tower::BoxError>> + Send + 'static,
{
    let body = body.map_err(Into::into).boxed_unsync();
    Response::builder().status(status).body(body).unwrap()
}

/// Returns an HTTP answer whose body is sent line by line. The function `produce` gets the sender for these lines.
fn streamed<F>(produce: impl FnOnce(UnboundedSender<String>) -> F) -> Response<Content>
where
    F: Future<Output = ()> + Send + 'static,
{
    let (sender, mut lines) = unbounded_channel();
    tokio::spawn(produce(sender));
    let lines = stream::poll_fn(move |context| lines.poll_recv(context));
    let frames = lines.map(|line: String| Ok::<_, Infallible>(Frame::data(Bytes::from(line))));
    answer(200, StreamBody::new(frames))
}

fn parameter<'a>(query: &'a str, prefix: &str) -> Option<&'a str> {
    query.split('&').find_map(|pair| pair.strip_prefix(prefix))
}

fn refusal(code: u16) -> Response<Content> {
    let status = json!({ "kind": "Status", "status": "Failure", "code": code });
    answer(code, Full::from(status.to_string()))
}

impl Pods {
    fn change(&self, name: &str, change: impl FnOnce(&mut Pod)) {
        let mut state = self.0.lock().unwrap();
        state.version += 1;
        let version = state.version;
        let pod = state.pods.entry(name.to_owned()).or_default();
        pod.version = version;
        change(pod);
    }

    /// Starts the simulated Pod's container, or restarts it.
    pub(super) fn start(&self, name: &str) {
        self.change(name, |pod| {
            pod.starts.push(Vec::new());
            (pod.is_running, pod.rotated) = (true, 0);
        });
    }

    pub(super) fn end(&self, name: &str) {
        self.change(name, |pod| pod.is_running = false);
    }

    pub(super) fn log(&self, name: &str, at: Millis, text: &str) {
        let mut state = self.0.lock().unwrap();
        let lines = state.pods.get_mut(name).unwrap().starts.last_mut().unwrap();
        let time = Timestamp::from_millisecond(at.0).unwrap();
        lines.push((time, text.to_owned()));
    }

    /// Rotates a Pod's log: the lines that it has so far are no longer returned.
    pub(super) fn rotate(&self, name: &str) {
        let mut state = self.0.lock().unwrap();
        let pod = state.pods.get_mut(name).unwrap();
        pod.rotated = pod.starts.last().unwrap().len();
    }

    pub(super) fn deny(&self, denied: bool) {
        self.0.lock().unwrap().denied = denied;
    }

    /// Returns a Kubernetes client for these simulated Pods and their logs. It passes all other requests to `api`.
    pub(super) fn client(&self, api: Client) -> Client {
        let pods = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let (pods, api) = (pods.clone(), api.clone());
            async move {
                let path = request.uri().path().to_owned();
                let query = request.uri().query().unwrap_or_default().to_owned();
                match path.strip_prefix("/api/v1/namespaces/team/pods") {
                    Some("") if query.contains("watch=true") => {
                        Ok::<_, kube::Error>(pods.watch(&query))
                    }
                    Some("") => Ok(pods.list()),
                    Some(log) => {
                        let name = log.trim_matches('/').split('/').next().unwrap();
                        Ok(pods.read_log(name, &query).await)
                    }
                    None => {
                        let answer = api.send(request).await?;
                        Ok(answer.map(|body| body.map_err(Into::into).boxed_unsync()))
                    }
                }
            }
        });
        Client::new(service, "default")
    }

    fn list(&self) -> Response<Content> {
        let state = self.0.lock().unwrap();
        let pods = state.pods.iter();
        let items: Vec<Value> = pods.map(|(name, pod)| pod.object(name)).collect();
        let metadata = json!({ "resourceVersion": (state.version + 1).to_string() });
        let list =
            json!({ "apiVersion": "v1", "kind": "PodList", "metadata": metadata, "items": items });
        answer(200, Full::from(list.to_string()))
    }

    /// Returns the changes after a resource version as lines of a watch, and the newest version.
    fn changes_since(&self, version: u64) -> (Vec<String>, u64) {
        let state = self.0.lock().unwrap();
        let new = state.pods.iter().filter(|(_, pod)| pod.version > version);
        let new = new.map(|(name, pod)| {
            json!({ "type": "MODIFIED", "object": pod.object(name) }).to_string() + "\n"
        });
        (new.collect(), state.version.max(version))
    }

    fn watch(&self, query: &str) -> Response<Content> {
        let pods = self.clone();
        let from = parameter(query, "resourceVersion=");
        // A list says one more than its newest object has, so that nothing is shown twice.
        let mut version: u64 = from.unwrap().parse::<u64>().unwrap() - 1;
        streamed(async move |lines| {
            for _ in 0..WATCH.as_millis() / POLL_INTERVAL.as_millis() {
                let (new, newest) = pods.changes_since(version);
                version = newest;
                for line in new {
                    lines.send(line).ok();
                }
                sleep(POLL_INTERVAL).await;
            }
        })
    }

    /// Returns the lines of the container's run number `start` from `at` on, and whether that run has ended.
    fn log_lines(&self, name: &str, start: usize, at: usize) -> (Vec<(Timestamp, String)>, bool) {
        let state = self.0.lock().unwrap();
        let pod = &state.pods[name];
        let is_over = start + 1 < pod.starts.len() || !pod.is_running;
        let lines = pod.starts[start].get(at..).unwrap_or_default();
        (lines.to_vec(), is_over)
    }

    async fn read_log(&self, name: &str, query: &str) -> Response<Content> {
        let (start, mut at) = {
            let state = self.0.lock().unwrap();
            if state.denied {
                return refusal(403);
            }
            let Some(pod) = state.pods.get(name) else {
                return refusal(404);
            };
            if query.contains("previous=true") {
                (pod.starts.len() - 2, 0)
            } else {
                (pod.starts.len() - 1, pod.rotated)
            }
        };
        let since = parameter(query, "sinceTime=");
        let since = since.map(|time| time.replace("%3A", ":").parse::<Timestamp>().unwrap());
        let since = since.unwrap_or(Timestamp::MAX);
        let follow = query.contains("follow=true");
        // Servers answer with the first line.
        loop {
            let (lines, is_over) = self.log_lines(name, start, at);
            if !follow || is_over || lines.iter().any(|(time, _)| *time >= since) {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        let (pods, name) = (self.clone(), name.to_owned());
        streamed(async move |sender| {
            while !sender.is_closed() {
                let (lines, is_over) = pods.log_lines(&name, start, at);
                at += lines.len();
                for (time, text) in lines.into_iter().filter(|(time, _)| *time >= since) {
                    sender.send(format!("{time} {text}\n")).ok();
                }
                if !follow || is_over {
                    break;
                }
                sleep(POLL_INTERVAL).await;
            }
        })
    }
}
