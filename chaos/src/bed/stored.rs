//! Starts gateways that keep their journals in an S3 server, with two cores and a receiver. The load tests use it too.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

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
use operate::process::Client;
use ops::admin::{
    gateway::Status,
    journals::{JournalState, StoreStatus},
};
use serde_json::{Value, json};
use zen_fabric::testing::store::{Link, Store};

use super::{
    Bed,
    fleet::{Fleet, Wiring, hooks_of},
};

/// Name of the Destination that leads to the receiver.
pub const DESTINATION: &str = "service";

/// Number of values that `key` has in the bodies of a load. One ordered key passes about ten events a second, so
/// these together can reach a limit of 100.
pub const KEYS: u64 = 64;

const BODY_BYTES: usize = 1_024;

/// Longest wait until a journal has moved. That takes 20 s and its download.
const MOVED_WITHIN: Duration = Duration::from_mins(3);

/// Interval between two questions to the gateways. They share their CPUs with what is measured.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone, Debug)]
pub struct Setup {
    pub gateways: usize,
    /// False for the same fleet with local journals only, to compare with.
    pub has_store: bool,
    /// Further flags of each gateway.
    pub flags: Vec<String>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            gateways: 3,
            has_store: true,
            flags: Vec::new(),
        }
    }
}

/// The fields end in this order: the fleet before its store, and both before the API server.
#[derive(Debug)]
pub struct StoredFleet {
    pub fleet: Fleet,
    /// The way of all gateways to the store.
    pub link: Link,
    _store: Store,
    pub receiver: Receiver,
    pub bed: Bed,
}

impl StoredFleet {
    /// Starts everything with its files in `dir`, and creates the Destination.
    pub async fn start(dir: &Path, binary: PathBuf, setup: Setup) -> Result<Self> {
        std::fs::create_dir_all(dir).attempt(format!("make {}", dir.display()))?;
        let (bed, store) = tokio::join!(Bed::start(dir), Store::start(dir));
        let (bed, store) = (bed?, store.attempt("start SeaweedFS")?);
        let link = store.link().await.attempt("start the store's proxy")?;
        let receiver = Receiver::start(HEALTHY)?;
        let destination = receiver.destination(DESTINATION);
        bed.load.create(DESTINATIONS, &destination).await?;
        let wiring = Wiring {
            more_gateways: setup.gateways.saturating_sub(1),
            gateway_flags: setup.flags,
            store_flags: setup.has_store.then(|| store.flags(&link, "fleet")),
            ..Wiring::default()
        };
        Ok(Self {
            fleet: Fleet::start(&bed, binary, 2, wiring).await?,
            link,
            _store: store,
            receiver,
            bed,
        })
    }

    /// Creates an Ingestor with this `output` that makes no Observations, and waits until all gateways serve it.
    pub async fn create_ingestor(&mut self, name: &str, output: Value) -> Result<Target> {
        let mut object = ingestor(name, Dedup::PerEvent);
        let source = object["spec"]["source"].take();
        object["spec"] = json!({ "source": source, "output": output });
        let created = self.bed.load.create(INGESTORS, &object).await?;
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

    /// Kills a gateway and deletes its volume; returns the time of the kill.
    pub fn destroy(&mut self, number: usize) -> Result<Moment> {
        let killed_at = self.gateway(number)?.kill()?;
        let volume = self.bed.dir.join(name_of(number));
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
        let admin = Client::new(&self.bed.dir.join(&name), None);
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

fn body(key: u64) -> Vec<u8> {
    let frame = |filling: &str| format!(r#"{{"key":"{key}","filling":"{filling}"}}"#);
    frame(&"x".repeat(BODY_BYTES - frame("").len())).into_bytes()
}

fn name_of(number: usize) -> String {
    format!("gateway-{number}")
}
