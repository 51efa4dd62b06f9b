//! Holds the routes of the view Events against `get events` and `describe event`.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use api::{Destination, Ingestor};
use axum::{Router, routing::post};
use base::{
    Millis,
    time::{Clock, SystemClock},
};
use http::{Request, StatusCode};
use http_body_util::Full;
use locate::{
    journals::{Gateways, Silent},
    namespace::Namespace,
    process::Transport,
};
use operate::verbs::{
    filter::{Filter, FilterJson},
    find::Finder,
};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::Console;
use crate::{
    common::{
        self, api::ingestor_manifest, assert_contains, eventually, found, until, web::Sender,
    },
    e2e::dev::Dev,
};

const SEARCH: &str = "/api/namespaces/shop/events/search";

/// The Ingestor `stripe` has a history, and `returns` has none. Of their Destinations, `billing` takes every event,
/// `ledger` rejects those with `to: ledger` until it is mended, and those with `to: vault` wait for `vault`.
struct Shop {
    dir: TempDir,
    dev: Dev,
    console: Console,
    is_mended: Arc<AtomicBool>,
}

/// An event's Ingestor and id, with the Destination and the outcome of each delivery.
type Summary = (String, String, Vec<(String, String)>);

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

fn summary(event: &Value) -> Summary {
    let delivery = |it: &Value| (text(&it["destination"]), text(&it["outcome"]));
    (
        text(&event["ingestor"]).replace("shop/", ""),
        text(&event["eventId"]),
        items(&event["deliveries"]).iter().map(delivery).collect(),
    )
}

fn to<'a>(event: &'a Value, destination: &str) -> &'a Value {
    let mut all = items(&event["deliveries"]).iter();
    all.find(|it| it["destination"] == destination)
        .unwrap_or(&Value::Null)
}

impl Console {
    /// Returns the rows of all pages, the oldest first.
    pub(super) async fn rows(&self, filter: &Value) -> Vec<Value> {
        let (mut rows, mut before) = (Vec::new(), Value::Null);
        loop {
            let request = json!({ "filter": filter, "before": before });
            let page = self.until(SEARCH, Some(&request), |_| true).await;
            let count = items(&page["rows"]).len();
            let is_full = page["older"].is_string() && page["searchedBackTo"].is_null();
            assert!(count == 100 || count < 100 && !is_full, "{count} rows");
            rows.extend_from_slice(items(&page["rows"]));
            before = page["older"].clone();
            if before.is_null() {
                rows.reverse();
                return rows;
            }
        }
    }
}

impl Shop {
    async fn start() -> Self {
        let (dir, dev, console) = Console::in_dev(&["--replicas=1"]).await;
        let is_mended = Arc::<AtomicBool>::default();
        let mended = Arc::clone(&is_mended);
        let ledger = async move || match mended.load(Ordering::SeqCst) {
            true => (StatusCode::OK, "booked"),
            false => (StatusCode::UNPROCESSABLE_ENTITY, "unknown field"),
        };
        let router = Router::new()
            .route("/billing", post(async |_: bytes::Bytes| "ok"))
            .route("/ledger", post(ledger));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });

        let client = dev.client().await;
        common::namespace(&client, "shop").await;
        for name in ["billing", "ledger", "vault"] {
            let http = json!({ "url": format!("http://{address}/{name}"), "giveUpOn": [422] });
            let manifest = json!({
                "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "metadata": { "name": name },
                "spec": { "enabled": name != "vault", "http": http },
            });
            common::create::<Destination>(&client, "shop", manifest).await;
        }
        let chosen = |name: &str| json!({ "name": name, "when": format!("body.to == '{name}'") });
        let entries = json!([{ "name": "billing" }, chosen("ledger"), chosen("vault")]);
        for (name, keep_for) in [("stripe", json!("1h")), ("returns", Value::Null)] {
            let webhook = json!({ "idempotency": { "field": "/id" }, "eventTypeFrom": ["/type"] });
            let output = json!({ "keepFor": keep_for, "destinations": entries });
            let spec =
                json!({ "source": { "webhook": webhook }, "normalize": null, "output": output });
            let manifest = ingestor_manifest("shop", name, spec);
            common::create::<Ingestor>(&client, "shop", manifest).await;
        }
        Self {
            dir,
            dev,
            console,
            is_mended,
        }
    }

    /// An event that has passed three Destinations becomes a dead letter at once.
    async fn send(&self, ingestor: &str, hops: u8, event: Value) {
        eventually("the event is accepted", async || {
            let url = format!("{}/hooks/shop/{ingestor}", self.dev.ready.gateway);
            let request = Request::post(url)
                .header("content-type", "application/json")
                .header("zen-hops", hops.to_string())
                .body(Full::from(event.to_string()));
            Sender::new().send(request.unwrap()).await.unwrap().status == 202
        })
        .await;
    }

    /// Returns what a command prints, once it has succeeded.
    async fn printed_text(&self, line: &str) -> String {
        let line = format!("{line} -n shop");
        let ask = async || Some(self.dev.run(&line, "").await).filter(|it| it.code == 0);
        found(&line, ask).await.out
    }

    async fn printed(&self, line: &str) -> Vec<Value> {
        let output = self.printed_text(&format!("{line} -o json")).await;
        let lines = output.lines();
        lines.map(|it| serde_json::from_str(it).unwrap()).collect()
    }

    /// Waits until the only row of an id `is_wanted`.
    async fn row(&self, id: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        let request = json!({ "filter": { "id": id } });
        let is_there = |it: &Value| items(&it["rows"]).len() == 1 && is_wanted(&it["rows"][0]);
        self.console.until(SEARCH, Some(&request), is_there).await["rows"][0].take()
    }

    async fn send_a_day_of_events(&self) {
        for number in 0..230 {
            let (hops, kind, to) = match number % 2 {
                0 => (0, "invoice.paid", "vault"),
                _ => (3, "charge.failed", ""),
            };
            let event =
                json!({ "id": format!("evt_{number}"), "type": kind, "to": to, "n": number });
            self.send("stripe", hops, event).await;
        }
        for (ingestor, id, kind, to) in [
            ("stripe", "rej_1", "invoice.voided", "ledger"),
            ("stripe", "rej_10", "order.created", "ledger"),
            ("returns", "ret_1", "order.returned", "vault"),
        ] {
            let event = json!({ "id": id, "type": kind, "to": to, "n": -1, "customer": "cus_42" });
            self.send(ingestor, 0, event).await;
        }
        eventually("only events for vault wait", async || {
            let waiting = self.printed("get events --waiting --limit 0").await;
            let mut deliveries = waiting.iter().flat_map(|it| items(&it["deliveries"]));
            deliveries.all(|it| it["destination"] == "vault")
        })
        .await;
    }
}

async fn each_filter_finds_what_the_command_finds(shop: &Shop) {
    let all = shop.printed("get events --limit 0").await;
    let middle = text(&all[120]["acceptedAt"]);
    let earlier = all
        .iter()
        .position(|it| it["acceptedAt"] == middle)
        .unwrap();
    let (waiting, failed) = (["waiting"], ["failed"]);
    for (flags, filter, count) in [
        ("", json!({}), 233),
        ("--waiting", json!({ "outcomes": waiting }), 116),
        ("--failed", json!({ "outcomes": failed }), 117),
        ("--ingestor returns", json!({ "ingestor": "returns" }), 1),
        (
            "--destination ledger --failed",
            json!({ "destination": "ledger", "outcomes": failed }),
            2,
        ),
        ("--type invoice.*", json!({ "type": "invoice.*" }), 116),
        (
            "--type Charge.Failed,order.created",
            json!({ "type": "Charge.Failed,order.created" }),
            116,
        ),
        (
            "--type invoice.* --failed",
            json!({ "type": "invoice.*", "outcomes": failed }),
            1,
        ),
        (
            "--type invoice.* --waiting",
            json!({ "type": "invoice.*", "outcomes": waiting }),
            115,
        ),
        ("--contains CUS_42", json!({ "contains": "CUS_42" }), 3),
        (
            "--where 'body.n >= 20'",
            json!({ "where": "body.n >= 20" }),
            210,
        ),
        (
            "--where 'body.n > 9' --failed",
            json!({ "where": "body.n > 9", "outcomes": failed }),
            110,
        ),
        ("--since 1h", json!({ "since": "1h" }), 233),
        (
            &format!("--since {middle}"),
            json!({ "since": middle }),
            233 - earlier,
        ),
        (
            &format!("--until {middle}"),
            json!({ "until": middle }),
            earlier,
        ),
    ] {
        let printed = shop.printed(&format!("get events --limit 0 {flags}")).await;
        let rows = shop.console.rows(&filter).await;
        let summaries = |events: &[Value]| Vec::from_iter(events.iter().map(summary));
        assert_eq!(summaries(&rows), summaries(&printed), "{flags}");
        assert_eq!(rows.len(), count, "{flags}");
    }
    let ids = |events: &[Value]| BTreeSet::from_iter(events.iter().map(|it| text(&it["eventId"])));
    let sent = "history list --ingestor stripe --outcome sent --limit 0";
    let rows = shop
        .console
        .rows(&json!({ "ingestor": "stripe", "outcomes": ["sent"] }))
        .await;
    assert_eq!(
        (ids(&rows), rows.len()),
        (ids(&shop.printed(sent).await), 117)
    );
}

async fn wrong_filters_get_the_reason(shop: &Shop) {
    for (request, reason) in [
        (
            json!({ "filter": { "since": "1h", "until": "2h" } }),
            "which isn't before Until",
        ),
        (
            json!({ "filter": { "since": "soon" } }),
            "From: write a duration ago",
        ),
        (
            json!({ "filter": { "type": "," } }),
            "Type: name 1 to 64 types",
        ),
        (
            json!({ "filter": { "ingestor": "bank/stripe" } }),
            "Ingestor: give only the name",
        ),
        (
            json!({ "filter": { "id": "rej_1", "since": "1h" } }),
            "an id names one event",
        ),
        (json!({ "filter": { "where": "body.n ==" } }), "where: "),
        (json!({ "before": "yesterday" }), "names no page"),
    ] {
        let is_refused = |it: &Value| it["detail"].as_str().is_some_and(|it| it.contains(reason));
        shop.console
            .until_any(SEARCH, Some(&request), is_refused)
            .await;
    }
    let typo = json!({ "filter": { "ingestor": "strype" } });
    let answer = shop.console.until(SEARCH, Some(&typo), |_| true).await;
    assert_contains(&answer["notes"].to_string(), "there is no Ingestor strype");
}

async fn an_event_is_what_the_command_describes(shop: &Shop) {
    let path = "/api/namespaces/shop/events/rej_1";
    let with_payload = format!("{path}?payload=true&ingestor=stripe");
    let answer = shop.console.until(&with_payload, None, |_| true).await;
    let (shown, printed) = (
        &answer["acceptances"][0],
        &shop.printed("describe event rej_1").await[0],
    );
    assert_eq!(summary(shown), summary(printed));
    for field in ["body", "headers", "query"] {
        assert_eq!(shown["payload"][field], printed[field]);
    }
    let (ledger, of_command) = (to(shown, "ledger"), to(printed, "ledger"));
    assert_eq!(ledger["id"], of_command["id"]);
    assert_eq!(ledger["attempts"][0]["at"], of_command["attempts"][0]["at"]);
    assert_eq!(ledger["attempts"][0]["result"], "422 Unprocessable Entity");
    assert_eq!(ledger["attempts"][0]["answer"], "unknown field");

    let again = shop.console.until(path, None, |_| true).await;
    assert_eq!(again["acceptances"][0]["key"], shown["key"]);
    assert!(!again.to_string().contains("cus_42"), "{again}");
    let unknown = shop
        .console
        .until(&format!("{path}00"), None, |_| true)
        .await;
    assert_contains(&text(&unknown["whyNotFound"]), "found no event rej_100");

    let me = shop
        .console
        .until("/api/me?namespace=shop", None, |_| true)
        .await;
    let waiting = shop.row("ret_1", |_| true).await;
    assert_eq!(
        [&shown["gateway"], &waiting["gateway"]],
        [&me["gateways"][0]["name"]; 2]
    );
}

async fn rows_follow_retries_and_cancellations(shop: &Shop) {
    let letters = json!({ "destination": "ledger", "outcomes": ["failed"] });
    // A command changes nothing while a history lags, so it is repeated.
    let change = async |line: &str| drop(shop.printed_text(line).await);
    change("retry rej_1 --destination ledger").await;
    let has_failed_again =
        |it: &Value| it["attemptCount"] == 2 && it["state"] == "failed" && it["id"].is_string();
    shop.row("rej_1", |it| has_failed_again(to(it, "ledger")))
        .await;
    let rows = shop.console.rows(&letters).await;
    let counts = Vec::from_iter(rows.iter().map(|it| items(&it["deliveries"]).len()));
    assert_eq!(counts, [1, 1], "an event that has failed twice has one row");

    shop.is_mended.store(true, Ordering::SeqCst);
    change("retry rej_1 --destination ledger").await;
    change("cancel --failed rej_10").await;
    let row = shop
        .row("rej_1", |it| to(it, "ledger")["state"] == "sent")
        .await;
    assert_eq!(to(&row, "ledger")["attemptCount"], 3);
    shop.row("rej_10", |it| to(it, "ledger")["state"] == "cancelled")
        .await;
    let rows = shop.console.rows(&letters).await;
    assert_eq!(
        Vec::from_iter(rows.iter().map(|it| text(&it["id"]))),
        ["rej_10"]
    );

    change("resend rej_1 --destination billing").await;
    shop.row("rej_1", |it| to(it, "billing")["attemptCount"] == 2)
        .await;
}

#[tokio::test]
async fn lists_and_events_are_those_of_the_commands() {
    let shop = Shop::start().await;
    shop.send_a_day_of_events().await;
    each_filter_finds_what_the_command_finds(&shop).await;
    wrong_filters_get_the_reason(&shop).await;
    an_event_is_what_the_command_describes(&shop).await;
    rows_follow_retries_and_cancellations(&shop).await;
}

/// Is a minute ahead, and lets a minute pass between any two looks at it.
#[derive(Debug, Default)]
struct RacingClock(AtomicU32);

impl Clock for RacingClock {
    fn now(&self) -> Millis {
        Millis(SystemClock.now().0 + 60_000)
    }

    fn instant(&self) -> Instant {
        SystemClock.instant() + Duration::from_mins(1) * self.0.fetch_add(1, Ordering::SeqCst)
    }

    fn own(&self) -> Millis {
        self.now()
    }
}

/// Returns the ids on each page of a search whose time is always over. `None`: an answer was incomplete.
async fn hurried_pages(shop: &Shop, filter: &Filter) -> Option<Vec<Vec<String>>> {
    let transport = Transport::of_data_dir(&shop.dir.path().join("data"), None).unwrap();
    let gateways = Gateways {
        transports: vec![Arc::new(transport)],
        namespace: Some("shop".to_owned()),
        api: None,
    };
    let (mut pages, mut before) = (Vec::new(), None);
    loop {
        let journals = gateways
            .journals(gateways.survey().await, Silent::Fails)
            .await;
        let (name, api) = ("shop".to_owned(), shop.dev.client().await);
        let mut finder = Finder::open(Namespace { name, api }, journals, filter)
            .await
            .ok()?;
        let page = finder
            .page(filter, before, Arc::new(RacingClock::default()))
            .await;
        let page = page.ok().filter(|_| finder.is_complete())?;
        assert_eq!(page.searched_back_to.is_some(), page.older.is_some());
        pages.push(page.events.into_iter().map(|it| it.event_id).collect());
        before = page.older;
        if before.is_none() {
            return Some(pages);
        }
    }
}

#[tokio::test]
async fn a_search_that_runs_out_of_time_goes_on_without_a_gap() {
    let shop = Shop::start().await;
    // An answer ends after 4 MiB of bodies, and so after five of these events.
    let filler = "x".repeat(900_000);
    for round in ["early", "late"] {
        let began_at = SystemClock.now();
        let has_paused = || SystemClock.now().since(began_at) > Duration::from_millis(2_100);
        until("a page can end between the rounds", || {
            round == "early" || has_paused()
        })
        .await;
        for number in 0..6 {
            let event =
                json!({ "id": format!("{round}_{number}"), "to": "vault", "filler": filler });
            shop.send("stripe", 0, event).await;
        }
    }
    let printed = shop.printed("get events").await;
    let newest_first = Vec::from_iter(printed.iter().rev().map(|it| text(&it["eventId"])));
    assert_eq!(newest_first.len(), 12);
    for filter in [
        json!({}),
        json!({ "contains": "vault", "outcomes": ["waiting"] }),
    ] {
        let json: FilterJson = serde_json::from_value(filter).unwrap();
        let filter = Filter::from_json(&json, jiff::Timestamp::MAX).unwrap();
        let pages = found("all pages are complete", async || {
            hurried_pages(&shop, &filter).await
        })
        .await;
        assert!(pages.len() > 1, "{pages:?}");
        assert_eq!(pages.concat(), newest_first);
    }
}
