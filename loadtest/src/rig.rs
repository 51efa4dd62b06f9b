//! Starts `zen-fabric dev` for a benchmark, with Ingestors that receive events.

mod tls;

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use admin::token::URL_FILE;
use cluster::{EtcdSync, Options, RealCluster, User, store};
use harness::{
    clock::Moment,
    endpoints::{LOAD, create_secret, ingestor},
    error::{Attempt as _, Error, Result},
    judge::tallies,
    ledger::Dedup,
    objects::{INGESTORS, Objects, eventually, text},
    process::{Node, flag, memory_of},
    sender::HttpClient,
};
use http::StatusCode;
use journal::Tally;
use locate::process::Client;
use ops::kube::client::from_kubeconfig;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::generator::{Requests, Sender};

/// Longest wait for steps that are not measured, such as the last events' way to the API server.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(3);

/// Interval between two reads of the event counters.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Lets gateways with the shipped roles read a namespace's Secrets.
pub(crate) const SECRETS_ROLE_BINDING: &str = include_str!(concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../deploy/rbac/secrets.yaml"
));

/// Processes and clients that all benchmarks share.
#[derive(Clone, Debug)]
pub(crate) struct Bench {
    /// The `zen-fabric` program to measure.
    pub(crate) binary: PathBuf,
    /// The program of release 0.2.0.
    pub(crate) first_release: PathBuf,
    /// Folder for data directories. Its disk is the one that is measured.
    pub(crate) scratch: PathBuf,
    /// Number of events in one turn of the benchmarks of brokers.
    pub(crate) broker_events: u64,
    /// Number of events in one turn of the benchmark of the ring.
    pub(crate) ring_events: u64,
    /// Number of events in one turn of the benchmark of the store's CPU.
    pub(crate) store_events: u64,
    /// Size of the backlog or of the history in the benchmarks of journals that move.
    pub(crate) store_mib: u64,
    /// Number of events in the larger history that is searched.
    pub(crate) search_events: u64,
    /// Number of findings among which an alert's end is timed.
    pub(crate) open_findings: u64,
    /// Number of waiting events whose memory is measured.
    pub(crate) memory_events: u64,
    /// Length of a real day's phases, in percent of the usual one.
    pub(crate) day_percent: u64,
    /// The gateways' `--store-interval` on a real day.
    pub(crate) day_interval_ms: u64,
}

/// Kubernetes API that the measured process uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Api {
    /// The one that `zen-fabric dev` has in itself.
    Embedded,
    /// A real kube-apiserver, with an etcd that syncs to disk as in production.
    Real,
}

/// Running `zen-fabric dev`.
#[derive(Debug)]
pub(crate) struct Rig {
    // Ends before its API server, and both before their folder is deleted.
    pub(crate) node: Node,
    /// Time from the start of the process until it accepted events.
    pub(crate) started_in: Duration,
    /// Kubernetes client for the namespace of the Ingestors.
    pub(crate) load: Objects,
    pub(crate) data: PathBuf,
    admin: Client,
    post: HttpClient,
    _cluster: Option<RealCluster>,
    _dir: TempDir,
}

impl Bench {
    /// Starts `zen-fabric dev` with so many cores.
    pub(crate) async fn start(&self, api: Api, cores: u8) -> Result<Rig> {
        self.start_with(api, cores, "--journal-share-bytes=8GiB")
            .await
    }

    /// Starts `zen-fabric dev` with further flags, separated by spaces. One sets an Ingestor's share of the journal.
    pub(crate) async fn start_with(&self, api: Api, cores: u8, flags: &str) -> Result<Rig> {
        std::fs::create_dir_all(&self.scratch).attempt("make the scratch folder")?;
        let dir = tempfile::tempdir_in(&self.scratch).attempt("make a data folder")?;
        let mut args: Vec<_> = [
            "dev",
            "--gateway-port=0",
            "--admin-port=0",
            "--log-filter=warn",
            "--journal-total-bytes=16GiB",
            // Endpoints are probed by requests without a signature.
            "--address-failures-per-second=1000000",
            "--address-failures-burst=1000000",
        ]
        .map(Into::into)
        .to_vec();
        args.extend(flags.split(' ').map(Into::into));
        let data = dir.path().join("data");
        args.extend([
            flag("data-dir", &data),
            format!("--replicas={cores}").into(),
        ]);
        let mut cluster = None;
        if api == Api::Real {
            let options = Options {
                etcd_sync: EtcdSync::On,
                ..Options::default()
            };
            let real = RealCluster::start_with(options).await;
            let real = real.attempt("start a real kube-apiserver")?;
            args.push(flag("kubeconfig", &real.kubeconfig(&User::admin())));
            args.push("--install-crds=true".into());
            cluster = Some(real);
        } else {
            args.push("--api-port=0".into());
        }
        // With the credentials for a store, which the flags may name.
        let args = [store::variables(), vec![self.binary.clone().into()], args].concat();
        let mut node = Node::new(cluster.as_ref(), "env".as_ref(), dir.path(), "dev", args)?;
        let start = Moment::now();
        node.start()?;
        node.ready().await?;
        let started_in = start.elapsed();
        let client = from_kubeconfig(&node.kubeconfig());
        let load = Objects::new(client.attempt("log in")?.0, LOAD);
        load.create_namespace().await?;
        create_secret(&load).await?;
        Ok(Rig {
            admin: Client::new(&data, None).attempt("find the process's admin port")?,
            post: HttpClient::default(),
            node,
            started_in,
            load,
            _cluster: cluster,
            data,
            _dir: dir,
        })
    }
}

impl Drop for Rig {
    /// The cores of a killed `dev` would run for another minute, beside the next measurement.
    fn drop(&mut self) {
        let cores = self.node.pid().map(|_| self.node.children());
        drop(self.node.kill());
        for core in cores.into_iter().flatten() {
            if let Some(pid) = Pid::from_raw(core.cast_signed()) {
                kill_process(pid, Signal::KILL).ok();
            }
        }
    }
}

impl Rig {
    /// Returns the ids of the gateway's process and of its cores.
    pub(crate) fn pids(&self) -> Vec<u32> {
        [self.node.children(), self.node.pid().into_iter().collect()].concat()
    }

    /// Returns the URLs of the cores' admin ports. A single core runs in the gateway's process, and shares its port.
    pub(crate) fn admin_urls_of_cores(&self) -> Result<Vec<String>> {
        let cores =
            std::fs::read_dir(self.data.join("cores")).attempt("find the cores' folders")?;
        let url_in = |dir: PathBuf| std::fs::read_to_string(dir.join(URL_FILE)).ok();
        let mut urls: Vec<_> = cores.flatten().filter_map(|it| url_in(it.path())).collect();
        if urls.is_empty() {
            urls.extend(url_in(self.data.clone()));
        }
        Ok(urls)
    }

    /// Returns a counter of the gateway's `/proc/PID/io`.
    pub(crate) fn io_counter(&self, name: &str) -> Result<u64> {
        let path = format!("/proc/{}/io", self.node.pid().unwrap_or_default());
        let counters = std::fs::read_to_string(path).attempt("read the gateway's I/O")?;
        let found = counters
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")?.parse().ok());
        found.ok_or_else(|| Error::new(format!("find {name} among the gateway's I/O")))
    }

    /// Returns the gateway's resident memory, which is its peak from now on.
    pub(crate) fn reset_peak_memory(&self) -> Result<u64> {
        let pid = self.node.pid().unwrap_or_default();
        std::fs::write(format!("/proc/{pid}/clear_refs"), "5")
            .attempt("reset the peak of memory")?;
        Ok(memory_of(pid).current)
    }

    /// Stops the process and starts it again, on other ports. The API server must be the real one.
    pub(crate) async fn restart(&mut self) -> Result<()> {
        self.node.drain(TIMEOUT).await?;
        self.start_again().await
    }

    pub(crate) async fn start_again(&mut self) -> Result<()> {
        let start = Moment::now();
        self.node.start()?;
        self.node.ready().await?;
        self.started_in = start.elapsed();
        self.admin = Client::new(&self.data, None).attempt("find the process's admin port")?;
        Ok(())
    }

    /// Creates an Ingestor that [`webhook`] has made, and waits until it receives events; returns a signing sender.
    pub(crate) async fn create_endpoint(
        &self,
        ingestor: &Value,
        connections: usize,
    ) -> Result<Sender> {
        let created = self.load.create(INGESTORS, ingestor).await?;
        let path = path_of(text(ingestor, "/metadata/name"));
        self.until_status(&path, StatusCode::UNAUTHORIZED).await?;
        let gateway = self.node.address("gateway")?;
        let uid = text(&created, "/metadata/uid");
        Ok(Sender::new(
            gateway,
            connections,
            uid,
            Requests::github(&path),
        ))
    }

    /// Waits until a path of the gateway answers an unsigned request with `status`.
    pub(crate) async fn until_status(&self, path: &str, status: StatusCode) -> Result<()> {
        let url = format!("{}{path}", self.node.ready_field("gateway")?);
        eventually(&format!("{path} answers {status}"), TIMEOUT, async || {
            Ok(self.post.status_unsigned(&url).await? == status)
        })
        .await
    }

    async fn tallies(&self) -> Result<BTreeMap<String, Tally>> {
        let tallies = self
            .admin
            .tallies()
            .await
            .attempt("read the event counters")?;
        let items = tallies.items.into_iter();
        Ok(items.map(|item| (item.ingestor.uid, item.tally)).collect())
    }

    /// Returns how many events an Ingestor's counter adds a second. The first and the last tenth of `events` are left
    /// out, since the start and the last slow ones distort them.
    pub(crate) async fn rate(
        &self,
        uid: &str,
        events: u64,
        counter: fn(&Tally) -> u64,
    ) -> Result<f64> {
        let (start, mut from) = (Moment::now(), None);
        loop {
            let count = self
                .tallies()
                .await?
                .get(uid)
                .map(counter)
                .unwrap_or_default();
            if from.is_none() && count >= events / 10 {
                from = Some((count, Moment::now()));
            }
            if let Some((first, since)) = from
                && count >= events - events / 10
            {
                return Ok(float(count - first) / since.elapsed().as_secs_f64());
            }
            if start.elapsed() > TIMEOUT {
                let text = format!("count {events} events: {count} came within {TIMEOUT:?}");
                return Err(Error::new(text));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until every accepted event has an end.
    pub(crate) async fn until_drained(&self) -> Result<()> {
        eventually("every event has an end", TIMEOUT, async || {
            let tallies = self.tallies().await?;
            Ok(tallies.values().all(|tally| tally.backlog == 0))
        })
        .await
    }

    /// Waits until nothing waits, not even for a Destination, and the gateway has exactly so many dead letters.
    pub(crate) async fn until_ended(&self, letters: u64) -> Result<()> {
        let what = format!("no event waits, and {letters} are dead letters");
        eventually(&what, TIMEOUT, async || {
            let status = self.admin.gateway_status().await;
            let status = status.attempt("read the gateway's status")?;
            Ok(status.waiting == 0 && status.letters == letters)
        })
        .await
    }

    /// Fails unless the journal has counted exactly the events that were acknowledged: a measurement that doesn't add
    /// up has no result.
    pub(crate) async fn check_counters(&self, sender: &Sender) -> Result<()> {
        let checked = tallies(&sender.ledger, &self.tallies().await?);
        match checked.examples.first() {
            None => Ok(()),
            Some(wrong) => Err(Error::new(format!(
                "compare the journal with the sender: {wrong}"
            ))),
        }
    }
}

/// Returns the path at which gateways receive events for an Ingestor.
pub(crate) fn path_of(ingestor: &str) -> String {
    format!("/hooks/{LOAD}/{ingestor}")
}

/// Returns an Ingestor that makes an Observation of each event. With `max_per_minute`, few are made, so that the way to
/// the journal is measured.
pub(crate) fn webhook(name: &str, max_per_minute: Option<u32>) -> Value {
    let mut object = ingestor(name, Dedup::PerEvent);
    object["spec"]["output"] = json!({ "observation": { "maxPerMinute": max_per_minute } });
    object
}

/// Number of Observations per minute to which Ingestors are limited while the acceptance of events is measured.
pub(crate) const PACED: Option<u32> = Some(6_000);

#[expect(
    clippy::cast_precision_loss,
    reason = "rates and sizes are for reading"
)]
pub(crate) const fn float(count: u64) -> f64 {
    count as f64
}
