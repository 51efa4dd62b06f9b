//! Tests `reply` and `expireAfter`: what a sender gets, and what becomes of its event.

use std::time::Duration;

use axum::response::{IntoResponse as _, Response};
use futures::future::join_all;

use super::*;

const FALLBACK: &str = r#"{"text":"Working on it"}"#;
const KEY: &str = "the key of the bot";

/// Names of two Ingestors for the same Destination.
const WITH_FALLBACK: &str = "hook";
const WITHOUT_FALLBACK: &str = "bare";

/// Responds as the event's `command` says, and otherwise with the event.
fn respond(request: &Request<Bytes>) -> Response {
    let event: Value = serde_json::from_slice(request.body()).unwrap();
    let header = |name: &str| request.headers()[name].to_str().unwrap().to_owned();
    match event["command"].as_str().unwrap() {
        "reject" => StatusCode::UNPROCESSABLE_ENTITY.into_response(),
        "largest" => "x".repeat(256 << 10).into_response(),
        "too-large" => "x".repeat((256 << 10) + 1).into_response(),
        "compress" => ([("content-encoding", "gzip")], "x").into_response(),
        "quote-key" => format!("I use {KEY}.").into_response(),
        "quote-signature" => header("x-hub-signature-256").into_response(),
        "text" => ([("content-type", "text/html")], "You ran it").into_response(),
        "throw" => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        "page" => ([("content-type", "text/html")], "<h1>Log in</h1>").into_response(),
        _ => {
            let headers = [
                ("content-type", "application/json; charset=utf-8"),
                ("set-cookie", "session=1"),
                ("location", "/inside"),
            ];
            (StatusCode::CREATED, headers, request.body().clone()).into_response()
        }
    }
}

fn reply_within(request: &Request<Bytes>) -> u64 {
    request.headers()["zen-reply-within"]
        .to_str()
        .unwrap()
        .parse()
        .unwrap()
}

impl Shop {
    async fn with_bot(flags: &[&str], timeout: &str) -> (Self, Recorder) {
        let (shop, bot) = (Self::start_with(flags).await, recorder(respond));
        shop.secret("key", json!({ "value": KEY })).await;
        let sign = json!({ "github": { "secretRef": { "name": "key" } } });
        shop.destination(
            "bot",
            json!({ "url": bot.url, "sign": sign, "giveUpOn": [422] }),
        )
        .await;
        for (name, reply) in [
            (WITHOUT_FALLBACK, json!({})),
            (WITH_FALLBACK, json!({ "fallback": { "body": FALLBACK } })),
        ] {
            let webhook =
                json!({ "response": { "after": "bot", "timeout": timeout }, "reply": reply });
            let entry = json!({ "name": "bot", "when": "body.command != 'skip'" });
            let output = json!({ "destinations": [entry], "keepFor": "1h" });
            let spec =
                json!({ "source": { "webhook": webhook }, "normalize": null, "output": output });
            shop.api::<Ingestor>()
                .await
                .create_from(ingestor_manifest("shop", name, spec))
                .await;
        }
        shop.until_condition("Ready=True").await;
        (shop, bot)
    }

    /// Sends an event whose id is its `command`.
    async fn ask_bot(&self, ingestor: &str, command: &str) -> Answer {
        let request = Request::post(format!("{}/hooks/shop/{ingestor}", self.dev.ready.gateway))
            .header("content-type", "application/json")
            .header("idempotency-key", command)
            .header("zen-reply-within", "99999")
            .body(Full::from(json!({ "command": command }).to_string()));
        Sender::new().send(request.unwrap()).await.unwrap()
    }

    async fn change_bot(&self, spec: Value) {
        let (api, patch) = (
            self.api::<Destination>().await,
            Patch::Merge(json!({ "spec": spec })),
        );
        api.patch("bot", &PatchParams::default(), &patch)
            .await
            .unwrap();
    }

    async fn until_described(&self, id: &str, text: &str) {
        let kubeconfig = self.dir.path().join("data/kubeconfig");
        let line = format!(
            "describe event {id} -n shop --kubeconfig {}",
            kubeconfig.display()
        );
        eventually(text, async || zen_fabric(&line).await.out.contains(text)).await;
    }
}

#[track_caller]
fn assert_is_no_page(answer: &Answer) {
    assert_eq!(answer.header("content-disposition"), Some("attachment"));
    assert!(
        answer
            .header("content-security-policy")
            .unwrap()
            .ends_with("; sandbox")
    );
}

#[track_caller]
fn assert_is_fallback(answer: &Answer) {
    assert_eq!(answer.status, 200, "{}", answer.text());
    assert_eq!(answer.text(), FALLBACK);
    assert_eq!(answer.header("content-type"), Some("application/json"));
    assert_is_no_page(answer);
}

#[track_caller]
fn assert_is_usual(answer: &Answer) {
    assert_eq!(answer.status, 202, "{}", answer.text());
    assert_eq!(answer.json()["status"], "accepted");
}

#[tokio::test]
async fn a_reply_may_take_longer_than_a_second() {
    let (shop, bot) = Shop::with_bot(&[], "10s").await;
    bot.answer_with(|_| ([("content-type", "text/plain")], common::web::late("done")));
    // A busy machine can stall the body, and the sender then gets the fallback.
    eventually("a sender gets the slow reply", async || {
        let command = format!("slow-{}", bot.requests().len());
        shop.ask_bot(WITH_FALLBACK, &command).await.text().trim() == "done"
    })
    .await;
}

#[tokio::test]
async fn each_sender_gets_its_own_reply_once_and_nothing_else_of_the_service() {
    let (shop, bot) = Shop::with_bot(&[], "10s").await;
    let commands: Vec<_> = (0..100).map(|number| format!("deploy-{number}")).collect();
    let answers = join_all(commands.iter().map(|it| shop.ask_bot(WITH_FALLBACK, it))).await;
    for (command, answer) in commands.iter().zip(&answers) {
        assert_eq!(answer.status, 201, "{}", answer.text());
        assert_eq!(answer.json()["command"], *command);
        assert_eq!(answer.header("content-type"), Some("application/json"));
        assert_eq!(
            (answer.header("set-cookie"), answer.header("location")),
            (None, None)
        );
        assert_is_no_page(answer);
    }
    assert!(
        bot.requests()
            .iter()
            .all(|it| (1..10_000).contains(&reply_within(it)))
    );
    shop.until_metric(r#"zen_fabric_replies_total{result="passed"} 100"#)
        .await;
    shop.until_described("deploy-42", "The sender got this reply")
        .await;

    let text = shop.ask_bot(WITHOUT_FALLBACK, "text").await;
    assert_eq!(
        text.header("content-type"),
        Some("text/plain; charset=utf-8")
    );
    assert_is_usual(&shop.ask_bot(WITHOUT_FALLBACK, "text").await);
    assert_is_fallback(&shop.ask_bot(WITH_FALLBACK, "deploy-0").await);
    for ingestor in [WITH_FALLBACK, WITHOUT_FALLBACK] {
        assert_is_usual(&shop.ask_bot(ingestor, "skip").await);
    }
    assert_eq!(
        bot.requests().len(),
        101,
        "repeats and skipped events aren't sent"
    );

    for ingestor in [WITH_FALLBACK, WITHOUT_FALLBACK] {
        shop.ask_bot(ingestor, "reject").await.is_problem(503);
    }
    shop.until_dead_letter("ReceiverRejected").await;
}

#[tokio::test]
async fn a_response_passes_whole_and_from_a_listed_host_or_is_withheld() {
    let (shop, bot) = Shop::with_bot(&[], "10s").await;
    assert_eq!(
        shop.ask_bot(WITH_FALLBACK, "largest").await.text().len(),
        256 << 10
    );
    for command in ["too-large", "compress", "quote-key", "quote-signature"] {
        assert_is_fallback(&shop.ask_bot(WITH_FALLBACK, command).await);
        assert_is_usual(&shop.ask_bot(WITHOUT_FALLBACK, command).await);
    }
    assert_contains(
        &shop.until_condition("Degraded=True RepliesWithheld").await,
        "the Destination bot",
    );
    shop.until_metric(r#"replies_total{result="withheld"} 8"#)
        .await;
    shop.until_entry("bot", |entry| entry.sent == 5).await;
    assert_eq!(bot.requests().len(), 9, "no event is retried");

    let namespaces: Api<Namespace> = Api::all(shop.dev.client().await);
    for (hosts, status) in [
        ("other.shop.svc:80".to_owned(), 200),
        (bot.address.to_string(), 201),
    ] {
        let patch =
            Patch::Merge(json!({ "metadata": { "annotations": { "zen.io/reply-from": hosts } } }));
        namespaces
            .patch("shop", &PatchParams::default(), &patch)
            .await
            .unwrap();
        eventually("the annotation counts", async || {
            shop.try_post("", &[], r#"{"command":"ask"}"#).await.status == status
        })
        .await;
        assert_eq!(
            reply_within(bot.requests().last().unwrap()) > 0,
            status == 201
        );
    }
}

#[tokio::test]
async fn the_event_of_a_fallback_survives_a_kill_and_an_old_one_expires() {
    let (shop, bot) = Shop::with_bot(&[], "1s").await;
    bot.answer_with(|_| StatusCode::BAD_GATEWAY);
    shop.ask_bot(WITHOUT_FALLBACK, "modal")
        .await
        .is_problem(503);
    assert_is_fallback(&shop.ask_bot(WITH_FALLBACK, "late").await);
    let shop = shop.restart().await;
    shop.until_condition("Ready=True").await;
    bot.answer_with(|_| StatusCode::OK);
    shop.until_described("late", "The sender got the fallback")
        .await;
    shop.until_described("modal", "the sender didn't get it")
        .await;
    assert_eq!(reply_within(bot.requests().last().unwrap()), 0);

    shop.change_bot(json!({ "enabled": false, "http": { "expireAfter": "5s" } }))
        .await;
    shop.until_reason("bot", "Disabled").await;
    let requests = bot.requests().len();
    assert_is_fallback(&shop.ask_bot(WITH_FALLBACK, "old").await);
    tokio::time::sleep(Duration::from_secs(5)).await;
    shop.change_bot(json!({ "enabled": true })).await;
    let letter = shop.until_dead_letter("Expired").await;
    assert_eq!(bot.requests().len(), requests);
    shop.until_described("old", "The sender had already got the fallback")
        .await;
    shop.events(&format!("replay {}", letter["id"].as_str().unwrap()))
        .await
        .ok();
    assert_eq!(bot.request(requests).await.body(), r#"{"command":"old"}"#);
}

#[tokio::test]
async fn a_sender_without_room_to_wait_or_at_a_stopping_gateway_is_answered_as_a_late_one() {
    for (ingestor, status) in [(WITH_FALLBACK, 200), (WITHOUT_FALLBACK, 503)] {
        let (shop, bot) = Shop::with_bot(&["--max-waiters=2"], "10s").await;
        bot.answer_with(|_| StatusCode::BAD_GATEWAY);
        let [first, second] = ["first", "second"].map(|it| Box::pin(shop.ask_bot(ingestor, it)));
        let (without_room, waiting) = futures::future::select(first, second).await.factor_first();
        assert_eq!(without_room.status, status);
        shop.until_metric(r#"replies_total{result="missed"} 1"#)
            .await;
        shop.dev.signal(rustix::process::Signal::TERM);
        assert_eq!(waiting.await.status, status);
    }
}

#[tokio::test]
async fn a_page_is_withheld() {
    let (shop, _bot) = Shop::with_bot(&[], "9.5s").await;
    assert_is_fallback(&shop.ask_bot(WITH_FALLBACK, "page").await);
    assert_contains(
        &shop.until_condition("Degraded=True RepliesWithheld").await,
        "web page",
    );
}

#[tokio::test]
async fn a_command_that_was_sent_is_never_retried_however_many_fail() {
    let (shop, bot) = Shop::with_bot(&[], "10s").await;
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", silent.local_addr().unwrap());
    let once = |url: &str| json!({ "url": url, "retryOn": "ConnectFailure", "timeout": "1s" });
    shop.destination("throws", once(&bot.url)).await;
    shop.destination("hangs", once(&url)).await;
    shop.destination("is-down", once("http://127.0.0.1:1/"))
        .await;
    let entries = ["throws", "hangs", "is-down"].map(|name| json!({ "name": name }));
    let spec = json!({ "source": { "webhook": {} }, "normalize": null, "output": { "destinations": entries } });
    let api = shop.api::<Ingestor>().await;
    api.create_from(ingestor_manifest("shop", "commands", spec))
        .await;
    for number in 0..8 {
        let send = async || {
            let request = Request::post(format!("{}/hooks/shop/commands", shop.dev.ready.gateway))
                .header("content-type", "application/json")
                .header("idempotency-key", number)
                .body(Full::from(json!({ "command": "throw" }).to_string()));
            Sender::new().send(request.unwrap()).await.unwrap().status == 202
        };
        eventually("an accepted command", send).await;
    }
    eventually("16 dead letters, and 8 waiting events", async || {
        let entries = api
            .get("commands")
            .await
            .unwrap()
            .status
            .unwrap_or_default()
            .destinations;
        let count = |name| {
            entries
                .iter()
                .find(|it| it.name == name)
                .map(|it| (it.dead_lettered, it.backlog))
        };
        ["throws", "hangs", "is-down"].map(count) == [Some((8, 0)), Some((8, 0)), Some((0, 8))]
    })
    .await;
    assert_eq!(bot.requests().len(), 8);
}

#[tokio::test]
async fn a_command_that_a_stop_cuts_off_becomes_a_dead_letter() {
    let (mut shop, _bot) = Shop::with_bot(&[], "1s").await;
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", silent.local_addr().unwrap());
    shop.change_bot(
        json!({ "http": { "url": url, "retryOn": "ConnectFailure", "timeout": "60s" } }),
    )
    .await;
    let host = silent.local_addr().unwrap().to_string();
    shop.until_entry("bot", |entry| entry.to.as_ref() == Some(&host))
        .await;
    assert_is_fallback(&shop.ask_bot(WITH_FALLBACK, "deploy").await);
    let _request = silent.accept().await.unwrap();
    shop.dev.stop().await;
    shop.dev = Dev::start_with(&shop.dir.path().join("data"), &["--replicas=1"]).await;
    shop.until_dead_letter("ReceiverFailed").await;
}
