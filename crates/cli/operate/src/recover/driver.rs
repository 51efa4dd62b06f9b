//! Keeps one gateway at a recovery by repeating the command's request, also while the user reads the plan.

use std::{path::Path, sync::Arc, time::Duration};

use futures::future::join_all;
use serde_json::json;
use tokio::{sync::watch, time::sleep};

use crate::{
    admin_pods::{self, AdminPod},
    fleet::FleetClient,
    gateway_views::lacks_route,
    process::{self, Client},
};
use admin::{
    journals::{self, StoreStatus},
    recovery::{ANNOUNCED_PATH, Phase, Progress, Request, Source, Step, config_map_name},
};
use base::{
    tasks::Tasks,
    time::{Clock as _, SystemClock},
};
use command::{Failure, cluster};
use ops::kube::failure::Failure as ApiFailure;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Time for which requests may fail. It is less than the 30 s after which the gateway ends the recovery.
const MAX_OUTAGE: Duration = Duration::from_secs(20);

const NO_ROUTE: &str = "it has no store";

/// The way to the gateway that recovers.
#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
pub enum Link {
    DataDir(Client),
    /// Through the API server, with announcements in the fleet's `ConfigMap`.
    Pod(FleetClient, AdminPod),
}

enum CallError {
    /// Another attempt may work.
    Passing(String),
    Lasting(String),
}

pub fn new_request(source: Source) -> Request {
    Request {
        id: uuid::Uuid::new_v4().to_string(),
        source,
        only: Vec::new(),
        ignore_placement: false,
        dead_letters: false,
        step: Step::Plan,
    }
}

impl Link {
    pub fn to_data_dir(dir: &Path) -> Result<Self, Failure> {
        Ok(Self::DataDir(Client::new(dir, None)?))
    }

    /// Chooses the gateway that has the cache, or else the first one whose stored journal is available.
    pub async fn to_fleet(fleet: FleetClient, source: &Source) -> Result<Self, Failure> {
        let mut pods = admin_pods::list_running(&fleet, "gateway").await?;
        pods.sort_by(|one, other| one.name.cmp(&other.name));
        let reads = pods
            .iter()
            .map(|it| it.get_via_proxy(&fleet.client, journals::PATH));
        let (answers, mut objections) = (join_all(reads).await, Vec::new());
        for (pod, answer) in pods.into_iter().zip(answers) {
            let status = answer.map(|body| serde_json::from_slice::<StoreStatus>(&body));
            let objection = match (status, source) {
                (Ok(Ok(status)), Source::Cache(name)) => {
                    if status.set_aside.iter().any(|it| it.name == *name) {
                        return Ok(Self::Pod(fleet, pod));
                    }
                    "it has no such cache".to_owned()
                }
                (Ok(Ok(status)), Source::External(_)) => {
                    if status.available {
                        return Ok(Self::Pod(fleet, pod));
                    }
                    let why = status.problem.as_deref().unwrap_or("it isn't open");
                    format!("its own stored journal is unavailable: {why}")
                }
                (Ok(Err(error)), _) => error.to_string(),
                (Err(failure), _) if lacks_route(&failure) => NO_ROUTE.to_owned(),
                (Err(failure), _) => format!("{failure}. {}", instead_of_proxy(&fleet, &pod)),
            };
            objections.push(format!("\n  {}: {objection}", pod.name));
        }
        let namespace = fleet.namespace();
        if objections.is_empty() {
            return Err(format!("no gateway runs in the namespace {namespace}: check --namespace and --context, or name a gateway with --data-dir").into());
        }
        let objections = objections.concat();
        Err(format!("no gateway in {namespace} can recover from {source}:{objections}").into())
    }

    async fn call(&self, request: &Request) -> Result<Progress, CallError> {
        let (fleet, pod) = match self {
            Self::Pod(fleet, pod) => (fleet, pod),
            Self::DataDir(client) => {
                return client.recovery(request).await.map_err(|error| {
                    if error.is_unknown_route() {
                        CallError::Lasting(NO_ROUTE.to_owned())
                    } else if matches!(error, process::Error::Http(_)) {
                        CallError::Passing(base::text::error_chain(&error))
                    } else {
                        CallError::Lasting(base::text::error_chain(&error))
                    }
                });
            }
        };
        let post = || async {
            let (object, uri) = pod.proxy_target(ANNOUNCED_PATH);
            cluster::create(&fleet.client, object, uri, &json!(request)).await
        };
        let mut answer = post().await;
        // The gateway hasn't found this request in the ConfigMap.
        if answer
            .as_ref()
            .is_err_and(|it| it.cause.code() == Some(409))
        {
            answer = match announce(fleet, request).await {
                Ok(()) => post().await,
                Err(failure) => Err(failure),
            };
        }
        let progress = answer.map_err(|failure| match failure.cause.code() {
            _ if lacks_route(&failure) => CallError::Lasting(NO_ROUTE.to_owned()),
            Some(403) => CallError::Lasting(format!("{failure}. {}", instead_of_proxy(fleet, pod))),
            Some(400..=408 | 410..=428) => CallError::Lasting(failure.to_string()),
            Some(_) | None => CallError::Passing(failure.to_string()),
        })?;
        serde_json::from_value(progress).map_err(|error| CallError::Lasting(error.to_string()))
    }
}

fn instead_of_proxy(fleet: &FleetClient, pod: &AdminPod) -> String {
    format!(
        "Without the API server's proxy, run the command in the Pod: kubectl -n {} exec -it {} -- zen-fabric recover",
        fleet.namespace(),
        pod.name
    )
}

/// Returns the `ConfigMap`'s name for messages, the path of its collection, and its name.
fn config_map(fleet: &FleetClient) -> (String, String, String) {
    let (namespace, name) = (fleet.namespace(), config_map_name(&fleet.names.release));
    let collection = format!("/api/v1/namespaces/{namespace}/configmaps");
    (format!("configmap {namespace}/{name}"), collection, name)
}

async fn announce(fleet: &FleetClient, request: &Request) -> Result<(), ApiFailure> {
    let ((object, collection, name), (key, digest)) = (config_map(fleet), request.announcement());
    let about = "`zen-fabric recover` shows gateways by this object that it may drive them. It can be deleted at any time.";
    let body = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": name }, "data": { "about": about, key: digest },
    });
    let uri = format!("{collection}/{name}");
    match cluster::create(&fleet.client, object.clone(), collection, &body).await {
        Err(failure) if failure.cause.code() == Some(409) => {
            cluster::merge_patch(&fleet.client, object, uri, &body)
                .await
                .map(drop)
        }
        created => created.map(drop),
    }
}

#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
pub struct Driver {
    link: Arc<Link>,
    step: watch::Sender<Step>,
    /// The gateway's last answer, or why it can't be reached any more.
    answers: watch::Receiver<Result<Progress, String>>,
    tasks: Tasks,
}

impl Driver {
    /// Asks for the plan.
    pub fn start(link: Link, mut request: Request) -> Self {
        let (link, tasks) = (Arc::new(link), Tasks::new());
        let (step, steps) = watch::channel(request.step);
        let (answered, answers) = watch::channel(Ok(Progress::default()));
        let (own_link, stop) = (Arc::clone(&link), tasks.token());
        let polling = async move {
            let mut gives_up_at = SystemClock.instant();
            loop {
                request.step = *steps.borrow();
                let answer = match own_link.call(&request).await {
                    Err(CallError::Passing(_)) if SystemClock.instant() < gives_up_at => None,
                    Err(CallError::Passing(why) | CallError::Lasting(why)) => Some(Err(why)),
                    Ok(progress) => Some(Ok(progress)),
                };
                if let Some(answer) = answer {
                    let goes_on = answer.as_ref().is_ok_and(|it| it.phase != Phase::Ended);
                    drop(answered.send_replace(answer));
                    if !goes_on {
                        return;
                    }
                    gives_up_at = SystemClock.instant() + MAX_OUTAGE;
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        tasks.spawn("recovery", async move {
            stop.run_until_cancelled(polling).await;
        });
        Self {
            link,
            step,
            answers,
            tasks,
        }
    }

    pub fn gateway(&self) -> &str {
        match &*self.link {
            Link::DataDir(_) => "the gateway",
            Link::Pod(_, pod) => &pod.name,
        }
    }

    pub fn ask_for(&self, step: Step) {
        self.step.send_replace(step);
    }

    /// Waits for the next answer. After the last one, it returns that at once.
    pub async fn next(&mut self) -> Result<Progress, Failure> {
        self.answers.changed().await.ok();
        let answer = self.answers.borrow_and_update().clone();
        answer.map_err(|why| {
            let gateway = self.gateway();
            format!(
                "cannot drive {gateway}: {why}. No event is lost, and the command can be repeated"
            )
            .into()
        })
    }

    /// Ends the recovery, and returns the last numbers once the journals are released.
    pub async fn end(mut self) -> Result<Progress, Failure> {
        self.ask_for(Step::End);
        let mut answer = self.next().await;
        while answer.as_ref().is_ok_and(|it| it.phase != Phase::Ended) {
            answer = self.next().await;
        }
        if let Link::Pod(fleet, _) = &*self.link {
            let (object, collection, name) = config_map(fleet);
            // What is left there allows nothing, since only this command knows its request.
            drop(cluster::delete(&fleet.client, object, format!("{collection}/{name}")).await);
        }
        answer
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.tasks.token().cancel();
    }
}
