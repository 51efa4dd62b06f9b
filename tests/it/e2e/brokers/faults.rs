//! Kills the gateway and the broker under load, and takes the broker away. `ZEN_BROKERS_FULL=1` runs the long form.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use cluster::brokers::{Broker, Kind, Mode, Topic};
use futures::future::join_all;
use serde_json::json;

use super::{Dev, ONE_KAFKA, Shop, event_ids, patiently, start};

pub(super) const NAME: &str = "hooks";

/// What docs/sizing.md#memory-budgets allows a waiting backlog, in MiB: the journal's cache, and events being forwarded.
const MAX_GROWTH_MIB: u64 = 96 + 128;

/// Makes an event of the load about as large as a small webhook.
const LOAD_PADDING: usize = 1_000;

pub(super) fn pick<T>(full: T, short: T) -> T {
    if std::env::var_os("ZEN_BROKERS_FULL").is_some() {
        full
    } else {
        short
    }
}

/// Numbers the events, and keeps those that the gateway has acknowledged.
#[derive(Default)]
pub(super) struct Ledger {
    last: Cell<u64>,
    pub(super) acknowledged: RefCell<BTreeSet<String>>,
}

impl Ledger {
    async fn post(&self, shop: &Shop, padding: usize) {
        let n = self.last.replace(self.last.get() + 1);
        self.post_number(shop, n, padding).await;
    }

    async fn post_number(&self, shop: &Shop, n: u64, padding: usize) {
        let body = json!({ "customer": n % 7, "padding": "x".repeat(padding) });
        shop.post(NAME, &n.to_string(), &body.to_string()).await;
        self.acknowledged.borrow_mut().insert(n.to_string());
    }

    /// Sends events on eight connections until `until` has ended.
    pub(super) async fn under_load(&self, shop: &Shop, until: impl Future<Output = ()>) {
        let connection = async |_| loop {
            self.post(shop, LOAD_PADDING).await;
            tokio::time::sleep(Duration::from_millis(5)).await;
        };
        tokio::select! {
            _ = join_all((0..8).map(connection)) => {}
            () = until => {}
        }
    }

    /// Repeats the requests that the end of a load has cut off. The gateway then has only acknowledged events, so that no
    /// other counts as sent in the place of one.
    pub(super) async fn repeat_unanswered(&self, shop: &Shop) {
        for n in 0..self.last.get() {
            if !self.acknowledged.borrow().contains(&n.to_string()) {
                self.post_number(shop, n, LOAD_PADDING).await;
            }
        }
    }
}

impl Shop {
    async fn killed_and_restarted(self) -> Self {
        self.dev.kill();
        let flags = ["--replicas=1", &self.allowed_flag];
        let dev = Dev::start_with(&self.dir.path().join("data"), &flags).await;
        let shop = Self { dev, ..self };
        shop.until_serving(NAME).await;
        shop
    }

    async fn metric(&self, name: &str) -> u64 {
        let text = self.dev.process.ask("/metrics").await.text();
        let value = text.lines().find_map(|line| line.strip_prefix(name));
        value.unwrap().trim().parse().unwrap()
    }

    /// Waits until the broker has acknowledged 200 more events, so that a kill comes in the midst of sending.
    pub(super) async fn until_sending(&self) {
        let name = "zen_fabric_forward_attempts_total{result=\"sent\"}";
        let before = self.metric(name).await;
        patiently("events are sent", async || {
            let sent = self.metric(name).await - before;
            (sent >= 200).then_some(()).ok_or_else(|| sent.to_string())
        })
        .await;
    }

    /// Returns a line of the gateway's `/proc/PID/status`, in MiB.
    fn memory_mib(&self, name: &str) -> Option<u64> {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.dev.ready.pid)).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        Some(line.split_whitespace().next()?.parse::<u64>().ok()? / 1_024)
    }
}

async fn survives_kills_and_an_outage(kind: Kind) {
    let broker = start(kind, Mode::Open).await;
    broker.create(NAME, Topic::default()).await.unwrap();
    let mut shop = Shop::start(&[&broker.address]).await;
    shop.forward(NAME, broker.destination_spec(NAME)).await;
    let ledger = Ledger::default();
    for _ in 0..pick(10, 2) {
        ledger.under_load(&shop, shop.until_sending()).await;
        shop = shop.killed_and_restarted().await;
    }
    // The outage begins with a kill too, and Kafka takes long to start.
    for _ in 0..pick(5, u8::from(kind == Kind::Nats)) {
        let killing = async {
            shop.until_sending().await;
            broker.kill().unwrap();
        };
        ledger.under_load(&shop, killing).await;
        ledger.post(&shop, 1_000).await;
        broker.restart().await.unwrap();
    }
    outage(&shop, &broker, &ledger).await;

    let acknowledged = ledger.acknowledged.take();
    let at_least = i64::try_from(acknowledged.len()).unwrap();
    let entry = shop
        .until_entry(NAME, |it| {
            it.sent >= at_least && it.backlog == 0 && it.reason.is_none()
        })
        .await;
    assert_eq!((entry.dead_lettered, entry.damaged), (0, 0));
    let stored = broker.read(NAME).await.unwrap();
    let ids = event_ids(&stored);
    assert_eq!(acknowledged.difference(&ids).next(), None, "it is lost");
    let mut webhook_ids = BTreeMap::new();
    for it in &stored {
        let (event, id) = (&it.headers["zen-event-id"], &it.headers["webhook-id"]);
        assert_eq!(*webhook_ids.entry(event).or_insert(id), id, "{event}");
    }
    let repeats = stored.len() - ids.len();
    println!(
        "{kind:?}: {at_least} acknowledged, {} stored, {repeats} repeats",
        ids.len()
    );
    assert!(kind == Kind::Kafka || repeats == 0, "{repeats} are doubled");
}

/// Kills the broker under load, and lets more events come than a queue may have under way.
async fn outage(shop: &Shop, broker: &Broker, ledger: &Ledger) {
    let killing = async {
        shop.until_sending().await;
        broker.kill().unwrap();
    };
    ledger.under_load(shop, killing).await;
    let before = shop.memory_mib("VmRSS:");
    let posting = join_all((0..4).map(async |_| {
        for _ in 0..pick(500, 25) {
            ledger.post(shop, 256 * 1_024).await;
        }
    }));
    tokio::join!(
        posting,
        tokio::time::sleep(Duration::from_secs(pick(60, 0)))
    );
    shop.until_not_ready(NAME, "Unreachable", &broker.address)
        .await;
    broker.restart().await.unwrap();
    patiently("nothing waits", async || {
        let backlog = shop.metric("zen_fabric_forward_backlog ").await;
        (backlog == 0)
            .then_some(())
            .ok_or_else(|| backlog.to_string())
    })
    .await;
    if let Some((before, peak)) = before.zip(shop.memory_mib("VmHWM:")) {
        println!(
            "{:?}: {before} MiB before the outage, {peak} MiB at most",
            broker.kind
        );
        assert!(peak < before + MAX_GROWTH_MIB);
    }
}

#[tokio::test]
#[ignore = "needs Kafka: make test-long"]
async fn kafka_loses_nothing_and_repeats_have_the_same_id() {
    let _alone = ONE_KAFKA.lock().await;
    survives_kills_and_an_outage(Kind::Kafka).await;
}

#[tokio::test]
#[ignore = "needs nats-server: make test-ignored"]
async fn jetstream_loses_and_doubles_nothing() {
    survives_kills_and_an_outage(Kind::Nats).await;
}
