//! Tests several regions in one process. Each has its own API, journal and gateway, and the gateways reach each
//! other over mutual TLS.

mod paypal;

use std::{path::PathBuf, sync::Arc, time::Duration};

use base::{
    IngestorUid, PackedHeaders,
    tasks::Tasks,
    testing::clock::ManualClock,
    time::{Clock as _, SystemClock},
};
use gateway::{Gateway, Handle, Options, PreparedGateway, Surroundings};
use ops::ready::Readiness;
use peer::{Credentials, PeerIdentity, Role, ca::Dev};
use region::{Availability, Dependencies, ForwardedEvent, Outcome, Regions, Terms};
use reports::facts::IngestorState;
use serde_json::json;
use tempfile::TempDir;
use tokio::net::TcpListener;

use super::world::{
    GITHUB, World, github, github_with, ingestor, loopback, send_to, signed, text_body, until_facts,
};
use crate::common::{
    PATIENCE,
    api::{ApiExt as _, uid_of},
    assert_contains, until,
    web::Answer,
};

const BODY: &[u8] = br#"{"n":1}"#;

/// Test environment for several regions: a folder with the regions file, which has each region's address, and a
/// listening socket for each region that has not been started yet.
struct Topology {
    /// Clock of the gateways in all regions.
    clock: ManualClock,
    options: Options,
    dir: TempDir,
    listeners: Vec<(&'static str, TcpListener)>,
}

/// A simulated region with its own API server and journal. Two gateways store events in this journal: `gateway`
/// works together with other regions, and the one in `world` works as if there were no others.
struct Region {
    world: World,
    gateway: Handle,
    regions: Arc<Regions>,
    tasks: Tasks,
}

impl Topology {
    async fn new(names: &[&'static str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (mut listeners, mut text) = (Vec::new(), String::new());
        for name in names {
            let address = testbed::ports::reserve_address().unwrap();
            let listener = TcpListener::bind(address).await.unwrap();
            Dev::kept(&dir.path().join(name)).unwrap();
            text += &format!("{name}: {{address: '{address}', ca: {name}/tls.crt}}\n");
            listeners.push((*name, listener));
        }
        std::fs::write(dir.path().join("regions.yaml"), text).unwrap();
        Self {
            clock: ManualClock::at(SystemClock.now()),
            options: loopback(),
            dir,
            listeners,
        }
    }

    fn file(&self) -> PathBuf {
        self.dir.path().join("regions.yaml")
    }

    /// Returns the certificate of the CA with this name, which is created if it doesn't exist.
    fn authority(&self, name: &str) -> String {
        let dir = self.dir.path().join(name);
        Dev::kept(&dir).unwrap();
        std::fs::read_to_string(dir.join("tls.crt")).unwrap()
    }

    /// Replaces the file with the CA certificates by which the other regions recognise this region's gateways.
    fn replace_authorities(&self, region: &Region, authorities: &str) {
        let path = self.dir.path().join(region.regions.own()).join("tls.crt");
        let new = path.with_extension("new");
        std::fs::write(&new, authorities).unwrap();
        std::fs::rename(new, path).unwrap();
    }

    /// Starts a region with its own API server, journal and gateway.
    async fn start(&mut self, name: &str) -> Region {
        let at = self.listeners.iter().position(|(known, _)| *known == name);
        let (_, listener) = self.listeners.remove(at.unwrap());
        let world = World::new().await;
        let tasks = Tasks::new();
        let authority = Dev::kept(&self.dir.path().join(name)).unwrap();
        let identity = PeerIdentity::new("f", Role::Gateway, None).unwrap();
        let files = authority.issue(&identity).unwrap();
        let ports = Dependencies {
            credentials: Credentials::load(files, &world.registry).await.unwrap(),
            clock: Arc::new(self.clock.clone()),
            tasks: tasks.clone(),
        };
        let regions = Regions::open(name, self.file(), ports, &world.registry);
        let regions = regions.await.unwrap();
        let prepared = PreparedGateway::of(self.options.clone()).await.unwrap();
        let readiness = Readiness::new();
        let with = Surroundings {
            client: world.client.clone(),
            journal: Arc::clone(&world.journal),
            clock: Arc::new(self.clock.clone()),
            registry: &prometheus::Registry::new(),
            readiness: &readiness,
            tasks: &tasks,
        };
        let prepared = prepared.among(name, Some(Arc::clone(&regions)));
        let gateway = Gateway::serve(prepared, with).await.unwrap();
        regions.serve(listener, gateway.taker());
        until("the gateway is ready", || {
            readiness.failing_checks().is_empty()
        })
        .await;
        Region {
            world,
            gateway,
            regions,
            tasks,
        }
    }

    /// Starts these regions, and waits until each of them knows that the others accept events.
    async fn all<const N: usize>(&mut self, names: [&str; N]) -> [Region; N] {
        let mut started = Vec::new();
        for name in names {
            started.push(self.start(name).await);
        }
        for region in &started {
            region.until_others_up(N - 1).await;
        }
        started.try_into().unwrap_or_else(|_| unreachable!())
    }
}

/// Starts the regions `eu` and `us`. In both, the Ingestor `github` has this placement.
async fn pair(regions: &[&str], copies: u32) -> (Topology, [Region; 2]) {
    let mut topology = Topology::new(&["eu", "us"]).await;
    let pair = topology.all(["eu", "us"]).await;
    for region in &pair {
        region.place(regions, copies).await;
    }
    (topology, pair)
}

fn drained() -> Availability {
    Availability {
        refuses: Some("it is drained".to_owned()),
        alone: false,
    }
}

/// Creates an Ingestor in the API server of one region, and returns its UID. `regions` are the regions that accept
/// its events, and `copies` is the number of regions that store each event.
async fn apply(world: &World, name: &str, regions: &[&str], copies: u32) -> IngestorUid {
    let webhook = github_with("maxBodyBytes", 4_000_000);
    let mut manifest = json!(ingestor(name, webhook));
    manifest["spec"]["placement"] = json!({ "regions": regions, "copies": copies });
    uid_of(&world.ingestors().create_from(manifest).await)
}

impl Region {
    /// Waits until this region knows that `others` other regions accept events.
    async fn until_others_up(&self, others: usize) {
        let up = || self.world.counter("region_up", "");
        until("other regions accept events", || up() == others as u64).await;
    }

    /// Creates the Ingestor `github` with this placement, and waits until the region's gateway serves it.
    async fn place(&self, regions: &[&str], copies: u32) {
        let uid = apply(&self.world, "github", regions, copies).await;
        until_facts(&self.gateway, &uid, |facts| facts.serving).await;
    }

    /// Returns the UID of the region's only Ingestor.
    fn uid(&self) -> IngestorUid {
        let [(uid, _)] = self.gateway.facts().all().try_into().unwrap();
        uid
    }

    async fn deliver(&self, id: &str, body: &[u8]) -> Answer {
        let address = self.gateway.address();
        self.world.deliver_to(address, id, body).await
    }

    async fn post(&self, path: &str, key: &str, body: &[u8]) -> Answer {
        let request = signed(path, &[("Idempotency-Key", key)], body);
        send_to(self.gateway.address(), &request).await
    }

    /// Returns the number of requests that the region's journal has stored.
    fn stored(&self) -> u64 {
        let tallies = self.world.journal.tallies();
        tallies.iter().map(|(_, tally)| tally.requests).sum()
    }

    async fn stop(&self) {
        self.tasks.stop(PATIENCE).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn handover_keeps_body_limit() {
    let mut topology = Topology::new(&["eu"]).await;
    let [eu] = topology.all(["eu"]).await;
    eu.place(&["eu"], 1).await;
    let take = async |id: &str, bytes: usize| {
        let handed = ForwardedEvent {
            namespace: "team".to_owned(),
            name: "github".to_owned(),
            event_id: format!("github/{id}").into(),
            apart: false,
            rewritten: false,
            traceparent: None,
            headers: PackedHeaders::default(),
            query: "".into(),
            body: vec![b' '; bytes].into(),
        };
        eu.gateway.taker().take(handed, Terms::default()).await
    };
    assert!(matches!(take("d-1", 100).await, Outcome::Stored { .. }));
    let large = take("d-2", 4_000_001).await;
    assert!(matches!(large, Outcome::Refused(why) if why.contains("maxBodyBytes")));
    assert_eq!(eu.stored(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn event_is_stored_at_home() {
    let (_topology, [eu, us]) = pair(&["eu", "us"], 1).await;

    let first = us.deliver("d-1", BODY).await;
    assert_eq!(first.status, 202);
    assert_eq!(first.json()["id"], "github/d-1");
    assert_eq!(first.header("location"), None, "it lies elsewhere");
    assert!(!first.is_replay());
    assert_eq!((eu.stored(), us.stored()), (1, 0));

    let again = us.deliver("d-1", BODY).await;
    assert_eq!(again.json(), first.json());
    assert!(again.is_replay());
    let there = eu.deliver("d-1", BODY).await;
    assert!(there.is_replay());
    assert!(there.header("location").is_some(), "its home has the name");
    // An App's hook and a repository's have one id: two events, here as there.
    let other = us.deliver("d-1", br#"{"n":2}"#).await;
    assert_contains(&other.text(), r#""id":"github/d-1~"#);
    assert_eq!((eu.stored(), us.stored()), (2, 0));

    let records = eu.world.records(&eu.uid()).await;
    let event = &records[0].event;
    assert_eq!((&*event.event_id, &event.body[..]), ("github/d-1", BODY));
    let named = |name: &str| event.headers.pairs().any(|(known, _)| known == name);
    assert!(named("x-github-delivery") && named("content-type"));
    assert!(!named("x-hub-signature-256"), "no credential moves");

    assert_eq!(us.post(GITHUB, "k", BODY).await.json()["id"], "header/k");
    us.post(GITHUB, "k", br#"{"n":2}"#).await.is_problem(409);
    assert_eq!(eu.stored(), 3);

    // Pieces of a body come together again.
    let large = text_body(3_000_000);
    assert_eq!(us.deliver("large", &large).await.status, 202);
    let records = eu.world.records(&eu.uid()).await;
    assert_eq!(records.last().unwrap().event.body, large);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_listed_regions_stand_in() {
    let names = ["eu", "us", "ap"];
    let mut topology = Topology::new(&names).await;
    let [eu, us, ap] = topology.all(names).await;
    for region in [&eu, &us, &ap] {
        region.place(&["eu", "us"], 1).await;
    }
    assert_eq!(ap.deliver("d-1", BODY).await.status, 202);
    assert_eq!(eu.stored(), 1);

    eu.stop().await;
    assert_eq!(us.deliver("d-2", BODY).await.status, 202);
    assert_eq!(ap.deliver("d-3", BODY).await.status, 202);
    assert_eq!(us.stored(), 2);

    us.stop().await;
    ap.deliver("d-4", BODY).await.is_problem(503);
    assert_eq!(ap.stored(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn early_delivery_is_stored_once() {
    let mut topology = Topology::new(&["eu", "us"]).await;
    let us = topology.start("us").await;
    us.place(&["eu", "us"], 1).await;
    assert_eq!(us.deliver("d-1", BODY).await.status, 202);
    assert_eq!(us.stored(), 1);

    let eu = topology.start("eu").await;
    us.until_others_up(1).await;
    // The next region takes what the first one has no Ingestor for.
    assert_eq!(us.deliver("d-2", BODY).await.status, 202);
    assert_eq!(us.stored(), 2);
    eu.place(&["eu", "us"], 1).await;
    assert!(us.deliver("d-1", BODY).await.is_replay());
    assert_eq!(us.deliver("d-3", BODY).await.status, 202);
    assert_eq!((eu.stored(), us.stored()), (1, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_list_picks_one_home() {
    let (_topology, [eu, us]) = pair(&[], 1).await;
    assert_eq!(eu.deliver("d-1", BODY).await.status, 202);
    assert_eq!(us.deliver("d-2", BODY).await.status, 202);
    let stored = (eu.stored(), us.stored());
    assert!(matches!(stored, (2, 0) | (0, 2)), "one home: {stored:?}");

    let plain = json!(ingestor("plain", github()));
    let uid = uid_of(&us.world.ingestors().create_from(plain).await);
    until_facts(&us.gateway, &uid, |facts| facts.serving).await;
    assert_eq!(us.post("/hooks/team/plain", "k", BODY).await.status, 202);
    assert_eq!(us.world.tally(&uid).requests, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn answer_waits_for_two_copies() {
    let (topology, [eu, us]) = pair(&["eu", "us"], 2).await;
    for (n, region) in (1..).zip([&eu, &us]) {
        let answer = region.deliver(&format!("d-{n}"), BODY).await;
        assert_eq!(answer.status, 202);
        assert!(answer.header("location").is_some(), "one copy is here");
        assert_eq!((eu.stored(), us.stored()), (n, n));
    }
    us.stop().await;
    eu.deliver("d-3", BODY).await.is_problem(503);
    assert_eq!(eu.stored(), 2, "one copy isn't enough at first");
    topology.clock.advance(Duration::from_secs(11));
    assert_eq!(eu.deliver("d-3", BODY).await.status, 202);
    assert_eq!(eu.stored(), 3);
    let facts = eu.gateway.facts().facts(&eu.uid()).unwrap();
    assert!(facts.single, "whoever looks at the status is told");
}

#[tokio::test(flavor = "multi_thread")]
async fn repeat_makes_second_copy() {
    let mut topology = Topology::new(&["eu", "us"]).await;
    let [eu, us] = topology.all(["eu", "us"]).await;
    eu.place(&["eu", "us"], 2).await;
    // As if a gateway of `us` had died when it had handed the first copy over.
    us.place(&["eu", "us"], 1).await;
    assert_eq!(us.deliver("d-1", BODY).await.status, 202);
    assert_eq!((eu.stored(), us.stored()), (1, 0));
    for _ in 0..2 {
        let again = eu.deliver("d-1", BODY).await;
        assert_eq!(again.status, 202);
        assert!(again.is_replay());
        assert_eq!((eu.stored(), us.stored()), (1, 1));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lone_gateway_keeps_placement() {
    let world = World::new().await;
    let elsewhere = apply(&world, "elsewhere", &["eu", "us"], 1).await;
    let here = apply(&world, "here", &["eu", "local"], 1).await;
    let twice = apply(&world, "twice", &[], 2).await;
    let send = async |uid: &IngestorUid, name: &str| {
        world.facts(uid, |facts| facts.serving).await;
        let path = format!("/hooks/team/{name}");
        world.post_signed(&path, &[], BODY).await
    };
    send(&elsewhere, "elsewhere").await.is_problem(503);
    assert_eq!(world.tally(&elsewhere).requests, 0);
    let names_the_flag = |facts: &IngestorState| {
        let refused = facts.refused_requests.first();
        refused.is_some_and(|one| one.detail.contains("--regions"))
    };
    world.facts(&elsewhere, names_the_flag).await;
    assert_eq!(send(&here, "here").await.status, 202);
    assert_eq!(send(&twice, "twice").await.status, 202);
    world.facts(&twice, |facts| facts.single).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn different_lists_hand_over_once() {
    let mut topology = Topology::new(&["eu", "us"]).await;
    let [eu, us] = topology.all(["eu", "us"]).await;
    eu.place(&["us", "eu"], 1).await;
    us.place(&["eu", "us"], 1).await;
    assert_eq!(us.deliver("d-1", BODY).await.status, 202);
    assert_eq!((eu.stored(), us.stored()), (1, 0));
    assert_eq!(eu.deliver("d-2", BODY).await.status, 202);
    assert_eq!((eu.stored(), us.stored()), (1, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn drained_region_hands_over() {
    let (_topology, [eu, us]) = pair(&["eu", "us"], 1).await;
    eu.regions.set_availability(drained());
    assert_eq!(eu.deliver("d-1", BODY).await.status, 202);
    assert_eq!((eu.stored(), us.stored()), (0, 1));
    us.regions.set_availability(drained());
    eu.until_others_up(0).await;
    assert_eq!(eu.deliver("d-2", BODY).await.status, 202);
    assert_eq!((eu.stored(), us.stored()), (1, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn changing_ca_delays_nothing() {
    let (topology, [eu, us]) = pair(&["eu"], 1).await;
    let both = topology.authority("eu") + &topology.authority("next");
    let mut sent = 0;
    for authorities in [both.as_str(), "no certificate"] {
        topology.replace_authorities(&eu, authorities);
        // The file is read each second.
        for _ in 0..30 {
            sent += 1;
            let answer = us.deliver(&format!("d-{sent}"), BODY).await;
            assert_eq!(answer.status, 202, "{sent}");
            assert_eq!(eu.stored(), sent);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_ca_is_refused() {
    let (topology, [eu, us]) = pair(&["us"], 1).await;
    assert_eq!(eu.deliver("d-1", BODY).await.status, 202);
    topology.replace_authorities(&eu, &topology.authority("next"));
    us.until_others_up(0).await;
    // The connection of before would still bring it.
    eu.deliver("d-2", BODY).await.is_problem(503);
    assert_eq!(us.stored(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_keeps_two_copies() {
    let (_topology, [eu, us]) = pair(&["eu", "us"], 2).await;
    eu.regions.set_availability(drained());
    us.until_others_up(0).await;
    for (n, region) in (1..).zip([&us, &eu]) {
        let answer = region.deliver(&format!("d-{n}"), BODY).await;
        assert_eq!(answer.status, 202);
        assert_eq!((eu.stored(), us.stored()), (n, n));
    }
}
