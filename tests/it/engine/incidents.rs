//! Tests the notices about failing deliveries, with gateways whose reports the test sets.

use std::{sync::Arc, time::Duration};

use base::time::Clock as _;
use journal::Journal;
use reports::{
    Local,
    facts::{ForwardProblem, ForwardState, IngestorState},
    testing::{FakeFacts, serving},
};
use resources::status::{Target, abandon};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    gateways::Gateways,
    link::{Link, State, UP},
};
use crate::common::api::ApiExt as _;

const OPENED: &str = "local/team/github/billing begins";
const ENDED: &str = "local/team/github/billing ends";

/// Two gateways, and an Ingestor without `normalize` that forwards to `audit` and `billing`.
struct Shop {
    bench: Gateways,
    facts: [Arc<FakeFacts>; 2],
}

impl Shop {
    /// At first, `billing` is behind at the first gateway.
    async fn new(mut spec: Value) -> Self {
        spec["failingAfter"] = json!("1m");
        spec["normalize"] = Value::Null;
        spec["output"] = json!({ "destinations": [{ "name": "audit" }, { "name": "billing" }] });
        let mut bench = Gateways::new(2, spec).await;
        let facts: [Arc<FakeFacts>; 2] = Default::default();
        for (index, facts) in facts.iter().enumerate() {
            let journal: Arc<dyn Journal> = Arc::clone(&bench.journals[index]) as _;
            let source = Local::new(journal, Arc::<FakeFacts>::clone(facts));
            bench.links[index] = Link::to(Arc::new(source));
        }
        let shop = Self { bench, facts };
        shop.report(0, &["billing"]);
        shop.report(1, &[]);
        shop
    }

    /// Lets a gateway say that these entries are behind from now on, and that the others have sent all events.
    fn report(&self, gateway: usize, behind: &[&str]) {
        let queue = |name: &'static str| {
            let is_behind = behind.contains(&name);
            ForwardState {
                name: name.to_owned(),
                queued: 1,
                sent: u64::from(!is_behind),
                backlog: u64::from(is_behind),
                behind_since: is_behind.then(|| self.bench.clock.now()),
                failure: is_behind.then(|| ForwardProblem {
                    reason: "ReceiverFails".to_owned(),
                    message: "500".to_owned(),
                }),
                ..ForwardState::default()
            }
        };
        let state = IngestorState {
            destinations: vec![queue("audit"), queue("billing")],
            ..serving(1)
        };
        self.facts[gateway].set(&self.bench.uid, Some(state));
    }

    /// Returns the fingerprint of each Observation, and whether it is an end, sorted.
    async fn notices_after(&self, minutes: u64) -> Vec<String> {
        sleep(Duration::from_mins(minutes)).await;
        let mut notices = Vec::new();
        for observation in self.bench.observations().await {
            let spec = observation.spec;
            let verb = if spec.ended.unwrap() {
                "ends"
            } else {
                "begins"
            };
            let fingerprint = spec.details["fingerprint"].as_str().unwrap();
            notices.push(format!("{fingerprint} {verb}"));
        }
        notices.sort();
        notices
    }
}

#[tokio::test(start_paused = true)]
async fn takeovers_give_one_pair() {
    let mut shop = Shop::new(json!({})).await;
    let first = shop.bench.sole_engine().await;
    assert_eq!(shop.notices_after(2).await, [OPENED]);
    first.stopped().cancel();
    shop.report(0, &["billing"]);
    let _second = shop.bench.sole_engine().await;
    assert_eq!(shop.notices_after(2).await, [OPENED]);

    // This time, the former owner runs on.
    shop.report(0, &[]);
    sleep(Duration::from_secs(30)).await;
    let _third = shop.bench.sole_engine().await;
    assert_eq!(shop.notices_after(3).await, [OPENED, ENDED]);
    shop.bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_journal_ends_nothing() {
    let mut shop = Shop::new(json!({})).await;
    let engine = shop.bench.sole_engine().await;
    assert_eq!(shop.notices_after(2).await, [OPENED]);
    shop.bench.links[0].set(State::Broken);
    assert_eq!(shop.notices_after(5).await, [OPENED]);

    // The next core has never met the journal.
    engine.stopped().cancel();
    let link = shop.bench.links.remove(0);
    let engine = shop.bench.sole_engine().await;
    assert_eq!(shop.notices_after(5).await, [OPENED]);

    // A gateway serves it again, and counts anew.
    link.set(UP);
    shop.report(0, &["billing"]);
    engine.attach(link.source());
    assert_eq!(shop.notices_after(2).await, [OPENED]);
    shop.report(0, &[]);
    assert_eq!(shop.notices_after(2).await, [OPENED, ENDED]);
    shop.bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_journal_keeps_no_incident_open() {
    let mut shop = Shop::new(json!({})).await;
    let engine = shop.bench.sole_engine().await;
    assert_eq!(shop.notices_after(2).await, [OPENED]);
    engine.detach(shop.bench.links[0].source().log());
    assert_eq!(shop.notices_after(5).await, [OPENED]);
    let stored = shop.bench.ingestors().get("github").await.unwrap();
    let target = Target::of(&stored.metadata);
    abandon(&shop.bench.client, &target, &[], 0).await.unwrap();
    assert_eq!(shop.notices_after(2).await, [OPENED, ENDED]);
    shop.bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn each_entry_has_its_own_incident_until_the_ingestor_is_deleted() {
    let mut shop = Shop::new(json!({})).await;
    let audit = [
        "local/team/github/audit begins",
        "local/team/github/audit ends",
    ];
    shop.report(1, &["audit"]);
    let _engine = shop.bench.sole_engine().await;
    assert_eq!(shop.notices_after(2).await, [audit[0], OPENED]);
    shop.report(0, &[]);
    assert_eq!(shop.notices_after(2).await, [audit[0], OPENED, ENDED]);
    shop.bench.ingestors().delete_named("github").await;
    assert_eq!(
        shop.notices_after(1).await,
        [audit[0], audit[1], OPENED, ENDED]
    );
    shop.bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn beside_placement_the_fingerprint_names_the_region() {
    let mut shop = Shop::new(json!({ "placement": { "regions": ["eu", "us"] } })).await;
    let replica = shop.bench.replica("core#1");
    replica.engine.set_region("eu");
    replica.own_all(1);
    assert_eq!(
        shop.notices_after(2).await,
        ["eu/team/github/billing begins"]
    );
    shop.bench.close().await;
}
