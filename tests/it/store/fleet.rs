//! Runs gateways with a store and a core as processes of their own, on the embedded API.

use std::{fmt::Debug, fs, path::PathBuf, sync::Arc, time::Duration};

use api::Ingestor;
use cluster::store::{ENVIRONMENT, Link, Store};
use k8s_openapi::NamespaceResourceScope;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use rustix::process::Signal;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{
    service::{NAMESPACE, ORDERED, Service, offer},
    shared_store,
};
use crate::{
    command::{Output, zen_fabric},
    common::{api::Cluster, eventually, found, web::Answer},
    e2e::process::{Installation, Process, reserved_port, send_signal},
};

/// Without it, a store that stalls on a busy machine sends events to local journals, and may keep a copy too.
pub(super) const REQUIRE: &str = "--store-mode=require";

/// Like [`offer`], but repeats a request that gets 503, as [`REQUIRE`] asks of a sender while the store stalls.
pub(super) async fn offer_until_stored(url: &str, ingestor: &str, number: u64) -> Answer {
    let attempt = async || Some(offer(url, ingestor, number).await).filter(|it| it.status != 503);
    found("the store takes the event", attempt).await
}

pub(super) struct Fleet {
    pub(super) gateways: Vec<Gateway>,
    core: Process,
    pub(super) service: Service,
    pub(super) cluster: Cluster,
    pub(super) installation: Installation,
    pub(super) store: Arc<Store>,
    pub(super) prefix: &'static str,
    /// The number of the last event.
    pub(super) sent: u64,
}

/// What a gateway keeps over its restarts, and its process while it has one.
pub(super) struct Gateway {
    /// Also the name of its stored journal.
    pub(super) name: String,
    pub(super) link: Link,
    pub(super) data: PathBuf,
    process: Option<Process>,
    url: String,
    /// The port on which the core looks for it.
    journal_port: u16,
    /// True if it has run without [`REQUIRE`] on its present disk.
    may_store_locally: bool,
    /// True if the fleet has got ordered events since then, which never move from a local journal into the store.
    may_keep_ordered_events: bool,
}

fn core_flags(pod: &str, gateways: &[Gateway]) -> String {
    let address = |it: &Gateway| format!("127.0.0.1:{}", it.journal_port);
    let addresses = gateways.iter().map(address).collect::<Vec<_>>().join(",");
    format!("--pod-name={pod} --pod-uid={pod} --peer-port=0 --gateways={addresses}")
}

impl Fleet {
    /// Starts so many gateways with these further flags, and waits until all are ready.
    pub(super) async fn start(prefix: &'static str, gateways: usize, flags: &str) -> Self {
        let mut fleet = Self::without_gateways(prefix, gateways).await;
        fleet
            .start_gateways(&Vec::from_iter(0..gateways), flags)
            .await;
        fleet
    }

    /// Starts the API, the service and the core, but no gateway.
    pub(super) async fn without_gateways(prefix: &'static str, count: usize) -> Self {
        let (store, cluster) = (shared_store().await, Cluster::new().await);
        let installation = Installation::new(&cluster.kubeconfig).await;
        let mut gateways = Vec::new();
        for number in 0..count {
            let name = format!("gateway-{number}");
            gateways.push(Gateway {
                data: installation.data(&name),
                name,
                link: store.link().await.unwrap(),
                process: None,
                url: String::new(),
                journal_port: reserved_port(),
                may_store_locally: false,
                may_keep_ordered_events: false,
            });
        }
        Self {
            core: installation.start("core", &core_flags("core-0", &gateways), &[]),
            gateways,
            service: Service::start(&cluster.client).await,
            cluster,
            installation,
            store,
            prefix,
            sent: 0,
        }
    }

    /// Starts another core, and then stops the present one by SIGTERM, as a Deployment does.
    pub(super) async fn replace_core(&mut self) {
        let pod = format!("core-after-{}", self.core.pid());
        let [ca, pki] = ["ca", &format!("{pod}-pki")].map(|it| self.installation.data(it));
        let (ca, pki) = (ca.display(), pki.display());
        let certify = format!("certify peer --ca {ca} --out {pki} --role core --pod-name {pod}");
        zen_fabric(&certify).await.ok();
        let flags = format!(
            "{} --kubeconfig={} --peer-ca={pki}/ca.crt --peer-cert={pki}/tls.crt --peer-key={pki}/tls.key",
            core_flags(&pod, &self.gateways),
            self.installation.kubeconfig.display()
        );
        let data = self.installation.data(&pod);
        let mut new = Process::run("core", &data, |command| command.args(flags.split(' ')));
        new.ready::<Value>().await;
        let mut old = std::mem::replace(&mut self.core, new);
        send_signal(old.pid(), Signal::TERM).unwrap();
        let status = old.ended().await;
        assert!(status.success(), "{status}");
    }

    /// Starts these gateways with the store and further flags, and waits until they are ready.
    pub(super) async fn start_gateways(&mut self, numbers: &[usize], flags: &str) {
        for &number in numbers {
            let gateway = &self.gateways[number];
            let store = self.store.flags(&gateway.link, self.prefix).join(" ");
            let flags = format!("{store} --store-journal={} {flags}", gateway.name);
            self.spawn(number, &flags);
        }
        for &number in numbers {
            self.gateways[number].until_ready().await;
        }
    }

    pub(super) async fn start_without_store(&mut self, number: usize) {
        self.spawn(number, "");
        self.gateways[number].until_ready().await;
    }

    fn spawn(&mut self, number: usize, flags: &str) {
        let gateway = &mut self.gateways[number];
        let _ = fs::remove_file(gateway.data.with_extension("ready.json"));
        gateway.may_store_locally |= !flags.contains(REQUIRE);
        let port = gateway.journal_port;
        let flags = format!(
            "--gateway-port=0 --journal-port={port} --receiver-networks=127.0.0.1/32 {flags}"
        );
        let installation = &self.installation;
        let process = installation.start_in("gateway", &gateway.data, &flags, &ENVIRONMENT);
        gateway.process = Some(process);
    }

    /// Sends `count` events to these gateways in turn, each after the answer to the last. Returns their numbers.
    pub(super) async fn send(&mut self, ingestor: &str, to: &[usize], count: usize) -> Vec<u64> {
        self.send_by(ingestor, to, count, async |url, number| {
            offer(url, ingestor, number).await
        })
        .await
    }

    /// Like [`Self::send`], but repeats a request that gets 503.
    pub(super) async fn send_with_retries(
        &mut self,
        ingestor: &str,
        to: &[usize],
        count: usize,
    ) -> Vec<u64> {
        self.send_by(ingestor, to, count, async |url, number| {
            offer_until_stored(url, ingestor, number).await
        })
        .await
    }

    async fn send_by(
        &mut self,
        ingestor: &str,
        to: &[usize],
        count: usize,
        request: impl AsyncFn(&str, u64) -> Answer,
    ) -> Vec<u64> {
        // The ring may hand an event to any gateway.
        for gateway in &mut self.gateways {
            gateway.may_keep_ordered_events |= gateway.may_store_locally && ingestor == ORDERED;
        }
        let mut numbers = Vec::new();
        for &gateway in to.iter().cycle().take(count) {
            self.sent += 1;
            let answer = request(self.gateways[gateway].url(), self.sent).await;
            assert_eq!(answer.status, 202, "{}", answer.text());
            numbers.push(self.sent);
            // Events of two gateways have an order only if they are more than a millisecond apart.
            tokio::time::sleep(Duration::from_millis(3)).await;
        }
        numbers
    }

    /// Runs a command on a gateway's data directory.
    pub(super) async fn run(&self, gateway: usize, line: &str) -> Output {
        let (data, kubeconfig) = (
            self.gateways[gateway].data.display(),
            self.installation.kubeconfig.display(),
        );
        let cluster = if line.starts_with("recover") {
            String::new()
        } else {
            format!(" -n {NAMESPACE} --kubeconfig {kubeconfig}")
        };
        zen_fabric(&format!("{line} --data-dir {data}{cluster}")).await
    }

    /// Returns the events that `get events` lists with these flags.
    pub(super) async fn events(&self, gateway: usize, flags: &str) -> Vec<Value> {
        let listed = self
            .run(gateway, format!("get events -o json {flags}").trim())
            .await
            .ok();
        let documents = serde_json::Deserializer::from_str(&listed).into_iter::<Value>();
        documents.map(Result::unwrap).collect()
    }

    /// Changes an object of the team by a merge patch of its `spec`.
    pub(super) async fn change<K>(&self, name: &str, spec: Value)
    where
        K: kube::Resource<Scope = NamespaceResourceScope, DynamicType = ()>
            + Clone
            + Debug
            + DeserializeOwned,
    {
        let (api, patch) = (
            Api::<K>::namespaced(self.cluster.client.clone(), NAMESPACE),
            json!({ "spec": spec }),
        );
        api.patch(name, &PatchParams::default(), &Patch::Merge(patch))
            .await
            .unwrap();
    }

    /// Waits until an Ingestor's status has these numbers of queued, sent and waiting events.
    pub(super) async fn until_counts(&self, ingestor: &str, counts: (i64, i64, i64)) {
        let ingestors = self.cluster.api::<Ingestor>(NAMESPACE);
        eventually(&format!("{ingestor} counts {counts:?}"), async || {
            let status = ingestors.get(ingestor).await.unwrap().status;
            let entries = status.map(|it| it.destinations).unwrap_or_default();
            entries
                .iter()
                .any(|it| (it.queued, it.sent, it.backlog) == counts)
        })
        .await;
    }

    /// Waits until one of the gateways `by` has adopted the journal of the gateway `of`.
    pub(super) async fn until_adopted(&self, of: usize, by: &[usize]) {
        let name = &self.gateways[of].name;
        eventually(&format!("{name} is adopted"), async || {
            for &adopter in by {
                if self.gateways[adopter].journal(name).await["state"] == "Adopted" {
                    return true;
                }
            }
            false
        })
        .await;
    }

    /// Waits until the gateway `of` serves its own journal, and the gateway `by` knows it. That one reads the
    /// journal's head only once a second, and may have adopted the journal while both started.
    pub(super) async fn until_seen_at_home(&self, of: usize, by: usize) {
        let name = &self.gateways[of].name;
        let epoch = self.gateways[of].until_available().await;
        eventually(&format!("{name} is seen with its journal"), async || {
            let journal = self.gateways[by].journal(name).await;
            journal["state"] == "Elsewhere" && journal["epoch"].as_u64() >= Some(epoch)
        })
        .await;
    }
}

impl Gateway {
    pub(super) fn process(&self) -> &Process {
        self.process.as_ref().unwrap()
    }

    pub(super) fn url(&self) -> &str {
        &self.url
    }

    async fn until_ready(&mut self) {
        let ready: Value = self.process.as_mut().unwrap().ready().await;
        self.url = ready["gateway"].as_str().unwrap().to_owned();
    }

    pub(super) fn signal(&self, signal: Signal) {
        send_signal(self.process().pid(), signal).unwrap();
    }

    pub(super) fn kill(&mut self) {
        self.process = None;
    }

    /// Waits until no event waits on the gateway's disk alone, kills the gateway, and deletes its data.
    ///
    /// Panics if the gateway ran without `require`, and is stopped or may hold ordered events, which never move.
    pub(super) async fn destroy(&mut self) {
        if self.may_store_locally {
            assert!(
                self.process.is_some() && !self.may_keep_ordered_events,
                "a stall would leave events on this disk: start {} with {REQUIRE}",
                self.name
            );
            eventually("the local journal is empty", async || {
                self.store().await["localWaiting"] == 0
            })
            .await;
            self.may_store_locally = false;
        }
        self.kill();
        fs::remove_dir_all(&self.data).unwrap();
    }

    /// Sends SIGTERM, and asserts that the gateway exits with 0.
    pub(super) async fn stop(&mut self) {
        self.signal(Signal::TERM);
        let mut process = self.process.take().unwrap();
        let status = process.ended().await;
        assert!(status.success(), "{status}");
    }

    /// Returns what the gateway says about the store.
    pub(super) async fn store(&self) -> Value {
        self.process().ask("/gateway").await.json()["store"].take()
    }

    /// Returns what the gateway says about a stored journal; `null` if it knows none of that name.
    pub(super) async fn journal(&self, name: &str) -> Value {
        let store = self.store().await;
        let mut journals = store["journals"].as_array().into_iter().flatten();
        let journal = journals.find(|it| it["name"] == name);
        journal.cloned().unwrap_or_default()
    }

    /// Waits until new events go to the gateway's own stored journal, and returns the journal's epoch.
    pub(super) async fn until_available(&self) -> u64 {
        found(&format!("{} has its journal", self.name), async || {
            let journal = self.journal(&self.name).await;
            let is_available = journal["state"] == "Own" && self.store().await["available"] == true;
            is_available.then(|| journal["epoch"].as_u64().unwrap())
        })
        .await
    }

    pub(super) async fn until_metric(&self, line: &str) {
        eventually(line, async || {
            let metrics = self.process().ask("/metrics").await.text();
            metrics.lines().any(|it| it == line)
        })
        .await;
    }
}
