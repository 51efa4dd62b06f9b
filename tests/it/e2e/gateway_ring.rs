//! Tests the ring with two gateways as processes of their own.
//!
//! On a busy machine an owner can miss its second, and then a repeat is rightly stored again. So a test that expects
//! a repeat to be recognised tries new ids until one is. `make chaos S=ring` counts the repeats of 10,000.

use std::{
    fs,
    ops::Range,
    sync::atomic::{AtomicU64, Ordering},
};

use api::Ingestor;
use futures::future::join_all;
use http::Request;
use http_body_util::Full;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::process::{Installation, Process, reserved_port, send_signal};
use crate::{
    command::{Output, zen_fabric},
    common::{
        api::{Cluster, ingestor_manifest},
        create, eventually, found,
        web::{Answer, Sender},
    },
    store::service::{FALLBACK, NAMESPACE, ORDERED, PLAIN, REPLYING, Service, offer},
};

/// Ingestor with `response.after`.
const AWAITED: &str = "awaited";

/// Ingestors that take bodies of 2 MiB, and that make Observations, which no core does here.
const LARGE: &str = "large";
const OBSERVED: &str = "observed";

/// So many ids all have the same owner less than once in a million rounds.
const ROUND: u64 = 32;

struct Gateway {
    process: Process,
    url: String,
    admin: String,
}

struct Bed {
    service: Service,
    installation: Installation,
    ports: [u16; 2],
    next_id: AtomicU64,
    cluster: Cluster,
}

impl Bed {
    async fn new() -> Self {
        let cluster = Cluster::new().await;
        let service = Service::start(&cluster.client).await;
        let forwarding = |webhook| {
            let output = json!({ "destinations": [{ "name": "service" }] });
            json!({ "normalize": null, "source": { "webhook": webhook }, "output": output })
        };
        for (name, spec) in [
            (
                AWAITED,
                forwarding(json!({ "response": { "after": "service", "timeout": "10s" } })),
            ),
            (LARGE, forwarding(json!({ "maxBodyBytes": 2 << 20 }))),
            (OBSERVED, json!({})),
        ] {
            create::<Ingestor>(
                &cluster.client,
                NAMESPACE,
                ingestor_manifest(NAMESPACE, name, spec),
            )
            .await;
        }
        Self {
            service,
            installation: Installation::new(&cluster.kubeconfig).await,
            ports: [reserved_port(), reserved_port()],
            next_id: AtomicU64::new(0),
            cluster,
        }
    }

    /// Starts a gateway that learns of the ring as from the chart, and may reach the service.
    async fn member(&self, number: usize, flags: &str) -> Gateway {
        self.start(
            number,
            &format!("--receiver-networks=127.0.0.1/32 {flags}"),
            &[("ZEN_RING", &self.ring())],
        )
        .await
    }

    fn ring(&self) -> String {
        format!("127.0.0.1:{},127.0.0.1:{}", self.ports[0], self.ports[1])
    }

    async fn start(&self, number: usize, flags: &str, environment: &[(&str, &str)]) -> Gateway {
        let data = self.installation.data(&format!("gateway-{number}"));
        let _ = fs::remove_file(data.with_extension("ready.json"));
        let flags = format!(
            "--gateway-port=0 --journal-port=0 --ring-port={} {flags}",
            self.ports[number]
        );
        let mut process = self
            .installation
            .start_in("gateway", &data, &flags, environment);
        let ready: Value = process.ready().await;
        let [url, admin] = ["gateway", "admin"].map(|it| ready[it].as_str().unwrap().to_owned());
        Gateway {
            process,
            url,
            admin,
        }
    }

    fn new_ids(&self) -> Range<u64> {
        let first = self.next_id.fetch_add(ROUND, Ordering::Relaxed);
        first..first + ROUND
    }

    /// Sends a new id to `first` and then to `second`, until one is stored only once. Returns that id.
    async fn until_repeat_is_recognised(
        &self,
        ingestor: &str,
        first: &Gateway,
        second: &Gateway,
    ) -> u64 {
        found("a repeat is recognised", async || {
            first.until_members(2).await;
            second.until_members(2).await;
            let id = self.new_ids().start;
            let before = first.accepted().await + second.accepted().await;
            assert!(!offer(&first.url, ingestor, id).await.is_replay());
            let repeat = offer(&second.url, ingestor, id).await;
            let stored = first.accepted().await + second.accepted().await - before;
            (repeat.is_replay() && stored == 1).then_some(id)
        })
        .await
    }
}

impl Gateway {
    /// Sends these events at once, asserts that all are accepted, and returns how many were repeats.
    async fn repeats_among(&self, ingestor: &str, ids: Range<u64>) -> u64 {
        let answers = join_all(ids.map(|id| offer(&self.url, ingestor, id))).await;
        for answer in &answers {
            assert_eq!(answer.status, 202, "{}", answer.text());
        }
        answers.iter().filter(|it| it.is_replay()).count() as u64
    }

    async fn post(&self, ingestor: &str, headers: &[(&str, String)], padding: usize) -> Answer {
        let url = format!("{}/hooks/{NAMESPACE}/{ingestor}", self.url);
        let mut request = Request::post(url).header("content-type", "application/json");
        for (name, value) in headers {
            request = request.header(*name, value);
        }
        let body = format!(
            r#"{{"n":{},"padding":"{}"}}"#,
            u64::MAX,
            crate::common::filler(padding)
        );
        Sender::new()
            .send(request.body(Full::from(body)).unwrap())
            .await
            .unwrap()
    }

    async fn metric(&self, series: &str) -> u64 {
        let (text, series) = (
            self.process.ask("/metrics").await.text(),
            format!("zen_fabric_gateway_{series} "),
        );
        let value = text.lines().find_map(|line| line.strip_prefix(&series));
        value.unwrap().parse().unwrap()
    }

    async fn accepted(&self) -> u64 {
        self.metric(r#"requests_total{outcome="accepted"}"#).await
    }

    async fn events(&self, result: &str) -> u64 {
        self.metric(&format!("ring_events_total{{result=\"{result}\"}}"))
            .await
    }

    async fn fallbacks(&self, reason: &str) -> u64 {
        self.metric(&format!("ring_fallbacks_total{{reason=\"{reason}\"}}"))
            .await
    }

    async fn until_members(&self, count: u64) {
        eventually(&format!("the ring has {count} members"), async || {
            self.metric("ring_members").await == count
        })
        .await;
    }

    fn signal(&self, signal: Signal) {
        send_signal(self.process.pid(), signal).unwrap();
    }
}

fn key(id: u64) -> (&'static str, String) {
    ("idempotency-key", id.to_string())
}

async fn ring_gateways(one: &Gateway, other: &Gateway) -> Output {
    zen_fabric(&format!(
        "ring gateways --admin-url {} --admin-url {}",
        one.admin, other.admin
    ))
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeat_is_recognised_at_any_gateway() {
    let bed = Bed::new().await;
    let (a, b) = (bed.member(0, "").await, bed.member(1, "").await);
    for ingestor in [PLAIN, AWAITED] {
        let id = bed.until_repeat_is_recognised(ingestor, &a, &b).await;
        bed.service.until_it_has(&[id]).await;
        assert_eq!(bed.service.requests_for(&[id]), 1);
    }
    eventually(
        "the owner waits as preferred, and refuses another body",
        async || {
            let headers = [key(bed.new_ids().start), ("prefer", "wait=1".to_owned())];
            let answers = [
                a.post(OBSERVED, &headers, 0).await,
                b.post(OBSERVED, &headers, 0).await,
            ];
            assert!(answers[0].header("location").is_some());
            assert_eq!(answers[0].header("location"), answers[1].header("location"));
            answers
                .iter()
                .all(|it| it.header("preference-applied") == Some("wait=1"))
                && answers[1].is_replay()
                && a.post(OBSERVED, &headers, 1).await.status == 409
                && b.post(OBSERVED, &headers, 1).await.status == 409
        },
    )
    .await;
    eventually("both gateways see both", async || {
        let shown = ring_gateways(&a, &b).await;
        shown.err.is_empty() && shown.ok().matches(" 2/2 ").count() == 2
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn explain_names_the_gateway_that_stores_the_events_of_an_endpoint() {
    let bed = Bed::new().await;
    let flags = format!("--ring={} --ring-gateways-per-endpoint=1", bed.ring());
    let named = |name| [("ZEN_FABRIC_POD_NAME", name)];
    let gateways = [
        bed.start(0, &flags, &named("gateway-0")).await,
        bed.start(1, &flags, &named("gateway-1")).await,
    ];
    let map = bed.installation.data("map.json");
    let without_cores = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "ShardMap",
        "spec": {
            "term": 1, "version": 1, "leader": "core-0#1", "buckets": 1024,
            "members": [], "assignments": [], "moves": [],
        },
    });
    fs::write(&map, without_cores.to_string()).unwrap();
    let ingestor = bed.cluster.api::<Ingestor>(NAMESPACE).get(PLAIN).await;
    let explain = format!(
        "ring explain {} --file {} --admin-url {} --admin-url {}",
        ingestor.unwrap().metadata.uid.unwrap(),
        map.display(),
        gateways[0].admin,
        gateways[1].admin
    );
    let owner = found("one gateway stores a whole round", async || {
        let mut before = Vec::new();
        for gateway in &gateways {
            gateway.until_members(2).await;
            before.push(gateway.accepted().await);
        }
        let ids = bed.new_ids();
        gateways[0].repeats_among(PLAIN, ids.clone()).await;
        let repeats = gateways[1].repeats_among(PLAIN, ids).await;
        let stored = [
            gateways[0].accepted().await - before[0],
            gateways[1].accepted().await - before[1],
        ];
        let owner = stored.iter().position(|it| *it == ROUND);
        owner.filter(|_| repeats == ROUND && stored.contains(&0))
    })
    .await;
    let line = format!("Ring:    its shard has 1 of 2 gateways: gateway-{owner}. Events bypass");
    eventually("both gateways name that one", async || {
        zen_fabric(&explain).await.ok().contains(&line)
    })
    .await;
    let shown = zen_fabric(&format!("{explain} -o json")).await.ok();
    let shown: Value = serde_json::from_str(&shown).unwrap();
    assert_eq!(shown["gateways"], json!([format!("gateway-{owner}")]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ordered_large_and_nameless_events_stay_where_they_arrive() {
    let bed = Bed::new().await;
    let ids = bed.new_ids();
    let gateways = [bed.member(0, "").await, bed.member(1, "").await];
    for gateway in &gateways {
        gateway.until_members(2).await;
        assert_eq!(gateway.repeats_among(ORDERED, ids.clone()).await, 0);
        assert!(!gateway.post(LARGE, &[key(0)], 1 << 20).await.is_replay());
        assert!(!gateway.post(PLAIN, &[], 0).await.is_replay());
        assert_eq!(gateway.accepted().await, ROUND + 2);
        assert_eq!(gateway.events("handed_over").await, 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frozen_or_killed_owner_causes_no_refusal() {
    let bed = Bed::new().await;
    let (a, b) = (bed.member(0, "").await, bed.member(1, "").await);
    for signal in [Signal::STOP, Signal::KILL] {
        a.until_members(2).await;
        b.signal(signal);
        let ids = bed.new_ids();
        assert_eq!(a.repeats_among(PLAIN, ids.clone()).await, 0);
        bed.service.until_it_has(&Vec::from_iter(ids)).await;
        a.until_members(1).await;
        b.signal(Signal::CONT);
    }
    let shown = ring_gateways(&a, &b).await;
    shown.prints(1, "100%");
    shown.complains(1, "a gateway doesn't answer");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn awaited_event_is_sent_by_the_caller_if_its_owner_dies_or_is_blocked() {
    let bed = Bed::new().await;
    let a = bed.member(0, "").await;
    // Without --receiver-networks this gateway stores events, and can't deliver them.
    let flags = format!("--ring={}", bed.ring());
    let mut owner = Some(bed.start(1, &flags, &[]).await);
    eventually("the owner has died with a waiting sender's event", async || {
        a.until_members(2).await;
        let mut sending = Box::pin(a.repeats_among(AWAITED, bed.new_ids()));
        tokio::select! {
            _ = &mut sending => return false,
            () = eventually("it has one", async || a.events("handed_over").await > 0) => drop(owner.take()),
        }
        sending.await == 0
    })
    .await;

    let owner = bed.start(1, &flags, &[]).await;
    owner
        .process
        .line_with("events don't reach a Destination")
        .await;
    eventually(
        "the blocked owner leaves new events to the caller",
        async || {
            a.until_members(2).await;
            let before = a.events("fallback").await;
            let answers = join_all(bed.new_ids().map(|id| offer(&a.url, AWAITED, id))).await;
            answers.iter().all(|it| it.status == 202) && a.events("fallback").await > before
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sender_gets_the_fallback_and_no_second_copy_if_the_owner_dies_before_the_reply() {
    let bed = Bed::new().await;
    let a = bed.member(0, "").await;
    // Without --receiver-networks this gateway stores events, and can't deliver them.
    let mut owner = Some(bed.start(1, &format!("--ring={}", bed.ring()), &[]).await);
    eventually("the owner has died with a waiting sender's event", async || {
        a.until_members(2).await;
        let (id, stored_here) = (bed.new_ids().start, a.accepted().await);
        let mut sending = Box::pin(offer(&a.url, REPLYING, id));
        tokio::select! {
            _ = &mut sending => return false,
            () = eventually("it has one", async || a.events("handed_over").await > 0) => drop(owner.take()),
        }
        assert_eq!(sending.await.text(), FALLBACK);
        assert_eq!(a.accepted().await, stored_here);
        true
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gateway_without_the_ring_owns_nothing_and_joining_moves_a_part() {
    let bed = Bed::new().await;
    let (a, outsider) = (bed.member(0, "").await, bed.start(1, "", &[]).await);
    a.until_members(1).await;
    let shown = ring_gateways(&a, &outsider).await;
    shown.complains(1, "see different members");
    shown.prints(1, "it runs without --ring");
    assert_eq!(outsider.repeats_among(PLAIN, bed.new_ids()).await, 0);
    let rounds = [(); 4].map(|()| bed.new_ids());
    for ids in rounds.clone() {
        assert_eq!(a.repeats_among(PLAIN, ids).await, 0);
    }
    assert_eq!(a.events("own").await, 4 * ROUND);

    drop(outsider);
    let b = bed.member(1, "--shutdown-delay=15s").await;
    let mut recognised = 0;
    for ids in rounds {
        b.until_members(2).await;
        assert_eq!(
            a.repeats_among(PLAIN, ids.clone()).await,
            ROUND,
            "a gateway answers what it remembers"
        );
        recognised += b.repeats_among(PLAIN, ids).await;
    }
    assert!((1..4 * ROUND).contains(&recognised), "{recognised}");

    b.signal(Signal::TERM);
    b.until_members(0).await;
    a.until_members(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_own_full_share_causes_429() {
    let bed = Bed::new().await;
    bed.service.go_down();
    let full = bed
        .member(1, "--journal-share-bytes=4MiB --max-body-bytes=1MiB")
        .await;
    for padding in [512 << 10, 16 << 10] {
        eventually("the share is full", async || {
            full.post(PLAIN, &[], padding).await.status == 429
        })
        .await;
    }
    let a = bed.member(0, "").await;
    eventually("an event of the full owner is stored here", async || {
        let answer = a.post(PLAIN, &[key(bed.new_ids().start)], 32 << 10).await;
        assert_eq!(answer.status, 202, "{}", answer.text());
        a.fallbacks("refused").await > 0
    })
    .await;
    let mut with_reason = 0;
    for reason in [
        "refused",
        "congested",
        "unreachable",
        "timeout",
        "store_stalled",
    ] {
        with_reason += a.fallbacks(reason).await;
    }
    assert_eq!(a.events("fallback").await, with_reason);
    assert_eq!(a.events("handed_over").await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owner_with_another_ingestor_of_that_name_leaves_its_events_to_the_caller() {
    let (mut bed, other_cluster) = (Bed::new().await, Cluster::new().await);
    let _other_service = Service::start(&other_cluster.client).await;
    let a = bed.member(0, "").await;
    bed.installation.kubeconfig = other_cluster.kubeconfig.as_str().into();
    let stale = bed.member(1, "").await;
    eventually("the owner has refused an event", async || {
        let ids = bed.new_ids();
        assert_eq!(a.repeats_among(PLAIN, ids.clone()).await, 0);
        bed.service.until_it_has(&Vec::from_iter(ids)).await;
        a.events("fallback").await > 0
    })
    .await;
    assert_eq!(stale.accepted().await, 0);
}
