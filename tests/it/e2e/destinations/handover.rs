//! Tests that planned stops, moves of buckets and changes of a spec repeat no notification.
//!
//! A gateway recognises repeats, so these tests replace it too, or look at the status from which a loop resumes.

use std::{sync::Arc, time::Duration};

use axum::Router;
use futures::{StreamExt as _, TryStreamExt as _};
use http::Uri;
use kube::api::{WatchEvent, WatchParams};
use rustix::process::Signal;
use testbed::server::Server;
use tokio::{sync::watch, time::sleep};

use super::*;
use crate::{
    command::zen_fabric,
    common::{api::Cluster, soon},
    e2e::process::{Installation, Process, reserved_port, send_signal},
};

const NAMESPACE: &str = "team-a";

struct Fleet {
    cluster: Cluster,
    installation: Installation,
    journal_ports: [u16; 2],
    receiver: Server,
    /// The path and the body of each request, from the moment at which it arrives.
    requests: Arc<watch::Sender<Vec<(String, String)>>>,
    /// The receiver answers so many requests, and keeps later ones waiting.
    answers: watch::Sender<usize>,
}

/// Returns the text by which every kind of message names an Observation.
fn mark(number: usize) -> String {
    format!("mark{number}x")
}

fn terminate(process: &Process) {
    send_signal(process.pid(), Signal::TERM).unwrap();
}

async fn until_stopped(mut process: Process) {
    assert!(process.ended().await.success());
    assert!(!process.output().contains("sent again"));
}

async fn stop(process: Process) {
    terminate(&process);
    until_stopped(process).await;
}

impl Fleet {
    async fn new() -> Self {
        let requests = Arc::new(watch::Sender::new(Vec::new()));
        let (answers, allowed) = watch::channel(usize::MAX);
        let arrived = Arc::clone(&requests);
        let receive = async move |uri: Uri, body: String| {
            let (mut allowed, mut number) = (allowed.clone(), 0);
            arrived.send_modify(|all| {
                all.push((uri.path()[1..].to_owned(), body));
                number = all.len();
            });
            drop(allowed.wait_for(|count| *count >= number).await);
            "ok"
        };
        let receiver = Server::start(Router::new().fallback(receive), None).unwrap();
        let cluster = Cluster::new().await;
        let host = receiver.address().to_string();
        let listed = json!({ "metadata": { "annotations": { "zen.io/deliver-to": host } } });
        let namespaces: Api<Namespace> = Api::all(cluster.client.clone());
        namespaces.merge_patch(NAMESPACE, listed).await;
        Self {
            installation: Installation::new(&cluster.kubeconfig).await,
            cluster,
            journal_ports: [reserved_port(), reserved_port()],
            receiver,
            requests,
            answers,
        }
    }

    async fn gateway(&self, number: usize) -> Process {
        let data = self.installation.data(&format!("gateway-{number}"));
        let port = self.journal_ports[number];
        let flags =
            format!("--gateway-port=0 --journal-port={port} --receiver-networks=127.0.0.1/32");
        let mut gateway = self.installation.start_in("gateway", &data, &flags, &[]);
        let _: Value = gateway.ready().await;
        gateway
    }

    async fn core(&self, number: usize) -> Process {
        let pod = format!("core-{number}");
        let [ca, pki, data] =
            ["ca", &format!("{pod}-pki"), &pod].map(|it| self.installation.data(it));
        let (ca, pki) = (ca.display(), pki.display());
        let certify = format!("certify peer --ca {ca} --out {pki} --role core --pod-name={pod}");
        zen_fabric(&certify).await.ok();
        let ([first, second], kubeconfig) = (self.journal_ports, &self.cluster.kubeconfig);
        let flags = format!(
            "--kubeconfig={kubeconfig} --pod-name={pod} --pod-uid=uid-{number} --peer-port=0 \
             --peer-ca={pki}/ca.crt --peer-cert={pki}/tls.crt --peer-key={pki}/tls.key \
             --gateways=127.0.0.1:{first},127.0.0.1:{second}"
        );
        let mut core = Process::run("core", &data, |it| it.args(flags.split_whitespace()));
        let _: Value = core.ready().await;
        core
    }

    fn destinations(&self) -> Api<Destination> {
        self.cluster.api(NAMESPACE)
    }

    /// Creates a Destination that posts to the path `name`, and waits until a gateway has read it.
    async fn create(&self, name: &str, kind: &str) {
        let url = format!("{}/{name}", self.receiver.url());
        let secret = json!({ "metadata": { "name": name }, "stringData": { "value": url } });
        let secrets = self.cluster.api::<Secret>(NAMESPACE);
        secrets.create_from(secret).await;
        let mut spec = json!({ "every": "1s", kind: { "secretRef": { "name": name } } });
        if kind == "pagerDuty" {
            spec[kind]["url"] = json!(url);
        }
        let object = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
            "metadata": { "name": name }, "spec": spec,
        });
        self.destinations().create_from(object).await;
        self.until_status(name, |status| status.to.is_some()).await;
    }

    /// Creates a Destination of each kind, and returns their names.
    async fn create_all_kinds(&self) -> [String; 4] {
        for kind in KINDS {
            self.create(&kind.to_lowercase(), kind).await;
        }
        KINDS.map(str::to_lowercase)
    }

    async fn until_status(
        &self,
        name: &str,
        matches: impl Fn(&DestinationStatus) -> bool,
    ) -> DestinationStatus {
        found(&format!("{name} has another status"), async || {
            let status = self.destinations().get(name).await.unwrap().status;
            status.filter(&matches)
        })
        .await
    }

    async fn observe(&self, numbers: impl IntoIterator<Item = usize>) {
        for number in numbers {
            let mut object = observation(&format!("number-{number:02}"), "high", "");
            object["spec"]["eventType"] = json!(mark(number));
            let observations = self.cluster.api::<Observation>(NAMESPACE);
            observations.create_from(object).await;
        }
    }

    /// Returns how many requests of a Destination have had this Observation.
    fn arrivals(&self, name: &str, number: usize) -> usize {
        let (requests, mark) = (self.requests.borrow(), mark(number));
        let has_it = |(path, body): &&(String, String)| path == name && body.contains(&mark);
        requests.iter().filter(has_it).count()
    }

    async fn until_arrived(&self, names: &[String], number: usize) {
        until(&format!("all have {}", mark(number)), || {
            names.iter().all(|name| self.arrivals(name, number) > 0)
        })
        .await;
    }

    /// Sends the Observation `last`, behind which no repeat can come, and checks how often each earlier one came.
    async fn assert_arrivals(&self, names: &[String], last: usize, times: usize) {
        self.observe([last]).await;
        self.until_arrived(names, last).await;
        for name in names {
            let arrivals: Vec<_> = (0..last).map(|it| self.arrivals(name, it)).collect();
            assert_eq!(arrivals, vec![times; last], "{name}");
        }
    }

    /// Stops a core while the receiver keeps requests waiting, and then lets it answer.
    async fn stop_during_requests(&self, core: Process) {
        terminate(&core);
        // Long enough for a core that doesn't wait to let go, and far shorter than the wait of one that does.
        sleep(Duration::from_millis(700)).await;
        self.answers.send_replace(usize::MAX);
        until_stopped(core).await;
    }
}

#[tokio::test]
async fn a_stopping_core_records_what_all_kinds_have_in_flight() {
    let fleet = Fleet::new().await;
    let (gateway, core) = tokio::join!(fleet.gateway(0), fleet.core(0));
    let names = fleet.create_all_kinds().await;
    fleet.answers.send_replace(0);
    fleet.observe([0]).await;
    fleet.until_arrived(&names, 0).await;
    fleet.stop_during_requests(core).await;
    for name in &names {
        let status = fleet.until_status(name, |_| true).await;
        // Without a gateway in the status, the next owner waits for none. Teams needs its gap after a message.
        let must_wait = status.source.unwrap().log.is_some();
        assert_eq!((status.sent, must_wait), (1, name == "teams"), "{name}");
    }
    let _next = tokio::join!(stop(gateway), fleet.gateway(1), fleet.core(1));
    fleet.assert_arrivals(&names, 1, 1).await;
}

#[tokio::test]
async fn a_stopping_gateway_answers_what_all_kinds_have_in_flight() {
    let fleet = Fleet::new().await;
    let (gateway, _core) = tokio::join!(fleet.gateway(0), fleet.core(0));
    let names = fleet.create_all_kinds().await;
    let _next = fleet.gateway(1).await;
    fleet.answers.send_replace(0);
    fleet.observe([0]).await;
    fleet.until_arrived(&names, 0).await;
    terminate(&gateway);
    // An idle gateway is gone by then.
    sleep(Duration::from_secs(3)).await;
    fleet.answers.send_replace(usize::MAX);
    until_stopped(gateway).await;
    fleet.assert_arrivals(&names, 1, 1).await;
}

#[tokio::test]
async fn a_moving_destinations_last_status_comes_before_the_next_owners_first() {
    for _ in 0..5 {
        if is_planned_handover_clean().await {
            return;
        }
    }
    panic!("the machine is so busy that one core always declares the other dead");
}

/// Returns false if the handover wasn't a planned one, since a core has starved.
async fn is_planned_handover_clean() -> bool {
    let fleet = Fleet::new().await;
    let (gateway, mut old_core) = tokio::join!(fleet.gateway(0), fleet.core(0));
    let names: Vec<_> = (0..12).map(|number| format!("hook-{number}")).collect();
    futures::future::join_all(names.iter().map(|name| fleet.create(name, "webhook"))).await;
    let (destinations, params) = (fleet.destinations(), WatchParams::default());
    let changes = destinations.watch(&params, "0").await.unwrap();
    fleet.observe(0..3).await;
    fleet.until_arrived(&names, 2).await;
    // Some move for balance, and the others when the old core stops.
    let new_core = fleet.core(1).await;
    new_core.line_with("buckets claimed").await;
    terminate(&old_core);
    assert!(old_core.ended().await.success());
    if [&old_core, &new_core]
        .iter()
        .any(|it| it.output().contains("declared dead"))
    {
        return false;
    }
    assert!(!old_core.output().contains("sent again"));

    let (mut changes, mut handed_over, mut taken) = (changes.boxed(), Vec::new(), Vec::new());
    while !names.iter().all(|name| taken.contains(name)) {
        let change = soon("the new core writes all", changes.try_next()).await;
        let Some(WatchEvent::Modified(destination)) = change.unwrap() else {
            continue;
        };
        let (name, status) = (destination.name_any(), destination.status.unwrap());
        if status.owner.unwrap().holder.starts_with("core-1") {
            assert!(handed_over.contains(&name) && status.sent == 3, "{name}");
            taken.push(name);
        } else if status.source.unwrap().log.is_none() && status.sent == 3 {
            handed_over.push(name);
        }
    }
    let _next = tokio::join!(stop(gateway), fleet.gateway(1));
    fleet.assert_arrivals(&names, 3, 1).await;
    true
}

#[tokio::test]
async fn a_handover_within_a_resend_sends_nothing_a_third_time() {
    let fleet = Fleet::new().await;
    let (gateway, core) = tokio::join!(fleet.gateway(0), fleet.core(0));
    let (names, count) = (["hook".to_owned()], 30);
    fleet.create("hook", "webhook").await;
    fleet.observe(0..count).await;
    fleet.until_arrived(&names, count - 1).await;
    fleet.answers.send_replace(count + 4);
    let patch = json!({ "spec": { "webhook": { "resendSince": "2020-01-01T00:00:00Z" } } });
    fleet.destinations().merge_patch("hook", patch).await;
    until("the list's first page is partly sent", || {
        fleet.requests.borrow().len() == count + 5
    })
    .await;
    fleet.stop_during_requests(core).await;
    let _next = tokio::join!(stop(gateway), fleet.gateway(1), fleet.core(1));
    until("the resend ends", || fleet.arrivals("hook", count - 1) > 1).await;
    fleet.assert_arrivals(&names, count, 2).await;
}

#[tokio::test]
async fn after_a_handover_a_later_write_repeats_no_change_and_an_older_change_is_not_lost() {
    let fleet = Fleet::new().await;
    let (gateway, core) = tokio::join!(fleet.gateway(0), fleet.core(0));
    let names = ["hook".to_owned()];
    fleet.create("hook", "webhook").await;
    fleet.observe(0..2).await;
    let observations = fleet.cluster.api::<Observation>(NAMESPACE);
    let created_at = observations
        .get("number-01")
        .await
        .unwrap()
        .creation_timestamp();
    let fix = async |name: &str, microseconds: u32| {
        let at = created_at.as_ref().unwrap().0;
        let lifecycle = json!({
            "id": name, "state": "Fixed", "openedAt": at, "endedAt": at,
            "changedAt": at.to_string().replace('Z', &format!(".{microseconds:06}Z")),
        });
        let patch = json!({ "spec": { "lifecycle": lifecycle } });
        observations.merge_patch(name, patch).await;
    };
    fix("number-00", 900_000).await;
    until("the fix arrives", || fleet.arrivals("hook", 0) == 2).await;
    stop(core).await;
    let _next = tokio::join!(stop(gateway), fleet.gateway(1), fleet.core(1));
    let processed = json!({ "processed": true });
    observations.merge_status("number-00", processed).await;
    fix("number-01", 100_000).await;
    fleet.assert_arrivals(&names, 2, 2).await;
}

#[tokio::test]
async fn a_new_generation_begins_where_the_last_one_has_ended() {
    let fleet = Fleet::new().await;
    let (gateway, _core) = tokio::join!(fleet.gateway(0), fleet.core(0));
    let names = ["hook".to_owned()];
    fleet.create("hook", "webhook").await;
    fleet.answers.send_replace(2);
    fleet.observe(0..4).await;
    fleet.until_arrived(&names, 2).await;
    let enabled = |is_enabled| json!({ "spec": { "enabled": is_enabled } });
    let destinations = fleet.destinations();
    destinations.merge_patch("hook", enabled(false)).await;
    sleep(Duration::from_millis(700)).await;
    fleet.answers.send_replace(usize::MAX);
    let is_suspended = |status: &DestinationStatus| status.observed_generation == Some(2);
    let sent = fleet.until_status("hook", is_suspended).await.sent;
    assert_eq!(sent, fleet.requests.borrow().len() as i64);
    let _next = tokio::join!(stop(gateway), fleet.gateway(1));
    destinations.merge_patch("hook", enabled(true)).await;
    fleet.assert_arrivals(&names, 4, 1).await;
}
