//! Runs each verb through its command and through the console's routes, and compares.

use std::collections::BTreeSet;

use api::{Destination, Ingestor};
use http::{Request, StatusCode};
use http_body_util::Full;
use kube::Api;
use serde_json::{Value, json};
use tempfile::TempDir;
use testbed::recorder::Recorder;
use tokio::{io::AsyncWriteExt as _, net::TcpStream};

use super::Console;
use crate::{
    command::Output,
    common::{
        self,
        api::{ApiExt as _, ingestor_manifest},
        assert_contains, eventually, found, until,
        web::Sender,
    },
    e2e::{dev::Dev, process::Process},
};

/// A plan refuses to choose from a history that lags, as on a busy machine.
const LAGS: &str = "caught up";

impl Console {
    /// Returns the body for `apply`, once a plan lacks no gateway.
    pub(crate) async fn plan(&self, namespace: &str, verb: &str, filter: Value) -> Value {
        self.confirmed(namespace, json!({ "verb": verb, "filter": filter }))
            .await
    }

    /// Like [`Self::plan`], for a whole request.
    pub(crate) async fn confirmed(&self, namespace: &str, mut wish: Value) -> Value {
        let path = format!("/api/namespaces/{namespace}/changes/plan");
        let plan = self.until(&path, Some(&wish), |_| true).await;
        for field in ["count", "since", "until", "run"] {
            wish[field] = plan[field].clone();
        }
        wish
    }

    /// Returns the last state of a run.
    pub(crate) async fn apply(&self, namespace: &str, confirmed: &Value) -> Value {
        let changes = format!("/api/namespaces/{namespace}/changes");
        let run = format!("{changes}/{}", confirmed["run"].as_str().unwrap());
        found("the change has ended", async || {
            let answer = self.post(&format!("{changes}/apply"), confirmed).await;
            let state = self.get(&run).await.json();
            match state["state"].as_str() {
                Some("ended") => Some(state),
                Some("refused") if answer.status == 409 => Some(state),
                _ => {
                    println!("{}: {state}", answer.text());
                    None
                }
            }
        })
        .await
    }

    pub(crate) async fn change(&self, namespace: &str, verb: &str, filter: Value) -> Value {
        let confirmed = self.plan(namespace, verb, filter).await;
        self.apply(namespace, &confirmed).await
    }
}

/// `dev`, with a service that rejects what goes to `billing` or `ledger`, until it is mended.
pub(super) struct Shop {
    dir: TempDir,
    pub(super) dev: Dev,
    pub(super) console: Console,
    service: Recorder,
}

impl Shop {
    pub(super) async fn start() -> Self {
        let (dir, dev, console) = Console::in_dev(&[]).await;
        let service = Recorder::start(None, |request| {
            if request.uri().path().ends_with("/archive") {
                return StatusCode::NO_CONTENT;
            }
            StatusCode::UNPROCESSABLE_ENTITY
        });
        let service = service.unwrap();
        Self {
            dir,
            dev,
            console,
            service,
        }
    }

    fn mend(&self) {
        self.service.answer_with(|_| StatusCode::NO_CONTENT);
    }

    /// Creates a namespace with the Ingestor `hook`. A Destination named `held` is suspended.
    async fn forward(&self, namespace: &str, entries: Value) {
        let client = self.dev.client().await;
        common::namespace(&client, namespace).await;
        for entry in entries.as_array().unwrap() {
            let name = entry["name"].as_str().unwrap();
            let url = format!("{}/{namespace}/{name}", self.service.url);
            let destination = json!({
                "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "metadata": { "name": name },
                "spec": { "enabled": name != "held", "http": { "url": url, "retryOn": "ConnectFailure" } },
            });
            common::create::<Destination>(&client, namespace, destination).await;
        }
        let spec = json!({
            "source": { "webhook": { "eventTypeFrom": ["/type"] } }, "normalize": null,
            "output": { "keepFor": "1h", "destinations": entries },
        });
        let ingestor = ingestor_manifest(namespace, "hook", spec);
        common::create::<Ingestor>(&client, namespace, ingestor).await;
    }

    pub(super) async fn post(&self, namespace: &str, ingestor: &str, id: &str, mut body: Value) {
        body["id"] = json!(id);
        let url = format!("{}/hooks/{namespace}/{ingestor}", self.dev.ready.gateway);
        eventually("the event is accepted", async || {
            let request = Request::post(&url)
                .header("content-type", "application/json")
                .header("idempotency-key", id)
                .body(Full::from(body.to_string()));
            Sender::new().send(request.unwrap()).await.unwrap().status == 202
        })
        .await;
    }

    pub(super) async fn run(&self, namespace: &str, line: &str) -> Output {
        found("the history has caught up", async || {
            let output = self.dev.run(&format!("{line} -n {namespace}"), "").await;
            Some(output).filter(|it| !it.err.contains(LAGS))
        })
        .await
    }

    /// Returns each listed delivery as `EVENT DESTINATION OUTCOME REASON`.
    async fn deliveries(&self, namespace: &str, flags: &str) -> BTreeSet<String> {
        let line = format!("get events -o json --limit 0 {flags}");
        let mut deliveries = BTreeSet::new();
        for line in self.run(namespace, &line).await.ok().lines() {
            let event: Value = serde_json::from_str(line).unwrap();
            for it in event["deliveries"].as_array().unwrap() {
                let parts = [
                    &event["eventId"],
                    &it["destination"],
                    &it["outcome"],
                    &it["reason"],
                ];
                deliveries.insert(parts.map(|it| it.as_str().unwrap_or("-")).join(" "));
            }
        }
        deliveries
    }

    pub(super) async fn until_listed(
        &self,
        namespace: &str,
        flags: &str,
        text: &str,
        count: usize,
    ) {
        eventually(&format!("{count} are {text}"), async || {
            let deliveries = self.deliveries(namespace, flags).await;
            deliveries.iter().filter(|it| it.contains(text)).count() == count
        })
        .await;
    }

    /// Returns the Destination, the event's id and the `webhook-id` of what the service has accepted, sorted.
    fn accepted(&self, namespace: &str) -> Vec<[String; 3]> {
        let requests = self.service.accepted().into_iter();
        let mut accepted = Vec::from_iter(requests.filter_map(|request| {
            let name = request
                .uri()
                .path()
                .strip_prefix(&format!("/{namespace}/"))?;
            let body: Value = serde_json::from_slice(request.body()).unwrap();
            let webhook_id = request.headers()["webhook-id"].to_str().unwrap();
            Some([name, body["id"].as_str().unwrap(), webhook_id].map(str::to_owned))
        }));
        accepted.sort();
        accepted
    }

    async fn until_accepted(&self, namespace: &str, count: usize) -> Vec<[String; 3]> {
        until("the events arrive", || {
            self.accepted(namespace).len() >= count
        })
        .await;
        self.accepted(namespace)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_verb_does_what_its_command_does() {
    let shop = Shop::start().await;
    let namespaces @ [by_command, by_route] = ["by-command", "by-route"];
    let events = [
        ("a_1", "invoice.paid"),
        ("a_10", "Invoice.Paid"),
        ("b_1", "invoice.failed"),
        ("c_1", "order.created"),
        ("c_2", "order.created"),
    ];
    for namespace in namespaces {
        let entries = ["archive", "billing", "held"].map(|name| json!({ "name": name }));
        shop.forward(namespace, json!(entries)).await;
        for (id, kind) in events {
            shop.post(namespace, "hook", id, json!({ "type": kind }))
                .await;
        }
        for state in ["archive sent", "billing failed", "held waiting Disabled"] {
            shop.until_listed(namespace, "", state, 5).await;
        }
        shop.until_listed(namespace, "--failed --type '*'", "billing failed", 5)
            .await;
    }
    shop.mend();
    let orders = "body.type.startsWith(\"order\")";
    let cancel_orders = format!("cancel --destination held --where '{orders}'");
    // The last three numbers: changed events, refused ones, and all that the service has accepted since the start.
    #[rustfmt::skip]
    let steps = [
        ("cancel --failed c_1", "cancelFailed", json!({ "id": "c_1", "outcomes": ["failed"] }), 1, 0, 5),
        ("retry a_1 --destination billing", "retry", json!({ "id": "a_1", "outcomes": ["failed"] }), 1, 0, 6),
        ("retry --failed --type invoice.*", "retry", json!({ "type": "invoice.*", "outcomes": ["failed"] }), 2, 0, 8),
        ("retry --waiting --since 1h", "retry", json!({ "since": "1h", "outcomes": ["waiting"] }), 0, 5, 8),
        (&cancel_orders, "cancel", json!({ "destination": "held", "where": orders }), 2, 0, 8),
        ("retry --all", "retry", json!({}), 1, 3, 9),
        ("retry c_1 --destination billing", "retry", json!({ "id": "c_1", "destination": "billing" }), 1, 0, 10),
        ("resend --destination archive --contains order", "resend", json!({ "destination": "archive", "contains": "order" }), 2, 0, 12),
    ];
    for (line, verb, filter, events, refused, accepted) in steps {
        let printed = shop.run(by_command, &format!("{line} --yes -o json")).await;
        let of_command: Value = serde_json::from_str(&printed.out).unwrap();
        let of_route = shop.console.change(by_route, verb, filter).await;
        for result in [&of_command, &of_route] {
            let counts = [&result["events"], &result["refused"]];
            assert_eq!(counts, [events, refused], "{line}: {result}");
        }
        assert_eq!(of_route["isComplete"], of_command["complete"], "{line}");
        for note in printed.err.lines().filter(|it| it.contains("left out:")) {
            let note = json!(note.trim_start_matches("note: "));
            assert!(
                of_route["notes"].as_array().unwrap().contains(&note),
                "{note}: {of_route}"
            );
        }
        let mut arrived = Vec::new();
        for namespace in namespaces {
            let requests = shop.until_accepted(namespace, accepted).await.into_iter();
            arrived.push(Vec::from_iter(requests.map(|[name, id, _]| (name, id))));
            shop.until_listed(namespace, "", "billing waiting", 0).await;
        }
        assert_eq!(
            (&arrived[0], arrived[1].len()),
            (&arrived[1], accepted),
            "{line}"
        );
        eventually("both namespaces list the same", async || {
            shop.deliveries(by_command, "").await == shop.deliveries(by_route, "").await
        })
        .await;
    }
    for (verb, enabled) in [("resume", true), ("suspend", false)] {
        shop.run(by_command, &format!("{verb} held")).await.ok();
        let path = "/api/namespaces/by-route/destinations/held/enabled";
        let body = json!({ "enabled": enabled });
        shop.console
            .until(path, Some(&body), |it| it["enabled"] == enabled)
            .await;
        for namespace in namespaces {
            let api = Api::<Destination>::namespaced(shop.dev.client().await, namespace);
            assert_eq!(
                json!(api.get("held").await.unwrap())["spec"]["enabled"],
                enabled
            );
            assert_eq!(shop.until_accepted(namespace, 15).await.len(), 15);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_keeps_to_what_was_confirmed_and_is_done_once() {
    let shop = Shop::start().await;
    shop.forward("shop", json!([{ "name": "billing" }, { "name": "ledger" }]))
        .await;
    for number in 0..100 {
        shop.post(
            "shop",
            "hook",
            &format!("e_{number}"),
            json!({ "type": "a" }),
        )
        .await;
    }
    let all = json!({ "outcomes": ["failed"] });
    let confirmed = found("all have failed", async || {
        Some(shop.console.plan("shop", "retry", all.clone()).await).filter(|it| it["count"] == 200)
    })
    .await;
    shop.post("shop", "hook", "later", json!({ "type": "a" }))
        .await;
    shop.until_listed("shop", "--failed", "later", 2).await;
    shop.mend();

    let mut too_few = confirmed.clone();
    too_few["count"] = json!(199);
    let refused = shop.console.apply("shop", &too_few).await;
    assert_contains(refused["problem"].as_str().unwrap(), "now finds 200 events");
    assert_eq!(shop.accepted("shop").len(), 0);

    let confirmed = apply_and_hang_up(&shop.console, confirmed).await;
    let arrived = shop.until_accepted("shop", 200).await;
    let distinct = BTreeSet::from_iter(arrived.iter().map(|[name, id, _]| (name, id)));
    assert_eq!(distinct.len(), 200);
    assert!(arrived.iter().all(|[_, id, _]| id != "later"));
    assert_eq!(shop.console.apply("shop", &confirmed).await["events"], 200);

    a_run_keeps_its_webhook_id(&shop).await;
    wrong_requests_are_refused(&shop.console, confirmed).await;
}

/// Closes the connection as soon as the server knows the run. Returns what it has sent.
async fn apply_and_hang_up(console: &Console, mut confirmed: Value) -> Value {
    confirmed["run"] = json!("hung-up");
    let (host, body) = (
        console.origin.trim_start_matches("http://"),
        confirmed.to_string(),
    );
    let request = format!(
        "POST /api/namespaces/shop/changes/apply HTTP/1.1\r\nhost: {host}\r\nauthorization: Bearer {}\r\n\
         zen-console: 1\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        console.token,
        body.len()
    );
    let path = "/api/namespaces/shop/changes/hung-up";
    // On a busy machine the second count can be refused, which changes nothing.
    eventually("the run has ended", async || {
        let mut connection = TcpStream::connect(host).await.unwrap();
        connection.write_all(request.as_bytes()).await.unwrap();
        console
            .until_any(path, None, |it| it["state"].is_string())
            .await;
        drop(connection);
        let is_over = |it: &Value| it["state"] == "ended" || it["state"] == "refused";
        console.until_any(path, None, is_over).await["state"] == "ended"
    })
    .await;
    confirmed
}

async fn a_run_keeps_its_webhook_id(shop: &Shop) {
    let webhook_ids = async |count| {
        let arrived = shop.until_accepted("shop", count).await.into_iter();
        let own = arrived.filter(|[name, id, _]| name == "billing" && id == "e_7");
        Vec::from_iter(own.map(|[_, _, webhook_id]| webhook_id))
    };
    shop.until_listed("shop", "", "billing sent", 100).await;
    let one = json!({ "id": "e_7", "destination": "billing" });
    let confirmed = shop.console.plan("shop", "resend", one).await;
    let click = || shop.console.apply("shop", &confirmed);
    let (first, second) = tokio::join!(click(), click());
    assert_eq!([&first["events"], &second["events"]], [1, 1]);
    shop.until_accepted("shop", 201).await;
    shop.until_listed("shop", "", "billing sent", 100).await;
    assert_eq!(webhook_ids(201).await.len(), 2);

    // Another server doesn't know the run, like a second replica.
    let line = format!(
        "ui -n shop -o json --data-dir {}",
        shop.dir.path().join("data").display()
    );
    let other = Console::of_ui(Process::command(&shop.dir.path().join("home"), &line)).await;
    let run = confirmed["run"].as_str().unwrap();
    let unknown = |it: &Value| {
        it["detail"]
            .as_str()
            .is_some_and(|it| it.contains("doesn't know that change"))
    };
    other
        .until_any(
            &format!("/api/namespaces/shop/changes/{run}"),
            None,
            unknown,
        )
        .await;
    assert_eq!(other.apply("shop", &confirmed).await["events"], 1);
    let all = webhook_ids(202).await;
    assert_eq!(
        (all.len(), BTreeSet::from_iter(&all).len()),
        (3, 2),
        "{all:?}"
    );
}

async fn wrong_requests_are_refused(console: &Console, confirmed: Value) {
    let with = |field: &str, value: Value| {
        let mut body = confirmed.clone();
        body[field] = value;
        body
    };
    let wish = |verb: &str, filter: Value| json!({ "verb": verb, "filter": filter });
    #[rustfmt::skip]
    let requests = [
        ("changes/apply", with("verb", json!("cancelFailed")), "that of another change"),
        ("changes/apply", with("run", json!("two words")), "the name of a run"),
        ("changes/apply", with("ignoreWhen", json!(true)), "unknown field"),
        ("changes/plan", wish("erase", json!({})), "unknown variant"),
        ("changes/plan", wish("retry", json!({ "idd": "e_1" })), "unknown field"),
        ("changes/plan", wish("retry", json!({ "id": "e_1000" })), "found no event e_1000"),
        ("changes/plan", wish("resend", json!({ "outcomes": ["waiting"] })), "cannot resend"),
        ("destinations/typo/enabled", json!({ "enabled": false }), "typo"),
        ("destinations/a%2Fb/enabled", json!({ "enabled": false }), "not the name of a Destination"),
    ];
    for (route, body, complaint) in requests {
        let complains = |it: &Value| {
            it["detail"]
                .as_str()
                .is_some_and(|it| it.contains(complaint))
        };
        console
            .until_any(
                &format!("/api/namespaces/shop/{route}"),
                Some(&body),
                complains,
            )
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delivery_is_resent_to_an_entry_that_is_switched_off() {
    let shop = Shop::start().await;
    let entries = json!([{ "name": "billing" }, { "name": "archive", "when": "false" }]);
    shop.forward("shop", entries).await;
    shop.post("shop", "hook", "one", json!({})).await;
    shop.until_listed("shop", "", "billing failed", 1).await;
    let is_found = |it: &Value| it["acceptances"][0]["deliveries"][1].is_object();
    let path = "/api/namespaces/shop/events/one";
    let event = shop.console.until(path, None, is_found).await;
    let deliveries = &event["acceptances"][0]["deliveries"];
    let button = json!({ "to": "archive", "verb": "resend", "unavailable": null });
    assert_eq!(deliveries[0]["actions"], json!([]));
    assert_eq!(deliveries[1]["otherReceivers"], json!([button]));

    let filter = json!({ "id": deliveries[1]["id"], "destination": "billing" });
    let wish = json!({ "verb": "resend", "filter": filter, "to": "archive" });
    let confirmed = shop.console.confirmed("shop", wish).await;
    assert_eq!(shop.console.apply("shop", &confirmed).await["events"], 1);
    shop.until_listed("shop", "", "archive sent", 1).await;
    shop.until_listed("shop", "--failed", "billing failed", 1)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_withheld_copy_is_sent_only_if_when_selects_it() {
    let shop = Shop::start().await;
    let entries = |when: &str| json!([{ "name": "archive", "when": when }]);
    shop.forward("shop", entries("body.partner == 'acme'"))
        .await;
    shop.post(
        "shop",
        "hook",
        "of_acme",
        json!({ "type": "a", "old": "acme" }),
    )
    .await;
    shop.post("shop", "hook", "of_other", json!({ "type": "a" }))
        .await;
    shop.until_listed("shop", "--failed", "WhenFailed", 2).await;
    for (filter, count) in [(json!({}), 2), (json!({ "id": "of_other" }), 1)] {
        let result = shop.console.change("shop", "retry", filter).await;
        assert_eq!([&result["events"], &result["refused"]], [0, count]);
        assert_contains(&result["notes"].to_string(), "still fails");
    }

    let ingestors = Api::<Ingestor>::namespaced(shop.dev.client().await, "shop");
    let patch = json!({ "spec": { "output": { "destinations": entries("body.?old.orValue('') == 'acme'") } } });
    ingestors.merge_patch("hook", patch).await;
    let result = found("the new `when` applies", async || {
        let result = shop
            .console
            .change("shop", "retry", json!({ "id": "of_other" }))
            .await;
        Some(result).filter(|it| it["refused"] == 0)
    })
    .await;
    assert_contains(&result["notes"].to_string(), "`when` is false now");
    assert_eq!(
        shop.console.change("shop", "retry", json!({})).await["events"],
        1
    );
    let arrived = shop.until_accepted("shop", 1).await;
    assert_eq!(
        Vec::from_iter(arrived.iter().map(|[_, id, _]| id)),
        ["of_acme"]
    );
}
