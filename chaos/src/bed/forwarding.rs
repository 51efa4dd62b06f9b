//! Starts gateways, optionally with a store or a ring, and two cores and a receiver. The load tests use it too.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use admin::{
    gateway::Status,
    journals::{JournalState, StoreStatus},
};
use cluster::store::{Link, Store};
use harness::{
    clock::Moment,
    endpoints::ingestor,
    error::{Attempt as _, Error, Result},
    ledger::{Dedup, SharedLedger, Target},
    objects::{DESTINATIONS, INGESTORS, eventually, text},
    process::Node,
    receiver::{HEALTHY, Receiver},
    sender::{HttpClient, Load},
};
use http::StatusCode;
use locate::process::Client;
use serde_json::{Value, json};

use super::{
    Bed,
    fleet::{Fleet, Wiring, hooks_of},
    network::Network,
    ring,
};

/// Name of the Destination that leads to the receiver.
pub const DESTINATION: &str = "service";

/// Number of values that `key` has in the bodies of a load. One ordered key passes about ten events a second, so
/// these together can reach a limit of 100.
pub const KEYS: u64 = 64;

const PREFIX: &str = "fleet";

const BODY_BYTES: usize = 1_024;

/// Longest wait until a journal has moved. That takes 20 s and its download.
const MOVED_WITHIN: Duration = Duration::from_mins(3);

/// Interval between two questions to the gateways. They share their CPUs with what is measured.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone, Debug)]
pub struct Setup {
    pub gateways: usize,
    /// False for a fleet with local journals only.
    pub has_store: bool,
    pub has_ring: bool,
    /// Further flags of each gateway.
    pub flags: Vec<String>,
    /// It needs the ring, which gives each gateway an address of its own.
    pub network: Option<Arc<Network>>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            gateways: 3,
            has_store: true,
            has_ring: false,
            flags: Vec::new(),
            network: None,
        }
    }
}

/// The fields end in this order: the fleet before its store, and both before the API server.
#[derive(Debug)]
pub struct ForwardingFleet {
    pub fleet: Fleet,
    store: Option<(Link, Store)>,
    pub receiver: Receiver,
    pub bed: Bed,
}

impl ForwardingFleet {
    /// Starts everything with its files in `dir`, and creates the Destination.
    pub async fn start(dir: &Path, binary: PathBuf, setup: Setup) -> Result<Self> {
        std::fs::create_dir_all(dir).attempt(format!("make {}", dir.display()))?;
        let store = async {
            if !setup.has_store {
                return Ok(None);
            }
            let store = Store::start(dir).await.attempt("start SeaweedFS")?;
            let link = store.link().await.attempt("start the store's proxy")?;
            Ok(Some((link, store)))
        };
        let (bed, store) = tokio::try_join!(Box::pin(Bed::start(dir)), store)?;
        let store_flags = store
            .as_ref()
            .map(|(link, store)| store.flags(link, PREFIX));
        Self::start_on(bed, binary, setup, store, store_flags).await
    }

    /// Starts a fleet in another cluster, with its own prefix in this one's store. That is its external store `name`.
    pub async fn start_neighbour(
        &self,
        dir: &Path,
        binary: PathBuf,
        mut setup: Setup,
        name: &str,
    ) -> Result<Self> {
        let (link, store) = self
            .store
            .as_ref()
            .ok_or_else(|| Error::new("find the store"))?;
        setup
            .flags
            .push(format!("--external-store={name}=s3://zen/{PREFIX}"));
        let bed = Box::pin(Bed::start(dir)).await?;
        Self::start_on(
            bed,
            binary,
            setup,
            None,
            Some(store.flags(link, "neighbour")),
        )
        .await
    }

    async fn start_on(
        bed: Bed,
        binary: PathBuf,
        setup: Setup,
        store: Option<(Link, Store)>,
        store_flags: Option<Vec<String>>,
    ) -> Result<Self> {
        let receiver = Receiver::start(HEALTHY)?;
        let destination = receiver.destination(DESTINATION);
        bed.load.create(DESTINATIONS, &destination).await?;
        let ring_size = if setup.has_ring { setup.gateways } else { 0 };
        let wiring = Wiring {
            more_gateways: setup.gateways.saturating_sub(1),
            gateway_flags: setup.flags,
            store_flags,
            ring: (0..ring_size)
                .map(|_| ring::free_address())
                .collect::<Result<_>>()?,
            network: setup.network,
            ..Wiring::default()
        };
        Ok(Self {
            fleet: Fleet::start(&bed, binary, 2, wiring).await?,
            store,
            receiver,
            bed,
        })
    }

    /// Returns the way of all gateways to the store.
    pub fn link(&self) -> Result<&Link> {
        let link = self.store.as_ref().map(|(link, _)| link);
        link.ok_or_else(|| Error::new("find the store's proxy: the fleet has no store"))
    }

    /// Returns the id of the store's process, if there is one.
    #[must_use]
    pub fn store_pid(&self) -> Option<u32> {
        self.store.as_ref()?.1.pid()
    }

    /// Creates a [`forwarder`], and waits until all gateways serve it.
    pub async fn create_ingestor(&mut self, name: &str, output: Value) -> Result<Target> {
        self.create_from(&forwarder(name, output)).await
    }

    /// Creates the Ingestor of a manifest, and waits until all gateways serve it.
    pub async fn create_from(&mut self, manifest: &Value) -> Result<Target> {
        let name = text(manifest, "/metadata/name");
        let created = self.bed.load.create(INGESTORS, manifest).await?;
        let http = HttpClient::default();
        for gateway in self.fleet.gateways() {
            let url = format!("{}{name}", hooks_of(gateway)?);
            let is_served =
                async || Ok(http.status_unsigned(&url).await? == StatusCode::UNAUTHORIZED);
            eventually(&format!("{url} is served"), MOVED_WITHIN, is_served).await?;
        }
        Ok(Target {
            name: name.to_owned(),
            uid: text(&created, "/metadata/uid").to_owned(),
            dedup: Dedup::PerEvent,
        })
    }

    /// Changes the Destination's `spec` by a merge patch.
    pub async fn change_destination(&self, spec: Value) -> Result<()> {
        let patch = json!({ "spec": spec });
        let changed = self.bed.load.merge(DESTINATIONS, DESTINATION, &patch);
        changed.await.map(drop)
    }

    pub fn gateway(&mut self, number: usize) -> Result<&mut Node> {
        let gateway = self.fleet.gateways().nth(number);
        gateway.ok_or_else(|| Error::new(format!("find {}", name_of(number))))
    }

    /// Starts to send events of 1 KiB to a gateway. An event's `key` is its number modulo [`KEYS`].
    pub fn send_to(
        &mut self,
        number: usize,
        ledger: &SharedLedger,
        per_second: u32,
    ) -> Result<Load> {
        let (hooks, bodies) = (hooks_of(self.gateway(number)?)?, (0..KEYS).map(body));
        Ok(Load::with_bodies(
            &hooks,
            ledger,
            per_second,
            bodies.collect(),
        ))
    }

    /// Returns a gateway's data directory.
    pub fn volume(&self, number: usize) -> PathBuf {
        self.bed.dir.join(name_of(number))
    }

    /// Kills a gateway and deletes its volume; returns the time of the kill.
    pub fn destroy(&mut self, number: usize) -> Result<Moment> {
        let killed_at = self.gateway(number)?.kill()?;
        let volume = self.volume(number);
        std::fs::remove_dir_all(&volume).attempt(format!("delete {}", volume.display()))?;
        Ok(killed_at)
    }

    /// Starts a gateway again, and waits until it is ready.
    pub async fn restart(&mut self, number: usize) -> Result<()> {
        let gateway = self.gateway(number)?;
        gateway.start()?;
        gateway.ready().await
    }

    pub async fn status(&self, number: usize) -> Result<Status> {
        let name = name_of(number);
        let admin = Client::new(&self.volume(number), None);
        let admin = admin.attempt(format!("find the admin port of {name}"))?;
        admin.gateway_status().await.attempt(format!("ask {name}"))
    }

    /// Returns the epoch of each stored journal, as the first gateway has last read it.
    pub async fn epochs(&self) -> Result<BTreeMap<String, u64>> {
        let store = self.status(0).await?.store.unwrap_or_default();
        let journals = store.journals.into_iter();
        Ok(journals.map(|it| (it.name, it.epoch)).collect())
    }

    /// Waits until a gateway puts new events into its own stored journal.
    pub async fn until_available(&self, number: usize) -> Result<()> {
        let is_available = |store: &StoreStatus| store.available;
        self.until_store(number, "has its journal", is_available)
            .await
    }

    /// Waits until each gateway knows that the store is away.
    pub async fn until_outage_is_known(&self) -> Result<()> {
        for number in 0..=self.fleet.more_gateways.len() {
            self.until_store(number, "misses its store", |it| !it.available)
                .await?;
        }
        Ok(())
    }

    /// Returns the number of events and dead letters in a gateway's local journal.
    pub async fn local_waiting(&self, number: usize) -> Result<u64> {
        let store = self.status(number).await?.store;
        Ok(store.map_or(0, |it| it.local_waiting))
    }

    /// Waits until a gateway has adopted so many journals.
    pub async fn until_adopted(&self, number: usize, count: usize) -> Result<()> {
        let has_them = |store: &StoreStatus| {
            let states = store.journals.iter().map(|it| it.state);
            states.filter(|it| *it == JournalState::Adopted).count() == count
        };
        let what = format!("has adopted {count} journals");
        self.until_store(number, &what, has_them).await
    }

    async fn until_store(
        &self,
        number: usize,
        what: &str,
        holds: impl Fn(&StoreStatus) -> bool,
    ) -> Result<()> {
        let start = Moment::now();
        loop {
            let store = self.status(number).await?.store;
            if store.as_ref().is_some_and(&holds) {
                return Ok(());
            }
            if start.elapsed() > MOVED_WITHIN {
                let name = name_of(number);
                return Err(Error::new(format!(
                    "wait until {name} {what}: not within {MOVED_WITHIN:?}, it says {store:?}"
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns the manifest of an Ingestor with this `output` that makes no Observations.
#[must_use]
pub fn forwarder(name: &str, output: Value) -> Value {
    let mut object = ingestor(name, Dedup::PerEvent);
    let source = object["spec"]["source"].take();
    object["spec"] = json!({ "source": source, "output": output });
    object
}

/// Returns the `output` of an Ingestor that forwards to the receiver in any order.
#[must_use]
pub fn unordered() -> Value {
    json!({ "destinations": [{ "name": DESTINATION }] })
}

/// Returns a body of 1 KiB with this `key`.
#[must_use]
pub fn body(key: u64) -> Vec<u8> {
    let fields = format!(r#""key":"{key}","repository":{{"full_name":"load/repository"}}"#);
    let frame = |filling: &str| format!(r#"{{{fields},"filling":"{filling}"}}"#);
    frame(&"x".repeat(BODY_BYTES - frame("").len())).into_bytes()
}

fn name_of(number: usize) -> String {
    format!("gateway-{number}")
}
